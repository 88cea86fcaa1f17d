//! Opens the tree of tables in a store's directory.
//!
//! | path | content |
//! |---|---|
//! | `lock` | locked while the store is open |
//! | `N.jnl` | the [journal](super::journal) |
//! | `keyspaces/1/` | the tree: its manifest, and its `tables/` |
//!
//! A store from format 2 also has `version` and `keyspaces/0/`, which nothing reads.

use std::fs::TryLockError;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use lsm_tree::config::{
    BlockSizePolicy, BloomConstructionPolicy, CompressionPolicy, FilterPolicy, FilterPolicyEntry,
    PinningPolicy,
};
use lsm_tree::{AnyTree, Cache, CompressionType, Config, DescriptorTable, SequenceNumberCounter};

use super::brake::Brakes;
use super::{LsmOptions, error, journal};
use crate::disk::{DirectoryLock, Disk as _, RealDisk};
use crate::state::StoreError;

/// Larger blocks are compressed better, but a get decompresses a whole one.
pub(super) const BLOCK_BYTES: u32 = 4 << 10;

/// Creates the directory if necessary, and locks it.
pub(super) fn lock(dir: &Path) -> Result<DirectoryLock, StoreError> {
    let failed = |e| StoreError::io(format!("opening {}", dir.display()), e);
    RealDisk.create_dir_all(dir).map_err(failed)?;
    DirectoryLock::take(dir).map_err(|error| match error {
        TryLockError::WouldBlock => StoreError::Locked(dir.to_owned()),
        TryLockError::Error(error) => failed(error),
    })
}

/// Finds or creates the tree's directory.
pub(super) fn directory(dir: &Path) -> io::Result<PathBuf> {
    let entries = |dir: PathBuf| match std::fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?.collect(),
    };
    // Format 2 has a higher number if its first start was interrupted.
    let numbers = entries(dir.join("keyspaces"))?.into_iter();
    let numbers = numbers.filter_map(|it| it.file_name().to_str()?.parse::<u64>().ok());
    let tree = dir.join(format!("keyspaces/{}", numbers.fold(1, u64::max)));
    // Without this file, the tree would begin anew.
    if !tree.join("current").try_exists()? {
        let has_flushed = journal::files(dir)?.first().is_some_and(|it| it.0 > 0);
        if has_flushed || !entries(tree.join("tables"))?.is_empty() {
            let what = format!("{} has no manifest", tree.display());
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
        RealDisk.create_dir_all(&tree)?;
        // A killed process may have created the directories without syncing their names.
        for parent in tree.ancestors().skip(1).take(3) {
            RealDisk.sync_dir(parent)?;
        }
    }
    // A killed process may have left a new manifest unsynced. The tree removes the older ones.
    RealDisk.sync_dir(&tree)?;
    Ok(tree)
}

pub(super) fn open(
    dir: &Path,
    options: &LsmOptions,
    seqno: SequenceNumberCounter,
    brakes: Arc<Brakes>,
) -> Result<AnyTree, StoreError> {
    let bits = |bits| FilterPolicyEntry::Bloom(BloomConstructionPolicy::BitsPerKey(bits));
    // A table's filter and index can each be larger than what the cache keeps. Unless they are split
    // into blocks, every get then reads them again. The first level's filters stay in memory.
    // The store itself decides what views see, so the tree gets an unused counter.
    let config = Config::new(dir, seqno, SequenceNumberCounter::default())
        .use_cache(Arc::new(Cache::with_capacity_bytes(options.cache_bytes)))
        .use_descriptor_table(Some(Arc::new(DescriptorTable::new(options.open_files))))
        .with_compaction_filter_factory(Some(brakes))
        .filter_block_partitioning_policy(PinningPolicy::new([false, true]))
        .index_block_partitioning_policy(PinningPolicy::all(true))
        // A get asks the filter of each run in the first level.
        .filter_policy(FilterPolicy::new([bits(14.0), bits(10.0)]))
        .data_block_size_policy(BlockSizePolicy::all(BLOCK_BYTES))
        .data_block_compression_policy(CompressionPolicy::all(CompressionType::Lz4));
    error::guard(&format!("opening {}", dir.display()), || config.open())
}
