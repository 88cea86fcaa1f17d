//! Fair queues for the requests of clients.
//!
//! In a single queue, a client that sends many requests delays all other clients. *Fair queueing*
//! gives each [`Flow`] its own queue, and serves the flow that has got the least work so far. So a
//! client that overloads the cluster slows mainly itself.
//!
//! The *window* limits the [`Cost`] under way, which keeps the queues in the data nodes short. When
//! the window has room, the next flow sends a *wave*: several requests with a fixed total cost. The
//! flow's *virtual time* then advances by that cost, and the flow with the earliest virtual time is
//! next. This is start-time fair queueing.
//!
//! For example, a wave is 1,500 on two cores. Flow A has 1,000 waiting writes that cost 150 each.
//! Flow B has 20 that cost 750 each. The flows alternate: ten writes of A, then two of B. Both get
//! the same work, although A has fifty times as many requests.
//!
//! # Floods and light clients
//!
//! The queues judge each flow once in a *period* of 100 ms. A flow that asks for more than seven
//! waves in a period is a *flood*. On two cores, that is over 700 small writes a second. A flow
//! that has been no flood for about two seconds is a *light client*, and so is a new flow that asks
//! for little.
//!
//! A flow with little under way does not queue. It uses a *reserve* beside the window. If a burst
//! or a short stall makes a light client queue, its small requests enter the reserve again once few
//! are under way. The window alone may never empty that queue: a single large put fills it, so the
//! light client's turns can come more slowly than its new requests.
//!
//! A window does not hold back requests that end at once, such as reads from memory. So each flood
//! also gets an *allowance* for each tick, and *rests* when it has spent that. This applies only if
//! the machine was recently full, and has a light client or several floods.
//!
//! # Shards and networks
//!
//! A wave goes to one shard if it can. So its writes share an entry, a frame and a sync, and a
//! flood stays efficient in a narrow window. A request's *place* is the number that stands for its
//! shard.
//!
//! A request causes no work while it crosses a network. So the window is widened by the cost that
//! is *on the wire*: what ends in a period, times its least time on the network (Little's law).

mod queue;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::queue::{Allowance, FLOOD_PERIODS, Member, Queue};
use super::departures::Queued;
use super::{Demand, Waiter};

/// How often the flows are judged.
pub(super) const PERIOD: Duration = Duration::from_millis(100);
/// On average, a request is [`UnderWay`] for at most this many periods. More room would let more
/// requests begin than end.
const MOST_PERIODS_ON_WIRE: f64 = 1.5;
/// A request counts as [`UnderWay`] in this many periods, including the one in which it began.
const COUNTED_PERIODS: u64 = 2;
/// The size of the reserve, in waves. Floods may use half of it.
const RESERVE: u64 = 4;
/// A flow is a flood if it asks for more waves than this in a period.
const FLOOD: u64 = 7;
/// What each core adds to a wave.
pub(super) const CORE_WAVE: u64 = 750;
/// Writes gain less from cores than reads, so their floods are judged as on at most this many.
const WRITING_CORES: u64 = 8;
/// With more waves than this, a flow that floods another router is no light client here. Otherwise
/// an application would hold itself back there, and so keep that router's queue long for good.
const PART_OF_FLOOD: u64 = 2;
/// A slow success counts for this many periods.
const SLOW_PERIODS: u64 = 10;
/// A flow is forgotten after this many periods without a request.
const IDLE_PERIODS: u64 = 20;
/// A flood is no light client for this many periods.
const SUSPECT_PERIODS: u64 = IDLE_PERIODS + FLOOD_PERIODS;

/// Requests that queue behind each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Flow {
    /// A hash of the table and the access key, the same in all processes.
    pub tenant: u64,
    /// The kind of the requests.
    pub lane: Lane,
}

impl Flow {
    /// The bit by which processes name this flow if it is a flood. A tenant has one bit for its
    /// small requests, and one for its bulk requests.
    fn as_flood(self) -> Demand {
        let is_bulk = self.lane >= Lane::Scan;
        Demand::flood(self.tenant ^ u64::from(is_bulk))
    }
}

/// A kind of request. The large requests of a tenant don't hold up its small ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    Get,
    Write,
    Query,
    Transaction,
    Stream,
    Scan,
    /// Searches of vector indexes.
    Search,
    BatchGet,
    /// Batches and large items.
    BulkWrite,
}

/// The work that a request causes in all processes, roughly in microseconds of a core.
#[derive(Debug, Clone, Copy)]
pub enum Cost {
    /// The caller knows the cost in advance.
    Known(u64),
    /// As much as the recent requests of its flow. The first ones cost this.
    Usual(u64),
}

