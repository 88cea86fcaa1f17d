//! Encodes an item or a value from its parts, as a parser meets them, without a tree in between.
//!
//! The encoding puts a container's length in front of its body, and sorts the members of maps and
//! sets. A parser knows neither until the container ends. So the builder appends the parts as they
//! come, and notes where each member begins. When the container ends, it sorts the members if they
//! need it, and moves the body to make room for the header. It adds up the size on the way.
//!
//! For example, `{"a": [true], "b": null}` takes these calls:
//!
//! ```text
//! name("a")  open()  bool(true)  close_list(…, 1)  name("b")  null()  finish_item()
//! ```

use std::cmp::Ordering;
use std::ops::Range;

use bytes::Bytes;

use super::layout::{self, read_bytes};
use super::{Encoded, EncodedItem, ValueRef};
use crate::{Kind, Number};

/// Encodes items or a value from their parts. It can build several items, one after the other.
#[derive(Debug)]
pub struct Builder {
    out: Vec<u8>,
    /// The item's attributes, then the members of each open map or set, the innermost last.
    members: Vec<Member>,
    /// The size that DynamoDB counts for all parts so far.
    size: usize,
    /// The longest encoding. Positions in `out` therefore fit into 32 bits.
    most_bytes: usize,
    /// There will be no result, so further parts are dropped.
    is_abandoned: bool,
}

/// A list, map or set that has begun.
#[derive(Debug, Clone, Copy)]
pub struct Open {
    /// Where its body begins.
    start: usize,
    /// Where its members begin in [`Builder::members`].
    first_member: usize,
}

/// Two members of a set are equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Duplicate;

/// An attribute, or a member of a map or set. Each begins with its *key*: the name, or in a set
/// the member itself.
#[derive(Debug, Clone, Copy)]
struct Member {
    /// The first bytes of the key, which decide most comparisons.
    prefix: u64,
    start: u32,
    /// Set when its container ends.
    end: u32,
}

impl Member {
    fn range(self) -> Range<usize> {
        self.start as usize..self.end as usize
    }

    #[inline]
    fn key(self, out: &[u8]) -> &[u8] {
        read_bytes(&mut &out[self.range()]).unwrap_or_default()
    }

    #[inline]
    fn compare(self, other: Self, out: &[u8]) -> Ordering {
        let by_prefix = self.prefix.cmp(&other.prefix);
        by_prefix.then_with(|| self.key(out).cmp(other.key(out)))
    }

    /// The size of the name and the value.
    fn size(self, out: &[u8]) -> usize {
        let mut rest = &out[self.range()];
        let name = read_bytes(&mut rest).unwrap_or_default();
        name.len() + ValueRef::new(rest).size()
    }
}

/// It takes up to 1 GiB.
impl Default for Builder {
    fn default() -> Self {
        Self::with_limit(1 << 30)
    }
}

impl Builder {
    /// A builder that abandons an encoding of more than this many bytes. It also abandons one whose
    /// open maps and sets have more members than a quarter of that, because each takes memory.
    pub fn with_limit(most_bytes: usize) -> Self {
        Self {
            out: Vec::new(),
            members: Vec::new(),
            size: 0,
            most_bytes: most_bytes.min(1 << 30),
            is_abandoned: false,
        }
    }

    /// Makes room for an encoding of this length.
    pub fn reserve(&mut self, bytes: usize) {
        self.out.reserve(bytes.min(self.most_bytes));
    }

    /// Drops all parts until the item or value is finished, which then has no result.
    pub fn abandon(&mut self) {
        self.is_abandoned = true;
    }

    /// Whether a part of this length is kept.
    #[inline]
    fn takes(&mut self, bytes: usize) -> bool {
        self.is_abandoned |= self.out.len() + bytes > self.most_bytes;
        !self.is_abandoned
    }

    /// Begins an attribute, or a member of a map. Its value must follow.
    pub fn name(&mut self, name: &str) {
        self.key(name.as_bytes(), name.len());
    }

    /// A string.
    pub fn text(&mut self, text: &str) {
        self.scalar(Kind::S, text.as_bytes(), text.len());
    }

    /// A number.
    pub fn number(&mut self, number: &Number) {
        self.scalar(Kind::N, number.as_bytes(), number.size());
    }

    /// A binary value.
    pub fn binary(&mut self, bytes: &[u8]) {
        self.scalar(Kind::B, bytes, bytes.len());
    }

    /// `true` or `false`
    pub fn bool(&mut self, value: bool) {
        self.without_body(Kind::Bool, usize::from(value));
    }

    /// NULL
    pub fn null(&mut self) {
        self.without_body(Kind::Null, 0);
    }

    /// A member of a set of strings or of binary values.
    pub fn set_member(&mut self, bytes: &[u8]) {
        self.key(bytes, bytes.len());
    }

    /// A member of a set of numbers.
    pub fn number_set_member(&mut self, number: &Number) {
        self.key(number.as_bytes(), number.size());
    }

