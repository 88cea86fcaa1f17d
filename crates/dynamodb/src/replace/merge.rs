//! Brings the differences of two images into an item, without a list of their paths.
//!
//! A path repeats the names of all maps around its value. So the paths of one item can be thousands
//! of times as large as the item. This module walks through the encoded images instead.

use std::collections::BTreeMap;

use items::{Attributes, Encoded, Value, ValueRef, View};

/// The values of two images at one place. `None` stands for "absent".
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Pair<'a> {
    pub(super) expected: Option<ValueRef<'a>>,
    pub(super) wanted: Option<ValueRef<'a>>,
}

/// What an item had at the places that were written.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// One lacked its wanted value.
    pub(super) is_changed: bool,
    /// One had neither its expected nor its wanted value.
    pub(super) has_other_value: bool,
}

impl Findings {
    pub(super) fn add(&mut self, present: Option<&Value>, pair: Pair<'_>) {
        if !is_same(present, pair.wanted) {
            self.is_changed = true;
            self.has_other_value |= !is_same(present, pair.expected);
        }
    }
}

pub(super) fn is_same(present: Option<&Value>, other: Option<ValueRef<'_>>) -> bool {
    present.map(Encoded::from).as_ref().map(Encoded::as_value) == other
}

/// The attributes in which two items differ, or the members in which two maps do.
pub(super) fn differing<'a>(
    expected: impl IntoIterator<Item = (&'a str, ValueRef<'a>)>,
    wanted: impl IntoIterator<Item = (&'a str, ValueRef<'a>)>,
) -> BTreeMap<&'a str, Pair<'a>> {
    let mut pairs = BTreeMap::<_, Pair<'_>>::new();
    for (name, value) in expected {
        pairs.entry(name).or_default().expected = Some(value);
    }
    for (name, value) in wanted {
        pairs.entry(name).or_default().wanted = Some(value);
    }
    pairs.retain(|_, pair| pair.expected != pair.wanted);
    pairs
}

/// Writes the wanted values, and descends into each map that both images have. Returns `None` if
/// the item lacks such a map.
pub(super) fn merge(
    item: &mut Attributes,
    pairs: BTreeMap<&str, Pair<'_>>,
    findings: &mut Findings,
) -> Option<()> {
    for (name, pair) in pairs {
        if let Some(View::M(expected)) = pair.expected.map(ValueRef::view)
            && let Some(View::M(wanted)) = pair.wanted.map(ValueRef::view)
        {
            let Value::M(map) = item.get_mut(name)? else {
                return None;
            };
            merge(map, differing(expected, wanted), findings)?;
            continue;
        }
        findings.add(item.remove(name).as_ref(), pair);
        item.extend(pair.wanted.map(|it| (name.to_owned(), it.to_value())));
    }
    Some(())
}
