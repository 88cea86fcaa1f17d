//! Turns the bytes of a file into UTF-8: undoes gzip and UTF-16, and drops a byte order mark.

use std::io::{self, Cursor, ErrorKind, Read};

use flate2::read::MultiGzDecoder;

/// The byte order mark in UTF-8.
pub(crate) const BOM: &[u8] = b"\xef\xbb\xbf";

/// The first bytes of a gzipped file.
pub(crate) const GZIP: &[u8] = b"\x1f\x8b";

pub(crate) type Bytes<'a> = Box<dyn Read + 'a>;

/// The text in `bytes`.
pub(crate) fn decode(bytes: Bytes<'_>) -> io::Result<Bytes<'_>> {
    let (mut start, mut bytes) = peek(bytes, 2)?;
    if start == GZIP {
        (start, bytes) = peek(Box::new(Gzip::new(bytes)), 2)?;
    }
    let bytes = match start[..] {
        [0xff, 0xfe] | [1..=255, 0] => Utf16::decode(bytes, u16::from_le_bytes),
        [0xfe, 0xff] | [0, 1..=255] => Utf16::decode(bytes, u16::from_be_bytes),
        _ => bytes,
    };
    let (start, mut bytes) = peek(bytes, BOM.len() as u64)?;
    if start == BOM {
        bytes.read_exact(&mut [0; BOM.len()])?;
    }
    Ok(bytes)
}

/// The first bytes, and a reader that still has them.
pub(crate) fn peek(mut bytes: Bytes<'_>, count: u64) -> io::Result<(Vec<u8>, Bytes<'_>)> {
    let mut start = Vec::new();
    bytes.by_ref().take(count).read_to_end(&mut start)?;
    Ok((start.clone(), Box::new(Cursor::new(start).chain(bytes))))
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

struct Utf16<'a> {
    bytes: Bytes<'a>,
    unit: fn([u8; 2]) -> u16,
    decoded: Cursor<Vec<u8>>,
}

impl<'a> Utf16<'a> {
    fn decode(bytes: Bytes<'a>, unit: fn([u8; 2]) -> u16) -> Bytes<'a> {
        let decoded = Cursor::default();
        Box::new(Self {
            bytes,
            unit,
            decoded,
        })
    }

    fn decode_more(&mut self) -> io::Result<()> {
        let mut bytes = Vec::new();
        self.bytes.by_ref().take(8192).read_to_end(&mut bytes)?;
        let last = bytes.last_chunk().map(|pair| (self.unit)(*pair));
        // The first half of a surrogate pair needs the second.
        if matches!(last, Some(0xd800..0xdc00)) {
            self.bytes.by_ref().take(2).read_to_end(&mut bytes)?;
        }
        let (pairs, odd) = bytes.as_chunks();
        let units = pairs.iter().map(|pair| (self.unit)(*pair));
        match char::decode_utf16(units).collect::<Result<String, _>>() {
            Ok(text) if odd.is_empty() => self.decoded = Cursor::new(text.into_bytes()),
            _ => return Err(io::Error::other("the UTF-16 text is cut off or damaged")),
        }
        Ok(())
    }
}

impl Read for Utf16<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.decoded.position() == self.decoded.get_ref().len() as u64 {
            self.decode_more()?;
        }
        self.decoded.read(buffer)
    }
}
