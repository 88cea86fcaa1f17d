//! Decides which part of a group's log can be purged.
//!
//! The log is the only write-ahead log of the state. So it is purged only up to the index that the
//! state store has made durable:
//!
//! ```text
//! purged ≤ durable ≤ applied ≤ committed ≤ last
//! ```
//!
//! Within that limit, a group keeps the entries that its followers still lack, up to a number of
//! bytes. Beyond that number, the follower that is furthest behind gets a snapshot instead.

use model::ShardId;
use raft::Index;
use storage::log::Record;

use super::group::{Group, Running};
use super::state::{Turn, Worker};
use crate::tuning::Tuning;

/// While a snapshot is being sent to a follower, the log keeps the entries after it. The limit is
/// this many times the group's usual one.
pub(super) const PIN_FACTOR: u64 = 4;

impl Worker {
    /// Regularly asks for the state store to be made durable if it has changed.
    pub(super) fn maintain_store(&mut self, turn: &mut Turn) {
        // Only one request at a time. Otherwise requests would pile up while a disk hangs.
        if turn.now.monotonic_millis < self.next_persist_millis || self.persisting {
            return;
        }
        self.next_persist_millis =
            turn.now.monotonic_millis + self.tuning.store_persist_interval_millis;
        self.unpersisted.extend(&self.awake);
        let mut points = Vec::new();
        self.unpersisted
            .retain(|shard| match self.groups.get(shard) {
                Some(Group::Running(group)) if group.replica.applied_index() > group.durable => {
                    points.push((*shard, group.replica.applied_index()));
                    true
                }
                _ => false,
            });
        if !points.is_empty() {
            self.persisting = true;
            turn.outputs.persist_store = Some(points);
        }
    }

    pub(super) fn store_durable(&mut self, points: Vec<(ShardId, Index)>, turn: &mut Turn) {
        for (shard, index) in points {
            if let Some(Group::Running(group)) = self.groups.get_mut(&shard) {
                group.durable = group.durable.max(index);
                self.compact(shard, turn);
            }
        }
    }

    /// Purges a group's log if enough can be purged.
    pub(super) fn compact(&mut self, shard: ShardId, turn: &mut Turn) {
        let portion = self.tuning.log_budget_bytes / (self.groups.len() as u64).max(1);
        let bound = portion.clamp(
            self.tuning.group_log_bytes.min(MIN_BOUND),
            self.tuning.group_log_bytes,
        );
        if let Some(Group::Running(group)) = self.groups.get_mut(&shard)
            && let Some(record) = group.purge(shard, bound, &self.tuning)
        {
            turn.records.push(record);
        }
    }
}

/// Each group may keep this much of its log, however many groups there are.
const MIN_BOUND: u64 = 1024 * 1024;

impl Running {
    /// Whether a write must wait for a learner, see [`throttle`](super::throttle).
    pub(super) fn is_throttled(&mut self, ticks: u64, tuning: &Tuning) -> bool {
        let is_sending = self
            .learner()
            .is_some_and(|id| self.sending.contains_key(&id));
        // The rest is for the time in which the learner catches up with the log.
        let limit = (PIN_FACTOR - 1) * tuning.group_log_bytes;
        self.throttle
            .refuses(is_sending, ticks, self.log_size.bytes(), limit)
            || self.spares_witness(tuning)
    }

    /// Decides whether a purge is worthwhile, and up to which index.
    fn purge(&mut self, group: ShardId, bound: u64, tuning: &Tuning) -> Option<Record> {
        if mutant!(LogNeverCompacted) {
            return None;
        }
        let durable = if mutant!(CompactionBeyondDurable) {
            self.replica.applied_index()
        } else {
            self.durable
        };
        let mut limit = if self.log_size.bytes() > bound {
            durable
        } else if self.is_leader() {
            let followers = self.replica.progress();
            let replicated = followers.iter().map(|follower| follower.matched).min();
            replicated.unwrap_or(Index(0))
        } else {
            // A follower doesn't know what the others have. It keeps the entries that it would need
            // as their leader.
            Index(0)
        };
        let most = if self.learner().is_some() {
            PIN_FACTOR * tuning.group_log_bytes
        } else {
            PIN_FACTOR * bound
        };
        if let Some(pinned) = self.pinned().filter(|_| self.log_size.bytes() < most) {
            limit = limit.min(pinned);
        }
        let ((index, term), bytes) = self
            .log_size
            .purgeable(limit.min(durable).min(self.replica.persisted_index()))?;
        // Small purges aren't worth a record each.
        if bytes < bound / 4 {
            return None;
        }
        self.log_size.purged(index);
        self.replica.compacted(index, term);
        Some(Record::Purge {
            group,
            index: index.0,
            term: term.0,
        })
    }
}
