//! What a shard derives from the changes of its items: local indexes and the change log.
//!
//! Both are written in the same batch as the item. A shard has neither until it is configured, and
//! then only what its table's features need. [`upkeep`](super::upkeep) has the commands that use and
//! trim the change log.
//!
//! The change log is the queue between a shard's writes and its global indexes, streams and archives.
//! This module appends to it whatever its size, because every replica must apply an entry in the same
//! way. The *backpressure* comes earlier: the leader's node refuses new writes while a global index
//! can't keep up. A slow reader of a stream or an archive holds up no write of a client, and loses
//! changes instead.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use items::{EncodedItem, UpdateError};
use model::{Action, CancellationReason, Cause, Change, Key, Timestamp, Write};
use serde::Serialize;
use serde::de::DeserializeOwned;
use storage::keys::{self, Derived};

use super::apply::{Found, Step};
use super::configured::{Configured, decode, encode};
use super::error::Broken;

/// What DynamoDB adds to the size of each index entry, in bytes.
const ENTRY_OVERHEAD: u64 = 100;
/// A shard of an index has a cursor for each shard of its table, so their memory needs a limit.
const MOST_HOT_RECORDS: usize = 112;

/// The last written values of the small records that almost every entry replaces. They spare
/// look-ups in the store, and never affect a result.
#[derive(Default)]
pub(super) struct HotRecords(HashMap<Derived, Option<Bytes>>);

impl HotRecords {
    fn note(&mut self, record: &Derived, value: Option<&Bytes>) {
        if matches!(
            record,
            Derived::Progress | Derived::Archiving | Derived::Cursor(_)
        ) && (self.0.len() < MOST_HOT_RECORDS || self.0.contains_key(record))
        {
            self.0.insert(record.clone(), value.cloned());
        }
    }
}

impl Configured {
    /// Whether writes must read the old item, for indexes, a stream or a backup on demand.
    pub(super) fn derives(&self) -> bool {
        let features = &self.schema.features;
        features.indexes().next().is_some()
            || features.stream().is_some()
            || features.backups.on_demand().next().is_some()
    }
}

