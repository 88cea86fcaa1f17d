//! Finds the hash that halves the bytes of a shard's items.

use model::HashRange;
use storage::keys;

use crate::error::damaged;
use crate::{Items, ReadError};

/// Each child gets at least this part of the bytes.
const LEAST_PART: u64 = 10;

/// A search in steps. Each reads another state of the shard, so the result is approximate.
#[derive(Debug, Clone, Default)]
pub struct Halving {
    /// The size of all items when the search began.
    pub total_bytes: u64,
    /// Whether the search has ended.
    pub is_done: bool,
    /// The part of the last key that follows its generation.
    after: Vec<u8>,
    last_hash: Option<u64>,
    read_bytes: u64,
    /// The bytes of the smaller side, and the hash.
    best: Option<(u64, u64)>,
}

impl Halving {
    /// Begins a search among items of this size.
    pub fn new(total_bytes: u64) -> Self {
        Self {
            total_bytes,
            ..Self::default()
        }
    }

    /// Reads about this many bytes.
    pub fn advance(&mut self, items: &Items, max_bytes: u64) -> Result<(), ReadError> {
        let mut range = keys::items(items.shard, items.generation);
        range.start.extend(self.after.iter().chain(&[0]));
        let limit = self.read_bytes + max_bytes;
        for entry in items.view.scan(&range) {
            let (key, value) = entry?;
            let part = keys::item_part(&key);
            let hash = part.first_chunk().copied().map(u64::from_be_bytes);
            let hash = hash.ok_or_else(|| damaged(items.shard, &"a key is cut"))?;
            if self
                .last_hash
                .replace(hash)
                .is_some_and(|last| last != hash)
            {
                let above = self.total_bytes.saturating_sub(self.read_bytes);
                self.best = self.best.max(Some((self.read_bytes.min(above), hash)));
                if above <= self.read_bytes {
                    break;
                }
            }
            self.read_bytes += (part.len() + value.len()) as u64;
            if self.read_bytes >= limit {
                self.after = part.to_vec();
                return Ok(());
            }
        }
        self.is_done = true;
        Ok(())
    }

    /// The result for a shard with these hashes. `None` if one partition key has most of the bytes.
    pub fn hash(&self, hashes: HashRange) -> Option<u64> {
        if self.last_hash.is_none() {
            return Some(hashes.first + (hashes.last - hashes.first).div_ceil(2));
        }
        let (smaller, hash) = self.best?;
        (smaller >= self.total_bytes / LEAST_PART).then_some(hash)
    }
}
