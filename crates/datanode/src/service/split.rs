//! `Split`: the steps of a split that a router asks for. Each answers soon, and can be repeated.
//!
//! # Flow control
//!
//! Clients go on writing while the replicas copy the shard. But the shard can't be cut while a
//! transaction over several shards is prepared on it, and a busy shard may always have one. So the
//! leader *drains* them: it refuses new prepares with `NO_LEADER`, and the router retries those.
//! Other writes pass.
//!
//! For example, suppose that three transactions are prepared, and the last one ends after 40 ms. The
//! leader looks about every 2 ms, so it proposes the split about 40 ms after the drain began. If a
//! transaction stays prepared, the leader accepts prepares again after 5 s at most.

use std::time::Duration;

use api::Reason;
use api::internal::split_request::Step;
use api::internal::{self, Retire, SplitRequest, SplitResponse};
use environment::Priority;
use model::{Cut, HashRange, ShardId, Upkeep};
use raft::Role;
use shard::{Halving, ReadHandle, StateMachine};
use tokio::time::{Instant, sleep, timeout};

use super::Service;
use crate::splits::Copying;

/// How long a request waits for the end of a search or of a copy.
const ANSWER_WITHIN: Duration = Duration::from_millis(500);
/// How long it waits for a slice of background work. The router waits twice as long.
const SLICE_WITHIN: Duration = Duration::from_secs(2);
/// A search for the hash reads at most this many bytes from one state.
const SEARCH_BYTES: u64 = 4 << 20;
/// A leader refuses new prepares at most this long, in milliseconds.
const LONGEST_DRAIN_MILLIS: u32 = 5_000;
/// How often it looks meanwhile whether transactions are prepared.
const DRAIN_POLL: Duration = Duration::from_millis(2);

const NOT_RUNNING: &str = "a replica of it does not run";

/// The cut if the step is complete, or why it is refused.
type Stepped = Result<Option<Cut>, String>;

impl Service {
    pub(super) async fn split_step(&self, request: SplitRequest) -> SplitResponse {
        match self.step(request).await {
            Ok(done) => SplitResponse {
                done: done.map(encode_cut),
                refusal: String::new(),
            },
            Err(refusal) => SplitResponse {
                done: None,
                refusal,
            },
        }
    }

    async fn step(&self, request: SplitRequest) -> Stepped {
        let shard = ShardId::new(request.table, request.shard);
        let splits = self.readers.splits();
        let found = self.readers.get(shard).zip(splits.hashes(shard));
        let (reader, hashes) = found.ok_or(NOT_RUNNING)?;
        if let Some(retired) = reader.retired() {
            return Ok(Some(retired.cut));
        }
        // The end of the copy would find the difference too, and stop the replica.
        if self.readers.board().damage.mismatch(shard).is_some() {
            return Err("a replica of it has wrong content: see status".to_owned());
        }
        model::split::children(shard.number).ok_or("it was split as often as a shard can be")?;
        let decode =
            |cut: internal::Cut| inside(hashes, cut.at).map(|at| Cut { at, from: cut.from });
        match request.step {
            Some(Step::Choose(choose)) => self.choose(reader, hashes, choose.at).await,
            Some(Step::Copy(cut)) => self.copy(&reader, decode(cut)?).await,
            Some(Step::Retire(retire @ Retire { cut: Some(cut), .. })) => {
                self.retire(&reader, decode(cut)?, retire).await
            }
            Some(Step::Abandon(cut)) => {
                splits.end_copy(shard, decode(cut)?);
                decode(cut).map(Some)
            }
            _ => Err("a data node does not know the step".to_owned()),
        }
    }

    async fn choose(&self, reader: ReadHandle, hashes: HashRange, at: Option<u64>) -> Stepped {
        let shard = reader.shard();
        let look = |it: &mut StateMachine| it.check_split(None).map(|from| (from, it.meta().bytes));
        let (from, bytes) = self.workers.call(shard, look).await.ok_or(NOT_RUNNING)??;
        if let Some(cut) = self.readers.splits().cut_of(shard) {
            return match at {
                Some(at) if at != cut.at => Err(format!("it is being split at {:016x}", cut.at)),
                _ => Ok(Some(cut)),
            };
        }
        let at = match at {
            None => self.halve(reader, hashes, bytes).await?,
            given => given,
        };
        at.map(|at| inside(hashes, at).map(|at| Cut { at, from }))
            .transpose()
    }

