//! The files of one archive.

use std::collections::BTreeSet;
use std::fmt;
use std::io::BufRead;

use bytes::Bytes;
use environment::Scheduler;
use items::KeySchema;
use model::{ArchiveId, Key, Timestamp};
use serde::de::DeserializeOwned;

use crate::repository::PAGE;
use crate::{
    ChangeLine, Copies, End, Entry, Error, Header, Info, Manifest, Repository, StoreError,
    checksum, lines,
};

/// The problem of a file that is not there.
pub(crate) const MISSING: &str = "is missing";
const INFO: &str = "archive.json";
const END: &str = "end.json";
const CHANGES: &str = "changes";
pub(crate) const COPIES: &str = "copies";
pub(crate) const MANIFEST: &str = "manifest.json";
/// A restore from this copy has met a damaged file.
pub(crate) const SUSPECT: &str = "suspect";

/// Reads and writes the files of one archive.
#[derive(Debug, Clone)]
pub struct Folder {
    pub(crate) repository: Repository,
    /// The archive.
    pub id: ArchiveId,
    /// Whether reading it may update the index of its copies.
    pub(crate) is_own: bool,
}

/// The name of a file of lines.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileName {
    /// Orders the files. In a copy it is the number of the items up to the end of this file.
    pub number: u64,
    checksum: String,
}

impl FileName {
    /// `None` for any other name.
    pub fn parse(name: &str) -> Option<Self> {
        let (number, checksum) = name.strip_suffix(".gz")?.split_once('-')?;
        let parsed = Self {
            number: number.parse().ok()?,
            checksum: checksum.to_owned(),
        };
        let is_checksum = checksum.len() == 64 && checksum.bytes().all(|it| it.is_ascii_hexdigit());
        (is_checksum && parsed.to_string() == name).then_some(parsed)
    }
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:014}-{}.gz", self.number, self.checksum)
    }
}

impl Folder {
    /// The same folder for the cluster that writes it.
    #[must_use]
    pub fn into_own(self) -> Self {
        Self {
            is_own: true,
            ..self
        }
    }

    /// The same folder for background work, which packs or unpacks each file in a slice.
    #[must_use]
    pub fn in_background(&self, scheduler: &Scheduler) -> Self {
        let mut folder = self.clone();
        folder.repository.scheduler = Some(scheduler.clone());
        folder
    }

    /// `None` if there is no such archive.
    pub async fn info(&self) -> Result<Option<Info>, Error> {
        self.read_json(&self.path(INFO)).await
    }

    /// Like [`Self::info`], for an archive that must exist.
    pub async fn required_info(&self) -> Result<Info, Error> {
        self.info().await?.ok_or_else(|| missing(self.path(INFO)))
    }

    /// Creates the archive.
    pub async fn write_info(&self, info: &Info) -> Result<(), Error> {
        self.repository
            .put(&self.path(INFO), checksum::seal(info))
            .await
    }

    /// `None` if the archive has not ended, or its end was not recorded.
    pub async fn end(&self) -> Result<Option<End>, Error> {
        self.read_json(&self.path(END)).await
    }

    /// Records that the archive gets no further changes.
    pub async fn write_end(&self, end: End) -> Result<(), Error> {
        self.repository
            .put(&self.path(END), checksum::seal(&end))
            .await
    }

    /// The manifest of a copy that must be complete.
    pub async fn manifest(&self, copy: u64) -> Result<Manifest, Error> {
        let path = self.in_copy(copy, MANIFEST);
        self.read_json(&path).await?.ok_or_else(|| missing(path))
    }

    /// The error for an archive without a complete copy.
    pub fn lacks_copy(&self, copies: &Copies) -> Error {
        let path = match copies.incomplete.first() {
            Some(&copy) => self.in_copy(copy, MANIFEST),
            None => self.path(&format!("{COPIES}/*/{MANIFEST}")),
        };
        copies
            .damage
            .first()
            .cloned()
            .unwrap_or_else(|| missing(path))
    }

    /// Completes a copy, unless one of its files has gone meanwhile.
    pub async fn write_manifest(&self, copy: u64, manifest: &Manifest) -> Result<(), Error> {
        let listed = self.copy_files(copy).await?;
        let listed: BTreeSet<_> = listed.iter().map(|(name, _)| name.to_string()).collect();
        if let Some(name) = manifest.files.iter().find(|name| !listed.contains(*name)) {
            return Err(missing(self.in_copy(copy, name)));
        }
        self.repository
            .put(&self.in_copy(copy, MANIFEST), checksum::seal(manifest))
            .await
    }

