//! Conditions, filters and key conditions.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use items::program::Op;
use items::{Kind, ValueRef, View};

use super::parser::{Operand, Parser, USUAL_OPS};
use super::paths;
use super::token::Symbol;
use crate::Error;

pub(crate) const MAX_IN_OPERANDS: u32 = 100;
/// The types that `<` compares.
pub(crate) const ORDERED: [Kind; 3] = [Kind::S, Kind::N, Kind::B];
/// The types that `contains` searches.
pub(crate) const SEARCHED: [Kind; 6] = [Kind::S, Kind::B, Kind::SS, Kind::NS, Kind::BS, Kind::L];
/// The types that have a `size`.
const SIZED: [Kind; 7] = [
    Kind::S,
    Kind::B,
    Kind::SS,
    Kind::NS,
    Kind::BS,
    Kind::L,
    Kind::M,
];
pub(super) const FUNCTIONS: [&str; 6] = [
    "attribute_exists",
    "attribute_not_exists",
    "attribute_type",
    "begins_with",
    "contains",
    "size",
];

/// A part of a condition.
enum Term<'a> {
    /// Also the result of any function. Only that of `size` has a known type and is not a
    /// condition.
    Operand(Operand<'a>),
    Condition,
}

/// Something before the current token that needs what follows.
enum Open {
    /// The position of a parenthesis.
    Group(usize),
    /// AND, OR or NOT.
    Operator(Op),
}

impl<'a> Parser<'a> {
    /// Compiles a condition. Object mappers nest one pair of parentheses for each comparison, so
    /// this is a loop with a stack of its own.
    pub(super) fn condition(&mut self) -> Result<(), Error> {
        self.ops.reserve(USUAL_OPS);
        let mut open = Vec::new();
        loop {
            if self.at(Symbol::OpenParenthesis) {
                open.push(Open::Group(self.position));
                self.advance();
                continue;
            }
            if self.at(Symbol::Not) {
                open.push(Open::Operator(Op::Not));
                self.advance_operator()?;
                continue;
            }
            let mut term = Term::Operand(self.operand()?);
            while !self.at(Symbol::And) && !self.at(Symbol::Or) {
                if is_comparator(self.peek()) {
                    self.compare(&term)?;
                    term = Term::Condition;
                    continue;
                }
                self.apply(&mut open, &Op::Or, &mut term)?;
                let Some(Open::Group(start)) = open.pop() else {
                    return self.check_condition(&term);
                };
                self.end_group(start)?;
            }
            let operator = if self.at(Symbol::And) {
                Op::And
            } else {
                Op::Or
            };
            self.apply(&mut open, &operator, &mut term)?;
            self.check_condition(&term)?;
            open.push(Open::Operator(operator));
            self.advance_operator()?;
        }
    }

    /// Applies the operators before the term that bind at least as tightly as this one.
    fn apply(
        &mut self,
        open: &mut Vec<Open>,
        operator: &Op,
        term: &mut Term<'_>,
    ) -> Result<(), Error> {
        let applies = |open: &mut Open| match open {
            Open::Operator(op) => binding(op) >= binding(operator),
            Open::Group(_) => false,
        };
        while let Some(Open::Operator(op)) = open.pop_if(applies) {
            self.check_condition(term)?;
            self.ops.push(op);
            *term = Term::Condition;
        }
        Ok(())
    }

