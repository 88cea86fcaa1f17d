//! A file that a client has sent to a server.
//!
//! It has the same readers as a file of [`Input`](crate::Input), but they get only its bytes. Its
//! name is no path, and a template is refused. So nothing in it can make the server open another
//! file, or read a variable.

use std::io::{self, Read as _};
use std::sync::Arc;

use crate::error::Error;
use crate::input::{Format, Sink};
use crate::receiver::Receiver;
use crate::rows::{Csv, Survey};
use crate::schema::Schema;
use crate::text;

/// How much of a file may be white space before its JSON is recognised.
const START_BYTES: u64 = 64 << 10;
/// Each warning repeats the file's name.
const MAX_NAME_BYTES: usize = 255;

/// A file in memory.
#[derive(Debug)]
pub struct Upload {
    name: Arc<str>,
    bytes: Vec<u8>,
    unpacked_bytes: usize,
}

impl Upload {
    /// The largest file, before and after unpacking.
    pub const MAX_BYTES: usize = 20_000_000;
    /// The most columns of CSV. The survey needs memory for each.
    pub const MAX_COLUMNS: usize = 1000;

    /// Fails if the file is too large. Only messages use its name.
    pub fn new(name: &str, bytes: Vec<u8>) -> Result<Self, Error> {
        let name = &name[..name.floor_char_boundary(MAX_NAME_BYTES)];
        let unpacked_bytes = unpacked_bytes(&bytes, Self::MAX_BYTES as u64 + 1);
        if unpacked_bytes.max(bytes.len()) > Self::MAX_BYTES {
            return Err(Error::new(name, Self::too_large()));
        }
        Ok(Self {
            name: name.into(),
            bytes,
            unpacked_bytes,
        })
    }

    /// What to say about a file beyond [`MAX_BYTES`](Self::MAX_BYTES).
    pub fn too_large() -> String {
        let megabytes = Self::MAX_BYTES / 1_000_000;
        format!(
            "the file has more than {megabytes} MB, packed or unpacked: use `minidynamo import`"
        )
    }

    /// The size of its content.
    pub fn unpacked_bytes(&self) -> usize {
        self.unpacked_bytes
    }

    /// Whether it is CSV: by the end of its name, or else because it does not begin like JSON.
    pub fn is_csv(&self) -> bool {
        let name = self.name.to_ascii_lowercase();
        match name.trim_end_matches(".gz").rsplit_once('.') {
            Some((_, "csv" | "tsv")) => return true,
            Some((_, "json" | "jsonl" | "ndjson" | "yaml" | "yml")) => return false,
            _ => {}
        }
        let mut start = Vec::new();
        // The reader reports what can't be decoded.
        if let Ok(text) = text::decode(Box::new(&self.bytes[..])) {
            _ = text.take(START_BYTES).read_to_end(&mut start);
        }
        !matches!(start.trim_ascii_start(), [] | [b'{' | b'[', ..])
    }

    /// Like [`Input::survey`](crate::Input::survey).
    pub fn survey(&self, csv: &Csv, schema: &Schema) -> Result<Survey, Error> {
        let mut survey = Survey::new(Self::MAX_COLUMNS);
        survey.add(&self.name, Box::new(&self.bytes[..]), csv, schema, 0)?;
        Ok(survey)
    }

    /// Like [`Input::read`](crate::Input::read). The sink gets only what is for this table.
    pub fn read(&self, table: &str, format: &Format, sink: &mut dyn Sink) -> Result<(), Error> {
        let mut to = Receiver::new(sink, Some(table.to_owned()));
        to.read_file(Arc::clone(&self.name), Box::new(&self.bytes[..]), format)?;
        to.finish()
    }
}

/// Counts up to `most`, or up to damage. The readers report that, with its line.
fn unpacked_bytes(bytes: &[u8], most: u64) -> usize {
    let Ok(content) = text::unzip(Box::new(bytes)) else {
        return 0;
    };
    let mut content = content.take(most);
    _ = io::copy(&mut content, &mut io::sink());
    (most - content.limit()) as usize
}
