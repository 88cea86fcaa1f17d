//! Decides how fast merges and writers go. Pure.
//!
//! The *debt* counts in runs: those of the first level, and the excess of the second. A merge of 16
//! runs may last until 12 more have come, so clients pay for it evenly.
//!
//! | debt | merges | writers |
//! |---|---|---|
//! | above 16 | rest while they are ahead of the writers | at most 1.8 times the rate that merges sustain, and 4 % less for each further run |
//! | from 28 | don't rest | |
//! | 30 | | that rate. Bulk writers, who get half of the limit, nearly stop |
//! | 40 runs in the first level | | 0.65 of it, and half for each further run |
//! | [`MOST_RUNS`] | | all wait |
//!
//! All but the last number shrink with the spare space, because one merge must fit all runs.

use std::time::Duration;

use super::plan::Plan;

/// The steep brake begins at a number of runs between these. The shares below refer to it.
const LEAST_SLOW_RUNS: usize = 8;
pub(super) const SLOW_RUNS: usize = 40;
pub(super) const MOST_RUNS: usize = SLOW_RUNS + 12;
const BRAKED_SHARE: f64 = 0.4;
const PACED_SHARE: f64 = 0.7;
const SUSTAINED_SHARE: f64 = 0.75;
/// The slope of the gentle brake: its rate would halve so many times between the shares 0 and 1.
const HALVINGS: f64 = 2.5;
/// No more of the second level's excess counts.
const EXCESS_SHARE: f64 = 0.6;
/// Paced merges take this share of the time until the next ones are due.
const TIME_SHARE: f64 = 0.75;
/// The speed follows about this many seconds of merging.
const SPEED_SECONDS: f64 = 10.0;

/// The steep brake begins with at most this rate, in bytes a second.
const FIRST_RATE: u32 = 64 << 20;
/// No writer gets slower than this, so that its progress shows.
pub(super) const LEAST_RATE: u32 = 512 << 10;

pub(super) struct Debt {
    /// The runs in the first level.
    pub(super) runs: usize,
    /// These two are from the last plan.
    pub(super) due_runs: usize,
    pub(super) is_postponed: bool,
    /// Only what writers have caused. A drop or a new shape of the tree can leave much more.
    excess_runs: f64,
    slow_runs: usize,
    /// What writers add to memtables for each run, in bytes.
    run_memory: f64,
    /// The bytes that recent merges have read, and the seconds that they have worked on them.
    recent: (f64, f64),
    /// The bytes that merges read for each run, in all levels.
    run_cost: f64,
    /// What they have read since the first level's last merge, without being idle.
    lower_bytes: u64,
}

impl Default for Debt {
    fn default() -> Self {
        Self {
            runs: 0,
            due_runs: usize::MAX,
            is_postponed: false,
            excess_runs: 0.0,
            slow_runs: SLOW_RUNS,
            run_memory: 0.0,
            recent: (0.0, 0.0),
            run_cost: 0.0,
            lower_bytes: 0,
        }
    }
}

impl Debt {
    /// Slows writers down before the runs take more than a quarter of this many memtables.
    pub(super) fn fit(&mut self, spare_memtables: u64, run_memory: u64) {
        let runs = usize::try_from(spare_memtables / 4).unwrap_or(usize::MAX);
        self.slow_runs = runs.clamp(LEAST_SLOW_RUNS, SLOW_RUNS);
        self.run_memory = run_memory as f64;
    }

    /// Call it with each plan.
    pub(super) fn begin(&mut self, plan: &Plan) {
        (self.due_runs, self.is_postponed) = (plan.due_runs, plan.is_postponed);
        self.excess_runs = self.excess_runs.min(plan.excess_runs);
        if plan.merge.is_none() {
            (self.excess_runs, self.lower_bytes) = (0.0, 0);
        } else if plan.first_runs > 0 {
            let lower_bytes = self.lower_bytes.min(plan.most_lower_bytes);
            self.run_cost = (plan.bytes + lower_bytes) as f64 / plan.first_runs as f64;
        }
    }

    /// Call it when the plan's merge has succeeded.
    pub(super) fn end(&mut self, plan: &Plan) {
        self.excess_runs = (self.excess_runs + plan.second_gain).max(0.0);
        self.lower_bytes = match plan.first_runs {
            0 => self.lower_bytes + plan.bytes,
            _ => 0,
        };
    }

