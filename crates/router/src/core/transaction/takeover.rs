//! Recovers the transactions of another router after its session has ended.
//!
//! All remaining routers notice it, and each may recover the transactions: the first decision
//! counts. Each router waits for a random delay first, so that usually one does the work before the
//! others check.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use coordination::registry::{self, list_transactions, read_routers, read_transactions};
use coordination::tree::Node;
use coordination::{Coordination, Watch};
use futures::stream::{self, StreamExt as _};
use model::{CollectTree as _, RouterId};
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{debug, info};

use super::MAX_RECOVERIES;
use super::Transactions;
use super::recover::Case;
use crate::core::directory::read;
use crate::core::session::Session;

/// Pause before a failed read of the store is retried.
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// Watches the other routers until the session ends. The future never completes: the caller drops
/// it.
pub(crate) async fn run(transactions: &Arc<Transactions>, session: &Arc<Session>) {
    let store = &*session.store;
    let mut watch = watch(store).await;
    let mut known = BTreeSet::new();
    let mut gone: BTreeSet<RouterId> = BTreeSet::new();
    let mut look = true;
    let mut due = Instant::now();
    loop {
        if look {
            match routers(store).await {
                Ok(alive) => {
                    look = false;
                    let vanished: BTreeSet<_> = known.difference(&alive).copied().collect_tree();
                    if !vanished.is_empty() {
                        info!(
                            ?vanished,
                            "other routers have stopped: looking for their transactions"
                        );
                        let jitter = transactions.timing.transactions.takeover_jitter;
                        due = Instant::now() + jitter.mul_f64(rand::random_range(0.0..=1.0));
                        gone.extend(vanished);
                    }
                    known = alive;
                }
                Err(error) => {
                    debug!(%error, "the other routers can't be read");
                    sleep(RETRY_AFTER).await;
                    continue;
                }
            }
        }
        tokio::select! {
            biased;
            changed = watch.changed() => match changed {
                Ok(_) => look = true,
                // The session has ended. Other tasks notice that as well.
                Err(_) => return std::future::pending().await,
            },
            () = sleep_until(due), if !gone.is_empty() => {
                match take_over(transactions, session, &gone).await {
                    Ok(left) => gone = left,
                    Err(error) => debug!(%error, "the ledger can't be read"),
                }
                due = Instant::now() + transactions.timing.transactions.sweep_interval;
            }
        }
    }
}

async fn watch(store: &dyn Coordination) -> Watch {
    loop {
        match store.watch(&Node::Routers.path()).await {
            Ok(watch) => return watch,
            Err(error) => debug!(%error, "the other routers can't be watched, trying again"),
        }
        sleep(RETRY_AFTER).await;
    }
}

/// The ids of all live routers, including those with unreadable records.
pub(crate) async fn routers(
    store: &dyn Coordination,
) -> Result<BTreeSet<RouterId>, registry::Error> {
    let listing = read_routers(store).await?;
    let unreadable = listing.unreadable.iter();
    let unreadable = unreadable.filter_map(|error| match Node::parse(&error.path) {
        Ok(Node::Router(router)) => Some(router),
        Ok(_) | Err(_) => None,
    });
    let unreadable: BTreeSet<_> = unreadable.collect_tree();
    Ok(listing.entries.into_keys().chain(unreadable).collect_tree())
}

/// Recovers the transactions of these routers. Returns the routers with unfinished transactions.
async fn take_over(
    transactions: &Arc<Transactions>,
    session: &Arc<Session>,
    gone: &BTreeSet<RouterId>,
) -> Result<BTreeSet<RouterId>, registry::Error> {
    let store = &*session.store;
    read::sync(store).await?;
    let ids = list_transactions(store).await?;
    let entries = read_transactions(store, ids).await?;
    let theirs = entries
        .into_iter()
        .filter(|(_, entry)| gone.contains(&entry.value.router));
    let recoveries = theirs.map(|(id, entry)| async move {
        let case = Case::of_entry(id, &entry.value);
        (
            entry.value.router,
            transactions.recover(session, case).await,
        )
    });
    let ends = stream::iter(recoveries).buffer_unordered(MAX_RECOVERIES);
    let ends: Vec<_> = ends.collect().await;
    let left = ends.into_iter();
    let left = left.filter(|(_, end)| *end == txn::recovery::End::GivenUp);
    Ok(left.map(|(router, _)| router).collect_tree())
}
