//! Search conditions: among which entries of a vector index `SearchVectors` looks.

use std::mem;
use std::ops::Bound::Unbounded;

use bytes::Bytes;
use items::{Encoded, KeyAttribute, Kind, Op, Path, Program};
use model::vector::label;
use vectors::Filter;
use vectors::label::MISSING;

use super::key_condition::key_bytes;
use crate::Error;

pub(super) const MEMBER: &str = "SearchConditionExpression";
const MAX_TESTS: usize = 50;

/// A condition that was not yet compared with an index's search schema.
#[derive(Debug, Clone)]
pub(crate) enum SearchCondition {
    Test(Test),
    And(Box<[Self; 2]>),
    Or(Box<[Self; 2]>),
    Not(Box<Self>),
}

/// A comparison of one attribute with constants, or the question whether it exists.
#[derive(Debug, Clone)]
pub(crate) struct Test {
    attribute: String,
    op: Op,
    /// The constant stands on the left.
    is_mirrored: bool,
    values: Vec<Encoded>,
}

impl SearchCondition {
    pub(super) fn from_program(program: Program) -> Result<Self, Error> {
        let (mut stack, mut operands, mut tests) = (Vec::new(), Vec::new(), 0);
        let pop = |stack: &mut Vec<Self>| stack.pop().ok_or_else(|| invalid("Syntax error"));
        for op in program.0 {
            let condition = match op {
                Op::Value(_) | Op::Attribute(_) => {
                    operands.push(op);
                    continue;
                }
                Op::Not => Self::Not(Box::new(pop(&mut stack)?)),
                Op::And | Op::Or => {
                    let (right, left) = (pop(&mut stack)?, pop(&mut stack)?);
                    let join = if op == Op::And { Self::And } else { Self::Or };
                    join(Box::new([left, right]))
                }
                _ => {
                    tests += 1;
                    Self::Test(Test::new(op, mem::take(&mut operands))?)
                }
            };
            stack.push(condition);
        }
        if tests > MAX_TESTS {
            return Err(invalid(&format!(
                "The expression contains too many conditions; number of conditions: {tests}, \
                 maximum: {MAX_TESTS}"
            )));
        }
        pop(&mut stack)
    }

    /// The one test of the `HASH` attribute.
    pub(crate) fn hash_test<'a>(this: Option<&'a Self>, name: &str) -> Result<&'a Test, Error> {
        let this = this.ok_or_else(|| must("be provided when SearchSchema has a HASH key"))?;
        let mut found = Vec::new();
        this.find(name, true, &mut found);
        match found[..] {
            [] => Err(must("have all HASH attributes in configured SearchSchema")),
            [Some(test)] => Ok(test),
            _ if found.iter().any(Option::is_none) => Err(must(&format!(
                "use = on the HASH attribute, not inside OR or NOT; HASH attribute: {name}"
            ))),
            _ => Err(must(
                "contain only one condition on the HASH attribute; to search more than one HASH \
                 value, make one SearchVectors call for each value",
            )),
        }
    }

    /// Lists the tests of an attribute. `None` stands for one that does not fix its value.
    fn find<'a>(&'a self, name: &str, must_hold: bool, found: &mut Vec<Option<&'a Test>>) {
        match self {
            Self::Test(test) if test.attribute == name => {
                found.push((must_hold && test.op == Op::Equal).then_some(test));
            }
            Self::Test(_) => {}
            Self::And(parts) | Self::Or(parts) => {
                for part in parts.as_slice() {
                    part.find(name, must_hold && matches!(self, Self::And(_)), found);
                }
            }
            Self::Not(part) => part.find(name, false, found),
        }
    }

    /// The condition on the labels of these attributes. Chains of one operator become flat.
    pub(crate) fn filter(&self, columns: &[KeyAttribute]) -> Result<Filter, Error> {
        Ok(match self {
            Self::Test(test) => test.filter(columns)?,
            Self::Not(part) => match part.filter(columns)? {
                Filter::Not(inner) => *inner,
                other => Filter::Not(Box::new(other)),
            },
            Self::And(parts) | Self::Or(parts) => {
                let (mut flat, is_and) = (Vec::new(), matches!(self, Self::And(_)));
                for part in parts.as_slice() {
                    match (part.filter(columns)?, is_and) {
                        (Filter::All(inner), true) | (Filter::Any(inner), false) => {
                            flat.extend(inner);
                        }
                        (other, _) => flat.push(other),
                    }
                }
                if is_and {
                    Filter::All(flat)
                } else {
                    Filter::Any(flat)
                }
            }
        })
    }
}

