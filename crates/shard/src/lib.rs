//! The replicated state machine of one shard.
//!
//! Raft gives every replica the same log entries in the same order. A [`StateMachine`] applies them
//! to the items in the state store. Its central invariant: **the state is a function of the log**.
//! Applying reads no clock, draws no random numbers and uses nothing specific to the node. The
//! result does not depend on how entries were grouped or how often the process was restarted. So
//! replicas at the same index have identical bytes, which a content hash can verify.
//!
//! An example with one shard, one entry per row, and the clock in milliseconds:
//!
//! | index | clock | command | outcome | item `a` |
//! |---|---|---|---|---|
//! | 1 | – | no-op of the first leader | – | – |
//! | 2 | 1000 | put `a` = `x`, request 1 | written, version 1 | `x`, version 1, timestamp 1000.0 |
//! | 3 | 1000 | put `a` = `y`, request 2 | written, version 2 | `y`, version 2, timestamp 1000.1 |
//! | 4 | 1005 | put `a` = `x`, request 1 (repeated) | written, version 1 | unchanged |
//! | 5 | 1010 | delete `a`, request 3 | deleted | –; the shard's `max_delete_timestamp` is 1010.0 |
//! | 6 | 1002 | put `a` = `z`, request 4 | written, version 4 | `z`, version 4, timestamp 1010.1 |
//!
//! The leader's clock went back before entry 6, but the timestamp of `a` did not.
//!
//! | file | purpose |
//! |---|---|
//! | [`command`] | the content of log entries |
//! | [`window`] | remembers which writes were applied, so that none is applied twice |
//! | [`apply`](StateMachine::apply) | applies each command |
//! | `evaluate` | what a write makes of its item |
//! | `work` | the budget of an entry's programs |
//! | `configured` | the shard's copy of its table's keys and features |
//! | `derived` | local indexes and the change log |
//! | `upkeep` | the commands for indexes, streams and expiry |
//! | [`links`] | closes the shards of a stream by age |
//! | `commits` | keeps commits for as long as another shard may need them |
//! | `archiving` | the timestamps that backups are cut by, and the writes of a restore |
//! | `split` | copies the state into two children, and retires the shard |
//! | `responses` | stores responses that contain items |
//! | [`clock`] | sets the shard's clock back after leaders' clocks were far ahead |
//! | [`summary`] | caches metadata of items, to avoid reading them |
//! | `ahead` | names the keys that entries will look up, so that a slow disk reads them in parallel |
//! | [`transact`] | the shard's part in transactions |
//! | `tokens` | makes transactions safe to repeat |
//! | [`outcome`] | the results of entries |
//! | [`read`] | reads concurrent with the state machine |
//! | `search` | vector searches, and the codes that make them quick |
//! | [`content`] | compares the replicas' content hashes at checkpoints |
//!
//! # Crashes
//!
//! One call of [`StateMachine::apply`] writes one atomic batch to the store. It contains the
//! applied index and term, the items, and the ids of applied requests. A crash may lose the last
//! batches, but never a part of one. The log still contains the entries, and they are applied
//! again.
//!
//! # Caveats
//!
//! * A version is the shard's count of changes, not a Raft index, because many commands share an
//!   entry.
//! * If something in the log or the store can't be read, the state machine stops permanently
//!   ([`Broken`]). Skipping it would make the replicas differ unnoticed.
//! * The hash at a checkpoint is updated with every write. It detects replicas that applied entries
//!   differently. It does not detect damage to data on disk that is not accessed;
//!   [`storage::snapshot::verify_shard`] does.

#[macro_use]
#[path = "../../../tools/mutants/src/site.rs"]
mod mutant;

mod ahead;
mod apply;
mod archiving;
mod bulk;
pub mod clock;
pub mod command;
mod commits;
mod configured;
pub mod content;
mod derived;
mod error;
mod evaluate;
pub mod links;
pub mod outcome;
pub mod read;
mod responses;
mod search;
mod split;
pub mod summary;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod tokens;
pub mod transact;
mod upkeep;
pub mod window;
mod work;
mod written;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use model::{NodeId, ShardId, TransactionId};
use raft::{Membership, ReplicaId};
use storage::keys;
use storage::meta::{PreparedRecord, RequestBlock, ShardMeta};
use storage::snapshot::{create_shard, current_generation, load_meta};
use storage::state::{Batch, StateStore, StateView};

pub use apply::Staged;
pub use command::{CommandBatch, CommandDecodeError, EntryFormat};
pub use configured::Configured;
pub use content::{ContentComparison, Verdict};
pub use error::Broken;
pub use outcome::Applied;
pub use read::{Expiring, IndexSum, Items, ReadError, ReadHandle};
pub use responses::StoredResponses;
pub use search::{CodeMemory, Searcher, Searching, Ticket};
pub use split::{CopyRecords, CopyStep, Halving, Lineage, Retired};
pub use summary::Summaries;
pub use window::{RequestWindow, WindowBounds};
pub use work::Work;
pub use written::{ItemWritten, Writer};

