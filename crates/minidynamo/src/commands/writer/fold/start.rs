//! Chooses the image from which a folded line starts. It does no I/O.
//!
//! If the item has one of the key's images, that is the start. Else each path starts from its present
//! value if an image has that, and else from the first one that differs from the wanted value. So the
//! line shows each path that is yet to be written, also to a second run and in a file of conflicts.

use std::collections::BTreeSet;

use items::{Attributes, EncodedItem, Value};
use serde_json::json;

use crate::commands::writer::Direction;
use crate::commands::writer::change::{Change, MIXED};

/// What the writer compares.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::commands::writer) enum Comparison {
    Whole,
    AllPaths,
    NamedPaths,
}

/// `None` as an image stands for "no item".
pub(super) struct Start<'a> {
    wanted: Option<EncodedItem>,
    /// The wanted attributes, or only the key's if the line deletes its item.
    wanted_values: Attributes,
    present: Option<&'a EncodedItem>,
    present_values: Option<Attributes>,
    comparison: Comparison,
    /// The start for the whole item. It equals `wanted` until an image differs.
    whole: Option<EncodedItem>,
    /// The start for each path.
    by_path: Attributes,
    /// The key has had no item at some time.
    has_gap: bool,
}

impl<'a> Start<'a> {
    pub(super) fn new(
        line: &Change,
        direction: Direction,
        present: Option<&'a EncodedItem>,
        comparison: Comparison,
    ) -> Self {
        let wanted = line.wanted(direction);
        let wanted_values = wanted.unwrap_or(&line.keys).decode();
        Self {
            wanted: wanted.cloned(),
            by_path: wanted_values.clone(),
            wanted_values,
            present,
            present_values: present.map(EncodedItem::decode),
            comparison,
            whole: wanted.cloned(),
            has_gap: false,
        }
    }

    /// Takes one of the key's images.
    pub(super) fn see(&mut self, image: Option<&EncodedItem>) {
        self.has_gap |= image.is_none();
        if image == self.wanted.as_ref() {
            return;
        }
        if image == self.present || self.whole == self.wanted {
            self.whole = image.cloned();
        }
        if let (Some(image), Some(present)) = (image, &self.present_values) {
            let wanted = &self.wanted_values;
            merge(&mut self.by_path, &image.decode(), wanted, present);
        }
    }

    /// Sets the line's expected image. It equals the wanted one only if all images do.
    pub(super) fn give_to(self, line: &mut Change, direction: Direction) {
        // `--all-attributes` takes inserts and deletes as whole items.
        let is_all_whole = self.comparison == Comparison::AllPaths && self.has_gap;
        let is_whole = is_all_whole || self.comparison == Comparison::Whole;
        let has_an_image = [self.whole.as_ref(), self.wanted.as_ref()].contains(&self.present);
        let mut image = self.whole;
        if self.by_path != self.wanted_values && !(is_whole && has_an_image) {
            image = Some(EncodedItem::encode(&self.by_path));
            if is_whole && image.as_ref() == self.present {
                line.metadata[MIXED] = json!({ "BOOL": true });
            }
            if is_all_whole {
                line.choose_whole_item();
            }
        }
        match direction {
            Direction::Forward => line.old = image,
            Direction::Backward => line.new = image,
        }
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
        } else {
            adopt(start.get_mut(name), value, present.get(name));
        }
    }
}

/// Gives a map that the line removes each member that the item shares with this image.
fn adopt(start: Option<&mut Value>, image: Option<&Value>, present: Option<&Value>) {
    let (Some(Value::M(start)), Some(Value::M(image)), Some(Value::M(present))) =
        (start, image, present)
    else {
        return;
    };
    for (name, value) in present {
        if image.get(name) == Some(value) {
            start.insert(name.clone(), value.clone());
        } else {
            adopt(start.get_mut(name), image.get(name), Some(value));
        }
    }
}
