//! Whether the cluster has settled. Every node is registered and holds what its tables list. All
//! replicas of a shard have applied the same entries. No table is being created or deleted, no
//! shard splits, and no transaction is prepared.

use std::collections::{BTreeMap, BTreeSet};

use history::{Call, FinalState, History, Outcome};
use model::{Fate, NodeId, Shard, ShardId, Table, TableId, TableState};
use shard::Lineage;
use storage::keys::{self, Key};
use storage::meta::ReplicaState;
use storage::snapshot::{load_meta, stored_shards};
use storage::state::StateStore as _;

use crate::cluster::Cluster;
use crate::invariants::{copy_in, intents, ledger_entries, name_of, records_at_rest};
use crate::network::HostId;
use crate::znodes::tables_of;

pub(super) fn is_at_rest(cluster: &Cluster) -> bool {
    why_not(cluster).is_none()
}

/// The first reason why the cluster has not settled.
pub(super) fn why_not(cluster: &Cluster) -> Option<String> {
    let tree = cluster.ensemble.tree();
    let tables = match tables_of(&tree) {
        Ok(tables) => tables,
        Err(error) => return Some(error),
    };
    for table in &tables {
        if table.state != TableState::Available {
            return Some(format!("table {} is {}", table.name, table.state));
        }
        if !table.is_configured() {
            return Some(format!(
                "table {} waits for {:?}",
                table.name, table.features
            ));
        }
        if let Some(archive) = table.features.backups.on_demand().next() {
            return Some(format!("the backup {} of {} runs", archive.id, table.name));
        }
        let names_it = |other: &Table| other.features.index_tables().any(|(id, _)| id == table.id);
        if table.is_index() && !tables.iter().any(names_it) {
            return Some(format!("no index has the table {}", table.name));
        }
        if table.is_index() && table.configured == 0 {
            return Some(format!("the index table {} is not marked", table.name));
        }
        if !table.former.is_empty() {
            let (former, name) = (&table.former, &table.name);
            return Some(format!("{former:?} may have old replicas of {name}"));
        }
        if let Some(shard) = table.shards.iter().find(|shard| shard.incoming.is_some()) {
            let number = shard.number;
            return Some(format!(
                "shard {number} of {} gets a new replica",
                table.name
            ));
        }
    }
    if let Some(tombstone) = tree.keys().find(|path| path.starts_with("/deleted/")) {
        return Some(format!("the tombstone {tombstone} is there"));
    }
    if let Some(entry) = ledger_entries(&tree).next() {
        return Some(format!("the transaction {entry} is not finished"));
    }
    if let Some((host, count)) = cluster.in_flight() {
        return Some(format!(
            "{count} operations are in flight on host {}",
            host.0
        ));
    }
    let live = tree.keys().filter(|path| path.starts_with("/nodes/"));
    let live: Vec<&String> = live.collect();
    if live.len() != cluster.nodes().len() {
        return Some(format!("only these nodes are registered: {live:?}"));
    }
    for node in cluster.nodes() {
        let all = Vec::new()..keys::shard(ShardId::new(u64::MAX, u32::MAX)).end;
        if cluster.disks(node)?.store().has_hole_in(&all) {
            return Some(format!("damage-heals: host {} has a hole", node.0));
        }
        let view = cluster.disks(node)?.store().view();
        let held = records_at_rest(&*view, &tables).unwrap_or_default();
        let is_final = |state| matches!(state, ReplicaState::Hosted | ReplicaState::Destroyed);
        if let Some((shard, state)) = held.into_iter().find(|(_, state)| !is_final(*state)) {
            return Some(format!(
                "removed-are-gone: shard {shard} is {state:?} on host {}",
                node.0
            ));
        }
    }
    let mut shards = tables.iter().flat_map(Table::shard_ids);
    let unsettled = shards.find_map(|(id, shard)| unsettled(cluster, id, shard));
    let splitting = || {
        cluster
            .nodes()
            .into_iter()
            .find_map(|it| still_splits(cluster, it, &tables))
    };
    unsettled
        .or_else(splitting)
        .or_else(|| still_prepared(cluster))
}

/// A copy, an unlisted child or a parent on a node.
fn still_splits(cluster: &Cluster, node: HostId, tables: &[Table]) -> Option<String> {
    let view = cluster.disks(node)?.store().view();
    let copy = copy_in(&*view);
    stored_shards(&*view).ok()?.into_iter().find_map(|shard| {
        let table = tables.iter().find(|table| table.id == shard.table);
        let what = match load_meta(&*view, shard).ok()? {
            _ if copy == Some(shard) => "a copy",
            None => return None,
            Some((generation, _)) => match table?.fate(shard.number) {
                Fate::Split => "a parent",
                Fate::Unlisted | Fate::GivenUp => "not listed",
                _ => Lineage::load(&*view, shard, generation)
                    .ok()?
                    .retired
                    .map(|_| "retired")?,
            },
        };
        Some(format!(
            "splits-end: shard {shard} on host {} is {what}",
            node.0
        ))
    })
}

