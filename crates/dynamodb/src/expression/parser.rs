//! What the expression languages have in common: names, paths, constants, parentheses and errors.

use items::program::{Op, Path, Program, Step};
use items::{Kind, ValueRef, limits};

use super::token::{Symbol, Token};
use super::{Substitutions, reserved};
use crate::Error;

/// The longest expression, as sent.
const MAX_EXPRESSION_BYTES: usize = 4096;
/// Operators and functions in an expression.
const MAX_OPERATORS: usize = 300;
/// How deeply parentheses around operands and calls of functions may nest. Their methods call each
/// other, and the stack is limited.
const MAX_NESTED_OPERANDS: usize = 50;
/// Most programs have at most so many operations, and need one allocation.
pub(super) const USUAL_OPS: usize = 8;

/// Reads an expression from left to right and compiles it on the way.
///
/// Methods return an error only where they can't continue. For all other errors they call
/// [`Self::refuse`].
pub(super) struct Parser<'a> {
    member: &'static str,
    expression: &'a str,
    /// The token before the current one, for error messages. At first the current one.
    previous: Token,
    current: Token,
    /// How many tokens come before the current one.
    pub(super) position: usize,
    substitutions: &'a Substitutions<'a>,
    /// The program so far.
    pub(super) ops: Vec<Op>,
    /// The size of its names and constants.
    bytes: usize,
    operators: usize,
    /// How many parentheses are open around the current operand.
    depth: usize,
    /// The tokens of the last pair of parentheses.
    last_group: Option<(usize, usize)>,
    /// The first rule that the expression breaks.
    refused: Option<Error>,
}

/// What is known about an operand before there is an item.
#[derive(Clone, Copy, Default)]
pub(super) struct Operand<'a> {
    /// The position of the operation that pushes it.
    pub(super) at: usize,
    /// Its type. Not known for attributes.
    pub(super) kind: Option<Kind>,
    /// Its value, if it is a constant.
    pub(super) value: Option<ValueRef<'a>>,
    /// The function that returns it.
    pub(super) function: Option<&'a str>,
}

impl<'a> Parser<'a> {
    pub(super) fn new(
        substitutions: &'a Substitutions<'a>,
        member: &'static str,
        expression: &'a str,
    ) -> Result<Self, Error> {
        if expression.is_empty() {
            return Err(invalid(member, "The expression can not be empty;"));
        }
        if expression.len() > MAX_EXPRESSION_BYTES {
            let problem = "Expression size has exceeded the maximum allowed size;";
            return Err(invalid(member, problem));
        }
        let first = Token::at(expression, 0);
        Ok(Self {
            member,
            expression,
            previous: first,
            current: first,
            position: 0,
            substitutions,
            ops: Vec::new(),
            bytes: 0,
            operators: 0,
            depth: 0,
            last_group: None,
            refused: None,
        })
    }

    /// The program, if the expression ends here and breaks no rule.
    pub(super) fn finish(self) -> Result<Program, Error> {
        if !self.at(Symbol::End) {
            return Err(self.syntax_error());
        }
        self.refused.map_or(Ok(Program(self.ops)), Err)
    }

    /// The symbol of the current token.
    pub(super) fn peek(&self) -> Symbol {
        self.current.symbol
    }