/// A request that is under way.
#[derive(Debug)]
pub(super) struct Ticket {
    /// The flow that pays for it.
    pub(super) flow: Flow,
    /// Its estimated cost, which it occupies in the window or the reserve.
    held: u64,
    /// How it got its turn.
    way: Way,
    /// The period in which it began.
    pub(super) period: u64,
    /// Its real cost. That equals `held` until the caller knows better.
    pub(super) charged: u64,
    /// Whether the caller has reported a success.
    pub(super) has_succeeded: bool,
    /// The number of requests that share it.
    pub(super) count: u64,
    /// Its least time on the network, if the caller has reported one.
    pub(super) on_wire: Option<Duration>,
}

/// A request that leaves its queue.
pub(super) struct Released<W> {
    /// The task to wake.
    pub(super) waiter: W,
    /// What the request counts for until it ends.
    pub(super) ticket: Ticket,
}

/// How a request got its turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    /// Into the reserve.
    Reserve,
    /// Into the window, at once.
    Window,
    /// Into the window, after a wait.
    Queue,
}

/// The cost of the recent requests that have not ended. Older requests wait for a leader, a lock or
/// a disk, and cause no work.
#[derive(Default)]
struct UnderWay {
    /// The cost of those that began in this period.
    this_period: u64,
    /// The cost of those that began in the period before.
    last_period: u64,
}

impl UnderWay {
    fn total(&self) -> u64 {
        self.this_period + self.last_period
    }

    /// Removes a request that began `age` periods ago, if it still counts.
    fn remove(&mut self, cost: u64, age: u64) {
        match age {
            0 => self.this_period -= cost,
            1 => self.last_period -= cost,
            _ => {}
        }
    }

    fn end_period(&mut self) {
        self.last_period = self.this_period;
        self.this_period = 0;
    }
}

/// The next wave of a flow that waits. The order of the fields is the order of service.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct NextWave {
    /// The virtual time at which the wave starts.
    start: u64,
    /// The flow that sends it.
    flow: Flow,
}

/// See the [module](self).
pub(super) struct Queues<W> {
    /// The cost that may be under way, without what is on the wire. The policy sets it.
    pub(super) window: u64,
    /// The upper bound of the window, including what is on the wire.
    widest: u64,
    /// The cost on the wire, judged by the requests that have ended in this period.
    on_wire: f64,
    /// The moving average of `on_wire` over the periods.
    usually_on_wire: u64,
    /// The lanes of the last period's floods.
    pub(super) flooded: BTreeSet<Lane>,
    /// The flows that have begun since the last tick, as if they were floods.
    pub(super) newcomers: Demand,
    /// The cost that has ended in this period.
    finished: u64,
    /// The moving average of `finished` over the periods.
    pub(super) usually_finished: u64,
    /// What each flood may have spent.
    allowance: Allowance,
    /// The cost that leaves a queue at once.
    pub(super) wave: u64,
    /// The queue of each flow that was recently used.
    flows: BTreeMap<Flow, Queue<W>>,
    /// The flows that wait, by the virtual time of their next wave.
    order: BTreeSet<NextWave>,
    /// The flows that wait for the next tick instead.
    resting: Vec<NextWave>,
    /// The virtual time of the last wave.
    clock: u64,
    /// The number of this period.
    period: u64,
    /// The cost under way in the window.
    in_window: UnderWay,
    /// The cost under way in the reserve.
    in_reserve: UnderWay,
    /// The most that was in the window since the last call of `take_peak`.
    peak: u64,
}

impl<W: Waiter> Queues<W> {
    pub(super) fn new(wave: u64, window: u64, widest: u64) -> Self {
        Self {
            window,
            widest,
            on_wire: 0.0,
            usually_on_wire: 0,
            flooded: BTreeSet::new(),
            newcomers: Demand::NONE,
            finished: 0,
            usually_finished: 0,
            allowance: Allowance::default(),
            resting: Vec::new(),
            wave: wave.max(1),
            flows: BTreeMap::new(),
            order: BTreeSet::new(),
            clock: 0,
            period: 0,
            in_window: UnderWay::default(),
            in_reserve: UnderWay::default(),
            peak: 0,
        }
    }

    /// The cost that may be under way.
    pub(super) fn room(&self) -> u64 {
        (self.window + self.usually_on_wire).min(self.widest)
    }

