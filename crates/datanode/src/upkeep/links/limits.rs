//! Limits what the feeders of a node send, so that they overload neither a link nor an index.
//!
//! Feeders share the network and the other nodes with clients' writes. If they sent all that they
//! have, those writes would wait behind it. Two limits prevent that.
//!
//! A *congestion window* limits the bytes in flight to one table on one node. It begins at 512 KiB,
//! so four commands of 128 KiB run at once. If such a command fills the window and gets its answer
//! within a second, the window grows by half of the command, 64 KiB. An attempt that takes longer
//! shrinks the window by as much. The window stays between 512 KiB and 32 MiB.
//!
//! A *retry budget* limits the large commands that the feeders repeat for one table. It is a *token
//! bucket* that holds 2 MiB and gains 128 KiB a second. So the feeders may repeat about 16 commands
//! of 128 KiB at once, and then one a second. A repeat that succeeds returns twice its cost.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use locks::Mutex;
use model::{NodeId, TableId};
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// The size of a new window, and the least of any.
const MIN_WINDOW_BYTES: usize = 512 << 10;
/// The largest size of a window.
const MAX_WINDOW_BYTES: usize = 32 << 20;
/// With so many windows, those that are not in use are forgotten.
const MOST_WINDOWS: usize = 4096;
/// A slower answer shows a queue, in which clients' writes wait too.
const QUEUE_TIME: Duration = Duration::from_secs(1);
/// Repeats that fail may send this many bytes a second to one table.
const REPEAT_BYTES_PER_SECOND: u32 = 128 << 10;
/// An unused budget saves up that rate for at most this long.
const REPEAT_BURST: Duration = Duration::from_secs(16);

/// See the [module](self).
#[derive(Default)]
pub(crate) struct Limits {
    /// The window for each node and table. So a stuck table holds up no other.
    windows: Mutex<BTreeMap<(NodeId, TableId), Arc<Window>>>,
    /// Until when each table's budget for repeats is spent. A table without an entry has all of it.
    spent_until: Mutex<BTreeMap<TableId, Instant>>,
}

/// A congestion window.
struct Window {
    /// Has a permit for each byte that is not in flight.
    free: Semaphore,
    /// The size of the window.
    bytes: Mutex<usize>,
}

/// The time in which the budget for repeats gains this many bytes.
fn cost(bytes: usize) -> Duration {
    Duration::from_secs(bytes as u64) / REPEAT_BYTES_PER_SECOND
}

impl Limits {
    fn window(&self, to: (NodeId, TableId)) -> Arc<Window> {
        let mut windows = self.windows.lock();
        if windows.len() >= MOST_WINDOWS {
            windows.retain(|_, it| Arc::strong_count(it) > 1);
        }
        Arc::clone(windows.entry(to).or_insert_with(|| {
            Arc::new(Window {
                free: Semaphore::new(MIN_WINDOW_BYTES),
                bytes: Mutex::new(MIN_WINDOW_BYTES),
            })
        }))
    }

    /// Runs an attempt when its window has room. A full window grows with quick answers, and
    /// any window shrinks with slow ones.
    pub(super) async fn in_window<T>(
        &self,
        to: (NodeId, TableId),
        bytes: usize,
        attempt: impl Future<Output = Option<T>>,
    ) -> Option<T> {
        let window = self.window(to);
        // A larger command must fit into the smallest window too.
        let bytes = bytes.min(MIN_WINDOW_BYTES);
        let mut permit = window.free.acquire_many(bytes as u32).await.ok()?;
        let begun = Instant::now();
        let was_full = window.free.available_permits() < bytes;
        let answer = attempt.await;
        let mut size = window.bytes.lock();
        let step = bytes / 2;
        if begun.elapsed() > QUEUE_TIME {
            // The window shrinks by permits that this attempt does not return.
            if let Some(less) = permit.split(step.min(*size - MIN_WINDOW_BYTES)) {
                *size -= less.num_permits();
                less.forget();
            }
        } else if was_full && answer.is_some() {
            let more = step.min(MAX_WINDOW_BYTES - *size);
            *size += more;
            window.free.add_permits(more);
        }
        answer
    }

    /// Takes the bytes of a repeat from the table's budget, unless that is used up.
    pub(super) fn take_repeat(&self, table: TableId, bytes: usize) -> bool {
        let mut all = self.spent_until.lock();
        let now = Instant::now();
        all.retain(|_, until| *until > now);
        let until = all.entry(table).or_insert(now);
        let has_room = *until < now + REPEAT_BURST;
        if has_room {
            *until += cost(bytes);
        }
        has_room
    }

    /// A repeat that was applied pays for two more, so all follow quickly after an election.
    pub(super) fn repeat_applied(&self, table: TableId, bytes: usize) {
        if let Some(until) = self.spent_until.lock().get_mut(&table) {
            *until = until
                .checked_sub(2 * cost(bytes))
                .unwrap_or_else(Instant::now);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_window_fills_a_link_and_keeps_its_queue_short() {
        // Each command takes so long on the link, and 100 ms more for its answer.
        for millis in [1, 100] {
            let (limits, link, begun) = (
                Limits::default(),
                tokio::sync::Mutex::new(()),
                Instant::now(),
            );
            let attempt = || async {
                let (sent, turn) = (Instant::now(), link.lock().await);
                sleep(Duration::from_millis(millis)).await;
                drop(turn);
                sleep(Duration::from_millis(100)).await;
                Some(sent.elapsed())
            };
            let times = join_all(
                (0..2000).map(|_| limits.in_window((NodeId(1), TableId(1)), 100_000, attempt())),
            )
            .await;
            assert!(times.into_iter().flatten().max().unwrap() < 2 * QUEUE_TIME);
            assert!(begun.elapsed() < Duration::from_millis(2000 * millis + 3000));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_repeats_that_fail_use_up_the_budget_of_their_table() {
        let (limits, bytes) = (Limits::default(), REPEAT_BYTES_PER_SECOND as usize);
        let allowed = |table| {
            (0..100)
                .filter(|_| limits.take_repeat(TableId(table), bytes))
                .count()
        };
        assert_eq!([allowed(1), allowed(1), allowed(2)], [16, 0, 16]);
        sleep(Duration::from_secs(3)).await;
        assert_eq!(allowed(1), 3);
        limits.repeat_applied(TableId(1), bytes);
        assert_eq!(allowed(1), 2);
    }
}
