//! A leader uses a [`Level`] only when all members of its group know it. A replica can't skip a log
//! entry that it does not understand, so it would have to stop.

use std::collections::BTreeMap;

use model::{Level, NodeId};
use raft::{Learner, Member, Membership};

/// The level that each node has announced. It never falls, so an old value is safe.
#[derive(Default)]
pub(super) struct Levels(pub(super) BTreeMap<NodeId, Level>);

impl Levels {
    fn of(&self, member: Member) -> Option<Level> {
        self.0.get(&NodeId(member.node)).copied()
    }

    /// The highest level that all these members know.
    pub(super) fn common(&self, members: impl Iterator<Item = Member>) -> Level {
        let levels = members.map(|member| self.of(member).unwrap_or_default());
        let lowest = levels.min().filter(|_| !mutant!(LevelUnchecked));
        lowest.unwrap_or(Level::CURRENT)
    }

    /// Fails with the reason unless all these members know a level.
    pub(super) fn check(
        &self,
        level: Level,
        mut members: impl Iterator<Item = Member>,
    ) -> Result<(), String> {
        match members.find(|member| self.of(*member).unwrap_or_default() < level) {
            Some(old) if !mutant!(LevelUnchecked) => Err(level.advise(&format!(
                "data node {} runs an older version: upgrade it first",
                NodeId(old.node)
            ))),
            _ => Ok(()),
        }
    }

    /// Fails with the reason if a learner might not understand the group's log and snapshots, or
    /// the members its entry.
    pub(super) fn admit(&self, learner: Learner, group: &Membership) -> Result<(), String> {
        if learner.is_additional() {
            self.check(Level::GROWING_GROUPS, group.members())?;
        }
        // The level of a forgotten node may have been high.
        let used = group.members().filter_map(|member| self.of(member)).min();
        self.check(used.unwrap_or_default(), [learner.member].into_iter())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_member_uses_only_the_level_that_it_announces() {
        let levels = Levels([(NodeId(1), Level::OF_LAST_RELEASE)].into());
        let alone = || {
            std::iter::once(Member {
                id: raft::ReplicaId(1),
                node: 1,
            })
        };
        assert_eq!(levels.common(alone()), Level::OF_LAST_RELEASE);
        let refused = levels.check(Level::CURRENT, alone()).unwrap_err();
        assert!(refused.contains(model::level::COMPATIBLE_WITH), "{refused}");
    }
}
