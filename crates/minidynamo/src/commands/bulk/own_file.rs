//! A file that a plan writes for the user, and replaces if the plan goes on.
//!
//! The plan's record gets a file's path and digest before the file gets its name. So a later run knows
//! its own file, also after a kill. It replaces no other one, and none that the user has changed.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufWriter, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};

use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

use crate::commands::writer::new_file::{NewFile, folder_of, numbered, unwritable};
use crate::commands::writer::plan::BUFFER_BYTES;
use crate::failure::Failure;

/// Which lines a file has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Kind {
    Written,
    Conflicts,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OwnFile {
    kind: Kind,
    /// It is absolute, and need not be UTF-8.
    path: OsString,
    digest: String,
}

/// A file whose lines are being added, under a temporary name.
pub(super) struct Draft {
    kind: Kind,
    path: PathBuf,
    /// `None` until it has a line.
    file: Option<BufWriter<NamedTempFile>>,
}

impl Kind {
    fn flag(self) -> &'static str {
        match self {
            Self::Written => "--file",
            Self::Conflicts => "--conflicts",
        }
    }

    /// The last of a plan's files that has this kind.
    pub(super) fn latest(self, own: &[OwnFile]) -> Option<&OwnFile> {
        own.iter().rfind(|it| it.kind == self)
    }
}

impl OwnFile {
    pub(super) fn path(&self) -> &Path {
        Path::new(&self.path)
    }

    /// `None` unless it is as the plan has written it.
    pub(super) fn open(&self) -> Option<File> {
        self.path()
            .symlink_metadata()
            .ok()
            .filter(fs::Metadata::is_file)?;
        let file = File::open(self.path()).ok()?;
        (digest_of(&file).ok()? == self.digest).then_some(file)
    }
}

impl Draft {
    /// Fails if the file could not be created, or if the `given` one exists and is not among `own`.
    pub(super) fn prepare(
        kind: Kind,
        table: &str,
        given: Option<&Path>,
        own: &[OwnFile],
    ) -> Result<Self, Failure> {
        let foreign = given.filter(|it| !is_own(it, kind, own));
        NewFile::refuse_existing(kind.flag(), foreign)?;
        let here = std::env::current_dir().unwrap_or_default();
        let earlier = kind.latest(own).map(OwnFile::path);
        let earlier = earlier.map(|it| it.strip_prefix(&here).unwrap_or(it));
        let name = match kind {
            Kind::Written => "bulk",
            Kind::Conflicts => "conflicts",
        };
        Ok(Self {
            kind,
            path: NewFile::writable_path(table, name, kind.flag(), given.or(earlier))?,
            file: None,
        })
    }

    pub(super) fn add(&mut self, line: &str) -> Result<(), Failure> {
        let mut add = || {
            let file = match self.file.take() {
                Some(file) => file,
                None => create_beside(&self.path)?,
            };
            writeln!(self.file.insert(file), "{line}")
        };
        add().map_err(|error| self.failed(&error))
    }

    /// Makes it the plan's only file of its kind, in place of those in `own`. `record` must store its
    /// argument. Returns the file's path if it has lines.
    pub(super) fn publish(
        mut self,
        own: &[OwnFile],
        record: impl FnOnce(OwnFile) -> Result<(), Failure>,
    ) -> Result<Option<String>, Failure> {
        let mut published = None;
        if let Some(file) = self.file.take() {
            let file = file.into_inner().map_err(|it| self.failed(it.error()))?;
            let is_free = |it: &PathBuf| it.symlink_metadata().is_err();
            let mut names = numbered(&self.path);
            let name = names.find(|it| is_free(it) || is_own(it, self.kind, own));
            self.path = name.unwrap_or(self.path);
            let replaces = is_own(&self.path, self.kind, own);
            let described = self.describe(file.as_file());
            let described = described.map_err(|error| self.failed(&error))?;
            published = Some(described.path.clone());
            record(described)?;
            let renamed = if replaces {
                file.persist(&self.path)
            } else {
                file.persist_noclobber(&self.path)
            };
            renamed
                .map_err(io::Error::from)
                .and_then(|_| File::open(folder_of(&self.path))?.sync_all())
                .map_err(|error| self.failed(&error))?;
        }
        // An earlier list under another name would pass for a whole one.
        for old in own.iter().filter(|it| it.kind == self.kind) {
            if Some(&old.path) != published.as_ref() && old.open().is_some() {
                fs::remove_file(old.path()).map_err(|error| {
                    let path = old.path().display();
                    Failure::new(format!(
                        "can't remove the outdated {path}: {error}; remove it"
                    ))
                })?;
            }
        }
        Ok(published.map(|_| self.path.display().to_string()))
    }

