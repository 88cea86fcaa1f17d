//! The positions of all groups' records and the open segments. The writer changes this state, and
//! readers use it for lookups.
//!
//! All changes go through [`Index::apply`], both for new batches and for replayed ones. So the
//! state of a running log always equals what recovery would compute from the same bytes.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::ShardId;

use super::directory::Unlisted;
use super::group::{Group, Place};
use super::record::{BatchId, Body, View};
use super::segment::Segment;
use super::usage::Usage;

/// The positions of all groups' records, and the open segments.
#[derive(Default)]
pub(super) struct Index {
    pub(super) groups: BTreeMap<ShardId, Group>,
    /// The segments in use, by number.
    pub(super) segments: BTreeMap<u64, Arc<Segment>>,
    pub(super) unlisted: Unlisted,
    usage: Usage,
}

impl Index {
    /// Applies a record at `offset` of its segment.
    pub(super) fn apply(&mut self, batch: BatchId, offset: u64, view: &View<'_>) {
        self.unlisted.note(batch, offset, view);
        if matches!(view.body, Body::Directory(..)) {
            return;
        }
        let place = Place {
            segment: batch.segment,
            offset,
            len: view.len as u32,
        };
        if view.body == Body::Forget {
            if let Some(mut group) = self.groups.remove(&view.group) {
                group.release_all(&mut self.usage);
            }
            return;
        }
        let group = self.groups.entry(view.group).or_default();
        group.apply(&view.body, place, &mut self.usage);
    }

    /// The oldest segment that any group needs.
    pub(super) fn oldest_needed(&self) -> Option<u64> {
        self.usage.oldest()
    }

    /// Total size of the records that any group needs.
    pub(super) fn live_bytes(&self) -> u64 {
        self.usage.bytes()
    }

    /// The same for one segment.
    pub(super) fn live_bytes_in(&self, segment: u64) -> u64 {
        self.usage.bytes_in(segment)
    }

    /// Total size of the segments from this one on.
    pub(super) fn bytes_from(&self, segment: u64) -> u64 {
        self.segments
            .range(segment..)
            .map(|(_, s)| s.capacity)
            .sum()
    }

    /// Removes the segments before `oldest`, so that readers no longer find them.
    pub(super) fn take_free(&mut self, oldest: u64) -> Vec<Arc<Segment>> {
        let kept = self.segments.split_off(&oldest);
        std::mem::replace(&mut self.segments, kept)
            .into_values()
            .collect()
    }
}