/// A prepared transaction on a node. The ledger may have finished it already. If the router that
/// cancelled it did not know its timestamp, a shard can't remember the cancellation. The shard then
/// accepts a late prepare, until a router notices that the transaction is old.
fn still_prepared(cluster: &Cluster) -> Option<String> {
    cluster.nodes().into_iter().find_map(|node| {
        let store = cluster.disks(node)?.store();
        let left = intents(store);
        let left = left.unwrap_or_else(Some)?;
        Some(format!("host {} has {left}", node.0))
    })
}

/// A settled shard has all its replicas and no others, and they have the members that ZooKeeper
/// names.
fn unsettled(cluster: &Cluster, id: ShardId, shard: &Shard) -> Option<String> {
    let mut applied = Vec::new();
    for node in cluster.nodes() {
        let view = cluster.disks(node)?.store().view();
        let Ok(Some((_, meta))) = load_meta(&*view, id) else {
            continue;
        };
        let group = shard::membership(id, &meta).unwrap_or_default();
        let voters = group.voters.iter().map(|voter| NodeId(voter.node));
        if group.version != shard.version
            || !group.is_stable()
            || !voters.eq(shard.nodes.iter().copied())
        {
            return Some(format!(
                "map-follows: host {} has {group:?}, ZooKeeper has {shard:?}",
                node.0
            ));
        }
        if !cluster.is_without_log(node, id) {
            applied.push(meta.applied_index);
        }
    }
    let are_equal = applied.windows(2).all(|pair| pair[0] == pair[1]);
    (applied.len() != shard.nodes.len() || !are_equal)
        .then(|| format!("redundancy-returns: the replicas of shard {id} have applied {applied:?}"))
}

/// Data in a store that the clients did not read: a settled cluster stores nothing for absent
/// items. Keys with a put of unknown outcome are left out, because the put may be applied after the
/// last read.
pub(super) fn unlike_what_was_read(
    cluster: &Cluster,
    read: &FinalState,
    history: &History,
) -> Option<String> {
    let open = history
        .operations()
        .iter()
        .filter(|operation| operation.outcome == Outcome::Unknown);
    let open: BTreeSet<_> = open
        .flat_map(|operation| match &operation.call {
            Call::Put { table, key, .. } => vec![(table.clone(), key.clone())],
            Call::TransactPut { items } => {
                let items = items.iter();
                items
                    .map(|item| (item.table.clone(), item.key.clone()))
                    .collect()
            }
            _ => Vec::new(),
        })
        .collect();
    let tree = cluster.ensemble.tree();
    let tables = tables_of(&tree).ok()?;
    let mut expected: BTreeMap<TableId, BTreeSet<Vec<u8>>> = BTreeMap::new();
    for (register @ (name, key), found) in read {
        if let Some(table) = tables.iter().find(|table| table.name.as_str() == name) {
            let keys = expected.entry(table.id).or_default();
            if found.is_some() || open.contains(register) {
                keys.insert(key.to_vec());
            }
        }
    }
    let nodes = cluster.nodes();
    for table in tables
        .iter()
        .filter(|table| expected.contains_key(&table.id))
    {
        for (shard, _) in table.shard_ids() {
            for &node in &nodes {
                for key in items_of(cluster, node, shard)? {
                    if !expected[&table.id].contains(&key) {
                        return Some(format!(
                            "host {} has something for {:?} in shard {shard}, which clients don't find",
                            node.0,
                            String::from_utf8_lossy(&key)
                        ));
                    }
                }
            }
        }
    }
    None
}

/// The keys for which a node stores data in a shard.
fn items_of(cluster: &Cluster, node: HostId, shard: ShardId) -> Option<Vec<Vec<u8>>> {
    let view = cluster.disks(node)?.store().view();
    let Ok(Some((generation, _))) = load_meta(&*view, shard) else {
        return Some(Vec::new());
    };
    let mut found = Vec::new();
    for entry in view.scan(&keys::items(shard, generation)) {
        let (key, _) = entry.ok()?;
        if let Ok(Key::Item { key, .. }) = Key::decode(&key) {
            found.push(name_of(&key));
        }
    }
    Some(found)
}
