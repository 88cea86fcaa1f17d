//! Reads a pattern, or says which field is wrong and why.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::{Operator, Pattern, dots, single};
use crate::error::excerpt;

type Members<'a> = Vec<(&'a str, &'a Value)>;

/// A mistake in a pattern.
pub(super) struct Flaw {
    /// The names that lead to the field, the innermost first. Empty for the whole pattern.
    path: Vec<String>,
    reason: String,
}

impl Flaw {
    fn new(reason: impl Into<String>) -> Self {
        Self {
            path: Vec::new(),
            reason: reason.into(),
        }
    }

    fn within(mut self, name: &str) -> Self {
        self.path.push(name.to_owned());
        self
    }

    /// One sentence. `pattern` is its subject.
    pub(super) fn describe(mut self, pattern: &str) -> String {
        if self.path.is_empty() {
            return format!("{pattern} {}", self.reason);
        }
        self.path.reverse();
        let field = excerpt(&self.path.join("."));
        format!("{pattern} is wrong at `{field}`: {}", self.reason)
    }
}

/// Also adds the names of the pattern's fields to `names`.
pub(super) fn pattern(text: &str, names: &mut BTreeSet<String>) -> Result<Pattern, Flaw> {
    match serde_json::from_str(text) {
        Ok(Value::Object(object)) => fields(members(&object), 0, names),
        Ok(_) => Err(Flaw::new(
            r#"must be an object, such as {"eventName": ["INSERT"]}"#,
        )),
        Err(error) => Err(Flaw::new(format!("is no valid JSON: {error}"))),
    }
}

fn members(object: &Map<String, Value>) -> Members<'_> {
    object.iter().map(|it| (it.0.as_str(), it.1)).collect()
}

fn fields(all: Members<'_>, depth: usize, names: &mut BTreeSet<String>) -> Result<Pattern, Flaw> {
    let (mut parts, mut objects) = (Vec::new(), BTreeMap::<&str, Members<'_>>::new());
    for (name, value) in all {
        match (dots::split(name, depth), value) {
            _ if name == "$or" => {
                parts.push(any_of(value, depth, names).map_err(|it| it.within(name))?);
            }
            (Some((first, rest)), _) => objects.entry(first).or_default().push((rest, value)),
            (None, Value::Object(inner)) if !inner.is_empty() => {
                objects.entry(name).or_default().extend(members(inner));
            }
            (None, _) => {
                let inner = alternatives(value).map_err(|it| it.within(name))?;
                parts.push(field(name, inner, names));
            }
        }
    }
    for (name, inner) in objects {
        let inner = fields(inner, depth + 1, names).map_err(|it| it.within(name))?;
        parts.push(field(name, inner, names));
    }
    Ok(Pattern::All(parts))
}

fn field(name: &str, inner: Pattern, names: &mut BTreeSet<String>) -> Pattern {
    names.insert(name.to_owned());
    Pattern::Field(name.to_owned(), Box::new(inner))
}

fn any_of(list: &Value, depth: usize, names: &mut BTreeSet<String>) -> Result<Pattern, Flaw> {
    let flaw = || Flaw::new("give a list of one or more patterns, each an object");
    let list = list.as_array().filter(|it| !it.is_empty());
    let parse = |it: &Value| fields(members(it.as_object().ok_or_else(flaw)?), depth, names);
    let parts: Result<_, _> = list.ok_or_else(flaw)?.iter().map(parse).collect();
    parts.map(Pattern::Any)
}

fn alternatives(list: &Value) -> Result<Pattern, Flaw> {
    match list {
        Value::Array(all) if all.is_empty() => {
            Err(Flaw::new("the list is empty, so add a value to it"))
        }
        Value::Array(all) => {
            let parts: Result<_, _> = all.iter().map(alternative).collect();
            parts.map(Pattern::Any)
        }
        Value::Object(_) => Err(Flaw::new("the object is empty, so add a field to it")),
        _ => Err(Flaw::new(format!(
            "a value must be in a list, so write [{}]",
            excerpt(&list.to_string())
        ))),
    }
}

fn alternative(value: &Value) -> Result<Pattern, Flaw> {
    let parsed = match single(value) {
        Some(("exists", wanted)) => wanted.as_bool().map(Pattern::Exists),
        _ => Operator::parse(value).map(Pattern::Leaf),
    };
    parsed.ok_or_else(|| Flaw::new(rule_of(value)))
}

/// The rule that a refused alternative breaks.
fn rule_of(alternative: &Value) -> String {
    let Some((name, _)) = single(alternative) else {
        return "the list may hold only values, and objects with exactly one operator".to_owned();
    };
    let argument = match name {
        "exists" => "true or false",
        "prefix" | "suffix" => r#"a string, or {"equals-ignore-case": STRING}"#,
        "equals-ignore-case" => "a string",
        "wildcard" => r"a string without `**`, in which `\` escapes only `*` and `\`",
        "numeric" => r#"a comparison such as [">", 1], or a range such as [">", 1, "<=", 5]"#,
        "cidr" => r#"a block of addresses, such as "10.0.0.0/24""#,
        "anything-but" => {
            "a value, a list of values, or one of prefix, suffix, wildcard and equals-ignore-case"
        }
        _ => {
            return format!(
                "`{}` is no operator, so use anything-but, cidr, equals-ignore-case, exists, \
                 numeric, prefix, suffix or wildcard",
                excerpt(name)
            );
        }
    };
    format!("`{name}` takes {argument}")
}
