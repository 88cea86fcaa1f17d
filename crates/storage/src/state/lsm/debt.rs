//! Measures the compaction debt, and decides from it how fast writers and merges may go.
//!
//! # The problem
//!
//! The store collects writes in a memtable. When that is full, a flush writes it to disk as a
//! *sorted run*: one or more tables whose keys are in order and don't overlap. New runs go to the
//! first level, which RocksDB calls L0. Different runs do overlap, so each further run makes reads
//! slower and keeps more old versions on disk.
//!
//! A merge (a compaction) therefore combines the runs, and moves their data to the next level. It
//! must rewrite the older data there too, so a merge costs much more than a flush. Writers can thus
//! add runs faster than merges remove them. The merge work that is not done yet is the *compaction
//! debt*.
//!
//! If the debt could grow without a bound, the runs would fill the disk. So the store slows writers
//! down while the debt is high, and finally stops them. That is a *write stall*. A sudden stop
//! would make requests time out, so the limit on the writers' rate begins early and falls in small
//! steps.
//!
//! # An example
//!
//! A large store has plenty of disk space, so a merge is due at 16 runs. Suppose that:
//!
//! * writers fill 200 MB of a memtable for each run;
//! * merges must read 500 MB to bring one run down through all levels;
//! * merges read 100 MB a second.
//!
//! Merges then remove one run in 5 seconds. In that time writers may add 200 MB without raising
//! the debt. So the *sustained rate* is 40 MB a second. The limit follows from it and from the
//! debt, which counts in runs:
//!
//! | debt | limit for writers | in the example | what else happens |
//! |---|---|---|---|
//! | up to 16 | none | | |
//! | 17 | 1.76 × the sustained rate | 70 MB/s | The *gentle limit* begins. It falls by 4 % with each run. |
//! | 28 | 1.09 × | 44 MB/s | Merges no longer rest. |
//! | 30 | 1 × | 40 MB/s | Bulk writers, such as snapshots, nearly stop. |
//! | 40 | 0.65 × | 26 MB/s | The *steep limit* begins. It halves with each run. |
//! | 41 | 0.32 × | 13 MB/s | |
//! | 46 | [`LEAST_RATE`] | 0.5 MB/s | |
//! | 52 ([`MOST_RUNS`]) | all wait | 0 | |
//!
//! Clients that offer 30 MB a second never notice a limit. If they offer 60, the debt grows, and
//! the limit slows them from 21 runs on. Above 30 runs, they write less than merges remove, so the
//! debt falls again. Their rate thus varies around the sustained rate, whatever the machine's speed.
//!
//! # Merges rest while the debt is low
//!
//! A merge at full speed takes the disk and the processor from clients. So a merge of 16 runs may
//! last until writers have added 12 more, which spreads its cost evenly. [`Debt::allowance`] sets
//! that goal, and [`pacing`](super::pacing) lets the merge rest while it is ahead of the writers.
//!
//! # Details
//!
//! * The debt is the number of runs in the first level, plus the *excess* of the second level. That
//!   is what the second level has beyond its target size, converted to runs.
//! * The steep limit and the stop count only the runs of the first level.
//! * One merge must fit all runs on the disk. So with little spare space, the steep limit begins
//!   earlier, at [`Debt::slow_runs`]. The thresholds before it shrink with it, because they are
//!   *shares* of that number. Only [`MOST_RUNS`] is fixed.
//! * All bulk writers together get half of the limit.
//! * This module only computes: it has no clock, no lock and no I/O. [`writer`](super::writer)
//!   makes the writers wait.

use std::time::Duration;

use super::plan::Plan;

/// The steep limit begins at this many runs on a disk with little spare space.
const LEAST_SLOW_RUNS: usize = 8;
/// The steep limit begins at this many runs on a disk with plenty of spare space.
pub(super) const SLOW_RUNS: usize = 40;
/// With this many runs in the first level, all writers wait.
pub(super) const MOST_RUNS: usize = SLOW_RUNS + 12;

