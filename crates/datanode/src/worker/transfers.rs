//! Follows each member that needs a snapshot until it has caught up, so that one snapshot suffices.
//!
//! After a snapshot, a member needs the entries that clients wrote during the transfer. So the
//! leader keeps (*pins*) its log from the transfer's start. If the [budget](super::log_budget)
//! makes it purge those entries, the writers have *outrun* the member, which needs a new snapshot.
//!
//! That one would probably fail in the same way, and each snapshot reads the whole shard. So the
//! leader uses *exponential backoff* for a voter. The first wait is as long as the last snapshot
//! took, and it doubles with each further failure. For example, if each snapshot takes a minute,
//! the voter waits 1, 2, 4 and 8 minutes, and then 10 minutes each time.
//!
//! The wait ends early in two cases:
//!
//! * The clients pause for 5 s, so a snapshot can succeed.
//! * A second voter fails, so the group needs this one for its majority.
//!
//! The leader never slows writers down for a voter. A learner does not wait, and the leader
//! [throttles](super::throttle) the writers for it instead.

use std::collections::BTreeMap;

use raft::{Fitness, FollowerProgress, FollowerState, Index, Replica, ReplicaId};

/// The shortest wait of an outrun voter. With ticks of 50 ms, a second.
const MIN_WAIT_TICKS: u64 = 20;
/// Its longest wait. With ticks of 50 ms, ten minutes.
const MAX_WAIT_TICKS: u64 = 12_000;
/// This many doublings take the shortest wait beyond the longest. More could overflow.
const MAX_DOUBLINGS: u32 = 10;
/// After so many ticks without an answer or a request, a member or the clients have stopped.
const SILENT_TICKS: u64 = 100;

/// The transfers of one group. See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Transfers {
    /// A member stays here from its first request for a snapshot until it has caught up.
    by_member: BTreeMap<ReplicaId, Transfer>,
}

/// The snapshots for one member.
#[derive(Debug, Default)]
struct Transfer {
    /// How far the latest snapshot has come.
    stage: Stage,
    /// For how many ticks the leader has sent the latest snapshot.
    sending_ticks: u64,
    /// How often the writers have outrun the member.
    times_outrun: u32,
}

impl Transfer {
    /// How long an outrun voter waits for its next snapshot.
    fn backoff_ticks(&self) -> u64 {
        let first_wait = self.sending_ticks.max(MIN_WAIT_TICKS);
        let doublings = self.times_outrun.min(MAX_DOUBLINGS);
        (first_wait << doublings).min(MAX_WAIT_TICKS)
    }
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The snapshot waits for a retry, or for the node's other snapshots.
    #[default]
    Queued,
    /// The leader is sending the snapshot, which has at least this index.
    Sending(Index),
    /// The member has installed the snapshot, and gets the entries after it.
    CatchingUp {
        /// For how many ticks in a row the member has been silent.
        silent_ticks: u64,
    },
    /// The writers have outrun this voter, and the leader backs off.
    Waiting {
        /// The rest of the wait.
        ticks_left: u64,
    },
}

impl Transfers {
    /// Called when a member needs a snapshot. Returns whether to send it now.
    pub(super) fn request(&mut self, to: ReplicaId, is_learner: bool) -> bool {
        let it = self.by_member.entry(to).or_default();
        // A member that has just installed a snapshot needs another only if its entries are purged.
        let is_outrun = matches!(it.stage, Stage::CatchingUp { .. });
        let wait = it.backoff_ticks();
        if is_outrun {
            it.times_outrun += 1;
        }
        it.stage = if is_outrun && !is_learner {
            Stage::Waiting { ticks_left: wait }
        } else {
            Stage::Queued
        };
        it.stage == Stage::Queued
    }

    /// Called when the node begins to send a snapshot that has at least this index.
    pub(super) fn begin(&mut self, to: ReplicaId, index: Index) {
        if let Some(it) = self.by_member.get_mut(&to) {
            it.stage = Stage::Sending(index);
            it.sending_ticks = 0;
        }
    }

    /// Called when the member has installed the snapshot, or the transfer has failed.
    pub(super) fn end(&mut self, to: ReplicaId, is_installed: bool) {
        if let Some(it) = self.by_member.get_mut(&to) {
            it.stage = if is_installed {
                Stage::CatchingUp { silent_ticks: 0 }
            } else {
                Stage::Queued
            };
        }
    }

    /// The least index of the snapshot that a member is getting.
    pub(super) fn sent_at(&self, to: ReplicaId) -> Option<Index> {
        match self.by_member.get(&to)?.stage {
            Stage::Sending(index) => Some(index),
            _ => None,
        }
    }

    /// Whether any transfer needs ticks.
    pub(super) fn are_running(&self) -> bool {
        self.by_member.values().any(|it| it.stage != Stage::Queued)
    }

    /// Whether a member was outrun and has not caught up since.
    pub(super) fn has_outrun(&self) -> bool {
        self.by_member.values().any(|it| it.times_outrun > 0)
    }

    /// Called once per tick: advances the transfers, and forgets those that are over. A replica
    /// that does not lead has no `followers`, so it forgets all.
    pub(super) fn follow(
        &mut self,
        replica: &mut Replica,
        learner: Option<ReplicaId>,
        followers: &[FollowerProgress],
    ) {
        let is_failed_voter = |it: &FollowerProgress| {
            let takes_no_entries =
                !it.active || it.fitness == Fitness::Full || it.state == FollowerState::Snapshot;
            Some(it.id) != learner && takes_no_entries
        };
        self.by_member.retain(|&id, transfer| {
            let Some(member) = followers.iter().find(|it| it.id == id) else {
                return false;
            };
            match &mut transfer.stage {
                Stage::Queued => {}
                Stage::Sending(_) => transfer.sending_ticks += 1,
                Stage::CatchingUp { silent_ticks } => {
                    *silent_ticks = if member.active { 0 } else { *silent_ticks + 1 };
                    if *silent_ticks > SILENT_TICKS || mutant!(PinEndsWithTransfer) {
                        return false;
                    }
                }
                Stage::Waiting { ticks_left } => {
                    *ticks_left = ticks_left.saturating_sub(1);
                    let other_voter_fails = followers
                        .iter()
                        .any(|it| it.id != id && is_failed_voter(it));
                    let clients_pause = replica.idle_ticks() > Some(SILENT_TICKS);
                    if *ticks_left == 0 || other_voter_fails || clients_pause {
                        transfer.stage = Stage::Queued;
                        // After a failed snapshot, Raft requests another one.
                        replica.snapshot_sent(id, Err(()));
                    }
                }
            }
            let has_caught_up = member.state == FollowerState::Replicate
                && member.next >= replica.first_in_memory();
            !has_caught_up
        });
    }

    /// The index after which a member needs the log, if it is the learner or has a snapshot.
    pub(super) fn pin(
        &self,
        member: &FollowerProgress,
        learner: Option<ReplicaId>,
    ) -> Option<Index> {
        match self.by_member.get(&member.id).map(|it| it.stage) {
            Some(Stage::Sending(index)) => Some(index),
            Some(Stage::CatchingUp { .. }) => Some(member.matched),
            _ => (learner == Some(member.id)).then_some(member.matched),
        }
    }
}
