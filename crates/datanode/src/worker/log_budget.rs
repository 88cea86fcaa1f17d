//! Limits the disk space that a node spends on log entries which other members lack.
//!
//! A member that was away catches up from the log, which is cheaper than a snapshot. So a group
//! keeps [a longer log](super::compaction) for it. But the member may never return, and the log
//! must not fill the disk. So all groups of a node share one *quota*, the *budget*
//! (`--catch-up-space`).
//!
//! Each group *claims* the entries that it keeps for other members, so an idle group takes nothing.
//! The budget grants the claims by priority. A group whose claim is refused purges those entries,
//! and the member then needs a snapshot.
//!
//! 1. Claims for the entries after a snapshot come first, because losing them wastes a transfer.
//! 2. Within each kind, the group with the least log for its size comes first. For a group with
//!    much log and few items, a snapshot costs little more than the log.
//!
//! For example, a budget of 512 MiB gets three claims:
//!
//! | kept for | log | shard's items | result |
//! |---|---|---|---|
//! | a snapshot | 200 MiB | 1,000 MiB | granted |
//! | a lagging member | 300 MiB | 3,000 MiB | granted: 500 MiB are used |
//! | a lagging member | 100 MiB | 100 MiB | refused |
//!
//! The budget itself refuses no write. But the [throttle](super::throttle) slows writers down, so
//! that the log after a learner's snapshot fits into a [share](SnapshotSpace) of the budget.

use std::collections::BTreeMap;

use model::ShardId;

use crate::tuning::Tuning;

/// For a member's snapshot, a group keeps this many times its part of the log without a claim.
pub(super) const PIN_FACTOR: u64 = 4;
/// The largest default of the budget. A node reads its whole log when it starts. Its log is long
/// while another node is away, and just then the majority needs a quick start.
pub(crate) const MOST_DEFAULT_BYTES: u64 = 4 << 30;
/// A budget of up to that size holds at most this many entries. Each entry takes up to 80 bytes of
/// memory in the log's index.
const MOST_ENTRIES: u64 = 3_000_000;
/// The log frees segments only while they take more than this many times what is needed.
const SEGMENT_FACTOR: u64 = 3;

/// Why a group keeps entries, in the order of priority. If the budget refuses a claim for one
/// reason, the group also purges what it keeps for the later ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeptFor {
    /// They follow a member's snapshot.
    Snapshot,
    /// A member is away or slow.
    Lag,
}

/// Entries that a group would purge if no member lacked them.
#[derive(Debug, Clone, Copy)]
pub struct Claim {
    /// The group that keeps them.
    pub(super) shard: ShardId,
    /// Why it keeps them.
    pub(super) kept_for: KeptFor,
    /// Their size in the log.
    pub(super) bytes: u64,
    /// Their number.
    pub(super) entries: u64,
    /// The size of the shard's items.
    pub(super) shard_bytes: u64,
}

/// The part of the budget that snapshots can count on. The throttle keeps their logs within it.
#[derive(Debug, Clone, Default)]
pub struct SnapshotSpace {
    /// Its size, for all groups together.
    bytes: u64,
    /// The least that an entry costs, in bytes.
    entry_bytes: u64,
    /// The groups of all workers that claim a part.
    claimants: Vec<ShardId>,
}

impl SnapshotSpace {
    /// A group's equal share, in bytes. The group counts even if it has no claim yet.
    pub(super) fn share_of(&self, shard: ShardId) -> u64 {
        let others = self.claimants.iter().filter(|it| **it != shard).count();
        self.bytes / (others as u64 + 1)
    }

    /// What entries of this total size and number take of a share.
    pub(super) fn cost(&self, bytes: u64, entries: u64) -> u64 {
        cost(bytes, entries, self.entry_bytes)
    }
}

