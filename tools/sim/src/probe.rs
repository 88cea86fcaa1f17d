//! Sits between a node's worker and the rest of the node. It passes every turn to the invariants,
//! and loses, duplicates and reorders single messages between replicas. It also delays and
//! duplicates the requests of routers.

mod leaders;
mod vouchers;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use datanode::operation::{Reply, ReplySink, Request, ShardResult};
use datanode::wire::PeerMessage;
use datanode::worker::{Input, Outputs, Worker};
use locks::Mutex;
use model::{Command, Level, NodeId, Operation, Refusal, Response, ShardId, Upkeep};

pub use self::leaders::{Joint, Leaders};
pub use self::vouchers::Vouched;
use self::vouchers::Vouchers;
use crate::disks::NodeDisks;
use crate::invariants::{Invariants, Turn};
use crate::network::HostId;
use crate::rng::Rng;

/// The probabilities of faults for single messages between replicas, and for requests.
#[derive(Debug, Clone, Copy, Default)]
pub struct Tampering {
    /// A message is lost.
    pub lose: f64,
    /// A message is sent twice, the second time in a later turn.
    pub double: f64,
    /// A message is held back for some turns, so that later ones overtake it.
    pub delay: f64,
    /// A write arrives a second time after its answer, as if the answer was late and the router had
    /// sent the write again.
    pub double_requests: f64,
    /// A request is delayed by some turns.
    pub delay_requests: f64,
    /// A prepare or a commit is delayed for long enough that a backup can pass it.
    pub delay_phases: f64,
    /// A shard that copies itself applies a write, but its router hears that the outcome is unknown.
    pub lose_answers: f64,
    /// All messages of this shard are lost.
    pub silence: Option<ShardId>,
}

/// Applies the faults to the messages of all nodes. Clones share their state.
#[derive(Clone)]
pub struct Tamper {
    state: Arc<Mutex<State>>,
    /// All messages between these hosts and the others are lost.
    stranded: Arc<Mutex<Vec<HostId>>>,
}

struct State {
    rng: Rng,
    now: Tampering,
    counts: BTreeMap<&'static str, u64>,
}

impl Tamper {
    /// Starts without faults.
    pub fn new(rng: Rng) -> Self {
        let state = State {
            rng,
            now: Tampering::default(),
            counts: BTreeMap::new(),
        };
        Self {
            state: Arc::new(Mutex::new(state)),
            stranded: Arc::default(),
        }
    }

    /// Sets the faults.
    pub fn set(&self, tampering: Tampering) {
        self.state.lock().now = tampering;
    }

    /// Loses all messages between these hosts and the others. Returns false, and does nothing, if
    /// some hosts are stranded already.
    pub fn strand(&self, hosts: &[HostId]) -> bool {
        let mut stranded = self.stranded.lock();
        let is_first = stranded.is_empty();
        if is_first {
            stranded.extend(hosts);
        }
        is_first
    }

    pub fn end_stranding(&self) {
        self.stranded.lock().clear();
    }

    /// The number of lost, duplicated and delayed messages so far.
    pub fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.state.lock().counts.clone()
    }
}

/// The probe of one process.
#[derive(Clone)]
pub struct Probe {
    host: HostId,
    process: u64,
    level: Level,
    disks: NodeDisks,
    invariants: Invariants,
    tamper: Tamper,
    leaders: Leaders,
    held: Arc<Mutex<Held>>,
    vouchers: Arc<Mutex<Vouchers>>,
}

#[derive(Default)]
struct Held {
    turn: u64,
    messages: Vec<(u64, NodeId, ShardId, PeerMessage)>,
    requests: Vec<(u64, Request)>,
}

/// Receives the answers to duplicated requests and drops them.
struct Nobody;

impl ReplySink for Nobody {
    fn answer(&self, _: u64, _: Option<NodeId>, _: ShardResult) {}
}

