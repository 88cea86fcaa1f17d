//! What data nodes answer about their replicas, and the questions that several callers share.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::internal::{Configuration, DescribeResponse, Member};
use model::{NodeId, Shard, TransactionId, Undecided};
use tracing::{debug, warn};

use super::DataNodes;
use super::ask::{Purpose, Question};
use crate::core::directory::Snapshot;

/// Each node's answer, or why there is none.
pub(crate) type Answers = BTreeMap<NodeId, Result<DescribeResponse, String>>;

impl DataNodes {
    /// Asks all these nodes for the transactions that have been prepared for at least this long.
    pub(crate) async fn undecided(
        &self,
        known: &Snapshot,
        nodes: &BTreeSet<NodeId>,
        after: Duration,
    ) -> BTreeMap<TransactionId, Undecided> {
        let mut question = Question::totals(None);
        question.request.undecided_after_millis =
            u32::try_from(after.as_millis().max(1)).unwrap_or(u32::MAX);
        let mut found = BTreeMap::new();
        for (node, answer) in self.ask(Purpose::Report(known), nodes, question).await {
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

    /// The totals of these nodes, with the tables in which they have a replica that is too large, or
    /// splits.
    pub(crate) async fn totals_for_splits(
        &self,
        nodes: &BTreeSet<NodeId>,
        split_bytes: u64,
        with_work: bool,
    ) -> Answers {
        let mut question = Question::totals(None);
        question.request.split_bytes = split_bytes;
        question.request.with_work = with_work;
        self.ask(Purpose::Decision, nodes, question).await
    }

    /// The totals of the live nodes that answer.
    pub(crate) async fn totals(&self, known: &Snapshot) -> Vec<DescribeResponse> {
        let totals = self.ask(Purpose::Report(known), &known.live, Question::totals(None));
        totals.await.into_values().flatten().collect()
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
