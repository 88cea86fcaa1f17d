//! The paths that the journal marks for a folded line. It does no I/O.
//!
//! They are those in which any of the key's images differ. So they depend neither on the line's start,
//! nor on the direction, nor on the chosen attributes.

use std::collections::BTreeSet;

use dynamodb::replace::paths;
use items::{EncodedItem, Path};

#[derive(Default)]
pub(super) struct Parts {
    found: BTreeSet<Path>,
    previous: Option<EncodedItem>,
    /// No request could list them.
    are_too_many: bool,
}

impl Parts {
    /// Takes the next one of the key's images.
    pub(super) fn see(&mut self, image: Option<&EncodedItem>) {
        let Some(image) = image.filter(|_| !self.are_too_many) else {
            return;
        };
        let previous = self.previous.as_ref().unwrap_or(image);
        let differences = paths::few_differences(previous, image);
        self.are_too_many = differences.is_none();
        self.found.extend(differences.into_iter().flatten());
        let lengths = self.found.iter().map(|it| paths::text(it).len());
        self.are_too_many |= !paths::within_limits(lengths);
        self.previous = Some(image.clone());
    }

    /// Empty if there are too many. The line then has one mark.
    pub(super) fn finish(self) -> Vec<Path> {
        if self.are_too_many {
            return Vec::new();
        }
        self.found.into_iter().collect()
    }
}
