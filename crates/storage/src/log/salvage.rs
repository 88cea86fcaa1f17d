//! Recovery from damage: finds the groups whose records were hit, and keeps all others.
//!
//! | a durable batch can't be read, and | hit are |
//! |---|---|
//! | its [directory](super::directory) can | the groups whose own records in the batch can't be read |
//! | its header or directory shows that an intact record is from another write | all groups of the batch |
//! | it has no directory yet, or that is damaged too | all groups |
//!
//! The log forgets a group that was hit, because the lost record may have been a vote. It writes
//! that down before it releases the damaged segment. So the group's other records never come back,
//! and a later recovery spares a new group with the same id.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use model::ShardId;

use super::batch::Builder;
use super::directory::Listed;
use super::index::Index;
use super::record::{self, BatchId, Body, View};
use super::scan::Scanner;
use super::segment::Segment;
use super::{LogError, Record};

/// The damage that a recovery has found so far.
#[derive(Default)]
pub(super) struct Salvage {
    /// The groups that were hit and not forgotten since, each with a description of the damage.
    hit: BTreeMap<ShardId, String>,
    /// The damaged batches without a directory, and a description of the first one.
    unlisted: Option<(BTreeSet<BatchId>, String)>,
    /// The batches in which a valid checksum does not prove that a record is right.
    pub(super) foreign: BTreeSet<BatchId>,
}

impl Salvage {
    /// Applies a record to the index.
    pub(super) fn apply(
        &mut self,
        index: &mut Index,
        batch: BatchId,
        offset: u64,
        view: &View<'_>,
    ) {
        if view.body == Body::Forget {
            self.hit.remove(&view.group);
        }
        index.apply(batch, offset, view);
    }

    /// Applies the intact records of damaged batches. `directories` are those of their segment.
    pub(super) fn rescue(
        &mut self,
        index: &mut Index,
        segment: &Segment,
        directories: &BTreeMap<u64, Listed>,
        batches: Range<u64>,
        damage: &str,
    ) -> Result<(), LogError> {
        let mut scanner = Scanner::new(segment);
        for number in batches.filter(|_| !mutant!(DamagedBatchSkipped)) {
            let batch = segment.batch(number);
            let Some(records) = directories.get(&number) else {
                let first = || (BTreeSet::new(), damage.to_owned());
                self.unlisted.get_or_insert_with(first).0.insert(batch);
                continue;
            };
            for &(offset, group) in records {
                let record = scanner.record_at(offset)?;
                if record.is_some_and(|view| view.group != group) {
                    self.foreign.insert(batch);
                }
            }
            let trusted = !self.foreign.contains(&batch) || mutant!(ForeignRecordsSalvaged);
            for &(offset, group) in records {
                match scanner.record_at(offset)?.filter(|_| trusted) {
                    Some(view) => self.apply(index, batch, offset, &view),
                    None => drop(self.hit.insert(group, damage.to_owned())),
                }
            }
            // A new directory would only list the intact records.
            index.unlisted.remove(batch);
        }
        Ok(())
    }

    /// Builds the batch that forgets the groups that were hit, and returns these groups. `later`:
    /// the groups in batches that are not replayed yet.
    pub(super) fn settle(
        self,
        index: &Index,
        later: BTreeSet<ShardId>,
        builder: &mut Builder,
    ) -> BTreeMap<ShardId, String> {
        let mut hit = self.hit;
        builder.clear();
        if let Some((batches, damage)) = self.unlisted {
            let all = index.groups.keys().copied().chain(later);
            hit.extend(all.map(|group| (group, damage.clone())));
            // From now on these batches have no record that any group needs.
            for batch in batches {
                builder.push_with(|buffer| record::encode_directory(buffer, batch, &[]));
            }
        }
        for &group in hit.keys() {
            builder.push(&Record::Forget { group });
        }
        hit
    }
}

/// The readable directories of a segment's batches, by the batches' numbers.
pub(super) fn directories(index: &Index, segment: u64) -> Result<BTreeMap<u64, Listed>, LogError> {
    let mut found = BTreeMap::new();
    for (_, later) in index.segments.range(segment..) {
        let mut scanner = Scanner::new(later);
        while scanner.next < u64::MAX {
            let Some(batch) = scanner.next_batch()? else {
                scanner.skip_damage(u64::MAX)?;
                continue;
            };
            for (_, view) in &batch.views {
                if let Body::Directory(of, records) = view.body
                    && of.segment == segment
                {
                    found.insert(of.number, record::listed(records).collect());
                }
            }
        }
    }
    Ok(found)
}
