//! A deleted table never comes back: its states only move forward.

use std::collections::BTreeSet;

use model::{Table, TableId, TableState};

use super::Invariant;

#[derive(Default)]
pub(super) struct DeletionIsFinal {
    /// Tables that were seen as deleted.
    condemned: BTreeSet<TableId>,
}

impl Invariant for DeletionIsFinal {
    fn name(&self) -> &'static str {
        "deletion-is-final"
    }

    fn tables(&mut self, tables: &[Table]) -> Result<(), String> {
        for table in tables {
            if table.state == TableState::Deleting {
                self.condemned.insert(table.id);
            } else if self.condemned.contains(&table.id) {
                return Err(format!(
                    "table {} was being deleted and is {} again",
                    table.name, table.state
                ));
            }
        }
        Ok(())
    }
}
