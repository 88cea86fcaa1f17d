//! The nodes that have fallen silent, and the groups that have quiesced without them.

use std::collections::{BTreeMap, BTreeSet};

use model::{NodeId, ShardId};

use crate::tuning::Tuning;

/// A node is absent after this many election timeouts of silence. A replica without a leader asks
/// for votes more often, so a node that can only send is never absent.
const ABSENT_TIMEOUTS: u64 = 3;
/// In each such period, this many leaders check that they still lead.
const RECHECKS: usize = 256;

/// What the frames of a node say about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Presence {
    /// It was heard within an election timeout.
    Present,
    /// It is silent, but not for long.
    Doubtful,
    Absent,
}

/// See the [module](self).
pub(super) struct Absences {
    election_ticks: u64,
    ticks: u64,
    /// The tick of each node's last frame, with or without messages.
    heard_at: BTreeMap<NodeId, u64>,
    /// The groups whose leaders wait for a node's return.
    waiting: BTreeMap<NodeId, BTreeSet<ShardId>>,
    /// Those of them that have not had their check in this round.
    unchecked: BTreeSet<ShardId>,
}

impl Absences {
    pub(super) fn new(tuning: &Tuning) -> Self {
        Self {
            election_ticks: tuning.election_ticks.into(),
            ticks: 0,
            heard_at: BTreeMap::new(),
            waiting: BTreeMap::new(),
            unchecked: BTreeSet::new(),
        }
    }

    /// Called once per tick. Returns the groups whose leaders must check that they still lead.
    pub(super) fn tick(&mut self) -> BTreeSet<ShardId> {
        self.ticks += 1;
        let period = ABSENT_TIMEOUTS * self.election_ticks;
        if !self.ticks.is_multiple_of(period) || mutant!(LeadershipNotRechecked) {
            return BTreeSet::new();
        }
        if self.unchecked.is_empty() {
            self.unchecked = self.waiting.values().flatten().copied().collect();
        }
        let next = std::iter::from_fn(|| self.unchecked.pop_first());
        next.take(RECHECKS).collect()
    }

    pub(super) fn presence(&self, node: NodeId) -> Presence {
        let silence = self.ticks - self.heard_at.get(&node).unwrap_or(&0);
        match silence / self.election_ticks.max(1) {
            0 => Presence::Present,
            1..ABSENT_TIMEOUTS => Presence::Doubtful,
            _ => Presence::Absent,
        }
    }

    /// Records a frame from a node. Returns the groups that have waited for it.
    pub(super) fn heard(&mut self, node: NodeId) -> BTreeSet<ShardId> {
        self.heard_at.insert(node, self.ticks);
        if mutant!(ReturnUnnoticed) {
            return BTreeSet::new();
        }
        self.waiting.remove(&node).unwrap_or_default()
    }

    /// Sets the nodes that a group waits for.
    pub(super) fn set(&mut self, shard: ShardId, nodes: &[NodeId]) {
        self.unchecked.remove(&shard);
        self.waiting.retain(|_, groups| {
            groups.remove(&shard);
            !groups.is_empty()
        });
        for &node in nodes {
            self.waiting.entry(node).or_default().insert(shard);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_groups_take_turns_with_their_checks() {
        let mut absences = Absences::new(&Tuning::default());
        for number in 0..3 * RECHECKS as u32 {
            absences.set(ShardId::new(1, number), &[NodeId(2)]);
        }
        let mut checked = BTreeSet::new();
        for _ in 0..3 * ABSENT_TIMEOUTS * absences.election_ticks {
            let due = absences.tick();
            assert!(due.len() <= RECHECKS);
            for shard in due {
                absences.set(shard, &[NodeId(2)]);
                assert!(checked.insert(shard));
            }
        }
        assert_eq!(checked, absences.heard(NodeId(2)));
    }
}