    #[inline]
    fn key(&mut self, key: &[u8], size: usize) {
        self.is_abandoned |= self.members.len() >= self.most_bytes / 4;
        if self.takes(key.len()) {
            let start = self.out.len() as u32;
            self.members.push(Member {
                prefix: prefix(key),
                start,
                end: start,
            });
            layout::write_bytes(&mut self.out, key);
            self.size += size;
        }
    }

    #[inline]
    fn scalar(&mut self, kind: Kind, bytes: &[u8], size: usize) {
        if self.takes(bytes.len()) {
            layout::write_scalar(&mut self.out, kind, bytes);
            self.size += size;
        }
    }

    #[inline]
    fn without_body(&mut self, kind: Kind, length: usize) {
        if self.takes(0) {
            layout::write_header(&mut self.out, kind, length);
            self.size += 1;
        }
    }

    /// Begins a list, a map or a set.
    #[inline]
    pub fn open(&self) -> Open {
        Open {
            start: self.out.len(),
            first_member: self.members.len(),
        }
    }

    /// Ends a list with this many elements.
    pub fn close_list(&mut self, list: Open, elements: usize) {
        if self.takes(0) {
            self.size += 3 + elements;
            layout::close(&mut self.out, Kind::L, list.start);
        }
    }

    /// Ends a map. If a name occurs more than once, the last one counts.
    pub fn close_map(&mut self, map: Open) {
        if self.takes(0) {
            let was_ascending = self.sort(map.first_member);
            if !was_ascending {
                self.drop_overwritten(map.first_member);
            }
            self.size += 3 + self.members.len() - map.first_member;
            self.close(Kind::M, map, was_ascending);
        }
    }

    /// Ends a set of this type. It must have a member.
    pub fn close_set(&mut self, kind: Kind, set: Open) -> Result<(), Duplicate> {
        if self.takes(0) {
            let was_ascending = self.sort(set.first_member);
            if !was_ascending && !ascend(&self.members[set.first_member..], &self.out) {
                self.abandon();
                return Err(Duplicate);
            }
            self.close(kind, set, was_ascending);
        }
        Ok(())
    }

    /// Sorts the list of members from this one on. Equal ones keep their order, and no bytes move.
    /// Returns whether each member was above the one before it already.
    fn sort(&mut self, first: usize) -> bool {
        let members = &mut self.members[first..];
        let mut end = self.out.len() as u32;
        for member in members.iter_mut().rev() {
            member.end = end;
            end = member.start;
        }
        let was_ascending = ascend(members, &self.out);
        if !was_ascending {
            members.sort_by(|one, other| one.compare(*other, &self.out));
        }
        was_ascending
    }

    /// Of the sorted members from this one on, keeps the last with each name.
    fn drop_overwritten(&mut self, first: usize) {
        let mut kept = first;
        for at in first..self.members.len() {
            let member = self.members[at];
            let next = self.members.get(at + 1);
            if next.is_some_and(|next| member.compare(*next, &self.out).is_eq()) {
                self.size -= member.size(&self.out);
            } else {
                self.members[kept] = member;
                kept += 1;
            }
        }
        self.members.truncate(kept);
    }

    /// Gives a map or set its header, and its bytes the order of its sorted members.
    fn close(&mut self, kind: Kind, container: Open, was_ascending: bool) {
        if was_ascending {
            layout::close(&mut self.out, kind, container.start);
        } else {
            let members = &self.members[container.first_member..];
            let end = self.out.len();
            layout::write_header(&mut self.out, kind, length(members));
            for member in members {
                self.out.extend_from_within(member.range());
            }
            self.out.drain(container.start..end);
        }
        self.members.truncate(container.first_member);
    }

    /// The item, unless it was abandoned. If a name occurs more than once, the last one counts.
    pub fn finish_item(&mut self) -> Option<EncodedItem> {
        let item = self.takes(0).then(|| {
            if !self.sort(0) {
                self.drop_overwritten(0);
            }
            let mut item = EncodedItem::start(length(&self.members));
            for member in &self.members {
                item.extend_from_slice(&self.out[member.range()]);
            }
            EncodedItem::finish(item, self.size)
        });
        self.clear();
        item
    }

    /// The one value that was built, unless it was abandoned.
    pub fn finish_value(mut self) -> Option<Encoded> {
        self.takes(0).then(|| Encoded(Bytes::from(self.out)))
    }

    fn clear(&mut self) {
        self.out.clear();
        self.members.clear();
        self.size = 0;
        self.is_abandoned = false;
    }
}

/// The first 8 bytes of a key as a number, filled up with zeros.
#[inline]
fn prefix(key: &[u8]) -> u64 {
    if let Some(first) = key.first_chunk() {
        return u64::from_be_bytes(*first);
    }
    let bytes = key.iter().rev();
    bytes.fold(0, |later, &byte| u64::from(byte) << 56 | later >> 8)
}

/// Whether each member is above the one before it.
fn ascend(members: &[Member], out: &[u8]) -> bool {
    members.is_sorted_by(|one, next| one.compare(*next, out).is_lt())
}

/// The length of these members' encoding.
fn length(members: &[Member]) -> usize {
    members.iter().map(|it| it.range().len()).sum()
}

#[cfg(test)]
mod tests;
