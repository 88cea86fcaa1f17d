//! The two kinds of files, and their checksums. The errors are the ends of sentences about a file.
//!
//! A file of lines is gzipped, and has its checksum in its name. A JSON file has a fixed name, so
//! it contains its checksum.

use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Write as _};

use bytes::Bytes;
use flate2::Compression;
use flate2::bufread::GzDecoder;
use flate2::write::GzEncoder;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// The format of most files.
pub(crate) const FORMAT: u32 = 1;
/// That of an `archive.json` with [`crate::Info::has_subfolders`]. A version that does not look into
/// subfolders must refuse it, or it would miss the newest changes.
pub(crate) const WITH_SUBFOLDERS: u32 = 2;
/// No file is larger.
pub(crate) const MAX_FILE_BYTES: u64 = 128 << 20;
/// How much text is packed or unpacked at a time.
const PIECE_BYTES: usize = 16 << 10;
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
    let mut digest = ring::digest::Context::new(&ring::digest::SHA256);
    for piece in bytes.chunks(PIECE_BYTES) {
        environment::give_way();
        digest.update(piece);
    }
    digest
        .finish()
        .as_ref()
        .iter()
        .fold(String::new(), |mut text, byte| {
            let _ = write!(text, "{byte:02x}");
            text
        })
}

pub(crate) fn seal(content: &impl Serialize) -> Bytes {
    seal_as(FORMAT, content)
}

pub(crate) fn seal_as(format: u32, content: &impl Serialize) -> Bytes {
    // Can't fail: the keys of all maps are numbers or strings.
    let sealed = serde_json::value::to_raw_value(content).and_then(|content| {
        serde_json::to_vec(&Envelope {
            format,
            sha256: &sha256(content.get().as_bytes()),
            content: &content,
        })
    });
    sealed.unwrap_or_default().into()
}

pub(crate) fn unseal<T: DeserializeOwned>(file: &[u8]) -> Result<T, String> {
    let envelope: Envelope<'_> =
        serde_json::from_slice(file).map_err(|error| format!("is cut or changed: {error}"))?;
    if !(FORMAT..=WITH_SUBFOLDERS).contains(&envelope.format) {
        let format = envelope.format;
        return Err(format!(
            "has format {format}; this version knows formats up to {WITH_SUBFOLDERS}"
        ));
    }
    let content = envelope.content.get();
    if sha256(content.as_bytes()) != envelope.sha256 {
        return Err(CHANGED.to_owned());
    }
    serde_json::from_str(content).map_err(|error| format!("can't be read: {error}"))
}

/// Packs lines in small pieces, so that the whole text is never in memory.
pub(crate) struct Packer {
    /// The lines that are not packed yet.
    pub(crate) text: Vec<u8>,
    encoder: GzEncoder<Vec<u8>>,
}

impl Packer {
    pub(crate) fn new() -> Self {
        Self {
            text: Vec::new(),
            encoder: GzEncoder::new(Vec::new(), Compression::fast()),
        }
    }

    pub(crate) fn end_line(&mut self) {
        environment::give_way();
        self.text.push(b'\n');
        if self.text.len() >= PIECE_BYTES {
            // Can't fail: a vector takes all bytes.
            let _ = self.encoder.write_all(&self.text);
            self.text.clear();
        }
    }

    pub(crate) fn finish(mut self) -> Bytes {
        let _ = self.encoder.write_all(&self.text);
        self.encoder.finish().unwrap_or_default().into()
    }
}

/// The lines of a file whose checksum matches. They are unpacked as they are read.
pub(crate) fn unpack<'a>(file: &'a [u8], checksum: &str) -> Result<impl BufRead + use<'a>, String> {
    if sha256(file) != checksum {
        return Err(CHANGED.to_owned());
    }
    Ok(BufReader::with_capacity(PIECE_BYTES, GzDecoder::new(file)))
}
