//! Lets transactions on a contested item take turns.
//!
//! A transaction over several shards holds its items from its prepare to its commit. Each rival
//! that arrives meanwhile runs a whole two-phase commit in vain. So after a conflict, the router
//! keeps a queue for that *hot item* until the queue is empty. This is *contention management*: one
//! transaction of each router competes for the item, and the others wait in the order of arrival.
//!
//! For example, 50 clients of one router each add to the same counter in such a transaction.
//! Without a queue, one attempt gets the counter, and up to 49 are cancelled and repeated. With a
//! queue, each transaction waits for those ahead of it. If each takes 10 ms, the last one waits 490
//! ms.
//!
//! The queues are only advice, and the shards still decide. A transaction that has waited too long,
//! at most a second, goes on without its turn. Turns are taken in the order of the items, so no two
//! transactions wait for each other.

use std::collections::BTreeMap;
use std::sync::Arc;

use locks::Mutex;
use model::{CancellationReason, Key, TableId};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

/// Identifies an item by its table and its key.
pub(super) type Item = (TableId, Key);

/// The queues of a router.
#[derive(Default)]
pub(super) struct Contention {
    /// The queue of each hot item. It has one permit, and hands it out in the order of arrival.
    queues: Mutex<BTreeMap<Item, Arc<Semaphore>>>,
}

/// A transaction's place in the queues of its items. Dropping it lets the next ones in.
pub(super) struct Contender<'a> {
    /// The queues of the router.
    contention: &'a Contention,
    /// The transaction's items, in the order of the request.
    items: Vec<Item>,
    /// The queues that it is in, in the order in which it takes their turns.
    joined: BTreeMap<Item, Arc<Semaphore>>,
    /// The permits of the queues in which it is the first.
    turns: Vec<OwnedSemaphorePermit>,
    /// From this time on, it waits for no turn.
    until: Instant,
}

impl Contention {
    /// Joins the queues that these items have.
    pub(super) fn enter(&self, items: Vec<Item>, until: Instant) -> Contender<'_> {
        let queues = self.queues.lock();
        let joined = items
            .iter()
            .filter_map(|item| queues.get_key_value(item))
            .map(|(item, queue)| (item.clone(), Arc::clone(queue)))
            .collect();
        Contender {
            contention: self,
            items,
            joined,
            turns: Vec::new(),
            until,
        }
    }
}

impl Contender<'_> {
    /// Waits until it is the first in all its queues, or its time is up.
    pub(super) async fn take_turns(&mut self) {
        self.joined.retain(|_, queue| !queue.is_closed());
        self.turns.retain(|turn| !turn.semaphore().is_closed());
        if self.turns.len() == self.joined.len() {
            return;
        }
        // A new queue may come before those whose turns it has. Keeping them could deadlock.
        self.turns.clear();
        for queue in self.joined.values() {
            let turn = timeout_at(self.until, Arc::clone(queue).acquire_owned());
            if let Ok(Ok(turn)) = turn.await {
                self.turns.push(turn);
            }
        }
    }

    /// Learns from a cancelled attempt, which has a reason or none for each item.
    pub(super) fn note(&mut self, reasons: &[Option<CancellationReason>]) {
        let mut queues = self.contention.queues.lock();
        for (item, reason) in self.items.iter().zip(reasons) {
            match reason {
                Some(CancellationReason::TransactionConflict) => {
                    let queue = queues
                        .entry(item.clone())
                        .or_insert_with(|| Arc::new(Semaphore::new(1)));
                    self.joined.insert(item.clone(), Arc::clone(queue));
                }
                // The others probably fail too, as with optimistic locking. A failed condition does
                // not hold its item, so they can all find out at once.
                Some(CancellationReason::ConditionFailed) => {
                    if let Some(queue) = queues.remove(item) {
                        queue.close();
                    }
                }
                _ => {}
            }
        }
    }
}

impl Drop for Contender<'_> {
    fn drop(&mut self) {
        self.turns.clear();
        for (item, queue) in std::mem::take(&mut self.joined) {
            let mut queues = self.contention.queues.lock();
            drop(queue);
            // Each contender in a queue has a reference to it, and the map has one.
            let is_empty = queues
                .get(&item)
                .is_some_and(|it| Arc::strong_count(it) == 1);
            if is_empty {
                queues.remove(&item);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt as _;
    use futures::future::join_all;
    use tokio::time::sleep;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const CONFLICT: Option<CancellationReason> = Some(CancellationReason::TransactionConflict);

    /// Each letter is an item.
    fn enter<'a>(contention: &'a Contention, letters: &str) -> Contender<'a> {
        let item = |letter| (TableId(1), Key::new(vec![letter].into()).unwrap());
        let items = letters.bytes().map(item).collect();
        contention.enter(items, Instant::now() + 10 * SECOND)
    }

    fn goes_at_once(contender: &mut Contender<'_>) -> bool {
        contender.take_turns().now_or_never().is_some()
    }

    /// It has met a conflict at its first item, and has that item's turn.
    fn first_in_queue<'a>(contention: &'a Contention, letters: &str) -> Contender<'a> {
        let mut contender = enter(contention, letters);
        contender.note(&[CONFLICT]);
        assert!(goes_at_once(&mut contender));
        contender
    }

    /// The second at which each one begins, if each then takes a second.
    async fn beginnings(contenders: Vec<Contender<'_>>) -> Vec<u64> {
        let begun = Instant::now();
        join_all(contenders.into_iter().map(|mut it| async move {
            it.take_turns().await;
            let waited = begun.elapsed().as_secs();
            sleep(SECOND).await;
            waited
        }))
        .await
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_contested_item_has_a_queue_and_only_while_somebody_is_in_it() {
        let contention = Contention::default();
        let mut all = vec![first_in_queue(&contention, "ab")];
        assert!(!goes_at_once(&mut enter(&contention, "a")));
        all.extend(["ca", "bc", "aa"].map(|it| enter(&contention, it)));
        assert_eq!(beginnings(all).await, [0, 1, 0, 2]);
        assert!(contention.queues.lock().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn two_that_need_each_others_turn_dont_wait_for_each_other() {
        let contention = Contention::default();
        let mut both = ["ab", "ba"].map(|it| enter(&contention, it));
        for contender in &mut both {
            contender.note(&[CONFLICT, None]);
            assert!(goes_at_once(contender));
            contender.note(&[None, CONFLICT]);
        }
        assert_eq!(beginnings(both.into()).await, [0, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_in_vain_ends_in_time() {
        let contention = Contention::default();
        let _stuck = first_in_queue(&contention, "a");
        assert_eq!(beginnings(vec![enter(&contention, "a")]).await, [10]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_failed_condition_ends_the_queue_of_its_own_item() {
        let failed = Some(CancellationReason::ConditionFailed);
        for (reasons, expected) in [([failed, None], [0, 0]), ([None, failed], [0, 1])] {
            let contention = Contention::default();
            let mut first = first_in_queue(&contention, "ab");
            let others = ["a", "a"].map(|it| enter(&contention, it));
            first.note(&reasons);
            drop(first);
            assert_eq!(beginnings(others.into()).await, expected);
            assert!(contention.queues.lock().is_empty());
        }
    }
}
