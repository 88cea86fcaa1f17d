//! Fair queues for the requests of clients.
//!
//! The cost under way is limited by a *window*, so that the queues behind these stay short. When it
//! has room, the flow that has got the least sends a *wave* (start-time fair queuing). A wave goes
//! to one shard if it can. So its writes share an entry, a frame and a sync, and a flood stays
//! efficient in a narrow window.
//!
//! A request causes no work while it crosses a network. So the window is widened by the cost that
//! is *on the wire*: what ends in a period, times its least time on the network (Little's law).
//!
//! A flow with little under way does not queue. It uses a *reserve* beside the window.
//!
//! A window does not hold back requests that end at once, such as reads from memory. So on a crowded
//! machine, each flood also has an *allowance* for each tick, and rests when it has spent that.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::departures::{Departures, Queued};
use super::{Demand, Waiter};

/// How often the flows are judged.
pub(super) const PERIOD: Duration = Duration::from_millis(100);
/// On average, a request is [`UnderWay`] for at most this many periods. More room would let more
/// requests begin than end.
const MOST_PERIODS_ON_WIRE: f64 = 1.5;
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
/// A flood still counts for this many periods after its end.
const FLOOD_PERIODS: u64 = 3;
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
    pub lane: Lane,
}

impl Flow {
    fn as_flood(self) -> Demand {
        Demand::flood(self.tenant ^ u64::from(self.lane >= Lane::Scan))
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
    Known(u64),
    /// As much as the recent requests of its flow. The first ones cost this.
    Usual(u64),
}

/// A request that is under way.
#[derive(Debug)]
pub(super) struct Ticket {
    pub(super) flow: Flow,
    held: u64,
    way: Way,
    pub(super) period: u64,
    pub(super) charged: u64,
    pub(super) has_succeeded: bool,
    /// The number of requests that share it.
    pub(super) count: u64,
    /// Its least time on the network.
    pub(super) on_wire: Option<Duration>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    Reserve,
    Window,
    /// Into the window, after a wait.
    Queue,
}

/// The cost under way that began in this period and in the last one. Older requests wait for a
/// leader, a lock or a disk, and cause no work.
#[derive(Default)]
struct UnderWay([u64; 2]);

impl UnderWay {
    fn total(&self) -> u64 {
        self.0[0] + self.0[1]
    }
}

/// What each flood may have spent.
#[derive(Default, Clone, Copy)]
struct Allowance {
    /// The sum for all ticks so far.
    total: u64,
    /// The part of the last tick. `None`: no limit.
    last: Option<u64>,
}

struct Queue<W> {
    /// By place. The places take turns.
    waiting: BTreeMap<u64, VecDeque<Queued<W>>>,
    /// While clients are leaving, the other parts of the batches in the last waves. They go first.
    begun: VecDeque<Queued<W>>,
    departures: Departures,
    next_place: u64,
    length: usize,
    under_way: u64,
    usual: Option<u64>,
    /// The virtual time at which its last wave ends.
    served_until: u64,
    /// What its waves have cost beyond the estimate.
    debt: u64,
    /// To compare with the total allowance.
    spent: u64,
    /// The cost of this period's requests.
    asked: u64,
    /// These three are periods.
    used: u64,
    flooded: Option<u64>,
    /// It is no light client up to this one.
    suspect_until: u64,
    /// Until this period, its old requests are known to succeed in the end.
    slow_until: u64,
}

impl<W: Waiter> Queue<W> {
    fn new(period: u64) -> Self {
        Self {
            waiting: BTreeMap::new(),
            begun: VecDeque::new(),
            departures: Departures::default(),
            next_place: 0,
            length: 0,
            under_way: 0,
            usual: None,
            served_until: 0,
            debt: 0,
            spent: 0,
            asked: 0,
            used: period,
            flooded: None,
            suspect_until: period,
            slow_until: 0,
        }
    }

    fn estimate(&self, cost: Cost) -> u64 {
        match cost {
            Cost::Known(cost) => cost,
            Cost::Usual(first) => self.usual.unwrap_or(first),
        }
    }

    fn is_flood(&self, period: u64) -> bool {
        self.flooded.is_some_and(|at| period - at <= FLOOD_PERIODS)
    }

    fn rests(&self, allowance: Allowance) -> bool {
        allowance.last.is_some() && self.spent >= allowance.total
    }

    /// Whether more requests would only wait in data nodes until their clients leave. Old requests
    /// are not [`UnderWay`], so the window does not prevent that.
    fn is_backed_up(&self, room: u64, period: u64) -> bool {
        period < self.slow_until && self.under_way >= room && self.departures.are_recent(period)
    }

