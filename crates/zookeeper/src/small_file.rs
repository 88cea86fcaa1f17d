//! Reads files with settings, keys or certificates. A wrong path may lead to a file of any size.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

const MAX_BYTES: u64 = 1 << 20;

/// The text of a file of at most 1 MiB.
pub fn read(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?
        .take(MAX_BYTES + 1)
        .read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_BYTES {
        let why = "it is larger than 1 MiB: check the path";
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, why));
    }
    io::read_to_string(&bytes[..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_without_an_end_is_refused() {
        assert_eq!(read(Path::new("/dev/null")).unwrap(), "");
        let error = read(Path::new("/dev/zero")).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::FileTooLarge);
    }
}