/// Forwards a write's answer and then makes the write arrive again, unless it was refused. A
/// refusal promises that the write was not and will not be applied. Routers rely on that if they
/// have sent the write only once.
struct Again {
    once: Mutex<Option<(Reply, Request)>>,
    turns: u64,
    held: Weak<Mutex<Held>>,
}

impl ReplySink for Again {
    fn answer(&self, _: u64, leader: Option<NodeId>, answer: ShardResult) {
        let Some((reply, copy)) = self.once.lock().take() else {
            return;
        };
        let refused = match &answer {
            Err(error) => error.reason.certainly_not_applied(),
            Ok(Response::Refused(refusal)) => *refusal != Refusal::Expired,
            Ok(Response::Rejected(_)) => true,
            Ok(_) => false,
        };
        reply.answer(leader, answer);
        if let Some(held) = self.held.upgrade().filter(|_| !refused) {
            let mut held = held.lock();
            let later = held.turn + self.turns;
            held.requests.push((later, copy));
        }
    }

    fn is_cancelled(&self, _: u64) -> bool {
        let once = self.once.lock();
        once.as_ref().is_some_and(|(reply, _)| reply.is_cancelled())
    }
}

/// Whether a request is a phase of two-phase commit.
fn is_phase(request: &Request) -> bool {
    let Operation::Command(command) = &request.operation else {
        return false;
    };
    matches!(
        **command,
        Command::Prepare { .. } | Command::CommitTransaction { .. }
    )
}

/// Wraps a write so that it arrives again, `turns` turns after its answer.
fn doubled(request: Request, turns: u64, held: &Arc<Mutex<Held>>) -> Request {
    let copy = Request {
        operation: request.operation.clone(),
        reply: Reply::new(Arc::new(Nobody), 0, true, None),
        ..request
    };
    let again = Again {
        once: Mutex::new(Some((request.reply, copy))),
        turns,
        held: Arc::downgrade(held),
    };
    Request {
        reply: Reply::new(Arc::new(again), 0, true, None),
        ..request
    }
}

impl Probe {
    /// Creates the probe for the worker of a process.
    pub fn new(
        host: HostId,
        process: u64,
        level: Level,
        disks: NodeDisks,
        invariants: Invariants,
        tamper: Tamper,
        leaders: Leaders,
    ) -> Self {
        Self {
            host,
            process,
            level,
            disks,
            invariants,
            tamper,
            leaders,
            held: Arc::default(),
            vouchers: Arc::default(),
        }
    }

    /// Notes the proposal of a split, and loses the answers before it.
    fn watch_splits(&self, request: &mut Request) {
        let Operation::Command(command) = &request.operation else {
            return;
        };
        match &**command {
            Command::Upkeep(upkeep) if matches!(**upkeep, Upkeep::Split { .. }) => {
                self.leaders.note_proposed_split(self.host, request.shard);
            }
            Command::Write { .. }
            | Command::TransactWrite { .. }
            | Command::CommitTransaction { .. } => {
                let mut state = self.tamper.state.lock();
                let State { rng, now, counts } = &mut *state;
                if rng.chance(now.lose_answers) && self.disks.has_copy_of(request.shard) {
                    *counts.entry("answer lost before a split").or_default() += 1;
                    drop(state);
                    // A reply that is dropped says that the outcome is unknown.
                    request.reply = Reply::new(Arc::new(Nobody), 0, true, None);
                }
            }
            _ => {}
        }
    }