    /// Counts a new request, and lets it in if it need not wait.
    pub(super) fn pass(&mut self, flow: Flow, cost: Cost) -> Option<Ticket> {
        let flow = distinct(flow);
        let period = self.period;
        let room = self.room();
        let queue = self.flows.entry(flow).or_insert_with(|| {
            self.newcomers = self.newcomers | flow.as_flood();
            Queue::new(period)
        });
        let cost = queue.estimate(cost);
        queue.asked += cost;
        queue.used = period;
        if queue.length > 0 || queue.rests(self.allowance) || queue.is_backed_up(room, period) {
            return None;
        }
        let is_flood = queue.is_flood(period);
        let part = if is_flood { self.wave / 2 } else { self.wave };
        let is_modest = queue.under_way + cost <= part;
        let fits_reserve = is_modest && self.in_reserve.total() < RESERVE * part;
        // It must not overtake the flows that wait for the window.
        let fits_window = self.order.is_empty() && self.in_window.total() < room;
        let way = if fits_reserve {
            Way::Reserve
        } else if fits_window {
            Way::Window
        } else {
            return None;
        };
        queue.begin(cost, self.allowance, period);
        Some(self.begin(flow, cost, way))
    }

    /// Queues a request that did not pass. Returns the period.
    pub(super) fn join(&mut self, flow: Flow, cost: Cost, place: u64, waiter: W) -> u64 {
        let place = if mutant!(FirstComeFirstServed) {
            0
        } else {
            place
        };
        let flow = distinct(flow);
        let period = self.period;
        let queue = self.flows.entry(flow).or_insert_with(|| Queue::new(period));
        if queue.length == 0 {
            // A flow earns no credit for the time in which it did not wait.
            let start = queue.served_until.max(self.clock);
            self.order.insert(NextWave { start, flow });
        }
        let request = Queued {
            cost,
            joined: period,
            waiter,
        };
        queue.push(place, request);
        period
    }

    /// Notes that a client has given up a request that was queued in the period `joined`.
    pub(super) fn note_departure(&mut self, flow: Flow, joined: u64, is_certain: bool) {
        if let Some(queue) = self.flows.get_mut(&distinct(flow)) {
            queue.departures.add(joined, self.period, is_certain);
        }
    }

    /// Whether a client of this flow has certainly given up within the last second.
    pub(super) fn loses_clients(&self, flow: Flow) -> bool {
        let queue = self.flows.get(&distinct(flow));
        queue.is_some_and(|it| it.departures.are_certain(self.period))
    }

    /// Returns the requests that may run now.
    pub(super) fn release(&mut self) -> Vec<Released<W>> {
        let mut released = Vec::new();
        let room = self.room();
        // Three quarters of a wave must fit, so a few slow requests don't hold up the next wave.
        let most_under_way = room.saturating_sub(self.wave * 3 / 4);
        while self.in_window.total() <= most_under_way
            && let Some(NextWave { start, flow }) = self.order.pop_first()
            && let Some(queue) = self.flows.get_mut(&flow)
        {
            if queue.rests(self.allowance) || queue.is_backed_up(room, self.period) {
                self.resting.push(NextWave { start, flow });
                continue;
            }
            self.clock = start;
            let wave = queue.take_wave(self.wave, self.period);
            let cost: u64 = wave.iter().map(|it| it.cost).sum();
            queue.begin(cost, self.allowance, self.period);
            let debt = std::mem::take(&mut queue.debt);
            queue.served_until = start + cost + debt;
            if queue.length > 0 {
                let start = queue.served_until;
                self.order.insert(NextWave { start, flow });
            }
            released.extend(self.begin_wave(flow, wave, Way::Queue));
        }
        released
    }

    /// If this flow is a light client, returns its waiting requests that may run in the reserve now.
    pub(super) fn release_into_reserve(&mut self, flow: Flow) -> Vec<Released<W>> {
        let mut released = Vec::new();
        let room = self.room();
        let period = self.period;
        // The other half stays free for flows that don't wait.
        while self.in_reserve.total() < RESERVE * self.wave / 2
            && let Some(queue) = self.flows.get_mut(&flow)
            && queue.length > 0
            && queue.is_light(period)
            // A flood is judged only at the end of the period.
            && queue.asked <= FLOOD * self.wave
            && !queue.is_backed_up(room, period)
            && queue.all_cost_at_most(self.wave.saturating_sub(queue.under_way))
        {
            let next = queue.take_wave(1, period);
            queue.begin(next.iter().map(|it| it.cost).sum(), self.allowance, period);
            if queue.length == 0 {
                self.order.retain(|it| it.flow != flow);
                self.resting.retain(|it| it.flow != flow);
            }
            released.extend(self.begin_wave(flow, next, Way::Reserve));
        }
        released
    }

    fn begin_wave(
        &mut self,
        flow: Flow,
        wave: Vec<Member<W>>,
        way: Way,
    ) -> impl Iterator<Item = Released<W>> {
        wave.into_iter().map(move |Member { cost, waiter }| {
            let ticket = self.begin(flow, cost, way);
            Released { waiter, ticket }
        })
    }

    /// Counts a request in the window or the reserve.
    fn begin(&mut self, flow: Flow, cost: u64, way: Way) -> Ticket {
        self.account(way).this_period += cost;
        self.peak = self.peak.max(self.in_window.total());
        Ticket {
            flow,
            held: cost,
            way,
            period: self.period,
            charged: cost,
            has_succeeded: false,
            count: 1,
            on_wire: None,
        }
    }

