//! Removes deleted and overwritten data from the node's files, in *rounds*.
//!
//! | step | what happens | file |
//! |---|---|---|
//! | 1 | The node notes the time. Its replicas apply all writes up to then, and drop their expired responses | `survey` |
//! | 2 | It finds the [holds](crate::erasure::Hold): what still needs old data, and since when | `survey` |
//! | 3 | The replicas purge their logs, as far as all members have the entries | `purge` |
//! | 4 | It repeats these steps while waiting is likely to end a hold | here |
//! | 5 | The log replaces all its files, and the store rewrites those with old data | `round` |
//! | 6 | It publishes the noted time, or that of the oldest hold | `round` |
//!
//! No step takes data from anything that needs it. So a round at a wrong time only costs work. The
//! [schedule](crate::erasure::Schedule) decides when one begins, and `file` keeps it across restarts.

mod file;
mod purge;
mod round;
mod survey;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use api::v1;
use storage::state::StateStore;
use tokio::time::timeout;

pub(super) use self::file::{ScheduleFile, load};
use self::survey::Preparation;
use super::space::Watcher;
use crate::erasure::{Erasure, Goal, Hold, Limit, Occasion, is_worth_waiting, reach_of};
use crate::runtime::{Runtime, Workers};
use crate::upkeep::Links;

/// How often the eraser looks at the wall clock, which may be set.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The pause between two surveys is this fraction of the wait so far.
const PAUSE_PART: u32 = 4;
const SHORTEST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_mins(10);
/// The same while an operator waits for passing holds.
const LONGEST_PAUSE_OF_REQUEST: Duration = Duration::from_secs(2);

/// See the [module](self).
#[derive(Clone)]
pub(super) struct Eraser {
    pub(super) links: Arc<Links>,
    pub(super) store: Arc<dyn StateStore>,
    pub(super) runtime: Arc<Runtime>,
    pub(super) workers: Workers,
    pub(super) space: Watcher,
}

/// A wait for holds to end.
struct Wait {
    preparation: Preparation,
    goal: Goal,
    /// When it began, or an operator last asked anew. The patience with holds counts from then.
    since: u64,
    /// When the last survey ended, and the pause before the next.
    surveyed_at: u64,
    pause: Duration,
}

impl Wait {
    /// Whether its preparation began late enough for a goal.
    fn serves(&self, goal: Goal) -> bool {
        let is_periodic = |it: Goal| it.occasion == Occasion::Period;
        self.preparation.begun >= goal.time && is_periodic(self.goal) == is_periodic(goal)
    }
}

/// The time between two readings of the wall clock, which may have been set back.
fn between(one: u64, other: u64) -> Duration {
    Duration::from_millis(one.abs_diff(other))
}

impl Eraser {
    pub(super) async fn run(self) -> Infallible {
        let mut wait = None;
        loop {
            let now = self.correct();
            let schedule = self.erasure().state.borrow().schedule.clone();
            if let Some(round) = schedule.round {
                self.run_round(round, schedule.next_sweep).await;
                continue;
            }
            let pause = if let Some(goal) = schedule.goal(self.limit(), now) {
                self.approach(goal, &mut wait).await
            } else {
                wait = None;
                self.show(Vec::new(), false);
                LOOK_EVERY
            };
            self.pause(pause).await;
        }
    }

