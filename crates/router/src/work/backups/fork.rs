//! Keeps a cluster and its copy out of each other's archives.
//!
//! A cluster that was cloned or rolled back has the id and the archives of the original, but other
//! writes. So rounds check the files that others have added. If the shards took no part in the round
//! of such a file, the cluster takes a new id in the backup store and begins all archives again.
//! The old folder then counts as another cluster's.
//!
//! Without a history, the [stamps] of backups on demand give a copy away.

use std::collections::BTreeSet;
use std::time::Duration;

use backup::{ChangeFiles, Ending, FileName, Folder, Header, Info, stamps};
use coordination::CreateMode;
use coordination::records::Record as _;
use coordination::tree::Node;
use futures::future::join;
use model::{ArchiveId, Breakage, ClusterId, Table, Timestamp};
use tokio::time::{Instant, timeout_at};
use tracing::warn;

use super::close::{self, Answers};
use super::{BackupAdmin, Error, own_cluster, record, repository};
use crate::core::admin::Admin;
use crate::core::background::shards::{current, soon};
use crate::core::directory::{read, unavailable};

/// A check also covers this many earlier numbers, because a file may arrive late.
const LOOK_BACK: u64 = 2;
/// A copy's backup may be just before or after the cluster's own.
const CHECKED_BACKUPS: usize = 2;
/// A directory with millions of files lists slowly. So a check rests this many times as long as its
/// list took.
const REST_FACTOR: u32 = 20;

/// The cluster's ids in the backup store, oldest first. Empty until they are known.
pub(super) fn ids(admin: &Admin) -> Vec<ClusterId> {
    let snapshot = admin.directory.snapshot();
    let first = admin.sessions.cluster().filter(|_| snapshot.complete);
    first
        .into_iter()
        .chain(&snapshot.backup_ids)
        .copied()
        .collect()
}

/// Checks the change files that others add to one archive.
#[derive(Default)]
pub(super) struct Guard {
    /// The next check begins with this number.
    first: Option<u64>,
    /// The files from that number on that need no check.
    pub(super) known: BTreeSet<FileName>,
    /// No check is needed before this time.
    pub(super) rests_until: Option<Instant>,
    /// The last check could not tell whose this file is.
    pub(super) locked: Option<backup::Error>,
}

impl Guard {
    /// Fails if a file around the number `last` or beyond is not from this cluster. Returns the
    /// names and the headers of the new ones. `fresh` has the newest files if the caller has just
    /// listed them, and the time that this took.
    pub(super) async fn check(
        &mut self,
        admin: &BackupAdmin,
        (folder, info): (&Folder, &Info),
        (last, fresh): (u64, Option<(ChangeFiles, Duration)>),
        answers: &Answers,
    ) -> Result<Vec<(FileName, Header)>, Error> {
        let (began, id, mut added) = (Instant::now(), folder.id, Vec::new());
        if Some(began) < self.rests_until || mutant!(ForkUnnoticed) {
            return Ok(added);
        }
        let next = last.saturating_sub(LOOK_BACK);
        let (first, (fresh, took)) = (*self.first.get_or_insert(next), fresh.unzip());
        let listing = async {
            let (mut files, Some(mut fresh)) = (Vec::new(), fresh) else {
                return folder.change_files(first).await;
            };
            while let Some(file) = fresh.next_down_to(first).await? {
                files.push(file);
            }
            Ok(files)
        };
        let (files, end) = join(listing, folder.end()).await;
        let rest = (began.elapsed().max(took.unwrap_or_default()) * REST_FACTOR)
            .min(admin.options.timing.backups.round_every / 2);
        if end.is_ok_and(|end| end.is_some_and(|it| is_by_shard(&it.cause))) {
            // A shard's archive stays broken. So if all go on, it was a shard of a copy.
            let go_on =
                |now: &Answers| now.lack.is_none() && now.bounds.keys().eq(answers.bounds.keys());
            judge(admin, id, info, |now| go_on(now).then_some(false)).await?;
        }
        self.locked = None;
        for (name, _) in files? {
            if self.known.contains(&name) {
                continue;
            }
            match folder.read_header(&name).await {
                Ok(header) => {
                    if is_own(&header, answers) != Some(true) {
                        judge(admin, id, info, |now| is_own(&header, now)).await?;
                    }
                    added.push((name.clone(), header));
                }
                Err(error) if error.is_damage() => {}
                Err(error) if error.is_locked() => {
                    self.locked = Some(error);
                    continue;
                }
                Err(error) => return Err(error.into()),
            }
            self.known.insert(name);
        }
        self.known.retain(|it| it.number >= next);
        (self.first, self.rests_until) = (Some(next), Some(began + rest));
        Ok(added)
    }
}

