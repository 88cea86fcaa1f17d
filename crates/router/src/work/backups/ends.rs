//! Lists the backups and histories that may have data which was deleted before some time, and says
//! when the [clean-up](super::clean_up) will have removed it.
//!
//! A list of backups has only what can be restored. This has all that has files: also a history whose
//! period has passed, and what an interrupted deletion has left. It covers other clusters too, because
//! this one may have got its tables from their backups.

use ::dynamodb::time::utc;
use backup::{Fate, Folder, Forecast, Info, Repository};
use futures::future::try_join_all;
use model::{ArchiveId, ClusterId, TableId, TableName};
use tokio::time::Instant;

use super::record::{self, Kind};
use super::removal::{self, Cure};
use super::{
    BackupAdmin, Error, clean_up, describe, fork, mark, own_cluster, repository, retention,
};
use crate::core::background::share;

/// How many archives are read at a time.
const AT_ONCE: usize = 16;
/// A page ends once it has this many archives.
const PAGE_ENTRIES: usize = 1000;
/// A scheduled backup's [number](record::next_archive) is up to this far after its start.
const ROUNDED_MILLIS: u64 = 1000;

/// The message `ArchiveEnd` explains the fields.
pub(crate) struct Entry {
    pub(crate) id: ArchiveId,
    pub(crate) is_history: bool,
    pub(crate) is_own: bool,
    pub(crate) table: Option<TableName>,
    pub(crate) table_exists: bool,
    pub(crate) name: Option<String>,
    pub(crate) forecast: Forecast,
    pub(crate) cure: Cure,
}

#[derive(Default)]
pub(crate) struct Page {
    pub(crate) entries: Vec<Entry>,
    /// The archive after which the next page begins.
    pub(crate) next: Option<ArchiveId>,
}

struct Search<'a> {
    admin: &'a BackupAdmin,
    repository: Repository,
    cluster: ClusterId,
    before_millis: u64,
    /// How far the retention clock is behind the router's date, or why that is unknown.
    lag_millis: Result<u64, String>,
}

/// The order of the pages.
fn place(id: ArchiveId) -> (ClusterId, TableId, u64) {
    (id.cluster, id.table, id.number)
}

/// The page after this archive. It ends soon after `until`, also if it is not full.
pub(crate) async fn page(
    admin: &BackupAdmin,
    before_millis: u64,
    after: Option<ArchiveId>,
    until: Instant,
) -> Result<Page, Error> {
    let mut page = Page::default();
    if !has_store(admin).await? {
        return Ok(page);
    }
    let mut search = Search {
        admin,
        repository: repository(admin)?,
        cluster: own_cluster(admin)?,
        before_millis,
        lag_millis: Ok(0),
    };
    let ids = search.archives_after(after).await?;
    // The clock writes to the store, which a cluster must not begin to use for this.
    if ids.iter().any(|it| it.cluster == search.cluster) {
        let now = admin.now_millis();
        let clock = retention::clock(admin)?;
        search.lag_millis = match clock.tick(now).await {
            Ok(reading) => Ok(now.saturating_sub(reading.millis)),
            Err(error) => Err(format!("nothing expires at present: {error}")),
        };
    }
    let tables: Vec<_> = ids
        .chunk_by(|a, b| a.cluster == b.cluster && a.table == b.table)
        .collect();
    for of_table in tables {
        let stay_from = search.first_unreplaced(of_table).await?;
        for some in of_table.chunks(AT_ONCE) {
            let reads = some.iter().map(|id| search.read(*id, stay_from));
            let found = try_join_all(reads).await?;
            page.entries.extend(found.into_iter().flatten());
            if page.entries.len() >= PAGE_ENTRIES || Instant::now() >= until {
                page.next = some.last().copied();
                return Ok(page);
            }
        }
    }
    Ok(page)
}

/// Whether the cluster has a store. Fails unless this router has that one, because any other would
/// seem empty.
async fn has_store(admin: &BackupAdmin) -> Result<bool, Error> {
    let session = admin.sessions.connected()?;
    mark::refresh(admin, &*session.store).await?;
    let Some(store) = &admin.options.backup_store else {
        return match admin.backups.mark.path() {
            Some(_) => Err(Error::NoStore),
            None => Ok(false),
        };
    };
    let checked = mark::check(admin, &**store).await;
    checked.map_err(backup::Error::Store)?;
    Ok(true)
}

