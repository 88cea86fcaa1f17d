//! The operator `||`, which only `minidynamo bulk` has.
//!
//! Replicas have no operation for it, and need none: the command computes each new item itself. In
//! the parsed program, [`STAND_IN`] takes the operator's place, so the program still shows all paths
//! that the update reads. For each item, every join becomes a constant before the program runs.
//!
//! A key that is spelt otherwise than its application spells it is never found. So `||` takes only
//! values that have one usual spelling: strings and whole numbers.

use items::limits::MAX_ITEM_BYTES;
use items::{Encoded, EncodedItem, Op, Path, Program, Step, UpdateError, Value, ValueRef, View};

use crate::Error;

/// Like `||`, it makes one operand of two.
const STAND_IN: Op = Op::ListAppend;

/// The positions in a program at which [`STAND_IN`] means `||`.
#[derive(Debug, Default)]
pub(super) struct Joins(Vec<usize>);

/// One side of a join.
struct Operand {
    /// What an error calls it.
    name: String,
    /// `None` if the item lacks it.
    value: Option<Value>,
}

impl Joins {
    /// Joins the last two operands of these operations.
    pub(super) fn push(&mut self, ops: &mut Vec<Op>) {
        self.0.push(ops.len());
        ops.push(STAND_IN);
    }

    /// The program for this item, which has a constant for each join.
    pub(super) fn resolve(&self, update: &Program, item: &EncodedItem) -> Result<Program, Error> {
        let mut ops = Vec::new();
        for (position, op) in update.0.iter().enumerate() {
            if !self.0.contains(&position) {
                ops.push(op.clone());
                continue;
            }
            let second = Operand::pop(&mut ops, item)?;
            let first = Operand::pop(&mut ops, item)?;
            let joined = first.text()? + &second.text()?;
            if joined.len() > MAX_ITEM_BYTES {
                return Err(Error::update_failed(UpdateError::TooLarge));
            }
            ops.push(Op::Value(Encoded::from(&Value::S(joined))));
        }
        Ok(Program(ops))
    }
}

impl Operand {
    /// Removes the operations of the last operand, and evaluates them.
    fn pop(ops: &mut Vec<Op>, item: &EncodedItem) -> Result<Self, Error> {
        let at = |path: &Path| Self {
            name: path.to_string(),
            value: find(item, path).map(ValueRef::to_value),
        };
        match ops.pop() {
            Some(Op::Value(constant)) => Ok(Self {
                name: "a constant".to_owned(),
                value: Some(constant.as_value().to_value()),
            }),
            Some(Op::Attribute(path)) => Ok(at(&path)),
            Some(Op::IfNotExists(path)) => {
                let default = Self::pop(ops, item)?;
                let found = at(&path);
                Ok(if found.value.is_some() {
                    found
                } else {
                    default
                })
            }
            _ => Err(Error::validation("|| takes no sum and no list")),
        }
    }

    fn text(self) -> Result<String, Error> {
        let problem = match self.value {
            Some(Value::S(text)) => return Ok(text),
            Some(Value::N(number)) if !number.to_string().contains('.') => {
                return Ok(number.to_string());
            }
            Some(Value::N(_)) => "has a fraction".to_owned(),
            Some(other) => format!("has the type {}", other.kind().name()),
            None => "is missing".to_owned(),
        };
        Err(Error::validation(format!(
            "|| joins only strings and whole numbers, but {} {problem}",
            self.name
        )))
    }
}

