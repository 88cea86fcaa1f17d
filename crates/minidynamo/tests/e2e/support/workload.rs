//! Writers that record the answer to every write.
//!
//! Each key belongs to one writer, which writes it repeatedly with values that are never used
//! twice. So the possible values of a key follow from the answers:
//!
//! | answer to the put of a value | may a read return the value? |
//! |---|---|
//! | confirmed, and no later put of the key is confirmed | yes. It must, unless the outcome of a put is unknown |
//! | confirmed, and a later put as well | no |
//! | outcome unknown | yes, at any later time |
//! | refused | never |

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use api::Reason;
use api::v1::TableDescription;
use futures::StreamExt;
use locks::{Mutex, watch};
use model::ShardId;
use tokio::task::JoinSet;

use super::{Failure, Kv, Shards, eventually, now_and_then};

/// What to write.
#[derive(Debug, Clone)]
pub(crate) struct WorkloadOptions {
    /// Each writer uses all of them in turn.
    pub(crate) tables: Vec<String>,
    pub(crate) writers: usize,
    /// Number of keys per writer, over all tables.
    pub(crate) keys: usize,
    /// Values are padded to this many bytes.
    pub(crate) value_bytes: usize,
    /// The writers stop after this many confirmed writes in total.
    pub(crate) confirmed: usize,
}

/// The result of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WriteResult {
    /// With this version.
    Confirmed(u64),
    /// Certainly not applied.
    Refused(Reason),
    /// `OUTCOME_UNKNOWN`, or the connection was lost.
    Unknown,
}

