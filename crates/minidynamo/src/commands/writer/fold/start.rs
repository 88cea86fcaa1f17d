//! Chooses the image from which a folded line starts. It does no I/O.
//!
//! If the item has one of the key's images, that is the start. Else it is the first image that differs
//! from the wanted one, so that the writer finds the line done already, or a conflict. By attribute,
//! each path gets its start in this way.

use std::collections::BTreeSet;

use items::{Attributes, EncodedItem, Value};

/// What the writer compares.
pub(in crate::commands::writer) enum Comparison {
    Whole,
    AllPaths,
    NamedPaths(Vec<String>),
}

/// `None` as an image stands for "no item".
pub(super) struct Start<'a> {
    wanted: Option<&'a EncodedItem>,
    present: Option<&'a EncodedItem>,
    comparison: &'a Comparison,
    /// The start for the whole item. It equals `wanted` until an image differs.
    whole: Option<EncodedItem>,
    /// The start for each path. `None` if the line is taken as a whole item.
    by_path: Option<Attributes>,
}

impl<'a> Start<'a> {
    pub(super) fn new(
        wanted: Option<&'a EncodedItem>,
        present: Option<&'a EncodedItem>,
        comparison: &'a Comparison,
    ) -> Self {
        let is_by_path = present.is_some() && !matches!(comparison, Comparison::Whole);
        Self {
            wanted,
            present,
            comparison,
            whole: wanted.cloned(),
            by_path: wanted.filter(|_| is_by_path).map(EncodedItem::decode),
        }
    }

    /// Takes one of the key's images.
    pub(super) fn see(&mut self, image: Option<&EncodedItem>) {
        if image == self.wanted {
            return;
        }
        if image == self.present || self.whole.as_ref() == self.wanted {
            self.whole = image.cloned();
        }
        // `--all-attributes` takes inserts and deletes as whole items.
        if image.is_none() && matches!(self.comparison, Comparison::AllPaths) {
            self.by_path = None;
        }
        if let (Some(start), Some(image), Some(wanted), Some(present)) =
            (&mut self.by_path, image, self.wanted, self.present)
        {
            merge(start, &image.decode(), &wanted.decode(), &present.decode());
        }
    }

    /// It equals the wanted image only if all images do.
    pub(super) fn image(self) -> Option<EncodedItem> {
        let by_path = self.by_path.as_ref().map(EncodedItem::encode);
        by_path.filter(|it| Some(it) != self.wanted).or(self.whole)
    }
}

/// Adds an image to the start of each path. A name that neither `wanted` nor `present` has is done
/// already. Leaving it out keeps the start small if each period has other names.
fn merge(start: &mut Attributes, image: &Attributes, wanted: &Attributes, present: &Attributes) {
    for name in wanted.keys().chain(present.keys()).collect::<BTreeSet<_>>() {
        let value = image.get(name);
        if value == wanted.get(name) {
            continue;
        }
        if let (Some(Value::M(image)), Some(Value::M(wanted)), Some(Value::M(present))) =
            (value, wanted.get(name), present.get(name))
        {
            let mut members = match start.remove(name) {
                Some(Value::M(members)) => members,
                _ => wanted.clone(),
            };
            merge(&mut members, image, wanted, present);
            start.insert(name.clone(), Value::M(members));
        } else if value == present.get(name) || start.get(name) == wanted.get(name) {
            match value {
                Some(value) => start.insert(name.clone(), value.clone()),
                None => start.remove(name),
            };
        }
    }
}
