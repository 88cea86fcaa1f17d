//! Learns from the data nodes which shards have new changes, so that no reader polls an idle shard.
//!
//! While any table is watched, the router has one stream from each data node, for all such tables.
//! Every replica reports how far it has applied, and a watch tells its holder of each advance once.
//!
//! A hint is a state, not an event, and each stream begins with the state of all replicas. So a
//! broken stream only delays hints. HTTP/2's pings end the stream of a node that is silent.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::{Arc, Weak};
use std::time::Duration;

use api::internal::{ChangeHint, WatchChangesRequest};
use environment::Duties;
use locks::{Mutex, watch};
use model::{Backoff, NodeId, TableId};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;
use tracing::debug;
use watchdog::tasks::{restarting, spawn_loop};

use super::DataNodes;

/// The least time between two wake-ups of a holder, however many nodes report.
const WAKE_PAUSE: Duration = Duration::from_millis(20);
/// Another set of tables needs new streams. This is the least time between two sets.
const REOPEN_PAUSE: Duration = Duration::from_millis(100);
const TASK: &str = "waking triggers";

/// The watches of each table. Only a change of the keys notifies.
type Inboxes = watch::Sender<BTreeMap<TableId, Vec<Arc<Inbox>>>>;

/// The watches of a router.
#[derive(Debug, Default)]
pub(super) struct Watches {
    inboxes: Inboxes,
    /// The task that keeps the streams open. It ends with the last watch.
    task: Mutex<Weak<AbortOnDropHandle<Infallible>>>,
}

/// The hints for one watch.
#[derive(Debug, Default)]
struct Inbox {
    /// The newest state of each shard. Each of its parts only rises along the shard's log.
    newest: Mutex<BTreeMap<u32, (u64, u64, bool)>>,
    untold: Mutex<Untold>,
    wake: Notify,
}

/// The hints that the holder has yet to take.
#[derive(Debug, Default)]
struct Untold {
    shards: BTreeSet<u32>,
    since: Option<Instant>,
}

impl Inbox {
    fn add(&self, hint: &ChangeHint) {
        let state = (hint.last_change, hint.features_version, hint.has_ended);
        let mut newest = self.newest.lock();
        if newest.get(&hint.shard).is_some_and(|known| *known >= state) {
            return;
        }
        let mut untold = self.untold.lock();
        if newest.insert(hint.shard, state).is_none() {
            // The parent's replicas may have been destroyed while no stream was open.
            untold.shards.extend(model::split::ancestors(hint.shard));
        }
        untold.shards.insert(hint.shard);
        untold.since.get_or_insert_with(Instant::now);
        self.wake.notify_one();
    }
}

/// See [`DataNodes::watch_changes`].
#[derive(Debug)]
pub(crate) struct ChangeWatch {
    table: TableId,
    inbox: Arc<Inbox>,
    inboxes: Inboxes,
    quiet_until: Instant,
    _task: Arc<AbortOnDropHandle<Infallible>>,
}

impl ChangeWatch {
    /// Returns a function that tells for how long a hint has waited for [`Self::next`].
    pub(crate) fn waiting_time(&self) -> impl Fn() -> Duration + Send + Sync + use<> {
        let inbox = Arc::clone(&self.inbox);
        move || {
            let since = inbox.untold.lock().since;
            since.map_or(Duration::ZERO, |it| it.elapsed())
        }
    }

    /// Waits for shards that may have new changes or features, or may have ended. The table's record
    /// need not list them. It is safe to cancel.
    pub(crate) async fn next(&mut self) -> BTreeSet<u32> {
        if Instant::now() < self.quiet_until {
            sleep_until(self.quiet_until).await;
        }
        loop {
            let shards = std::mem::take(&mut *self.inbox.untold.lock()).shards;
            if !shards.is_empty() {
                self.quiet_until = Instant::now() + WAKE_PAUSE;
                return shards;
            }
            self.inbox.wake.notified().await;
        }
    }
}

impl Drop for ChangeWatch {
    fn drop(&mut self) {
        self.inboxes.send_if_modified(|all| {
            let of_table = all.entry(self.table).or_default();
            of_table.retain(|it| !Arc::ptr_eq(it, &self.inbox));
            of_table.is_empty() && all.remove(&self.table).is_some()
        });
    }
}

impl DataNodes {
    /// Watches the change logs of a table. The holder misses nothing if it reads each shard once
    /// after this call, and again whenever the watch names it. These reads must be consistent,
    /// because the hint comes from the fastest replica.
    pub(crate) fn watch_changes(self: &Arc<Self>, table: TableId) -> ChangeWatch {
        let (inbox, inboxes) = (Arc::<Inbox>::default(), self.watches.inboxes.clone());
        inboxes.send_if_modified(|all| {
            let of_table = all.entry(table).or_default();
            of_table.push(Arc::clone(&inbox));
            of_table.len() == 1
        });
        let mut running = self.watches.task.lock();
        let task = running.upgrade().unwrap_or_else(|| {
            let nodes = Arc::clone(self);
            let task = spawn_loop(TASK, move || Arc::clone(&nodes).watch_all_nodes());
            Arc::new(AbortOnDropHandle::new(task))
        });
        *running = Arc::downgrade(&task);
        ChangeWatch {
            table,
            inbox,
            inboxes,
            quiet_until: Instant::now(),
            _task: task,
        }
    }

