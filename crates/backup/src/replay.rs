//! The writes that restore an archive.
//!
//! Each write has a *source* and a position in it. They are the same in every attempt, so the
//! [`Target`] can skip what it has had, and a restore can continue on another router.
//!
//! | source | its positions |
//! |---|---|
//! | the copy | count its lines |
//! | the changes to undo | count these changes, newest first |
//! | a shard of a continuous archive | those of its change log |

mod copy;

use std::collections::{BTreeMap, VecDeque};

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, StreamExt as _};
use model::{IndexWrite, Key, Timestamp};
use serde::de::DeserializeOwned;
use watchdog::tasks::spawn_owned;

use crate::folder::{INFO, MANIFEST, MISSING};
use crate::lineage::Lineage;
use crate::manifest::List;
use crate::{
    ChangeFiles, ChangeLine, Error, FileName, Folder, Header, Info, KeyId, MOST_LAG, Manifest,
    Names, Positions, StoreError, Unread,
};

/// The source of the copy's items. No shard has this number.
const COPY: u32 = u32::MAX;
/// A backup on demand uses no shard's number.
const UNDO: u32 = u32::MAX - 1;
/// How many change files are read ahead. Those of an idle table are many and small.
const READ_AHEAD: usize = 3;
/// The problem of a file that does not fit the time of a restore.
pub(crate) const OTHER_TIME: &str =
    "was changed during the backup or the restore: their times differ";

/// A table that is being restored.
#[async_trait]
pub trait Target: Send + Sized {
    /// Why a restore ends early.
    type Error: From<Error> + Send;

    /// Divides the table into at most `most` parts that can load at the same time. Returns them in
    /// order, each with its lowest hash. A part has its own cursors, and ignores the keys of others.
    fn parts(&self, _most: usize) -> Result<Vec<(u64, Self)>, Self::Error> {
        Ok(Vec::new())
    }

    /// The position up to which the table has all writes of a source.
    async fn loaded(&mut self, source: u32) -> Result<u64, Self::Error>;

    /// Applies the writes that the table lacks, in their order. An empty entry deletes its item.
    /// The source is then complete up to `last`.
    async fn load(
        &mut self,
        source: u32,
        writes: Vec<IndexWrite>,
        last: u64,
    ) -> Result<(), Self::Error>;

    /// [`Self::load`] for several sources that share no key, in any order.
    async fn load_all(
        &mut self,
        batches: Vec<(u32, Vec<IndexWrite>, u64)>,
    ) -> Result<(), Self::Error> {
        for (source, writes, last) in batches {
            self.load(source, writes, last).await?;
        }
        Ok(())
    }
}

/// Gives `target` the items that the archive's table had at `time`, beginning with this copy.
/// Returns the first locked change file that it has passed, which may mark an earlier end of the history.
pub async fn replay<T: Target>(
    folder: &Folder,
    copy: u64,
    time: Timestamp,
    target: &mut T,
) -> Result<Option<Error>, T::Error> {
    let folder = &folder.for_restore(time.millis());
    let (info, manifest) = checked_choice::<Names>(folder, copy, time).await?;
    let files = copy::Files {
        folder,
        copy,
        schema: &info.table.settings.schema,
        names: &manifest.files,
    };
    files.load(target).await?;
    if info.time.is_some() {
        undo(folder, &manifest, time, target).await?;
        Ok(None)
    } else {
        let wanted = Wanted {
            after: None,
            time,
            entry: |_, item| item.unwrap_or_default(),
        };
        redo(folder, &manifest, wanted, target).await
    }
}

/// Gives `target` the changes after the time `after` and up to `time`, each as the result of `entry`.
/// The copy must serve the time `after`. Its items are not read.
pub async fn replay_period<T: Target>(
    folder: &Folder,
    copy: u64,
    (after, time): (Timestamp, Timestamp),
    entry: fn(Timestamp, Option<Bytes>) -> Bytes,
    target: &mut T,
) -> Result<(), T::Error> {
    let folder = &folder.for_restore(after.millis());
    let (_, manifest) = checked_choice::<Unread>(folder, copy, after).await?;
    let wanted = Wanted {
        after: Some(after),
        time,
        entry,
    };
    redo(folder, &manifest, wanted, target).await.map(drop)
}

