//! Selects the faults of a run, starts them and ends them.
//!
//! Faults begin at random moments, about one per second. They overlap and end by themselves. All
//! nodes may be down at once, but no disk loses synced data.

mod backup_keys;
mod begin;
mod behind;
mod coordinators;
mod deletion;
mod end;
mod holes;
mod hunt;
mod ledger;
mod regions;
mod splits;
mod stranded;

use std::collections::BTreeMap;

use model::ShardId;

use self::behind::Restart;
use self::coordinators::Coordinators;
use self::deletion::Deletion;
use self::hunt::Hunt;
use self::ledger::Losses;
use self::splits::Waiting;
use self::stranded::Ambush;
use crate::cluster::{CLIENTS, Cluster};
use crate::fault::Kind;
use crate::network::{HostId, Quality};
use crate::rng::Rng;
use crate::scenario::Scenario;

/// The time after a fault within which a node must have caught up, in microseconds.
const RECOVERY: u64 = 20_000_000;

pub struct Nemesis {
    rng: Rng,
    weights: Vec<(Kind, u64)>,
    mean_micros: u64,
    /// The factor by which faults last longer than usual.
    longer: u64,
    /// Runs one fault at a time and waits until everything has recovered, because some clients must
    /// be served throughout.
    alone: bool,
    next: u64,
    running: Vec<(u64, Undo)>,
    hunt: Option<Hunt>,
    coordinators: Option<Coordinators>,
    losses: Option<Losses>,
    deletion: Option<Deletion>,
    waiting: Option<Waiting>,
    ambush: Option<Ambush>,
    /// The shard whose leader dies when a damaged replica has stopped for its successor.
    doomed_repair: Option<ShardId>,
    counts: BTreeMap<&'static str, u64>,
}

/// The action that ends a fault.
#[derive(Debug, Clone)]
enum Undo {
    Start(Vec<HostId>),
    Continue(HostId),
    Join(Vec<(HostId, HostId)>),
    Restart(Restart),
    Pause(HostId, u64),
    Hunt,
    Coordinators,
    Losses,
    Deletion,
    Network,
    Far,
    Messages,
    Stranding,
    Speed(HostId),
    Space(HostId),
    Kill(HostId),
    FailStore(HostId),
    CheckFiles(HostId, ShardId),
    Mend(HostId, ShardId),
    Rate(HostId),
    Coordination(HostId),
    Servers,
    Requests,
    BackupStore,
    BackupKeys(HostId),
}

impl Nemesis {
    pub fn new(rng: Rng, scenario: &Scenario) -> Self {
        Self {
            rng,
            weights: scenario.faults.clone(),
            mean_micros: scenario.fault_millis * 1000,
            longer: scenario.longer,
            alone: scenario.workload.pulses,
            next: 0,
            running: Vec::new(),
            hunt: None,
            coordinators: None,
            losses: None,
            deletion: None,
            waiting: None,
            ambush: None,
            doomed_repair: None,
            counts: BTreeMap::new(),
        }
    }

    /// How often a fault of each kind was started and had an effect.
    pub fn counts(&self) -> &BTreeMap<&'static str, u64> {
        &self.counts
    }

    /// Starts and ends the faults that are due.
    pub fn act(&mut self, cluster: &mut Cluster) {
        let now = cluster.now_micros();
        let due: Vec<_> = self
            .running
            .extract_if(.., |(until, _)| *until <= now)
            .collect();
        for (_, undo) in due {
            self.undo(cluster, undo);
        }
        if let Some(hunt) = &mut self.hunt {
            hunt.go_on(cluster, &mut self.rng);
        }
        if let Some(coordinators) = &mut self.coordinators
            && let Some(host) = coordinators.go_on(cluster, &mut self.rng)
        {
            self.strike(cluster, host);
        }
        let lost = self.losses.as_mut().map(|losses| losses.go_on(cluster));
        for coordinator in lost.unwrap_or_default() {
            if self.rng.chance(0.8) {
                self.strike(cluster, coordinator);
            }
        }
        if let Some(deletion) = &mut self.deletion {
            deletion.go_on(cluster, &mut self.rng);
        }
        self.watch_splits(cluster);
        self.watch_moves(cluster);
        self.watch_repair(cluster);
        if self.alone && !self.running.is_empty() {
            self.next = now + RECOVERY;
        }
        if now < self.next {
            return;
        }
        self.next = now + self.rng.around(self.mean_micros);
        if self.alone {
            self.next += RECOVERY;
        }
        if let Some(kind) = self.draw()
            && self.begin(cluster, kind)
        {
            *self.counts.entry(kind.name()).or_default() += 1;
        }
    }

    /// Ends all faults and starts all stopped processes.
    pub fn end(&mut self, cluster: &mut Cluster) {
        for (_, undo) in std::mem::take(&mut self.running) {
            // These would start new faults.
            if !matches!(
                undo,
                Undo::Pause(..) | Undo::Restart(_) | Undo::FailStore(_)
            ) {
                self.undo(cluster, undo);
            }
        }
        for host in [cluster.servers(), vec![CLIENTS]].concat() {
            if let Some(host) = cluster.host(host) {
                host.clock().set_right();
            }
        }
        cluster.network.heal();
        cluster.network.bring_near();
        cluster.network.set_quality(Quality::default());
        for host in cluster.servers() {
            cluster.start(host);
        }
    }

    fn draw(&mut self) -> Option<Kind> {
        let total: u64 = self.weights.iter().map(|(_, weight)| weight).sum();
        let mut number = self.rng.between(0, total.checked_sub(1)?);
        for (kind, weight) in &self.weights {
            if number < *weight {
                return Some(*kind);
            }
            number -= weight;
        }
        None
    }

    fn until(&mut self, cluster: &Cluster, low_millis: u64, high_millis: u64, undo: Undo) {
        let micros = self.rng.between(low_millis, high_millis) * 1000 * self.longer;
        self.running.push((cluster.now_micros() + micros, undo));
    }

    fn any(&mut self, of: &[HostId]) -> HostId {
        self.rng.pick(of).copied().unwrap_or(CLIENTS)
    }
}

/// The pairs of a host with each of the others, in both directions.
fn both_ways(host: HostId, others: &[HostId]) -> Vec<(HostId, HostId)> {
    let others = others.iter().filter(|other| **other != host);
    others
        .flat_map(|&other| [(host, other), (other, host)])
        .collect()
}
