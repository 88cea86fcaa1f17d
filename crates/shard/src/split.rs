//! The shard's part in its split.
//!
//! Each replica copies its own state into two new shards while it goes on applying entries. Then
//! [`Upkeep::Split`](model::Upkeep::Split) *retires* the shard: from the end of that entry its state
//! is frozen. The children depend only on that state. So a replica without a copy can build them at
//! any later time, with the same result.
//!
//! | file | purpose |
//! |---|---|
//! | `halving` | finds the hash that halves the items |
//! | `copy` | brings each record to the children exactly once, while the records change |
//! | `children` | what each child gets of a record |

mod children;
mod copy;
mod halving;

use std::collections::BTreeSet;

use model::split::{parent, source};
use model::{Backfill, Cut, Progress, Response, ShardId, TableId};
use serde::{Deserialize, Serialize};
use storage::keys::{self, Derived};
use storage::meta::ShardMeta;
use storage::state::{Batch, StateView, StoreError};

pub(crate) use self::copy::SplitCopy;
pub use self::copy::{CopyRecords, CopyStep};
pub use self::halving::Halving;
use crate::apply::{APPLIED, Step};
use crate::configured::{Configured, decode, encode};
use crate::{Broken, StateMachine, membership};

/// Where a shard comes from, and whether it was split itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// The numbers of the ancestors with the positions of their last changes, oldest first.
    ancestors: Vec<(u32, u64)>,
    /// See [`Lineage::offset`].
    offsets: Vec<(TableId, u128)>,
    /// Set in a retired parent.
    pub retired: Option<Retired>,
}

/// The split of a shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retired {
    /// Where it was divided.
    pub cut: Cut,
    /// The index of the entry that did it.
    pub index: u64,
}

impl Lineage {
    /// Empty for a shard that never took part in a split.
    pub fn load(view: &dyn StateView, shard: ShardId, generation: u32) -> Result<Self, StoreError> {
        let stored = view.get(&Derived::Lineage.encode(shard, generation))?;
        stored.map_or_else(|| Ok(Self::default()), |it| decode(shard, &it))
    }

    /// The source under which the shard `own` sends the change at a position to an index, and the
    /// last position for which that holds. Both children send their parent's remaining changes, so
    /// neither waits for the other.
    pub fn source_at(&self, own: u32, position: u64) -> (u32, u64) {
        let mut ancestors = self.ancestors.iter().copied();
        let writer = ancestors.find(|(_, last)| position <= *last && !mutant!(ParentChangesAsOwn));
        let (number, last) = writer.unwrap_or((own, u64::MAX));
        (source(number), last)
    }

    /// The ancestors' sources that the shard `own` leaves after this position.
    pub fn sources_left(&self, own: u32, position: u64) -> BTreeSet<u32> {
        let (next, _) = self.source_at(own, position + 1);
        let ended = self.ancestors.iter().filter(|(_, last)| *last == position);
        ended
            .map(|(number, _)| source(*number))
            .filter(|source| *source != next && !mutant!(BackfillOutlivesSplit))
            .collect()
    }

    /// The sum of the shard's entries in an index table, minus what the cursors of its source count.
    pub fn offset(&self, table: TableId) -> u128 {
        let found = self.offsets.iter().find(|(id, _)| *id == table);
        found
            .filter(|_| !mutant!(OffsetForgotten))
            .map_or(0, |(_, offset)| *offset)
    }

    /// Limits the streams to the changes of the shard `number`. Returns false unless that is `own`,
    /// or an ancestor whose change log it continues.
    pub(crate) fn narrow(&self, own: u32, number: u32, progress: &mut Progress) -> bool {
        let last_of = |number| Some(self.ancestors.iter().find(|it| it.0 == number)?.1);
        let (after, end) = (
            parent(number).and_then(last_of).unwrap_or(0),
            last_of(number),
        );
        if number != own && (end.is_none() || source(number) != source(own)) {
            return false;
        }
        let end = end.filter(|_| !mutant!(StreamParentStaysOpen));
        let within = |position: u64| position.max(after).min(end.unwrap_or(u64::MAX));
        for range in &mut progress.streams {
            range.after = within(range.after);
            range.last = range.last.map(within).or(end);
        }
        true
    }
}

/// The highest possible [`Cut::from`], or why the shard can't split. Prepared transactions don't
/// count here, because they end soon.
fn check(
    shard: ShardId,
    meta: &ShardMeta,
    configured: Option<&Configured>,
    version: Option<u64>,
) -> Result<u64, &'static str> {
    if meta.sealed {
        return Err("its table is being deleted");
    }
    let members = membership(shard, meta);
    if !members.is_ok_and(|it| it.is_stable() && version.is_none_or(|wanted| it.version == wanted))
    {
        return Err("its replicas are being replaced");
    }
    let Some(configured) = configured else {
        return Ok(0);
    };
    if configured.schema.features.backups.loading.is_some() {
        return Err("its table is being loaded");
    }
    // The offsets assume that each index has the entries of all items.
    if configured
        .fed_indexes()
        .any(|feed| matches!(feed.backfill, Backfill::After(_)))
    {
        return Err("an index of its table is being filled");
    }
    let settled = configured.fed_indexes().map(|feed| feed.settled);
    Ok(settled.fold(configured.progress.last, u64::min))
}

impl StateMachine {
    /// The shard's split, once it is applied.
    pub fn retired(&self) -> Option<Retired> {
        self.lineage.retired
    }

    /// The highest possible [`Cut::from`], or why the shard can't split with this version of its
    /// members.
    pub fn check_split(&self, version: Option<u64>) -> Result<u64, &'static str> {
        check(self.shard, &self.meta, self.configured.as_ref(), version)
    }

    /// Lets a recovered shard serve although its seed was retired. The caller must store `meta` with
    /// the batch, and open the shard again.
    pub fn clear_retirement(&self, meta: &mut ShardMeta, batch: &mut Batch) {
        if self.lineage.retired.is_some() {
            let at = Derived::Lineage.encode(self.shard, self.generation);
            let new = encode(&Lineage {
                retired: None,
                ..self.lineage.clone()
            });
            let old = encode(&self.lineage);
            meta.replace_record(keys::generation_part(&at), Some(&old), Some(&new));
            batch.put(at, new);
        }
    }
}

impl Step<'_> {
    pub(crate) fn split(&mut self, version: u64, cut: Cut) -> Result<Response, Broken> {
        let highest = check(
            self.shard,
            &self.meta,
            self.configured.as_ref(),
            Some(version),
        );
        let is_quiet = self.prepared.is_empty() || mutant!(SplitWhilePrepared);
        if !is_quiet || !highest.is_ok_and(|highest| cut.from <= highest) {
            return Ok(APPLIED);
        }
        self.lineage.retired = Some(Retired {
            cut,
            index: self.index,
        });
        self.set_encoded(&Derived::Lineage, Some(encode(self.lineage)))?;
        Ok(Response::Moved(cut.at))
    }
}
