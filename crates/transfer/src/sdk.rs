//! Values as programs save the objects of an AWS SDK.
//!
//! Where the input has types, such a form has one meaning, and is accepted. Without types it may
//! also be a map of the user's. So it stays a map, and gets a warning.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use items::Kind;

use crate::{item, json};

/// The type and the content of a saved `AttributeValue`.
///
/// Java and Data Pipeline write the types in lower case. .NET writes the members of all types, and
/// flags like `IsLSet` that say which empty one counts.
pub(crate) fn attribute_value(text: &str) -> Option<(Kind, &str)> {
    let mut members = Vec::new();
    let mut flagged = Vec::new();
    for (name, content) in json::members(text).filter(|(_, content)| *content != "null") {
        let name = json::string(name)?.to_ascii_uppercase();
        let flag = name
            .strip_prefix("IS")
            .and_then(|it| it.strip_suffix("SET"));
        match (flag, content) {
            (Some(name), "true") => flagged.push(Kind::from_name(name)?),
            (Some(_), "false") => {}
            (None, _) if name == "NULLVALUE" => members.push((Kind::Null, content)),
            _ => members.push((Kind::from_name(&name)?, content)),
        }
    }
    let has_unset_members = members.len() < json::members(text).count();
    if has_unset_members && members.len() > 1 {
        members.retain(|(kind, content)| flagged.contains(kind) || !is_default(*kind, content));
    }
    members.pop().filter(|_| members.is_empty())
}

fn is_default(kind: Kind, content: &str) -> bool {
    let is_empty = |bracket| {
        let inner = content.strip_prefix(bracket);
        inner.is_some_and(|it| json::values(it).next().is_none())
    };
    match kind {
        Kind::S | Kind::N | Kind::B => false,
        Kind::Bool | Kind::Null => content == "false",
        Kind::M => is_empty('{'),
        Kind::L | Kind::SS | Kind::NS | Kind::BS => is_empty('['),
    }
}

/// The JSON string that DynamoDB takes for the content of an N or B that is no string.
pub(crate) fn as_string(kind: Kind, content: &str) -> Option<String> {
    let text = match (kind, content.as_bytes()) {
        (Kind::N, [b'-' | b'0'..=b'9', ..]) => content.to_owned(),
        (Kind::B, [b'{' | b'[', ..]) => STANDARD.encode(bytes(content)?),
        _ => return None,
    };
    Some(format!("\"{text}\""))
}

/// The bytes in an array of numbers, or in JavaScript's `Buffer` or `Uint8Array`.
fn bytes(text: &str) -> Option<Vec<u8>> {
    if text.starts_with('[') {
        return json::elements(text).map(|it| it.parse().ok()).collect();
    }
    if has_only(text, &["type", "data"]) && json::member(text, "type") == Some("\"Buffer\"") {
        return bytes(json::member(text, "data").filter(|it| it.starts_with('['))?);
    }
    // `{}` may be any object that JavaScript can't write.
    json::members(text).next()?;
    let byte = |(index, (name, value)): (usize, (&str, &str))| {
        (json::bare(name)? == index.to_string()).then(|| value.parse().ok())?
    };
    json::members(text).enumerate().map(byte).collect()
}

fn has_only(text: &str, names: &[&str]) -> bool {
    json::members(text).all(|(name, _)| json::bare(name).is_some_and(|it| names.contains(&it)))
}

/// What an object without types may stand for, if it is no map.
pub(crate) fn other_meaning(text: &str) -> Option<&'static str> {
    let is_set = || {
        let kind = json::member(text, "type").and_then(json::bare);
        matches!(kind, Some("String" | "Number" | "Binary"))
            && json::member(text, "values").is_some_and(|it| it.starts_with('['))
    };
    // A map like `{"n":1}` is too common to be a doubt.
    let is_of_dotnet = || text.contains("Set\"") && attribute_value(text).is_some();
    let is_typed = |(kind, content): (Kind, &str)| match kind {
        Kind::S | Kind::N | Kind::B => content.starts_with('"'),
        Kind::Bool | Kind::Null => matches!(content, "true" | "false"),
        Kind::M => content.starts_with('{'),
        Kind::L | Kind::SS | Kind::NS | Kind::BS => content.starts_with('['),
    };
    if bytes(text).is_some() {
        Some("a binary value of JavaScript")
    } else if has_only(text, &["wrapperName", "type", "values"]) && is_set() {
        Some("a set of the SDK for JavaScript")
    } else if item::typed(text).is_some_and(is_typed) || is_of_dotnet() {
        Some("a value with a type")
    } else {
        None
    }
}
