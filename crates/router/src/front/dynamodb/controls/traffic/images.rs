//! Items as they were before their last write through DynamoDB's port. No I/O.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use bytes::Bytes;
use items::EncodedItem;
use model::{Key, TableId};
use tokio::time::Instant;

/// How many of the newest writes it knows, and how many bytes their old items may have.
pub(super) const MAX_IMAGES: usize = 10_000;
const MAX_BYTES: usize = 32 << 20;

type Item = (TableId, u64);

struct Image {
    old: Option<Bytes>,
    /// The item's version after the write, or 0 if it is gone. Another version shows a later write
    /// that came another way.
    version: u64,
    written: Instant,
    /// Its place in [`Images::order`].
    number: u64,
}

#[derive(Default)]
pub(super) struct Images {
    all: HashMap<Item, Image>,
    order: BTreeMap<u64, Item>,
    written: u64,
    bytes: usize,
}

impl Images {
    pub(super) fn add(
        &mut self,
        (table, key): (TableId, &Key),
        old: Option<&EncodedItem>,
        version: u64,
        written: Instant,
    ) {
        let item = (table, key.whole_hash());
        self.remove(item);
        // A copy, because the item may be a slice of a large buffer.
        let old = old.map(|it| Bytes::copy_from_slice(it.as_bytes()));
        self.bytes += old.as_ref().map_or(0, Bytes::len);
        self.written += 1;
        let number = self.written;
        self.order.insert(number, item);
        let image = Image {
            old,
            version,
            written,
            number,
        };
        self.all.insert(item, image);
        while (self.all.len() > MAX_IMAGES || self.bytes > MAX_BYTES)
            && let Some((_, &oldest)) = self.order.first_key_value()
        {
            self.remove(oldest);
        }
    }

    fn remove(&mut self, item: Item) {
        if let Some(image) = self.all.remove(&item) {
            self.order.remove(&image.number);
            self.bytes -= image.old.map_or(0, |it| it.len());
        }
    }

    /// Replaces an item of this version by the one before it, if that write is known and not older
    /// than `age`. Returns whether it has.
    pub(super) fn turn_back(
        &self,
        (table, key): (TableId, &Key),
        (item, version): (&mut Option<EncodedItem>, u64),
        age: Duration,
        now: Instant,
    ) -> bool {
        let image = self.all.get(&(table, key.whole_hash()));
        let image = image.filter(|it| it.version == version && now - it.written <= age);
        if let Some(image) = image {
            *item = image.old.clone().map(EncodedItem::from_bytes);
        }
        image.is_some()
    }
}
