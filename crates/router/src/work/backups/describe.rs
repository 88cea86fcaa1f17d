//! Finds and describes a backup. All comes from the backup store, so those of lost clusters are
//! there too.

use std::ops::RangeInclusive;

use ::dynamodb::backup::{BackupArn, key};
use backup::{Definition, End, Ending, Folder, Info, KeyId, Keyed, Offer};
use model::{ArchiveId, ClusterId, Table, TableName, Timestamp};

use super::{
    BackupAdmin, Error, cataloguer, own_cluster, period_millis, period_start, record, repository,
};
use crate::core::admin::Admin;
use crate::core::background::shards::{has_shards, soon};
use crate::core::directory::TableEntry;

/// A backup on demand, or a continuous archive that no table of this cluster writes.
#[derive(Debug, Clone)]
pub(crate) struct Backup {
    pub(crate) id: ArchiveId,
    pub(crate) info: Info,
    pub(crate) state: State,
}

#[derive(Debug, Clone)]
pub(crate) enum State {
    Creating {
        copied_items: u64,
    },
    /// The numbers are those of its copy.
    Available {
        items: u64,
        bytes: u64,
    },
    /// It can't be restored, for this reason.
    Failed(String),
    /// It may be sound, but this router can't read it.
    Locked(backup::Error),
    Continuous(Box<History>),
}

impl State {
    /// Of an archive that needs a damaged or locked file.
    fn hindered_by(error: backup::Error) -> Self {
        if error.is_locked() {
            Self::Locked(error)
        } else {
            Self::Failed(error.to_string())
        }
    }
}

/// What a continuous archive offers.
#[derive(Debug, Clone)]
pub(crate) struct History {
    /// The milliseconds from its first readable copy to its last readable change.
    pub(crate) window: RangeInclusive<u64>,
    /// Those of them that can be restored. There are some.
    pub(crate) offer: Offer,
    /// When its recovery period ends.
    pub(crate) expiry_millis: u64,
    /// The table at the end of the window.
    pub(crate) table: Definition,
    /// The numbers of its newest copy.
    pub(crate) items: u64,
    pub(crate) bytes: u64,
    /// Why its newest changes can't be read.
    pub(crate) unreadable: Option<backup::Error>,
    /// `None`: its cluster may still write it, or was lost.
    pub(crate) end: Option<End>,
}

/// Chooses archives by their `archive.json`.
type Filter<'a> = &'a (dyn Fn(ArchiveId, &Info) -> bool + Sync);

/// A cluster and its copy can have backups with the same ARN. Unless the request names a cluster,
/// this one's comes first.
pub(crate) async fn find(admin: &BackupAdmin, arn: &BackupArn) -> Result<Option<Backup>, Error> {
    let Some(wanted) = arn.key else {
        return Ok(None);
    };
    let repository = repository(admin)?;
    let mut foreign = Vec::new();
    for (cluster, table) in repository.tables().await? {
        let id = ArchiveId {
            number: wanted.0,
            table,
            cluster,
        };
        if key(id) != wanted || arn.cluster.is_some_and(|it| it != cluster) {
            continue;
        }
        let has_name = |_, info: &Info| info.table.name == arn.table;
        let found = read(admin, &repository.folder(id), &has_name).await?;
        if found.is_some() && cluster == own_cluster(admin)? {
            return Ok(found);
        }
        foreign.extend(found);
    }
    if foreign.len() > 1 {
        return Err(Error::Broken(
            "several copies of a cluster have a backup with this ARN: choose one with `minidynamo restore --from-cluster`".to_owned(),
        ));
    }
    match (foreign.pop(), arn.cluster) {
        (None, Some(cluster)) => find_left_behind(admin, arn, cluster).await,
        (found, _) => Ok(found),
    }
}

/// A backup that a cluster has made under one of its former ids.
async fn find_left_behind(
    admin: &BackupAdmin,
    arn: &BackupArn,
    cluster: ClusterId,
) -> Result<Option<Backup>, Error> {
    let catalogue = cataloguer::readable(admin, &repository(admin)?, cluster).await?;
    let (Some(catalogue), Some(wanted)) = (catalogue, arn.key) else {
        return Ok(None);
    };
    let is_wanted =
        |id, info: &Info| info.table.name == arn.table && catalogue.has_left_behind(id, info);
    for &cluster in &catalogue.former_ids {
        for &table in catalogue.contents.tables.keys() {
            let id = ArchiveId {
                number: wanted.0,
                table,
                cluster,
            };
            if key(id) == wanted
                && let Some(found) = read(admin, &repository(admin)?.folder(id), &is_wanted).await?
            {
                return Ok(Some(found));
            }
        }
    }
    Ok(None)
}

