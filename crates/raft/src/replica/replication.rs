//! The leader's side of replication (§5.3) and commit (§5.4.2).
//!
//! Changes don't send messages directly. They only record that there may be something to send, and
//! the next [`Replica::effects`] call checks each follower once. So all inputs between two calls
//! share one append.
//!
//! An idle leader announces a new commit index at once. Under load, the announcement waits for the
//! next append, but at most one tick. Otherwise half of all messages would carry nothing else.
//! [`Replica::announce_promptly`] turns that off while followers need the news.
//!
//! # Flow control
//!
//! If clients write faster than a majority stores, uncommitted entries pile up at the leader. So
//! [`Replica::propose`] limits their size. That is *backpressure*: slow followers make the leader
//! refuse new entries.
//!
//! For example, a data node allows 64 MiB for each shard. If 63.5 MiB wait for a majority, the
//! leader refuses an entry of 1 MiB. Each commit makes room again. If no entry waits, the leader
//! accepts one of any size, so that the limit can't block a large entry forever.

use bytes::Bytes;

use super::following::is_well_formed;
use super::{Replica, State};
use crate::log::{Log, Point};
use crate::progress::{Flow, Progress};
use crate::{
    AppendResult, Body, Broken, Entry, EntryKind, Fetch, Fetched, Fitness, Index, Message, Refusal,
    ReplicaId, Term,
};

/// A repeated probe has its entries only if they fit into a packet. That saves a round trip.
const MOST_REPEATED_BYTES: usize = 1024;
/// How long [`Replica::announce_promptly`] lasts.
const PROMPT_TICKS: u64 = 4;

impl Replica {
    /// Adds a command to the log. The command is committed when an entry of this term *and* index
    /// is returned in [`Effects::apply`](crate::Effects::apply). It is lost if an entry of another
    /// term is returned at this index.
    ///
    /// # Errors
    /// [`Refusal::NotLeader`], [`Refusal::Transferring`], [`Refusal::TooManyUncommitted`]: it is
    /// not in the log.
    pub fn propose(&mut self, payload: Bytes) -> Result<(Term, Index), Refusal> {
        let limit = self.limits.uncommitted_bytes;
        let leader = self.leader_state()?;
        if leader.transfer.is_some() {
            return Err(Refusal::Transferring);
        }
        if leader.uncommitted_bytes > 0 && leader.uncommitted_bytes + payload.len() > limit {
            return Err(Refusal::TooManyUncommitted);
        }
        self.rouse();
        let point = self.add_entry(EntryKind::Commands, payload);
        Ok((point.term, point.index))
    }

    /// Appends an entry without commands, and returns its index. The followers' answers show whose
    /// log works.
    ///
    /// # Errors
    /// [`Refusal::NotLeader`], [`Refusal::Transferring`]: it is not in the log.
    pub fn propose_noop(&mut self) -> Result<Index, Refusal> {
        if self.leader_state()?.transfer.is_some() {
            return Err(Refusal::Transferring);
        }
        self.rouse();
        Ok(self.add_entry(EntryKind::Noop, Bytes::new()).index)
    }

    /// Makes a leader announce each new commit index at once for some ticks, also under load. Call
    /// it while followers serve reads that need the latest entries.
    pub fn announce_promptly(&mut self) {
        if let State::Leader(leader) = &mut self.state {
            self.unsent |= leader.prompt_until <= self.time.now;
            leader.prompt_until = self.time.now + PROMPT_TICKS;
        }
    }