    /// A merge has read these bytes in this time, without its rests.
    pub(super) fn note_work(&mut self, bytes: u64, time: Duration) {
        let (seconds, (read, worked)) = (time.as_secs_f64(), self.recent);
        let kept = (-seconds / SPEED_SECONDS).exp();
        self.recent = (read * kept + bytes as f64, worked * kept + seconds);
    }

    /// The plan's merge should end before writers have added this many bytes to memtables.
    pub(super) fn allowance(&self, plan: &Plan) -> u64 {
        ((plan.paid_runs * TIME_SHARE).min(self.leeway()) * self.run_memory) as u64
    }

    /// Merges may rest until the debt has grown by this many runs.
    pub(super) fn leeway(&self) -> f64 {
        let most = self.due_runs as f64 * (1.0 + TIME_SHARE);
        most.min(self.slow_runs as f64 * PACED_SHARE) - self.total()
    }

    /// Whether writers can't afford a delay of the merges.
    pub(super) fn has_many_runs(&self) -> bool {
        self.runs as f64 >= self.slow_runs as f64 * SUSTAINED_SHARE
    }

    /// Whether writers that can wait should.
    pub(super) fn is_high(&self) -> bool {
        self.share() >= SUSTAINED_SHARE
    }

    /// What writers may add to memtables, in bytes a second. A limit can't help a merge that waits
    /// for space, but deletions can.
    pub(super) fn rate(&self) -> Option<f64> {
        let share = self.share().min(1.0);
        if self.is_postponed || share <= BRAKED_SHARE {
            return None;
        }
        let (read, worked) = self.recent;
        let is_known = read > 0.0 && worked > 0.0 && self.run_cost > 0.0;
        let gentle = (is_known && self.total() > self.due_runs as f64).then(|| {
            let sustained = read / worked / self.run_cost * self.run_memory;
            sustained * (HALVINGS * (SUSTAINED_SHARE - share)).exp2()
        });
        let rate = match self.runs.checked_sub(self.slow_runs) {
            Some(beyond) => {
                gentle.unwrap_or(f64::MAX).min(FIRST_RATE.into()) / (beyond as f64).exp2()
            }
            None => gentle?,
        };
        Some(rate.max(LEAST_RATE.into()))
    }

    /// The part of [`Self::rate`] that all bulk writers together may use.
    pub(super) fn bulk_rate(&self) -> Option<f64> {
        self.rate().map(|it| it / 2.0)
    }

    fn total(&self) -> f64 {
        self.runs as f64 + self.excess_runs.min(self.slow_runs as f64 * EXCESS_SHARE)
    }

    fn share(&self) -> f64 {
        self.total() / self.slow_runs as f64
    }
}

#[cfg(test)]
mod tests {
    use super::super::forecast::{Forecast, Load, Stage};

    /// With one level, and with three.
    fn stages(offered: f64) -> [Stage; 2] {
        let mut store = Forecast::new(Load {
            is_repair: false,
            offered,
            threads: 1,
            speed: 92e6,
        });
        [(6.0, 12.0), (100.0, 150.0)].map(|(from, to)| {
            store.grow_to(from);
            store.grow_to(to)
        })
    }

    #[test]
    fn a_load_that_merges_sustain_is_never_slowed_and_has_its_merges_spread() {
        for offered in [3000.0, 15_000.0] {
            for stage in stages(offered) {
                assert!(
                    stage.lowest_rate >= offered && stage.most_runs <= 28,
                    "{stage:?}"
                );
                assert!(stage.merging_seconds > stage.seconds / 2.0, "{stage:?}");
            }
        }
    }

    #[test]
    fn work_that_no_write_has_caused_does_not_slow_a_light_load() {
        let offered = 8000.0;
        let mut store = Forecast::new(Load {
            is_repair: false,
            offered,
            threads: 1,
            speed: 92e6,
        });
        store.grow_to(150.0);
        store.drop_last_level();
        assert!(store.grow_to(180.0).lowest_rate >= offered);
    }

    #[test]
    fn under_overload_merges_never_rest_and_writers_keep_half_of_the_mean_rate() {
        let [_, stage] = stages(150_000.0);
        assert!(
            stage.merged_items * 740.0 / stage.seconds > 90e6,
            "{stage:?}"
        );
        assert!(
            stage.lowest_rate > stage.items / stage.seconds / 2.0,
            "{stage:?}"
        );
    }
}
