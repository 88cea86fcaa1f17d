//! Where requests go: a table's record, plus the splits that it does not show yet.
//!
//! A shard that has split answers `MOVED`. The router then splits its row in a private copy of the
//! table, which lasts until the record changes. After that, another `MOVED` may tell it again.
//!
//! **The copy only routes requests.** In ZooKeeper it would list the children too early, and nodes
//! would destroy the parent. So it never enters the snapshot, and has no version to write with.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use locks::Mutex;
use model::{Shard, Table, TableId, split};
use tokio::time::sleep;

use super::{Directory, TableEntry};

/// The pause after a `MOVED` that does not fit the record. The same shard is asked next.
const MISFIT_PAUSE: Duration = Duration::from_millis(50);

/// A table with the newest shards that this router knows.
#[derive(Debug, Clone)]
pub(crate) struct Routes {
    record: Arc<TableEntry>,
    copy: Option<Arc<Table>>,
}

impl Deref for Routes {
    type Target = Table;

    fn deref(&self) -> &Table {
        self.copy.as_deref().unwrap_or(&self.record.value)
    }
}

impl Routes {
    /// The version alone does not tell, because a restored ZooKeeper repeats versions.
    fn is_of(&self, record: &Arc<TableEntry>) -> bool {
        Arc::ptr_eq(&self.record, record) || self.record == *record
    }

    /// The row of this shard, or else of its ancestor, on whose nodes it has started. `None` if
    /// other shards have replaced it.
    pub(crate) fn row_for(&self, number: u32) -> Option<&Shard> {
        self.shard(number)
            .or_else(|| split::ancestors(number).find_map(|it| self.shard(it)))
    }

    /// Whether the router knows this shard only from a `MOVED`.
    pub(crate) fn is_unlisted(&self, number: u32) -> bool {
        split::parent(number).is_some() && self.record.value.shard(number).is_none()
    }
}

/// The tables that have a copy.
#[derive(Debug, Default)]
pub(super) struct Splits {
    tables: ArcSwap<BTreeMap<TableId, Routes>>,
    /// Many requests get the same `MOVED` at once. Only the first one copies the table.
    writing: Mutex<()>,
}

impl Directory {
    /// The routes of a record that the caller has just looked up.
    pub(crate) fn routes(&self, record: Arc<TableEntry>) -> Routes {
        let tables = self.splits.tables.load();
        let known = tables.get(&record.value.id).filter(|it| it.is_of(&record));
        let copy = known.and_then(|it| it.copy.clone());
        Routes { record, copy }
    }

    /// The present routes of the same table, whichever table has its name by now.
    pub(crate) fn latest(&self, routes: &Routes) -> Routes {
        let record = Arc::clone(self.snapshot().by_id(routes.id).unwrap_or(&routes.record));
        self.routes(record)
    }

    /// Takes note of a shard's `MOVED`. Returns the routes for the next attempt.
    pub(crate) async fn note_split(&self, routes: &Routes, number: u32, at: u64) -> Routes {
        if let Some(routes) = self.split_row(routes, number, at) {
            return routes;
        }
        Box::pin(sleep(MISFIT_PAUSE)).await;
        self.latest(routes)
    }

    /// `None` if the hash does not divide the row.
    fn split_row(&self, routes: &Routes, number: u32, at: u64) -> Option<Routes> {
        let _writing = self.splits.writing.lock();
        let mut routes = self.latest(routes);
        if routes.shard(number).is_some() {
            let mut copy = Table::clone(&routes);
            if !copy.split(number, at) {
                return None;
            }
            routes.copy = Some(Arc::new(copy));
            let mut tables = BTreeMap::clone(&self.splits.tables.load());
            tables.insert(routes.id, routes.clone());
            self.splits.tables.store(Arc::new(tables));
        }
        Some(routes)
    }

    pub(super) fn drop_outdated_routes(&self) {
        let _writing = self.splits.writing.lock();
        let snapshot = self.snapshot();
        let mut tables = BTreeMap::clone(&self.splits.tables.load());
        tables.retain(|&id, old| {
            snapshot
                .by_id(id)
                .is_some_and(|it| Arc::ptr_eq(it, &old.record))
        });
        self.splits.tables.store(Arc::new(tables));
    }
}

#[cfg(test)]
mod tests {
    use model::NodeId;

    use super::*;
    use crate::core::directory::Snapshot;

    #[test]
    fn a_split_stays_out_of_the_snapshot_and_lasts_until_the_record_changes() {
        let directory = Directory::new();
        let publish = |record: &Arc<TableEntry>| {
            let mut snapshot = Snapshot::default();
            snapshot.set_tables([Arc::clone(record)]);
            directory.publish(snapshot);
        };
        let mut value = Table::new(TableId(1), "people".parse().unwrap(), vec![vec![NodeId(1)]]);
        let record = Arc::new(TableEntry {
            value: value.clone(),
            version: 0,
        });
        publish(&record);
        let old = directory.routes(Arc::clone(&record));
        assert!(directory.split_row(&old, 0, 0).is_none());
        for (number, at) in [(0, 100), (4096, 50), (0, 100)] {
            directory.split_row(&old, number, at).unwrap();
        }
        assert_eq!(directory.snapshot().by_id(value.id), Some(&record));
        publish(&record);
        let routes = directory.latest(&old);
        assert!(
            routes
                .shards
                .iter()
                .map(|it| it.number)
                .eq([12288, 12289, 4097])
        );
        assert!(routes.is_unlisted(4097) && routes.row_for(4096).is_none());

        value.split(0, 100);
        publish(&Arc::new(TableEntry { value, version: 1 }));
        let routes = directory.latest(&routes);
        assert_eq!(routes.row_for(12289).map(|it| it.number), Some(4096));
        assert!(!routes.is_unlisted(4097) && directory.splits.tables.load().is_empty());
    }
}