/// Up to this [share](Debt::share), writers have no limit. That is 16 runs of 40.
const UNLIMITED_SHARE: f64 = 0.4;
/// Up to this share, merges may rest. That is 28 runs of 40.
const PACED_SHARE: f64 = 0.7;
/// At this share, the gentle limit equals the sustained rate. That is 30 runs of 40.
const SUSTAINED_SHARE: f64 = 0.75;
/// The second level's excess adds at most this share to the debt. That is 24 runs of 40.
const EXCESS_SHARE: f64 = 0.6;
/// The slope of the gentle limit: it would halve this many times between the shares 0 and 1.
const HALVINGS: f64 = 2.5;

/// A paced merge takes this part of the time until the next one is due.
const TIME_SHARE: f64 = 0.75;
/// The measured speed of merges is an average over about this many seconds of their work.
const SPEED_SECONDS: f64 = 10.0;

/// The steep limit begins with at most this rate, in bytes a second.
const FIRST_STEEP_RATE: u32 = 64 << 20;
/// The limit never falls below this many bytes a second, so that writers still show progress.
pub(super) const LEAST_RATE: u32 = 512 << 10;

/// How far merges are behind, and how fast they work. See the [module](self).
pub(super) struct Debt {
    /// The runs in the first level.
    pub(super) runs: usize,
    /// A merge of the first level is due at this many runs, according to the last plan. Until the
    /// first plan, no number of runs reaches it.
    pub(super) due_runs: usize,
    /// Whether the last plan found that merge due, but could not start it. Usually space is short.
    pub(super) is_postponed: bool,
    /// The second level's excess, as far as writers have caused it. A drop or a new shape of the
    /// tree can leave much more, which must not slow writers down.
    excess_runs: f64,
    /// The steep limit begins at this many runs in the first level.
    slow_runs: usize,
    /// What writers add to memtables for each run, in bytes.
    run_memory: f64,
    /// The bytes that merges have read recently. Older work counts less.
    recent_bytes: f64,
    /// The seconds that merges have worked on `recent_bytes`.
    recent_seconds: f64,
    /// The bytes that merges read for each run, in all levels. The first level's merges measure it.
    run_cost: Option<f64>,
    /// The bytes that merges of lower levels have read since the first level's last merge. The
    /// count starts again whenever no merge is due.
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
            recent_bytes: 0.0,
            recent_seconds: 0.0,
            run_cost: None,
            lower_bytes: 0,
        }
    }
}

impl Debt {
    /// Adapts the thresholds to a disk that has spare space for this many memtables. The steep
    /// limit then begins when the runs take about a quarter of that space.
    pub(super) fn fit(&mut self, spare_memtables: u64, run_memory: u64) {
        let affordable_runs = usize::try_from(spare_memtables / 4).unwrap_or(usize::MAX);
        self.slow_runs = affordable_runs.clamp(LEAST_SLOW_RUNS, SLOW_RUNS);
        self.run_memory = run_memory as f64;
    }

    /// Takes note of a new plan, before its merge starts. Call it also for a plan without a merge.
    pub(super) fn begin(&mut self, plan: &Plan) {
        self.due_runs = plan.due_runs;
        self.is_postponed = plan.is_postponed;
        // Writers can't have caused more excess than the level has.
        self.excess_runs = self.excess_runs.min(plan.excess_runs);
        if plan.merge.is_none() {
            // Merges have nothing to do, so the lower levels are not behind.
            self.excess_runs = 0.0;
            self.lower_bytes = 0;
        } else if plan.first_runs > 0 {
            // The bound leaves out work in lower levels that these runs can't have caused.
            let lower_bytes = self.lower_bytes.min(plan.most_lower_bytes);
            let all_bytes = plan.bytes + lower_bytes;
            self.run_cost = Some(all_bytes as f64 / plan.first_runs as f64);
        }
    }

    /// Takes note that the plan's merge has succeeded.
    pub(super) fn end(&mut self, plan: &Plan) {
        self.excess_runs = (self.excess_runs + plan.second_gain).max(0.0);
        if plan.first_runs == 0 {
            self.lower_bytes += plan.bytes;
        } else {
            // `begin` has counted them in the cost of a run.
            self.lower_bytes = 0;
        }
    }

    /// Takes note that a merge has read these bytes in this time, which excludes its rests.
    pub(super) fn note_work(&mut self, bytes: u64, time: Duration) {
        let seconds = time.as_secs_f64();
        // Both sums decay alike, so their quotient is a moving average of the speed.
        let kept_part = (-seconds / SPEED_SECONDS).exp();
        self.recent_bytes = self.recent_bytes * kept_part + bytes as f64;
        self.recent_seconds = self.recent_seconds * kept_part + seconds;
    }

