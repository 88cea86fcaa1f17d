//! Restores only some keys of a table.
//!
//! A Bloom filter of a fixed size holds the keys. It may let others through, which only cost space:
//! with 16 MiB, that is one in a hundred at ten million keys.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use async_trait::async_trait;
use backup::Target;
use model::{IndexWrite, Key};
use xxhash_rust::xxh3::xxh3_128_with_seed;

use crate::work::backups::Error;
use crate::work::backups::loader::Loader;

/// Each key sets this many bits.
const BITS_OF_A_KEY: u32 = 3;

/// The same keys give the same filter in every router.
pub(super) struct KeyFilter {
    bytes: Vec<u8>,
}

impl KeyFilter {
    pub(super) fn new(bytes: usize) -> Self {
        Self {
            bytes: vec![0; bytes.max(1)],
        }
    }

    pub(super) fn insert(&mut self, key: &Key) {
        for bit in self.bits_of(key) {
            self.bytes[bit / 8] |= 1 << (bit % 8);
        }
    }

    fn may_have(&self, key: &Key) -> bool {
        self.bits_of(key)
            .all(|bit| self.bytes[bit / 8] & (1 << (bit % 8)) != 0)
    }

    /// Each comes from another 32 bits of one hash.
    fn bits_of(&self, key: &Key) -> impl Iterator<Item = usize> + use<> {
        let hash = xxh3_128_with_seed(&key.sort, key.hash().0);
        let bits = 8 * self.bytes.len();
        (0..BITS_OF_A_KEY).map(move |it| (hash >> (32 * it)) as u32 as usize % bits)
    }
}

/// A loader that drops the writes of other keys.
pub(super) struct Filtered<'a> {
    pub(super) loader: Loader<'a>,
    pub(super) filter: &'a KeyFilter,
    /// Counts the dropped writes too.
    pub(super) read_items: &'a AtomicU64,
}

#[async_trait]
impl Target for Filtered<'_> {
    type Error = Error;

    fn parts(&self, most: usize) -> Result<Vec<(u64, Self)>, Error> {
        let parts = self.loader.divide(most)?.into_iter();
        Ok(parts
            .map(|(hash, loader)| (hash, Self { loader, ..*self }))
            .collect())
    }

    async fn loaded(&mut self, source: u32) -> Result<u64, Error> {
        Ok(self.loader.resume(source).await?)
    }

    async fn load(&mut self, source: u32, writes: Vec<IndexWrite>, last: u64) -> Result<(), Error> {
        self.load_all(vec![(source, writes, last)]).await
    }

    async fn load_all(
        &mut self,
        mut batches: Vec<(u32, Vec<IndexWrite>, u64)>,
    ) -> Result<(), Error> {
        for (_, writes, _) in &mut batches {
            self.read_items.fetch_add(writes.len() as u64, Relaxed);
            writes.retain(|it| self.filter.may_have(&it.key));
        }
        Ok(self.loader.write(batches).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_has_all_its_keys_and_few_others() {
        let key = |number: u32| Key {
            partition: (number % 10).to_string().into(),
            sort: (number / 10).to_string().into(),
        };
        let mut filter = KeyFilter::new(16 << 10);
        for number in 0..10_000 {
            filter.insert(&key(number));
        }
        assert!((0..10_000).all(|it| filter.may_have(&key(it))));
        let others = (10_000..20_000).filter(|it| filter.may_have(&key(*it)));
        assert!(others.count() < 130);
    }
}
