//! The shard worker: a state machine without I/O that makes all decisions of a data node.
//!
//! Each Raft group belongs to one worker, chosen by a hash of its id. So the worker needs no locks
//! and no task per group. Its inbox receives batches from peers, operations, completions from the
//! log, the store and the applier, and ticks. A [turn](Worker::turn) drains the inbox, visits each
//! affected group once and returns what is to be done:
//!
//! | in one turn | becomes |
//! |---|---|
//! | all writes to one group | one Raft entry (or a few, if they are large) |
//! | all consistent reads of one group that have no voucher | one ReadIndex round |
//! | all log records of all groups | one batch for the node's log, with one sync |
//! | all messages to one node | one frame |
//!
//! The worker never blocks, reads a clock or generates a random number. The
//! [runtime](crate::runtime) provides the threads. A simulation runs the same code on one thread.
//!
//! # Life of a put
//!
//! `requests` accepts the put if this replica leads. Otherwise it forwards or refuses it. `flush`
//! combines it with others into a proposal. `effects` sends the entry to the log and to the
//! followers. Once the entry is durable on a majority, `effects` sends it to the applier, with the
//! caller's [`Reply`](crate::operation::Reply), which the applier answers.
//!
//! # Flow control
//!
//! | module | limits | by |
//! |---|---|---|
//! | `requests` | the operations that wait for one shard | load shedding |
//! | `flush` | the size of an entry, and the uncommitted entries | batching, load shedding |
//! | `disks` | the entries that wait for this node's disks | backpressure |
//! | `throttle` | the writes during a new replica's snapshot | backpressure |
//! | `lagging` | the old entries in flight to a follower | a sliding window |
//! | `log_budget` | the log that the node keeps for other members | a quota |
//! | `transfers`, `snapshots` | repeated snapshots | exponential backoff |

mod absences;
mod at_least;
mod checkpoints;
mod clock;
mod compaction;
mod damage;
mod disks;
mod effects;
mod flush;
mod freshness;
mod group;
mod input;
mod lagging;
mod leadership;
mod levels;
mod log_budget;
mod log_size;
mod members;
mod output;
mod preferred_leader;
mod probation;
mod quiesce;
mod relied;
mod requests;
mod snapshots;
mod state;
mod status;
mod succession;
#[cfg(test)]
mod tests;
mod throttle;
mod transfers;
mod witness;

use model::{NodeId, ShardId};

pub(crate) use self::group::no_leader;
use self::group::{Group, Installing, Running};
pub use self::input::{
    Applied, Callback, Held, Input, MemberChange, PurgePoint, PurgePoints, Room,
};
pub use self::log_budget::{Claim, KeptFor};
pub(crate) use self::log_budget::{LogBudget, MOST_DEFAULT_BYTES};
pub use self::log_size::LogSize;
pub use self::output::{ApplyJob, CheckResult, DataAge, LogWrite, Outputs, SendSnapshot};
pub(crate) use self::requests::{cancelled, not_hosted, stopped, withdrawn};
use self::state::Turn;
pub use self::state::Worker;
pub(crate) use self::status::has_seal_to_apply;
pub use self::status::{ReplicaStatus, ReplicaSummary};
use crate::wire::PeerMessage;
use environment::Now;

/// Bytes of entries that all groups together may keep in memory for slow followers, approximately.
const TAIL_BYTES: usize = 64 << 20;
/// The least that one group may keep of them.
const MIN_TAIL_BYTES: usize = 64 << 10;
/// The most that one group may keep of them.
const MAX_TAIL_BYTES: usize = 4 << 20;

impl Worker {
    /// Handles the inputs and returns what is to be done.
    pub fn turn(&mut self, inputs: impl IntoIterator<Item = Input>, now: Now) -> Outputs {
        let mut turn = Turn {
            now,
            ..Turn::default()
        };
        self.wall_clock.look(now);
        for input in inputs {
            self.take(input, &mut turn);
        }
        for shard in std::mem::take(&mut turn.touched) {
            self.visit(shard, &mut turn);
            self.serve_early_reads(shard, &mut turn);
            self.note_quiesced(shard);
            if let Some(Group::Running(group)) = self.groups.get_mut(&shard)
                && group.freshness.is_fresh_at_rest(group.is_quiesced)
            {
                turn.outputs.ages.push((shard, DataAge::Current));
            }
        }
        self.close_batch(&mut turn);
        self.disks.count_reads(&turn.outputs.apply);
        turn.outputs
    }

