//! Names the keys that entries and reads will look up, before they run.
//!
//! A state machine looks up one key after the other. On a slow disk, its caller first gives all
//! keys to [`StateStore::read_ahead`], which reads them in parallel. That only fills the store's
//! caches. So a list that is wrong costs time, and never changes a result.
//!
//! The lists lack these look-ups:
//!
//! | look-up | why |
//! |---|---|
//! | old items of `bulk` work | a scan first shows whether there are any; `in_bulk` then reads ahead |
//! | old values for the copy of a split | they follow from the batch; `repeat_in_copy` reads ahead |
//! | the stored response of a repeated write | rare, and written moments ago |
//! | an item whose summary is evicted before its write | rare, because few of the summaries change |
//! | the few records that a new schema or a split replaces | rare |
//! | what only a new schema makes later entries of the same list read | rare |
//!
//! The tests of this crate check the list for each entry that their scripts apply.

use std::collections::VecDeque;

use bytes::Bytes;
use model::{Action, Command, IndexWrite, Key, Read, Token, TransactionId, Upkeep, Write};
use raft::{Entry, EntryKind};
use storage::keys::{self, Derived};
use storage::meta::PreparedRecord;
use storage::state::StateStore;

use super::summary::Known;
use super::upkeep::is_backfill;
use super::{CommandBatch, Configured, StateMachine};

/// How many keys a loop of look-ups reads at once. If it ends early, the rest was read in vain.
pub(super) const CHUNK: usize = 32;

impl StateMachine {
    /// Adds the stored keys that [`stage`](Self::stage) will look up for these entries. Other
    /// entries may be applied before them.
    pub fn keys_of_entries(&self, entries: &[Entry], keys: &mut Vec<Bytes>) {
        if self.retired().is_some() {
            return;
        }
        let mut list = List {
            machine: self,
            known: self.life.lock(),
            keys,
        };
        if let Some(configured) = &self.configured {
            list.record(&Derived::Progress);
            if configured.archiving.is_some() {
                list.record(&Derived::Archiving);
            }
        }
        let batches = (entries.iter())
            .filter(|it| it.kind == EntryKind::Commands && it.index.0 > self.meta.applied_index)
            .filter_map(|it| CommandBatch::decode(&it.payload).ok());
        for command in batches.flat_map(|batch| batch.commands) {
            list.command(&command);
        }
    }

    /// Adds the stored keys of a get or a read transaction whose items are not in memory.
    pub fn keys_of_read(&self, read: &Read, keys: &mut Vec<Bytes>) {
        let stored = read.keys().map(|key| self.item_key(key));
        keys.extend(stored.filter(|at| self.store.get_cached(at).is_none()));
    }

    fn item_key(&self, key: &Key) -> Bytes {
        keys::item(self.shard, self.generation, key)
    }
}

/// Collects keys. Its matches name every kind of command, so that a new one can't be overlooked.
struct List<'a> {
    machine: &'a StateMachine,
    known: Known<'a>,
    keys: &'a mut Vec<Bytes>,
}

