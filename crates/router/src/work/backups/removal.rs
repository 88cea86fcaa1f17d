//! Deletes an archive or a catalogue by its path, so that an operator can free any backup key.
//!
//! `DeleteBackup` takes only what a list offers. This also takes expired and unreadable archives, and
//! what an interrupted deletion has left. It refuses what a cluster still writes or restores, and says
//! what else is lost. Each call checks everything again, so it can be repeated.

use std::collections::BTreeSet;

use ::dynamodb::backup::key;
use backup::catalogue::Catalogue;
use backup::holdings::some_of;
use backup::{Folder, Holder, KeyId};
use model::{ArchiveId, ClusterId, Table, TableId};
use tokio::time::Instant;
use tracing::info;

use super::{
    BackupAdmin, Error, absent, active_key, cataloguer, describe, on_demand, own_cluster, record,
    repository,
};
use crate::core::admin::Admin;

/// What is at a path.
#[derive(Default)]
pub(crate) struct Found {
    /// Such as `the history of table people`. Empty if nothing is there.
    pub(crate) what: String,
    /// What an operator must know before it is deleted, in sentences.
    pub(crate) warnings: Vec<String>,
}

/// What frees the keys of a holder.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Cure {
    #[default]
    Delete,
    /// A table writes this history, with a recovery period of so many days. It needs another first.
    NewHistory(u32),
    /// The cluster is about to rewrite or to end it.
    Wait,
}

impl Cure {
    /// The field `freed_by` in messages.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Delete => "deleting",
            Self::NewHistory(_) => "new-history",
            Self::Wait => "waiting",
        }
    }

    pub(crate) fn recovery_days(self) -> Option<u32> {
        match self {
            Self::NewHistory(days) => Some(days),
            Self::Delete | Self::Wait => None,
        }
    }
}

/// For an archive, with the table of this cluster that writes it as its history.
pub(super) fn cure_of_archive(
    admin: &Admin,
    id: ArchiveId,
) -> Result<(Cure, Option<Table>), Error> {
    let is_written = record::is_continuous(id.number) && describe::is_written(admin, id)?;
    let Some(table) = own_table(admin, id)?.filter(|_| is_written) else {
        return Ok((Cure::Delete, None));
    };
    let archive = table.features.backups.archive(id.number);
    let cure = match archive.and_then(|it| it.recovery_days) {
        Some(days) if !table.stores_last_writes() => Cure::NewHistory(days),
        _ => Cure::Wait,
    };
    Ok((cure, Some(table)))
}

/// For a catalogue with this key. The cluster signs its own one again, unless it lacks the old key,
/// or the file `is_unreadable` even for a reader that needs no key.
pub(super) fn cure_of_catalogue(
    admin: &Admin,
    cluster: ClusterId,
    key: Option<KeyId>,
    is_unreadable: bool,
) -> Result<Cure, Error> {
    let active = admin.backup_key.record().and_then(|it| it.key);
    let keys = admin.options.backup_keys.get();
    let is_stuck =
        is_unreadable || key.is_some_and(|it| Some(it) != active && keys.get(it).is_none());
    if cluster == own_cluster(admin)? && !is_stuck {
        return Ok(Cure::Wait);
    }
    Ok(Cure::Delete)
}

/// The table of this cluster that an archive was made of.
fn own_table(admin: &Admin, id: ArchiveId) -> Result<Option<Table>, Error> {
    if id.cluster != own_cluster(admin)? {
        return Ok(None);
    }
    let snapshot = admin.directory.snapshot();
    Ok(snapshot.by_id(id.table).map(|it| it.value.clone()))
}

/// Fails unless the holder may be deleted.
pub(crate) async fn examine(
    admin: &BackupAdmin,
    holder: Holder,
    deadline: Instant,
) -> Result<Found, Error> {
    // Without ZooKeeper, the router may not know what the cluster writes.
    active_key::refresh(admin).await?;
    match holder {
        Holder::Archive(id) => {
            examine_archive(admin, &repository(admin)?.folder(id), deadline).await
        }
        Holder::Catalogue(cluster) => examine_catalogue(admin, cluster).await,
    }
}

async fn examine_archive(
    admin: &BackupAdmin,
    folder: &Folder,
    deadline: Instant,
) -> Result<Found, Error> {
    let id = folder.id;
    if !folder.exists().await? {
        return Ok(Found::default());
    }
    let info = folder.described().await?;
    let is_own = id.cluster == own_cluster(admin)?;
    if let Some(info) = info.as_ref().filter(|_| is_own) {
        // The directory may be behind.
        let name = info.table.name.clone();
        admin.directory.look_up(name, deadline).await?;
    }
    refuse_if_in_use(admin, folder).await?;

    let mut warnings = Vec::new();
    if !is_own {
        let cluster = id.cluster;
        warnings.push(format!(
            "It belongs to cluster {cluster}, which may still need it."
        ));
    }
    if own_table(admin, id)?.is_none() {
        warnings.push(
            "Its table is not in this cluster. Unless you have restored it, this may be the last copy of its items."
                .to_owned(),
        );
    }
    if describe::is_written(admin, id)? {
        warnings.push("This backup is still running.".to_owned());
    }
    let what = match info.map(|it| (it.name, it.table.name)) {
        Some((Some(name), table)) => format!("backup {} of table {table}", name.escape_debug()),
        Some((None, table)) => format!("the history of table {table}"),
        None => "files whose archive.json is missing or unreadable".to_owned(),
    };
    Ok(Found { what, warnings })
}

