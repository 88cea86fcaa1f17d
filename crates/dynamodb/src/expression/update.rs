//! Updates.

use items::Kind;
use items::program::Op;

use super::condition;
use super::parser::{Operand, Parser, USUAL_OPS};
use super::token::Symbol;
use crate::Error;

const SECTIONS: [(Symbol, &str); 4] = [
    (Symbol::Set, "SET"),
    (Symbol::Remove, "REMOVE"),
    (Symbol::Add, "ADD"),
    (Symbol::Delete, "DELETE"),
];
const SETS: [Kind; 3] = [Kind::SS, Kind::NS, Kind::BS];
const NUMBERS_AND_SETS: [Kind; 4] = [Kind::N, Kind::SS, Kind::NS, Kind::BS];

impl<'a> Parser<'a> {
    /// Compiles an update.
    pub(super) fn update(&mut self) -> Result<(), Error> {
        self.ops.reserve(USUAL_OPS);
        let mut seen = [false; SECTIONS.len()];
        while !self.at(Symbol::End) || seen == [false; SECTIONS.len()] {
            let section = SECTIONS.iter().position(|(symbol, _)| self.at(*symbol));
            let section = section.ok_or_else(|| self.syntax_error())?;
            if seen[section] {
                let (_, name) = SECTIONS[section];
                self.refuse(&format!(
                    "The \"{name}\" section can only be used once in an update expression;"
                ));
            }
            seen[section] = true;
            self.advance();
            self.list([Self::set, Self::remove, Self::add, Self::delete][section])?;
        }
        Ok(())
    }

    fn set(&mut self) -> Result<(), Error> {
        let path = self.path()?;
        self.expect(Symbol::Equal)?;
        self.value()?;
        self.ops.push(Op::Set(path));
        Ok(())
    }

    fn remove(&mut self) -> Result<(), Error> {
        let path = self.path()?;
        self.ops.push(Op::Remove(path));
        Ok(())
    }

    fn add(&mut self) -> Result<(), Error> {
        let path = self.path()?;
        self.changing_operand("ADD", &NUMBERS_AND_SETS)?;
        self.ops.push(Op::AddTo(path));
        Ok(())
    }

    fn delete(&mut self) -> Result<(), Error> {
        let path = self.path()?;
        self.changing_operand("DELETE", &SETS)?;
        self.ops.push(Op::DeleteFrom(path));
        Ok(())
    }

    /// The constant that ADD adds or DELETE removes.
    fn changing_operand(&mut self, section: &str, allowed: &[Kind]) -> Result<(), Error> {
        let operand = self.constant()?;
        if let Some(kind) = operand.kind.filter(|kind| !allowed.contains(kind)) {
            let kind = long_name(kind);
            self.refuse(&format!(
                "Incorrect operand type for operator or function; operator: {section}, operand \
                 type: {kind}, typeSet: ALLOWED_FOR_{section}_OPERAND"
            ));
        }
        Ok(())
    }

    /// The right-hand side of SET. `None` for a sum, which can't be a part of another one.
    fn value(&mut self) -> Result<Option<Operand<'a>>, Error> {
        let first = if self.at(Symbol::OpenParenthesis) {
            self.group(Self::value)?
        } else {
            Some(self.update_operand()?)
        };
        let op = match self.peek() {
            Symbol::Plus => Op::Add,
            Symbol::Minus => Op::Subtract,
            _ => return Ok(first),
        };
        let first = first.ok_or_else(|| self.syntax_error())?;
        let operator = self.advance_operator()?;
        let second = self.update_operand()?;
        self.check_kind(operator, first, &[Kind::N]);
        self.check_kind(operator, second, &[Kind::N]);
        self.ops.push(op);
        Ok(None)
    }

    fn update_operand(&mut self) -> Result<Operand<'a>, Error> {
        if self.at(Symbol::OpenParenthesis) {
            self.group(Self::update_operand)
        } else if self.at_call() {
            let (name, operands) = self.call(Self::update_operand)?;
            Ok(self.update_function(name, &operands))
        } else {
            self.path_or_constant()
        }
    }

    fn update_function(&mut self, name: &'a str, operands: &[Operand<'a>]) -> Operand<'a> {
        let mut result = Operand::default();
        match (name, operands) {
            ("if_not_exists", &[path, _]) => {
                if let Some(path) = self.take_path(name, path) {
                    result = self.push(Op::IfNotExists(path));
                }
            }
            ("list_append", &[first, second]) => {
                for operand in [first, second] {
                    self.check_kind(name, operand, &[Kind::L]);
                    if operand.function == Some(name) {
                        self.refuse_use(name);
                    }
                }
                result = self.push(Op::ListAppend);
                result.kind = Some(Kind::L);
            }
            _ if condition::FUNCTIONS.contains(&name) => self.refuse(&format!(
                "The function is not allowed in an update expression; function: {name}"
            )),
            _ => self.refuse_call(name, operands.len(), &["if_not_exists", "list_append"]),
        }
        result.function = Some(name);
        result
    }
}

/// A type's name in the messages of ADD and DELETE.
fn long_name(kind: Kind) -> &'static str {
    match kind {
        Kind::S => "STRING",
        Kind::N => "NUMBER",
        Kind::B => "BINARY",
        Kind::SS => "STRING_SET",
        Kind::NS => "NUMBER_SET",
        Kind::BS => "BINARY_SET",
        Kind::Bool => "BOOLEAN",
        Kind::Null => "NULL",
        Kind::L => "LIST",
        Kind::M => "MAP",
    }
}
