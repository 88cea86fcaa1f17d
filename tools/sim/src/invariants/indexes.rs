//! What the stores show of global indexes: cursors only move forward, and no index is found faulty.
//!
//! A faulty index is built again, so clients would see an equal one in the end.

use std::collections::{BTreeMap, BTreeSet};

use model::{Backups, Cursor, IndexFault, Progress, ShardId, TableId, codec};
use storage::keys::{Derived, Key};
use storage::snapshot::current_generation;
use storage::state::StateStore as _;

use super::stored::stored;
use super::{Disks, Invariant};
use crate::lineage::recovered_root;

#[derive(Default)]
pub(super) struct Indexes {
    /// For each shard of an index and each source: the position of its cursor by applied index.
    cursors: BTreeMap<(ShardId, u32), BTreeMap<u64, u64>>,
    restored: BTreeSet<TableId>,
}

impl Invariant for Indexes {
    fn name(&self) -> &'static str {
        "indexes-follow"
    }

    fn table_restored(&mut self, table: TableId) {
        self.restored.insert(table);
    }

    fn disks(&mut self, disks: &Disks<'_>) -> Result<(), String> {
        let view = disks.store.view();
        for replica in stored(disks)? {
            let shard = replica.shard;
            let generation = current_generation(&*view, shard)
                .ok()
                .flatten()
                .unwrap_or(0);
            let get = |record: Derived| view.get(&record.encode(shard, generation)).ok().flatten();
            let progress =
                get(Derived::Progress).and_then(|it| codec::decode::<Progress>(&it).ok());
            let backups = get(Derived::Backups).and_then(|it| codec::decode::<Backups>(&it).ok());
            let backups = backups.unwrap_or_default();
            let feeds = progress.iter().flat_map(|progress| &progress.feeds);
            let mut feeds = feeds.filter(|feed| backups.archive(feed.table.0).is_none());
            // A recovery in the middle of a split loses writes that the index may have.
            let is_damaged =
                self.restored.contains(&shard.table) && recovered_root(shard.number).is_some();
            let is_wrong = |fault| !is_damaged || fault != IndexFault::Differs;
            if let Some(feed) = feeds.find(|feed| feed.fault.is_some_and(is_wrong)) {
                return Err(format!("shard {shard} has a faulty index: {feed:?}"));
            }
            let cursor = |source| Derived::Cursor(source).encode(shard, generation).to_vec();
            for (key, value) in view.scan(&(cursor(0)..cursor(u32::MAX))).flatten() {
                let (
                    Ok(Key::Derived {
                        record: Derived::Cursor(source),
                        ..
                    }),
                    Ok(Cursor { position, .. }),
                ) = (Key::decode(&key), codec::decode(&value))
                else {
                    continue;
                };
                let seen = self.cursors.entry((shard, source)).or_default();
                seen.insert(replica.meta.applied_index, position);
                if !seen.values().is_sorted() {
                    return Err(format!(
                        "a cursor of shard {shard} has moved back: {seen:?}"
                    ));
                }
            }
        }
        Ok(())
    }
}