/// What entries take of the budget. Each costs `entry_bytes` on average at least, which limits the
/// memory that many small ones take.
fn cost(bytes: u64, entries: u64, entry_bytes: u64) -> u64 {
    bytes.max(entries.saturating_mul(entry_bytes))
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct LogBudget {
    /// The size of the budget.
    bytes: u64,
    /// Claims for snapshots get this many bytes even from a smaller budget.
    least_for_snapshots: u64,
    /// The bytes that all groups together may keep without any claim.
    usual_bytes: u64,
    /// The size of the log on disk.
    segment_bytes: u64,
    /// Whether the disk is nearly full. Then the budget refuses every claim.
    is_space_short: bool,
    /// The latest claims of each worker, by the worker's number.
    by_worker: BTreeMap<usize, Vec<Claim>>,
}

impl LogBudget {
    pub(crate) fn new(tuning: &Tuning) -> Self {
        Self {
            bytes: tuning.catch_up_bytes,
            least_for_snapshots: PIN_FACTOR * tuning.group_log_bytes,
            usual_bytes: tuning.log_budget_bytes,
            segment_bytes: 0,
            is_space_short: false,
            by_worker: BTreeMap::new(),
        }
    }

    /// Records the latest measurement of the disk.
    pub(crate) fn set_disk(&mut self, segment_bytes: u64, is_space_short: bool) {
        self.segment_bytes = segment_bytes;
        self.is_space_short = is_space_short;
    }

    /// Replaces a worker's claims, and returns those of them that don't fit. Another worker learns
    /// of its refused claims when it renews them.
    pub(crate) fn refuse(&mut self, worker: usize, claims: Vec<Claim>) -> Vec<(ShardId, KeptFor)> {
        self.by_worker.insert(worker, claims);
        let cost = |it: &Claim| cost(it.bytes, it.entries, self.entry_bytes());
        // A fixed-point number with 32 bits after the point.
        let log_per_item_byte =
            |it: &Claim| (u128::from(cost(it)) << 32) / u128::from(it.shard_bytes.max(1));
        let mut all: Vec<_> = (self.by_worker.iter())
            .flat_map(|(&owner, claims)| claims.iter().map(move |it| (owner, it)))
            .collect();
        all.sort_by_cached_key(|(_, it)| (it.kept_for, log_per_item_byte(it)));
        let mut used = 0;
        let mut refused = Vec::new();
        for (owner, claim) in all {
            if used + cost(claim) <= self.limit(claim.kept_for) || mutant!(LogBudgetIgnored) {
                used += cost(claim);
            } else if owner == worker {
                refused.push((claim.shard, claim.kept_for));
            }
        }
        refused
    }

    /// What snapshots can count on. It is only a third of the budget, because the
    /// [limit](Self::limit) can fall to that at any time.
    pub(crate) fn snapshot_space(&self) -> SnapshotSpace {
        if self.is_space_short {
            return SnapshotSpace::default();
        }
        let claims = self.by_worker.values().flatten();
        let for_snapshots = claims.filter(|it| it.kept_for == KeptFor::Snapshot);
        SnapshotSpace {
            bytes: self.bytes / SEGMENT_FACTOR,
            entry_bytes: self.entry_bytes(),
            claimants: for_snapshots.map(|it| it.shard).collect(),
        }
    }

    /// The least that an entry costs, in bytes.
    fn entry_bytes(&self) -> u64 {
        self.bytes.min(MOST_DEFAULT_BYTES) / MOST_ENTRIES
    }

    /// The most that the granted claims may cost together, when one of this kind is added.
    fn limit(&self, kept_for: KeptFor) -> u64 {
        if self.is_space_short {
            return 0;
        }
        // Kept entries are scattered over segments, which can take three times their size. If the
        // segments exceed the budget, a third of it is the limit that makes the log free some.
        let extra_on_disk = self.segment_bytes.saturating_sub(self.usual_bytes);
        let limit = if extra_on_disk > self.bytes {
            self.bytes / SEGMENT_FACTOR
        } else {
            self.bytes
        };
        match kept_for {
            KeptFor::Snapshot => limit.max(self.least_for_snapshots),
            KeptFor::Lag => limit,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::KeptFor::{Lag, Snapshot};
    use super::*;

    fn claim(number: u32, kept_for: KeptFor, mib: u64, shard_mib: u64) -> Claim {
        Claim {
            shard: ShardId::new(1, number),
            kept_for,
            bytes: mib << 20,
            entries: 1,
            shard_bytes: shard_mib << 20,
        }
    }

    fn budget(mib: u64) -> LogBudget {
        LogBudget::new(&Tuning {
            catch_up_bytes: mib << 20,
            ..Tuning::default()
        })
    }

    #[test]
    fn the_group_with_the_most_log_for_its_size_loses_first_and_a_snapshot_last() {
        let claims = [
            claim(0, Lag, 100, 100),
            claim(1, Lag, 300, 3000),
            claim(2, Snapshot, 200, 10),
        ];
        for (mib, segment_mib, is_short, expected) in [
            (600, 600 + 512, false, &[][..]),
            (599, 0, false, &[0]),
            (1500, 1501 + 512, false, &[0]),
            (0, 0, false, &[0, 1]),
            (600, 0, true, &[0, 1, 2]),
        ] {
            let mut budget = budget(mib);
            budget.set_disk(segment_mib << 20, is_short);
            // Each claim has its own worker.
            let mut round = || -> Vec<_> {
                let refused = (0..3).flat_map(|it| budget.refuse(it, vec![claims[it]]));
                refused.map(|(shard, _)| shard.number).collect()
            };
            round();
            assert_eq!(round(), expected, "{mib} MiB");
        }
    }

    #[test]
    fn the_snapshots_of_all_workers_share_a_third_unless_space_is_short() {
        let mut budget = budget(3600);
        let mib_of = |budget: &LogBudget, number| {
            budget.snapshot_space().share_of(ShardId::new(1, number)) >> 20
        };
        budget.refuse(0, vec![claim(0, Snapshot, 300, 1), claim(1, Lag, 300, 1)]);
        assert_eq!([mib_of(&budget, 0), mib_of(&budget, 2)], [1200, 600]);
        budget.refuse(1, vec![claim(2, Snapshot, 300, 1)]);
        assert_eq!([mib_of(&budget, 0), mib_of(&budget, 2)], [600, 600]);
        budget.set_disk(0, true);
        assert_eq!(mib_of(&budget, 0), 0);
    }

    #[test]
    fn small_entries_count_by_their_memory() {
        for (entries, refused) in [(2_900_000, 0), (3_100_000, 1)] {
            let claim = Claim {
                entries,
                ..claim(0, Lag, 300, 3000)
            };
            assert_eq!(budget(4096).refuse(0, vec![claim]).len(), refused);
        }
    }
}
