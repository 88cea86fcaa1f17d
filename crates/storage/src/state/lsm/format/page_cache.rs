//! Reads a block from the operating system's cache, for a thread that must not wait.
//!
//! Linux fails a read with `RWF_NOWAIT` if it lacks a page. But it may first ask the disk for that
//! page, which waits while the disk's queue is full. So such reads stop while the disk is behind, and
//! never take all threads (decision 91).

use std::fs::File;
use std::io;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use lsm_tree::coding::Decode as _;
use lsm_tree::table::block::Header;
use lsm_tree::table::{Block, BlockHandle};
use lsm_tree::{CompressionType, Result};

/// A larger block would keep the thread from its other work for too long.
const MOST_BLOCK_BYTES: u32 = 16 << 10;
/// With so many reads that wait for it, the disk is behind. Its queue has room for many more.
const BEHIND_READS: usize = 8;

/// All stores of a process share the threads of its runtime.
static READERS_OF_PROCESS: AtomicUsize = AtomicUsize::new(0);

/// See the [module](self).
pub(super) struct PageCache {
    readers: &'static AtomicUsize,
    most_readers: usize,
    plain_reads: AtomicUsize,
    /// Since a plain read last found no other under way. The one for a miss may wait in a queue, or
    /// never come.
    misses: AtomicUsize,
}

/// A read, which counts until it is dropped.
pub(super) struct Counted<'a>(&'a AtomicUsize);

impl<'a> Counted<'a> {
    /// Also returns the number of other reads.
    fn among(reads: &'a AtomicUsize) -> (Self, usize) {
        (Self(reads), reads.fetch_add(1, Relaxed))
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

pub(super) fn would_wait() -> lsm_tree::Error {
    io::Error::from(io::ErrorKind::WouldBlock).into()
}

impl PageCache {
    pub(super) fn new(most_readers: usize) -> Self {
        Self {
            readers: &READERS_OF_PROCESS,
            most_readers,
            plain_reads: AtomicUsize::new(0),
            misses: AtomicUsize::new(0),
        }
    }

    /// Keep the result during each read that may wait for the disk.
    pub(super) fn begin_plain_read(&self) -> Counted<'_> {
        let (read, others) = Counted::among(&self.plain_reads);
        if others == 0 {
            self.misses.store(0, Relaxed);
        }
        read
    }

    /// After any error, a plain read may still succeed.
    pub(super) fn read(
        &self,
        file: &File,
        handle: BlockHandle,
        compression: CompressionType,
    ) -> Result<Block> {
        if handle.size() > MOST_BLOCK_BYTES {
            return Err(would_wait());
        }
        let bytes = self.bytes_at(file, *handle.offset(), handle.size() as usize);
        let bytes = bytes.ok_or_else(would_wait)?;
        let header = Header::decode_from(&mut &bytes[..])?;
        // The crate would take a shorter block, which is a foreign one.
        let has_length = Header::serialized_len() + header.data_length as usize == bytes.len();
        let fits = has_length || mutant!(ShorterBlockBelieved);
        if !fits || header.uncompressed_length > MOST_BLOCK_BYTES {
            return Err(would_wait());
        }
        Block::from_reader(&mut &bytes[..], compression)
    }

    fn bytes_at(&self, file: &File, offset: u64, length: usize) -> Option<Vec<u8>> {
        let _reader = self.admit()?;
        let _busy = pulse::busy(pulse::Work::Read);
        let mut bytes = vec![0; length];
        if read_without_waiting(file, &mut bytes, offset).ok() != Some(length) {
            self.misses.fetch_add(1, Relaxed);
            return None;
        }
        Some(bytes)
    }

    fn admit(&self) -> Option<Counted<'static>> {
        let backlog = self.plain_reads.load(Relaxed) + self.misses.load(Relaxed);
        if backlog >= BEHIND_READS && !mutant!(PageCacheIgnoresBacklog) {
            return None;
        }
        let (reader, others) = Counted::among(self.readers);
        (others < self.most_readers || mutant!(PageCacheTakesAllThreads)).then_some(reader)
    }
}

/// Old kernels and some file systems always refuse it.
#[cfg(target_os = "linux")]
fn read_without_waiting(file: &File, bytes: &mut [u8], offset: u64) -> io::Result<usize> {
    let flags = rustix::io::ReadWriteFlags::NOWAIT;
    let parts = &mut [io::IoSliceMut::new(bytes)];
    Ok(rustix::io::preadv2(file, parts, offset, flags)?)
}

