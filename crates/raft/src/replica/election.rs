//! Elections (§5.2, §5.4.1) with PreVote, and CheckQuorum, a leader's check that it still has a
//! majority.
//!
//! ```text
//!              timeout                quorum would vote            quorum has voted
//!  Follower ──────────▶ PreCandidate ───────────────────▶ Candidate ───────────────▶ Leader
//!      ▲                     │  (term unchanged)              │ (term + 1)             │
//!      └─────────────────────┴──────── a leader, or a higher term ────────────────────┘
//! ```
//!
//! An election needs two syncs in a row: the candidate's vote, then those of the others. On slow
//! disks that takes longer than the timeout, and each election would end the one before it. So a
//! replica that still stores a new term or its vote neither times out nor grants a PreVote. A
//! candidate that has timed out then gets no majority for the next term, and still counts the votes
//! for this one.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::{CatchUp, Leader, Lease, Reads, Replica, State};
use crate::log::Point;
use crate::progress::Progress;
use crate::{Body, Broken, Entry, EntryKind, HardState, Index, Message, ReplicaId, Term};

impl State {
    /// The votes of a replica that can still win the current term.
    fn votes(&mut self) -> Option<&mut BTreeSet<ReplicaId>> {
        match self {
            Self::Candidate { granted } => Some(granted),
            Self::PreCandidate { votes, .. } => votes.as_mut(),
            Self::Follower | Self::Leader(_) => None,
        }
    }
}

impl Replica {
    /// Skips the first election timeout where no leader can be disturbed: in a new group, and in a
    /// group of one. Call it once, after [`Replica::new`].
    ///
    /// The first voter of a new group asks for PreVotes. Replicas that are created later miss that
    /// request, so each of them answers it unasked. If a message is lost, the timeout elects.
    pub fn elect_early(&mut self) {
        let latest = self.configurations.latest();
        let first = latest.voters.first().map(|voter| voter.id);
        let is_new = self.hard.term == Term(0);
        if latest.is_quorum(|id| id == self.id) || (is_new && first == Some(self.id)) {
            self.election_timed_out();
        } else if let Some(first) = first.filter(|_| is_new) {
            self.on_request_pre_vote(first, self.hard.term.next(), self.log.last());
        }
    }

    /// Starts an election at once, without a PreVote. For tests: peers that know a live leader
    /// won't vote.
    pub fn campaign(&mut self) {
        if self.stopped.is_none() && !matches!(self.state, State::Leader(_)) {
            self.stand(false);
        }
    }

    pub(super) fn election_timed_out(&mut self) {
        self.leader = None;
        if self.is_bound() {
            return; // The next tick retries.
        }
        self.restart_election_timer();
        // Others ask as well, because the answer may be that they were removed.
        if self.is_voter() {
            let granted = BTreeSet::from([self.id]);
            let latest = self.configurations.latest();
            if latest.is_quorum(|id| granted.contains(&id)) {
                return self.stand(false);
            }
            let votes = self.state.votes().map(std::mem::take);
            self.state = State::PreCandidate { granted, votes };
        }
        self.request_pre_votes();
    }

    /// Called once per tick while the election waits for this replica's disk. Silent members would
    /// take each other for lost, so it asks for PreVotes, and ignores those that it gets.
    pub(super) fn stay_in_contact(&mut self) {
        if self
            .time
            .now
            .is_multiple_of(self.limits.heartbeat_ticks.into())
        {
            self.request_pre_votes();
        }
    }

    fn request_pre_votes(&mut self) {
        let Point {
            index: last_index,
            term: last_term,
        } = self.log.last();
        let term = self.hard.term.next();
        let body = Body::RequestPreVote {
            last_index,
            last_term,
            configuration: self.committed_configuration().version,
        };
        for &to in self.time.heard.keys() {
            self.outbox.free.push(Message {
                from: self.id,
                to,
                term,
                body: body.clone(),
            });
        }
    }

