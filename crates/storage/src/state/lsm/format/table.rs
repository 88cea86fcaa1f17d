//! Reads tables. Each error names its file, and makes the table a suspect.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Instant;

use bytes::Bytes;
use locks::Mutex;
use lsm_tree::table::filter::standard_bloom::Builder as Bloom;
use lsm_tree::table::{Block, DataBlock};
use lsm_tree::{Cache, Checksum, CompressionType, DescriptorTable, InternalValue, ValueType};
use serde::{Deserialize, Serialize};

use super::blocks::{Blocks, Caches, Cursor, Reach};
use super::builder::MARKED;
use super::page_cache::PageCache;
use super::walk::Walk;
use super::{Entries, Entry, SeqNo, archive, guard};
use crate::Fault;
use crate::keys::contains;
use crate::state::lsm::drops::Keys;
use crate::state::lsm::error::Alarm;
use crate::state::lsm::shortcuts::after;
use crate::state::{LsmOptions, StoreError};

/// The directory of the tables, and the caches that they share.
pub(crate) struct Folder {
    pub(crate) dir: PathBuf,
    /// Rings when a table becomes a suspect.
    pub(crate) alarm: Arc<Alarm>,
    caches: Arc<Caches>,
}

/// What the list says of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Listed {
    pub(crate) id: u64,
    /// `xxh3_128` of the whole file.
    pub(crate) checksum: u128,
    /// The table has applied the drops up to this number. All its entries are older than the others.
    pub(crate) applied: SeqNo,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Health {
    Sound,
    /// The system has refused a read at this time.
    Unreadable(Instant),
    /// A read has returned wrong bytes.
    Wrong,
    /// A check has confirmed damage, and could not read these keys.
    Damaged(Vec<Keys>),
}

pub(crate) struct Table {
    pub(crate) listed: Listed,
    /// From its first key to just after its last.
    pub(crate) keys: Keys,
    pub(crate) bytes: u64,
    pub(crate) health: Mutex<Health>,
    pub(crate) has_deletions: bool,
    /// See [`Builder`](super::Builder).
    is_marked: bool,
    alarm: Arc<Alarm>,
    pub(super) blocks: Blocks,
    pub(super) block_count: u64,
    pub(super) entry_count: u64,
    entry_bytes: u64,
    index_bytes: u64,
    newest_seqno: SeqNo,
    is_removed: AtomicBool,
}

/// A key with its hash for filters.
#[derive(Clone, Copy)]
pub(crate) struct Probe<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) hash: u64,
    reach: Reach,
}

impl<'a> Probe<'a> {
    pub(crate) fn new(key: &'a [u8]) -> Self {
        Self::within(key, Reach::Files)
    }

    pub(crate) fn within(key: &'a [u8], reach: Reach) -> Self {
        let hash = Bloom::get_hash(key);
        Self { key, hash, reach }
    }
}

impl Folder {
    pub(crate) fn new(dir: PathBuf, options: &LsmOptions) -> Self {
        Self {
            dir,
            alarm: Arc::default(),
            caches: Arc::new(Caches {
                blocks: Arc::new(Cache::with_capacity_bytes(options.cache_bytes)),
                descriptors: DescriptorTable::new(options.open_files),
                page_cache: PageCache::new(options.page_cache_readers),
                hits: AtomicU64::default(),
                misses: AtomicU64::default(),
            }),
        }
    }

    pub(crate) fn path(&self, id: u64) -> PathBuf {
        self.dir.join(id.to_string())
    }

    /// How many blocks came from the cache, and how many from files.
    pub(crate) fn block_reads(&self) -> (u64, u64) {
        (
            self.caches.hits.load(Relaxed),
            self.caches.misses.load(Relaxed),
        )
    }

    pub(crate) fn open(&self, listed: Listed) -> Result<Arc<Table>, StoreError> {
        let path = self.path(listed.id);
        let open = || {
            let (checksum, cache) = (
                Checksum::from_raw(listed.checksum),
                Arc::clone(&self.caches.blocks),
            );
            // The crate's table only supplies the metadata.
            let inner =
                lsm_tree::Table::recover(path.clone(), checksum, 0, 0, cache, None, false, false)?;
            let file = File::open(&path)?;
            let blocks = Blocks::open(&inner, &file, Arc::clone(&self.caches))?;
            Ok((is_marked(&inner, &file)?, blocks, inner))
        };
        let opened = archive::contents(&path).and_then(|_| guard(open));
        let damaged = |what| StoreError::Damaged(format!("{} {what}", path.display()));
        let (is_marked, blocks, inner) = match opened {
            Ok(opened) if opened.2.id() == listed.id => opened,
            Ok(_) => return Err(damaged("has the content of another file")),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(damaged("is missing"));
            }
            Err(error) => return Err(StoreError::io(format!("opening {}", path.display()), error)),
        };
        let (keys, index) = (&inner.metadata.key_range, inner.regions.index);
        let summaries = u64::from(inner.filter_size()) + index.map_or(0, |it| u64::from(it.size()));
        Ok(Arc::new(Table {
            listed,
            keys: keys.min().clone().into()..after(keys.max()).into(),
            bytes: inner.metadata.file_size + summaries,
            health: Mutex::new(Health::Sound),
            // The crate counts markers and stamps in both numbers.
            has_deletions: inner.metadata.tombstone_count > inner.metadata.weak_tombstone_count,
            is_marked: is_marked || mutant!(UnmarkedTableSkipped),
            alarm: Arc::clone(&self.alarm),
            blocks,
            block_count: inner.metadata.data_block_count,
            entry_count: inner.metadata.item_count,
            entry_bytes: inner.metadata.file_size,
            index_bytes: index.unwrap_or(inner.regions.tli).size().into(),
            newest_seqno: inner.get_highest_seqno(),
            is_removed: AtomicBool::default(),
        }))
    }
}

