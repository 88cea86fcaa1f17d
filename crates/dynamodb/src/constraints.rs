//! The constraints in DynamoDB's service model: required members, lengths, ranges, sets of values.

use std::fmt::Display;
use std::ops::RangeInclusive;

use model::TableName;

use crate::error::{MAX_QUOTED_BYTES, shortened};
use crate::json::Json;
use crate::{Error, table_name};

/// DynamoDB reports at most this many broken constraints.
const MAX_REPORTED: usize = 10;

/// A part of a request, and its path in messages. The request itself has an empty path.
pub(crate) struct Member<'a> {
    json: &'a Json<'a>,
    path: String,
}

impl<'a> Member<'a> {
    pub(crate) fn request(json: &'a Json<'a>) -> Self {
        let path = String::new();
        Self { json, path }
    }

    /// An entry of the map that is this member of a request.
    pub(crate) fn entry(map: &str, key: &str, json: &'a Json<'a>) -> Self {
        let map = Self::request(json).path_of(map);
        let path = format!("{map}.{}.member", shortened(key, MAX_QUOTED_BYTES));
        Self { json, path }
    }

    /// The member of this object, unless it is absent or `null`.
    pub(crate) fn get(&self, name: &str) -> Result<Option<Self>, Error> {
        self.json.as_object()?;
        let path = self.path_of(name);
        Ok(self.json.get(name).map(|json| Self { json, path }))
    }

    /// The elements of this array.
    pub(crate) fn elements(&self) -> Result<impl Iterator<Item = Self>, Error> {
        let elements = (1..).zip(self.json.as_array()?);
        Ok(elements.map(|(number, json)| {
            let path = format!("{}.{number}.member", self.path);
            Self { json, path }
        }))
    }

    pub(crate) fn text(&self) -> Result<&'a str, Error> {
        self.json.as_str()
    }

    pub(crate) fn bool(&self) -> Result<bool, Error> {
        self.json.as_bool()
    }

    /// Messages write the names of members as Java does: `tableName`, `sSESpecification`.
    fn path_of(&self, name: &str) -> String {
        let mut name = name.to_owned();
        if let Some(first) = name.get_mut(..1) {
            first.make_ascii_lowercase();
        }
        if self.path.is_empty() {
            name
        } else {
            format!("{}.{name}", self.path)
        }
    }
}

/// Collects the constraints that a request breaks, because operations on tables report them in one
/// error. The methods fail only if a member has the wrong JSON type.
#[derive(Default)]
pub(crate) struct Constraints {
    broken: Vec<String>,
}

impl Constraints {
    pub(crate) fn required(&mut self, object: &Member<'_>, names: &[&str]) -> Result<(), Error> {
        for name in names {
            if object.get(name)?.is_none() {
                self.report("null", &object.path_of(name), "Member must not be null");
            }
        }
        Ok(())
    }

    /// A text whose size by this measure is in the range.
    pub(crate) fn text<'a>(
        &mut self,
        object: &Member<'a>,
        name: &str,
        range: RangeInclusive<usize>,
        measure: fn(&str) -> usize,
    ) -> Result<Option<&'a str>, Error> {
        let Some(member) = object.get(name)? else {
            return Ok(None);
        };
        let text = member.text()?;
        if let Some(rule) = outside("length", measure(text), &range) {
            self.broken(&member, text, &rule);
        }
        Ok(Some(text))
    }

    /// One of these texts.
    pub(crate) fn choice(
        &mut self,
        object: &Member<'_>,
        name: &str,
        choices: &[&'static str],
    ) -> Result<Option<&'static str>, Error> {
        let Some(member) = object.get(name)? else {
            return Ok(None);
        };
        let text = member.text()?;
        let choice = one_of(text, choices);
        if let Err(rule) = &choice {
            self.broken(&member, text, rule);
        }
        Ok(choice.ok())
    }

    /// A number in this range.
    pub(crate) fn number(
        &mut self,
        object: &Member<'_>,
        name: &str,
        range: RangeInclusive<i64>,
    ) -> Result<Option<i64>, Error> {
        let Some(member) = object.get(name)? else {
            return Ok(None);
        };
        let is_long = *range.end() > i64::from(i32::MAX);
        let type_name = if is_long { "Long" } else { "Integer" };
        let number = member.json.as_integer(type_name)?;
        if let Some(rule) = outside("value", number, &range) {
            self.broken(&member, &number.to_string(), &rule);
        }
        Ok(Some(number))
    }

    /// A table's name.
    pub(crate) fn name(
        &mut self,
        object: &Member<'_>,
        name: &str,
    ) -> Result<Option<TableName>, Error> {
        let Some(member) = object.get(name)? else {
            return Ok(None);
        };
        let text = member.text()?;
        let name = table_name::checked(text);
        if let Err(rule) = &name {
            self.broken(&member, text, rule);
        }
        Ok(name.ok())
    }

    /// Reports that the member's value breaks a rule.
    pub(crate) fn broken(&mut self, member: &Member<'_>, value: &str, rule: &str) {
        let value = shortened(value, MAX_QUOTED_BYTES);
        self.report(&format!("'{value}'"), &member.path, rule);
    }

    fn report(&mut self, value: &str, path: &str, rule: &str) {
        if self.broken.len() < MAX_REPORTED {
            let text = format!("Value {value} at '{path}' failed to satisfy constraint: {rule}");
            self.broken.push(text);
        }
    }

    pub(crate) fn are_several_broken(&self) -> bool {
        self.broken.len() > 1
    }

    /// Fails if the request breaks a constraint.
    pub(crate) fn check(self) -> Result<(), Error> {
        let count = self.broken.len();
        if count == 0 {
            return Ok(());
        }
        let errors = if count == 1 { "error" } else { "errors" };
        let broken = self.broken.join("; ");
        Err(Error::validation(format!(
            "{count} validation {errors} detected: {broken}"
        )))
    }

    /// The request's `TableName`. Fails if that or anything else breaks a constraint.
    pub(crate) fn table_name(mut self, request: &Member<'_>) -> Result<TableName, Error> {
        self.required(request, &["TableName"])?;
        self.name(request, "TableName")?;
        self.check()?;
        table_name::parse(request.json)
    }
}

/// The choice with this text, or the rule that the text breaks.
pub(crate) fn one_of(text: &str, choices: &[&'static str]) -> Result<&'static str, String> {
    let choice = choices.iter().copied().find(|choice| *choice == text);
    choice.ok_or_else(|| {
        let choices = choices.join(", ");
        format!("Member must satisfy enum value set: [{choices}]")
    })
}

/// The rule that the value breaks if it is outside the range.
pub(crate) fn outside<T: Copy + PartialOrd + Display>(
    what: &str,
    value: T,
    range: &RangeInclusive<T>,
) -> Option<String> {
    let (comparison, bound) = if value < *range.start() {
        ("greater", range.start())
    } else if value > *range.end() {
        ("less", range.end())
    } else {
        return None;
    };
    Some(format!(
        "Member must have {what} {comparison} than or equal to {bound}"
    ))
}