/// Which changes of a history are repeated, and how.
#[derive(Clone, Copy)]
struct Wanted {
    /// Only those with a later timestamp.
    after: Option<Timestamp>,
    /// Only those up to this timestamp.
    time: Timestamp,
    /// What is written for a change with this timestamp and this new item.
    entry: fn(Timestamp, Option<Bytes>) -> Bytes,
}

/// What one pass through the change files has found.
#[derive(Default)]
struct Pass {
    /// The missing file that keeps it from the wanted time.
    lack: Option<Error>,
    /// The last locked file that may have the changes of that one.
    last_locked: Option<Error>,
    /// The first locked file after the copy.
    passed: Option<Error>,
}

/// Fails unless the copy serves the time. The caller may have chosen both from forged files.
async fn checked_choice<L: List + DeserializeOwned>(
    folder: &Folder,
    copy: u64,
    time: Timestamp,
) -> Result<(Info, Manifest<L>), Error> {
    let info = folder.info_for(copy).await?;
    let manifest = folder.checked_manifest(copy).await?;
    let serves_time = match info.time {
        Some(own) => own == time && manifest.backup_time.is_none_or(|it| it == time),
        None => manifest.highest <= time,
    };
    if !serves_time && !mutant!(RestoreTrustsChoice) {
        return Err(Error::damaged(folder.in_copy(copy, MANIFEST), OTHER_TIME));
    }
    Ok((info, manifest))
}

/// Whether a change file with this key belongs to a backup of this time.
pub(crate) fn is_for(header: &Header, key: Option<KeyId>, time: Timestamp) -> bool {
    key.is_none() || header.backup_time == Some(time)
}

/// Files may overlap. That does no harm: the earliest change of each key still comes last.
async fn undo<T: Target>(
    folder: &Folder,
    manifest: &Manifest,
    time: Timestamp,
    target: &mut T,
) -> Result<(), T::Error> {
    let mut names = manifest.changes.to_vec();
    if !mutant!(UndoForwards) {
        names.reverse();
    }
    let reads =
        stream::iter(names).map(|name| async { (name.key, begin_read(folder, name).await) });
    let (mut files, mut last) = (reads.buffered(READ_AHEAD).boxed(), 0);
    while let Some((key, file)) = files.next().await {
        let (header, mut changes) = file?;
        if !is_for(&header, key, time) {
            return Err(Error::damaged(folder.path(INFO), OTHER_TIME).into());
        }
        changes.retain(|change| change.timestamp > time);
        if !mutant!(UndoForwards) {
            changes.reverse();
        }
        let writes = numbered(last, changes.into_iter().map(|it| (it.key, it.item)));
        last += writes.len() as u64;
        target.load(UNDO, writes, last).await?;
    }
    Ok(())
}

/// Returns the first locked file that it has passed.
async fn redo<T: Target, L>(
    folder: &Folder,
    manifest: &Manifest<L>,
    wanted: Wanted,
    target: &mut T,
) -> Result<Option<Error>, T::Error> {
    let mut had = manifest.start.clone();
    let usual = manifest.first_change;
    let mut pass = redo_from(folder, (usual, usual), wanted, &mut had, target).await?;
    if pass.lack.is_some() && usual > 0 {
        // Another writer may have put later changes under an earlier number.
        let first = usual.saturating_sub(MOST_LAG);
        pass = redo_from(folder, (first, usual), wanted, &mut had, target).await?;
    }
    let Some(lack) = pass.lack else {
        return Ok(pass.passed.filter(|_| !mutant!(LoaderPassesInSilence)));
    };
    let Some(locked) = pass.last_locked else {
        return Err(lack.into());
    };
    if mutant!(RestoreAwaitsAnyKey) {
        return Err(locked.into());
    }
    // A locked file makes a restore wait. So it counts only where the call would have refused.
    Box::pin(folder.check_changes(manifest, wanted.time)).await?;
    Err(with_locked(lack, &locked).into())
}

/// Adds to the error for a missing file that a locked one may make up for it.
fn with_locked(mut lack: Error, locked: &Error) -> Error {
    if let Error::Damaged { problem, .. } = &mut lack {
        *problem = format!("{problem}. An earlier file may have the same changes, but {locked}");
    }
    lack
}

