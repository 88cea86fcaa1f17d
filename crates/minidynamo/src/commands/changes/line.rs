//! The line of a changed item, as the cluster returns it, and the counts of such lines.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::failure::Failure;
use crate::output::units::count;

/// Its items stay text. A missing image means "no item".
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Line<'a> {
    #[serde(borrow)]
    pub(super) old_image: Option<&'a RawValue>,
    #[serde(borrow)]
    pub(super) new_image: Option<&'a RawValue>,
}

/// What the period has done to an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Insert,
    Update,
    Delete,
}

#[derive(Debug, Default, Clone, Copy, Serialize)]
pub(crate) struct Counts {
    inserts: u64,
    updates: u64,
    deletes: u64,
}

/// The text of a line, with the length of its list in its `Metadata`.
pub(crate) fn with_count(text: &str, count: u64) -> Result<String, Failure> {
    const START: &str = r#"{"Metadata":{"#;
    let lacking = || Failure::new("can't read the router's answer: a line lacks its Metadata");
    let rest = text.strip_prefix(START).ok_or_else(lacking)?;
    Ok(format!(r#"{START}"LineCount":{{"N":"{count}"}},{rest}"#))
}

impl Line<'_> {
    pub(super) fn kind(&self) -> Kind {
        Kind::of(self.old_image, self.new_image)
    }
}

impl Kind {
    pub(crate) fn of<T: ?Sized>(old: Option<&T>, new: Option<&T>) -> Self {
        match (old, new) {
            (None, _) => Self::Insert,
            (Some(_), Some(_)) => Self::Update,
            (Some(_), None) => Self::Delete,
        }
    }
}

impl Counts {
    /// Returns the new count of this kind.
    pub(crate) fn add(&mut self, kind: Kind) -> u64 {
        let count = match kind {
            Kind::Insert => &mut self.inserts,
            Kind::Update => &mut self.updates,
            Kind::Delete => &mut self.deletes,
        };
        *count += 1;
        *count
    }

    pub(crate) fn total(self) -> u64 {
        self.inserts + self.updates + self.deletes
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let inserts = count(self.inserts, "insert");
        let updates = count(self.updates, "update");
        write!(f, "{inserts}, {updates}, {}", count(self.deletes, "delete"))
    }
}
