//! A copy of a directory in memory.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use storage::disk::{Disk as _, RealDisk};
use tempfile::TempDir;

/// The content of a file. Journals may end in many megabytes of zeros, which `bytes` leaves out.
#[derive(Clone, Default)]
pub(super) struct Content {
    pub(super) bytes: Vec<u8>,
    pub(super) len: usize,
}

impl Content {
    /// Sets bytes, and leaves the length as it is.
    pub(super) fn put(&mut self, offset: usize, bytes: &[u8]) {
        let end = offset + bytes.len();
        let missing = end.saturating_sub(self.bytes.len());
        self.bytes.extend_from_slice(&vec![0; missing]);
        self.bytes[offset..end].copy_from_slice(bytes);
    }

    pub(super) fn set_len(&mut self, len: usize) {
        self.bytes.truncate(len);
        self.len = len;
    }
}

impl PartialEq for Content {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && trim_zeros(&self.bytes) == trim_zeros(&other.bytes)
    }
}

fn trim_zeros(mut bytes: &[u8]) -> &[u8] {
    for zeros in [&[0; 4096][..], &[0]] {
        while let Some(rest) = bytes.strip_suffix(zeros) {
            bytes = rest;
        }
    }
    bytes
}

/// Everything below a directory, by relative path. `None` is a directory.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Image(pub(super) BTreeMap<PathBuf, Option<Content>>);

impl Image {
    pub(super) fn read(root: &Path) -> Self {
        let mut image = Self::default();
        let mut directories = vec![root.to_owned()];
        while let Some(directory) = directories.pop() {
            for entry in fs::read_dir(directory).unwrap() {
                let path = entry.unwrap().path();
                let name = path.strip_prefix(root).unwrap().to_owned();
                if path.is_dir() {
                    image.0.insert(name, None);
                    directories.push(path);
                } else {
                    let all = fs::read(path).unwrap();
                    let (bytes, len) = (trim_zeros(&all).to_vec(), all.len());
                    image.0.insert(name, Some(Content { bytes, len }));
                }
            }
        }
        image
    }

    /// Writes the files into a new directory. That is in memory if there is room, because real syncs
    /// only cost time here.
    pub(super) fn write(&self) -> TempDir {
        let memory = Path::new("/dev/shm");
        let has_room = RealDisk.space(memory).is_ok_and(|it| it.free > 1 << 30);
        let root = has_room.then(|| tempfile::tempdir_in(memory).ok());
        let root = root
            .flatten()
            .unwrap_or_else(|| tempfile::tempdir().unwrap());
        for (name, content) in &self.0 {
            let path = root.path().join(name);
            if let Some(content) = content {
                let mut file = File::create(path).unwrap();
                file.write_all(&content.bytes).unwrap();
                file.set_len(content.len as u64).unwrap();
            } else {
                fs::create_dir(path).unwrap();
            }
        }
        root
    }
}
