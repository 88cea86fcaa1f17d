//! The simulated network: connections between hosts that delay bytes, stall and break.
//!
//! The product sees the behaviour of TCP: the bytes of one connection arrive in order or not at
//! all. Faults act on whole connections and packets:
//!
//! | fault | effect |
//! |---|---|
//! | delay | each packet has its own delay; different connections overtake each other |
//! | lost packet | this packet and all later ones wait for its retransmission |
//! | distance | between [`Regions`], packets take longer, and each connection has a limited rate |
//! | stall | one connection delivers nothing new for a while, and the others go on |
//! | cut, one way or both | packets wait until the cut ends; often keep-alive closes the connection first |
//! | reset | one or both ends learn that the connection broke; data in flight is lost |
//! | killed process | its peers are notified; data that it had sent still arrives |
//! | dead machine | its peers notice only when they send data after the machine is back |
//!
//! Messages between the nodes of a Raft group can also be lost, duplicated and reordered one by
//! one, before they reach this network ([`crate::probe`]).
//!
//! The simulation controls time: [`SimulatedNetwork::advance`] advances it and delivers what is
//! due.

mod connect;
mod pipe;
mod regions;
mod socket;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::task::Waker;

use environment::Socket;
use locks::Mutex;

use self::connect::Connecting;
use self::pipe::Pipe;
pub use self::regions::Regions;
pub use self::socket::HostNetwork;
use crate::rng::Rng;
use crate::trace::Trace;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HostId(pub u8);

impl HostId {
    pub fn ip(self) -> IpAddr {
        IpAddr::V4(Ipv4Addr::new(10, 0, 0, self.0))
    }

    /// The host's address with this port.
    pub fn at(self, port: u16) -> SocketAddr {
        SocketAddr::new(self.ip(), port)
    }

    fn of(address: SocketAddr) -> Option<Self> {
        match address.ip() {
            IpAddr::V4(ip) => match ip.octets() {
                [10, 0, 0, host] => Some(Self(host)),
                _ => None,
            },
            IpAddr::V6(_) => None,
        }
    }
}

/// The delays and losses of the network.
#[derive(Debug, Clone, Copy)]
pub struct Quality {
    /// The minimum delay of a packet, in microseconds.
    pub least_micros: u64,
    /// The average additional delay, in microseconds.
    pub jitter_micros: u64,
    /// The probability that a packet is lost and retransmitted.
    pub loss: f64,
    /// The probability that a packet is delayed by up to several seconds.
    pub stall: f64,
}

impl Default for Quality {
    /// A good local network.
    fn default() -> Self {
        Self {
            least_micros: 200,
            jitter_micros: 300,
            loss: 0.0,
            stall: 0.0,
        }
    }
}

/// The delay before a lost packet is retransmitted, and the interval of attempts during a cut, in
/// microseconds.
const RETRANSMISSION: u64 = 200_000;

/// Clones share the same network.
#[derive(Clone)]
pub struct SimulatedNetwork {
    state: Arc<Mutex<State>>,
}

struct State {
    now: u64,
    rng: Rng,
    quality: Quality,
    /// A host whose connections have a different quality.
    far: Option<(HostId, Quality)>,
    regions: Option<Regions>,
    /// The bytes that were sent between regions, by their receiver.
    crossed: BTreeMap<HostId, u64>,
    events: BinaryHeap<Reverse<(u64, u64, Event)>>,
    scheduled: u64,
    hosts: BTreeMap<HostId, Host>,
    cuts: BTreeSet<(HostId, HostId)>,
    pipes: BTreeMap<u64, Pipe>,
    connecting: BTreeMap<u64, Connecting>,
    next: u64,
    counts: BTreeMap<&'static str, u64>,
    /// Sockets to be dropped after the lock is released, because dropping a socket takes the lock.
    trash: Vec<Socket>,
    trace: Trace,
}

#[derive(Default)]
struct Host {
    /// The number of the latest process on this host.
    process: u64,
    running: bool,
    /// The machine is up. It refuses connections to ports without a listener.
    powered: bool,
    listeners: BTreeMap<u16, Listener>,
}

#[derive(Default)]
struct Listener {
    accepted: VecDeque<Socket>,
    waker: Option<Waker>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    /// Data of this pipe may be due.
    Deliver(u64),
    /// A connection request or its answer arrives.
    Connect(u64),
    /// The reader's end of a pipe breaks.
    Break(u64),
}

