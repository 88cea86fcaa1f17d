//! Chooses the follower that takes over from a *sick* leader: one whose node is stalled, or on
//! [probation](super::probation).
//!
//! An idle follower does not know whether its own disk works. If it doesn't, or if too few voters
//! can store a vote, a transfer deposes the leader and elects no other. So the leader first holds a
//! *trial*. In each of its rounds, it appends an empty entry, and observes who stores it within an
//! election timeout. The trial also shows the followers with sick disks that they are stalled.
//!
//! A successor has passed all rounds, has applied the first entry, and can get a majority of votes.
//!
//! | the follower's fitness | it takes over if the leader |
//! |---|---|
//! | `Leading` | is sick |
//! | `Unsteady` | is stalled |
//! | `Damaged` | is stalled, and can't write |
//!
//! If all disks read slowly, the reads and their stall move with the leadership, which would circle.
//! So if a shard comes back during one probation, its leader waits up to a minute before it chooses
//! an `Unsteady` or `Damaged` follower again. Equally fit followers take over in the order of their
//! ids, so the others have had their turn by then. A stalled log needs no wait, since the trial
//! compares the logs.

use std::cmp::Reverse;

use raft::{Fitness, FollowerProgress, Index, ReplicaId};

use super::disks::Stall;
use super::group::{Running, Succession, Trial};

/// A slow disk is often quick once or twice, above all after a rest. An election needs more.
pub(super) const ROUNDS: u32 = 4;

/// The pause between two trials doubles so many times, which spares disks that are all slow.
const MOST_DOUBLINGS: u32 = 3;

/// The condition of a sick node at one tick.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sickness {
    /// `None` between two stalls.
    pub(super) stall: Option<Stall>,
    /// For how long the node has been stalled or on probation without a gap.
    pub(super) sick_ticks: u64,
    /// For how long it leads a shard that has come back, before another sick node gets a try.
    pub(super) wait_ticks: u64,
    pub(super) election_ticks: u64,
    /// The number of this tick.
    pub(super) now: u64,
}

impl Sickness {
    /// For how long a trial's result counts, from the beginning of its last round.
    fn trial_ticks(self) -> u64 {
        2 * self.election_ticks
    }
}

impl Running {
    /// Called once per tick while the group is awake, as it is after each election.
    pub(super) fn note_term(&mut self, now: u64) {
        let term = self.replica.term();
        if self.is_leader() && self.succession.term != term {
            self.succession = Succession {
                term,
                began_at: now,
                trial: None,
                gave_up_at: self.succession.gave_up_at,
            };
        }
    }

    /// Called once per tick on a sick node: takes the next step towards a successor.
    pub(super) fn seek_successor(&mut self, sickness: Sickness) {
        if !self.is_leader() || self.quarantined || self.replica.transferring().is_some() {
            return;
        }
        // A quiesced leader does not hear that its followers have recovered.
        self.replica.wake();
        self.watch_trial(sickness);
        let least_fitness = self.least_fitness_of_successor(sickness);
        let learner = self.learner();
        let is_fit = |it: &FollowerProgress| it.fitness >= least_fitness && Some(it.id) != learner;
        let own = self.replica.id();
        let proven = self
            .successors(|it| is_fit(it) && self.is_proven(it, sickness))
            .max_by_key(|it| (it.fitness, Reverse(it.id.0.wrapping_sub(own.0))));
        if let Some(best) = proven {
            // Refused only if the follower is no voter any more.
            let _ = self.replica.transfer_leadership(best.id);
            if sickness.stall.is_some() {
                self.succession.gave_up_at = Some(sickness.now);
            }
        } else if self.successor(is_fit).is_some() && !mutant!(IdleShardsStay) {
            self.begin_trial_if_due(sickness);
        }
    }

    fn least_fitness_of_successor(&self, sickness: Sickness) -> Fitness {
        match sickness.stall {
            None => Fitness::Leading,
            Some(Stall::Log) => Fitness::Damaged,
            Some(_) if self.must_wait(sickness) => Fitness::Leading,
            Some(Stall::Applier) => Fitness::Damaged,
            Some(Stall::Other) => Fitness::Unsteady,
        }
    }

