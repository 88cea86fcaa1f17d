//! Checks an item, and gives it types if it has none.

use std::borrow::Cow;
use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use items::limits::{MAX_DEPTH, MAX_ITEM_BYTES, MAX_NAME_BYTES};
use items::{Kind, Number};

use crate::error::quoted;
use crate::{json, sdk};

/// The key of a plain value does not count towards its limit, so it may add this much.
const KEY_ALLOWANCE: usize = 4096;

pub(crate) const TOO_LARGE: &str = "the item is larger than 409,600 bytes";

/// An item whose values are valid.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Item {
    /// Its attributes in DynamoDB's JSON.
    pub json: String,
    /// Its size, as DynamoDB counts it.
    pub size: usize,
    pub(crate) doubts: Vec<Doubt>,
}

/// A map that may have been meant as another value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Doubt {
    /// The item's attribute that is or contains the map.
    pub(crate) attribute: String,
    pub(crate) meaning: &'static str,
}

/// Which values of the input have a type.
#[derive(Clone, Copy, PartialEq)]
enum Types {
    /// Only those with a tag of the console, like `{"$SS": ["a"]}`.
    Tagged,
    All,
    /// All, except those in a map that clearly has plain JSON.
    OutsideMaps,
}

impl Item {
    /// Reads valid JSON. A key attribute without a type is no object. So an item has types if all
    /// its attributes are objects. Otherwise its sets and binary values may have tags.
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::read(text, Types::All)
    }

    /// The same for a model of NoSQL Workbench, which does not check what a map contains.
    pub(crate) fn parse_of_model(text: &str) -> Result<Self, String> {
        Self::read(text, Types::OutsideMaps)
    }

    /// The same for an item that must have types.
    pub(crate) fn parse_typed(text: &str) -> Result<Self, String> {
        Self::read_as(text, Types::All)
    }

    fn read(text: &str, types: Types) -> Result<Self, String> {
        match tagged(text) {
            Some((Kind::M, inner)) if tagged(inner).is_some() => {
                Self::read_as(inner, Types::Tagged)
            }
            _ if Self::has_types(text) => Self::read_as(text, types),
            _ => Self::read_as(text, Types::Tagged),
        }
    }

    /// Whether [`parse`](Self::parse) expects a type for each value of this JSON.
    pub fn has_types(text: &str) -> bool {
        json::members(text).all(|(_, value)| value.starts_with('{') && tagged(value).is_none())
    }

    fn read_as(text: &str, types: Types) -> Result<Self, String> {
        if !text.starts_with('{') {
            return Err(format!("an item is a JSON object, not {}", quoted(text)));
        }
        let mut item = Self::default();
        item.json.reserve(text.len().min(MAX_ITEM_BYTES));
        item.map(text, types, 0)?;
        Ok(item)
    }

    /// Gives types to a valid JSON value, in which sets and binary values may have tags.
    pub(crate) fn with_types(value: &str) -> Result<String, String> {
        let mut item = Self::default();
        item.value(value, Types::Tagged, 1)?;
        Ok(item.json)
    }

    fn grow(&mut self, bytes: usize) -> Result<(), String> {
        self.size += bytes;
        if self.size > MAX_ITEM_BYTES + KEY_ALLOWANCE {
            return Err(TOO_LARGE.to_owned());
        }
        Ok(())
    }

    /// Adds a comma, unless a bracket was just opened.
    fn separate(&mut self) {
        if !self.json.ends_with(['{', '[']) {
            self.json.push(',');
        }
    }

    fn map(&mut self, text: &str, types: Types, depth: usize) -> Result<(), String> {
        self.json.push('{');
        for (quoted_name, value) in json::members(text) {
            let name = string(quoted_name)?;
            if name.is_empty() || name.len() > MAX_NAME_BYTES {
                return Err("the name of an attribute has 1 to 65,535 bytes".to_owned());
            }
            self.grow(name.len() + usize::from(depth > 0))?;
            self.separate();
            self.json.extend([quoted_name, ":"]);
            let earlier_doubts = self.doubts.len();
            self.value(value, types, depth + 1)
                .map_err(|problem| match depth {
                    0 => format!("attribute {}: {problem}", quoted(&name)),
                    _ => problem,
                })?;
            // One is enough for each attribute. The outermost name is the last one to be set.
            self.doubts.truncate(earlier_doubts + 1);
            if let Some(doubt) = self.doubts.get_mut(earlier_doubts) {
                doubt.attribute = name.into_owned();
            }
        }
        self.json.push('}');
        Ok(())
    }

    fn value(&mut self, text: &str, types: Types, depth: usize) -> Result<(), String> {
        if depth > MAX_DEPTH {
            return Err(format!("a value has more than {MAX_DEPTH} levels"));
        }
        let has_types = types != Types::Tagged;
        let (kind, content) = if has_types {
            typed(text)
                .or_else(|| sdk::attribute_value(text))
                .ok_or_else(|| {
                    let text = quoted(text);
                    format!("{text} is no value with one type, like {{\"S\":\"ada\"}}")
                })?
        } else {
            tagged(text).unwrap_or_else(|| untyped(text))
        };
        self.json.extend(["{\"", kind.name(), "\":"]);
        match (kind, content.as_bytes()) {
            (Kind::N, _) if !has_types => {
                self.grow(number(content)?.size())?;
                self.json.extend(["\"", content, "\""]);
            }
            (Kind::S | Kind::N | Kind::B, _) => drop(self.scalar(kind, content)?),
            (Kind::Bool, b"true" | b"false" | b"\"true\"" | b"\"false\"")
            | (Kind::Null, b"true" | b"\"true\"") => {
                self.grow(1)?;
                self.json.push_str(content.trim_matches('"'));
            }
            (Kind::SS, [b'[', ..]) => self.set(Kind::S, content)?,
            (Kind::NS, [b'[', ..]) => self.set(Kind::N, content)?,
            (Kind::BS, [b'[', ..]) => self.set(Kind::B, content)?,
            (Kind::L, [b'[', ..]) => {
                self.grow(3)?;
                self.json.push('[');
                for element in json::elements(content) {
                    self.grow(1)?;
                    self.separate();
                    self.value(element, types, depth + 1)?;
                }
                self.json.push(']');
            }
            (Kind::M, [b'{', ..]) => {
                self.grow(3)?;
                if !has_types && let Some(meaning) = sdk::other_meaning(content) {
                    let attribute = String::new();
                    self.doubts.push(Doubt { attribute, meaning });
                }
                let is_plain = types == Types::OutsideMaps && is_plain_map(content);
                self.map(content, if is_plain { Types::Tagged } else { types }, depth)?;
            }
            _ => return Err(format!("{} is no {}", quoted(content), kind.name())),
        }
        self.json.push('}');
        Ok(())
    }

    fn scalar<'a>(&mut self, kind: Kind, text: &'a str) -> Result<Cow<'a, str>, String> {
        let (canonical, size) = if let Some(text) = sdk::as_string(kind, text) {
            self.json.push_str(&text);
            let (canonical, size) = scalar(kind, &text)?;
            (canonical.into_owned().into(), size)
        } else {
            self.json.push_str(text);
            scalar(kind, text)?
        };
        self.grow(size)?;
        Ok(canonical)
    }

    fn set(&mut self, kind: Kind, text: &str) -> Result<(), String> {
        let mut members = BTreeSet::new();
        self.json.push('[');
        for member in json::elements(text) {
            self.separate();
            if !members.insert(self.scalar(kind, member)?) {
                return Err(format!("a set has {} twice", quoted(member)));
            }
        }
        self.json.push(']');
        if members.is_empty() {
            return Err("a set can't be empty".to_owned());
        }
        Ok(())
    }
}