/// Repeats the changes in the files from the number `first` on. Those below `usual` may be garbage.
async fn redo_from<T: Target>(
    folder: &Folder,
    (first, usual): (u64, u64),
    wanted: Wanted,
    had: &mut Positions,
    target: &mut T,
) -> Result<Pass, T::Error> {
    let (mut names, mut files) = (folder.changes_from(first).await?, ReadAhead::new(folder));
    let (mut lineage, mut last) = (Lineage::default(), None);
    let mut pass = Pass::default();
    while let Some((name, file)) = files.next_of(&mut names).await? {
        let name = &*last.insert(name);
        let (header, changes) = match file {
            // Garbage collection has removed it since the list, or kept it because it is damaged.
            // A file that is needed leaves a gap.
            Err(Error::Damaged { problem, .. }) if problem == MISSING || name.number < usual => {
                continue;
            }
            Err(error) if error.is_locked() => {
                if name.number >= usual {
                    pass.passed.get_or_insert_with(|| error.clone());
                }
                // A copy follows each change of the key, and the plain files before it are no cause.
                if name.number >= usual || name.key.is_some() {
                    pass.last_locked = Some(error);
                }
                continue;
            }
            file => file?,
        };
        lineage.check(folder, name, &header)?;
        if header.leaves_gap(had) {
            pass.lack = Some(folder.gap_before(name));
            return Ok(pass);
        }
        let mut by_source: BTreeMap<u32, Vec<IndexWrite>> = BTreeMap::new();
        for ChangeLine {
            source,
            mut position,
            timestamp,
            key,
            item,
        } in changes
        {
            let before = had.get(&source).copied().unwrap_or_default();
            if mutant!(DuplicateFileReplayed) && position <= before {
                position = u64::MAX;
            }
            if position > before && wanted.after < Some(timestamp) && timestamp <= wanted.time {
                let entry = (wanted.entry)(timestamp, item);
                by_source.entry(source).or_default().push(IndexWrite {
                    position,
                    key,
                    entry,
                });
            }
        }
        header.advance(had);
        let batch = |(source, writes)| {
            (
                source,
                writes,
                had.get(&source).copied().unwrap_or_default(),
            )
        };
        target
            .load_all(by_source.into_iter().map(batch).collect())
            .await?;
        if header.resolved >= Some(wanted.time) {
            // The first files of a fork have the same number.
            while let Some((rival, file)) = files.next_of(&mut names).await?
                && rival.number == name.number
            {
                match file {
                    Ok((header, _)) => lineage.check(folder, &rival, &header)?,
                    Err(error) if !error.is_about_file() => return Err(error.into()),
                    Err(error) if error.is_locked() => pass.passed = pass.passed.or(Some(error)),
                    Err(_) => {}
                }
            }
            return Ok(pass);
        }
    }
    pass.lack = Some(folder.ends_after(last.as_ref()));
    Ok(pass)
}

type ChangeFile = Result<(Header, Vec<ChangeLine>), Error>;

/// A read must go on while the caller loads, or its time would run out.
fn begin_read(folder: &Folder, name: FileName) -> BoxFuture<'static, ChangeFile> {
    let folder = folder.clone();
    let read = spawn_owned(async move {
        folder.check_key(&name)?;
        folder.read_changes(&name).await
    });
    Box::pin(async { read.await.map_err(|error| StoreError(error.to_string()))? })
}

/// The reads of the next files in a list.
struct ReadAhead<'a> {
    folder: &'a Folder,
    reads: VecDeque<(FileName, BoxFuture<'static, ChangeFile>)>,
}

impl<'a> ReadAhead<'a> {
    fn new(folder: &'a Folder) -> Self {
        let reads = VecDeque::new();
        Self { folder, reads }
    }

    async fn next_of(
        &mut self,
        names: &mut ChangeFiles,
    ) -> Result<Option<(FileName, ChangeFile)>, Error> {
        while self.reads.len() < READ_AHEAD
            && let Some((name, _)) = names.next().await?
        {
            self.reads
                .push_back((name.clone(), begin_read(self.folder, name)));
        }
        Ok(match self.reads.pop_front() {
            Some((name, read)) => Some((name, read.await)),
            None => None,
        })
    }
}

/// Writes with the positions that follow `before`.
fn numbered(before: u64, items: impl Iterator<Item = (Key, Option<Bytes>)>) -> Vec<IndexWrite> {
    let write = |(position, (key, item)): (u64, (Key, Option<Bytes>))| IndexWrite {
        position,
        key,
        entry: item.unwrap_or_default(),
    };
    (before + 1..).zip(items).map(write).collect()
}
