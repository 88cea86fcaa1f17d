//! Names the scheduled backups of deleted tables that stay after their expiry, for `status`.
//!
//! A backup [expires](backup::expired) only if a newer one is sound, and a deleted table gets none. Its
//! last backup may be all that is left of it, so only an operator deletes that.
//!
//! The store may have thousands of deleted tables. So the router remembers each one's last backup, and
//! reads it again only hourly, or before it names it.

use std::collections::BTreeSet;
use std::sync::Arc;

use ::dynamodb::time::utc;
use backup::{Info, Repository};
use futures::future::try_join_all;
use model::{ArchiveId, ClusterId, TableId};
use tokio::time::Instant;

use super::record::Kind;
use super::{BackupAdmin, Error, cataloguer, describe, own_cluster, repository, retention};
use crate::core::admin::Admin;
use crate::core::background::share;

/// `status` names so many backups.
const MOST_NAMED: usize = 5;
/// How many tables are read at a time.
const AT_ONCE: usize = 16;

type TableFolder = (ClusterId, TableId);

/// What the router remembers of a deleted table.
#[derive(Clone)]
pub(super) struct Remembered {
    read_at: Instant,
    last: Option<Arc<Last>>,
}

/// A table's newest scheduled backup. It may have failed, and still has items then.
struct Last {
    id: ArchiveId,
    info: Info,
}

/// The notices for `status`. If the router can't tell, the error is a notice too.
pub(crate) async fn notices(admin: &BackupAdmin, deadline: Instant) -> Result<Vec<String>, String> {
    if share::keep_millis(admin).is_none() {
        return Ok(Vec::new());
    }
    let begin = |admin: BackupAdmin| async move { search(&admin).await };
    let look = &admin.backups.overdue_look;
    match look.recent(admin, deadline, begin).await {
        Ok(notices) => Ok(notices.unwrap_or_default()),
        Err(reason) => Err(format!(
            "The backup store may have expired backups of deleted tables: {reason}."
        )),
    }
}

async fn search(admin: &BackupAdmin) -> Result<Vec<String>, Error> {
    let repository = repository(admin)?;
    let tables = deleted_tables(admin, &repository).await?;
    let remembered = &admin.backups.deleted_tables;
    remembered.lock().retain(|table, _| tables.contains(table));
    let tables = Vec::from_iter(tables);
    let mut notices = Vec::new();
    for some in tables.chunks(AT_ONCE) {
        let reads = some.iter().map(|it| of_table(admin, &repository, *it));
        notices.extend(try_join_all(reads).await?.into_iter().flatten());
        if notices.len() > MOST_NAMED {
            notices.truncate(MOST_NAMED);
            notices.push(
                "More deleted tables have expired backups: `minidynamo backup delete --expired` \
                 deletes those of all."
                    .to_owned(),
            );
            break;
        }
    }
    Ok(notices)
}

/// Only the catalogue tells them from lost tables, whose backups nobody should be asked to delete.
async fn deleted_tables(
    admin: &BackupAdmin,
    repository: &Repository,
) -> Result<BTreeSet<TableFolder>, Error> {
    let cluster = own_cluster(admin)?;
    let catalogue = match cataloguer::stored(admin, repository, cluster).await {
        // `status` names that file.
        Err(error) if error.is_about_file() => None,
        catalogue => catalogue?,
    };
    let snapshot = admin.directory.snapshot();
    let mut tables = BTreeSet::new();
    for &table in catalogue.iter().flat_map(|it| &it.contents.deleted) {
        if snapshot.by_id(table).is_none() {
            tables.insert((cluster, table));
        }
    }
    Ok(tables)
}

async fn of_table(
    admin: &BackupAdmin,
    repository: &Repository,
    table: TableFolder,
) -> Result<Option<String>, Error> {
    let max_age = admin.options.timing.backups.collect_every;
    let known = admin.backups.deleted_tables.lock().get(&table).cloned();
    if known.is_some_and(|it| it.read_at.elapsed() < max_age && it.notice(admin).is_none()) {
        return Ok(None);
    }
    let found = Remembered {
        read_at: Instant::now(),
        last: last_backup(repository, table).await?.map(Arc::new),
    };
    let notice = found.notice(admin);
    admin.backups.deleted_tables.lock().insert(table, found);
    Ok(notice)
}

async fn last_backup(repository: &Repository, table: TableFolder) -> Result<Option<Last>, Error> {
    let ids = repository.archives_from(table, 0, usize::MAX).await?;
    for id in ids.into_iter().rev() {
        if Kind::of(id.number) == Kind::Scheduled
            && let Some(info) = repository.folder(id).described().await?
            && info.scheduled.is_some()
        {
            return Ok(Some(Last { id, info }));
        }
    }
    Ok(None)
}

impl Remembered {
    /// The router's date decides, as in a list of backups. The retention clock only guards deletions.
    fn notice(&self, admin: &Admin) -> Option<String> {
        let Last { id, info } = self.last.as_deref()?;
        let expiry = retention::expiry_millis(admin, id.cluster, info)?;
        (expiry <= admin.now_millis()).then(|| {
            format!(
                "Deleted table {} still has its last backup {}, which expired at {}. It stays until \
                 you run `minidynamo backup delete --path {id}`.",
                info.table.name,
                describe::valid_name(info).unwrap_or("without a name"),
                utc(expiry)
            )
        })
    }
}
