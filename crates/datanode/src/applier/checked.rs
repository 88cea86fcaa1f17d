//! Records the [checks of content](crate::content). The applier does that, because it also installs
//! snapshots and closes replicas. So a result never counts for another state than the one it read.

use std::sync::atomic::Ordering;

use model::ShardId;
use storage::keys::Key;
use storage::state::Batch;

use super::Applier;
use crate::failure::Failure;
use crate::worker::{CheckResult, Input};

impl Applier {
    pub(super) fn record_check(&mut self, shard: ShardId, result: CheckResult) -> Option<Input> {
        let CheckResult {
            generation,
            before,
            record,
        } = result;
        let board = self.readers.board();
        // A slow check must not overrule one that has begun later.
        let is_current = self.machines.get(&shard)?.generation() == generation
            && board.damage.mismatch(shard) == before;
        if !is_current && !mutant!(OutdatedCheckCounts) {
            return None;
        }
        let (mut batch, is_news) = (Batch::new(), record.mismatch != before);
        batch.put(Key::Check(shard).encode(), record.encode());
        let persist = |()| {
            if is_news {
                self.store.persist()
            } else {
                Ok(())
            }
        };
        if let Err(error) = self.store.write(batch).and_then(persist) {
            self.failed.tell(Failure::storage(error.to_string()));
            self.out_of_service = true;
            return None;
        }
        match &record.mismatch {
            _ if !is_news => return None,
            None => tracing::warn!(%shard, "a replica has passed the check of its content again"),
            Some(it) if it.is_withdrawn => {
                tracing::error!(%shard, "a replica with wrong content only votes until it is replaced");
            }
            Some(it) => {
                board
                    .damage
                    .mismatches_found
                    .fetch_add(1, Ordering::Relaxed);
                tracing::error!(%shard, detail = it.detail, "a replica has failed the check of its content");
            }
        }
        board.damage.set_mismatch(shard, record.mismatch);
        board.note_change(shard);
        let is_withdrawn = board.damage.is_withdrawn(shard);
        Some(Input::Withdrawn {
            shard,
            is_withdrawn,
        })
    }
}