impl Step<'_> {
    /// See [`Configured::derives`].
    pub(super) fn derives(&self) -> bool {
        self.configured.as_ref().is_some_and(Configured::derives)
    }

    /// The visible item under a stored key.
    pub(super) fn visible(&mut self, at: &[u8]) -> Result<Option<EncodedItem>, Broken> {
        let found = self.load(at)?;
        self.visible_in(at, &found)
    }

    /// The same without a second look-up, if `found` has the answer.
    fn visible_in(&mut self, at: &[u8], found: &Found) -> Result<Option<EncodedItem>, Broken> {
        let value = self.whole_item(at, found)?.and_then(|item| item.value);
        self.work.read += value.as_ref().map_or(0, |value| value.len() as u64);
        Ok(value.map(EncodedItem::from_bytes))
    }

    /// Why the table's indexes don't allow a write, whose result is `action`.
    pub(super) fn index_objection(
        &mut self,
        write: &Write,
        action: &Action,
    ) -> Result<Option<CancellationReason>, Broken> {
        let (Action::Put(new), Some(configured)) = (action, &self.configured) else {
            return Ok(None);
        };
        let schema = Arc::clone(&configured.schema);
        let new = EncodedItem::from_bytes(new.clone());
        let mut invalid = Vec::new();
        for index in schema.features.indexes() {
            let faults = index
                .vector_faults(&new)
                .filter(|_| !mutant!(BadVectorAccepted));
            invalid.extend(faults.map(|(name, fault)| (name, index.vector_error(fault))));
            let parts = index.invalid_parts(&new).into_iter();
            invalid.extend(parts.map(|(key, _)| (key.name.as_str(), UpdateError::IndexKey)));
        }
        let is_full = !schema.features.local.is_empty()
            && self.collection_bytes(&write.key)? >= schema.max_collection_bytes;
        if invalid.is_empty() && !is_full {
            return Ok(None);
        }
        let old = self.visible(&keys::item(self.shard, self.generation, &write.key))?;
        let old = old.unwrap_or_default();
        // An item that is older than an index may keep a value that does not fit the index.
        let is_update = matches!(write.action, Action::Update(_));
        let is_written = |name: &str| !is_update || old.get(name) != new.get(name);
        let error = if let Some((_, error)) = invalid.iter().find(|(name, _)| is_written(name)) {
            Some(*error)
        } else {
            (is_full && new.size() > old.size()).then_some(UpdateError::CollectionTooLarge)
        };
        Ok(error.map(CancellationReason::UpdateFailed))
    }

    /// Must be called before the visible item under `at` becomes `new`.
    pub(super) fn derive(
        &mut self,
        at: &[u8],
        found: &Found,
        key: &Key,
        new: Option<&Bytes>,
        timestamp: Timestamp,
    ) -> Result<(), Broken> {
        let (derives, has_archive) = (self.derives(), self.has_archive());
        if !derives && !has_archive {
            return Ok(());
        }
        // A continuous archive needs only the new item.
        let old = if derives {
            self.visible_in(at, found)?
        } else {
            None
        };
        let new = new.cloned().map(EncodedItem::from_bytes);
        if derives && old == new && !mutant!(UnchangedItemLogged) {
            return Ok(());
        }
        let cause = if has_archive {
            Cause::Timed {
                timestamp: if mutant!(CutByShardClock) {
                    self.now()
                } else {
                    timestamp
                },
                is_expiry: self.cause == Cause::Expiry,
            }
        } else {
            self.cause
        };
        let images = [old.as_ref(), new.as_ref()];
        self.index_locally(key, images)?;
        if self
            .configured
            .as_ref()
            .is_some_and(|it| it.needs(key, images))
        {
            self.log(cause, key, images);
        }
        Ok(())
    }

    /// Appends a change to the change log. `images` are the old and the new item.
    pub(super) fn log(&mut self, cause: Cause, key: &Key, images: [Option<&EncodedItem>; 2]) {
        let Some(Configured { progress, kept, .. }) = self.configured.as_mut() else {
            return;
        };
        let [old, new] = [0, 1].map(|side| {
            let item = images[side]?;
            let reduced = kept[side].as_ref().map(|kept| kept.apply(item));
            Some(reduced.unwrap_or_else(|| item.clone()).into_bytes())
        });
        let millis = self.meta.clock_millis;
        let change = encode(&Change {
            millis,
            cause,
            key: key.clone(),
            old,
            new,
        });
        if progress.trimmed == progress.last {
            progress.oldest_millis = millis;
        }
        progress.last += 1;
        progress.bytes += change.len() as u64;
        self.work.written += change.len() as u64;
        let position = progress.last;
        self.exchange(&Derived::Change(position), None, Some(change));
    }

    fn index_locally(
        &mut self,
        key: &Key,
        images: [Option<&EncodedItem>; 2],
    ) -> Result<(), Broken> {
        let schema = match &self.configured {
            Some(it) if !it.schema.features.local.is_empty() => Arc::clone(&it.schema),
            _ => return Ok(()),
        };
        let size = |item: &EncodedItem| item.size() as u64;
        let [mut removed, mut added] = images.map(|item| item.map_or(0, size));
        for (number, index) in (0..).zip(&schema.features.local) {
            let projection = index.projection(&schema.keys);
            let [(old, old_bytes), (new, new_bytes)] = images.map(|item| {
                let entry = item.and_then(|item| index.entry(projection.as_ref(), key, item));
                entry.map_or((None, 0), |(key, entry)| (Some(key), size(&entry)))
            });
            let [had, has] = [&old, &new].map(|entry| u64::from(entry.is_some()));
            removed += old_bytes + had * ENTRY_OVERHEAD;
            added += new_bytes + has * ENTRY_OVERHEAD;
            let totals = self.configured.as_mut().map(|it| &mut it.progress.local);
            if let Some((count, bytes)) = totals.and_then(|all| all.get_mut(usize::from(number))) {
                *count = (*count + has).saturating_sub(had);
                *bytes = (*bytes + new_bytes).saturating_sub(old_bytes);
            }
            if old == new {
                continue;
            }
            if let Some(old) = old.filter(|_| !mutant!(OldLocalEntryStays)) {
                self.exchange(&Derived::LocalEntry(number, old), Some(&[]), None);
            }
            if let Some(new) = new {
                self.exchange(&Derived::LocalEntry(number, new), None, Some(Bytes::new()));
            }
        }
        let bytes = (self.collection_bytes(key)? + added).saturating_sub(removed);
        let collection = Derived::Collection(key.partition.clone());
        self.set(&collection, Some(&bytes).filter(|bytes| **bytes > 0))
    }

    fn collection_bytes(&self, key: &Key) -> Result<u64, Broken> {
        let collection = Derived::Collection(key.partition.clone());
        Ok(self.record(&collection)?.unwrap_or(0))
    }

    /// Stores the progress at the end of an entry. Its dates are corrected for a reset of the
    /// clock, because the leader decides by them when to trim.
    pub(super) fn end_derived(&mut self) -> Result<(), Broken> {
        let Some(mut configured) = self.configured.take() else {
            return Ok(());
        };
        let progress = &mut configured.progress;
        progress.oldest_millis = self.date_of_change(progress.oldest_millis);
        progress.cut_millis = self.date_of_change(progress.cut_millis);
        let progress = encode(progress);
        let archiving = configured.archiving.as_ref().map(encode);
        *self.configured = Some(configured);
        if archiving.is_some() {
            self.set_encoded(&Derived::Archiving, archiving)?;
        }
        self.set_encoded(&Derived::Progress, Some(progress))
    }

    pub(super) fn encoded(&self, record: &Derived) -> Result<Option<Bytes>, Broken> {
        match self.hot.0.get(record) {
            Some(value) => Ok(value.clone()),
            None => self.stored(&record.encode(self.shard, self.generation)),
        }
    }

    pub(super) fn record<T: DeserializeOwned>(
        &self,
        record: &Derived,
    ) -> Result<Option<T>, Broken> {
        let bytes = self.encoded(record)?;
        Ok(bytes.map(|bytes| decode(self.shard, &bytes)).transpose()?)
    }

    pub(super) fn set(
        &mut self,
        record: &Derived,
        new: Option<&impl Serialize>,
    ) -> Result<(), Broken> {
        self.set_encoded(record, new.map(encode))
    }

    pub(super) fn set_encoded(
        &mut self,
        record: &Derived,
        new: Option<Bytes>,
    ) -> Result<(), Broken> {
        let old = self.encoded(record)?;
        if old != new {
            self.exchange(record, old.as_deref(), new);
        }
        Ok(())
    }

    /// Replaces a record whose present value is known.
    pub(super) fn exchange(&mut self, record: &Derived, old: Option<&[u8]>, new: Option<Bytes>) {
        self.hot.note(record, new.as_ref());
        self.put_record(record.encode(self.shard, self.generation), old, new);
    }
}
