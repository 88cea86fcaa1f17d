//! What the controller and operators learn about the node's change logs and indexes. It is updated
//! one shard at a time, so that unchanged shards cost nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use model::{Feed, IndexFault, Progress, ShardId};
use shard::Configured;

use super::links::Links;
use crate::tables::TableMap;

/// See the [module](self).
#[derive(Default)]
pub(super) struct Census {
    /// The sizes of the change logs that have changes, and their sum.
    logs: BTreeMap<ShardId, u64>,
    log_bytes: u64,
    /// The replicas whose change logs TTL can fill.
    expiring: BTreeSet<ShardId>,
    /// Whether a change log was counted since the space was last shared.
    has_changed: bool,
    /// The led shards that have given up an index.
    abandoned: BTreeSet<ShardId>,
    /// The led shards whose streams have lost changes, with the time of the last such change.
    cut: BTreeMap<ShardId, u64>,
}

impl Census {
    /// `None`: the replica has no change log, or is gone.
    pub(super) fn count_log(&mut self, shard: ShardId, progress: Option<&Progress>) {
        let before = self.logs.remove(&shard);
        self.log_bytes -= before.unwrap_or(0);
        self.has_changed |= before.is_some() || progress.is_some();
        if let Some(progress) = progress.filter(|it| it.trimmed < it.last) {
            self.logs.insert(shard, progress.bytes);
            self.log_bytes += progress.bytes;
        }
    }

    pub(super) fn set_expiring(&mut self, shard: ShardId, is_expiring: bool) {
        self.has_changed |= if is_expiring {
            self.expiring.insert(shard)
        } else {
            self.expiring.remove(&shard)
        };
    }

    /// The share once TTL has filled all its logs. The first log of a wave can't keep more.
    fn expiry_share(&self, space: u64) -> u64 {
        let others = self
            .logs
            .iter()
            .filter(|(shard, _)| !self.expiring.contains(shard));
        let filled = self.expiring.iter().map(|_| u64::MAX);
        share(
            space,
            others.map(|(_, bytes)| *bytes).chain(filled).collect(),
        )
    }

    /// `None`: the node does not lead the shard, or the shard has no features.
    pub(super) fn note_faults(
        &mut self,
        links: &Links,
        tables: &TableMap,
        shard: ShardId,
        led: Option<&Configured>,
    ) {
        // ZooKeeper has lost a version, or an index must be built again.
        let is_doubted = led.is_some_and(|it| {
            let recorded = tables.get(&shard.table).map(|table| table.features.version);
            recorded.is_some_and(|version| version < it.schema.features.version)
                || it.index_feeds().any(|feed| feed.fault.is_some())
        });
        links.readers.board().set_doubted(shard, is_doubted);
        self.abandoned.remove(&shard);
        self.cut.remove(&shard);
        let Some(led) = led else { return };
        let is_abandoned = |feed: &Feed| feed.fault == Some(IndexFault::Abandoned);
        if led.index_feeds().any(is_abandoned) {
            self.abandoned.insert(shard);
        }
        if led.progress.cut_millis > retained_from(links) {
            self.cut.insert(shard, led.progress.cut_millis);
        }
    }

    /// Publishes the size of the change logs, and their share of the space. If that has fallen, the
    /// logs that exceed it are woken. Returns these logs, or `None` if no size has changed.
    pub(super) fn share_space(&mut self, links: &Links) -> Option<Vec<ShardId>> {
        if !std::mem::take(&mut self.has_changed) {
            return None;
        }
        let (board, space) = (links.readers.board(), links.tuning.change_log_bytes);
        board
            .change_log_bytes
            .store(self.log_bytes, Ordering::Relaxed);
        board
            .change_logs
            .store(self.logs.len() as u64, Ordering::Relaxed);
        board
            .expiry_claims
            .store(space - self.expiry_share(space), Ordering::Relaxed);
        let share = share(space, self.logs.values().copied().collect());
        let large = self.logs.iter().filter(|(_, bytes)| **bytes > share);
        let large: Vec<_> = large.map(|(shard, _)| *shard).collect();
        let claims = space - share;
        if board.change_log_claims.swap(claims, Ordering::Relaxed) < claims {
            for &shard in &large {
                board.wake(shard);
            }
        }
        Some(large)
    }

