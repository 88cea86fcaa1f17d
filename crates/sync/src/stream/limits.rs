//! What the streams of all tables share: memory, and the rate of `DescribeStream`.
//!
//! A page's size is known only after it has arrived. So a request reserves twice the size of the
//! table's recent pages, and then returns what it does not need.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

use crate::limits::{Held, Memory};

pub(super) const MIB: usize = 1 << 20;
/// For the pages of all tables. One table gets half.
const ALL_BYTES: usize = 32 * MIB;
/// The largest reservation. All stalled shards together get as much.
const MAX_PAGE_BYTES: usize = 12 * MIB;
/// DynamoDB allows 10 calls a second. Half of them are left to other consumers.
const LIST_GAP: Duration = Duration::from_millis(200);

/// Clones share the limits.
#[derive(Clone)]
pub(crate) struct Limits {
    all: Arc<Memory>,
    stalled: Arc<Memory>,
    next_list: Arc<Mutex<Instant>>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            all: Arc::new(Memory::new(ALL_BYTES)),
            stalled: Arc::new(Memory::new(MAX_PAGE_BYTES)),
            next_list: Arc::new(Mutex::new(Instant::now())),
        }
    }
}

/// One table's part of the limits.
pub(super) struct Share {
    limits: Limits,
    own: Mutex<Memory>,
    page_bytes: AtomicUsize,
}

impl Share {
    pub(super) fn new(limits: &Limits) -> Self {
        Self {
            limits: limits.clone(),
            own: Mutex::new(limits.all.half()),
            page_bytes: AtomicUsize::new(2 * MIB),
        }
    }

    pub(super) async fn turn_to_list(&self) {
        let mut next = self.limits.next_list.lock().await;
        sleep_until(*next).await;
        *next = Instant::now() + LIST_GAP;
    }

    /// A shard is *stalled* if its last request failed slowly. It then competes only with its like.
    pub(super) async fn reserve(&self, is_stalled: bool) -> Held {
        if is_stalled {
            return self.limits.stalled.take(self.estimate()).await;
        }
        // Requests queue at the lock, so that each one uses the newest estimate.
        let own = self.own.lock().await;
        own.take(self.estimate()).await
    }

    fn estimate(&self) -> usize {
        (2 * self.page_bytes.load(Ordering::Relaxed)).clamp(MIB / 2, MAX_PAGE_BYTES)
    }

    /// Shrinks a reservation to the size of its page.
    pub(super) fn settle(&self, memory: &mut Held, bytes: usize) {
        let recent = self.page_bytes.load(Ordering::Relaxed);
        let recent = bytes.max(recent - recent / 32);
        self.page_bytes.store(recent, Ordering::Relaxed);
        memory.shrink_to(bytes);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn stalled_shards_and_a_stuck_table_leave_memory_to_the_others() {
        let limits = Limits::default();
        let (stuck, other) = (Share::new(&limits), Share::new(&limits));
        let all = |is_stalled| {
            std::iter::from_fn(|| stuck.reserve(is_stalled).now_or_never()).collect::<Vec<_>>()
        };
        let (stalled, mut pages) = (all(true), all(false));
        assert_eq!((stalled.len(), pages.len()), (3, 4));
        assert!(other.reserve(false).now_or_never().is_some());
        stuck.settle(&mut pages[0], 100);
        assert_eq!(all(false).len(), 1);
    }
}
