//! Reads JSON one level at a time.
//!
//! A policy has a fixed depth, so nothing here recurses. Numbers keep their digits. A member that
//! stands twice is refused, because readers disagree on which one counts.

use std::collections::BTreeSet;
use std::fmt;

use serde::Deserializer as _;
use serde::de::{MapAccess, Visitor};
use serde_json::value::RawValue;

const MAX_SHOWN_CHARS: usize = 120;

/// A user's text for a message: short, and without control characters.
pub(crate) fn shown(text: &str) -> String {
    let mut short = String::new();
    for (count, char) in text.chars().enumerate() {
        match char {
            _ if count == MAX_SHOWN_CHARS => return short + "…",
            '"' | '\'' | '\\' => short.push(char),
            _ => short.extend(char.escape_debug()),
        }
    }
    short
}

/// The members of an object, in their order.
pub(crate) struct Object<'a>(pub(crate) Vec<(String, &'a RawValue)>);

struct Members;

impl<'a> Visitor<'a> for Members {
    type Value = Object<'a>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'a>>(self, mut map: M) -> Result<Object<'a>, M::Error> {
        let mut members = Vec::new();
        while let Some(member) = map.next_entry()? {
            members.push(member);
        }
        Ok(Object(members))
    }
}

impl<'a> Object<'a> {
    pub(crate) fn parse(what: &str, json: &'a RawValue) -> Result<Self, String> {
        let object = json
            .deserialize_map(Members)
            .map_err(|_| format!("{what} must be a JSON object"))?;
        let mut seen = BTreeSet::new();
        if let Some((name, _)) = object.0.iter().find(|it| !seen.insert(&it.0)) {
            return Err(format!("{what} has `{}` twice; merge them", shown(name)));
        }
        Ok(object)
    }

    pub(crate) fn get(&self, name: &str) -> Option<&'a RawValue> {
        self.0.iter().find(|it| it.0 == name).map(|it| it.1)
    }

    pub(crate) fn text(&self, name: &str) -> Result<Option<String>, String> {
        let text = |it| string(it).ok_or_else(|| format!("`{name}` must be a string"));
        self.get(name).map(text).transpose()
    }

    pub(crate) fn only(&self, known: &[&str]) -> Result<(), String> {
        match self.0.iter().find(|it| !known.contains(&it.0.as_str())) {
            None => Ok(()),
            Some((name, _)) => Err(format!(
                "the element `{}` is not supported here; use only {}",
                shown(name),
                known.join(", ")
            )),
        }
    }
}

pub(crate) fn string(json: &RawValue) -> Option<String> {
    serde_json::from_str(json.get()).ok()
}

/// The elements of a list, or the value alone.
pub(crate) fn list(json: &RawValue) -> Vec<&RawValue> {
    serde_json::from_str(json.get()).unwrap_or_else(|_| vec![json])
}

/// One string or more.
pub(crate) fn strings(name: &str, json: &RawValue) -> Result<Vec<String>, String> {
    let all: Option<Vec<_>> = list(json).into_iter().map(string).collect();
    all.filter(|it| !it.is_empty())
        .ok_or_else(|| format!("`{name}` must be a string, or a list of one string or more"))
}

/// Strings, numbers and Booleans, as text.
pub(crate) fn scalars(json: &RawValue) -> Option<Vec<String>> {
    let scalar = |it: &RawValue| match it.get().as_bytes().first()? {
        b't' | b'f' | b'-' | b'0'..=b'9' => Some(it.get().to_owned()),
        _ => string(it),
    };
    list(json).into_iter().map(scalar).collect()
}
