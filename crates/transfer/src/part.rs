//! Writes a *part*: a gzipped file with one `{"Item": …}` in DynamoDB's JSON on each line, or
//! with the lines of another kind of export.

use std::io::{self, BufWriter, Write};

use flate2::Compression;
use flate2::write::GzEncoder;

/// A part that is being written. The same items always give the same bytes.
#[derive(Debug)]
pub struct PartWriter<W: Write> {
    out: BufWriter<GzEncoder<W>>,
    items: u64,
    bytes: usize,
}

impl<W: Write> PartWriter<W> {
    /// Begins a part.
    pub fn new(out: W) -> Self {
        Self {
            out: BufWriter::new(GzEncoder::new(out, Compression::fast())),
            items: 0,
            bytes: 0,
        }
    }

    /// Adds an item, which must be on one line.
    pub fn add(&mut self, item: &[u8]) -> io::Result<()> {
        for bytes in [b"{\"Item\":", item, b"}\n"] {
            self.out.write_all(bytes)?;
        }
        self.items += 1;
        self.bytes += item.len();
        Ok(())
    }

    /// Adds a line of another kind, which lacks only its end.
    pub fn add_line(&mut self, line: &[u8]) -> io::Result<()> {
        self.out.write_all(line)?;
        self.out.write_all(b"\n")?;
        self.items += 1;
        self.bytes += line.len();
        Ok(())
    }

    /// The size of the items' JSON so far.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Ends the part. Also returns the number of its items.
    pub fn finish(self) -> io::Result<(W, u64)> {
        Ok((self.out.into_inner()?.finish()?, self.items))
    }
}
