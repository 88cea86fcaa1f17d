//! Finds out whether this node's wall clock is wrong.
//!
//! A leader judges the age of each write by its own clock, so a leader with a wrong clock refuses
//! valid writes. A node therefore compares its clock with those of a few other nodes: regularly,
//! and at once after its clock was set. While most of them disagree, it hands over its leaderships
//! and reports the reason.
//!
//! Only answers count, and it takes two nodes to outvote one. So a node that is cut off is never
//! wrong, nor is a node in a cluster of one or two.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use api::internal::DescribeRequest;
use environment::{Clock, Now, join_all};
use locks::watch;
use model::limits::MAX_CLOCK_AHEAD_MILLIS;
use model::{CollectTree as _, NodeId};
use rpc::ConnectionPool;

use crate::replica_readers::ReplicaReaders;
use crate::runtime::Workers;
use crate::stalls::Check;
use crate::tables::Tables;
use crate::worker::Input;

/// The number of nodes that a node asks, whatever the size of the cluster.
const WITNESSES: usize = 4;
/// The time between two comparisons, in milliseconds.
const COMPARE_MILLIS: u64 = 5_000;
/// How often the node checks whether a comparison is due.
const INTERVAL: Duration = Duration::from_millis(500);
/// The time limit for another node's answer.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);
/// A wall clock was set if it has moved by this much more or less than the monotonic clock.
const JUMP_MILLIS: u64 = 1_000;

/// See the [module](self).
#[derive(Clone)]
pub(super) struct ClockCheck {
    pub(super) node: NodeId,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) tables: watch::Receiver<Tables>,
    pub(super) pool: Arc<ConnectionPool>,
    pub(super) workers: Workers,
    pub(super) readers: ReplicaReaders,
}

impl ClockCheck {
    /// Runs until it is dropped.
    pub(super) async fn run(self) -> Infallible {
        let mut wrong = self.readers.board().wrong_clock.load(Ordering::Relaxed);
        let mut compared: Option<Now> = None;
        loop {
            tokio::time::sleep(INTERVAL).await;
            let now = self.clock.now();
            if compared.is_some_and(|compared| !is_due(compared, now)) {
                continue;
            }
            let asked = witnesses(self.node, &self.nodes());
            let answers = join_all(asked.into_iter().map(|node| self.offset_from(node))).await;
            let offsets: Vec<i64> = answers.into_iter().flatten().collect();
            // A node that has just started knows no other node yet, and must not wait long.
            compared = (!offsets.is_empty()).then_some(now);
            let error = clock_error(&offsets, wrong);
            let trouble = error.map_or_default(explain);
            if error.is_some() != wrong {
                wrong = error.is_some();
                self.announce(wrong, &trouble);
            }
            self.readers.set_trouble("clock", trouble);
            self.readers.board().stalls.step(Check::Clock);
        }
    }

    /// All nodes that have replicas.
    fn nodes(&self) -> BTreeSet<NodeId> {
        let tables = self.tables.borrow().clone();
        let shards = tables.values().flat_map(|table| &table.shards);
        shards
            .flat_map(|shard| &shard.nodes)
            .copied()
            .collect_tree()
    }

    /// See [`offset`]. `None` if the node does not tell its time.
    async fn offset_from(&self, node: NodeId) -> Option<i64> {
        let request = DescribeRequest {
            // Asks for a table that does not exist, so that the node describes no replicas.
            table: u64::MAX,
            totals_only: true,
            ..DescribeRequest::default()
        };
        let describe = async |mut client: rpc::Client| client.describe(request).await;
        let before = self.clock.now().wall_millis;
        let answer = self.pool.call(node, ASK_TIMEOUT, describe).await.ok()?;
        let after = self.clock.now().wall_millis;
        let is_told = answer.node == node.0 && answer.wall_millis != 0;
        is_told.then(|| offset(before, answer.wall_millis, after))
    }

    fn announce(&self, wrong: bool, trouble: &str) {
        if wrong {
            tracing::warn!("{trouble}");
        } else {
            tracing::info!("other nodes no longer contradict this node's clock");
        }
        let board = self.readers.board();
        board.wrong_clock.store(wrong, Ordering::Relaxed);
        self.workers.send_all(|| Input::WrongClock(wrong));
    }
}

