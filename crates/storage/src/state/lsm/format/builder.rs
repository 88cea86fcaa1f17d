//! Writes one table.

use std::io;
use std::path::PathBuf;

use lsm_tree::CompressionType;
use lsm_tree::config::BloomConstructionPolicy;
use lsm_tree::table::Writer;

use super::{Entry, guard};

/// Larger blocks are compressed better, but a get decompresses a whole one.
pub(crate) const BLOCK_BYTES: u32 = 4 << 10;

#[derive(Clone, Copy)]
pub(crate) struct Style {
    /// Whether the table is for the first level.
    pub(crate) is_first: bool,
    /// The typical length of its keys.
    pub(crate) key_bytes: u64,
}

pub(crate) struct Builder(Writer);

impl Builder {
    pub(crate) fn create(path: PathBuf, id: u64, style: Style) -> io::Result<Self> {
        // The top of the index stays in memory, with a key for each block of the index. So blocks
        // grow with the keys.
        let block = |keys: u32| (keys * style.key_bytes.min(1024) as u32).max(BLOCK_BYTES);
        let writer = guard(|| Writer::new(path, id, u8::from(!style.is_first)))?
            .use_data_block_compression(CompressionType::Lz4)
            .use_data_block_size(block(16))
            .use_partitioned_index()
            .use_meta_partition_size(block(64));
        // A get asks the filter of each run in the first level, so those are larger and stay in
        // memory. The others are split into blocks, because a whole one may not fit in the cache.
        let bits = BloomConstructionPolicy::BitsPerKey;
        Ok(Self(if style.is_first {
            writer.use_bloom_policy(bits(14.0))
        } else {
            writer.use_partitioned_filter().use_bloom_policy(bits(10.0))
        }))
    }

    /// The caller checks that the keys ascend.
    pub(crate) fn add(&mut self, entry: Entry) -> io::Result<()> {
        guard(|| self.0.write(entry.into_internal()))
    }

    /// Syncs the file and its directory, and returns its checksum. It must have an entry.
    pub(crate) fn finish(self) -> io::Result<u128> {
        let finished = guard(|| self.0.finish())?.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(finished.1.into_u128())
    }
}
