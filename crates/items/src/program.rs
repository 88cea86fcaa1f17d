//! Programs: conditions, filters and updates in a form that replicas evaluate.
//!
//! A program is a list of operations on a stack, so that neither decoding nor evaluating one needs
//! recursion. The operations of `a = :x AND size(b) < :y` are:
//! `Attribute(a) Value(x) Equal Attribute(b) Size Value(y) Less And`.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::encoded::cursor::Place;
use crate::limits::{MAX_OPS, MAX_PROGRAM_BYTES};
use crate::{Encoded, Kind, Projection};

mod evaluate;
mod operators;
mod rewrite;
#[cfg(test)]
mod tests;

/// A condition, a filter or an update.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Program(pub Vec<Op>);

/// A place in an item: an attribute, or a part of one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Path {
    /// The attribute.
    pub attribute: String,
    /// The steps into its value. Empty for the whole attribute.
    pub steps: Vec<Step>,
}

/// A step from a value into a part of it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Step {
    /// The member of a map with this name.
    Member(String),
    /// The element of a list at this position, from 0.
    Element(u32),
}

/// An operation of a program.
///
/// The stack holds *operands* (a value, or nothing if the attribute is missing) and *results* (true
/// or false). The order of the variants is part of the encoding, and the meaning of each never
/// changes: replicas of different versions must get the same results. To correct one, add a new one
/// at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    /// Pushes a constant.
    Value(Encoded),
    /// Pushes the value at a path, or a missing operand.
    Attribute(Path),
    /// Pops an operand and pushes its size as a number: the UTF-16 code units of a string, the
    /// bytes of a binary value, the members of a set, list or map. Missing for other types.
    Size,
    /// Pops an operand. Pushes the value at the path if there is one, else the popped operand.
    IfNotExists(Path),
    /// Pops two lists and pushes the first followed by the second.
    ListAppend,
    /// Pops two numbers and pushes their sum.
    Add,
    /// Pops two numbers and pushes the first minus the second.
    Subtract,

    /// Pops two operands: whether both exist and are equal. `a <> b` is `Equal Not`.
    Equal,
    /// Pops two operands: whether both have the same ordered type (S, N, B) and the first is less.
    Less,
    /// Like [`Op::Less`], or equal.
    LessOrEqual,
    /// Like [`Op::Less`] with the first being greater.
    Greater,
    /// Like [`Op::Greater`], or equal.
    GreaterOrEqual,
    /// Pops an operand and its lower and upper bound: whether it is between them, inclusively.
    Between,
    /// Pops this many operands and then one more: whether that one equals any of them.
    In(u32),
    /// Whether there is a value at the path.
    Exists(Path),
    /// Pops an operand: whether it has this type.
    HasKind(Kind),
    /// Pops two operands: whether the first is a string or binary value that begins with the
    /// second.
    BeginsWith,
    /// Pops two operands: whether the first is a string or binary value that contains the second,
    /// or a set or list with the second as a member.
    Contains,
    /// Pops two results: whether both are true.
    And,
    /// Pops two results: whether one is true.
    Or,
    /// Pops a result and pushes its opposite.
    Not,

    /// Pops an operand and sets the value at the path to it.
    Set(Path),
    /// Removes the value at the path.
    Remove(Path),
    /// Pops a number or a set and adds it to the value at the path.
    AddTo(Path),
    /// Pops a set and removes its members from the set at the path.
    DeleteFrom(Path),
}

/// Why a program can't be evaluated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidProgram {
    /// More than [`MAX_OPS`] operations or [`MAX_PROGRAM_BYTES`] of constants and paths.
    #[error("the program is too large")]
    TooLarge,
    /// A constant is not the encoding of a value.
    #[error("a constant of the program is malformed")]
    MalformedConstant,
    /// An operation doesn't belong in this kind of program, or its operands are missing or left
    /// over.
    #[error("the program's operations don't fit together")]
    Unbalanced,
}

