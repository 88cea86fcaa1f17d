//! The position of one group's entries in the log.
//!
//! ```text
//!  point          extents (one per record)                      last
//!    │    ┌──────────────┬────────────┬───────────────────┐      │
//!  (7, 2) │ 8..=20 @ s3  │ 21 @ s3    │ 22..=40 @ s4      │     40
//!         └──────────────┴────────────┴───────────────────┘
//! ```
//!
//! In a running log the extents leave no gap between the point and the last entry. During the
//! replay of old segments there may be gaps: entries that were written again (in a *keep* record)
//! are missing until the replay reaches the copy. [`Group::gap`] reports whether any are still
//! missing.

use std::collections::VecDeque;

use super::record::{Body, Hard, Point};
use super::terms::Terms;
use super::usage::Usage;

/// The position of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) segment: u64,
    pub(super) offset: u64,
    pub(super) len: u32,
}

/// Some or all entries of one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Extent {
    pub(super) count: u64,
    pub(super) place: Place,
}

/// The state of one group in the log.
#[derive(Debug, Clone, Default)]
pub(super) struct Group {
    hard: Option<(Hard, Place)>,
    point: Point,
    point_place: Option<Place>,
    /// In order, each with its first index. Appends change the back. Purges and copies change the
    /// front, because they concern the oldest entries.
    extents: VecDeque<(u64, Extent)>,
    terms: Terms,
    usage: Usage,
}

/// The group's own usage and the total usage, which change together.
struct Books<'a>(&'a mut Usage, &'a mut Usage);

impl Books<'_> {
    fn add(&mut self, place: Place) {
        for usage in [&mut *self.0, &mut *self.1] {
            usage.add(place.segment, u64::from(place.len));
        }
    }

    fn release(&mut self, place: Place) {
        for usage in [&mut *self.0, &mut *self.1] {
            usage.release(place.segment, u64::from(place.len));
        }
    }
}

impl Group {
    /// Applies a record at `place`. [`Group::release_all`] handles *forget* records instead.
    pub(super) fn apply(&mut self, body: &Body<'_>, place: Place, total: &mut Usage) {
        match *body {
            Body::Append(entries) => {
                self.cut_from(entries.first, total);
                self.terms.append(entries.first, entries.terms());
                let (first, count) = (entries.first, u64::from(entries.count));
                self.extents.push_back((first, Extent { count, place }));
                Books(&mut self.usage, total).add(place);
            }
            Body::Keep(entries) => {
                self.terms.assign(entries.first, entries.terms());
                let count = u64::from(entries.count);
                self.replace(entries.first, Extent { count, place }, total);
            }
            Body::HardState(hard) => self.set_hard(hard, place, total),
            Body::Purge(point) => {
                if point.0 >= self.point.0 {
                    self.set_point(point, place, total);
                }
            }
            Body::Reset(point) => {
                self.cut_from(0, total);
                self.terms.clear();
                self.set_point(point, place, total);
            }
            Body::State(hard, point) => {
                if let Some(hard) = hard {
                    self.set_hard(hard, place, total);
                }
                self.set_point(point, place, total);
            }
            Body::Forget => self.release_all(total),
            Body::Directory(..) => {}
        }
    }

    /// Releases all records of the group.
    pub(super) fn release_all(&mut self, total: &mut Usage) {
        self.cut_from(0, total);
        let mut books = Books(&mut self.usage, total);
        if let Some((_, place)) = self.hard.take() {
            books.release(place);
        }
        if let Some(place) = self.point_place.take() {
            books.release(place);
        }
        *self = Self::default();
    }

    /// Adds an extent instead of all entries with its indexes.
    fn replace(&mut self, first: u64, extent: Extent, total: &mut Usage) {
        self.clear_range(first, first + extent.count, total);
        self.extents.insert(self.position(first), (first, extent));
        Books(&mut self.usage, total).add(extent.place);
    }

    fn set_hard(&mut self, hard: Hard, place: Place, total: &mut Usage) {
        let mut books = Books(&mut self.usage, total);
        books.add(place);
        if let Some((_, old)) = self.hard.replace((hard, place)) {
            books.release(old);
        }
    }

    fn set_point(&mut self, point: Point, place: Place, total: &mut Usage) {
        let first = point.0.saturating_add(1);
        self.clear_range(0, first, total);
        if self.extents.len() < self.extents.capacity() / 2 {
            self.extents.shrink_to_fit();
        }
        self.terms.forget_before(first);
        self.point = point;
        let mut books = Books(&mut self.usage, total);
        books.add(place);
        if let Some(old) = self.point_place.replace(place) {
            books.release(old);
        }
    }

    /// Drops all entries starting at `index`.
    fn cut_from(&mut self, index: u64, total: &mut Usage) {
        while let Some((_, extent)) = self.extents.pop_back_if(|(first, _)| *first >= index) {
            Books(&mut self.usage, total).release(extent.place);
        }
        if let Some((first, extent)) = self.extents.back_mut() {
            extent.count = extent.count.min(index - *first);
        }
    }