    #[allow(clippy::too_many_lines)] // One short arm for each input.
    fn take(&mut self, input: Input, turn: &mut Turn) {
        match input {
            Input::Tick => self.tick(turn),
            Input::Requests(requests) => {
                for request in requests {
                    self.request(request, turn);
                }
            }
            Input::Frame { from, messages } => {
                self.note_frame(from, turn);
                for (shard, message) in messages {
                    self.peer_message(from, shard, message, turn);
                }
            }
            Input::Heard { from, incarnation } => self.heard(from, incarnation, turn),
            Input::LogDurable { ticket } => self.log_durable(ticket, turn),
            Input::Applied(applied) => {
                for applied in applied {
                    self.applied(&applied, turn);
                }
            }
            Input::ApplyFailed { shard, detail } => self.stop(shard, detail, turn),
            Input::Unreadable { shard, detail } => self.become_witness(shard, detail, turn),
            Input::Fetched {
                shard,
                fetch,
                result,
            } => match result {
                Ok(fetched) => {
                    self.with_running(shard, turn, |group| group.replica.fetched(&fetch, fetched));
                }
                Err(detail) => self.stop(shard, detail, turn),
            },
            Input::StoreDurable { points } => {
                self.persisting = false;
                self.disks.store_moved();
                self.store_durable(points, turn);
            }
            Input::LogRefused { shard, kept_for } => self.compact(shard, Some(kept_for), turn),
            Input::Purge { points, answer } => answer(self.purge_up_to(&points, turn)),
            Input::SnapshotSpace(space) => self.snapshot_space = space,
            Input::SnapshotBegun { shard, to } => self.snapshot_begun(shard, to, turn),
            Input::SnapshotSent {
                shard,
                to,
                installed,
            } => {
                self.snapshot_sent(shard, to, installed, turn);
            }
            Input::ChangeMembers {
                shard,
                change,
                version,
                answer,
            } => self.change_members(shard, change, version, answer, turn),
            Input::SnapshotOffered {
                shard,
                from,
                to,
                term,
                index,
                answer,
            } => {
                let installing = Installing { from, term, index };
                self.snapshot_offered(shard, to, installing, answer, turn);
            }
            Input::SnapshotAbandoned { shard } => {
                self.with_running(shard, turn, |group| group.installing = None);
            }
            Input::SnapshotReceived {
                shard,
                generation,
                answer,
            } => {
                self.snapshot_received(shard, generation, answer, turn);
            }
            Input::SnapshotInstalled {
                shard,
                index,
                term,
                membership,
                items,
                bytes,
                is_retired,
                answer,
            } => {
                self.with_running(shard, turn, |group| {
                    (group.items, group.bytes, group.is_retired) = (items, bytes, is_retired);
                    group.is_withdrawn = false;
                });
                self.snapshot_installed(shard, index, term, membership, answer, turn);
            }
            Input::Add {
                shard,
                replica,
                preferred_leader,
                held,
            } => {
                let group = Running::new(self.node, *replica, preferred_leader, held);
                self.add(shard, group, turn);
            }
            Input::AddStopped { shard, detail } => {
                self.groups.insert(shard, Group::Stopped(detail.clone()));
                turn.withdraw_voucher(shard);
                turn.outputs.stopped.push((shard, detail));
            }
            Input::Quarantine { shard, quarantined } => {
                let set = |group: &mut Running| {
                    group.quarantined = quarantined;
                    group.freshness.restart();
                    group.replica.wake();
                };
                if self.with_running(shard, turn, set) {
                    let applied = raft::Index(0);
                    turn.outputs.ages.push((shard, DataAge::Behind { applied }));
                    let serving = !quarantined;
                    turn.outputs.apply.push(ApplyJob::Serve { shard, serving });
                }
            }
            Input::Remove { shard, answer } => {
                self.forget_backlog(shard);
                self.groups.remove(&shard);
                self.forget_ticks(shard);
                turn.withdraw_voucher(shard);
                // An age that arrives after the close would count for the shard's next replica.
                turn.outputs.ages.retain(|(aged, _)| *aged != shard);
                turn.outputs.apply.push(ApplyJob::Close { shard, answer });
            }
            Input::Describe { table, answer } => answer(self.describe(table, Group::status)),
            Input::Summarize { table, answer } => answer(self.describe(table, Group::summary)),
            Input::Room(_) if mutant!(FullDiskLeads) => {}
            Input::Room(room) => self.disks.room = room,
            Input::WrongClock(_) if mutant!(WrongClockLeads) => {}
            Input::WrongClock(wrong) => self.disks.wrong_clock = wrong,
            Input::Stuck(is_stuck) => self.disks.is_stuck = is_stuck,
            Input::OtherWorkerStalled(is_stalled) => {
                self.disks.other_worker_is_stalled = is_stalled;
            }
            Input::ReadsDone(count) => self.disks.reads_done(count),
            Input::Unsound(shards) => self.set_unsound(shards, turn),
            Input::Withdrawn {
                shard,
                is_withdrawn,
            } => self.set_withdrawn(shard, is_withdrawn, turn),
            Input::StopDamaged {
                shard,
                version,
                detail,
            } => self.stop_damaged(shard, version, detail, turn),
            Input::Levels(levels) => self.levels = levels::Levels(levels),
            Input::Distances(millis) => {
                self.allowances = preferred_leader::Allowances::new(&millis, &self.tuning);
            }
            Input::GiveWay(shard) => self.hand_over_one(shard, turn),
            Input::HandOver => self.hand_over(turn),
        }
    }