/// Why a program can't be evaluated on an item. The order of the variants is part of the encoding.
/// The texts are DynamoDB's.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    thiserror::Error,
)]
pub enum UpdateError {
    /// A right-hand side reads a missing attribute.
    #[error("The provided expression refers to an attribute that does not exist in the item")]
    MissingAttribute,
    /// An operand has the wrong type.
    #[error("An operand in the update expression has an incorrect data type")]
    WrongType,
    /// The container of a path is missing or has the wrong type.
    #[error("The document path provided in the update expression is invalid for update")]
    InvalidPath,
    /// A number would be too large.
    #[error(
        "Number overflow. Attempting to store a number with magnitude larger than supported range"
    )]
    NumberOverflow,
    /// A number would be too small.
    #[error(
        "Number underflow. Attempting to store a number with magnitude smaller than supported range"
    )]
    NumberUnderflow,
    /// A number would have more than 38 digits.
    #[error("Attempting to store more than 38 significant digits in a Number")]
    TooManyDigits,
    /// The item would be larger than [`MAX_ITEM_BYTES`](crate::limits::MAX_ITEM_BYTES).
    #[error("Item size to update has exceeded the maximum allowed size")]
    TooLarge,
    /// A value would have more than [`MAX_DEPTH`](crate::limits::MAX_DEPTH) levels.
    #[error("Nesting Levels have exceeded supported limits")]
    TooDeep,
    /// The program would do more than [`MAX_WORK`](crate::limits::MAX_WORK). Also for conditions
    /// and filters. DynamoDB has no such limit.
    #[error("The expression needs too much work for an item of this size: use fewer operators")]
    TooMuchWork,
    /// A key attribute of an index would have another type than the index, be empty or too long.
    /// Also for puts.
    #[error(
        "One or more parameter values are not valid. A value specified for a secondary index key \
         is not supported: it has another type than the index key, is empty or is too long"
    )]
    IndexKey,
    /// The items of the partition key are too large together. Only in tables with local indexes.
    /// Also for puts.
    #[error("Collection size exceeded.")]
    CollectionTooLarge,
    /// The item would not fit a vector index. Also for puts.
    #[error(
        "One or more parameter values were invalid. A vector or an attribute of its search schema \
         does not fit the vector index"
    )]
    Vector {
        /// A hash of the index's name.
        index: u32,
        /// What does not fit.
        fault: crate::VectorFault,
    },
}

impl Program {
    /// Whether this is a valid condition or filter. Without operations, it is always true.
    pub fn check_condition(&self) -> Result<(), InvalidProgram> {
        self.check(Op::is_for_conditions, usize::from(!self.0.is_empty()))
    }

    /// Whether this is a valid update.
    pub fn check_update(&self) -> Result<(), InvalidProgram> {
        self.check(|op| !op.is_test(), 0)
    }

    /// The size of its constants and paths.
    pub fn bytes(&self) -> usize {
        self.0.iter().map(Op::size).sum()
    }

    /// Whether the program leaves this many results and no operands on the stack.
    fn check(&self, allowed: fn(&Op) -> bool, left: usize) -> Result<(), InvalidProgram> {
        if self.0.len() > MAX_OPS || self.bytes() > MAX_PROGRAM_BYTES {
            return Err(InvalidProgram::TooLarge);
        }
        let (mut operands, mut results) = (0_usize, 0_usize);
        for op in &self.0 {
            if let Op::Value(constant) = op
                && constant.check().is_err()
            {
                return Err(InvalidProgram::MalformedConstant);
            }
            let (operands_popped, results_popped) = op.pops();
            let below = operands.checked_sub(operands_popped);
            let below = below.zip(results.checked_sub(results_popped));
            let below = below.filter(|_| allowed(op));
            (operands, results) = below.ok_or(InvalidProgram::Unbalanced)?;
            operands += usize::from(op.is_operand());
            results += usize::from(op.is_test());
        }
        let balanced = (operands, results) == (0, left);
        balanced.then_some(()).ok_or(InvalidProgram::Unbalanced)
    }

