//! Garbage collection: removes what no restore within the recovery period needs.
//!
//! Its *limit* is one day before the start of that period. The extra day protects running restores,
//! also those of other clusters. Backups on demand stay until they are deleted, or [expire](crate::expired).
//!
//! A locked file stays, with all that it may need.

use environment::join_all;
use model::Timestamp;

use crate::folder::MISSING;
use crate::repository::DELETED_AT_ONCE;
use crate::verify::read_back;
use crate::{Error, FileName, Folder, Header, Info, Timeline};

/// How many old change files are read at a time.
const READ_AT_ONCE: usize = 8;

/// The longest recovery period, and the default (DynamoDB's).
pub const MAX_RECOVERY_DAYS: u32 = dynamodb::backup::MAX_DAYS;

/// How long an archive's files are kept.
#[derive(Debug, Clone, Copy)]
pub struct Retention {
    /// The time by the [retention clock](crate::RetentionClock).
    pub now_millis: u64,
    /// The length of a day. Tests shorten it.
    pub day_millis: u64,
    /// The recovery period of an archive that is being written. `None` if no table has the archive.
    pub days: Option<u32>,
}

impl Retention {
    fn limit(self, days: u32) -> u64 {
        self.now_millis.saturating_sub(self.kept_millis(days))
    }

    /// How far the limit is behind the present.
    pub(crate) fn kept_millis(self, days: u32) -> u64 {
        (u64::from(days) + 1).saturating_mul(self.day_millis)
    }
}

/// Removes the garbage of one archive. Only the cluster that has written it may do that.
pub async fn collect(folder: &Folder, retention: Retention) -> Result<(), Error> {
    let Some(info) = folder.info().await? else {
        return purge_withdrawn(folder, retention).await;
    };
    if info.time.is_some() {
        // Without a complete copy, the others may be all that is left of a damaged backup.
        let mut copies = folder.copies().await?;
        if !copies.incomplete.is_empty() {
            folder.check_copies(&mut copies).await?;
        }
        copies.incomplete.retain(|_| !copies.complete.is_empty());
        return remove_abandoned(folder, &copies.incomplete, retention.limit(0)).await;
    }
    let mut copies = folder.copies().await?;
    if let Some(locked) = copies.locked().filter(|_| !mutant!(LockedManifestAbsent)) {
        return Err(locked.clone());
    }
    let oldest = copies.complete.first().map(|(_, it)| it.highest.millis());
    if let Some(limit) = retention.days.map(|days| retention.limit(days))
        && oldest.is_none_or(|it| it > limit)
    {
        return remove_abandoned(folder, &copies.incomplete, limit).await;
    }
    if !mutant!(GcTrustsOutline) {
        folder.check_copies(&mut copies).await?;
    }
    let timeline = Timeline::with_copies(folder, copies).await?;
    let recorded = timeline
        .newest
        .as_ref()
        .and_then(|it| it.table.recovery_days);
    let limit = retention.limit(retention.days.or(recorded).unwrap_or(MAX_RECOVERY_DAYS));
    if retention.days.is_none() && !folder.is_written_since(limit).await? {
        folder.check_unlocked().await?;
        folder.withdraw().await?;
        return folder.purge().await;
    }
    remove_abandoned(folder, &timeline.copies.incomplete, limit).await?;
    trim(folder, &info, &timeline, limit).await
}

/// Removes those of the incomplete copies whose writers have died.
async fn remove_abandoned(folder: &Folder, copies: &[u64], limit: u64) -> Result<(), Error> {
    for &copy in copies {
        if !folder.is_copied_since(copy, limit).await? {
            folder.remove_copy(copy).await?;
        }
    }
    Ok(())
}

/// Finishes a deletion that was interrupted. A folder with a manifest is not one of those.
async fn purge_withdrawn(folder: &Folder, retention: Retention) -> Result<(), Error> {
    let copies = folder.copies().await?;
    let is_withdrawn =
        retention.days.is_none() && copies.complete.is_empty() && copies.unreadable.is_empty();
    if is_withdrawn && !folder.is_written_since(retention.limit(0)).await? {
        folder.purge().await?;
    }
    Ok(())
}

/// Keeps the newest copy that serves the time at the limit, and all that follows it.
async fn trim(folder: &Folder, info: &Info, timeline: &Timeline, limit: u64) -> Result<(), Error> {
    // The newest moment stays restorable, even if it is beyond the limit.
    let time = Timestamp::from_millis(limit).min(timeline.resolved().unwrap_or_default());
    let copies = &timeline.copies.complete;
    let Some(kept) = copies.iter().rposition(|(_, it)| it.highest <= time) else {
        return Ok(());
    };
    let (older, later) = copies.split_at(kept);
    let Some(kept) = later.first() else {
        return Ok(());
    };
    if !older.is_empty() {
        read_back(folder, kept.0, &info.table.settings.schema).await?;
    }
    for (copy, _) in older {
        folder.remove_copy(*copy).await?;
    }
    let is_garbage = |name: &FileName, header: &Header| {
        // Numbers don't tell what a file holds, because two writers advance differently.
        if mutant!(GcByFileNumber) {
            return name.number < kept.1.first_change;
        }
        let has_newest = header.resolved == timeline.resolved() && !mutant!(GcTakesIdleFiles);
        !has_newest && later.iter().all(|(_, it)| header.precedes(&it.start))
    };
    remove_changes(folder, limit, is_garbage).await
}

/// Removes the oldest change files, up to the first one that is needed. One that can't be read
/// stays, and its error is returned at the end.
async fn remove_changes(
    folder: &Folder,
    limit: u64,
    is_garbage: impl Fn(&FileName, &Header) -> bool,
) -> Result<(), Error> {
    let mut files = folder.changes_from(0).await?;
    let (mut next, mut garbage, mut unreadable) = (files.next().await?, Vec::new(), None);
    // Most collections end at the first file.
    'files: for at_once in (1..).map(|it| READ_AT_ONCE.min(it)) {
        let mut old = Vec::new();
        while old.len() < at_once
            && let Some(file) =
                next.take_if(|it| it.1.modified_millis < limit || mutant!(GcTakesIdleFiles))
        {
            next = files.next().await?;
            // A writer continues from the last file.
            old.extend((next.is_some() || mutant!(GcTakesIdleFiles)).then_some(file));
        }
        if old.is_empty() {
            break;
        }
        let headers = join_all(old.iter().map(|it| folder.read_header(&it.0))).await;
        for ((name, entry), header) in old.into_iter().zip(headers) {
            match header {
                Ok(header) if is_garbage(&name, &header) => garbage.push(entry.path),
                Ok(_) => break 'files,
                Err(Error::Damaged { problem, .. }) if problem == MISSING => {}
                Err(_) if mutant!(GcTakesUnreadableFile) => garbage.push(entry.path),
                Err(error) if error.is_locked() => _ = unreadable.get_or_insert(error),
                Err(error) => {
                    unreadable.get_or_insert(error);
                    // If the whole store fails, further reads are in vain.
                    if folder.info().await.is_err() {
                        break 'files;
                    }
                }
            }
        }
        if garbage.len() + READ_AT_ONCE > DELETED_AT_ONCE {
            folder
                .repository
                .delete(&std::mem::take(&mut garbage))
                .await?;
        }
    }
    folder.repository.delete(&garbage).await?;
    unreadable.map_or(Ok(()), Err)
}
