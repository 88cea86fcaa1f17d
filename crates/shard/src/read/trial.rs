//! Tries the reads of a command before it is proposed, because a failed one stops the replica.

use std::sync::atomic::Ordering;

use model::{Command, Key, Upkeep};
use storage::keys::{self, Derived};
use storage::state::StoreError;

use super::{ReadHandle, Shared};
use crate::ReadError;

impl ReadHandle {
    /// Fails if the command needs an unreadable item, or scans records among which the store has a
    /// hole. Reads from disk. The decision of a transaction always passes, because it is final.
    pub fn try_reads(&self, command: &Command) -> Result<(), ReadError> {
        let Shared { store, shard, .. } = &*self.shared;
        let (shard, generation) = (*shard, self.shared.generation.load(Ordering::Acquire));
        let mut scanned = None;
        let items: Vec<&Key> = match command {
            Command::Write { write, .. } => vec![&write.key],
            Command::TransactWrite { writes, token, .. }
            | Command::Prepare { writes, token, .. } => {
                scanned = token.is_some().then(|| keys::tokens(shard, generation));
                writes.iter().map(|it| &it.key).collect()
            }
            Command::Upkeep(upkeep) => match &**upkeep {
                Upkeep::Backfill { keys, .. } | Upkeep::Expire { keys, .. } => {
                    keys.iter().collect()
                }
                Upkeep::Index { writes, .. } | Upkeep::Load { writes, .. } => {
                    writes.iter().map(|it| &it.key).collect()
                }
                Upkeep::Settle { .. } => {
                    scanned = Some(keys::changes(shard, generation, 0));
                    Vec::new()
                }
                _ => Vec::new(),
            },
            _ => Vec::new(),
        };
        if let Some(finding) = scanned.and_then(|it| store.soundness().hole_in(&it).cloned()) {
            let what = format!("{}: {}", finding.file, finding.detail);
            return Err(ReadError::Store(StoreError::Damaged(what)));
        }
        let configured = self.configured();
        let has_collections = configured.is_some_and(|it| !it.schema.features.local.is_empty());
        for key in items {
            self.get(key)?;
            if has_collections {
                self.stored(|it| Derived::Collection(key.partition.clone()).encode(shard, it))?;
            }
        }
        Ok(())
    }
}
