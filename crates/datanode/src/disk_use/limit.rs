//! Decides when the disk limits a node's speed, so that operators learn the cause of slow requests.
//!
//! This is *saturation* detection. A busy disk alone proves nothing, because the log syncs without a
//! pause under any steady load. Neither does a slow disk that has little to do. So the *sign* of a
//! limit needs both, and it must last. A limit also ends later than its sign (*hysteresis*), so
//! that the notice does not come and go.
//!
//! Once a second, the node judges the *period* of the last ten seconds. For example, the store
//! begins to stall writes for 400 ms of each second. After 5 seconds, the stalls fill 20 % of the
//! period, which is the sign of [`Limit::Compaction`]. After 19 seconds, 15 periods in a row have
//! had the sign, and the limit begins. It ends after 30 periods in a row without the sign.
//!
//! The result is a notice for operators. It delays and refuses no request, and does not change the
//! node's health. It has one other effect: during [`Limit::Syncs`], a merge uses only one thread.

use std::time::Duration;

use super::{Period, WINDOW};

/// A limit begins after its sign was there in so many periods in a row. A single long wait is part
/// of [`WINDOW`] periods, and must not be enough.
const BEGIN_AFTER: usize = WINDOW + 5;
/// A limit ends after its sign was absent in so many periods in a row. Compaction comes in waves.
const END_AFTER: usize = 30;

/// Writes are held back for at least this percentage of the time.
const STALLED_PERCENT: u32 = 20;
/// On average, at least so many look-ups wait at once.
const WAITING_LOOKUPS: u32 = 4;
/// At least this fraction of the look-ups reads from disk. Otherwise they wait for the processor.
const DISK_READ_PART: u64 = 10;
/// The log writes or syncs for at least this percentage of the time.
const SYNCING_PERCENT: u32 = 80;
/// On average, a sync takes at least so long.
const SLOW_SYNC: Duration = Duration::from_millis(20);

/// A way in which the disk limits a node's speed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    /// The store holds writes back, because flushes or compaction are behind.
    Compaction,
    /// Look-ups queue for the disk.
    Reads,
    /// Writes queue for the syncs of the log.
    Syncs,
}

impl Limit {
    pub const ALL: [Self; 3] = [Self::Compaction, Self::Reads, Self::Syncs];

    /// The value of a metric's label.
    pub fn name(self) -> &'static str {
        match self {
            Self::Compaction => "compaction",
            Self::Reads => "reads",
            Self::Syncs => "syncs",
        }
    }

    /// What happens, and what to do.
    pub(crate) fn advice(self) -> &'static str {
        match self {
            Self::Compaction => {
                "writes wait for flushes or compaction. Use a disk with more throughput, or add \
                 data nodes. If the processor is busy, add cores"
            }
            Self::Reads => {
                "requests wait for reads from disk. Add memory, use a disk with more IOPS, or add \
                 data nodes"
            }
            Self::Syncs => {
                "writes wait for slow syncs of the log. Find out what else uses the disk, use a \
                 faster one, or add data nodes"
            }
        }
    }

    /// Whether the period has the sign of this limit.
    fn shows_in(self, period: &Period) -> bool {
        // Whether `time` is at least this percentage of the period.
        let fills = |time: Duration, percent: u32| {
            !period.length.is_zero() && time >= period.length * percent / 100
        };
        match self {
            Self::Compaction => fills(period.stalled, STALLED_PERCENT),
            Self::Reads => {
                // The times of concurrent look-ups add up, so four of them fill 400 % of the period.
                let many_wait = fills(period.lookup_time, 100 * WAITING_LOOKUPS);
                let wait_for_disk = period.disk_reads() * DISK_READ_PART >= period.all_lookups();
                many_wait && wait_for_disk
            }
            Self::Syncs => {
                let is_busy = fills(period.sync_time, SYNCING_PERCENT);
                let millis_if_slow = SLOW_SYNC.as_millis() * u128::from(period.syncs);
                let is_slow = period.sync_time.as_millis() >= millis_if_slow;
                is_busy && is_slow
            }
        }
    }
}

/// Which limits hold at present.
#[derive(Debug, Default)]
pub(super) struct Verdict {
    /// The state of each limit, in the order of [`Limit::ALL`].
    states: [State; Limit::ALL.len()],
}

/// The hysteresis of one limit.
#[derive(Debug, Default)]
struct State {
    /// Whether the node reports the limit.
    holds: bool,
    /// The number of periods in a row that have contradicted `holds`.
    against: usize,
}

