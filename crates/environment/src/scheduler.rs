//! Shares a busy router or data node between clients and background work.
//!
//! A server that starts every request at once gets slow for all clients. They time out and retry,
//! which adds more load. The scheduler prevents that by *admission control*: a request needs a
//! [`Turn`] to run, and waits in a queue until it gets one. The scheduler refuses a request that
//! waits too long, which is *load shedding*. A step of background work needs a [`Slice`] in the
//! same way.
//!
//! For example, a router with two cores begins with room for 80 small writes. If a client sends
//! 1,000 at once, about 900 of them wait. They start as earlier ones end, and the room grows while
//! the machine keeps up. A write that has no turn after 5 s is refused. A single write to another
//! table, or with another access key, starts at once: it has its own queue, and uses a small
//! reserve.
//!
//! | part | decides | usual name |
//! |---|---|---|
//! | `queues` | which request of a client runs next | fair queueing |
//! | `departures` | the same in a queue whose clients are leaving | adaptive LIFO |
//! | `slices` | when the next step of background work runs | pacing |
//! | `policy` | how much of both may be under way | adaptive concurrency limit |
//! | `demand` | what processes tell each other about their clients | backpressure |
//!
//! These parts are state machines without I/O. [`Scheduler`] gives them the time, and wakes the
//! tasks that wait. Its own task *ticks* every 5 or 100 ms, but only while there are clients or
//! waiting steps. A tick that comes late shows that the machine is *full*: tasks wait for a core.
//!
//! The scheduler sheds a waiting request in these cases:
//!
//! | the request | is refused |
//! |---|---|
//! | any | after [`Limits::patience`], or after three quarters of the time to its deadline |
//! | its client closes the connection when it has waited over 50 ms | at once |
//! | its client closes the connection earlier, and may still listen | after 500 ms, or at once if other clients are leaving |
//! | it is a retry, and other clients are leaving | after 200 ms |
//!
//! The last three cases spare a request that has had a turn, such as a batch that is partly done.

mod applicant;
mod demand;
mod departures;
mod policy;
mod queues;
mod slices;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};
use std::time::Duration;

use locks::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use watchdog::tasks::spawn_loop;

pub use self::applicant::Applicant;
pub use self::demand::Demand;
pub use self::policy::Limits;
use self::policy::{Observed, Policy};
pub use self::queues::{Cost, Flow, Lane};
use self::queues::{Released, Ticket};
pub use self::slices::Priority;
use self::slices::Step;
use crate::Offload;

/// A longer delay of a tick means that the machine is full. Timers alone cause up to 2 ms.
const LATE: Duration = Duration::from_millis(3);
/// A computation runs without a lane after this time, in case the lanes' holders are not polled.
const LANE_PATIENCE: Duration = Duration::from_secs(5);
/// If a request's input ends this early, its client may only have half-closed, and still listen.
const HALF_CLOSE_WITHIN: Duration = Duration::from_millis(50);
/// Such a request is refused when it has waited this long, or if other clients are leaving.
const HALF_CLOSED_WAIT: Duration = Duration::from_millis(500);
/// While clients are leaving, a retry is refused when it has waited this long.
const RETRY_WAIT: Duration = Duration::from_millis(200);
/// Time for a connection to look at its input once.
const INPUT_CHECK: Duration = Duration::from_millis(1);

/// A request or a step in a queue.
trait Waiter {
    /// Whether its task has stopped waiting.
    fn has_left(&self) -> bool;

    /// Whether its request has had a turn.
    fn has_begun(&self) -> bool {
        false
    }

    /// A number that the waiting parts of one request share, if there are several.
    fn batch(&self) -> Option<usize> {
        None
    }

    /// Notes that it gets its turn.
    fn begin(&self) {}
}

/// A request, or a part of a batch, that waits in a queue.
struct Request {
    /// Wakes the waiting task with its turn.
    turn: oneshot::Sender<Turn>,
    /// Whether any part of the request has had a turn. All parts share this flag.
    has_begun: Arc<AtomicBool>,
}