    pub(super) fn report_troubles(&self, links: &Links, tables: &TableMap) {
        let board = links.readers.board();
        let abandoned = self
            .abandoned
            .first()
            .and_then(|shard| tables.get(&shard.table));
        let abandoned = abandoned.map(|table| {
            let name = &table.name;
            format!(
                "an index of table {name} was too far behind: it gets no writes until it is \
                 built again"
            )
        });
        links
            .readers
            .set_trouble("abandoned indexes", abandoned.unwrap_or_default());

        let from = retained_from(links);
        let cut = self.cut.iter().find(|(_, millis)| **millis > from);
        let cut = cut.and_then(|(shard, _)| tables.get(&shard.table));
        let cut = cut.map(|table| {
            let name = &table.name;
            let why = if board.space_is_short.load(Ordering::Relaxed) {
                "the disk is nearly full"
            } else {
                "raise --change-log-space, unless the disk was nearly full"
            };
            format!("the stream of table {name} keeps less than 24 hours: {why}")
        });
        links
            .readers
            .set_trouble("streams", cut.unwrap_or_default());
    }
}

/// The largest size that a change log may have, so that logs of these sizes fit into the space. Small
/// logs leave what they don't use to the large ones. So no log exceeds it while all fit.
fn share(mut space: u64, mut sizes: Vec<u64>) -> u64 {
    sizes.sort_unstable();
    let mut count = sizes.len() as u64;
    for size in sizes {
        if count == 1 || size > space / count || mutant!(ChangeLogsShareEqually) {
            break;
        }
        (space, count) = (space - size, count - 1);
    }
    space / count.max(1)
}

/// The time from which streams should have their changes.
fn retained_from(links: &Links) -> u64 {
    let now = links.clock.now().wall_millis;
    now.saturating_sub(links.tuning.stream_millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_are_cut_only_beyond_the_space_and_then_the_largest_first() {
        for (sizes, expected) in [
            (vec![], 100),
            (vec![500], 100),
            (vec![75, 1], 99),
            (vec![10, 60, 30], 60),
            (vec![10, 70, 30], 60),
            (vec![10, 70, 50], 45),
            (vec![40, 70, 50], 33),
        ] {
            assert_eq!(share(100, sizes.clone()), expected, "{sizes:?}");
        }
    }

    #[test]
    fn ttl_leaves_space_for_the_logs_that_it_has_yet_to_fill() {
        let mut census = Census::default();
        census.logs.insert(ShardId::new(1, 0), 10);
        census.logs.insert(ShardId::new(2, 0), 5);
        for (number, is_expiring, expected) in [(0, true, 90), (1, true, 45), (0, false, 85)] {
            census.set_expiring(ShardId::new(2, number), is_expiring);
            assert_eq!(census.expiry_share(100), expected);
        }
    }

    #[test]
    fn the_sums_follow_logs_that_grow_empty_and_leave() {
        let mut census = Census::default();
        for (number, changes, expected) in [
            (0, Some(1), (1, 10)),
            (1, Some(2), (2, 30)),
            (0, Some(5), (2, 70)),
            (1, Some(0), (1, 50)),
            (0, None, (0, 0)),
            (0, None, (0, 0)),
        ] {
            let progress = changes.map(|last| Progress {
                last,
                bytes: 10 * last,
                ..Progress::default()
            });
            census.count_log(ShardId::new(1, number), progress.as_ref());
            assert_eq!((census.logs.len(), census.log_bytes), expected);
        }
    }
}
