//! Reads files with settings, keys or certificates. A wrong path may lead to a file of any size.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

const MAX_BYTES: u64 = 1 << 20;

/// The text of a file of at most 1 MiB. With a byte order mark it may be in UTF-16, which the `>` of
/// Windows PowerShell writes.
pub fn read(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?
        .take(MAX_BYTES + 1)
        .read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_BYTES {
        let why = "it is larger than 1 MiB: check the path";
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, why));
    }
    let unit = match bytes[..] {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ => return io::read_to_string(&bytes[..]),
    };
    let (pairs, rest) = bytes[2..].as_chunks();
    let units: Vec<_> = pairs.iter().copied().map(unit).collect();
    let text = String::from_utf16(&units).ok().filter(|_| rest.is_empty());
    text.ok_or_else(|| {
        io::Error::new(
            io::ErrorKind::InvalidData,
            "its UTF-16 is cut off or damaged",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf_16_is_read_unless_it_is_cut_off() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            let bytes: Vec<_> = "\u{feff}a𝄞".encode_utf16().flat_map(unit).collect();
            for (length, text) in [(8, Some("a𝄞")), (6, None), (5, None)] {
                std::fs::write(&file, &bytes[..length]).unwrap();
                assert_eq!(read(file.path()).ok().as_deref(), text);
            }
        }
    }

    #[test]
    fn a_file_without_an_end_is_refused() {
        assert_eq!(read(Path::new("/dev/null")).unwrap(), "");
        let error = read(Path::new("/dev/zero")).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::FileTooLarge);
    }
}