impl std::fmt::Debug for SimulatedNetwork {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SimulatedNetwork")
    }
}

impl SimulatedNetwork {
    pub fn new(seed: u64, trace: Trace) -> Self {
        let state = State {
            now: 0,
            rng: Rng::new(seed, "network"),
            quality: Quality::default(),
            far: None,
            regions: None,
            crossed: BTreeMap::new(),
            events: BinaryHeap::new(),
            scheduled: 0,
            hosts: BTreeMap::new(),
            cuts: BTreeSet::new(),
            pipes: BTreeMap::new(),
            connecting: BTreeMap::new(),
            next: 0,
            counts: BTreeMap::new(),
            trash: Vec::new(),
            trace,
        };
        Self {
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// Starts a process on a host and returns its network.
    pub fn start(&self, host: HostId) -> HostNetwork {
        let mut state = self.state.lock();
        let entry = state.hosts.entry(host).or_default();
        entry.process += 1;
        entry.running = true;
        entry.powered = true;
        let process = entry.process;
        drop(state);
        HostNetwork::new(self.clone(), host, process)
    }

    /// The number of the latest process on a host. It grows with every start.
    pub fn process(&self, host: HostId) -> u64 {
        let state = self.state.lock();
        state.hosts.get(&host).map_or(0, |host| host.process)
    }

    /// The process of a host has ended. If `powered`, the machine is still up and notifies its
    /// peers. Otherwise they receive nothing.
    pub fn kill(&self, host: HostId, powered: bool) {
        let mut state = self.state.lock();
        state.kill(host, powered);
        let trash = std::mem::take(&mut state.trash);
        drop(state);
        drop(trash);
    }

    /// Starts or ends a cut from one host to another. Returns false if nothing changed.
    pub fn cut(&self, from: HostId, to: HostId, cut: bool) -> bool {
        let mut state = self.state.lock();
        if cut {
            state.cuts.insert((from, to))
        } else {
            state.cuts.remove(&(from, to))
        }
    }

    pub fn heal(&self) {
        self.state.lock().cuts.clear();
    }

    pub fn set_quality(&self, quality: Quality) {
        self.state.lock().quality = quality;
    }

    /// Sets a different quality for the connections of one host. Returns false if another host has
    /// one already.
    pub fn set_far(&self, host: HostId, quality: Quality) -> bool {
        let mut state = self.state.lock();
        let near = state.far.is_none();
        state.far.get_or_insert((host, quality));
        near
    }

    /// Removes the different quality of the far host.
    pub fn bring_near(&self) {
        self.state.lock().far = None;
    }

    pub fn set_regions(&self, regions: Option<Regions>) {
        self.state.lock().regions = regions;
    }

    /// How many bytes were sent between regions so far.
    pub fn crossed_bytes(&self) -> u64 {
        self.state.lock().crossed.values().sum()
    }

    /// How many of them were sent to this host.
    pub fn crossed_bytes_to(&self, host: HostId) -> u64 {
        self.state.lock().crossed.get(&host).copied().unwrap_or(0)
    }

    /// Stalls what a host sends on about half of its connections. Returns their number.
    pub fn stall(&self, host: HostId, micros: u64) -> usize {
        let State {
            now, rng, pipes, ..
        } = &mut *self.state.lock();
        let mut stalled = 0;
        for pipe in pipes.values_mut() {
            if pipe.from.0 == host && rng.chance(0.5) {
                pipe.free_at = pipe.free_at.max(*now + micros);
                stalled += 1;
            }
        }
        stalled
    }

    /// Breaks connections between two hosts, each with this probability. Returns their number.
    pub fn reset(&self, a: HostId, b: HostId, probability: f64) -> usize {
        self.state.lock().reset(a, b, probability)
    }

    /// Advances the time and delivers what is due.
    pub fn advance(&self, now_micros: u64) {
        let mut wakers = Vec::new();
        let mut state = self.state.lock();
        state.now = now_micros;
        while let Some(Reverse((due, _, event))) = state.events.peek().copied() {
            if due > now_micros {
                break;
            }
            state.events.pop();
            match event {
                Event::Deliver(pipe) => state.deliver(pipe, &mut wakers),
                Event::Break(pipe) => state.broken(pipe, &mut wakers),
                Event::Connect(connecting) => {
                    self.connect_event(&mut state, connecting, &mut wakers);
                }
            }
        }
        let trash = std::mem::take(&mut state.trash);
        drop(state);
        drop(trash);
        for waker in wakers {
            waker.wake();
        }
    }

    /// How often each network fault has occurred so far.
    pub fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.state.lock().counts.clone()
    }
}

impl State {
    fn schedule(&mut self, due: u64, event: Event) {
        self.scheduled += 1;
        let number = self.scheduled;
        self.events.push(Reverse((due, number, event)));
    }

    fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    fn is_cut(&self, from: HostId, to: HostId) -> bool {
        self.cuts.contains(&(from, to))
    }

    /// The arrival time of a packet that is sent now, if no cut delays it.
    fn arrival(&mut self) -> u64 {
        self.arrival_by(self.quality)
    }

    /// Like `arrival`, for a packet between two hosts.
    fn arrival_between(&mut self, from: HostId, to: HostId) -> u64 {
        let far = self.far.filter(|(host, _)| [from, to].contains(host));
        self.arrival_by(far.map_or(self.quality, |(_, quality)| quality)) + self.distance(from, to)
    }

    /// The time that a packet needs between the regions of two hosts.
    fn distance(&self, from: HostId, to: HostId) -> u64 {
        self.regions.and_then(|it| it.delay(from, to)).unwrap_or(0)
    }

    fn arrival_by(&mut self, quality: Quality) -> u64 {
        let mut takes = quality.least_micros + self.rng.around(quality.jitter_micros);
        if self.rng.chance(quality.loss) {
            self.count("packet lost");
            takes += RETRANSMISSION + self.rng.around(RETRANSMISSION / 2);
        }
        if self.rng.chance(quality.stall) {
            self.count("packet held up");
            takes += self.rng.between(100_000, 4_000_000);
        }
        self.now + takes
    }

    fn is_running(&self, host: HostId, process: u64) -> bool {
        self.hosts
            .get(&host)
            .is_some_and(|entry| entry.running && entry.process == process)
    }

    fn kill(&mut self, host: HostId, powered: bool) {
        if let Some(entry) = self.hosts.get_mut(&host) {
            entry.running = false;
            entry.powered = powered;
            let listeners = std::mem::take(&mut entry.listeners);
            let accepted = listeners
                .into_values()
                .flat_map(|listener| listener.accepted);
            self.trash.extend(accepted);
        }
        let touching: Vec<u64> = self
            .pipes
            .iter()
            .filter(|(_, pipe)| pipe.from.0 == host || pipe.to.0 == host)
            .map(|(&number, _)| number)
            .collect();
        for number in touching {
            let Some(pipe) = self.pipes.get_mut(&number) else {
                continue;
            };
            if pipe.to.0 == host {
                // The reader is gone. Its writer learns of that through the other direction.
                self.pipes.remove(&number);
            } else if powered {
                // The data that was sent still arrives, followed by the end of the stream.
                pipe.orphaned = true;
                let due = self.arrival();
                self.schedule(due, Event::Break(number));
            } else {
                pipe.orphaned = true;
            }
        }
        let asking = self
            .connecting
            .extract_if(.., |_, asking| asking.from.0 == host);
        let answers = asking.filter_map(|(_, asking)| asking.into_socket());
        self.trash.extend(answers);
    }

    fn reset(&mut self, a: HostId, b: HostId, probability: f64) -> usize {
        let between: Vec<u64> = self
            .pipes
            .iter()
            .filter(|(_, pipe)| (pipe.from.0, pipe.to.0) == (a, b))
            .map(|(&number, _)| number)
            .collect();
        let mut broken = 0;
        for number in between {
            if !self.rng.chance(probability) {
                continue;
            }
            broken += 1;
            self.count("connection reset");
            let back = self.pipes.get(&number).map(|pipe| pipe.back);
            // One end may notice the reset much later than the other.
            for pipe in [Some(number), back].into_iter().flatten() {
                let late = if self.rng.chance(0.3) {
                    self.rng.between(0, 3_000_000)
                } else {
                    0
                };
                self.schedule(self.now + late, Event::Break(pipe));
            }
        }
        broken
    }
}

#[cfg(test)]
mod tests;
