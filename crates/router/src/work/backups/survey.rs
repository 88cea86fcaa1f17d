//! Makes a [survey](::dynamodb::backup::survey) of one cluster's folder.
//!
//! Pages go through the tables by their ids, so each folder is listed once. A table that the
//! catalogue calls deleted costs no request.

use std::collections::BTreeSet;
use std::sync::Arc;

use ::dynamodb::Region;
use ::dynamodb::backup::survey::{Cluster, Elsewhere, Page, Request, Standing, Table};
use backup::catalogue::{Author, Catalogue};
use backup::holdings::Holdings;
use backup::{Info, Keyed, Repository};
use futures::future::try_join_all;
use model::{ArchiveId, ClusterId, CollectTree as _, TableId, TableState};
use tokio::time::Instant;

use super::describe::{self, Backup, State};
use super::{BackupAdmin, Error, absent, cataloguer, fork, own_cluster, record, repository};

/// How many folders are read at a time.
const AT_ONCE: usize = 16;
/// A page ends once it has this many backups and triggers.
const PAGE_ENTRIES: usize = 100;

struct Survey<'a> {
    admin: &'a BackupAdmin,
    repository: Repository,
    request: Request,
    backup_name: Option<&'a str>,
    catalogue: Option<Arc<Catalogue>>,
    has_plain_catalogue: bool,
    /// The cluster asks about itself, and its ZooKeeper does not know the catalogue.
    has_lost_data: bool,
}

/// What a table's folder offers.
struct Found {
    /// See [`Table::backups`].
    backups: Vec<Backup>,
    /// A newer backup, which a copy of the cluster may have made.
    doubtful: Option<Backup>,
}

/// The next page. It ends soon after `until`, also if it is not full. The caller checks the rights.
pub(crate) async fn page(
    admin: &BackupAdmin,
    request: Request,
    backup_name: Option<&str>,
    until: Instant,
) -> Result<Page<Backup>, Error> {
    let repository = repository(admin)?;
    let (catalogue, damage) = match catalogue(admin, &repository, request.cluster).await {
        // A caller that takes deleted tables too can do without a locked one.
        Err(error) if error.is_damage() || (error.is_locked() && request.with_deleted) => {
            (None, Some(error))
        }
        found => (found?, None),
    };
    let content = catalogue.as_ref().map(|it| &*it.content);
    let has_lost_data = absent::has_lost_data(admin, request.cluster, content).await?;
    let survey = Survey {
        has_lost_data,
        admin,
        repository,
        request,
        backup_name,
        has_plain_catalogue: catalogue.as_ref().is_some_and(|it| it.key.is_none()),
        catalogue: catalogue.map(|it| it.content),
    };
    let mut page = Page {
        cluster: None,
        tables: Vec::new(),
        hidden: 0,
        last: None,
    };
    if request.after.is_none() {
        page.cluster = Some(survey.cluster(damage).await?);
    }
    let mut entries = 0;
    for some in survey.remaining_tables().await?.chunks(AT_ONCE) {
        let tables = try_join_all(some.iter().map(|id| survey.table(*id))).await?;
        for table in tables.into_iter().flatten() {
            survey.admit_catalogue_for(&table)?;
            entries += table.backups.len() + table.triggers.len();
            page.tables.push(table);
        }
        if entries >= PAGE_ENTRIES || Instant::now() >= until {
            page.last = some.last().copied();
            break;
        }
    }
    Ok(page)
}

/// A plain catalogue counts like a backup of the time at which it was written.
async fn catalogue(
    admin: &BackupAdmin,
    repository: &Repository,
    cluster: ClusterId,
) -> Result<Option<Keyed<Arc<Catalogue>>>, backup::Error> {
    let Some(found) = cataloguer::unverified(admin, repository, cluster).await? else {
        return Ok(None);
    };
    let reader = repository.for_restore(cluster, found.content.written_millis);
    reader.admit_catalogue(cluster, found.key)?;
    Ok(Some(found))
}

