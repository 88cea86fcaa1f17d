//! Executes an operation on one of a shard's replicas, exactly once and before its deadline.
//!
//! [`policy`] decides, as a pure state machine: its inputs are outcomes and the time, its output is
//! the next step. [`run`] executes the steps through the [connection pool](ConnectionPool).
//! [`first`] makes the first attempt, for several operations at once. [`choice`] orders the replicas.
//! [`vouchers`] spares consistent reads the leader's round. [`Leaders`] remembers the last known
//! leader of each shard. [`changes`] learns which shards have new changes. [`ask`] gets the nodes'
//! descriptions of their replicas.
//!
//! Two questions determine this code: **may the router send this operation again, and what may it
//! tell the caller?**
//!
//! | result of an attempt | was the write applied? | sent again |
//! |---|---|---|
//! | `NO_LEADER`, `NO_QUORUM`, `SHARD_NOT_HOSTED`, `OVERLOADED`, not sent | certainly not by this attempt | yes |
//! | `OUTCOME_UNKNOWN`, a lost connection, no answer yet | perhaps, or it may be applied later | yes: its request id ensures that it takes effect once |
//! | `MOVED` | certainly not by this attempt | by the caller, to a child |
//! | success | yes | – |
//!
//! The router reports "not applied" only if *every* attempt was certainly not applied. Otherwise
//! the result is `OUTCOME_UNKNOWN`, unless a later attempt succeeds: all attempts have the same
//! request id, so that success is the write's own. Reads change nothing, so their outcome is never
//! unknown.
//!
//! # Caveats
//!
//! The router does not cancel an attempt that takes too long. It asks the next replica as well and
//! uses the first answer. Under overload this would multiply the load, so [`repeats`] has a budget.

pub(crate) mod ask;
pub(crate) mod changes;
pub(crate) mod choice;
pub(crate) mod describe;
mod detour;
pub(crate) mod first;
#[cfg(test)]
mod mocked;
pub(crate) mod policy;
mod repeats;
pub(crate) mod replicas;
pub(crate) mod run;
#[cfg(test)]
pub(crate) mod testing;
mod timeouts;
mod vouchers;
pub(crate) mod written;

use api::{Error, Reason};
use environment::Scheduler;
use locks::Mutex;
use model::{NodeId, ShardId};
use rpc::ConnectionPool;
use tokio::time::Instant;

use crate::core::leaders::Leaders;
use crate::core::recent::Recent;
use crate::core::timing::Timing;

/// Sends operations to data nodes.
#[derive(Debug)]
pub(crate) struct DataNodes {
    pub(crate) pool: ConnectionPool,
    pub(crate) leaders: Leaders,
    written: written::Written,
    repeats: repeats::Repeats,
    /// The shards whose consistent reads go straight to the leader for a while.
    direct_until: Mutex<Recent<ShardId, Instant>>,
    vouchers: vouchers::Vouchers,
    watches: changes::Watches,
    timeouts: timeouts::Timeouts,
    scheduler: Scheduler,
    timing: Timing,
}

impl DataNodes {
    /// Opens no connections yet.
    pub(crate) fn new(pool: ConnectionPool, scheduler: Scheduler, timing: &Timing) -> Self {
        Self {
            pool,
            leaders: Leaders::default(),
            written: written::Written::default(),
            repeats: repeats::Repeats::new(timing.attempt_timeout),
            direct_until: Mutex::new(Recent::new(4096)),
            vouchers: vouchers::Vouchers::default(),
            watches: changes::Watches::default(),
            timeouts: timeouts::Timeouts::new(timing.describe_timeout),
            scheduler,
            timing: timing.clone(),
        }
    }

    /// How many of these nodes can't be reached or don't answer.
    pub(crate) fn silent<'a>(&self, nodes: impl Iterator<Item = &'a NodeId>) -> usize {
        let patience = self.timing.connections.patience;
        nodes
            .filter(|node| self.pool.is_suspect(**node, patience))
            .count()
    }
}

/// The error for a data node's response that does not fit the operation.
pub(crate) fn unexpected_response(operation: &str) -> Error {
    Error::new(
        Reason::OutcomeUnknown,
        format!(
            "a data node gave an invalid answer to a {operation}: read the items before you retry"
        ),
    )
}
