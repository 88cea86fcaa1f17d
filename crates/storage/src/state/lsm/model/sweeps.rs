//! Sweeps between all other work of the model. After one, no table has what was old at its start.

use super::*;
use crate::keys::has_user_data;
use crate::state::SweepOutcome;

#[derive(Default)]
pub(super) struct Sweeping {
    sweep: Sweep,
    /// The contents at its first step.
    alive: Option<Contents>,
}

impl World {
    /// A restart keeps only what the node would have stored.
    pub(super) fn resume_sweep(&mut self) {
        self.sweeping.sweep = self.sweeping.sweep.without_user_data();
    }

    pub(super) fn step_sweep(&mut self, shared: &Shared) {
        if self.merge.is_some() {
            return;
        }
        if self.sweeping.alive.is_none() {
            // The first step syncs the journal.
            self.sync();
            self.sweeping.alive = Some(self.now().clone());
        }
        let step = shared.step_sweep(self.sweeping.sweep.clone()).unwrap();
        self.sweeping.sweep = step.sweep;
        match step.outcome {
            SweepOutcome::Ended => self.assert_swept(shared),
            SweepOutcome::EndedWithHole => assert!(self.has_bad_disk),
            _ => return,
        }
        self.sweeping.alive = None;
    }

    fn assert_swept(&self, shared: &Shared) {
        let swept = self.sweeping.sweep.swept;
        let version = shared.views.version();
        let tables = version.tree.tables();
        let intact = tables.filter(|table| !self.spoilt.contains_key(table.path()));
        for entry in intact.flat_map(|it| it.scan(&it.keys)).map(Result::unwrap) {
            if Some(entry.seqno) > swept || !has_user_data(&entry.key, entry.value.as_ref()) {
                continue;
            }
            let alive = self.sweeping.alive.as_ref().unwrap().get(&entry.key);
            assert!(
                alive.is_some() && alive == entry.value.as_ref(),
                "a sweep has left old data"
            );
        }
    }
}
