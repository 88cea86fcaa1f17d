//! Values in a statement: literals and parameters.

use std::collections::BTreeSet;

use items::limits::MAX_DEPTH;
use items::{Attributes, EncodedItem, UpdateError, Value};

use super::parser::{Parser, is_keyword, unescape, unexpected_term};
use super::token::{Dialect, Token};
use crate::{Error, attribute};

impl Parser<'_> {
    /// A value that an attribute can have.
    pub(super) fn value(&mut self) -> Result<Value, Error> {
        let value = self.literal()?;
        self.check_depth(&value);
        Ok(value)
    }

    /// The item of an `INSERT`.
    pub(super) fn item(&mut self) -> Result<EncodedItem, Error> {
        let item = if self.eat("{") {
            self.map(Self::attribute_of_item)?
        } else {
            self.literal()?
        };
        let Value::M(attributes) = item else {
            self.refuse("Unsupported operation: Inserting a value that is not a map");
            return Ok(EncodedItem::default());
        };
        for value in attributes.values() {
            self.check_depth(value);
        }
        Ok(EncodedItem::encode(&attributes))
    }

    /// A word here is mostly a string that lacks its quotes.
    fn attribute_of_item(&mut self) -> Result<Value, Error> {
        match self.peek() {
            Token::Word(word) if !is_keyword(word) => {
                self.advance();
                let place = self.place_of(word);
                self.refuse(format!(
                    "Unsupported data type: {word} under key root at {place}"
                ));
                Ok(Value::Null)
            }
            _ => self.literal(),
        }
    }

    fn check_depth(&mut self, value: &Value) {
        if depth(value) > MAX_DEPTH {
            self.refuse(UpdateError::TooDeep.to_string());
        }
    }

    fn literal(&mut self) -> Result<Value, Error> {
        Ok(match self.advance() {
            Token::Symbol("?") => self.parameter()?,
            Token::Text(text) => Value::S(unescape(text)),
            Token::Number(digits) => self.number(digits),
            Token::Symbol(sign @ ("-" | "+")) => match self.advance() {
                Token::Number(digits) => self.number(&format!("{sign}{digits}")),
                _ => return Err(unexpected_term()),
            },
            Token::Word(word) if word.eq_ignore_ascii_case("TRUE") => Value::Bool(true),
            Token::Word(word) if word.eq_ignore_ascii_case("FALSE") => Value::Bool(false),
            Token::Word(word) if word.eq_ignore_ascii_case("NULL") => Value::Null,
            Token::Symbol("[") => Value::L(self.members("]", Self::literal)?),
            Token::Symbol("{") => self.map(Self::literal)?,
            Token::Symbol("<<") => {
                let members = self.members(">>", Self::literal)?;
                self.check(set(members)).unwrap_or(Value::Null)
            }
            _ => return Err(unexpected_term()),
        })
    }

    fn parameter(&mut self) -> Result<Value, Error> {
        if self.dialect == Dialect::Local && self.open_literals > 1 {
            self.refuse(
                "DynamoDB takes no ? in a nested literal: pass the whole map, list or set as one \
                 parameter",
            );
        }
        self.parameters.next().ok_or_else(unexpected_term)
    }

    /// The members of a map, a list or a set, and the symbol that ends them.
    fn members<T>(
        &mut self,
        end: &str,
        member: impl FnMut(&mut Self) -> Result<T, Error>,
    ) -> Result<Vec<T>, Error> {
        self.open_literals += 1;
        let members = self.list_until(end, member);
        self.open_literals -= 1;
        members
    }

    fn number(&mut self, text: &str) -> Value {
        let number = attribute::number(text);
        self.check(number).map_or(Value::Null, Value::N)
    }

    fn map(&mut self, value: fn(&mut Self) -> Result<Value, Error>) -> Result<Value, Error> {
        let mut map = Attributes::new();
        self.members("}", |parser| {
            let Token::Text(name) = parser.advance() else {
                return Err(unexpected_term());
            };
            parser.check(attribute::check_name(name));
            parser.expect(":")?;
            if map.insert(unescape(name), value(parser)?).is_some() {
                parser.refuse(format!("Duplicate name in a map: {name}"));
            }
            Ok(())
        })?;
        Ok(Value::M(map))
    }
}

fn set(members: Vec<Value>) -> Result<Value, Error> {
    let (mut texts, mut numbers) = (BTreeSet::new(), BTreeSet::new());
    for member in members {
        let is_new = match member {
            Value::S(text) if numbers.is_empty() => texts.insert(text),
            Value::N(number) if texts.is_empty() => numbers.insert(number),
            _ => {
                let message = "A bag must contain only strings or only numbers";
                return Err(Error::validation(message));
            }
        };
        if !is_new {
            return Err(Error::invalid_value("Input collection contains duplicates"));
        }
    }
    match (texts.is_empty(), numbers.is_empty()) {
        (true, true) => Err(Error::validation("Empty bags are not supported")),
        (true, false) => Ok(Value::NS(numbers)),
        (false, _) => Ok(Value::SS(texts)),
    }
}

/// The limits on nesting in statements and in parameters bound this recursion.
fn depth(value: &Value) -> usize {
    let below = match value {
        Value::L(list) => list.iter().map(depth).max(),
        Value::M(map) => map.values().map(depth).max(),
        _ => None,
    };
    1 + below.unwrap_or(0)
}