    async fn watch_all_nodes(self: Arc<Self>) -> Infallible {
        let (mut inboxes, mut members) = (self.watches.inboxes.subscribe(), self.pool.members());
        let mut streams = Duties::new(TASK);
        loop {
            let tables: Vec<_> = inboxes.borrow_and_update().keys().map(|it| it.0).collect();
            let nodes = members.borrow_and_update().clone();
            let wanted = nodes.into_iter().map(|node| ((node, tables.clone()), ()));
            streams.set(wanted, |(node, tables), ()| {
                let nodes = Arc::clone(&self);
                let node = *node;
                let tables = tables.clone();
                restarting(TASK, move || {
                    Arc::clone(&nodes).watch_node(node, tables.clone())
                })
            });
            sleep(REOPEN_PAUSE).await;
            // `self` has both senders, so neither fails.
            tokio::select! {
                biased;
                _ = inboxes.changed() => {}
                _ = members.changed() => {}
            }
        }
    }

    async fn watch_node(self: Arc<Self>, node: NodeId, tables: Vec<u64>) -> Infallible {
        let (shortest, longest) = self.timing.connections.reconnect;
        let mut backoff = Backoff::new(shortest, longest);
        loop {
            let begun = Instant::now();
            if let Err(status) = self.receive_hints(node, tables.clone()).await {
                debug!(%node, reason = status.message(), "a data node does not report changes");
            }
            if begun.elapsed() > longest {
                backoff.reset();
            }
            sleep(backoff.take()).await;
        }
    }

    async fn receive_hints(&self, node: NodeId, tables: Vec<u64>) -> Result<(), Status> {
        let request = WatchChangesRequest {
            node: node.0,
            tables,
        };
        let open = |mut client: rpc::Client| async move {
            let answer = client.watch_changes(request).await;
            // The client may own the connection.
            answer.map(|answer| answer.map(|stream| (stream, client)))
        };
        let timeout = self.timing.describe_timeout;
        let (mut stream, _client) = self.pool.call(node, timeout, open).await?;
        while let Some(message) = stream.message().await? {
            self.watches.deliver(&message.hints);
        }
        Ok(())
    }
}

impl Watches {
    fn deliver(&self, hints: &[ChangeHint]) {
        let inboxes = self.inboxes.borrow();
        for hint in hints {
            for inbox in inboxes.get(&TableId(hint.table)).into_iter().flatten() {
                inbox.add(hint);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use environment::Environment;
    use rpc::ConnectionPool;
    use tokio::time::timeout;

    use super::*;
    use crate::core::timing::Timing;

    fn without_members() -> Arc<DataNodes> {
        let (environment, timing) = (Environment::default(), Timing::default());
        let pool = ConnectionPool::new(environment.network, timing.connections.clone());
        Arc::new(DataNodes::new(pool, environment.scheduler, &timing))
    }

    #[tokio::test(start_paused = true)]
    async fn each_watch_hears_once_of_each_advance_of_its_table() {
        let nodes = without_members();
        let mut watches = [1, 1].map(|table| nodes.watch_changes(TableId(table)));
        let child = model::split::children(3).unwrap()[0];
        for (what, (table, shard, last_change, features_version, has_ended), told) in [
            ("a change", (1, 0, 5, 1, false), vec![0]),
            ("another replica", (1, 0, 5, 1, false), vec![]),
            ("a slow replica", (1, 0, 4, 1, false), vec![]),
            ("another table", (2, 0, 9, 1, false), vec![]),
            ("a closed stream", (1, 0, 5, 2, false), vec![0]),
            ("a split", (1, 0, 5, 2, true), vec![0]),
            ("a missed split", (1, child, 0, 2, false), vec![3, child]),
            ("a child's change", (1, child, 1, 2, false), vec![child]),
        ] {
            nodes.watches.deliver(&[ChangeHint {
                table,
                shard,
                last_change,
                features_version,
                has_ended,
            }]);
            for watch in &mut watches {
                let shards = timeout(2 * WAKE_PAUSE, watch.next()).await;
                assert_eq!(Vec::from_iter(shards.unwrap_or_default()), told, "{what}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_hint_ages_until_the_holder_takes_it() {
        let nodes = without_members();
        let mut watch = nodes.watch_changes(TableId(1));
        let waiting_time = watch.waiting_time();
        for last_change in 1..=2 {
            let hint = ChangeHint {
                table: 1,
                last_change,
                ..ChangeHint::default()
            };
            nodes.watches.deliver(&[hint]);
            sleep(Duration::from_secs(10)).await;
        }
        assert_eq!(waiting_time().as_secs(), 20);
        watch.next().await;
        assert_eq!(waiting_time(), Duration::ZERO);
    }

    #[tokio::test]
    async fn the_streams_end_with_the_last_watch() {
        let nodes = without_members();
        let watches = [1, 1, 2].map(|table| nodes.watch_changes(TableId(table)));
        for (watch, tables) in watches.into_iter().zip([2, 1, 0]) {
            drop(watch);
            assert_eq!(nodes.watches.inboxes.borrow().len(), tables);
        }
        nodes.watches.inboxes.closed().await;
        assert!(nodes.watches.task.lock().upgrade().is_none());
    }
}
