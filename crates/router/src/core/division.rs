//! What this router remembers of how the routers divide the background work. The module
//! [`share`](crate::core::background::share) keeps it up to date, and says what follows from it.
//!
//! | part | does |
//! |---|---|
//! | [`roster`] | decides which router does a piece of work |
//! | [`store_writes`] | decides whether this router can write to the backup store |

pub(crate) mod roster;
mod store_writes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use locks::{Mutex, watch};
use model::CollectTree as _;
use model::job::JobId;
use tokio::sync::Notify;
use tokio::time::Instant;

use self::roster::{Demand, Roster};
use self::store_writes::StoreWrites;

/// A router announces this many keys of begun work, so that its record stays small.
const MAX_BEGUN: usize = 1000;

/// This router's copy of the [`Roster`], what it is able to do, and the work that it has begun.
#[derive(Default)]
pub(crate) struct Share {
    roster: watch::Sender<Arc<Roster>>,
    /// The exports and imports that run on any router, with their titles.
    pub(crate) jobs: Mutex<BTreeMap<JobId, (String, Demand)>>,
    /// Notified when this router's abilities change.
    pub(crate) abilities_changed: Notify,
    is_store_checked: AtomicBool,
    pub(crate) store_writes: Mutex<StoreWrites>,
    /// Notified when a trial write may be needed.
    pub(crate) writes_doubted: Notify,
    hold: Mutex<Hold>,
    /// The number of [`Begun`] for each key, and whether its work needs the store.
    begun: Mutex<BTreeMap<(u64, bool), usize>>,
}

/// Decides whether a router keeps its begun work while its store fails.
#[derive(Default)]
struct Hold {
    /// A store that has never worked has nothing that is worth the wait.
    has_worked: bool,
    /// Since when the store has worked only for other routers.
    alone_since: Option<Instant>,
}

impl Hold {
    fn keeps(&mut self, works: bool, works_for_any: bool, now: Instant, limit: Duration) -> bool {
        self.has_worked |= works;
        if works || !works_for_any {
            self.alone_since = None;
            return true;
        }
        self.has_worked && now - *self.alone_since.get_or_insert(now) < limit
    }
}

/// While it lives, a new router does not take the work with its key. Otherwise one that keeps
/// restarting would let no long copy end.
pub(crate) struct Begun<'a> {
    share: &'a Share,
    key: (u64, bool),
}

impl Share {
    /// A snapshot, not a guard: a thread that borrows twice deadlocks if a change comes in between.
    pub(crate) fn roster(&self) -> Arc<Roster> {
        Arc::clone(&self.roster.borrow())
    }

    /// Signals changes. Its value is opaque: read the roster with [`Self::roster`].
    pub(crate) fn roster_changes(&self) -> watch::Receiver<impl Send + Sync + use<>> {
        self.roster.subscribe()
    }

    pub(super) fn set_roster(&self, roster: Roster) {
        let roster = Arc::new(roster);
        self.roster
            .send_if_modified(|known| std::mem::replace(known, roster) != *known);
    }

    pub(super) fn is_store_checked(&self) -> bool {
        self.is_store_checked.load(Ordering::Relaxed)
    }

    pub(crate) fn set_store_checked(&self, is_checked: bool) {
        if self.is_store_checked.swap(is_checked, Ordering::Relaxed) != is_checked {
            self.abilities_changed.notify_one();
        }
    }

    pub(crate) fn doubt_writes(&self) {
        self.store_writes.lock().doubt(Instant::now());
        self.writes_doubted.notify_one();
    }

    pub(crate) fn begin(&self, demand: &Demand) -> Begun<'_> {
        let key = (demand.key, demand.proof.is_some());
        *self.begun.lock().entry(key).or_default() += 1;
        Begun { share: self, key }
    }

    /// Whether this router keeps the begun work that needs the store. It gives that up once the
    /// store has worked only for other routers for as long as `limit`.
    pub(super) fn keeps_begun(&self, works: bool, works_for_any: bool, limit: Duration) -> bool {
        let now = Instant::now();
        self.hold.lock().keeps(works, works_for_any, now, limit)
    }

    /// The keys of the begun work. Those of work that needs the store count only `with_store`.
    pub(super) fn begun_keys(&self, with_store: bool) -> BTreeSet<u64> {
        let all = self.begun.lock();
        let kept = all
            .keys()
            .filter(|(_, needs_store)| with_store || !needs_store);
        kept.map(|(key, _)| *key).take(MAX_BEGUN).collect_tree()
    }

    pub(super) fn address_of_owner(&self, demand: &Demand) -> Option<String> {
        let roster = self.roster();
        roster.address(roster.owner(demand)?).map(str::to_owned)
    }

    /// Says where jobs run, and which routers disagree about a bucket.
    pub(super) fn notices(&self) -> Vec<String> {
        let mut notices = self.roster().disagreements();
        for (title, demand) in self.jobs.lock().values() {
            let address = self.address_of_owner(demand);
            notices.extend(address.map(|it| format!("{title} runs on router {it}.")));
        }
        notices
    }
}

impl Drop for Begun<'_> {
    fn drop(&mut self) {
        let mut begun = self.share.begun.lock();
        if let Some(count) = begun.remove(&self.key).filter(|it| *it > 1) {
            begun.insert(self.key, count - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn begun_work_is_given_up_only_after_the_store_has_long_worked_for_others_alone() {
        let (mut hold, start, limit) = (Hold::default(), Instant::now(), Duration::from_mins(5));
        for (minute, works, works_for_any, expected) in [
            (0, false, true, false),
            (1, true, true, true),
            (2, false, true, true),
            (3, false, false, true),
            (60, false, true, true),
            (64, false, true, true),
            (65, false, true, false),
            (66, true, true, true),
            (67, false, true, true),
        ] {
            let now = start + Duration::from_mins(minute);
            let keeps = hold.keeps(works, works_for_any, now, limit);
            assert_eq!(keeps, expected, "{minute}");
        }
    }
}
