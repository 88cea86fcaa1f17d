//! Restores a table that has the mark `loading`, and clears the mark.

use ::dynamodb::table::inherit::{Omission, Pending, note_warning};
use async_trait::async_trait;
use backup::{Folder, Target};
use futures::TryFutureExt as _;
use model::{Archive, ArchiveId, IndexWrite, Table, TableId, Timestamp};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::loader::Loader;
use super::record::Kind;
use super::{BackupAdmin, Error, continuous, record, repository};
use crate::core::admin::Admin;
use crate::core::background::shards::soon;
use crate::core::backoff::DEFAULT_BACKOFF;
use crate::core::reporter::Topic;
use crate::core::tables::describe;

#[async_trait]
impl Target for Loader<'_> {
    type Error = Error;

    fn parts(&self, most: usize) -> Result<Vec<(u64, Self)>, Error> {
        Ok(self.divide(most)?)
    }

    async fn loaded(&mut self, source: u32) -> Result<u64, Error> {
        Ok(self.resume(source).await?)
    }

    async fn load(&mut self, source: u32, writes: Vec<IndexWrite>, last: u64) -> Result<(), Error> {
        self.load_all(vec![(source, writes, last)]).await
    }

    async fn load_all(&mut self, batches: Vec<(u32, Vec<IndexWrite>, u64)>) -> Result<(), Error> {
        Ok(self.write(batches).await?)
    }
}

/// Restores a table. Returns when it has all items, or has failed for good.
pub(crate) async fn restore(
    admin: &BackupAdmin,
    table: TableId,
    archive: ArchiveId,
    copy: u64,
    time: Timestamp,
) {
    let reporter = admin.reports.on_backups(table, Topic::Load);
    let waits = |error| match error {
        // The router that took the call may have other keys.
        Error::Archive(lock) if lock.is_locked() => {
            format!("its restore waits: for this router, {lock}")
        }
        error => format!("its restore waits: {error}"),
    };
    reporter
        .retry(|| attempt(admin, table, archive, copy, time).map_err(waits))
        .await;
}

async fn attempt(
    admin: &BackupAdmin,
    table: TableId,
    archive: ArchiveId,
    copy: u64,
    time: Timestamp,
) -> Result<(), Error> {
    let folder = repository(admin)?.folder(archive);
    let folder = folder.in_background(&admin.options.environment.scheduler);
    let permit = admin.backups.loads.acquire().await;
    let mut loader = Loader::new(admin, table).await?;
    match backup::replay(&folder, copy, time, &mut loader).await {
        Ok(passed) => {
            info!(%table, %archive, "a restore has loaded all items");
            drop(permit);
            if let Some(locked) = passed {
                warn!(%table, %locked, "a restore has passed a locked file");
                add_warning(admin, table, &may_have_ended(&locked)).await?;
            }
            finish(admin, table).await
        }
        Err(Error::Archive(damage)) if damage.is_damage() => {
            warn!(%table, %damage, "a restore has failed");
            suspect(&folder, copy, &damage).await;
            fail(admin, table, &damage.to_string()).await
        }
        Err(error) => Err(error),
    }
}

/// The warning for a restore that does not read this file.
pub(super) fn may_have_ended(locked: &backup::Error) -> String {
    format!("the history may have ended before this time, and a locked file would say so: {locked}")
}

/// Records a warning, unless another router has finished the restore.
async fn add_warning(admin: &BackupAdmin, table: TableId, warning: &str) -> Result<(), Error> {
    while let Some(entry) = record::latest(admin, table).await?
        && entry.value.features.backups.loading.is_some()
    {
        let mut next = entry.value.clone();
        note_warning(&mut next.settings, warning);
        if record::replace(admin, &entry, next, soon()).await? {
            break;
        }
    }
    Ok(())
}

/// Makes later restores prefer other copies, unless the store is read-only or the archive is deleted.
pub(crate) async fn suspect(folder: &Folder, copy: u64, damage: &backup::Error) {
    if folder.outline(copy).await.is_ok() {
        drop(folder.suspect(copy, damage).await);
    }
}

/// Clears the mark, and turns the [pending settings](Pending) on in the same write. The table serves
/// once its global indexes are built.
pub(crate) async fn finish(admin: &BackupAdmin, table: TableId) -> Result<(), Error> {
    while let Some(entry) = record::latest(admin, table).await? {
        let mut next = entry.value.clone();
        if next.features.backups.loading.take().is_none() {
            break;
        }
        let pending = match Pending::of(&next.settings) {
            Ok(pending) => pending,
            Err(error) => {
                return fail(
                    admin,
                    table,
                    &format!("its settings can't be read: {error}"),
                )
                .await;
            }
        };
        // The version is also the id of its history, if it gets one.
        next.features.version = record::next_archive(admin, &entry.value, Kind::Continuous).await?;
        if let Some(pending) = pending {
            pending.apply(&mut next);
            if let Some(days) = pending.recovery_days {
                add_history(admin, &mut next, days).await;
            }
        }
        if record::replace(admin, &entry, next, soon()).await? {
            break;
        }
    }
    Ok(())
}

/// A store that can only be read must not keep the table from serving. The table's description then
/// says that it lacks its history.
async fn add_history(admin: &BackupAdmin, table: &mut Table, days: u32) {
    let id = table.features.version;
    let size = describe::size(admin, table).await;
    let deadline = soon();
    let mut backoff = DEFAULT_BACKOFF;
    while let Err(error) = continuous::create_folder(admin, table, size, id, None).await {
        if Instant::now() >= deadline {
            warn!(table = %table.name, %error, "a restored table gets no point-in-time recovery");
            Omission::Recovery.note(&mut table.settings);
            return;
        }
        sleep(backoff.take()).await;
    }
    table.features.backups.archives.push(Archive {
        id,
        recovery_days: Some(days),
    });
}

/// Records why a table will never serve.
pub(crate) async fn fail(admin: &Admin, table: TableId, reason: &str) -> Result<(), Error> {
    record::edit(admin, table, |backups| {
        if let Some(loading) = &mut backups.loading {
            loading.failure = Some(reason.to_owned());
        }
    })
    .await
}
