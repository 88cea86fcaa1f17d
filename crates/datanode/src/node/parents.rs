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
use locks::watch;
use model::split::{ancestors, is_within};
use model::{CollectTree as _, NodeId, ShardId, Table, TableId};

use super::replicas::SharedReplicas;
use crate::upkeep::Links;

/// The pause between two searches.
const PAUSE: Duration = Duration::from_secs(1);
/// Without parents, the next search waits for a change of the tables, but at most this long.
const IDLE_PAUSE: Duration = Duration::from_secs(30);
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// The numbers of the replicas that nodes have of tables. Empty for a node that does not answer.
type Answers = BTreeMap<(NodeId, TableId), BTreeSet<u32>>;

/// Runs until it is dropped.
pub(super) async fn run(
    links: Arc<Links>,
    replicas: SharedReplicas,
    unneeded: watch::Sender<BTreeSet<ShardId>>,
) -> Infallible {
    let mut changes = links.tables.clone();
    loop {
        tokio::time::sleep(PAUSE).await;
        changes.mark_unchanged();
        let parents = replicas.lock().await.parents();
        if parents.is_empty() {
            drop(tokio::time::timeout(IDLE_PAUSE, changes.changed()).await);
            continue;
        }
        let tables = links.tables.borrow().clone();
        let (mut answers, mut found) = (Answers::new(), BTreeSet::new());
        for parent in parents {
            if let Some(table) = tables.get(&parent.table)
                && table.shard(parent.number).is_none()
                && !is_needed(table, parent.number, &mut answers, |node| {
                    ask(&links, node, table.id)
                })
                .await
            {
                found.insert(parent);
            }
        }
        if !found.is_empty() {
            unneeded.send_replace(found);
        }
    }
}

async fn is_needed<F: Future<Output = BTreeSet<u32>>>(
    table: &Table,
    parent: u32,
    answers: &mut Answers,
    ask: impl Fn(NodeId) -> F,
) -> bool {
    for row in table
        .shards
        .iter()
        .filter(|row| is_within(row.number, parent))
    {
        let between = ancestors(row.number).take_while(|&it| it != parent);
        let beyond: BTreeSet<u32> = between.chain([row.number]).collect_tree();
        for &node in &row.nodes {
            let held = match answers.entry((node, table.id)) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(ask(node).await),
            };
            if held.is_disjoint(&beyond) && !mutant!(ParentRemovedEarly) {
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
    answer.replicas.iter().map(|it| it.shard).collect_tree()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_parent_stays_until_every_node_has_got_beyond_its_split() {
        let nodes = (1..=3).map(NodeId).collect();
        let mut table = Table::new(TableId(7), "people".parse().unwrap(), vec![nodes]);
        let [lower, upper] = model::split::children(0).unwrap();
        assert!(table.split(0, 100) && table.split(upper, 200));
        let listed: Vec<_> = table.shards.iter().map(|it| it.number).collect();
        for (on_last_node, expected) in [
            (vec![], true),
            (vec![0], true),
            (vec![0, lower], true),
            (vec![0, lower, upper], false),
            (listed.clone(), false),
        ] {
            let ask = |node| {
                let held = if node == NodeId(3) {
                    &on_last_node
                } else {
                    &listed
                };
                std::future::ready(held.iter().copied().collect())
            };
            let found = is_needed(&table, 0, &mut Answers::new(), ask).await;
            assert_eq!(found, expected, "{on_last_node:?}");
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("ParentRemovedEarly"),
            a_parent_stays_until_every_node_has_got_beyond_its_split
        ));
    }
}