/// Whether the last comparison is old, or the wall clock was set since.
fn is_due(compared: Now, now: Now) -> bool {
    let passed = now
        .monotonic_millis
        .saturating_sub(compared.monotonic_millis);
    let expected = compared.wall_millis.saturating_add(passed);
    passed >= COMPARE_MILLIS || now.wall_millis.abs_diff(expected) > JUMP_MILLIS
}

/// The nodes that follow `own` in the circle of ids. So each node is asked equally often.
fn witnesses(own: NodeId, nodes: &BTreeSet<NodeId>) -> Vec<NodeId> {
    let circle = nodes.range(own..).chain(nodes.range(..own)).copied();
    circle.filter(|&node| node != own).take(WITNESSES).collect()
}

/// By how many milliseconds this node's clock is at least ahead of another one. Negative if it is
/// behind. The other node read `theirs` between this node's readings `before` and `after`, so a slow
/// answer never looks like a wrong clock.
fn offset(before: u64, theirs: u64, after: u64) -> i64 {
    let own = theirs.clamp(before.min(after), before.max(after));
    let millis = i64::try_from(own.abs_diff(theirs)).unwrap_or(i64::MAX);
    if own < theirs { -millis } else { millis }
}

/// The error of this node's clock, if the offsets from other clocks show that it is wrong. The node
/// has a vote for its own clock, unless that `was_wrong` at the last comparison.
fn clock_error(offsets: &[i64], was_wrong: bool) -> Option<i64> {
    let is_far = |offset: &i64| offset.unsigned_abs() > MAX_CLOCK_AHEAD_MILLIS;
    let far: Vec<i64> = offsets.iter().copied().filter(is_far).collect();
    let agreeing = offsets.len() - far.len() + usize::from(!was_wrong);
    let is_outvoted = far.len() > agreeing;
    let least = far.into_iter().min_by_key(|offset| offset.unsigned_abs());
    least.filter(|_| is_outvoted)
}

fn explain(error_millis: i64) -> String {
    let seconds = error_millis.unsigned_abs().saturating_add(500) / 1000;
    let side = if error_millis < 0 {
        "behind"
    } else {
        "ahead of"
    };
    format!(
        "the clock is {seconds} s {side} those of other nodes, which take over the leadership: \
         set the clock"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_is_wrong_if_most_answers_contradict_it() {
        const FAR: i64 = 180_000;
        let check = |offsets: &[i64], was_wrong: bool, error: Option<i64>| {
            assert_eq!(clock_error(offsets, was_wrong), error, "{offsets:?}");
        };
        check(&[], false, None);
        check(&[], true, None);
        check(&[FAR], false, None);
        check(&[FAR], true, Some(FAR));
        check(&[FAR, 0], false, None);
        check(&[FAR, 0], true, None);
        check(&[60_000, 60_000], false, None);
        check(&[FAR + 1, FAR], false, Some(FAR));
        check(&[-FAR, -FAR], false, Some(-FAR));
        check(&[FAR, FAR, 0, 0], false, None);
        check(&[FAR, FAR, FAR, 0], false, Some(FAR));
    }

    #[test]
    fn a_slow_answer_is_no_offset() {
        assert_eq!(offset(1_000, 2_000, 900_000), 0);
        assert_eq!(offset(1_000, 400, 1_010), 600);
        assert_eq!(offset(1_000, 1_610, 1_010), -600);
        assert_eq!(offset(9_000, 2_000, 1_000), 0, "it was set back meanwhile");
    }

    #[test]
    fn a_node_asks_few_others() {
        let asked = |own: u64, count: u64| -> Vec<u64> {
            let nodes: BTreeSet<NodeId> = (1..=count).map(NodeId).collect();
            let asked = witnesses(NodeId(own), &nodes);
            asked.into_iter().map(|node| node.0).collect()
        };
        assert!(asked(1, 1).is_empty());
        assert_eq!(asked(2, 3), [3, 1]);
        assert_eq!(asked(98, 100), [99, 100, 1, 2]);
    }

    #[test]
    fn clocks_are_compared_regularly_and_after_a_jump() {
        let at = |monotonic_millis, wall_millis| Now {
            monotonic_millis,
            wall_millis,
        };
        let compared = at(0, 500_000);
        assert!(!is_due(compared, at(500, 500_500)));
        assert!(is_due(compared, at(5_000, 505_000)));
        assert!(is_due(compared, at(500, 320_500)));
        assert!(is_due(compared, at(500, 680_500)));
    }
}
