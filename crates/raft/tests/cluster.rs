//! Whole groups under random faults.
//!
//! Each run draws all decisions from its seed:
//!
//! * which message arrives when, twice or never;
//! * which node is partitioned or crashes, how much of its unsynced writes is on disk, and how much
//!   of its log it reads back into memory;
//! * when a disk syncs and a state machine applies entries;
//! * proposals, reads, transfers, purges and snapshots;
//! * in some runs, which replica is replaced by a new one.
//!
//! After every step all [`invariants`](crate::invariants) are checked. At the end all faults are
//! repaired, and the group must converge. [`degraded`] demands progress while faults last.
//!
//! * `RAFT_SEED=17 cargo test -p raft --test raft cluster` runs one seed of each kind.
//!   `RAFT_TRACE=1` prints all events.
//! * `RAFT_SEEDS=1000` sets the number of seeds.

mod degraded;
mod exhaustive;
mod faults;
#[cfg(feature = "mutants")]
mod mutants;
mod network;
mod reads;
mod runs;

pub use runs::seeds;

use std::collections::{BTreeMap, BTreeSet};

use raft::{
    Config, Effects, Fetch, Index, Learner, Member, Membership, Promises, ReadToken, ReplicaId,
    Role, Term,
};

use crate::common::{Node, Store, config, group, id};
use crate::invariants::{Before, Invariants};
use network::Network;

/// Random numbers (SplitMix64).
pub struct Chance(u64);

impl Chance {
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    pub fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (z ^ (z >> 31)) % bound
    }

    pub fn one_in(&mut self, bound: u64) -> bool {
        self.below(bound) == 0
    }
}

/// A snapshot transfer in progress.
pub struct Transfer {
    from: ReplicaId,
    to: ReplicaId,
    term: Term,
    snapshot: Store,
    /// The number of chunks that have not arrived yet.
    left: u64,
}

/// Counts the events of a run, so that a test notices a run without activity.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Tally {
    pub elections: usize,
    pub proposals: usize,
    pub snapshots: usize,
    pub fetches: usize,
    pub crashes: usize,
    pub resets: usize,
    pub transfers: usize,
    pub reads: usize,
    /// Replicas that have learned of their removal.
    pub removed: usize,
}

/// Deliberate violations of the rules. The invariants must detect them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    None,
    /// Disks report writes as durable that are not.
    LyingDisk,
    /// Answers to ReadIndex rounds are mistaken for answers to the latest round.
    ConfusedReads,
}

pub struct Cluster {
    pub nodes: BTreeMap<ReplicaId, Node>,
    network: Network,
    chance: Chance,
    invariants: Invariants,
    fetches: Vec<(ReplicaId, Fetch)>,
    transfers: Vec<Transfer>,
    /// The replica whose disk rarely syncs.
    slow: Option<ReplicaId>,
    /// The time of all nodes. Each step takes a millisecond.
    now: u64,
    promises: Promises,
    /// Whether a leader gets vouched reads in each step. That makes a run three times as slow.
    vouches: bool,
    next_command: u64,
    next_read: u64,
    /// The id of the next new replica. `None` if the members stay the same.
    next_replica: Option<u64>,
    /// The replicas that have learned of their removal.
    removed: BTreeSet<ReplicaId>,
    fault: Fault,
    tracing: bool,
    pub tally: Tally,
    /// A hash of all messages that were sent, to compare runs.
    pub trace: u64,
}

impl Cluster {
    pub fn new(size: u64, seed: u64, fault: Fault) -> Self {
        let mut chance = Chance(seed);
        let nodes = (1..=size).map(|number| {
            let config = small(config(number, group(size)), &mut chance);
            (id(number), Node::new(config))
        });
        Self {
            nodes: nodes.collect(),
            network: Network::default(),
            chance,
            invariants: Invariants::new(),
            fetches: Vec::new(),
            transfers: Vec::new(),
            slow: None,
            now: 0,
            vouches: false,
            promises: Promises::default(),
            next_command: 0,
            next_read: 0,
            next_replica: None,
            removed: BTreeSet::new(),
            fault,
            tracing: std::env::var("RAFT_TRACE").is_ok(),
            tally: Tally::default(),
            trace: 0,
        }
    }

