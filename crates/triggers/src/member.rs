//! Reads the members of a request, with Lambda's texts for broken constraints.

use std::ops::RangeInclusive;

use serde_json::{Map, Value};

use crate::error::excerpt;
use crate::{Error, Exception};

/// A value with its name. A missing member is null.
#[derive(Clone, Copy)]
pub(crate) struct Member<'a> {
    pub(crate) name: &'a str,
    pub(crate) value: &'a Value,
}

impl<'a> Member<'a> {
    pub(crate) fn get(self, name: &'a str) -> Self {
        let value = &self.value[name];
        Self { name, value }
    }

    pub(crate) fn optional(self) -> Option<Self> {
        (!self.value.is_null()).then_some(self)
    }

    pub(crate) fn required(self) -> Result<Self, Error> {
        let missing = || Error::invalid(self.broken("not be null.").message);
        self.optional().ok_or_else(missing)
    }

    pub(crate) fn text(self) -> Result<&'a str, Error> {
        self.value.as_str().ok_or_else(|| self.is_not("a string"))
    }

    pub(crate) fn bool(self) -> Result<bool, Error> {
        self.value.as_bool().ok_or_else(|| self.is_not("a boolean"))
    }

    /// Also takes digits in a string, as the query of a URL has them.
    pub(crate) fn integer(self, range: RangeInclusive<i64>) -> Result<i64, Error> {
        let quoted = || self.value.as_str()?.parse().ok();
        let (min, max) = range.into_inner();
        match self.value.as_i64().or_else(quoted) {
            None => Err(self.is_not("an integer")),
            Some(it) if it < min => {
                Err(self.broken(&format!("have value greater than or equal to {min}")))
            }
            Some(it) if it > max => {
                Err(self.broken(&format!("have value less than or equal to {max}")))
            }
            Some(it) => Ok(it),
        }
    }

    /// The elements of a list.
    pub(crate) fn list(self, max: usize) -> Result<Vec<Self>, Error> {
        match self.value {
            Value::Null => Ok(Vec::new()),
            Value::Array(all) if all.len() > max => Err(self.too_long(max)),
            Value::Array(all) => Ok(all.iter().map(|value| Self { value, ..self }).collect()),
            _ => Err(self.is_not("a list")),
        }
    }

    /// The members of an object that are not null.
    pub(crate) fn members(self) -> Result<impl Iterator<Item = Self>, Error> {
        if !self.value.is_object() && !self.value.is_null() {
            return Err(self.is_not("an object"));
        }
        let all = self.value.as_object().into_iter().flat_map(Map::iter);
        Ok(all.filter_map(|(name, value)| Self { name, value }.optional()))
    }

    /// The one supported member of an object.
    pub(crate) fn only(self, name: &'a str) -> Result<Self, Error> {
        let mut others = self.members()?.filter(|it| it.name != name);
        others.try_for_each(Self::unsupported)?;
        Ok(self.get(name))
    }

    /// Refuses the member unless it is empty. Terraform turns features off with empty values.
    pub(crate) fn unsupported(self) -> Result<(), Error> {
        if is_empty(self.value) {
            return Ok(());
        }
        Err(Error::invalid(format!(
            "This server does not support {}: leave it out",
            excerpt(self.name)
        )))
    }

    pub(crate) fn too_long(self, max: usize) -> Error {
        self.broken(&format!("have length less than or equal to {max}"))
    }

    /// `rule` completes "Member must".
    pub(crate) fn broken(self, rule: &str) -> Error {
        let value = match self.value {
            Value::Null => "null".to_owned(),
            Value::String(text) => format!("'{}'", excerpt(text)),
            other => format!("'{}'", excerpt(&other.to_string())),
        };
        let mut name = excerpt(self.name);
        if let Some(first) = name.get_mut(..1) {
            first.make_ascii_lowercase();
        }
        let message = format!(
            "1 validation error detected: Value {value} at '{name}' failed to satisfy \
             constraint: Member must {rule}"
        );
        Error::new(Exception::Validation, message)
    }

    fn is_not(self, kind: &str) -> Error {
        let message = format!("{} must be {kind}", excerpt(self.name));
        Error::new(Exception::InvalidRequestContent, message)
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(all) => all.is_empty(),
        Value::Object(members) => members.values().all(is_empty),
        Value::Bool(_) | Value::Number(_) => false,
    }
}
