//! Removes the garbage and the expired backups of this router's tables, also of deleted ones.

use std::time::Duration;

use backup::{FEW_BACKUPS, Repository, Retention};
use model::{ArchiveId, ClusterId, TableId};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::record::{self, Kind};
use super::{BackupAdmin, Error, cataloguer, describe, on_demand, own_cluster, retention};
use crate::core::background::shards::soon;
use crate::core::background::share;
use crate::core::reporter::Topic;

/// A backup on demand rarely has garbage. So a collection looks at this many of each table, in turn.
const SAMPLED_BACKUPS: usize = 4;

type Failures = Vec<(TableId, Error)>;

/// One visit to all tables.
struct Pass<'a> {
    admin: &'a BackupAdmin,
    repository: Repository,
    /// The time by the retention clock.
    now_millis: u64,
    /// What has kept garbage. `None` if the pass only deletes expired backups.
    collection: Option<&'a mut Failures>,
}

/// Runs until it is dropped.
pub(crate) async fn run(admin: &BackupAdmin) {
    if admin.options.backup_store.is_none() {
        return std::future::pending().await;
    }
    let timing = &admin.options.timing.backups;
    // The first pause is short, because routers may restart more often than they collect.
    let mut collects_at = Instant::now() + timing.round_every;
    let (mut kept, mut reporters) = (Failures::new(), Vec::new());
    // Other keys may unlock the files that have stayed.
    let mut keys = admin.options.backup_keys.changes();
    loop {
        let every = share::policy(admin)
            .every_millis
            .map_or(Duration::MAX, Duration::from_millis);
        let pause = every.min(collects_at.saturating_duration_since(Instant::now()));
        tokio::select! {
            biased;
            () = admin.backups.clean_up_due.notified() => collects_at = Instant::now(),
            Ok(()) = keys.changed() => collects_at = Instant::now(),
            () = sleep(pause) => {}
        }
        let collects = Instant::now() >= collects_at;
        kept.retain(|_| !collects);
        let visited = visit_all(admin, collects.then_some(&mut kept)).await;
        let has_failed = visited.is_err();
        let others = visited.unwrap_or_else(|error| {
            warn!(%error, "can't collect the garbage in the backup store now");
            Vec::new()
        });
        let report = |(table, error): &(TableId, Error)| {
            let reporter = admin.reports.on_backups(*table, Topic::Collection);
            reporter.trouble(Some(format!("its old files stay: {error}")));
            reporter
        };
        reporters.clear();
        reporters.extend(kept.iter().chain(&others).map(report));
        if collects {
            // A passing failure of the store should not be reported for long.
            let lasts = |it: &(_, Error)| matches!(&it.1, Error::Archive(it) if it.is_damage());
            let may_pass = has_failed || !kept.iter().chain(&others).all(lasts);
            collects_at = Instant::now() + timing.collect_every / if may_pass { 6 } else { 1 };
        }
    }
}

async fn visit_all(
    admin: &BackupAdmin,
    collection: Option<&mut Failures>,
) -> Result<Failures, Error> {
    let clock = retention::clock(admin)?;
    let (repository, cluster) = (clock.repository.clone(), clock.cluster);
    let (mut tables, mut failures) = (repository.tables().await?, Vec::new());
    tables.retain(|&(of, table)| {
        (of == cluster || mutant!(GcOfAllClusters)) && share::owns(admin, &share::of_table(table))
    });
    if tables.is_empty() || !admin.directory.snapshot().complete {
        return Ok(failures);
    }
    admin.directory.await_census(soon()).await?;
    let mut now_millis = clock.tick(admin.now_millis()).await?.millis;
    if mutant!(GcByOwnClock) {
        now_millis = admin.now_millis();
    }
    let mut pass = Pass {
        admin,
        repository,
        now_millis,
        collection,
    };
    for table in tables {
        if let Err(error) = pass.visit(table).await {
            warn!(table = %table.1, %error, "can't clean up the backups of a table");
            failures.push((table.1, error));
        }
    }
    Ok(failures)
}

