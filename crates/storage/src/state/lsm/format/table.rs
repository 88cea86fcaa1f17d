//! Reads tables. Each error names its file, and makes the table a suspect.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Relaxed, Release};
use std::time::Instant;

use bytes::Bytes;
use lsm_tree::table::filter::standard_bloom::Builder as Bloom;
use lsm_tree::table::{Block, BlockHandle, DataBlock, IndexBlock};
use lsm_tree::{
    Cache, Checksum, CompressionType, DescriptorTable, InternalValue, Metrics, Slice, ValueType,
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::builder::MARKED;
use super::cached::{Cached, Cursor, Reach};
use super::{Entries, Entry, SeqNo, archive, directed, guard};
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
    cache: Arc<Cache>,
    descriptors: Arc<DescriptorTable>,
    metrics: Arc<Metrics>,
    /// The hits that `metrics` lacks: those of [`Reach::Cache`].
    hits: Arc<AtomicU64>,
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
    /// See [`Builder`](super::Builder).
    is_marked: bool,
    alarm: Arc<Alarm>,
    cached: Cached,
    inner: lsm_tree::Table,
}

/// A key with its hash for filters.
#[derive(Clone, Copy)]
pub(crate) struct Probe<'a> {
    pub(crate) key: &'a [u8],
    hash: u64,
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
            cache: Arc::new(Cache::with_capacity_bytes(options.cache_bytes)),
            descriptors: Arc::new(DescriptorTable::new(options.open_files)),
            metrics: Arc::default(),
            hits: Arc::default(),
        }
    }

    pub(crate) fn path(&self, id: u64) -> PathBuf {
        self.dir.join(id.to_string())
    }

    /// How many blocks came from the cache, and how many from files.
    pub(crate) fn block_reads(&self) -> (u64, u64) {
        let hits = self.metrics.block_load_cached_count() as u64 + self.hits.load(Relaxed);
        (hits, self.metrics.block_load_io_count() as u64)
    }

    pub(crate) fn open(&self, listed: Listed) -> Result<Arc<Table>, StoreError> {
        let path = self.path(listed.id);
        let open = |pins_filter| {
            let (cache, descriptors) =
                (Arc::clone(&self.cache), Some(Arc::clone(&self.descriptors)));
            let (checksum, metrics) = (
                Checksum::from_raw(listed.checksum),
                Arc::clone(&self.metrics),
            );
            guard(|| {
                lsm_tree::Table::recover(
                    path.clone(),
                    checksum,
                    0,
                    0,
                    cache,
                    descriptors,
                    pins_filter,
                    false,
                    metrics,
                )
            })
        };
        // Only a filter in one piece is pinned. If it is damaged, a rewrite mends it.
        let opened = archive::contents(&path).and_then(|_| open(true).or_else(|_| open(false)));
        let damaged = |what| StoreError::Damaged(format!("{} {what}", path.display()));
        let inner = match opened {
            Ok(inner) if inner.id() == listed.id => inner,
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
            // After an error, queries just read the table.
            is_marked: guard(|| is_marked(&inner)).unwrap_or(false)
                || mutant!(UnmarkedTableSkipped),
            alarm: Arc::clone(&self.alarm),
            cached: Cached::new(inner.clone(), Arc::clone(&self.hits)),
            inner,
        }))
    }
}

fn is_marked(table: &lsm_tree::Table) -> lsm_tree::Result<bool> {
    let file = File::open(&*table.path)?;
    let metadata = Block::from_file(&file, table.regions.metadata, CompressionType::None)?;
    let level = DataBlock::new(metadata).point_read(b"initial_level", SeqNo::MAX);
    Ok(level.is_some_and(|it| *it.value == [MARKED]))
}

/// Leaves a block that can't be decoded to a read from the file, which reports it.
fn from_cache<T>(read: impl FnOnce() -> Result<T, StoreError>) -> Result<T, StoreError> {
    guard(|| Ok(read())).unwrap_or(Err(StoreError::WouldWait))
}

fn unless_marker(stored: InternalValue) -> Option<Entry> {
    (stored.key.value_type != ValueType::WeakTombstone).then(|| Entry::of(stored))
}

impl Table {
    pub(crate) fn path(&self) -> &Path {
        &self.inner.path
    }

    pub(crate) fn newest_seqno(&self) -> SeqNo {
        self.inner.get_highest_seqno()
    }

    pub(crate) fn is_compressed(&self) -> bool {
        self.inner.metadata.data_block_compression != CompressionType::None
    }

    pub(crate) fn is_sound(&self) -> bool {
        *self.health.lock() == Health::Sound
    }

    pub(crate) fn is_damaged(&self) -> bool {
        matches!(*self.health.lock(), Health::Damaged(_))
    }

