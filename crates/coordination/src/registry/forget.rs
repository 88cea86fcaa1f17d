//! Removing a data node that will never return.

use std::collections::BTreeSet;

use model::{NodeId, TableId};

use super::Error;
use super::attempts::Attempts;
use super::reading::tombstones_of;
use super::restoration::absent;
use crate::records::{LiveNodeRecord, decode_at};
use crate::tree::Node;
use crate::{Coordination, MultiOp};

/// What the tree had of a forgotten data node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Forgotten {
    /// Whether it was a member.
    pub member: bool,
    /// The removed tables that have a tombstone of it.
    pub tombstones: BTreeSet<TableId>,
}

/// Removes a data node from the members. Succeeds if it is none.
///
/// Fails with [`Error::StillAlive`] if the node's ephemeral znode exists. ZooKeeper can't check
/// that a znode is absent, so the same `multi` creates and deletes it, which fails as long as the
/// node is alive.
///
/// A forgotten node that comes back registers again, and finds its tombstones.
pub async fn forget_node(store: &dyn Coordination, node: NodeId) -> Result<Forgotten, Error> {
    let mut attempts = Attempts::new();
    let mut forgotten = Forgotten {
        member: false,
        tombstones: tombstones_of(store, node).await?,
    };
    loop {
        let version = dead_member(store, node).await;
        let Some(version) = version.map_err(|error| attempts.honest_read(error))? else {
            return Ok(forgotten);
        };
        forgotten.member = true;
        let mut operations = vec![MultiOp::delete(Node::Member(node).path(), version)];
        if !mutant!(AliveIsForgotten) {
            operations.extend(absent(&Node::Live(node)));
        }
        match store.multi(operations).await {
            Ok(_) => return Ok(forgotten),
            Err(error) => attempts.look(store, error).await?,
        }
    }
}

/// The version of a member's record, which may be unreadable. Fails if the node is alive.
async fn dead_member(store: &dyn Coordination, node: NodeId) -> Result<Option<i32>, Error> {
    let live = Node::Live(node);
    if let Some(znode) = store.get(&live.path()).await?
        && !mutant!(AliveIsForgotten)
    {
        let record = decode_at::<LiveNodeRecord>(&live, &znode.data).ok();
        let (host, data_dir) = record.map_or_default(|r| (r.host, r.data_dir));
        return Err(Error::StillAlive {
            node,
            host,
            data_dir,
        });
    }
    let member = store.get(&Node::Member(node).path()).await?;
    Ok(member.map(|znode| znode.stat.version))
}