impl Waiter for Request {
    fn has_left(&self) -> bool {
        self.turn.is_closed()
    }

    fn has_begun(&self) -> bool {
        self.has_begun.load(Relaxed)
    }

    fn batch(&self) -> Option<usize> {
        // The applicant has one reference, and each waiting part has one.
        let has_several_parts = Arc::strong_count(&self.has_begun) > 2;
        has_several_parts.then(|| Arc::as_ptr(&self.has_begun).addr())
    }

    fn begin(&self) {
        self.has_begun.store(true, Relaxed);
    }
}

/// A wait for a turn. A server of gRPC drops it if the client leaves.
struct Stay<'a> {
    /// The scheduler that has the queue.
    shared: &'a Shared,
    /// The queue in which the request waits.
    flow: Flow,
    /// The period in which the request has joined the queue.
    joined: u64,
    /// Whether the client has given up. It is true at first, so that a dropped wait counts.
    is_departure: bool,
}

impl Stay<'_> {
    /// Resolves if the request should be refused because its input has ended. Says whether its
    /// client has given up waiting.
    async fn abandoned(&self, applicant: &Applicant, since: Instant) -> bool {
        applicant.input_ended().await;
        let has_given_up = since.elapsed() > HALF_CLOSE_WITHIN;
        if !has_given_up && !self.shared.state.lock().queues.loses_clients(self.flow) {
            sleep_until(since + HALF_CLOSED_WAIT).await;
        }
        if applicant.has_begun().load(Relaxed) && !mutant!(BegunRequestDropped) {
            if has_given_up {
                // If all batches begin at a quiet shard, only this shows that their clients leave.
                let mut state = self.shared.state.lock();
                state.queues.note_departure(self.flow, self.joined, true);
            }
            std::future::pending::<()>().await;
        }
        has_given_up
    }

    /// Resolves if the request should be refused because it would only time out again. A timeout costs
    /// a new connection with its handshake. A refusal keeps the connection, and the client backs off.
    async fn hopeless(&self, applicant: &Applicant, since: Instant) {
        if applicant.is_retry {
            sleep_until(since + RETRY_WAIT).await;
            let loses_clients = self.shared.state.lock().queues.loses_clients(self.flow);
            if loses_clients && !applicant.has_begun().load(Relaxed) {
                return;
            }
        }
        std::future::pending::<()>().await;
    }

    fn end(mut self, is_departure: bool) {
        self.is_departure = is_departure;
    }
}

impl Drop for Stay<'_> {
    fn drop(&mut self) {
        if self.is_departure {
            let mut state = self.shared.state.lock();
            state.queues.note_departure(self.flow, self.joined, true);
        }
    }
}

impl<T> Waiter for oneshot::Sender<T> {
    fn has_left(&self) -> bool {
        self.is_closed()
    }
}

type State = Policy<Request, oneshot::Sender<Slice>>;

/// Decides when work runs. Clones share the queues.
#[derive(Clone)]
pub struct Scheduler(Arc<Shared>);

/// What all clones of a [`Scheduler`] share. The atomics spare most callers the lock.
struct Shared {
    /// The sizes for this machine.
    limits: Limits,
    /// The queues and their limits.
    state: Mutex<State>,
    /// One permit for each core. A long computation takes one.
    lanes: Semaphore,
    /// Whether the task that ticks is running.
    is_ticking: AtomicBool,
    /// The [`Demand`] that routers have reported since the last tick.
    of_routers: AtomicU64,
    /// The [`Demand`] that data nodes have reported since the last tick.
    of_nodes: AtomicU64,
    /// The answers from full nodes since the last tick, minus all other answers.
    full_answers: AtomicI64,
    /// Whether a caller has reported a delay since the last tick.
    was_delayed: AtomicBool,
    /// The [`Demand`] to report to data nodes until the next tick.
    for_nodes: AtomicU64,
    /// The [`Demand`] to report to routers until the next tick.
    for_routers: AtomicU64,
    /// The number of waits that have ended without a turn.
    refused: AtomicU64,
}

