//! Filters: patterns in the shape of a record, which choose the records that a function gets.
//!
//! All fields of a pattern must match, and a list gives alternatives. Where the record has a list,
//! one matching element is enough. A dot in a name means nesting, in patterns and in records.

mod dots;
mod operator;
mod parse;

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Error;
use operator::Operator;

/// The most comparisons for one record. Long patterns on long lists would need hundreds of millions.
const MAX_STEPS: usize = 1_000_000;

/// The filters of a trigger. They are stored as the texts of their patterns.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(try_from = "Vec<String>", into = "Vec<String>")]
pub struct Filters(Arc<Parsed>);

#[derive(Debug, Default)]
struct Parsed {
    texts: Vec<String>,
    patterns: Vec<Pattern>,
    /// The names of all fields in the patterns, split at their dots.
    names: BTreeSet<String>,
}

impl Filters {
    /// The patterns, as the client wrote them.
    pub fn patterns(&self) -> &[String] {
        &self.0.texts
    }

    /// Whether the function gets this record. A record that is too costly to judge passes, because
    /// a skipped record is lost for good.
    pub fn pass(&self, json: &[u8]) -> bool {
        let patterns = &self.0.patterns;
        if patterns.is_empty() {
            return true;
        }
        let Ok(mut record) = serde_json::from_slice::<Value>(json) else {
            return true;
        };
        let mut budget = Budget(MAX_STEPS);
        dots::nest(&mut record, 0, &self.0.names, &mut budget);
        patterns
            .iter()
            .any(|it| it.matches(Some(&record), &mut budget))
            || budget.0 == 0
    }
}

impl PartialEq for Filters {
    fn eq(&self, other: &Self) -> bool {
        self.patterns() == other.patterns()
    }
}

impl Eq for Filters {}

impl TryFrom<Vec<String>> for Filters {
    type Error = Error;

    fn try_from(texts: Vec<String>) -> Result<Self, Error> {
        let (mut patterns, mut names) = (Vec::new(), BTreeSet::new());
        for (text, number) in texts.iter().zip(1..) {
            patterns.push(parse::pattern(text, &mut names).map_err(|flaw| {
                let pattern = match texts.len() {
                    1 => "The pattern".to_owned(),
                    _ => format!("Pattern {number}"),
                };
                let flaw = flaw.describe(&pattern);
                Error::invalid(format!("Invalid filter pattern definition. {flaw}"))
            })?);
        }
        Ok(Self(Arc::new(Parsed {
            texts,
            patterns,
            names,
        })))
    }
}

impl From<Filters> for Vec<String> {
    fn from(filters: Filters) -> Self {
        filters.patterns().to_vec()
    }
}

/// The steps that are left.
struct Budget(usize);

impl Budget {
    /// Returns whether the work may go on.
    fn spend(&mut self, steps: usize) -> bool {
        self.0 = self.0.saturating_sub(steps);
        self.0 > 0
    }
}

#[derive(Debug)]
enum Pattern {
    All(Vec<Self>),
    Any(Vec<Self>),
    Field(String, Box<Self>),
    Exists(bool),
    Leaf(Operator),
}

impl Pattern {
    fn matches(&self, value: Option<&Value>, budget: &mut Budget) -> bool {
        if !budget.spend(1) {
            return false;
        }
        match value {
            Some(Value::Array(all)) if all.is_empty() => return self.matches(None, budget),
            Some(Value::Array(all)) => return all.iter().any(|it| self.matches(Some(it), budget)),
            _ => {}
        }
        let leaf = value.filter(|it| !it.is_object());
        match self {
            Self::All(parts) => parts.iter().all(|it| it.matches(value, budget)),
            Self::Any(parts) => parts.iter().any(|it| it.matches(value, budget)),
            Self::Field(name, inner) => inner.matches(value.and_then(|it| it.get(name)), budget),
            Self::Exists(wanted) => leaf.is_some() == *wanted,
            Self::Leaf(operator) => leaf.is_some_and(|it| operator.matches(it, budget)),
        }
    }
}

/// The member of an object that has exactly one.
fn single(object: &Value) -> Option<(&str, &Value)> {
    let members = object.as_object().filter(|it| it.len() == 1)?;
    members.iter().next().map(|it| (it.0.as_str(), it.1))
}

#[cfg(test)]
mod tests;