/// `None` if the archive is not wanted, is being written for point-in-time restore, or offers
/// nothing.
pub(super) async fn read(
    admin: &BackupAdmin,
    folder: &Folder,
    is_wanted: Filter<'_>,
) -> Result<Option<Backup>, Error> {
    let info = match folder.keyed_info().await {
        // A deletion removes the manifests first.
        Ok(None) if !has_manifest(folder).await? => return Ok(None),
        Ok(None) => folder.required_keyed_info().await,
        Ok(Some(info)) => Ok(info),
        Err(error) => Err(error),
    };
    let Keyed { content: info, key } = match info {
        Ok(info) if is_wanted(folder.id, &info.content) => info,
        Ok(_) => return Ok(None),
        Err(damage) if damage.is_damage() => {
            return nameless(admin, folder, damage, is_wanted).await.map(Some);
        }
        Err(error) if error.is_locked() => return locked(admin, folder, error, is_wanted).await,
        Err(error) => return Err(error.into()),
    };
    let state = match info.time {
        Some(_) => state(admin, folder, &info, key).await.map(Some),
        None if is_written(admin, folder.id)? => Ok(None),
        None => history(admin, folder).await,
    };
    let state = match state {
        Err(Error::Archive(error)) if error.is_locked() => Some(State::Locked(error)),
        state => state?,
    };
    Ok(state.map(|state| Backup {
        id: folder.id,
        info,
        state,
    }))
}

async fn has_manifest(folder: &Folder) -> Result<bool, Error> {
    let copies = folder.copies().await?;
    Ok(!copies.complete.is_empty() || copies.locked().is_some())
}

/// An archive whose `archive.json` is locked. Without its key, that file still shows the names. A
/// history's has the newest key, so the earlier times may still be readable.
async fn locked(
    admin: &BackupAdmin,
    folder: &Folder,
    error: backup::Error,
    is_wanted: Filter<'_>,
) -> Result<Option<Backup>, Error> {
    let id = folder.id;
    if record::is_continuous(id.number) && is_written(admin, id)? {
        return Ok(None);
    }
    let Some(info) = folder.described().await? else {
        return nameless(admin, folder, error, is_wanted).await.map(Some);
    };
    if !is_wanted(id, &info) {
        return Ok(None);
    }
    let earlier = match info.time {
        None if record::is_continuous(id.number) => history(admin, folder).await,
        _ => Ok(None),
    };
    let state = match earlier {
        Ok(Some(State::Continuous(mut history))) => {
            history.offer.lock_newest(error);
            State::Continuous(history)
        }
        Err(failure) if !matches!(&failure, Error::Archive(it) if it.is_about_file()) => {
            return Err(failure);
        }
        _ => State::Locked(error),
    };
    Ok(Some(Backup { id, info, state }))
}

/// An archive whose `archive.json` can't be read must still be listed, or a restore of its cluster
/// would leave its table out unnoticed. Unless a change file has the table, its id is its name.
async fn nameless(
    admin: &BackupAdmin,
    folder: &Folder,
    damage: backup::Error,
    is_wanted: Filter<'_>,
) -> Result<Backup, Error> {
    let id = folder.id;
    let table = match (
        super::timeline(admin, folder, None).await?.newest,
        id.table.to_string().parse(),
    ) {
        (Some(header), _) => header.table,
        (None, Ok(name)) => Definition::of(&Table::new(id.table, name, Vec::new())),
        (None, Err(_)) => return Err(damage.into()),
    };
    let time = (!record::is_continuous(id.number)).then(|| Timestamp::from_millis(id.number));
    let name = time.map(|_| "unknown".to_owned());
    let info = Info {
        table,
        items: 0,
        bytes: 0,
        name,
        time,
        sources: Vec::new(),
        gap: None,
        has_subfolders: false,
        may_have_subfolders: false,
        scheduled: None,
        may_be_of_copy: false,
    };
    if !is_wanted(id, &info) {
        return Err(damage.into());
    }
    Ok(Backup {
        id,
        info,
        state: State::hindered_by(damage),
    })
}

/// A backup's name for a message that also has a command. A forged file may have any text there.
pub(super) fn valid_name(info: &Info) -> Option<&str> {
    // The same rule holds for the names of tables.
    let name = info.name.as_deref()?;
    name.parse::<TableName>().is_ok().then_some(name)
}

/// Whether a table in this router's directory has the archive.
pub(super) fn is_written(admin: &Admin, id: ArchiveId) -> Result<bool, Error> {
    let has_it = |entry: &std::sync::Arc<TableEntry>| {
        has_shards(&entry.value) && entry.value.features.backups.archive(id.number).is_some()
    };
    Ok(id.cluster == own_cluster(admin)?
        && admin
            .directory
            .snapshot()
            .by_id(id.table)
            .is_some_and(has_it))
}