    /// Whether the update creates an item that doesn't exist. One that only removes does not.
    pub fn creates(&self) -> bool {
        let mut ops = self.0.iter();
        self.0.is_empty() || ops.any(|op| matches!(op, Op::Set(_) | Op::AddTo(_)))
    }

    /// The paths that the update changes, in order.
    pub fn targets(&self) -> Projection {
        let targets = self.0.iter().filter_map(Op::target);
        Projection(targets.cloned().collect())
    }
}

impl Op {
    /// How many operands and how many results the operation pops.
    fn pops(&self) -> (usize, usize) {
        match self {
            Self::Value(_) | Self::Attribute(_) | Self::Exists(_) | Self::Remove(_) => (0, 0),
            Self::Size
            | Self::IfNotExists(_)
            | Self::HasKind(_)
            | Self::Set(_)
            | Self::AddTo(_)
            | Self::DeleteFrom(_) => (1, 0),
            Self::ListAppend
            | Self::Add
            | Self::Subtract
            | Self::Equal
            | Self::Less
            | Self::LessOrEqual
            | Self::Greater
            | Self::GreaterOrEqual
            | Self::BeginsWith
            | Self::Contains => (2, 0),
            Self::Between => (3, 0),
            Self::In(count) => (*count as usize + 1, 0),
            Self::Not => (0, 1),
            Self::And | Self::Or => (0, 2),
        }
    }

    /// Whether the operation pushes an operand.
    fn is_operand(&self) -> bool {
        matches!(
            self,
            Self::Value(_)
                | Self::Attribute(_)
                | Self::Size
                | Self::IfNotExists(_)
                | Self::ListAppend
                | Self::Add
                | Self::Subtract
        )
    }

    /// The path that the operation changes.
    fn target(&self) -> Option<&Path> {
        match self {
            Self::Set(path) | Self::Remove(path) | Self::AddTo(path) | Self::DeleteFrom(path) => {
                Some(path)
            }
            _ => None,
        }
    }

    /// Whether the operation pushes a result.
    fn is_test(&self) -> bool {
        !self.is_operand() && self.target().is_none()
    }

    /// Conditions may not change an item, nor use the operands that can fail.
    fn is_for_conditions(&self) -> bool {
        self.is_test() || matches!(self, Self::Value(_) | Self::Attribute(_) | Self::Size)
    }

    /// The bytes of the operation's constant or path.
    fn size(&self) -> usize {
        match self {
            Self::Value(constant) => constant.as_value().as_bytes().len(),
            Self::Attribute(path) | Self::IfNotExists(path) | Self::Exists(path) => path.size(),
            _ => self.target().map_or(0, Path::size),
        }
    }
}

impl Path {
    /// The path of a whole attribute.
    pub fn attribute(name: impl Into<String>) -> Self {
        Self {
            attribute: name.into(),
            steps: Vec::new(),
        }
    }

    /// The place to which this step leads. Step 0 leads from the item to the attribute.
    pub(crate) fn place(&self, step: usize) -> Option<Place<'_>> {
        let Some(step) = step.checked_sub(1) else {
            return Some(Place::Name(&self.attribute));
        };
        self.steps.get(step).map(|step| match step {
            Step::Member(name) => Place::Name(name),
            Step::Element(index) => Place::Index(*index),
        })
    }

    pub(crate) fn size(&self) -> usize {
        let steps = self.steps.iter().map(|step| match step {
            Step::Member(name) => name.len() + 1,
            Step::Element(_) => 5,
        });
        self.attribute.len() + steps.sum::<usize>()
    }
}

/// As in an expression: `a.b[3]`.
impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.attribute)?;
        self.steps.iter().try_for_each(|step| match step {
            Step::Member(name) => write!(f, ".{name}"),
            Step::Element(index) => write!(f, "[{index}]"),
        })
    }
}
