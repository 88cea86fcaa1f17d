//! Lists backups, and reads only those that the request may want.
//!
//! | to choose by | it takes |
//! |---|---|
//! | table | one name for each table's folder |
//! | type and time | the archive's number |
//! | name | the [index](backup::Summaries) of the table's backups |
//!
//! Each backup's own files then decide. If that takes long, the page ends early.

use std::collections::BTreeSet;

use ::dynamodb::backup::{ListBackups, key};
use backup::{Info, Repository};
use environment::join_all;
use futures::future::try_join_all;
use model::{ArchiveId, ClusterId, CollectTree as _, TableId, TableName, Timestamp};
use tokio::time::Instant;
use tracing::warn;

use super::describe::{self, Backup};
use super::{BackupAdmin, Error, own_cluster, record, repository};

/// How many archives or folders are read at a time.
const AT_ONCE: usize = 16;
/// A backup's time is at most this far from its number.
const NEAR_MILLIS: u64 = 600_000;

type TableFolder = (ClusterId, TableId);
/// Whether the caller may see the backups of a table.
type Visible<'a> = &'a (dyn Fn(ClusterId, &TableName) -> bool + Sync);

/// Some backups, oldest first.
#[derive(Default)]
pub(crate) struct Page {
    pub(crate) backups: Vec<Backup>,
    /// The last archive that was examined, if more may follow.
    pub(crate) last: Option<ArchiveId>,
}

struct Search<'a> {
    admin: &'a BackupAdmin,
    repository: Repository,
    request: &'a ListBackups,
    is_visible: Visible<'a>,
}

/// The tables of one `CreateBackup` share this time.
pub(crate) fn millis(id: ArchiveId, info: &Info) -> u64 {
    info.time.map_or(id.number, Timestamp::millis)
}

/// The continuous archives of this name that this cluster has written and ended, newest first.
pub(super) async fn histories(
    admin: &BackupAdmin,
    table: &TableName,
) -> Result<Vec<Backup>, Error> {
    let (own, wanted) = (own_cluster(admin)?, ListBackups::histories(table.clone()));
    let page = list(admin, &wanted, &|cluster, _| cluster == own, None).await?;
    Ok(page.backups.into_iter().rev().collect())
}

/// The next page. It ends soon after `until`, also if it is not full.
pub(crate) async fn list(
    admin: &BackupAdmin,
    request: &ListBackups,
    is_visible: Visible<'_>,
    until: Option<Instant>,
) -> Result<Page, Error> {
    let search = Search {
        admin,
        repository: repository(admin)?,
        request,
        is_visible,
    };
    let is_late = || until.is_some_and(|it| Instant::now() >= it);
    let (mut tables, mut backups, mut after) = (search.tables().await?, Vec::new(), request.after);
    loop {
        let (ids, last) = search.candidates(&mut tables, after).await?;
        for some in ids.chunks(AT_ONCE) {
            backups.extend(search.read(some).await?);
            let last = if backups.len() > request.limit {
                backups.truncate(request.limit);
                backups.last().map(|it| it.id)
            } else {
                some.last()
                    .copied()
                    .filter(|it| is_late() && Some(it) != ids.last())
            };
            if last.is_some() {
                return Ok(Page { backups, last });
            }
        }
        if last.is_none() || is_late() {
            return Ok(Page { backups, last });
        }
        after = last.map(key);
    }
}

