//! Begins a restore: chooses an archive, a copy and a time, and creates a table with the mark
//! `loading`. The table's router then [fills](super::load) it.

mod authentic;

use std::ops::RangeInclusive;

use ::dynamodb::backup::meant_millis;
use ::dynamodb::table::inherit::{Omission, Pending};
use ::dynamodb::tags;
use ::dynamodb::time::utc;
use backup::{Definition, Ending, Folder, Timeline};
use model::table::default_shape;
use model::{
    ArchiveId, Backups, ClusterId, Features, GlobalIndex, LoadFrom, Loading, Table, TableName,
    TableSettings, TableState, Timestamp, limits,
};
use tokio::time::{Instant, timeout_at};

use self::authentic::authenticate;
pub(crate) use self::authentic::check_period;
use super::describe::{self, Backup, State};
use super::round::Writer;
use super::{
    BackupAdmin, Error, cataloguer, continuous, fork, own_cluster, own_folder, period_millis,
    period_start, record, repository, search,
};
use crate::core::admin::Admin;
use crate::core::background::shards::{has_shards, soon};
use crate::core::tables::create::{self, NewTable};
use crate::core::tables::{A_MOMENT, Wait};

/// A restored table gets at least one shard for this many bytes.
const SHARD_BYTES: u64 = 1 << 30;
/// A restore may begin a quarter of an hour before the recovery period.
const GRACES_IN_A_DAY: u64 = 96;

/// What a restore loads.
#[derive(Debug, Clone)]
pub(crate) struct Point {
    pub(crate) archive: ArchiveId,
    pub(crate) copy: u64,
    pub(crate) time: Timestamp,
    /// The newest definition of the table that is known.
    pub(crate) table: Definition,
    /// The numbers of the copy.
    pub(crate) items: u64,
    bytes: u64,
    /// The number of data nodes of the table's cluster, if its catalogue was read.
    source_nodes: Option<usize>,
    /// What the caller must know about files that the restore does not read.
    pub(crate) warning: Option<String>,
    /// Locked files may hold a later state of the table.
    pub(crate) is_later_locked: bool,
}

impl Point {
    /// A table that this cluster has lost leaves the catalogue once a restore has replaced it. If the
    /// catalogue or a later archive is locked, so may the table's last state be, and this restore
    /// must not count.
    pub(crate) async fn note_locked_catalogue(&mut self, admin: &BackupAdmin) -> Result<(), Error> {
        let (cluster, table) = (self.archive.cluster, self.archive.table);
        if cluster != own_cluster(admin)? || admin.directory.snapshot().by_id(table).is_some() {
            return Ok(());
        }
        match cataloguer::readable(admin, &repository(admin)?, cluster).await {
            Err(error) if error.is_locked() => self.is_later_locked = true,
            found => drop(found?),
        }
        if !self.is_later_locked {
            self.is_later_locked = Box::pin(self.is_later_archive_locked(admin)).await?;
        }
        Ok(())
    }

    /// Whether the table's newest history or newest backup is another archive, is locked, and may
    /// have a later state. A history that began before a backup can end after it.
    async fn is_later_archive_locked(&self, admin: &BackupAdmin) -> Result<bool, Error> {
        let repository = repository(admin)?;
        let table = (self.archive.cluster, self.archive.table);
        let archives = repository.archives_from(table, 0, usize::MAX).await?;
        let (histories, backups): (Vec<_>, Vec<_>) = archives
            .into_iter()
            .partition(|it| record::is_continuous(it.number));
        for mut ids in [histories, backups] {
            while let Some(id) = ids.pop().filter(|it| *it != self.archive) {
                let folder = repository.folder(id);
                let found = match describe::read(admin, &folder, &|_, _| true).await {
                    Err(Error::Archive(error)) if error.is_damage() => None,
                    found => found?,
                };
                let Some(Backup { info, state, .. }) = found else {
                    continue;
                };
                let is_locked = match state {
                    State::Creating { .. } | State::Failed(_) => continue,
                    State::Available { .. } => false,
                    State::Locked(_) => true,
                    State::Continuous(history) => history.offer.is_newest_locked,
                };
                if is_locked && info.time.is_none_or(|it| it > self.time) {
                    return Ok(true);
                }
                break;
            }
        }
        Ok(false)
    }

