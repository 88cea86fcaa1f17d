//! Finds the background work that is due, but does not advance.
//!
//! A task that has ended, or waits for ever, can't report that. So those who read the node's metrics
//! or troubles look for themselves. They read only memory, and depend on no task:
//!
//! | work | is due | its position |
//! |---|---|---|
//! | feeding an index | while the shard has changes that the index has not confirmed | the last confirmed change |
//! | the search for expired items | once the shard has changed since the last search, or an item has expired | its steps |
//! | a [`Check`] | always | its steps |
//!
//! Only standstill counts, so work that is merely slow is not reported.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use environment::Now;
use locks::Mutex;
use model::{CollectTree as _, ShardId, TableId};
use tokio::time::Instant;

/// The time between two looks counts only up to this, because the process may have been paused.
const LONGEST_GAP: Duration = Duration::from_secs(15);
/// A search or a check has stalled after this time without a step.
const STALL_AFTER: Duration = Duration::from_mins(1);
/// The same for the checks of content, which rest for minutes.
const CONTENT_STALL_AFTER: Duration = Duration::from_mins(15);
/// TTL's waits for readers are reported once they add up to this time.
const REPORTED_WAIT: Duration = Duration::from_secs(2);
/// They are over after this time without another one.
const WAITS_END_AFTER: Duration = Duration::from_secs(5);

/// A loop whose silence would read as good news.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Check {
    Upkeep,
    Space,
    Clock,
    Files,
    Content,
    ContentAfterDamage,
}

impl Check {
    const ALL: [Self; 6] = [
        Self::Upkeep,
        Self::Space,
        Self::Clock,
        Self::Files,
        Self::Content,
        Self::ContentAfterDamage,
    ];

    pub(crate) fn subject(self) -> &'static str {
        match self {
            Self::Upkeep => "indexes, streams and TTL",
            Self::Space => "free space",
            Self::Clock => "the clock",
            Self::Files => "damaged files",
            Self::Content => "content",
            Self::ContentAfterDamage => "content after damage",
        }
    }

    fn stall_after(self) -> Duration {
        match self {
            Self::Content | Self::ContentAfterDamage => CONTENT_STALL_AFTER,
            _ => STALL_AFTER,
        }
    }
}

/// How far the task has come that searches a shard for expired items.
#[derive(Default)]
pub(crate) struct SearchState {
    pub(crate) steps: u64,
    /// The shard's LSN when the last search began. `None` before the first one has ended.
    pub(crate) searched_lsn: Option<u64>,
    /// When the first item that it has seen may be deleted, on the wall clock.
    pub(crate) due_millis: Option<u64>,
    waits: Option<Waits>,
}

/// A run of pauses for the readers of a change log.
struct Waits {
    /// Names the reader of the last pause.
    reader: String,
    total: Duration,
    over_at: Instant,
}

impl SearchState {
    /// A pause for a reader is on purpose, so it counts as a step.
    pub(crate) fn note_wait(&mut self, reader: String, pause: Duration) {
        self.steps += 1;
        self.waits = Some(Waits {
            reader,
            total: self.present_waits().map_or(pause, |it| it.total + pause),
            over_at: Instant::now() + pause + WAITS_END_AFTER,
        });
    }

    fn present_waits(&self) -> Option<&Waits> {
        self.waits.as_ref().filter(|it| Instant::now() < it.over_at)
    }

    fn awaited_reader(&self) -> Option<String> {
        let waits = self.present_waits()?;
        (waits.total >= REPORTED_WAIT).then(|| waits.reader.clone())
    }

    /// `None` if no search is due.
    fn position(&self, lsn: u64, wall_millis: u64) -> Option<u64> {
        let has_expired = self.due_millis.is_some_and(|due| due <= wall_millis);
        (has_expired || self.searched_lsn != Some(lsn)).then_some(self.steps)
    }
}

/// Background work that can be due.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Work {
    Feed { shard: ShardId, index: TableId },
    Search(ShardId),
    Check(Check),
}

struct Standstill {
    position: u64,
    lasted: Duration,
}

/// The work that was due at the last look.
#[derive(Default)]
struct Seen {
    at: Option<Instant>,
    due: BTreeMap<Work, Standstill>,
}