    /// A group whose replicas are replaced all the time.
    pub fn changing(size: u64, seed: u64) -> Self {
        Self {
            next_replica: Some(100),
            ..Self::new(size, seed, Fault::None)
        }
    }

    fn note(&self, what: impl FnOnce() -> String) {
        if self.tracing {
            println!("{}", what());
        }
    }

    /// Runs an action on a node, takes its effects and checks all invariants.
    fn step(&mut self, id: ReplicaId, act: impl FnOnce(&mut Node)) -> Result<(), String> {
        let Some(node) = self.nodes.get_mut(&id).filter(|node| node.up) else {
            return Ok(());
        };
        let before = Before::of(node);
        self.now += 1;
        node.replica.set_time(self.now);
        act(node);
        if self.vouches && node.replica.role() == Role::Leader {
            self.invariants.vouch(&mut self.nodes, id)?;
        }
        let effects = self.nodes.get_mut(&id).unwrap().drain();
        self.after(id, before, effects)
    }

    fn after(&mut self, id: ReplicaId, before: Before, effects: Effects) -> Result<(), String> {
        if self.tracing && !is_empty(&effects) {
            println!("  {id}: {effects:?}");
        }
        self.invariants.check(&self.nodes, id, before, &effects)?;
        self.tally.reads = self.invariants.reads_served();
        let elected = effects
            .role
            .is_some_and(|change| change.role == Role::Leader);
        self.tally.elections += usize::from(elected);
        self.tally.resets += usize::from(
            effects
                .persist
                .is_some_and(|persist| persist.reset.is_some()),
        );
        self.fetches
            .extend(effects.fetch.into_iter().map(|fetch| (id, fetch)));
        for to in effects.snapshots {
            let Some(node) = self.nodes.get_mut(&id) else {
                break;
            };
            if !node.durable_store.membership.contains(to) {
                node.flush();
            }
            let (term, snapshot) = (node.replica.term(), node.durable_store.clone());
            self.transfers.push(Transfer {
                from: id,
                to,
                term,
                snapshot,
                left: self.chance.below(4),
            });
        }
        if effects.removed.is_some() {
            self.note(|| format!("{id} was removed"));
            self.invariants.leaves(id)?;
            self.tally.removed += 1;
            self.forget(id);
            self.nodes.remove(&id);
            self.removed.insert(id);
        }
        for message in effects.send {
            self.trace = self.trace.rotate_left(5) ^ message.term.0 ^ message.to.0;
            self.network.send(message);
        }
        Ok(())
    }

    fn propose(&mut self, id: ReplicaId) -> Result<(), String> {
        self.next_command += 1;
        let size = 8 + self.chance.below(60) as usize;
        let mut payload = format!("command {}", self.next_command);
        payload.extend(std::iter::repeat_n('.', size));
        let mut taken = false;
        self.step(id, |node| {
            taken = node.replica.propose(payload.into()).is_ok();
        })?;
        self.tally.proposals += usize::from(taken);
        Ok(())
    }

    /// Asks a replica to replace a voter by a new replica, or to withdraw a learner.
    fn replace(&mut self, id: ReplicaId) -> Result<(), String> {
        let (Some(number), Some(node)) = (self.next_replica, self.nodes.get(&id)) else {
            return Ok(());
        };
        let latest = node.replica.membership().clone();
        let voter = latest.voters[self.chance.below(latest.voters.len() as u64) as usize];
        let version = latest.version.saturating_sub(self.chance.below(5) / 4);
        let member = Member {
            id: ReplicaId(number),
            node: voter.node,
        };
        let grows = latest.voters.len() < 3 && number % 3 == 2;
        let replaces = if grows { member.id } else { voter.id };
        let withdraws = self.chance.one_in(5);
        let mut taken = false;
        self.step(id, |node| {
            let learner = Learner { member, replaces };
            taken = if withdraws {
                node.replica.remove_learner(version).is_ok()
            } else {
                node.replica.add_learner(learner, version).is_ok()
            };
        })?;
        // Also after a withdrawal: an id is never used again.
        self.next_replica = Some(number + u64::from(taken));
        Ok(())
    }

