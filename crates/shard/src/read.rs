//! Reads that run concurrently with the state machine.
//!
//! To find an item's key, a read needs the number of the shard's current generation
//! ([`storage::keys`]). A snapshot may switch to another generation at any time and then remove the
//! old one. Reading the pointer to the current generation would double the cost of every read. So
//! the handle caches the number and reads the pointer only if it finds no item:
//!
//! | in the cached generation | the pointer, read afterwards | result |
//! |---|---|---|
//! | found | not read | the item |
//! | not found | the same number | the key is absent |
//! | not found | another number | read again in that generation |
//! | not found | none | the shard was removed |
//!
//! The second row is correct because a generation loses keys only after the pointer was changed to
//! its successor. If the pointer still names the cached generation after the miss, that generation
//! was complete.
//!
//! # Caveats
//!
//! * Between the switch and [`StateMachine::reload`](super::StateMachine::reload) a read may return
//!   an item of the old generation. That is an older state of the key, which eventually consistent
//!   reads may return. A consistent read waits for the state machine and therefore runs after the
//!   reload.

mod copies;
mod items;
mod page;
mod stream;
mod trial;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use locks::Mutex;
use model::{
    Action, Content, Item, ItemState, Key, Lsn, ShardId, TransactionId, Undecided, VersionedValue,
    limits,
};
use storage::keys;
use storage::meta::{PreparedRecord, ShardMeta};
use storage::snapshot::current_generation;
use storage::state::StateStore;

pub use self::items::{Expiring, IndexSum, Items};
use self::items::{decode, visible};
use super::configured::Configured;
pub use super::error::ReadError;
use super::error::damaged;
use super::{Retired, StateMachine};

/// Reads a shard's items from any thread while its state machine applies entries. Clones share
/// their state.
///
/// A read sees what was applied on this node, so it is eventually consistent. A consistent read
/// does the same after the state machine has applied the index that `ReadIndex` returned.
#[derive(Clone)]
pub struct ReadHandle {
    shared: Arc<Shared>,
}

struct Shared {
    store: Arc<dyn StateStore>,
    shard: ShardId,
    /// The current generation or an earlier one, never a future one.
    generation: AtomicU32,
    sealed: AtomicBool,
    retired: OnceLock<Retired>,
    keeps_commits: AtomicBool,
    last_lsn: AtomicU64,
    items: AtomicU64,
    bytes: AtomicU64,
    configured: Mutex<Option<Configured>>,
    /// The prepared transactions, each with the time from which this node knows it, by its
    /// monotonic clock.
    undecided: Mutex<BTreeMap<TransactionId, u64>>,
}

impl ReadHandle {
    pub(super) fn new(store: Arc<dyn StateStore>, shard: ShardId, generation: u32) -> Self {
        Self {
            shared: Arc::new(Shared {
                store,
                shard,
                generation: AtomicU32::new(generation),
                sealed: AtomicBool::new(false),
                retired: OnceLock::new(),
                keeps_commits: AtomicBool::new(false),
                last_lsn: AtomicU64::new(0),
                items: AtomicU64::new(0),
                bytes: AtomicU64::new(0),
                configured: Mutex::default(),
                undecided: Mutex::default(),
            }),
        }
    }

    /// The shard's id.
    pub fn shard(&self) -> ShardId {
        self.shared.shard
    }

    /// Whether the table is being deleted, according to the entries applied so far.
    pub fn sealed(&self) -> bool {
        self.shared.sealed.load(Ordering::Acquire)
    }

    /// The shard's split, once this replica has applied it. Cheap.
    pub fn retired(&self) -> Option<Retired> {
        self.shared.retired.get().copied()
    }

    pub(super) fn retire(&self, retired: Retired) {
        self.shared.retired.get_or_init(|| retired);
    }

    /// Whether a transaction is prepared and not decided. Cheap.
    pub fn is_prepared(&self, transaction: TransactionId) -> bool {
        self.shared.undecided.lock().contains_key(&transaction)
    }

    /// Whether the shard has commits that wait for their release. Cheap.
    pub fn keeps_commits(&self) -> bool {
        self.shared.keeps_commits.load(Ordering::Relaxed)
    }

    /// The LSN of the last change. Cheap.
    pub fn last_lsn(&self) -> Lsn {
        Lsn(self.shared.last_lsn.load(Ordering::Acquire))
    }

    /// The number of items, and their bytes. Cheap.
    pub fn size(&self) -> [u64; 2] {
        [&self.shared.items, &self.shared.bytes].map(|it| it.load(Ordering::Relaxed))
    }

    /// The schema and the state of the change log. `None` if the shard was never configured. Cheap.
    pub fn configured(&self) -> Option<Configured> {
        self.shared.configured.lock().clone()
    }

    /// Whether [`Self::configured`] has a value, without copying it.
    pub fn is_configured(&self) -> bool {
        self.shared.configured.lock().is_some()
    }