/// The longest standstills.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Findings {
    pub(crate) index: Option<(TableId, Duration)>,
    pub(crate) search: Duration,
    pub(crate) checks: Vec<Check>,
}

impl Seen {
    /// Takes the positions of all work that is due.
    fn update(&mut self, positions: Vec<(Work, u64)>, now: Instant) {
        let gap = self.at.replace(now).map_or(Duration::ZERO, |at| now - at);
        let due = positions.into_iter().map(|(work, position)| {
            let same = self.due.get(&work).filter(|it| it.position == position);
            let lasted = same.map_or(Duration::ZERO, |it| it.lasted + gap.min(LONGEST_GAP));
            (work, Standstill { position, lasted })
        });
        self.due = due.collect_tree();
    }

    fn findings(&self) -> Findings {
        let mut found = Findings::default();
        for (&work, &Standstill { lasted, .. }) in &self.due {
            match work {
                Work::Feed { index, .. } if found.index.is_none_or(|(_, most)| lasted > most) => {
                    found.index = Some((index, lasted));
                }
                Work::Search(_) if lasted >= STALL_AFTER => found.search = found.search.max(lasted),
                Work::Check(check) if lasted >= check.stall_after() => found.checks.push(check),
                _ => {}
            }
        }
        found
    }
}

/// The lags of the shards that a node leads.
#[derive(Default)]
pub(crate) struct Lags {
    pub(crate) index: Duration,
    pub(crate) expiry: Duration,
}

/// Looks at a running node. The board lies below the node's replicas, so it reaches them only
/// through this trait. `upkeep/inspection.rs` implements it.
pub(crate) trait Inspector: Send + Sync {
    /// See [`Stalls::lags`].
    fn lags(&self, now: Now) -> Lags;
    /// See [`Stalls::troubles`].
    fn stall_troubles(&self) -> Vec<String>;
    /// See [`Stalls::trouble_of_node`].
    fn trouble_of_node(&self) -> String;
}

/// See the [module](self).
#[derive(Default)]
pub(crate) struct Stalls {
    /// Readers outlive the node, and must not keep its store open.
    inspector: Mutex<Option<Weak<dyn Inspector>>>,
    steps: [AtomicU64; Check::ALL.len()],
    searches: Mutex<BTreeMap<ShardId, Weak<Mutex<SearchState>>>>,
    seen: Mutex<Seen>,
}

impl Stalls {
    pub(crate) fn attach(&self, inspector: &Arc<impl Inspector + 'static>) {
        let weak = Arc::downgrade(inspector);
        *self.inspector.lock() = Some(weak as Weak<dyn Inspector>);
    }