    fn begin(&mut self, cost: u64, allowance: Allowance, period: u64) {
        self.under_way += cost;
        if let Some(last) = allowance.last
            && self.is_flood(period)
        {
            // It can save up for two ticks.
            self.spent = self.spent.max(allowance.total.saturating_sub(2 * last)) + cost;
        }
    }

    /// Takes the requests of the next place, and of further ones while the wave is small.
    fn take_wave(&mut self, size: u64, period: u64) -> Vec<(u64, W)> {
        let (mut wave, mut total) = (Vec::new(), 0);
        while total < size
            && let Some(part) = self.begun.pop_front()
        {
            total += self.add_to(&mut wave, part);
        }
        let first_new = wave.len();
        while total <= size / 2 {
            let places = self.waiting.range(self.next_place..).chain(&self.waiting);
            let Some(place) = places.map(|(place, _)| *place).next() else {
                break;
            };
            self.next_place = place.wrapping_add(1);
            let mut requests = self.waiting.remove(&place).unwrap_or_default();
            while total < size
                && let Some(request) = self.departures.take_next(&mut requests, period)
            {
                total += self.add_to(&mut wave, request);
            }
            if !requests.is_empty() {
                self.waiting.insert(place, requests);
            }
        }
        if self.departures.are_recent(period) {
            self.gather(
                &wave[first_new..]
                    .iter()
                    .filter_map(|it| it.1.batch())
                    .collect(),
            );
        }
        wave
    }

    /// Returns the cost that it adds.
    fn add_to(&mut self, wave: &mut Vec<(u64, W)>, request: Queued<W>) -> u64 {
        self.length -= 1;
        if request.waiter.has_left() {
            return 0;
        }
        let cost = self.estimate(request.cost);
        request.waiter.begin();
        wave.push((cost, request.waiter));
        cost
    }

    /// Lets these batches end before further ones begin. Otherwise their parts would pile up at the
    /// busiest place. Also forgets those that have left, which keeps the next search short.
    fn gather(&mut self, batches: &BTreeSet<usize>) {
        if batches.is_empty() {
            return;
        }
        self.waiting.retain(|_, requests| {
            for request in std::mem::take(requests) {
                if request.waiter.has_left() {
                    self.length -= 1;
                } else if request
                    .waiter
                    .batch()
                    .is_some_and(|it| batches.contains(&it))
                {
                    self.begun.push_back(request);
                } else {
                    requests.push_back(request);
                }
            }
            !requests.is_empty()
        });
    }
}

/// See the [module](self).
pub(super) struct Queues<W> {
    /// Without what is on the wire.
    pub(super) window: u64,
    widest: u64,
    /// The cost on the wire: by this period's requests so far, and on a moving average.
    on_wire: f64,
    usually_on_wire: u64,
    /// The lanes of the last period's floods.
    pub(super) flooded: BTreeSet<Lane>,
    /// The flows that have begun since the last tick, as if they were floods.
    pub(super) newcomers: Demand,
    /// The cost that ends in a period: in this one so far, and on a moving average.
    finished: u64,
    pub(super) usually_finished: u64,
    allowance: Allowance,
    pub(super) wave: u64,
    flows: BTreeMap<Flow, Queue<W>>,
    /// The flows that wait, by the virtual time of their next wave.
    order: BTreeSet<(u64, Flow)>,
    /// Those that wait for the next tick instead.
    resting: Vec<(u64, Flow)>,
    /// The virtual time of the last wave.
    clock: u64,
    period: u64,
    in_window: UnderWay,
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
        let (flow, period, room) = (distinct(flow), self.period, self.room());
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
        let way = if is_modest && self.in_reserve.total() < RESERVE * part {
            Way::Reserve
        } else if self.order.is_empty() && self.in_window.total() < room {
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
        let (flow, period) = (distinct(flow), self.period);
        let queue = self.flows.entry(flow).or_insert_with(|| Queue::new(period));
        if queue.length == 0 {
            self.order
                .insert((queue.served_until.max(self.clock), flow));
        }
        queue.length += 1;
        queue.waiting.entry(place).or_default().push_back(Queued {
            cost,
            joined: period,
            waiter,
        });
        period
    }

    /// Notes that a client has given up a request which has joined in this period.
    pub(super) fn note_departure(&mut self, flow: Flow, joined: u64, is_certain: bool) {
        if let Some(queue) = self.flows.get_mut(&distinct(flow)) {
            queue.departures.add(joined, self.period, is_certain);
        }
    }

    pub(super) fn loses_clients(&self, flow: Flow) -> bool {
        let queue = self.flows.get(&distinct(flow));
        queue.is_some_and(|it| it.departures.are_certain(self.period))
    }

