//! Puts the tables together from the replicas on the nodes. It needs no ZooKeeper.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use model::{NodeId, ShardId, TableId};

use crate::Error;
use crate::node::Node;
use crate::records::{ReplicaRecord, ReplicaState};
use crate::shard::Shard;

/// So many nodes can hold a whole table, of which no other node has a trace.
const FEWEST_REPLICAS: usize = 3;

/// A table of plain values.
pub struct Table {
    pub(crate) id: TableId,
    pub(crate) name: String,
    pub(crate) shards: Vec<Shard>,
}

impl Table {
    /// The table's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The number of its shards.
    pub fn shards(&self) -> usize {
        self.shards.len()
    }

    /// Identifies the table and its content: each write changes it.
    pub fn fingerprint(&self) -> String {
        let writes: u64 = self.shards.iter().map(|it| it.meta.last_version).sum();
        format!("{}-{writes}", self.id)
    }

    /// All keys with their values. Each step may read from disk.
    pub fn items(&self) -> impl Iterator<Item = Result<(Bytes, Bytes), Error>> {
        self.shards.iter().flat_map(Shard::items)
    }
}

/// A replica that a node has or had.
struct Held<'a> {
    node: &'a Node,
    shard: ShardId,
    record: &'a ReplicaRecord,
}

impl Held<'_> {
    fn is_destroyed(&self) -> bool {
        matches!(
            self.record.state,
            ReplicaState::Destroying | ReplicaState::Destroyed
        )
    }
}

/// The state of one shard.
enum Found {
    Complete(Box<Shard>),
    Deleted,
    /// Too few replicas are usable. Has the faults of the others.
    NoMajority(String),
}

/// All tables that are not deleted, in the order of their names.
pub(crate) fn recover(nodes: &[Node]) -> Result<Vec<Table>, Error> {
    let mut by_table: BTreeMap<TableId, Vec<Held<'_>>> = BTreeMap::new();
    for node in nodes {
        for (shard, record) in &node.records {
            let held = Held {
                node,
                shard: *shard,
                record,
            };
            by_table.entry(shard.table).or_default().push(held);
        }
    }
    let mut tables: Vec<Table> = Vec::new();
    let mut all_missing = BTreeSet::new();
    for held in by_table.values() {
        let voters = held
            .iter()
            .filter(|it| !it.is_destroyed())
            .flat_map(|it| &it.record.voters);
        let mut missing: BTreeSet<NodeId> = voters.map(|id| NodeId(*id)).collect();
        missing.retain(|id| nodes.iter().all(|node| node.id != *id));
        tables.extend(recover_table(held, &missing)?);
        all_missing.append(&mut missing);
    }
    if all_missing.len() >= FEWEST_REPLICAS {
        return Err(Error(format!(
            "a whole table could be missing: {}",
            advice(&all_missing)
        )));
    }
    tables.sort_by(|one, other| one.name.cmp(&other.name));
    if let Some(pair) = tables.windows(2).find(|pair| pair[0].name == pair[1].name) {
        return Err(Error(format!(
            "two tables have the name {}: rename or drop the quarantined one with 0bad24e",
            pair[0].name
        )));
    }
    Ok(tables)
}

fn advice(missing: &BTreeSet<NodeId>) -> String {
    if missing.is_empty() {
        return "start the cluster with 0bad24e, and check the table there".to_owned();
    }
    let ids: Vec<String> = missing.iter().map(ToString::to_string).collect();
    format!(
        "also name the directories of the data nodes {}",
        ids.join(", ")
    )
}

/// `None` if the table is deleted, or was never created completely. `missing` are those of its nodes
/// whose directories are not there.
fn recover_table(held: &[Held<'_>], missing: &BTreeSet<NodeId>) -> Result<Option<Table>, Error> {
    let Some(first) = held.iter().find(|it| !it.is_destroyed()) else {
        return Ok(None);
    };
    let name = &first.record.table_name;
    let mut by_shard: BTreeMap<u32, Vec<&Held<'_>>> = BTreeMap::new();
    for replica in held {
        by_shard
            .entry(replica.shard.number)
            .or_default()
            .push(replica);
    }
    let (mut shards, mut obstacle) = (Vec::new(), None);
    for number in 0..first.record.table_shards {
        let replicas = by_shard.remove(&number).unwrap_or_default();
        let place = format!("shard {number} of table {name}");
        match recover_shard(&replicas).map_err(|error| Error(format!("{place}: {error}")))? {
            Found::Complete(shard) => shards.push(*shard),
            Found::Deleted => return Ok(None),
            Found::NoMajority(faults) => {
                obstacle = Some(format!("{place} has no majority of its replicas{faults}"));
            }
        }
    }
    let Some(obstacle) = obstacle else {
        return Ok(Some(Table {
            id: first.shard.table,
            name: name.clone(),
            shards,
        }));
    };
    let was_used = held.iter().any(|it| it.record.was_available)
        || shards.iter().any(|it| it.meta.last_version > 0);
    if !was_used && missing.is_empty() {
        return Ok(None);
    }
    Err(Error(format!(
        "confirmed writes could be missing, because {obstacle}: {}",
        advice(missing)
    )))
}

fn recover_shard(held: &[&Held<'_>]) -> Result<Found, Error> {
    let Some(first) = held.first() else {
        return Ok(Found::NoMajority(String::new()));
    };
    let majority = first.record.voters.len() / 2 + 1;
    let (mut usable, mut faults) = (Vec::new(), Vec::new());
    for hosted in held
        .iter()
        .filter(|it| it.record.state == ReplicaState::Hosted)
    {
        match hosted.node.replica(hosted.shard) {
            Ok(replica) => usable.push(replica),
            Err(error) => faults.push(format!(" (data node {}: {error})", hosted.node.id)),
        }
    }
    let destroyed = held.iter().filter(|it| it.is_destroyed()).count();
    if destroyed >= majority || usable.iter().any(|it| it.meta.sealed) {
        return Ok(Found::Deleted);
    }
    let has_majority = usable.len() >= majority;
    let Some(newest) = usable.into_iter().max_by_key(|it| it.end) else {
        return Ok(Found::NoMajority(faults.concat()));
    };
    let shard = newest.replay(first.record.hashes)?;
    Ok(if shard.meta.sealed {
        Found::Deleted
    } else if has_majority {
        Found::Complete(Box::new(shard))
    } else {
        Found::NoMajority(faults.concat())
    })
}
