//! Pages of items and of index entries.
//!
//! Most queries read a few items that are in memory. Handing such a *small page* to another thread
//! costs more than reading it. So the thread that has the request tries it first, and gives up as
//! soon as the page needs the disk or grows large.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use items::EncodedItem;
use model::{IndexSource, Key, Page, Read, Scan, Select, VersionedValue};
use storage::keys::{self, Derived, Ordered};
use storage::snapshot::current_generation;
use storage::state::{self, StoreError};

use super::copies::Copies;
use super::items::{after_key, out_of_place, visible};
use super::{Items, ReadHandle, Shared};
use crate::ahead::{CHUNK, reading_ahead};
use crate::error::{ReadError, damaged};

/// The most entries on a page of a local index. Each needs its own read of the item, so a megabyte
/// of small items could take longer than routers wait.
const MAX_LOCAL_ENTRIES: u32 = 1000;
/// The items for which a new page has room.
const USUAL_ITEMS: usize = 24;

/// The most that a small page reads. Each item counts [`ITEM_BYTES`] more than it has.
const SMALL_BYTES: usize = 48 << 10;
const ITEM_BYTES: usize = 256;
/// Each operation of a filter may search a whole item. So with each further group of this many
/// operations or projected paths, the bytes count once more.
const SMALL_PARTS: usize = 16;

impl ReadHandle {
    /// The answer to a query, if it is a small page. Never waits for the disk. It leaves errors to
    /// [`Items`] too.
    pub fn small_page(&self, read: &Read) -> Option<Page> {
        let (source, scan) = read.as_query()?;
        let mut parts = scan
            .filter
            .as_ref()
            .map_or(0, |it| it.0.len() + it.bytes() / ITEM_BYTES);
        if let Select::Parts(paths) = &scan.select {
            parts += paths.0.len() + paths.bytes() / ITEM_BYTES;
        }
        let Shared {
            store,
            shard,
            generation,
            ..
        } = &*self.shared;
        // Read before the view, so that it is never a generation that the view has only in part.
        let (shard, generation) = (*shard, generation.load(Ordering::Acquire));
        let (view, store) = (store.cached_view()?, Arc::clone(store));
        let items = Items {
            store,
            view,
            shard,
            generation,
        };
        let room = SMALL_BYTES / (1 + parts / SMALL_PARTS);
        let page = items.page_within(source, scan, Some(room)).ok()?;
        // A generation is removed in one write. So as for a get, only a miss needs the pointer.
        let is_whole = page.scanned > 0
            || current_generation(&*items.view, shard).ok()?? == generation
            || mutant!(OldGenerationQueried);
        is_whole
            .then_some(page)
            .inspect(|_| items.view.was_enough())
    }
}

impl Items {
    /// Reads a page. Items that only a prepared transaction has written don't exist yet and don't
    /// count towards the limit.
    pub fn page(&self, scan: &Scan) -> Result<Page, ReadError> {
        self.index_page(IndexSource::Items, scan)
    }

    /// Reads a page of an index.
    pub fn index_page(&self, source: IndexSource, scan: &Scan) -> Result<Page, ReadError> {
        self.page_within(source, scan, None)
    }

    /// `room` has the bytes that a small page may read.
    fn page_within(
        &self,
        source: IndexSource,
        scan: &Scan,
        mut room: Option<usize>,
    ) -> Result<Page, ReadError> {
        let (shard, generation) = (self.shard, self.generation);
        let ahead = room.map_or(CHUNK.min(scan.limit as usize), |_| 0);
        let copies = room.is_none().then(Copies::default);
        let mut read = |stored: Bytes| {
            if let Some(room) = &mut room {
                let left = room.checked_sub(ITEM_BYTES + stored.len());
                *room = left.ok_or(ReadError::TooLarge)?;
            }
            Ok::<_, ReadError>(visible(shard, stored)?)
        };
        let IndexSource::Local {
            number,
            whole_items,
        } = source
        else {
            let entries = self.scan(&Ordered::items(shard, generation), scan);
            let items = entries.map(|entry| {
                let (key, stored) = entry?;
                let key = keys::item_key(key).map_err(|error| damaged(shard, &error))?;
                Ok((key, read(stored)?))
            });
            return fill(scan, scan.limit, items, copies);
        };
        let schema = self.configured()?.ok_or(ReadError::NoIndex)?.schema;
        let index = schema.features.local.get(usize::from(number));
        let index = index.ok_or(ReadError::NoIndex)?;
        let projection = index.projection(&schema.keys).filter(|_| !whole_items);
        let entries = self.scan(&Ordered::local_entries(shard, generation, number), scan);
        let entries = entries.map(|entry| -> Result<_, StoreError> {
            let Ok(keys::Key::Derived {
                record: Derived::LocalEntry(_, entry),
                ..
            }) = keys::Key::decode(&entry?.0)
            else {
                return Err(out_of_place(shard));
            };
            let key = index.item_key(&entry).ok_or_else(|| out_of_place(shard))?;
            Ok((entry, keys::item(shard, generation, &key)))
        });
        let entries = reading_ahead(&*self.store, ahead, entries, |found| {
            found.as_ref().ok().map(|(_, at)| at.clone())
        });
        let items = entries.map(|found| {
            let (entry, at) = found?;
            let stored = self.view.get(&at)?;
            let stored = stored.ok_or_else(|| damaged(shard, &"an index entry has no item"))?;
            let mut item = read(stored)?;
            if let (Some(item), Some(projection)) = (&mut item, &projection) {
                let whole = EncodedItem::from_bytes(std::mem::take(&mut item.value));
                item.value = projection.apply(&whole).into_bytes();
            }
            Ok((entry, item))
        });
        fill(scan, scan.limit.min(MAX_LOCAL_ENTRIES), items, copies)
    }

    fn scan(&self, keys: &Ordered, scan: &Scan) -> state::PageScan<'_> {
        let mut range = match &scan.partition {
            Some(partition) => keys.partition(partition),
            None => keys.hashes(scan.hashes),
        };
        match &scan.after {
            Some(after) if scan.backward => range.end = range.end.min(keys.at(after)),
            Some(after) => range = after_key(range, keys, after),
            None => {}
        }
        let is_backward = scan.backward && !mutant!(BackwardIgnored);
        self.view.page(&range, is_backward)
    }
}

/// Without `copies`, the page has slices of the store's blocks.
fn fill(
    scan: &Scan,
    limit: u32,
    items: impl Iterator<Item = Result<(Key, Option<VersionedValue>), ReadError>>,
    mut copies: Option<Copies>,
) -> Result<Page, ReadError> {
    let mut page = Page::default();
    page.items.reserve(USUAL_ITEMS.min(limit as usize));
    let mut work = 0;
    for entry in items {
        let (key, item) = entry?;
        let item = match item {
            Some(item) => item,
            None if mutant!(PlaceholderInPage) => VersionedValue {
                value: EncodedItem::of_binary(&[("key", &key.partition), ("value", b"")])
                    .into_bytes(),
                version: 0,
            },
            None => continue,
        };
        let earlier = page.items.len();
        page.add((scan, limit), (key, item), &mut work)
            .map_err(ReadError::Filter)?;
        if let Some(copies) = &mut copies {
            if let Some((key, item)) = page.items.get_mut(earlier) {
                copies.detach_key(key);
                copies.detach(&mut item.value);
            }
            if let Some(key) = &mut page.last_key {
                copies.detach_key(key);
            }
        }
        if page.last_key.is_some() {
            page.last_key.take_if(|_| mutant!(FullPageEndsScan));
            break;
        }
    }
    Ok(page)
}
