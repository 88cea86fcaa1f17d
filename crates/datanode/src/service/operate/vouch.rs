//! Answers a router's question for a voucher. That needs neither a worker nor the disk.

use api::Error;
use locks::watch;
use model::{NodeId, Response, ShardId, Voucher};

use super::Intake;
use crate::worker::not_hosted;

/// The run of a node that a stream belongs to.
pub(super) struct Run {
    pub(super) node: NodeId,
    pub(super) incarnation: u64,
    /// True or closed once the node shuts down.
    pub(super) stop: watch::Receiver<bool>,
}

impl Run {
    fn has_ended(&self) -> bool {
        let is_stopped = *self.stop.borrow();
        is_stopped || self.stop.has_changed().is_err()
    }
}

impl Intake {
    pub(super) fn vouch(&self, shard: ShardId) -> Result<Response, Error> {
        // After a storage failure, the node starts again within its process. A stream may outlast the
        // earlier run, which knows nothing of later votes.
        if self.run.has_ended() && !mutant!(EndedNodeVouches) {
            return Err(not_hosted());
        }
        let published = self.readers.board().vouchers.get(shard);
        let published = published.ok_or_else(not_hosted)?;
        Ok(Response::Voucher(Voucher {
            replica: published.replica.0,
            term: published.term.0,
            node: self.run.node,
            incarnation: self.run.incarnation,
        }))
    }
}
