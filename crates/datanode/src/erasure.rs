//! What a node knows about the erasure of deleted data from its files.
//!
//! The node publishes one time: all that was deleted or overwritten before it is in none of its
//! files. Only a complete round of the eraser, in `node/eraser`, moves that time forward. Old data
//! that arrives moves it back, such as a snapshot from a node with an earlier time.

mod holds;
mod schedule;

use std::sync::Arc;
use std::time::Duration;

use api::v1::{self, ErasurePhase};
use locks::watch;
use model::limits::MAX_CLOCK_AHEAD_MILLIS;
use tokio::time::timeout;

pub(crate) use self::holds::{Hold, Reason, is_worth_waiting, patience, reach_of};
pub(crate) use self::schedule::{Goal, Limit, Occasion, Round, Schedule};

/// The status names at most so many holds.
const MOST_HOLDS: usize = 20;
/// A disk that works has stored the schedule by then.
const SAVE_TIMEOUT: Duration = Duration::from_secs(10);

/// See the [module](self). Times are in milliseconds since the Unix epoch.
#[derive(Default)]
pub(crate) struct Erasure {
    pub(crate) state: watch::Sender<State>,
    /// Wakes the eraser after a request.
    pub(crate) asked: tokio::sync::Notify,
    /// The [`State::setbacks`] that the schedule's file has.
    pub(crate) saved_setbacks: watch::Sender<u64>,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) schedule: Schedule,
    /// How often arrivals have changed the schedule.
    pub(crate) setbacks: u64,
    /// The time of the latest preparation for a round. 0 if that one is void.
    pub(crate) prepared_at: u64,
    /// The oldest data that has arrived since the last survey began.
    pub(crate) arrival: Option<Hold>,
    /// The time of each arrival that is under way.
    arriving: Vec<Option<u64>>,
    /// What keeps the node from its goal, or its round from going on.
    pub(crate) holds: Vec<v1::ErasureHold>,
    /// Whether these will probably last.
    pub(crate) is_held: bool,
    /// How much of the running round is done, from 0 to 1.
    pub(crate) share: f64,
}

impl State {
    /// The arrivals since the last survey began, and those that are under way.
    pub(crate) fn arrivals(&self) -> Vec<Hold> {
        let under_way = self.arriving.iter().map(|&since| Hold::of_arrival(since));
        under_way.chain(self.arrival.clone()).collect()
    }

    /// Removes the times that a clock which was ahead has left. Returns whether there were any.
    pub(crate) fn correct(&mut self, limit: Limit, now: u64, random: f64) -> bool {
        let has_changed = self.schedule.correct(limit, now, random)
            || self.prepared_at > now + MAX_CLOCK_AHEAD_MILLIS;
        if has_changed {
            // A preparation has looked at the replicas earlier than its time says.
            self.prepared_at = 0;
        }
        has_changed
    }
}

/// Old data that is being written to the node's files, until this is dropped.
pub(crate) struct Arriving {
    erasure: Arc<Erasure>,
    since: Option<u64>,
}

impl Drop for Arriving {
    fn drop(&mut self) {
        // A round may have ended meanwhile.
        self.erasure.note_arrival(self.since);
        self.erasure.state.send_modify(|state| {
            if let Some(at) = state.arriving.iter().position(|it| *it == self.since) {
                state.arriving.swap_remove(at);
            }
        });
    }
}

impl Erasure {
    /// All that was deleted before this time is erased. `None` if that is unknown.
    pub(crate) fn erased_before(&self) -> Option<u64> {
        self.state.borrow().schedule.erased_before()
    }

    /// The files get data that may have been deleted at `since` or later. `None`: at any time.
    pub(crate) fn note_arrival(&self, since: Option<u64>) {
        self.state.send_modify(|state| {
            let before = state.schedule.clone();
            state.schedule.lower(since);
            state.setbacks += u64::from(state.schedule != before);
            if since >= Some(state.prepared_at) {
                return;
            }
            let earlier = state.arrival.as_ref().map_or(since, |it| it.since);
            state.arrival = Some(Hold::of_arrival(since.min(earlier)));
        });
    }

