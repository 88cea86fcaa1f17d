//! Checks that this router can use the cluster's backup store, before it becomes the controller.
//!
//! The router looks for the [mark]. Until the cluster has one, it compares its URL with those of the
//! other routers. Its health, its metrics and its record in ZooKeeper show the result. It reads
//! ZooKeeper only after a change.

use std::convert::Infallible;

use coordination::tree::Node;
use coordination::{Coordination, registry};
use tokio::time::{sleep, timeout};
use tracing::{debug, info, warn};

use super::{Error, mark};
use crate::admin::Admin;
use crate::directory::unavailable;

/// How often the store is checked between two rounds of an idle archive.
const CHECKS_IN_A_ROUND: u32 = 6;
/// A trouble goes into a znode, so it is cut after this many characters.
const MAX_TROUBLE: usize = 600;

/// Runs until it is dropped.
pub(crate) async fn run(admin: &Admin, zookeeper: &dyn Coordination) -> Infallible {
    loop {
        let Err(error) = follow(admin, zookeeper).await;
        debug!(%error, "can't follow the mark of the backup store");
        sleep(admin.options.timing.backups.check_every).await;
    }
}

async fn follow(admin: &Admin, zookeeper: &dyn Coordination) -> Result<Infallible, Error> {
    let record = zookeeper.watch(&Node::BackupStore.path()).await;
    let mut record = record.map_err(unavailable)?;
    loop {
        admin.shared.mark.refresh(zookeeper).await?;
        let checks = async {
            match admin.shared.mark.path() {
                Some(_) => Ok(look_for_mark(admin).await),
                None => compare_urls(admin, zookeeper).await,
            }
        };
        tokio::select! {
            biased;
            change = record.changed() => drop(change.map_err(unavailable)?),
            failed = checks => return failed,
        }
    }
}

async fn look_for_mark(admin: &Admin) -> Infallible {
    let timing = &admin.options.timing.backups;
    let Some(store) = &admin.options.backup_store else {
        let trouble =
            "it has no backup store, but the cluster has one: start it with --backup-store";
        report(admin, Some(trouble.to_owned()));
        return std::future::pending().await;
    };
    loop {
        let trouble = match timeout(timing.store_timeout, mark::check(admin, &**store)).await {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(format!("its backup store fails: {error}")),
            Err(_) => Some("its backup store does not answer".to_owned()),
        };
        report(admin, trouble);
        sleep(timing.round_every / CHECKS_IN_A_ROUND).await;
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
    let mut known = admin.shared.store_trouble.lock();
    match (&*known, &trouble) {
        (None, Some(reason)) => warn!(reason, "this router has trouble with the backup store"),
        (Some(_), None) => info!("this router's trouble with the backup store has ended"),
        _ => {}
    }
    *known = trouble.map(|text| text.chars().take(MAX_TROUBLE).collect());
}
