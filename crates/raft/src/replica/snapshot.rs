//! Snapshots (§7): followers that need one, installing one, and purging the log.
//!
//! The core never handles a snapshot's bytes. On the leader it reports which followers need one,
//! and the caller reports the result. On the follower, the caller proceeds as follows:
//!
//! 1. It calls [`accept_snapshot`](Replica::accept_snapshot) with the header, and again from time
//!    to time until the snapshot is installed. Meanwhile the core hands out no entries to apply.
//! 2. It calls it once more just before it replaces the state, because the snapshot may have become
//!    obsolete.
//! 3. It calls [`snapshot_installed`](Replica::snapshot_installed) when the new state is durable.
//!    It must discard entries that were handed out earlier, up to the snapshot's index.

use super::{Incoming, Replica, State};
use crate::log::Point;
use crate::{Broken, Index, Membership, Refusal, ReplicaId, Term};

impl Replica {
    /// On the leader: the transfer to this follower has ended. `Ok` if the follower has durably
    /// installed a state at that index.
    pub fn snapshot_sent(&mut self, to: ReplicaId, result: Result<Index, ()>) {
        let committed = self.log.committed();
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(follower) = leader.followers.get_mut(&to) else {
            return;
        };
        if !follower.is_in_snapshot() {
            return;
        }
        match result {
            Ok(index) if index <= committed => {
                follower.matched = follower.matched.max(index);
                follower.probe_after(index);
            }
            _ => follower.probe_later(),
        }
        self.unsent = true;
    }

    /// On a follower: the leader of `term` offers a snapshot at `index`, or another part of it has
    /// arrived. No entries are handed out to be applied until [`Replica::snapshot_installed`] is
    /// called, or until an election timeout has passed without another call.
    ///
    /// The first call counts as a message from the leader. Further calls for the same snapshot
    /// don't, because the caller may trigger them by its own timer. The leader's heartbeats
    /// continue during the transfer and show that it is alive.
    ///
    /// # Errors
    /// [`Refusal::Stale`] if the leader's term has passed, or if everything in the snapshot is
    /// already committed here. Drop the snapshot then.
    pub fn accept_snapshot(
        &mut self,
        from: ReplicaId,
        term: Term,
        index: Index,
    ) -> Result<(), Refusal> {
        if self.stopped.is_some() {
            return Err(Refusal::Stopped);
        }
        if term < self.hard.term {
            return Err(Refusal::Stale);
        }
        let known = self.incoming.as_ref();
        if known.is_none_or(|known| (known.from, known.term, known.index) != (from, term, index)) {
            if let Some(heard) = self.time.heard.get_mut(&from) {
                *heard = self.time.now;
            }
            if term > self.hard.term {
                self.enter_term(term);
            }
            if let Err(broken) = self.follow(from) {
                self.check(Err(broken));
                return Err(Refusal::Stopped);
            }
        }
        if index <= self.log.committed() {
            self.incoming = None;
            return Err(Refusal::Stale);
        }
        let at = self.time.now;
        self.incoming = Some(Incoming {
            from,
            term,
            index,
            at,
        });
        Ok(())
    }

    /// On a follower: the state store is now durably at this index. Later entries are kept only if
    /// the log contains exactly this entry. Otherwise the whole log is dropped, and
    /// [`Persist::reset`](crate::Persist::reset) says so. `membership` is the configuration of that
    /// state. A later one in the log stays in force.
    pub fn snapshot_installed(&mut self, index: Index, term: Term, membership: Membership) {
        if self.stopped.is_some() {
            return;
        }
        self.incoming = None;
        // The snapshot may come from a leader that was replaced in the meantime, and its state may
        // include entries of the successor. Unless this replica enters that term, the log would
        // contradict the state after a crash.
        if term > self.hard.term && !mutant!(SnapshotLeavesTerm) {
            self.enter_term(term);
        }
        let handed = self.log.handed();
        if index < handed {
            return self.check(Err(Broken::StateWentBack { index, handed }));
        }
        match self.log.term_at(index) {
            Some(known) if known == term || mutant!(SnapshotKeepsLog) => {
                self.log.state_is_at(index);
            }
            Some(known) if index <= self.log.committed() => {
                return self.check(Err(Broken::TermDiffers {
                    index,
                    known,
                    given: term,
                }));
            }
            _ => {
                let point = Point { index, term };
                self.log.discard(point);
                self.persistence.log_was_reset(point);
                self.configurations.cut_from(Index(0));
            }
        }
        self.configurations.installed(membership, index);
        self.members_changed();
        self.trim();
    }

    /// The first entry that a member may still need, as the leader's caller has set it. It lets
    /// every replica keep these entries, because any of them may lead when that member returns.
    /// It is the first entry of the log until a leader was heard.
    pub fn first_needed(&self) -> Index {
        self.first_needed
    }

    /// On the leader: sets [`Replica::first_needed`] for the next heartbeats.
    pub fn set_first_needed(&mut self, index: Index) {
        self.first_needed = index;
    }

    /// Reports that the durable log now begins after `index`. The state store must have applied at
    /// least that durably and be able to create a snapshot of it. `index` should not exceed
    /// [`Replica::persisted_index`], and the purge must not overtake writes in progress.
    pub fn compacted(&mut self, index: Index, term: Term) {
        if self.stopped.is_some() || index <= self.log.purged.index {
            return;
        }
        let applied = self.log.applied;
        if index > applied {
            return self.check(Err(Broken::PurgedBeyondApplied {
                purged: index,
                applied,
            }));
        }
        if let Some(known) = self.log.term_at(index).filter(|&known| known != term) {
            return self.check(Err(Broken::TermDiffers {
                index,
                known,
                given: term,
            }));
        }
        self.log.purged = Point { index, term };
    }
}