impl Survey<'_> {
    /// A plain catalogue can claim any time. So it must also be accepted for the state of each table
    /// to which it gives a name and triggers.
    fn admit_catalogue_for(&self, table: &Table<Backup>) -> Result<(), backup::Error> {
        let stored = table.backups.iter().map(|it| match &it.state {
            State::Continuous(history) => *history.window.end(),
            _ => it.id.number,
        });
        let present = (table.standing == Standing::Exists).then(|| self.admin.now_millis());
        let Some(millis) = stored
            .chain(present)
            .max()
            .filter(|_| self.has_plain_catalogue)
        else {
            return Ok(());
        };
        let cluster = self.request.cluster;
        self.repository
            .for_restore(cluster, millis)
            .admit_catalogue(cluster, None)
    }

    async fn cluster(&self, damage: Option<backup::Error>) -> Result<Cluster, Error> {
        let mut cluster = Cluster {
            is_locked: damage.as_ref().is_some_and(backup::Error::is_locked),
            damage: damage.map(|it| it.to_string()),
            ..Cluster::default()
        };
        if let Some(catalogue) = &self.catalogue {
            cluster.catalogue_millis = Some(catalogue.written_millis);
            cluster.former_ids.clone_from(&catalogue.former_ids);
            let contents = &catalogue.contents;
            let triggers = contents.triggers.values();
            cluster.ended_triggers = triggers
                .filter(|it| !contents.is_connected(&it.value))
                .count();
        }
        let holdings = absent::holdings(self.admin).await?;
        for (&id, holding) in &holdings.0 {
            let mut former_ids = holding.catalogue.iter().flat_map(|it| &it.former_ids);
            if former_ids.any(|it| *it == self.request.cluster) {
                cluster.forks.push(id);
            }
            if holding.unreadable.is_some() && id != self.request.cluster {
                cluster.unreadable.push(id);
            }
        }
        if !self.request.with_deleted {
            cluster.elsewhere = self.elsewhere(&holdings)?;
        }
        Ok(cluster)
    }

    fn elsewhere(&self, holdings: &Holdings) -> Result<Vec<Elsewhere>, Error> {
        let own = own_cluster(self.admin)?;
        let ids = if self.request.cluster == own {
            fork::ids(self.admin)
        } else {
            let former = self.catalogue.iter().flat_map(|it| &it.former_ids);
            former.copied().chain([self.request.cluster]).collect()
        };
        let found = holdings.elsewhere(&ids, &absent::present(self.admin));
        let others = found.into_iter().filter(|it| it.cluster != own);
        let described = others.map(|it| Elsewhere {
            cluster: it.cluster,
            is_own: it.is_own,
            tables: it.tables,
        });
        Ok(described.collect())
    }

    async fn remaining_tables(&self) -> Result<Vec<TableId>, Error> {
        let folders = self.repository.tables_of(self.request.cluster).await?;
        let listed = self
            .catalogue
            .iter()
            .flat_map(|it| it.contents.tables.keys());
        let all: BTreeSet<_> = listed.copied().chain(folders).collect_tree();
        Ok(all
            .into_iter()
            .filter(|id| Some(*id) > self.request.after)
            .collect())
    }

    /// `None` for a folder that has only leftovers.
    async fn table(&self, id: TableId) -> Result<Option<Table<Backup>>, Error> {
        let mut table = Table {
            id,
            name: None,
            standing: Standing::Unlisted,
            backups: Vec::new(),
            slot_millis: None,
            trouble: None,
            triggers: Vec::new(),
        };
        self.add_catalogued(&mut table);
        let existing = self.admin.directory.snapshot().by_id(id).cloned();
        if self.request.cluster == own_cluster(self.admin)?
            && let Some(existing) = existing
        {
            table.name = Some(existing.value.name.to_string());
            table.standing = match existing.value.state {
                TableState::Deleting => Standing::Deleted,
                TableState::Creating | TableState::Available => Standing::Exists,
            };
            return Ok(Some(table));
        }
        if table.standing == Standing::Deleted && !self.request.with_deleted {
            return Ok(Some(table));
        }
        match self.add_stored(&mut table).await {
            // With the deleted tables, the caller wants a complete list.
            Err(Error::Archive(error)) if !self.request.with_deleted => {
                table.name.get_or_insert_with(|| id.to_string());
                table.trouble = Some(error.to_string());
            }
            added => added?,
        }
        Ok(Some(table).filter(|it| it.name.is_some() || it.standing == Standing::Deleted))
    }

    /// Fills in what the table's folder has.
    async fn add_stored(&self, table: &mut Table<Backup>) -> Result<(), Error> {
        let id = table.id;
        let folder = (self.request.cluster, id);
        let archives = self.repository.archives_from(folder, 0, usize::MAX).await?;
        if table.standing == Standing::Unlisted
            && let (Some(catalogue), Some(newest)) = (&self.catalogue, archives.last())
            && catalogue.would_know(*newest)
        {
            table.standing = Standing::Deleted;
            if !self.request.with_deleted {
                return Ok(());
            }
        }
        let Found { backups, doubtful } = self.backups(id, archives).await?;
        table.backups = backups;
        let newest_name = table
            .backups
            .last()
            .map(|it| it.info.table.name.to_string());
        table.name = table.name.take().or(newest_name);
        table.trouble = self.damage(&table.backups).await?.map(|it| it.to_string());
        // A backup adds little to a history that goes on.
        if let Some(doubtful) = doubtful.filter(|_| !table.backups.iter().any(is_running_history)) {
            // With its own name, a copy's table would replace the listed one.
            table.name.get_or_insert_with(|| id.to_string());
            table.trouble.get_or_insert_with(|| doubt(&doubtful));
        }
        let is_usable = |it: &Backup| is_available(it) || matches!(it.state, State::Continuous(_));
        if !self.request.with_deleted && !table.backups.iter().any(is_usable) {
            self.add_left_behind(table).await?;
        }
        let scheduled = table.backups.iter().filter_map(|it| it.info.scheduled);
        table.slot_millis = scheduled.map(|it| it.slot_millis).next_back();
        Ok(())
    }

    /// Adds the table's newest backup under the ids that the cluster has left to its copies.
    async fn add_left_behind(&self, table: &mut Table<Backup>) -> Result<(), Error> {
        let Some(catalogue) = &self.catalogue else {
            return Ok(());
        };
        for &cluster in catalogue.former_ids.iter().rev() {
            let archives = self
                .repository
                .archives_from((cluster, table.id), 0, usize::MAX);
            let (histories, backups): (Vec<_>, Vec<_>) = archives
                .await?
                .into_iter()
                .partition(|it| record::is_continuous(it.number));
            // Only a stamp shows whose an archive is, and a history has none.
            let mut may_have_newer = !histories.is_empty();
            let mut found = None;
            for id in backups.into_iter().rev() {
                match describe::read(self.admin, &self.repository.folder(id), &|_, _| true).await? {
                    Some(it) if is_available(&it) && catalogue.has_left_behind(id, &it.info) => {
                        found = Some(it);
                        break;
                    }
                    Some(it) => may_have_newer |= !catalogue.lacks_stamp(id, &it.info),
                    None => {}
                }
            }
            if may_have_newer {
                table.trouble.get_or_insert_with(|| {
                    format!("it may be under the cluster's former id {cluster}: see `minidynamo backup list`")
                });
            }
            if let Some(backup) = found {
                table.backups.insert(0, backup);
                break;
            }
        }
        Ok(())
    }

    /// A damaged or locked file that hides a table's newest state. A backup that was only interrupted has none.
    async fn damage(&self, backups: &[Backup]) -> Result<Option<backup::Error>, Error> {
        let history = backups.iter().rfind(|it| it.info.time.is_none());
        let on_demand = backups.iter().rfind(|it| it.info.time.is_some());
        for newest in [history, on_demand] {
            match newest.map(|it| (it.id, &it.state)) {
                Some((_, State::Continuous(it))) if it.offer.is_newest_locked => {
                    return Ok(it.offer.locked.clone());
                }
                Some((_, State::Continuous(it))) if it.end.is_none() => {
                    return Ok(it.unreadable.clone());
                }
                Some((_, State::Locked(error))) => return Ok(Some(error.clone())),
                Some((id, State::Failed(_))) => {
                    let folder = self.repository.folder(id);
                    let mut timeline = super::timeline(self.admin, &folder, None).await?;
                    let damage = folder.required_info().await.err();
                    let damage = damage
                        .or(timeline.unreadable)
                        .or(timeline.copies.unreadable.pop());
                    if damage.is_some() {
                        return Ok(damage);
                    }
                }
                _ => {}
            }
        }
        Ok(None)
    }

    /// Fills in what the catalogue says.
    fn add_catalogued(&self, table: &mut Table<Backup>) {
        let Some(contents) = self.catalogue.as_ref().map(|it| &it.contents) else {
            return;
        };
        if contents.deleted.contains(&table.id) {
            table.standing = Standing::Deleted;
        }
        let Some(listed) = contents.tables.get(&table.id) else {
            return;
        };
        table.name = Some(listed.value.name.to_string());
        table.standing = if listed.is_lost || self.has_lost_data {
            Standing::Lost
        } else {
            Standing::Listed
        };
        for trigger in contents.triggers.values().map(|it| &it.value) {
            if trigger.table == table.id && contents.is_connected(trigger) {
                let mut settings = trigger.settings.clone();
                if trigger.awaits_enabling
                    && let Some(enabled) = settings.get_mut("enabled")
                {
                    *enabled = true.into();
                }
                table.triggers.push(settings);
            }
        }
    }

    fn author(&self, id: ArchiveId, info: &Info) -> Author {
        match self.catalogue.as_ref().map(|it| it.author(id, info)) {
            // Such a caller chooses backups by their name.
            Some(Author::Unknown) if self.request.with_deleted => Author::Cluster,
            author => author.unwrap_or(Author::Cluster),
        }
    }

    async fn backups(&self, table: TableId, archives: Vec<ArchiveId>) -> Result<Found, Error> {
        let (histories, mut older): (Vec<_>, Vec<_>) = archives
            .into_iter()
            .partition(|it| record::is_continuous(it.number));
        let mut found = Vec::new();
        let mut doubtful = None;
        for id in histories {
            let folder = self.repository.folder(id);
            let Some(history) = describe::read(self.admin, &folder, &|_, _| true).await? else {
                continue;
            };
            // A catalogue knows only the histories that go on.
            match is_running_history(&history).then(|| self.author(id, &history.info)) {
                None | Some(Author::Cluster) => found.push(history),
                Some(Author::Unknown) => doubtful = Some(history),
                Some(Author::Copy) => {}
            }
        }
        let mut is_newest = true;
        let mut has_failure = false;
        while let Some(id) = older.pop() {
            let is_wanted = |id, info: &Info| {
                self.author(id, info) != Author::Copy
                    && (is_newest || self.has_name(info.name.as_deref()))
            };
            let backup =
                match describe::read(self.admin, &self.repository.folder(id), &is_wanted).await {
                    Ok(Some(backup)) => backup,
                    Ok(None) => continue,
                    Err(Error::Archive(error)) if error.is_about_file() => continue,
                    Err(error) => return Err(error),
                };
            if self.author(id, &backup.info) == Author::Unknown {
                doubtful = doubtful.or(Some(backup).filter(is_available));
                continue;
            }
            let has_name = self.has_name(backup.info.name.as_deref());
            if has_name && is_available(&backup) {
                found.push(backup);
                break;
            }
            // One failed backup is enough to say why the table has no newer one.
            if !has_failure {
                found.push(backup);
                has_failure = has_name;
            }
            if is_newest {
                self.drop_other_names(table, &mut older).await?;
                is_newest = false;
            }
        }
        found.sort_by_key(|it| it.id);
        Ok(Found {
            backups: found,
            doubtful,
        })
    }

    fn has_name(&self, name: Option<&str>) -> bool {
        self.backup_name.is_none() || self.backup_name == name
    }

    async fn drop_other_names(
        &self,
        table: TableId,
        ids: &mut Vec<ArchiveId>,
    ) -> Result<(), Error> {
        if self.backup_name.is_some() && ids.len() > backup::FEW_BACKUPS {
            let index = self
                .repository
                .indexed((self.request.cluster, table))
                .await?;
            ids.retain(|id| {
                index
                    .get(&id.number)
                    .is_none_or(|it| self.has_name(it.name.as_deref()))
            });
        }
        Ok(())
    }
}

fn is_available(backup: &Backup) -> bool {
    matches!(backup.state, State::Available { .. })
}

fn is_running_history(backup: &Backup) -> bool {
    matches!(&backup.state, State::Continuous(it) if it.end.is_none())
}

fn doubt(backup: &Backup) -> String {
    let arn = ::dynamodb::backup::arn(&backup.info.table.name, backup.id, Region::default());
    format!(
        "a copy of the cluster may have made the backup {arn}: if there was none, restore that with --backup"
    )
}
