//! Reads the tables from the content of the simulated ZooKeeper.

use std::collections::BTreeMap;

use coordination::records::decode_at;
use coordination::{Znode, tree};
use model::{NodeId, ShardId, Table};

/// The tables in ZooKeeper.
pub(crate) fn tables_of(znodes: &BTreeMap<String, Znode>) -> Result<Vec<Table>, String> {
    let mut tables = Vec::new();
    for (path, znode) in znodes {
        let Ok(node @ tree::Node::Table(_)) = tree::Node::parse(path) else {
            continue;
        };
        tables.push(decode_at(&node, &znode.data).map_err(|error| error.to_string())?);
    }
    Ok(tables)
}

/// The shards of all tables, and the nodes on which they are placed.
pub(crate) fn wanted_shards(
    znodes: &BTreeMap<String, Znode>,
) -> Result<BTreeMap<ShardId, Vec<NodeId>>, String> {
    let tables = tables_of(znodes)?;
    let shards = tables.iter().flat_map(Table::shard_ids);
    Ok(shards
        .map(|(id, shard)| (id, shard.nodes.clone()))
        .collect())
}
