//! What all parts of the grammar use: the current token, names, paths, nesting and errors.

use std::cell::Cell;
use std::vec;

use items::{Kind, Path, Step, Value, limits};

use super::join::Joins;
use super::token::{self, Dialect, Token, malformed};
use crate::{Error, attribute};

/// How deeply parentheses, `NOT`, functions and values may nest. Their methods call each other, and
/// the stack is limited.
pub(super) const MAX_NESTING: usize = 100;

/// The words that need quotes to be names.
const KEYWORDS: [&str; 54] = [
    "ALL",
    "AND",
    "AS",
    "ASC",
    "AT",
    "BETWEEN",
    "BY",
    "CASE",
    "CAST",
    "CROSS",
    "DELETE",
    "DESC",
    "DISTINCT",
    "ELSE",
    "ESCAPE",
    "EXCEPT",
    "EXISTS",
    "FALSE",
    "FROM",
    "FULL",
    "GROUP",
    "HAVING",
    "IN",
    "INNER",
    "INSERT",
    "INTERSECT",
    "INTO",
    "IS",
    "JOIN",
    "LEFT",
    "LIKE",
    "LIMIT",
    "MISSING",
    "NOT",
    "NULL",
    "ON",
    "OR",
    "ORDER",
    "OUTER",
    "PIVOT",
    "REMOVE",
    "RETURNING",
    "RIGHT",
    "SELECT",
    "SET",
    "THEN",
    "TRUE",
    "UNION",
    "UNPIVOT",
    "UPDATE",
    "VALUE",
    "VALUES",
    "WHEN",
    "WHERE",
];

/// Reads a statement from left to right.
///
/// Methods return only syntax errors, which take precedence. For all others they call
/// [`Self::refuse`].
pub(super) struct Parser<'a> {
    text: &'a str,
    pub(super) dialect: Dialect,
    tokens: Vec<Token<'a>>,
    position: usize,
    /// One for each `?` that is still to come.
    pub(super) parameters: vec::IntoIter<Value>,
    /// Where the update has `||`.
    pub(super) joins: Joins,
    nesting: usize,
    /// How many literal maps, lists and sets are open.
    pub(super) open_literals: usize,
    /// The first rule that the statement breaks, and the number of the token at which it does.
    refused: Option<(Error, usize)>,
    /// The number of the token that was looked at last. After an error, it is the one to blame.
    pub(super) seen: Cell<usize>,
}

impl<'a> Parser<'a> {
    pub(super) fn new(
        text: &'a str,
        parameters: Vec<Value>,
        dialect: Dialect,
    ) -> Result<Self, Error> {
        let tokens = token::split(text, dialect)?;
        let marks = tokens.iter().filter(|it| matches!(it, Token::Symbol("?")));
        if marks.count() != parameters.len() {
            return Err(Error::validation(
                "Number of parameters in request and statement don't match.",
            ));
        }
        Ok(Self {
            text,
            dialect,
            tokens,
            position: 0,
            parameters: parameters.into_iter(),
            joins: Joins::default(),
            nesting: 0,
            open_literals: 0,
            refused: None,
            seen: Cell::new(0),
        })
    }

    /// Succeeds if the statement ends here and breaks no rule.
    pub(super) fn finish(&mut self) -> Result<(), Error> {
        self.eat(";");
        if self.peek() != Token::End {
            return Err(malformed("Unexpected token after expression"));
        }
        let Some((error, position)) = self.refused.take() else {
            return Ok(());
        };
        self.seen.set(position);
        Err(error)
    }

