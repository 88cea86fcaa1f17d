//! Transactions: this router coordinates its clients' transactions, and recovers those of other
//! routers.
//!
//! The state machines in [`txn`] make the decisions. This module executes them.
//!
//! | part | does |
//! |---|---|
//! | [`plan`] | finds the shards of the items, and fixes the tables by their ids |
//! | [`one_shard`] | executes a transaction within one shard as one operation, without the ledger |
//! | [`coordinate`] | runs a [`txn::Coordinator`] in its own task, which continues if the caller leaves |
//! | [`withdraw`] | cancels this router's own entry after its session has ended |
//! | [`tokens`] | the router's part in making transactions safe to repeat |
//! | [`recover`] | runs a [`txn::Recovery`] |
//! | [`stuck`] | delays recoveries that have failed, so that others come first |
//! | [`takeover`] | recovers a router's transactions after its session has ended |
//! | [`sweep`] | the controller's search for leftovers |
//! | [`release`] | lets shards drop the commits that all participants have |
//! | [`examine`] | shows a transaction to an operator, and takes a decision for it |
//! | [`group`] | executes one operation on one group, that is on one shard |
//! | [`moved`] | follows a group's keys after a split |
//! | [`deleted`] | determines whether a group's table is deleted |
//! | [`counters`] | the counters that `status` shows |
//!
//! # Who cleans up
//!
//! | leftover | found by | after |
//! |---|---|---|
//! | ledger entries of a dead router | every other router: the dead router's ephemeral znode disappears | the session timeout and a random delay |
//! | the same, if no other router was running at that time | the controller, in the ledger | seconds |
//! | an entry that was created late, or whose router is stuck | the controller | 10 s |
//! | an intent without a ledger entry | the controller: it asks the data nodes for undecided transactions | 5 s, at its next check |
//!
//! # Caveats
//!
//! * This router keeps a transaction until every shard has applied the decision. The number of
//!   transactions is limited. Beyond the limit, new ones get `OVERLOADED`.
//! * Several routers may recover the same transaction at the same time. This is harmless, but
//!   wasteful.

pub(crate) mod coordinate;
pub(crate) mod counters;
pub(crate) mod deleted;
pub(crate) mod examine;
pub(crate) mod group;
mod moved;
pub(crate) mod one_shard;
pub(crate) mod plan;
pub(crate) mod read;
pub(crate) mod recover;
mod release;
pub(crate) mod stuck;
pub(crate) mod sweep;
pub(crate) mod takeover;
pub(crate) mod tokens;
pub(crate) mod withdraw;
pub(crate) mod write;

use std::collections::BTreeSet;
use std::sync::Arc;

use locks::Mutex;
use model::TransactionId;
use tokio::sync::Semaphore;
use txn::Clock;

use crate::core::data_nodes::DataNodes;
use crate::core::directory::Directory;
use crate::core::options::Options;
use crate::core::own_writes::OwnWrites;
use crate::core::session::Sessions;
use crate::core::timing::Timing;
use counters::Counters;
use stuck::Stuck;
use tokens::{RecentTokens, recent_tokens};

/// Limit on transactions with a ledger entry that this router coordinates at the same time. A
/// transaction counts until every shard has applied it, even if its caller already has the answer.
const MAX_COORDINATED: usize = 4096;
/// Limit on concurrent recoveries.
const MAX_RECOVERIES: usize = 32;
/// Limit on concurrent recoveries that have failed before.
const MAX_RETRIES: usize = 16;

/// Executes transactions, and recovers those of other routers.
pub(crate) struct Transactions {
    directory: Arc<Directory>,
    data_nodes: Arc<DataNodes>,
    sessions: Arc<Sessions>,
    own_writes: Arc<OwnWrites>,
    timing: Timing,
    wall_clock: Arc<dyn environment::Clock>,
    clock: Mutex<Clock>,
    pub(crate) counters: Counters,
    /// Slots for transactions with a ledger entry.
    room: Arc<Semaphore>,
    /// Slots for recoveries.
    recovery_room: Semaphore,
    /// Slots for recoveries that have failed before.
    retry_room: Semaphore,
    stuck: Mutex<Stuck>,
    /// Transactions that this router is recovering now, so that it does not recover one twice.
    recovering: Mutex<BTreeSet<TransactionId>>,
    tokens: RecentTokens,
}

impl Transactions {
    pub(crate) fn new(
        directory: Arc<Directory>,
        data_nodes: Arc<DataNodes>,
        sessions: Arc<Sessions>,
        own_writes: Arc<OwnWrites>,
        options: &Options,
    ) -> Self {
        Self {
            directory,
            data_nodes,
            sessions,
            own_writes,
            timing: options.timing.clone(),
            wall_clock: Arc::clone(&options.environment.clock),
            clock: Mutex::new(Clock::new()),
            counters: Counters::default(),
            room: Arc::new(Semaphore::new(MAX_COORDINATED)),
            recovery_room: Semaphore::new(MAX_RECOVERIES),
            retry_room: Semaphore::new(MAX_RETRIES),
            stuck: Mutex::default(),
            recovering: Mutex::default(),
            tokens: recent_tokens(),
        }
    }

    /// The wall-clock time in milliseconds since the Unix epoch.
    fn now_millis(&self) -> u64 {
        self.wall_clock.now().wall_millis
    }

    /// Returns when this router coordinates no more transactions.
    pub(crate) async fn drained(&self) {
        // Can't fail: the semaphore is never closed.
        let _all = self.room.acquire_many(MAX_COORDINATED as u32).await;
    }
}
