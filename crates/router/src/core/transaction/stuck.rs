//! Decides when a failed recovery may try again.
//!
//! A shard without a quorum may hold hundreds of transactions, and each attempt to recover one
//! takes seconds. Without this order, transactions on healthy shards would have to wait behind
//! them.
//!
//! | a recovery | may run |
//! |---|---|
//! | that has not failed | at once, with access to all recovery slots |
//! | that has failed | after a pause that doubles, with access to some of the slots |

use std::collections::BTreeMap;
use std::time::Duration;

use model::{Backoff, TransactionId};
use tokio::time::Instant;

/// The pauses after failures. Even the longest is short, because clients wait for the locked items.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(8));
/// Entries without a new attempt for this long are removed: another router has finished the
/// transaction, or this router is no longer the controller.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(120);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Turn {
    /// Start: it has not failed yet.
    First,
    /// Start if a slot for failed recoveries is free.
    Again,
    /// Don't start now.
    Later,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Stuck {
    failed: BTreeMap<TransactionId, Failed>,
}

#[derive(Debug, Clone, Copy)]
struct Failed {
    times: u32,
    not_before: Instant,
}

impl Stuck {
    /// Whether this recovery may run now.
    pub(crate) fn standing(&self, id: TransactionId, now: Instant) -> Turn {
        match self.failed.get(&id) {
            None => Turn::First,
            Some(failed) if failed.not_before <= now => Turn::Again,
            Some(_) => Turn::Later,
        }
    }

    /// Records a failed recovery.
    pub(crate) fn failed(&mut self, id: TransactionId, now: Instant) {
        self.failed
            .retain(|_, failed| failed.not_before + FORGOTTEN_AFTER > now);
        let times = self.failed.get(&id).map_or(0, |failed| failed.times);
        let failed = Failed {
            times: times + 1,
            not_before: now + BACKOFF.after(times),
        };
        self.failed.insert(id, failed);
    }

    /// Records that a transaction is finished.
    pub(crate) fn freed(&mut self, id: TransactionId) {
        self.failed.remove(&id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_a_bound_and_end_with_a_success() {
        let id = TransactionId(1);
        let mut stuck = Stuck::default();
        let mut now = Instant::now();
        assert_eq!(stuck.standing(id, now), Turn::First);
        for pause in [1, 2, 4, 8, 8, 8] {
            stuck.failed(id, now);
            let early = now + Duration::from_secs(pause) - Duration::from_millis(1);
            assert_eq!(stuck.standing(id, early), Turn::Later, "{pause}");
            now += Duration::from_secs(pause);
            assert_eq!(stuck.standing(id, now), Turn::Again, "{pause}");
        }
        assert_eq!(stuck.standing(TransactionId(2), now), Turn::First);
        stuck.freed(id);
        assert_eq!(stuck.standing(id, now), Turn::First);
    }

    #[test]
    fn what_others_have_finished_is_forgotten() {
        let mut stuck = Stuck::default();
        let now = Instant::now();
        for number in 0..100 {
            stuck.failed(TransactionId(number), now);
        }
        stuck.failed(TransactionId(1000), now + BACKOFF.first() + FORGOTTEN_AFTER);
        assert_eq!(stuck.failed.len(), 1);
    }
}
