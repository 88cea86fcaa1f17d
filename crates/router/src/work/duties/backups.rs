//! Runs one task for each archive and each restore of this router's tables, and collects their
//! garbage in the backup store. The module [`backups`](crate::work::backups) does the work.

use std::sync::Arc;

use backup::Retention;
use environment::Duties;
use model::{ArchiveId, LoadFrom, Table, TableState};
use tokio::time::sleep;
use tracing::warn;

use crate::core::admin::Admin;
use crate::core::background::reporter::Topic;
use crate::core::background::share;
use crate::work::backups::{self, Error, archiver, deletion, load};
use crate::work::jobs::import;

/// Work for a table.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Duty {
    Archive(u64),
    LastWrites(u64),
    Load,
}

/// Runs until it is dropped, which ends all tasks.
pub(super) async fn run(admin: &Admin) {
    let mut tasks = Duties::default();
    let mut changes = admin.directory.changes();
    let mut roster = admin.shared.share.roster.subscribe();
    loop {
        changes.borrow_and_update();
        roster.borrow_and_update();
        // With another folder in the backup store, all tasks begin again.
        let (folder, mut wanted) = (backups::own_cluster(admin).ok(), Vec::new());
        for entry in admin.directory.snapshot().tables() {
            let id = entry.value.id;
            let own = duties(&entry.value).filter(|_| share::owns(admin, &share::of_table(id)));
            let keys = own.map(|duty| (folder, id, duty));
            wanted.extend(keys.map(|key| (key, Arc::clone(entry))));
        }
        tasks.set(wanted, |&(_, _, duty), entry| {
            let admin = admin.clone();
            async move {
                work(&admin, &entry.value, duty).await;
                // The directory may still show the duty.
                sleep(admin.options.timing.backups.busy_round_every).await;
            }
        });
        tokio::select! {
            biased;
            Ok(()) = changes.changed() => {}
            Ok(()) = roster.changed() => {}
            () = tasks.ended() => {}
        }
    }
}

fn duties(table: &Table) -> impl Iterator<Item = Duty> {
    let backups = &table.features.backups;
    let archives = backups
        .archives
        .iter()
        .filter(|_| table.state == TableState::Available);
    let can_load =
        table.state == TableState::Creating && table.configured == table.features.version;
    let loading = backups
        .loading
        .iter()
        .filter(move |it| can_load && it.failure.is_none());
    let ending = backups.continuous().filter(|_| table.stores_last_writes());
    archives
        .map(|it| Duty::Archive(it.id))
        .chain(ending.map(|it| Duty::LastWrites(it.id)))
        .chain(loading.map(|_| Duty::Load))
}

async fn work(admin: &Admin, table: &Table, duty: Duty) {
    let backups = &table.features.backups;
    match duty {
        Duty::Archive(id) => {
            if let Some(archive) = backups.archive(id) {
                archiver::run(admin, table.id, archive).await;
            }
        }
        Duty::LastWrites(id) => deletion::store_last_writes(admin, table, id).await,
        Duty::Load => match backups.loading.as_ref().map(|it| &it.from) {
            Some(&LoadFrom::Archive {
                archive,
                copy,
                time,
            }) => load::restore(admin, table.id, archive, copy, time).await,
            Some(LoadFrom::Import(job)) => import::watch_table(admin, table.id, job).await,
            None => {}
        },
    }
}

/// Collects the garbage of this router's tables from time to time. Runs until it is dropped.
pub(super) async fn collect(admin: &Admin) {
    if admin.options.backup_store.is_none() {
        return std::future::pending().await;
    }
    let timing = &admin.options.timing.backups;
    // The first pause is short, because routers may restart more often than they collect.
    sleep(timing.round_every).await;
    let mut reporters = Vec::new();
    loop {
        let failures = collect_all(admin).await.unwrap_or_else(|error| {
            warn!(%error, "can't collect the garbage in the backup store now");
            Vec::new()
        });
        let report = |(id, error): (ArchiveId, backup::Error)| {
            warn!(archive = %id, %error, "can't collect the garbage of an archive");
            let reporter = admin.reports.on_backups(id.table, Topic::Collection);
            reporter.trouble(Some(format!("its old files stay: {error}")));
            reporter
        };
        // A passing failure of the store should not be reported for long.
        let may_pass = failures.iter().any(|(_, error)| !error.is_damage());
        reporters.clear();
        reporters.extend(failures.into_iter().map(report));
        sleep(timing.collect_every / if may_pass { 6 } else { 1 }).await;
    }
}

/// Returns the archives that have failed.
async fn collect_all(admin: &Admin) -> Result<Vec<(ArchiveId, backup::Error)>, Error> {
    let (repository, cluster) = (backups::repository(admin)?, backups::own_cluster(admin)?);
    let archives = repository
        .archives(|of, table| {
            (of == cluster || mutant!(GcOfAllClusters))
                && share::owns(admin, &share::of_table(table))
        })
        .await?;
    let mut failures = Vec::new();
    if archives.is_empty() || !admin.directory.snapshot().complete {
        return Ok(failures);
    }
    // All clocks of a cluster can be wrong together.
    let mut now_millis = repository
        .now_millis(cluster)
        .await?
        .min(admin.now_millis());
    if mutant!(GcByOwnClock) {
        now_millis = admin.now_millis();
    }
    let day_millis = admin.options.timing.backups.day.as_millis() as u64;
    for id in archives {
        let table = admin.directory.snapshot().by_id(id.table).cloned();
        let archive = table.and_then(|it| it.value.features.backups.archive(id.number));
        let days = archive.map(|it| it.recovery_days.unwrap_or(backup::MAX_RECOVERY_DAYS));
        let retention = Retention {
            now_millis,
            day_millis,
            days,
        };
        if let Err(error) = backup::collect(&repository.folder(id), retention).await {
            failures.push((id, error));
        }
    }
    Ok(failures)
}
