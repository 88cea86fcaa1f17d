//! Begins and deletes backups on demand.
//!
//! The router that gets the call fixes the backup's time *T*. The [archiver](super::archiver)
//! does the rest.
//!
//! 1. It adds an archive to each table, and waits until all shards log for it.
//! 2. It closes the shards. *T* is the highest timestamp in their answers, so it is not below that
//!    of any confirmed write.
//! 3. It closes them at *T*, so that all later writes are above it. Then it records *T*.

use ::dynamodb::backup::key;
use backup::{Definition, Info, Scheduled, stamps};
use environment::join_all;
use futures::future::try_join_all;
use model::{Archive, ArchiveId, LoadFrom, Table, TableId, TableName, Timestamp};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::warn;
use watchdog::tasks::spawn_owned;

use super::describe::{Backup, State};
use super::record::{Kind, Named};
use super::{
    BackupAdmin, Error, active_key, cataloguer, close, fork, own_cluster, own_folder, record,
    repository,
};
use crate::core::access::clearance::Judged;
use crate::core::admin::Admin;
use crate::core::background::shards::soon;
use crate::core::backoff::DEFAULT_BACKOFF;
use crate::core::directory::TableEntry;
use crate::core::tables::{A_MOMENT, describe};

/// The most backups of one table that run at a time.
const MAX_RUNNING: usize = 32;
/// How many tables are asked at a time.
const AT_ONCE: usize = 32;