    /// The text of the current token.
    fn text(&self) -> &'a str {
        &self.expression[self.current.start..self.current.end]
    }

    /// The token after the current one.
    fn following(&self) -> Token {
        Token::at(self.expression, self.current.end)
    }

    pub(super) fn at(&self, expected: Symbol) -> bool {
        self.peek() == expected
    }

    /// Whether a function's name and parenthesis follow.
    pub(super) fn at_call(&self) -> bool {
        self.at(Symbol::Word) && self.following().symbol == Symbol::OpenParenthesis
    }

    /// Moves on to the next token. The caller has checked that this one is not the end.
    pub(super) fn advance(&mut self) {
        self.previous = self.current;
        self.current = self.following();
        self.position += 1;
    }

    /// Moves on if the current token has this symbol.
    fn eat(&mut self, expected: Symbol) -> bool {
        let found = self.at(expected);
        if found {
            self.advance();
        }
        found
    }

    pub(super) fn expect(&mut self, expected: Symbol) -> Result<(), Error> {
        let found = self.eat(expected);
        found.then_some(()).ok_or_else(|| self.syntax_error())
    }

    /// One or more of these, with commas between them.
    pub(super) fn list<T>(
        &mut self,
        element: fn(&mut Self) -> Result<T, Error>,
    ) -> Result<Vec<T>, Error> {
        let mut elements = Vec::new();
        loop {
            elements.push(element(self)?);
            if !self.eat(Symbol::Comma) {
                return Ok(elements);
            }
        }
    }

    /// A function's name and operands.
    pub(super) fn call(
        &mut self,
        operand: fn(&mut Self) -> Result<Operand<'a>, Error>,
    ) -> Result<(&'a str, Vec<Operand<'a>>), Error> {
        let name = self.advance_operator()?;
        let operands = self.parenthesized(|parser| parser.list(operand))?;
        self.expect(Symbol::CloseParenthesis)?;
        Ok((name, operands))
    }

    /// Something in parentheses.
    pub(super) fn group<T>(
        &mut self,
        inner: fn(&mut Self) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let start = self.position;
        let inner = self.parenthesized(inner)?;
        self.end_group(start)?;
        Ok(inner)
    }

    /// A parenthesis and what follows it, up to the next parenthesis.
    fn parenthesized<T>(
        &mut self,
        inner: impl FnOnce(&mut Self) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.expect(Symbol::OpenParenthesis)?;
        self.depth += 1;
        if self.depth > MAX_NESTED_OPERANDS {
            return Err(self.invalid("The expression has too many nested operands;"));
        }
        let inner = inner(self)?;
        self.depth -= 1;
        Ok(inner)
    }

    /// The end of the parentheses that begin at this position.
    pub(super) fn end_group(&mut self, start: usize) -> Result<(), Error> {
        let end = self.position;
        self.expect(Symbol::CloseParenthesis)?;
        if self.last_group == Some((start + 1, end - 1)) {
            self.refuse("The expression has redundant parentheses;");
        }
        self.last_group = Some((start, end));
        Ok(())
    }

    /// `a.b[3]`
    pub(super) fn path(&mut self) -> Result<Path, Error> {
        let mut path = Path::attribute(self.name()?);
        loop {
            if self.eat(Symbol::Dot) {
                path.steps.push(Step::Member(self.name()?));
            } else if self.eat(Symbol::OpenBracket) {
                let index = self.text();
                self.expect(Symbol::Digits)?;
                self.expect(Symbol::CloseBracket)?;
                path.steps
                    .push(Step::Element(index.parse().unwrap_or_else(|_| {
                        self.refuse(&format!(
                            "List index is not within the allowable range; index: [{index}]"
                        ));
                        0
                    })));
            } else {
                break;
            }
        }
        let levels = path.steps.len() + 1;
        if levels > limits::MAX_DEPTH {
            self.refuse(&format!(
                "The document path has too many nesting elements; nesting levels: {levels}"
            ));
        }
        Ok(path)
    }

    fn name(&mut self) -> Result<String, Error> {
        let token = self.text();
        let mut name = token;
        if self.at(Symbol::Name) {
            if let Some(found) = self.substitutions.names.resolve(token) {
                name = found;
            } else {
                self.refuse(&format!(
                    "An expression attribute name used in the document path is not defined; \
                     attribute name: {token}"
                ));
            }
        } else if !self.at(Symbol::Word) {
            return Err(self.syntax_error());
        } else if reserved::is_reserved(token) {
            self.refuse(&format!(
                "Attribute name is a reserved keyword; reserved keyword: {token}"
            ));
        }
        self.advance();
        self.count_bytes(name.len())?;
        Ok(name.to_owned())
    }

    /// Compiles a path or a constant as an operand.
    pub(super) fn path_or_constant(&mut self) -> Result<Operand<'a>, Error> {
        if self.at(Symbol::Value) {
            return self.constant();
        }
        let path = self.path()?;
        Ok(self.push(Op::Attribute(path)))
    }

    /// Compiles a `:value`.
    pub(super) fn constant(&mut self) -> Result<Operand<'a>, Error> {
        let token = self.text();
        self.expect(Symbol::Value)?;
        let Some(constant) = self.substitutions.values.resolve(token) else {
            self.refuse(&format!(
                "An expression attribute value used in expression is not defined; attribute \
                 value: {token}"
            ));
            return Ok(Operand::default());
        };
        self.count_bytes(constant.size)?;
        let value = constant.encoded.as_value();
        Ok(Operand {
            kind: Some(value.kind()),
            value: Some(value),
            ..self.push(Op::Value(constant.encoded.clone()))
        })
    }

    /// Adds an operation that pushes an operand.
    pub(super) fn push(&mut self, op: Op) -> Operand<'a> {
        let at = self.ops.len();
        self.ops.push(op);
        Operand {
            at,
            ..Operand::default()
        }
    }

    /// Takes an operand back, for a function that needs the path instead of the value there.
    pub(super) fn take_path(&mut self, function: &str, operand: Operand<'_>) -> Option<Path> {
        if let Some(Op::Attribute(_)) = self.ops.get(operand.at)
            && let Op::Attribute(path) = self.ops.remove(operand.at)
        {
            return Some(path);
        }
        self.refuse(&format!(
            "Operator or function requires a document path; operator or function: {function}"
        ));
        None
    }

    /// Refuses an operand whose type is known and not one of these.
    pub(super) fn check_kind(&mut self, operator: &str, operand: Operand<'_>, allowed: &[Kind]) {
        if let Some(kind) = operand.kind.filter(|kind| !allowed.contains(kind)) {
            self.refuse(&format!(
                "Incorrect operand type for operator or function; operator or function: {operator}, \
                 operand type: {}",
                kind.name()
            ));
        }
    }

    /// Refuses a call with the wrong number of operands, or of a function that this language
    /// doesn't have.
    pub(super) fn refuse_call(&mut self, name: &str, operands: usize, known: &[&str]) {
        if known.contains(&name) {
            self.refuse(&format!(
                "Incorrect number of operands for operator or function; operator or function: {name}, \
                 number of operands: {operands}"
            ));
        } else {
            self.refuse(&format!("Invalid function name; function: {name}"));
        }
    }

    pub(super) fn refuse_use(&mut self, function: &str) {
        self.refuse(&format!(
            "The function is not allowed to be used this way in an expression; function: {function}"
        ));
    }

    /// Moves on from an operator or the name of a function, and returns its text.
    pub(super) fn advance_operator(&mut self) -> Result<&'a str, Error> {
        self.operators += 1;
        if self.operators > MAX_OPERATORS {
            return Err(self.invalid(&format!(
                "The expression contains too many operators; operator count: {}",
                self.operators
            )));
        }
        let text = self.text();
        self.advance();
        Ok(text)
    }

    /// An expression of 4,096 bytes can name an attribute of 65,535 bytes a thousand times.
    fn count_bytes(&mut self, bytes: usize) -> Result<(), Error> {
        self.bytes += bytes;
        if self.bytes > limits::MAX_CONSTANTS_BYTES {
            return Err(too_large());
        }
        Ok(())
    }

    /// Remembers that the expression breaks a rule.
    pub(super) fn refuse(&mut self, problem: &str) {
        let error = self.invalid(problem);
        self.refused.get_or_insert(error);
    }

    fn invalid(&self, problem: &str) -> Error {
        invalid(self.member, problem)
    }

    /// The current token is not allowed here.
    pub(super) fn syntax_error(&self) -> Error {
        let near = self.expression[self.previous.start..self.following().end].trim_ascii_end();
        let token = match self.peek() {
            Symbol::End => "<EOF>",
            _ => self.text(),
        };
        self.invalid(&format!(
            "Syntax error; token: \"{token}\", near: \"{near}\""
        ))
    }
}

fn invalid(member: &str, problem: &str) -> Error {
    Error::validation(format!("Invalid {member}: {problem}"))
}

/// Expressions, or old parameters, become too large with their names and values.
pub(crate) fn too_large() -> Error {
    Error::validation("The names and values in the expressions exceed the maximum allowed size")
}
