//! The nodes that have fallen silent, and the groups that have quiesced without them.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use model::{NodeId, ShardId};

use crate::tuning::Tuning;

/// A node is absent after this many election timeouts of silence. A replica without a leader asks
/// for votes more often, so a node that can only send is never absent.
const ABSENT_TIMEOUTS: u64 = 3;
/// The longest period of the checks, however much silence the settings allow.
const MAX_CHECK_TICKS: u64 = 1_000;

/// See the [module](self).
pub(super) struct Absences {
    election_ticks: u64,
    ticks: u64,
    /// The tick of each node's last frame, with or without messages.
    heard_at: BTreeMap<NodeId, u64>,
    /// The groups whose leaders wait for a node's return.
    waiting: BTreeMap<NodeId, BTreeSet<ShardId>>,
    /// The same groups, spread over the ticks of the period in which each has one check.
    checks: Vec<BTreeSet<ShardId>>,
}

impl Absences {
    pub(super) fn new(tuning: &Tuning) -> Self {
        // A leader whose check gets no answer needs an election timeout to step down.
        let silence = tuning.behind_after_silence_millis / tuning.tick_millis.max(1);
        let period = silence.saturating_sub(tuning.election_ticks.into());
        Self {
            election_ticks: tuning.election_ticks.into(),
            ticks: 0,
            heard_at: BTreeMap::new(),
            waiting: BTreeMap::new(),
            checks: vec![BTreeSet::new(); period.clamp(1, MAX_CHECK_TICKS) as usize],
        }
    }

    /// Called once per tick. Returns the groups whose leaders must check that they still lead.
    pub(super) fn tick(&mut self) -> BTreeSet<ShardId> {
        self.ticks += 1;
        if mutant!(LeadershipNotRechecked) {
            return BTreeSet::new();
        }
        std::mem::take(self.checks_at(self.ticks))
    }

    fn checks_at(&mut self, tick: u64) -> &mut BTreeSet<ShardId> {
        let period = self.checks.len() as u64;
        &mut self.checks[(tick % period) as usize]
    }

    pub(super) fn is_absent(&self, node: NodeId) -> bool {
        let silence = self.ticks - self.heard_at.get(&node).unwrap_or(&0);
        silence >= ABSENT_TIMEOUTS * self.election_ticks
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
        let mut hasher = DefaultHasher::new();
        shard.hash(&mut hasher);
        let checks = self.checks_at(hasher.finish());
        if nodes.is_empty() {
            checks.remove(&shard);
        } else {
            checks.insert(shard);
        }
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
    fn any_number_of_groups_is_checked_evenly_within_fifty_ticks() {
        let mut absences = Absences::new(&Tuning::default());
        for number in 0..10_000 {
            absences.set(ShardId::new(1, number), &[NodeId(2)]);
        }
        let mut checked = BTreeSet::new();
        for _ in 0..50 {
            let due = absences.tick();
            assert!(due.len() <= 300);
            for shard in due {
                absences.set(shard, &[NodeId(2)]);
                assert!(checked.insert(shard));
            }
        }
        assert_eq!(checked, absences.heard(NodeId(2)));
    }
}
