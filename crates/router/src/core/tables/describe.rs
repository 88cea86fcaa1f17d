//! Describes a table: its record from the coordination store, and the state of its replicas from the
//! data nodes.

use api::Error;
use api::internal::{ReplicaState, ReplicaStatus};
use environment::join_all;
use model::{
    CollectTree as _, Consistency, Fate, Features, NodeId, Progress, Shard, Table, TableId,
    TableName, split,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::{Instant, timeout};

use coordination::registry;
use coordination::tree::Node;

use super::progress::{self, Statuses, TableProgress, builds_child, is_whole};
use crate::core::admin::Admin;
use crate::core::background::report;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::data_nodes::describe::Answers;
use crate::core::directory::{Found, TableEntry, nodes_of, not_found};

/// What the data nodes report about a table.
pub(crate) struct TableReport {
    /// In the order of the table's shards.
    pub(crate) shards: Vec<ShardReport>,
    /// `None` for an available table.
    pub(crate) progress: Option<TableProgress>,
    pub(crate) under_replicated_shards: u32,
}

pub(crate) struct ShardReport {
    pub(crate) replicas: Vec<ReplicaReport>,
    /// The leader and its term.
    pub(crate) leader: Option<(NodeId, u64)>,
    /// `None` until the table is [verified](super::verify).
    pub(crate) verification: Option<Verification>,
    pub(crate) is_splitting: bool,
    /// Why the shard can't split although it is too large, or empty.
    pub(crate) split_obstacle: String,
}

pub(crate) struct ReplicaReport {
    pub(crate) node: NodeId,
    pub(crate) address: String,
    pub(crate) is_reachable: bool,
    /// `None` if the node does not answer, or does not have the replica.
    pub(crate) status: Option<ReplicaStatus>,
    /// What is wrong with the replica, or empty.
    pub(crate) detail: String,
    /// The damage in its data, or empty.
    pub(crate) damage: String,
    /// Empty until the replica is verified.
    pub(crate) content_hash: Vec<u8>,
}

#[derive(Default)]
pub(crate) struct Verification {
    /// The log index at which the replicas were compared. 0 if they were not.
    pub(crate) index: u64,
    pub(crate) equal: bool,
}

/// The table's record. If ZooKeeper can't be reached, the one in the directory, with the reason why
/// it may be outdated.
pub(crate) async fn find(
    admin: &Admin,
    name: &TableName,
    deadline: Instant,
) -> Result<(Arc<TableEntry>, String), Error> {
    match look_up(admin, name, deadline).await {
        Ok(entry) => Ok((entry.ok_or_else(|| not_found(name))?, String::new())),
        Err(error) => {
            let (snapshot, reason) = admin.directory.remembered(error.clone())?;
            // A table that is not in the directory may be new, so the router can't say that it does
            // not exist.
            let entry = snapshot.by_name(name.as_str()).ok_or(error)?;
            Ok((Arc::clone(entry), reason))
        }
    }
}

async fn look_up(admin: &Admin, name: &TableName, deadline: Instant) -> Found {
    admin.sessions.connected()?;
    let listed = admin
        .directory
        .read_listed(name.clone(), admin.store_deadline(deadline));
    match listed.await? {
        None => Box::pin(admin.directory.find_unlisted(name, deadline)).await,
        found => Ok(found),
    }
}

pub(crate) async fn describe(admin: &Admin, table: &Table, deadline: Instant) -> TableReport {
    let known = Arc::clone(&admin.directory.snapshot());
    let question = Question::replicas(Some(table.id)).before(deadline);
    let answers = admin
        .data_nodes
        .ask(Purpose::Report(&known), &nodes_of(table), question)
        .await;
    let statuses = by_replica(&answers, table.id);
    let lost = lost(admin, nodes_of(table)).await;
    let obstacles = split_obstacles(admin, table.id, &statuses).await;
    let unbuilt = ReplicaStatus {
        state: ReplicaState::Follower.into(),
        behind: true,
        detail: "it is completing a split".to_owned(),
        ..ReplicaStatus::default()
    };
    let snapshot = admin.directory.snapshot();
    let shards = table.shard_ids().map(|(id, shard)| {
        let replicas = shard.nodes.iter().map(|&node| {
            let member = snapshot.members.get(&node);
            let status = statuses.get(&(node, id.number)).copied();
            let ancestors = split::ancestors(id.number);
            let builds =
                builds_child(ancestors.filter_map(|it| statuses.get(&(node, it)).copied()));
            let status = status.or((builds == Some(true)).then_some(&unbuilt));
            let answer = answers.get(&node);
            let detail = match (status, answer) {
                _ if lost.contains(&node) => "its data node was forgotten",
                (Some(status), _) => &status.detail,
                (None, Some(Err(reason))) => reason,
                (None, _) if builds.is_some() => {
                    "it has missed a split, and is not copying the parent"
                }
                (None, _) => "",
            };
            let damage =
                answer.and_then(|it| it.as_ref().ok()?.file_checks.as_ref()?.damage_in(id));
            ReplicaReport {
                node,
                damage: damage.unwrap_or_default(),
                address: member.map_or_default(|it| it.address.clone()),
                is_reachable: answer.is_some_and(Result::is_ok),
                status: status.cloned(),
                detail: detail.to_owned(),
                content_hash: Vec::new(),
            }
        });
        let replicas: Vec<_> = replicas.collect();
        let mut reported = replicas.iter().filter_map(|it| it.status.as_ref());
        let is_splitting = reported.any(|it| it.copy.is_some() || it.retired_at.is_some());
        let obstacle = obstacles.get(&id.number).filter(|_| !is_splitting);
        ShardReport {
            is_splitting,
            split_obstacle: obstacle.cloned().unwrap_or_default(),
            leader: leader(&replicas),
            replicas,
            verification: None,
        }
    });
    let shards: Vec<_> = shards.collect();
    let works = |replica: &ReplicaReport| {
        let status = replica.status.as_ref();
        status.is_some_and(|status| status.behind || is_whole(status.state()))
    };
    let under_replicated = shards
        .iter()
        // A shard without a leader has a worse problem, which is reported instead.
        .filter(|shard| shard.leader.is_some())
        .filter(|shard| {
            shard.replicas.len() < table.replicas as usize || !shard.replicas.iter().all(works)
        });
    TableReport {
        progress: progress::progress(table, &answers, &statuses, &snapshot.live, &lost),
        under_replicated_shards: under_replicated.count() as u32,
        shards,
    }
}

/// Why shards can't split, by their numbers. Asks ZooKeeper only if one is too large.
async fn split_obstacles(
    admin: &Admin,
    table: TableId,
    statuses: &Statuses<'_>,
) -> BTreeMap<u32, String> {
    let limit = admin.options.split_bytes;
    if limit == 0 || statuses.values().all(|it| it.bytes <= limit) {
        return BTreeMap::new();
    }
    if let Ok(session) = admin.sessions.connected() {
        let refresh = report::refresh(admin, &*session.store);
        let _ = timeout(admin.options.timing.attempt_timeout, refresh).await;
    }
    let own = admin
        .reports
        .oversized()
        .into_iter()
        .filter(|it| it.shard.table == table);
    own.map(|it| (it.shard.number, it.reason)).collect_tree()
}

/// The number of items and their size, by the replica of each shard that has applied most.
pub(crate) async fn size(admin: &Admin, table: &Table) -> (u64, u64) {
    size_in(&by_table(&estimate(admin, &[table]).await), table)
}

/// The same for several tables. It asks each node once.
pub(crate) async fn sizes(admin: &Admin, tables: Vec<&Table>) -> BTreeMap<TableId, (u64, u64)> {
    let answers = estimate(admin, &tables).await;
    let replicas = by_table(&answers);
    tables
        .iter()
        .map(|table| (table.id, size_in(&replicas, table)))
        .collect_tree()
}

async fn estimate(admin: &Admin, tables: &[&Table]) -> Answers {
    let nodes = tables
        .iter()
        .flat_map(|table| nodes_of(table))
        .collect_tree();
    let only = tables
        .first()
        .filter(|_| tables.len() == 1)
        .map(|table| table.id);
    let known = Arc::clone(&admin.directory.snapshot());
    let purpose = Purpose::Estimate(&known, tables);
    admin
        .data_nodes
        .ask(purpose, &nodes, Question::replicas(only))
        .await
}

type ByTable<'a> = BTreeMap<TableId, Vec<&'a ReplicaStatus>>;

fn by_table(answers: &Answers) -> ByTable<'_> {
    let mut tables = ByTable::new();
    for replica in answers.values().flatten().flat_map(|it| &it.replicas) {
        tables
            .entry(TableId(replica.table))
            .or_default()
            .push(replica);
    }
    tables
}

