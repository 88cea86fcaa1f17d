//! The two kinds of files, and their checksums. The errors are the ends of sentences about a file.
//!
//! A file of lines is gzipped, and has its checksum in its name. A JSON file has a fixed name, so
//! it contains its checksum.

use std::fmt::Write as _;
use std::io::{Read as _, Write as _};

use bytes::Bytes;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// The format of all files that this version writes.
const FORMAT: u32 = 1;
/// No file is larger.
pub(crate) const MAX_FILE_BYTES: u64 = 128 << 20;
/// No file has more text. As JSON, a number like 1E-130 is 50 times as long as in an item.
const MAX_TEXT_BYTES: u64 = 512 << 20;
const CHANGED: &str = "is cut or changed: its checksum does not match";

#[derive(Serialize, Deserialize)]
struct Envelope<'a> {
    format: u32,
    sha256: &'a str,
    #[serde(borrow)]
    content: &'a RawValue,
}

/// The SHA-256 of the bytes, in hexadecimal.
pub(crate) fn sha256(bytes: &[u8]) -> String {
    let digest = ring::digest::digest(&ring::digest::SHA256, bytes);
    digest
        .as_ref()
        .iter()
        .fold(String::new(), |mut text, byte| {
            let _ = write!(text, "{byte:02x}");
            text
        })
}

pub(crate) fn seal(content: &impl Serialize) -> Bytes {
    // Can't fail: the keys of all maps are numbers or strings.
    let sealed = serde_json::value::to_raw_value(content).and_then(|content| {
        serde_json::to_vec(&Envelope {
            format: FORMAT,
            sha256: &sha256(content.get().as_bytes()),
            content: &content,
        })
    });
    sealed.unwrap_or_default().into()
}

pub(crate) fn unseal<T: DeserializeOwned>(file: &[u8]) -> Result<T, String> {
    let envelope: Envelope<'_> =
        serde_json::from_slice(file).map_err(|error| format!("is cut or changed: {error}"))?;
    if envelope.format != FORMAT {
        let format = envelope.format;
        return Err(format!(
            "has format {format}; this version knows format {FORMAT}"
        ));
    }
    let content = envelope.content.get();
    if sha256(content.as_bytes()) != envelope.sha256 {
        return Err(CHANGED.to_owned());
    }
    serde_json::from_str(content).map_err(|error| format!("can't be read: {error}"))
}

pub(crate) fn pack(lines: &[u8]) -> Bytes {
    let mut encoder = GzEncoder::new(Vec::with_capacity(lines.len() / 2), Compression::fast());
    // Can't fail: a vector takes all bytes.
    let packed = encoder.write_all(lines).and_then(|()| encoder.finish());
    packed.unwrap_or_default().into()
}

pub(crate) fn unpack(file: &[u8], checksum: &str) -> Result<Vec<u8>, String> {
    if sha256(file) != checksum {
        return Err(CHANGED.to_owned());
    }
    let mut lines = Vec::new();
    match GzDecoder::new(file)
        .take(MAX_TEXT_BYTES)
        .read_to_end(&mut lines)
    {
        Ok(_) if (lines.len() as u64) < MAX_TEXT_BYTES => Ok(lines),
        Ok(_) => Err("is larger than any file of a backup".to_owned()),
        Err(error) => Err(format!("can't be unpacked: {error}")),
    }
}
