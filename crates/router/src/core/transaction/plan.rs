//! Finds the shards of a request's keys.
//!
//! It looks up each table's name once. After that the transaction uses table ids, so that a new
//! table of the same name can't become part of it.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use api::{Error, Reason};
use model::{Key, Participant, ShardId, TableId};
use tokio::time::Instant;

use super::Transactions;
use crate::core::directory::{Routes, TableEntry};

/// A table that the caller may use, as the [gate](crate::core::database::gate) has opened it.
///
/// Only the core can name this trait, or call what takes it. A front end could otherwise implement
/// it, and skip the gate.
pub(in crate::core) trait PermittedTable: Copy {
    fn name(&self) -> &str;

    /// Fails unless the caller may use the table that has this name now.
    fn check(&self, found: &TableEntry) -> Result<(), Error>;
}

/// The keys of one shard.
#[derive(Debug, Clone)]
pub(crate) struct Group {
    pub(crate) shard: ShardId,
    /// The table at the time of the look-up. `None`: the table no longer exists.
    pub(crate) table: Option<Routes>,
    /// The positions of the group's keys in the request, in ascending order.
    pub(crate) positions: Vec<usize>,
}

impl Group {
    /// The position in the request of the group's key at `index`.
    pub(crate) fn position(&self, index: u8) -> Option<u8> {
        let position = self.positions.get(usize::from(index))?;
        u8::try_from(*position).ok()
    }
}

/// The keys of a request, grouped by shard. Groups are sorted by shard id.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) groups: Vec<Group>,
    pub(crate) participants: Vec<Participant>,
}

impl Transactions {
    /// Finds the shards of these keys. `field` is the name of the request's field, for error
    /// messages.
    pub(super) async fn plan(
        &self,
        field: &str,
        keys: &[(impl PermittedTable, &Key)],
        deadline: Instant,
    ) -> Result<Plan, Error> {
        let mut tables: BTreeMap<&str, Routes> = BTreeMap::new();
        for (table, _) in keys {
            if let Entry::Vacant(place) = tables.entry(table.name()) {
                let found = self
                    .directory
                    .table_for_data(table.name(), deadline)
                    .await?;
                table.check(&found)?;
                place.insert(self.directory.routes(found));
            }
        }
        let mut seen = BTreeSet::new();
        let mut placed = Vec::with_capacity(keys.len());
        for (position, &(table, key)) in keys.iter().enumerate() {
            let Some(table) = tables.get(table.name()) else {
                continue;
            };
            if !seen.insert((table.id, key)) {
                let message = format!(
                    "each key may occur only once: the one at position {position} is a duplicate"
                );
                return Err(Error::invalid(field, message));
            }
            placed.push((
                Participant {
                    table: table.id,
                    key: key.clone(),
                },
                Some(table.clone()),
            ));
        }
        group(placed)
    }
}

/// Groups keys by shard. Each key comes with its table's routes if it has a record. All keys of a
/// missing table form one group.
pub(crate) fn group(placed: Vec<(Participant, Option<Routes>)>) -> Result<Plan, Error> {
    let mut groups: BTreeMap<ShardId, Group> = BTreeMap::new();
    let mut participants = Vec::with_capacity(placed.len());
    for (position, (participant, table)) in placed.into_iter().enumerate() {
        let shard = match &table {
            Some(table) => match table.shard_of(participant.key.hash()) {
                Some((shard, _)) => shard,
                // Can't happen: records are validated when they are read.
                None => return Err(corrupt(participant.table)),
            },
            None => ShardId {
                table: participant.table,
                number: 0,
            },
        };
        let group = groups.entry(shard).or_insert_with(|| Group {
            shard,
            table,
            positions: Vec::new(),
        });
        group.positions.push(position);
        participants.push(participant);
    }
    Ok(Plan {
        groups: groups.into_values().collect(),
        participants,
    })
}

fn corrupt(table: TableId) -> Error {
    Error::new(
        Reason::Corruption,
        format!("the record of table {table} has no shard for a key"),
    )
}