    fn describe(&self, file: &File) -> io::Result<OwnFile> {
        file.sync_all()?;
        Ok(OwnFile {
            kind: self.kind,
            path: absolute(&self.path)?.into(),
            digest: digest_of(file)?,
        })
    }

    fn failed(&self, error: &io::Error) -> Failure {
        unwritable(&self.path, self.kind.flag(), error)
    }
}

fn create_beside(path: &Path) -> io::Result<BufWriter<NamedTempFile>> {
    let file = NamedTempFile::with_prefix_in(".incomplete-", folder_of(path))?;
    Ok(BufWriter::with_capacity(BUFFER_BYTES, file))
}

fn is_own(path: &Path, kind: Kind, own: &[OwnFile]) -> bool {
    absolute(path).is_ok_and(|path| {
        own.iter()
            .any(|it| it.kind == kind && it.path() == path && it.open().is_some())
    })
}

/// The same for all spellings of its folder.
fn absolute(path: &Path) -> io::Result<PathBuf> {
    let folder = folder_of(path).canonicalize()?;
    Ok(folder.join(path.file_name().unwrap_or_default()))
}

fn digest_of(mut file: &File) -> io::Result<String> {
    file.rewind()?;
    let mut digest = Context::new(&SHA256);
    let mut buffer = vec![0; 1 << 16];
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(base16ct::lower::encode_string(digest.finish().as_ref())),
            length => digest.update(&buffer[..length]),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn save(own: &mut Vec<OwnFile>, given: Option<&Path>, lines: &[&str]) -> Result<(), Failure> {
        let mut draft = Draft::prepare(Kind::Written, "orders", given, own)?;
        lines.iter().try_for_each(|it| draft.add(it))?;
        let earlier = own.clone();
        let record = |file| {
            own.push(file);
            Ok(())
        };
        draft.publish(&earlier, record).map(drop)
    }

    /// Each file as `NAME CONTENT`.
    fn files_in(folder: &Path) -> Vec<String> {
        let text = |entry: io::Result<fs::DirEntry>| {
            let entry = entry.unwrap();
            assert_eq!(entry.metadata().unwrap().permissions().mode() & 0o077, 0);
            let content = fs::read_to_string(entry.path()).unwrap();
            format!(
                "{} {}",
                entry.file_name().display(),
                content.replace('\n', "")
            )
        };
        let mut files: Vec<_> = fs::read_dir(folder).unwrap().map(text).collect();
        files.sort();
        files
    }

    #[test]
    fn a_plan_replaces_its_own_file_and_no_other() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let [first, second] = ["a.jsonl", "b.jsonl"].map(|it| folder.join(it));
        let mut own = Vec::new();
        save(&mut own, Some(&first), &["1"]).unwrap();
        save(&mut own, Some(&folder.join("./a.jsonl")), &["1", "2"]).unwrap();
        assert_eq!(files_in(folder), ["a.jsonl 12"]);
        save(&mut own, None, &["3"]).unwrap();
        assert_eq!(files_in(folder), ["a.jsonl 3"]);
        save(&mut own, Some(&second), &["4"]).unwrap();
        assert_eq!(files_in(folder), ["b.jsonl 4"]);

        let of_other_plan = save(&mut Vec::new(), Some(&second), &["5"]);
        assert_eq!(of_other_plan.unwrap_err().exit, 2);
        fs::write(&second, "edited").unwrap();
        assert_eq!(save(&mut own, Some(&second), &["5"]).unwrap_err().exit, 2);
        save(&mut own, None, &["5"]).unwrap();
        assert_eq!(files_in(folder), ["b-2.jsonl 5", "b.jsonl edited"]);
        save(&mut own, None, &[]).unwrap();
        assert_eq!(files_in(folder), ["b.jsonl edited"]);
    }

    #[test]
    fn a_run_that_dies_after_its_record_leaves_the_earlier_file_its_own() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.jsonl");
        let mut own = Vec::new();
        save(&mut own, Some(&path), &["1"]).unwrap();
        let mut draft = Draft::prepare(Kind::Written, "orders", None, &own).unwrap();
        draft.add("2").unwrap();
        let died = draft.publish(&own.clone(), |file| {
            own.push(file);
            Err(Failure::new("killed"))
        });
        assert!(died.is_err());
        assert_eq!(files_in(folder.path()), ["a.jsonl 1"]);
        save(&mut own, Some(&path), &["3"]).unwrap();
        assert_eq!(files_in(folder.path()), ["a.jsonl 3"]);
    }
}
