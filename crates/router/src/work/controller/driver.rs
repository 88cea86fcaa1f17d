//! Stands for election. While elected, it feeds the [state machine](super::machine) and executes
//! its effects.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api::Reason;
use api::internal::ReplicaState;
use coordination::registry::{self, Election};
use model::{CollectTree as _, Command, NodeId, ShardId, TableId, TableState};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{debug, info, warn};
use watchdog::tasks::restarting;

use super::machine::{Controller, Effect, Event, Known, Patience};
use super::{features, index_marks, relist, repair, splits};
use crate::core::background::report;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::data_nodes::choice::Needs;
use crate::core::data_nodes::policy::AfterSplit;
use crate::core::data_nodes::run::{End, Request, Reread};
use crate::core::database::Database;
use crate::core::directory::TableEntry;
use crate::core::session::Session;
use crate::core::tables::split;
use crate::core::transaction::sweep;
use crate::work::backups::BackupAdmin;

/// Limit on concurrent polls, destroys and writes. Seals have a limit of their own.
const MAX_TASKS: usize = 64;
/// Pause before the router stands for election again.
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// Takes part in the election until the session ends. The future never completes: the caller drops
/// it.
pub(crate) async fn run(database: &Arc<Database>, admin: &BackupAdmin, session: &Arc<Session>) {
    let election = loop {
        match Election::join(Arc::clone(&session.store), session.router).await {
            Ok(election) => break election,
            Err(error) => debug!(
                %error,
                "can't take part in the election of the controller, retrying"
            ),
        }
        sleep(RETRY_AFTER).await;
    };
    let mut leadership = election.leadership();
    loop {
        let elected = leadership.wait_for(|leadership| leadership.is_leader());
        if elected.await.is_err() {
            // The session has expired. Other tasks notice that and end it.
            return std::future::pending().await;
        }
        info!(router = %session.router, "this router is the controller");
        let mut deposed = leadership.clone();
        let doubted = features::Doubted::default();
        tokio::select! {
            biased;
            _ = deposed.wait_for(|leadership| !leadership.is_leader()) => {
                info!(router = %session.router, "this router is no longer the controller");
            }
            () = restarting("creating and deleting tables", || lead(database, session)) => {}
            () = restarting("recovering transactions", || sweep::run(&database.transactions, session)) => {}
            () = restarting("finding lost tables", || relist::run(database, session, &doubted)) => {}
            () = restarting("the settings of tables", || features::collect_doubts(database, &doubted)) => {}
            () = restarting("the settings of tables", || features::run(database, admin, session, &doubted)) => {}
            () = restarting("completing indexes", || index_marks::run(database, session)) => {}
            () = restarting("repairs", || repair::run(database, session)) => {}
            () = restarting("splits", || splits::run(admin)) => {}
            () = restarting("reports on backups", || report::publish(admin, &*session.store)) => {}
        }
    }
}

/// Runs the controller. Dropping the future cancels everything in progress.
async fn lead(database: &Arc<Database>, session: &Arc<Session>) {
    let timing = &database.options.timing;
    let mut machine = Controller::new(Patience {
        creating_poll: timing.creating_poll,
        destroy_timeout: timing.destroy_timeout,
    });
    let hands = Arc::new(Hands {
        database: Arc::clone(database),
        session: Arc::clone(session),
        room: Semaphore::new(MAX_TASKS),
    });
    let begin = Instant::now();
    let mut changes = database.directory.changes();
    changes.mark_changed();
    let mut tasks: JoinSet<Option<Event>> = JoinSet::new();
    loop {
        let wake_at = machine.wake_at();
        let wake = sleep_until(begin + wake_at.unwrap_or_default());
        let event = tokio::select! {
            biased;
            news = changes.changed() => match news {
                Ok(()) => known(database),
                Err(_) => return,
            },
            Some(done) = tasks.join_next() => match done {
                Ok(event) => event,
                // The state machine would wait for the lost event for ever.
                Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                Err(error) => {
                    warn!(%error, "a task of the controller has failed");
                    None
                }
            },
            () = wake, if wake_at.is_some() => Some(Event::Time),
        };
        let Some(event) = event else { continue };
        for effect in machine.step(begin.elapsed(), event) {
            debug!(?effect, "controller");
            #[expect(clippy::disallowed_methods, reason = "a panic restarts this loop")]
            tasks.spawn(Arc::clone(&hands).carry_out(effect));
        }
    }
}

/// The event with the tables that are not `available`. `None` before the directory's first full
/// read.
fn known(database: &Database) -> Option<Event> {
    let snapshot = database.directory.snapshot();
    let on_their_way = snapshot.tables().filter(|entry| {
        entry.value.state != TableState::Available && !entry.value.stores_last_writes()
    });
    snapshot.complete.then(|| Event::Known {
        tables: on_their_way.cloned().collect(),
        nodes: Known {
            live: snapshot.live.clone(),
            members: snapshot.members.keys().copied().collect_tree(),
        },
    })
}

fn tell_of_waiting(table: TableId, shards: usize, nodes: &BTreeSet<NodeId>) {
    let nodes: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    warn!(%table, shards, nodes = nodes.join(", "),
        "a deletion waits for data nodes that could still serve the table's shards: start them, \
         or use forget-node for those that will never return");
}

/// Executes effects.
struct Hands {
    database: Arc<Database>,
    session: Arc<Session>,
    room: Semaphore,
}

