//! Garbage collection: removes what no restore within the recovery period needs.
//!
//! Its *limit* is one day before the start of that period. The extra day protects running restores,
//! also those of other clusters. Backups on demand stay until they are deleted.

use model::Timestamp;

use crate::verify::read_back;
use crate::{Error, Folder, Info, Timeline};

/// The longest recovery period, and the default (DynamoDB's).
pub const MAX_RECOVERY_DAYS: u32 = dynamodb::backup::MAX_DAYS;

/// How long an archive's files are kept.
#[derive(Debug, Clone, Copy)]
pub struct Retention {
    /// The present time. It must not be ahead of the store's clock.
    pub now_millis: u64,
    /// The length of a day. Tests shorten it.
    pub day_millis: u64,
    /// The recovery period of an archive that is being written. `None` if no table has the archive.
    pub days: Option<u32>,
}

impl Retention {
    fn limit(self, days: u32) -> u64 {
        self.now_millis
            .saturating_sub((u64::from(days) + 1).saturating_mul(self.day_millis))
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
        copies.incomplete.retain(|_| !copies.complete.is_empty());
        return remove_abandoned(folder, &copies.incomplete, retention.limit(0)).await;
    }
    let timeline = Timeline::read_all(folder).await?;
    let recorded = timeline
        .newest
        .as_ref()
        .and_then(|it| it.table.recovery_days);
    let limit = retention.limit(retention.days.or(recorded).unwrap_or(MAX_RECOVERY_DAYS));
    if retention.days.is_none() && !folder.is_written_since(None, limit).await? {
        folder.withdraw().await?;
        return folder.purge().await;
    }
    remove_abandoned(folder, &timeline.copies.incomplete, limit).await?;
    trim(folder, &info, &timeline, limit).await
}

/// Removes those of the incomplete copies whose writers have died.
async fn remove_abandoned(folder: &Folder, copies: &[u64], limit: u64) -> Result<(), Error> {
    for &copy in copies {
        if !folder.is_written_since(Some(copy), limit).await? {
            folder.remove_copy(copy).await?;
        }
    }
    Ok(())
}

/// Finishes a deletion that was interrupted. A folder with a manifest is not one of those.
async fn purge_withdrawn(folder: &Folder, retention: Retention) -> Result<(), Error> {
    let copies = folder.copies().await?;
    let is_withdrawn =
        retention.days.is_none() && copies.complete.is_empty() && copies.damage.is_empty();
    if is_withdrawn && !folder.is_written_since(None, retention.limit(0)).await? {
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
        read_back(folder, kept, &info.table.settings.schema).await?;
    }
    for (copy, _) in older {
        folder.remove_copy(*copy).await?;
    }
    let mut files = folder.oldest_change_files().await?;
    // A writer continues from the last file.
    files.pop_if(|_| !mutant!(GcTakesIdleFiles));
    let mut garbage = Vec::new();
    for (name, entry) in files {
        if entry.modified_millis >= limit && !mutant!(GcTakesIdleFiles) {
            break;
        }
        // Numbers don't tell what a file holds, because two writers advance differently.
        let is_garbage = if mutant!(GcByFileNumber) {
            name.number < kept.1.first_change
        } else {
            let header = folder.read_header(&name).await?;
            let has_newest = header.resolved == timeline.resolved() && !mutant!(GcTakesIdleFiles);
            !has_newest && later.iter().all(|(_, it)| header.precedes(&it.start))
        };
        if !is_garbage {
            break;
        }
        garbage.push(entry.path);
    }
    folder.repository.delete(&garbage).await
}
