//! Sets the window of the clients' requests, and the share of background work.
//!
//! No fixed limit on concurrent work fits every load. A low one leaves cores idle, and a high one
//! builds long queues in the data nodes. So the *window*, the cost that may be under way, is an
//! *adaptive concurrency limit*. Each tick halves it if the machine is full, and widens it a little
//! if requests wait. That resembles AIMD in TCP, but the increase is a fraction of the window, not
//! a constant.
//!
//! For example, take a router with two cores, one flood and one light client. The window is 12,000,
//! which is 80 small writes. Three full ticks in a row narrow it to 6,000, 3,000 and 1,500. That is
//! one wave, the lower bound. Then each tick of 5 ms adds 1/32, which doubles the window in about
//! 115 ms. After a second without a full tick, each tick adds a quarter.
//!
//! The share of background work follows the same rule: a full tick halves it, and any other adds
//! 1/16.
//!
//! The bounds of both depend on the clients. [`queues`](super::queues) defines waves, floods and
//! light clients.
//!
//! | clients | window | background work |
//! |---|---|---|
//! | none | | [`IDLE_STEPS`] steps for each core |
//! | one flood | at least what ends within [`HOLD`]; for scans [`USUAL_WAVES`] | a small share |
//! | several floods | at least [`USUAL_WAVES`] | a small share |
//! | floods and light clients | at least one wave | a small share, in small steps |
//! | light clients | at least [`USUAL_WAVES`] | up to half of the cores, in small steps |

use std::time::Duration;

use tokio::time::Instant;

use super::queues::{CORE_WAVE, Lane, PERIOD, Queues};
use super::slices::{Slices, WHOLE};
use super::{Demand, Waiter};

/// The time between two ticks while there are floods or background work.
const TICK: Duration = Duration::from_millis(5);
/// On a crowded machine, a flood may spend one window in this time.
const ROUND: Duration = Duration::from_millis(7);
/// What other processes have reported counts for this many periods.
const HEARD_PERIODS: usize = 10;
/// If the machine was not full for this long, the window grows quickly.
const CALM: Duration = Duration::from_secs(1);
/// Room for the bursts of light clients.
const USUAL_WAVES: u64 = 8;
/// A lone flood may have this much work under way on a full machine. A client that arrives waits
/// behind it.
const HOLD: Duration = Duration::from_millis(25);
/// Its window does not grow for this long after the machine was full. Later it does, because its
/// requests may be slow for another reason, such as the network.
const HOLD_AFTER_FULL: Duration = Duration::from_millis(200);
/// A narrower window would leave cores idle.
const LEAST_LONE_WAVES: u64 = 4;
/// Without clients, so many steps of background work run for each core.
const IDLE_STEPS: usize = 4;
/// Background work runs for at least an eighth of the time, so that it ends under any load.
const LEAST_SHARE: u32 = WHOLE / 8;
/// The size of a step of background work beside light clients, which may wait behind it.
const SMALL_STEP: usize = 32 << 10;
/// The size of a step without light clients.
const LARGE_STEP: usize = 256 << 10;

/// The sizes that depend on the machine. The unit of costs is that of [`Cost`](super::Cost).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// The number of cores that the process may use.
    pub cores: usize,
    /// The cost that leaves a queue at once. Also the narrowest window.
    pub wave: u64,
    /// The widest window.
    pub window: u64,
    /// A request is refused when it has waited this long.
    pub patience: Duration,
}

impl Limits {
    pub fn for_cores(cores: usize) -> Self {
        let wave = CORE_WAVE * cores.max(2) as u64;
        Self {
            cores,
            wave,
            window: 256 * wave,
            patience: Duration::from_secs(5),
        }
    }
}

impl Default for Limits {
    /// The limits for this machine.
    fn default() -> Self {
        Self::for_cores(std::thread::available_parallelism().map_or(1, usize::from))
    }
}

/// What has happened since the last tick.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Observed {
    /// What routers have reported.
    pub(super) of_routers: Demand,
    /// What data nodes have reported.
    pub(super) of_nodes: Demand,
    /// Whether work has waited for a core, here or in the nodes that sent most answers.
    pub(super) is_full: bool,
}

/// The result of a tick.
pub(super) struct Told {
    /// What to report to data nodes. It omits their own reports, which would circle for ever.
    pub(super) for_nodes: Demand,
    /// What to report to routers.
    pub(super) for_routers: Demand,
    /// The time until the next tick.
    pub(super) next_tick: Duration,
}

/// What other processes have reported recently.
#[derive(Default)]
struct Heard {
    /// The union of the reports in each period, the newest first.
    periods: [Demand; HEARD_PERIODS],
}

impl Heard {
    /// Adds a report. Returns the union of all reports that still count.
    fn add(&mut self, demand: Demand, is_new_period: bool) -> Demand {
        if is_new_period {
            self.periods.rotate_right(1);
            self.periods[0] = Demand::NONE;
        }
        self.periods[0] = self.periods[0] | demand.of_clients();
        self.periods
            .iter()
            .fold(Demand::NONE, |all, one| all | *one)
    }
}

/// See the [module](self). `R` waits with a request, `B` with background work.
pub(super) struct Policy<R, B> {
    /// The requests of clients, with their window.
    pub(super) queues: Queues<R>,
    /// The steps of background work, with their share.
    pub(super) slices: Slices<B>,
    /// The sizes for this machine.
    limits: Limits,
    /// The clients of this process, as judged at the end of the last period.
    own: Demand,
    /// The clients that routers have reported.
    of_routers: Heard,
    /// The clients that data nodes have reported.
    of_nodes: Heard,
    /// The union of `own`, `of_routers` and `of_nodes` at the last tick.
    all: Demand,
    /// When this period began. `None` until the first tick.
    period_began: Option<Instant>,
    /// When a tick last found the machine full while there were clients.
    pub(super) last_full: Option<Instant>,
    /// `None` until the first tick.
    last_tick: Option<Instant>,
}

