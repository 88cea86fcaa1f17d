//! [Compares](backup::comparison) what a recovery would keep of a table with the backup store.
//!
//! ZooKeeper's data may be as old as the survivor's. So the store's folders say which archives the
//! table has, and not its record. A store that fails gives a warning, and never an error.

use std::time::Duration;

use ::dynamodb::Region;
use api::v1::{CompareSurvivorsResponse, NewestBackup, Survivor as Described, SurvivorVerdict};
use backup::comparison::{Restorable, Size, Survivor, Verdict};
use backup::{Ending, Folder, Positions};
use model::{ArchiveId, ClusterId, Table, Timestamp};
use tokio::time::{Instant, timeout_at};

use super::{BackupAdmin, Error, fork, record, repository};
use crate::core::tables::survivors::{Losses, Lost, Remains};

/// A recovery runs once for each shard, and a store that hangs delays each run by this time.
const STORE_TIMEOUT: Duration = Duration::from_secs(20);
/// The search for a complete backup on demand gives up after so many.
const MOST_BACKUPS: usize = 16;

/// What the store has of a table, as far as it was read.
#[derive(Default)]
struct Stored {
    archives: Vec<Restorable>,
    /// Each of these may hide newer writes.
    unreadable: Vec<String>,
    warnings: Vec<String>,
}

/// Ends at `until` at the latest.
pub(crate) async fn compare(
    admin: &BackupAdmin,
    losses: &Losses,
    until: Instant,
) -> CompareSurvivorsResponse {
    if losses.lost.is_empty() {
        return CompareSurvivorsResponse::default();
    }
    let table = &losses.table;
    let mut stored = Stored::default();
    // The table of an index has no archives.
    if !table.is_hidden() {
        let until = until.min(Instant::now() + STORE_TIMEOUT);
        match timeout_at(until, Box::pin(stored.read(admin, table))).await {
            Ok(Ok(())) => {}
            Ok(Err(Error::NoStore)) if table.features.backups.is_empty() => {}
            Ok(Err(error)) => stored.unreadable.push(error.to_string()),
            Err(_) => stored
                .unreadable
                .push("the backup store does not answer in time".to_owned()),
        }
    }
    let size = size_of(losses);
    let survivors = losses.lost.iter().map(|it| stored.judge(admin, it, size));
    let newest = stored.archives.iter().max_by_key(|it| it.until_millis);
    let unreadable = stored.unreadable.iter();
    let warnings = unreadable.map(|it| format!("the backup store may have newer writes: {it}"));
    CompareSurvivorsResponse {
        survivors: survivors.collect(),
        newest: newest.map(|it| NewestBackup {
            cluster_id: it.id.cluster.to_string(),
            arn: ::dynamodb::backup::arn(&table.name, it.id, Region::default()),
            continuous: record::is_continuous(it.id.number),
            until_millis: it.until_millis,
        }),
        warnings: warnings.chain(stored.warnings.clone()).collect(),
    }
}

/// What the table would have after all recoveries. `None` if a shard's part is unknown.
fn size_of(losses: &Losses) -> Option<Size> {
    let mut size = losses.rest?;
    for lost in &losses.lost {
        let Remains::Replica { data, .. } = &lost.remains else {
            return None;
        };
        size = size.plus(data.items, data.bytes);
    }
    Some(size)
}

impl Stored {
    fn judge(&self, admin: &BackupAdmin, lost: &Lost, size: Option<Size>) -> Described {
        let mut described = Described {
            shard: lost.number,
            ..Described::default()
        };
        let verdict = match &lost.remains {
            Remains::Nothing => SurvivorVerdict::NoSurvivor,
            Remains::Unknown(reason) => {
                described.detail.clone_from(reason);
                SurvivorVerdict::Unknown
            }
            Remains::Replica { node, shard, data } => {
                let snapshot = admin.directory.snapshot();
                let member = snapshot.members.get(node);
                described.node = node.to_string();
                described.address = member.map_or_default(|it| it.address.clone());
                described.data_millis = data.clock_millis;
                let survivor = Survivor {
                    shard: *shard,
                    position: data.position,
                    features_version: data.features_version,
                };
                match survivor.compare(&self.archives, size) {
                    Verdict::Behind => SurvivorVerdict::Behind,
                    Verdict::MissedArchive => SurvivorVerdict::MissedBackup,
                    Verdict::SameSize => SurvivorVerdict::SameSize,
                    Verdict::Complete if !self.unreadable.is_empty() => SurvivorVerdict::Unknown,
                    Verdict::Complete => SurvivorVerdict::Complete,
                }
            }
        };
        described.set_verdict(verdict);
        described
    }

