//! Finds the replicas of split shards that no node needs any more.
//!
//! A replica that was away learns of a split only from the parent's group, and the children may need
//! it for their majority. So no timer will do. A parent stays until each node of its listed
//! descendants has got beyond it.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use api::internal::DescribeRequest;
use model::split::{ancestors, is_within};
use model::{NodeId, ShardId, Table, TableId};
use tokio::sync::watch;

use super::replicas::SharedReplicas;
use crate::upkeep::Links;

/// The pause between two searches.
const PAUSE: Duration = Duration::from_secs(1);
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// The numbers of the replicas that nodes have of tables. Empty for a node that does not answer.
type Answers = BTreeMap<(NodeId, TableId), BTreeSet<u32>>;

/// Runs until it is dropped.
pub(super) async fn run(
    links: Arc<Links>,
    replicas: SharedReplicas,
    unneeded: watch::Sender<BTreeSet<ShardId>>,
) -> Infallible {
    loop {
        tokio::time::sleep(PAUSE).await;
        let parents = replicas.lock().await.parents();
        let tables = links.tables.borrow().clone();
        let (mut answers, mut found) = (Answers::new(), BTreeSet::new());
        for parent in parents {
            if let Some(table) = tables.get(&parent.table)
                && table.shard(parent.number).is_none()
                && (mutant!(ParentRemovedEarly)
                    || !is_needed(&links, table, parent.number, &mut answers).await)
            {
                found.insert(parent);
            }
        }
        if !found.is_empty() {
            unneeded.send_replace(found);
        }
    }
}

async fn is_needed(links: &Links, table: &Table, parent: u32, answers: &mut Answers) -> bool {
    for row in table
        .shards
        .iter()
        .filter(|row| is_within(row.number, parent))
    {
        let between = ancestors(row.number).take_while(|&it| it != parent);
        let beyond: BTreeSet<u32> = between.chain([row.number]).collect();
        for &node in &row.nodes {
            let held = match answers.entry((node, table.id)) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(ask(links, node, table.id).await),
            };
            if held.is_disjoint(&beyond) {
                return true;
            }
        }
    }
    false
}

async fn ask(links: &Links, node: NodeId, table: TableId) -> BTreeSet<u32> {
    let request = DescribeRequest {
        table: table.0,
        ..DescribeRequest::default()
    };
    let describe = async |mut client: rpc::Client| client.describe(request).await;
    let answer = links.pool.call(node, ASK_TIMEOUT, describe).await.ok();
    let answer = answer.filter(|it| it.node == node.0).unwrap_or_default();
    answer.replicas.iter().map(|it| it.shard).collect()
}
