//! Asks data nodes which replicas they hold.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::internal::{Configuration, DescribeRequest, DescribeResponse, Member};
use environment::join_all;
use model::{CollectTree as _, NodeId, Shard, TableId, TransactionId, Undecided};
use tokio::time::Instant;
use tracing::{debug, warn};

use super::DataNodes;
use crate::core::directory::Snapshot;

/// A [look](DataNodes::look) may take this many times as long as other questions.
const LONGEST_LOOK: u32 = 16;
/// After so many looks with a late node, the count begins again.
const MOST_MISSES: u32 = 256;

/// The time limit of repeated looks, whose answers grow with the number of replicas. A node whose answer
/// is always late would never get a repair or a split. So the limit follows the slowest answer. Longer
/// ones are tried ever more rarely, because a node that never answers delays the work for all others.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Looks {
    slowest: Duration,
    /// So many looks in a row have run out of time.
    misses: u32,
}

impl Looks {
    fn patience(&self, usual: Duration) -> Duration {
        let trial = if self.misses.is_power_of_two() {
            2 * self.misses
        } else {
            1
        };
        (2 * self.slowest)
            .max(trial * usual)
            .min(LONGEST_LOOK * usual)
    }
}

/// Each node's answer, or why there is none.
pub(crate) type Answers = BTreeMap<NodeId, Result<DescribeResponse, String>>;

impl DataNodes {
    /// Asks all these nodes concurrently, about one table or all tables.
    pub(crate) async fn describe_all(
        &self,
        nodes: BTreeSet<NodeId>,
        table: Option<TableId>,
    ) -> Answers {
        let patience = self.timing.describe_timeout;
        self.describe_all_within(nodes, table, patience).await
    }

    /// The same for repeated looks.
    pub(crate) async fn look(
        &self,
        nodes: BTreeSet<NodeId>,
        table: Option<TableId>,
        looks: &mut Looks,
    ) -> Answers {
        let (patience, begun) = (looks.patience(self.timing.describe_timeout), Instant::now());
        let questions = nodes.into_iter().map(|node| async move {
            let answer = self.ask_node(node, about(table, false), patience).await;
            (answer.is_ok().then(|| begun.elapsed()), (node, answer))
        });
        let (times, answers): (Vec<_>, Answers) = join_all(questions).await.into_iter().unzip();
        looks.slowest = times.into_iter().flatten().max().unwrap_or_default();
        looks.misses = if begun.elapsed() < patience {
            0
        } else {
            looks.misses % MOST_MISSES + 1
        };
        answers
    }

    /// The same with another timeout.
    pub(crate) async fn describe_all_within(
        &self,
        nodes: BTreeSet<NodeId>,
        table: Option<TableId>,
        patience: Duration,
    ) -> Answers {
        let questions = nodes.into_iter().map(|node| async move {
            (
                node,
                self.ask_node(node, about(table, false), patience).await,
            )
        });
        join_all(questions).await.into_iter().collect_tree()
    }

    /// Asks all these nodes for the transactions that have been prepared for at least this long.
    pub(crate) async fn undecided(
        &self,
        known: &Snapshot,
        nodes: &BTreeSet<NodeId>,
        after: Duration,
    ) -> BTreeMap<TransactionId, Undecided> {
        let request = DescribeRequest {
            totals_only: true,
            undecided_after_millis: u32::try_from(after.as_millis().max(1)).unwrap_or(u32::MAX),
            ..DescribeRequest::default()
        };
        let mut found = BTreeMap::new();
        for (node, answer) in self.ask_all_by_any_way(known, nodes, request).await {
            let told = match answer {
                Ok(answer) => answer.undecided,
                Err(reason) => {
                    debug!(%node, %reason, "a data node does not report its undecided transactions");
                    continue;
                }
            };
            for undecided in told {
                match Undecided::try_from(undecided) {
                    Ok(undecided) => drop(found.insert(undecided.transaction, undecided)),
                    Err(error) => warn!(%node, %error, "can't read an undecided transaction"),
                }
            }
        }
        found
    }

    /// The tables in which one of these nodes has a replica that is too large, or splits.
    pub(crate) async fn splitting_tables(
        &self,
        nodes: &BTreeSet<NodeId>,
        split_bytes: u64,
    ) -> BTreeSet<TableId> {
        let request = DescribeRequest {
            totals_only: true,
            split_bytes,
            ..DescribeRequest::default()
        };
        let limit = self.timing.describe_timeout;
        let answers = join_all(nodes.iter().map(|&it| self.ask_node(it, request, limit))).await;
        let tables = answers
            .into_iter()
            .flatten()
            .flat_map(|it| it.splitting_tables);
        tables.map(TableId).collect_tree()
    }

    /// The totals of the live nodes that answer.
    pub(crate) async fn totals(&self, known: &Snapshot) -> Vec<DescribeResponse> {
        let totals = self.ask_all_by_any_way(known, &known.live, about(None, true));
        totals.await.into_values().flatten().collect()
    }

    pub(crate) async fn describe(
        &self,
        node: NodeId,
        table: Option<TableId>,
        totals_only: bool,
    ) -> Result<DescribeResponse, String> {
        let limit = self.timing.describe_timeout;
        self.ask_node(node, about(table, totals_only), limit).await
    }

    pub(super) async fn ask_node(
        &self,
        node: NodeId,
        request: DescribeRequest,
        timeout: Duration,
    ) -> Result<DescribeResponse, String> {
        let ask = async |mut client: rpc::Client| client.describe(request).await;
        let answer = self.pool.call(node, timeout, ask).await;
        let answer = answer.map_err(|status| status.message().to_owned())?;
        // A node of release 0.4.0 relays nothing, and describes itself.
        let expected = match request.relay_to {
            0 => node.0,
            other => other,
        };
        if answer.node != expected {
            return Err(format!(
                "another data node answers at its address: {}",
                NodeId(answer.node)
            ));
        }
        Ok(answer)
    }
}

/// The question about one table or all tables.
pub(crate) fn about(table: Option<TableId>, totals_only: bool) -> DescribeRequest {
    DescribeRequest {
        table: table.map_or(0, |table| table.0),
        totals_only,
        ..DescribeRequest::default()
    }
}

/// Where the group's members are, as ZooKeeper should record it.
pub(crate) fn placed(shard: &Shard, group: &Configuration) -> Shard {
    let nodes = |members: &[Member]| members.iter().map(|m| NodeId(m.node)).collect::<Vec<_>>();
    let (voters, outgoing) = (nodes(&group.voters), nodes(&group.outgoing));
    let learner = group.learner.map(|learner| NodeId(learner.node));
    let (nodes, incoming) = if outgoing.is_empty() {
        (voters, learner)
    } else {
        let new = voters.into_iter().find(|node| !outgoing.contains(node));
        (outgoing, new)
    };
    // A replica that is replaced on the same node.
    let incoming = incoming.filter(|node| !nodes.contains(node));
    Shard {
        nodes,
        incoming,
        leaving: None,
        version: group.version,
        ..shard.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_never_answers_lengthens_few_looks() {
        let second = Duration::from_secs(1);
        let seconds = |misses| {
            Looks {
                slowest: second / 10,
                misses,
            }
            .patience(second)
            .as_secs()
        };
        assert_eq!(
            [0, 1, 2, 3, 4, 7, 8, 100, 128].map(seconds),
            [1, 2, 4, 1, 8, 1, 16, 1, 16]
        );
    }
}
