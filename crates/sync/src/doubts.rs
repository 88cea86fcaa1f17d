//! When to copy a key again, because an old write may have replaced a newer one.
//!
//! A write without an answer can still land after its repeat, and after later writes of its key.
//! Such a key is *doubtful*. It waits in a journal until the write can't land any more. This type
//! has the times, in milliseconds of the monotonic clock.

use std::collections::VecDeque;
use std::ops::Range;

use environment::Now;
use model::limits::REQUEST_WINDOW_MILLIS;
use serde::{Deserialize, Serialize};

/// How late a write can land. The margin covers its time in a router, and another run's lease.
pub(crate) const WINDOW_MILLIS: u64 = REQUEST_WINDOW_MILLIS + 30_000;
/// Keys that are due in the same period share a group, so that there are few groups.
const GROUP_MILLIS: u64 = 5000;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Doubts {
    /// The offset of the first key that waits.
    start: u64,
    groups: VecDeque<Group>,
    /// Until then a write of a scan, or of an earlier owner, may land on any key.
    any_key_until: u64,
}

#[derive(Debug, Serialize, Deserialize)]
struct Group {
    end: u64,
    keys: u64,
    due: u64,
}

impl Doubts {
    /// The offsets of all keys that wait.
    pub(crate) fn offsets(&self) -> Range<u64> {
        self.start..self.groups.back().map_or(self.start, |group| group.end)
    }

    /// A key counts once for each time that it was added.
    pub(crate) fn keys(&self) -> u64 {
        self.groups.iter().map(|group| group.keys).sum()
    }

    pub(crate) fn last_due(&self) -> Option<u64> {
        self.groups.back().map(|group| group.due)
    }

    /// Notes keys that the journal has before `end`.
    pub(crate) fn add(&mut self, end: u64, keys: u64, due: u64) {
        let due = due.max(self.last_due().unwrap_or(0));
        let shares = |last: &mut Group| last.due / GROUP_MILLIS == due / GROUP_MILLIS;
        let keys = keys + self.groups.pop_back_if(shares).map_or(0, |last| last.keys);
        self.groups.push_back(Group { end, keys, due });
    }

    /// The offsets of the next keys to copy again.
    pub(crate) fn due(&self, now: u64) -> Option<Range<u64>> {
        let first = self.groups.front()?;
        (first.due <= now || mutant!(SyncSettlesDoubtsEarly)).then_some(self.start..first.end)
    }

    /// Notes that the due keys before `end` were copied again.
    pub(crate) fn settle(&mut self, end: u64, keys: u64) {
        self.start = end;
        if let Some(first) = self.groups.front_mut() {
            first.keys = first.keys.saturating_sub(keys);
        }
        self.groups.pop_front_if(|first| first.end <= end);
    }

    pub(crate) fn doubt_any_key(&mut self, until: u64) {
        self.any_key_until = self.any_key_until.max(until);
    }

    /// Until when a write may land on any key, if that is still ahead.
    pub(crate) fn any_key_until(&self, now: u64) -> Option<u64> {
        (now < self.any_key_until).then_some(self.any_key_until)
    }

    /// Converts the times of an earlier run. Only the wall clock knows the time between the runs.
    pub(crate) fn resume(&mut self, saved: Now, now: Now) {
        let passed = now.wall_millis.saturating_sub(saved.wall_millis);
        let dues = self.groups.iter_mut().map(|group| &mut group.due);
        for time in dues.chain([&mut self.any_key_until]) {
            let left = time.saturating_sub(saved.monotonic_millis);
            *time = now.monotonic_millis + left.saturating_sub(passed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_due_in_order_and_never_early() {
        let mut doubts = Doubts::default();
        doubts.add(10, 1, 6000);
        doubts.add(30, 2, 7000);
        doubts.add(40, 1, 20_000);
        doubts.add(50, 1, 8000);
        assert_eq!((doubts.due(6999), doubts.keys()), (None, 5));
        assert_eq!(doubts.due(7000), Some(0..30));
        doubts.settle(10, 1);
        assert_eq!((doubts.due(7000), doubts.keys()), (Some(10..30), 4));
        doubts.settle(30, 2);
        assert_eq!(
            (doubts.due(19_999), doubts.due(20_000)),
            (None, Some(30..50))
        );
        doubts.settle(50, 2);
        assert_eq!((doubts.offsets(), doubts.last_due()), (50..50, None));
    }

    #[test]
    fn the_next_run_waits_for_the_rest_of_the_time() {
        let at = |monotonic_millis, wall_millis| Now {
            monotonic_millis,
            wall_millis,
        };
        // In the last case the clock was set back.
        for (wall, left) in [(1030, 70), (9000, 0), (1, 100)] {
            let mut doubts = Doubts::default();
            doubts.add(10, 1, 600);
            doubts.doubt_any_key(600);
            doubts.resume(at(500, 1000), at(7, wall));
            assert_eq!(doubts.last_due(), Some(7 + left));
            assert_eq!(doubts.any_key_until(7), (left > 0).then_some(7 + left));
        }
    }
}
