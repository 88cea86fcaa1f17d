//! Limits what the feeders of a node send, so that a slow link or a busy index gets no flood.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use locks::Mutex;
use model::{NodeId, TableId};
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// The least and the most bytes under way to one table on one node. A stuck table holds up no other.
const WINDOW_BYTES: (usize, usize) = (512 << 10, 32 << 20);
/// With so many windows, those that are not in use are forgotten.
const MOST_WINDOWS: usize = 4096;
/// A slower answer shows a queue, in which clients' writes wait too.
const QUEUE_TIME: Duration = Duration::from_secs(1);
/// Repeats that fail may send so many bytes a second to one table, after a burst of so many seconds.
const REPEAT_BYTES_PER_SECOND: u32 = 128 << 10;
const REPEAT_BURST: Duration = Duration::from_secs(16);

/// See the [module](self).
#[derive(Default)]
pub(crate) struct Limits {
    windows: Mutex<BTreeMap<(NodeId, TableId), Arc<Window>>>,
    /// Until when each table's budget for repeats is spent.
    spent_until: Mutex<BTreeMap<TableId, Instant>>,
}

struct Window {
    free: Semaphore,
    bytes: Mutex<usize>,
}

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
                free: Semaphore::new(WINDOW_BYTES.0),
                bytes: Mutex::new(WINDOW_BYTES.0),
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
        let (least, most) = WINDOW_BYTES;
        let (window, bytes) = (self.window(to), bytes.min(least));
        let mut permit = window.free.acquire_many(bytes as u32).await.ok()?;
        let (begun, was_full) = (Instant::now(), window.free.available_permits() < bytes);
        let answer = attempt.await;
        let mut size = window.bytes.lock();
        if begun.elapsed() > QUEUE_TIME {
            if let Some(less) = permit.split((bytes / 2).min(*size - least)) {
                *size -= less.num_permits();
                less.forget();
            }
        } else if was_full && answer.is_some() {
            let more = (bytes / 2).min(most - *size);
            *size += more;
            window.free.add_permits(more);
        }
        answer
    }

    /// Takes the bytes of a repeat from the table's budget, unless that is used up.
    pub(super) fn take_repeat(&self, table: TableId, bytes: usize) -> bool {
        let (mut all, now) = (self.spent_until.lock(), Instant::now());
        all.retain(|_, until| *until > now);
        let until = all.entry(table).or_insert(now);
        let has_room = *until < now + REPEAT_BURST;
        *until += cost(bytes) * u32::from(has_room);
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
