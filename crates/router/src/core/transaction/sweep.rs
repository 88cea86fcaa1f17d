//! The controller's search for leftovers: ledger entries of dead or stuck routers, and intents
//! without a ledger entry.
//!
//! The age of an entry is measured with this router's own clock, from the moment when it first saw
//! the entry. So differences between clocks don't matter.

use std::collections::BTreeMap;
use std::sync::Arc;

use coordination::registry::{self, list_transactions, read_transactions};
use coordination::tree::Node;
use futures::stream::{self, StreamExt as _};
use model::{CollectTree as _, TransactionId};
use tokio::time::{Instant, sleep};
use tracing::{debug, info};

use super::MAX_RECOVERIES;
use super::Transactions;
use super::recover::Case;
use super::takeover::routers;
use crate::core::directory::read;
use crate::core::session::Session;

/// Runs until it is dropped. Dropping it cancels everything in progress.
pub(crate) async fn run(transactions: &Arc<Transactions>, session: &Arc<Session>) {
    tokio::join!(
        entries(transactions, session),
        intents(transactions, session),
        Box::pin(super::release::run(transactions)),
    );
}

async fn entries(transactions: &Arc<Transactions>, session: &Arc<Session>) {
    let mut seen = BTreeMap::new();
    loop {
        match sweep_entries(transactions, session, &mut seen).await {
            Ok(()) if seen.is_empty() => {
                let look = list_transactions(&*session.store);
                news(session, &Node::Transactions, look).await;
            }
            Ok(()) => {}
            Err(error) => debug!(%error, "can't clean up the ledger"),
        }
        sleep(transactions.timing.transactions.sweep_interval).await;
    }
}

/// If `parent` has no children, waits for a new one. Returns at once if it has children or can't be
/// watched. So a cluster without transactions causes no reads, and one with transactions causes no
/// notification for each of them.
async fn news<Found: IntoIterator>(
    session: &Session,
    parent: &Node,
    look: impl Future<Output = Result<Found, registry::Error>>,
) {
    let Ok(mut watch) = session.store.watch(&parent.path()).await else {
        return;
    };
    // Otherwise a child was created before the watch was set.
    if look
        .await
        .is_ok_and(|found| found.into_iter().next().is_none())
    {
        // An error means that the session has ended. Other tasks notice that as well.
        let _ = watch.changed().await;
    }
}

/// Recovers old entries whose router is dead or stuck.
async fn sweep_entries(
    transactions: &Arc<Transactions>,
    session: &Arc<Session>,
    seen: &mut BTreeMap<TransactionId, Instant>,
) -> Result<(), registry::Error> {
    let timing = &transactions.timing.transactions;
    let store = &*session.store;
    let ids = list_transactions(store).await?;
    let now = Instant::now();
    seen.retain(|id, _| ids.contains(id));
    for id in ids {
        seen.entry(id).or_insert(now);
    }
    let age = |id: &TransactionId| {
        let since = seen.get(id).copied().unwrap_or(now);
        now.duration_since(since)
    };
    let old = seen.keys().copied();
    let old = old
        .filter(|id| age(id) >= timing.entry_after)
        .collect_tree();
    let entries = read_transactions(store, old).await?;
    if entries.is_empty() {
        return Ok(());
    }
    // The barrier ensures that the list of routers contains every live owner of these entries.
    read::sync(store).await?;
    let routers = routers(store).await?;
    let left_behind = entries.into_iter().filter(|(id, entry)| {
        let patience = if entry.value.state.decision().is_none() {
            timing.pending_after
        } else {
            timing.decided_after
        };
        !routers.contains(&entry.value.router) || age(id) >= patience
    });
    let cases = left_behind.map(|(id, entry)| Case::of_entry(id, &entry.value));
    recover_all(transactions, session, cases).await;
    Ok(())
}

async fn intents(transactions: &Arc<Transactions>, session: &Arc<Session>) {
    let timing = &transactions.timing.transactions;
    loop {
        let known = Arc::clone(&transactions.directory.snapshot());
        let undecided = transactions
            .data_nodes
            .undecided(&known, &known.live, timing.undecided_after)
            .await;
        if !undecided.is_empty() {
            info!(
                transactions = undecided.len(),
                "shards hold undecided transactions"
            );
        }
        let cases = undecided.into_values().map(Case::from);
        recover_all(transactions, session, cases).await;
        sleep(timing.sweep_interval).await;
    }
}

async fn recover_all(
    transactions: &Arc<Transactions>,
    session: &Arc<Session>,
    cases: impl Iterator<Item = Case>,
) {
    let recoveries = cases.map(|case| transactions.recover(session, case));
    let recoveries = stream::iter(recoveries).buffer_unordered(MAX_RECOVERIES);
    recoveries.for_each(|_| std::future::ready(())).await;
}
