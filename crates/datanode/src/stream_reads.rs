//! Remembers the pages of streams that replicas have served, so that TTL can wait for their readers.
//!
//! A reader has no name, and may ask another replica each time. But each of its reads begins where
//! the last one has ended. So a leader joins the reads of all replicas, and takes each read that no
//! later one continues for a reader. A reader that another one passes is hidden until it reads again.
//!
//! Times are milliseconds on the node's monotonic clock.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included};

use api::internal::StreamRead;
use locks::Mutex;
use model::{ChangePage, Read, ShardId};

/// A read counts for this long.
const RECENT_MILLIS: u64 = 5 * 60_000;
/// A shard remembers this many reads.
const MAX_READS: usize = 2048;
/// The time of another node's read is off by the delay of a message.
const SKEW_MILLIS: u64 = 250;

#[derive(Clone, Copy, Default)]
struct Served {
    /// The position at which the page has ended.
    reached: u64,
    until_millis: u64,
}

/// The recent reads of one shard, by the position after which they have begun.
#[derive(Default)]
pub(crate) struct Reads(BTreeMap<u64, Served>);

impl Reads {
    pub(crate) fn add(&mut self, read: StreamRead, now_millis: u64) {
        let until_millis = now_millis + read.left_millis.min(RECENT_MILLIS);
        let served = self.0.entry(read.after).or_default();
        served.reached = served.reached.max(read.reached).max(read.after);
        served.until_millis = served.until_millis.max(until_millis);
    }

    /// The oldest reads go first, so none outlasts the one that continues it.
    pub(crate) fn forget_old(&mut self, now_millis: u64) {
        let mut limit = now_millis;
        if let Some(last) = self.0.len().checked_sub(MAX_READS + 1) {
            let mut times: Vec<_> = self.0.values().map(|it| it.until_millis).collect();
            limit = limit.max(*times.select_nth_unstable(last).1);
        }
        self.0.retain(|_, it| it.until_millis > limit);
    }

    /// The positions up to which the readers have read.
    pub(crate) fn positions(&self) -> impl Iterator<Item = u64> {
        let last_reads = self.0.iter().filter(|&(&after, served)| {
            // A router may pass on only the beginning of a page.
            let mut next = self.0.range((Excluded(after), Included(served.reached)));
            !next.any(|(_, it)| it.until_millis + SKEW_MILLIS >= served.until_millis)
        });
        last_reads.map(|(_, served)| served.reached)
    }
}

/// The reads that this node has served.
#[derive(Default)]
pub(crate) struct StreamReads(Mutex<BTreeMap<ShardId, Reads>>);

impl StreamReads {
    pub(crate) fn note(&self, shard: ShardId, read: &Read, page: &ChangePage, now_millis: u64) {
        let (Read::Changes { after, .. }
        | Read::ChangesOf { after, .. }
        | Read::LinkChanges { after, .. }) = *read
        else {
            return;
        };
        let Some(reached) = page.after.filter(|_| !page.is_trimmed) else {
            return;
        };
        // A read from the beginning of a child continues the last read of its parent.
        let first = page.changes.first();
        let beginning = first.map_or(reached, |(position, _)| position.saturating_sub(1));
        let read = StreamRead {
            after: after.filter(|&it| it > 0).unwrap_or(beginning),
            reached,
            left_millis: RECENT_MILLIS,
        };
        let mut shards = self.0.lock();
        let reads = shards.entry(shard).or_default();
        reads.add(read, now_millis);
        if reads.0.len() > MAX_READS + MAX_READS / 4 {
            reads.forget_old(now_millis);
        }
    }

    pub(crate) fn of(&self, shard: ShardId, now_millis: u64) -> Vec<StreamRead> {
        let shards = self.0.lock();
        let all = shards.get(&shard).into_iter().flat_map(|it| &it.0);
        let recent = all.filter_map(|(&after, served)| {
            Some(StreamRead {
                after,
                reached: served.reached,
                left_millis: served.until_millis.checked_sub(now_millis)?,
            })
        });
        recent.collect()
    }

    pub(crate) fn forget_old(&self, now_millis: u64) {
        self.0.lock().retain(|_, reads| {
            reads.forget_old(now_millis);
            !reads.0.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use model::Consistency;

    use super::*;

    /// Three replicas serve these pages in turn. Each is its start and its end.
    fn positions(pages: &[(u64, u64)], pause_millis: u64) -> Vec<u64> {
        let replicas: [StreamReads; 3] = Default::default();
        let shard = ShardId::new(1, 0);
        let mut now = 0;
        for (&(after, reached), replica) in pages.iter().zip(replicas.iter().cycle()) {
            let read = Read::Changes {
                stream: 1,
                after: Some(after),
                limit: 1000,
                consistency: Consistency::Eventual,
            };
            let page = ChangePage {
                after: Some(reached),
                ..ChangePage::default()
            };
            now += pause_millis;
            replica.note(shard, &read, &page, now);
        }
        let mut joined = Reads::default();
        for read in replicas.iter().flat_map(|it| it.of(shard, now)) {
            joined.add(read, 0);
        }
        joined.forget_old(0);
        assert!(joined.0.len() <= MAX_READS);
        joined.positions().collect()
    }

    #[test]
    fn a_read_that_no_later_one_continues_is_a_reader() {
        for (what, pages, expected) in [
            ("pages", vec![(1, 4), (4, 6), (6, 9)], vec![9]),
            ("polls", vec![(1, 1), (1, 1), (1, 4), (4, 4)], vec![4]),
            ("a repeat", vec![(1, 4), (1, 5), (4, 9)], vec![9]),
            ("a part of a page", vec![(1, 6), (3, 9)], vec![9]),
            ("a child's beginning", vec![(1, 4), (0, 4), (4, 9)], vec![9]),
            ("two readers", vec![(1, 2), (5, 9), (2, 3)], vec![3, 9]),
            ("the same pages", vec![(1, 4), (4, 9), (1, 4)], vec![4, 9]),
        ] {
            assert_eq!(positions(&pages, 1000), expected, "{what}");
        }
    }

    #[test]
    fn forgotten_reads_leave_no_reader_behind() {
        assert_eq!(positions(&[(1, 2), (5, 9)], RECENT_MILLIS), [9]);
        let many: Vec<_> = (1..10_000).map(|it| (it, it + 1)).collect();
        assert_eq!(positions(&many, 1), [10_000]);
    }
}
