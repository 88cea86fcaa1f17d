//! Decides when the controller *looks* at the cluster: when it fetches and examines the nodes' reports.
//!
//! The controller should react soon to a change. But in a large cluster each look is costly, and
//! the directory may change all the time. So this schedule combines polling with exponential
//! backoff, and a limit on the duty cycle:
//!
//! * A change of the directory brings a look soon. While nothing happens, the pauses double.
//! * After a look at all replicas, the controller rests ten times as long as it has worked. So
//!   these looks take at most a tenth of its time.
//! * While clients only create, configure and delete tables, the changes are [routine](is_routine).
//!   Then looks take a hundredth of the time, as far as the longest pause allows.
//!
//! For example, the repair of replicas normally pauses for 1, 2, 4, 8, 16, 30, 30, … seconds.
//! Suppose that a look at 4,000 shards has taken 200 ms, and the pause has grown to 30 s:
//!
//! | what happens right after the look | the next look begins after |
//! |---|---|
//! | nothing | 30 s |
//! | a client creates a table | 100 × 200 ms = 20 s |
//! | a node leaves | 10 × 200 ms = 2 s, because the rest is longer than the first pause |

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
/// A look that takes longer than this for each shard has waited for a silent node. Waiting is not
/// work, and must not delay that node's repair.
const WORK_PER_SHARD: Duration = Duration::from_micros(50);

/// The times of the looks of one task of the controller. See the [module](self).
pub(super) struct LookSchedule<'a> {
    /// The router's copy of the cluster's records.
    directory: &'a Directory,
    /// The directory at the latest change.
    seen: Arc<Snapshot>,
    /// Signals each change of the directory.
    changes: watch::Receiver<u64>,
    /// The first pause after a change.
    first_pause: Duration,
    /// The longest pause, unless the first one is longer.
    longest_pause: Duration,
    /// A routine change shortens the pause only to this length.
    routine_pause: Duration,
    /// The present pause. It doubles after each look that finds nothing in progress.
    pause: Duration,
    /// When the next look is due, unless the rest lasts longer.
    look_at: Instant,
    /// When the latest look began.
    begun: Instant,
    /// The end of the rest. No change brings a look before this time.
    rested_at: Instant,
}

impl<'a> LookSchedule<'a> {
    /// The first look is due after `first_pause`.
    pub(super) fn new(
        directory: &'a Directory,
        first_pause: Duration,
        longest_pause: Duration,
    ) -> Self {
        Self {
            changes: directory.changes(),
            seen: Arc::clone(&directory.snapshot()),
            directory,
            routine_pause: first_pause,
            first_pause,
            longest_pause,
            pause: first_pause,
            look_at: Instant::now() + first_pause,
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

    /// Shortens the pause after a change of the directory.
    fn note_change(&mut self) {
        let latest = Arc::clone(&self.directory.snapshot());
        let before = std::mem::replace(&mut self.seen, latest);
        // If looks are cheap, all changes get the first pause, and the comparison is not needed.
        let are_looks_costly = self.routine_pause > self.first_pause;
        self.pause = if are_looks_costly && is_routine(&before, &self.seen) {
            self.pause.min(self.routine_pause)
        } else {
            self.first_pause
        };
        self.look_within(self.pause);
    }

    /// Begins the rest. Call it after you have fetched and examined the reports of all replicas.
    pub(super) fn looked_at(&mut self, snapshot: &Snapshot) {
        let shards: usize = snapshot.tables().map(|it| it.value.shards.len()).sum();
        let most_work = WORK_PER_SHARD * shards as u32;
        let work = self.begun.elapsed().min(most_work);
        self.rested_at = Instant::now() + work * REST_FACTOR;
        self.routine_pause = (work * ROUTINE_FACTOR).min(self.longest_pause);
    }

    /// Brings the next look forward, but not into the rest after the last one.
    pub(super) fn look_within(&mut self, pause: Duration) {
        self.look_at = self.look_at.min(Instant::now() + pause);
    }

    /// Schedules the next look. Call it after each look. If something is in progress, the pause is
    /// short.
    pub(super) fn rest(&mut self, is_busy: bool) {
        self.pause = if is_busy {
            self.first_pause
        } else {
            let doubled = (self.pause * 2).min(self.longest_pause);
            // Options can make the longest pause shorter than the first one, which then wins.
            doubled.max(self.first_pause)
        };
        self.look_at = Instant::now() + self.pause;
    }
}

/// Whether nodes and the places of replicas are the same, and ZooKeeper has lost nothing.
fn is_routine(before: &Snapshot, after: &Snapshot) -> bool {
    let is_kept = |old: &Arc<TableEntry>| match after.by_id(old.value.id) {
        Some(new) if Arc::ptr_eq(old, new) => true,
        // An older version shows that ZooKeeper has lost a write.
        Some(new) => new.version >= old.version && new.value.shards == old.value.shards,
        // So does a record that vanishes without a deletion.
        None => old.value.state == TableState::Deleting,
    };
    let has_same_nodes = before.live == after.live && before.members == after.members;
    has_same_nodes && before.tables().all(is_kept)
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
            let directory = Directory::new();
            let mut snapshot = sample::records(1, 1000);
            directory.publish(snapshot.clone());
            let mut schedule = LookSchedule::new(&directory, second, 30 * second);
            for _ in 0..5 {
                schedule.wait().await;
                tokio::time::sleep(Duration::from_millis(50)).await;
                schedule.looked_at(&snapshot);
                schedule.rest(false);
            }
            change(&mut snapshot);
            directory.publish(snapshot);
            let begun = Instant::now();
            schedule.wait().await;
            assert_eq!(begun.elapsed().as_secs(), seconds, "case {case}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_work_lengthens_the_rest_and_no_change_shortens_it() {
        let second = Duration::from_secs(1);
        for (shards, look_millis, rest) in [(4000, 20, 1), (4000, 200, 2), (12, 2000, 1)] {
            let directory = Directory::new();
            let snapshot = sample::records(1, shards);
            let mut schedule = LookSchedule::new(&directory, second, 30 * second);
            schedule.wait().await;
            tokio::time::sleep(Duration::from_millis(look_millis)).await;
            schedule.looked_at(&snapshot);
            schedule.rest(true);
            directory.publish(snapshot);
            let begun = Instant::now();
            schedule.wait().await;
            assert_eq!(begun.elapsed().as_secs(), rest, "{shards} shards");
        }
    }
}
