//! The `WHERE` clause. It is a tree, because the planner looks for the key in it. Then it compiles
//! to the same programs as condition expressions.

use std::slice;

use items::{Encoded, Kind, Op, Path, Program, Value};

use super::parser::{Parser, unexpected_term, unknown_function};
use super::token::{Token, malformed};
use crate::Error;
use crate::expression::{MAX_IN_OPERANDS, ORDERED, SEARCHED, checked_condition};

/// How deeply comparisons with conditions may nest. Each level doubles the program.
const MAX_COMPARED_LEVELS: usize = 2;

/// Each comparator, its operation, and the operation for exchanged operands.
const COMPARATORS: [(&str, Op, Op); 7] = [
    ("=", Op::Equal, Op::Equal),
    ("<>", Op::Equal, Op::Equal),
    ("!=", Op::Equal, Op::Equal),
    ("<", Op::Less, Op::Greater),
    ("<=", Op::LessOrEqual, Op::GreaterOrEqual),
    (">", Op::Greater, Op::Less),
    (">=", Op::GreaterOrEqual, Op::LessOrEqual),
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Condition {
    /// `AND`. None of its parts is an `All`. Without parts, it stands for a missing clause.
    All(Vec<Condition>),
    /// `OR`
    Any(Vec<Condition>),
    Not(Box<Condition>),
    /// The second one if the first holds, or else the third.
    If(Box<[Condition; 3]>),
    /// An operation with a result, and its operands.
    Test(Op, Vec<Operand>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Operand {
    Value(Value),
    Path(Path),
    Size(Path),
}

/// What parentheses may contain.
enum Term {
    Operand(Operand),
    Condition(Condition),
}

impl Condition {
    pub(super) const NONE: Self = Self::All(Vec::new());

    /// The parts that `AND` joins at the top level.
    pub(super) fn conjuncts(&self) -> &[Self] {
        match self {
            Self::All(parts) => parts,
            other => slice::from_ref(other),
        }
    }

    /// The operation and the constants, if this compares the whole attribute with constants only.
    pub(super) fn comparison(&self, name: &str) -> Option<(&Op, Vec<&Value>)> {
        let Self::Test(op, operands) = self else {
            return None;
        };
        let [Operand::Path(path), others @ ..] = operands.as_slice() else {
            return None;
        };
        if path.attribute != name || !path.steps.is_empty() {
            return None;
        }
        let values = others.iter().map(|operand| match operand {
            Operand::Value(value) => Some(value),
            _ => None,
        });
        Some((op, values.collect::<Option<_>>()?))
    }

    /// Whether the condition holds only for listed values of this attribute.
    pub(super) fn fixes(&self, name: &str) -> bool {
        self.demands(name, |op| matches!(op, Op::Equal | Op::In(_)))
    }

    /// Whether the condition holds only if this attribute passes a [comparison](Self::comparison)
    /// whose operation counts.
    pub(super) fn demands(&self, name: &str, counts: fn(&Op) -> bool) -> bool {
        match self {
            Self::All(parts) => parts.iter().any(|part| part.demands(name, counts)),
            Self::Any(parts) => parts.iter().all(|part| part.demands(name, counts)),
            _ => self.comparison(name).is_some_and(|(op, _)| counts(op)),
        }
    }

    /// Whether the condition reads this attribute.
    pub(super) fn mentions(&self, name: &str) -> bool {
        match self {
            Self::All(parts) | Self::Any(parts) => parts.iter().any(|part| part.mentions(name)),
            Self::Not(inner) => inner.mentions(name),
Self::If(parts) => parts.iter().any(|part| part.mentions(name)),
            Self::Test(Op::Exists(path), _) => path.attribute == name,
            Self::Test(_, operands) => operands.iter().any(|operand| {
                matches!(operand, Operand::Path(it) | Operand::Size(it) if it.attribute == name)
            }),
        }
    }

    /// How many levels of [`If`](Self::If) it has.
    fn compared_levels(&self) -> usize {
        let most = |parts: &[Self]| parts.iter().map(Self::compared_levels).max().unwrap_or(0);
        match self {
            Self::All(parts) | Self::Any(parts) => most(parts),
            Self::Not(inner) => inner.compared_levels(),
            Self::If(parts) => 1 + most(&parts[..]),
            Self::Test(..) => 0,
        }
    }

    fn negated_if(self, negate: bool) -> Self {
        if negate {
            Self::Not(Box::new(self))
        } else {
            self
        }
    }

    fn compile(&self, ops: &mut Vec<Op>) {
        match self {
            Self::All(parts) => compile_joined(parts, &Op::And, ops),
            Self::Any(parts) => compile_joined(parts, &Op::Or, ops),
            Self::Not(inner) => {
                inner.compile(ops);
                ops.push(Op::Not);
            }
            Self::If(parts) => {
                let [test, then, otherwise] = &**parts;
                compile_joined([test, then], &Op::And, ops);
                test.compile(ops);
                ops.push(Op::Not);
                otherwise.compile(ops);
                ops.extend([Op::And, Op::Or]);
            }
            Self::Test(op, operands) => {
                for operand in operands {
                    match operand {
                        Operand::Value(value) => ops.push(Op::Value(Encoded::from(value))),
                        Operand::Path(path) => ops.push(Op::Attribute(path.clone())),
                        Operand::Size(path) => ops.extend([Op::Attribute(path.clone()), Op::Size]),
                    }
                }
                ops.push(op.clone());
            }
        }
    }
}

/// The program that tests all of these. Without conditions it is empty, and always true.
pub(super) fn program<'c>(
    conditions: impl IntoIterator<Item = &'c Condition>,
) -> Result<Program, Error> {
    let mut ops = Vec::new();
    compile_joined(conditions, &Op::And, &mut ops);
    checked_condition(Program(ops))
}

fn compile_joined<'c>(
    parts: impl IntoIterator<Item = &'c Condition>,
    join: &Op,
    ops: &mut Vec<Op>,
) {
    for (position, part) in parts.into_iter().enumerate() {
        part.compile(ops);
        if position > 0 {
            ops.push(join.clone());
        }
    }
}

impl Operand {
    /// Its type. Not known for attributes.
    fn kind(&self) -> Option<Kind> {
        match self {
            Self::Value(value) => Some(value.kind()),
            Self::Path(_) => None,
            Self::Size(_) => Some(Kind::N),
        }
    }
}

impl Term {
    fn condition(self) -> Result<Condition, Error> {
        match self {
            Self::Condition(condition) => Ok(condition),
            Self::Operand(_) => Err(malformed("Expected a condition")),
        }
    }

    fn operand(self) -> Result<Operand, Error> {
        match self {
            Self::Operand(operand) => Ok(operand),
            Self::Condition(_) => Err(malformed("Expected a path or a value")),
        }
    }
}

impl Parser<'_> {
    /// The `WHERE` clause, if one follows.
    pub(super) fn where_clause(&mut self) -> Result<Condition, Error> {
        if !self.eat("WHERE") {
            return Ok(Condition::NONE);
        }
        self.condition()
    }

    pub(super) fn condition(&mut self) -> Result<Condition, Error> {
        self.disjunction()?.condition()
    }

    fn disjunction(&mut self) -> Result<Term, Error> {
        let first = self.conjunction()?;
        if !self.at("OR") {
            return Ok(first);
        }
        let mut parts = vec![first.condition()?];
        while self.eat("OR") {
            parts.push(self.conjunction()?.condition()?);
        }
        Ok(Term::Condition(Condition::Any(parts)))
    }

    fn conjunction(&mut self) -> Result<Term, Error> {
        let mut term = self.negation()?;
        if !self.at("AND") {
            return Ok(term);
        }
        let mut parts = Vec::new();
        loop {
            match term.condition()? {
                Condition::All(inner) => parts.extend(inner),
                other => parts.push(other),
            }
            if !self.eat("AND") {
                return Ok(Term::Condition(Condition::All(parts)));
            }
            term = self.negation()?;
        }
    }

    fn negation(&mut self) -> Result<Term, Error> {
        if self.eat("NOT") {
            let inner = self.nested(Self::negation)?.condition()?;
            return Ok(Term::Condition(inner.negated_if(true)));
        }
        let first = self.term()?;
        self.predicate(first)
    }

    /// The comparison that begins with this term, or else the term.
    fn predicate(&mut self, first: Term) -> Result<Term, Error> {
        if let Some(comparator) = COMPARATORS.into_iter().find(|it| self.at(it.0)) {
            self.advance();
            let second = self.term()?;
            return self.compare(comparator, first, second).map(Term::Condition);
        }
        if self.eat("IS") {
            return self.type_test(first.operand()?).map(Term::Condition);
        }
        let negate = self.eat("NOT");
        let condition = if self.eat("BETWEEN") {
            self.between(first.operand()?)?
        } else if self.eat("IN") {
            self.membership(first.operand()?)?
        } else if negate {
            return Err(unexpected_term());
        } else {
            return Ok(first);
        };
        Ok(Term::Condition(condition.negated_if(negate)))
    }

    fn compare(
        &mut self,
        (symbol, op, exchanged): (&str, Op, Op),
        first: Term,
        second: Term,
    ) -> Result<Condition, Error> {
        let differs = matches!(symbol, "<>" | "!=");
        let (op, operands) = match (first, second) {
            (Term::Condition(inner), Term::Operand(Operand::Value(Value::Bool(expected))))
            | (Term::Operand(Operand::Value(Value::Bool(expected))), Term::Condition(inner))
                if op == Op::Equal =>
            {
                return Ok(inner.negated_if(expected == differs));
            }
            (Term::Condition(inner), other) | (other, Term::Condition(inner))
                if op == Op::Equal =>
            {
                return Ok(equals_result(inner, &other)?.negated_if(differs));
            }
            // The planner expects the attribute first.
            (Term::Operand(value @ Operand::Value(_)), second) => {
                (exchanged, vec![second.operand()?, value])
            }
            (first, second) => (op, vec![first.operand()?, second.operand()?]),
        };
        if op != Op::Equal {
            self.check_kinds(symbol, &operands, &ORDERED);
        }
        Ok(if differs {
            unequal(operands)
        } else {
            Condition::Test(op, operands)
        })
    }

    fn between(&mut self, first: Operand) -> Result<Condition, Error> {
        let lower = self.operand()?;
        self.expect("AND")?;
        let operands = vec![first, lower, self.operand()?];
        self.check_kinds("BETWEEN", &operands, &ORDERED);
        Ok(Condition::Test(Op::Between, operands))
    }

    /// What follows `IN`: `[a, b]`, `(a, b)`, or a parameter that is a list.
    fn membership(&mut self, first: Operand) -> Result<Condition, Error> {
        let mut operands = if self.eat("[") {
            self.list_until("]", Self::operand)?
        } else if self.eat("(") {
            self.list_until(")", Self::operand)?
        } else if let Value::L(values) = self.value()? {
            values.into_iter().map(Operand::Value).collect()
        } else {
            Vec::new()
        };
        let count = operands.len();
        if count == 0 {
            self.refuse("The IN operator requires a list with at least one operand");
        } else if count > MAX_IN_OPERANDS as usize {
            self.refuse(format!(
                "The IN operator is provided with too many operands; number of operands: {count}"
            ));
        }
        operands.insert(0, first);
        Ok(Condition::Test(Op::In(count as u32), operands))
    }

    /// What follows `IS`.
    fn type_test(&mut self, operand: Operand) -> Result<Condition, Error> {
        let negate = self.eat("NOT");
        let condition = match (self.advance(), operand) {
            (Token::Word(word), Operand::Path(path)) if word.eq_ignore_ascii_case("MISSING") => {
                Condition::Test(Op::Exists(path), Vec::new()).negated_if(true)
            }
            (Token::Word(word), operand) => {
                let kind = named_kind(word).ok_or_else(|| malformed("Expected type name"))?;
                Condition::Test(Op::HasKind(kind), vec![operand])
            }
            _ => return Err(unexpected_term()),
        };
        Ok(condition.negated_if(negate))
    }

    fn operand(&mut self) -> Result<Operand, Error> {
        self.term()?.operand()
    }

    fn term(&mut self) -> Result<Term, Error> {
        if self.eat("(") {
            let inner = self.nested(Self::disjunction)?;
            self.expect(")")?;
            Ok(inner)
        } else if let Some(name) = self.eat_call() {
            let operands = self.list_until(")", Self::operand)?;
            self.function(&name, operands)
        } else if self.at_name() {
            Ok(Term::Operand(Operand::Path(self.path()?)))
        } else {
            Ok(Term::Operand(Operand::Value(self.value()?)))
        }
    }

    fn function(&mut self, name: &str, mut operands: Vec<Operand>) -> Result<Term, Error> {
        let op = match (name, operands.as_slice()) {
            ("size", [Operand::Path(path)]) => {
                return Ok(Term::Operand(Operand::Size(path.clone())));
            }
            ("attribute_exists" | "attribute_not_exists", [Operand::Path(path)]) => {
                let exists = Condition::Test(Op::Exists(path.clone()), Vec::new());
                let negate = name == "attribute_not_exists";
                return Ok(Term::Condition(exists.negated_if(negate)));
            }
            ("attribute_type", [_, Operand::Value(Value::S(kind))]) => {
                let kind = Kind::from_name(kind).unwrap_or_else(|| {
                    self.refuse(format!("Invalid attribute type name found; type: {kind}"));
                    Kind::Null
                });
                operands.pop();
                Op::HasKind(kind)
            }
            ("begins_with", [_, _]) => {
                self.check_kinds(name, &operands, &[Kind::S, Kind::B]);
                Op::BeginsWith
            }
            ("contains", [container, _]) => {
                self.check_kind(name, container.kind(), &SEARCHED);
                Op::Contains
            }
            (
                "size"
                | "attribute_exists"
                | "attribute_not_exists"
                | "attribute_type"
                | "begins_with"
                | "contains",
                _,
            ) => {
                return Err(Error::validation(format!(
                    "Incorrect number or type of operands for function; function: {name}"
                )));
            }
            _ => return Err(unknown_function(name)),
        };
        Ok(Term::Condition(Condition::Test(op, operands)))
    }

    fn check_kinds(&mut self, operator: &str, operands: &[Operand], allowed: &[Kind]) {
        for operand in operands {
            self.check_kind(operator, operand.kind(), allowed);
        }
    }
}