    fn tamper(&self, outputs: &mut Outputs) {
        let mut held = self.held.lock();
        held.turn += 1;
        let turn = held.turn;
        let mut state = self.tamper.state.lock();
        let State { rng, now, counts } = &mut *state;
        let mut count = |what| *counts.entry(what).or_default() += 1;
        if now.lose + now.double + now.delay > 0.0 || now.silence.is_some() {
            for (&to, messages) in &mut outputs.send {
                messages.retain(|(shard, message)| {
                    let later = turn + rng.between(1, 40);
                    if rng.chance(now.lose) || now.silence == Some(*shard) {
                        count("message lost");
                        return false;
                    }
                    if rng.chance(now.delay) {
                        count("message delayed");
                        held.messages.push((later, to, *shard, message.clone()));
                        return false;
                    }
                    if rng.chance(now.double) {
                        count("message doubled");
                        held.messages.push((later, to, *shard, message.clone()));
                    }
                    true
                });
            }
        }
        let due = held.messages.extract_if(.., |(later, ..)| *later <= turn);
        for (_, to, shard, message) in due {
            outputs.send.entry(to).or_default().push((shard, message));
        }
        outputs.send.retain(|_, messages| !messages.is_empty());
    }

    /// Loses the messages between the stranded hosts and the others.
    fn keep_to_own_side(&self, outputs: &mut Outputs) {
        let stranded = self.tamper.stranded.lock();
        if stranded.is_empty() {
            return;
        }
        let is_reached = |node: &NodeId| {
            let host = self.leaders.host_of(*node);
            host.is_some_and(|it| stranded.contains(&it)) == stranded.contains(&self.host)
        };
        outputs.send.retain(|node, _| is_reached(node));
        outputs.signs.retain(is_reached);
    }
}

impl datanode::Probe for Probe {
    /// A request that is held back must return to its own worker.
    fn for_one_worker(&self) -> Option<Arc<dyn datanode::Probe>> {
        Some(Arc::new(Self {
            held: Arc::default(),
            vouchers: Arc::default(),
            ..self.clone()
        }))
    }

    fn receives(&self, inputs: &mut Vec<Input>) {
        for input in &mut *inputs {
            if let Input::Requests(requests) = input {
                for request in requests {
                    self.watch_splits(request);
                }
            }
        }
        let mut held = self.held.lock();
        let Held { turn, requests, .. } = &mut *held;
        let due = requests.extract_if(.., |(later, _)| *later <= *turn);
        let late: Vec<_> = due.map(|(_, request)| request).collect();
        let mut state = self.tamper.state.lock();
        let State { rng, now, counts } = &mut *state;
        if now.delay_requests + now.double_requests + now.delay_phases > 0.0 {
            for input in &mut *inputs {
                let Input::Requests(came) = input else {
                    continue;
                };
                for mut request in std::mem::take(came) {
                    let turns = rng.between(1, 100);
                    if request.operation.is_write() && rng.chance(now.double_requests) {
                        *counts.entry("request doubled").or_default() += 1;
                        request = doubled(request, turns, &self.held);
                    }
                    if rng.chance(now.delay_requests) {
                        *counts.entry("request delayed").or_default() += 1;
                        requests.push((*turn + turns, request));
                    } else if rng.chance(now.delay_phases) && is_phase(&request) {
                        *counts.entry("prepare or commit delayed").or_default() += 1;
                        requests.push((*turn + 3 * turns, request));
                    } else {
                        came.push(request);
                    }
                }
            }
        }
        if !late.is_empty() {
            inputs.push(Input::Requests(late));
        }
        self.vouchers.lock().note_inputs(inputs);
    }

    fn turned(&self, worker: &Worker, outputs: &mut Outputs) {
        // For 0.7.0: its nodes give routers no vouchers.
        if self.level == Level::FLOOR {
            outputs.vouchers.clear();
        }
        let mut vouchers = self.vouchers.lock();
        vouchers.note_published(outputs);
        let turn = Turn {
            host: self.host,
            node: worker.node(),
            process: self.process,
            worker,
            outputs,
            published: &vouchers.published,
            store: self.disks.store(),
            disks_failed: self.disks.have_failed(),
        };
        self.invariants.turned(&turn);
        self.leaders.look(self.host, worker, outputs);
        vouchers.count(worker, outputs, self.level, &self.leaders);
        drop(vouchers);
        self.tamper(outputs);
        self.keep_to_own_side(outputs);
    }
}
