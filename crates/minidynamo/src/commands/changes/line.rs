//! The line of a changed item, as `changes` prints it and `undo` reads it.

use std::fmt;

use dynamodb::json::Json;
use dynamodb::partiql::Filter;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::failure::Failure;
use crate::output::units::count;

/// Its items stay text. A missing image means "no item".
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Line<'a> {
    #[serde(borrow)]
    pub(crate) keys: &'a RawValue,
    #[serde(borrow)]
    pub(crate) old_image: Option<&'a RawValue>,
    #[serde(borrow)]
    pub(crate) new_image: Option<&'a RawValue>,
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

/// Reads `--where`.
pub(super) fn filter(condition: &str) -> Result<Filter, Failure> {
    Filter::parse(condition, Vec::new()).map_err(|error| in_condition(&error))
}

fn in_condition(error: &dynamodb::Error) -> Failure {
    Failure::usage(format!("--where: {}", error.message))
}

impl Line<'_> {
    pub(super) fn kind(&self) -> Kind {
        Kind::of(self.old_image, self.new_image)
    }

    /// Whether one of its images matches.
    pub(super) fn matches(&self, filter: &Filter) -> Result<bool, Failure> {
        for image in self.old_image.iter().chain(&self.new_image) {
            let matches = Json::parse(image.get().as_bytes()).and_then(|it| filter.matches(&it));
            if matches.map_err(|error| in_condition(&error))? {
                return Ok(true);
            }
        }
        Ok(false)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_condition_judges_each_image_that_exists() {
        let update = r#"{"Keys":{},"OldImage":{"a":{"N":"1"}},"NewImage":{"a":{"N":"2"}}}"#;
        let insert = r#"{"Keys":{},"NewImage":{"a":{"N":"2"}}}"#;
        for (line, condition, expected) in [
            (update, "a = 1.0", true),
            (update, "a > 1", true),
            (update, "a = 1 AND a = 2", false),
            (insert, "a IS MISSING", false),
        ] {
            let line: Line<'_> = serde_json::from_str(line).unwrap();
            assert_eq!(
                line.matches(&filter(condition).unwrap()),
                Ok(expected),
                "{condition}"
            );
        }
        for condition in ["", "a", "a =", "a = ?", "a = 1 b", "a = 'b"] {
            assert_eq!(filter(condition).unwrap_err().exit, 2, "{condition}");
        }
    }
}
