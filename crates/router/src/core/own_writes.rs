//! Lets clients read what they have written through this router, also with eventual reads.
//!
//! An eventual read may ask a replica that has not applied the client's last write yet. So the
//! router remembers its own recent writes:
//!
//! | eventual read of | becomes a consistent read if |
//! |---|---|
//! | one item | the replica's answer is older than this router's last write of the item |
//! | a partition key, or a table | this router has written there within [`MEMORY_MILLIS`] |
//! | a global index, if the router [waits for indexes](crate::core::fresh_index) | this router has written to its table within that time |
//!
//! If there is no leader, the eventual answer stands. Other routers don't know these writes.
//!
//! If the shard has a distant replica, a near one answers the first two kinds of reads, as soon as
//! it has [the entries of these writes](crate::core::data_nodes::written). The same holds for
//! any replica if the partition key is [busy](crate::core::busy_keys).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use environment::Clock;
use locks::Mutex;
use model::{Key, KeyHash, Partition, TableId};

use crate::core::busy_keys::BusyKeys;

/// How long a write is remembered. By default, a replica that is cut off from its leader answers
/// for 3 s.
pub(crate) const MEMORY_MILLIS: u64 = 4000;
/// The default number of places for writes: more than there are writes within [`MEMORY_MILLIS`].
/// Different items can share a place, which only causes unnecessary consistent reads.
pub(crate) const PLACES: usize = 1 << 19;
/// Stands for the hash of the item if the last write at a place is not known.
const UNKNOWN: u64 = 0;

/// See the [module](self). Times are in milliseconds of the monotonic clock.
pub(crate) struct OwnWrites {
    clock: Arc<dyn Clock>,
    /// A power of two.
    places: usize,
    /// Most routers read more than they write, so this is checked first.
    last: AtomicU64,
    memory: Mutex<Memory>,
    busy: BusyKeys,
}

/// Both tables have a fixed size. A write touches one place in each, and allocates nothing.
struct Memory {
    /// The hash of the item, its version, or 0 if it was deleted, and the time.
    items: Vec<(u64, u64, u64)>,
    /// The time of the last write to a partition key or to a table.
    partitions: Vec<u64>,
}

impl OwnWrites {
    pub(crate) fn new(clock: Arc<dyn Clock>, places: usize) -> Self {
        let places = places.next_power_of_two();
        Self {
            clock,
            places,
            last: AtomicU64::new(0),
            busy: BusyKeys::default(),
            memory: Mutex::new(Memory {
                items: vec![(0, 0, 0); places],
                partitions: vec![0; places],
            }),
        }
    }

    /// This router has written an item. `version` is 0 if it was deleted.
    pub(crate) fn add(&self, table: TableId, key: &Key, version: u64) {
        if mutant!(OwnWritesForgotten) {
            return;
        }
        let now = self.now();
        self.last.store(now, Ordering::Relaxed);
        let item = mix(table, key.whole_hash());
        let mut memory = self.memory.lock();
        let (last, version) = match memory.items[self.place(item)] {
            (_, _, written) if !is_recent(written, now) => (item, version),
            // Responses can arrive in another order than the writes were applied. Versions tell the
            // order, but deletes have none.
            (last, before, _) if last == item && (before == 0) == (version == 0) => {
                (item, version.max(before))
            }
            _ => (UNKNOWN, 0),
        };
        memory.items[self.place(item)] = (last, version, now);
        memory.partitions[self.place(mix(table, key.hash().0))] = now;
        memory.partitions[self.place(mix(table, 0))] = now;
    }

    /// Whether a replica's answer for an item, given by its version, may lack this router's last
    /// write.
    pub(crate) fn is_outdated(&self, table: TableId, key: &Key, found: Option<u64>) -> bool {
        let now = self.now();
        if !is_recent(self.last.load(Ordering::Relaxed), now) {
            return false;
        }
        let item = mix(table, key.whole_hash());
        match self.memory.lock().items[self.place(item)] {
            (_, _, written) if !is_recent(written, now) => false,
            (UNKNOWN, _, _) => true,
            (other, _, _) if other != item => false,
            (_, 0, _) => found.is_some(),
            (_, version, _) => found.is_none_or(|found| found < version),
        }
    }

    /// Whether this router has recently written to this partition key, or to the table if there is
    /// none.
    pub(crate) fn touch(&self, table: TableId, partition: Option<&Partition>) -> bool {
        let now = self.now();
        if !is_recent(self.last.load(Ordering::Relaxed), now) || mutant!(PagesWithoutOwnWrites) {
            return false;
        }
        let hash = partition.map_or(0, |partition| KeyHash::of(&partition.key).0);
        let written = self.memory.lock().partitions[self.place(mix(table, hash))];
        is_recent(written, now)
    }

