//! The state machine of 0bad24e, without its answers.
//!
//! The log has refused commands too. Conditions, intents, timestamps and repeated requests decide
//! which ones took effect, so all of them are reproduced exactly.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use model::ShardId;
use storage::keys;
use storage::state::{Batch, StateStore};

use crate::Error;
use crate::records::{
    COUNTER_BITS, Command, CommandBatch, Condition, Intent, Item, Key, Prepared, Record as _,
    Remembered, RequestBlock, RequestId, ShardMeta, TransactionItem,
};
use crate::window::{Seen, Window, request_of};

pub(crate) struct Shard {
    store: Arc<dyn StateStore>,
    id: ShardId,
    generation: u32,
    /// The lowest and the highest hash of its keys.
    pub(crate) hashes: (u64, u64),
    pub(crate) meta: ShardMeta,
    /// The transactions that are prepared here and not decided.
    pub(crate) prepared: BTreeMap<u128, Prepared>,
    window: Window,
    /// The clock of the current entry.
    now_millis: u64,
}

impl Shard {
    /// Loads the shard's state from the store, and checks that all items are there.
    pub(crate) fn open(
        store: Arc<dyn StateStore>,
        id: ShardId,
        generation: u32,
        hashes: (u64, u64),
        meta: ShardMeta,
    ) -> Result<Self, Error> {
        let view = store.view();
        let mut window = Window::new(meta.request_floor_millis);
        for entry in view.scan(&keys::requests(id, generation)) {
            for (request, ended) in RequestBlock::decode(&entry?.1)?.remembered {
                let committed = matches!(ended, Remembered::Committed);
                window.remember(
                    request,
                    if committed {
                        Seen::Committed
                    } else {
                        Seen::Ended
                    },
                );
            }
        }
        let mut prepared = BTreeMap::new();
        for entry in view.scan(&keys::prepared(id, generation)) {
            let (key, value) = entry?;
            let Ok(keys::Key::Prepared { transaction, .. }) = keys::Key::decode(&key) else {
                return Err(Error("the key of a transaction is damaged".to_owned()));
            };
            prepared.insert(transaction.0, Prepared::decode(&value)?);
        }
        let mut items = 0_u64;
        for entry in view.scan(&keys::items(id, generation)) {
            Item::decode(&entry?.1)?;
            items += 1;
        }
        if items != meta.items {
            return Err(Error(format!(
                "the store has {items} of {} items",
                meta.items
            )));
        }
        let now_millis = meta.clock_millis;
        Ok(Self {
            store,
            id,
            generation,
            hashes,
            meta,
            prepared,
            window,
            now_millis,
        })
    }

    /// All keys with their values.
    pub(crate) fn items(&self) -> impl Iterator<Item = Result<(Bytes, Bytes), Error>> {
        let entries = self
            .store
            .view()
            .scan(&keys::items(self.id, self.generation));
        entries.filter_map(|entry| {
            entry
                .map_err(Error::from)
                .and_then(|it| plain(&it.0, &it.1))
                .transpose()
        })
    }

    /// What the shard remembers of a transaction that is not prepared here.
    pub(crate) fn remembers(&self, transaction: u128, timestamp: u64) -> Seen {
        let request = request_of(transaction, timestamp >> COUNTER_BITS);
        self.window.look(request, self.meta.clock_millis)
    }

    /// No write to this key had a later timestamp.
    pub(crate) fn last_write(&self, key: &Key) -> Result<u64, Error> {
        let item = self.load(key)?.filter(|item| item.value.is_some());
        Ok(item.map_or(self.meta.max_delete_timestamp, |item| item.timestamp))
    }

    /// Applies one log entry.
    pub(crate) fn apply(&mut self, batch: CommandBatch) -> Result<(), Error> {
        self.now_millis = batch.now_millis;
        self.meta.clock_millis = self.meta.clock_millis.max(batch.now_millis);
        self.window.begin_entry(batch.now_millis);
        for command in batch.commands {
            match command {
                Command::Put {
                    key,
                    value,
                    request,
                    condition,
                } => {
                    if self.admit(&key, request, condition)? {
                        self.put(&key, value)?;
                    }
                }
                Command::Delete {
                    key,
                    request,
                    condition,
                } => {
                    if self.admit(&key, request, condition)? {
                        self.delete(&key)?;
                    }
                }
                Command::TransactWrite {
                    transaction,
                    issued_millis,
                    items,
                } => {
                    self.transact(request_of(transaction, issued_millis), items)?;
                }
                Command::Prepare {
                    transaction,
                    timestamp,
                    items,
                    participants,
                } => {
                    self.prepare(transaction, timestamp, items, participants)?;
                }
                Command::Decide {
                    transaction,
                    timestamp,
                    commit,
                } => {
                    self.decide(transaction, timestamp, commit)?;
                }
                // A sealed table is not migrated, so later commands don't matter.
                Command::Seal => self.meta.sealed = true,
                Command::Checkpoint { .. } | Command::Inquire { .. } => {}
            }
        }
        Ok(())
    }

    fn is_new(&self, request: RequestId) -> bool {
        self.window.look(request, self.now_millis) == Seen::New
    }

    /// Whether a put or a delete takes effect. One that meets an intent may come again.
    fn admit(
        &mut self,
        key: &Key,
        request: RequestId,
        condition: Condition,
    ) -> Result<bool, Error> {
        let old = self.load(key)?.unwrap_or_default();
        if !self.is_new(request) || old.intent.is_some() {
            return Ok(false);
        }
        self.window.remember(request, Seen::Ended);
        Ok(holds(condition, &old))
    }

