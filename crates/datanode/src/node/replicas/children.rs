//! Creates the replicas of a split's children.
//!
//! A node builds a child only while the parent runs, and only if it has no record of that child, or
//! one of an interrupted creation. So a child that has ever voted is never built again.

use std::collections::{BTreeMap, BTreeSet};

use model::{CollectTree as _, Cut, Fate, ShardId};
use raft::Term;
use storage::meta::{ReplicaRecord, ReplicaState, ShardMeta};

use super::{Complete, Replicas};
use crate::node::plan::Standing;
use crate::splits::has_place;

impl Replicas {
    fn standing(&self, shard: ShardId) -> Option<Standing> {
        let destroyed = || {
            self.destroyed
                .contains(&shard)
                .then_some(Standing::Destroyed)
        };
        self.held
            .get(&shard)
            .map(|it| it.standing)
            .or_else(destroyed)
    }

    /// The lower and the upper child, if the node may build them and has not been replaced in them.
    pub(in crate::node) fn missing_children(&self, parent: ShardId) -> [Option<ShardId>; 2] {
        let table = self
            .hands
            .readers
            .splits()
            .tables
            .borrow()
            .get(&parent.table)
            .cloned();
        let has_place = |child| has_place(table.as_deref(), child, self.hands.node);
        let is_missing = |child: &ShardId| {
            let is_new = matches!(self.standing(*child), None | Some(Standing::HalfMade));
            self.standing(parent) == Some(Standing::Running) && is_new && has_place(child.number)
        };
        let mut both = parent.children();
        [both.next(), both.next()].map(|child| child.filter(is_missing))
    }

    /// The same, and keeps snapshots away from their keys until they are released.
    pub(in crate::node) fn claim_children(&mut self, parent: ShardId) -> [Option<ShardId>; 2] {
        self.claimed = self.missing_children(parent);
        self.claimed
    }

    pub(in crate::node) fn release_children(&mut self) {
        self.claimed = [None; 2];
    }

    /// Whether the node builds this replica, or soon will. A parent that has stopped or can't catch
    /// up builds nothing, so then the child may come as a snapshot.
    pub(super) fn builds(&self, child: ShardId) -> bool {
        let parent = child.parent();
        let retired = parent.filter(|&it| self.hands.readers.retired(it).is_some());
        self.claimed.contains(&Some(child))
            || retired.is_some_and(|it| self.missing_children(it).contains(&Some(child)))
    }

    /// Starts children whose copy is complete.
    pub(in crate::node) async fn start_children(
        &mut self,
        parent: ShardId,
        cut: Cut,
        generation: u32,
        built: Vec<(ShardId, ShardMeta)>,
    ) -> Result<(), String> {
        let (missing, mut new) = (self.missing_children(parent), BTreeMap::new());
        let ranges = self
            .hands
            .readers
            .splits()
            .hashes(parent)
            .and_then(|it| it.cut(cut.at));
        for (shard, meta) in built {
            let side = missing.iter().position(|it| *it == Some(shard));
            let ((side, ranges), held) = side
                .zip(ranges)
                .zip(self.held.get(&parent))
                .ok_or("they are not wanted any more")?;
            let members = shard::membership(shard, &meta).map_err(|it| it.to_string())?;
            let record = ReplicaRecord {
                state: ReplicaState::Building,
                voters: meta.voters.clone(),
                hashes: (ranges[side].first, ranges[side].last),
                created_millis: self.hands.clock.now().wall_millis,
                replica: 0,
                version: members.version,
                ..held.record.clone()
            };
            new.insert(
                shard,
                Complete {
                    record,
                    generation,
                    meta,
                    term: Term(0),
                },
            );
        }
        let records = new
            .iter()
            .map(|(&shard, it)| (shard, it.record.clone()))
            .collect_tree();
        self.begin(&records).await?;
        self.host(new).await?;
        tracing::info!(shard = %parent, "a shard was split, and its children run");
        Ok(())
    }

    /// The replicas of shards whose split the table's record shows.
    pub(in crate::node) fn parents(&self) -> BTreeSet<ShardId> {
        let tables = self.hands.readers.splits().tables.borrow().clone();
        let is_split = |it: &ShardId| {
            tables
                .get(&it.table)
                .is_some_and(|table| table.fate(it.number) == Fate::Split)
        };
        self.held.keys().copied().filter(is_split).collect_tree()
    }

    /// Destroys those that still are such parents.
    pub(in crate::node) async fn destroy_parents(
        &mut self,
        parents: BTreeSet<ShardId>,
    ) -> Result<(), String> {
        self.destroy(&(&parents & &self.parents())).await
    }

    /// The children whose creation was interrupted. Without their parent they can't be completed.
    pub(super) fn half_made_children(&self, parent: ShardId) -> impl Iterator<Item = ShardId> {
        let both = parent.children();
        both.filter(|&child| self.standing(child) == Some(Standing::HalfMade))
    }
}
