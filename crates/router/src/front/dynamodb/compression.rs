//! Compressed bodies of requests.
//!
//! A few kilobytes can unpack to gigabytes. So a body is unpacked in steps, and each step must fit
//! the limit for a body and the memory for requests.

use std::io::Read;

use bytes::Bytes;
use environment::Held;
use flate2::bufread::{MultiGzDecoder, ZlibDecoder};

use super::head::Headers;
use super::server::{MAX_BODY_BYTES, Unread};

/// How many bytes one step unpacks. It is too large for the memory that is kept for small requests.
const STEP_BYTES: u64 = 128 << 10;

/// How a body is compressed.
#[derive(Debug, Clone, Copy)]
pub(super) enum Compression {
    Gzip,
    /// HTTP's name for the format of zlib.
    Deflate,
}

impl Compression {
    /// Other encodings are ignored: old SDKs name one for plain JSON.
    pub(super) fn of(headers: &Headers<'_>) -> Option<Self> {
        let name = headers.content_encoding.bytes();
        if name.eq_ignore_ascii_case(b"gzip") {
            Some(Self::Gzip)
        } else {
            name.eq_ignore_ascii_case(b"deflate")
                .then_some(Self::Deflate)
        }
    }

    /// Unpacks a body, and reserves as much memory as if it had arrived like that.
    pub(super) fn unpack(self, sent: &[u8], held: &Held) -> Result<Bytes, Unread> {
        match self {
            Self::Gzip => read_in_steps(MultiGzDecoder::new(sent), held),
            Self::Deflate => read_in_steps(ZlibDecoder::new(sent), held),
        }
    }
}

fn read_in_steps(mut decoder: impl Read, held: &Held) -> Result<Bytes, Unread> {
    let mut body = Vec::new();
    loop {
        let step = decoder.by_ref().take(STEP_BYTES).read_to_end(&mut body);
        let bytes = step.map_err(|_| Unread::Damaged)?;
        if bytes == 0 {
            return Ok(body.into());
        }
        if body.len() > MAX_BODY_BYTES {
            return Err(Unread::TooLong);
        }
        // Once for the body, and once for the items in it.
        if !held.grow(2 * bytes) {
            return Err(Unread::NoMemory);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::sync::Arc;

    use environment::Memory;
    use flate2::write::{GzEncoder, ZlibEncoder};

    use super::*;

    fn packed(compression: Compression, body: &[u8]) -> Vec<u8> {
        let level = flate2::Compression::fast();
        match compression {
            Compression::Gzip => {
                let mut encoder = GzEncoder::new(Vec::new(), level);
                encoder.write_all(body).unwrap();
                encoder.finish().unwrap()
            }
            Compression::Deflate => {
                let mut encoder = ZlibEncoder::new(Vec::new(), level);
                encoder.write_all(body).unwrap();
                encoder.finish().unwrap()
            }
        }
    }

    #[test]
    fn an_unpacked_body_has_the_limits_of_a_plain_one() {
        for compression in [Compression::Gzip, Compression::Deflate] {
            let unpack = |sent: &[u8], memory: usize| {
                let held = Held::new(Memory::new(memory), Arc::default());
                compression.unpack(sent, &held).map(|body| body.len())
            };
            let [longest, too_long] = [MAX_BODY_BYTES, MAX_BODY_BYTES + 1]
                .map(|bytes| packed(compression, &vec![b' '; bytes]));
            assert_eq!(unpack(&longest, 256 << 20), Ok(MAX_BODY_BYTES));
            assert_eq!(unpack(&too_long, 256 << 20), Err(Unread::TooLong));
            assert_eq!(unpack(&longest, 64 << 20), Err(Unread::NoMemory));
            let plain = br#"{"TableName":"people"}"#;
            assert_eq!(unpack(plain, 256 << 20), Err(Unread::Damaged));
        }
    }
}
