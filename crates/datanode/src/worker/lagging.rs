//! Members that catch up from the log: which entries they need, and how fast they get them.
//!
//! The leader's heartbeats name the first entry that any member needs. So every replica keeps it, and
//! a new leader knows it for members that it has never heard. After a restart, all entries count as
//! needed until a leader or the member itself says otherwise.

use model::ShardId;
use raft::{FollowerProgress, FollowerState, Index};

use super::group::{Group, Running};
use super::state::Worker;

/// The fetched entries that a node has under way to a peer: half of what its queue holds.
const NODE_FETCH_BYTES: usize = 16 << 20;
/// They take at most this fraction of the peer's backlog, so that it never gets full of them.
const BACKLOG_PART: usize = 8;
const LEAST_FETCH_BYTES: usize = 16 << 10;

impl Worker {
    /// Shares the window for fetched entries between the groups that send some.
    pub(super) fn share_fetches(&mut self, shards: &[ShardId]) {
        let window = (NODE_FETCH_BYTES / self.tuning.workers.max(2))
            .min(self.tuning.max_backlog_bytes / BACKLOG_PART);
        for shard in shards {
            if let Some(Group::Running(group)) = self.groups.get_mut(shard) {
                group
                    .replica
                    .set_fetch_bytes((window / shards.len()).max(LEAST_FETCH_BYTES));
            }
        }
    }
}

impl Running {
    /// Called once per tick. Returns whether this replica leads a follower that is catching up.
    pub(super) fn follow_lagging(&mut self, followers: &[FollowerProgress]) -> bool {
        self.replica.set_fetch_bytes(LEAST_FETCH_BYTES);
        if !self.is_leader() {
            return false;
        }
        if self.lagging.inherited.0 != self.replica.term() {
            let first = match self.replica.first_needed() {
                Index(0) => self.replica.snapshot_point().0.next(),
                told => told,
            };
            self.lagging.inherited = (self.replica.term(), first);
        }
        let in_log = || {
            followers
                .iter()
                .filter(|it| it.state != FollowerState::Snapshot)
        };
        let needed = in_log().map(|it| match it.matched {
            Index(0) => self.lagging.inherited.1,
            matched => matched.next(),
        });
        let first = needed
            .filter(|it| *it > self.lagging.given_up)
            .chain(self.pinned_for(followers).map(Index::next))
            .fold(self.replica.persisted_index().next(), Index::min);
        self.replica.set_first_needed(first);
        in_log().any(|it| it.active && it.next <= self.replica.committed())
    }

    /// The index after which a member needs the log.
    pub(super) fn lagging_at(&self) -> Option<Index> {
        let first = self.replica.first_needed();
        let is_kept = self.is_leader() || !mutant!(OnlyLeaderKeepsLog);
        (is_kept && first > self.lagging.given_up).then(|| first.previous())
    }

    pub(super) fn note_purge(&mut self, index: Index) {
        if index >= self.replica.first_needed() {
            self.lagging.given_up = index;
        }
    }
}