impl Test {
    fn new(op: Op, operands: Vec<Op>) -> Result<Self, Error> {
        let is_mirrored = matches!(operands.first(), Some(Op::Value(_)));
        let (mut paths, mut values) = (Vec::<Path>::new(), Vec::new());
        for operand in operands {
            match operand {
                Op::Attribute(path) => paths.push(path),
                Op::Value(value) => values.push(value),
                _ => {}
            }
        }
        let has_later_path = paths.len() > usize::from(!is_mirrored);
        let function = |name| {
            invalid(&format!(
                "The function is not allowed in a search condition; function: {name}"
            ))
        };
        let only_values = |subject| {
            invalid(&format!(
                "{subject} expression attribute values (:value), not attribute names"
            ))
        };
        match &op {
            Op::Exists(path) => paths.push(path.clone()),
            Op::HasKind(_) => return Err(function("attribute_type")),
            Op::BeginsWith => return Err(function("begins_with")),
            Op::Contains => return Err(function("contains")),
            Op::Size => return Err(function("size")),
            Op::In(_) if has_later_path => {
                return Err(only_values("The IN operator list must contain only"));
            }
            Op::Between if has_later_path => {
                return Err(only_values("The BETWEEN operator bounds must be"));
            }
            _ => {}
        }
        if paths.iter().any(|path| !path.steps.is_empty()) {
            let problem = format!("{MEMBER} cannot have conditions on nested attributes");
            return Err(invalid(&problem));
        }
        let names = match paths.pop() {
            Some(Path { attribute, .. }) if paths.is_empty() => {
                return Ok(Self {
                    attribute,
                    op,
                    is_mirrored,
                    values,
                });
            }
            Some(_) => "Multiple attribute names",
            None => "No attribute name",
        };
        Err(invalid(&format!(
            "Invalid condition in {MEMBER}: {names} used in one condition"
        )))
    }

    /// The partition key of the entries that pass this test of the `HASH` attribute.
    pub(crate) fn partition(&self, hash: &KeyAttribute) -> Result<Bytes, Error> {
        let values = self.values.iter();
        let values = values.map(|value| key_bytes(hash, value.as_value()));
        let values = values.collect::<Result<Vec<_>, _>>()?;
        Ok(model::index::entries(&values, &[], &(Unbounded, Unbounded)).key)
    }

    fn filter(&self, columns: &[KeyAttribute]) -> Result<Filter, Error> {
        let column = self.column(columns)?;
        let mut labels: Vec<_> = self.values.iter().map(|it| label(it.as_value())).collect();
        let (lowest, highest) = (MISSING + 1, u64::MAX);
        // No number has the lowest or the highest label.
        let (low, high) = match (&self.op, self.is_mirrored, &labels[..]) {
            (Op::Exists(_), ..) => (lowest, highest),
            (Op::Less, false, &[it]) | (Op::Greater, true, &[it]) => (lowest, it - 1),
            (Op::Less | Op::Greater, _, &[it]) => (it + 1, highest),
            (Op::LessOrEqual, false, &[it]) | (Op::GreaterOrEqual, true, &[it]) => (lowest, it),
            (Op::LessOrEqual | Op::GreaterOrEqual, _, &[it]) => (it, highest),
            (Op::Between, _, &[low, high]) => (low, high),
            _ => {
                labels.sort_unstable();
                labels.dedup();
                return Ok(Filter::AnyOf { column, labels });
            }
        };
        Ok(Filter::Between { column, low, high })
    }

    /// The position of the attribute, whose type must fit the operator and the constants.
    fn column(&self, columns: &[KeyAttribute]) -> Result<u8, Error> {
        let name = &self.attribute;
        let found = (0..).zip(columns).find(|(_, it)| it.name == *name);
        let Some((column, &KeyAttribute { kind, .. })) = found else {
            return Err(must(&format!(
                "not contain any attributes that is not in SearchSchema. Invalid attribute: {name}"
            )));
        };
        let expected = kind.name();
        let ordering = match self.op {
            Op::Less => Some("<"),
            Op::LessOrEqual => Some("<="),
            Op::Greater => Some(">"),
            Op::GreaterOrEqual => Some(">="),
            Op::Between => Some("BETWEEN"),
            _ => None,
        };
        if let Some(operator) = ordering.filter(|_| kind != Kind::N) {
            return Err(Error::validation(format!(
                "{MEMBER} allows this operator only on Number (N) attributes; operator: \
                 {operator}, attribute: {name}, attribute type: {expected}"
            )));
        }
        let mut kinds = self.values.iter().map(|value| value.as_value().kind());
        match kinds.find(|found| *found != kind).map(Kind::name) {
            None => Ok(column),
            Some(found) => Err(Error::validation(format!(
                "Type of '{name}' attribute in {MEMBER} ({found}) does not match type in search \
                 schema ({expected})"
            ))),
        }
    }
}

fn invalid(problem: &str) -> Error {
    Error::validation(format!("Invalid {MEMBER}: {problem}"))
}

fn must(rule: &str) -> Error {
    Error::validation(format!("{MEMBER} must {rule}"))
}