    fn put(&mut self, key: &Key, value: Bytes) -> Result<(), Error> {
        let next = self.last_write(key)?.saturating_add(1);
        self.commit(key, value, next.max(self.now_millis << COUNTER_BITS))
    }

    fn commit(&mut self, key: &Key, value: Bytes, timestamp: u64) -> Result<(), Error> {
        self.meta.last_version += 1;
        let item = Item {
            value: Some(value),
            timestamp,
            version: self.meta.last_version,
            intent: None,
        };
        self.save(key, &item)
    }

    fn delete(&mut self, key: &Key) -> Result<(), Error> {
        let mut timestamp = self.now_millis << COUNTER_BITS;
        if let Some(old) = self.load(key)? {
            timestamp = timestamp.max(old.timestamp.saturating_add(1));
            self.meta.last_version += 1;
            self.save(key, &Item::default())?;
        }
        self.meta.max_delete_timestamp = self.meta.max_delete_timestamp.max(timestamp);
        Ok(())
    }

    /// Whether all conditions hold, and no key has an intent.
    fn allows(&self, items: &[TransactionItem]) -> Result<bool, Error> {
        for item in items {
            let old = self.load(&item.key)?.unwrap_or_default();
            if old.intent.is_some() || !holds(item.condition, &old) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn transact(&mut self, request: RequestId, items: Vec<TransactionItem>) -> Result<(), Error> {
        if has_key_twice(&items) || !self.is_new(request) {
            return Ok(());
        }
        let mut ended = Seen::Ended;
        if self.allows(&items)? {
            for item in items {
                self.put(&item.key, item.value)?;
            }
            ended = Seen::Committed;
        }
        self.window.remember(request, ended);
        Ok(())
    }

    fn prepare(
        &mut self,
        transaction: u128,
        timestamp: u64,
        items: Vec<TransactionItem>,
        participants: Vec<(u64, Key)>,
    ) -> Result<(), Error> {
        let is_new = !self.prepared.contains_key(&transaction)
            && self.is_new(request_of(transaction, timestamp >> COUNTER_BITS));
        if !is_new || has_key_twice(&items) || !self.allows(&items)? {
            return Ok(());
        }
        for item in &items {
            if self.last_write(&item.key)? >= timestamp {
                return Ok(());
            }
        }
        let mut keys = Vec::new();
        for TransactionItem { key, value, .. } in items {
            let mut item = self.load(&key)?.unwrap_or_default();
            item.intent = Some(Intent {
                transaction,
                timestamp,
                value,
            });
            self.save(&key, &item)?;
            keys.push(key);
        }
        self.prepared.insert(
            transaction,
            Prepared {
                timestamp,
                keys,
                participants,
            },
        );
        Ok(())
    }

    /// Turns a transaction's intents into values, or removes them.
    pub(crate) fn decide(
        &mut self,
        transaction: u128,
        mut timestamp: u64,
        commit: bool,
    ) -> Result<(), Error> {
        if let Some(prepared) = self.prepared.remove(&transaction) {
            timestamp = prepared.timestamp;
            for key in &prepared.keys {
                let mut item = self.load(key)?.unwrap_or_default();
                let intent = item
                    .intent
                    .take()
                    .filter(|it| it.transaction == transaction);
                let intent = intent.ok_or_else(|| Error("an item lacks its intent".to_owned()))?;
                if commit {
                    self.commit(key, intent.value, intent.timestamp)?;
                } else {
                    self.save(key, &item)?;
                }
            }
        }
        let request = request_of(transaction, timestamp >> COUNTER_BITS);
        if self.is_new(request) {
            self.window
                .remember(request, if commit { Seen::Committed } else { Seen::Ended });
        }
        Ok(())
    }

    fn stored_key(&self, key: &Key) -> Bytes {
        keys::item(self.id, self.generation, &model::Key::from(key))
    }

    fn load(&self, key: &Key) -> Result<Option<Item>, Error> {
        let stored = self.store.get(&self.stored_key(key))?;
        stored.map(|bytes| Item::decode(&bytes)).transpose()
    }

    /// Stores an item, or removes the key if the item has neither a value nor an intent.
    fn save(&self, key: &Key, item: &Item) -> Result<(), Error> {
        let mut batch = Batch::new();
        if item.value.is_some() || item.intent.is_some() {
            batch.put(self.stored_key(key), item.encode()?);
        } else {
            batch.delete(self.stored_key(key));
        }
        Ok(self.store.write(batch)?)
    }
}

/// The key and the value of a stored item, if it has a value.
fn plain(key: &[u8], item: &[u8]) -> Result<Option<(Bytes, Bytes)>, Error> {
    let Ok(keys::Key::Item { key, .. }) = keys::Key::decode(key) else {
        return Err(Error("the key of an item is damaged".to_owned()));
    };
    Ok(Item::decode(item)?
        .value
        .map(|value| (key.partition, value)))
}

fn holds(condition: Condition, item: &Item) -> bool {
    match condition {
        Condition::Always => true,
        Condition::Exists => item.value.is_some(),
        Condition::NotExists => item.value.is_none(),
        Condition::VersionIs(version) => item.value.is_some() && item.version == version,
    }
}

fn has_key_twice(items: &[TransactionItem]) -> bool {
    let mut seen = BTreeSet::new();
    items.iter().any(|item| !seen.insert(&item.key))
}