fn is_marked(table: &lsm_tree::Table, file: &File) -> lsm_tree::Result<bool> {
    let metadata = Block::from_file(file, table.regions.metadata, CompressionType::None)?;
    let level = DataBlock::new(metadata).point_read(b"initial_level", SeqNo::MAX);
    Ok(level.is_some_and(|it| *it.value == [MARKED]))
}

fn unless_marker(stored: InternalValue) -> Option<Entry> {
    (stored.key.value_type != ValueType::WeakTombstone).then(|| Entry::of(stored))
}

fn without_markers<'a>(
    mut next: impl FnMut() -> Result<Option<InternalValue>, StoreError> + Send + 'a,
) -> Entries<'a> {
    let stored = std::iter::from_fn(move || next().transpose());
    Box::new(stored.filter_map(|it| it.map(unless_marker).transpose()))
}

impl Drop for Table {
    fn drop(&mut self) {
        self.blocks.close_file();
        if *self.is_removed.get_mut() {
            // The next start tries again.
            let _ = std::fs::remove_file(self.path());
        }
    }
}

impl Table {
    pub(crate) fn path(&self) -> &Path {
        &self.blocks.path
    }

    /// No entry has a higher number.
    pub(crate) fn newest_seqno(&self) -> SeqNo {
        self.newest_seqno
    }

    pub(crate) fn is_compressed(&self) -> bool {
        self.blocks.compression != CompressionType::None
    }

    pub(crate) fn is_sound(&self) -> bool {
        *self.health.lock() == Health::Sound
    }

    pub(crate) fn is_damaged(&self) -> bool {
        matches!(*self.health.lock(), Health::Damaged(_))
    }

    /// With its markers and stamps, so it has at most so many keys.
    pub(crate) fn entry_count(&self) -> u64 {
        self.entry_count
    }

    /// What it keeps in memory.
    pub(crate) fn pinned_bytes(&self) -> u64 {
        self.blocks.pinned_bytes
    }

    /// Estimated from the index, which has one key for each block.
    pub(crate) fn mean_key_bytes(&self) -> u64 {
        self.index_bytes / self.block_count.max(1)
    }

    /// Has the file closed and removed when the table is dropped.
    pub(crate) fn remove_on_drop(&self) {
        self.is_removed.store(true, Relaxed);
    }

    /// The next read opens the file again, which an operator may have replaced.
    pub(crate) fn close_file(&self) {
        self.blocks.close_file();
    }

    /// A failed get may stop a replica. So until its rewrite, a table with a bad block in its filter
    /// or its index is searched without them.
    pub(crate) fn get(self: &Arc<Self>, probe: Probe<'_>) -> Result<Option<Entry>, StoreError> {
        let key = probe.key;
        let is_in_hole = || match &*self.health.lock() {
            Health::Damaged(holes) => holes.iter().any(|it| contains(it, key)),
            _ => false,
        };
        match self.stored(probe) {
            Err(StoreError::Damaged(_)) if !is_in_hole() => {}
            found => return Ok(found?.and_then(unless_marker)),
        }
        let mut indexed = Arc::clone(self).range(key.to_vec().into()..after(key).into());
        let scanned = |error| {
            self.scan_around_index()?
                .ok_or(error)?
                .find(|it| !matches!(it, Ok(entry) if *entry.key < *key))
                .transpose()
        };
        Ok(indexed
            .next()
            .transpose()
            .or_else(scanned)?
            .filter(|it| it.key == key))
    }