    fn account(&mut self, way: Way) -> &mut UnderWay {
        match way {
            Way::Reserve => &mut self.in_reserve,
            Way::Window | Way::Queue => &mut self.in_window,
        }
    }

    /// Frees the room of a request that has ended, and charges its flow the real cost.
    pub(super) fn finish(&mut self, ticket: &Ticket) {
        let age = self.period - ticket.period;
        self.finished += ticket.held;
        if let Some(time) = ticket.on_wire.filter(|_| ticket.way != Way::Reserve) {
            let periods = time.div_duration_f64(PERIOD).min(MOST_PERIODS_ON_WIRE);
            self.on_wire += ticket.held as f64 * periods;
        }
        self.account(ticket.way).remove(ticket.held, age);
        let Some(queue) = self.flows.get_mut(&ticket.flow) else {
            return;
        };
        if ticket.has_succeeded && age >= COUNTED_PERIODS {
            queue.slow_until = Some(self.period + SLOW_PERIODS);
        }
        let extra = ticket.charged.saturating_sub(ticket.held);
        queue.under_way -= ticket.held;
        queue.asked += extra;
        let each = ticket.charged / ticket.count;
        let usual = queue.usual.unwrap_or(each);
        queue.usual = Some((3 * usual + each) / 4);
        if ticket.way == Way::Queue {
            queue.debt += extra;
        }
    }

    /// Begins the next period, and says which clients there are. Other routers have floods `elsewhere`.
    pub(super) fn end_period(&mut self, elsewhere: Demand) -> Demand {
        let period = self.period;
        let mut demand = Demand::NONE;
        self.flooded.clear();
        let finished = std::mem::take(&mut self.finished);
        self.usually_finished = self.usually_finished.midpoint(finished);
        let on_wire = std::mem::take(&mut self.on_wire) as u64;
        self.usually_on_wire = self.usually_on_wire.midpoint(on_wire);
        self.flows.retain(|flow, queue| {
            // A flood whose requests all wait sends no new ones, but it is still a flood.
            let backlog = queue.length as u64 * queue.usual.unwrap_or(0);
            let asked = std::mem::take(&mut queue.asked).max(backlog);
            let wave = match flow.lane {
                Lane::Write | Lane::Transaction | Lane::BulkWrite => {
                    self.wave.min(WRITING_CORES * CORE_WAVE)
                }
                _ => self.wave,
            };
            if asked > FLOOD * wave {
                queue.flooded = Some(period);
            }
            let most_light_waves = if elsewhere.contains(flow.as_flood()) {
                PART_OF_FLOOD
            } else {
                FLOOD
            };
            if asked > most_light_waves * wave {
                queue.suspect_until = period + SUSPECT_PERIODS;
            }
            if queue.is_flood(period) {
                self.flooded.insert(flow.lane);
                demand = demand | Demand::CLIENTS | flow.as_flood();
            } else if queue.is_light(period) {
                demand = demand | Demand::CLIENTS | Demand::LIGHT;
            } else if queue.used == period {
                demand = demand | Demand::CLIENTS;
            }
            let has_requests = queue.length > 0 || queue.under_way > 0;
            has_requests || period - queue.used < IDLE_PERIODS
        });
        self.period += 1;
        self.in_window.end_period();
        self.in_reserve.end_period();
        demand
    }

    /// Begins a tick, in which each flood may spend this much. `None`: no limit.
    pub(super) fn allow(&mut self, cost: Option<u64>) {
        self.allowance.total += cost.unwrap_or(0);
        self.allowance.last = cost;
        for NextWave { start, flow } in self.resting.drain(..) {
            let start = start.max(self.clock);
            self.order.insert(NextWave { start, flow });
        }
    }

    /// The average cost of the flow's recent requests.
    pub(super) fn usual(&self, flow: Flow) -> Option<u64> {
        self.flows.get(&distinct(flow))?.usual
    }

    /// The most that was in the window since the last call, without what is on the wire.
    pub(super) fn take_peak(&mut self) -> u64 {
        let peak = self.peak;
        self.peak = self.in_window.total();
        peak.saturating_sub(self.usually_on_wire)
    }

    pub(super) fn has_waiters(&self) -> bool {
        !self.order.is_empty() || !self.resting.is_empty()
    }

    pub(super) fn waiting(&self) -> usize {
        self.flows.values().map(|queue| queue.length).sum()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.flows.is_empty()
    }
}

/// The flow under which a request queues. Only a mutant changes it.
fn distinct(flow: Flow) -> Flow {
    if mutant!(FirstComeFirstServed) {
        return Flow {
            tenant: 0,
            lane: Lane::Get,
        };
    }
    flow
}