/// The type and the content of a value like `{"S":"ada"}`. Some SDKs add the other types as `null`.
pub(crate) fn typed(text: &str) -> Option<(Kind, &str)> {
    let mut members = json::members(text).filter(|(_, content)| *content != "null");
    let (name, content) = members.next()?;
    let kind = Kind::from_name(&json::string(name)?)?;
    members.next().is_none().then_some((kind, content))
}

/// The same for a value like `{"$B": "aGk="}`. `$M` holds a map that looks like such a value.
fn tagged(text: &str) -> Option<(Kind, &str)> {
    // Most values end here, before a search for the end of their first member.
    text.strip_prefix('{')?.trim_start().strip_prefix("\"$")?;
    let mut members = json::members(text);
    let (name, content) = members.next()?;
    let kind = Kind::from_name(json::bare(name)?.strip_prefix('$')?)?;
    let is_tag = matches!(kind, Kind::B | Kind::SS | Kind::NS | Kind::BS | Kind::M);
    (is_tag && members.next().is_none()).then_some((kind, content))
}

/// Whether no member has a type, and one can't even be meant to have one.
fn is_plain_map(text: &str) -> bool {
    let values = || json::members(text).map(|(_, value)| value);
    values().all(|it| typed(it).is_none()) && values().any(|it| !it.starts_with('{'))
}

fn untyped(text: &str) -> (Kind, &str) {
    match text.as_bytes() {
        [b'"', ..] => (Kind::S, text),
        [b'{', ..] => (Kind::M, text),
        [b'[', ..] => (Kind::L, text),
        b"true" | b"false" => (Kind::Bool, text),
        b"null" => (Kind::Null, "true"),
        _ => (Kind::N, text),
    }
}

/// For the JSON string of an S, N or B: a text that is equal for equal values, and the size.
pub(crate) fn scalar(kind: Kind, text: &str) -> Result<(Cow<'_, str>, usize), String> {
    let content = string(text)?;
    let size = match kind {
        Kind::N => {
            let number = number(&content)?;
            return Ok((number.to_string().into(), number.size()));
        }
        Kind::B => STANDARD
            .decode(content.as_bytes())
            .map_err(|_| format!("{} is no base64", quoted(&content)))?
            .len(),
        _ => content.len(),
    };
    Ok((content, size))
}

fn string(text: &str) -> Result<Cow<'_, str>, String> {
    json::string(text).ok_or_else(|| format!("{} is no valid JSON string", quoted(text)))
}

fn number(text: &str) -> Result<Number, String> {
    text.parse()
        .map_err(|error| format!("{}: {error}", quoted(text)))
}
