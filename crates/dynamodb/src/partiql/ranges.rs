//! The ranges of keys that a `SELECT` reads.
//!
//! The `WHERE` clause is split into branches, of which one must hold. Each branch has a range for
//! every key attribute. The ranges only save work: the whole clause still filters what is read.

use std::ops::Bound::{self, Excluded, Included, Unbounded};

use bytes::Bytes;
use items::{Encoded, KeyAttribute, KeySchema, Op, Value};
use model::{Index, Partition};

use super::condition::Condition;
use super::item::check_kind;
use crate::expression::KeyTest;
use crate::{Error, key};

/// The most ranges that one statement reads.
const MAX_READS: usize = 50;

type Range = (Bound<Bytes>, Bound<Bytes>);
const EVERYTHING: Range = (Unbounded, Unbounded);

/// The key attributes of the table or the index that a statement reads.
#[derive(Clone, Copy)]
pub(super) struct Keys<'t> {
    pub(super) partition: &'t [KeyAttribute],
    pub(super) sort: &'t [KeyAttribute],
    is_index: bool,
}

#[derive(Clone)]
struct Branch {
    /// One for each key attribute. None is empty.
    ranges: Vec<Range>,
    /// Whether it may overlap with others, because its range is wider than its condition.
    may_overlap: bool,
}

impl<'t> Keys<'t> {
    pub(super) fn new(schema: &'t KeySchema, index: Option<&'t Index>) -> Self {
        match index {
            Some(index) => Self {
                partition: &index.partition,
                sort: &index.sort,
                is_index: true,
            },
            None => Self {
                partition: std::slice::from_ref(&schema.partition),
                sort: schema.sort.as_slice(),
                is_index: false,
            },
        }
    }

    pub(super) fn attributes(self) -> impl Iterator<Item = &'t KeyAttribute> {
        self.partition.iter().chain(self.sort)
    }

    /// The ranges to read, in ascending order and without overlaps. `None` if only a scan finds all
    /// items.
    pub(super) fn ranges(self, condition: &Condition) -> Result<Option<Vec<Partition>>, Error> {
        if !self.partition.iter().all(|key| condition.fixes(&key.name)) {
            return Ok(None);
        }
        let branches = self.branches(condition)?.into_iter();
        let reads = branches.map(|branch| self.read(&branch));
        let mut reads = reads.collect::<Result<Vec<_>, _>>()?;
        reads.sort_by(|(a, _), (b, _)| (&a.key, start(&a.sort)).cmp(&(&b.key, start(&b.sort))));
        for (position, (one, may_overlap)) in reads.iter().enumerate() {
            let mut later = reads.iter().skip(position + 1);
            if !may_overlap && later.any(|(other, may)| !may && overlap(one, other)) {
                return Err(Error::validation(
                    "Overlapping conditions with range keys are not supported in where clause",
                ));
            }
        }
        let mut merged: Vec<Partition> = Vec::with_capacity(reads.len());
        for (next, _) in reads {
            match merged.last_mut() {
                Some(last) if overlap(last, &next) => {
                    if end(&next.sort) > end(&last.sort) {
                        last.sort.1 = next.sort.1;
                    }
                }
                _ => merged.push(next),
            }
        }
        Ok(Some(merged))
    }

    fn unrestricted(self, may_overlap: bool) -> Branch {
        Branch {
            ranges: vec![EVERYTHING; self.partition.len() + self.sort.len()],
            may_overlap,
        }
    }

    fn branches(self, condition: &Condition) -> Result<Vec<Branch>, Error> {
        match condition {
            Condition::All(parts) => {
                let mut branches = vec![self.unrestricted(false)];
                for part in parts {
                    let others = self.branches(part)?;
                    let pairs = branches.iter();
                    let pairs = pairs.flat_map(|a| others.iter().filter_map(|b| a.and(b)));
                    branches = limited(pairs.collect())?;
                }
                Ok(branches)
            }
            Condition::Any(parts) => {
                let mut branches = Vec::new();
                for part in parts {
                    branches.extend(self.branches(part)?);
                }
                // An `OR` that restricts no key attribute is only a filter.
                let is_filter = |it: &Branch| it.ranges.iter().all(|range| *range == EVERYTHING);
                if !branches.is_empty() && branches.iter().all(is_filter) {
                    let may_overlap = branches.iter().any(|branch| branch.may_overlap);
                    return Ok(vec![self.unrestricted(may_overlap)]);
                }
                limited(branches)
            }
            Condition::Not(_) | Condition::If(_) | Condition::Test(..) => {
                self.branches_of_test(condition)
            }
        }
    }

    fn branches_of_test(self, test: &Condition) -> Result<Vec<Branch>, Error> {
        for (position, key) in self.attributes().enumerate() {
            let ranges = match test.comparison(&key.name) {
                None | Some((Op::Contains | Op::HasKind(_), _)) => continue,
                Some((Op::In(_), values)) => {
                    let points = values.iter().map(|value| range(key, &Op::Equal, &[*value]));
                    let mut points = points.collect::<Result<Vec<_>, _>>()?;
                    points.sort_by(|a, b| start(a).cmp(&start(b)));
                    points.dedup();
                    points
                }
                Some((op, values)) => vec![range(key, op, &values)?],
            };
            let ranges = ranges.into_iter().filter(|it| start(it) <= end(it));
            let branches = ranges.map(|range| {
                let mut branch = self.unrestricted(false);
                if let Some(slot) = branch.ranges.get_mut(position) {
                    *slot = range;
                }
                branch
            });
            return limited(branches.collect());
        }
        let may_overlap = self.sort.iter().any(|key| test.mentions(&key.name));
        Ok(vec![self.unrestricted(may_overlap)])
    }

    /// What a branch reads, and whether that may overlap with other reads.
    fn read(self, branch: &Branch) -> Result<(Partition, bool), Error> {
        let mut ranges = branch.ranges.iter();
        let partition = ranges.by_ref().take(self.partition.len());
        let partition: Vec<_> = partition.filter_map(point).cloned().collect();
        // Sort attributes narrow the read up to the first one that has more than one value.
        let (mut equal, mut sort) = (Vec::new(), ranges.next().cloned().unwrap_or(EVERYTHING));
        while let Some(value) = point(&sort)
            && let Some(next) = ranges.next()
        {
            equal.push(value.clone());
            sort = next.clone();
        }
        let may_overlap =
            branch.may_overlap || self.sort.is_empty() || ranges.any(|it| *it != EVERYTHING);
        if self.is_index {
            let entries = model::index::entries(&partition, &equal, &sort);
            return Ok((entries, may_overlap));
        }
        let key = partition.into_iter().next().unwrap_or_default();
        for bound in [&sort.0, &sort.1] {
            if let Included(sort) | Excluded(sort) = bound {
                key::check_lengths(&key, sort)?;
            }
        }
        Ok((Partition { key, sort }, may_overlap))
    }
}