    fn tick(&mut self, turn: &mut Turn) {
        self.look_for_pause(turn);
        self.end_waits_of_early_reads(turn);
        let shards: Vec<_> = self.awake.iter().copied().collect();
        let tuning = self.tuning.clone();
        let leaving = self.leaving;
        let tail_bytes = self.tail_bytes();
        let allowances = self.allowances.clone();
        let ticks = self.relied.ticks();
        let mut transfers = preferred_leader::TRANSFERS_PER_TICK;
        let mut applies = false;
        let mut witnesses = Vec::new();
        let mut has_outrun = false;
        let mut fetching = Vec::new();
        for shard in shards {
            let now = turn.now;
            let mut news = None;
            self.with_running(shard, turn, |group| {
                applies |= group.handed > group.done();
                witnesses.extend(group.witness.is_some().then_some(shard));
                // Also in quarantine, so that callers that were waiting when it began get an answer
                // in time.
                group.expire(now.monotonic_millis);
                if group.quarantined {
                    return group.preferred_leader.interrupt();
                }
                group.keep_installing();
                group.retry_snapshots(ticks);
                let followers = group.replica.progress();
                group.follow_transfers(&followers);
                has_outrun |= group.transfers.has_outrun();
                if group.follow_lagging(&followers) {
                    fetching.push(shard);
                }
                group.replica.set_tail_bytes(tail_bytes);
                group.replica.tick();
                group.note_term(ticks);
                group.regular_checkpoint(now.monotonic_millis, tuning.checkpoint_interval_millis);
                if leaving {
                    group.hand_over_to(|_| true);
                } else if group.is_withdrawn {
                    group.hand_over_withdrawn(ticks, &tuning);
                } else {
                    group.return_leadership(
                        tuning.preferred_leader_ticks,
                        &allowances,
                        &mut transfers,
                    );
                }
                let done = group.done();
                news = group.freshness.look(
                    &group.replica,
                    done,
                    group.installing.is_some(),
                    group.is_quiesced,
                    &tuning,
                );
            });
            turn.outputs.ages.extend(news.map(|age| (shard, age)));
            self.quiesce_if_idle(shard);
        }
        self.share_fetches(&fetching);
        self.report_outrun(has_outrun, turn);
        self.tick_witnesses(witnesses, turn);
        self.look_at_disks(applies, turn);
        self.hand_over_unsound(turn);
        self.tick_for_quiesced(turn);
        self.maintain_store(turn);
    }

