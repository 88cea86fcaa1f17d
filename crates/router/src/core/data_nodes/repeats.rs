//! Keeps repeats from feeding an overload.
//!
//! If a node has not answered in time, the router repeats the operation at another replica. That
//! helps if the node is stuck. If it is only busy, the repeats add load and cause more timeouts: a
//! *retry storm*. So the router has a *retry budget*. While the node is known to work on the
//! operation, a repeat takes *tokens* from the budget, and ten successes earn one.
//!
//! For example, the full budget has 128 tokens. A read takes one, and a write of 4 KiB takes five.
//! When the budget is empty, 1,000 successes pay for 100 repeated reads, so repeats add at most a
//! tenth to the load. An operation without tokens goes on waiting for its node.
//!
//! | operation | the node counts as working if |
//! |---|---|
//! | an eventual read | bytes of answers arrive from it |
//! | any other | also, it has recently completed a similar operation that had waited half as long |
//! | a large write between regions | as above, or its connection lasts |
//! | a bulk read between regions | as above, or bytes of answers arrive. A follower that relays it needs only its connection |
//!
//! The second condition tells a queue from a shard that needs a new leader. A node with a hung disk
//! meets the first one, because it answers from its cache. So a repeat that succeeds in time gets
//! its tokens back: it has found a replica with room. Such repeats are beyond the tenth.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use locks::Mutex;
use model::NodeId;
use tokio::time::Instant;

use super::policy::{Kind, Owed};
use crate::core::recent::Recent;

/// The budget counts successes. So many make a token.
const TOKEN: usize = 10;
/// Enough for all reads of a batch.
const FULL: usize = 128 * TOKEN;
/// A command takes a further token for each so many bytes.
const TOKEN_BYTES: usize = 1024;

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Repeats {
    /// What is left for repeats, in successes. It is at most [`FULL`].
    budget: AtomicUsize,
    /// A success is slow if it takes this long.
    slow: Duration,
    /// The slowest recent success of each node, for each kind of operation.
    slowest: Mutex<Recent<Source, SlowSuccess>>,
}

/// The operations whose durations are compared with each other.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Source {
    /// The node that executes them.
    node: NodeId,
    /// Their kind. Writes can be slow while reads are fast.
    kind: Kind,
}

/// An operation that has succeeded after a long wait.
#[derive(Debug, Clone, Copy)]
struct SlowSuccess {
    /// When its answer arrived.
    ended: Instant,
    /// The time from sending it to its answer.
    took: Duration,
}

/// What a repeat with a command of this size costs, in successes.
fn price(bytes: usize) -> usize {
    TOKEN * (1 + bytes / TOKEN_BYTES)
}

impl Repeats {
    pub(super) fn new(attempt_timeout: Duration) -> Self {
        Self {
            budget: AtomicUsize::new(FULL),
            slow: attempt_timeout / 2,
            slowest: Mutex::new(Recent::new(4096)),
        }
    }

    /// Takes the tokens for a repeat with a command of this size, if the budget has them.
    pub(super) fn take(&self, bytes: usize) -> bool {
        let take = |left: usize| left.checked_sub(price(bytes));
        self.budget.try_update(Relaxed, Relaxed, take).is_ok()
    }

    /// Returns the tokens of a repeat that has succeeded.
    pub(super) fn give_back(&self, bytes: usize) {
        self.earn(price(bytes));
    }

    /// A full budget is only read, so the cores of a healthy router don't contend for it.
    fn earn(&self, amount: usize) {
        let add = |left: usize| (left < FULL).then(|| FULL.min(left + amount));
        let _ = self.budget.try_update(Relaxed, Relaxed, add);
    }

    /// Earns a tenth of a token, and remembers the success if it was slow.
    pub(super) fn note_success(&self, node: NodeId, kind: Kind, sent: Instant) {
        self.earn(1);
        let now = Instant::now();
        let took = now - sent;
        if took >= self.slow {
            let source = Source { node, kind };
            let mut slowest = self.slowest.lock();
            let replaces = |known: SlowSuccess| {
                let is_outdated = now - known.ended >= self.slow;
                took >= known.took || is_outdated
            };
            if slowest.get(&source).is_none_or(replaces) {
                slowest.insert(source, SlowSuccess { ended: now, took });
            }
        }
    }

    fn slowest_success(&self, node: NodeId, kind: Kind) -> Option<SlowSuccess> {
        self.slowest.lock().get(&Source { node, kind })
    }

    /// After this time without an answer, a node counts as silent. That is less than the timeout,
    /// which begins before the attempt is sent. A node that runs many long reads at once gets more.
    pub(super) fn longest_silence(&self, kind: Kind, owed: Owed) -> Duration {
        let usual = owed.timeout * 3 / 4;
        match self.slowest_success(owed.node, kind) {
            Some(read) if kind == Kind::EventualRead && read.ended.elapsed() <= read.took => {
                read.took.max(usual)
            }
            _ => usual,
        }
    }

    /// Whether a node that sends answers counts as working on this attempt.
    pub(super) fn is_queued(&self, kind: Kind, owed: Owed) -> bool {
        if kind == Kind::EventualRead {
            return true;
        }
        let slowest = self.slowest_success(owed.node, kind);
        // The router does not see the answers to cancelled attempts, which may fill the queue for a while.
        let is_similar = |success: SlowSuccess| {
            let is_recent = success.ended.elapsed() <= owed.timeout.max(success.took);
            is_recent && success.took >= owed.waited / 2
        };
        slowest.is_some_and(is_similar) && !mutant!(SlowWritesRepeated)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(1);
    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn ten_successes_pay_for_a_small_repeat_and_none_for_a_huge_one() {
        let repeats = Repeats::new(SECOND);
        let spend = || (0..1000).filter(|_| repeats.take(0)).count();
        assert!(!repeats.take(256 << 10));
        assert_eq!(spend(), 128);
        for (successes, tokens) in [(9, 0), (21, 3), (5000, 128)] {
            for _ in 0..successes {
                repeats.note_success(NODE, Kind::EventualRead, Instant::now());
            }
            assert_eq!(spend(), tokens);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_is_queued_while_others_end_after_a_similar_wait() {
        let (repeats, sent) = (Repeats::new(SECOND), Instant::now());
        let is_queued = |kind, seconds: u32| {
            let owed = Owed {
                node: NODE,
                waited: seconds * SECOND,
                timeout: SECOND,
            };
            repeats.is_queued(kind, owed)
        };
        tokio::time::advance(2 * SECOND).await;
        assert!(!is_queued(Kind::Write, 2));
        repeats.note_success(NODE, Kind::Write, sent);
        assert!(is_queued(Kind::Write, 2));
        assert!(!is_queued(Kind::Write, 5) && !is_queued(Kind::ConsistentRead, 2));
        tokio::time::advance(3 * SECOND).await;
        assert!(!is_queued(Kind::Write, 2));
    }
}
