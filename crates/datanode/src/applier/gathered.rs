//! Gathers entries of all groups that wait to be applied.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry::{Occupied, Vacant};

use model::{NodeId, ShardId};
use raft::{Entry, Index};

use crate::operation::Reply;

/// The callers that wait for the commands of each entry.
pub(super) type Replies = Vec<(Index, Vec<Option<Reply>>)>;

/// See the [module](self).
#[derive(Default)]
pub(super) struct Gathered {
    groups: BTreeMap<ShardId, OfGroup>,
}

/// The entries that one group must apply.
pub(super) struct OfGroup {
    /// Contiguous, in order.
    pub(super) entries: Vec<Entry>,
    pub(super) replies: Replies,
    pub(super) leader: Option<NodeId>,
}

impl OfGroup {
    /// Whether callers wait for an entry, because this replica has proposed it.
    pub(super) fn is_awaited(&self, entry: Index) -> bool {
        let found = self
            .replies
            .binary_search_by_key(&entry, |(index, _)| *index);
        found.is_ok()
    }

    /// Removes and returns what follows the first `count` entries.
    pub(super) fn split_off(&mut self, count: usize) -> Option<Self> {
        let next = self.entries.get(count)?.index;
        let replies = self.replies.partition_point(|(index, _)| *index < next);
        Some(Self {
            entries: self.entries.split_off(count),
            replies: self.replies.split_off(replies),
            leader: self.leader,
        })
    }
}

impl Gathered {
    /// Adds a group's next entries.
    pub(super) fn add(
        &mut self,
        shard: ShardId,
        entries: Vec<Entry>,
        replies: Replies,
        leader: Option<NodeId>,
    ) {
        match self.groups.entry(shard) {
            Vacant(place) => {
                place.insert(OfGroup {
                    entries,
                    replies,
                    leader,
                });
            }
            Occupied(place) => {
                let group = place.into_mut();
                group.entries.extend(entries);
                group.replies.extend(replies);
                group.leader = leader;
            }
        }
    }

    /// Whether a group has gathered entries.
    pub(super) fn has(&self, shard: ShardId) -> bool {
        self.groups.contains_key(&shard)
    }

    /// Whether nothing has gathered.
    pub(super) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Puts entries back that were taken but not applied.
    pub(super) fn put_back(&mut self, shard: ShardId, rest: OfGroup) {
        self.groups.insert(shard, rest);
    }

    /// Takes all gathered entries.
    pub(super) fn take(&mut self) -> BTreeMap<ShardId, OfGroup> {
        std::mem::take(&mut self.groups)
    }
}