    /// The plan's merge should end before writers have added this many bytes to memtables.
    pub(super) fn allowance(&self, plan: &Plan) -> u64 {
        let wanted_runs = plan.paid_runs * TIME_SHARE;
        let allowed_runs = wanted_runs.min(self.leeway());
        // Without leeway the product is negative. The cast makes that 0, so the merge never rests.
        (allowed_runs * self.run_memory) as u64
    }

    /// Merges may rest until the debt has grown by this many runs. Negative if it is beyond that.
    pub(super) fn leeway(&self) -> f64 {
        // The runs that a merge takes, and those that writers add meanwhile.
        let expected_runs = self.due_runs as f64 * (1.0 + TIME_SHARE);
        let most_paced_runs = self.slow_runs as f64 * PACED_SHARE;
        expected_runs.min(most_paced_runs) - self.total()
    }

    /// Whether the first level has so many runs that other work must not delay its merge.
    pub(super) fn has_many_runs(&self) -> bool {
        self.runs as f64 >= self.slow_runs as f64 * SUSTAINED_SHARE
    }

    /// Whether the debt is so high that bulk writers should wait.
    pub(super) fn is_high(&self) -> bool {
        self.share() >= SUSTAINED_SHARE
    }

    /// What writers may add to memtables, in bytes a second. `None` means no limit.
    pub(super) fn rate(&self) -> Option<f64> {
        // A limit can't help a merge that waits for space. Deletions can, so they must not wait.
        if self.is_postponed {
            return None;
        }
        // Beyond 1, only the steep limit lowers the rate further.
        let share = self.share().min(1.0);
        if share <= UNLIMITED_SHARE {
            return None;
        }
        let gentle_rate = self.gentle_rate(share);
        let rate = match self.runs.checked_sub(self.slow_runs) {
            Some(further_runs) => steep_rate(gentle_rate, further_runs),
            None => gentle_rate?,
        };
        Some(rate.max(f64::from(LEAST_RATE)))
    }

    /// The part of [`Self::rate`] that all bulk writers together may use.
    pub(super) fn bulk_rate(&self) -> Option<f64> {
        self.rate().map(|it| it / 2.0)
    }

    /// The gentle limit at this share. `None` if merges are not behind, or their speed is unknown.
    fn gentle_rate(&self, share: f64) -> Option<f64> {
        let sustained_rate = self.sustained_rate()?;
        let is_behind = self.total() > self.due_runs as f64;
        // Positive below `SUSTAINED_SHARE`, and negative above it.
        let doublings = HALVINGS * (SUSTAINED_SHARE - share);
        is_behind.then(|| sustained_rate * doublings.exp2())
    }

    /// The rate at which writers add runs exactly as fast as merges remove them. `None` until
    /// merges have measured their speed and the cost of a run.
    fn sustained_rate(&self) -> Option<f64> {
        let run_cost = self.run_cost.filter(|cost| *cost > 0.0)?;
        let is_speed_known = self.recent_bytes > 0.0 && self.recent_seconds > 0.0;
        if !is_speed_known {
            return None;
        }
        let bytes_per_second = self.recent_bytes / self.recent_seconds;
        let runs_per_second = bytes_per_second / run_cost;
        Some(runs_per_second * self.run_memory)
    }

    /// The debt, in runs.
    fn total(&self) -> f64 {
        let most_excess_runs = self.slow_runs as f64 * EXCESS_SHARE;
        self.runs as f64 + self.excess_runs.min(most_excess_runs)
    }

    /// The debt as a part of [`Self::slow_runs`]. For example, 30 runs of 40 are the share 0.75.
    fn share(&self) -> f64 {
        self.total() / self.slow_runs as f64
    }
}

/// The steep limit, this many runs beyond [`Debt::slow_runs`]. It begins where the gentle limit
/// ends, and halves with each run. It also works while the speed of merges is unknown.
fn steep_rate(gentle_rate: Option<f64>, further_runs: usize) -> f64 {
    let most = f64::from(FIRST_STEEP_RATE);
    let first_rate = gentle_rate.map_or(most, |rate| rate.min(most));
    first_rate / (further_runs as f64).exp2()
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
