//! The parameters that expressions have replaced, compiled to the same programs.

use std::collections::{BTreeMap, BTreeSet};

use items::limits::MAX_OPS;
use items::program::{Op, Path};
use items::{Encoded, Kind, Program, Projection, Value};

use crate::expression::{self, KeyCondition};
use crate::json::Json;
use crate::{Error, attribute, member};

mod comparison;
#[cfg(test)]
mod tests;

use comparison::Comparison;

const OLD: [&str; 7] = [
    "AttributesToGet",
    "QueryFilter",
    "ScanFilter",
    "AttributeUpdates",
    "Expected",
    "ConditionalOperator",
    "KeyConditions",
];
const EXPRESSIONS: [&str; 5] = [
    "ProjectionExpression",
    "FilterExpression",
    "UpdateExpression",
    "ConditionExpression",
    "KeyConditionExpression",
];

/// Refuses old parameters together with expressions, and names or values without an expression.
pub(crate) fn refuse_mixed(request: &Json<'_>) -> Result<(), Error> {
    let is_present = |member: &&str| request.get(member).is_some();
    if !EXPRESSIONS.iter().any(is_present) {
        let substitutions = ["ExpressionAttributeNames", "ExpressionAttributeValues"];
        return match substitutions.into_iter().find(is_present) {
            Some(member) => Err(Error::validation(format!(
                "{member} can only be specified when using expressions"
            ))),
            None => Ok(()),
        };
    }
    let mut old: Vec<_> = OLD.into_iter().filter(is_present).collect();
    if !is_present(&"KeyConditionExpression") {
        // DynamoDB accepts KeyConditions together with the other expressions of a Query.
        old.retain(|member| *member != "KeyConditions");
    }
    if !old.is_empty() {
        let expressions: Vec<_> = EXPRESSIONS.into_iter().filter(is_present).collect();
        return Err(Error::validation(format!(
            "Can not use both expression and non-expression parameters in the same request: \
             Non-expression parameters: {{{}}} Expression parameters: {{{}}}",
            old.join(", "),
            expressions.join(", ")
        )));
    }
    Ok(())
}

/// Compiles `Expected`.
pub(crate) fn condition(request: &Json<'_>) -> Result<Option<Program>, Error> {
    let mut comparisons = Vec::new();
    for (name, expected) in entries(request, "Expected")? {
        comparisons.push(Comparison::from_expected(name, expected)?);
    }
    combine(request, &comparisons)
}

/// Compiles `QueryFilter` or `ScanFilter`.
pub(crate) fn filter(request: &Json<'_>, member: &str) -> Result<Option<Program>, Error> {
    let mut comparisons = Vec::new();
    for (name, condition) in entries(request, member)? {
        comparisons.push(Comparison::from_condition(member, name, condition)?);
    }
    combine(request, &comparisons)
}

/// Compiles `KeyConditions`.
pub(crate) fn key_condition(request: &Json<'_>) -> Result<Option<KeyCondition>, Error> {
    if request.get("KeyConditions").is_none() {
        return Ok(None);
    }
    let mut tests = Vec::new();
    for (name, condition) in entries(request, "KeyConditions")? {
        let comparison = Comparison::from_condition("KeyConditions", name, condition)?;
        tests.push(comparison.into_key_test()?);
    }
    KeyCondition::new(tests).map(Some)
}

/// Compiles `AttributesToGet`.
pub(crate) fn projection(request: &Json<'_>) -> Result<Option<Projection>, Error> {
    let Some(names) = request.get("AttributesToGet") else {
        return Ok(None);
    };
    let mut seen = BTreeSet::new();
    for name in names.as_array()? {
        let name = name.as_str()?;
        // An empty name selects nothing.
        if !name.is_empty() {
            attribute::check_name(name)?;
        }
        if !seen.insert(name) {
            return Err(Error::invalid_value(&format!(
                "Duplicate value in attribute name: {name}"
            )));
        }
    }
    member::check_length("AttributesToGet", seen.len(), usize::MAX)?;
    // Every item is searched for each name. A ProjectionExpression can't have as many.
    if seen.len() > MAX_OPS {
        return Err(expression::too_large());
    }
    Ok(Some(Projection(
        seen.into_iter().map(Path::attribute).collect(),
    )))
}

/// Compiles `AttributeUpdates`.
pub(crate) fn update(request: &Json<'_>) -> Result<Option<Program>, Error> {
    if request.get("AttributeUpdates").is_none() {
        return Ok(None);
    }
    let mut ops = Vec::new();
    for (name, update) in entries(request, "AttributeUpdates")? {
        let value = update.get("Value").map(attribute::parse).transpose()?;
        let action = member::choice(update, "Action", &["ADD", "PUT", "DELETE"])?;
        let path = Path::attribute(name);
        let Some(value) = value else {
            if action != Some("DELETE") {
                return Err(Error::invalid_value(
                    "Only DELETE action is allowed when no attribute value is specified",
                ));
            }
            ops.push(Op::Remove(path));
            continue;
        };
        let kind = value.kind();
        if action == Some("ADD") && kind == Kind::L {
            // `SET a = list_append(if_not_exists(a, []), value)`
            ops.extend([
                Op::Value(Encoded::from(&Value::L(Vec::new()))),
                Op::IfNotExists(path.clone()),
                Op::Value(Encoded::from(&value)),
                Op::ListAppend,
                Op::Set(path),
            ]);
            continue;
        }
        let is_set = matches!(kind, Kind::SS | Kind::NS | Kind::BS);
        ops.push(Op::Value(Encoded::from(&value)));
        ops.push(match action {
            Some("ADD") if is_set || kind == Kind::N => Op::AddTo(path),
            Some("DELETE") if is_set => Op::DeleteFrom(path),
            None | Some("PUT") => Op::Set(path),
            Some(action) => {
                let with_value = if action == "DELETE" {
                    " with value"
                } else {
                    ""
                };
                return Err(Error::invalid_value(&format!(
                    "{action} action{with_value} is not supported for the type {}",
                    kind.name()
                )));
            }
        });
    }
    expression::checked_update(Program(ops)).map(Some)
}

/// The entries of a map in the request, by the names of attributes. Of entries with the same name,
/// the last one counts.
fn entries<'a>(
    request: &'a Json<'_>,
    member: &str,
) -> Result<BTreeMap<&'a str, &'a Json<'a>>, Error> {
    let Some(map) = request.get(member) else {
        return Ok(BTreeMap::new());
    };
    let mut entries = BTreeMap::new();
    for (name, entry) in map.as_object()? {
        attribute::check_name(name)?;
        entry.as_object()?;
        entries.insert(name.as_ref(), entry);
    }
    Ok(entries)
}

/// All comparisons, or one of them if `ConditionalOperator` is `OR`.
fn combine(request: &Json<'_>, comparisons: &[Comparison<'_>]) -> Result<Option<Program>, Error> {
    let operator = member::choice(request, "ConditionalOperator", &["OR", "AND"])?;
    if operator.is_some() && comparisons.len() < 2 {
        return Err(Error::invalid_value(if comparisons.is_empty() {
            "ConditionalOperator cannot be used without Filter or Expected"
        } else {
            "ConditionalOperator can only be used when Filter or Expected has two or more elements"
        }));
    }
    let mut ops = Vec::new();
    for (position, comparison) in comparisons.iter().enumerate() {
        comparison.compile(&mut ops);
        if position > 0 {
            ops.push(if operator == Some("OR") {
                Op::Or
            } else {
                Op::And
            });
        }
    }
    if ops.is_empty() {
        return Ok(None);
    }
    expression::checked_condition(Program(ops)).map(Some)
}
