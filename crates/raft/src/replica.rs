//! One member of a group: dispatches inputs and collects effects.
//!
//! | file | content |
//! |---|---|
//! | `election` | timeouts, PreVote, votes, becoming leader and stepping down |
//! | `replication` | the leader's side: proposals, appends, commit |
//! | `following` | the follower's side: received appends and heartbeats |
//! | `reads` | ReadIndex |
//! | `lease` | reads without a round, and the promises that allow them |
//! | `transfer` | leadership transfer |
//! | `quiesce` | idle groups |
//! | `snapshot` | followers that need a snapshot, installing one, purging the log |
//! | `persistence` | writes in progress, and the messages that wait for them |
//! | `replacement` | replacing a member by another |
//! | `restore` | creating a replica from the state on disk |
//! | `status` | queries about a replica |

mod election;
mod following;
mod lease;
mod persistence;
mod quiesce;
mod reads;
mod replacement;
mod replication;
mod restore;
mod snapshot;
mod status;
mod transfer;

use std::collections::{BTreeMap, BTreeSet};

use crate::effects::RoleChange;
use crate::log::Log;
use crate::membership::Configurations;
use crate::progress::Progress;
use crate::random::Random;
use crate::{
    Body, Broken, Effects, Fetch, Fitness, HardState, Index, Member, Message, ReadToken, Refusal,
    ReplicaId, Role, Term,
};
use lease::{Lease, LeasePromise};
use persistence::Persistence;
use reads::Reads;
use replacement::CatchUp;
use transfer::Transfer;

/// Size of the entries in one [`Effects::apply`], in bytes.
const APPLY_BYTES: usize = 1 << 20;

/// Default limit for applied and durable entries that stay in memory for lagging followers, in
/// bytes.
const TAIL_BYTES: usize = 4 << 20;

/// One member of a Raft group. See the [crate's documentation](crate).
#[derive(Debug)]
pub struct Replica {
    id: ReplicaId,
    limits: Limits,
    configurations: Configurations,
    hard: HardState,
    state: State,
    /// The leader of this term, if known; this replica itself if it is the leader.
    leader: Option<ReplicaId>,
    log: Log,
    time: Time,
    random: Random,
    persistence: Persistence,
    /// The highest ReadIndex round of this term's leader that this replica has echoed.
    read_echoed: u64,
    /// See `lease`.
    promise: LeasePromise,
    lease_reads: u64,
    incoming: Option<Incoming>,
    /// The highest commit index that a leader has reported. The log may end before it.
    latest: Index,
    /// See [`Replica::first_needed`].
    first_needed: Index,
    /// See [`Replica::set_fitness`].
    fitness: Fitness,
    /// Whether it is quiesced, see `quiesce`.
    quiesced: bool,
    outbox: Outbox,
    /// Something has changed, so the leader may have messages to send.
    unsent: bool,
    /// The value that [`Effects::role`] reported last.
    reported: RoleChange,
    stopped: Option<Broken>,
}

/// The parts of [`Config`](crate::Config) that are needed after the start.
#[derive(Debug)]
struct Limits {
    election_ticks: u32,
    heartbeat_ticks: u32,
    append_bytes: usize,
    inflight_appends: usize,
    uncommitted_bytes: usize,
    tail_bytes: usize,
    fetch_bytes: usize,
}

/// The role of a replica, with the state that belongs to it.
#[derive(Debug)]
enum State {
    Follower,
    PreCandidate {
        granted: BTreeSet<ReplicaId>,
        /// Its votes so far, if it was a candidate in this term. Late votes still elect it.
        votes: Option<BTreeSet<ReplicaId>>,
    },
    Candidate {
        granted: BTreeSet<ReplicaId>,
    },
    Leader(Leader),
}

/// State that only a leader has.
#[derive(Debug)]
struct Leader {
    /// All members except the leader itself.
    followers: BTreeMap<ReplicaId, Progress>,
    /// The no-op that is the first entry of this term. Earlier entries are not committed by
    /// counting replicas (§5.4.2).
    first: Index,
    /// The total size of uncommitted entries.
    uncommitted_bytes: usize,
    /// Ticks since the latest heartbeat.
    heartbeat_elapsed: u32,
    /// The tick at which the latest command was added.
    added_at: Option<u64>,
    /// That command followed soon after the previous one, so another is expected soon. Commit
    /// notifications then wait and are sent with the next append.
    is_busy: bool,
    /// Before this tick, commit notifications never wait.
    prompt_until: u64,
    /// The tick of the latest request, or of the start of its leadership.
    asked_at: u64,
    reads: Reads,
    lease: Lease,
    transfer: Option<Transfer>,
    catch_up: CatchUp,
}

/// Time in ticks since the start.
#[derive(Debug)]
struct Time {
    now: u64,
    /// Ticks since the leader was heard, a vote was given or an election began.
    election_elapsed: u32,
    /// The value of `election_elapsed` that starts an election: in `election_ticks .. 2 *
    /// election_ticks`.
    election_timeout: u32,
    /// The tick at which a leader was last heard. A live leader implies a majority.
    leader_heard: u64,
    /// The tick at which each member was last heard, with any message.
    heard: BTreeMap<ReplicaId, u64>,
}

