//! Bounds the memory of all triggers in a router together.
//!
//! A trigger with a slow function keeps its records for long, and nothing takes them away. So each
//! trigger may take only a part of what is still free, as a port may in a switch's shared buffer.
//! One half of the budget goes in large parts, for speed. The other half goes in small parts, so
//! that some is left for a healthy trigger beside hundreds of stuck ones.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use locks::Mutex;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};

/// How many pages the router reads at a time.
const READS: usize = 32;
/// A trigger may always hold this fraction of the free bytes.
const SMALL_PART: usize = 128;

pub(super) struct Budget {
    /// For records. Each one is in at most one event, so events take as much again.
    limit: usize,
    used: Mutex<usize>,
    pub(super) reads: Reads,
}

impl Budget {
    /// `bytes` are for records and events together.
    pub(super) fn new(bytes: usize) -> Arc<Self> {
        Arc::new(Self {
            limit: bytes / 2,
            used: Mutex::new(0),
            reads: Reads::new(READS),
        })
    }

    /// How many more bytes a trigger may take that holds so many.
    fn room(&self, used: usize, held: usize) -> usize {
        let used = if mutant!(TriggerIgnoresBudget) {
            held
        } else {
            used
        };
        let free = self.limit.saturating_sub(used);
        let large = free.saturating_sub(self.limit / 2 + held) / 2;
        large.max((free / SMALL_PART).saturating_sub(held))
    }
}

/// Limits the pages that are on their way, and are not counted as records yet.
pub(super) struct Reads {
    all: Semaphore,
    /// Shards that are slow or don't answer need one of these first, so that they leave reads to the others.
    slow: Semaphore,
}

impl Reads {
    pub(super) fn new(count: usize) -> Self {
        Self {
            all: Semaphore::new(count),
            slow: Semaphore::new(count / 2),
        }
    }

    pub(super) async fn admit(&self, is_slow: bool) -> [Option<SemaphorePermit<'_>>; 2] {
        let mut slow = None;
        if is_slow {
            slow = self.slow.acquire().await.ok();
        }
        [slow, self.all.acquire().await.ok()]
    }
}

/// What one trigger holds.
pub(super) struct Account {
    budget: Arc<Budget>,
    /// It changes only under the budget's lock.
    held: AtomicUsize,
    /// Notified when this trigger gives bytes back.
    pub(super) freed: Notify,
}

impl Account {
    pub(super) fn new(budget: Arc<Budget>) -> Self {
        Self {
            budget,
            held: AtomicUsize::new(0),
            freed: Notify::new(),
        }
    }

    pub(super) fn held(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }

    pub(super) fn has_room(&self) -> bool {
        self.room_of_shard(0) > 0
    }

    /// The part of the trigger's room for a shard that holds so many bytes. The same rule as between
    /// triggers keeps a failing shard from taking it all.
    pub(super) fn room_of_shard(&self, held: usize) -> usize {
        let room = self.budget.room(*self.budget.used.lock(), self.held());
        room.saturating_sub(held).div_ceil(2)
    }

    /// Takes what the trigger may, up to `most`. That can be nothing.
    pub(super) fn take(&self, most: usize) -> Held<'_> {
        let mut used = self.budget.used.lock();
        let bytes = self.budget.room(*used, self.held()).min(most);
        *used += bytes;
        self.held.fetch_add(bytes, Ordering::Relaxed);
        Held {
            account: self,
            bytes,
        }
    }
}

/// Bytes that count until this is dropped.
pub(super) struct Held<'a> {
    account: &'a Account,
    bytes: usize,
}

impl Held<'_> {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Counts this many bytes instead. They exist already, so there is no refusal.
    pub(super) fn set(&mut self, bytes: usize) {
        let (old, account) = (std::mem::replace(&mut self.bytes, bytes), self.account);
        if old != bytes {
            let mut used = account.budget.used.lock();
            *used = *used + bytes - old;
            account
                .held
                .store(account.held() + bytes - old, Ordering::Relaxed);
        }
        if bytes < old {
            account.freed.notify_waiters();
        }
    }
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES: usize = 256 << 20;
    /// A page ends with the record that exceeds its room.
    const RECORD: usize = 4 << 10;

    /// Reads as a trigger whose function never answers.
    fn fill(account: &Account) -> Vec<Held<'_>> {
        let mut pages = Vec::new();
        while account.has_room() {
            let mut page = account.take(4 << 20);
            page.set(page.bytes().next_multiple_of(RECORD));
            pages.push(page);
        }
        pages
    }

    #[test]
    fn stuck_triggers_stay_within_the_budget_and_leave_room_for_another() {
        let budget = Budget::new(BYTES);
        let account = || Account::new(Arc::clone(&budget));
        let stuck: Vec<_> = (0..499).map(|_| account()).collect();
        let pages: Vec<_> = stuck.iter().map(fill).collect();
        assert!(
            stuck.iter().map(Account::held).sum::<usize>() <= BYTES / 2,
            "too much"
        );
        assert!(stuck.iter().all(|it| it.held() > 0));
        assert_eq!(stuck[0].held(), 32 << 20);
        drop(pages);
        assert_eq!(*budget.used.lock(), 0);
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn a_bound_for_each_trigger_alone_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("TriggerIgnoresBudget"),
            stuck_triggers_stay_within_the_budget_and_leave_room_for_another
        ));
    }

    #[test]
    fn a_stuck_shard_leaves_room_for_another_of_its_trigger() {
        let account = Account::new(Budget::new(BYTES / 16));
        let mut pages = Vec::new();
        while let room @ 1.. = account.room_of_shard(account.held()) {
            pages.push(account.take(room));
        }
        assert!(account.room_of_shard(0) >= account.held() / 4);
    }

    #[test]
    fn a_record_beyond_the_budget_stops_all_reads_until_it_is_delivered() {
        let budget = Budget::new(BYTES);
        let [first, second] = [(); 2].map(|()| Account::new(Arc::clone(&budget)));
        let mut page = first.take(1);
        page.set(BYTES);
        assert!(!second.has_room() && second.take(1).bytes() == 0);
        drop(page);
        assert!(second.has_room());
    }
}