fn size_in(replicas: &ByTable<'_>, table: &Table) -> (u64, u64) {
    let mut shards: BTreeMap<u32, &ReplicaStatus> = BTreeMap::new();
    for &replica in replicas.get(&table.id).into_iter().flatten() {
        let newest = shards.entry(replica.shard).or_insert(replica);
        if replica.applied_index > newest.applied_index {
            *newest = replica;
        }
    }
    // A parent still has the items of its children.
    let parents: BTreeSet<_> = shards
        .keys()
        .flat_map(|&it| split::ancestors(it))
        .collect_tree();
    shards.retain(|&number, _| !parents.contains(&number) && table.fate(number) != Fate::GivenUp);
    let shards = shards.into_values();
    shards.fold((0, 0), |(items, bytes), shard| {
        (items + shard.items, bytes + shard.bytes)
    })
}

/// The same for each of a table's indexes, by name. A shard does not count for local indexes if none
/// of its replicas answers soon, or if it has just split. `progress` reads a shard's progress.
pub(crate) async fn index_sizes<F: Future<Output = Result<(Features, Progress), Error>> + Send>(
    admin: &Admin,
    table: &Table,
    consistency: Consistency,
    progress: impl Fn(u32, Consistency, Instant) -> F + Sync,
    deadline: Instant,
) -> BTreeMap<String, (u64, u64)> {
    let snapshot = Arc::clone(&admin.directory.snapshot());
    let global = table.features.global.iter().filter_map(|global| {
        let entry = snapshot.by_id(global.serving?)?;
        Some(async { (global.index.name.clone(), size(admin, &entry.value).await) })
    });
    let mut sizes: BTreeMap<_, _> = join_all(global).await.into_iter().collect_tree();
    if table.features.local.is_empty() {
        return sizes;
    }
    let soon = || deadline.min(Instant::now() + admin.options.timing.describe_timeout);
    let read = |number, consistency| progress(number, consistency, soon());
    let progress = |shard: &Shard| {
        let number = shard.number;
        async move {
            match read(number, consistency).await {
                // A shard without a leader still has its entries.
                Err(_) if consistency == Consistency::Strong => {
                    read(number, Consistency::Eventual).await
                }
                found => found,
            }
        }
    };
    for (_, progress) in join_all(table.shards.iter().map(progress))
        .await
        .into_iter()
        .flatten()
    {
        for (index, (items, bytes)) in table.features.local.iter().zip(progress.local) {
            let size = sizes.entry(index.name.clone()).or_default();
            *size = (size.0 + items, size.1 + bytes);
        }
    }
    sizes
}

