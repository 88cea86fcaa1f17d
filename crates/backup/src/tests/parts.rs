//! Restores whose parts load at the same time.

use locks::Mutex;
use model::HashRange;

use super::*;

/// The hashes of a shard, its cursor, and the keys that it has applied.
type Shard = (HashRange, Mutex<(u64, Vec<Key>)>);

#[derive(Clone, Copy)]
struct Router<'a> {
    shards: &'a [Shard],
    parts: usize,
    /// Each part fails after this many files.
    files: usize,
}

#[async_trait]
impl Target for Router<'_> {
    type Error = Error;

    fn parts(&self, most: usize) -> Result<Vec<(u64, Self)>, Error> {
        let parts = self
            .shards
            .chunks(self.shards.len().div_ceil(self.parts.min(most)));
        Ok(parts
            .map(|shards| (shards[0].0.first, Self { shards, ..*self }))
            .collect())
    }

    async fn loaded(&mut self, _: u32) -> Result<u64, Error> {
        Ok(self.shards.iter().map(|it| it.1.lock().0).min().unwrap())
    }

    async fn load(&mut self, _: u32, writes: Vec<IndexWrite>, last: u64) -> Result<(), Error> {
        self.files = self.files.checked_sub(1).ok_or(StoreError(String::new()))?;
        for (range, state) in self.shards {
            tokio::task::yield_now().await;
            let (cursor, keys) = &mut *state.lock();
            let new = writes
                .iter()
                .filter(|it| it.position > *cursor && range.contains(it.key.hash()));
            keys.extend(new.map(|it| it.key.clone()));
            *cursor = last.max(*cursor);
        }
        Ok(())
    }
}

impl Router<'_> {
    async fn restore(mut self, folder: &Folder) -> Result<(), Error> {
        replay(folder, 1, Timestamp::from_millis(1), &mut self).await?;
        Ok(())
    }
}

fn shards() -> Vec<Shard> {
    HashRange::divide(12)
        .into_iter()
        .map(|it| (it, Mutex::default()))
        .collect()
}

/// A backup with 100 items, and their keys.
async fn backup(is_sorted: bool, per_file: usize) -> (Folder, Vec<Key>) {
    let mut items: Vec<_> = (0..100).map(|it| entry(&format!("{it}=v"))).collect();
    items.sort_by_key(|(key, _)| is_sorted.then(|| key.hash().0));
    let archive = Archive::new(Some(1)).await;
    archive.copy(1, (0, 0), "a=", &[]).await;
    let folder = archive.folder;
    let mut manifest = folder.manifest(1).await.unwrap();
    manifest.files = Names::default();
    for file in items.chunks(per_file) {
        manifest.items += file.len() as u64;
        let file = file.iter().filter_map(|it| it.1.clone()).collect();
        let name = folder.write_items(1, manifest.items, file).await.unwrap();
        manifest.files.push(name);
    }
    folder.write_manifest(1, &manifest).await.unwrap();
    (folder, items.into_iter().map(|it| it.0).collect())
}

#[tokio::test]
async fn routers_with_different_parts_continue_each_other_and_load_each_item_once() {
    for per_file in [1, 7, 30] {
        let (folder, keys) = backup(true, per_file).await;
        for [first, second, third] in [[1, 4, 4], [4, 1, 1], [3, 12, 2], [2, 1, 6]] {
            let shards = &shards();
            let restore = |parts, files| {
                Router {
                    shards,
                    parts,
                    files,
                }
                .restore(&folder)
            };
            restore(first, 1).await.unwrap_err();
            tokio::try_join!(restore(second, 100), restore(third, 100)).unwrap();
            let loaded: Vec<_> = shards.iter().flat_map(|it| it.1.lock().1.clone()).collect();
            assert_eq!(loaded, keys);
        }
    }
}

#[cfg(feature = "mutants")]
#[test]
fn a_part_that_skips_the_file_it_shares_is_noticed() {
    assert!(mutants::is_noticed(
        mutants::Mutant("PartSkipsSharedFile"),
        routers_with_different_parts_continue_each_other_and_load_each_item_once
    ));
}

#[tokio::test]
async fn parts_refuse_a_copy_that_is_out_of_order() {
    let (folder, _) = backup(false, 7).await;
    let router = Router {
        shards: &shards(),
        parts: 4,
        files: 100,
    };
    assert!(router.restore(&folder).await.unwrap_err().is_damage());
}
