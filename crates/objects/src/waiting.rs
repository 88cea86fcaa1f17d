//! Bounds how long a request waits for a store, and how many threads a directory can hold.
//!
//! A share whose server is dead blocks each call until the server is back, and nothing can cancel
//! such a call. So calls run on threads of their own, which neither the runtime's other work nor its
//! shutdown waits for. A call keeps its place until its thread returns.

use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::{Semaphore, oneshot};

/// How long an answer may take, plus the time for its bytes at [`SLOWEST_BYTES_PER_SECOND`].
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
const SLOWEST_BYTES_PER_SECOND: u64 = 64 << 10;
const MOST_THREADS: usize = 32;

pub(crate) async fn in_time<T>(bytes: u64, request: impl Future<Output = T>) -> io::Result<T> {
    let limit = ANSWER_TIMEOUT + Duration::from_secs(bytes / SLOWEST_BYTES_PER_SECOND);
    tokio::time::timeout(limit, request).await.map_err(|_| {
        let message = format!("no answer within {} s", limit.as_secs());
        io::Error::new(ErrorKind::TimedOut, message)
    })
}

/// The threads of one directory.
pub(crate) struct Threads(Arc<Semaphore>);

/// The one who waits for some work.
pub(crate) struct Caller(Weak<AtomicBool>);

impl Caller {
    /// Reports progress, which extends the timeout. Fails if the caller has given up.
    pub(crate) fn keep_waiting(&self) -> io::Result<()> {
        let has_advanced = self.0.upgrade().ok_or(ErrorKind::TimedOut)?;
        has_advanced.store(true, Ordering::Relaxed);
        Ok(())
    }
}

impl Threads {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Semaphore::new(MOST_THREADS)))
    }

    /// Runs work whose longest step moves so many bytes.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        bytes: u64,
        work: impl FnOnce(&Caller) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let place = in_time(bytes, Arc::clone(&self.0).acquire_owned()).await?;
        let has_advanced = Arc::new(AtomicBool::new(false));
        let caller = Caller(Arc::downgrade(&has_advanced));
        let (sender, mut result) = oneshot::channel();
        let thread = std::thread::Builder::new().name("store".to_owned());
        thread.spawn(move || {
            let _place = place;
            let _ = sender.send(work(&caller));
        })?;
        loop {
            match in_time(bytes, &mut result).await {
                Err(_) if has_advanced.swap(false, Ordering::Relaxed) => {}
                ended => return ended?.map_err(io::Error::other)?,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{OnceLock, mpsc};

    use super::*;

    #[test]
    fn hung_calls_hold_few_threads_and_no_runtime_and_stop_when_they_wake() {
        let runtime = |is_paused| {
            let mut builder = tokio::runtime::Builder::new_current_thread();
            builder
                .enable_time()
                .start_paused(is_paused)
                .build()
                .unwrap()
        };
        let (threads, share) = (Threads::new(), Arc::new(OnceLock::new()));
        let (woken, stopped) = mpsc::channel();
        for _ in 0..3 * MOST_THREADS {
            let (share, woken) = (Arc::clone(&share), woken.clone());
            let call = threads.run(0, move |caller| {
                share.wait();
                woken
                    .send(caller.keep_waiting().is_err())
                    .map_err(io::Error::other)
            });
            let error = runtime(true).block_on(call).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::TimedOut);
        }
        drop(woken);
        share.set(()).unwrap();
        assert_eq!(stopped.iter().collect::<Vec<_>>(), [true; MOST_THREADS]);
        runtime(false)
            .block_on(threads.run(0, Caller::keep_waiting))
            .unwrap();
    }
}
