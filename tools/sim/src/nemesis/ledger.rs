//! Removes entries from the transaction ledger, as if ZooKeeper had been restored from a backup.
//! For some seconds, each transaction that only some of its shards have committed loses its entry.
//! Usually its coordinator is hit too, so that other routers have to find out the decision.
//!
//! ```text
//! ledger        pending ─── committed ──┤✗
//! one shard       prepared ──── committed         knows the decision and must be asked
//! another one     prepared ──────────────────────────────────────▶ committed
//! ```
//!
//! No other entry may be lost. Before any shard has applied a decision, the ledger entry is the
//! only record of it.

use std::collections::{BTreeMap, BTreeSet};

use coordination::Znode;
use coordination::records::{EntryRecord, EntryState, Record as _, decode_at};
use coordination::tree::Node;
use model::{ShardId, TransactionId};

use super::deletion::Known;
use crate::cluster::Cluster;
use crate::network::HostId;
use crate::znodes::tables_of;

pub(super) struct Losses {
    /// The number of committed transactions that were handled so far.
    seen: usize,
    /// Whether entries become pending again. Otherwise they are removed.
    restores: bool,
}

impl Losses {
    /// Handles transactions that are committed after this call.
    pub(super) fn new(cluster: &Cluster, restores: bool) -> Self {
        let seen = cluster.invariants.commits().after(0).len();
        Self { seen, restores }
    }

    /// Removes the entries of transactions whose first commit was just seen. Returns their
    /// coordinators.
    pub(super) fn go_on(&mut self, cluster: &Cluster) -> Vec<HostId> {
        let committed = cluster.invariants.commits().after(self.seen);
        self.seen += committed.len();
        if committed.is_empty() {
            return Vec::new();
        }
        let tree = cluster.ensemble.tree();
        let known = Known::new(cluster);
        let mut coordinators = Vec::new();
        for (id, _, entry) in entries(&tree) {
            if committed.contains(&id) && is_half_applied(cluster, &tree, id, &entry) {
                cluster.say(|| format!("the entry of transaction {id} is lost"));
                let path = Node::Transaction(id).path();
                if self.restores {
                    let pending = EntryRecord {
                        state: EntryState::Pending,
                        timestamp: None,
                        ..entry.clone()
                    };
                    cluster.invariants.ledger_restored();
                    cluster.ensemble.restore(&path, pending.encode());
                } else {
                    cluster.ensemble.lose(&path);
                }
                coordinators.extend(known.host_of_router(entry.router));
            }
        }
        coordinators
    }
}

fn is_half_applied(
    cluster: &Cluster,
    tree: &BTreeMap<String, Znode>,
    id: TransactionId,
    entry: &EntryRecord,
) -> bool {
    let applied = cluster.invariants.commits().of(id);
    let tables = tables_of(tree).unwrap_or_default();
    let mut shards: BTreeSet<ShardId> = BTreeSet::new();
    for participant in &entry.participants {
        let table = tables.iter().find(|table| table.id == participant.table);
        let shard = table.and_then(|table| table.shard_of(participant.key.hash()));
        shards.extend(shard.map(|(id, _)| id));
    }
    entry.state == EntryState::Committed && !applied.is_empty() && applied.len() < shards.len()
}

/// The entries of the ledger with their versions.
pub(super) fn entries(tree: &BTreeMap<String, Znode>) -> Vec<(TransactionId, i32, EntryRecord)> {
    let entries = tree.iter().filter_map(|(path, znode)| {
        let node @ Node::Transaction(id) = Node::parse(path).ok()? else {
            return None;
        };
        let record = decode_at::<EntryRecord>(&node, &znode.data).ok()?;
        Some((id, znode.stat.version, record))
    });
    entries.collect()
}