    /// Drops the entries in `start..end`. Extents that cross a boundary keep their entries outside
    /// the range.
    fn clear_range(&mut self, start: u64, end: u64, total: &mut Usage) {
        self.split_at(start, total);
        self.split_at(end, total);
        let inside = self.position(start)..self.position(end);
        for (_, extent) in self.extents.drain(inside) {
            Books(&mut self.usage, total).release(extent.place);
        }
    }

    /// Splits the extent that contains `index`, so that one begins there.
    fn split_at(&mut self, index: u64, total: &mut Usage) {
        let at = self.position(index);
        if let Some((first, extent)) = self.extents.get_mut(at)
            && *first < index
        {
            let (count, place) = (*first + extent.count - index, extent.place);
            extent.count -= count;
            let rest = (index, Extent { count, place });
            self.extents.insert(at + 1, rest);
            Books(&mut self.usage, total).add(place);
        }
    }

    /// The number of extents that end before `index`.
    fn position(&self, index: u64) -> usize {
        self.extents
            .partition_point(|(first, extent)| first + extent.count <= index)
    }

    /// Term and vote, if any were recorded.
    pub(super) fn hard(&self) -> Option<Hard> {
        self.hard.map(|(hard, _)| hard)
    }

    /// Entries up to this index were purged. The point also has the term of that entry.
    pub(super) fn point(&self) -> Point {
        self.point
    }

    /// Index of the last entry, or of the point if there are no entries.
    pub(super) fn last(&self) -> u64 {
        self.extents
            .back()
            .map_or(self.point.0, |(first, extent)| first + extent.count - 1)
    }

    /// The term of an index between the point and the last entry.
    pub(super) fn term(&self, index: u64) -> u64 {
        if index == self.point.0 {
            self.point.1
        } else {
            self.terms.get(index)
        }
    }

    /// The extents with entries at or after `index`, in order.
    pub(super) fn extents_from(&self, index: u64) -> impl Iterator<Item = (u64, Extent)> {
        self.extents.range(self.position(index)..).copied()
    }

    /// All extents, starting with the last one.
    pub(super) fn extents_backwards(&self) -> impl Iterator<Item = (u64, Extent)> {
        self.extents.iter().rev().copied()
    }

    /// The first missing index between the point and the last entry.
    pub(super) fn gap(&self) -> Option<u64> {
        let mut next = self.point.0.saturating_add(1);
        for (first, extent) in &self.extents {
            if *first != next {
                return Some(next);
            }
            next = first + extent.count;
        }
        None
    }

    /// The oldest segment that the group needs.
    pub(super) fn oldest_segment(&self) -> Option<u64> {
        self.usage.oldest()
    }

    /// Whether the group's term, vote or point is in this segment.
    pub(super) fn has_state_in(&self, segment: u64) -> bool {
        self.states_in(segment) > 0
    }

    /// The number of extents in this segment.
    pub(super) fn extents_in(&self, segment: u64) -> u64 {
        self.usage
            .records(segment)
            .saturating_sub(self.states_in(segment))
    }

    fn states_in(&self, segment: u64) -> u64 {
        let hard = self.hard.as_ref().map(|(_, place)| place);
        let places = hard.into_iter().chain(&self.point_place);
        places.filter(|place| place.segment == segment).count() as u64
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_extents_equal_a_table_of_all_indexes(
            changes in proptest::collection::vec((0..6, 1u64..30, 1u64..9), 0..30),
        ) {
            let (mut group, mut total) = (Group::default(), Usage::default());
            let mut table = BTreeMap::new();
            for (segment, (kind, first, count)) in (0..).zip(changes) {
                let place = Place { segment, offset: 0, len: 1 };
                match kind {
                    0 => {
                        group.cut_from(first, &mut total);
                        table.retain(|index, _| *index < first);
                    }
                    1 => {
                        group.clear_range(0, first, &mut total);
                        table.retain(|index, _| *index >= first);
                    }
                    _ => {
                        group.replace(first, Extent { count, place }, &mut total);
                        table.extend((first..first + count).map(|index| (index, segment)));
                    }
                }
                let entries = group.extents_from(0).flat_map(|(first, extent)| {
                    (first..first + extent.count).map(move |index| (index, extent.place.segment))
                });
                prop_assert!(entries.eq(table.clone()));
                prop_assert_eq!(group.last(), table.keys().last().copied().unwrap_or(0));
                prop_assert_eq!(total.bytes(), group.extents.len() as u64);
                let needed: BTreeSet<_> = table.values().copied().collect();
                for segment in 0..=segment {
                    prop_assert_eq!(total.records(segment) > 0, needed.contains(&segment));
                }
            }
        }
    }
}
