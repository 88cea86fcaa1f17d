//! How a node uses its disk, and whether the disk limits its speed.
//!
//! The log and the state store only count. A `Meter` gets their counts once a second, and keeps
//! the last few. The difference between the oldest and the newest says what happens at present.

mod limit;

use std::collections::VecDeque;
use std::time::Duration;

use api::v1::StorageStatus;
use storage::state::{Activity, LOOKUP_BOUNDS_MICROS};

pub use self::limit::Limit;
use self::limit::Verdict;

/// The time between two samples.
pub(crate) const INTERVAL: Duration = Duration::from_secs(1);
/// The recent figures cover so many intervals.
const WINDOW: usize = 10;
/// A busy processor interrupts some look-ups in memory. If fewer than this fraction of the look-ups
/// are slow, none counts as a read from disk.
const INTERRUPTED_PART: u64 = 100;

/// What the Raft log has done since it was opened.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogActivity {
    /// In whole pages, as the disk gets them.
    pub written_bytes: u64,
    /// How often the log has written and synced what had gathered.
    pub syncs: u64,
    /// The sum of the durations of these writes and syncs.
    pub sync_time: Duration,
}

/// The counts of a node at one moment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Sample {
    /// The moment, on the monotonic clock.
    pub millis: u64,
    pub log: LogActivity,
    pub store: Activity,
}

impl Sample {
    /// The bytes that each part has written to disk.
    pub fn written_bytes(&self) -> [(&'static str, u64); 4] {
        [
            ("log", self.log.written_bytes),
            ("journal", self.store.journaled_bytes),
            ("flush", self.store.flushed_bytes),
            ("compaction", self.store.compacted_bytes),
        ]
    }

    fn all_written_bytes(&self) -> u64 {
        self.written_bytes().iter().map(|(_, bytes)| bytes).sum()
    }

    /// The number of look-ups up to each duration. The last is [`Duration::MAX`].
    pub fn lookups(&self) -> Vec<(Duration, u64)> {
        let bounds = LOOKUP_BOUNDS_MICROS.map(Duration::from_micros);
        let sums = self.store.lookups.iter().scan(0, |sum, count| {
            *sum += count;
            Some(*sum)
        });
        let bounds = bounds.into_iter().chain([Duration::MAX]);
        bounds.zip(sums).collect()
    }
}

/// What has happened between two samples.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Period {
    length: Duration,
    written_bytes: u64,
    syncs: u64,
    sync_time: Duration,
    stalled: Duration,
    item_hits: u64,
    block_misses: u64,
    lookups: [u64; LOOKUP_BOUNDS_MICROS.len() + 1],
    lookup_time: Duration,
}

impl Period {
    fn between(first: &Sample, last: &Sample) -> Self {
        let count = |of: &dyn Fn(&Sample) -> u64| of(last).saturating_sub(of(first));
        let time = |of: fn(&Sample) -> Duration| of(last).saturating_sub(of(first));
        Self {
            length: time(|it| Duration::from_millis(it.millis)),
            written_bytes: count(&Sample::all_written_bytes),
            syncs: count(&|it| it.log.syncs),
            sync_time: time(|it| it.log.sync_time),
            stalled: time(|it| it.store.stalled),
            item_hits: count(&|it| it.store.item_hits),
            block_misses: count(&|it| it.store.block_misses),
            lookups: std::array::from_fn(|bucket| count(&|it| it.store.lookups[bucket])),
            lookup_time: time(|it| it.store.lookup_time),
        }
    }

    fn all_lookups(&self) -> u64 {
        self.lookups.iter().sum()
    }

    /// The look-ups that took longer than one in memory.
    fn slow_lookups(&self) -> u64 {
        self.all_lookups() - self.lookups[0]
    }

    /// The look-ups that have waited for the disk. Only their duration tells them from those that
    /// the operating system's cache has answered.
    fn disk_reads(&self) -> u64 {
        let slow = self.slow_lookups();
        if slow < self.all_lookups() / INTERRUPTED_PART {
            return 0;
        }
        slow.min(self.block_misses)
    }

    /// The median duration of the reads from disk, or 0. Interpolates within a bucket, as
    /// Prometheus does.
    fn disk_read_micros(&self) -> u64 {
        if self.disk_reads() == 0 {
            return 0;
        }
        // In halves of a look-up, so that the middle is a whole number.
        let (mut rank, mut low) = (self.slow_lookups(), LOOKUP_BOUNDS_MICROS[0]);
        for (high, count) in LOOKUP_BOUNDS_MICROS.into_iter().zip(self.lookups).skip(1) {
            if rank <= 2 * count {
                return low + (high - low) * rank / (2 * count);
            }
            (rank, low) = (rank - 2 * count, high);
        }
        low
    }
}