impl Hands {
    /// Executes one effect and returns the resulting event. `None`: the result will appear in the
    /// directory.
    async fn carry_out(self: Arc<Self>, effect: Effect) -> Option<Event> {
        if let Effect::Seal { shard } = effect {
            let sealed = self.seal(shard).await;
            return Some(Event::SealEnded { shard, sealed });
        }
        // Can't fail: the semaphore is never closed.
        let _room = self.room.acquire().await;
        match effect {
            Effect::Seal { .. } => None,
            Effect::Poll { table, node } => Some(self.poll(table, node).await),
            Effect::Destroy { table, node } => Some(self.destroy(table, node).await),
            Effect::MakeAvailable { table, version } => {
                // The first write must already reach the table's indexes and its stream.
                let entry = self
                    .entry(table, version)
                    .filter(|it| it.value.is_configured());
                let set = match &entry {
                    Some(entry) => self.make_available(entry).await,
                    None => false,
                };
                (!set).then_some(Event::WriteFailed { table })
            }
            Effect::Remove {
                table,
                version,
                tombstones,
                forgotten,
            } => {
                let removed = match &self.entry(table, version) {
                    Some(entry) => self.remove(entry, &tombstones, &forgotten).await,
                    None => false,
                };
                (!removed).then_some(Event::WriteFailed { table })
            }
            Effect::Waits {
                table,
                shards,
                nodes,
            } => {
                tell_of_waiting(table, shards, &nodes);
                None
            }
        }
    }

    /// The table's entry if it still has this version.
    fn entry(&self, table: TableId, version: i32) -> Option<Arc<TableEntry>> {
        let snapshot = self.database.directory.snapshot();
        let entry = snapshot.by_id(table).cloned();
        entry.filter(|entry| entry.version == version)
    }

    async fn make_available(&self, entry: &TableEntry) -> bool {
        let name = &entry.value.name;
        match registry::set_table_state(&*self.session.store, entry, TableState::Available).await {
            Ok(_) => {
                info!(table = %name, id = %entry.value.id, "the table is available");
                true
            }
            Err(error) => {
                debug!(table = %name, %error, "the table's state was not set");
                false
            }
        }
    }

    async fn remove(
        &self,
        entry: &TableEntry,
        tombstones: &BTreeSet<NodeId>,
        forgotten: &BTreeSet<NodeId>,
    ) -> bool {
        let name = &entry.value.name;
        let store = &*self.session.store;
        match registry::remove_table(store, entry, tombstones, forgotten).await {
            Ok(()) => {
                info!(table = %name, id = %entry.value.id, tombstones = tombstones.len(), "the table is removed");
                true
            }
            Err(error) => {
                debug!(table = %name, %error, "the table was not removed");
                false
            }
        }
    }

    async fn poll(&self, table: TableId, node: NodeId) -> Event {
        let known = Arc::clone(&self.database.directory.snapshot());
        let data_nodes = &self.database.data_nodes;
        let question = Question::replicas(Some(table));
        match data_nodes
            .ask_one(Purpose::Report(&known), node, question)
            .await
        {
            Ok(answer) => {
                let leads = answer.replicas.iter().filter(|replica| {
                    replica.table == table.0 && replica.state() == ReplicaState::Leader
                });
                Event::Polled {
                    table,
                    node,
                    leads: leads.map(|replica| replica.shard).collect_tree(),
                }
            }
            Err(reason) => {
                debug!(%table, %node, %reason, "a data node does not report its replicas");
                Event::PollFailed { table, node }
            }
        }
    }

    /// Seals a shard. Returns false if the shard is not known to be sealed.
    async fn seal(&self, shard: ShardId) -> bool {
        let snapshot = self.database.directory.snapshot();
        let entry = snapshot.by_id(shard.table).cloned();
        drop(snapshot);
        let placed = entry
            .as_ref()
            .and_then(|entry| entry.value.shard(shard.number));
        let Some(placed) = placed else {
            return false;
        };
        let request = Request {
            shard,
            replicas: &placed.nodes,
            operation: Command::Seal.into(),
            deadline: Instant::now() + self.database.options.timing.seal_timeout,
            needs: Needs::AllWrites,
            split: AfterSplit::default(),
        };
        // If one of the nodes has destroyed its replica, the others may be no majority. Stop here,
        // the state machine tries again later.
        let destroyed = async || {
            let error = api::Error::new(Reason::ShardNotHosted, "destroyed already");
            Reread::Gone(error)
        };
        // Don't wait for an unreachable shard: the state machine tries again later.
        let sealed = self
            .database
            .data_nodes
            .run_within(Duration::ZERO, None, request, destroyed);
        match sealed.await {
            End::Answer(Ok(_)) => true,
            // The children serve. Once they are listed, the deletion begins again and seals them.
            End::Answer(Err(error)) if error.moved_at().is_some() => {
                if mutant!(DeletionMissesChildren) {
                    return true;
                }
                if let Err(error) =
                    split::list_children(self.database.own_admin(), shard.table).await
                {
                    debug!(%shard, %error, "can't list the shard's children now");
                }
                false
            }
            End::Answer(Err(error)) => {
                debug!(%shard, reason = %error, "the shard can't be sealed now");
                false
            }
            End::Restart => false,
        }
    }

    async fn destroy(&self, table: TableId, node: NodeId) -> Event {
        match self.database.data_nodes.destroy(node, table).await {
            Ok(()) => Event::Destroyed { table, node },
            Err(reason) => {
                debug!(%table, %node, reason, "a data node did not destroy its replicas");
                Event::DestroyFailed { table, node }
            }
        }
    }
}
