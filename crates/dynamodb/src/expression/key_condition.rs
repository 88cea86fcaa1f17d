//! Key conditions: which partition key a Query reads, and which of its sort keys.

use std::mem;
use std::ops::Bound;

use bytes::Bytes;
use items::key::{KeyAttribute, KeySchema};
use items::program::{Op, Path, Program};
use items::{Encoded, ValueRef};
use model::{Index, Partition, limits};

use crate::{Error, key};

/// The first and the last of some values of a key attribute.
type Range = (Bound<Bytes>, Bound<Bytes>);

/// The conditions of a Query on key attributes, not yet compared with a table's schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct KeyCondition(pub(crate) Vec<KeyTest>);

/// A comparison of one attribute with constants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct KeyTest {
    pub(crate) attribute: String,
    /// A comparison with a range of values as its result.
    pub(crate) op: Op,
    pub(crate) values: Vec<Encoded>,
}

/// The operands of one comparison.
#[derive(Default)]
struct Operands {
    /// The first path.
    path: Option<Path>,
    has_more_paths: bool,
    /// The first operand is a path.
    begins_with_path: bool,
    values: Vec<Encoded>,
}

impl Operands {
    fn add_path(&mut self, path: Path) {
        if self.path.is_some() {
            self.has_more_paths = true;
        } else {
            self.begins_with_path = self.values.is_empty();
            self.path = Some(path);
        }
    }
}

impl KeyCondition {
    /// Each attribute may have one test.
    pub(crate) fn new(tests: Vec<KeyTest>) -> Result<Self, Error> {
        let condition = Self(tests);
        condition.check_length(2 * limits::MAX_INDEX_KEY_ATTRIBUTES)?;
        Ok(condition)
    }

    /// Only global indexes have keys of more than two attributes.
    fn check_length(&self, attributes: usize) -> Result<(), Error> {
        if (1..=attributes.max(2)).contains(&self.0.len()) {
            return Ok(());
        }
        Err(Error::validation("Conditions can be of length 1 or 2 only"))
    }

    /// Reads the tests from a condition that consists of nothing else.
    pub(super) fn from_program(condition: Program) -> Result<Self, Error> {
        let mut tests = Vec::new();
        let mut operands = Operands::default();
        for op in condition.0 {
            match op {
                Op::Attribute(path) => operands.add_path(path),
                Op::Value(value) => operands.values.push(value),
                Op::And => {}
                _ => tests.push(KeyTest::new(op, mem::take(&mut operands))?),
            }
        }
        let is_repeated = |(place, test): (usize, &KeyTest)| {
            let earlier = &tests[..place];
            earlier.iter().any(|it| it.attribute == test.attribute)
        };
        if tests.iter().enumerate().any(is_repeated) {
            return Err(Error::validation(
                "Invalid KeyConditionExpression: KeyConditionExpressions must only contain one \
                 condition per key",
            ));
        }
        Self::new(tests)
    }

    /// The items that the condition selects in a table with this schema.
    pub(crate) fn partition(&self, schema: &KeySchema) -> Result<Partition, Error> {
        self.check_length(2)?;
        let key = self.value(&schema.partition)?;
        let (_, mut sort) = self.sort_keys(1, schema.sort.as_slice())?;
        for bound in [&sort.0, &sort.1] {
            if let Bound::Included(sort) | Bound::Excluded(sort) = bound {
                key::check_lengths(&key, sort)?;
            }
        }
        if schema.sort.is_none() {
            // The store reads a range of one key like a get.
            sort = (Bound::Included(Bytes::new()), Bound::Included(Bytes::new()));
        }
        Ok(Partition { key, sort })
    }

    /// The entries that the condition selects in an index.
    pub(crate) fn entries(&self, index: &Index) -> Result<Partition, Error> {
        self.check_length(index.attributes().count())?;
        let partition = index.partition.iter().map(|key| self.value(key));
        let partition = partition.collect::<Result<Vec<_>, _>>()?;
        let (equal, range) = self.sort_keys(partition.len(), &index.sort)?;
        Ok(model::index::entries(&partition, &equal, &range))
    }

    fn test(&self, key: &KeyAttribute) -> Result<&KeyTest, Error> {
        let name = &key.name;
        let test = self.0.iter().find(|test| test.attribute == *name);
        test.ok_or_else(|| {
            Error::validation(format!("Query condition missed key schema element: {name}"))
        })
    }

    /// The value that an attribute must be equal to.
    fn value(&self, key: &KeyAttribute) -> Result<Bytes, Error> {
        let test = self.test(key)?;
        match (&test.op, test.range(key)?) {
            (Op::Equal, (Bound::Included(value), _)) => Ok(value),
            _ => Err(unsupported()),
        }
    }