    /// A cluster with old data may take a new id, because it does not know the newest backups. So the
    /// last of its ids counts under which the table has an archive.
    async fn read(&mut self, admin: &BackupAdmin, table: &Table) -> Result<(), Error> {
        let repository = repository(admin)?;
        let ids = fork::ids(admin);
        for &cluster in ids.iter().rev() {
            if self.archives.is_empty() {
                self.read_folder(admin, table, cluster).await?;
            }
        }
        if self.archives.is_empty()
            && self.unreadable.is_empty()
            && table.features.backups.continuous().is_some()
        {
            self.unreadable
                .push("the table's history has no complete copy there".to_owned());
        }
        // ZooKeeper may be too old to know the cluster's last id.
        for cluster in repository.clusters().await? {
            if !ids.contains(&cluster) && repository.tables_of(cluster).await?.contains(&table.id) {
                self.warnings.push(format!(
                    "cluster {cluster} has backups of this table too. Unless that is a copy of this \
                     cluster, they may be newer: see `minidynamo backup list`"
                ));
            }
        }
        Ok(())
    }

    /// Reads all histories, and the newest complete backup on demand.
    async fn read_folder(
        &mut self,
        admin: &BackupAdmin,
        table: &Table,
        cluster: ClusterId,
    ) -> Result<(), Error> {
        let repository = repository(admin)?;
        let ids = repository
            .archives_from((cluster, table.id), 0, usize::MAX)
            .await?;
        let (histories, backups): (Vec<ArchiveId>, _) = ids
            .into_iter()
            .rev()
            .partition(|it| record::is_continuous(it.number));
        for id in histories {
            let read = self.read_history(admin, &repository.folder(id)).await;
            self.add(read)?;
        }
        for id in backups.into_iter().take(MOST_BACKUPS) {
            if self.add(read_backup(&repository.folder(id)).await)? {
                break;
            }
        }
        Ok(())
    }

    /// Returns whether there was an archive. A bad file does not hide the other archives.
    fn add(&mut self, read: Result<Option<Restorable>, backup::Error>) -> Result<bool, Error> {
        match read {
            Ok(Some(archive)) => {
                self.archives.push(archive);
                return Ok(true);
            }
            Ok(None) => {}
            Err(error) if error.is_about_file() => self.unreadable.push(error.to_string()),
            Err(error) => return Err(error.into()),
        }
        Ok(false)
    }

    async fn read_history(
        &mut self,
        admin: &BackupAdmin,
        folder: &Folder,
    ) -> Result<Option<Restorable>, backup::Error> {
        let timeline = super::timeline(admin, folder, None).await?;
        let copies = &timeline.copies;
        let hidden = timeline.unreadable.as_ref().or(copies.unreadable.first());
        self.unreadable.extend(hidden.map(ToString::to_string));
        match folder.unverified().end().await {
            Ok(Some(end)) if end.cause == Ending::Deleted => self.warnings.push(
                "its history says that the table was deleted, and the survivor has missed that"
                    .to_owned(),
            ),
            Err(error) if !error.is_about_file() => return Err(error),
            _ => {}
        }
        let (Some(window), Some(newest)) = (timeline.window(0), &timeline.newest) else {
            return Ok(None);
        };
        let size = match (folder.described().await?, copies.complete.first()) {
            (Some(info), Some((_, copy))) => size_if_steady(&info, copy.items),
            _ => None,
        };
        Ok(Some(Restorable {
            id: folder.id,
            until_millis: *window.end(),
            positions: newest.after.clone(),
            size,
        }))
    }
}

async fn read_backup(folder: &Folder) -> Result<Option<Restorable>, backup::Error> {
    let mut copies = folder.copies().await?;
    let Some((_, copy)) = copies.complete.first() else {
        return copies.unreadable.pop().map_or(Ok(None), Err);
    };
    let info = folder.required_info().await?;
    Ok(Some(Restorable {
        id: folder.id,
        until_millis: info.time.map_or(folder.id.number, Timestamp::millis),
        positions: Positions::new(),
        size: size_if_steady(&info, copy.items),
    }))
}

/// An `archive.json` has 0 if the shards did not tell their sizes, so the copy must confirm it.
fn size_if_steady(info: &backup::Info, copied_items: u64) -> Option<Size> {
    (info.items == copied_items).then_some(Size {
        items: info.items,
        bytes: info.bytes,
    })
}
