//! Runs the vector searches of a node.
//!
//! Each search is a task that passes short steps to threads. All searches share a few threads, in
//! the order of their steps. So a build or a search without codes delays other searches only by a
//! step, and other reads not at all. A search that waits has no thread.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use api::{Error, Reason};
use environment::Offload;
use locks::Mutex;
use model::{NodeId, Response, Search, ShardId};
use shard::{CodeMemory, ReadError, Searcher, Searching, StateMachine, Ticket};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};
use watchdog::tasks::spawn_owned_on;

use crate::admission::overloaded;
use crate::board::Board;
use crate::operation::{Reply, ShardResult};
use crate::read_error::unreadable;
use crate::worker::cancelled;

/// Some threads wait for the disk.
const THREADS_PER_CORE: usize = 2;
const MOST_THREADS: usize = 128;
/// A search waits this long for codes. Its router then asks again, or asks a replica that has them.
const PREPARE_TIMEOUT: Duration = Duration::from_millis(500);
/// A lack of memory is reported for this long after a search.
const SHORTAGE_MILLIS: u64 = 60_000;
/// During a lack of memory, codes are freed if no search has used them for this long.
const UNUSED_MILLIS: u64 = 600_000;

/// See the [module](self).
pub(crate) struct Searches {
    runtime: Handle,
    offload: Offload,
    threads: Semaphore,
    pub(crate) memory: Arc<CodeMemory>,
    replicas: Mutex<BTreeMap<ShardId, Searched>>,
}

/// A replica that has had a search.
#[derive(Clone)]
struct Searched {
    searcher: Arc<Searcher>,
    /// Held by the search that prepares the codes.
    preparing: Arc<tokio::sync::Mutex<()>>,
    /// The time of the last search, on the node's monotonic clock.
    used_millis: u64,
}

impl Searches {
    /// How often to call [`Self::sweep`].
    pub(crate) const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

    /// Must be called within a runtime.
    pub(crate) fn new(offload: Offload, code_bytes: u64) -> Arc<Self> {
        // Inline steps never overlap, so a simulation does not depend on this number.
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Arc::new(Self {
            runtime: Handle::current(),
            offload,
            threads: Semaphore::new(MOST_THREADS.min(cores * THREADS_PER_CORE)),
            memory: CodeMemory::new(code_bytes),
            replicas: Mutex::default(),
        })
    }

    /// Starts a search that shows all writes that the replica has applied. Never waits.
    pub(crate) fn start(
        self: &Arc<Self>,
        machine: &StateMachine,
        search: Arc<Search>,
        (reply, leader): (Reply, Option<NodeId>),
        board: Arc<Board>,
        now_millis: u64,
    ) {
        let create = || Searched {
            searcher: Arc::new(machine.searcher(self.memory.clone())),
            preparing: Arc::default(),
            used_millis: now_millis,
        };
        let mut replicas = self.replicas.lock();
        let replica = replicas.entry(machine.shard()).or_insert_with(create);
        replica.used_millis = now_millis;
        let ended = (replica.searcher.has_ended()).then(|| std::mem::replace(replica, create()));
        let (this, replica, ticket) = (self.clone(), replica.clone(), machine.search_ticket());
        drop(replicas);
        let shard = machine.shard();
        spawn_owned_on(&self.runtime, async move {
            if let Some(ended) = ended {
                let _ = this
                    .offload
                    .run(move || pulse::unwatched(|| ended.searcher.release()))
                    .await;
            }
            let answer = this.serve(replica, search, ticket, (reply, leader));
            if let Some(bytes) = answer.await {
                board.work.count_unkeyed(shard, bytes as usize);
            }
        });
    }

    /// Returns how many bytes a successful search has read.
    async fn serve(
        &self,
        replica: Searched,
        search: Arc<Search>,
        ticket: Ticket,
        (reply, leader): (Reply, Option<NodeId>),
    ) -> Option<u64> {
        if !replica.searcher.is_prepared(ticket) {
            let until = Instant::now() + PREPARE_TIMEOUT;
            let Ok(_preparing) = timeout_at(until, replica.preparing.lock()).await else {
                reply.fail(leader, not_prepared());
                return None;
            };
            let mut prepare = pin!(self.prepare(&replica.searcher, &search, ticket));
            match timeout_at(until, &mut prepare).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => {
                    reply.fail(leader, error);
                    return None;
                }
                Err(_) => {
                    reply.fail(leader, not_prepared());
                    if let Err(error) = prepare.await {
                        tracing::warn!(%error, "can't load a vector index");
                    }
                    return None;
                }
            }
        }
        let answer = self.search(replica.searcher, search, &reply).await;
        let read_bytes = match &answer {
            Ok(Response::Nearest { read_bytes, .. }) => Some(*read_bytes),
            _ => None,
        };
        reply.answer(leader, answer);
        read_bytes
    }

    async fn prepare(
        &self,
        searcher: &Arc<Searcher>,
        search: &Arc<Search>,
        ticket: Ticket,
    ) -> Result<(), Error> {
        while !searcher.is_prepared(ticket) {
            let (searcher, search) = (searcher.clone(), search.clone());
            if self.step(move || searcher.prepare(&search, ticket)).await? {
                break;
            }
            // In a simulation, this lets writes happen between the steps.
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    async fn search(
        &self,
        searcher: Arc<Searcher>,
        search: Arc<Search>,
        reply: &Reply,
    ) -> ShardResult {
        let mut searching = Searching::new(searcher, search).map_err(|error| unreadable(&error))?;
        while !reply.is_cancelled() {
            match self
                .step(move || Ok((searching.step()?, searching)))
                .await?
            {
                _ if reply.is_crowded() => {
                    return Err(overloaded("too many answers wait to be sent"));
                }
                (Some(response), _) => return Ok(response),
                (None, rest) => searching = rest,
            }
        }
        Err(cancelled())
    }

    async fn step<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, Error> {
        let _thread = self.threads.acquire().await;
        // One step may pass all codes, or wait for a step that does.
        match self.offload.run(|| pulse::unwatched(work)).await {
            Ok(result) => result.map_err(|error| unreadable(&error)),
            Err(error) => Err(Error::new(Reason::NoLeader, format!("{error}; retry"))),
        }
    }

    /// Frees the codes that are not needed, which may take long. Returns a problem for operators,
    /// or an empty text.
    pub(crate) fn sweep(&self, now_millis: u64) -> String {
        let age = |it: &Searched| now_millis.saturating_sub(it.used_millis);
        let mut replicas = self.replicas.lock();
        let all: Vec<_> = replicas.values().cloned().collect();
        replicas.retain(|_, it| !it.searcher.has_ended());
        let is_short = |it: &&Searched| it.searcher.lacks_room() && age(it) < SHORTAGE_MILLIS;
        let short = replicas.values().filter(is_short).count();
        drop(replicas);
        for replica in all {
            if short > 0 && age(&replica) >= UNUSED_MILLIS {
                replica.searcher.release();
            }
        }
        let noun = match short {
            0 => return String::new(),
            1 => "replica",
            _ => "replicas",
        };
        format!(
            "vector searches are slow on {short} {noun} for lack of memory: raise --cache-memory"
        )
    }
}

fn not_prepared() -> Error {
    Error::new(
        Reason::NoLeader,
        "the replica is loading the vector index into memory; retry",
    )
}

#[cfg(test)]
mod tests;
