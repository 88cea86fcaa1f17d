//! Elections on disks whose syncs take longer than the election timeout. The paper assumes fast ones.

use raft::{Availability, Message, Role};

use crate::common::{ELECTION_TICKS, Node, config, group};

/// A node whose syncs all take the same time, and run one after the other.
struct SlowNode {
    node: Node,
    sync_ticks: u32,
    /// The number of writes that the running sync covers.
    syncing: usize,
    ticks_left: u32,
    /// For how long it has reported that it reaches no majority.
    lonely_ticks: u32,
}

impl SlowNode {
    fn tick(&mut self, inbox: &[Message]) -> Vec<Message> {
        for message in inbox {
            self.node.replica.step(message.clone());
        }
        self.node.replica.tick();
        if self.ticks_left == 0 {
            self.node.sync(self.syncing);
            self.syncing = self.node.writes.len();
            self.ticks_left = if self.syncing > 0 { self.sync_ticks } else { 0 };
        } else {
            self.ticks_left -= 1;
        }
        let is_lonely = self.node.replica.availability() == Availability::NoQuorum;
        self.lonely_ticks = if is_lonely { self.lonely_ticks + 1 } else { 0 };
        assert!(self.lonely_ticks <= ELECTION_TICKS / 2, "it lost contact");
        self.node.drain().send
    }

    fn has_committed(&self) -> bool {
        let replica = &self.node.replica;
        replica.role() == Role::Leader && replica.committed() == replica.last_index()
    }
}

/// Whether a leader commits within so many ticks. Voters without a time for their syncs are down.
fn elects(size: u64, sync_ticks: &[u32], seed: u64, within_ticks: u32) -> bool {
    let start = |(number, &sync_ticks): (u64, &u32)| {
        let mut config = config(number, group(size));
        config.seed = seed * size + number;
        SlowNode {
            node: Node::new(config),
            sync_ticks,
            syncing: 0,
            ticks_left: 0,
            lonely_ticks: 0,
        }
    };
    let mut nodes: Vec<_> = (1..).zip(sync_ticks).map(start).collect();
    let mut messages = Vec::new();
    (0..within_ticks).any(|_| {
        let inbox = std::mem::take(&mut messages);
        for node in &mut nodes {
            messages.extend(node.tick(&inbox));
        }
        nodes.iter().any(SlowNode::has_committed)
    })
}

#[test]
fn a_majority_stays_in_contact_and_elects_a_leader_however_long_its_syncs_take() {
    for slow in [ELECTION_TICKS, 3 * ELECTION_TICKS, 20 * ELECTION_TICKS] {
        let groups: [(u64, &[u32]); 7] = [
            (1, &[slow]),
            (3, &[slow; 3]),
            (3, &[slow; 2]),
            (3, &[0, slow]),
            (5, &[slow; 5]),
            (5, &[slow; 3]),
            (5, &[0, 0, slow]),
        ];
        for (size, sync_ticks) in groups {
            for seed in 0..50 {
                let is_elected = elects(size, sync_ticks, seed, 30 * slow);
                assert!(is_elected, "{sync_ticks:?} of {size}, seed {seed}");
            }
        }
    }
}

#[test]
fn a_disk_that_hangs_holds_up_no_election_of_the_others() {
    for seed in 0..50 {
        let is_elected = elects(3, &[u32::MAX, 0, 0], seed, 10 * ELECTION_TICKS);
        assert!(is_elected, "seed {seed}");
    }
}
