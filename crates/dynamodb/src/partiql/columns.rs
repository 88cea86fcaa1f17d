//! What a `SELECT` returns of an item. Unlike a projection expression, it returns nested values as
//! attributes of their own, except in a transaction.

use std::collections::BTreeMap;

use items::{EncodedItem, Path, Projection, Step, ValueRef, View};

use crate::Error;
use crate::body::ItemJson;
use crate::replace::paths;

/// The selected paths, by their names in the result. Empty for `*`.
#[derive(Debug, Clone, Default)]
pub(super) struct Columns(BTreeMap<String, Path>);

impl Columns {
    pub(super) fn new(paths: Vec<Path>) -> Result<Self, Error> {
        let mut columns = BTreeMap::new();
        for path in paths {
            if let Some(earlier) = columns.insert(result_name(&path), path) {
                return Err(Error::validation(format!(
                    "Duplicate identifiers in select clause: {}",
                    result_name(&earlier)
                )));
            }
        }
        Ok(Self(columns))
    }

    pub(super) fn is_all(&self) -> bool {
        self.0.is_empty()
    }

    /// The attributes that contain the selected values. Some may occur twice.
    pub(super) fn attributes(&self) -> impl Iterator<Item = &String> {
        self.0.values().map(|path| &path.attribute)
    }

    /// The selected values, each at its place in the item.
    pub(super) fn nested(&self, item: EncodedItem) -> ItemJson {
        if self.is_all() {
            return ItemJson(item);
        }
        // The paths of a projection must neither overlap, nor take one value for a map and a list.
        let present = self.0.values().filter(|path| find(&item, path).is_some());
        ItemJson(Projection(paths::outermost(present.cloned())).apply(&item))
    }

    /// The selected values, each as an attribute.
    pub(super) fn flat(&self, item: EncodedItem) -> ItemJson {
        if self.is_all() {
            return ItemJson(item);
        }
        let columns = self.0.iter();
        let values =
            columns.filter_map(|(name, path)| Some((name.clone(), find(&item, path)?.to_value())));
        ItemJson(EncodedItem::encode(&values.collect()))
    }
}

/// The last name in the path, and the positions after it: `l[0]` for `m.l[0]`.
fn result_name(path: &Path) -> String {
    let steps = path.steps.iter();
    steps.fold(path.attribute.clone(), |name, step| match step {
        Step::Member(member) => member.clone(),
        Step::Element(index) => format!("{name}[{index}]"),
    })
}

fn find<'i>(item: &'i EncodedItem, path: &Path) -> Option<ValueRef<'i>> {
    let mut value = item.get(&path.attribute)?;
    for step in &path.steps {
        value = match (step, value.view()) {
            (Step::Member(name), View::M(mut members)) => members.find(|it| it.0 == name)?.1,
            (Step::Element(index), View::L(mut list)) => list.nth(*index as usize)?,
            _ => return None,
        };
    }
    Some(value)
}