    /// The same for data that takes a while. Call it before the first byte is written: it waits
    /// until a crash can't bring a later time back.
    pub(crate) async fn begin_arrival(
        self: &Arc<Self>,
        since: Option<u64>,
    ) -> Result<Arriving, &'static str> {
        self.state.send_modify(|it| it.arriving.push(since));
        let arriving = Arriving {
            erasure: Arc::clone(self),
            since,
        };
        self.note_arrival(since);
        let setbacks = self.state.borrow().setbacks;
        let mut saved = self.saved_setbacks.subscribe();
        let is_saved = async { saved.wait_for(|it| *it >= setbacks).await.is_ok() };
        if timeout(SAVE_TIMEOUT, is_saved).await != Ok(true) {
            return Err("the node can't write its file `erasure`");
        }
        Ok(arriving)
    }

    /// Has the node erase all that was deleted before a time, at full speed. With `is_present`, that
    /// time stands for this moment, whatever the node's clock says. Returns the time to wait for.
    pub(crate) fn ask(&self, before: u64, is_present: bool, now: u64) -> u64 {
        let mut wanted = before;
        self.state.send_modify(|state| {
            if is_present {
                let latest_begun = state.prepared_at.max(state.schedule.latest_time());
                wanted = before.max(now).max(latest_begun + 1);
            }
            wanted = state.schedule.ask(wanted, now);
            if state.schedule.round.is_none() {
                state.holds.clear();
                state.is_held = false;
            }
        });
        self.asked.notify_one();
        wanted
    }

    pub(crate) fn report(&self, limit: Limit, now: u64) -> v1::Erasure {
        let state = self.state.borrow();
        let schedule = &state.schedule;
        let is_about_to_begin = schedule.is_asked && schedule.round.is_none();
        let phase = if state.is_held && !is_about_to_begin {
            ErasurePhase::Held
        } else if schedule.round.is_some() {
            ErasurePhase::Working
        } else if schedule.goal(limit, now).is_some() {
            ErasurePhase::Preparing
        } else {
            ErasurePhase::Idle
        };
        v1::Erasure {
            erased_before_millis: schedule.erased_before().unwrap_or(0),
            overdue_millis: schedule.overdue(limit, now),
            wanted_millis: schedule.wanted.unwrap_or(0),
            phase: phase.into(),
            percent: (state.share * 100.0) as u32,
            holds: state.holds.iter().take(MOST_HOLDS).cloned().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1 << 40;

    fn erased_before(time: u64) -> Arc<Erasure> {
        let erasure = Arc::<Erasure>::default();
        let schedule = Schedule::new(time, true, Limit(1 << 30), 0.5);
        erasure.state.send_modify(|it| it.schedule = schedule);
        erasure
    }

    #[test]
    fn a_request_for_the_present_needs_a_new_round_although_the_clock_is_ahead() {
        let erasure = erased_before(NOW + 500);
        assert_eq!(erasure.ask(NOW, false, NOW), NOW);
        assert_eq!(erasure.state.borrow().schedule.wanted, None);
        assert_eq!(erasure.ask(NOW, true, NOW), NOW + 501);
        assert_eq!(erasure.state.borrow().schedule.wanted, Some(NOW + 501));
    }

    #[test]
    fn a_preparation_is_void_once_its_time_lies_in_the_future() {
        let erasure = erased_before(NOW);
        erasure.state.send_modify(|state| {
            for (prepared_at, expected) in [(NOW + 500, NOW + 500), (NOW + 3_600_000, 0)] {
                state.prepared_at = prepared_at;
                state.correct(Limit(1 << 30), NOW, 0.5);
                assert_eq!(state.prepared_at, expected);
            }
        });
    }

    #[test]
    fn only_data_from_before_a_preparation_holds_it_up() {
        let erasure = erased_before(NOW - 20);
        erasure.state.send_modify(|it| it.prepared_at = NOW);
        for (since, is_held) in [(NOW, false), (NOW - 1, true)] {
            erasure.note_arrival(Some(since));
            assert_eq!(erasure.state.borrow().arrival.is_some(), is_held);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn old_data_may_arrive_only_after_the_earlier_time_is_stored() {
        let erasure = erased_before(NOW);
        assert!(erasure.begin_arrival(Some(NOW)).await.is_ok());
        for _ in 0..2 {
            assert!(erasure.begin_arrival(Some(NOW - 9)).await.is_err());
        }
        erasure.saved_setbacks.send_replace(1);
        assert!(erasure.begin_arrival(Some(NOW - 9)).await.is_ok());
    }

    #[tokio::test]
    async fn a_snapshot_sets_the_time_back_also_if_a_round_ends_meanwhile() {
        let erasure = erased_before(NOW);
        erasure.saved_setbacks.send_replace(u64::MAX);
        let arriving = erasure.begin_arrival(Some(NOW - 9)).await;
        assert_eq!(erasure.erased_before(), Some(NOW - 9));
        let schedule = Schedule::new(NOW, true, Limit(1 << 30), 0.5);
        erasure.state.send_modify(|it| it.schedule = schedule);
        let held = [Hold::of_arrival(Some(NOW - 9))];
        assert_eq!(erasure.state.borrow().arrivals(), held);
        drop(arriving);
        assert_eq!(erasure.state.borrow().arrivals(), []);
        assert_eq!(erasure.erased_before(), Some(NOW - 9));
        drop(erasure.begin_arrival(None).await);
        assert_eq!(erasure.erased_before(), None);
    }
}
