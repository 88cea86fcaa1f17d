//! The files of one archive.

use std::io::BufRead;
use std::sync::Arc;

use bytes::Bytes;
use environment::Scheduler;
use items::KeySchema;
use locks::Mutex;
use model::{ArchiveId, Key, Timestamp};
use serde::de::DeserializeOwned;

use crate::changes::Layout;
use crate::repository::PAGE;
use crate::{
    Copies, End, Entry, Error, FileName, Info, Keyed, Packed, Repository, envelope, lines,
};

/// The problem of a file that is not there.
pub(crate) const MISSING: &str = "is missing";
pub(crate) const INFO: &str = "archive.json";
pub(crate) const END: &str = "end.json";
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
    /// What its `archive.json` said last.
    pub(crate) has_subfolders: Arc<Mutex<Option<bool>>>,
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
        Ok(self.keyed_info().await?.map(|it| it.content))
    }

    /// The same with its key.
    pub async fn keyed_info(&self) -> Result<Option<Keyed<Info>>, Error> {
        let info = self.repository.read_keyed::<Info>(&self.path(INFO)).await?;
        *self.has_subfolders.lock() = info.as_ref().and_then(|it| it.content.known_subfolders());
        Ok(info)
    }

    /// What `archive.json` claims, also without its key. `None` if the file is missing, damaged or of a
    /// later format, so this must not decide about a removal.
    pub async fn described(&self) -> Result<Option<Info>, Error> {
        match self.unverified().info().await {
            Err(error) if error.is_about_file() => Ok(None),
            info => info,
        }
    }

    /// Like [`Self::info`], for an archive that must exist.
    pub async fn required_info(&self) -> Result<Info, Error> {
        Ok(self.required_keyed_info().await?.content)
    }

    /// The same with its key.
    pub async fn required_keyed_info(&self) -> Result<Keyed<Info>, Error> {
        let info = self.keyed_info().await?;
        info.ok_or_else(|| missing(self.path(INFO)))
    }

    /// The same for a restore from this copy. A history's `archive.json` gets each new key, and a late
    /// write can give it a former one, or none. The manifest then stands in for it, but not for one of
    /// a later format.
    pub async fn info_for(&self, copy: u64) -> Result<Info, Error> {
        let locked = match self.required_info().await {
            Err(error) if error.is_locked() => error,
            info => return info,
        };
        let Some(claimed) = self.described().await? else {
            return Err(locked);
        };
        // A plain manifest has none. But a reader that takes plain files verifies nothing anyway.
        let unverified = Some(claimed).filter(|it| it.time.is_none() && self.takes_plain());
        let mut outline = self.outline(copy).await?;
        if outline.archive.is_some() {
            outline = self.checked_manifest(copy).await?;
        }
        outline.archive.map(|it| *it).or(unverified).ok_or(locked)
    }

    /// Creates the archive, or gives it subfolders.
    pub async fn write_info(&self, info: &Info) -> Result<(), Error> {
        let format = if info.has_subfolders {
            envelope::WITH_SUBFOLDERS
        } else {
            envelope::PLAIN
        };
        let path = self.path(INFO);
        let key = self.repository.writing_key(&path)?;
        self.repository
            .put(&path, envelope::seal(&path, info, key, format))
            .await?;
        *self.has_subfolders.lock() = info.known_subfolders();
        Ok(())
    }

    /// Writes `archive.json` again, with the active key.
    pub async fn rewrite_info(&self, info: &mut Info) -> Result<(), Error> {
        info.may_have_subfolders = self.repository.is_directory();
        self.write_info(info).await
    }

    /// `None` if the archive has not ended, or its end was not recorded.
    pub async fn end(&self) -> Result<Option<End>, Error> {
        self.read_json(&self.path(END)).await
    }

    /// Records that the archive gets no further changes.
    pub async fn write_end(&self, end: End) -> Result<(), Error> {
        self.repository.write_json(&self.path(END), &end).await
    }

    /// The error for an archive without a complete copy.
    pub fn lacks_copy(&self, copies: &Copies) -> Error {
        let path = match copies.incomplete.first() {
            Some(&copy) => self.in_copy(copy, MANIFEST),
            None => self.path(&format!("{COPIES}/*/{MANIFEST}")),
        };
        copies
            .unreadable
            .first()
            .cloned()
            .unwrap_or_else(|| missing(path))
    }

    /// Makes later restores prefer other copies.
    pub async fn suspect(&self, copy: u64, why: &Error) -> Result<(), Error> {
        let text = format!("{why}\n").into();
        self.repository
            .put(&self.in_copy(copy, SUSPECT), text)
            .await
    }

    /// Encodes a file of a copy.
    pub async fn pack_items(&self, copy: u64, items: Vec<Bytes>) -> Result<Packed, Error> {
        self.pack(&self.copy_path(copy), || Ok(lines::write_items(items)))
            .await
    }

    /// Stores that file. `number` counts the items up to its end.
    pub async fn store_items(
        &self,
        copy: u64,
        number: u64,
        file: Packed,
    ) -> Result<FileName, Error> {
        self.write_lines(&self.copy_path(copy), (Layout::Flat, number), file)
            .await
    }

    /// Encodes and stores a file of a copy.
    pub async fn write_items(
        &self,
        copy: u64,
        number: u64,
        items: Vec<Bytes>,
    ) -> Result<FileName, Error> {
        let file = self.pack_items(copy, items).await?;
        self.store_items(copy, number, file).await
    }

    /// Reads a file that a manifest names.
    pub async fn read_items(
        &self,
        copy: u64,
        name: &FileName,
        schema: KeySchema,
    ) -> Result<Vec<(Key, Bytes)>, Error> {
        let read = move |text: &mut dyn BufRead| lines::read_items(text, &schema);
        self.read_lines(&self.copy_path(copy), name.clone(), read)
            .await
    }

    /// Like [`Self::read_items`], but decodes only the first key.
    pub(crate) async fn first_key(
        &self,
        copy: u64,
        name: &FileName,
        schema: KeySchema,
    ) -> Result<Option<Key>, Error> {
        let read = move |text: &mut dyn BufRead| lines::first_key(text, &schema);
        self.read_lines(&self.copy_path(copy), name.clone(), read)
            .await
    }

    /// The error for a gap before this change file.
    pub fn gap_before(&self, name: &FileName) -> Error {
        let path = self.any_change(Some(name), name.number.saturating_sub(1));
        Error::damaged(path, "is missing, or one before it")
    }

    /// The error for a fork. Both clusters had the changes up to `common`.
    pub(crate) fn forks_at(&self, name: &FileName, common: Option<Timestamp>) -> Error {
        let time = common.map_or("an earlier time".to_owned(), |it| {
            format!("{} or earlier", dynamodb::time::utc(it.ended_millis()))
        });
        let problem =
            format!("and one before it are from two copies of the cluster: restore to {time}");
        Error::damaged(self.change_path(name), problem)
    }

    pub(crate) fn change_path(&self, name: &FileName) -> String {
        self.path(&format!("{}/{name}", name.layout.folder(name.number)))
    }

    /// The error for change files that end too early, after this one.
    pub(crate) fn ends_after(&self, last: Option<&FileName>) -> Error {
        let number = last.map_or(0, |it| it.number);
        missing(self.any_change(last, number.saturating_add(1)))
    }

    fn any_change(&self, neighbour: Option<&FileName>, number: u64) -> String {
        let layout = neighbour.map_or(Layout::Flat, |it| it.layout);
        let ending = neighbour.and_then(|it| it.key).map_or("gz", |_| "enc");
        self.path(&format!("{}-*.{ending}", layout.stem(number)))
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

    /// Whether a file of the archive was written at this time or later.
    pub async fn is_written_since(&self, millis: u64) -> Result<bool, Error> {
        let (root, page) = (self.id.to_string(), self.repository.page);
        let is_new = |file: &Entry| file.modified_millis >= millis;
        let first = self.repository.list(&root, "", page).await?;
        if first.len() < page || first.iter().any(is_new) {
            return Ok(first.iter().any(is_new));
        }
        // In a large archive, a writer adds to the changes or to an incomplete copy, or ends it.
        if self.last_appended().await? >= Some(millis) {
            return Ok(true);
        }
        for copy in self.copies_for(Timestamp::ZERO).await?.incomplete {
            if self.is_copied_since(copy, millis).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The date of the newest change file, or of the end.
    pub(crate) async fn last_appended(&self) -> Result<Option<u64>, Error> {
        let root = self.id.to_string();
        let newest = self.newest_changes(0).await?;
        let end = self.repository.list(&root, &self.path("end"), 1).await?;
        let files = newest.listed().map(|it| &it.1).chain(&end);
        Ok(files.map(|it| it.modified_millis).max())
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
    pub(crate) async fn next_page(
        &self,
        folder: &str,
        after: &mut Option<String>,
    ) -> Result<Vec<Entry>, Error> {
        let files = self
            .repository
            .list(folder, after.as_deref().unwrap_or_default(), PAGE)
            .await?;
        *after = files.get(PAGE - 1).map(|last| last.path.clone());
        Ok(files)
    }

    pub(crate) fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.id)
    }

    pub(crate) fn copy_path(&self, copy: u64) -> String {
        self.path(&format!("{COPIES}/{copy:016x}"))
    }

    pub(crate) fn in_copy(&self, copy: u64, name: &str) -> String {
        format!("{}/{name}", self.copy_path(copy))
    }

    pub(crate) async fn read_json<T: DeserializeOwned>(
        &self,
        path: &str,
    ) -> Result<Option<T>, Error> {
        let read = self.repository.read_keyed(path).await?;
        Ok(read.map(|it| it.content))
    }
}

pub(crate) fn missing(path: String) -> Error {
    Error::damaged(path, MISSING)
}