impl<R: Waiter, B: Waiter> Policy<R, B> {
    pub(super) fn new(limits: Limits) -> Self {
        Self {
            queues: Queues::new(
                limits.wave,
                limits.window.min(USUAL_WAVES * limits.wave),
                limits.window,
            ),
            slices: Slices::new(IDLE_STEPS * limits.cores.max(2)),
            limits,
            own: Demand::NONE,
            of_routers: Heard::default(),
            of_nodes: Heard::default(),
            all: Demand::NONE,
            period_began: None,
            last_full: None,
            last_tick: None,
        }
    }

    /// Judges the clients, and adapts the window and the share.
    pub(super) fn tick(&mut self, now: Instant, observed: Observed) -> Told {
        let is_new_period = self.period_began.is_none_or(|at| now >= at + PERIOD);
        if is_new_period {
            self.period_began = Some(now);
            let elsewhere = Demand(self.all.0 & !self.own.0);
            self.own = self.queues.end_period(elsewhere);
        }
        let newcomers = std::mem::take(&mut self.queues.newcomers);
        let before = self.all;
        let mut heard = observed.of_routers;
        // Judging a new flow takes up to two periods, in which its requests would be slow. So a new
        // flow beside a flood counts as a light client at once.
        if before.floods() > 0 && !before.contains(newcomers) {
            heard = heard | Demand::LIGHT;
        }
        let near = self.own | self.of_routers.add(heard, is_new_period);
        self.all = near | self.of_nodes.add(observed.of_nodes, is_new_period);
        let mut for_routers = self.all;
        if observed.is_full && self.all.has_clients() {
            self.last_full = Some(now);
            for_routers = for_routers | Demand::FULL;
        }
        let since_full = self.last_full.map_or(CALM, |at| now - at);
        let passed = self.last_tick.map_or(TICK, |at| now - at);
        self.last_tick = Some(now);
        let has_light_client_arrived = self.all.has_light_clients() && !before.has_light_clients();
        if has_light_client_arrived && since_full < CALM {
            // The new client should not wait for several halvings. `adapt_window` raises the window
            // to its lower bound.
            self.queues.window = 0;
        }
        self.adapt_window(observed.is_full, since_full, passed.clamp(TICK, 2 * TICK));
        self.adapt_share(observed.is_full);
        let is_busy = self.all.floods() > 0 || self.queues.has_waiters() || self.slices.is_active();
        Told {
            for_nodes: near,
            for_routers,
            next_tick: if is_busy { TICK } else { PERIOD },
        }
    }

    /// Sets the window, and the allowance of floods for the time that has `passed`.
    fn adapt_window(&mut self, is_full: bool, since_full: Duration, passed: Duration) {
        let usual = USUAL_WAVES * self.limits.wave;
        let is_calm = since_full >= CALM;
        let is_alone = !self.all.has_light_clients() && self.all.floods() <= 1;
        let least = self.least_window(is_alone);
        let window = self.queues.window;
        let peak = self.queues.take_peak();
        let window = if is_full {
            // Halving room that is not used would not lower the load.
            let used = window.min(peak.max(usual));
            used / 2
        } else if !self.queues.has_waiters() {
            // Room that is not used would let the next flood in all at once.
            window.min(usual.max(2 * peak))
        } else if is_calm {
            window + window / 4
        } else if is_alone && since_full < HOLD_AFTER_FULL {
            window
        } else {
            window + window / 32
        };
        self.queues.window = window.max(least).min(self.limits.window);

        let rounds = passed.div_duration_f64(ROUND);
        let allowance = (self.queues.window as f64 * rounds) as u64;
        let is_crowded = !is_alone && !is_calm;
        self.queues.allow(is_crowded.then_some(allowance));
    }

    /// The lower bound of the window. `is_alone`: there is at most one flood, and no light client.
    fn least_window(&self, is_alone: bool) -> u64 {
        let wave = self.limits.wave;
        let own_floods = self.own.floods();
        if self.all.has_light_clients() && own_floods > 0 {
            return wave;
        }
        // A few pages of a scan fill a machine, so scans get no wider window.
        let has_scans = self.queues.flooded.contains(&Lane::Scan);
        if is_alone && own_floods == 1 && !has_scans {
            let held = self.queues.usually_finished as f64 * HOLD.div_duration_f64(PERIOD);
            return (held as u64).max(LEAST_LONE_WAVES * wave);
        }
        USUAL_WAVES * wave
    }

    /// Sets the share of background work.
    fn adapt_share(&mut self, is_full: bool) {
        // It gets at most an eighth of the cores beside floods, and half of them otherwise.
        let divisor = if self.all.floods() > 0 { 8 } else { 2 };
        let most = WHOLE * self.limits.cores.max(2) as u32 / divisor;
        let share = self.slices.share.unwrap_or(most);
        let share = if is_full {
            share / 2
        } else {
            share + share / 16
        };
        self.slices.share = if self.all.has_clients() {
            Some(share.clamp(LEAST_SHARE, most))
        } else {
            None
        };
    }

    /// The size that a step of background work should have.
    pub(super) fn slice_bytes(&self) -> usize {
        if self.all.has_light_clients() {
            SMALL_STEP
        } else {
            LARGE_STEP
        }
    }

    /// Whether ticks would change nothing.
    pub(super) fn is_idle(&self) -> bool {
        self.all == Demand::NONE && self.queues.is_idle() && !self.slices.has_waiters()
    }
}
