//! Reads of many items or changes from one state of a shard. They may read from disk.

use std::sync::Arc;

use bytes::Bytes;
use items::{EncodedItem, Projection};
use model::features::expires_at;
use model::{
    Change, ChangePage, CommitId, HashRange, Index, Item, KeptCommit, Key, Response, ShardId,
    TableId, VersionedValue, limits,
};
use serde::de::DeserializeOwned;
use storage::keys::{self, Derived, KeyRange, Ordered};
use storage::meta::ContentHash;
use storage::state::{self, StateStore, StateView, StoreError};

use crate::configured::{self, Configured};
use crate::error::{ReadError, damaged};
use crate::split::Lineage;
use crate::upkeep::entry_hash;

/// The most kept commits on a page. Each has up to 2 KB.
const MAX_COMMITS: usize = 500;

/// One state of a shard's items, for reading pages while the state machine continues. Drop it soon,
/// see [`StateView`].
pub struct Items {
    /// Only for reading ahead.
    pub(crate) store: Arc<dyn StateStore>,
    pub(crate) view: Arc<dyn StateView>,
    pub(crate) shard: ShardId,
    pub(crate) generation: u32,
}

/// What a search for expired items has found.
#[derive(Debug, Default)]
pub struct Expiring {
    /// The keys of the expired items.
    pub expired: Vec<Key>,
    /// Their size in the store.
    pub expired_bytes: usize,
    /// The items that expire later: when, in seconds since the Unix epoch, and their sizes.
    pub later: Vec<(u64, usize)>,
    /// The number of items that were read.
    pub items: usize,
    /// The search continues after this key. `None` at the end of the shard.
    pub last_key: Option<Key>,
    /// The number of bytes that were read.
    pub bytes: usize,
}

/// Sums up the entries that a shard's items should have in an index table, like [`model::Cursor`].
/// It can be kept for a long time.
pub struct IndexSum {
    /// The position of the last change that the items include.
    pub position: u64,
    /// The sum so far, minus the [offset](Lineage::offset).
    pub sum: ContentHash,
    shard: ShardId,
    index: Index,
    projection: Option<Projection>,
    rest: state::Scan,
}

impl Items {
    /// The schema and the state of the change log. `None` if the shard was never configured.
    pub fn configured(&self) -> Result<Option<Configured>, ReadError> {
        Ok(Configured::load(&*self.view, self.shard, self.generation)?)
    }

    /// The same with the streams of one shard: an ancestor with the same source, or else this one.
    pub fn configured_of(&self, ancestor: Option<u32>) -> Result<Option<Configured>, ReadError> {
        let (own, mut configured) = (self.shard.number, self.configured()?);
        let number = ancestor.unwrap_or(own);
        let mut none = model::Progress::default();
        let progress = configured.as_mut().map_or(&mut none, |it| &mut it.progress);
        if !self.lineage()?.narrow(own, number, progress) {
            return Err(ReadError::NoAncestor(number));
        }
        Ok(configured)
    }

    /// Where the shard comes from.
    pub fn lineage(&self) -> Result<Lineage, ReadError> {
        Ok(Lineage::load(&*self.view, self.shard, self.generation)?)
    }

    /// The size of the items and local index entries that have this key's partition key.
    pub fn collection_bytes(&self, key: &Key) -> Result<u64, ReadError> {
        self.record(&Derived::Collection(key.partition.clone()))
    }

    /// The recovered shards that the last comparison with an index table has covered.
    pub fn compared_after(&self, table: TableId) -> Result<Vec<ShardId>, ReadError> {
        self.record(&Derived::ComparedAfter(table))
    }

    /// A derived record, or the default if the shard has none.
    pub(super) fn record<T: DeserializeOwned + Default>(
        &self,
        record: &Derived,
    ) -> Result<T, ReadError> {
        let stored = self.view.get(&record.encode(self.shard, self.generation))?;
        let decoded = stored.map(|bytes| configured::decode(self.shard, &bytes));
        Ok(decoded.transpose()?.unwrap_or_default())
    }

    /// The changes after a position, with their positions: at most `limit`, and about a page in
    /// bytes. If changes were trimmed, the first one is not the next.
    pub fn changes(&self, after: u64, limit: usize) -> Result<Vec<(u64, Change)>, ReadError> {
        let (mut changes, mut bytes) = (Vec::new(), 0);
        let range = keys::changes(self.shard, self.generation, after);
        for entry in self.view.page(&range, false).take(limit) {
            let (key, value) = entry?;
            let Ok(keys::Key::Derived {
                record: Derived::Change(position),
                ..
            }) = keys::Key::decode(&key)
            else {
                return Err(out_of_place(self.shard).into());
            };
            bytes += value.len();
            if bytes > limits::MAX_PAGE_BYTES && !changes.is_empty() {
                break;
            }
            changes.push((position, configured::decode(self.shard, &value)?));
        }
        Ok(changes)
    }

    /// Answers [`model::Read::Commits`].
    pub fn commits(&self, after: Option<CommitId>) -> Result<Response, ReadError> {
        let mut commits = Vec::new();
        let range = keys::commits(self.shard, self.generation, after);
        for entry in self.view.page(&range, false).take(MAX_COMMITS) {
            let (key, value) = entry?;
            let Ok(keys::Key::Derived {
                record: Derived::Commit(id),
                ..
            }) = keys::Key::decode(&key)
            else {
                return Err(out_of_place(self.shard).into());
            };
            let others = configured::decode(self.shard, &value)?;
            commits.push(KeptCommit { id, others });
        }
        let is_last = commits.len() < MAX_COMMITS;
        Ok(Response::Commits { commits, is_last })
    }

