//! When the controller looks at the cluster: soon after each change of the directory, and then with
//! growing pauses. In a large cluster, looks at all replicas take at most a tenth of its time.
//! While clients only create, configure and delete tables, they take a hundredth.

use std::sync::Arc;
use std::time::Duration;

use locks::watch;
use model::TableState;
use tokio::time::{Instant, sleep_until};

use crate::core::directory::{Directory, Snapshot, TableEntry};

/// The controller rests this many times as long as a look at all replicas took.
const REST_FACTOR: u32 = 10;
/// The same after a [routine](is_routine) change, up to the longest pause.
const ROUTINE_FACTOR: u32 = 100;
/// A look that takes longer than this for each shard has waited for a silent node. Waiting is no
/// work, and must not delay that node's repair.
const WORK_PER_SHARD: Duration = Duration::from_micros(50);

pub(super) struct Pace<'a> {
    directory: &'a Directory,
    /// The directory at the latest change.
    seen: Arc<Snapshot>,
    changes: watch::Receiver<u64>,
    /// The first pause after a change.
    first: Duration,
    /// The longest pause, unless the first one is longer.
    last: Duration,
    /// The first pause after a routine change.
    routine: Duration,
    pause: Duration,
    look_at: Instant,
    /// When the latest look began.
    begun: Instant,
    /// No change brings a look before this time.
    rested_at: Instant,
}

impl<'a> Pace<'a> {
    pub(super) fn new(directory: &'a Directory, first: Duration, last: Duration) -> Self {
        Self {
            changes: directory.changes(),
            seen: Arc::clone(&directory.snapshot()),
            directory,
            routine: first,
            first,
            last,
            pause: first,
            look_at: Instant::now() + first,
            begun: Instant::now(),
            rested_at: Instant::now(),
        }
    }

    /// Waits until it is time to look.
    pub(super) async fn wait(&mut self) {
        loop {
            tokio::select! {
                news = self.changes.changed() => {
                    if news.is_err() {
                        return std::future::pending().await;
                    }
                    self.note_change();
                }
                () = sleep_until(self.look_at.max(self.rested_at)) => break,
            }
        }
        self.begun = Instant::now();
    }

    fn note_change(&mut self) {
        let before = std::mem::replace(&mut self.seen, Arc::clone(&self.directory.snapshot()));
        self.pause = if self.routine > self.first && is_routine(&before, &self.seen) {
            self.pause.min(self.routine)
        } else {
            self.first
        };
        self.look_within(self.pause);
    }

    /// Called when the reports of all replicas have been fetched and examined.
    pub(super) fn looked_at(&mut self, snapshot: &Snapshot) {
        let shards: usize = snapshot.tables().map(|it| it.value.shards.len()).sum();
        let work = self.begun.elapsed().min(WORK_PER_SHARD * shards as u32);
        self.rested_at = Instant::now() + work * REST_FACTOR;
        self.routine = (work * ROUTINE_FACTOR).min(self.last);
    }

    /// Brings the next look forward, but not into the rest that the last one has earned.
    pub(super) fn look_within(&mut self, pause: Duration) {
        self.look_at = self.look_at.min(Instant::now() + pause);
    }

    /// Called after a look. If something is in progress, the next pause is short.
    pub(super) fn rest(&mut self, is_busy: bool) {
        self.pause = if is_busy {
            self.first
        } else {
            (self.pause * 2).min(self.last).max(self.first)
        };
        self.look_at = Instant::now() + self.pause;
    }
}

/// Whether nodes and the places of replicas are the same, and ZooKeeper has lost nothing.
fn is_routine(before: &Snapshot, after: &Snapshot) -> bool {
    let is_kept = |old: &Arc<TableEntry>| match after.by_id(old.value.id) {
        Some(new) if Arc::ptr_eq(old, new) => true,
        Some(new) => new.version >= old.version && new.value.shards == old.value.shards,
        None => old.value.state == TableState::Deleting,
    };
    before.live == after.live && before.members == after.members && before.tables().all(is_kept)
}

#[cfg(test)]
mod tests {
    use model::{NodeId, TableId};

    use super::*;
    use crate::work::controller::repair::sample;

    fn edit(snapshot: &mut Snapshot, change: fn(&mut TableEntry)) {
        let mut entry = TableEntry::clone(snapshot.by_id(TableId(1)).unwrap());
        change(&mut entry);
        snapshot.set_table(TableId(1), Some(Arc::new(entry)));
    }

    #[tokio::test(start_paused = true)]
    async fn only_routine_changes_wait_longer_in_a_large_cluster() {
        type Case = (u64, fn(&mut Snapshot));
        let cases: [Case; 7] = [
            (5, |it| *it = sample::records(2, 1000)),
            (5, |it| edit(it, |it| it.version += 1)),
            (1, |it| edit(it, |it| it.version -= 1)),
            (1, |it| {
                edit(it, |it| it.value.shards[0].incoming = Some(NodeId(2)));
            }),
            (1, |it| it.set_table(TableId(1), None)),
            (1, |it| it.live.clear()),
            (1, |it| it.members.clear()),
        ];
        let second = Duration::from_secs(1);
        for (case, (seconds, change)) in cases.into_iter().enumerate() {
            let (directory, mut snapshot) = (Directory::new(), sample::records(1, 1000));
            directory.publish(snapshot.clone());
            let mut pace = Pace::new(&directory, second, 30 * second);
            for _ in 0..5 {
                pace.wait().await;
                tokio::time::sleep(Duration::from_millis(50)).await;
                pace.looked_at(&snapshot);
                pace.rest(false);
            }
            change(&mut snapshot);
            directory.publish(snapshot);
            let begun = Instant::now();
            pace.wait().await;
            assert_eq!(begun.elapsed().as_secs(), seconds, "case {case}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_work_lengthens_the_rest_and_no_change_shortens_it() {
        let second = Duration::from_secs(1);
        for (shards, look_millis, rest) in [(4000, 20, 1), (4000, 200, 2), (12, 2000, 1)] {
            let (directory, snapshot) = (Directory::new(), sample::records(1, shards));
            let mut pace = Pace::new(&directory, second, 30 * second);
            pace.wait().await;
            tokio::time::sleep(Duration::from_millis(look_millis)).await;
            pace.looked_at(&snapshot);
            pace.rest(true);
            directory.publish(snapshot);
            let begun = Instant::now();
            pace.wait().await;
            assert_eq!(begun.elapsed().as_secs(), rest, "{shards} shards");
        }
    }
}