/// For metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// The requests in the queues.
    pub waiting: usize,
    /// The requests that have waited too long or lost their client, since the start.
    pub refused: u64,
    /// The [`Cost`] that may be under way.
    pub window: u64,
}

/// The right to execute a request. Dropping it lets the next ones in.
pub struct Turn {
    /// Gets the ticket back when the turn is dropped.
    scheduler: Scheduler,
    /// What the request counts for in the queues.
    ticket: Ticket,
    /// The period in which it has joined a queue, if it has waited.
    joined: Option<u64>,
    /// True from [`Self::start`] until [`Self::end`].
    is_running: bool,
}

/// The right to do a step of background work. Drop it when the step is done.
pub struct Slice {
    /// Learns of the end of the step when the slice is dropped.
    scheduler: Scheduler,
    /// Identifies the step among those that run.
    number: u64,
    /// The size that the scheduler advises for the step.
    bytes: usize,
}

impl Scheduler {
    pub fn new(limits: Limits) -> Self {
        Self(Arc::new(Shared {
            limits,
            state: Mutex::new(Policy::new(limits)),
            lanes: Semaphore::new(limits.cores.max(1)),
            is_ticking: AtomicBool::default(),
            of_routers: AtomicU64::default(),
            of_nodes: AtomicU64::default(),
            full_answers: AtomicI64::default(),
            was_delayed: AtomicBool::default(),
            for_nodes: AtomicU64::default(),
            for_routers: AtomicU64::default(),
            refused: AtomicU64::default(),
        }))
    }

    /// A turn for a request that need not wait.
    pub fn try_turn(&self, flow: Flow, cost: Cost) -> Option<Turn> {
        let ticket = self.0.state.lock().queues.pass(flow, cost);
        self.keep_ticking();
        ticket.map(|ticket| self.turn_for(ticket))
    }

    /// What a recent request of this flow has cost.
    pub fn usual_cost(&self, flow: Flow) -> Option<u64> {
        self.0.state.lock().queues.usual(flow)
    }

    /// Waits for a turn, after [`Self::try_turn`] has given none. Requests with the same `place` are
    /// cheaper if they run together. Returns `None` after seconds, or shortly before the deadline.
    /// A request that has not begun also gets `None` if its input ends, or if it is a retry
    /// among clients that time out.
    pub async fn turn(
        &self,
        applicant: &Applicant,
        flow: Flow,
        cost: Cost,
        place: u64,
        deadline: Instant,
    ) -> Option<Turn> {
        let (sender, receiver) = oneshot::channel();
        let waiter = Request {
            turn: sender,
            has_begun: Arc::clone(applicant.has_begun()),
        };
        let joined = self.change(|state| state.queues.join(flow, cost, place, waiter));
        let stay = Stay {
            shared: &self.0,
            flow,
            joined,
            is_departure: true,
        };
        let now = Instant::now();
        // The request needs the last quarter of its time to run.
        let spare_time = deadline.saturating_duration_since(now) * 3 / 4;
        let patience = spare_time.min(self.0.limits.patience);
        let granted = timeout_at(now + patience, receiver);
        let mut is_departure = false;
        let mut turn = tokio::select! {
            biased;
            turn = granted => turn.ok().and_then(Result::ok),
            has_given_up = stay.abandoned(applicant, now) => {
                is_departure = has_given_up;
                None
            }
            () = stay.hopeless(applicant, now) => None,
        };
        if let Some(turn) = &mut turn {
            turn.joined = Some(stay.joined);
        } else {
            self.0.refused.fetch_add(1, Relaxed);
        }
        stay.end(is_departure);
        turn
    }

    /// Waits until a step of background work may run. Don't hold a slice meanwhile.
    pub async fn background(&self, priority: Priority) -> Slice {
        loop {
            let (waiter, slice) = oneshot::channel();
            self.change(|state| state.slices.join(priority, waiter));
            if let Ok(slice) = slice.await {
                return slice;
            }
        }
    }