    /// What it keeps in memory.
    pub(crate) fn pinned_bytes(&self) -> u64 {
        let top = self.inner.regions.filter_tli.map_or(0, |it| it.size());
        (self.inner.pinned_block_index_size()
            + self.inner.pinned_filter_size()
            + self.cached.pinned_bytes()) as u64
            + u64::from(top)
    }

    /// Estimated from the index, which has one key for each block.
    pub(crate) fn mean_key_bytes(&self) -> u64 {
        let index = self.inner.regions.index.unwrap_or(self.inner.regions.tli);
        u64::from(index.size()) / self.inner.metadata.data_block_count.max(1)
    }

    /// Has the file closed and removed when the table is dropped.
    pub(crate) fn remove_on_drop(&self) {
        self.inner.is_deleted.store(true, Release);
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
        let mut indexed = Arc::clone(self).range(key.to_vec().into()..after(key).into(), false);
        let scanned = |_| {
            self.scan()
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
            let may_have = match &self.inner.pinned_filter_block {
                Some(filter) => self.read(|| filter.maybe_contains_hash(probe.hash)),
                // The crate asks a filter in blocks only as part of a get.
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
        if probe.reach == Reach::Cache {
            return from_cache(|| self.cached.get(probe.key, probe.hash));
        }
        self.cached.prepare();
        self.read(|| self.inner.get(probe.key, SeqNo::MAX, probe.hash))
    }

    /// [`Self::range`] for a scan of a view.
    pub(crate) fn entries(
        self: Arc<Self>,
        keys: Keys,
        is_backward: bool,
        reach: Reach,
    ) -> Entries<'static> {
        if reach == Reach::Files {
            self.cached.prepare();
            return Box::new(self.range(keys, is_backward));
        }
        let mut cursor = Cursor::default();
        let next =
            move || from_cache(|| self.cached.next(&mut cursor, &keys, is_backward)).transpose();
        Box::new(std::iter::from_fn(next).filter_map(|it| it.map(unless_marker).transpose()))
    }

    /// The entries of a range. After an error it goes on with the next block.
    pub(crate) fn range(
        self: Arc<Self>,
        keys: Keys,
        is_backward: bool,
    ) -> impl Iterator<Item = Result<Entry, StoreError>> {
        let bounds = Slice::from(keys.start)..Slice::from(keys.end);
        let mut entries = directed(self.inner.range(bounds), is_backward);
        // An index in one piece that can't be read repeats its error for ever.
        let mut errors_left = self.inner.metadata.data_block_count + 1;
        let next = move || {
            let next = (errors_left > 0).then(|| self.read(|| entries.next().transpose()))?;
            errors_left -= u64::from(next.is_err());
            next.transpose()
        };
        std::iter::from_fn(next).filter_map(|it| it.map(unless_marker).transpose())
    }

    /// All entries, read without the index and the cache. The caller must stop at an error.
    pub(crate) fn scan(&self) -> Entries<'_> {
        match self.read(|| self.inner.scan()) {
            Err(error) => Box::new(std::iter::once(Err(error))),
            Ok(mut entries) => {
                let next = move || self.read(|| entries.next().transpose()).transpose();
                Box::new(
                    std::iter::from_fn(next).filter_map(|it| it.map(unless_marker).transpose()),
                )
            }
        }
    }

    /// Each block of entries: its last key, and where it ends in the file.
    pub(crate) fn blocks(&self, mut visit: impl FnMut(Bytes, u64)) -> Result<(), StoreError> {
        let (metadata, regions) = (&self.inner.metadata, &self.inner.regions);
        self.read(|| {
            let file = File::open(self.path())?;
            let load = |at| {
                Block::from_file(&file, at, metadata.index_block_compression).map(IndexBlock::new)
            };
            let mut parts = vec![regions.tli];
            if regions.index.is_some() {
                let top = load(regions.tli)?;
                parts = top
                    .iter()
                    .map(|it| BlockHandle::new(it.offset, it.size))
                    .collect();
            }
            for part in parts {
                stint::give_way();
                let index = load(part)?;
                // The crate opens only tables whose index has whole keys.
                for block in index.iter() {
                    let key = index.as_slice().slice(block.end_key.0..block.end_key.1);
                    visit(key.into(), *block.offset + u64::from(block.size));
                }
            }
            Ok(())
        })
    }

    /// Where its last block of entries ends.
    pub(crate) fn entry_bytes(&self) -> u64 {
        self.inner.metadata.file_size
    }

    fn read<T>(&self, work: impl FnOnce() -> lsm_tree::Result<T>) -> Result<T, StoreError> {
        guard(work).map_err(|error| self.suspect(error))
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