/// Begins a backup of each table. All have the same time, so they cut through no transaction.
pub(crate) async fn create(
    admin: &BackupAdmin,
    tables: &[Named<'_>],
    name: &str,
    deadline: Instant,
) -> Result<Vec<Backup>, Error> {
    for table in tables {
        record::available(admin, *table, deadline).await?;
    }
    repository(admin)?;
    admin.check_zookeeper(deadline).await?;
    active_key::prepare_archive(admin).await?;
    // The rest of the time is for cleaning up.
    let deadline = deadline - deadline.saturating_duration_since(Instant::now()) / 5;
    let mut added = Vec::new();
    let begun = async {
        for some in tables.chunks(AT_ONCE) {
            let results = join_all(
                some.iter()
                    .map(|table| add(admin, *table, Kind::Manual, deadline)),
            )
            .await;
            added.extend(results.iter().flatten().cloned());
            results
                .into_iter()
                .try_for_each(|result| result.map(drop))?;
        }
        fix_time(admin, &added, (name, None), deadline).await
    };
    let begun = begun.await;
    if begun.is_err() {
        remove(admin, &added).await;
    }
    begun
}

/// Like [`create`], but leaves out the tables that can't be backed up now. Returns their errors.
///
/// Does nothing if another router has begun a scheduled backup of the first table since the caller
/// read it. Only that table decides: two routers that divided the tables would give them two times.
pub(super) async fn create_scheduled(
    admin: &BackupAdmin,
    tables: &[&Table],
    name: &str,
    scheduled: Scheduled,
) -> Vec<(TableId, Error)> {
    let patience = admin.options.timing.backups.abandon_after / 4;
    let (mut added, mut failed, mut leftovers) = (Vec::new(), Vec::new(), Vec::new());
    let deadline = Instant::now() + patience;
    let Some((first, others)) = tables.split_first() else {
        return Vec::new();
    };
    match add_unless_overtaken(admin, first).await {
        Ok(Some(archive)) => added.push(archive),
        Ok(None) => return Vec::new(),
        Err(error) => failed.push((first.id, error)),
    }
    for some in others
        .chunks(AT_ONCE)
        .take_while(|_| Instant::now() < deadline)
    {
        let adding = some
            .iter()
            .map(|it| add(admin, (&it.name, Judged::ByName), Kind::Scheduled, soon()));
        for (result, table) in join_all(adding).await.into_iter().zip(some) {
            match result {
                Ok(archive) => added.push(archive),
                Err(error) => failed.push((table.id, error)),
            }
        }
    }
    let mut ready = Vec::new();
    for some in added.chunks(AT_ONCE) {
        // An election must not part a table from the others.
        let deadline = Instant::now() + patience / 8;
        let closing = some
            .iter()
            .map(|(table, id)| close(admin, table, *id, Timestamp::ZERO, deadline));
        for (result, archive) in join_all(closing)
            .await
            .into_iter()
            .zip(some.iter().cloned())
        {
            if let Err(error) = result {
                failed.push((archive.0.id, error));
                leftovers.push(archive);
            } else {
                ready.push(archive);
            }
        }
    }
    if let Err(error) = fix_time(
        admin,
        &ready,
        (name, Some(scheduled)),
        Instant::now() + patience,
    )
    .await
    {
        failed.extend(ready.iter().map(|(table, _)| (table.id, error.clone())));
        leftovers.extend(ready);
    }
    remove(admin, &leftovers).await;
    failed
}

/// If this fails, their archivers remove them later.
async fn remove(admin: &Admin, archives: &[(Table, u64)]) {
    join_all(
        archives
            .iter()
            .map(|(table, id)| record::remove_archive(admin, table.id, *id)),
    )
    .await;
}

async fn add(
    admin: &Admin,
    name: Named<'_>,
    kind: Kind,
    deadline: Instant,
) -> Result<(Table, u64), Error> {
    loop {
        let entry = record::available(admin, name, deadline).await?;
        if let Some(added) = try_add(admin, &entry, kind, deadline).await? {
            return Ok(added);
        }
    }
}

/// [`add`] for the schedule. `None` if the table has begun a scheduled backup since it was `seen`.
async fn add_unless_overtaken(admin: &Admin, seen: &Table) -> Result<Option<(Table, u64)>, Error> {
    let deadline = soon();
    loop {
        let entry = record::available(admin, (&seen.name, Judged::ByName), deadline).await?;
        // The stamps also have the backups that are complete by now.
        let is_overtaken = stamps::numbers(&entry.value.features)
            .into_iter()
            .any(|it| it > seen.features.version && Kind::of(it) == Kind::Scheduled);
        if is_overtaken {
            return Ok(None);
        }
        if let Some(added) = try_add(admin, &entry, Kind::Scheduled, deadline).await? {
            return Ok(Some(added));
        }
    }
}

/// One attempt of [`add`]. `None` if the table has changed since it was read.
async fn try_add(
    admin: &Admin,
    entry: &TableEntry,
    kind: Kind,
    deadline: Instant,
) -> Result<Option<(Table, u64)>, Error> {
    let mut next = entry.value.clone();
    if next.features.backups.on_demand().count() >= MAX_RUNNING {
        return Err(Error::TooManyBackups(next.name));
    }
    let id = record::next_archive(admin, &entry.value, kind).await?;
    next.features.version = id;
    next.features.backups.archives.push(Archive {
        id,
        recovery_days: None,
    });
    stamps::add(&mut next.features, id, rand::random());
    let is_added = record::replace(admin, entry, next.clone(), deadline).await?;
    Ok(is_added.then_some((next, id)))
}

async fn fix_time(
    admin: &BackupAdmin,
    archives: &[(Table, u64)],
    (name, scheduled): (&str, Option<Scheduled>),
    deadline: Instant,
) -> Result<Vec<Backup>, Error> {
    // The first `Close` only waits for the shards. An answer must not precede the start of the
    // archive in another shard, because it would miss the transactions in between.
    close_all(admin, archives, Timestamp::ZERO, deadline).await?;
    let now = Timestamp::from_millis(admin.now_millis());
    let highest = close_all(admin, archives, now, deadline).await?;
    let time = if mutant!(TimeBelowHighest) {
        now
    } else {
        highest
    };
    if !mutant!(AnswerBeforeClose) {
        close_all(admin, archives, time, deadline).await?;
    }
    let sizes = describe::sizes(admin, archives.iter().map(|(table, _)| table).collect()).await;
    let size = |table: &Table| sizes.get(&table.id).copied().unwrap_or_default();
    let late = |_| Error::Delayed("the backup store does not answer in time".to_owned());
    // A copy of the cluster may have taken the same numbers, and its files must not be replaced.
    for some in archives.chunks(AT_ONCE) {
        let checks = some
            .iter()
            .map(|(table, _)| fork::check_backups(admin, table));
        timeout_at(deadline, try_join_all(checks))
            .await
            .map_err(late)??;
    }
    let may_be_of_copy = timeout_at(deadline, cataloguer::is_unknown(admin))
        .await
        .map_err(late)??;
    let info = |table: &Table| {
        let (items, bytes) = size(table);
        Info {
            table: Definition::of(table),
            items,
            bytes,
            name: Some(name.to_owned()),
            time: Some(time),
            sources: table.shards.iter().map(|shard| shard.number).collect(),
            gap: None,
            has_subfolders: false,
            may_have_subfolders: false,
            scheduled,
            may_be_of_copy,
        }
    };
    let mut backups = Vec::new();
    for some in archives.chunks(AT_ONCE) {
        let written = try_join_all(
            some.iter()
                .map(|(table, id)| write_info(admin, table.id, *id, info(table))),
        );
        backups.extend(timeout_at(deadline, written).await.map_err(late)??);
    }
    Ok(backups)
}

async fn write_info(
    admin: &BackupAdmin,
    table: TableId,
    id: u64,
    info: Info,
) -> Result<Backup, Error> {
    let folder = own_folder(admin, table, id)?;
    folder.write_info(&info).await?;
    Ok(Backup {
        id: folder.id,
        info,
        state: State::Creating { copied_items: 0 },
    })
}

/// Closes all shards of the tables at a time. Returns their highest timestamp.
async fn close_all(
    admin: &BackupAdmin,
    archives: &[(Table, u64)],
    time: Timestamp,
    deadline: Instant,
) -> Result<Timestamp, Error> {
    let mut highest = time;
    for some in archives.chunks(AT_ONCE) {
        let closed = try_join_all(
            some.iter()
                .map(|(table, id)| close(admin, table, *id, time, deadline)),
        );
        highest = closed.await?.into_iter().fold(highest, Timestamp::max);
    }
    Ok(highest)
}

async fn close(
    admin: &BackupAdmin,
    table: &Table,
    archive: u64,
    time: Timestamp,
    deadline: Instant,
) -> Result<Timestamp, Error> {
    let mut backoff = DEFAULT_BACKOFF;
    let mut waits_for = "its shards do not answer".to_owned();
    let closed = async {
        loop {
            let answers = close::close(admin, table.id, archive, time).await?;
            match answers.objection(admin.now_millis()).or(answers.refusal()) {
                Some(objection) => waits_for = objection,
                None => return Ok(answers.highest()),
            }
            sleep(backoff.take()).await;
        }
    };
    let closed = timeout_at(deadline, closed).await;
    closed.unwrap_or_else(|_| {
        Err(Error::Delayed(format!(
            "table {} can't be backed up now: {waits_for}",
            table.name
        )))
    })
}

/// Stops the table's backup with this [`key`], if it is running. This needs no backup store.
pub(crate) async fn cancel(
    admin: &Admin,
    table: &TableName,
    wanted: (u64, u32),
    deadline: Instant,
) -> Result<(), Error> {
    let cluster = own_cluster(admin)?;
    let running = |table: &Table| {
        let id = |archive: &Archive| ArchiveId {
            number: archive.id,
            table: table.id,
            cluster,
        };
        table
            .features
            .backups
            .on_demand()
            .find(|it| key(id(it)) == wanted)
            .copied()
    };
    // The key holds the table's id.
    match record::cancel(admin, (table, Judged::ByName), running, deadline).await {
        Ok(_) | Err(Error::TableNotFound(_) | Error::TableInUse(_)) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Removes a backup that is not running, or an archive that has ended.
pub(crate) async fn delete(admin: &BackupAdmin, backup: &Backup) -> Result<(), Error> {
    let (id, folder) = (backup.id, repository(admin)?.folder(backup.id));
    let since = admin.now_millis().saturating_sub(backup::IDLE_MILLIS);
    // A history under this cluster's id may be that of a copy.
    let may_be_written = match &backup.state {
        State::Continuous(history) => {
            history.end.is_none()
                && (*history.window.end() > since || folder.is_written_since(since).await?)
        }
        State::Locked(_) if backup.info.time.is_none() => {
            let has_ended = matches!(folder.unverified().end().await, Ok(Some(_)));
            !has_ended && folder.is_written_since(since).await?
        }
        _ => false,
    };
    if may_be_written {
        let cluster = id.cluster;
        return Err(Error::BackupInUse(format!(
            "cluster {cluster} may still write this history: turn it off there, or wait ten minutes if that cluster is gone"
        )));
    }
    if let Some(reason) = reason_to_keep(admin, id) {
        return Err(Error::BackupInUse(format!("the backup {reason}")));
    }
    folder.withdraw().await?;
    let purged = spawn_owned(async move {
        if let Err(error) = folder.purge().await {
            warn!(archive = %id, %error, "the files of a deleted backup are still in the backup store");
        }
    });
    drop(timeout(A_MOMENT, purged).await);
    Ok(())
}

/// Says that a table loads this archive, or may use it. The text continues a sentence about it.
pub(super) fn reason_to_keep(admin: &Admin, id: ArchiveId) -> Option<String> {
    let snapshot = admin.directory.snapshot();
    if !snapshot.damaged.is_empty() && !mutant!(DamagedTableUsesNoBackup) {
        return Some("may be in use by a table whose znode is damaged: see status".to_owned());
    }
    let restores = |table: &Table| {
        let loading = table
            .features
            .backups
            .loading
            .as_ref()
            .filter(|it| it.failure.is_none());
        loading
            .is_some_and(|it| matches!(it.from, LoadFrom::Archive { archive, .. } if archive == id))
    };
    let target = snapshot.tables().find(|it| restores(&it.value))?;
    Some(format!("is being restored to table {}", target.value.name))
}