    /// Whether it surely has no entry of a partition. `bare` is the key without a sort key.
    pub(crate) fn lacks_partition(&self, marker: Probe<'_>, bare: Option<Probe<'_>>) -> bool {
        let lacks = |probe: Probe<'_>| {
            let may_have = match &self.blocks.pinned_filter {
                Some(filter) => self.read(|| filter.maybe_contains_hash(probe.hash)),
                None => self.stored(probe).map(|it| it.is_some()),
            };
            !may_have.unwrap_or(!mutant!(UnreadableMarkerSkips))
        };
        self.is_marked
            && (*marker.key < *self.keys.end || mutant!(LastPartitionSkipped))
            && lacks(marker)
            && bare.is_none_or(lacks)
    }

    fn stored(&self, probe: Probe<'_>) -> Result<Option<InternalValue>, StoreError> {
        self.read_within(probe.reach, || {
            self.blocks.get(probe.key, probe.hash, probe.reach)
        })
    }

    /// The entries of a range. After an error it goes on with the next block.
    pub(crate) fn entries(
        self: Arc<Self>,
        keys: Keys,
        is_backward: bool,
        reach: Reach,
    ) -> Entries<'static> {
        let mut cursor = Cursor::default();
        without_markers(move || {
            self.read_within(reach, || {
                self.blocks.next(&mut cursor, &keys, is_backward, reach)
            })
        })
    }

    /// [`Self::entries`] in ascending order, from the file if necessary.
    pub(crate) fn range(self: Arc<Self>, keys: Keys) -> Entries<'static> {
        self.entries(keys, false, Reach::Files)
    }

    /// The entries of a range that overlaps the table, by a [`Walk`]. If the range has the table's
    /// first key, they end with an error unless the whole file has its checksum. Otherwise a merge
    /// would give wrong entries a new, right checksum.
    pub(crate) fn scan(&self, keys: &Keys) -> Entries<'_> {
        self.walk(
            keys,
            (!mutant!(MergeIgnoresChecksum)).then_some(self.listed.checksum),
        )
    }

    /// Parts with about equally many blocks: the last key of each, and an estimate of its bytes.
    pub(crate) fn sections(&self) -> impl Iterator<Item = (&Bytes, u64)> {
        let ends = self.blocks.section_ends();
        let bytes = self.bytes / ends.len().max(1) as u64;
        ends.map(move |it| (it, bytes))
    }

    /// All entries of a table whose index is damaged, if a first [`Walk`] finds them complete. An
    /// intact index is the better judge of blocks.
    pub(crate) fn scan_around_index(&self) -> Result<Option<Entries<'_>>, StoreError> {
        let is_intact = |read: Result<(), StoreError>| match read {
            Err(error) if error.fault() == Fault::Shortage => Err(error),
            read => Ok(read.is_ok()),
        };
        let trial = || {
            self.walk(&self.keys, None)
                .try_for_each(|it| it.map(|_| stint::give_way()))
        };
        let is_needed = !is_intact(self.blocks(|_, _| {}))? || mutant!(RepairTrustsScan);
        Ok((is_needed && is_intact(trial())?).then(|| self.walk(&self.keys, None)))
    }

    /// It ends after its first error.
    fn walk(&self, keys: &Keys, checksum: Option<u128>) -> Entries<'_> {
        let mut walk = match self.read(|| Walk::new(self, keys, checksum)) {
            Ok(walk) => Some(walk),
            Err(error) => return Box::new(std::iter::once(Err(error))),
        };
        without_markers(move || {
            let next = self.read(|| walk.as_mut().map_or(Ok(None), Walk::next));
            next.inspect_err(|_| walk = None)
        })
    }

    /// Each block of entries: its last key, and where it ends in the file.
    pub(crate) fn blocks(&self, visit: impl FnMut(Bytes, u64)) -> Result<(), StoreError> {
        self.read(|| self.blocks.list(visit))
    }

    /// Where its last block of entries ends.
    pub(crate) fn entry_bytes(&self) -> u64 {
        self.entry_bytes
    }

    fn read<T>(&self, work: impl FnOnce() -> lsm_tree::Result<T>) -> Result<T, StoreError> {
        guard(work).map_err(|error| self.suspect(error))
    }

    /// A read from the cache leaves any error to a read from the file, which reports it.
    fn read_within<T>(
        &self,
        reach: Reach,
        work: impl FnOnce() -> lsm_tree::Result<T>,
    ) -> Result<T, StoreError> {
        match reach {
            Reach::Files => self.read(work),
            Reach::Cache => guard(work).map_err(|_| StoreError::WouldWait),
        }
    }

    /// Notes a failed read for the [check](crate::state::lsm::check).
    pub(crate) fn suspect(&self, error: io::Error) -> StoreError {
        let doing = format!("reading {}", self.path().display());
        let mut health = self.health.lock();
        *health = match (&*health, Fault::of(&error)) {
            (Health::Damaged(_), Fault::Refused) => {
                return StoreError::Damaged(format!("{doing}: {error}"));
            }
            (Health::Sound | Health::Unreadable(_), Fault::Damage) => Health::Wrong,
            (Health::Sound, Fault::Refused) => Health::Unreadable(Instant::now()),
            _ => return StoreError::io(doing, error),
        };
        self.alarm.ring();
        StoreError::io(doing, error)
    }
}