use commits::Keeping;
use derived::HotRecords;
use error::damaged;
use responses::Responses;
use split::SplitCopy;
use summary::Life;

/// The state machine of one shard on one node.
///
/// It is the only writer of the shard's state, with one exception: while a snapshot is installed,
/// nothing is applied until [`StateMachine::reload`].
pub struct StateMachine {
    store: Arc<dyn StateStore>,
    shard: ShardId,
    generation: u32,
    /// Equal to the metadata in the store. Changes only after a batch was written.
    meta: ShardMeta,
    /// Invariant between calls: `window.floor_millis() == meta.request_floor_millis`.
    window: RequestWindow,
    bounds: WindowBounds,
    responses: Responses,
    /// Cached metadata of items.
    life: Life,
    /// The encoded records of all prepared transactions.
    prepared: Prepared,
    keeping: Option<Keeping>,
    configured: Option<Configured>,
    hot: HotRecords,
    lineage: Lineage,
    copy: Option<Box<SplitCopy>>,
    reader: ReadHandle,
    /// Set by the first vector search.
    watch: OnceLock<search::Watch>,
    /// The last known reading of the node's monotonic clock. It never affects the state.
    monotonic_millis: u64,
    /// Set when the state machine has stopped: the reason.
    broken: Option<Broken>,
}

impl StateMachine {
    /// Creates an empty shard in the store and opens it. Not durable until the store is persisted.
    ///
    /// Fails with [`Broken::AlreadyThere`] if the shard exists.
    pub fn create(
        store: Arc<dyn StateStore>,
        shard: ShardId,
        voters: Vec<NodeId>,
    ) -> Result<Self, Broken> {
        Self::create_with(store, shard, voters, WindowBounds::default())
    }

    /// Opens a shard with its stored state. Returns `None` if the store has no such shard.
    ///
    /// Reads the ids of applied requests, up to [`model::limits::REQUEST_WINDOW_ENTRIES`].
    pub fn open(store: Arc<dyn StateStore>, shard: ShardId) -> Result<Option<Self>, Broken> {
        Self::open_with(store, shard, WindowBounds::default())
    }

    fn create_with(
        store: Arc<dyn StateStore>,
        shard: ShardId,
        voters: Vec<NodeId>,
        bounds: WindowBounds,
    ) -> Result<Self, Broken> {
        if current_generation(&*store.view(), shard)?.is_some() {
            return Err(Broken::AlreadyThere(shard));
        }
        let mut batch = Batch::new();
        create_shard(&mut batch, shard, &ShardMeta::new(voters));
        store.write(batch)?;
        Self::open_with(store, shard, bounds)?.ok_or(Broken::NotThere(shard))
    }

    fn open_with(
        store: Arc<dyn StateStore>,
        shard: ShardId,
        bounds: WindowBounds,
    ) -> Result<Option<Self>, Broken> {
        let view = store.view();
        let Some((generation, meta)) = load_meta(&*view, shard)? else {
            return Ok(None);
        };
        let window = load_window(&*view, shard, generation, &meta, bounds)?;
        let responses = Responses::load(&*view, shard, generation)?;
        let reader = ReadHandle::new(Arc::clone(&store), shard, generation);
        let prepared = load_prepared(&*view, shard, generation)?;
        reader.transactions_are(prepared.keys(), 0);
        let machine = Self {
            lineage: Lineage::load(&*view, shard, generation)?,
            copy: None,
            hot: HotRecords::default(),
            keeping: Keeping::load(&*view, shard, generation)?,
            configured: Configured::load(&*view, shard, generation)?,
            store,
            shard,
            generation,
            meta,
            window,
            bounds,
            responses,
            life: Summaries::of_one().begin_life(),
            prepared,
            reader,
            watch: OnceLock::new(),
            monotonic_millis: 0,
            broken: None,
        };
        machine.publish();
        Ok(Some(machine))
    }

    /// Loads the state that a snapshot has installed. Existing read handles switch to it too.
    ///
    /// Must be called after [`storage::snapshot::switch_generation`] and before anything is
    /// applied. The old generation may be removed before or after this call.
    pub fn reload(&mut self) -> Result<(), Broken> {
        let view = self.store.view();
        let (generation, meta) =
            load_meta(&*view, self.shard)?.ok_or(Broken::NotThere(self.shard))?;
        self.window = load_window(&*view, self.shard, generation, &meta, self.bounds)?;
        self.responses = Responses::load(&*view, self.shard, generation)?;
        self.prepared = load_prepared(&*view, self.shard, generation)?;
        self.reader
            .transactions_are(self.prepared.keys(), self.monotonic_millis);
        self.keeping = Keeping::load(&*view, self.shard, generation)?;
        self.configured = Configured::load(&*view, self.shard, generation)?;
        if !mutant!(SnapshotSkipsChildren) {
            self.lineage = Lineage::load(&*view, self.shard, generation)?;
        }
        self.copy = None;
        if !mutant!(RecordsOutliveSnapshot) {
            self.hot = HotRecords::default();
        }
        if !mutant!(CodesOutliveSnapshot) {
            self.watch.take();
        }
        if mutant!(ClosedNotInSnapshot)
            && let Some(archiving) = self
                .configured
                .as_mut()
                .and_then(|it| it.archiving.as_mut())
        {
            archiving.closed = model::Timestamp::ZERO;
        }
        self.generation = generation;
        self.meta = meta;
        self.life.begin_anew();
        self.broken = None;
        self.publish();
        self.reader.moved_to(generation);
        Ok(())
    }