    /// Returns the value and version of a key, or `None` if the key is absent. Ignores values of
    /// transactions that are only prepared. May read from disk.
    pub fn get(&self, key: &Key) -> Result<Option<VersionedValue>, ReadError> {
        let shard = self.shared.shard;
        match self.stored(|generation| keys::item(shard, generation, key))? {
            Some(stored) => self.value(stored),
            None => Ok(None),
        }
    }

    /// The same if it is a recent item, and otherwise `None`. Never waits for the disk.
    pub fn get_cached(&self, key: &Key) -> Option<Result<Option<VersionedValue>, ReadError>> {
        let Shared { store, shard, .. } = &*self.shared;
        let generation = self.shared.generation.load(Ordering::Acquire);
        let stored = store.get_cached(&keys::item(*shard, generation, key))?;
        Some(self.value(stored))
    }

    /// Like [`Self::get_cached`], but it searches all of the store's memory, and so can tell that a
    /// key is absent.
    pub fn get_at_once(&self, key: &Key) -> Option<Result<Option<VersionedValue>, ReadError>> {
        let Shared { store, shard, .. } = &*self.shared;
        let generation = self.shared.generation.load(Ordering::Acquire);
        if let Some(stored) = store
            .get_at_once(&keys::item(*shard, generation, key))
            .ok()?
        {
            return Some(self.value(stored));
        }
        let current = current_generation(&*store.cached_view()?, *shard).ok()??;
        (current == generation || mutant!(OldGenerationRead)).then_some(Ok(None))
    }

    /// See [`StateStore::warm`].
    pub fn warm(&self, key: &Key) {
        let Shared { store, shard, .. } = &*self.shared;
        let generation = self.shared.generation.load(Ordering::Acquire);
        store.warm(&keys::item(*shard, generation, key));
    }

    /// See [`StateStore::has_slow_reads`].
    pub fn has_slow_reads(&self) -> bool {
        self.shared.store.has_slow_reads()
    }

    /// The current state of all items. Later writes don't change it. May read from disk.
    pub fn items(&self) -> Result<Items, ReadError> {
        self.shared.items_in(self.shared.store.view())
    }

    /// The same in two steps, only for the thread that applies the shard's entries. This call fixes
    /// the state and is cheap. The returned function may read from disk.
    pub fn items_later(&self) -> impl FnOnce() -> Result<Items, ReadError> + Send + use<> {
        let (view, shared) = (self.shared.store.view(), Arc::clone(&self.shared));
        move || shared.items_in(view)
    }

    /// The number of prepared, undecided transactions. Cheap.
    pub fn undecided_count(&self) -> usize {
        self.shared.undecided.lock().len()
    }

    /// The undecided transactions that were prepared here at `monotonic_millis` or before, with
    /// their times. The time is when this replica applied the prepare, or when it started to serve
    /// the shard.
    pub fn undecided_since(&self, monotonic_millis: u64) -> Vec<(u64, TransactionId)> {
        let undecided = self.shared.undecided.lock();
        let old = undecided
            .iter()
            .filter(|(_, since)| **since <= monotonic_millis);
        old.map(|(transaction, since)| (*since, *transaction))
            .collect()
    }

    /// Returns the details of a transaction if it is still prepared. May read from disk.
    pub fn undecided(&self, transaction: TransactionId) -> Result<Option<Undecided>, ReadError> {
        let shard = self.shared.shard;
        let record = self.stored(|generation| {
            let key = keys::Key::Prepared {
                shard,
                generation,
                transaction,
            };
            key.encode()
        })?;
        let Some(record) = record else {
            return Ok(None);
        };
        let record = PreparedRecord::decode(&record).map_err(|error| damaged(shard, &error))?;
        Ok(Some(Undecided {
            transaction,
            timestamp: record.timestamp,
            participants: record.participants,
        }))
    }

    fn value(&self, stored: Bytes) -> Result<Option<VersionedValue>, ReadError> {
        Ok(visible(self.shared.shard, stored)?)
    }

    /// Reads the stored value of a key in the current generation.
    fn stored(&self, key: impl Fn(u32) -> Bytes) -> Result<Option<Bytes>, ReadError> {
        let Shared { store, shard, .. } = &*self.shared;
        let mut generation = self.shared.generation.load(Ordering::Acquire);
        loop {
            if let Some(bytes) = store.get_and_cache(&key(generation))? {
                return Ok(Some(bytes));
            }
            match current_generation(&*store.view(), *shard)? {
                None => return Err(ReadError::NotThere(*shard)),
                Some(current) if current == generation || mutant!(OldGenerationRead) => {
                    return Ok(None);
                }
                Some(current) => {
                    // Saves other reads a miss. The higher number is always the later generation.
                    self.shared.generation.fetch_max(current, Ordering::AcqRel);
                    generation = current;
                }
            }
        }
    }

    pub(super) fn moved_to(&self, generation: u32) {
        if !mutant!(OldGenerationRead) {
            self.shared.generation.store(generation, Ordering::Release);
        }
    }

