//! Progress while faults last: a group commits as long as a majority can write its logs.
//!
//! The other runs repair all faults before they demand progress. So they miss a leader that waits
//! for something that it does not need, such as a follower's state machine. These runs have several
//! phases. Each draws a bare majority, and a lasting condition and small windows for each replica.
//! A replica that was left out of one phase must catch up in the next.

use std::collections::BTreeMap;

use raft::{Fitness, Index, ReplicaId};

use super::{Cluster, Fault, seeds};
use crate::common::{ELECTION_TICKS, Node};

const PHASES: usize = 6;
/// The most ticks until the next commit. They suffice for elections and for catching up.
const PATIENCE_TICKS: u32 = 60 * ELECTION_TICKS;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Condition {
    /// It logs and applies, and reports this fitness.
    Works(Fitness),
    /// It logs, but applies nothing.
    OnlyLogs,
    /// Its log makes nothing durable.
    Hangs,
    /// It sends, but receives nothing.
    Deaf,
    Down,
}

const OF_MAJORITY: [Condition; 4] = [
    Condition::Works(Fitness::Leading),
    Condition::Works(Fitness::Damaged),
    Condition::Works(Fitness::Following),
    Condition::OnlyLogs,
];
const OF_MINORITY: [Condition; 4] = [
    Condition::Works(Fitness::Full),
    Condition::Hangs,
    Condition::Deaf,
    Condition::Down,
];

type Conditions = BTreeMap<ReplicaId, Condition>;

impl Condition {
    fn fitness(self) -> Fitness {
        match self {
            Self::Works(fitness) => fitness,
            Self::OnlyLogs => Fitness::Following,
            Self::Hangs | Self::Deaf | Self::Down => Fitness::Leading,
        }
    }

    fn work(self, node: &mut Node) {
        if self != Self::Hangs {
            node.sync(usize::MAX);
        }
        if self != Self::OnlyLogs {
            node.apply(usize::MAX);
            node.flush();
        }
    }
}

impl Cluster {
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.chance.below(choices.len() as u64) as usize]
    }

    fn degrade(&mut self) -> Result<Conditions, String> {
        let mut conditions = Conditions::new();
        while conditions.len() < self.nodes.len() / 2 {
            conditions.insert(self.any(), self.pick(&OF_MINORITY));
        }
        for id in self.others_than(ReplicaId(0)) {
            let condition = *conditions.entry(id).or_insert(self.pick(&OF_MAJORITY));
            let fetch_bytes = self.pick(&[1, 100, 400, usize::MAX]);
            let tail_bytes = self.pick(&[0, 300, 1 << 20]);
            self.restart(id)?;
            self.step(id, |node| {
                node.replica.set_fitness(condition.fitness());
                node.replica.set_fetch_bytes(fetch_bytes);
                node.replica.set_tail_bytes(tail_bytes);
            })?;
            if condition == Condition::Down {
                self.crash(id);
            }
        }
        self.note(|| format!("{conditions:?}"));
        Ok(conditions)
    }

    /// Proposes until an entry is committed that no log has yet.
    fn commit_despite(&mut self, conditions: &Conditions) -> Result<(), String> {
        let last = self.highest(|node| node.replica.last_index());
        for _ in 0..PATIENCE_TICKS {
            for leader in self.leaders() {
                for _ in 0..=self.chance.below(4) {
                    self.propose(leader)?;
                }
            }
            self.degraded_round(conditions)?;
            if self.highest(|node| node.replica.committed()) > last {
                return Ok(());
            }
        }
        Err(format!("no progress: {conditions:?}\n{:?}", self.nodes))
    }

    fn highest(&self, index: impl Fn(&Node) -> Index) -> Index {
        self.nodes.values().map(index).max().unwrap()
    }

    /// One tick for each node, and a few exchanges. The network still loses and reorders messages.
    fn degraded_round(&mut self, conditions: &Conditions) -> Result<(), String> {
        for &id in conditions.keys() {
            self.step(id, |node| node.replica.tick())?;
        }
        for _ in 0..4 {
            for (&id, condition) in conditions {
                self.step(id, |node| condition.work(node))?;
            }
            self.finish_reads_and_transfers()?;
            for _ in 0..30 {
                if let Some(message) = self.network.next(&mut self.chance)
                    && conditions[&message.to] != Condition::Deaf
                {
                    self.deliver(message)?;
                }
            }
        }
        Ok(())
    }
}

/// Groups of 3 and 5 alternate.
pub(super) fn run(seed: u64) -> Result<(), String> {
    let mut cluster = Cluster::new(3 + 2 * (seed % 2), seed, Fault::None);
    for _ in 0..PHASES {
        let conditions = cluster.degrade()?;
        for _ in 0..=cluster.chance.below(20) {
            cluster.commit_despite(&conditions)?;
        }
        // The fitness and the windows stay, so they also meet all other faults.
        let steps = cluster.pick(&[0, 0, 100, 1000]);
        cluster.disturb(steps)?;
    }
    for id in cluster.others_than(ReplicaId(0)) {
        cluster.step(id, |node| node.replica.set_fitness(Fitness::Leading))?;
    }
    cluster.converge()
}

#[test]
fn a_majority_that_can_log_commits() {
    for seed in seeds(60) {
        run(seed).unwrap_or_else(|reason| panic!("RAFT_SEED={seed} RAFT_TRACE=1: {reason}"));
    }
}