    /// Makes later restores prefer other copies.
    pub async fn suspect(&self, copy: u64, why: &Error) -> Result<(), Error> {
        let text = format!("{why}\n").into();
        self.repository
            .put(&self.in_copy(copy, SUSPECT), text)
            .await
    }

    /// Writes a file of a copy. `number` counts the items up to its end.
    pub async fn write_items(
        &self,
        copy: u64,
        number: u64,
        items: Vec<Bytes>,
    ) -> Result<FileName, Error> {
        self.write_lines(&self.copy_path(copy), number, || {
            Ok(lines::write_items(items))
        })
        .await
    }

    /// Reads a file that a manifest names.
    pub async fn read_items(
        &self,
        copy: u64,
        name: &str,
        schema: KeySchema,
    ) -> Result<Vec<(Key, Bytes)>, Error> {
        let read = move |text: &mut dyn BufRead| lines::read_items(text, &schema);
        self.read_lines(&self.copy_path(copy), name, read).await
    }

    /// Like [`Self::read_items`], but decodes only the first key.
    pub(crate) async fn first_key(
        &self,
        copy: u64,
        name: &str,
        schema: KeySchema,
    ) -> Result<Option<Key>, Error> {
        let read = move |text: &mut dyn BufRead| lines::first_key(text, &schema);
        self.read_lines(&self.copy_path(copy), name, read).await
    }

    /// The files of a copy that exist, in order.
    pub async fn copy_files(&self, copy: u64) -> Result<Vec<(FileName, Entry)>, Error> {
        self.list_lines(&self.copy_path(copy), 0, usize::MAX).await
    }

    /// Writes a change file.
    pub async fn write_changes(
        &self,
        number: u64,
        header: Header,
        changes: Vec<ChangeLine>,
    ) -> Result<FileName, Error> {
        let write = move || lines::write_changes(&header, changes);
        self.write_lines(&self.path(CHANGES), number, write).await
    }

    /// Reads a change file.
    pub async fn read_changes(&self, name: &str) -> Result<(Header, Vec<ChangeLine>), Error> {
        self.read_lines(&self.path(CHANGES), name, lines::read_changes)
            .await
    }

    /// Reads only the first line of a change file. It still verifies the whole file.
    pub async fn read_header(&self, name: &FileName) -> Result<Header, Error> {
        self.read_lines(&self.path(CHANGES), &name.to_string(), lines::read_header)
            .await
    }

    /// The change files from this number on, in order.
    pub async fn change_files(&self, first: u64) -> Result<Vec<(FileName, Entry)>, Error> {
        self.list_lines(&self.path(CHANGES), first, usize::MAX)
            .await
    }

    /// The oldest change files, more than any archive gets in some hours.
    pub(crate) async fn oldest_change_files(&self) -> Result<Vec<(FileName, Entry)>, Error> {
        self.list_lines(&self.path(CHANGES), 0, PAGE).await
    }

    /// The error for a gap before this change file.
    pub fn gap_before(&self, name: &FileName) -> Error {
        let path = self.path(&format!(
            "{CHANGES}/{:014}-*.gz",
            name.number.saturating_sub(1)
        ));
        Error::damaged(path, "is missing, or one before it")
    }

    /// The error for a fork. Both clusters had the changes up to `common`.
    pub(crate) fn forks_at(&self, name: &FileName, common: Option<Timestamp>) -> Error {
        let time = common.map_or("an earlier time".to_owned(), |it| {
            format!("{} or earlier", dynamodb::time::utc(it.ended_millis()))
        });
        let problem =
            format!("and one before it are from two copies of the cluster: restore to {time}");
        Error::damaged(self.path(&format!("{CHANGES}/{name}")), problem)
    }

    /// The error for change files that end too early, after this number.
    pub(crate) fn ends_after(&self, number: u64) -> Error {
        missing(self.path(&format!("{CHANGES}/{:014}-*.gz", number.saturating_add(1))))
    }

    /// Makes the archive disappear: nothing offers or finds it afterwards. [`Self::purge`] frees
    /// the space.
    pub async fn withdraw(&self) -> Result<(), Error> {
        let names = self.repository.folders(&self.path(COPIES)).await?;
        let manifest = |name| self.path(&format!("{COPIES}/{name}/{MANIFEST}"));
        self.repository
            .delete(&names.iter().map(manifest).collect::<Vec<_>>())
            .await?;
        self.repository.delete(&[self.path(INFO)]).await
    }