    /// Becomes a candidate of the next term. It sends the requests and counts its own vote only
    /// once term and vote are durable. Otherwise it could forget them in a crash and vote for
    /// another candidate in the same term.
    pub(super) fn stand(&mut self, transfer: bool) {
        if !self.is_voter() {
            return;
        }
        self.enter_term(self.hard.term.next());
        self.hard.vote = Some(self.id);
        self.restart_election_timer();
        self.state = State::Candidate {
            granted: BTreeSet::new(),
        };
        let Point {
            index: last_index,
            term: last_term,
        } = self.log.last();
        let configuration = self.committed_configuration().version;
        for to in self.time.heard.keys().copied().collect::<Vec<_>>() {
            self.send_when_durable(
                to,
                Body::RequestVote {
                    last_index,
                    last_term,
                    transfer,
                    configuration,
                },
            );
        }
    }

    pub(super) fn count_own_vote(&mut self) {
        if self.persistence.durable_hard == self.hard && self.hard.vote == Some(self.id) {
            self.on_vote(self.id, true);
        }
    }

    /// Whether an election is under way, and its term or this replica's vote is not durable yet.
    pub(super) fn is_storing_election(&self) -> bool {
        self.leader.is_none() && self.persistence.durable_hard != self.hard
    }

    pub(super) fn on_vote(&mut self, from: ReplicaId, given: bool) {
        let Some(votes) = self.state.votes().filter(|_| given) else {
            return;
        };
        votes.insert(from);
        let latest = self.configurations.latest();
        if latest.is_quorum(|id| votes.contains(&id)) {
            self.become_leader();
        }
    }

    pub(super) fn on_pre_vote(&mut self, from: ReplicaId, term: Term) {
        if self.is_storing_election() {
            return;
        }
        let State::PreCandidate { granted, .. } = &mut self.state else {
            return;
        };
        if term == self.hard.term.next() {
            granted.insert(from);
            if self
                .configurations
                .latest()
                .is_quorum(|id| granted.contains(&id))
            {
                self.stand(false);
            }
        }
    }

    /// A refusal carries this replica's own term, so that a candidate that is behind learns it.
    pub(super) fn on_request_pre_vote(&mut self, from: ReplicaId, term: Term, last: Point) {
        let is_free = !self.leader_is_alive() && !self.is_bound() && !self.is_storing_election();
        let granted = term > self.hard.term && is_free && self.is_up_to_date(last);
        let term = if granted { term } else { self.hard.term };
        let body = Body::PreVote { granted };
        self.outbox.free.push(Message {
            from: self.id,
            to: from,
            term,
            body,
        });
    }

    pub(super) fn on_request_vote(&mut self, from: ReplicaId, last: Point, transfer: bool) {
        let free = self.hard.vote.is_none() && self.leader.is_none();
        let free = free || mutant!(VoteTwice);
        // A learner votes too, because the candidate may know that it has become a voter.
        let free = free && (self.is_voter() || !mutant!(LearnerNeverVotes));
        // This replica may already have entered the term for another reason. That releases it from
        // no lease promise.
        let allowed = transfer || !self.is_bound();
        let granted = allowed && (free || self.hard.vote == Some(from)) && self.is_up_to_date(last);
        if granted {
            if self.hard.vote.is_none() {
                self.hard.vote = Some(from);
                self.persistence.hard_state_changed();
            }
            self.time.election_elapsed = 0;
        }
        if mutant!(VoteBeforeSync) {
            return self.send(from, Body::Vote { granted });
        }
        self.send_when_durable(from, Body::Vote { granted });
    }

    /// §5.4.1: the log whose last entry has the later term is more up to date. With equal terms,
    /// the longer log is.
    fn is_up_to_date(&self, theirs: Point) -> bool {
        let own = self.log.last();
        (theirs.term, theirs.index) >= (own.term, own.index) || mutant!(VoteForOlderLog)
    }

    /// Whether a leader was heard so recently that an election is not justified.
    pub(super) fn leader_is_alive(&self) -> bool {
        match self.state {
            State::Leader(_) => true, // without a majority it would have stepped down
            _ => self.leader.is_some() && self.time.election_elapsed < self.limits.election_ticks,
        }
    }

    /// Answers a message of an earlier term, so that the sender learns the current term.
    pub(super) fn answer_past(&mut self, from: ReplicaId, body: &Body) {
        match body {
            Body::Append { .. } | Body::Heartbeat { .. } => {
                let body = Body::HeartbeatAck {
                    read_sequence: 0,
                    promise_millis: 0,
                    applied: Index(0),
                    fitness: self.fitness,
                };
                self.send(from, body);
            }
            Body::RequestVote { .. } => self.send(from, Body::Vote { granted: false }),
            _ => {}
        }
    }