    /// Takes the table's definition from the catalogue of its cluster, unless that one is older.
    /// `cluster` is the id in the request, which may be newer than that of the archive's folder.
    pub(crate) async fn take_latest_settings(
        &mut self,
        admin: &BackupAdmin,
        cluster: Option<ClusterId>,
    ) -> Result<(), Error> {
        let cluster = cluster.unwrap_or(self.archive.cluster);
        let reader = repository(admin)?.for_restore(cluster, self.time.millis());
        let Some(catalogue) = cataloguer::readable(admin, &reader, cluster).await? else {
            return Ok(());
        };
        self.source_nodes = Some(catalogue.nodes);
        if let Some(listed) = catalogue.contents.tables.get(&self.archive.table)
            && listed.value.features.version >= self.table.features.version
        {
            self.table.clone_from(&listed.value);
        }
        Ok(())
    }
}

/// The content of a backup. Only a continuous archive takes a time `at`, and has its newest moment
/// as the default.
pub(crate) async fn of_backup(
    admin: &BackupAdmin,
    backup: &Backup,
    at: Option<u64>,
    deadline: Instant,
) -> Result<Point, Error> {
    let folder = repository(admin)?.folder(backup.id);
    let listed = Some(&backup.info);
    match (&backup.state, backup.info.time) {
        (State::Creating { .. }, _) if backup.id.cluster != own_cluster(admin)? => {
            let lack = folder.lacks_copy(&folder.copies().await?);
            Err(Error::BackupInUse(format!(
                "the backup's cluster has not completed it: {lack}"
            )))
        }
        (State::Creating { .. }, _) => Err(Error::BackupInUse(
            "the backup is still being created".to_owned(),
        )),
        (State::Failed(reason), _) => Err(Error::Broken(format!(
            "the backup can't be restored: {reason}"
        ))),
        (State::Locked(error), _) => Err(error.clone().into()),
        (State::Continuous(history), _) => {
            let offer = &history.offer;
            if let (Some(cause), Some(last)) = (offer.newest_lock(), offer.windows.last())
                && at.is_none_or(|at| at > *history.window.end())
            {
                return Err(Error::Broken(format!(
                    "{cause}. Without that file, restore to {} or earlier",
                    utc(*last.end())
                )));
            }
            let timeline = super::timeline(admin, &folder, at).await?;
            let table = history.table.clone();
            let mut point = in_timeline(admin, &folder, &timeline, &history.window, at, table)?;
            point.is_later_locked = offer.is_newest_locked;
            authenticate(admin, &folder, point, (at, listed), timeline, deadline).await
        }
        (State::Available { .. }, Some(time)) if at.is_none() => {
            let copies = folder.copies().await?;
            let (copy, manifest) = copies
                .serving(Timestamp(u64::MAX))
                .ok_or_else(|| folder.lacks_copy(&copies))?;
            let point = Point {
                archive: backup.id,
                copy: *copy,
                time,
                table: backup.info.table.clone(),
                items: manifest.items,
                bytes: manifest.bytes,
                source_nodes: None,
                warning: None,
                is_later_locked: false,
            };
            let timeline = Timeline {
                copies,
                ..Timeline::default()
            };
            authenticate(admin, &folder, point, (at, listed), timeline, deadline).await
        }
        (State::Available { .. }, _) => Err(Error::InvalidTime(
            "a backup on demand has only one time".to_owned(),
        )),
    }
}

/// A table at the end of the millisecond `at`, or with all writes that were confirmed before the
/// call. The time may also be in an earlier archive of this name, such as that of a deleted table.
pub(crate) async fn at_time(
    admin: &BackupAdmin,
    name: &TableName,
    at: Option<u64>,
    deadline: Instant,
) -> Result<Point, Error> {
    let mut entry = admin.directory.look_up(name.clone(), deadline).await?;
    if let Some(id) = entry
        .as_ref()
        .filter(|it| it.value.stores_last_writes())
        .map(|it| it.value.id)
    {
        // The shards are about to go, so a round could fail.
        let mut changes = admin.directory.changes();
        let now = || admin.directory.snapshot().by_id(id).cloned();
        let stored = changes.wait_for(|_| now().is_none_or(|it| !it.value.stores_last_writes()));
        drop(timeout_at(deadline.min(soon()), stored).await);
        entry = now();
    }
    let entry = entry.filter(|it| !it.value.is_hidden() && has_shards(&it.value));
    let mut refusal = match &entry {
        None if admin.options.backup_store.is_none() => {
            return Err(Error::TableNotFound(name.clone()));
        }
        None => Error::TableNotFound(name.clone()),
        Some(entry) => match of_table(admin, &entry.value, at, deadline).await {
            Err(refusal) if refusal.is_about_the_time() && at.is_some() => refusal,
            found => return found,
        },
    };
    for backup in search::histories(admin, name).await? {
        if let (None, State::Continuous(history)) = (at, &backup.state)
            && let Some(Ending::Broken(reason)) = history.end.as_ref().map(|it| &it.cause)
        {
            let latest = utc(*history.window.end());
            return Err(Error::InvalidTime(format!(
                "the history of table {name} lacks its last writes, because {reason}: restore to {latest} or earlier"
            )));
        }
        match of_backup(admin, &backup, at, deadline).await {
            Err(error) if error.is_about_the_time() => {
                if matches!(refusal, Error::TableNotFound(_)) {
                    refusal = error;
                }
            }
            // An older history may have the time.
            Err(Error::Archive(error))
                if error.is_locked() && at.is_some_and(|it| it < backup.id.number) => {}
            found => return found,
        }
    }
    Err(refusal)
}

