//! `Cluster.SetBackupEncryption`, `Cluster.ListBackupKeys` and `Cluster.DeleteBackupFiles`.

use std::sync::Arc;

use ::dynamodb::access::Right;
use api::{Error, v1};
use tokio::time::Instant;

use super::backup_store::in_time;
use crate::core::background::encryption::{BackupEncryption, describe};
use crate::core::database::Database;
use crate::core::database::call::Call;
use crate::work::backups::key_usage::{self, Needs};
use crate::work::backups::{BackupAdmin, Backups, active_key, removal};

pub(crate) async fn set(
    database: &Database,
    request: v1::SetBackupEncryptionRequest,
    call: Call<'_>,
) -> Result<v1::SetBackupEncryptionResponse, Error> {
    let admin = database.admin(call, None, Right::Operator)?;
    if request.off {
        in_time(call, active_key::turn_off(admin)).await?;
    } else {
        in_time(call, active_key::turn_on(admin)).await?;
    }
    Ok(v1::SetBackupEncryptionResponse {
        encryption: Some(encryption(describe(admin))),
    })
}

pub(crate) async fn list(
    database: &Database,
    backups: &Arc<Backups>,
    request: v1::ListBackupKeysRequest,
    call: Call<'_>,
) -> Result<v1::ListBackupKeysResponse, Error> {
    let admin = database.admin(call, None, Right::Operator)?;
    let admin = &BackupAdmin::new(admin, backups);
    let until = call.deadline - call.deadline.saturating_duration_since(Instant::now()) / 2;
    let page = in_time(call, key_usage::page(admin, &request.after, until)).await?;
    let keys = admin.options.backup_keys.get().ids();
    Ok(v1::ListBackupKeysResponse {
        encryption: Some(encryption(describe(admin))),
        keys: keys.into_iter().map(String::from).collect(),
        archives: page.needs.into_iter().map(archive).collect(),
        next: page.next.unwrap_or_default(),
    })
}

pub(crate) async fn delete(
    database: &Database,
    backups: &Arc<Backups>,
    request: v1::DeleteBackupFilesRequest,
    call: Call<'_>,
) -> Result<v1::DeleteBackupFilesResponse, Error> {
    let admin = database.admin(call, None, Right::Operator)?;
    let admin = &BackupAdmin::new(admin, backups);
    let holder = request.path.parse::<backup::Holder>();
    let holder = holder.map_err(|why| Error::invalid("path", why))?;
    let until = call.deadline - call.deadline.saturating_duration_since(Instant::now()) / 2;
    let found = in_time(call, Box::pin(removal::examine(admin, holder, until))).await?;
    let mut remains = !found.what.is_empty();
    if remains && !request.dry_run {
        remains = in_time(call, Box::pin(removal::remove(admin, holder, until))).await?;
    }
    Ok(v1::DeleteBackupFilesResponse {
        what: found.what,
        warnings: found.warnings,
        remains,
    })
}

pub(super) fn encryption(described: BackupEncryption) -> v1::BackupEncryption {
    v1::BackupEncryption {
        state: described.state.to_owned(),
        active_key: described.active_key.unwrap_or_default(),
        trouble: described.trouble.unwrap_or_default(),
    }
}

fn archive(needs: Needs) -> v1::ArchiveKeys {
    v1::ArchiveKeys {
        freed_by: needs.cure.name().to_owned(),
        recovery_days: needs.cure.recovery_days(),
        path: needs.path,
        kind: needs.kind.to_owned(),
        table: needs.table.unwrap_or_default(),
        name: needs.name.unwrap_or_default(),
        own: needs.is_own,
        keys: needs.keys.into_iter().map(String::from).collect(),
        plain_files: needs.plain_files as u64,
        plain_until_millis: needs.plain_until_millis,
        awaits_encrypted_copy: needs.awaits_encrypted_copy,
        trouble: needs.trouble.map_or_default(|it| it.to_string()),
    }
}
