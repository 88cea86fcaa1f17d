//! Computes what a node must do to hold the replicas that it should. A pure function of what the
//! coordination store wants and what the node holds.
//!
//! Nodes converge instead of following commands. Whatever happened, and whatever a node has missed,
//! the next comparison finds the difference. **Only a recorded deletion or replacement destroys
//! data**: if a table is merely not listed, because the coordination store is empty, older or
//! another one, no data is deleted.
//!
//! | the table is | nothing held | half made | held | destroyed before |
//! |---|---|---|---|---|
//! | listed, and this node has had a place in the shard since its creation | create | create | start | nothing: it is never built again |
//! | listed, and this node has no such place | – | – | start | – |
//! | listed, and the shard is recovered from this node | seed | seed | start | – |
//! | listed, and the shard is a descendant or an ancestor of a listed one | – | – | start | – |
//! | listed, but the shard or an ancestor was given up | – | | stop for good; destroy once its successor has all replicas | – |
//! | listed as `deleting`, with a place for this node | – | – | start | – |
//! | listed, but its record is unreadable | – | – | start if not started yet, otherwise unchanged | – |
//! | tombstoned | confirm | destroy, confirm | destroy, confirm | confirm |
//! | neither listed nor tombstoned | – | report | quarantine | – |
//!
//! A shard's log decides who its members are, and the list may be older. So a replica runs as long
//! as its table is listed. If another replica has taken its place, the members tell it. A replica
//! that takes a place is created from a snapshot. `replicas` does that, and destroys replicas that
//! were replaced or are no longer expected. `splitter` creates the children of a split, and
//! destroys its parent.
//!
//! A node that holds nothing of a table in `deleting` must not create replicas. It may already have
//! confirmed the deletion, and then there will be no tombstone for it, so new replicas would stay
//! forever.
//!
//! An unreadable record is no reason to stop serving. A replica knows its group's members from its
//! own state, and from its log whether its table is being deleted. A replica that was running or
//! quarantined stays so.

use std::collections::{BTreeMap, BTreeSet};

use model::split::{is_within, parent};
use model::{CollectTree as _, Fate, NodeId, Shard, ShardId, TableId, TableState};

use crate::scope::Scope;
use crate::tables::TableMap;

/// What the coordination store says.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Wanted {
    pub(super) tables: TableMap,
    /// Listed tables whose records can't be read.
    pub(super) unreadable: BTreeSet<TableId>,
    /// Removed tables for which this node has a tombstone.
    pub(super) tombstones: BTreeSet<TableId>,
}

impl Wanted {
    /// What it says of these tables.
    pub(super) fn within(&self, scope: &Scope) -> Self {
        let Scope::Tables(ids) = scope else {
            return self.clone();
        };
        let listed = |id: &TableId| Some((*id, self.tables.get(id)?.clone()));
        Self {
            tables: ids.iter().filter_map(listed).collect_tree(),
            unreadable: &self.unreadable & ids,
            tombstones: &self.tombstones & ids,
        }
    }
}

/// The state of a shard's replica on this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// Creating the replica failed or was interrupted by the end of the process. It has never taken
    /// part in its group.
    HalfMade,
    /// The replica is on disk but was not started.
    Dormant,
    Running,
    /// The replica was running and is now quarantined.
    Quarantined,
    /// The process ended while it was destroying the replica.
    HalfDestroyed,
    /// The replica was destroyed and must never be created again.
    Destroyed,
    /// The replica has an id, and waits for the snapshot that creates it.
    Expected,
}

/// The actions that are necessary.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Plan {
    /// The tables that were compared.
    pub(super) scope: Scope,
    /// Replicas to create, because their table is new.
    pub(super) create: BTreeSet<ShardId>,
    /// Replicas to create from those of shards that were given up.
    pub(super) seed: BTreeSet<ShardId>,
    /// Replicas of shards that were given up. They must never run again.
    pub(super) give_up: BTreeSet<ShardId>,
    pub(super) start: BTreeSet<ShardId>,
    pub(super) quarantine: BTreeSet<ShardId>,
    /// Half-made replicas of tables that the coordination store does not know.
    pub(super) half_made: BTreeSet<ShardId>,
    pub(super) destroy: BTreeSet<ShardId>,
    /// Tables whose destruction to confirm after all other actions, because this node then holds
    /// nothing more of them that serves.
    pub(super) confirm: BTreeSet<TableId>,
}

