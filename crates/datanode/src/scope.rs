//! The tables that a node compares with their records. After a change these are only the changed
//! ones, so that a new table costs the same however many replicas the node holds.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use model::{ShardId, TableId};

/// See the [module](self).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Scope {
    #[default]
    All,
    Tables(BTreeSet<TableId>),
}

impl Scope {
    pub(crate) fn contains(&self, table: TableId) -> bool {
        match self {
            Self::All => true,
            Self::Tables(tables) => tables.contains(&table),
        }
    }

    pub(crate) fn add(&mut self, table: TableId) {
        if let Self::Tables(tables) = self {
            tables.insert(table);
        }
    }

    /// The entries of these tables' shards. It visits no others.
    pub(crate) fn select<'a, T>(
        &self,
        shards: &'a BTreeMap<ShardId, T>,
    ) -> impl Iterator<Item = (&'a ShardId, &'a T)> + use<'a, T> {
        let ranges = match self {
            Self::All => vec![shards.range(..)],
            Self::Tables(tables) => tables
                .iter()
                .map(|&id| shards.range(shards_of(id)))
                .collect(),
        };
        ranges.into_iter().flatten()
    }
}

/// All ids that a table's shards can have.
pub(crate) fn shards_of(table: TableId) -> RangeInclusive<ShardId> {
    ShardId::new(table.0, 0)..=ShardId::new(table.0, u32::MAX)
}