    /// Sends each follower the entries that it lacks, within its window, and new commit indexes and
    /// read rounds.
    pub(super) fn replicate(&mut self) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let last = self.log.last().index;
        let read_sequence = leader.reads.sequence;
        let is_prompt = !leader.is_busy || self.time.now < leader.prompt_until;
        for (&to, follower) in &mut leader.followers {
            let mut send = |body| {
                let message = Message {
                    from: self.id,
                    to,
                    term: self.hard.term,
                    body,
                };
                self.outbox.free.push(message);
            };
            while follower.wants_append(last, self.limits.inflight_appends) {
                let after = follower.next.previous();
                let term = self.log.term_at(after);
                // The window goes on for the entries in memory, until the follower has caught up.
                follower.is_catching_up =
                    term.is_none() || follower.is_catching_up && after < self.log.committed();
                let mut max_bytes = self.limits.append_bytes;
                if follower.is_catching_up {
                    if !follower.may_fetch(self.limits.fetch_bytes) {
                        break;
                    }
                    max_bytes = max_bytes.min(self.limits.fetch_bytes);
                }
                if let Some(previous_term) = term {
                    let entries = self.log.entries_after(after, max_bytes);
                    if follower.is_catching_up {
                        follower.add_fetched(&entries);
                    }
                    send(append(
                        follower,
                        &self.log,
                        previous_term,
                        entries,
                        read_sequence,
                    ));
                } else if after >= self.log.purged.index {
                    if matches!(
                        follower.flow,
                        Flow::Probe {
                            is_repeat: true,
                            ..
                        }
                    ) {
                        max_bytes = max_bytes.min(MOST_REPEATED_BYTES);
                    }
                    follower.fetching = Some(after);
                    let up_to = self.log.preceding().index;
                    self.outbox.fetch.push(Fetch {
                        to,
                        after,
                        up_to,
                        max_bytes,
                    });
                } else {
                    follower.wait_for_snapshot();
                    self.outbox.snapshots.push(to);
                }
            }
            let committed = known_committed(&self.log, follower);
            let news = committed > follower.commit_sent && is_prompt;
            if news || read_sequence > follower.read_sent {
                send(heartbeat(
                    follower,
                    &self.log,
                    read_sequence,
                    self.first_needed,
                ));
            }
        }
    }

    pub(super) fn send_heartbeats(&mut self) {
        self.number_heartbeat();
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let read_sequence = leader.reads.sequence;
        for (&to, follower) in &mut leader.followers {
            let mut send = |body| {
                let message = Message {
                    from: self.id,
                    to,
                    term: self.hard.term,
                    body,
                };
                self.outbox.free.push(message);
            };
            send(heartbeat(
                follower,
                &self.log,
                read_sequence,
                self.first_needed,
            ));
            if follower.stalled_at_heartbeat(self.time.now) && !mutant!(LostAppendNotResent) {
                // An empty append after the last entry sent shows whether all of them arrived.
                let previous_index = follower.next.previous();
                let end = Some(follower.last_sent).filter(|it| it.index == previous_index);
                let term = self.log.term_at(previous_index).or(end.map(|it| it.term));
                if let Some(previous_term) = term {
                    let entries = Vec::new();
                    let committed = self.log.committed();
                    send(Body::Append {
                        previous_index,
                        previous_term,
                        entries,
                        committed,
                        read_sequence,
                    });
                } else {
                    follower.probe_after(follower.matched);
                }
            }
        }
        if let Some(transfer) = &mut leader.transfer {
            transfer.sent = false;
        }
        self.unsent = true;
    }

    pub(super) fn on_appended(
        &mut self,
        from: ReplicaId,
        result: AppendResult,
        read_sequence: u64,
    ) -> Result<(), Broken> {
        self.on_read_echo(from, read_sequence);
        let State::Leader(leader) = &mut self.state else {
            return Ok(());
        };
        let Some(follower) = leader.followers.get_mut(&from) else {
            return Ok(());
        };
        match result {
            AppendResult::Match(matched) => {
                let last = self.log.last().index;
                if matched > last {
                    return Err(Broken::MatchBeyondLast {
                        follower: from,
                        matched,
                        last,
                    });
                }
                follower.has(matched);
                self.unsent = true;
                self.advance_commit();
                self.trim();
            }
            AppendResult::Reject {
                rejected,
                hint_index,
                hint_term,
            } => {
                if follower.is_current(rejected) {
                    let before = rejected.previous().min(hint_index);
                    follower.probe_after(agreement(&self.log, before, hint_term, follower.applied));
                    self.unsent = true;
                } else {
                    let patience = 2 * self.limits.election_ticks;
                    let confirmed = follower.matched;
                    let lacks = rejected <= confirmed && hint_index < confirmed;
                    if lacks && follower.denies(hint_index, self.time.now, patience) {
                        self.outbox.lost.push((from, confirmed));
                        self.unsent = true;
                    }
                }
            }
        }
        Ok(())
    }

    /// Records the applied index and the fitness that a follower reported.
    pub(super) fn on_condition(&mut self, from: ReplicaId, applied: Index, fitness: Fitness) {
        if let State::Leader(leader) = &mut self.state
            && let Some(follower) = leader.followers.get_mut(&from)
        {
            follower.applied = applied;
            self.unsent |= follower.fitness == Fitness::Full && fitness != Fitness::Full;
            follower.set_fitness(fitness);
            self.unsent |= follower.forget_fetched();
        }
    }

    /// §5.4.2: an entry of this term is committed once a quorum has it durably, and so are all
    /// entries before it. The leader's own copy counts only once it is durable.
    pub(super) fn advance_commit(&mut self) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let own = if mutant!(LeaderCountsUnsynced) {
            self.log.last().index
        } else {
            self.log.persisted
        };
        let has = |id| {
            leader
                .followers
                .get(&id)
                .map_or(own, |follower| follower.matched)
                .0
        };
        let mut reached = Index(self.configurations.latest().reached(has));
        if mutant!(LearnerCounts)
            && let Some(learner) = self.configurations.latest().learner
        {
            reached = reached.max(own.min(Index(has(learner.member.id))));
        }
        if mutant!(CommitWithoutMajority) {
            reached = own;
        }
        let before = self.log.committed();
        let countable = reached >= leader.first || mutant!(CommitOfEarlierTerm);
        if reached > before && countable {
            let size = self.log.size_of(before, reached);
            leader.uncommitted_bytes = leader.uncommitted_bytes.saturating_sub(size);
            self.log.commit(reached);
            self.unsent = true;
        }
    }

    /// Passes in the result of a [`Fetch`]. A result that is no longer needed is harmless.
    pub fn fetched(&mut self, fetch: &Fetch, result: Fetched) {
        let own = self.id;
        let term = self.hard.term;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(follower) = leader.followers.get_mut(&fetch.to) else {
            return;
        };
        if follower.fetching != Some(fetch.after) {
            return;
        }
        follower.fetching = None;
        self.unsent = true;
        if follower.next.previous() != fetch.after || follower.is_in_snapshot() {
            return;
        }
        match result {
            Fetched::Compacted => {
                follower.wait_for_snapshot();
                self.outbox.snapshots.push(fetch.to);
            }
            Fetched::Entries {
                previous_term,
                mut entries,
            } => {
                entries.retain(|entry| entry.index <= fetch.up_to);
                let previous = (fetch.after, previous_term).into();
                if entries.is_empty() || !is_well_formed(previous, &entries, term) {
                    return follower.probe_later();
                }
                follower.add_fetched(&entries);
                let body = append(
                    follower,
                    &self.log,
                    previous_term,
                    entries,
                    leader.reads.sequence,
                );
                self.outbox.free.push(Message {
                    from: own,
                    to: fetch.to,
                    term,
                    body,
                });
            }
        }
    }

    /// Reports that the state machine has applied everything up to `index`.
    pub fn applied(&mut self, index: Index) {
        if self.stopped.is_some() {
            return;
        }
        let handed = self.log.handed();
        if index > handed {
            return self.check(Err(Broken::AppliedBeyondHanded {
                applied: index,
                handed,
            }));
        }
        self.log.applied = self.log.applied.max(index);
        self.configurations.applied(index);
        self.trim();
    }

    /// Drops entries from memory that are no longer needed. Followers that don't answer or that are
    /// receiving a snapshot are not considered.
    pub(super) fn trim(&mut self) {
        let mut wanted = Index(u64::MAX);
        if let State::Leader(leader) = &self.state {
            for follower in leader.followers.values() {
                let active = follower.is_active(self.time.now, self.limits.election_ticks);
                if active && !follower.is_in_snapshot() {
                    wanted = wanted.min(follower.matched);
                }
            }
        }
        self.log.trim(wanted, self.limits.tail_bytes);
    }
}