    /// Notes that a check has advanced, or has nothing to do.
    pub(crate) fn step(&self, check: Check) {
        self.steps[check as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// The state counts until its task drops it.
    pub(crate) fn add_search(&self, shard: ShardId) -> Arc<Mutex<SearchState>> {
        let state = Arc::default();
        self.searches.lock().insert(shard, Arc::downgrade(&state));
        state
    }

    /// How far indexes and TTL are behind. A node that is down leads no shard, so it has no lags.
    pub(crate) fn lags(&self, now: Now) -> Lags {
        self.inspector().map_or_default(|it| it.lags(now))
    }

    /// Names an index that is far behind, a reader that TTL waits for, and the checks that have stalled.
    pub(crate) fn troubles(&self) -> Vec<String> {
        let inspector = self.inspector();
        inspector.map_or_default(|it| it.stall_troubles())
    }

    /// All troubles of the node, for a reader that can't hold its replicas. `None` while it is down.
    pub(crate) fn trouble_of_node(&self) -> Option<String> {
        Some(self.inspector()?.trouble_of_node())
    }

    fn inspector(&self) -> Option<Arc<dyn Inspector>> {
        self.inspector.lock().as_ref()?.upgrade()
    }

    /// A table whose TTL waits for a reader of its change log, and that reader's name.
    pub(crate) fn awaited_reader(&self) -> Option<(TableId, String)> {
        self.searches.lock().iter().find_map(|(shard, state)| {
            let reader = state.upgrade()?.lock().awaited_reader()?;
            Some((shard.table, reader))
        })
    }

    /// Looks again, unless the last look is younger than `max_age`. `shard_work` lists the work of
    /// shards that is due, with its positions.
    pub(crate) fn look(
        &self,
        max_age: Duration,
        shard_work: impl FnOnce() -> Vec<(Work, u64)>,
    ) -> Findings {
        let looked_at = self.seen.lock().at;
        if looked_at.is_none_or(|at| at.elapsed() >= max_age) {
            let steps = |check: Check| self.steps[check as usize].load(Ordering::Relaxed);
            let mut due = Vec::from(Check::ALL.map(|check| (Work::Check(check), steps(check))));
            self.searches.lock().retain(|_, it| it.strong_count() > 0);
            due.extend(shard_work());
            self.seen.lock().update(due, Instant::now());
        }
        self.seen.lock().findings()
    }

    /// `None` if no search is due. Without a task, a search is due and stays at its start.
    pub(crate) fn search_position(
        &self,
        shard: ShardId,
        lsn: u64,
        wall_millis: u64,
    ) -> Option<u64> {
        let state = self.searches.lock().get(&shard).and_then(Weak::upgrade);
        state.map_or(Some(0), |it| it.lock().position(lsn, wall_millis))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INDEX: TableId = TableId(2);

    /// Each look is a second, and the position of all work then. `None`: nothing is due.
    fn findings(looks: impl IntoIterator<Item = (u64, Option<u64>)>) -> Findings {
        let shard = ShardId::new(1, 0);
        let all = [
            Work::Feed {
                shard,
                index: INDEX,
            },
            Work::Search(shard),
            Work::Check(Check::Clock),
            Work::Check(Check::Content),
        ];
        let mut seen = Seen::default();
        let start = Instant::now();
        for (second, position) in looks {
            let due = all.iter().filter_map(|&work| Some((work, position?)));
            seen.update(due.collect(), start + Duration::from_secs(second));
        }
        seen.findings()
    }

    #[test]
    fn work_that_stands_still_is_found() {
        let minute = Duration::from_mins(1);
        let expected = Findings {
            index: Some((INDEX, minute)),
            search: minute,
            checks: vec![Check::Clock],
        };
        assert_eq!(findings((0..=60).map(|second| (second, Some(7)))), expected);
    }

    #[test]
    fn slow_work_idle_time_and_a_pause_are_no_stall() {
        let slow = findings((0..=515).map(|second| (second, Some(second / 50))));
        let was_idle = findings((0..=515).map(|second| (second, (second != 499).then_some(7))));
        let paused = findings([(0, Some(7)), (3600, Some(7))]);
        let expected = Findings {
            index: Some((INDEX, Duration::from_secs(15))),
            ..Findings::default()
        };
        for found in [slow, was_idle, paused] {
            assert_eq!(found, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_for_a_reader_is_no_stall_and_is_named_while_it_lasts() {
        let stalls = Stalls::default();
        let shard = ShardId::new(1, 0);
        let state = stalls.add_search(shard);
        let pause = REPORTED_WAIT / 2;
        for step in 1..100 {
            state.lock().note_wait("a reader".into(), pause);
            tokio::time::sleep(pause).await;
            assert_eq!(stalls.search_position(shard, 5, 0), Some(step));
            assert_eq!(stalls.awaited_reader().is_some(), step > 1);
        }
        tokio::time::sleep(WAITS_END_AFTER).await;
        assert_eq!(stalls.awaited_reader(), None);
    }

    #[test]
    fn a_search_is_due_after_a_write_or_an_expiry_and_without_a_task() {
        let stalls = Stalls::default();
        let shard = ShardId::new(1, 0);
        let state = stalls.add_search(shard);
        *state.lock() = SearchState {
            steps: 3,
            searched_lsn: Some(5),
            due_millis: Some(1000),
            waits: None,
        };
        assert_eq!(stalls.search_position(shard, 5, 999), None);
        assert_eq!(stalls.search_position(shard, 6, 999), Some(3));
        assert_eq!(stalls.search_position(shard, 5, 1000), Some(3));
        drop(state);
        assert_eq!(stalls.search_position(shard, 5, 999), Some(0));
    }
}
