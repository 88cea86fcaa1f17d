//! Forecasts the writes of a large store: runs the real planner and brake
//! on tables without content.
//!
//! Items have 1 KB, and are all new. The disk is large and never makes a thread wait, and a merge's
//! ranges are even. Splits, indexes, streams and rewrites are left out. So rates are upper bounds.

use std::ops::Range;
use std::time::Duration;

use super::debt::{Debt, LEAST_RATE};
use super::drops::Keys;
use super::flush::MEAN_PERCENT;
use super::plan::{Extent, Kind, Merge, Plan, Shape};

/// An item's bytes in a table, and in a memtable.
const STORED: f64 = 740.0;
const IN_MEMORY: f64 = 1330.0;
const MEMTABLE_BYTES: u64 = 320 << 20;
const RUN_MEMORY: u64 = MEMTABLE_BYTES / 100 * MEAN_PERCENT;
const RUN_ITEMS: f64 = RUN_MEMORY as f64 / IN_MEMORY;
const TABLE_BYTES: f64 = (64 << 20) as f64;
const SPARE_BYTES: u64 = 1 << 40;
/// The keys of one shard, and the flushes in which a repair fills it.
const SHARD: u64 = 1 << 40;
const SHARD_FLUSHES: u64 = 16;

/// The machine and its writers.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    /// Whether two snapshots fill shards in the order of their keys. Otherwise keys are random.
    pub is_repair: bool,
    /// Items a second.
    pub offered: f64,
    pub threads: usize,
    /// What one thread merges, in bytes a second.
    pub speed: f64,
}

/// What happens while the store grows from one size to the next.
#[derive(Debug, Clone, Copy, Default)]
pub struct Stage {
    pub items: f64,
    pub seconds: f64,
    /// The items that merges write, and the seconds in which one is under way.
    pub merged_items: f64,
    pub merging_seconds: f64,
    /// Items a second.
    pub lowest_rate: f64,
    pub most_runs: usize,
}

/// Its keys are evenly spread.
#[derive(Clone)]
struct Table {
    span: Range<u64>,
    keys: Keys,
    bytes: f64,
}

/// A growing store.
pub struct Forecast {
    load: Load,
    runs: Vec<Vec<Table>>,
    levels: usize,
    debt: Debt,
    flushes: u64,
    /// The items in the memtable.
    filled: f64,
}

impl Forecast {
    pub fn new(load: Load) -> Self {
        let mut debt = Debt::default();
        debt.fit(SPARE_BYTES / MEMTABLE_BYTES, RUN_MEMORY);
        Self {
            load,
            runs: Vec::new(),
            levels: 0,
            debt,
            flushes: 0,
            filled: 0.0,
        }
    }

    /// Writes until the items have about this size.
    pub fn grow_to(&mut self, gigabytes: f64) -> Stage {
        let mut stage = Stage {
            lowest_rate: f64::MAX,
            ..Stage::default()
        };
        while self.flushes as f64 * RUN_ITEMS < gigabytes * 1e6 {
            let plan = self.plan();
            self.debt.begin(&plan);
            match &plan.merge {
                Some(merge) => {
                    self.write_during(&plan, &mut stage);
                    self.install(merge, TABLE_BYTES.min(plan.table_bytes as f64));
                    self.debt.end(&plan);
                }
                None => drop(self.write(f64::MAX, &mut stage)),
            }
        }
        stage
    }

    /// The size of all tables against that of the last level, which bounds the old versions.
    pub fn space(&self) -> f64 {
        let sizes = self
            .runs
            .iter()
            .map(|run| run.iter().map(|it| it.bytes).sum::<f64>());
        sizes.clone().sum::<f64>() / sizes.fold(1.0, f64::max)
    }

    /// Leaves only one table there, as if an old and large shard were removed.
    #[cfg(test)]
    pub(super) fn drop_last_level(&mut self) {
        self.runs[0].truncate(1);
    }