/// Asks the shards again, because a file may be newer than their last answers. Leaves the folder if
/// it is not the cluster's own.
async fn judge(
    admin: &BackupAdmin,
    id: ArchiveId,
    info: &Info,
    is_own: impl Fn(&Answers) -> Option<bool>,
) -> Result<(), Error> {
    let answers = close::close(admin, id.table, id.number, Timestamp::ZERO).await?;
    if verdict(&info.sources, answers, is_own)? {
        return Ok(());
    }
    leave(admin, id.cluster).await?;
    Err(Error::Delayed(reason(id.cluster)))
}

/// Whether the folder is the cluster's own, for an archive that began in these shards. Fails if the
/// answers can't tell. A recovered shard never can, because it may have missed rounds.
fn verdict(
    shards: &[u32],
    answers: Answers,
    is_own: impl Fn(&Answers) -> Option<bool>,
) -> Result<bool, Error> {
    if !mutant!(RecoveryLooksLikeFork) {
        answers.first_sources(shards)?;
    }
    is_own(&answers).ok_or_else(|| {
        let unknown = "its shards can't tell yet whose files the archive has";
        Error::Delayed(answers.lack.unwrap_or(unknown.to_owned()))
    })
}

fn is_by_shard(cause: &Ending) -> bool {
    let breakages = [
        Breakage::Recovered,
        Breakage::Overflow,
        Breakage::ClockReset,
    ];
    breakages
        .iter()
        .any(|it| *cause == Ending::Broken(it.to_string()))
}

/// Whether a file comes from the past of these shards. `None` if only other shards could tell.
fn is_own(header: &Header, answers: &Answers) -> Option<bool> {
    let mut bounds = answers.bounds.iter();
    if bounds.any(|(source, it)| header.after.get(source) > Some(&it.last)) {
        return Some(false);
    }
    let Some(origin) = &header.origin else {
        return Some(true);
    };
    let knowing = answers
        .rounds
        .iter()
        .filter(|it| it.contains(origin.round))
        .count();
    if origin.has_all_shards && knowing < answers.rounds.len() {
        return Some(false);
    }
    (knowing > 0 || answers.has_all_rounds()).then_some(knowing > 0)
}

/// Leaves the folder if a copy of the cluster has made one of the table's newest backups.
pub(super) async fn check_backups(admin: &BackupAdmin, table: &Table) -> Result<(), Error> {
    let repository = repository(admin)?;
    let folder = (own_cluster(admin)?, table.id);
    let first = stamps::first_known(&table.features);
    let mut ids = repository.archives_from(folder, first, usize::MAX).await?;
    ids.retain(|it| !record::is_continuous(it.number));
    for id in ids.into_iter().rev().take(CHECKED_BACKUPS) {
        match repository.folder(id).unverified().info().await {
            Ok(Some(info)) if leaves_for(admin, table, id, &info).await? => break,
            Err(error) if error.is_locked() => {
                warn!(%error, "can't tell whether a copy of the cluster has made a backup");
            }
            Err(error) if !error.is_damage() => return Err(error.into()),
            _ => {}
        }
    }
    Ok(())
}

/// Leaves the folder if a copy of the cluster has made this backup. Returns whether it has.
pub(super) async fn leaves_for(
    admin: &Admin,
    table: &Table,
    id: ArchiveId,
    info: &Info,
) -> Result<bool, Error> {
    let is_foreign = |it: &Table| {
        it.id == id.table && stamps::is_foreign(&it.features, id.number, &info.table.features)
    };
    if !is_foreign(table) {
        return Ok(false);
    }
    // The record may be old, or ZooKeeper may have lost the stamp.
    record::check_features(admin, table).await?;
    let latest = admin.directory.look_up(table.name.clone(), soon()).await?;
    let leaves = latest.is_some_and(|it| is_foreign(&it.value));
    if leaves {
        leave(admin, id.cluster).await?;
    }
    Ok(leaves)
}

