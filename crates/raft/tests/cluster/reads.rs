//! Runs that aim at stale reads: leaders are cut off again and again, and don't notice it.
//!
//! The seeds go through groups of 3 and 5, with and without changes of members and leases.
//!
//! A voucher is often unsafe for only one step, which random reads would miss. So in each step of a
//! leader, every replica passes a read on to it, and the vouchers of earlier terms arrive late.

use raft::{Promises, ReplicaId};

use super::{Cluster, Fault, seeds};
use crate::common::{ELECTION_TICKS, Node};

/// About one election timeout.
const PROMISE_MILLIS: u64 = 150;

impl Cluster {
    /// Turns leases on, before the first step.
    fn use_leases(&mut self) {
        self.promises = Promises {
            promise_millis: PROMISE_MILLIS,
            earlier_millis: PROMISE_MILLIS,
        };
        for node in self.nodes.values_mut() {
            node.config.promises = self.promises;
            *node = Node::new(node.config.clone());
        }
    }

    /// Lets disks and the network catch up, so that elections and changes of members succeed.
    fn exchange(&mut self) -> Result<(), String> {
        self.work_off()?;
        (0..30).try_for_each(|_| self.deliver_one())
    }

    /// Advances a replacement for a while. It stops early when a leader has appended the next
    /// configuration, which no other replica has yet. It may also stop when the learner is created.
    fn advance_replacement(&mut self) -> Result<(), String> {
        let latest = |cluster: &Self| {
            let nodes = cluster.nodes.values();
            nodes.map(|node| node.replica.membership().version).max()
        };
        let leader = self.preferably_leader();
        self.replace(leader)?;
        let before = latest(self);
        for _ in 0..10 + self.chance.below(20) {
            let count = self.nodes.len();
            self.exchange()?;
            if self.nodes.len() > count && self.chance.one_in(2) {
                break;
            }
            for id in self.others_than(ReplicaId(0)) {
                self.step(id, |node| node.replica.tick())?;
            }
            if latest(self) > before {
                break;
            }
        }
        Ok(())
    }

    /// Cuts off a leader, usually with one more replica. It gets too few ticks to step down
    /// while the others elect. Clients read and write on both sides.
    fn cut_off_leader(&mut self) -> Result<(), String> {
        let newest = self.nodes.keys().last().copied().unwrap_or_default();
        let companion = if self.chance.one_in(2) {
            newest
        } else {
            self.any()
        };
        let few = [self.preferably_leader(), companion];
        let few = if self.chance.one_in(4) {
            &few[..1]
        } else {
            &few[..]
        };
        let mut others: Vec<ReplicaId> = self.nodes.keys().copied().collect();
        others.retain(|id| !few.contains(id));
        self.network.mend();
        for &other in &others {
            self.restart(other)?;
            for &id in few {
                self.network.cut(id, other);
                self.network.cut(other, id);
            }
        }
        let is_paused = self.chance.one_in(2);
        for tick in 0..3 * ELECTION_TICKS {
            if !is_paused && tick % 4 == 0 {
                self.step(few[0], |node| node.replica.tick())?;
            }
            for &id in &others {
                self.step(id, |node| node.replica.tick())?;
            }
            for id in self.leaders() {
                match self.chance.below(8) {
                    0 => self.propose(id)?,
                    1..4 => self.read(id)?,
                    _ => {}
                }
            }
            self.exchange()?;
        }
        self.network.mend();
        Ok(())
    }
}

pub(super) fn run(seed: u64) -> Result<Cluster, String> {
    let kinds = [(3, true), (5, false), (3, true), (5, true), (3, false)];
    let (size, changes) = kinds[seed as usize % kinds.len()];
    let mut cluster = if changes {
        Cluster::changing(size, seed)
    } else {
        Cluster::new(size, seed, Fault::None)
    };
    cluster.vouches = true;
    if seed % 2 == 1 {
        cluster.use_leases();
    }
    for _ in 0..6 {
        cluster.disturb(400)?;
        if changes {
            cluster.advance_replacement()?;
        }
        cluster.cut_off_leader()?;
    }
    cluster.converge()?;
    Ok(cluster)
}

#[test]
fn reads_are_linearizable_while_leaders_are_cut_off() {
    const SEEDS: u64 = 40;
    let (mut vouched, mut by_lease, mut removed) = (0, 0, 0);
    for seed in seeds(SEEDS) {
        let cluster =
            run(seed).unwrap_or_else(|reason| panic!("RAFT_SEED={seed} RAFT_TRACE=1: {reason}"));
        let nodes = cluster.nodes.values();
        by_lease += nodes.map(|node| node.replica.lease_reads()).sum::<u64>();
        vouched += cluster.invariants.reads_vouched();
        removed += cluster.tally.removed;
    }
    println!("{vouched} vouched reads, {by_lease} by leases, {removed} replicas replaced");
    let enough = vouched > 10_000 && by_lease > 100 && removed > 5;
    assert!(enough || seeds(SEEDS) != (0..SEEDS));
}