    /// Drops what this replica was doing for others.
    fn forget(&mut self, id: ReplicaId) {
        self.fetches.retain(|(of, _)| *of != id);
        self.transfers.retain(|transfer| transfer.from != id);
    }

    fn read(&mut self, id: ReplicaId) -> Result<(), String> {
        self.next_read += 1;
        let token = ReadToken(self.next_read);
        self.invariants.read_asked(token);
        self.step(id, |node| _ = node.replica.read_index(token))
    }

    fn crash(&mut self, id: ReplicaId) {
        let Some(node) = self.nodes.get_mut(&id).filter(|node| node.up) else {
            return;
        };
        self.tally.crashes += 1;
        // Some of the writes in progress may have reached the disk without being reported.
        let reached = self.chance.below(node.writes.len() as u64 + 1) as usize;
        if self.fault != Fault::LyingDisk {
            for persist in node.writes.drain(..reached) {
                node.disk.write(&persist);
            }
        }
        node.crash();
        self.forget(id);
        self.note(|| format!("{id} crashes"));
    }

    fn restart(&mut self, id: ReplicaId) -> Result<(), String> {
        let tail = self.chance.below(6);
        let Some(node) = self.nodes.get_mut(&id).filter(|node| !node.up) else {
            return Ok(());
        };
        node.restart(tail);
        self.step(id, |_| {})
    }

    fn answer_fetch(&mut self, at: usize) -> Result<(), String> {
        let (id, fetch) = self.fetches.swap_remove(at);
        self.tally.fetches += 1;
        self.step(id, |node| {
            let result = node.disk.read(&fetch);
            node.replica.fetched(&fetch, result);
        })
    }

    /// Delivers a chunk of a snapshot. The last chunk installs it. The transfer may also fail.
    fn advance_snapshot(&mut self, at: usize, may_fail: bool) -> Result<(), String> {
        let transfer = &mut self.transfers[at];
        let (from, to, term) = (transfer.from, transfer.to, transfer.term);
        let snapshot = transfer.snapshot.clone();
        let is_last = transfer.left == 0;
        transfer.left = transfer.left.saturating_sub(1);
        let is_up = self.nodes.get(&to).is_none_or(|node| node.up);
        let lost = may_fail && self.chance.one_in(8) || !is_up || self.removed.contains(&to);
        let mut accepted = false;
        if !lost && !self.nodes.contains_key(&to) {
            if !is_last {
                return Ok(());
            }
            let mut config = small(config(to.0, Membership::default()), &mut self.chance);
            config.promises = self.promises;
            let node = Node::from_snapshot(config, snapshot.clone());
            self.nodes.insert(to, node);
            accepted = true;
        }
        if !lost && !accepted {
            self.step(to, |node| {
                accepted = node
                    .replica
                    .accept_snapshot(from, term, snapshot.index)
                    .is_ok();
                if accepted && is_last {
                    node.install(&snapshot);
                }
            })?;
        }
        if accepted && !is_last {
            return Ok(());
        }
        self.transfers.swap_remove(at);
        self.tally.snapshots += usize::from(accepted);
        // The answer may be lost.
        let result = if accepted && !(may_fail && self.chance.one_in(8)) {
            Ok(snapshot.index)
        } else {
            Err(())
        };
        self.step(from, |node| node.replica.snapshot_sent(to, result))
    }

    fn leaders(&self) -> Vec<ReplicaId> {
        let leads = |node: &&Node| node.up && node.replica.role() == Role::Leader;
        self.nodes.values().filter(leads).map(Node::id).collect()
    }

    fn last_applied(&self) -> Vec<(Index, u64)> {
        self.nodes
            .values()
            .map(|node| (node.store.index, node.store.hash))
            .collect()
    }
}

/// Small limits, so that runs reach them.
fn small(config: Config, chance: &mut Chance) -> Config {
    Config {
        seed: chance.below(u64::MAX),
        max_append_bytes: 200,
        max_inflight_appends: 4,
        max_uncommitted_bytes: 2000,
        ..config
    }
}

fn is_empty(effects: &Effects) -> bool {
    effects.persist.is_none()
        && effects.send.is_empty()
        && effects.apply.is_empty()
        && effects.reads.is_empty()
        && effects.role.is_none()
}