impl List<'_> {
    fn command(&mut self, command: &Command) {
        match command {
            Command::Write { write, .. } => self.write(write, false),
            Command::TransactWrite { writes, token, .. } => {
                self.writes(writes, token.as_ref(), false);
            }
            Command::Prepare {
                transaction,
                timestamp,
                writes,
                token,
                ..
            } => {
                self.writes(writes, token.as_ref(), true);
                // The decision may follow before the state has the record of this prepare.
                self.record(&Derived::Commit((*timestamp, *transaction)));
            }
            Command::CommitTransaction { transaction, .. }
            | Command::CancelTransaction { transaction, .. } => self.decision(*transaction),
            Command::GetTransactionStatus {
                transaction,
                timestamp,
                keys,
            } => {
                self.record(&Derived::Commit((*timestamp, *transaction)));
                self.items(keys);
            }
            Command::Seal | Command::Checkpoint { .. } | Command::ResetClock => {}
            Command::Upkeep(upkeep) => self.upkeep(upkeep),
        }
    }

    fn upkeep(&mut self, upkeep: &Upkeep) {
        match upkeep {
            Upkeep::Backfill { keys, .. } => self.items(keys),
            Upkeep::Expire { keys, .. } => {
                for key in keys {
                    self.change(key, true);
                }
            }
            Upkeep::Index {
                source,
                writes,
                last,
            } => {
                self.record(&Derived::Cursor(*source));
                if !is_backfill(writes, *last) {
                    for IndexWrite { key, .. } in writes {
                        self.item(key, false);
                    }
                }
            }
            Upkeep::Load { source, writes, .. } => {
                self.record(&Derived::Cursor(*source));
                // Only local indexes and the change log need more than `in_bulk` reads.
                if self.derives() {
                    for IndexWrite { key, .. } in writes {
                        self.change(key, true);
                    }
                }
            }
            Upkeep::Release(commits) => {
                for commit in commits {
                    self.record(&Derived::Commit(*commit));
                }
            }
            Upkeep::Roll { stream, .. } => self.record(&Derived::Links(*stream)),
            Upkeep::Settle { .. } => self.record(&Derived::Hidden),
            Upkeep::CloseRound { .. } => self.record(&Derived::Rounds),
            Upkeep::ComparedAfter { table, .. } => self.record(&Derived::ComparedAfter(*table)),
            Upkeep::Configure(_)
            | Upkeep::ConfigureWithBackups(..)
            | Upkeep::ConfigureWithSections(..)
            | Upkeep::Split { .. }
            | Upkeep::Compared { .. }
            | Upkeep::Close { .. } => {}
        }
    }

    fn decision(&mut self, transaction: TransactionId) {
        let record = self.machine.prepared.get(&transaction);
        let Some(Ok(record)) = record.map(|bytes| PreparedRecord::decode(bytes)) else {
            return;
        };
        for key in &record.keys {
            self.change(key, true);
        }
        self.token(record.token);
        self.record(&Derived::Commit((record.timestamp, transaction)));
    }

    fn writes(&mut self, writes: &[Write], token: Option<&Token>, whole: bool) {
        self.token(token.map(|token| token.hash));
        for write in writes {
            self.write(write, whole);
        }
    }

    fn write(&mut self, write: &Write, whole: bool) {
        let whole = whole || write.reads_item() || write.action == Action::Keep;
        self.change(&write.key, whole);
    }

    /// What a change of an item reads, with what the shard derives from it.
    fn change(&mut self, key: &Key, whole: bool) {
        self.item(key, whole || self.derives());
        let configured = self.machine.configured.as_ref();
        if configured.is_some_and(|it| !it.schema.features.local.is_empty()) {
            self.record(&Derived::Collection(key.partition.clone()));
        }
    }

    fn derives(&self) -> bool {
        let configured = self.machine.configured.as_ref();
        configured.is_some_and(Configured::derives)
    }

    fn items(&mut self, keys: &[Key]) {
        for key in keys {
            self.item(key, true);
        }
    }

    /// Unless the `whole` item is needed, its summary is enough.
    fn item(&mut self, key: &Key, whole: bool) {
        let at = self.machine.item_key(key);
        if whole || self.known.get(self.known.id(&at)).is_none() {
            self.keys.push(at);
        }
    }

    fn token(&mut self, hash: Option<u128>) {
        let (shard, generation) = (self.machine.shard, self.machine.generation);
        let key = |hash| keys::Key::Token {
            shard,
            generation,
            hash,
        };
        self.keys.extend(hash.map(|hash| key(hash).encode()));
    }

    fn record(&mut self, record: &Derived) {
        let (shard, generation) = (self.machine.shard, self.machine.generation);
        self.keys.push(record.encode(shard, generation));
    }
}

/// Reads the keys ahead if the disk is slow. Otherwise it does not even take them.
pub(super) fn read_ahead(store: &dyn StateStore, keys: impl Iterator<Item = Bytes>) {
    if store.has_slow_reads() {
        let keys: Vec<_> = keys.collect();
        if !keys.is_empty() {
            store.read_ahead(keys);
        }
    }
}

/// Yields the same elements. On a slow disk it takes `chunk` of them at a time, and first reads
/// their keys ahead.
pub(super) fn reading_ahead<T>(
    store: &dyn StateStore,
    chunk: usize,
    mut elements: impl Iterator<Item = T>,
    key: impl Fn(&T) -> Option<Bytes>,
) -> impl Iterator<Item = T> {
    let mut ready = VecDeque::new();
    std::iter::from_fn(move || {
        if ready.is_empty() && chunk > 0 && store.has_slow_reads() {
            ready.extend(elements.by_ref().take(chunk));
            read_ahead(store, ready.iter().filter_map(&key));
        }
        ready.pop_front().or_else(|| elements.next())
    })
}
