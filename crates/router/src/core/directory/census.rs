//! Decides when a router has heard enough data nodes to call an unknown name absent.
//!
//! An old copy of ZooKeeper looks like any other. But ZooKeeper can't go back within a session. So
//! once in each session, the router asks each node which tables it holds.
//!
//! | situation | the census is over |
//! |---|---|
//! | ZooKeeper has lost nodes, and the router knew none before | at the time limit, counted from the first node's return |
//! | there is a sign of a loss | when all nodes but one have answered: one alone is no majority of a shard |
//! | there is none | also when all live nodes have answered, and are a majority |
//! | any | at the time limit |

use std::collections::BTreeSet;
use std::time::Duration;

use model::NodeId;
use tokio::time::Instant;

use super::Snapshot;

#[derive(Debug, Default)]
pub(crate) struct Census {
    /// The members that the router knew before this session.
    former: BTreeSet<NodeId>,
    heard: BTreeSet<NodeId>,
    /// `None` until the directory was read in this session.
    ends: Option<Instant>,
    /// Until when nodes may still return to a ZooKeeper that has lost their records.
    rejoining_until: Option<Instant>,
    /// Stays true if more nodes join.
    has_heard_enough: bool,
}

impl Census {
    /// The census of the next session. It inherits the nodes that this one has not heard in time.
    pub(super) fn next(&self, known: &Snapshot, now: Instant) -> Self {
        let mut former = BTreeSet::new();
        if self.is_over(now) {
            former.extend(known.members.keys());
        } else {
            former.clone_from(&self.former);
        }
        Self {
            former,
            ..Self::default()
        }
    }

    /// Starts the time limit. Returns false if it runs already.
    pub(crate) fn begin(&mut self, ends: Instant) -> bool {
        let is_first = self.ends.is_none();
        self.ends.get_or_insert(ends);
        is_first
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.ends.is_some()
    }

    /// The nodes to ask. After the end, these are only the live ones.
    pub(crate) fn unheard(&self, known: &Snapshot, now: Instant) -> Vec<NodeId> {
        let members = known.members.keys().copied();
        members
            .filter(|node| !self.heard.contains(node))
            .filter(|node| known.live.contains(node) || !self.is_over(now))
            .collect()
    }

    /// `rejoining_for`: what is left of the time limit since the node found its record lost.
    pub(crate) fn hear(&mut self, node: NodeId, rejoining_for: Option<Duration>, now: Instant) {
        self.heard.insert(node);
        if let Some(left) = rejoining_for {
            let until = self.rejoining_until.get_or_insert(now + left);
            *until = (*until).min(now + left);
        }
    }

    /// Ends the census of a cluster that has never had a node.
    pub(crate) fn skip(&mut self) {
        self.has_heard_enough |= self.former.is_empty();
    }

    pub(super) fn count(&mut self, known: &Snapshot, misses_tables: bool) {
        let mut silent = self.former.clone();
        silent.extend(known.members.keys());
        silent.retain(|node| !self.heard.contains(node));
        let misses_nodes = self.former.iter().any(|it| !known.members.contains_key(it));
        let is_usual_outage = !misses_tables
            && !misses_nodes
            && silent.is_disjoint(&known.live)
            && silent.len() < self.heard.len();
        self.has_heard_enough |= is_usual_outage || are_enough(self.heard.len(), silent.len());
    }

    pub(crate) fn is_over(&self, now: Instant) -> bool {
        let may_miss_nodes =
            self.former.is_empty() && self.rejoining_until.is_some_and(|until| now < until);
        self.ends
            .is_some_and(|ends| now >= ends || (self.has_heard_enough && !may_miss_nodes))
    }
}

/// Whether the silent nodes can't hold a table of which the others have nothing.
pub(crate) fn are_enough(answers: usize, silent: usize) -> bool {
    answers > 0 && silent <= 1
}

#[cfg(test)]
mod tests {
    use coordination::records::MemberRecord;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(30);

    fn cluster(members: u64, live: u64) -> Snapshot {
        let mut known = Snapshot::default();
        for id in (0..members).map(NodeId) {
            let record = serde_json::json!({"id": id, "address": "h:1"});
            let record: MemberRecord = serde_json::from_value(record).unwrap();
            known.members.insert(id, record);
        }
        known.live = (0..live).map(NodeId).collect();
        known
    }

    #[test]
    fn the_census_ends_early_only_if_no_table_can_hide() {
        // Former members, members, live nodes, answers, tables are missing, the census is over.
        let cases = [
            (0, 1, 1, 0, false, false),
            (0, 1, 1, 1, false, true),
            (0, 3, 3, 2, true, true),
            (0, 3, 1, 1, false, false),
            (0, 5, 3, 3, false, true),
            (0, 5, 4, 3, false, false),
            (0, 5, 3, 3, true, false),
            (5, 3, 3, 3, false, false),
            (5, 4, 4, 4, true, true),
        ];
        for case @ (former, members, live, answers, misses_tables, is_over) in cases {
            let now = Instant::now();
            let mut last = Census::default();
            last.begin(now);
            // A session that ends during its census forgets no node.
            let short = last.next(&cluster(former, 0), now);
            let mut census = short.next(&cluster(0, 0), now);
            census.begin(now + LIMIT);
            for node in 0..answers {
                census.hear(NodeId(node), None, now);
            }
            census.count(&cluster(members, live), misses_tables);
            assert_eq!(census.is_over(now), is_over, "{case:?}");
            assert!(census.is_over(now + LIMIT), "{case:?}");
        }
    }

    #[test]
    fn a_router_that_starts_after_a_loss_waits_for_nodes_that_nobody_knows() {
        let now = Instant::now();
        let mut census = Census::default();
        census.begin(now + LIMIT);
        census.hear(NodeId(0), Some(LIMIT / 3), now);
        census.hear(NodeId(1), Some(LIMIT), now);
        census.count(&cluster(2, 2), false);
        assert!(!census.is_over(now + LIMIT / 4));
        assert!(census.is_over(now + LIMIT / 3));
    }
}
