//! The children of a split together hold what their parent held, equally on all replicas. A child
//! that has run is never built again.
//!
//! The check reads a child in its first turn, before it has applied anything. It shares no code with
//! the copy.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use model::{Cursor, Cut, KeyHash, Progress, ShardId, codec};
use storage::keys::{self, Derived, Key};
use storage::meta::{ReplicaState, ShardMeta};
use storage::state::StateStore as _;

use super::found::records;
use super::one_owner::Parents;
use super::stored::Contents;
use super::{Disks, Invariant, Turn};
use crate::network::HostId;
use crate::shadow::AnyError;

pub(super) struct ChildrenEqualParent {
    parents: Parents,
    started: BTreeSet<(HostId, ShardId)>,
    /// Each child as the first node has built it.
    built: BTreeMap<ShardId, Contents>,
}

impl Invariant for ChildrenEqualParent {
    fn name(&self) -> &'static str {
        "children-equal-parent"
    }

    fn turned(&mut self, turn: &Turn<'_>) -> Result<(), String> {
        for (shard, _) in turn.worker.replicas() {
            if let Some(parent) = shard.parent()
                && self.started.insert((turn.host, shard))
            {
                let checked = self.check_start(turn, parent, shard);
                checked.map_err(|error| {
                    format!("host {} starts shard {shard}: {error}", turn.host.0)
                })?;
            }
        }
        Ok(())
    }

    fn disks(&mut self, disks: &Disks<'_>) -> Result<(), String> {
        let records = records(&*disks.store.view())?;
        for (host, shard) in self.started.iter().filter(|it| it.0 == disks.host) {
            if matches!(records.get(shard), None | Some(ReplicaState::Building)) {
                return Err(format!(
                    "host {} has run shard {shard}, and would build it again",
                    host.0
                ));
            }
        }
        Ok(())
    }
}

impl ChildrenEqualParent {
    pub(super) fn new(parents: Parents) -> Self {
        Self {
            parents,
            started: BTreeSet::new(),
            built: BTreeMap::new(),
        }
    }

    fn check_start(
        &mut self,
        turn: &Turn<'_>,
        parent: ShardId,
        shard: ShardId,
    ) -> Result<(), AnyError> {
        let parents = self.parents.lock();
        let (cut, frozen) = parents.get(&parent).ok_or("its parent is not retired")?;
        let child = Contents::read(&*turn.store.view(), shard)?;
        if let Some(first) = self.built.get(&shard) {
            let is_snapshot = child.meta.applied_index > first.meta.applied_index;
            return if is_snapshot || child == *first {
                Ok(())
            } else {
                Err("another node has built something else".into())
            };
        }
        let is_upper = parent.children().next() != Some(shard);
        compare_records(shard, frozen, &child, *cut, is_upper)?;
        // `applied_with_data` checks the totals.
        let expected = ShardMeta {
            applied_term: 0,
            items: child.meta.items,
            bytes: child.meta.bytes,
            content: child.meta.content,
            voters: child.meta.voters.clone(),
            configuration: child.meta.configuration.clone(),
            ..frozen.meta.clone()
        };
        if child.meta != expected {
            return Err(format!("it has {:?}, not {expected:?}", child.meta).into());
        }
        self.built.insert(shard, child);
        Ok(())
    }
}

fn compare_records(
    shard: ShardId,
    parent: &Contents,
    child: &Contents,
    cut: Cut,
    is_upper: bool,
) -> Result<(), AnyError> {
    let parts: BTreeSet<_> = parent.records.keys().chain(child.records.keys()).collect();
    let (mut local_entries, mut local_total) = (0, 0);
    for part in parts {
        let (old, new) = (parent.records.get(part), child.records.get(part));
        let only_if = |is_due: bool| new == old.filter(|_| is_due);
        let by_hash = |hash: KeyHash| only_if((hash.0 >= cut.at) == is_upper);
        let (_, key) = keys::from_generation_part(shard, 0, part)?;
        let is_right = match &key {
            Key::Item { key, .. } => by_hash(key.hash()),
            Key::Prepared { .. } => false,
            Key::Derived { record, .. } => match (record, old.zip(new)) {
                (Derived::LocalEntry(_, entry), _) => {
                    local_entries += u64::from(new.is_some());
                    by_hash(entry.hash())
                }
                (Derived::Collection(partition), _) => by_hash(KeyHash::of(partition)),
                (Derived::Change(position), _) => only_if(!is_upper || *position > cut.from),
                (Derived::Cursor(_), Some((old, new))) if is_upper => {
                    codec::decode::<Cursor>(new)?
                        == Cursor {
                            sum: 0,
                            ..codec::decode(old)?
                        }
                }
                (Derived::Progress, Some((old, new))) => {
                    let (old, new): (Progress, Progress) =
                        (codec::decode(old)?, codec::decode(new)?);
                    local_total = new.local.iter().map(|(count, _)| count).sum::<u64>();
                    new.last == old.last && new.feeds.len() == old.feeds.len()
                }
                // Indexes, streams and restores show whether these are right.
                (Derived::Lineage | Derived::Archiving | Derived::Links(_), Some(_)) => true,
                _ => new == old,
            },
            _ => new == old,
        };
        if !is_right {
            let [old, new] = [old, new].map(|it| it.map(Bytes::len));
            return Err(format!(
                "{key:?} is wrong for {cut:?}: it has {new:?} bytes, and had {old:?}"
            )
            .into());
        }
    }
    if local_entries != local_total {
        return Err(
            format!("it has {local_entries} local entries, and counts {local_total}").into(),
        );
    }
    Ok(())
}
