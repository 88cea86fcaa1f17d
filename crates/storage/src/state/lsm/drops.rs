//! A *drop* removes a range of keys at once: it hides all entries there that are older than itself.
//!
//! It is written to the journal like a batch, and later to the list. Flushes and merges *apply* the
//! drops that exist when they begin, by leaving hidden entries out. A table with an entry newer than
//! a drop has therefore applied it. So a drop hides its whole range in any other table, and reads
//! skip that part, even if it is damaged.
//!
//! A drop ends once it is flushed, and all tables in its range have applied it.

use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::format::SeqNo;
use crate::keys::KeyRange;

/// A [`KeyRange`] that is cheap to clone.
pub(crate) type Keys = Range<Bytes>;

pub(super) fn shared(range: &KeyRange) -> Keys {
    range.start.clone().into()..range.end.clone().into()
}

pub(super) fn owned(keys: &Keys) -> KeyRange {
    keys.start.to_vec()..keys.end.to_vec()
}

/// The keys that are in both ranges.
pub(super) fn common(one: &Keys, other: &Keys) -> Keys {
    (&one.start).max(&other.start).clone()..(&one.end).min(&other.end).clone()
}

/// The positions of the elements that overlap a range. Their own ranges must ascend.
pub(super) fn overlapping<T>(sorted: &[T], of: impl Fn(&T) -> &Keys, keys: &Keys) -> Range<usize> {
    let start = sorted.partition_point(|it| of(it).end <= keys.start);
    start..start + sorted[start..].partition_point(|it| of(it).start < keys.end)
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Drops {
    /// They ascend and never overlap, because a drop replaces the older ones in its range.
    pub(super) open: Vec<(Keys, SeqNo)>,
    /// The number of the newest drop, also if it has ended.
    pub(super) last: SeqNo,
}

impl Drops {
    /// The range must not be empty, and no drop may have a higher number.
    pub(super) fn add(&mut self, keys: Keys, seqno: SeqNo) {
        let at = overlapping(&self.open, |it| &it.0, &keys);
        let older = &self.open[at.clone()];
        let front = older
            .first()
            .map(|it| (it.0.start.clone()..keys.start.clone(), it.1));
        let back = older
            .last()
            .map(|it| (keys.end.clone()..it.0.end.clone(), it.1));
        let parts = [front, Some((keys, seqno)), back].into_iter().flatten();
        self.open.splice(at, parts.filter(|it| !it.0.is_empty()));
        self.last = seqno;
    }

    /// Whether a drop with a higher number has this key.
    pub(super) fn hides(&self, key: &[u8], seqno: SeqNo) -> bool {
        let next = self
            .open
            .get(self.open.partition_point(|it| *it.0.end <= *key));
        next.is_some_and(|it| seqno < it.1 && *it.0.start <= *key)
    }

    /// Whether any drop has a key of this range.
    pub(super) fn overlap(&self, keys: &Keys) -> bool {
        !overlapping(&self.open, |it| &it.0, keys).is_empty()
    }

    /// The parts of a range that no drop above `applied` hides, in order.
    pub(super) fn visible(&self, mut keys: Keys, applied: SeqNo) -> Vec<Keys> {
        let mut parts = Vec::new();
        for (hidden, seqno) in &self.open[overlapping(&self.open, |it| &it.0, &keys)] {
            if applied < *seqno {
                parts.push(
                    std::mem::replace(&mut keys.start, hidden.end.clone())..hidden.start.clone(),
                );
            }
        }
        parts.push(keys);
        parts.retain(|it| !it.is_empty());
        parts
    }
}
