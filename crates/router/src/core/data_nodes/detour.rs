//! Asks a data node through another one, if this router has no connection to it.
//!
//! So a cut link hides no node. The other node only passes the question on: the answer is the asked
//! node's own, and as new as a direct one.

use std::collections::BTreeSet;
use std::time::Duration;

use api::internal::{DescribeRequest, DescribeResponse};
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use model::{NodeId, TableId};
use tokio::time::{Instant, timeout};
use tonic::{Code, Status};

use super::DataNodes;
use super::ask::{Purpose, Question};
use crate::core::directory::Snapshot;

/// A node that has just started answers within this time, before the router has reconnected.
const HEAD_START: Duration = Duration::from_millis(250);
/// A question for a dead node costs so many further calls.
const MOST_RELAYS: usize = 4;

impl DataNodes {
    /// Asks directly, and soon also through one relay after the other. An error is that of the direct
    /// attempt.
    pub(super) async fn ask_with_relays(
        &self,
        known: &Snapshot,
        node: NodeId,
        request: DescribeRequest,
        limit: Duration,
    ) -> Result<DescribeResponse, Status> {
        let end = Instant::now() + limit;
        let direct = self
            .call_describe(node, None, request, limit)
            .boxed()
            .shared();
        let relayed = async {
            drop(timeout(HEAD_START, direct.clone()).await);
            for relay in self.relays_to(known, node) {
                let left = end.saturating_duration_since(Instant::now());
                if left.is_zero() {
                    break;
                }
                if let Ok(answer) = self.call_describe(node, Some(relay), request, left).await {
                    return Some(answer);
                }
            }
            None
        };
        tokio::select! {
            biased;
            Ok(answer) = direct.clone() => Ok(answer),
            Some(answer) = relayed.boxed() => Ok(answer),
            else => direct.clone().await,
        }
    }

    /// Whether a node answers neither this router nor any relay within `limit`. Without a relay that
    /// could try, it does not count as silent. A slow answer lengthens the node's timeout.
    pub(crate) async fn is_silent(&self, known: &Snapshot, node: NodeId, limit: Duration) -> bool {
        let request = Question::replicas(None).request;
        let ask =
            |relay| async move { (relay, self.call_describe(node, relay, request, limit).await) };
        let mut calls = FuturesUnordered::new();
        calls.push(ask(None));
        for relay in self.relays_to(known, node) {
            calls.push(ask(Some(relay)));
        }
        let mut has_relay_failed = false;
        while let Some((relay, answer)) = calls.next().await {
            let Err(status) = answer else {
                return false;
            };
            has_relay_failed |= relay.is_some() && status.code() != Code::FailedPrecondition;
        }
        has_relay_failed && !self.answers_briefly(known, node).await
    }

    /// A node may need very long to list its replicas. A question for no table costs it nothing.
    async fn answers_briefly(&self, known: &Snapshot, node: NodeId) -> bool {
        let question =
            Question::totals(Some(TableId(u64::MAX))).within(self.timing.describe_timeout);
        self.ask_one(Purpose::Report(known), node, question)
            .await
            .is_ok()
    }

    fn relays_to(&self, known: &Snapshot, node: NodeId) -> Vec<NodeId> {
        relays(known, |it| it != node && self.is_connected(it))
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
    use crate::core::data_nodes::testing::World;

    #[test]
    fn each_zone_is_tried_before_a_second_node_of_any() {
        let mut known = World::new(&[[1, 2, 3]]).snapshot;
        for (member, zone) in known.members.values_mut().zip("aaaabc".chars()) {
            member.zone = Some(zone.into());
        }
        assert_eq!(relays(&known, |it| it.0 != 5), [1, 6, 2, 3].map(NodeId));
    }
}
