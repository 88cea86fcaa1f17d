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

use std::collections::BTreeMap;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _};
use model::{IndexWrite, Key, Timestamp};

use crate::folder::MISSING;
use crate::lineage::Lineage;
use crate::{ChangeLine, Error, Folder, Header, Manifest, Positions, StoreError};

/// The source of the copy's items. No shard has this number.
const COPY: u32 = u32::MAX;
/// A backup on demand uses no shard's number.
const UNDO: u32 = u32::MAX - 1;
/// How many change files are read ahead. Those of an idle table are many and small.
const READ_AHEAD: usize = 3;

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
pub async fn replay<T: Target>(
    folder: &Folder,
    copy: u64,
    time: Timestamp,
    target: &mut T,
) -> Result<(), T::Error> {
    let info = folder.required_info().await?;
    let manifest = folder.manifest(copy).await?;
    let files = copy::Files {
        folder,
        copy,
        schema: &info.table.settings.schema,
        names: &manifest.files,
    };
    files.load(target).await?;
    if info.time.is_some() {
        undo(folder, &manifest, time, target).await
    } else {
        redo(folder, &manifest, time, target).await
    }
}

/// Files may overlap. That does no harm: the earliest change of each key still comes last.
async fn undo<T: Target>(
    folder: &Folder,
    manifest: &Manifest,
    time: Timestamp,
    target: &mut T,
) -> Result<(), T::Error> {
    let mut names = manifest.changes.clone();
    if !mutant!(UndoForwards) {
        names.reverse();
    }
    let (mut files, mut last) = (change_files(folder, names), 0);
    while let Some(file) = files.next().await {
        let (_, mut changes) = file?;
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

async fn redo<T: Target>(
    folder: &Folder,
    manifest: &Manifest,
    time: Timestamp,
    target: &mut T,
) -> Result<(), T::Error> {
    let mut had = manifest.start.clone();
    let mut first = manifest.first_change;
    loop {
        match redo_from(folder, first, time, &mut had, target).await? {
            None => return Ok(()),
            Some(lack) if first == 0 => return Err(lack.into()),
            // Another writer may have put later changes under an earlier number.
            Some(_) => first = 0,
        }
    }
}

/// Repeats the changes in the files from the number `first` on. Returns what is lacking to reach
/// `time`.
async fn redo_from<T: Target>(
    folder: &Folder,
    first: u64,
    time: Timestamp,
    had: &mut Positions,
    target: &mut T,
) -> Result<Option<Error>, T::Error> {
    let listed = folder.change_files(first).await?;
    let mut files = change_files(folder, listed.iter().map(|it| it.0.to_string()).collect());
    let mut names = listed.iter().map(|(name, _)| name);
    let mut lineage = Lineage::default();
    while let Some((name, file)) = names.next().zip(files.next().await) {
        let (header, changes) = match file {
            // Garbage collection has removed it since the list. A file that is needed leaves a gap.
            Err(Error::Damaged { problem, .. }) if problem == MISSING => continue,
            file => file?,
        };
        lineage.check(folder, name, &header)?;
        if header.leaves_gap(had) {
            return Ok(Some(folder.gap_before(name)));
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
            if position > before && timestamp <= time {
                let entry = item.unwrap_or_default();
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
        if header.resolved >= Some(time) {
            // The first files of a fork have the same number.
            while let Some(rival) = names.next().filter(|it| it.number == name.number) {
                match files.next().await {
                    Some(Ok((header, _))) => lineage.check(folder, rival, &header)?,
                    Some(Err(error)) if !error.is_damage() => return Err(error.into()),
                    _ => {}
                }
            }
            return Ok(None);
        }
    }
    Ok(Some(folder.ends_after(
        listed.last().map_or(0, |(name, _)| name.number),
    )))
}

type ChangeFile = Result<(Header, Vec<ChangeLine>), Error>;

fn change_files(folder: &Folder, names: Vec<String>) -> BoxStream<'static, ChangeFile> {
    let folder = folder.clone();
    let read = move |name: String| {
        let folder = folder.clone();
        // A read must go on while the caller loads, or its time would run out.
        let read = tokio::spawn(async move { folder.read_changes(&name).await });
        async { read.await.map_err(|error| StoreError(error.to_string()))? }
    };
    stream::iter(names).map(read).buffered(READ_AHEAD).boxed()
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
