//! Comparisons of an attribute with constants, by operators that have names.

use std::ops::RangeInclusive;

use items::program::{Op, Path};
use items::{Encoded, Kind, Value};

use crate::constraints::Member;
use crate::expression::KeyTest;
use crate::json::Json;
use crate::{Error, attribute, member};

/// In the order of DynamoDB's message.
const OPERATORS: [&str; 13] = [
    "IN",
    "NULL",
    "BETWEEN",
    "LT",
    "NOT_CONTAINS",
    "EQ",
    "GT",
    "NOT_NULL",
    "NE",
    "LE",
    "BEGINS_WITH",
    "GE",
    "CONTAINS",
];

/// A comparison whose operator fits the number and the types of the values.
pub(super) struct Comparison<'a> {
    attribute: &'a str,
    operator: &'static str,
    values: Vec<Value>,
}

impl<'a> Comparison<'a> {
    /// An entry of a filter or of `KeyConditions`. `map` is the name of that member.
    pub(super) fn from_condition(
        map: &str,
        attribute: &'a str,
        entry: &Json<'_>,
    ) -> Result<Self, Error> {
        let operator =
            member::choice(entry, "ComparisonOperator", &OPERATORS).map_err(|error| {
                let entry = Member::entry(map, attribute, entry);
                crate::echo::choice(&entry, "ComparisonOperator", &OPERATORS, error)
            })?;
        let operator = operator
            .ok_or_else(|| Error::constraint("ComparisonOperator", "Member must not be null"))?;
        Self::new(attribute, operator, values(entry)?.unwrap_or_default())
    }

    /// An entry of `Expected`.
    pub(super) fn from_expected(attribute: &'a str, entry: &Json<'_>) -> Result<Self, Error> {
        let operator = member::choice(entry, "ComparisonOperator", &OPERATORS)?;
        let values = values(entry)?;
        let value = entry.get("Value").map(attribute::parse).transpose()?;
        let exists = entry.get("Exists").map(Json::as_bool).transpose()?;
        let problem = match (operator, values, value, exists) {
            (None, Some(_), _, _) => {
                "AttributeValueList can only be used with a ComparisonOperator"
            }
            (Some(_), _, _, Some(_)) => "Exists and ComparisonOperator cannot be used together",
            (Some(_), Some(_), Some(_), _) => {
                "Value and AttributeValueList cannot be used together"
            }
            (Some(operator), values, value, None) => {
                let values = values.unwrap_or_else(|| value.into_iter().collect());
                return Self::new(attribute, operator, values);
            }
            (None, None, None, Some(false)) => return Self::new(attribute, "NULL", Vec::new()),
            (None, None, Some(value), None | Some(true)) => {
                return Self::new(attribute, "EQ", vec![value]);
            }
            (None, None, Some(_), Some(false)) => "Value cannot be used when Exists is false",
            (None, None, None, Some(true)) => "Value must be provided when Exists is true",
            (None, None, None, None) => "Value must be provided when Exists is null",
        };
        Err(Error::invalid_value(&format!(
            "{problem} for Attribute: {attribute}"
        )))
    }

    fn new(attribute: &'a str, operator: &'static str, values: Vec<Value>) -> Result<Self, Error> {
        let (count, kinds) = operands(operator);
        if !count.contains(&values.len()) {
            return Err(Error::invalid_value(&format!(
                "Invalid number of argument(s) for the {operator} ComparisonOperator"
            )));
        }
        for value in &values {
            let kind = value.kind();
            if !kinds.contains(&kind) {
                return Err(Error::invalid_value(&format!(
                    "ComparisonOperator {operator} is not valid for {} AttributeValue type",
                    kind.name()
                )));
            }
            if kind != values[0].kind() {
                return Err(Error::invalid_value(
                    "AttributeValues inside AttributeValueList must all be of the same type",
                ));
            }
        }
        if operator == "BETWEEN" && values[0].key_bytes() > values[1].key_bytes() {
            return Err(Error::validation(
                "The BETWEEN condition was provided a range where the lower bound is greater than \
                 the upper bound",
            ));
        }
        Ok(Self {
            attribute,
            operator,
            values,
        })
    }

    /// Adds the comparison to a program.
    pub(super) fn compile(&self, ops: &mut Vec<Op>) {
        let path = Path::attribute(self.attribute);
        match self.operator {
            "NULL" => return ops.extend([Op::Exists(path), Op::Not]),
            "NOT_NULL" => return ops.push(Op::Exists(path)),
            // Unlike `NOT contains(…)`, it is false for a missing attribute.
            "NOT_CONTAINS" => ops.push(Op::Exists(path.clone())),
            _ => {}
        }
        ops.push(Op::Attribute(path));
        ops.extend(
            self.values
                .iter()
                .map(|value| Op::Value(Encoded::from(value))),
        );
        ops.push(self.op());
        match self.operator {
            "NE" => ops.push(Op::Not),
            "NOT_CONTAINS" => ops.extend([Op::Not, Op::And]),
            _ => {}
        }
    }

    /// The comparison as a part of a key condition.
    pub(super) fn into_key_test(self) -> Result<KeyTest, Error> {
        if matches!(
            self.operator,
            "NULL" | "NOT_NULL" | "NE" | "IN" | "CONTAINS" | "NOT_CONTAINS"
        ) {
            return Err(Error::validation(
                "Attempted conditional constraint is not an indexable operation",
            ));
        }
        Ok(KeyTest {
            attribute: self.attribute.to_owned(),
            op: self.op(),
            values: self.values.iter().map(Encoded::from).collect(),
        })
    }

    /// The operation that compares the attribute with the values.
    fn op(&self) -> Op {
        match self.operator {
            "LT" => Op::Less,
            "LE" => Op::LessOrEqual,
            "GT" => Op::Greater,
            "GE" => Op::GreaterOrEqual,
            "BETWEEN" => Op::Between,
            "IN" => Op::In(self.values.len() as u32),
            "BEGINS_WITH" => Op::BeginsWith,
            "CONTAINS" | "NOT_CONTAINS" => Op::Contains,
            _ => Op::Equal,
        }
    }
}

/// How many values the operator takes, and of which types.
fn operands(operator: &str) -> (RangeInclusive<usize>, &'static [Kind]) {
    use Kind::{B, BS, Bool, L, M, N, NS, Null, S, SS};
    match operator {
        "NULL" | "NOT_NULL" => (0..=0, &[]),
        "EQ" | "NE" => (1..=1, &[S, N, B, SS, NS, BS, Bool, Null, L, M]),
        "CONTAINS" | "NOT_CONTAINS" => (1..=1, &[S, N, B, Bool, Null]),
        "BEGINS_WITH" => (1..=1, &[S, B]),
        "BETWEEN" => (2..=2, &[S, N, B]),
        "IN" => (1..=usize::MAX, &[S, N, B]),
        _ => (1..=1, &[S, N, B]),
    }
}

fn values(entry: &Json<'_>) -> Result<Option<Vec<Value>>, Error> {
    let Some(list) = entry.get("AttributeValueList") else {
        return Ok(None);
    };
    list.as_array()?
        .iter()
        .map(attribute::parse)
        .collect::<Result<_, _>>()
        .map(Some)
}