    /// Called once per tick: tells readers how long the known ages are valid. If the process was
    /// paused for longer than that, starts the detection again.
    fn look_for_pause(&mut self, turn: &mut Turn) {
        let now = turn.now.monotonic_millis;
        let hold = if mutant!(PausedReplicaAnswers) {
            u64::MAX / 2
        } else {
            self.tuning.behind_after_silence_millis
        };
        let until = std::mem::replace(&mut self.ages_hold_until, now + hold);
        turn.outputs.ages_hold_until = Some(self.ages_hold_until);
        if now < until || until == 0 {
            return;
        }
        let running = |group: &Group| matches!(group, Group::Running(_));
        let groups = self.groups.iter().filter(|(_, group)| running(group));
        let shards: Vec<_> = groups.map(|(&shard, _)| shard).collect();
        for shard in shards {
            self.with_running(shard, turn, |group| {
                group.freshness.resumed = Some(0);
                group.replica.wake();
            });
        }
    }

    fn peer_message(
        &mut self,
        from: NodeId,
        shard: ShardId,
        message: PeerMessage,
        turn: &mut Turn,
    ) {
        self.before_it_wakes(shard);
        // Drop messages for groups that are not here. A message must never create a replica.
        match message {
            PeerMessage::Raft(message) => {
                if mutant!(MessageMakesReplica)
                    && !self.groups.contains_key(&shard)
                    && message.to.0 != self.node.0
                {
                    let members = raft::Membership::new([message.from, message.to]);
                    let empty = raft::Replica::new(
                        self.tuning.raft(message.to, members, shard),
                        raft::Restored::default(),
                    );
                    if let Ok(empty) = empty {
                        let group = Running::new(self.node, empty, None, Held::default());
                        self.add(shard, group, turn);
                    }
                }
                self.with_running(shard, turn, |group| {
                    if !group.quarantined {
                        group.note_sender(message.from, from);
                        group.replica.step(message);
                    }
                });
            }
            PeerMessage::Content { index, hash } => {
                self.content_report(shard, from, index, hash, turn);
            }
        }
    }

    fn log_durable(&mut self, ticket: u64, turn: &mut Turn) {
        self.disks.log_moved();
        while self
            .unsynced
            .front()
            .is_some_and(|batch| batch.ticket <= ticket)
        {
            let Some(batch) = self.unsynced.pop_front() else {
                return;
            };
            for (shard, token) in batch.tokens {
                self.with_running(shard, turn, |group| group.replica.persisted(token));
            }
            for (index, answer) in batch.installed {
                answer(Some(index));
            }
        }
    }

    fn applied(&mut self, applied: &Applied, turn: &mut Turn) {
        let shard = applied.shard;
        let now = turn.now;
        self.disks.applier_moved();
        self.with_running(shard, turn, |group| group.applied(applied, now));
        // The report may have waited for the next input, which must not meet the old backlog.
        if self.disks.is_over()
            && let Some(Group::Running(group)) = self.groups.get_mut(&shard)
        {
            group.count_backlog(&mut self.disks);
        }
        if mutant!(CompactionBeyondDurable) {
            self.compact(shard, None, turn);
        }
        for &(index, hash) in &applied.checkpoints {
            self.own_checkpoint(shard, index, hash, turn);
        }
    }

    /// How many bytes each group may keep in memory for slow followers.
    fn tail_bytes(&self) -> usize {
        // The other workers have about as many groups as this one.
        let groups_of_node = (self.groups.len() * self.tuning.workers).max(1);
        (TAIL_BYTES / groups_of_node).clamp(MIN_TAIL_BYTES, MAX_TAIL_BYTES)
    }

    fn close_batch(&mut self, turn: &mut Turn) {
        let records = std::mem::take(&mut turn.records);
        if records.is_empty() && turn.unsynced.tokens.is_empty() {
            return;
        }
        self.last_ticket += 1;
        let mut unsynced = std::mem::take(&mut turn.unsynced);
        unsynced.ticket = self.last_ticket;
        self.unsynced.push_back(unsynced);
        turn.outputs.log = Some(LogWrite {
            ticket: self.last_ticket,
            records,
        });
    }
}
