//! Checks that this router can use the cluster's backup store, before it gets work for it.
//!
//! The router looks for the [mark]. Until the cluster has one, it compares its URL with those of the
//! other routers. Its health, its metrics and its record in ZooKeeper show the result. It reads
//! ZooKeeper only after a change. Once there is a mark, it also [checks its writes](write_check).

use std::convert::Infallible;

use backup::Store;
use coordination::tree::Node;
use coordination::{Coordination, registry};
use locks::Mutex;
use model::{LoadFrom, Table};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info, warn};

use super::{BackupAdmin, Error, mark, repository, write_check};
use crate::core::admin::Admin;
use crate::core::directory::unavailable;

/// How often the store is checked between two rounds of an idle archive.
const CHECKS_IN_A_ROUND: u32 = 6;
/// A trouble goes into a znode, so it is cut after this many characters.
const MAX_TROUBLE: usize = 600;

/// Runs until it is dropped.
pub(crate) async fn run(admin: &BackupAdmin, zookeeper: &dyn Coordination) -> Infallible {
    loop {
        let Err(error) = follow(admin, zookeeper).await;
        debug!(%error, "can't follow the mark of the backup store");
        sleep(admin.options.timing.backups.check_every).await;
    }
}

async fn follow(admin: &BackupAdmin, zookeeper: &dyn Coordination) -> Result<Infallible, Error> {
    let record = zookeeper.watch(&Node::BackupStore.path()).await;
    let mut record = record.map_err(unavailable)?;
    loop {
        mark::refresh(admin, zookeeper).await?;
        let checks = async {
            if admin.backups.mark.path().is_some() {
                check_marked_store(admin).await;
            }
            tokio::select! {
                biased;
                failed = compare_urls(admin, zookeeper) => failed,
                never = look_for_restored_archives(admin) => Ok(never),
            }
        };
        tokio::select! {
            biased;
            change = record.changed() => drop(change.map_err(unavailable)?),
            failed = checks => return failed,
        }
    }
}

async fn check_marked_store(admin: &BackupAdmin) -> Infallible {
    let Some(store) = &admin.options.backup_store else {
        let trouble =
            "it has no backup store, but the cluster has one: start it with --backup-store";
        report(admin, Some(trouble.to_owned()));
        std::future::pending().await
    };
    let read_trouble = Mutex::new(None::<String>);
    let report_both = || {
        let of_reads = read_trouble.lock().clone();
        report(admin, of_reads.or_else(|| write_trouble(admin)));
    };
    let report_reads = |trouble| {
        *read_trouble.lock() = trouble;
        report_both();
    };
    tokio::select! {
        biased;
        never = look_for_mark(admin, &**store, report_reads) => never,
        never = write_check::run(admin, report_both) => never,
    }
}

fn write_trouble(admin: &Admin) -> Option<String> {
    let writes = admin.share.store_writes.lock();
    let reason = writes.fault()?;
    Some(format!("it can't write to its backup store: {reason}"))
}

async fn look_for_mark(
    admin: &BackupAdmin,
    store: &dyn Store,
    report: impl Fn(Option<String>),
) -> Infallible {
    let timing = &admin.options.timing.backups;
    let (mut found_at, mut has_failed) = (None, false);
    loop {
        let trouble = match timeout(timing.store_timeout, mark::check(admin, store)).await {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(format!("its backup store fails: {error}")),
            Err(_) => Some("its backup store does not answer".to_owned()),
        };
        if trouble.is_none() {
            found_at = Some(Instant::now());
        }
        // One failed request must not move the router's work, however long it has taken.
        let fails_again = std::mem::replace(&mut has_failed, trouble.is_some()) && has_failed;
        let is_checked =
            found_at.is_some_and(|it| !fails_again || it.elapsed() <= timing.round_every / 2);
        admin.share.set_store_checked(is_checked);
        report(trouble);
        sleep(timing.round_every / CHECKS_IN_A_ROUND).await;
    }
}

/// A new cluster that restores a lost one has no mark. The right store is then one that has the
/// archive of a running restore.
async fn look_for_restored_archives(admin: &BackupAdmin) -> Infallible {
    let Ok(repository) = repository(admin) else {
        std::future::pending().await
    };
    let source = |table: &Table| {
        let loading = table.features.backups.loading.as_ref()?;
        match loading.from {
            LoadFrom::Archive { archive, .. } if loading.failure.is_none() => Some(archive),
            _ => None,
        }
    };
    let mut changes = admin.directory.changes();
    loop {
        changes.borrow_and_update();
        let archive = admin
            .directory
            .snapshot()
            .tables()
            .find_map(|it| source(&it.value));
        if let Some(archive) = archive {
            let is_there = matches!(repository.folder(archive).described().await, Ok(Some(_)));
            admin.share.set_store_checked(is_there);
            sleep(admin.options.timing.backups.check_every).await;
        } else {
            admin.share.set_store_checked(false);
            // Can't fail: the directory owns the sender.
            let _ = changes.changed().await;
        }
    }
}

async fn compare_urls(admin: &Admin, zookeeper: &dyn Coordination) -> Result<Infallible, Error> {
    let own = match (&admin.options.backup_store_url, &admin.options.backup_store) {
        (Some(url), _) => url.as_str(),
        (None, None) => "not set",
        (None, Some(_)) => return std::future::pending().await,
    };
    let routers = zookeeper.watch(&Node::Routers.path()).await;
    let mut routers = routers.map_err(unavailable)?;
    loop {
        let listed = registry::read_routers(zookeeper)
            .await
            .map_err(unavailable)?;
        let trouble = listed.entries.into_values().find_map(|router| {
            let (address, url) = (router.value.address, router.value.backup_store?);
            (url.trim_end_matches('/') != own.trim_end_matches('/')).then(|| {
                format!(
                    "its backup store is {own}, but router {address} has {url}: give all routers the \
                     same --backup-store"
                )
            })
        });
        report(admin, trouble);
        routers.changed().await.map_err(unavailable)?;
    }
}

fn report(admin: &Admin, trouble: Option<String>) {
    let mut known = admin.reports.store_trouble.lock();
    match (&*known, &trouble) {
        (None, Some(reason)) => warn!(reason, "this router has trouble with the backup store"),
        (Some(_), None) => info!("this router's trouble with the backup store has ended"),
        _ => {}
    }
    *known = trouble.map(|text| text.chars().take(MAX_TROUBLE).collect());
}
