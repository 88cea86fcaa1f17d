//! Small exhaustive runs: one change of the members, with each fault at each of its moments.
//!
//! A *moment* is the point before a message arrives. `RAFT_FAULTS=2` tries all pairs of faults too,
//! which takes minutes.

use raft::{Learner, Member, ReplicaId};

use super::{Cluster, Fault};
use crate::common::ELECTION_TICKS;

const NEW: ReplicaId = ReplicaId(100);

#[derive(Debug, Clone, Copy)]
enum Mishap {
    MessageLost,
    Restarts(ReplicaId),
    /// The replica is cut off until the others had the time for an election.
    CutOff(ReplicaId),
}

/// Replaces a voter, or adds one. Returns the number of moments that this took.
fn run(size: u64, replaces: ReplicaId, mishaps: &[(usize, Mishap)]) -> Result<usize, String> {
    let mut cluster = Cluster::new(size, 1, Fault::None);
    cluster.converge()?;
    let member = Member { id: NEW, node: 9 };
    cluster.step(cluster.leaders()[0], |node| {
        node.replica
            .add_learner(Learner { member, replaces }, 0)
            .unwrap();
    })?;
    let (mut moment, mut cut_until) = (0, 0);
    for tick in 0..12 * ELECTION_TICKS {
        let is_done = cluster
            .leaders()
            .iter()
            .any(|id| cluster.nodes[id].store.membership.version == 3);
        if tick >= cut_until {
            cluster.network.mend();
            if is_done {
                break;
            }
        }
        for id in cluster.others_than(ReplicaId(0)) {
            cluster.step(id, |node| node.replica.tick())?;
        }
        if tick % ELECTION_TICKS == 0 {
            cluster
                .leaders()
                .into_iter()
                .try_for_each(|id| cluster.propose(id))?;
        }
        cluster.work_off()?;
        while let Some(message) = cluster.network.first() {
            moment += 1;
            match mishaps.iter().find(|(at, _)| *at == moment) {
                None => {}
                Some((_, Mishap::MessageLost)) => continue,
                Some(&(_, Mishap::Restarts(id))) => {
                    cluster.crash(id);
                    cluster.restart(id)?;
                }
                Some(&(_, Mishap::CutOff(id))) => {
                    cut_until = tick + 3 * ELECTION_TICKS;
                    for other in (1..=size).map(ReplicaId).chain([NEW]) {
                        cluster.network.cut(id, other);
                        cluster.network.cut(other, id);
                    }
                }
            }
            if !cluster.network.is_cut(&message) {
                cluster.deliver(message)?;
            }
        }
    }
    cluster.converge()?;
    Ok(moment)
}

/// Runs with these mishaps, and with up to `more` later ones. Returns the number of runs.
fn explore(size: u64, replaces: ReplicaId, mishaps: &[(usize, Mishap)], more: usize) -> usize {
    let moments = run(size, replaces, mishaps).unwrap_or_else(|reason| {
        panic!("{size} replicas, {replaces} is replaced, {mishaps:?}: {reason}")
    });
    if more == 0 {
        return 1;
    }
    let mut runs = 1;
    for moment in mishaps.last().map_or(0, |(at, _)| *at) + 1..=moments {
        let replicas = (1..=size).map(ReplicaId).chain([NEW]);
        let all = replicas.flat_map(|id| [Mishap::Restarts(id), Mishap::CutOff(id)]);
        for mishap in all.chain([Mishap::MessageLost]) {
            runs += explore(
                size,
                replaces,
                &[mishaps, &[(moment, mishap)]].concat(),
                more - 1,
            );
        }
    }
    runs
}

#[test]
fn a_change_of_members_survives_each_fault_at_each_moment() {
    let faults = std::env::var("RAFT_FAULTS").map_or(1, |count| count.parse().unwrap());
    let mut runs = 0;
    for size in 1..=3 {
        for replaces in (1..=size).map(ReplicaId).chain([NEW]) {
            runs += explore(size, replaces, &[], faults);
        }
    }
    println!("{runs} runs");
    assert!(runs > 1000, "{runs}");
}