impl Search<'_> {
    /// The folders that may have a wanted backup.
    async fn tables(&self) -> Result<Vec<TableFolder>, Error> {
        let (all, mut wanted) = (self.repository.tables().await?, Vec::new());
        let ids: BTreeSet<_> = all.iter().map(|it| it.1).collect_tree();
        self.admin
            .backups
            .stored_names
            .lock()
            .retain(|id, _| ids.contains(id));
        for some in all.chunks(AT_ONCE) {
            let names = try_join_all(some.iter().map(|it| self.name_of(*it))).await?;
            for (&(cluster, id), name) in some.iter().zip(names) {
                // A table that ZooKeeper had lost may have come back with its id in its name.
                let is_renamed = |name: &TableName| name.as_str().ends_with(&id.to_string());
                let may_be = |name: TableName| match &self.request.table {
                    _ if is_renamed(&name) => true,
                    Some(table) if *table != name => is_renamed(table),
                    _ => (self.is_visible)(cluster, &name),
                };
                wanted.extend(name.is_none_or(may_be).then_some((cluster, id)));
            }
        }
        Ok(wanted)
    }

    async fn name_of(&self, table: TableFolder) -> Result<Option<TableName>, Error> {
        let names = &self.admin.backups.stored_names;
        let living = self.admin.directory.snapshot().by_id(table.1).cloned();
        let known = living
            .map(|it| it.value.name.clone())
            .or_else(|| names.lock().get(&table.1).cloned());
        if known.is_some() || self.request.table.is_none() && self.request.newest.is_none() {
            return Ok(known);
        }
        for id in self.repository.archives_from(table, 0, AT_ONCE).await? {
            if let Some(info) = self.repository.folder(id).described().await? {
                names.lock().insert(table.1, info.table.name.clone());
                return Ok(Some(info.table.name));
            }
        }
        Ok(None)
    }

    /// The next archives that may be wanted, from one list for each table. If one list is full, they
    /// end with its last archive, which is returned too. Drops the tables that have no later ones.
    async fn candidates(
        &self,
        tables: &mut Vec<TableFolder>,
        after: Option<(u64, u32)>,
    ) -> Result<(Vec<ArchiveId>, Option<ArchiveId>), Error> {
        let first = self
            .request
            .millis
            .start
            .saturating_sub(NEAR_MILLIS)
            .max(after.map_or(0, |it| it.0));
        let mut lists = Vec::new();
        for some in tables.chunks(AT_ONCE) {
            lists.extend(try_join_all(some.iter().map(|it| self.of_table(*it, first))).await?);
        }
        let last = lists.iter().filter_map(|it| it.1).min();
        let is_later = |id: &ArchiveId| last.is_some_and(|last| key(*id) > key(last));
        let open = lists
            .iter()
            .filter_map(|(ids, last)| last.or(ids.last().copied().filter(is_later)));
        *tables = open.map(|id| (id.cluster, id.table)).collect();
        let mut ids: Vec<_> = lists.into_iter().flat_map(|it| it.0).collect();
        ids.sort_unstable();
        keep_last(&mut ids, self.request.newest);
        ids.retain(|id| Some(key(*id)) > after && !is_later(id));
        Ok((ids, last))
    }

    async fn of_table(
        &self,
        table: TableFolder,
        first: u64,
    ) -> Result<(Vec<ArchiveId>, Option<ArchiveId>), Error> {
        let (request, now) = (self.request, self.admin.now_millis());
        let limit = match request.newest.or(request.newest_per_table) {
            Some(_) => usize::MAX,
            None => self.admin.options.timing.backups.page_names,
        };
        let mut ids = self.repository.archives_from(table, first, limit).await?;
        // After a clock was ahead, a table's numbers stay in the future.
        let too_late =
            request.millis.end.saturating_add(NEAR_MILLIS)..now.saturating_add(NEAR_MILLIS);
        let last = ids
            .get(limit - 1)
            .copied()
            .filter(|it| !too_late.contains(&it.number));
        ids.retain(|it| {
            request.wants_kind(!record::is_continuous(it.number)) && !too_late.contains(&it.number)
        });
        if request.name.is_some() && ids.len() > backup::FEW_BACKUPS {
            let index = self.repository.indexed(table).await?;
            ids.retain(|id| {
                index
                    .get(&id.number)
                    .is_none_or(|it| request.wants_name(it.name.as_deref()))
            });
        }
        let mut count = request.newest_per_table.or(request.newest);
        // What an interrupted deletion has left must not hide a table's backups.
        while let Some(kept) =
            count.filter(|it| request.newest_per_table.is_some() && *it < ids.len())
            && matches!(
                self.repository.folder(ids[ids.len() - kept]).info().await,
                Ok(None)
            )
        {
            count = Some(kept + 1);
        }
        keep_last(&mut ids, count);
        Ok((ids, last))
    }

    async fn read(&self, ids: &[ArchiveId]) -> Result<Vec<Backup>, Error> {
        let is_wanted = |id: ArchiveId, info: &Info| {
            self.request
                .wants(&info.table.name, info.time.is_some(), millis(id, info))
                && self.request.wants_name(info.name.as_deref())
                && (self.is_visible)(id.cluster, &info.table.name)
        };
        let folders: Vec<_> = ids.iter().map(|id| self.repository.folder(*id)).collect();
        let mut backups = Vec::new();
        for found in join_all(
            folders
                .iter()
                .map(|it| describe::read(self.admin, it, &is_wanted)),
        )
        .await
        {
            match found {
                Ok(backup) => backups.extend(backup),
                Err(Error::Archive(error)) if error.is_about_file() => {
                    warn!(%error, "a backup can't be listed");
                }
                Err(error) => return Err(error),
            }
        }
        Ok(backups)
    }
}

fn keep_last(ids: &mut Vec<ArchiveId>, count: Option<usize>) {
    ids.drain(..count.map_or(0, |count| ids.len().saturating_sub(count)));
}
