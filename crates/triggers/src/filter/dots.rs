//! Turns dots in names into nesting, so that `{"a.b": 1}` equals `{"a": {"b": 1}}`.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::Budget;

/// Deeper names keep their dots, which bounds the recursion. No item's nesting reaches this depth.
const MAX_DEPTH: usize = 80;
/// The cost of one split, which allocates an object.
const SPLIT_STEPS: usize = 20;

/// The parts before and after the first dot, for a name inside `depth` objects.
pub(super) fn split(name: &str, depth: usize) -> Option<(&str, &str)> {
    // Only a whole name is the operator.
    name.split_once('.')
        .filter(|(_, rest)| depth < MAX_DEPTH && *rest != "$or")
}

/// Splits the names in a record, as far as patterns with these `names` can look.
pub(super) fn nest(value: &mut Value, depth: usize, names: &BTreeSet<String>, budget: &mut Budget) {
    match value {
        Value::Array(all) => {
            for element in all {
                nest(element, depth, names, budget);
            }
        }
        Value::Object(members) => {
            let is_wanted =
                |name: &&String| split(name, depth).is_some_and(|it| names.contains(it.0));
            let dotted: Vec<_> = members.keys().filter(is_wanted).cloned().collect();
            for name in dotted {
                if budget.spend(SPLIT_STEPS)
                    && let Some((first, rest)) = split(&name, depth)
                    && let Some(inner) = members.remove(&name)
                {
                    let nested = Map::from_iter([(rest.to_owned(), inner)]);
                    add(members, first.to_owned(), nested.into());
                }
            }
            for (_, inner) in members.iter_mut().filter(|it| names.contains(it.0)) {
                nest(inner, depth + 1, names, budget);
            }
        }
        _ => {}
    }
}

/// Objects of the same name are merged. Other values become a list, so that either can match.
fn add(members: &mut Map<String, Value>, name: String, new: Value) {
    match (members.get_mut(&name), new) {
        (None, new) => drop(members.insert(name, new)),
        (Some(Value::Object(old)), Value::Object(new)) => {
            for (name, value) in new {
                add(old, name, value);
            }
        }
        (Some(Value::Array(old)), new) => old.push(new),
        (Some(old), new) => *old = Value::Array(vec![old.take(), new]),
    }
}
