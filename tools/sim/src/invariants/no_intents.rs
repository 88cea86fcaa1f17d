//! No intent, undecided transaction or kept commit remains once the cluster has settled. Every
//! transaction is finished, even if its coordinator has died, and its entry is removed from the
//! ledger.

use storage::keys;
use storage::snapshot::{load_meta, stored_shards};
use storage::state::{MemoryStore, StateStore as _};

use coordination::Znode;
use coordination::tree::Node;
use model::Item;
use std::collections::BTreeMap;

use super::{Invariant, Rest};

pub(super) struct NoIntents;

impl Invariant for NoIntents {
    fn name(&self) -> &'static str {
        "no-intents"
    }

    fn at_rest(&mut self, rest: &Rest<'_>) -> Result<(), String> {
        if let Some(entry) = ledger_entries(rest.tree).next() {
            return Err(format!("at rest {entry} is left in the ledger"));
        }
        for (disks, _) in rest.nodes {
            let host = disks.host;
            let left = intents(disks.store);
            if let Some(left) = left.map_err(|error| format!("host {}: {error}", host.0))? {
                return Err(format!("at rest host {} has {left}", host.0));
            }
        }
        Ok(())
    }
}

/// The paths of the transactions in the ledger.
pub(crate) fn ledger_entries(tree: &BTreeMap<String, Znode>) -> impl Iterator<Item = &String> {
    let entry = |path: &&String| matches!(Node::parse(path), Ok(Node::Transaction(_)));
    tree.keys().filter(entry)
}

/// The intents that a node holds.
pub(crate) fn intents(store: &MemoryStore) -> Result<Option<String>, String> {
    let view = store.view();
    for shard in stored_shards(&*view).map_err(|error| error.to_string())? {
        let loaded = load_meta(&*view, shard).map_err(|error| error.to_string())?;
        let Some((generation, _)) = loaded else {
            continue;
        };
        for entry in view.scan(&keys::items(shard, generation)) {
            let (_, value) = entry.map_err(|error| error.to_string())?;
            let item = Item::decode(&value).map_err(|error| error.to_string())?;
            if let Some(intent) = item.intent {
                let transaction = intent.transaction;
                return Ok(Some(format!("an intent of {transaction} in shard {shard}")));
            }
        }
        if view
            .scan(&keys::commits(shard, generation, None))
            .next()
            .is_some()
        {
            return Ok(Some(format!("a kept commit in shard {shard}")));
        }
        let prepared = keys::prepared(shard, generation);
        if view.scan(&prepared).next().is_some() {
            return Ok(Some(format!("a prepared transaction in shard {shard}")));
        }
    }
    Ok(None)
}