#[cfg(not(target_os = "linux"))]
fn read_without_waiting(_: &File, _: &mut [u8], _: u64) -> io::Result<usize> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lsm_tree::table::block::{BlockOffset, BlockType};

    use super::*;
    use crate::state::lsm::tests::{flip, put, stepped};
    use crate::state::{LsmOptions, LsmStore, StateStore as _, StoreError};

    /// It does not share its count with other tests.
    fn with_readers(most_readers: usize) -> PageCache {
        PageCache {
            readers: Box::leak(Box::default()),
            ..PageCache::new(most_readers)
        }
    }

    #[test]
    fn only_some_threads_read_at_once() {
        let cache = with_readers(2);
        let mut readers: Vec<_> = (0..3).filter_map(|_| cache.admit()).collect();
        assert_eq!(readers.len(), 2);
        readers.pop();
        assert!(cache.admit().is_some());
    }

    #[test]
    fn no_thread_reads_while_the_disk_is_behind() {
        let cache = with_readers(1);
        let mut plain_reads: Vec<_> = (0..BEHIND_READS)
            .map(|_| cache.begin_plain_read())
            .collect();
        assert!(cache.admit().is_none());
        plain_reads.pop();
        assert!(cache.admit().is_some());

        let empty = tempfile::tempfile().unwrap();
        assert_eq!(cache.bytes_at(&empty, 0, 1), None);
        assert!(cache.admit().is_none(), "a miss counts too");
        plain_reads.truncate(1);
        while cache.admit().is_some() {
            cache.bytes_at(&empty, 0, 1);
        }
        drop(cache.begin_plain_read());
        assert!(cache.admit().is_none(), "the first plain read may hang");
        plain_reads.clear();
        drop(cache.begin_plain_read());
        assert!(cache.admit().is_some());
    }

    fn is_allowed(file: &File) -> bool {
        read_without_waiting(file, &mut [0], 0).is_ok()
    }

    #[test]
    fn a_block_must_have_the_length_that_its_index_names() {
        let (mut file, compression) = (tempfile::tempfile().unwrap(), CompressionType::None);
        for _ in 0..2 {
            Block::write_into(&mut file, b"bits", BlockType::Filter, compression).unwrap();
        }
        let length = file.metadata().unwrap().len() as u32 / 2;
        let is_read = |length| {
            let handle = BlockHandle::new(BlockOffset(0), length);
            with_readers(1).read(&file, handle, compression).is_ok()
        };
        assert_eq!(is_read(length), is_allowed(&file));
        assert!(!is_read(length + 1));
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutants_are_noticed() {
        use mutants::{Mutant, is_noticed};
        let test = only_some_threads_read_at_once;
        assert!(is_noticed(Mutant("PageCacheTakesAllThreads"), test));
        let test = no_thread_reads_while_the_disk_is_behind;
        assert!(is_noticed(Mutant("PageCacheIgnoresBacklog"), test));
        let mut file = tempfile::tempfile().unwrap();
        io::Write::write_all(&mut file, b"any").unwrap();
        let test = a_block_must_have_the_length_that_its_index_names;
        assert_eq!(
            is_noticed(Mutant("ShorterBlockBelieved"), test),
            is_allowed(&file)
        );
    }

    #[test]
    fn a_get_takes_a_small_and_sound_block_at_once_where_the_system_allows_it() {
        let options = LsmOptions {
            recent_everything: false,
            page_cache_readers: usize::MAX,
            ..stepped()
        };
        for (length, is_damaged) in [(1000, false), (1000, true), (20_000, false)] {
            let dir = tempfile::tempdir().unwrap();
            let store = LsmStore::stepped(dir.path(), &options).unwrap();
            let value = Bytes::from(vec![7; length]);
            store.write_table(put("key", value.clone()));
            let at_once = || match store.get_at_once(b"key") {
                Err(StoreError::WouldWait) => None,
                found => Some(found.unwrap()),
            };
            assert_eq!(at_once(), None, "opening the file may wait");
            store.get(b"key").unwrap();

            let version = store.shared.views.version();
            let table = version.tree.tables().next().unwrap();
            if is_damaged {
                flip(table.path(), table.entry_bytes() - 1);
            }
            let file = File::open(table.path()).unwrap();
            let is_found = is_allowed(&file) && length == 1000 && !is_damaged;
            assert_eq!(at_once(), is_found.then_some(Some(value)));
            assert!(table.is_sound(), "only a plain read reports damage");
        }
    }
}