    /// Updates the list of prepared transactions: each was prepared (true) or decided (false).
    pub(super) fn transactions_changed(
        &self,
        changes: &[(TransactionId, bool)],
        monotonic_millis: u64,
    ) {
        let mut undecided = self.shared.undecided.lock();
        for &(transaction, prepared) in changes {
            if prepared {
                undecided.insert(transaction, monotonic_millis);
            } else {
                undecided.remove(&transaction);
            }
        }
    }

    /// Replaces the list of prepared transactions. Those already known keep their times.
    pub(super) fn transactions_are<'a>(
        &self,
        prepared: impl Iterator<Item = &'a TransactionId>,
        monotonic_millis: u64,
    ) {
        let mut undecided = self.shared.undecided.lock();
        let known = std::mem::take(&mut *undecided);
        let since = |id| known.get(id).copied().unwrap_or(monotonic_millis);
        undecided.extend(prepared.map(|id| (*id, since(id))));
    }

    /// The node starts to serve the shard. Ages are measured from now on, because earlier times are
    /// unknown.
    pub(super) fn begin(&self, monotonic_millis: u64) {
        for since in self.shared.undecided.lock().values_mut() {
            *since = monotonic_millis;
        }
    }

    pub(super) fn applied(
        &self,
        meta: &ShardMeta,
        configured: Option<&Configured>,
        keeps_commits: bool,
    ) {
        self.shared
            .keeps_commits
            .store(keeps_commits, Ordering::Relaxed);
        self.shared.sealed.store(meta.sealed, Ordering::Release);
        self.shared
            .last_lsn
            .store(meta.last_lsn.0, Ordering::Release);
        self.shared.items.store(meta.items, Ordering::Relaxed);
        self.shared.bytes.store(meta.bytes, Ordering::Relaxed);
        if configured.is_some() {
            *self.shared.configured.lock() = configured.cloned();
        }
    }
}

impl StateMachine {
    /// One round of a read transaction. Each key comes with the lsn from the previous round (0 for
    /// none).
    ///
    /// The lsn of an item is its version. An absent key has no version, so the shard's last lsn is
    /// used instead. If the key is later created and deleted, the delete has a higher lsn. If the
    /// given lsn shows that the key has certainly been absent ever since, the same lsn is returned.
    /// So equal lsns in two rounds mean that neither the value nor the existence of the item has
    /// changed in between.
    ///
    /// All keys are read at the same applied index. Like other reads, this is linearizable after
    /// `ReadIndex`.
    pub fn transact_read(&self, keys: &[(Key, u64)]) -> Result<Vec<ItemState>, ReadError> {
        let mut bytes = 0;
        let mut items = Vec::with_capacity(keys.len());
        for (key, known) in keys {
            let at = keys::item(self.shard, self.generation, key);
            let stored = self.store.get_and_cache(&at)?;
            let stored = stored.map(|bytes| decode(self.shard, &bytes)).transpose()?;
            let item = self.read_item(key, Lsn(*known), stored);
            if let Some(Content::Value(value)) = &item.content {
                bytes += value.len();
            }
            if bytes > limits::MAX_BATCH_BYTES {
                return Err(ReadError::TooLarge);
            }
            items.push(item);
        }
        Ok(items)
    }

    fn read_item(&self, key: &Key, known: Lsn, stored: Option<Item>) -> ItemState {
        // A transaction that only checks the item does not change what a reader sees.
        let intent = stored.as_ref().and_then(|item| item.intent.as_ref());
        let locked = intent.is_some_and(|intent| intent.action != Action::Keep);
        let present = stored.and_then(|item| item.value.map(|value| (value, item.lsn)));
        let Some((value, lsn)) = present else {
            let Lsn(lsn) = self.absent_lsn(key, known);
            return ItemState {
                content: None,
                lsn,
                locked,
            };
        };
        let content = if lsn == known {
            Content::Unchanged
        } else {
            // A response must not keep the item's whole block in memory.
            Content::Value(Bytes::copy_from_slice(&value))
        };
        ItemState {
            content: Some(content),
            lsn: lsn.0,
            locked,
        }
    }

    fn absent_lsn(&self, key: &Key, known: Lsn) -> Lsn {
        if mutant!(AbsentWithoutLsn) {
            return Lsn(0);
        }
        let unchanged = known > Lsn(0) && self.meta.deletes.none_since(key.whole_hash(), known);
        if unchanged { known } else { self.meta.last_lsn }
    }
}

impl Shared {
    /// The items of the shard's current generation in a view.
    fn items_in(&self, view: Arc<dyn storage::state::StateView>) -> Result<Items, ReadError> {
        let generation = current_generation(&*view, self.shard)?;
        Ok(Items {
            generation: generation.ok_or(ReadError::NotThere(self.shard))?,
            store: Arc::clone(&self.store),
            view,
            shard: self.shard,
        })
    }
}