    /// Compiles a comparison whose first operand is this term.
    fn compare(&mut self, first: &Term<'a>) -> Result<(), Error> {
        let &Term::Operand(first) = first else {
            return Err(self.syntax_error());
        };
        let symbol = self.peek();
        let operator = self.advance_operator()?;
        match symbol {
            Symbol::In => self.among(first)?,
            Symbol::Between => {
                let lower = self.operand()?;
                self.expect(Symbol::And)?;
                let upper = self.operand()?;
                self.check_ordered("BETWEEN", &[first, lower, upper]);
                self.check_bounds(lower, upper);
                self.ops.push(Op::Between);
            }
            _ => {
                let operands = [first, self.operand()?];
                let op = match symbol {
                    Symbol::Less => Op::Less,
                    Symbol::LessOrEqual => Op::LessOrEqual,
                    Symbol::Greater => Op::Greater,
                    Symbol::GreaterOrEqual => Op::GreaterOrEqual,
                    _ => Op::Equal,
                };
                if matches!(op, Op::Equal) {
                    self.check_operands(operator, &operands);
                } else {
                    self.check_ordered(operator, &operands);
                }
                self.ops.push(op);
                if symbol == Symbol::NotEqual {
                    self.ops.push(Op::Not);
                    for operand in operands {
                        self.require_size(operand);
                    }
                }
            }
        }
        Ok(())
    }

    /// Compiles the list after `IN`.
    fn among(&mut self, first: Operand<'a>) -> Result<(), Error> {
        self.expect(Symbol::OpenParenthesis)?;
        let mut operands = self.list(Self::operand)?;
        self.expect(Symbol::CloseParenthesis)?;
        let count = operands.len() as u32;
        operands.insert(0, first);
        self.check_operands("IN", &operands);
        if count > MAX_IN_OPERANDS {
            self.refuse(&format!(
                "The IN operator is provided with too many operands; number of operands: {count}"
            ));
        }
        self.ops.push(Op::In(count));
        Ok(())
    }

    /// Checks the operands of an operator that needs an order.
    fn check_ordered(&mut self, operator: &str, operands: &[Operand<'_>]) {
        self.check_operands(operator, operands);
        for operand in operands {
            self.check_kind(operator, *operand, &ORDERED);
        }
    }

    /// `a <> b` is true if `a` is missing. But `size(a) <> b` is false if `a` has a type without a
    /// size, like every other comparison with it.
    fn require_size(&mut self, operand: Operand<'_>) {
        let sized = operand.at.checked_sub(1).and_then(|at| self.ops.get(at));
        if operand.function == Some("size")
            && let Some(sized @ Op::Attribute(_)) = sized.cloned()
        {
            for kind in [Kind::N, Kind::Bool, Kind::Null] {
                self.ops
                    .extend([sized.clone(), Op::HasKind(kind), Op::Not, Op::And]);
            }
        }
    }

    fn operand(&mut self) -> Result<Operand<'a>, Error> {
        if self.at(Symbol::OpenParenthesis) {
            self.group(Self::operand)
        } else if self.at_call() {
            let (name, operands) = self.call(Self::operand)?;
            Ok(self.condition_function(name, &operands))
        } else {
            self.path_or_constant()
        }
    }