/// Takes a new id, and leaves this one to a copy of the cluster.
pub(super) async fn leave(admin: &Admin, id: ClusterId) -> Result<(), Error> {
    take_id(admin, id, ClusterId(rand::random())).await
}

/// Why the archives in the folder of this id get no further changes.
pub(super) fn reason(left: ClusterId) -> String {
    format!(
        "a copy of this cluster, or this cluster before a rollback, wrote to the same archives: \
         they begin again, and `restore --from-cluster {left}` has the old ones"
    )
}

/// The former id whose folder has this archive, if the current one lacks it.
///
/// If ZooKeeper has lost an id, the cluster takes that id again.
pub(super) async fn left_behind(
    admin: &BackupAdmin,
    folder: &Folder,
) -> Result<Option<ClusterId>, Error> {
    let (id, ids) = (folder.id, ids(admin));
    // A backup on demand begins without its file.
    if ids.len() == 1 && !record::is_continuous(id.number) {
        return Ok(None);
    }
    match folder.info().await {
        Ok(None) => {}
        Err(error) if !error.is_about_file() => return Err(error.into()),
        _ => return Ok(None),
    }
    let is_elsewhere = |cluster, table| cluster != id.cluster && table == id.table;
    let others = repository(admin)?.archives(is_elsewhere).await?;
    for other in others.into_iter().filter(|it| it.number == id.number) {
        if is_of_copy(admin, other).await? {
            continue;
        }
        let cluster = other.cluster;
        if ids.contains(&cluster) {
            return Ok(Some(cluster));
        }
        take_id(admin, id.cluster, cluster).await?;
        return Err(Error::Delayed(format!(
            "its archive is in the folder {cluster}"
        )));
    }
    Ok(None)
}

/// Whether a copy of the cluster has made this backup. With a schedule, both choose the same numbers.
async fn is_of_copy(admin: &BackupAdmin, id: ArchiveId) -> Result<bool, Error> {
    let info = match repository(admin)?.folder(id).unverified().info().await {
        Err(error) if error.is_damage() => None,
        info => info?,
    };
    let table = current(admin, id.table)?;
    let features = &table.value.features;
    Ok(info.is_some_and(|it| stamps::is_foreign(features, id.number, &it.table.features)))
}

/// Replaces the cluster's id in the backup store, unless another router has done that.
async fn take_id(admin: &Admin, old: ClusterId, new: ClusterId) -> Result<(), Error> {
    let session = admin.sessions.connected()?;
    let (mut record, version) = read::backup_ids(&*session.store)
        .await
        .map_err(unavailable)?;
    if *record.ids.last().unwrap_or(&session.cluster) == old {
        record.ids.push(new);
        let (store, path, data) = (&session.store, Node::BackupIds.path(), record.encode());
        let written = match version {
            Some(version) => store.set(&path, data, version).await.map(drop),
            None => store
                .create(&path, data, CreateMode::Persistent)
                .await
                .map(drop),
        };
        written.map_err(unavailable)?;
        warn!(%old, %new, "the cluster's backups go to another folder, because a copy of the cluster has written to the old one");
    }
    let mut changes = admin.directory.changes();
    let taken = changes.wait_for(|_| own_cluster(admin).is_ok_and(|id| id != old));
    drop(timeout_at(soon(), taken).await);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recovered_shard_breaks_its_archive_and_proves_no_copy_of_the_cluster() {
        let judged = |source| verdict(&[0, 1], Answers::of(&[0, source], None), |_| Some(false));
        assert!(matches!(judged(1), Ok(false)));
        assert!(matches!(judged(0x8b49_b800), Err(Error::Broken(_))));
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("RecoveryLooksLikeFork"),
            a_recovered_shard_breaks_its_archive_and_proves_no_copy_of_the_cluster
        ));
    }
}