    /// Enters a later term as a follower whose leader is not known yet.
    pub(super) fn enter_term(&mut self, term: Term) {
        self.quiesced = false;
        self.hard = HardState { term, vote: None };
        self.persistence.hard_state_changed();
        self.read_echoed = 0;
        self.leader = None;
        self.step_down();
    }

    /// Becomes a follower in the current term. Reads that wait for confirmation by this leader
    /// fail.
    pub(super) fn step_down(&mut self) {
        if matches!(self.state, State::Follower) {
            return;
        }
        if let State::Leader(leader) = std::mem::replace(&mut self.state, State::Follower) {
            self.outbox.reads_failed.extend(leader.reads.into_waiting());
            self.leader = None;
        }
        self.restart_election_timer();
    }

    /// Accepts `from` as the leader of this term, because it sent a leader's message.
    pub(super) fn follow(&mut self, from: ReplicaId) -> Result<(), Broken> {
        match self.leader {
            Some(first) if first != from => {
                return Err(Broken::TwoLeaders {
                    term: self.hard.term,
                    first,
                    second: from,
                });
            }
            Some(_) => {}
            None => {
                self.step_down();
                self.leader = Some(from);
            }
        }
        self.time.election_elapsed = 0;
        self.time.leader_heard = self.time.now;
        Ok(())
    }

    fn become_leader(&mut self) {
        let last = self.log.last().index;
        let progress = Progress::new(last, self.time.now);
        let followers: BTreeMap<_, _> = self
            .time
            .heard
            .keys()
            .map(|&id| (id, progress.clone()))
            .collect();
        self.state = State::Leader(Leader {
            followers,
            first: last.next(),
            uncommitted_bytes: self.log.size_of(self.log.committed(), last),
            heartbeat_elapsed: 0,
            added_at: None,
            is_busy: false,
            prompt_until: 0,
            asked_at: self.time.now,
            reads: Reads::default(),
            lease: Lease::default(),
            transfer: None,
            catch_up: CatchUp::new(last, self.time.now),
        });
        self.leader = Some(self.id);
        if mutant!(CommitOfEarlierTerm) {
            self.unsent = true;
            return;
        }
        self.add_entry(EntryKind::Noop, Bytes::new());
    }

    /// Appends an entry of the current term to the log. The next call of [`Replica::effects`] sends
    /// it.
    pub(super) fn add_entry(&mut self, kind: EntryKind, payload: Bytes) -> Point {
        let entry = Entry {
            term: self.hard.term,
            index: self.log.last().index.next(),
            kind,
            payload,
        };
        let point = Point::from(&entry);
        if let State::Leader(leader) = &mut self.state {
            leader.uncommitted_bytes += entry.size();
            if kind == EntryKind::Commands {
                let before = leader.added_at.replace(self.time.now);
                leader.is_busy = before.is_some_and(|before| self.time.now - before <= 1);
            }
        }
        self.log.push(entry);
        self.unsent = true;
        point
    }

    pub(super) fn leader_tick(&mut self) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let now = self.time.now;
        let answered = |id| {
            leader
                .followers
                .get(&id)
                .map_or(now, |follower| follower.answered_at)
        };
        if now - self.configurations.latest().reached(answered)
            >= u64::from(self.limits.election_ticks)
        {
            return self.step_down();
        }
        if let Some(transfer) = &mut leader.transfer {
            transfer.ticks_left -= 1;
            if transfer.ticks_left == 0 {
                leader.transfer = None;
            }
        }
        self.continue_replacement();
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        // Send the commit notifications that were waiting for another entry.
        if std::mem::take(&mut leader.is_busy) {
            self.unsent = true;
        }
        leader.heartbeat_elapsed += 1;
        if leader.heartbeat_elapsed >= self.limits.heartbeat_ticks {
            leader.heartbeat_elapsed = 0;
            self.send_heartbeats();
        }
    }

    pub(super) fn restart_election_timer(&mut self) {
        let ticks = self.limits.election_ticks;
        self.time.election_elapsed = 0;
        self.time.election_timeout = ticks + self.random.below(u64::from(ticks)) as u32;
    }

    fn is_voter(&self) -> bool {
        self.configurations.latest().is_voter(self.id)
    }
}
