//! Ensures that only one process sends Raft messages as a given node.
//!
//! A process on a copy of another node's data directory has that node's id, but an old log. Its
//! votes, confirmations and vouchers must not count. The [member's record](crate::node) excludes such a
//! process as long as the coordination store can detect it. The store can't if the original is cut
//! off from it, but nodes that are connected to the original can. While one process of a node has a
//! stream open, they accept no other process of that node.
//!
//! When a process ends, its streams end, too. If its machine disappears, the keep-alive ends them
//! within seconds.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::internal;
use locks::Mutex;
use model::NodeId;
use raft::{ReplicaId, Term, Voucher};

/// See the [module](self).
#[derive(Clone, Default)]
pub(crate) struct Senders {
    open: Arc<Mutex<BTreeMap<NodeId, Open>>>,
    /// The incarnations of the nodes in this process, whose frames need no stream.
    direct: Arc<Mutex<BTreeMap<NodeId, u64>>>,
}

struct Open {
    incarnation: u64,
    streams: usize,
}

/// An open stream. It counts until it is dropped.
pub(crate) struct Sending {
    senders: Senders,
    node: NodeId,
    incarnation: u64,
}

impl Senders {
    /// Registers a new stream of a process. Returns `None` if another process of the same node has
    /// one open.
    pub(crate) fn begin(&self, node: NodeId, incarnation: u64) -> Option<Sending> {
        let mut nodes = self.open.lock();
        let open = nodes.entry(node).or_insert(Open {
            incarnation,
            streams: 0,
        });
        if open.incarnation != incarnation {
            return None;
        }
        open.streams += 1;
        Some(Sending {
            senders: self.clone(),
            node,
            incarnation,
        })
    }

    /// Takes note of a frame from a node in this process.
    pub(crate) fn hear_directly(&self, node: NodeId, incarnation: u64) {
        self.direct.lock().insert(node, incarnation);
    }

    /// A voucher counts only from the process whose Raft messages count. A copy could vouch for a
    /// term that the original has left.
    pub(crate) fn check(&self, voucher: internal::Voucher) -> Option<Voucher> {
        let node = NodeId(voucher.node);
        let of_stream = self.open.lock().get(&node).map(|it| it.incarnation);
        let incarnation = of_stream.or_else(|| self.direct.lock().get(&node).copied())?;
        (incarnation == voucher.incarnation || mutant!(CopyVouches)).then_some(Voucher {
            replica: ReplicaId(voucher.replica),
            term: Term(voucher.term),
        })
    }
}

impl Sending {
    /// Whether the stream belongs to this process.
    pub(crate) fn is(&self, node: NodeId, incarnation: u64) -> bool {
        (self.node, self.incarnation) == (node, incarnation)
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        let mut nodes = self.senders.open.lock();
        if let Some(open) = nodes.get_mut(&self.node) {
            open.streams -= 1;
            if open.streams == 0 {
                nodes.remove(&self.node);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_process_whose_messages_count_vouches() {
        let senders = Senders::default();
        let counts = |incarnation| {
            let voucher = internal::Voucher {
                node: 1,
                incarnation,
                ..Default::default()
            };
            senders.check(voucher).is_some()
        };
        let stream = senders.begin(NodeId(1), 10);
        assert_eq!([10, 11].map(counts), [true, false]);
        drop(stream);
        assert!(!counts(10));
        senders.hear_directly(NodeId(1), 11);
        assert_eq!([10, 11].map(counts), [false, true]);
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        let test = only_the_process_whose_messages_count_vouches;
        assert!(mutants::is_noticed(mutants::Mutant("CopyVouches"), test));
    }

    #[test]
    fn another_process_of_the_same_node_is_listened_to_once_the_first_has_no_stream_left() {
        let senders = Senders::default();
        let first = senders.begin(NodeId(1), 10).unwrap();
        let second = senders.begin(NodeId(1), 10).unwrap();
        assert!(senders.begin(NodeId(1), 11).is_none());
        assert!(senders.begin(NodeId(2), 11).is_some());
        drop(first);
        assert!(senders.begin(NodeId(1), 11).is_none());
        drop(second);
        let other = senders.begin(NodeId(1), 11).unwrap();
        assert!(other.is(NodeId(1), 11) && !other.is(NodeId(1), 10));
        assert!(senders.begin(NodeId(1), 10).is_none());
    }
}
