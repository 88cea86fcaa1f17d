//! Sets the window of the clients' requests, and the share of background work.
//!
//! Both are halved when the machine is full, and grow slowly otherwise. Their bounds depend on who
//! else is there:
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
/// What others have told counts for this many periods.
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
const LEAST_SHARE: u32 = WHOLE / 8;
/// The size of a step of background work beside light clients, and otherwise.
const SMALL_STEP: usize = 32 << 10;
const LARGE_STEP: usize = 256 << 10;

/// The sizes that depend on the machine. The unit of costs is that of [`Cost`](super::Cost).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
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
    pub(super) of_routers: Demand,
    pub(super) of_nodes: Demand,
    pub(super) is_full: bool,
}

/// The result of a tick.
pub(super) struct Told {
    /// It lacks what nodes have said, or they would repeat it to each other for ever.
    pub(super) for_nodes: Demand,
    pub(super) for_routers: Demand,
    pub(super) next_tick: Duration,
}

/// What was heard in the last periods, the newest first.
#[derive(Default)]
struct Heard([Demand; HEARD_PERIODS]);

impl Heard {
    /// Returns all that still counts.
    fn add(&mut self, demand: Demand, is_new_period: bool) -> Demand {
        if is_new_period {
            self.0.rotate_right(1);
            self.0[0] = Demand::NONE;
        }
        self.0[0] = self.0[0] | demand.of_clients();
        self.0.iter().fold(Demand::NONE, |all, one| all | *one)
    }
}

/// See the [module](self). `R` waits with a request, `B` with background work.
pub(super) struct Policy<R, B> {
    pub(super) queues: Queues<R>,
    pub(super) slices: Slices<B>,
    limits: Limits,
    own: Demand,
    of_routers: Heard,
    of_nodes: Heard,
    all: Demand,
    period_began: Option<Instant>,
    pub(super) last_full: Option<Instant>,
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

    pub(super) fn tick(&mut self, now: Instant, observed: Observed) -> Told {
        let is_new_period = self.period_began.is_none_or(|at| now >= at + PERIOD);
        if is_new_period {
            self.period_began = Some(now);
            self.own = self.queues.end_period(Demand(self.all.0 & !self.own.0));
        }
        // Judging a new flow takes up to two periods, in which its requests would be slow.
        let (newcomers, before) = (std::mem::take(&mut self.queues.newcomers), self.all);
        let mut heard = observed.of_routers;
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
        let passed = self.last_tick.replace(now).map_or(TICK, |at| now - at);
        if self.all.has_light_clients() && !before.has_light_clients() && since_full < CALM {
            // It begins again at its lower bound.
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

    fn adapt_window(&mut self, is_full: bool, since_full: Duration, passed: Duration) {
        let Limits {
            wave,
            window: widest,
            ..
        } = self.limits;
        let (usual, is_calm) = (USUAL_WAVES * wave, since_full >= CALM);
        let is_alone = !self.all.has_light_clients() && self.all.floods() <= 1;
        let least = match (self.all.has_light_clients(), self.own.floods()) {
            (true, 1..) => wave,
            // A few pages of a scan fill a machine.
            (_, 1) if is_alone && !self.queues.flooded.contains(&Lane::Scan) => {
                let held = self.queues.usually_finished as f64 * HOLD.div_duration_f64(PERIOD);
                (held as u64).max(LEAST_LONE_WAVES * wave)
            }
            _ => usual,
        };
        let (window, peak) = (self.queues.window, self.queues.take_peak());
        let window = if is_full {
            window.min(peak.max(usual)) / 2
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
        self.queues.window = window.max(least).min(widest);
        let rounds = passed.div_duration_f64(ROUND);
        let allowance = (self.queues.window as f64 * rounds) as u64;
        self.queues
            .allow((!is_alone && !is_calm).then_some(allowance));
    }

    fn adapt_share(&mut self, is_full: bool) {
        let part = if self.all.floods() > 0 { 8 } else { 2 };
        let most = WHOLE * self.limits.cores.max(2) as u32 / part;
        let share = self.slices.share.unwrap_or(most);
        let share = if is_full {
            share / 2
        } else {
            share + share / 16
        };
        self.slices.share = self
            .all
            .has_clients()
            .then(|| share.clamp(LEAST_SHARE, most));
    }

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