/// Of a backup on demand, whose `archive.json` has this key. It takes the files that a restore takes.
async fn state(
    admin: &Admin,
    folder: &Folder,
    info: &Info,
    key: Option<KeyId>,
) -> Result<State, Error> {
    let reader = folder.for_restore(info.time.unwrap_or_default().millis());
    let mut copies = reader.copies().await?;
    let mut is_running = false;
    if copies.complete.is_empty() && folder.id.cluster == own_cluster(admin)? {
        // The directory may be behind. The manifest is written before the archive is removed, so
        // it is read again afterwards.
        admin
            .directory
            .look_up(info.table.name.clone(), soon())
            .await?;
        is_running = is_written(admin, folder.id)?;
        copies = reader.copies().await?;
    } else if copies.complete.is_empty()
        && copies.unreadable.is_empty()
        && folder.end().await?.is_none()
    {
        // Another cluster may be writing it.
        let since = admin.now_millis().saturating_sub(backup::IDLE_MILLIS);
        is_running = folder.is_written_since(since).await?;
    }
    if let Some((_, manifest)) = copies.serving(Timestamp(u64::MAX)) {
        reader.admit_info(key)?;
        reader.check_backup(manifest)?;
        return Ok(State::Available {
            items: manifest.items,
            bytes: manifest.bytes,
        });
    }
    if let Some(locked) = copies.locked() {
        return Ok(State::Locked(locked.clone()));
    }
    if is_running {
        let mut copied_items = 0;
        for &copy in &copies.incomplete {
            copied_items = folder.copied_items(copy).await?.max(copied_items);
        }
        return Ok(State::Creating { copied_items });
    }
    Ok(State::Failed(
        match folder.end().await?.map(|end| end.cause) {
            Some(Ending::Broken(reason)) => reason,
            _ => folder.lacks_copy(&copies).to_string(),
        },
    ))
}

async fn history(admin: &BackupAdmin, folder: &Folder) -> Result<Option<State>, Error> {
    let timeline = super::timeline(admin, folder, None).await?;
    let (Some(newest), Some((_, copy))) = (&timeline.newest, timeline.copies.complete.last())
    else {
        let damage = timeline
            .unreadable
            .as_ref()
            .or(timeline.copies.unreadable.first());
        // The table of a lost cluster must be named, although it has no copy.
        let is_begun = timeline.newest.is_some() && folder.id.cluster != own_cluster(admin)?;
        let lack = (is_begun && folder.end().await?.is_none())
            .then(|| folder.lacks_copy(&timeline.copies));
        let cause = timeline.copies.locked().or(damage).or(lack.as_ref());
        return Ok(cause.cloned().map(State::hindered_by));
    };
    let days = newest
        .table
        .recovery_days
        .unwrap_or(backup::MAX_RECOVERY_DAYS);
    let mut start = period_start(admin, days);
    // Only its own cluster removes an archive, so that of a lost cluster never expires.
    let is_own = folder.id.cluster == own_cluster(admin)?;
    if !is_own && let Some(end) = timeline.resolved() {
        // Its last hour stays, so that the tables of that cluster have a time in common.
        start = start.min(
            end.ended_millis()
                .saturating_sub(period_millis(admin, 1) / 24),
        );
    }
    let Some(window) = timeline
        .window(start)
        .filter(|it| !is_own || *it.end() >= start)
    else {
        // Locked files may reach further.
        return Ok(timeline
            .unreadable
            .filter(backup::Error::is_locked)
            .map(State::Locked));
    };
    let mut offer = super::offer(admin, folder, &timeline, start).await?;
    let end = match folder.end().await {
        Err(error) if error.is_damage() => None,
        // It may say that the last writes are missing.
        Err(error) if error.is_locked() => {
            offer.lock_newest(error);
            folder.unverified().end().await.ok().flatten()
        }
        end => end?,
    };
    if offer.windows.is_empty() {
        return Ok(offer.locked.map(State::Locked));
    }
    // If the history went on, it was a copy of its cluster that turned it off.
    let went_on = |end: &End| end.millis.saturating_add(backup::IDLE_MILLIS) < *window.end();
    let end = end.filter(|it| it.cause != Ending::TurnedOff || !went_on(it));
    Ok(Some(State::Continuous(Box::new(History {
        expiry_millis: window.end().saturating_add(period_millis(admin, days)),
        window,
        offer,
        table: newest.table.clone(),
        items: copy.items,
        bytes: copy.bytes,
        unreadable: timeline.unreadable.clone(),
        end,
    }))))
}