    /// How many bytes a step of background work should have now.
    pub fn slice_bytes(&self, most: usize) -> usize {
        most.min(self.0.state.lock().slice_bytes())
    }

    /// Runs a long computation while another thread takes over this thread's other tasks. The
    /// caller's own task stands still.
    pub async fn compute<T>(&self, work: impl FnOnce() -> T) -> T {
        let _lane = timeout(LANE_PATIENCE, self.0.lanes.acquire()).await;
        let mut waited = Duration::ZERO;
        let result = Offload::compute(|| {
            let result = work();
            waited = stint::waited();
            result
        });
        // Ticks are on time beside work that yields, although no core is free.
        if waited > LATE {
            self.note_delay();
        }
        result
    }

    /// What to tell data nodes, in operations and Raft's frames.
    pub fn demand_for_nodes(&self) -> Demand {
        Demand(self.0.for_nodes.load(Relaxed))
    }

    /// What to tell routers, in answers.
    pub fn demand_for_routers(&self) -> Demand {
        Demand(self.0.for_routers.load(Relaxed))
    }

    pub fn hear_router(&self, demand: Demand) {
        self.hear(&self.0.of_routers, demand);
    }

    pub fn hear_node(&self, demand: Demand) {
        self.hear(&self.0.of_nodes, demand);
    }

    /// Like [`Self::hear_node`]. If most answers come from full nodes, this process slows down too.
    pub fn hear_answer(&self, demand: Demand) {
        if demand.has_clients() {
            let vote = if demand.is_full() { 1 } else { -1 };
            self.0.full_answers.fetch_add(vote, Relaxed);
            self.hear_node(demand);
        }
    }

    /// Reports that work has waited long for one thread, although cores may be free.
    pub fn note_delay(&self) {
        self.0.was_delayed.store(true, Relaxed);
    }

    /// Whether the machine was full within this time, while it had clients.
    pub fn was_full_within(&self, time: Duration) -> bool {
        let last_full = self.0.state.lock().last_full;
        last_full.is_some_and(|at| at.elapsed() < time)
    }

    pub fn counts(&self) -> Counts {
        let state = self.0.state.lock();
        Counts {
            waiting: state.queues.waiting(),
            refused: self.0.refused.load(Relaxed),
            window: state.queues.room(),
        }
    }

    fn hear(&self, heard: &AtomicU64, demand: Demand) {
        if demand.has_clients() {
            // Most messages repeat what is known. A load spares the cores a contended write.
            let new_bits = demand.0 & !heard.load(Relaxed);
            if new_bits != 0 {
                heard.fetch_or(demand.0, Relaxed);
            }
            self.keep_ticking();
        }
    }

    fn turn_for(&self, ticket: Ticket) -> Turn {
        let scheduler = self.clone();
        Turn {
            scheduler,
            ticket,
            joined: None,
            is_running: false,
        }
    }