fn append(
    follower: &mut Progress,
    log: &Log,
    previous_term: Term,
    mut entries: Vec<Entry>,
    read_sequence: u64,
) -> Body {
    if matches!(follower.flow, Flow::Probe { is_repeat, .. } if is_repeat)
        && entries.iter().map(Entry::size).sum::<usize>() > MOST_REPEATED_BYTES
    {
        entries.clear();
    }
    let previous_index = follower.next.previous();
    let end = entries
        .last()
        .map_or((previous_index, previous_term).into(), Point::from);
    let committed = log.committed();
    follower.sent(end);
    follower.commit_sent = committed.min(end.index);
    follower.read_sent = read_sequence;
    Body::Append {
        previous_index,
        previous_term,
        entries,
        committed,
        read_sequence,
    }
}

/// The commit index to send outside of an append. It is limited to where the follower's log is
/// known to equal this one.
fn known_committed(log: &Log, follower: &Progress) -> Index {
    if mutant!(CommitBeyondMatch) {
        return log.committed();
    }
    log.committed().min(follower.matched)
}

fn heartbeat(follower: &mut Progress, log: &Log, read_sequence: u64, first_needed: Index) -> Body {
    let committed = known_committed(log, follower);
    follower.commit_sent = follower.commit_sent.max(committed);
    follower.read_sent = read_sequence;
    Body::Heartbeat {
        committed,
        read_sequence,
        latest: log.committed(),
        first_needed,
    }
}

/// The index up to which the logs may agree: the leader's last entry up to `before` whose term is
/// at most the follower's there. For entries no longer in memory, only the terms at both ends are
/// known. Between them, each probe would go back by one entry, and carry all that follow. So the
/// search goes straight to what the follower has `applied`, if that is known: it is committed.
fn agreement(log: &Log, before: Index, hint_term: Term, applied: Index) -> Index {
    let purged = log.purged;
    let preceding = log.preceding();
    if purged.term > hint_term {
        return before.min(purged.index.previous());
    }
    if preceding.term > hint_term {
        let certain = if applied > Index(0) {
            applied.max(purged.index)
        } else {
            before
        };
        return before.min(preceding.index.previous()).min(certain);
    }
    before.min(
        log.last_of_term(before, hint_term)
            .index
            .max(preceding.index),
    )
}