    /// The token that an error is about.
    pub(super) fn blamed(&self) -> Option<Token<'a>> {
        self.tokens.get(self.seen.get()).copied()
    }

    pub(super) fn peek(&self) -> Token<'a> {
        self.seen.set(self.position);
        let token = self.tokens.get(self.position);
        token.copied().unwrap_or(Token::End)
    }

    /// Returns the current token and moves on to the next one.
    pub(super) fn advance(&mut self) -> Token<'a> {
        let token = self.peek();
        self.position += 1;
        token
    }

    /// Whether the current token is this symbol or keyword.
    pub(super) fn at(&self, expected: &str) -> bool {
        match self.peek() {
            Token::Word(text) | Token::Symbol(text) => text.eq_ignore_ascii_case(expected),
            _ => false,
        }
    }

    /// Moves on if the current token is this symbol or keyword.
    pub(super) fn eat(&mut self, expected: &str) -> bool {
        let found = self.at(expected);
        self.position += usize::from(found);
        found
    }

    pub(super) fn expect(&mut self, expected: &str) -> Result<(), Error> {
        if self.eat(expected) {
            return Ok(());
        }
        Err(malformed(&format!("Expected {expected}")))
    }

    pub(super) fn at_name(&self) -> bool {
        match self.peek() {
            Token::Word(word) => !is_keyword(word),
            Token::Name(_) => true,
            _ => false,
        }
    }

    /// Moves on if a function's name and parenthesis follow. Returns the name in lower case.
    pub(super) fn eat_call(&mut self) -> Option<String> {
        let Some([Token::Word(name), Token::Symbol("("), ..]) = self.tokens.get(self.position..)
        else {
            return None;
        };
        let name = name.to_ascii_lowercase();
        self.position += 2;
        Some(name)
    }

    /// One or more of these, with commas between them.
    pub(super) fn list<T>(
        &mut self,
        mut element: impl FnMut(&mut Self) -> Result<T, Error>,
    ) -> Result<Vec<T>, Error> {
        let mut elements = vec![element(self)?];
        while self.eat(",") {
            elements.push(element(self)?);
        }
        Ok(elements)
    }

    /// Any number of these, and the symbol that ends them.
    pub(super) fn list_until<T>(
        &mut self,
        end: &str,
        element: impl FnMut(&mut Self) -> Result<T, Error>,
    ) -> Result<Vec<T>, Error> {
        if self.eat(end) {
            return Ok(Vec::new());
        }
        let elements = self.nested(|parser| parser.list(element))?;
        self.expect(end)?;
        Ok(elements)
    }

    /// Reads something one level deeper. Every recursion of the parser passes through here.
    pub(super) fn nested<T>(
        &mut self,
        inner: impl FnOnce(&mut Self) -> Result<T, Error>,
    ) -> Result<T, Error> {
        if self.nesting == MAX_NESTING {
            return Err(malformed(&format!(
                "More than {MAX_NESTING} levels of nesting"
            )));
        }
        self.nesting += 1;
        let inner = inner(self);
        self.nesting -= 1;
        inner
    }

    /// The name of a table, an index or an attribute.
    pub(super) fn name(&mut self) -> Result<String, Error> {
        let is_name = self.at_name();
        match self.advance() {
            Token::Name(name) => Ok(name.replace("\"\"", "\"")),
            Token::Word(word) if is_name => Ok(word.to_owned()),
            Token::Word(word) => Err(malformed(&format!(
                "Unexpected keyword {word}. As a name, it needs double quotes"
            ))),
            _ => Err(unexpected_term()),
        }
    }

    /// `a.b[3]['c']`
    pub(super) fn path(&mut self) -> Result<Path, Error> {
        let mut path = Path::attribute(self.name()?);
        self.check(attribute::check_name(&path.attribute));
        loop {
            let step = if self.eat(".") {
                Step::Member(self.name()?)
            } else if self.eat("[") {
                self.subscript()?
            } else {
                break;
            };
            if let Step::Member(name) = &step {
                self.check(attribute::check_name(name));
            }
            path.steps.push(step);
        }
        let levels = path.steps.len() + 1;
        if levels > limits::MAX_DEPTH {
            self.refuse(format!(
                "The document path has too many nesting elements; nesting levels: {levels}"
            ));
        }
        Ok(path)
    }

    fn subscript(&mut self) -> Result<Step, Error> {
        let step = match self.advance() {
            Token::Text(name) => Step::Member(unescape(name)),
            Token::Number(index) => Step::Element(index.parse().unwrap_or_else(|_| {
                self.refuse(format!(
                    "List index is not within the allowable range; index: [{index}]"
                ));
                0
            })),
            Token::Symbol("-") if let Token::Number(digits) = self.peek() => {
                if self.refused.is_none() {
                    let place = self.place();
                    self.refuse(format!("List index is not within the allowable range; index: [-{digits}] at {place}"));
                }
                self.advance();
                Step::Element(0)
            }
            _ => return Err(unexpected_term()),
        };
        self.expect("]")?;
        Ok(step)
    }

    /// The line, the column and the length of the next token.
    fn place(&self) -> String {
        let places = token::places(self.text, self.dialect).unwrap_or_default();
        let place = places.get(self.position).cloned().unwrap_or_default();
        let lines = self.text[..place.start].split('\n');
        let column = lines.clone().next_back().map_or(0, |it| it.chars().count()) + 1;
        format!("{}:{column}:{}", lines.count(), place.len())
    }

    /// Refuses an operand whose type is known and not one of these.
    pub(super) fn check_kind(&mut self, operator: &str, kind: Option<Kind>, allowed: &[Kind]) {
        if let Some(kind) = kind.filter(|kind| !allowed.contains(kind)) {
            self.refuse(format!(
                "Incorrect operand type for operator or function; operator or function: {operator}, \
                 operand type: {}",
                kind.name()
            ));
        }
    }

    /// The line, the column and the length of a word of the statement, with colons between them.
    pub(super) fn place_of(&self, word: &str) -> String {
        let start = word.as_ptr().addr() - self.text.as_ptr().addr();
        let before = &self.text[..start];
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|it| *it != '\n').count() + 1;
        format!("{line}:{column}:{}", word.len())
    }

    /// Remembers that the statement breaks a rule.
    pub(super) fn refuse(&mut self, message: impl Into<String>) {
        self.check::<()>(Err(Error::validation(message)));
    }

    /// Returns the value, or remembers the error.
    pub(super) fn check<T>(&mut self, result: Result<T, Error>) -> Option<T> {
        match result {
            Ok(value) => Some(value),
            Err(error) => {
                let last = self.position.saturating_sub(1);
                self.refused.get_or_insert((error, last));
                None
            }
        }
    }
}

pub(super) fn is_keyword(word: &str) -> bool {
    KEYWORDS.iter().any(|it| it.eq_ignore_ascii_case(word))
}

/// The string that a [`Token::Text`] stands for.
pub(super) fn unescape(text: &str) -> String {
    text.replace("''", "'")
}

pub(super) fn unexpected_term() -> Error {
    malformed("Unexpected term")
}

pub(super) fn unknown_function(name: &str) -> Error {
    Error::validation(format!(
        "The function is unknown, or is not allowed in this clause; function: {name}"
    ))
}