    /// Changes the state, and wakes the requests and steps that may run.
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.0.state.lock();
        let result = change(&mut state);
        let needs_ticks = !state.is_idle();
        self.wake(state);
        if needs_ticks {
            self.keep_ticking();
        }
        result
    }

    fn wake(&self, mut state: MutexGuard<'_, State>) {
        let slices = state.slices.release(Instant::now());
        let bytes = state.slice_bytes();
        self.wake_requests(state, None);
        for Step { waiter, number } in slices {
            let scheduler = self.clone();
            let _ = waiter.send(Slice {
                scheduler,
                number,
                bytes,
            });
        }
    }

    /// `freed` is the flow of a request that has just ended.
    fn wake_requests(&self, mut state: MutexGuard<'_, State>, freed: Option<Flow>) {
        let mut turns = freed.map_or_else(Vec::new, |it| state.queues.release_into_reserve(it));
        turns.extend(state.queues.release());
        // A turn whose waiter has just left is dropped, which needs the lock.
        drop(state);
        for Released { waiter, ticket } in turns {
            let _ = waiter.turn.send(self.turn_for(ticket));
        }
    }

    /// Starts the task that ticks, unless it is running.
    fn keep_ticking(&self) {
        if !self.0.is_ticking.load(Relaxed)
            && Handle::try_current().is_ok()
            && !self.0.is_ticking.swap(true, Relaxed)
        {
            let scheduler = self.clone();
            spawn_loop("scheduling", move || scheduler.clone().tick());
        }
    }

    /// Adapts the limits at each tick, until the scheduler is idle.
    async fn tick(self) {
        let shared = &*self.0;
        let mut due = Instant::now();
        loop {
            let now = Instant::now();
            let of_routers = Demand(shared.of_routers.swap(0, Relaxed));
            let of_nodes = Demand(shared.of_nodes.swap(0, Relaxed));
            let is_late = now > due + LATE;
            let was_delayed = shared.was_delayed.swap(false, Relaxed);
            let are_nodes_full = shared.full_answers.swap(0, Relaxed) > 0;
            let observed = Observed {
                of_routers,
                of_nodes,
                is_full: is_late || was_delayed || are_nodes_full,
            };
            {
                let mut state = shared.state.lock();
                let told = state.tick(now, observed);
                shared.for_nodes.store(told.for_nodes.0, Relaxed);
                shared.for_routers.store(told.for_routers.0, Relaxed);
                let is_idle = state.is_idle();
                // Under the lock, so that the next caller starts a new task.
                shared.is_ticking.store(!is_idle, Relaxed);
                self.wake(state);
                if is_idle {
                    return;
                }
                due = now + told.next_tick;
            }
            sleep_until(due).await;
        }
    }
}

impl Default for Scheduler {
    fn default() -> Self {
        Self::new(Limits::default())
    }
}

impl fmt::Debug for Scheduler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Scheduler").field(&self.0.limits).finish()
    }
}

impl Turn {
    /// If the turn is dropped between this and its [end](Self::end), the client has left. In a long
    /// queue, that can happen to each request just after its wait.
    pub fn start(&mut self) {
        self.is_running = true;
    }

    /// For a request that has run for long: looks whether its client has left meanwhile. The queue
    /// would not learn that if the requests wait only in data nodes.
    pub async fn check_client(&self, applicant: &Applicant) {
        if timeout(INPUT_CHECK, applicant.input_ended()).await.is_ok() {
            let joined = self.joined.unwrap_or(self.ticket.period);
            let mut state = self.scheduler.0.state.lock();
            state.queues.note_departure(self.ticket.flow, joined, false);
        }
    }

    /// Says that the request has its result.
    pub fn end(&mut self, has_succeeded: bool) {
        self.is_running = false;
        self.ticket.has_succeeded = has_succeeded;
    }

    /// Says what the request has really cost.
    pub fn charge(&mut self, cost: u64) {
        self.ticket.charged = cost;
    }

    /// Says how long the request must have been on the network. That is not its latency, which
    /// grows with overload.
    pub fn was_on_wire(&mut self, time: Duration) {
        self.ticket.on_wire = Some(time);
    }

    /// Says that several requests share this turn and its cost.
    pub fn share_among(&mut self, count: u64) {
        self.ticket.count = count.max(1);
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut state = self.scheduler.0.state.lock();
        if let Some(joined) = self.joined.filter(|_| self.is_running) {
            state.queues.note_departure(self.ticket.flow, joined, true);
        }
        state.queues.finish(&self.ticket);
        self.scheduler.wake_requests(state, Some(self.ticket.flow));
    }
}

impl Slice {
    /// How many bytes the step should have.
    pub fn bytes(&self, most: usize) -> usize {
        most.min(self.bytes)
    }
}

impl Drop for Slice {
    fn drop(&mut self) {
        let mut state = self.scheduler.0.state.lock();
        state.slices.finish(self.number, Instant::now());
        self.scheduler.wake(state);
    }
}

#[cfg(test)]
mod tests;