/// A snapshot that is being received. No entries are handed out in the meantime.
#[derive(Debug)]
struct Incoming {
    from: ReplicaId,
    term: Term,
    index: Index,
    /// The tick at which the latest part arrived.
    at: u64,
}

/// Messages and reports collected for the next [`Effects`].
#[derive(Debug, Default)]
struct Outbox {
    /// Messages that can be sent at once.
    free: Vec<Message>,
    /// Messages that must wait until the current state is durable.
    held: Vec<Message>,
    reads: Vec<(ReadToken, Index)>,
    reads_failed: Vec<ReadToken>,
    fetch: Vec<Fetch>,
    snapshots: Vec<ReplicaId>,
    lost: Vec<(ReplicaId, Index)>,
    removed: Option<Vec<Member>>,
    broken: Option<Broken>,
}

impl Replica {
    /// Processes a message from a peer. Messages for another replica or from an earlier term are
    /// harmless. The sender need not be a member: this replica may not know yet that it is one
    /// (thesis, 4.1).
    pub fn step(&mut self, message: Message) {
        if self.stopped.is_some() || message.to != self.id {
            return;
        }
        match self.time.heard.get_mut(&message.from) {
            Some(heard) => *heard = self.time.now,
            None if mutant!(NonMemberUnheard) => return,
            None => {}
        }
        if self.is_removed(message.from, &message.body) {
            return self.answer_removed(message.from);
        }
        self.wake_for(message.from, &message.body);
        let result = self.receive(message);
        self.check(result);
    }

    #[allow(clippy::too_many_lines)] // One short arm for each message.
    fn receive(&mut self, message: Message) -> Result<(), Broken> {
        let Message {
            from, term, body, ..
        } = message;
        if let Body::Removed { members } = body {
            self.outbox.removed = Some(members);
            return Ok(());
        }
        // The term of these two messages is one that no replica has entered yet.
        match body {
            Body::RequestPreVote {
                last_index,
                last_term,
                configuration: _,
            } => {
                self.on_request_pre_vote(from, term, (last_index, last_term).into());
                return Ok(());
            }
            Body::PreVote { granted: true } => {
                self.on_pre_vote(from, term);
                return Ok(());
            }
            _ => {}
        }
        if term > self.hard.term {
            if matches!(
                body,
                Body::RequestVote {
                    transfer: false,
                    ..
                }
            ) && (self.leader_is_alive() || self.is_bound())
            {
                return Ok(());
            }
            self.enter_term(term);
        } else if term < self.hard.term {
            self.answer_past(from, &body);
            if !(mutant!(StaleTermAppend) && matches!(body, Body::Append { .. })) {
                return Ok(());
            }
        }
        match body {
            // The first three were handled above. `Wake` had its effect before this match.
            Body::RequestPreVote { .. }
            | Body::PreVote { .. }
            | Body::Removed { .. }
            | Body::Wake => {}
            Body::RequestVote {
                last_index,
                last_term,
                transfer,
                configuration: _,
            } => {
                let last = (last_index, last_term).into();
                self.on_request_vote(from, last, transfer);
            }
            Body::Vote { granted } => self.on_vote(from, granted),
            Body::Append {
                previous_index,
                previous_term,
                entries,
                committed,
                read_sequence,
            } => {
                self.follow(from)?;
                let previous = (previous_index, previous_term).into();
                self.on_append(from, previous, entries, committed, read_sequence)?;
            }
            Body::Appended {
                result,
                read_sequence,
            } => self.on_appended(from, result, read_sequence)?,
            Body::Heartbeat {
                committed,
                read_sequence,
                latest,
                first_needed,
            } => {
                self.follow(from)?;
                self.first_needed = first_needed;
                self.on_heartbeat(from, committed, read_sequence, latest);
            }
            Body::HeartbeatAck {
                read_sequence,
                promise_millis,
                applied,
                fitness,
            } => {
                self.on_read_echo(from, read_sequence);
                self.on_promise(from, read_sequence, promise_millis);
                self.on_condition(from, applied, fitness);
            }
            Body::TimeoutNow => self.on_timeout_now(from),
            Body::Quiesce {
                last_index,
                last_term,
                first_needed,
            } => {
                self.follow(from)?;
                self.first_needed = first_needed;
                self.on_rest(from, last_index, last_term);
            }
        }
        Ok(())
    }

    /// Sets what this replica can do besides voting; the caller derives it from the state of the
    /// disks. A [full](Fitness::Full) follower ignores entries, and its leader sends none until
    /// there is room again. It still votes, answers heartbeats and learns the commit index. The
    /// caller chooses the target of a [leadership transfer](Replica::transfer_leadership).
    /// Elections ignore fitness, because a leader that can serve some requests is better than none.
    pub fn set_fitness(&mut self, fitness: Fitness) {
        self.fitness = fitness;
    }

