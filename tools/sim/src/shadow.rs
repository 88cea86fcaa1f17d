//! A further replica of a shard, which no fault hits. It applies one entry or one command at a
//! time, so no write hides another.

use std::error::Error;
use std::sync::Arc;

use bytes::Bytes;
use model::{Backups, Cause, Change, Command, Item, Key, Response, ShardId, Timestamp, codec};
use raft::{Entry, EntryKind, Index, Term};
use shard::{CommandBatch, Retired, StateMachine};
use storage::keys::{self, Derived};
use storage::state::{Batch, MemoryStore, StateStore as _, StateView};

pub(crate) type AnyError = Box<dyn Error>;

pub(crate) struct Shadow {
    store: MemoryStore,
    machine: StateMachine,
}

/// A key, its new item or none, and its timestamp.
pub(crate) type Changed = (Key, Option<Bytes>, Timestamp);

impl Shadow {
    /// Begins with the state of a node's replica. A child or a recovered shard has items by then.
    pub(crate) fn new(shard: ShardId, node: &MemoryStore) -> Result<Self, AnyError> {
        let (store, mut batch) = (MemoryStore::new(), Batch::new());
        for entry in node.view().scan(&keys::shard(shard)) {
            let (key, value) = entry?;
            batch.put(key, value);
        }
        store.write(batch)?;
        let machine = StateMachine::open(Arc::new(store.clone()), shard)?;
        let machine = machine.ok_or("it has no state")?;
        Ok(Self { store, machine })
    }

    pub(crate) fn applied_index(&self) -> u64 {
        self.machine.meta().applied_index
    }

    pub(crate) fn clock_millis(&self) -> u64 {
        self.machine.meta().clock_millis
    }

    pub(crate) fn items(&self) -> Result<Vec<Changed>, AnyError> {
        let range = keys::items(self.machine.shard(), self.machine.generation());
        let mut items = Vec::new();
        for entry in self.store.view().scan(&range) {
            let (at, stored) = entry?;
            if let keys::Key::Item { key, .. } = keys::Key::decode(&at)? {
                let item = Item::decode(&stored)?;
                items.push((key, item.value, item.timestamp));
            }
        }
        Ok(items)
    }

    pub(crate) fn retired(&self) -> Option<Retired> {
        self.machine.retired()
    }

    pub(crate) fn view(&self) -> Arc<dyn StateView> {
        self.store.view()
    }

    /// Applies a whole entry as the next one, and returns the responses to its commands.
    pub(crate) fn apply_entry(&mut self, entry: &Entry) -> Result<Vec<Response>, AnyError> {
        let index = Index(self.applied_index() + 1);
        let (staged, batch) = self.machine.stage(&[Entry {
            index,
            ..entry.clone()
        }])?;
        let applied = self.machine.end(staged, &self.store.write(batch))?;
        self.store.persist()?;
        Ok(applied.into_iter().flat_map(|it| it.responses).collect())
    }

    /// Applies a command of an entry with this format and clock.
    pub(crate) fn apply(
        &mut self,
        (format, now_millis): (shard::EntryFormat, u64),
        command: Command,
    ) -> Result<(Option<Response>, Vec<Changed>), AnyError> {
        let entry = Entry {
            index: Index(self.applied_index() + 1),
            term: Term(self.machine.meta().applied_term),
            kind: EntryKind::Commands,
            payload: CommandBatch::encode_as(format, now_millis, &[command.into()]),
        };
        let (staged, batch) = self.machine.stage(&[entry])?;
        let (items, logged) = self.changes(&batch)?;
        let applied = self.machine.end(staged, &self.store.write(batch))?;
        self.store.persist()?;
        // A deleted item keeps no timestamp. The shard has only an upper bound, unless it logs.
        let bound = self.machine.meta().max_delete_timestamp;
        let changed = items.into_iter().map(|(key, item)| {
            let deleted = logged.iter().find_map(|change| match change.cause {
                Cause::Timed { timestamp, .. } if change.key == key => Some(timestamp),
                _ => None,
            });
            match item {
                Some(item) => (key, item.value, item.timestamp),
                None => (key, None, deleted.unwrap_or(bound)),
            }
        });
        let response = applied.into_iter().flat_map(|it| it.responses).next();
        Ok((response, changed.collect()))
    }

    /// The items whose values a batch changes, and the changes that it logs.
    #[allow(clippy::type_complexity)]
    fn changes(&self, batch: &Batch) -> Result<(Vec<(Key, Option<Item>)>, Vec<Change>), AnyError> {
        let visible = |stored: Option<&Bytes>| {
            let item = stored.map(Item::decode).transpose();
            item.map(|item| item.filter(|item| item.value.is_some()))
        };
        let value = |item: &Option<Item>| item.as_ref().map(|item| item.value.clone());
        let (mut items, mut logged) = (Vec::new(), Vec::new());
        for (at, stored) in batch.iter() {
            match keys::Key::decode(at)? {
                keys::Key::Item { key, .. } => {
                    let new = visible(stored)?;
                    if value(&new) != value(&visible(self.store.get(at)?.as_ref())?) {
                        items.push((key, new));
                    }
                }
                keys::Key::Derived {
                    record: Derived::Change(_),
                    ..
                } => logged.extend(stored.map(codec::decode::<Change>).transpose()?),
                _ => {}
            }
        }
        Ok((items, logged))
    }

    /// The archives and the mark `loading` that the shard has.
    pub(crate) fn backups(&self) -> Result<Backups, AnyError> {
        let at = Derived::Backups.encode(self.machine.shard(), self.machine.generation());
        let stored = self.store.get(&at)?;
        let backups = stored.as_ref().map(codec::decode).transpose()?;
        Ok(backups.unwrap_or_default())
    }
}