    /// Removes all files of an archive that was withdrawn.
    pub async fn purge(&self) -> Result<(), Error> {
        self.remove_all(&self.id.to_string()).await
    }

    /// Removes a copy, its manifest first.
    pub(crate) async fn remove_copy(&self, copy: u64) -> Result<(), Error> {
        self.repository
            .delete(&[self.in_copy(copy, MANIFEST)])
            .await?;
        self.remove_all(&self.copy_path(copy)).await
    }

    /// Whether a file of the archive, or of one copy, was written at this time or later.
    pub async fn is_written_since(&self, copy: Option<u64>, millis: u64) -> Result<bool, Error> {
        let folder = copy.map_or_else(|| self.id.to_string(), |copy| self.copy_path(copy));
        let mut after = Some(String::new());
        while after.is_some() {
            let files = self.next_page(&folder, &mut after).await?;
            if files.iter().any(|file| file.modified_millis >= millis) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn remove_all(&self, folder: &str) -> Result<(), Error> {
        let mut after = Some(String::new());
        while after.is_some() {
            let files = self.next_page(folder, &mut after).await?;
            let paths: Vec<_> = files.into_iter().map(|file| file.path).collect();
            self.repository.delete(&paths).await?;
        }
        Ok(())
    }

    /// Lists the files that follow `after`, and moves that on. It is `None` at the end.
    async fn next_page(
        &self,
        folder: &str,
        after: &mut Option<String>,
    ) -> Result<Vec<Entry>, Error> {
        let files = self
            .repository
            .list(folder, after.as_deref().unwrap_or_default())
            .await?;
        *after = files.get(PAGE - 1).map(|last| last.path.clone());
        Ok(files)
    }

    pub(crate) fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.id)
    }

    fn copy_path(&self, copy: u64) -> String {
        self.path(&format!("{COPIES}/{copy:016x}"))
    }

    pub(crate) fn in_copy(&self, copy: u64, name: &str) -> String {
        format!("{}/{name}", self.copy_path(copy))
    }

    pub(crate) async fn read_json<T: DeserializeOwned>(
        &self,
        path: &str,
    ) -> Result<Option<T>, Error> {
        let file = self.repository.get(path).await?;
        let content = file.map(|file| checksum::unseal(&file)).transpose();
        content.map_err(|problem| Error::damaged(path, problem))
    }

    /// It stops once it has at least `enough` files.
    async fn list_lines(
        &self,
        folder: &str,
        first: u64,
        enough: usize,
    ) -> Result<Vec<(FileName, Entry)>, Error> {
        let named = |entry: Entry| {
            let name = FileName::parse(entry.path.strip_prefix(folder)?.strip_prefix('/')?)?;
            Some((name, entry))
        };
        let (mut files, mut after) = (Vec::new(), Some(format!("{folder}/{first:014}")));
        while after.is_some() && files.len() < enough {
            files.extend(
                self.next_page(folder, &mut after)
                    .await?
                    .into_iter()
                    .filter_map(named),
            );
        }
        Ok(files)
    }

    async fn write_lines(
        &self,
        folder: &str,
        number: u64,
        write: impl FnOnce() -> Result<Bytes, String> + Send + 'static,
    ) -> Result<FileName, Error> {
        let pack = || {
            let file = write()?;
            Ok((checksum::sha256(&file), file))
        };
        let (checksum, file) = self.repository.compute(pack).await?.map_err(StoreError)?;
        let name = FileName { number, checksum };
        self.repository
            .put(&format!("{folder}/{name}"), file)
            .await?;
        Ok(name)
    }

    /// `name` may come from a manifest, so it is checked before it becomes part of a path.
    async fn read_lines<T: Send + 'static>(
        &self,
        folder: &str,
        name: &str,
        read: impl FnOnce(&mut dyn BufRead) -> Result<T, String> + Send + 'static,
    ) -> Result<T, Error> {
        let Some(name) = FileName::parse(name) else {
            return Err(Error::damaged(
                folder,
                "has a manifest with an invalid name",
            ));
        };
        let path = format!("{folder}/{name}");
        let Some(file) = self.repository.get(&path).await? else {
            return Err(missing(path));
        };
        let unpack = move || read(&mut checksum::unpack(&file, &name.checksum)?);
        let content = self.repository.compute(unpack).await?;
        content.map_err(|problem| Error::damaged(path, problem))
    }
}

fn missing(path: String) -> Error {
    Error::damaged(path, MISSING)
}