    /// Limits the entries that a leader keeps in memory for lagging followers, in bytes. Entries
    /// that the leader itself needs don't count. Dropped entries are read back from the durable
    /// log.
    pub fn set_tail_bytes(&mut self, bytes: usize) {
        self.limits.tail_bytes = bytes;
    }

    /// Limits the [fetched](Fetch) entries that are under way to each follower. Three times as many
    /// bytes may wait until it has applied them.
    pub fn set_fetch_bytes(&mut self, bytes: usize) {
        self.limits.fetch_bytes = bytes.max(1);
    }

    /// One tick has passed. Has no effect on a quiesced replica.
    pub fn tick(&mut self) {
        if self.stopped.is_some() || self.quiesced {
            return;
        }
        self.time.now += 1;
        if matches!(self.state, State::Leader(_)) {
            self.leader_tick();
        } else if self.is_storing_election() {
            self.stay_in_contact();
        } else {
            self.time.election_elapsed += 1;
            if self.time.election_elapsed >= self.time.election_timeout {
                self.election_timed_out();
            }
        }
    }

    /// Whether [`Replica::effects`] may return anything.
    pub fn has_effects(&self) -> bool {
        let out = &self.outbox;
        let gathered = !(out.free.is_empty()
            && out.held.is_empty()
            && out.reads.is_empty()
            && out.reads_failed.is_empty()
            && out.fetch.is_empty()
            && out.snapshots.is_empty()
            && out.lost.is_empty()
            && out.removed.is_none()
            && out.broken.is_none());
        gathered
            || self.stopped.is_none()
                && (self.unsent
                    || self.persistence.is_due()
                    || self.log.has_unemitted()
                    || self.may_hand_out() && self.log.has_unhanded()
                    || self.reported != self.role_change())
    }

    /// Returns all effects since the last call.
    pub fn effects(&mut self) -> Effects {
        if self.stopped.is_some() {
            return self.last_effects();
        }
        if std::mem::take(&mut self.unsent) {
            self.begin_read_round();
            self.replicate();
            self.hand_over();
        }
        let persist = self.persist();
        let apply = if self.may_hand_out() {
            self.log.hand_out(APPLY_BYTES)
        } else {
            Vec::new()
        };
        let role = self.role_change();
        let changed = std::mem::replace(&mut self.reported, role) != role;
        let out = std::mem::take(&mut self.outbox);
        Effects {
            persist,
            send: out.free,
            apply,
            reads: out.reads,
            reads_failed: out.reads_failed,
            fetch: out.fetch,
            snapshots: out.snapshots,
            lost: out.lost,
            removed: out.removed,
            role: changed.then_some(role),
            broken: None,
        }
    }

    fn last_effects(&mut self) -> Effects {
        let out = std::mem::take(&mut self.outbox);
        Effects {
            reads_failed: out.reads_failed,
            broken: out.broken,
            ..Effects::default()
        }
    }

    fn may_hand_out(&self) -> bool {
        let election_ticks = u64::from(self.limits.election_ticks);
        let incoming = self.incoming.as_ref();
        incoming.is_none_or(|incoming| self.time.now - incoming.at >= election_ticks)
    }

    fn role_change(&self) -> RoleChange {
        RoleChange {
            role: self.role(),
            term: self.hard.term,
            leader: self.leader,
        }
    }

    /// The current role.
    pub fn role(&self) -> Role {
        match self.state {
            State::Follower => Role::Follower,
            State::PreCandidate { .. } => Role::PreCandidate,
            State::Candidate { .. } => Role::Candidate,
            State::Leader(_) => Role::Leader,
        }
    }

    /// Stops the replica permanently if an invariant is broken. Effects collected since the last
    /// call are discarded.
    fn check(&mut self, result: Result<(), Broken>) {
        let Err(broken) = result else { return };
        self.step_down();
        self.leader = None;
        let reads_failed = std::mem::take(&mut self.outbox.reads_failed);
        self.outbox = Outbox {
            reads_failed,
            broken: Some(broken.clone()),
            ..Outbox::default()
        };
        self.stopped = Some(broken);
    }

    fn leader_state(&mut self) -> Result<&mut Leader, Refusal> {
        if self.stopped.is_some() {
            return Err(Refusal::Stopped);
        }
        match &mut self.state {
            State::Leader(leader) => Ok(leader),
            _ => Err(Refusal::NotLeader {
                leader: self.leader,
            }),
        }
    }

    fn message(&self, to: ReplicaId, body: Body) -> Message {
        Message {
            from: self.id,
            to,
            term: self.hard.term,
            body,
        }
    }

    /// Sends the message with the next [`Effects`].
    fn send(&mut self, to: ReplicaId, body: Body) {
        let message = self.message(to, body);
        self.outbox.free.push(message);
    }

    /// Sends the message once the current state is durable.
    fn send_when_durable(&mut self, to: ReplicaId, body: Body) {
        let message = self.message(to, body);
        self.outbox.held.push(message);
    }
}