    /// Counts a query that needs recent writes, and returns whether its key gets many of them.
    pub(crate) fn count_query(&self, table: TableId, partition: &Partition) -> bool {
        let key = mix(table, KeyHash::of(&partition.key).0);
        self.busy.count(key, self.now())
    }

    /// The place of a hash in both tables.
    fn place(&self, hash: u64) -> usize {
        hash as usize & (self.places - 1)
    }

    fn now(&self) -> u64 {
        // 0 stands for "never".
        self.clock.now().monotonic_millis.max(1)
    }
}

/// The hash of a key within a table. The factor is that of Fibonacci hashing.
fn mix(table: TableId, hash: u64) -> u64 {
    hash ^ table.0.wrapping_mul(0x9E37_79B9_7F4A_7C15)
}

fn is_recent(written: u64, now: u64) -> bool {
    written > 0 && now.saturating_sub(written) <= MEMORY_MILLIS
}

#[cfg(test)]
mod tests {
    use environment::Now;

    use super::*;

    #[derive(Debug, Default)]
    struct TestClock(AtomicU64);

    impl Clock for TestClock {
        fn now(&self) -> Now {
            Now {
                monotonic_millis: self.0.load(Ordering::Relaxed),
                wall_millis: 0,
            }
        }
    }

    #[test]
    fn an_answer_without_the_routers_own_write_is_outdated_for_a_while() {
        let clock = Arc::new(TestClock::default());
        let writes = OwnWrites::new(clock.clone(), PLACES);
        let table = TableId(1);
        let key = |sort: &'static str| Key {
            partition: "p".into(),
            sort: sort.into(),
        };
        let outdated = |sort, found| writes.is_outdated(table, &key(sort), found);
        let partition = Partition {
            key: "p".into(),
            sort: (std::ops::Bound::Unbounded, std::ops::Bound::Unbounded),
        };
        assert!(!outdated("a", None) && !writes.touch(table, None));
        clock.0.store(10_000, Ordering::Relaxed);
        writes.add(table, &key("a"), 7);
        writes.add(table, &key("b"), 0);
        assert!(outdated("a", None) && outdated("a", Some(6)) && !outdated("a", Some(7)));
        assert!(outdated("b", Some(6)) && !outdated("b", None) && !outdated("c", None));
        assert!(writes.touch(table, None) && writes.touch(table, Some(&partition)));
        assert!(!writes.touch(TableId(2), None));
        clock.0.store(10_000 + MEMORY_MILLIS + 1, Ordering::Relaxed);
        assert!(!outdated("a", None) && !writes.touch(table, None));
    }

    #[test]
    fn items_that_share_a_place_are_read_consistently() {
        let clock = Arc::new(TestClock::default());
        clock.0.store(10_000, Ordering::Relaxed);
        let writes = OwnWrites::new(clock.clone(), PLACES);
        let table = TableId(1);
        let key = |number: u64| Key {
            partition: number.to_string().into(),
            sort: "".into(),
        };
        let place_of = |number: &u64| writes.place(mix(table, key(*number).whole_hash()));
        let same = (1..10_000_000).find(|number| place_of(number) == place_of(&0));
        let (first, second) = (key(0), key(same.unwrap()));
        writes.add(table, &first, 7);
        assert!(!writes.is_outdated(table, &second, None));
        writes.add(table, &second, 3);
        assert!(writes.is_outdated(table, &first, Some(6)));
        assert!(writes.is_outdated(table, &second, Some(2)));
        clock.0.store(10_001 + MEMORY_MILLIS, Ordering::Relaxed);
        writes.add(table, &first, 8);
        assert!(!writes.is_outdated(table, &first, Some(8)));
    }

    #[test]
    fn the_order_of_responses_does_not_matter() {
        let clock = Arc::new(TestClock::default());
        clock.0.store(10_000, Ordering::Relaxed);
        let writes = OwnWrites::new(clock, PLACES);
        let key = Key {
            partition: "p".into(),
            sort: "".into(),
        };
        let outdated = |found| writes.is_outdated(TableId(1), &key, found);
        writes.add(TableId(1), &key, 8);
        writes.add(TableId(1), &key, 7);
        assert!(outdated(Some(7)) && !outdated(Some(8)));
        // It is not known whether the item was deleted before or after.
        writes.add(TableId(1), &key, 0);
        assert!(outdated(Some(8)) && outdated(None));
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("OwnWritesForgotten"),
            an_answer_without_the_routers_own_write_is_outdated_for_a_while
        ));
    }
}