async fn refuse_if_in_use(admin: &BackupAdmin, folder: &Folder) -> Result<(), Error> {
    let id = folder.id;
    let refuse = |why| Err(Error::BackupInUse(why));
    if let (_, Some(table)) = cure_of_archive(admin, id)?
        && !mutant!(OwnHistoryRemoved)
    {
        let name = &table.name;
        return refuse(format!(
            "table {name} still writes this history: end it with `minidynamo backup disable {name}`"
        ));
    }
    if let Some(reason) = on_demand::reason_to_keep(admin, id) {
        return refuse(format!("it {reason}"));
    }
    let is_own_backup = id.cluster == own_cluster(admin)? && !record::is_continuous(id.number);
    if !is_own_backup && folder.may_have_writer(admin.now_millis()).await? {
        let cluster = id.cluster;
        return refuse(format!(
            "cluster {cluster} may still write it: end it there, or wait ten minutes if that cluster is gone"
        ));
    }
    Ok(())
}

async fn examine_catalogue(admin: &BackupAdmin, cluster: ClusterId) -> Result<Found, Error> {
    let repository = repository(admin)?;
    let found = match cataloguer::unverified(admin, &repository, cluster).await {
        Ok(None) => return Ok(Found::default()),
        Err(error) if error.is_about_file() => None,
        found => found?,
    };
    let signed_with = found.as_ref().and_then(|it| it.key);
    if cure_of_catalogue(admin, cluster, signed_with, found.is_none())? != Cure::Delete {
        return Err(Error::BackupInUse(
            "this cluster needs its catalogue, and signs it with the active key by itself: `minidynamo status` says if that fails"
                .to_owned(),
        ));
    }
    if cluster != own_cluster(admin)?
        && repository
            .has_seen_lately(cluster, admin.now_millis())
            .await?
    {
        return Err(Error::BackupInUse(format!(
            "cluster {cluster} still uses the store: rotate the key there, or wait ten minutes if that cluster is gone"
        )));
    }
    let catalogue = found.as_ref().map(|it| &*it.content);
    let mut warnings = vec![listed(catalogue)];
    if cluster == own_cluster(admin)? {
        let lacking = absent::lacking_tables(admin, cluster).await?;
        if let Some(catalogue) = catalogue {
            refuse_if_lost(admin, catalogue, &lacking)?;
        }
        if !lacking.is_empty() {
            warnings.push(format!(
                "The store has backups of tables that this cluster lacks ({}). They will all count as deleted, also those that ZooKeeper has lost: `restore --everything` will neither restore them nor call them missing.",
                lacking.len()
            ));
        }
    }
    let archives = repository.archives(|of, _| of == cluster).await?.len();
    if archives > 0 {
        warnings.push(format!(
            "That cluster has {archives} backups or histories in the store. They stay, but `restore --everything` then can't tell which of their tables were deleted."
        ));
    }
    let what = format!("the catalogue of cluster {cluster}");
    Ok(Found { what, warnings })
}

/// Fails if only this catalogue shows that one of the `lacking` tables was not deleted.
fn refuse_if_lost(
    admin: &Admin,
    catalogue: &Catalogue,
    lacking: &BTreeSet<TableId>,
) -> Result<(), Error> {
    let restored = absent::present(admin).restored;
    let contents = &catalogue.contents;
    let name_if_lost = |id: &TableId| match contents.tables.get(id).map(|it| &it.value.name) {
        Some(name) => (!restored.contains(name)).then(|| name.to_string()),
        None => contents.uncertain.contains(id).then(|| id.to_string()),
    };
    let lost: Vec<String> = lacking.iter().filter_map(name_if_lost).collect();
    if lost.is_empty() {
        return Ok(());
    }
    Err(Error::BackupInUse(format!(
        "it lists tables that only the backup store has, and that would then count as deleted: {}. \
         Find its key, add that to the file of keys, and run `minidynamo restore --everything`. If the \
         key is gone for good, first restore these tables under their names, or delete their backups",
        some_of(&lost)
    )))
}

fn listed(catalogue: Option<&Catalogue>) -> String {
    let Some(contents) = catalogue.map(|it| &it.contents) else {
        return "It can't be read, but `restore --everything` may need it.".to_owned();
    };
    format!(
        "`restore --everything` needs it for the triggers ({}) and the latest settings of the tables ({}).",
        contents.triggers.len(),
        contents.tables.len()
    )
}

/// Deletes what [`examine`] has allowed. It stops soon after `until`, and returns whether files remain.
pub(crate) async fn remove(
    admin: &BackupAdmin,
    holder: Holder,
    until: Instant,
) -> Result<bool, Error> {
    let repository = repository(admin)?;
    let id = match holder {
        Holder::Archive(id) => id,
        Holder::Catalogue(cluster) => {
            repository.remove_catalogue(cluster).await?;
            info!(%cluster, "an operator has deleted a catalogue");
            return Ok(false);
        }
    };
    if let Some(table) = own_table(admin, id)?
        && describe::is_written(admin, id)?
    {
        on_demand::cancel(admin, &table.name, key(id), until).await?;
    }
    let folder = repository.folder(id);
    folder.withdraw().await?;
    while folder.purge_some().await? {
        if Instant::now() >= until {
            return Ok(true);
        }
    }
    info!(archive = %id, "an operator has deleted an archive");
    Ok(false)
}