    /// Uses a cache of item metadata that is shared with other state machines.
    pub fn share(&mut self, summaries: &Summaries) {
        self.life = summaries.begin_life();
    }

    /// The node starts to serve the shard with this state. The ages of prepared transactions are
    /// measured from now on.
    pub fn begin(&mut self, monotonic_millis: u64) {
        self.tell_time(monotonic_millis);
        self.reader.begin(monotonic_millis);
    }

    /// Updates the reading of the node's monotonic clock. It is used only for the ages of prepared
    /// transactions, never for the state.
    pub fn tell_time(&mut self, monotonic_millis: u64) {
        self.monotonic_millis = monotonic_millis;
    }

    /// The shard's id.
    pub fn shard(&self) -> ShardId {
        self.shard
    }

    /// The metadata of the applied state. After a failed [`StateMachine::apply`] it still matches
    /// the store.
    pub fn meta(&self) -> &ShardMeta {
        &self.meta
    }

    /// The generation of keys that contains the state.
    pub fn generation(&self) -> u32 {
        self.generation
    }

    /// The members of the shard's Raft group as of the applied state.
    pub fn membership(&self) -> Result<Membership, Broken> {
        membership(self.shard, &self.meta)
    }

    /// A handle for reads from any thread.
    pub fn reader(&self) -> ReadHandle {
        self.reader.clone()
    }

    /// Whether the shard's table has or had indexes, a stream, an archive or a changed expiry.
    pub fn is_configured(&self) -> bool {
        self.configured.is_some()
    }

    /// Shows the applied state to read handles.
    fn publish(&self) {
        let keeps_commits = self.keeping.is_some_and(|it| it.count > 0);
        self.reader
            .applied(&self.meta, self.configured.as_ref(), keeps_commits);
        if let Some(retired) = self.retired() {
            self.reader.retire(retired);
        }
    }

    fn meta_key(&self) -> Bytes {
        let meta = keys::Key::Meta {
            shard: self.shard,
            generation: self.generation,
        };
        meta.encode()
    }
}

/// The members of a shard's Raft group as of its applied state.
pub fn membership(shard: ShardId, meta: &ShardMeta) -> Result<Membership, Broken> {
    if meta.configuration.is_empty() {
        // The replicas that are created with their table have the ids of their nodes.
        let voters = meta.voters.iter().map(|node| ReplicaId(node.0));
        return Ok(Membership::new(voters));
    }
    let found = Membership::decode(&meta.configuration);
    Ok(found.ok_or_else(|| damaged(shard, &"its configuration can't be decoded"))?)
}

/// Encoded [`PreparedRecord`]s by transaction.
type Prepared = BTreeMap<TransactionId, Bytes>;

/// Loads the window from the stored blocks.
fn load_window(
    view: &dyn StateView,
    shard: ShardId,
    generation: u32,
    meta: &ShardMeta,
    bounds: WindowBounds,
) -> Result<RequestWindow, Broken> {
    let mut window = RequestWindow::at_floor(bounds, meta.request_floor_millis, meta.clock_reset);
    for entry in view.scan(&keys::requests(shard, generation)) {
        let (key, value) = entry?;
        match keys::Key::decode(&key) {
            Ok(keys::Key::Requests { index, .. }) => {
                let block = RequestBlock::decode(&value).map_err(|e| damaged(shard, &e))?;
                window.restore(index, &block);
            }
            Ok(_) => Err(damaged(shard, &"a key is out of its place"))?,
            Err(error) => Err(damaged(shard, &error))?,
        }
    }
    Ok(window)
}

/// Loads the records of prepared transactions.
fn load_prepared(
    view: &dyn StateView,
    shard: ShardId,
    generation: u32,
) -> Result<Prepared, Broken> {
    let mut prepared = Prepared::new();
    for entry in view.scan(&keys::prepared(shard, generation)) {
        let (key, value) = entry?;
        match keys::Key::decode(&key) {
            Ok(keys::Key::Prepared { transaction, .. }) => {
                PreparedRecord::decode(&value).map_err(|error| damaged(shard, &error))?;
                prepared.insert(transaction, value);
            }
            Ok(_) => Err(damaged(shard, &"a key is out of its place"))?,
            Err(error) => Err(damaged(shard, &error))?,
        }
    }
    Ok(prepared)
}
