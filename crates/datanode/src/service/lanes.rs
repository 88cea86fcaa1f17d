//! Limits the threads that one stream takes for reads from disk.
//!
//! The whole process shares a pool of threads that may block. If each read took one, a disk that
//! hangs would use them up, and stop a router in the same process too. So each stream has a
//! *bulkhead*: it takes at most 32 threads, and its further reads wait in a queue.
//!
//! For example, 1,000 reads arrive while the disk hangs. Then 32 of them block a thread each, and
//! 968 wait without one. When the disk answers again, the same threads run them in their order.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

use environment::Offload;
use locks::Mutex;
use tokio::runtime::Handle;
use tokio::time::Instant;
use watchdog::tasks::spawn_owned_on;

/// Enough to keep a fast disk busy.
const MOST_THREADS: usize = 32;

/// So many short reads may wait for each other.
const MOST_GATHERED: usize = 8;
/// With this many threads at work, reads are not short.
const BUSY_THREADS: usize = 4;
/// A longer read has waited for the disk, and the others of its group probably will.
const LONGEST_SHORT: Duration = Duration::from_micros(200);

pub(super) type Work = Box<dyn FnOnce() + Send>;

/// The queue needs no limit, because the node's operations in flight have one.
#[derive(Clone)]
pub(super) struct Lanes {
    /// Provides the threads.
    offload: Offload,
    /// The runtime that owns those threads.
    runtime: Handle,
    /// Shared by all clones and their threads.
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// The work that waits for a thread, the oldest first.
    waiting: VecDeque<Work>,
    /// The number of threads that this stream has taken.
    threads: usize,
    /// The short reads for the newest thread that has not begun.
    gathering: Weak<Mutex<Option<Vec<Work>>>>,
}

impl Lanes {
    /// Must be called within a runtime.
    pub(super) fn new(offload: Offload) -> Self {
        Self {
            offload,
            runtime: Handle::current(),
            state: Arc::default(),
        }
    }

    /// Like [`Self::run`], for a read that should be short. Waking a thread costs more than such a
    /// read, so it joins others whose thread has not begun yet.
    pub(super) fn run_short(&self, work: Work) {
        let mut state = self.state.lock();
        if state.threads < BUSY_THREADS
            && let Some(group) = state.gathering.upgrade()
            && let Some(group) = group.lock().as_mut().filter(|it| it.len() < MOST_GATHERED)
        {
            return group.push(work);
        }
        let group = Arc::new(Mutex::new(Some(vec![work])));
        state.gathering = Arc::downgrade(&group);
        drop(state);
        let lanes = self.clone();
        self.run(Box::new(move || {
            let group = group.lock().take();
            lanes.run_group(group.unwrap_or_default());
        }));
    }

    /// Gives one thread to several reads that should be short.
    pub(super) fn run_together(&self, group: Vec<Work>) {
        let lanes = self.clone();
        self.run(Box::new(move || lanes.run_group(group)));
    }

    /// For short work that never waits for the disk.
    pub(super) fn run_as_task(&self, work: impl FnOnce() + Send + 'static) {
        spawn_owned_on(&self.runtime, async move { work() });
    }

    /// Runs one read after the other while they are short. The rest then get their own threads.
    fn run_group(&self, group: Vec<Work>) {
        let mut rest = group.into_iter();
        for work in rest.by_ref() {
            let begun = Instant::now();
            guarded(work);
            if begun.elapsed() > LONGEST_SHORT {
                break;
            }
        }
        rest.for_each(|work| self.run(work));
    }

    /// Gives the work a thread, or queues it if the stream has all of its threads.
    pub(super) fn run(&self, work: Work) {
        {
            let mut state = self.state.lock();
            if state.threads == MOST_THREADS {
                return state.waiting.push_back(work);
            }
            state.threads += 1;
        }
        let state = Arc::clone(&self.state);
        self.offload.spawn(&self.runtime, move || {
            let mut next = Some(work);
            while let Some(work) = next {
                guarded(work);
                let mut state = state.lock();
                next = state.waiting.pop_front();
                if next.is_none() {
                    state.threads -= 1;
                }
            }
        });
    }
}

/// Work that panics answers when it is dropped. It must cost neither other work nor the thread's place.
fn guarded(work: Work) {
    pulse::beat();
    let _ = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
}

#[cfg(test)]
mod tests {
    use locks::RwLock;
    use tokio::sync::mpsc;

    use super::*;

    #[test]
    fn short_reads_share_a_thread_that_has_not_begun_unless_many_are_at_work() {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.max_blocking_threads(1).build().unwrap();
        let (release, held) = std::sync::mpsc::channel::<()>();
        runtime.spawn_blocking(move || held.recv());
        let lanes = runtime.block_on(async { Lanes::new(Offload::Threads) });
        let (done, results) = std::sync::mpsc::channel();
        let read = |number| {
            let done = done.clone();
            lanes.run_short(Box::new(move || done.send(number).unwrap()));
            lanes.state.lock().threads
        };
        let gathered = (BUSY_THREADS - 1) * MOST_GATHERED;
        for number in 0..gathered {
            assert_eq!(read(number), 1 + number / MOST_GATHERED);
        }
        assert_eq!(
            [gathered, gathered + 1].map(read),
            [BUSY_THREADS, BUSY_THREADS + 1]
        );
        drop(release);
        let mut all: Vec<_> = results.iter().take(gathered + 2).collect();
        all.sort_unstable();
        assert!(all.into_iter().eq(0..gathered + 2));
        read(0);
        assert_eq!(results.recv(), Ok(0));
    }

    #[tokio::test]
    async fn after_a_slow_read_the_others_of_its_group_do_not_wait_for_each_other() {
        let (from_last, heard) = std::sync::mpsc::channel();
        let (done, mut results) = mpsc::unbounded_channel();
        Lanes::new(Offload::Threads).run_group(vec![
            Box::new(|| std::thread::sleep(2 * LONGEST_SHORT)),
            Box::new(move || {
                let heard = heard.recv_timeout(Duration::from_secs(60));
                done.send(heard).unwrap();
            }),
            Box::new(move || from_last.send(()).unwrap()),
        ]);
        assert_eq!(results.recv().await, Some(Ok(())));
    }

    #[tokio::test]
    async fn reads_of_a_hung_disk_wait_without_threads_and_all_run_later() {
        let lanes = Lanes::new(Offload::Threads);
        let disk = Arc::new(RwLock::new(7));
        let (done, mut results) = mpsc::unbounded_channel();
        {
            let _hung = disk.write();
            for _ in 0..1000 {
                let (disk, done) = (Arc::clone(&disk), done.clone());
                lanes.run(Box::new(move || done.send(*disk.read()).unwrap()));
            }
            assert_eq!(lanes.state.lock().waiting.len(), 1000 - MOST_THREADS);
        }
        for _ in 0..1000 {
            assert_eq!(results.recv().await, Some(7));
        }
    }
}
