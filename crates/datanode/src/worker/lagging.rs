//! Lets a member that was away or slow catch up from the log, without overloading it.
//!
//! A leader reads old entries from its disk (it *fetches* them) faster than a follower applies
//! them. Without a limit, they would overflow the [queue to the peer](crate::peers), or fill the
//! peer's [backlog](super::disks). A node with a full backlog refuses the writes of all shards that
//! it leads. So a *sliding window* limits the fetched bytes that a follower has not acknowledged.
//!
//! For example, with the default tuning a worker has a window of 8 MiB. If four of its groups have
//! a follower that catches up, each group gets 2 MiB. Each other group keeps 16 KiB, so that it can
//! begin to fetch before the next tick.
//!
//! # Which entries a member needs
//!
//! The leader's heartbeats name the first entry that any member needs. So every replica keeps that
//! entry, and a new leader knows it even for members that have not answered yet. After a restart,
//! all entries count as needed until a leader or the member itself says otherwise.
//! [`compaction`](super::compaction) decides for how long a replica keeps them.

use model::ShardId;
use raft::{FollowerProgress, FollowerState, Index};

use super::group::{Group, Inherited, Running};
use super::state::Worker;

/// Limit for the fetched entries that a node has in flight to a peer: half of what its queue holds.
const NODE_FETCH_BYTES: usize = 16 << 20;
/// Fetched entries take at most one of this many parts of the peer's backlog, so that they never
/// fill it. This node assumes that the peer's limit equals its own.
const BACKLOG_PART: usize = 8;
/// The smallest window of a group, so that each follower makes progress.
const LEAST_FETCH_BYTES: usize = 16 << 10;

impl Worker {
    /// Divides this worker's window equally between `shards`, whose followers are catching up.
    pub(super) fn share_fetches(&mut self, shards: &[ShardId]) {
        let queue_limit = NODE_FETCH_BYTES / self.tuning.workers.max(2);
        let backlog_limit = self.tuning.max_backlog_bytes / BACKLOG_PART;
        let window = queue_limit.min(backlog_limit);
        for shard in shards {
            if let Some(Group::Running(group)) = self.groups.get_mut(shard) {
                let share = (window / shards.len()).max(LEAST_FETCH_BYTES);
                group.replica.set_fetch_bytes(share);
            }
        }
    }
}

impl Running {
    /// Called once per tick. Returns whether this replica leads a follower that is catching up.
    pub(super) fn follow_lagging(&mut self, followers: &[FollowerProgress]) -> bool {
        // `share_fetches` widens the window again in this tick, if the group needs it.
        self.replica.set_fetch_bytes(LEAST_FETCH_BYTES);
        if !self.is_leader() {
            return false;
        }
        let inherited = self.inherited_first_needed();
        let served_from_log = || {
            followers
                .iter()
                .filter(|it| it.state != FollowerState::Snapshot)
        };
        let needed_by_followers = served_from_log().map(|it| match it.matched {
            // This leader does not know the follower's log yet.
            Index(0) => inherited,
            matched => matched.next(),
        });
        let needed_after_snapshot = self.pinned_for(followers).map(Index::next);
        let end_of_log = self.replica.persisted_index().next();
        let first_needed = needed_by_followers
            .filter(|it| *it > self.lagging.given_up)
            .chain(needed_after_snapshot)
            .fold(end_of_log, Index::min);
        self.replica.set_first_needed(first_needed);
        served_from_log().any(|it| it.active && it.next <= self.replica.committed())
    }

    /// The first entry that a member needed when this leader's term began. The first call in a term
    /// records it, before this leader replaces the value from its predecessor.
    fn inherited_first_needed(&mut self) -> Index {
        let term = self.replica.term();
        if let Some(inherited) = self.lagging.inherited
            && inherited.term == term
        {
            return inherited.first_needed;
        }
        let first_needed = match self.replica.first_needed() {
            // The former leader has named no entry, so the whole log counts as needed.
            Index(0) => {
                let (purged, _) = self.replica.snapshot_point();
                purged.next()
            }
            named => named,
        };
        self.lagging.inherited = Some(Inherited { term, first_needed });
        first_needed
    }

    /// The index after which a member needs the log. `None` if this replica has already purged
    /// entries that the member needs.
    pub(super) fn lagging_at(&self) -> Option<Index> {
        let first_needed = self.replica.first_needed();
        let keeps_log = self.is_leader() || !mutant!(OnlyLeaderKeepsLog);
        (keeps_log && first_needed > self.lagging.given_up).then(|| first_needed.previous())
    }

    /// Called after a purge of the log up to `index`.
    pub(super) fn note_purge(&mut self, index: Index) {
        if index >= self.replica.first_needed() {
            self.lagging.given_up = index;
        }
    }
}
