//! Notes why this router's work waits. The module [`report`](crate::core::background::report)
//! publishes that.

pub(crate) mod triggers;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use coordination::records::{BackupsRecord, OversizedShard};
use locks::Mutex;
use model::TableId;
use tokio::time::{Instant, sleep};
use tracing::debug;

use self::triggers::{Gauges, TriggerReport};
use crate::core::backoff::DEFAULT_BACKOFF;

/// The record names this many troubles of each kind, of at most this many characters. So it fits
/// into a znode.
pub(super) const MAX_TROUBLES: (usize, usize) = (100, 600);
/// A shorter trouble is not published. Elections and new archives cause such ones.
const GRACE: Duration = Duration::from_secs(2);

/// The kinds of work for a table's backups. `status` shows the first one that has a trouble.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic {
    LastWrites,
    Rounds(u64),
    Copy(u64),
    Load,
    LockedCopy,
    Collection,
    Gap,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Backups(TableId, Topic),
    Work(String),
}

/// A subject, and the number of one of its reporters.
type Key = (Subject, u64);

/// What the controller has seen at its last look for splits.
#[derive(Default)]
pub(crate) struct Splits {
    pub(crate) splitting: usize,
    pub(crate) oversized: Vec<OversizedShard>,
}

#[derive(Default)]
pub(crate) struct Reports {
    /// The newest restorable moments of this router's tables.
    pub(super) restorable: Mutex<BTreeMap<TableId, u64>>,
    /// See [`BackupsRecord::backed_up`]. Only the router of the schedule has these.
    pub(crate) backed_up: Mutex<BTreeMap<TableId, u64>>,
    /// Whether this router has read the mark of the cluster's backup store.
    pub(crate) has_store_mark: AtomicBool,
    /// Why this router can't use the backup store.
    pub(crate) store_trouble: Mutex<Option<String>>,
    /// The cluster's backups and histories that need a file which is locked for this router.
    /// `None` while that is unknown.
    pub(crate) locked_backups: Mutex<Option<usize>>,
    troubles: Mutex<BTreeMap<Key, (Instant, String)>>,
    pub(crate) splits: Mutex<Splits>,
    /// All triggers of the cluster, by their UUIDs.
    pub(crate) triggers: Mutex<BTreeMap<String, TriggerReport>>,
    /// Those that run on this router.
    pub(crate) trigger_gauges: Gauges,
    reporters: AtomicU64,
    /// The record as it was last read.
    pub(super) published: Mutex<BackupsRecord>,
    /// Until the record was read once, each archive would seem to lack its first copy.
    pub(super) was_read: AtomicBool,
}

impl Reports {
    /// `status` shows a trouble as the notice "`work` waits: `trouble`."
    pub(crate) fn on(&self, work: String) -> Reporter<'_> {
        self.reporter(Subject::Work(work))
    }

    /// `status` shows a trouble with the table's backups.
    pub(crate) fn on_backups(&self, table: TableId, topic: Topic) -> Reporter<'_> {
        self.reporter(Subject::Backups(table, topic))
    }

    fn reporter(&self, subject: Subject) -> Reporter<'_> {
        let key = (subject, self.reporters.fetch_add(1, Ordering::Relaxed));
        Reporter { reports: self, key }
    }

    pub(crate) fn waits(&self) -> Waits<'_> {
        Waits {
            reports: self,
            reporters: BTreeMap::new(),
        }
    }

    pub(crate) fn set_restorable(&self, table: TableId, millis: u64) {
        self.restorable.lock().insert(table, millis);
    }

    /// A record of the troubles that have lasted. It calls this router by `name`.
    pub(super) fn lasting(&self, name: &str) -> BackupsRecord {
        let mut record = BackupsRecord::default();
        for ((subject, _), (since, text)) in &*self.troubles.lock() {
            // Other routers show the text.
            let text = text.replace("this router", name);
            let text: String = text.chars().take(MAX_TROUBLES.1).collect();
            match subject {
                _ if since.elapsed() < GRACE => {}
                Subject::Backups(table, _) if record.troubles.len() < MAX_TROUBLES.0 => {
                    record.troubles.entry(*table).or_insert(text);
                }
                Subject::Work(work) if record.waits.len() < MAX_TROUBLES.0 => {
                    let text = text.replace(char::is_control, " ");
                    record.waits.insert(work.clone(), text);
                }
                _ => {}
            }
        }
        for OversizedShard { shard, reason } in
            self.splits.lock().oversized.iter().take(MAX_TROUBLES.0)
        {
            let reason = reason
                .chars()
                .filter(|it| !it.is_control())
                .take(MAX_TROUBLES.1)
                .collect();
            record.oversized.push(OversizedShard {
                shard: *shard,
                reason,
            });
        }
        record
    }

    /// The shards that can't split, as the record was last read.
    pub(crate) fn oversized(&self) -> Vec<OversizedShard> {
        self.published.lock().oversized.clone()
    }
}

/// Reports on one piece of work. Its trouble ends when it is dropped.
pub(crate) struct Reporter<'a> {
    reports: &'a Reports,
    key: Key,
}

impl Reporter<'_> {
    pub(crate) fn trouble(&self, trouble: Option<String>) {
        let mut troubles = self.reports.troubles.lock();
        let last = troubles.remove(&self.key);
        if let Some(text) = trouble {
            debug!(subject = ?self.key.0, reason = text, "background work waits");
            let since = last.map_or_else(Instant::now, |(since, _)| since);
            troubles.insert(self.key.clone(), (since, text));
        }
    }

    /// Repeats a step until it succeeds, and reports its last error meanwhile. A step that fails
    /// for good returns `Ok(Err(..))`.
    pub(crate) async fn retry<T, E: Display, F: Future<Output = Result<T, E>>>(
        &self,
        attempt: impl Fn() -> F,
    ) -> T {
        let mut backoff = DEFAULT_BACKOFF;
        loop {
            match attempt().await {
                Ok(done) => {
                    self.trouble(None);
                    return done;
                }
                Err(error) => self.trouble(Some(error.to_string())),
            }
            sleep(backoff.take()).await;
        }
    }
}

impl Drop for Reporter<'_> {
    fn drop(&mut self) {
        self.trouble(None);
    }
}

/// The reporters of a loop that looks at many tables or shards.
pub(crate) struct Waits<'a> {
    reports: &'a Reports,
    reporters: BTreeMap<String, Reporter<'a>>,
}

impl Waits<'_> {
    /// Takes all work that waits after a look, each with its reason. See [`Reports::on`].
    pub(crate) fn set(&mut self, waits: impl IntoIterator<Item = (String, String)>) {
        let (reports, mut last) = (self.reports, std::mem::take(&mut self.reporters));
        for (work, reason) in waits {
            let reporter = self.reporters.entry(work).or_insert_with_key(|work| {
                last.remove(work)
                    .unwrap_or_else(|| reports.on(work.clone()))
            });
            reporter.trouble(Some(reason));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn work_is_named_while_it_keeps_waiting() {
        let wait = |work: &str, reason: &str| (work.to_owned(), reason.to_owned());
        let reports = Reports::default();
        let mut waits = reports.waits();
        waits.set([wait("lasts", "first"), wait("ends", "first")]);
        sleep(GRACE).await;
        waits.set([wait("lasts", "this router\nfails"), wait("begins", "first")]);
        let named = Vec::from_iter(reports.lasting("router a").waits);
        assert_eq!(named, [wait("lasts", "router a fails")]);
        drop(waits);
        assert_eq!(reports.lasting("router a"), BackupsRecord::default());
    }
}