/// How a node uses its disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskUse {
    /// The newest counts.
    pub total: Sample,
    /// The ways in which the disk limits the node's speed.
    pub limits: Vec<Limit>,
    recent: Period,
}

impl DiskUse {
    pub(crate) fn encode(&self) -> StorageStatus {
        let (store, recent) = (&self.total.store, &self.recent);
        let advice = self.limits.iter().map(|limit| limit.advice().to_owned());
        StorageStatus {
            received_bytes: store.received_bytes,
            written_bytes: self.total.all_written_bytes(),
            flushed_bytes: store.flushed_bytes,
            flushed_plain_bytes: store.flushed_plain_bytes,
            compaction_backlog_bytes: store.backlog_bytes,
            recent_millis: recent.length.as_millis() as u64,
            recent_written_bytes: recent.written_bytes,
            recent_cache_hits: recent.item_hits,
            recent_cache_misses: recent.all_lookups(),
            recent_disk_reads: recent.disk_reads(),
            recent_disk_read_micros: recent.disk_read_micros(),
            limits: advice.collect(),
        }
    }
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Meter {
    /// The samples before the newest, oldest first.
    earlier: VecDeque<Sample>,
    verdict: Verdict,
}

impl Meter {
    /// Takes the next sample. Call it once in each [`INTERVAL`].
    pub(crate) fn add(&mut self, total: &Sample) -> DiskUse {
        let recent = Period::between(self.earlier.front().unwrap_or(total), total);
        if self.earlier.len() == WINDOW {
            self.earlier.pop_front();
        }
        self.earlier.push_back(*total);
        DiskUse {
            total: *total,
            limits: self.verdict.observe(&recent),
            recent,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_figures_cover_ten_seconds_and_totals_all() {
        let (mut meter, mut sample) = (Meter::default(), Sample::default());
        assert_eq!(meter.add(&sample).encode(), StorageStatus::default());
        let mut status = StorageStatus::default();
        for _ in 0..30 {
            sample.millis += 1000;
            sample.log.written_bytes += 1000;
            let store = &mut sample.store;
            store.received_bytes += 900;
            store.journaled_bytes += 200;
            store.flushed_bytes += 30;
            store.flushed_plain_bytes += 50;
            store.compacted_bytes += 4;
            store.backlog_bytes = 77;
            store.item_hits += 9;
            store.block_misses += 5;
            store.lookups[0] += 1;
            store.lookups[3] += 2;
            status = meter.add(&sample).encode();
        }
        let expected = StorageStatus {
            received_bytes: 27_000,
            written_bytes: 30 * 1234,
            flushed_bytes: 900,
            flushed_plain_bytes: 1500,
            compaction_backlog_bytes: 77,
            recent_millis: 10_000,
            recent_written_bytes: 12_340,
            recent_cache_hits: 90,
            recent_cache_misses: 30,
            recent_disk_reads: 20,
            recent_disk_read_micros: 750,
            limits: Vec::new(),
        };
        assert_eq!(status, expected);
        let lookups = sample.lookups();
        assert_eq!(lookups[2], (Duration::from_micros(500), 30));
        assert_eq!(lookups[3], (Duration::from_millis(1), 90));
        assert_eq!(lookups.last(), Some(&(Duration::MAX, 90)));
    }

    #[test]
    fn only_slow_lookups_that_read_a_file_are_reads_from_disk() {
        for (counts, block_misses, expected) in [
            (&[][..], 50, (0, 0)),
            (&[(10, 900)], 900, (0, 0)),
            // The processor was busy.
            (&[(10, 9000), (4000, 20)], 9000, (0, 0)),
            (&[(10, 90), (4000, 20)], 0, (0, 0)),
            (&[(10, 900), (900, 10), (1100, 40)], 900, (50, 1187)),
            (&[(200, 1)], 1, (1, 175)),
            (&[(200, 1), (500_000, 2)], 3, (3, 100_000)),
        ] {
            let mut lookups = Period::default().lookups;
            for &(micros, count) in counts {
                lookups[LOOKUP_BOUNDS_MICROS.partition_point(|it| *it < micros)] = count;
            }
            let period = Period {
                block_misses,
                lookups,
                ..Period::default()
            };
            let found = (period.disk_reads(), period.disk_read_micros());
            assert_eq!(found, expected, "{lookups:?}");
        }
    }
}