async fn of_table(
    admin: &BackupAdmin,
    table: &Table,
    mut at: Option<u64>,
    deadline: Instant,
) -> Result<Point, Error> {
    let archive = table.features.backups.continuous();
    let archive = archive.ok_or_else(|| Error::TurnedOff(table.name.clone()))?;
    let folder = own_folder(admin, table.id, archive.id)?;
    let mut timeline = match at {
        Some(_) => super::timeline(admin, &folder, at).await?,
        None => Timeline::default(),
    };
    let start = period_start(admin, archive.recovery_days.unwrap_or_default());
    let mut window = timeline.window(start);
    let is_later = |at: u64| window.as_ref().map_or(archive.id, |it| *it.end()) < at;
    // Another clock may be a little ahead. The round then tells whether that time has come.
    let is_near = |at: u64| {
        at <= admin
            .now_millis()
            .saturating_add(limits::MAX_CLOCK_AHEAD_MILLIS)
    };
    if at.is_none_or(|at| is_later(at) && is_near(at)) {
        let soon = deadline - deadline.saturating_duration_since(Instant::now()) / 4;
        let latest = continuous::flush(admin, table, archive.id, soon)
            .await
            .map_err(|error| {
                let why = format!(
                    "the latest writes to table {} can't be restored now: {error}",
                    table.name
                );
                if super::active_key::is_missing(admin) {
                    Error::NoWritingKey(why)
                } else {
                    Error::Delayed(why)
                }
            })?;
        at = at.or(Some(latest));
        let copies = folder.copies_for(Timestamp::end_of_millis(at.unwrap_or(latest)));
        timeline.copies = admin.backups.call_lists.in_turn(Box::pin(copies)).await?;
        (window, timeline.unreadable) = (timeline.copies.window(start, latest), None);
    } else {
        refuse_fork(admin, &folder, &timeline, deadline).await?;
    }
    let Some(window) = window else {
        let damage = timeline
            .unreadable
            .or(timeline.copies.unreadable.into_iter().next());
        let incomplete = || {
            Error::InvalidTime(format!(
                "the first copy of table {} is not complete yet",
                table.name
            ))
        };
        return Err(damage.map_or_else(incomplete, Error::from));
    };
    let table = Definition::of(table);
    let point = in_timeline(admin, &folder, &timeline, &window, at, table.clone())?;
    Ok(Point {
        table,
        ..authenticate(admin, &folder, point, (at, None), timeline, deadline).await?
    })
}

/// The newest times may come from a copy of the cluster, until a round notices that. A table whose
/// shards are lost must be restored all the same.
async fn refuse_fork(
    admin: &BackupAdmin,
    folder: &Folder,
    timeline: &Timeline,
    deadline: Instant,
) -> Result<(), Error> {
    let origin = timeline.newest.as_ref().and_then(|it| it.origin.as_ref());
    if origin.is_some_and(|it| !admin.backups.round_ids.is_own(it.round)) {
        let mut writer = Writer::new(admin, folder.clone());
        let patience = deadline.saturating_duration_since(Instant::now()) / 4;
        drop(tokio::time::timeout(patience, writer.round(Timestamp::ZERO)).await);
    }
    if own_cluster(admin)? == folder.id.cluster {
        return Ok(());
    }
    Err(Error::InvalidTime(fork::reason(folder.id.cluster)))
}

