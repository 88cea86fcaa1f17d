//! An available table can be used: a table becomes available only after each of its shards has had
//! a leader. The children of a split are listed under the same condition, unless the table's record
//! was lost or a shard is recovered.

use std::collections::BTreeSet;

use model::{ShardId, Table, TableId, TableState};
use raft::Role;

use super::{Invariant, Turn};

#[derive(Default)]
pub(super) struct AvailableHasLed {
    led: BTreeSet<ShardId>,
    restored: BTreeSet<TableId>,
}

impl Invariant for AvailableHasLed {
    fn name(&self) -> &'static str {
        "available-has-led"
    }

    fn turned(&mut self, turn: &Turn<'_>) -> Result<(), String> {
        for (shard, replica) in turn.worker.replicas() {
            if replica.role() == Role::Leader {
                self.led.insert(shard);
            }
        }
        Ok(())
    }

    fn table_restored(&mut self, table: TableId) {
        self.restored.insert(table);
    }

    fn tables(&mut self, tables: &[Table]) -> Result<(), String> {
        let available = tables
            .iter()
            .filter(|table| table.state == TableState::Available);
        // A recovered shard joins a table that is available already.
        let shards = available.flat_map(Table::shard_ids);
        let mut shards = shards.filter_map(|(id, shard)| {
            let is_exempt = match id.parent() {
                Some(_) => self.restored.contains(&id.table),
                None => shard.is_recovered(),
            };
            (!is_exempt).then_some(id)
        });
        match shards.find(|shard| !self.led.contains(shard)) {
            Some(shard) => Err(format!(
                "the table of shard {shard} is available, and the shard has never had a leader"
            )),
            None => Ok(()),
        }
    }
}