fn find<'a>(item: &'a EncodedItem, path: &Path) -> Option<ValueRef<'a>> {
    let within = |value: ValueRef<'a>, step: &Step| match (value.view(), step) {
        (View::M(mut members), Step::Member(wanted)) => {
            members.find_map(|(name, member)| (name == wanted).then_some(member))
        }
        (View::L(mut elements), Step::Element(position)) => elements.nth(*position as usize),
        _ => None,
    };
    let attribute = item.get(&path.attribute)?;
    path.steps.iter().try_fold(attribute, within)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::statement::Members;
    use super::super::token::Dialect;
    use super::super::{BulkStatement, error_place};
    use super::*;
    use crate::attribute;
    use crate::json::Json;

    /// The attribute `k` after these changes.
    fn joined(changes: &str) -> Result<Value, Error> {
        let item = json!({
            "s": {"S": "ada"}, "empty": {"S": ""}, "n": {"N": "-1.20e3"}, "price": {"N": "1.50"},
            "yes": {"BOOL": true}, "nil": {"NULL": true}, "bytes": {"B": "YQ=="},
            "m": {"M": {"l": {"L": [{"S": "x"}, {"S": "y"}]}}}, "half": {"S": "x".repeat(210_000)},
        });
        let item = attribute::parse_item(&Json::parse(item.to_string().as_bytes())?)?;
        let request = json!({ "Statement": format!("UPDATE shop {changes}") }).to_string();
        let statement = BulkStatement::parse(&Json::parse(request.as_bytes())?)?;
        let updated = statement.evaluate(&item)?.unwrap();
        Ok(updated.get("k").unwrap().to_value())
    }

    #[test]
    fn strings_and_whole_numbers_of_the_old_item_are_joined() {
        let text = |it: &str| Value::S(it.to_owned());
        for (changes, expected) in [
            (
                "SET k = 'T#' || s || '||' || empty||n",
                text("T#ada||-1200"),
            ),
            (
                "SET s = 'a' || 'b', k = s || (m.l[1] || s)",
                text("adayada"),
            ),
            ("SET k = if_not_exists(s, 'no') || s", text("adaada")),
            ("SET k = s || if_not_exists(m.l[2], 0)", text("ada0")),
            ("SET k = if_not_exists(k, s || '#')", text("ada#")),
            (
                "SET a = s || s, k = list_append([], ['a']), b = s || s",
                Value::L(vec![text("a")]),
            ),
        ] {
            assert_eq!(joined(changes).unwrap(), expected, "{changes}");
        }
    }

    #[test]
    fn anything_else_is_refused_with_its_cause() {
        for (changes, cause) in [
            ("SET k = gone || nil", "gone is missing"),
            ("SET k = s || m.l[2]", "m.l[2] is missing"),
            ("SET k = s || price", "price has a fraction"),
            ("SET k = s || yes", "yes has the type BOOL"),
            ("SET k = s || bytes", "bytes has the type B"),
            ("SET k = s || m", "m has the type M"),
            (
                "SET k = s || if_not_exists(nil, '')",
                "nil has the type NULL",
            ),
            ("SET k = s || if_not_exists(n, n + 1)", "no sum"),
            ("SET k = s || 007", "the type N"),
            ("SET k = s || n + 1", "the type N"),
            ("SET k = half || half", "maximum allowed size"),
            (
                "SET k = s WHERE s || s = 'a'",
                "only between two values in SET",
            ),
            (
                "SET k = s WHERE (n = 1 || n = 2)",
                "only between two values in SET",
            ),
            ("SET k = s + '#'", "|| joins strings"),
            ("SET k = s + s", "|| joins strings"),
            ("SET k = concat(s, s)", "|| joins strings"),
        ] {
            let error = joined(changes).unwrap_err();
            assert!(error.message.contains(cause), "{changes}: {error}");
        }
    }

    #[test]
    fn the_operations_of_dynamodb_do_not_know_the_symbol() {
        for rest in ["b WHERE id = 1", "? WHERE id = 1", "'unterminated"] {
            let request = json!({ "Statement": format!("UPDATE shop SET k = a || {rest}") });
            let request = request.to_string();
            let request = Json::parse(request.as_bytes()).unwrap();
            let error = Members::parse(&request)
                .unwrap()
                .statement(Dialect::Cluster)
                .unwrap_err();
            assert!(error.message.ends_with(": Unexpected term"), "{error}");
            assert_eq!(error_place(&request), Some(22..23));
        }
    }
}
