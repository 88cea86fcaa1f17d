//! What `DeleteTable` owes to backups. Otherwise "back up, then delete" would lose the table.

use ::dynamodb::Region;
use api::Reason;
use backup::Ending;
use model::{ArchiveId, ClusterId, Table};
use tokio::time::{Instant, timeout_at};

use super::{Error, continuous, own_folder};
use crate::admin::Admin;

/// The key in the metadata of an error that says that backups keep a table from being deleted.
pub(crate) const HELD_BY_BACKUP: &str = "held_by_backup";

/// Fails while a backup of the table runs. With point-in-time restore, it waits until the writes
/// before the call can be restored.
pub(crate) async fn prepare(
    admin: &Admin,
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
        // The controller removes a complete backup from the features a moment later.
        let is_complete = timeout_at(deadline, is_complete(admin, table, archive.id)).await;
        if !matches!(is_complete, Ok(Ok(true))) && !mutant!(TableDeletedDuringBackup) {
            let cluster = admin.sessions.cluster().copied().unwrap_or(ClusterId(0));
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
    if let Some(archive) = backups.continuous()
        && let Err(error) = continuous::flush(admin, table, archive.id, deadline).await
    {
        return Err(refusal(format!(
            "table {name} is not deleted, because its latest writes could not be restored ({error}): try again, \
             or turn point-in-time restore off with UpdateContinuousBackups"
        )));
    }
    Ok(())
}

async fn is_complete(admin: &Admin, table: &Table, archive: u64) -> Result<bool, Error> {
    Ok(!own_folder(admin, table.id, archive)?
        .copies()
        .await?
        .complete
        .is_empty())
}

/// Called once the deletion is certain.
pub(crate) async fn conclude(admin: &Admin, table: &Table) {
    continuous::note_end(admin, table, Ending::Deleted).await;
}
