//! The `SET` and `REMOVE` clauses. They compile to the same programs as update expressions.

use items::{Encoded, Kind, Op, Path, Program};

use super::parser::{Parser, unknown_function};
use super::token::{Dialect, malformed};
use crate::Error;
use crate::expression::{check_paths, checked_update};

/// For those who try to join strings in another way.
pub(super) const HOW_TO_JOIN: &str = "+ adds numbers, and || joins strings";

impl Parser<'_> {
    /// One or more clauses.
    pub(super) fn changes(&mut self) -> Result<Program, Error> {
        let mut ops = Vec::new();
        loop {
            if self.eat("SET") {
                self.list(|parser| parser.assignment(&mut ops))?;
            } else if self.eat("REMOVE") {
                let paths = self.list(Self::path)?;
                if self.dialect == Dialect::Local && paths.len() > 1 {
                    self.refuse("DynamoDB takes one path after REMOVE: write REMOVE a REMOVE b");
                }
                ops.extend(paths.into_iter().map(Op::Remove));
            } else if ops.is_empty() {
                return Err(malformed("Expected data manipulation"));
            } else {
                break;
            }
        }
        let update = Program(ops);
        self.check(check_paths("UpdateExpression", &update.targets().0));
        Ok(self.check(checked_update(update)).unwrap_or_default())
    }

    fn assignment(&mut self, ops: &mut Vec<Op>) -> Result<(), Error> {
        let path = self.path()?;
        self.expect("=")?;
        if (self.at("set_add") || self.at("set_delete"))
            && let Some(name) = self.eat_call()
        {
            return self.set_change(&name, path, ops);
        }
        self.expression(ops)?;
        ops.push(Op::Set(path));
        Ok(())
    }

    /// The operands of `set_add` or `set_delete`.
    fn set_change(&mut self, name: &str, target: Path, ops: &mut Vec<Op>) -> Result<(), Error> {
        if self.path()? != target {
            self.refuse(format!(
                "The first argument to {name} must equal the assigned path"
            ));
        }
        self.expect(",")?;
        let members = self.value()?;
        self.expect(")")?;
        self.check_kind(name, Some(members.kind()), &[Kind::SS, Kind::NS, Kind::BS]);
        ops.push(Op::Value(Encoded::from(&members)));
        ops.push(match name {
            "set_add" => Op::AddTo(target),
            _ => Op::DeleteFrom(target),
        });
        Ok(())
    }

    /// Sums with `||` between them. Returns the type of the result, if it is known.
    fn expression(&mut self, ops: &mut Vec<Op>) -> Result<Option<Kind>, Error> {
        let mut kind = self.sum(ops)?;
        while self.eat("||") {
            let mut known = [kind, self.sum(ops)?].into_iter().flatten();
            // The number 007 would lose its zeros.
            if let Some(other) = known.find(|it| *it != Kind::S) {
                self.refuse(format!(
                    "|| takes no constant or result of the type {}: give it strings, such as '7', or attributes",
                    other.name()
                ));
            }
            self.joins.push(ops);
            kind = Some(Kind::S);
        }
        Ok(kind)
    }

    /// Operands with `+` or `-` between them.
    fn sum(&mut self, ops: &mut Vec<Op>) -> Result<Option<Kind>, Error> {
        let mut kind = self.summand(ops)?;
        loop {
            let (symbol, op) = if self.eat("+") {
                ("+", Op::Add)
            } else if self.eat("-") {
                ("-", Op::Subtract)
            } else {
                return Ok(kind);
            };
            for kind in [kind, self.summand(ops)?] {
                if self.dialect == Dialect::Bulk && op == Op::Add && kind == Some(Kind::S) {
                    self.refuse(HOW_TO_JOIN);
                }
                self.check_kind(symbol, kind, &[Kind::N]);
            }
            ops.push(op);
            kind = Some(Kind::N);
        }
    }

    fn summand(&mut self, ops: &mut Vec<Op>) -> Result<Option<Kind>, Error> {
        let kind = if self.eat("(") {
            self.nested(|parser| parser.expression(ops))?
        } else if let Some(name) = self.eat_call() {
            self.nested(|parser| parser.update_function(&name, ops))?
        } else if self.at_name() {
            ops.push(Op::Attribute(self.path()?));
            return Ok(None);
        } else {
            let value = self.value()?;
            ops.push(Op::Value(Encoded::from(&value)));
            return Ok(Some(value.kind()));
        };
        self.expect(")")?;
        Ok(kind)
    }

    /// The operands of a function.
    fn update_function(&mut self, name: &str, ops: &mut Vec<Op>) -> Result<Option<Kind>, Error> {
        match name {
            "if_not_exists" => {
                let path = self.path()?;
                self.expect(",")?;
                self.expression(ops)?;
                ops.push(Op::IfNotExists(path));
                Ok(None)
            }
            "list_append" => {
                let first = self.expression(ops)?;
                self.expect(",")?;
                for kind in [first, self.expression(ops)?] {
                    self.check_kind(name, kind, &[Kind::L]);
                }
                ops.push(Op::ListAppend);
                Ok(Some(Kind::L))
            }
            "concat" if self.dialect == Dialect::Bulk => {
                Err(Error::validation("there is no concat: || joins strings"))
            }
            _ => Err(unknown_function(name)),
        }
    }
}