impl Verdict {
    /// Takes the newest period, and returns the limits that hold.
    pub(super) fn observe(&mut self, period: &Period) -> Vec<Limit> {
        let mut limits = Vec::new();
        for (limit, state) in Limit::ALL.into_iter().zip(&mut self.states) {
            state.observe(limit.shows_in(period));
            if state.holds {
                limits.push(limit);
            }
        }
        limits
    }
}

impl State {
    /// Counts one more period. The limit begins or ends after enough contrary periods in a row.
    fn observe(&mut self, has_sign: bool) {
        if has_sign == self.holds {
            self.against = 0;
            return;
        }
        self.against += 1;
        let needed = if self.holds { END_AFTER } else { BEGIN_AFTER };
        if self.against >= needed {
            self.holds = has_sign;
            self.against = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use storage::state::LOOKUP_BOUNDS_MICROS;

    use super::super::{Meter, Sample};
    use super::*;

    /// What a node does in one second. Pairs are a count and the duration of each, in microseconds.
    #[derive(Clone, Copy)]
    enum Work {
        Syncs(u64, u64),
        Lookups(u64, u64),
        StalledMillis(u64),
    }
    use Work::{Lookups, StalledMillis, Syncs};

    #[derive(Default)]
    struct Node {
        meter: Meter,
        sample: Sample,
    }

    impl Node {
        /// Returns the limits after each second.
        fn run(&mut self, seconds: usize, work: &[Work]) -> Vec<Vec<Limit>> {
            (0..seconds).map(|_| self.second(work)).collect()
        }

        fn second(&mut self, work: &[Work]) -> Vec<Limit> {
            let Sample { millis, log, store } = &mut self.sample;
            *millis += 1000;
            for work in work {
                match *work {
                    Syncs(count, micros) => {
                        log.syncs += count;
                        log.sync_time += Duration::from_micros(count * micros);
                    }
                    Lookups(count, micros) => {
                        let bucket = LOOKUP_BOUNDS_MICROS.partition_point(|it| *it < micros);
                        store.lookups[bucket] += count;
                        store.block_misses += count;
                        store.lookup_time += Duration::from_micros(count * micros);
                    }
                    StalledMillis(millis) => store.stalled += Duration::from_millis(millis),
                }
            }
            self.meter.add(&self.sample).limits
        }
    }

    #[test]
    fn a_disk_that_is_only_busy_or_only_slow_is_no_limit() {
        let cases: [(&str, &[Work]); 6] = [
            ("idle", &[]),
            ("quick", &[Syncs(500, 2000), Lookups(10_000, 150)]),
            ("slow", &[Syncs(2, 200_000), Lookups(20, 50_000)]),
            ("in memory", &[Lookups(900_000, 10)]),
            ("no processor", &[Lookups(90_000, 10), Lookups(2000, 4000)]),
            ("short stalls", &[StalledMillis(100)]),
        ];
        for (name, work) in cases {
            assert_eq!(Node::default().run(100, work).concat(), [], "{name}");
        }
    }

    #[test]
    fn a_single_long_wait_is_no_limit() {
        let mut node = Node::default();
        node.run(20, &[]);
        let wait = [
            Syncs(1, 25_000_000),
            Lookups(50, 25_000_000),
            StalledMillis(25_000),
        ];
        assert_eq!(node.second(&wait), []);
        assert_eq!(node.run(60, &[]).concat(), []);
    }

    #[test]
    fn a_limit_begins_when_its_sign_lasts_and_ends_after_it() {
        for (work, limit) in [
            (StalledMillis(400), Limit::Compaction),
            (Lookups(8000, 1000), Limit::Reads),
            (Syncs(20, 50_000), Limit::Syncs),
        ] {
            let mut node = Node::default();
            node.run(20, &[]);
            assert_eq!(node.run(14, &[work]).concat(), []);
            node.run(10, &[work]);
            assert_eq!(node.run(100, &[work]), vec![vec![limit]; 100]);
            node.run(40, &[]);
            assert_eq!(node.run(100, &[]).concat(), []);
        }
    }

    #[test]
    fn a_limit_stays_while_its_sign_comes_and_goes() {
        let mut node = Node::default();
        node.run(20, &[StalledMillis(900)]);
        for _ in 0..10 {
            let mut seen = node.run(25, &[]);
            seen.extend(node.run(4, &[StalledMillis(900)]));
            assert_eq!(seen, vec![vec![Limit::Compaction]; 29]);
        }
    }
}