    /// Returns the requests that may run now.
    pub(super) fn release(&mut self) -> Vec<(W, Ticket)> {
        let (mut released, room) = (Vec::new(), self.room());
        // A few stragglers don't hold up the next wave.
        while self.in_window.total() <= room.saturating_sub(self.wave * 3 / 4)
            && let Some((start, flow)) = self.order.pop_first()
            && let Some(queue) = self.flows.get_mut(&flow)
        {
            if queue.rests(self.allowance) || queue.is_backed_up(room, self.period) {
                self.resting.push((start, flow));
                continue;
            }
            self.clock = start;
            let wave = queue.take_wave(self.wave, self.period);
            let cost: u64 = wave.iter().map(|(cost, _)| cost).sum();
            queue.begin(cost, self.allowance, self.period);
            queue.served_until = start + cost + std::mem::take(&mut queue.debt);
            if queue.length > 0 {
                self.order.insert((queue.served_until, flow));
            }
            for (cost, waiter) in wave {
                released.push((waiter, self.begin(flow, cost, Way::Queue)));
            }
        }
        released
    }

    fn begin(&mut self, flow: Flow, cost: u64, way: Way) -> Ticket {
        self.account(way).0[0] += cost;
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

    pub(super) fn finish(&mut self, ticket: &Ticket) {
        let age = (self.period - ticket.period) as usize;
        self.finished += ticket.held;
        if let Some(time) = ticket.on_wire.filter(|_| ticket.way != Way::Reserve) {
            let periods = time.div_duration_f64(PERIOD).min(MOST_PERIODS_ON_WIRE);
            self.on_wire += ticket.held as f64 * periods;
        }
        if let Some(cost) = self.account(ticket.way).0.get_mut(age) {
            *cost -= ticket.held;
        }
        let Some(queue) = self.flows.get_mut(&ticket.flow) else {
            return;
        };
        if ticket.has_succeeded && age >= self.in_window.0.len() {
            queue.slow_until = self.period + SLOW_PERIODS;
        }
        let extra = ticket.charged.saturating_sub(ticket.held);
        queue.under_way -= ticket.held;
        queue.asked += extra;
        let each = ticket.charged / ticket.count;
        queue.usual = Some((3 * queue.usual.unwrap_or(each) + each) / 4);
        if ticket.way == Way::Queue {
            queue.debt += extra;
        }
    }

    /// Begins the next period, and says which clients there are. Other routers have floods `elsewhere`.
    pub(super) fn end_period(&mut self, elsewhere: Demand) -> Demand {
        let (period, mut demand) = (self.period, Demand::NONE);
        self.flooded.clear();
        self.usually_finished = self
            .usually_finished
            .midpoint(std::mem::take(&mut self.finished));
        let on_wire = std::mem::take(&mut self.on_wire) as u64;
        self.usually_on_wire = self.usually_on_wire.midpoint(on_wire);
        self.flows.retain(|flow, queue| {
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
            let most = if elsewhere.contains(flow.as_flood()) {
                PART_OF_FLOOD
            } else {
                FLOOD
            };
            if asked > most * wave {
                queue.suspect_until = period + SUSPECT_PERIODS;
            }
            if queue.is_flood(period) {
                self.flooded.insert(flow.lane);
                demand = demand | Demand::CLIENTS | flow.as_flood();
            } else if period > queue.suspect_until {
                demand = demand | Demand::CLIENTS | Demand::LIGHT;
            } else if queue.used == period {
                demand = demand | Demand::CLIENTS;
            }
            queue.length > 0 || queue.under_way > 0 || period - queue.used < IDLE_PERIODS
        });
        self.period += 1;
        for account in [&mut self.in_window, &mut self.in_reserve] {
            account.0 = [0, account.0[0]];
        }
        demand
    }

    /// Begins a tick, in which each flood may spend this much.
    pub(super) fn allow(&mut self, cost: Option<u64>) {
        self.allowance.total += cost.unwrap_or(0);
        self.allowance.last = cost;
        let resting = self.resting.drain(..);
        self.order
            .extend(resting.map(|(start, flow)| (start.max(self.clock), flow)));
    }

    pub(super) fn usual(&self, flow: Flow) -> Option<u64> {
        self.flows.get(&distinct(flow))?.usual
    }

    /// Without what is on the wire.
    pub(super) fn take_peak(&mut self) -> u64 {
        std::mem::replace(&mut self.peak, self.in_window.total())
            .saturating_sub(self.usually_on_wire)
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

fn distinct(flow: Flow) -> Flow {
    if mutant!(FirstComeFirstServed) {
        return Flow {
            tenant: 0,
            lane: Lane::Get,
        };
    }
    flow
}
