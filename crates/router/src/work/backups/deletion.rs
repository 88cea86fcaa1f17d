//! What `DeleteTable` owes to backups. Otherwise "back up, then delete" would lose the table.
//!
//! A table with point-in-time restore takes writes until its shards are sealed. So it keeps its
//! archive in the state `deleting`, and no replica is destroyed until the table's router has
//! [stored the last writes](store_last_writes).

use ::dynamodb::Region;
use api::Reason;
use backup::{End, Ending};
use futures::TryFutureExt as _;
use model::{ArchiveId, ClusterId, Table};
use tokio::time::{Instant, timeout, timeout_at};
use tracing::warn;

use super::record::Kind;
use super::{
    BackupAdmin, Error, close, continuous, fork, own_cluster, own_folder, record, repository,
};
use crate::core::background::shards::soon;
use crate::core::background::share;
use crate::core::reporter::Topic;
use crate::core::tables::A_MOMENT;

/// The key in the metadata of an error that says that backups keep a table from being deleted.
pub(crate) const HELD_BY_BACKUP: &str = "held_by_backup";

/// Fails while a manual backup of the table runs. With point-in-time restore, it waits until the
/// writes before the call can be restored.
pub(crate) async fn prepare(
    admin: &BackupAdmin,
    table: &Table,
    deadline: Instant,
) -> Result<(), api::Error> {
    let (name, backups) = (&table.name, &table.features.backups);
    let deadline = deadline - deadline.saturating_duration_since(Instant::now()) / 4;
    let refusal = |message: String| {
        api::Error::new(Reason::TableNotReady, message)
            .with("table", name)
            .with(HELD_BY_BACKUP, true)
    };
    for archive in backups.on_demand() {
        if is_scheduled(admin, table, archive.id).await {
            continue;
        }
        // The archiver removes a complete backup from the features a moment later.
        let is_complete = timeout_at(deadline, is_complete(admin, table, archive.id)).await;
        if !matches!(is_complete, Ok(Ok(true))) && !mutant!(TableDeletedDuringBackup) {
            let cluster = own_cluster(admin).unwrap_or(ClusterId(0));
            let id = ArchiveId {
                number: archive.id,
                table: table.id,
                cluster,
            };
            let arn = ::dynamodb::backup::arn(name, id, Region::default());
            return Err(refusal(format!(
                "a backup of table {name} is running: wait for it, or delete the backup {arn}"
            )));
        }
    }
    let Some(archive) = backups.continuous() else {
        return Ok(());
    };
    match continuous::flush(admin, table, archive.id, deadline).await {
        Ok(_) => Ok(()),
        // The history is sound, and clients retry this error on another router.
        Err(Error::Database(error)) if error.reason == Reason::CoordinationUnavailable => {
            Err(error)
        }
        Err(error) => Err(refusal(format!(
            "table {name} is not deleted, because its latest writes could not be restored ({error}): try again, \
             or turn point-in-time restore off with UpdateContinuousBackups"
        ))),
    }
}

/// A backup begins without its `archive.json`, and the store may be away. Then its id decides.
async fn is_scheduled(admin: &BackupAdmin, table: &Table, archive: u64) -> bool {
    if Kind::of(archive) != Kind::Scheduled {
        return false;
    }
    let info = async {
        own_folder(admin, table.id, archive)
            .ok()?
            .info()
            .await
            .ok()?
    };
    match timeout(A_MOMENT, info).await {
        Ok(Some(info)) => info.scheduled.is_some(),
        _ => share::policy(admin).every_millis.is_some(),
    }
}

async fn is_complete(admin: &BackupAdmin, table: &Table, archive: u64) -> Result<bool, Error> {
    Ok(!own_folder(admin, table.id, archive)?
        .copies()
        .await?
        .complete
        .is_empty())
}

/// Called once the deletion is certain.
pub(crate) async fn conclude(admin: &BackupAdmin, table: &Table) {
    for archive in table.features.backups.on_demand() {
        // It ends with the table's duties. If it gets complete first, this note is ignored.
        if Kind::of(archive.id) == Kind::Scheduled {
            let cause = Ending::Broken("its table was deleted".to_owned());
            continuous::note_end(admin, table.id, archive.id, cause).await;
        }
    }
}

/// Ends the continuous archive of a table that is being deleted, and so lets the deletion go on.
pub(crate) async fn store_last_writes(admin: &BackupAdmin, table: &Table, archive: u64) {
    let reporter = admin.reports.on_backups(table.id, Topic::LastWrites);
    let waits = format!(
        "its deletion waits until the backup store has its last writes, or `minidynamo backup disable {}` gives them up",
        table.name
    );
    reporter.trouble(Some(waits.clone()));
    let end = || async {
        end_archive(admin, table, archive).await?;
        record::remove_archive(admin, table.id, archive).await
    };
    reporter
        .retry(|| end().map_err(|error| format!("{waits}: {error}")))
        .await;
}

async fn end_archive(admin: &BackupAdmin, table: &Table, archive: u64) -> Result<(), Error> {
    let folder = own_folder(admin, table.id, archive)?;
    // After a recorded end, the replicas may be gone.
    if folder
        .end()
        .await?
        .is_some_and(|end| end.cause != Ending::TurnedOff)
    {
        return Ok(());
    }
    let lost = |reason: &str| warn!(table = %table.name, reason, "a deleted table's history lacks its last writes");
    if let Some(left) = fork::left_behind(admin, &folder).await? {
        lost(&fork::reason(left));
        return Ok(());
    }
    let mut cause = Ending::Deleted;
    if !mutant!(LastWritesLost) {
        close::seal(admin, table.id).await?;
        let deadline = soon() + admin.options.timing.backups.store_timeout;
        match continuous::flush(admin, table, archive, deadline).await {
            Ok(_) => {}
            Err(Error::Broken(reason)) => {
                lost(&reason);
                cause = Ending::Broken(reason);
            }
            Err(error) => return Err(error),
        }
    }
    let millis = admin.now_millis();
    // The key may have changed meanwhile.
    let folder = repository(admin)?.folder(folder.id);
    Ok(folder.write_end(End { millis, cause }).await?)
}