impl Search<'_> {
    /// Also those that the tables have begun, and that have no file yet.
    async fn archives_after(&self, after: Option<ArchiveId>) -> Result<Vec<ArchiveId>, Error> {
        let after = after.map(place);
        let is_open = |cluster, table| Some((cluster, table, u64::MAX)) > after;
        let mut ids = self.running();
        ids.extend(self.repository.archives(is_open).await?);
        ids.retain(|it| Some(place(*it)) > after);
        ids.sort_unstable_by_key(|it| place(*it));
        ids.dedup();
        Ok(ids)
    }

    fn running(&self) -> Vec<ArchiveId> {
        let mut ids = Vec::new();
        for entry in self.admin.directory.snapshot().tables() {
            let archives = entry.value.features.backups.archives.iter();
            ids.extend(archives.map(|archive| ArchiveId {
                number: archive.id,
                table: entry.value.id,
                cluster: self.cluster,
            }));
        }
        ids
    }

    /// Takes the last archives of one table. Its scheduled backups from the returned number on never
    /// [expire](backup::expired), because no complete one follows them, or ever will.
    async fn first_unreplaced(&self, ids: &[ArchiveId]) -> Result<u64, Error> {
        let has_schedule = share::policy(self.admin).every_millis.is_some();
        for &id in ids.iter().rev() {
            if id.cluster != self.cluster || (has_schedule && self.living_name(id).is_some()) {
                return Ok(u64::MAX);
            }
            if Kind::of(id.number) == Kind::Scheduled {
                let copies = self.repository.folder(id).copies().await?;
                if !copies.complete.is_empty() {
                    return Ok(id.number);
                }
            }
        }
        Ok(0)
    }

    fn living_name(&self, id: ArchiveId) -> Option<TableName> {
        let snapshot = self.admin.directory.snapshot();
        Some(snapshot.by_id(id.table)?.value.name.clone())
    }

    /// `None` if the archive has nothing from before the time.
    async fn read(&self, id: ArchiveId, stay_from: u64) -> Result<Option<Entry>, Error> {
        let folder = self.repository.folder(id);
        let (info, obstacle) = match folder.info().await {
            Ok(Some(info)) => (Some(info), None),
            Ok(None) if describe::is_written(self.admin, id)? => {
                (None, Some(Fate::Unknown("it has just begun".to_owned())))
            }
            // A deleted backup may leave empty directories.
            Ok(None) if !folder.exists().await? => return Ok(None),
            Ok(None) => {
                let reason = "its deletion was interrupted, or its archive.json is lost";
                (None, Some(Fate::Unknown(reason.to_owned())))
            }
            Err(error) if error.is_about_file() => (
                folder.described().await?,
                Some(Fate::Stays(error.to_string())),
            ),
            Err(error) => return Err(error.into()),
        };
        let info = info.as_ref();
        let is_history = info.map_or(record::is_continuous(id.number), |it| it.time.is_none());
        let forecast = if is_history {
            self.of_history(&folder).await?
        } else {
            self.of_backup(id, info, stay_from)
        };
        let Some(Forecast { since_millis, fate }) = forecast else {
            return Ok(None);
        };
        let fate = self.of_other_id(id.cluster).or(obstacle).unwrap_or(fate);
        let living = self.living_name(id);
        Ok(Some(Entry {
            id,
            is_history,
            is_own: id.cluster == self.cluster,
            table_exists: living.is_some(),
            // A command will name a living table, and a forger may have written `archive.json`.
            table: living.or_else(|| Some(info?.table.name.clone())),
            name: info.and_then(describe::valid_name).map(str::to_owned),
            forecast: Forecast {
                since_millis,
                fate: self.with_delays(fate),
            },
            cure: removal::cure_of_archive(self.admin, id)?.0,
        }))
    }

    async fn of_history(&self, folder: &Folder) -> Result<Option<Forecast>, Error> {
        let admin = self.admin;
        let now = admin.now_millis();
        let known = clean_up::retention_of(admin, folder.id, now).await;
        let retention = known.unwrap_or(clean_up::retention_after_end(admin, now));
        // An archiver checks at the shortest interval whether the longest has passed.
        let (shortest, longest) = admin.options.timing.backups.copy_every;
        let copy_every = (longest + shortest).as_millis() as u64;
        let forecast = backup::forecast(folder, self.before_millis, retention, copy_every);
        let lists = &admin.backups.call_lists;
        let mut forecast = lists.in_turn(Box::pin(forecast)).await?;
        if let Some(forecast) = &mut forecast
            && known.is_none()
        {
            let reason = "its table may be lost, and a lost table's history stays";
            forecast.fate = Fate::Unknown(reason.to_owned());
        }
        Ok(forecast)
    }

    /// A backup's change files have the items that were deleted between its start and its time.
    fn of_backup(&self, id: ArchiveId, info: Option<&Info>, stay_from: u64) -> Option<Forecast> {
        let began = match Kind::of(id.number) {
            Kind::Scheduled => id.number.saturating_sub(ROUNDED_MILLIS),
            Kind::Manual | Kind::Continuous => id.number,
        };
        let time = info.and_then(|it| it.time);
        let since_millis = time.map_or(began, |it| it.millis().min(began));
        let stays = |reason: &str| Fate::Stays(reason.to_owned());
        let scheduled = info.filter(|it| it.scheduled.is_some());
        let fate = match scheduled.map(|it| retention::expiry_millis(self.admin, id.cluster, it)) {
            None => stays("it was made on demand"),
            Some(None) => stays("the schedule has no --backup-keep, or had none then"),
            Some(Some(_)) if id.number >= stay_from => {
                stays("no newer scheduled backup of its table will replace it")
            }
            Some(Some(expiry)) => Fate::GoneBy(expiry),
        };
        (since_millis < self.before_millis).then_some(Forecast { since_millis, fate })
    }

    /// The cluster removes only the files under its present id.
    fn of_other_id(&self, cluster: ClusterId) -> Option<Fate> {
        if cluster == self.cluster {
            return None;
        }
        Some(if fork::ids(self.admin).contains(&cluster) {
            Fate::Stays("it is under a former id of this cluster".to_owned())
        } else {
            Fate::Unknown("only its own cluster removes it, if that still runs".to_owned())
        })
    }

    /// Files go at the first clean-up after the retention clock has reached their time.
    fn with_delays(&self, fate: Fate) -> Fate {
        let Fate::GoneBy(due) = fate else {
            return fate;
        };
        let lag = match &self.lag_millis {
            Ok(lag) => *lag,
            Err(reason) => return Fate::Unknown(reason.clone()),
        };
        let pause = self.admin.options.timing.backups.collect_every.as_millis() as u64;
        let end = due.saturating_add(lag).saturating_add(pause);
        if end < self.admin.now_millis() {
            return Fate::Unknown(format!("it should have been gone by {}", utc(end)));
        }
        Fate::GoneBy(end)
    }
}