impl Branch {
    /// The keys that are in both. `None` if there are none.
    fn and(&self, other: &Self) -> Option<Self> {
        let pairs = self.ranges.iter().zip(&other.ranges);
        let ranges = pairs.map(|(a, b)| intersection(a, b));
        Some(Self {
            ranges: ranges.collect::<Option<_>>()?,
            may_overlap: self.may_overlap || other.may_overlap,
        })
    }
}

fn limited(branches: Vec<Branch>) -> Result<Vec<Branch>, Error> {
    if branches.len() > MAX_READS {
        let message = "Too many decomposed read operations for a given query.";
        return Err(Error::validation(message));
    }
    Ok(branches)
}

/// The values of a key attribute for which a comparison holds.
fn range(key: &KeyAttribute, op: &Op, values: &[&Value]) -> Result<Range, Error> {
    for value in values {
        check_kind(key, value.kind())?;
    }
    let test = KeyTest {
        attribute: String::new(),
        op: op.clone(),
        values: values.iter().copied().map(Encoded::from).collect(),
    };
    test.range(key)
}

/// The only value in a range.
pub(super) fn point(range: &Range) -> Option<&Bytes> {
    match range {
        (Included(first), Included(last)) if first == last => Some(first),
        _ => None,
    }
}

/// Where a range begins or ends. Edges compare by their place among the values.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Edge<'a> {
    First,
    /// Just before (-1), at (0) or just after (1) a value.
    Near(&'a Bytes, i8),
    Last,
}

fn start(range: &Range) -> Edge<'_> {
    match &range.0 {
        Unbounded => Edge::First,
        Included(value) => Edge::Near(value, 0),
        Excluded(value) => Edge::Near(value, 1),
    }
}

fn end(range: &Range) -> Edge<'_> {
    match &range.1 {
        Excluded(value) => Edge::Near(value, -1),
        Included(value) => Edge::Near(value, 0),
        Unbounded => Edge::Last,
    }
}

fn intersection(a: &Range, b: &Range) -> Option<Range> {
    let later = if start(a) > start(b) { a } else { b };
    let earlier = if end(a) < end(b) { a } else { b };
    (start(later) <= end(earlier)).then(|| (later.0.clone(), earlier.1.clone()))
}

fn overlap(a: &Partition, b: &Partition) -> bool {
    a.key == b.key && intersection(&a.sort, &b.sort).is_some()
}