/// Whether a table that the directory lacks may not have been deleted. The catalogue also knows the
/// lost tables whose names an operator has freed, so this fails if it is damaged or locked.
async fn may_be_lost(admin: &BackupAdmin, table: TableId) -> Result<bool, Error> {
    if admin.directory.may_return(table) {
        return Ok(true);
    }
    let catalogue =
        cataloguer::stored(admin, &super::repository(admin)?, own_cluster(admin)?).await?;
    Ok(catalogue.is_some_and(|it| it.contents.tables.contains_key(&table)))
}

/// How long one of the cluster's archives keeps its files. `None` if they all must stay.
pub(super) async fn retention_of(
    admin: &BackupAdmin,
    id: ArchiveId,
    now_millis: u64,
) -> Option<Retention> {
    let table = admin.directory.snapshot().by_id(id.table).cloned();
    // The history of a table that ZooKeeper has lost would count as ended.
    if table.is_none()
        && may_be_lost(admin, id.table).await.unwrap_or(true)
        && !mutant!(GcOfLostTable)
    {
        return None;
    }
    let archive = table.and_then(|it| it.value.features.backups.archive(id.number));
    Some(Retention {
        days: archive.map(|it| it.recovery_days.unwrap_or(backup::MAX_RECOVERY_DAYS)),
        ..retention_after_end(admin, now_millis)
    })
}

/// The same for an archive that no table writes.
pub(super) fn retention_after_end(admin: &BackupAdmin, now_millis: u64) -> Retention {
    Retention {
        now_millis,
        day_millis: admin.options.timing.backups.day.as_millis() as u64,
        days: None,
    }
}

impl Pass<'_> {
    async fn visit(&mut self, table: (ClusterId, TableId)) -> Result<(), Error> {
        let archives = self.repository.archives_from(table, 0, usize::MAX).await?;
        let (histories, backups): (Vec<ArchiveId>, Vec<_>) = archives
            .iter()
            .partition(|it| record::is_continuous(it.number));
        let interval = self.admin.options.timing.backups.collect_every.as_millis() as u64;
        let first = (self.now_millis / interval.max(1)) as usize * SAMPLED_BACKUPS;
        let (earlier, later) = backups.split_at(first % backups.len().max(1));
        let sample = later.iter().chain(earlier).take(SAMPLED_BACKUPS);
        for id in histories.iter().chain(sample) {
            self.collect(*id).await;
        }
        let scheduled = backups
            .iter()
            .filter(|it| Kind::of(it.number) == Kind::Scheduled)
            .count();
        // A folder without archives has only its index left.
        if scheduled > 1 || backups.len() > FEW_BACKUPS || archives.is_empty() {
            self.expire(table, &backups).await?;
        }
        Ok(())
    }

    async fn collect(&mut self, id: ArchiveId) {
        let Some(failures) = &mut self.collection else {
            return;
        };
        let Some(retention) = retention_of(self.admin, id, self.now_millis).await else {
            return;
        };
        if let Err(error) = backup::collect(&self.repository.folder(id), retention).await {
            warn!(archive = %id, %error, "can't collect the garbage of an archive");
            failures.push((id.table, error.into()));
        }
    }

    async fn expire(
        &self,
        table: (ClusterId, TableId),
        backups: &[ArchiveId],
    ) -> Result<(), Error> {
        let admin = self.admin;
        let repository = self
            .repository
            .clone()
            .in_background(&admin.options.environment.scheduler);
        let summaries = repository.summaries(table, backups).await?;
        let Some(keep) = share::keep_millis(admin) else {
            return Ok(());
        };
        let expired = backup::expired(&repository, backups, &summaries, self.now_millis, keep);
        for folder in expired.await? {
            // Meanwhile the cluster may have left this folder to a copy of itself, or raised `keep`.
            if own_cluster(admin)? == table.0
                && share::keep_millis(admin) == Some(keep)
                && !describe::is_written(admin, folder.id)?
                && on_demand::reason_to_keep(admin, folder.id).is_none()
            {
                folder.withdraw().await?;
                folder.purge().await?;
                info!(archive = %folder.id, "deleted a scheduled backup that has expired");
            }
        }
        Ok(())
    }
}
