//! No orphans: a node of a settled cluster holds exactly the replicas that the tables place on
//! it. Of other replicas it keeps only a record that they were destroyed, and nothing in its log.

use std::collections::{BTreeMap, BTreeSet};

use model::{NodeId, ShardId, Table};
use storage::meta::ReplicaState;
use storage::snapshot::stored_shards;
use storage::state::StateStore as _;

use super::found::records_at_rest;
use super::{Disks, FoundLog, Invariant, Rest, Turn};
use crate::network::HostId;
use crate::znodes::{tables_of, wanted_shards};

/// The node of each host. It stays the same as long as the host's disks do.
#[derive(Default)]
pub(super) struct NoOrphans {
    nodes: BTreeMap<HostId, NodeId>,
}

impl Invariant for NoOrphans {
    fn name(&self) -> &'static str {
        "no-orphans"
    }

    fn turned(&mut self, turn: &Turn<'_>) -> Result<(), String> {
        let node = *self.nodes.entry(turn.host).or_insert(turn.node);
        if node == turn.node {
            return Ok(());
        }
        let host = turn.host.0;
        Err(format!("host {host} was {node} and is {} now", turn.node))
    }

    fn at_rest(&mut self, rest: &Rest<'_>) -> Result<(), String> {
        let (wanted, tables) = (wanted_shards(rest.tree)?, tables_of(rest.tree)?);
        for (disks, log) in rest.nodes {
            let node = self.nodes.get(&disks.host);
            let placed = wanted
                .iter()
                .filter(|(_, nodes)| node.is_some_and(|node| nodes.contains(node)));
            let placed = placed.map(|(shard, _)| *shard).collect();
            holds(disks, log, &placed, &tables)
                .map_err(|held| format!("host {} {held}", disks.host.0))?;
        }
        Ok(())
    }
}

/// Compares the replicas that a node holds with those that are placed on it.
fn holds(
    disks: &Disks<'_>,
    log: &FoundLog,
    placed: &BTreeSet<ShardId>,
    tables: &[Table],
) -> Result<(), String> {
    let view = disks.store.view();
    let held = stored_shards(&*view).map_err(|error| error.to_string())?;
    if let Some(orphan) = held.iter().find(|shard| !placed.contains(shard)) {
        return Err(format!("holds shard {orphan}, which no table places on it"));
    }
    if let Some(orphan) = log.groups.keys().find(|shard| !placed.contains(shard)) {
        return Err(format!(
            "has shard {orphan} in its log, which no table places on it"
        ));
    }
    for (shard, state) in records_at_rest(&*view, tables)? {
        let as_it_should = match state {
            ReplicaState::Hosted => placed.contains(&shard),
            ReplicaState::Destroyed => !placed.contains(&shard),
            ReplicaState::Building | ReplicaState::Destroying | ReplicaState::Expected => false,
        };
        if !as_it_should {
            return Err(format!("remembers shard {shard} as {state:?}"));
        }
    }
    Ok(())
}