/// The nodes that are no longer members. The directory may be stale, so the store decides. If it
/// can't be reached, no node counts as lost.
pub(super) async fn lost(admin: &Admin, mut nodes: BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    {
        let snapshot = admin.directory.snapshot();
        nodes.retain(|node| !snapshot.members.contains_key(node));
    }
    if nodes.is_empty() {
        return nodes;
    }
    let Ok(session) = admin.sessions.connected() else {
        return BTreeSet::new();
    };
    let patience = admin.options.timing.describe_timeout;
    match timeout(patience, registry::read_members(&*session.store)).await {
        // A node with an unreadable record is still a member.
        Ok(Ok(members)) => {
            nodes.retain(|&node| {
                let damaged = members.is_unreadable(&Node::Member(node));
                !damaged && !members.entries.contains_key(&node)
            });
            nodes
        }
        Ok(Err(_)) | Err(_) => BTreeSet::new(),
    }
}

pub(super) fn by_replica(answers: &Answers, table: TableId) -> Statuses<'_> {
    let answered = answers
        .iter()
        .filter_map(|(&node, answer)| Some((node, answer.as_ref().ok()?)));
    answered
        .flat_map(|(node, answer)| {
            let of_table = answer.replicas.iter().filter(move |r| r.table == table.0);
            of_table.map(move |replica| ((node, replica.shard), replica))
        })
        .collect()
}

/// The leader and its term. The highest term wins, because an old leader may not know yet that it
/// was replaced.
fn leader(replicas: &[ReplicaReport]) -> Option<(NodeId, u64)> {
    let statuses = replicas
        .iter()
        .filter_map(|replica| Some((replica.node, replica.status.as_ref()?)));
    let known = statuses.filter_map(|(node, status)| match status.state() {
        ReplicaState::Leader => Some((status.term, true, node)),
        _ if status.leader != 0 => Some((status.term, false, NodeId(status.leader))),
        _ => None,
    });
    known.max().map(|(term, _, node)| (node, term))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::data_nodes::testing::World;

    #[test]
    fn a_split_counts_no_item_twice() {
        let mut world = World::new(&[[1, 2, 3]]);
        world.remove(0, &[2, 3]);
        world.replica(0, 1).items = 10;
        assert_eq!(size_in(&by_table(&world.answers), &world.table).0, 10);
        for child in world.table.shards[0].children(100).unwrap() {
            world.host(&child, &[2]);
            world.replica(child.number, 2).items = 6;
        }
        assert_eq!(size_in(&by_table(&world.answers), &world.table).0, 12);
        world.table.split(0, 100);
        assert_eq!(size_in(&by_table(&world.answers), &world.table).0, 12);
    }
}
