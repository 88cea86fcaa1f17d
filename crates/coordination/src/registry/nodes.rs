//! Registering data nodes as members and as alive.

use std::time::Duration;

use model::NodeId;
use tokio::time::{Instant, timeout_at};

use super::Error;
use super::attempts::Attempts;
use super::reading::{Versioned, read, read_live_nodes};
use crate::records::{LiveNodeRecord, MemberRecord, Record as _, decode_at};
use crate::tree::Node;
use crate::{Coordination, CreateMode, MultiOp, Znode};

/// Updates a member's record with `decide`, which gets the current record, and returns when
/// `decide` requests no further change. `decide` is called again if the record has changed
/// meanwhile or an answer was lost. So no change is overwritten that `decide` has not seen.
pub async fn change_member(
    store: &dyn Coordination,
    node: NodeId,
    mut decide: impl FnMut(Option<&MemberRecord>) -> Option<MemberRecord>,
) -> Result<(), Error> {
    let node = Node::Member(node);
    let path = node.path();
    let mut attempts = Attempts::new();
    loop {
        let current: Option<Versioned<MemberRecord>> = read(store, &node)
            .await
            .map_err(|error| attempts.honest_read(error))?;
        let Some(record) = decide(current.as_ref().map(|current| &current.value)) else {
            return Ok(());
        };
        let written = if let Some(current) = current {
            let set = store.set(&path, record.encode(), current.version);
            set.await.map(drop)
        } else {
            let create = store.create(&path, record.encode(), CreateMode::Persistent);
            create.await.map(drop)
        };
        match written {
            Ok(()) => return Ok(()),
            Err(error) => attempts.look(store, error).await?,
        }
    }
}

/// Starts or ends draining a data node. Returns false if the node is no member.
pub async fn drain_node(
    store: &dyn Coordination,
    node: NodeId,
    draining: bool,
) -> Result<bool, Error> {
    store.sync(&Node::Member(node).path()).await?;
    let mut is_member = false;
    change_member(store, node, |found| {
        is_member = found.is_some();
        let changes = found.filter(|found| found.draining != draining);
        changes.map(|found| MemberRecord {
            draining,
            ..found.clone()
        })
    })
    .await?;
    Ok(is_member)
}

/// Reads the current member's record of a data node.
pub async fn read_member(
    store: &dyn Coordination,
    node: NodeId,
) -> Result<Option<MemberRecord>, Error> {
    let node = Node::Member(node);
    store.sync(&node.path()).await?;
    let found: Option<Versioned<MemberRecord>> = read(store, &node).await?;
    Ok(found.map(|found| found.value))
}

/// Registers a data node as alive until its session ends.
///
/// | existing znode | action |
/// |---|---|
/// | none | create it |
/// | same host and data directory | replace it at once: a running process locks its directory, so the old process is dead and only its session remains |
/// | another host or directory | the directory was copied or moved: wait up to `patience` for the end of that session, then fail with [`Error::NodeAlive`] |
///
/// `patience` should be longer than a session timeout.
pub async fn register_live_node(
    store: &dyn Coordination,
    record: &LiveNodeRecord,
    patience: Duration,
) -> Result<(), Error> {
    let node = Node::Live(record.id);
    let deadline = Instant::now() + patience;
    let mut attempts = Attempts::new();
    // Watch before the first read, so that the end of the other session is not missed.
    let mut watch = store.watch(&node.path()).await?;
    loop {
        let current = store.get(&node.path()).await;
        let current = current.map_err(|error| attempts.honest(error))?;
        let session = store.session().borrow().connected();
        match standing(&node, record, current, session)? {
            Standing::Us => return Ok(()),
            Standing::Replaceable(operations) => match store.multi(operations).await {
                Ok(_) => return Ok(()),
                Err(error) => attempts.look(store, error).await?,
            },
            Standing::Elsewhere(other) => match timeout_at(deadline, watch.changed()).await {
                Ok(changed) => drop(changed?),
                Err(_) => {
                    return Err(Error::NodeAlive {
                        node: other.id,
                        host: other.host,
                        data_dir: other.data_dir,
                    });
                }
            },
        }
    }
}

/// Finds another live data node that registered this node's address earlier.
pub async fn node_at_address(
    store: &dyn Coordination,
    own: &LiveNodeRecord,
) -> Result<Option<LiveNodeRecord>, Error> {
    store.sync(&Node::Nodes.path()).await?;
    let live = read_live_nodes(store).await?.entries.into_values();
    let same = |other: &LiveNodeRecord| other.id != own.id && other.address == own.address;
    let others: Vec<_> = live.map(|found| found.value).filter(same).collect();
    if others.is_empty() {
        return Ok(None);
    }
    let created = async |node| {
        let found = store.get(&Node::Live(node).path()).await?;
        Ok::<_, Error>(found.map(|found| found.stat.created_zxid))
    };
    // If two nodes register at the same time, at least the second one sees the first.
    let own_created = created(own.id).await?.unwrap_or(i64::MAX);
    for other in others {
        if created(other.id)
            .await?
            .is_some_and(|created| created < own_created)
        {
            return Ok(Some(other));
        }
    }
    Ok(None)
}

/// The current content of a live node's path.
enum Standing {
    /// This node's own registration.
    Us,
    /// Nothing, or a registration that this node may replace with these operations.
    Replaceable(Vec<MultiOp>),
    /// The same node id on another host or in another directory.
    Elsewhere(LiveNodeRecord),
}

fn standing(
    node: &Node,
    record: &LiveNodeRecord,
    current: Option<Znode>,
    session: Option<i64>,
) -> Result<Standing, Error> {
    let create = MultiOp::create(node.path(), record.encode(), CreateMode::Ephemeral);
    let Some(current) = current else {
        return Ok(Standing::Replaceable(vec![create]));
    };
    let other: LiveNodeRecord = decode_at(node, &current.data)?;
    // A znode from an earlier session of this process does not count: it is deleted when that
    // session ends.
    if other == *record && session == Some(current.stat.ephemeral_owner) {
        return Ok(Standing::Us);
    }
    if other.same_place(record) {
        // The old process is dead, so its znode does not change any more. But it may disappear at
        // any time.
        let delete = MultiOp::delete(node.path(), current.stat.version);
        return Ok(Standing::Replaceable(vec![delete, create]));
    }
    Ok(Standing::Elsewhere(other))
}
