//! A leader uses a [`Level`] only when all members of its group know it. A replica can't skip a log
//! entry that it does not understand, so it would have to stop.
//!
//! A forgotten node announces no level, but is a member until it is replaced. Indexes, backups and TTL
//! must go on meanwhile, so such members don't count if they are a minority. If one returns with an
//! older version, only its replica stops.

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

    /// The lowest level of these members, and a node that has it.
    fn lowest(&self, members: impl Iterator<Item = Member>) -> Option<(Level, NodeId)> {
        let (mut known, mut unknown, mut lead) = (None, None, 0);
        for member in members {
            let node = NodeId(member.node);
            if let Some(level) = self.of(member) {
                known = known.into_iter().chain([(level, node)]).min();
                lead += 1;
            } else {
                unknown = Some((Level::default(), node));
                lead -= 1;
            }
        }
        let unknown = unknown.filter(|_| lead <= 0 && !mutant!(UnknownMajorityIgnored));
        known
            .into_iter()
            .chain(unknown)
            .min()
            .filter(|_| !mutant!(LevelUnchecked))
    }

    /// The highest level that all these members know.
    pub(super) fn common(&self, members: impl Iterator<Item = Member>) -> Level {
        self.lowest(members).map_or(Level::CURRENT, |it| it.0)
    }

    /// Fails with the reason unless all these members know a level.
    pub(super) fn check(
        &self,
        level: Level,
        members: impl Iterator<Item = Member>,
    ) -> Result<(), String> {
        match self.lowest(members) {
            Some((lowest, node)) if lowest < level => Err(level.advise(&format!(
                "data node {node} runs an older version: upgrade it first"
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
    fn members_without_a_level_count_unless_they_are_a_minority() {
        let members = Membership::new([1, 2, 3].map(raft::ReplicaId));
        for (known, expected) in [(2, Level::CURRENT), (1, Level::FIRST), (0, Level::FIRST)] {
            let levels = Levels((1..=known).map(|it| (NodeId(it), Level::CURRENT)).collect());
            assert_eq!(levels.common(members.members()), expected, "the level");
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        let test = members_without_a_level_count_unless_they_are_a_minority;
        mutants::assert_noticed(mutants::Mutant("UnknownMajorityIgnored"), test, "the level");
    }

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
