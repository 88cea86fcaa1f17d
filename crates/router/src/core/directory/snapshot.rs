//! An immutable state of the directory. The sync task creates a new one for each change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use coordination::records::{MaintenanceRecord, MemberRecord};
use coordination::registry::Versioned;
use model::{ClusterId, CollectTree as _, NodeId, Shard, Table, TableId};
use rustc_hash::FxHashMap;

/// A table with the version of its znode, for compare-and-set writes.
pub(crate) type TableEntry = Versioned<Table>;

/// The nodes that hold replicas of a table.
pub(crate) fn nodes_of(table: &Table) -> BTreeSet<NodeId> {
    let shards = table.shards.iter();
    shards.flat_map(Shard::holders).collect_tree()
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Snapshot {
    tables: BTreeMap<TableId, Arc<TableEntry>>,
    /// Most changes keep all names, so snapshots share them.
    names: Arc<FxHashMap<Arc<str>, TableId>>,
    /// The tables whose record can't be read. They exist, but nothing else is known of them.
    pub(crate) damaged: BTreeSet<TableId>,
    pub(crate) members: BTreeMap<NodeId, MemberRecord>,
    pub(crate) live: BTreeSet<NodeId>,
    /// See [`BackupIdsRecord`](coordination::records::BackupIdsRecord).
    pub(crate) backup_ids: Vec<ClusterId>,
    /// The controller clears it soon after it has ended.
    pub(crate) maintenance: MaintenanceRecord,
    /// Whether everything has been read at least once.
    pub(crate) complete: bool,
}

impl Snapshot {
    pub(crate) fn by_name(&self, name: &str) -> Option<&Arc<TableEntry>> {
        self.tables.get(self.names.get(name)?)
    }

    pub(crate) fn by_id(&self, id: TableId) -> Option<&Arc<TableEntry>> {
        self.tables.get(&id)
    }

    pub(crate) fn tables(&self) -> impl Iterator<Item = &Arc<TableEntry>> {
        self.tables.values()
    }

    /// Stores the record of a table, or removes the table if there is none.
    pub(crate) fn set_table(&mut self, id: TableId, entry: Option<Arc<TableEntry>>) {
        self.damaged.remove(&id);
        let Some(entry) = entry else {
            self.remove_table(id);
            return;
        };
        let name = entry.value.name.as_str();
        // The record that was read last wins: the other table of this name no longer exists.
        if self.names.get(name) != Some(&id)
            && let Some(other) = Arc::make_mut(&mut self.names).insert(name.into(), id)
        {
            self.tables.remove(&other);
        }
        self.tables.insert(id, entry);
    }

    pub(crate) fn set_damaged(&mut self, id: TableId) {
        self.remove_table(id);
        if !mutant!(DamagedTableIsAbsent) {
            self.damaged.insert(id);
        }
    }

    pub(crate) fn set_tables(&mut self, entries: impl IntoIterator<Item = Arc<TableEntry>>) {
        self.tables.clear();
        self.damaged.clear();
        self.names = Arc::default();
        for entry in entries {
            self.set_table(entry.value.id, Some(entry));
        }
    }

    fn remove_table(&mut self, id: TableId) {
        if let Some(entry) = self.tables.remove(&id) {
            let name = entry.value.name.as_str();
            // Keep the name if a newer table has it.
            if self.names.get(name) == Some(&id) {
                Arc::make_mut(&mut self.names).remove(name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::TableState;

    fn entry(id: u64, name: &str, state: TableState) -> Arc<TableEntry> {
        Arc::new(TableEntry {
            value: Table {
                state,
                ..Table::new(TableId(id), name.parse().unwrap(), vec![vec![NodeId(1)]])
            },
            version: 0,
        })
    }

    #[test]
    fn the_end_of_an_old_table_does_not_take_the_name_of_the_new_one() {
        let mut snapshot = Snapshot::default();
        snapshot.set_table(TableId(1), Some(entry(1, "people", TableState::Deleting)));
        snapshot.set_table(TableId(2), Some(entry(2, "people", TableState::Creating)));
        snapshot.set_table(TableId(1), None);
        assert_eq!(
            snapshot.by_name("people").map(|entry| entry.value.id),
            Some(TableId(2))
        );
        assert!(snapshot.by_id(TableId(1)).is_none());
    }

    #[test]
    fn a_full_read_replaces_everything() {
        let mut snapshot = Snapshot::default();
        snapshot.set_table(TableId(1), Some(entry(1, "one", TableState::Available)));
        snapshot.set_tables([entry(2, "two", TableState::Available)]);
        assert!(snapshot.by_name("one").is_none());
        assert!(snapshot.by_name("two").is_some());
    }
}
