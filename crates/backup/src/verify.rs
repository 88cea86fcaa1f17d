//! Checks an archive without restoring it: all checksums, all lines, and that no file is missing.
//!
//! Without its key, a file still has its checksum checked.

use environment::join_all;
use items::KeySchema;

use crate::folder::INFO;
use crate::lineage::Lineage;
use crate::replay::{OTHER_TIME, is_for};
use crate::{Copies, Error, FileName, Folder};

/// How many files of a copy are checked at a time.
const AT_ONCE: usize = 4;

/// What [`verify`] has found so far.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Verified {
    /// The number of files with items or changes. Those of a copy count once its check begins.
    pub files: u64,
    /// How many of them were checked.
    pub checked: u64,
    /// One error for each file that is cut, changed or missing.
    pub damage: Vec<Error>,
    /// One error for each missing key and each later format.
    pub locked: Vec<Error>,
}

impl Verified {
    /// Counts a file. Only an error of the store ends the check.
    pub fn note<T>(&mut self, read: Result<T, Error>) -> Result<Option<T>, Error> {
        self.checked += 1;
        match read {
            Ok(content) => return Ok(Some(content)),
            Err(error) if error.is_damage() => self.damage.push(error),
            Err(error) if error.is_locked() => self.note_locked(error),
            Err(error) => return Err(error),
        }
        Ok(None)
    }

    fn note_locked(&mut self, error: Error) {
        let has_same_cause = |known: &Error| match (known, &error) {
            (Error::Locked { problem: a, .. }, Error::Locked { problem: b, .. }) => a == b,
            _ => false,
        };
        if !self.locked.iter().any(has_same_cause) {
            self.locked.push(error);
        }
    }

    /// The copies of an archive, also those whose keys are missing.
    async fn copies(&mut self, folder: &Folder) -> Result<Copies, Error> {
        let copies = folder.copies().await?;
        for error in &copies.unreadable {
            self.note::<()>(Err(error.clone()))?;
        }
        if copies.complete.is_empty() && copies.unreadable.is_empty() {
            self.damage.push(folder.lacks_copy(&copies));
        }
        match copies.locked() {
            Some(_) => folder.unverified().copies().await,
            None => Ok(copies),
        }
    }
}

/// Reads all files that a restore may need. Calls `progress` after each one.
pub async fn verify(
    folder: &Folder,
    mut progress: impl FnMut(&Verified),
) -> Result<Verified, Error> {
    let mut found = Verified::default();
    let mut info = found.note(folder.required_info().await)?;
    if !found.locked.is_empty() {
        info = found.note(folder.unverified().required_info().await)?;
    }
    let Some(info) = info else {
        return Ok(found);
    };
    found.note(folder.end().await)?;
    let copies = found.copies(folder).await?;
    let mut changes = folder.changes_from(0).await?;
    // The check ends with the file that is the last one now.
    let mut counted = changes.clone();
    let mut count = 0;
    let mut last = None;
    while info.time.is_none()
        && let Some((name, _)) = counted.next().await?
    {
        count += 1;
        last = Some(name);
    }
    found.files = count;
    found.checked = 0;
    for (copy, _) in &copies.complete {
        // One list of names is in memory at a time.
        let manifest = match folder.unverified().manifest(*copy).await {
            Err(error) if error.is_damage() => {
                found.damage.push(error);
                continue;
            }
            manifest => manifest?,
        };
        found.files += (manifest.files.len() + manifest.changes.len()) as u64;
        for some in manifest.files.chunks(AT_ONCE) {
            let check = |name| check_items(folder, *copy, name, &info.table.settings.schema);
            for checked in join_all(some.iter().map(check).collect::<Vec<_>>()).await {
                found.note(checked)?;
                progress(&found);
            }
        }
        let time = info.time.unwrap_or_default();
        let mut has_one_time = manifest.backup_time.is_none_or(|it| it == time);
        for name in manifest.changes.iter() {
            let read = async {
                let (header, _) = folder.read_changes(name).await?;
                Ok(is_for(&header, name.key, time))
            };
            has_one_time &= found.note(read.await)? != Some(false);
            progress(&found);
        }
        if !has_one_time {
            found
                .damage
                .push(Error::damaged(folder.path(INFO), OTHER_TIME));
        }
    }
    let oldest = copies.complete.first().map(|(_, it)| it);
    let mut had = oldest.map_or_default(|it| it.start.clone());
    let mut follows_damage = false;
    let mut resolved = None;
    let mut lineage = Lineage::default();
    let mut fork = None;
    while let Some((name, _)) = &changes.next().await?
        && Some(name) <= last.as_ref()
    {
        let header = found.note(folder.read_changes(name).await)?.map(|it| it.0);
        if let Some(header) = &header {
            // Without a copy, nothing says where a source must begin.
            for (&source, &before) in header.before.iter().filter(|_| oldest.is_none()) {
                had.entry(source).or_insert(before);
            }
            // Any locked file may have the changes that seem to be missing.
            if header.leaves_gap(&had) && !follows_damage && found.locked.is_empty() {
                found.damage.push(folder.gap_before(name));
            }
            fork = fork.or_else(|| lineage.check(folder, name, header).err());
            header.advance(&mut had);
            resolved = resolved.max(header.resolved);
        }
        follows_damage = header.is_none();
        progress(&found);
    }
    found.damage.extend(fork);
    let ends_early = info.time.is_none() && resolved < oldest.map(|it| it.highest);
    if ends_early && !follows_damage && found.locked.is_empty() {
        found.damage.push(folder.ends_after(last.as_ref()));
    }
    Ok(found)
}

/// A large copy takes hours, so one failed request does not end its check.
async fn check_items(
    folder: &Folder,
    copy: u64,
    name: &FileName,
    schema: &KeySchema,
) -> Result<(), Error> {
    match folder.read_items(copy, name, schema.clone()).await {
        Err(Error::Store(_)) => folder
            .read_items(copy, name, schema.clone())
            .await
            .map(drop),
        read => read.map(drop),
    }
}

/// Fails unless all files of a copy can be read.
pub(crate) async fn read_back(folder: &Folder, copy: u64, schema: &KeySchema) -> Result<(), Error> {
    for name in folder.manifest(copy).await?.files.iter() {
        check_items(folder, copy, name, schema).await?;
    }
    Ok(())
}