impl WriteResult {
    /// Classifies the answer to a put.
    pub(crate) fn of_put(answer: &Result<u64, Failure>) -> Self {
        match answer {
            Ok(version) => Self::Confirmed(*version),
            Err(Failure::Said(error)) if error.reason != Reason::OutcomeUnknown => {
                Self::Refused(error.reason)
            }
            Err(_) => Self::Unknown,
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Write {
    pub(crate) table: String,
    pub(crate) key: String,
    pub(crate) value: String,
    pub(crate) started: Instant,
    pub(crate) ended: Instant,
    pub(crate) outcome: WriteResult,
}

impl Write {
    fn took(&self) -> Duration {
        self.ended - self.started
    }
}

/// A set of running writers.
pub(crate) struct Workload {
    shared: Arc<Shared>,
    writers: JoinSet<()>,
}

struct Shared {
    options: WorkloadOptions,
    routers: Vec<String>,
    stop: AtomicBool,
    confirmed: watch::Sender<usize>,
    history: Mutex<Vec<Write>>,
}

impl Workload {
    /// Starts the writers with these routers. A writer whose router does not answer switches to the
    /// next one.
    pub(crate) fn start(options: WorkloadOptions, routers: Vec<String>) -> Self {
        let shared = Arc::new(Shared {
            options,
            routers,
            stop: AtomicBool::new(false),
            confirmed: watch::Sender::new(0),
            history: Mutex::default(),
        });
        let mut writers = JoinSet::new();
        for writer in 0..shared.options.writers {
            writers.spawn(Arc::clone(&shared).write(writer));
        }
        Self { shared, writers }
    }

    /// Waits until this many writes are confirmed.
    pub(crate) async fn reach(&mut self, confirmed: usize, within: Duration) {
        let mut count = self.shared.confirmed.subscribe();
        let reached = count.wait_for(|&count| count >= confirmed);
        tokio::select! {
            reached = tokio::time::timeout(within, reached) => assert!(
                reached.is_ok(),
                "{} of {confirmed} writes confirmed within {within:?}; others: {:?}",
                self.confirmed(),
                self.history().unconfirmed()
            ),
            // If a writer's assertion has failed, fail the test now.
            Some(ended) = self.writers.join_next() => ended.unwrap(),
        }
    }

    /// The number of confirmed writes so far.
    pub(crate) fn confirmed(&self) -> usize {
        *self.shared.confirmed.borrow()
    }

    /// All writes that have ended so far.
    pub(crate) fn history(&self) -> History {
        History(self.shared.history.lock().clone())
    }

    /// Waits until the writers have confirmed all their writes.
    pub(crate) async fn finish(mut self, within: Duration) -> History {
        self.reach(self.shared.options.confirmed, within).await;
        self.stop().await
    }

    /// Stops the writers after their current writes.
    pub(crate) async fn stop(mut self) -> History {
        self.shared.stop.store(true, Ordering::Relaxed);
        while let Some(ended) = self.writers.join_next().await {
            ended.unwrap();
        }
        History(std::mem::take(&mut *self.shared.history.lock()))
    }
}

impl Shared {
    async fn write(self: Arc<Self>, writer: usize) {
        let mut routers = (0..self.routers.len()).cycle().skip(writer);
        let mut kv = Kv::new(&self.routers[routers.next().unwrap()]);
        let mut keys: BTreeMap<(String, String), Expected> = BTreeMap::new();
        let mut ticks = now_and_then();
        for n in 0.. {
            let done = *self.confirmed.borrow() >= self.options.confirmed;
            if done || self.stop.load(Ordering::Relaxed) {
                return;
            }
            let table = self.options.tables[n % self.options.tables.len()].clone();
            let key = format!("writer{writer}-key{}", n % self.options.keys);
            let mut value = format!("writer{writer}-value{n}-");
            let fill = self.options.value_bytes.saturating_sub(value.len());
            value.extend(std::iter::repeat_n('.', fill));

            let started = Instant::now();
            let answer = kv.put(&table, key.as_str(), value.as_str()).await;
            let ended = Instant::now();
            let outcome = WriteResult::of_put(&answer);
            let expected = keys.entry((table.clone(), key.clone())).or_default();
            expected.note(&value, outcome);
            if n % 8 == 0
                && let Ok(read) = kv.get(&table, key.as_str()).await
            {
                expected.check(&table, &key, read.as_deref());
            }
            self.history.lock().push(Write {
                table,
                key,
                value,
                started,
                ended,
                outcome,
            });
            if let WriteResult::Confirmed(_) = outcome {
                self.confirmed.send_modify(|count| *count += 1);
            } else {
                // The write may have been refused at once. Pause, so that the other processes get
                // some CPU time.
                ticks.tick().await;
            }
            if let Err(Failure::Silent(_)) = answer {
                kv = Kv::new(&self.routers[routers.next().unwrap()]);
            }
        }
    }
}

/// The possible values of a key.
#[derive(Debug, Default)]
pub(crate) struct Expected {
    confirmed: Option<String>,
    version: u64,
    unknown: HashSet<String>,
}

impl Expected {
    /// Records the result of a put.
    pub(crate) fn note(&mut self, value: &str, outcome: WriteResult) {
        match outcome {
            WriteResult::Confirmed(version) => {
                assert!(
                    version > self.version,
                    "version {version} after {}",
                    self.version
                );
                self.version = version;
                self.confirmed = Some(value.to_owned());
            }
            WriteResult::Unknown => {
                self.unknown.insert(value.to_owned());
            }
            WriteResult::Refused(_) => {}
        }
    }

    /// Checks the result of a consistent read.
    pub(crate) fn check(&self, table: &str, key: &str, read: Option<&str>) {
        let unknown = read.is_some_and(|read| self.unknown.contains(read));
        assert!(
            unknown || read == self.confirmed.as_deref(),
            "{table}/{key} is {read:?}, the last confirmed value is {:?}",
            self.confirmed
        );
    }
}

/// Finished writes. Those of the same key are in the order of their execution.
pub(crate) struct History(Vec<Write>);

impl History {
    /// How often each result other than a confirmation occurred.
    pub(crate) fn unconfirmed(&self) -> BTreeMap<String, usize> {
        let mut counts = BTreeMap::new();
        for write in &self.0 {
            let answer = match write.outcome {
                WriteResult::Confirmed(_) => continue,
                WriteResult::Refused(reason) => reason.to_string(),
                WriteResult::Unknown => "unknown".to_owned(),
            };
            *counts.entry(answer).or_default() += 1;
        }
        counts
    }

    /// The longest duration of a write, whatever its result.
    pub(crate) fn slowest(&self) -> Duration {
        let longest = self.0.iter().map(Write::took).max();
        longest.unwrap_or_default()
    }

    /// The same for the writes that began after a moment.
    pub(crate) fn slowest_since(&self, moment: Instant) -> Duration {
        let since = self.0.iter().filter(|write| write.started >= moment);
        since.map(Write::took).max().unwrap_or_default()
    }

    /// Reads every key consistently. Checks that no confirmed write is lost and no refused write
    /// was applied.
    pub(crate) async fn assert_kept(&self, kv: &Kv) {
        let mut keys: BTreeMap<(&str, &str), Expected> = BTreeMap::new();
        for write in &self.0 {
            let expected = keys.entry((&write.table, &write.key)).or_default();
            expected.note(&write.value, write.outcome);
        }
        let reads = keys.into_iter().map(|((table, key), expected)| async move {
            let read = eventually("a consistent read", Duration::from_secs(20), || {
                kv.get(table, key)
            });
            expected.check(table, key, read.await.as_deref());
        });
        futures::stream::iter(reads)
            .buffer_unordered(32)
            .for_each(|()| async {})
            .await;
    }

    /// For every shard of the tables: the time from `moment` to the first confirmation of a write
    /// that began after it.
    pub(crate) fn first_confirmed_after(
        &self,
        moment: Instant,
        tables: &HashMap<String, TableDescription>,
    ) -> HashMap<ShardId, Option<Duration>> {
        let all = tables.values().flat_map(Shards::all);
        let mut first: HashMap<_, _> = all.map(|shard| (shard, None)).collect();
        for write in self.0.iter().filter(|write| write.started >= moment) {
            if let WriteResult::Confirmed(_) = write.outcome {
                let shard = tables[&write.table].shard_of(&write.key);
                let took = write.ended - moment;
                let entry = first.get_mut(&shard).unwrap();
                *entry = Some(entry.map_or(took, |earlier: Duration| earlier.min(took)));
            }
        }
        first
    }
}