fn in_timeline(
    admin: &Admin,
    folder: &Folder,
    timeline: &Timeline,
    window: &RangeInclusive<u64>,
    at: Option<u64>,
    table: Definition,
) -> Result<Point, Error> {
    let latest = utc(*window.end());
    if let Some(damage) = timeline
        .unreadable
        .as_ref()
        .filter(|_| at.is_none_or(|at| at > *window.end()))
    {
        return Err(Error::Broken(format!(
            "{damage}: restore to {latest} or earlier"
        )));
    }
    // The start of the recovery period has moved on since the client read it. Its files are still there.
    let kept = window
        .start()
        .saturating_sub(period_millis(admin, 1) / GRACES_IN_A_DAY);
    let taken = timeline
        .copies
        .window(kept, *window.end())
        .unwrap_or(window.clone());
    let at = at.map_or(*window.end(), |at| meant_millis(at, *taken.start()));
    let time = Timestamp::end_of_millis(at);
    let Some((copy, manifest)) = timeline
        .copies
        .serving(time)
        .filter(|_| taken.contains(&at))
    else {
        if let Some(damage) = timeline
            .copies
            .unreadable
            .first()
            .filter(|_| at < *window.start())
        {
            return Err(damage.clone().into());
        }
        let (name, earliest) = (&table.name, utc(*window.start()));
        return Err(Error::OutsideHistory(format!(
            "table {name} can be restored to times from {earliest} to {latest}"
        )));
    };
    Ok(Point {
        archive: folder.id,
        copy: *copy,
        time,
        table,
        items: manifest.items,
        bytes: manifest.bytes,
        source_nodes: None,
        warning: None,
        is_later_locked: false,
    })
}

/// Creates the table of a restore, with these settings and the indexes of these features. It never
/// replaces a table. Returns the table as it was recorded. A small one serves by then.
pub(crate) async fn begin(
    admin: &Admin,
    point: &Point,
    (name, mut settings, features): (TableName, TableSettings, Features),
    deadline: Instant,
) -> Result<Table, Error> {
    let nodes = admin.directory.snapshot().live.len();
    let for_size = point
        .bytes
        .div_ceil(SHARD_BYTES)
        .min(limits::MAX_SHARDS.into()) as u32;
    // A table from a smaller cluster should still use all nodes of this one.
    let is_foreign = point.archive.cluster != own_cluster(admin)?;
    let has_default = admin
        .options
        .dynamodb
        .as_ref()
        .is_some_and(|it| it.default_shards.is_some());
    let was_chosen = point.table.settings.tags.contains_key(tags::SHARDS);
    let may_have_grown = point.source_nodes.is_none_or(|it| it < nodes);
    let for_nodes = if is_foreign && may_have_grown && !has_default && !was_chosen {
        default_shape(nodes, nodes).0
    } else {
        1
    };
    let replicas = point.table.replicas;
    if replicas as usize > nodes && matches!(Pending::of(&settings), Ok(Some(_))) {
        Omission::ReplicaCount.note(&mut settings);
    }
    let table = NewTable {
        id: None,
        name,
        shards: Some(
            point
                .table
                .shards
                .max(for_size)
                .max(for_nodes)
                .min(limits::MAX_SHARDS),
        ),
        replicas: Some(replicas)
            .filter(|it| limits::REPLICAS.contains(it) && *it as usize <= nodes),
        settings,
        features,
    };
    let from = LoadFrom::Archive {
        archive: point.archive,
        copy: point.copy,
        time: point.time,
    };
    let table = create_loading(admin, table, from, deadline).await?;
    let mut changes = admin.directory.changes();
    drop(admin.directory.look_up(table.name.clone(), deadline).await);
    let has_ended = |now: &Table| {
        now.state != TableState::Creating
            || now
                .features
                .backups
                .loading
                .as_ref()
                .is_some_and(|it| it.failure.is_some())
    };
    let ended = changes.wait_for(|_| {
        admin
            .directory
            .snapshot()
            .by_id(table.id)
            .is_none_or(|it| has_ended(&it.value))
    });
    drop(timeout_at(deadline.min(Instant::now() + A_MOMENT), ended).await);
    Ok(table)
}

/// Records a table that a router must fill before it serves. Of its features, only the
/// indexes count. The global ones are built afterwards.
pub(crate) async fn create_loading(
    admin: &Admin,
    mut table: NewTable,
    from: LoadFrom,
    deadline: Instant,
) -> Result<Table, Error> {
    admin.check_level(table.features.level(), deadline).await?;
    let empty = |global: GlobalIndex| GlobalIndex {
        index: global.index,
        serving: None,
        building: None,
        is_damaged: false,
    };
    table.features = Features {
        version: admin.now_millis().max(1),
        local: table.features.local,
        global: table.features.global.into_iter().map(empty).collect(),
        backups: Backups {
            archives: Vec::new(),
            loading: Some(Loading {
                from,
                failure: None,
            }),
        },
        ..Features::default()
    };
    Ok(create::create(admin, &table, Wait::No, deadline).await?)
}
