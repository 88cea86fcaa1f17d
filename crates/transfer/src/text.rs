//! Turns the bytes of a file into UTF-8: undoes gzip, and then [decodes](texts::decode) them.

use std::io::{self, BufReader, Cursor, ErrorKind, Read};

use encoding_rs::Encoding;
use encoding_rs_rw::DecodingReader;
use flate2::read::MultiGzDecoder;

/// The first bytes of a gzipped file.
pub(crate) const GZIP: &[u8] = b"\x1f\x8b";

pub(crate) type Bytes<'a> = Box<dyn Read + 'a>;

/// The text in `bytes`.
pub(crate) fn decode(bytes: Bytes<'_>) -> io::Result<Bytes<'_>> {
    texts::decode(unzip(bytes)?)
}

pub(crate) fn unzip(bytes: Bytes<'_>) -> io::Result<Bytes<'_>> {
    let (start, bytes) = peek(bytes, 2)?;
    if start == GZIP {
        Ok(Box::new(Gzip::new(bytes)))
    } else {
        Ok(bytes)
    }
}

/// The text in unzipped bytes. A byte order mark comes before the encoding that the user has named.
pub(crate) fn decode_from<'a>(
    bytes: Bytes<'a>,
    encoding: Option<&'static Encoding>,
) -> io::Result<Bytes<'a>> {
    let Some(encoding) = encoding else {
        return texts::decode(bytes);
    };
    let text = DecodingReader::new(BufReader::new(bytes), encoding.new_decoder());
    Ok(Box::new(text))
}

/// The first bytes, and a reader that still has them.
pub(crate) fn peek(bytes: Bytes<'_>, count: u64) -> io::Result<(Vec<u8>, Bytes<'_>)> {
    let mut start = Vec::new();
    let whole = peek_into(bytes, count, &mut start)?;
    Ok((start, whole))
}

/// The same, but `start` also keeps the bytes before an error.
pub(crate) fn peek_into<'a>(
    mut bytes: Bytes<'a>,
    count: u64,
    start: &mut Vec<u8>,
) -> io::Result<Bytes<'a>> {
    bytes.by_ref().take(count).read_to_end(start)?;
    Ok(Box::new(Cursor::new(start.clone()).chain(bytes)))
}

/// Names gzip in the decoder's errors.
pub(crate) struct Gzip<R>(MultiGzDecoder<R>);

impl<R: Read> Gzip<R> {
    pub(crate) fn new(bytes: R) -> Self {
        Self(MultiGzDecoder::new(bytes))
    }

    pub(crate) fn get_mut(&mut self) -> &mut R {
        self.0.get_mut()
    }
}

impl<R: Read> Read for Gzip<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof | ErrorKind::InvalidInput | ErrorKind::InvalidData => {
                io::Error::other(format!("the gzip data is cut off or damaged ({error})"))
            }
            _ => error,
        })
    }
}