    /// Continues the search for the hash. `None` if it needs more time.
    async fn halve(
        &self,
        reader: ReadHandle,
        hashes: HashRange,
        bytes: u64,
    ) -> Result<Option<u64>, String> {
        let shard = reader.shard();
        let halvings = &self.readers.splits().halvings;
        let known = halvings.lock().get(&shard).cloned();
        let known = known.filter(|it| it.total_bytes.abs_diff(bytes) < it.total_bytes / 2);
        let mut search = known.unwrap_or_else(|| Halving::new(bytes));
        let begun = Instant::now();
        while !search.is_done {
            if begun.elapsed() >= ANSWER_WITHIN {
                return Ok(None);
            }
            let slice = self.scheduler.background(Priority::Normal);
            let Ok(slice) = timeout(SLICE_WITHIN, slice).await else {
                return Ok(None);
            };
            let reader = reader.clone();
            let bytes = slice.bytes(SEARCH_BYTES as usize) as u64;
            let advance = move || search.advance(&reader.items()?, bytes).map(|()| search);
            let advanced = self
                .offload
                .run(advance)
                .await
                .map_err(|it| it.to_string())?;
            search = advanced.map_err(|it| it.to_string())?;
            halvings.lock().insert(shard, search.clone());
        }
        let at = search.hash(hashes);
        if at.is_some() || search.total_bytes < SEARCH_BYTES {
            halvings.lock().remove(&shard);
        }
        Ok(Some(at.ok_or(
            "one partition key has most of its bytes, and is never divided",
        )?))
    }

    async fn copy(&self, reader: &ReadHandle, cut: Cut) -> Stepped {
        let shard = reader.shard();
        let splits = self.readers.splits();
        let node = self.node;
        let changes = reader.configured().map_or(0, |it| it.progress.bytes);
        let bytes = self.workers.call(shard, |it| it.meta().bytes).await;
        let needed = 2 * (bytes.ok_or(NOT_RUNNING)? + changes);
        let has_room = self
            .disk
            .borrow()
            .is_none_or(|disk| disk.room_bytes > needed);
        let mut other = None;
        splits.copy.send_modify(|copy| match copy {
            Some(it) if it.is(shard, cut) => it.asked = Instant::now(),
            Some(it) if it.shard != shard => other = Some(it.shard),
            _ => *copy = has_room.then(|| Copying::new(shard, cut)),
        });
        splits.news.notify_one();
        // A retired shard is about to make way.
        if other.is_some_and(|other| self.readers.retired(other).is_none()) {
            return Err(format!("data node {node} copies another shard"));
        }
        if !has_room && splits.cut_of(shard).is_none() {
            return Err(format!(
                "data node {node} has too little free disk space for a copy"
            ));
        }
        let mut copy = splits.copy.subscribe();
        let ended = copy.wait_for(|copy| copy.is_none_or(|it| it.shard == shard && it.is_complete));
        drop(timeout(ANSWER_WITHIN, ended).await);
        Ok(self.can_start(shard, cut).await.then_some(cut))
    }

    /// Whether this node could start the children at once.
    async fn can_start(&self, shard: ShardId, cut: Cut) -> bool {
        self.workers.call(shard, move |it| it.has_copy(cut)).await == Some(true)
            && self.readers.splits().bulk_work.try_lock().is_ok()
    }

    /// Prepares that are on their way may still come before the split, which then does nothing. So
    /// it is proposed until it succeeds.
    async fn retire(&self, reader: &ReadHandle, cut: Cut, retire: Retire) -> Stepped {
        let shard = reader.shard();
        let version = retire.version;
        let statuses = self.workers.summarize(Some(shard.table)).await;
        let leads = statuses
            .iter()
            .any(|it| it.shard == shard && it.role == Some(Role::Leader));
        if !leads {
            return Ok(None);
        }
        let check = move |it: &mut StateMachine| it.check_split(Some(version));
        self.workers.call(shard, check).await.ok_or(NOT_RUNNING)??;
        let now = || self.clock.now().monotonic_millis;
        let draining = &self.readers.splits().draining;
        let until = now() + u64::from(retire.wait_millis.min(LONGEST_DRAIN_MILLIS));
        *draining.write() = Some((shard, until));
        let mut refusal = None;
        while reader.retired().is_none()
            && refusal.is_none()
            && now() <= until
            && self.can_start(shard, cut).await
        {
            if reader.undecided_count() == 0 || mutant!(SplitWhilePrepared) {
                let answer = self
                    .links
                    .try_propose(shard, Upkeep::Split { version, cut })
                    .await;
                let error = answer.and_then(|it| it.result.err());
                refusal = error.filter(|it| it.reason == Reason::InvalidRequest);
            }
            sleep(DRAIN_POLL).await;
        }
        draining.write().take_if(|it| *it == (shard, until));
        refusal.map_or(Ok(reader.retired().map(|it| it.cut)), |it| Err(it.message))
    }
}

fn inside(hashes: HashRange, at: u64) -> Result<u64, String> {
    let outside = || format!("the hash {at:016x} does not divide its range {hashes}");
    hashes.cut(at).map(|_| at).ok_or_else(outside)
}

pub(super) fn encode_cut(Cut { at, from }: Cut) -> internal::Cut {
    internal::Cut { at, from }
}