    /// Sets the time back while the node has a hidden table with restored items.
    pub(super) async fn follow_exports(self) -> Infallible {
        let mut tables = self.links.tables.clone();
        loop {
            for hold in self.holds_of_exports() {
                self.erasure().note_arrival(hold.since);
            }
            if tables.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Makes a survey if one is due, and begins the round if waiting is over. Returns the pause
    /// before the next call.
    async fn approach(&self, goal: Goal, wait: &mut Option<Wait>) -> Duration {
        let prepared_at = self.erasure().state.borrow().prepared_at;
        wait.take_if(|it| it.preparation.begun != prepared_at || !it.serves(goal));
        let wait = wait.get_or_insert_with(|| self.begin_wait(goal));
        let is_same_occasion = wait.goal.occasion == goal.occasion;
        if !is_same_occasion && goal.occasion == Occasion::Request {
            wait.since = self.now();
        }
        let left = wait
            .pause
            .checked_sub(between(self.now(), wait.surveyed_at));
        if let Some(left) = left.filter(|it| is_same_occasion && !it.is_zero()) {
            return left;
        }
        let holds = self.survey(&mut wait.preparation).await;
        let (now, begun) = (self.now(), wait.preparation.begun);
        let waited = between(now, wait.since);
        let obstacles = self.describe(&holds, goal.time);
        let may_pass = is_worth_waiting(&obstacles, waited, now);
        let begins = match goal.occasion {
            _ if obstacles.is_empty() => true,
            Occasion::Request => !may_pass,
            Occasion::Period => waited >= Duration::from_millis(self.limit().days(1)),
            Occasion::CatchUp => false,
        };
        wait.goal = goal;
        wait.surveyed_at = now;
        self.show(obstacles, !begins && !may_pass);
        if begins {
            self.begin_round(begun, holds);
            // The preparation is kept only for a goal that this round can't reach.
            wait.pause = Duration::ZERO;
            wait.goal.occasion = Occasion::CatchUp;
            return Duration::ZERO;
        }
        let longest = match goal.occasion {
            Occasion::Request => LONGEST_PAUSE_OF_REQUEST,
            _ => LONGEST_PAUSE.min(Duration::from_millis(self.limit().days(1))),
        };
        wait.pause = (waited / PAUSE_PART).min(longest).max(SHORTEST_PAUSE);
        wait.pause
    }

    fn begin_wait(&self, goal: Goal) -> Wait {
        // The time of a request has passed, even if this node's clock is a little behind.
        let begun = self.now().max(goal.time);
        let state = &self.erasure().state;
        state.send_modify(|it| it.prepared_at = begun);
        Wait {
            preparation: Preparation::new(begun),
            goal,
            since: begun,
            surveyed_at: begun,
            pause: Duration::ZERO,
        }
    }

    fn begin_round(&self, begun: u64, mut holds: Vec<Hold>) {
        self.erasure().state.send_modify(|state| {
            holds.extend(state.arrivals());
            state.schedule.begin(begun, reach_of(begun, &holds));
            state.share = 0.0;
        });
    }

    /// The holds that prevent a goal, for the status.
    fn describe(&self, holds: &[Hold], goal: u64) -> Vec<v1::ErasureHold> {
        let mut obstacles: Vec<_> = holds.iter().filter(|it| it.prevents(goal)).collect();
        obstacles.sort();
        obstacles.dedup_by_key(|it| (it.reason, &it.table));
        let stream_millis = self.links.tuning.stream_millis;
        let described = obstacles.iter().map(|it| it.describe(goal, stream_millis));
        described.collect()
    }

    fn show(&self, holds: Vec<v1::ErasureHold>, is_held: bool) {
        // Nothing waits for these fields.
        self.erasure().state.send_if_modified(|state| {
            state.holds = holds;
            state.is_held = is_held;
            false
        });
    }

    /// Lets the schedule notice a clock that was set back. Returns the time.
    fn correct(&self) -> u64 {
        let (limit, now) = (self.limit(), self.now());
        // One draw is enough, because a correction is rare.
        let random = (self.links.node.0 % 1000) as f64 / 1000.0;
        let state = &self.erasure().state;
        state.send_if_modified(|it| it.correct(limit, now, random));
        now
    }

    /// Waits at most this long, and less after a request.
    async fn pause(&self, longest: Duration) {
        let _ = timeout(longest.min(LOOK_EVERY), self.erasure().asked.notified()).await;
    }

    fn erasure(&self) -> &Erasure {
        &self.links.readers.board().erasure
    }

    fn limit(&self) -> Limit {
        Limit(self.links.tuning.erase_within_millis)
    }

    fn now(&self) -> u64 {
        self.links.clock.now().wall_millis
    }
}