    /// The values of the first sort attributes, and the range of the last one that has a test.
    /// `used` tests are for the partition key.
    fn sort_keys(&self, used: usize, sort: &[KeyAttribute]) -> Result<(Vec<Bytes>, Range), Error> {
        let count = self.0.len() - used;
        let last = sort
            .iter()
            .rposition(|key| self.0.iter().any(|it| it.attribute == key.name));
        let tested = sort.get(..last.map_or(0, |last| last + 1).max(count));
        let Some((last, first)) = tested.ok_or_else(unsupported)?.split_last() else {
            return Ok((Vec::new(), (Bound::Unbounded, Bound::Unbounded)));
        };
        let range = self.test(last)?.range(last)?;
        let is_equal = |key| self.test(key).is_ok_and(|test| test.op == Op::Equal);
        let lacking = first.iter().filter(|key| !is_equal(key));
        let lacking: Vec<_> = lacking.map(|key| key.name.as_str()).collect();
        if !lacking.is_empty() {
            return Err(Error::validation(format!(
                "RANGE key attributes {} must have equality conditions specified in the query \
                 because a condition is present on key attribute {}",
                lacking.join(", "),
                last.name
            )));
        }
        let equal = first.iter().map(|key| self.value(key));
        Ok((equal.collect::<Result<_, _>>()?, range))
    }
}

impl KeyTest {
    fn new(op: Op, operands: Operands) -> Result<Self, Error> {
        let operator = match op {
            Op::In(_) => "IN",
            Op::Or => "OR",
            // `<>` is compiled to `Equal Not`.
            Op::Not => "<>",
            Op::Exists(_) => "attribute_exists",
            Op::HasKind(_) => "attribute_type",
            Op::Contains => "contains",
            Op::Size => "size",
            _ => "",
        };
        if !operator.is_empty() {
            return Err(invalid_operator(operator));
        }
        let op = match op {
            _ if operands.begins_with_path => op,
            // `:v < a` is `a > :v`.
            Op::Less => Op::Greater,
            Op::LessOrEqual => Op::GreaterOrEqual,
            Op::Greater => Op::Less,
            Op::GreaterOrEqual => Op::LessOrEqual,
            Op::Equal => Op::Equal,
            _ => return Err(unsupported()),
        };
        let problem = match operands.path {
            None => "No attribute name used in one condition",
            Some(_) if operands.has_more_paths => "Multiple attribute names used in one condition",
            Some(path) if path.steps.is_empty() => {
                return Ok(Self {
                    attribute: path.attribute,
                    op,
                    values: operands.values,
                });
            }
            Some(_) => "KeyConditionExpressions cannot have conditions on nested attributes",
        };
        Err(Error::validation(format!(
            "Invalid condition in KeyConditionExpression: {problem}"
        )))
    }

    /// The keys for which the test holds.
    pub(crate) fn range(&self, key: &KeyAttribute) -> Result<Range, Error> {
        let mut bytes = self
            .values
            .iter()
            .map(|value| key_bytes(key, value.as_value()));
        let first = bytes.next().ok_or_else(unsupported)??;
        Ok(match self.op {
            Op::Equal => (Bound::Included(first.clone()), Bound::Included(first)),
            Op::Less => (Bound::Unbounded, Bound::Excluded(first)),
            Op::LessOrEqual => (Bound::Unbounded, Bound::Included(first)),
            Op::Greater => (Bound::Excluded(first), Bound::Unbounded),
            Op::GreaterOrEqual => (Bound::Included(first), Bound::Unbounded),
            Op::Between => {
                let last = bytes.next().ok_or_else(unsupported)??;
                (Bound::Included(first), Bound::Included(last))
            }
            Op::BeginsWith => {
                let end = after_prefix(&first);
                (Bound::Included(first), end)
            }
            _ => return Err(unsupported()),
        })
    }
}

/// The bytes of a value that is compared with a key attribute. It must be valid as a key.
pub(super) fn key_bytes(attribute: &KeyAttribute, value: ValueRef<'_>) -> Result<Bytes, Error> {
    if value.kind() != attribute.kind {
        let message = "Condition parameter type does not match schema type";
        return Err(Error::invalid_value(message));
    }
    let bytes = value.key_bytes().ok_or_else(unsupported)?;
    if bytes.is_empty() {
        return Err(key::empty(&attribute.name, attribute.kind));
    }
    key::check_lengths(bytes, &[])?;
    Ok(Bytes::copy_from_slice(bytes))
}

/// The end of the keys that begin with this prefix: the prefix without the 0xFF at its end, with
/// the last byte increased by 1.
fn after_prefix(prefix: &[u8]) -> Bound<Bytes> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return Bound::Excluded(end.into());
        }
    }
    Bound::Unbounded
}

pub(super) fn invalid_operator(operator: &str) -> Error {
    Error::validation(format!(
        "Invalid operator used in KeyConditionExpression: {operator}"
    ))
}

fn unsupported() -> Error {
    Error::validation("Query key condition not supported")
}