    fn condition_function(&mut self, name: &'a str, operands: &[Operand<'a>]) -> Operand<'a> {
        // A wrong function or a wrong number of operands is reported first.
        if matches!(
            (name, operands.len()),
            ("size" | "attribute_exists" | "attribute_not_exists", 1)
                | ("attribute_type" | "begins_with" | "contains", 2)
        ) {
            self.check_operands(name, operands);
        }
        let mut result = Operand::default();
        match (name, operands) {
            ("size", &[operand]) => {
                self.check_kind(name, operand, &SIZED);
                result = self.push(Op::Size);
                result.kind = Some(Kind::N);
            }
            ("attribute_exists" | "attribute_not_exists", &[operand]) => {
                if let Some(path) = self.take_path(name, operand) {
                    self.ops.push(Op::Exists(path));
                }
                if name == "attribute_not_exists" {
                    self.ops.push(Op::Not);
                }
            }
            ("attribute_type", &[_, kind]) => {
                let kind = self.named_kind(kind);
                // The constant that names the type.
                self.ops.pop();
                self.ops.push(Op::HasKind(kind));
            }
            ("begins_with", &[text, prefix]) => {
                self.check_kind(name, text, &[Kind::S, Kind::B]);
                self.check_kind(name, prefix, &[Kind::S, Kind::B]);
                self.ops.push(Op::BeginsWith);
            }
            ("contains", &[container, _]) => {
                self.check_kind(name, container, &SEARCHED);
                self.ops.push(Op::Contains);
            }
            ("if_not_exists" | "list_append", _) => self.refuse(&format!(
                "The function is not allowed in a condition expression; function: {name}"
            )),
            _ => self.refuse_call(name, operands.len(), &FUNCTIONS),
        }
        result.function = Some(name);
        result
    }

    /// Refuses operands that are true or false, and a path as the first operand and another one.
    fn check_operands(&mut self, operator: &str, operands: &[Operand<'_>]) {
        for operand in operands {
            if let Some(function) = operand.function
                && operand.kind.is_none()
            {
                self.refuse_use(function);
            }
        }
        if let [first, others @ ..] = operands
            && let Some(op @ Op::Attribute(path)) = self.ops.get(first.at)
            && others
                .iter()
                .any(|other| self.ops.get(other.at) == Some(op))
        {
            let path = paths::text(path);
            self.refuse(&format!(
                "The first operand must be distinct from the remaining operands for this operator \
                 or function; operator: {operator}, first operand: {path}"
            ));
        }
    }

    /// The type whose name is this constant.
    fn named_kind(&mut self, operand: Operand<'_>) -> Kind {
        self.check_kind("attribute_type", operand, &[Kind::S]);
        let name = match operand.value.map(ValueRef::view) {
            Some(View::S(name)) => name,
            _ => "",
        };
        Kind::from_name(name).unwrap_or_else(|| {
            self.refuse(&format!(
                "Invalid attribute type name found; type: {name}, valid types: \
                 {{B,NULL,SS,BOOL,L,BS,N,NS,S,M}}"
            ));
            Kind::Null
        })
    }

    /// Only a condition may stand before the current token.
    fn check_condition(&mut self, term: &Term<'_>) -> Result<(), Error> {
        if let Term::Operand(operand) = term {
            let Some(function) = operand.function else {
                return Err(self.syntax_error());
            };
            if operand.kind.is_some() {
                self.refuse_use(function);
            }
        }
        Ok(())
    }

    /// If both bounds are constants, they must have the same type and the right order.
    fn check_bounds(&mut self, lower: Operand<'_>, upper: Operand<'_>) {
        let Some((lower, upper)) = lower.value.zip(upper.value) else {
            return;
        };
        let rule = if lower.kind() != upper.kind() {
            "same data type for lower and upper bounds"
        } else if lower.key_bytes() > upper.key_bytes() {
            "upper bound to be greater than or equal to lower bound"
        } else {
            return;
        };
        self.refuse(&format!(
            "The BETWEEN operator requires {rule}; lower bound operand: AttributeValue: {}, upper \
             bound operand: AttributeValue: {}",
            value_text(lower),
            value_text(upper)
        ));
    }
}

fn is_comparator(symbol: Symbol) -> bool {
    use Symbol::{Between, Equal, Greater, GreaterOrEqual, In, Less, LessOrEqual, NotEqual};
    matches!(
        symbol,
        Equal | NotEqual | Less | LessOrEqual | Greater | GreaterOrEqual | Between | In
    )
}

/// How tightly AND, OR and NOT bind.
fn binding(operator: &Op) -> u8 {
    match operator {
        Op::Not => 2,
        Op::And => 1,
        _ => 0,
    }
}

/// A value that `BETWEEN` compares, as DynamoDB's messages write it.
fn value_text(value: ValueRef<'_>) -> String {
    match value.view() {
        View::S(text) => format!("{{S:{text}}}"),
        View::N(number) => format!("{{N:{number}}}"),
        View::B(bytes) => format!("{{B:{}}}", BASE64.encode(bytes)),
        _ => format!("{{{}}}", value.kind().name()),
    }
}