    fn plan(&self) -> Plan {
        fn extent(table: &Table) -> Extent<'_> {
            Extent {
                keys: &table.keys,
                bytes: table.bytes as u64 + 1,
                is_sound: true,
            }
        }
        let runs = self.runs.iter().map(|run| run.iter().map(extent).collect());
        let shape = Shape {
            runs: runs.collect(),
            levels: self.levels,
            memtable_bytes: MEMTABLE_BYTES,
            spare_bytes: SPARE_BYTES,
            room: SPARE_BYTES,
            scans_suffer: false,
        };
        shape.plan()
    }

    fn write_during(&mut self, plan: &Plan, stage: &mut Stage) {
        let (bytes, most) = (
            plan.bytes as f64,
            self.load.speed * self.load.threads as f64,
        );
        let allowed_items = self.debt.allowance(plan) as f64 / IN_MEMORY;
        self.debt
            .note_work(plan.bytes, Duration::from_secs_f64(bytes / most));
        let mut left = bytes;
        while left >= 1.0 {
            let is_paced = !self.load.is_repair && self.debt.leeway() > 0.0;
            let needed = bytes * self.rate() / allowed_items;
            let speed = if is_paced { most.min(needed) } else { most };
            let seconds = self.write(left / speed, stage);
            left -= seconds * speed;
            stage.merging_seconds += seconds;
        }
        stage.merged_items += bytes / STORED;
    }

    fn rate(&self) -> f64 {
        let limit = match self.load.is_repair {
            true if self.debt.is_high() => Some(2.0 * f64::from(LEAST_RATE)),
            true => self.debt.bulk_rate(),
            false => self.debt.rate(),
        };
        self.load.offered.min(limit.unwrap_or(f64::MAX) / IN_MEMORY)
    }

    /// Ends early at a flush. Returns the seconds that have passed.
    fn write(&mut self, most_seconds: f64, stage: &mut Stage) -> f64 {
        let rate = self.rate();
        let seconds = most_seconds.min((RUN_ITEMS - self.filled) / rate);
        self.filled += seconds * rate;
        if self.filled >= RUN_ITEMS - 0.01 {
            self.flush();
        }
        stage.items += seconds * rate;
        stage.seconds += seconds;
        stage.lowest_rate = stage.lowest_rate.min(rate);
        stage.most_runs = stage.most_runs.max(self.debt.runs);
        seconds
    }

    fn flush(&mut self) {
        let (bytes, step) = (RUN_ITEMS * STORED, SHARD / SHARD_FLUSHES);
        let of_snapshot = |lane| {
            let shard = self.flushes / SHARD_FLUSHES * 2 + lane;
            let start = shard * 2 * SHARD + self.flushes % SHARD_FLUSHES * step;
            (start..start + step, bytes / 2.0)
        };
        let pieces = if self.load.is_repair {
            vec![of_snapshot(0), of_snapshot(1)]
        } else {
            vec![(0..SHARD / 2, bytes)]
        };
        self.runs.push(join(&pieces, TABLE_BYTES, 1));
        (self.filled, self.flushes) = (0.0, self.flushes + 1);
        self.debt.runs += 1;
    }

    fn install(&mut self, merge: &Merge, table_bytes: f64) {
        let inputs = merge
            .parts
            .iter()
            .flat_map(|(run, at)| &self.runs[*run][at.clone()]);
        let mut tables = if merge.kind == Kind::Move {
            inputs.cloned().collect()
        } else {
            let pieces: Vec<_> = inputs.map(|it| (it.span.clone(), it.bytes)).collect();
            join(&pieces, table_bytes, self.load.threads)
        };
        for (run, at) in &merge.parts {
            self.runs[*run].splice(at.clone(), std::mem::take(&mut tables));
        }
        self.levels += usize::from(merge.kind == Kind::NewLevel);
        self.levels -= self.runs[..self.levels]
            .iter()
            .filter(|it| it.is_empty())
            .count();
        self.runs.retain(|it| !it.is_empty());
        self.debt.runs = self.runs.len() - self.levels;
    }
}

/// Cuts overlapping pieces into tables. A table also ends with its range, and with its shard.
fn join(pieces: &[(Range<u64>, f64)], table_bytes: f64, ranges: usize) -> Vec<Table> {
    let mut edges: Vec<_> = pieces
        .iter()
        .flat_map(|it| [it.0.start, it.0.end])
        .collect();
    edges.sort_unstable();
    edges.dedup();
    let range_bytes = pieces.iter().map(|it| it.1).sum::<f64>() / ranges as f64 + 1e3;
    let mut tables: Vec<(Range<u64>, f64)> = Vec::new();
    let (mut table_left, mut range_left) = (0.0, 0.0);
    for pair in edges.windows(2) {
        let over = pieces.iter().filter(|it| it.0.contains(&pair[0]));
        let density: f64 = over.map(|it| it.1 / (it.0.end - it.0.start) as f64).sum();
        let mut at = pair[0];
        while density > 0.0 && at < pair[1] {
            let open = tables.pop_if(|it| table_left >= 1.0 && at <= it.0.end + SHARD / 2);
            let (span, bytes) = open.unwrap_or_else(|| {
                if range_left < 1.0 {
                    range_left = range_bytes;
                }
                table_left = table_bytes.min(range_left);
                (at..at, 0.0)
            });
            let end = pair[1].min(at.saturating_add((table_left / density).ceil() as u64));
            let added = density * (end - at) as f64;
            tables.push((span.start..end, bytes + added));
            (table_left, range_left, at) = (table_left - added, range_left - added, end);
        }
    }
    let key = |at: u64| at.to_be_bytes().to_vec().into();
    let table = |(span, bytes): (Range<u64>, f64)| Table {
        keys: key(span.start)..key(span.end),
        span,
        bytes,
    };
    tables.into_iter().map(table).collect()
}
