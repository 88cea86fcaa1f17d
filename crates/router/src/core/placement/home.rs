//! A table's *home* is the zone that should lead its shards and those of its indexes. A tag names it.
//!
//! The tag may name any zone, because templates and restores bring tags to other clusters. A shard
//! without a voter there is led like one without a home.

use std::collections::BTreeMap;

use ::dynamodb::tags::HOME;
use model::{CollectTree as _, Table, TableId, TableSettings};

use crate::core::directory::Snapshot;

pub(crate) fn of(settings: &TableSettings) -> Option<&str> {
    settings.tags.get(HOME).map(String::as_str)
}

/// The settings that place a new index table at its table's home. They don't count afterwards.
pub(crate) fn for_index(table: &Table) -> TableSettings {
    let tag = of(&table.settings).map(|zone| (HOME.to_owned(), zone.to_owned()));
    TableSettings {
        tags: tag.into_iter().collect_tree(),
        ..TableSettings::default()
    }
}

/// Each table that names a home, that zone, and the ids of the table and of its index tables.
pub(crate) fn all(
    snapshot: &Snapshot,
) -> impl Iterator<Item = (&Table, &str, impl Iterator<Item = TableId>)> {
    snapshot.tables().filter_map(|entry| {
        let table = &entry.value;
        let zone = of(&table.settings).filter(|_| !table.is_index())?;
        let indexes = table.features.index_tables().map(|(id, _)| id);
        Some((table, zone, indexes.chain([table.id])))
    })
}

pub(super) fn by_table(snapshot: &Snapshot) -> BTreeMap<TableId, &str> {
    all(snapshot)
        .flat_map(|(_, zone, ids)| ids.map(move |id| (id, zone)))
        .collect_tree()
}
