//! Chooses the sizes of the tree's levels.
//!
//! Each flush adds a sorted *run* to the first level. When there are enough, one merge writes them
//! all into the next level, and rewrites that. Further levels pass their excess down table by table.
//! A merge costs `1 + lower / upper` bytes for each byte that it brings down. So writes are cheap
//! with many runs, and with levels that grow evenly from the first to the last.
//!
//! Runs cost space, and each scan seeks in all of them. So a small store, a store that is short of
//! space, and a store with many scans merge earlier.

use lsm_tree::compaction::Leveled;

/// The first level is merged at a number of runs between these.
pub(super) const LEAST_DUE_RUNS: usize = 4;
pub(super) const MOST_DUE_RUNS: usize = 16;
/// The second level has at most this many times the size of the first.
const FIRST_RATIO: f64 = 4.0;
/// Beyond this ratio between further levels, the tree adds a level.
const MOST_RATIO: f64 = 8.0;
/// No merge rewrites more than this of the second level, because it needs the space and the time.
const MOST_REWRITTEN_BYTES: u64 = 8 << 30;
/// A store has about this many tables at most, until they reach `LARGE_TABLE_BYTES`.
const MANY_TABLES: u64 = 512;
pub(super) const LARGE_TABLE_BYTES: u64 = 64 << 20;

/// What the choice depends on. Sizes are in bytes.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Shape {
    pub(super) memtable_bytes: u64,
    /// The disk space that the store may use to write less.
    pub(super) spare_bytes: u64,
    /// Whether scans have lost more time by the runs than a merge takes.
    pub(super) scans_suffer: bool,
    /// The runs and the tables in the first level.
    pub(super) runs: usize,
    pub(super) first_tables: usize,
    /// The levels with tables between the first and the last.
    pub(super) middle_levels: usize,
    pub(super) last_bytes: u64,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Plan {
    /// The first level is merged at this many runs, which the tree counts as `due_tables`.
    pub(super) due_runs: usize,
    due_tables: u8,
    /// The second level may have `due_tables` tables of this size.
    table_bytes: u64,
    /// Each further level is larger by this factor.
    ratio: f32,
}

impl Shape {
    /// A store up to this size can be rewritten at once, before writers must slow down for it.
    pub(super) fn most_rewritten_bytes(self) -> u64 {
        (32 * self.memtable_bytes)
            .min(self.spare_bytes / 2)
            .min(MOST_REWRITTEN_BYTES)
    }

    pub(super) fn plan(self) -> Plan {
        // A memtable has overhead, and its table is compressed.
        let run = (self.memtable_bytes / 2).max(1);
        let affordable = (self.spare_bytes / 16).min(self.last_bytes) / run;
        let due_runs = match usize::try_from(affordable) {
            _ if self.scans_suffer => LEAST_DUE_RUNS,
            runs => runs
                .unwrap_or(usize::MAX)
                .clamp(LEAST_DUE_RUNS, MOST_DUE_RUNS),
        };
        let tables = match self.runs {
            // A flush cuts its tables at this size.
            0 => due_runs * run.div_ceil(LARGE_TABLE_BYTES) as usize,
            runs => (due_runs * self.first_tables).div_ceil(runs),
        };
        let due_tables = u8::try_from(tables.max(due_runs)).unwrap_or(u8::MAX);

        let (first, last) = (run * due_runs as u64, self.last_bytes as f64);
        let root = |ratio: f64, steps: usize| ratio.powf(1.0 / steps as f64);
        let ratio = match self.middle_levels {
            0 => FIRST_RATIO,
            levels => root(last / first as f64, levels + 1).clamp(1.0, FIRST_RATIO),
        };
        let most = (self.spare_bytes / 4).min(MOST_REWRITTEN_BYTES).max(first);
        let second = most.min((first as f64 * ratio) as u64);
        let least_table = (self.last_bytes / MANY_TABLES).min(LARGE_TABLE_BYTES);
        let table_bytes = (second / u64::from(due_tables)).max(least_table).max(1);

        let second = (table_bytes * u64::from(due_tables)) as f64;
        // A little more, or the last level would seem full, and the tree would add one.
        let ratio = 1.05 * root(last / second, self.middle_levels.max(1));
        Plan {
            due_runs,
            due_tables,
            table_bytes,
            ratio: ratio.clamp(1.0, MOST_RATIO) as f32,
        }
    }
}

impl Plan {
    /// With larger tables, and so with larger merges and levels.
    pub(super) fn widened(self) -> Self {
        Self {
            table_bytes: 2 * self.table_bytes,
            ..self
        }
    }

    pub(super) fn strategy(self) -> Leveled {
        Leveled::default()
            .with_l0_threshold(self.due_tables)
            .with_table_target_size(self.table_bytes)
            .with_level_ratio_policy(vec![self.ratio])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;
    const GIB: u64 = 1 << 30;

    fn shape(last_bytes: u64, middle_levels: usize) -> Shape {
        Shape {
            memtable_bytes: 256 * MIB,
            spare_bytes: u64::MAX,
            runs: 5,
            first_tables: 10,
            middle_levels,
            last_bytes,
            ..Shape::default()
        }
    }

    fn second_level(plan: Plan) -> u64 {
        plan.table_bytes * u64::from(plan.due_tables)
    }

    #[test]
    fn runs_wait_only_in_a_large_store_with_space_and_without_many_scans() {
        let large = shape(10 * GIB, 0);
        for (shape, runs) in [
            (large, 16),
            (shape(GIB, 0), 8),
            (shape(0, 0), 4),
            (
                Shape {
                    spare_bytes: 20 * GIB,
                    ..large
                },
                10,
            ),
            (
                Shape {
                    spare_bytes: 0,
                    ..large
                },
                4,
            ),
            (
                Shape {
                    scans_suffer: true,
                    ..large
                },
                4,
            ),
        ] {
            let plan = shape.plan();
            assert_eq!(
                (plan.due_runs, usize::from(plan.due_tables)),
                (runs, 2 * runs)
            );
        }
    }

    #[test]
    fn levels_grow_evenly_up_to_the_last() {
        for (last, levels, second, ratio) in [(18, 1, 6, 3.15), (54, 2, 6, 3.15), (4096, 2, 8, 8.0)]
        {
            let plan = shape(last * GIB, levels).plan();
            assert_eq!(second_level(plan).div_ceil(MIB), second * 1024);
            assert!((plan.ratio - ratio).abs() < 0.01, "{plan:?}");
        }
    }

    #[test]
    fn without_spare_space_a_merge_needs_a_small_part_of_the_store() {
        for last in [GIB, 30 * GIB, 1000 * GIB] {
            let short = Shape {
                memtable_bytes: 4 * MIB,
                spare_bytes: 0,
                first_tables: 5,
                ..shape(last, 2)
            };
            assert!(second_level(short.plan()) <= last / 128, "{last}");
        }
    }
}
