//! The unit of all files: a length, a CRC-32, JSON and a line break. The numbers are hexadecimal.

use std::io::{self, ErrorKind, Read};

use serde::Serialize;
use serde::de::DeserializeOwned;

const HEAD_BYTES: usize = 18;

fn head(body: &[u8]) -> String {
    format!("{:08x} {:08x} ", body.len(), crc32fast::hash(body))
}

pub(super) fn encode(value: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut frame = vec![0; HEAD_BYTES];
    serde_json::to_writer(&mut frame, value)?;
    frame.push(b'\n');
    let head = head(&frame[HEAD_BYTES..]);
    frame.splice(..HEAD_BYTES, head.bytes());
    Ok(frame)
}

/// Returns the next frame's value and size.
pub(super) fn read<T: DeserializeOwned>(file: &mut impl Read) -> io::Result<(T, u64)> {
    let mut found = [0; HEAD_BYTES];
    file.read_exact(&mut found)?;
    let length = u64::from_str_radix(&String::from_utf8_lossy(&found[..8]), 16);
    let length = length.map_err(|_| ErrorKind::InvalidData)?;
    // The length may be damaged, so it reserves no memory.
    let mut body = Vec::new();
    file.take(length).read_to_end(&mut body)?;
    if head(&body).as_bytes() != found {
        return Err(ErrorKind::InvalidData.into());
    }
    Ok((serde_json::from_slice(&body)?, HEAD_BYTES as u64 + length))
}
