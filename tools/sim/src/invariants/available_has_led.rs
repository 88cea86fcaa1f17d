//! An available table can be used: a table becomes available only after each of its shards has had
//! a leader. The children of a split are listed under the same condition, unless records were lost
//! or a shard is recovered.

use std::collections::BTreeSet;

use model::{ShardId, Table, TableState};
use raft::Role;

use super::{Invariant, Turn};
use crate::lineage::parent;

#[derive(Default)]
pub(super) struct AvailableHasLed {
    led: BTreeSet<ShardId>,
    was_restored: bool,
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

    fn restored(&mut self) {
        self.was_restored = true;
    }

    fn tables(&mut self, tables: &[Table]) -> Result<(), String> {
        let available = tables
            .iter()
            .filter(|table| table.state == TableState::Available);
        // A recovered shard joins a table that is available already.
        let shards = available.flat_map(Table::shard_ids);
        let mut shards = shards.filter_map(|(id, shard)| {
            let is_exempt = parent(id).map_or(shard.is_recovered(), |_| self.was_restored);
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