pub(super) fn plan(node: NodeId, wanted: &Wanted, held: &BTreeMap<ShardId, Standing>) -> Plan {
    let mut plan = Plan {
        confirm: wanted.tombstones.clone(),
        ..Plan::default()
    };
    // An empty replica must not join a group that has data.
    let is_first = |shard: &Shard| shard.version == 0 && shard.nodes.contains(&node);
    let is_seed = |shard: &Shard| {
        shard.is_recovered() && parent(shard.number).is_none() && shard.nodes == [node]
    };
    for (shard, placed) in wanted.tables.values().flat_map(|table| table.shard_ids()) {
        let rebuilt =
            mutant!(DestroyedReplicaRebuilt) && held.get(&shard) == Some(&Standing::Destroyed);
        let lacks = rebuilt || matches!(held.get(&shard), None | Some(Standing::HalfMade));
        let table = wanted.tables.get(&shard.table);
        let stays = rebuilt || table.is_some_and(|table| table.state != TableState::Deleting);
        // Normally a table can't be both listed and tombstoned, because the tombstone is written in
        // the same transaction that removes the table.
        if lacks && stays && !wanted.tombstones.contains(&shard.table) {
            if is_seed(placed) {
                plan.seed.insert(shard);
            } else if is_first(placed) {
                plan.create.insert(shard);
            }
        }
    }
    for (&shard, &standing) in held.iter().filter(|(_, it)| **it != Standing::Destroyed) {
        let absent = mutant!(AbsenceDestroys) && !wanted.tables.contains_key(&shard.table);
        let tombstoned = absent || wanted.tombstones.contains(&shard.table);
        let table = wanted.tables.get(&shard.table);
        let fate = table.map_or(Fate::Unknown, |table| table.fate(shard.number));
        let replaces = |new: &&Shard| new.given_up.iter().any(|&old| is_within(shard.number, old));
        let successor = (table.filter(|_| fate == Fate::GivenUp))
            .and_then(|table| Some((table.shards.iter().find(replaces)?, table.replicas)));
        // Until then the successor may be lost too, and an operator may need the old replicas
        // again.
        let is_superseded = successor
            .is_some_and(|(new, replicas)| replicas > 1 && new.nodes.len() == replicas as usize);
        match standing {
            Standing::HalfDestroyed => {
                plan.destroy.insert(shard);
            }
            _ if tombstoned || is_superseded => {
                plan.destroy.insert(shard);
            }
            _ if successor.is_some() => {
                plan.give_up.insert(shard);
            }
            _ if wanted.unreadable.contains(&shard.table) => {
                if standing == Standing::Dormant {
                    plan.start.insert(shard);
                }
            }
            Standing::Dormant | Standing::Quarantined if fate != Fate::Unknown => {
                plan.start.insert(shard);
            }
            Standing::Running if fate == Fate::Unknown => {
                plan.quarantine.insert(shard);
            }
            Standing::HalfMade if !wanted.tables.contains_key(&shard.table) => {
                plan.half_made.insert(shard);
            }
            Standing::HalfMade
            | Standing::Dormant
            | Standing::Quarantined
            | Standing::Running
            | Standing::Destroyed
            | Standing::Expected => {}
        }
    }
    plan
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::Table;

    use super::*;

    const ME: NodeId = NodeId(1);

    fn shard(number: u32) -> ShardId {
        ShardId {
            table: TableId(7),
            number,
        }
    }

    /// A table whose shard 0 has a replica here, and shard 1 has none.
    fn table() -> Table {
        let nodes = vec![
            vec![NodeId(1), NodeId(2), NodeId(3)],
            vec![NodeId(2), NodeId(3), NodeId(4)],
        ];
        Table::new(TableId(7), "people".parse().unwrap(), nodes)
    }

    fn listed() -> Wanted {
        Wanted {
            tables: [(TableId(7), table().into())].into(),
            ..Wanted::default()
        }
    }

    fn tombstoned() -> Wanted {
        Wanted {
            tombstones: [TableId(7)].into(),
            ..Wanted::default()
        }
    }

    fn held(standing: Standing) -> BTreeMap<ShardId, Standing> {
        [(shard(0), standing)].into()
    }

    #[test]
    fn a_listed_shard_with_a_place_here_is_created_and_no_other() {
        for held in [BTreeMap::new(), held(Standing::HalfMade)] {
            let plan = plan(ME, &listed(), &held);
            assert_eq!(plan.create, [shard(0)].into());
        }
    }

    #[test]
    fn nothing_is_made_of_a_table_that_is_being_deleted() {
        let mut deleting = listed();
        for table in deleting.tables.values_mut() {
            Arc::make_mut(table).state = TableState::Deleting;
        }
        for held in [BTreeMap::new(), held(Standing::HalfMade)] {
            assert_eq!(plan(ME, &deleting, &held), Plan::default());
        }
        assert_eq!(
            plan(ME, &deleting, &held(Standing::Dormant)).start,
            [shard(0)].into(),
            "what is there takes part in sealing it"
        );
    }

    #[test]
    fn what_is_on_disk_and_listed_is_started() {
        for standing in [Standing::Dormant, Standing::Quarantined] {
            assert_eq!(
                plan(ME, &listed(), &held(standing)).start,
                [shard(0)].into()
            );
        }
        assert_eq!(
            plan(ME, &listed(), &held(Standing::Running)),
            Plan::default()
        );
    }

    #[test]
    fn parents_and_children_run_and_are_never_created_empty() {
        let mut table = table();
        assert!(table.split(0, 100));
        table.place(table.shard(4097).unwrap().recovered(NodeId(2), 0));
        let wanted = Wanted {
            tables: [(table.id, table.into())].into(),
            ..Wanted::default()
        };
        let [parent, grandchild, of_given_up] = [0, 12288, 12290].map(shard);
        let held = [parent, grandchild, of_given_up].map(|it| (it, Standing::Dormant));
        let expected = Plan {
            start: [parent, grandchild].into(),
            give_up: [of_given_up].into(),
            ..Plan::default()
        };
        assert_eq!(plan(ME, &wanted, &held.into()), expected);
    }

    #[test]
    fn a_list_without_the_table_destroys_nothing() {
        let empty = Wanted::default();
        assert_eq!(plan(ME, &empty, &held(Standing::Dormant)), Plan::default());
        assert_eq!(
            plan(ME, &empty, &held(Standing::HalfMade)),
            Plan {
                half_made: [shard(0)].into(),
                ..Plan::default()
            },
            "somebody is told of it"
        );
        let plan = plan(ME, &empty, &held(Standing::Running));
        assert_eq!(
            plan,
            Plan {
                quarantine: [shard(0)].into(),
                ..Plan::default()
            }
        );
    }

    #[test]
    fn a_record_that_cant_be_read_stops_nothing_and_starts_what_was_found_on_disk() {
        let unreadable = Wanted {
            unreadable: [TableId(7)].into(),
            ..Wanted::default()
        };
        for standing in [Standing::Running, Standing::Quarantined, Standing::HalfMade] {
            let plan = plan(ME, &unreadable, &held(standing));
            assert_eq!(plan, Plan::default(), "{standing:?}");
        }
        assert_eq!(
            plan(ME, &unreadable, &held(Standing::Dormant)).start,
            [shard(0)].into()
        );
    }

    #[test]
    fn only_a_tombstone_destroys_and_it_is_confirmed() {
        for standing in [
            Standing::HalfMade,
            Standing::Dormant,
            Standing::Running,
            Standing::Quarantined,
        ] {
            let plan = plan(ME, &tombstoned(), &held(standing));
            assert_eq!(
                (plan.destroy.len(), plan.confirm.len()),
                (1, 1),
                "{standing:?}"
            );
        }
        let nothing_held = plan(ME, &tombstoned(), &BTreeMap::new());
        assert_eq!(
            nothing_held,
            Plan {
                confirm: [TableId(7)].into(),
                ..Plan::default()
            }
        );
    }

    #[test]
    fn a_destroyed_replica_is_never_built_again() {
        assert_eq!(
            plan(ME, &listed(), &held(Standing::Destroyed)),
            Plan::default()
        );
    }

    #[test]
    fn a_replica_of_a_shard_that_was_given_up_stays_until_others_have_its_data() {
        for (replicas, nodes, stays) in [(1, 1, true), (3, 1, true), (3, 2, true), (3, 3, false)] {
            let mut wanted = listed();
            let table = Arc::make_mut(wanted.tables.get_mut(&TableId(7)).unwrap());
            let mut new = table.shards[0].recovered(ME, 0);
            new.nodes
                .extend((1..nodes).map(|other| NodeId(100 + other)));
            table.replicas = replicas;
            table.place(new);
            let plan = plan(ME, &wanted, &held(Standing::Running));
            assert_eq!(plan.give_up.contains(&shard(0)), stays);
            assert_eq!(plan.destroy.is_empty(), stays);
            assert_eq!(plan.seed.is_empty(), nodes > 1);
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutants_are_noticed() {
        use mutants::{Mutant, is_noticed};
        assert!(is_noticed(
            Mutant("AbsenceDestroys"),
            a_list_without_the_table_destroys_nothing
        ));
        assert!(is_noticed(
            Mutant("DestroyedReplicaRebuilt"),
            a_destroyed_replica_is_never_built_again
        ));
    }

    #[test]
    fn a_destruction_that_was_cut_short_goes_on_whatever_is_listed() {
        let plan = plan(ME, &listed(), &held(Standing::HalfDestroyed));
        assert_eq!(
            plan,
            Plan {
                destroy: [shard(0)].into(),
                ..Plan::default()
            }
        );
    }
}