    /// Reads a page of the changes after the position `after`, up to `last`, for an archive.
    pub fn change_log(&self, after: u64, last: u64) -> Result<ChangePage, ReadError> {
        let most = usize::try_from(last.saturating_sub(after)).unwrap_or(usize::MAX);
        let changes = self.changes(after, most)?;
        let is_next = |(position, _): &(u64, Change)| position - 1 == after;
        let is_trimmed = most > 0 && !changes.first().is_some_and(is_next);
        let changes = if is_trimmed { Vec::new() } else { changes };
        Ok(ChangePage {
            after: Some(changes.last().map_or(after, |(position, _)| *position)),
            changes,
            is_last: false,
            is_trimmed,
        })
    }

    /// Looks for items that expire before `before_seconds`, until it has found `most` or has read
    /// `max_bytes`.
    pub fn expiring(
        &self,
        attribute: &str,
        after: Option<&Key>,
        before_seconds: u64,
        (most, max_bytes): (usize, usize),
    ) -> Result<Expiring, ReadError> {
        let keys = Ordered::items(self.shard, self.generation);
        let mut range = keys.hashes(HashRange::ALL);
        if let Some(after) = after {
            range = after_key(range, &keys, after);
        }
        let mut found = Expiring::default();
        for entry in self.view.page(&range, false) {
            let entry = entry?;
            let bytes = entry.0.len() + entry.1.len();
            found.bytes += bytes;
            found.items += 1;
            let (key, item) = item(self.shard, entry)?;
            let value = item.value.map(EncodedItem::from_bytes);
            let expiry = value.and_then(|value| expires_at(&value, attribute, before_seconds));
            if expiry.is_some_and(|expiry| expiry < before_seconds) {
                found.expired.push(key.clone());
                found.expired_bytes += bytes;
            } else {
                found.later.extend(expiry.map(|it| (it, bytes)));
            }
            if found.expired.len() >= most || found.bytes >= max_bytes {
                found.last_key = Some(key);
                break;
            }
        }
        Ok(found)
    }

    /// How many of these keys have no item. It adds nothing to the cache of items.
    pub fn count_absent(&self, keys: &[Key]) -> Result<usize, ReadError> {
        let mut absent = 0;
        for key in keys {
            let at = keys::item(self.shard, self.generation, key);
            absent += match self.view.get(&at)? {
                Some(stored) => usize::from(item(self.shard, (at, stored))?.1.value.is_none()),
                None => 1,
            };
        }
        Ok(absent)
    }

    /// Begins to sum up the entries for an index table.
    pub fn index_sum(&self, table: TableId) -> Result<IndexSum, ReadError> {
        let Configured {
            schema, progress, ..
        } = self.configured()?.ok_or(ReadError::NoIndex)?;
        let index = schema.features.index_tables().find(|(id, _)| *id == table);
        let (_, index) = index.ok_or(ReadError::NoIndex)?;
        Ok(IndexSum {
            position: progress.last,
            sum: ContentHash(self.lineage()?.offset(table).wrapping_neg()),
            shard: self.shard,
            index: index.clone(),
            projection: index.projection(&schema.keys),
            rest: self.view.scan(&keys::items(self.shard, self.generation)),
        })
    }
}

impl IndexSum {
    /// Adds items of about this many bytes. Returns false when the sum is complete.
    pub fn add(&mut self, max_bytes: usize) -> Result<bool, ReadError> {
        let mut bytes = 0;
        while bytes < max_bytes {
            let Some(entry) = self.rest.next().transpose()? else {
                return Ok(false);
            };
            bytes += entry.0.len() + entry.1.len();
            let (key, item) = item(self.shard, entry)?;
            let value = EncodedItem::from_bytes(item.value.unwrap_or_default());
            if let Some((key, entry)) = self.index.entry(self.projection.as_ref(), &key, &value) {
                self.sum += entry_hash(self.shard, &key, entry);
            }
        }
        Ok(true)
    }
}

/// The part of a range that follows a key.
pub(super) fn after_key(range: KeyRange, keys: &Ordered, key: &Key) -> KeyRange {
    let mut after = keys.at(key);
    if !mutant!(PageRepeatsLast) {
        after.push(0);
    }
    range.start.max(after)..range.end
}

fn item(shard: ShardId, (key, value): (Bytes, Bytes)) -> Result<(Key, Item), StoreError> {
    match keys::Key::decode(&key) {
        Ok(keys::Key::Item { key, .. }) => Ok((key, decode(shard, &value)?)),
        Ok(_) => Err(out_of_place(shard)),
        Err(error) => Err(damaged(shard, &error)),
    }
}

pub(super) fn decode(shard: ShardId, bytes: &Bytes) -> Result<Item, StoreError> {
    Item::decode(bytes).map_err(|error| damaged(shard, &error))
}

pub(super) fn visible(shard: ShardId, stored: Bytes) -> Result<Option<VersionedValue>, StoreError> {
    Item::visible(stored).map_err(|error| damaged(shard, &error))
}

pub(super) fn out_of_place(shard: ShardId) -> StoreError {
    damaged(shard, &"a key is out of its place")
}
