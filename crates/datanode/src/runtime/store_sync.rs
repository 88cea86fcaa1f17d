use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::Receiver;

use environment::{Stage, Step, Wait};
use model::ShardId;
use raft::Index;
use storage::state::StateStore;

use super::queue::{Next, next};
use super::workers::Workers;
use crate::failure::{Failed, Failure};
use crate::worker::Input;

/// The applied indexes that are durable once the store is.
type Points = Vec<(ShardId, Index)>;

/// Makes the state store durable on request.
pub(super) struct StoreSync {
    pub(super) store: Arc<dyn StateStore>,
    pub(super) queue: Receiver<Points>,
    pub(super) workers: Workers,
    /// Notified if the store fails.
    pub(super) failed: Failed,
}

impl Stage for StoreSync {
    fn name(&self) -> &'static str {
        "store-sync"
    }

    fn step(&mut self, wait: Wait) -> Step {
        match next(&self.queue, wait) {
            Next::One(points) => {
                self.sync(points);
                Step::Worked
            }
            Next::Nothing => Step::Idle,
            Next::Closed => Step::Ended,
        }
    }
}

impl StoreSync {
    fn sync(&self, points: Points) {
        if let Err(error) = self.store.persist() {
            return self.failed.tell(Failure::storage(error.to_string()));
        }
        let mut by_slot: BTreeMap<usize, Points> = BTreeMap::new();
        for point in points {
            let slot = self.workers.slot_of(point.0);
            by_slot.entry(slot).or_default().push(point);
        }
        for (slot, points) in by_slot {
            self.workers.send_to(slot, Input::StoreDurable { points });
        }
    }
}
