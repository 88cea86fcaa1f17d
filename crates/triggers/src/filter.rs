//! Filters: patterns in the shape of a record, which choose the records that a function gets.
//!
//! All fields of a pattern must match, and a list gives alternatives. Where the record has a list,
//! one matching element is enough.

mod operator;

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
pub struct Filters(Arc<(Vec<String>, Vec<Pattern>)>);

impl Filters {
    /// The patterns, as the client wrote them.
    pub fn patterns(&self) -> &[String] {
        &self.0.0
    }

    /// Whether the function gets this record. A record that is too costly to judge passes, because
    /// a skipped record is lost for good.
    pub fn pass(&self, json: &[u8]) -> bool {
        let patterns = &self.0.1;
        if patterns.is_empty() {
            return true;
        }
        let Ok(record) = serde_json::from_slice::<Value>(json) else {
            return true;
        };
        let mut budget = Budget(MAX_STEPS);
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
        let parse = |text: &String| Pattern::of_object(&serde_json::from_str(text).ok()?);
        let patterns: Option<_> = texts.iter().map(parse).collect();
        let patterns =
            patterns.ok_or_else(|| Error::invalid("Invalid filter pattern definition."))?;
        Ok(Self(Arc::new((texts, patterns))))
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
    fn of_object(object: &Value) -> Option<Self> {
        let fields = object.as_object()?.iter().map(|(name, value)| {
            let inner = match value {
                _ if name == "$or" => return each(value, Self::of_object).map(Self::Any),
                Value::Object(fields) if !fields.is_empty() => Self::of_object(value)?,
                _ => Self::Any(each(value, Self::of_alternative)?),
            };
            Some(Self::Field(name.clone(), Box::new(inner)))
        });
        fields.collect::<Option<_>>().map(Self::All)
    }

    fn of_alternative(value: &Value) -> Option<Self> {
        match single(value) {
            Some(("exists", wanted)) => wanted.as_bool().map(Self::Exists),
            _ => Operator::parse(value).map(Self::Leaf),
        }
    }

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

/// Parses the elements of a list, which must have some.
fn each<T>(list: &Value, parse: impl Fn(&Value) -> Option<T>) -> Option<Vec<T>> {
    let list = list.as_array().filter(|it| !it.is_empty())?;
    list.iter().map(parse).collect()
}

/// The member of an object that has exactly one.
fn single(object: &Value) -> Option<(&str, &Value)> {
    let members = object.as_object().filter(|it| it.len() == 1)?;
    members.iter().next().map(|it| (it.0.as_str(), it.1))
}

#[cfg(test)]
mod tests;