    /// Whether the shard has come back during this node's sickness, and only a short while ago.
    fn must_wait(&self, sickness: Sickness) -> bool {
        let Succession {
            began_at,
            gave_up_at,
            ..
        } = self.succession;
        let has_come_back = gave_up_at
            .is_some_and(|at| at < began_at && sickness.now - at < sickness.sick_ticks)
            || mutant!(FirstStallWaits);
        let led_ticks = sickness.now - began_at;
        has_come_back && led_ticks < sickness.wait_ticks && !mutant!(SickLeadersCircle)
    }

    fn begin_trial_if_due(&mut self, sickness: Sickness) {
        let mut repeats = 0;
        if let Some(last) = &self.succession.trial {
            let age = sickness.now - last.round_began_at;
            let pause = sickness.trial_ticks() << last.repeats;
            if age < pause {
                return;
            }
            if age < 2 * pause {
                repeats = (last.repeats + 1).min(MOST_DOUBLINGS);
            }
        }
        // A round should not wait for replicas that are known to fail it.
        let followers = self.replica.progress().into_iter();
        let working = followers.filter(|it| it.active && it.fitness > Fitness::Full);
        let mut remaining: Vec<_> = working.map(|it| it.id).collect();
        if sickness.stall != Some(Stall::Log) {
            remaining.push(self.replica.id());
        }
        let committed = self.replica.committed();
        if let Ok(index) = self.replica.propose_noop() {
            self.succession.trial = Some(Trial {
                committed,
                first: index,
                latest: index,
                round_began_at: sickness.now,
                rounds_left: if mutant!(TrialOfOneRound) { 1 } else { ROUNDS },
                repeats,
                remaining,
            });
        }
    }

    fn watch_trial(&mut self, sickness: Sickness) {
        let running = self.succession.trial.take_if(|it| it.rounds_left > 0);
        let Some(mut trial) = running else {
            return;
        };
        let age = sickness.now - trial.round_began_at;
        if age > sickness.election_ticks {
            // The node was healthy meanwhile, so nobody has observed the round.
            return;
        }
        let has_stored = |id: &ReplicaId| self.has_stored(*id, trial.latest);
        if age == sickness.election_ticks || trial.remaining.iter().all(has_stored) {
            trial.remaining.retain(has_stored);
            self.end_round(&mut trial, sickness.now);
        }
        self.succession.trial = Some(trial);
    }

    /// Begins the next round, unless the result is clear.
    fn end_round(&mut self, trial: &mut Trial, now: u64) {
        trial.rounds_left -= 1;
        if trial.rounds_left == 0 {
            return;
        }
        if self.has_votes(trial)
            && let Ok(index) = self.replica.propose_noop()
        {
            trial.latest = index;
            trial.round_began_at = now;
        } else {
            trial.rounds_left = 0;
            trial.remaining.clear();
        }
    }

    fn has_stored(&self, id: ReplicaId, index: Index) -> bool {
        if id == self.replica.id() {
            return self.replica.persisted_index() >= index;
        }
        let followers = self.replica.progress();
        followers
            .iter()
            .any(|it| it.id == id && it.matched >= index)
    }

    /// Whether a recent trial shows that the follower is level, and would win an election.
    fn is_proven(&self, follower: &FollowerProgress, sickness: Sickness) -> bool {
        if mutant!(SuccessorUntried) {
            return true;
        }
        let Some(trial) = &self.succession.trial else {
            return false;
        };
        let has_passed = trial.rounds_left == 0 && trial.remaining.contains(&follower.id);
        let is_recent = sickness.now - trial.round_began_at < sickness.trial_ticks();
        let is_level = follower.applied >= trial.first.min(self.replica.committed());
        has_passed && is_recent && is_level && self.has_votes(trial)
    }

    /// Whether a majority can store its votes. A voter that lags can't take the trial, and may need
    /// another leader to catch up. So its own report counts.
    fn has_votes(&self, trial: &Trial) -> bool {
        let followers = self.replica.progress();
        let lags_but_works = |it: &FollowerProgress| {
            it.matched < trial.committed && it.active && it.fitness > Fitness::Full
        };
        let can_vote = |id| {
            trial.remaining.contains(&id)
                || followers.iter().any(|it| it.id == id && lags_but_works(it))
        };
        self.replica.membership().is_quorum(can_vote) || mutant!(SuccessorWithoutVotes)
    }
}
