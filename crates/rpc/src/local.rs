//! Direct calls to the data nodes of this process.
//!
//! Operations and their answers are not encoded, and Raft's messages skip gRPC and the socket. They
//! have the same limits and outcomes, and the caller's thread hands them to the node. Rare calls,
//! such as those for snapshots, still use the node's port.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use api::internal::PeerFrame;
use locks::watch;
use model::{NodeId, Operation};

use crate::{Answer, Envelope};

/// Gets the answers of a stream with their correlation ids, on any thread. It must not block.
pub type Answers = Box<dyn Fn(u64, Answer) + Send + Sync>;

/// A running data node. Its callers must hold no lock that an answer needs, because the node may
/// answer during the call.
pub trait LocalNode: Send + Sync {
    /// Opens a stream like `DataNode.Operate`. Must be called within a runtime.
    fn operate(&self, answers: Answers) -> Box<dyn LocalStream>;

    /// Takes a frame like `DataNode.Raft`.
    fn raft(&self, frame: PeerFrame);
}

/// The node's half of a stream. No method blocks.
pub trait LocalStream: Send + Sync {
    /// Takes operations. For each one, in their order, it calls one of the caller's methods.
    fn take(
        &self,
        envelope: Envelope,
        operations: &[Operation],
        timeout_millis: u32,
        caller: &mut dyn Caller,
    );

    /// The callers of these waiting operations have given up. They still get answers.
    fn cancel(&self, correlations: Vec<u64>);
}

/// Learns what becomes of the operations that a [`LocalStream`] takes.
pub trait Caller {
    /// The node has the answer at once.
    fn answer(&mut self, answer: Answer);

    /// The operation must wait. Returns the correlation id with which the stream's [`Answers`] expect
    /// its answer. `None` if too many wait already: the node then drops the operation.
    fn wait(&mut self, operation: &Operation) -> Option<u64>;
}

/// The nodes with their advertised addresses.
type Nodes = BTreeMap<NodeId, (String, Arc<dyn LocalNode>)>;

/// The running data nodes of a process. Clones share them.
#[derive(Clone, Default)]
pub struct LocalNodes(watch::Sender<Nodes>);

impl LocalNodes {
    /// Offers a node until the result is dropped.
    pub fn offer(&self, id: NodeId, address: String, node: Arc<dyn LocalNode>) -> Offer {
        self.0
            .send_modify(|nodes| drop(nodes.insert(id, (address, node))));
        Offer(self.clone(), id)
    }

    /// The member with this id and address, if it runs here. The id alone could belong to a process
    /// on a copy of the member's directory.
    pub fn get(&self, id: NodeId, address: &str) -> Option<Arc<dyn LocalNode>> {
        let nodes = self.0.borrow();
        let (_, node) = nodes.get(&id).filter(|(own, _)| own == address)?;
        Some(Arc::clone(node))
    }

    /// Returns when [`get`](Self::get) returns something other than `known`.
    pub(crate) async fn changed(
        &self,
        id: NodeId,
        address: &str,
        known: Option<&Arc<dyn LocalNode>>,
    ) {
        let identity = |node: &Arc<dyn LocalNode>| Arc::as_ptr(node).cast::<()>().addr();
        let mut changes = self.0.subscribe();
        while self.get(id, address).as_ref().map(identity) == known.map(identity) {
            // The sender is `self`, so this never fails.
            let _ = changes.changed().await;
        }
    }
}

impl fmt::Debug for LocalNodes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LocalNodes")
    }
}

/// Dropping it ends the node's direct streams, like broken connections.
pub struct Offer(LocalNodes, NodeId);

impl Drop for Offer {
    fn drop(&mut self) {
        // This may be the last reference to the node, whose end takes locks of its own.
        let mut node = None;
        self.0.0.send_modify(|nodes| node = nodes.remove(&self.1));
        drop(node);
    }
}
