//! A backup store that is slow, fails, loses answers and lands writes late. Its clock is right.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use backup::{Entry, MemoryStore, Store, StoreError};
use bytes::Bytes;
use futures::FutureExt as _;
use locks::Mutex;
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::rng::Rng;
use crate::true_time::TrueTime;

/// The longest time that a request takes without a fault, in milliseconds.
const USUAL_MILLIS: u64 = 12;
/// A write that seemed to fail lands within this time, in milliseconds.
const LATE_MILLIS: u64 = 3_000;

/// The faults of the store. The shares are probabilities for each request.
#[derive(Debug, Clone, Copy, Default)]
pub struct StoreFaults {
    /// A request takes up to this much longer, in milliseconds.
    pub slow_millis: u64,
    /// A request fails, and has no effect.
    pub fail: f64,
    /// A write has its effect, and then fails.
    pub lose_answer: f64,
    /// A write fails, and has its effect later.
    pub late: f64,
}

#[derive(Debug)]
pub struct SimulatedStore {
    files: Arc<MemoryStore>,
    time: TrueTime,
    is_directory: bool,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    rng: Rng,
    faults: StoreFaults,
    /// Writes on their way, with their times of arrival. They outlive their senders.
    under_way: Vec<(u64, Write, oneshot::Sender<()>)>,
}

#[derive(Debug)]
enum Write {
    Put(String, Bytes),
    Delete(Vec<String>),
}

impl State {
    fn delay_millis(&mut self) -> u64 {
        self.rng.between(1, USUAL_MILLIS + self.faults.slow_millis)
    }
}

impl SimulatedStore {
    pub fn new(mut rng: Rng, time: TrueTime) -> Self {
        let clock = time.clone();
        Self {
            files: Arc::new(MemoryStore::new(move || clock.wall_millis())),
            time,
            is_directory: rng.chance(0.5),
            state: Mutex::new(State {
                rng,
                faults: StoreFaults::default(),
                under_way: Vec::new(),
            }),
        }
    }

    /// The files, without delays and faults.
    pub fn files(&self) -> Arc<MemoryStore> {
        Arc::clone(&self.files)
    }

    pub fn set_faults(&self, faults: StoreFaults) {
        self.state.lock().faults = faults;
    }

    /// Lands the writes that are due.
    pub fn advance(&self, now: u64) {
        let mut state = self.state.lock();
        for (_, write, landed) in state.under_way.extract_if(.., |(due, ..)| *due <= now) {
            // The store in memory never waits or fails.
            let _ = match write {
                Write::Put(path, content) => self.files.put(&path, content).now_or_never(),
                Write::Delete(paths) => self.files.delete(&paths).now_or_never(),
            };
            let _ = landed.send(());
        }
    }

    /// One way between a router and the store.
    async fn travel(&self) -> Result<(), StoreError> {
        let (millis, fails) = {
            let mut state = self.state.lock();
            let share = state.faults.fail;
            (state.delay_millis(), state.rng.chance(share))
        };
        sleep(Duration::from_millis(millis)).await;
        if fails { Err(injected()) } else { Ok(()) }
    }

    async fn read<T>(
        &self,
        read: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, StoreError> {
        self.travel().await?;
        let found = read.await;
        self.travel().await?;
        found
    }

    async fn write(&self, write: Write) -> Result<(), StoreError> {
        self.travel().await?;
        let (landed, has_landed) = oneshot::channel();
        let is_answered = {
            let mut state = self.state.lock();
            let faults = state.faults;
            let is_late = state.rng.chance(faults.late);
            let millis = if is_late {
                state.rng.between(1, LATE_MILLIS)
            } else {
                state.delay_millis()
            };
            let due = self.time.micros() + millis * 1000;
            state.under_way.push((due, write, landed));
            if is_late {
                return Err(injected());
            }
            !state.rng.chance(faults.lose_answer)
        };
        let has_landed = has_landed.await.ok();
        has_landed.filter(|()| is_answered).ok_or_else(injected)
    }
}

fn injected() -> StoreError {
    StoreError("injected".to_owned())
}

#[async_trait]
impl Store for SimulatedStore {
    async fn put(&self, path: &str, content: Bytes) -> Result<(), StoreError> {
        self.write(Write::Put(path.to_owned(), content)).await
    }

    async fn get(&self, path: &str, range: Range<u64>) -> Result<Option<Bytes>, StoreError> {
        self.read(self.files.get(path, range)).await
    }

    async fn list(&self, folder: &str, after: &str) -> Result<Vec<Entry>, StoreError> {
        self.read(self.files.list(folder, after)).await
    }

    fn is_directory(&self) -> bool {
        self.is_directory
    }

    async fn folders(&self, folder: &str) -> Result<Vec<String>, StoreError> {
        self.read(self.files.folders(folder)).await
    }

    async fn delete(&self, paths: &[String]) -> Result<(), StoreError> {
        self.write(Write::Delete(paths.to_vec())).await
    }
}
