//! Writes and reads the manifest of a copy.
//!
//! A manifest names each file, so that of a large table has a gigabyte. A client's call has no time
//! to read that. So a reader takes only what it needs of a manifest that exceeds one *piece*:
//!
//! | reader | reads | checks |
//! |---|---|---|
//! | lists, rounds, and the choice of a copy | what precedes and follows the files of items, which is its [`Outline`] | the format and the key |
//! | `verify`, and a clean-up before it deletes | all pieces, and keeps only the outline | also the checksum and the signature |
//! | a restore | all pieces, and keeps the [`Names`] | the same |
//!
//! So nothing is loaded or deleted on the word of an unchecked outline.

mod large;
mod names;

use serde::de::DeserializeOwned;

pub(crate) use self::names::List;
pub use self::names::{Names, Unread};
use crate::folder::{MANIFEST, missing};
use crate::{Error, Folder, Keyed, Manifest, Repository};

/// How much of a manifest is read at a time.
pub(crate) const PIECE_BYTES: u64 = 8 << 20;
/// A manifest names at most so many files. They fit into [`MAX_BYTES`], also if they are encrypted.
const MAX_FILES: usize = 40_000_000;
/// No manifest is larger. S3 takes 5 GB in one request.
const MAX_BYTES: u64 = 4 << 30;

/// A manifest without the names of its files of items.
pub type Outline = Manifest<Unread>;

/// An outline, and whether its whole file was checked.
pub(crate) struct Found {
    pub(crate) outline: Keyed<Outline>,
    pub(crate) is_checked: bool,
}

impl Repository {
    /// `None` if there is no such file.
    pub(crate) async fn read_outline(&self, path: &str) -> Result<Option<Found>, Error> {
        let Some(start) = self.get_start(path, self.piece_bytes).await? else {
            return Ok(None);
        };
        let is_checked = (start.len() as u64) < self.piece_bytes;
        let outline = if is_checked {
            Some(self.unseal(path, &start)?)
        } else {
            large::outline(self, path, start).await?
        };
        Ok(outline.map(|outline| Found {
            outline,
            is_checked,
        }))
    }

    /// Reads and checks the whole file.
    pub(crate) async fn read_manifest<L: List + DeserializeOwned>(
        &self,
        path: &str,
    ) -> Result<Option<Manifest<L>>, Error> {
        let Some(start) = self.get_start(path, self.piece_bytes).await? else {
            return Ok(None);
        };
        if (start.len() as u64) < self.piece_bytes {
            return Ok(Some(self.unseal(path, &start)?.content));
        }
        Ok(large::whole(self, path, start).await?.map(|it| it.content))
    }
}

impl Folder {
    /// The manifest of a copy that must be complete.
    pub async fn manifest(&self, copy: u64) -> Result<Manifest, Error> {
        self.checked_manifest(copy).await
    }

    /// The same with any kind of list.
    pub(crate) async fn checked_manifest<L: List + DeserializeOwned>(
        &self,
        copy: u64,
    ) -> Result<Manifest<L>, Error> {
        let path = self.in_copy(copy, MANIFEST);
        let manifest = self.repository.read_manifest(&path).await?;
        manifest.ok_or_else(|| missing(path))
    }

    /// The outline of a copy that must be complete. That of a large copy is not checked.
    pub async fn outline(&self, copy: u64) -> Result<Outline, Error> {
        let path = self.in_copy(copy, MANIFEST);
        let found = self.repository.read_outline(&path).await?;
        Ok(found.ok_or_else(|| missing(path))?.outline.content)
    }

    /// Completes a copy, unless one of its files has gone meanwhile.
    pub async fn write_manifest(&self, copy: u64, manifest: &Manifest) -> Result<(), Error> {
        let path = self.in_copy(copy, MANIFEST);
        check_count(&path, manifest.files.len() + manifest.changes.len())?;
        self.check_files_exist(copy, &manifest.files).await?;
        let writer = self.repository.clone();
        let manifest = manifest.clone();
        let place = path.clone();
        let seal = move || {
            let file = writer.seal(&place, &manifest)?;
            large::check_readable(&writer, &place, &file)?;
            Ok::<_, Error>(file)
        };
        let file = self.repository.compute(seal).await??;
        self.repository.put_up_to(&path, file, MAX_BYTES).await
    }

    /// The names and the store's list have the same order, so one page is in memory at a time.
    async fn check_files_exist(&self, copy: u64, names: &Names) -> Result<(), Error> {
        let mut names = names.iter().peekable();
        let mut after = Some(String::new());
        while after.is_some() {
            for (listed, _) in self.next_copy_files(copy, &mut after).await? {
                while names.next_if(|name| **name == listed).is_some() {}
            }
        }
        match names.next() {
            Some(name) => Err(missing(self.in_copy(copy, &name.to_string()))),
            None => Ok(()),
        }
    }
}

fn check_count(path: &str, files: usize) -> Result<(), Error> {
    if files <= MAX_FILES {
        return Ok(());
    }
    let why = format!("a copy has at most {MAX_FILES} files, and this one has {files}");
    Err(Error::unwritable(path, &why))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FileName;

    #[test]
    fn the_most_files_fit_into_the_largest_manifest_and_more_are_refused() {
        let name = format!(
            "{}-{}.{}.enc",
            "9".repeat(14),
            "a".repeat(64),
            "b".repeat(16)
        );
        let quoted = serde_json::to_string(&FileName::parse(&name).unwrap()).unwrap();
        assert!(MAX_FILES as u64 * (quoted.len() as u64 + 1) + PIECE_BYTES < MAX_BYTES);
        check_count("m", MAX_FILES).unwrap();
        let error = check_count("m", MAX_FILES + 1).unwrap_err();
        assert!(!error.is_damage() && error.to_string().contains("at most 40000000 files"));
    }
}
