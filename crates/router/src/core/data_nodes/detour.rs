//! Asks a data node through another one, if this router has no connection to it.
//!
//! So a cut link hides no node. The other node only passes the question on: the answer is the asked
//! node's own, and as new as a direct one. Moves, splits and deletions use no such answers, because
//! their next steps need a connection.

use std::collections::BTreeSet;
use std::time::Duration;

use api::internal::{DescribeRequest, DescribeResponse};
use environment::join_all;
use futures::FutureExt as _;
use model::{CollectTree as _, NodeId};
use tokio::time::timeout;

use super::DataNodes;
use super::describe::Answers;
use crate::core::directory::Snapshot;

/// A node that has just started answers within this time, before the router has reconnected.
const HEAD_START: Duration = Duration::from_millis(250);
/// A question for a dead node costs so many further calls.
const MOST_RELAYS: usize = 4;

impl DataNodes {
    /// Asks all these nodes concurrently, see [`Self::ask_by_any_way`].
    pub(crate) async fn ask_all_by_any_way(
        &self,
        known: &Snapshot,
        nodes: &BTreeSet<NodeId>,
        request: DescribeRequest,
    ) -> Answers {
        let ask = |node| async move { (node, self.ask_by_any_way(known, node, request).await) };
        let answers = join_all(nodes.iter().copied().map(ask)).await;
        answers.into_iter().collect_tree()
    }

    /// An error is that of the direct attempt. A slow node is asked only once.
    pub(crate) async fn ask_by_any_way(
        &self,
        known: &Snapshot,
        node: NodeId,
        request: DescribeRequest,
    ) -> Result<DescribeResponse, String> {
        let limit = self.timing.describe_timeout;
        let direct = self.ask_node(node, request, limit).boxed();
        if self.is_connected(node) {
            return direct.await;
        }
        let direct = direct.shared();
        let request = DescribeRequest {
            relay_to: node.0,
            ..request
        };
        let relayed = async {
            drop(timeout(HEAD_START, direct.clone()).await);
            for relay in relays(known, |it| it != node && self.is_connected(it)) {
                if let Ok(answer) = self.ask_node(relay, request, limit).await {
                    return Some(answer);
                }
            }
            None
        };
        tokio::select! {
            biased;
            Ok(answer) = direct.clone() => Ok(answer),
            Ok(Some(answer)) = timeout(limit, relayed.boxed()) => Ok(answer),
            else => direct.clone().await,
        }
    }

    fn is_connected(&self, node: NodeId) -> bool {
        !self.pool.is_suspect(node, Duration::MAX)
    }
}

/// The nodes of a zone share their links, so one of each zone comes first.
fn relays(known: &Snapshot, is_usable: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
    let mut zones = BTreeSet::new();
    let usable = known.members.values().filter(|it| is_usable(it.id));
    let (first, others): (Vec<_>, Vec<_>) = usable.partition(|it| zones.insert(it.zone.clone()));
    let ordered = first.into_iter().chain(others);
    ordered.map(|it| it.id).take(MOST_RELAYS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::tables::split::testing::World;

    #[test]
    fn each_zone_is_tried_before_a_second_node_of_any() {
        let mut known = World::new(&[[1, 2, 3]]).snapshot;
        for (member, zone) in known.members.values_mut().zip("aaaabc".chars()) {
            member.zone = Some(zone.into());
        }
        assert_eq!(relays(&known, |it| it.0 != 5), [1, 6, 2, 3].map(NodeId));
    }
}
