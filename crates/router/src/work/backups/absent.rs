//! Names the tables that [only the backup store has](backup::holdings), for `status` and for a
//! [survey](super::survey).

use std::collections::BTreeSet;
use std::sync::Arc;

use ::dynamodb::table::inherit::is_restored;
use backup::catalogue::Catalogue;
use backup::holdings::{Elsewhere, Holding, Holdings, MOST_NAMES, Present, some_of};
use model::{ClusterId, CollectTree as _, TableId};
use tokio::time::Instant;

use super::{BackupAdmin, Error, cataloguer, fork, own_cluster, repository};
use crate::core::admin::Admin;

/// What a [look](super::look) into the store has found.
pub(super) struct Seen {
    holdings: Holdings,
    /// ZooKeeper does not know the cluster's catalogue.
    has_lost_data: bool,
    /// The notice if that catalogue can't be read.
    unknown: Option<String>,
}

/// Reads each cluster's catalogue, and lists its tables.
pub(super) async fn holdings(admin: &BackupAdmin) -> Result<Holdings, Error> {
    let mut holdings = Holdings::default();
    for cluster in repository(admin)?.clusters().await? {
        holdings.0.insert(cluster, holding(admin, cluster).await?);
    }
    Ok(holdings)
}

pub(super) async fn holding(admin: &BackupAdmin, cluster: ClusterId) -> Result<Holding, Error> {
    let repository = repository(admin)?;
    // In this order, the catalogue knows nearly each folder.
    let folders = repository.tables_of(cluster).await?;
    let mut holding = Holding {
        folders: folders.into_iter().collect_tree(),
        ..Holding::default()
    };
    match cataloguer::unverified(admin, &repository, cluster).await {
        Err(error) if error.is_about_file() => holding.unreadable = Some(error),
        found => holding.catalogue = found?.map(|it| it.content),
    }
    Ok(holding)
}

/// Whether this is the cluster's own catalogue, and its ZooKeeper does not know it.
pub(super) async fn has_lost_data(
    admin: &BackupAdmin,
    cluster: ClusterId,
    catalogue: Option<&Catalogue>,
) -> Result<bool, Error> {
    match catalogue {
        Some(it) if cluster == own_cluster(admin)? => Ok(!cataloguer::is_known(admin, it).await?),
        _ => Ok(false),
    }
}

/// The tables that have files under this id, and that the cluster lacks. Without a catalogue to
/// continue, the cluster takes them all for deleted.
pub(super) async fn lacking_tables(
    admin: &BackupAdmin,
    cluster: ClusterId,
) -> Result<BTreeSet<TableId>, Error> {
    let repository = repository(admin)?;
    let present = present(admin).ids;
    let archives = repository
        .archives(|of, table| of == cluster && !present.contains(&table))
        .await?;
    let mut tables = BTreeSet::new();
    for id in archives {
        // A deleted backup may leave empty directories.
        if !tables.contains(&id.table) && repository.folder(id).exists().await? {
            tables.insert(id.table);
        }
    }
    Ok(tables)
}

pub(super) fn present(admin: &Admin) -> Present {
    let mut present = Present::default();
    for table in admin.directory.snapshot().tables().map(|it| &it.value) {
        present.ids.insert(table.id);
        if is_restored(table) {
            present.restored.insert(table.name.clone());
        }
    }
    present
}

/// The notices for `status`.
pub(crate) async fn notices(admin: &BackupAdmin, deadline: Instant) -> Vec<String> {
    let begin = |admin: BackupAdmin| async move { look(&admin).await };
    let last = &admin.backups.absent_look;
    let seen = match last.recent(admin, deadline, begin).await {
        Ok(Some(seen)) => seen,
        Ok(None) => return Vec::new(),
        Err(reason) => {
            return vec![format!(
                "The backup store may have tables that this cluster lacks: {reason}."
            )];
        }
    };
    let ids = fork::ids(admin);
    let present = present(admin);
    let missing = seen.holdings.lost(&ids, &present, seen.has_lost_data);
    let mut notices = describe(&missing, &seen.holdings.elsewhere(&ids, &present));
    notices.extend(seen.unknown.clone());
    notices
}

async fn look(admin: &BackupAdmin) -> Result<Arc<Seen>, Error> {
    let holdings = holdings(admin).await?;
    let cluster = own_cluster(admin)?;
    let own = holdings.0.get(&cluster);
    let catalogue = own.and_then(|it| it.catalogue.as_deref());
    let has_lost_data = has_lost_data(admin, cluster, catalogue).await?;
    let unknown = match own.and_then(|it| it.unreadable.as_ref()) {
        Some(cause) => without_catalogue(admin, cluster, cause).await?,
        None => None,
    };
    Ok(Arc::new(Seen {
        holdings,
        has_lost_data,
        unknown,
    }))
}

/// Without its catalogue, each table that the cluster lacks may be lost. Their backups have the names.
async fn without_catalogue(
    admin: &BackupAdmin,
    cluster: ClusterId,
    cause: &backup::Error,
) -> Result<Option<String>, Error> {
    let repository = repository(admin)?;
    let restored = present(admin).restored;
    let mut names = Vec::new();
    for table in lacking_tables(admin, cluster).await? {
        let mut info = None;
        if names.len() < MOST_NAMES {
            let archives = repository.archives_from((cluster, table), 0, usize::MAX);
            if let Some(newest) = archives.await?.pop() {
                info = repository.folder(newest).described().await?;
            }
        }
        match info.map(|it| it.table.name) {
            Some(name) if restored.contains(&name) => {}
            Some(name) => names.push(name.to_string()),
            None => names.push(table.to_string()),
        }
    }
    Ok((!names.is_empty()).then(|| {
        format!(
            "These tables are only in the backup store, and were either lost or deleted: {}. The \
             catalogue would tell, but {cause}.",
            some_of(&names)
        )
    }))
}

fn describe(lost: &[String], elsewhere: &[Elsewhere]) -> Vec<String> {
    let mut notices = Vec::new();
    if !lost.is_empty() {
        notices.push(format!(
            "ZooKeeper has lost tables that are now only in the backup store: {}. \
             Run `minidynamo restore --everything`.",
            some_of(lost)
        ));
    }
    let (own, others): (Vec<_>, Vec<_>) = elsewhere.iter().partition(|it| it.is_own);
    for Elsewhere {
        cluster, tables, ..
    } in own
    {
        notices.push(format!(
            "Under its former id {cluster}, this cluster has tables that are only in the backup \
             store: {}. Run `minidynamo restore TABLE --from-cluster {cluster} --with-settings`, \
             or delete their backups if you have deleted them on purpose.",
            some_of(tables)
        ));
    }
    let others: Vec<_> = others.iter().map(|it| it.cluster.to_string()).collect();
    match &others[..] {
        [] => {}
        [cluster] => notices.push(format!(
            "The backup store also has tables of cluster {cluster}. If that cluster is lost, run \
             `minidynamo restore --everything --from-cluster {cluster}`."
        )),
        several => notices.push(format!(
            "The backup store also has tables of the clusters {}. If one is lost, run \
             `minidynamo restore --everything --from-cluster ID`.",
            some_of(several)
        )),
    }
    notices
}