/// Whether a term is the boolean that a condition results in. Programs can't compare results.
fn equals_result(condition: Condition, term: &Term) -> Result<Condition, Error> {
    let is = |value: bool| match term {
        Term::Condition(other) => other.clone().negated_if(!value),
        Term::Operand(other) => Condition::Test(
            Op::Equal,
            vec![other.clone(), Operand::Value(Value::Bool(value))],
        ),
    };
    let equal = Condition::If(Box::new([condition, is(true), is(false)]));
    if equal.compared_levels() > MAX_COMPARED_LEVELS {
        return Err(malformed(&format!(
            "More than {MAX_COMPARED_LEVELS} levels of comparisons with conditions"
        )));
    }
    Ok(equal)
}

/// `a <> b` is true if `a` is missing. But `size(a) <> b` is false if `a` has a type without a size,
/// as in a condition expression.
fn unequal(operands: Vec<Operand>) -> Condition {
    let mut excluded = Vec::new();
    for operand in &operands {
        if let Operand::Size(path) = operand {
            let has = |kind| Condition::Test(Op::HasKind(kind), vec![Operand::Path(path.clone())]);
            excluded.extend([Kind::N, Kind::Bool, Kind::Null].map(has));
        }
    }
    excluded.push(Condition::Test(Op::Equal, operands));
    Condition::Any(excluded).negated_if(true)
}

/// The type that `IS` names.
fn named_kind(word: &str) -> Option<Kind> {
    Some(match word.to_ascii_uppercase().as_str() {
        "STRING" | "VARCHAR" => Kind::S,
        "NUMBER" | "NUMERIC" | "DECIMAL" => Kind::N,
        "BINARY" | "BLOB" => Kind::B,
        "STRING_SET" => Kind::SS,
        "NUMBER_SET" => Kind::NS,
        "BINARY_SET" => Kind::BS,
        "BOOLEAN" => Kind::Bool,
        "LIST" => Kind::L,
        "MAP" | "STRUCT" | "TUPLE" => Kind::M,
        other => return Kind::from_name(other),
    })
}
