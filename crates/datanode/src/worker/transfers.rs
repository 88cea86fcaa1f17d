//! Follows each member that needs a snapshot until it has caught up, so that one snapshot suffices.
//!
//! The leader keeps the log from the transfer's start. If the [budget](super::log_budget) ends that,
//! the writers have *outrun* the member. Another snapshot would probably fail in the same way, so a
//! voter waits longer before each one. The wait ends when the clients pause or a second voter fails.
//! Writers wait only for [a learner](super::throttle).

use std::collections::BTreeMap;

use raft::{Fitness, FollowerProgress, FollowerState, Index, Replica, ReplicaId};

/// The shortest and the longest wait of an outrun voter. With ticks of 50 ms, a second and ten minutes.
const WAIT_TICKS: (u64, u64) = (20, 12_000);
/// After so many ticks without an answer or a request, a member or the clients have stopped.
const SILENT_TICKS: u64 = 100;

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Transfers(BTreeMap<ReplicaId, Transfer>);

#[derive(Debug, Default)]
struct Transfer {
    stage: Stage,
    /// How long the latest snapshot has taken.
    ticks: u64,
    outrun: u32,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// It waits for a retry, or for the node's other snapshots.
    #[default]
    Queued,
    /// The snapshot has at least this index.
    Sending(Index),
    CatchingUp {
        silent_ticks: u64,
    },
    Waiting {
        ticks_left: u64,
    },
}

impl Transfers {
    /// Called when a member needs a snapshot. Returns whether to send it now.
    pub(super) fn request(&mut self, to: ReplicaId, is_learner: bool) -> bool {
        let it = self.0.entry(to).or_default();
        let is_outrun = matches!(it.stage, Stage::CatchingUp { .. });
        let wait = (it.ticks.max(WAIT_TICKS.0) << it.outrun.min(10)).min(WAIT_TICKS.1);
        it.outrun += u32::from(is_outrun);
        it.stage = if is_outrun && !is_learner {
            Stage::Waiting { ticks_left: wait }
        } else {
            Stage::Queued
        };
        it.stage == Stage::Queued
    }

    pub(super) fn begin(&mut self, to: ReplicaId, index: Index) {
        if let Some(it) = self.0.get_mut(&to) {
            (it.stage, it.ticks) = (Stage::Sending(index), 0);
        }
    }

    pub(super) fn end(&mut self, to: ReplicaId, is_installed: bool) {
        if let Some(it) = self.0.get_mut(&to) {
            it.stage = if is_installed {
                Stage::CatchingUp { silent_ticks: 0 }
            } else {
                Stage::Queued
            };
        }
    }

    /// The least index of the snapshot that a member is getting.
    pub(super) fn sent_at(&self, to: ReplicaId) -> Option<Index> {
        match self.0.get(&to)?.stage {
            Stage::Sending(index) => Some(index),
            _ => None,
        }
    }

    /// Whether any of them needs ticks.
    pub(super) fn are_running(&self) -> bool {
        self.0.values().any(|it| it.stage != Stage::Queued)
    }

    /// Whether a member was outrun and has not caught up since.
    pub(super) fn has_outrun(&self) -> bool {
        self.0.values().any(|it| it.outrun > 0)
    }

    /// Called once per tick. A replica that does not lead has no followers.
    pub(super) fn follow(
        &mut self,
        replica: &mut Replica,
        learner: Option<ReplicaId>,
        followers: &[FollowerProgress],
    ) {
        let fails = |it: &FollowerProgress| {
            Some(it.id) != learner
                && (!it.active
                    || it.fitness == Fitness::Full
                    || it.state == FollowerState::Snapshot)
        };
        self.0.retain(|&id, transfer| {
            let Some(member) = followers.iter().find(|it| it.id == id) else {
                return false;
            };
            match &mut transfer.stage {
                Stage::Queued => {}
                Stage::Sending(_) => transfer.ticks += 1,
                Stage::CatchingUp { silent_ticks } => {
                    *silent_ticks = if member.active { 0 } else { *silent_ticks + 1 };
                    if *silent_ticks > SILENT_TICKS || mutant!(PinEndsWithTransfer) {
                        return false;
                    }
                }
                Stage::Waiting { ticks_left } => {
                    *ticks_left = ticks_left.saturating_sub(1);
                    let is_needed = followers.iter().any(|it| it.id != id && fails(it));
                    if *ticks_left == 0 || is_needed || replica.idle_ticks() > Some(SILENT_TICKS) {
                        transfer.stage = Stage::Queued;
                        replica.snapshot_sent(id, Err(()));
                    }
                }
            }
            member.state != FollowerState::Replicate || member.next < replica.first_in_memory()
        });
    }

    /// The index after which a member needs the log, if it is the learner or has a snapshot.
    pub(super) fn pin(
        &self,
        member: &FollowerProgress,
        learner: Option<ReplicaId>,
    ) -> Option<Index> {
        match self.0.get(&member.id).map(|it| it.stage) {
            Some(Stage::Sending(index)) => Some(index),
            Some(Stage::CatchingUp { .. }) => Some(member.matched),
            _ => (learner == Some(member.id)).then_some(member.matched),
        }
    }
}
