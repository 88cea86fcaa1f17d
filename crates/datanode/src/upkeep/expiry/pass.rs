//! Counts what one search of a shard finds, and decides when the next one is due.
//!
//! Expired items should stay below a fifth of a shard, by number and by bytes. They come from three
//! sources, and each makes a search due at one [`PART`] of the shard:
//!
//! | source | known from |
//! |---|---|
//! | items that the search has seen | their expiries |
//! | new items | the shard's growth, because any of them may have expired |
//! | items that get an earlier expiry | the rate at which the search has found expired ones |

use std::collections::BTreeMap;
use std::time::Duration;

use shard::Expiring;

const PART: u64 = 9;
/// A search that deletes this fraction of what it reads must keep up with the writers.
const DENSE_PART: u64 = 16;
/// With this fraction of expired items, a search is overdue.
const OVERDUE_PART: u64 = 5;
/// Times until an expiry are rounded down to so many binary digits, which bounds their memory.
const DIGITS: u32 = 5;

/// A number of items, and their bytes.
pub(super) type Amount = [u64; 2];

fn add(sum: &mut Amount, items: usize, bytes: usize) {
    *sum = [sum[0] + items as u64, sum[1] + bytes as u64];
}

fn minus(all: Amount, some: Amount) -> Amount {
    [0, 1].map(|it| all[it].saturating_sub(some[it]))
}

fn exceeds(some: Amount, all: Amount, part: u64) -> bool {
    (0..2).any(|it| some[it] > all[it] / part)
}

/// See the [module](self). Times are seconds since the Unix epoch.
#[derive(Debug, Default)]
pub(super) struct Pass {
    begun_seconds: u64,
    read: Amount,
    expired: Amount,
    deleted: Amount,
    later: BTreeMap<u64, Amount>,
    /// The earliest expiry of any item that was read.
    pub(super) earliest: Option<u64>,
}

impl Pass {
    pub(super) fn new(begun_seconds: u64) -> Self {
        Self {
            begun_seconds,
            ..Self::default()
        }
    }

    pub(super) fn add_page(&mut self, page: &Expiring) {
        add(&mut self.read, page.items, page.bytes);
        add(&mut self.expired, page.expired.len(), page.expired_bytes);
        for &(seconds, bytes) in &page.later {
            let left = seconds.saturating_sub(self.begun_seconds);
            let unit = 1 << (left | 1).ilog2().saturating_sub(DIGITS - 1);
            add(
                self.later.entry(seconds - left % unit).or_default(),
                1,
                bytes,
            );
        }
        let expiries = page
            .later
            .iter()
            .map(|it| it.0)
            .chain(page.expired.first().map(|_| 0));
        self.earliest = expiries.chain(self.earliest).min();
    }

    pub(super) fn add_deleted(&mut self, items: usize, bytes: usize) {
        add(&mut self.deleted, items, bytes);
    }

    /// Expired items that were not deleted count too. Otherwise the search would never rest for them.
    pub(super) fn kept(&self) -> Amount {
        minus(self.read, self.deleted)
    }

    pub(super) fn deleted_items(&self) -> u64 {
        self.deleted[0]
    }

    /// Whether it goes on at full speed. Beside clients, it does so only in proportion to the shard's
    /// `changes` since the last search began, without that search's deletions.
    pub(super) fn should_hurry(&self, has_clients: bool, changes: u64) -> bool {
        let writes = changes.saturating_sub(self.expired[0]);
        exceeds(self.deleted, self.read, DENSE_PART)
            && (!has_clients || self.read[0] / DENSE_PART < writes)
    }

    /// Whether the shard has too many expired items. Those found so far are a sample of the rest.
    pub(super) fn is_overdue(&self) -> bool {
        exceeds(self.expired, self.read, OVERDUE_PART)
    }

    /// The same at the end: they were not deleted, or many more have come behind the search.
    pub(super) fn stays_overdue(&self, size: Amount) -> bool {
        exceeds(minus(self.expired, self.deleted), self.kept(), OVERDUE_PART)
            || self.is_overdue() && self.is_outgrown(size, size)
    }

    /// When enough items will have expired for the next search. The last one began `cycle` before this one.
    pub(super) fn due_seconds(&self, cycle: Option<Duration>) -> Option<u64> {
        let (kept, mut sum) = (self.kept(), Amount::default());
        let seen = self.later.iter().find(|(_, it)| {
            sum = [sum[0] + it[0], sum[1] + it[1]];
            exceeds(sum, kept, PART)
        });
        let by_rate = (0..2).filter_map(|it| {
            let seconds = cycle?.as_secs().saturating_mul(kept[it] / PART);
            Some(
                self.begun_seconds
                    .saturating_add(seconds.checked_div(self.deleted[it])?),
            )
        });
        by_rate.chain(seen.map(|it| *it.0)).min()
    }

    /// Whether the shard has grown enough for the next search.
    pub(super) fn is_outgrown(&self, at_end: Amount, now: Amount) -> bool {
        // It has not seen the items that were added behind it.
        let seen = [0, 1].map(|it| at_end[it].min(self.kept()[it]));
        exceeds(minus(now, seen), seen, PART)
    }
}

#[cfg(test)]
mod tests {
    use model::Key;

    use super::*;

    const NOW: u64 = 1_000_000;

    /// A search of 900 items of 10 bytes that stay, and of expired ones.
    fn pass(expired: usize, deleted: usize, later: Vec<(u64, usize)>) -> Pass {
        let mut pass = Pass::new(NOW);
        pass.add_page(&Expiring {
            expired: vec![Key::new("key".into()).unwrap(); expired],
            expired_bytes: 10 * expired,
            later,
            items: 900 + expired,
            bytes: 10 * (900 + expired),
            last_key: None,
        });
        pass.add_deleted(deleted, 10 * deleted);
        pass
    }

    #[test]
    fn a_search_is_due_when_a_ninth_may_have_expired() {
        for (expired, deleted, later, expected) in [
            (0, 0, vec![(NOW + 5, 10); 100], None),
            (0, 0, (0..900).map(|it| (NOW + it, 10)).collect(), Some(100)),
            (0, 0, vec![(NOW + 1000, 1001), (u64::MAX, 10)], Some(992)),
            (200, 200, vec![], Some(30)),
            (200, 0, vec![], None),
        ] {
            let due = pass(expired, deleted, later).due_seconds(Some(Duration::from_mins(1)));
            assert_eq!(due.map(|it| it - NOW), expected);
        }
        let sizes = [[1000, 10_000], [1001, 9000], [901, 10_001]];
        let outgrown = sizes.map(|it| pass(0, 0, vec![]).is_outgrown([950, 9000], it));
        assert_eq!(outgrown, [false, true, true]);
    }

    #[test]
    fn beside_clients_it_hurries_only_to_keep_up_with_their_writes() {
        for (deleted, has_clients, writes, expected) in [
            (700, false, 0, true),
            (700, true, 100, false),
            (700, true, 101, true),
            (100, false, 1000, false),
        ] {
            let pass = pass(700, deleted, vec![]);
            assert_eq!(pass.should_hurry(has_clients, 700 + writes), expected);
        }
    }

    #[test]
    fn items_that_were_not_deleted_earn_a_rest_and_stay_overdue() {
        for (deleted, bytes, stays) in [(300, 9000, false), (0, 12_000, true)] {
            let pass = pass(300, deleted, vec![]);
            assert!(pass.is_overdue() && pass.stays_overdue([1500, 15_000]));
            assert_eq!(
                (pass.kept()[1], pass.stays_overdue([900, 9000])),
                (bytes, stays)
            );
        }
    }
}
