//! Removes ranges of keys: a few keys by deletions, and more by [drops](super::drops).
//!
//! Each drop stays until its tables are rewritten, and must search the whole cache of items. That
//! would be dear where tests create and delete small tables all the time.

use std::sync::Arc;

use bytes::Bytes;

use super::Shared;
use super::drops::{Drops, Keys, shared};
use super::format::Reach;
use super::newest::Newest;
use crate::keys::{KeyRange, overlap};
use crate::state::{Batch, StoreError};

impl Shared {
    pub(super) fn write_over(
        self: &Arc<Self>,
        ranges: &[KeyRange],
        batch: Batch,
    ) -> Result<(), StoreError> {
        let (mut deletions, mut dropped) = (Batch::new(), Vec::new());
        let mut budget = self.options.least_drop_bytes;
        for range in ranges.iter().filter(|it| !it.is_empty()) {
            match self.few_keys(range, &mut budget) {
                Some(keys) => keys.into_iter().for_each(|it| deletions.delete(it)),
                None => dropped.push(shared(range)),
            }
        }
        // Gets must not find the deletion of a key that the batch sets.
        for (key, value) in batch {
            deletions.insert(key, value);
        }
        if dropped.is_empty() && deletions.is_empty() {
            return self.failure.check();
        }
        self.append(&mut self.writer.lock(), &dropped, vec![deletions])?;
        if !dropped.is_empty() {
            self.follow_drops(dropped);
        }
        Ok(())
    }

    /// The keys of a range, unless reading them exceeds the budget of bytes, or may meet damage.
    fn few_keys(&self, range: &KeyRange, budget: &mut u64) -> Option<Vec<Bytes>> {
        let (version, keys) = (self.views.version(), shared(range));
        if version.tree.holes.iter().any(|it| overlap(&it.keys, &keys))
            || version.tree.tables_in(&keys).any(|it| !it.is_sound())
        {
            return None;
        }
        let mut found = Vec::new();
        for entry in Newest::new(
            version.sources(&keys, u64::MAX, false, Reach::Files).0,
            false,
        ) {
            let entry = entry.ok()?;
            if entry.is_void() {
                continue;
            }
            *budget = budget.checked_sub(entry.bytes())?;
            // The key may be a slice of a whole block.
            found.extend(entry.value.map(|_| Bytes::copy_from_slice(&entry.key)));
        }
        Some(found)
    }

    fn follow_drops(&self, dropped: Vec<Keys>) {
        let version = self.views.version();
        if dropped
            .iter()
            .flat_map(|it| version.tree.tables_in(it))
            .any(|it| version.is_hidden(it))
        {
            self.hurry(&self.writer.lock(), false);
        }
        let mut drops = Drops::default();
        for keys in dropped {
            drops.add(keys, 1);
        }
        self.recent.forget(&drops);
    }
}
