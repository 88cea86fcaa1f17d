//! DynamoDB's expression languages, compiled to programs, projections, and key and search conditions.
//!
//! A syntax error anywhere in an expression takes precedence over all other errors, as in DynamoDB.

use std::borrow::Cow;

use items::{Encoded, Op, Program, Projection, limits};

use crate::json::Json;
use crate::{Error, Exception, attribute};

mod condition;
mod key_condition;
mod parser;
mod paths;
mod reserved;
mod search_condition;
mod substitutes;
#[cfg(test)]
mod tests;
mod token;
mod update;

pub(crate) use condition::{MAX_IN_OPERANDS, ORDERED, SEARCHED};
pub(crate) use key_condition::{KeyCondition, KeyTest};
use parser::Parser;
pub(crate) use parser::too_large;
pub(crate) use paths::check as check_paths;
pub(crate) use search_condition::SearchCondition;
use substitutes::{Substitute, Substitutes};
use token::Symbol;

const NAMES: &str = "ExpressionAttributeNames";
const VALUES: &str = "ExpressionAttributeValues";
/// The longest `#name` or `:value`.
const MAX_SUBSTITUTE_BYTES: usize = 255;

/// The names and values that a request's expressions refer to as `#name` and `:value`.
#[derive(Debug)]
pub(crate) struct Substitutions<'a> {
    names: Substitutes<'a, &'a str>,
    values: Substitutes<'a, Constant>,
    /// Whether it has compiled an expression.
    has_expression: bool,
}

/// What a `:value` stands for.
#[derive(Debug)]
struct Constant {
    /// All operations that push it share these bytes.
    encoded: Encoded,
    /// By DynamoDB's rules.
    size: usize,
}

impl<'a> Substitutions<'a> {
    /// Reads `ExpressionAttributeNames` and `ExpressionAttributeValues`.
    pub(crate) fn parse(request: &'a Json<'_>) -> Result<Self, Error> {
        Self::parse_with(request, |_, error| error)
    }

    /// The same for `Scan` and transactions, whose error for a bad value names its key.
    pub(crate) fn parse_naming_keys(request: &'a Json<'_>) -> Result<Self, Error> {
        Self::parse_with(request, |key, error| match error.exception {
            Exception::Validation => invalid_value(VALUES, key, &error.message),
            _ => error,
        })
    }

    fn parse_with(request: &'a Json<'_>, explain: fn(&str, Error) -> Error) -> Result<Self, Error> {
        let names = names(request)?;
        let mut bytes: usize = names.iter().map(|it| it.key.len() + it.meaning.len()).sum();
        let entries = entries(request, VALUES, Symbol::Value)?;
        let mut values = Vec::with_capacity(entries.len());
        for (key, value) in entries {
            let encoded = attribute::encode(value).map_err(|error| explain(key, error))?;
            let size = encoded.as_value().size();
            let constant = Constant { encoded, size };
            bytes += key.len() + constant.size;
            values.push(Substitute::new(key, constant));
        }
        if bytes > limits::MAX_CONSTANTS_BYTES {
            return Err(Error::validation(format!(
                "{NAMES} and {VALUES} have exceeded the maximum allowed size of {} bytes",
                limits::MAX_CONSTANTS_BYTES
            )));
        }
        Ok(Self {
            names,
            values: Substitutes::new(values),
            has_expression: false,
        })
    }

    /// Reads `ExpressionAttributeNames`, for requests that have no values.
    pub(crate) fn parse_names(request: &'a Json<'_>) -> Result<Self, Error> {
        Ok(Self {
            names: names(request)?,
            values: Substitutes::new(Vec::new()),
            has_expression: false,
        })
    }

    /// Compiles a `ConditionExpression` or `FilterExpression`.
    pub(crate) fn condition(&mut self, member: &'static str, text: &str) -> Result<Program, Error> {
        let mut parser = self.parser(member, text)?;
        parser.condition()?;
        checked_condition(parser.finish()?)
    }

    /// Compiles an `UpdateExpression`.
    pub(crate) fn update(&mut self, text: &str) -> Result<Program, Error> {
        let mut parser = self.parser("UpdateExpression", text)?;
        parser.update()?;
        let update = parser.finish()?;
        paths::check("UpdateExpression", &update.targets().0)?;
        checked_update(update)
    }

    /// Compiles a `ProjectionExpression`.
    pub(crate) fn projection(&mut self, text: &str) -> Result<Projection, Error> {
        let member = "ProjectionExpression";
        let mut parser = self.parser(member, text)?;
        let paths = parser.list(Parser::path)?;
        parser.finish()?;
        paths::check(member, &paths)?;
        Ok(Projection(paths))
    }

    /// Compiles a `KeyConditionExpression`.
    pub(crate) fn key_condition(&mut self, text: &str) -> Result<KeyCondition, Error> {
        let program = self.condition("KeyConditionExpression", text)?;
        // `NOT a = b` has the same program as `a <> b`.
        if program.0.contains(&Op::Not) && token::contains(text, Symbol::Not) {
            return Err(key_condition::invalid_operator("NOT"));
        }
        KeyCondition::from_program(program)
    }

    /// Compiles a `SearchConditionExpression`.
    pub(crate) fn search_condition(&mut self, text: &str) -> Result<SearchCondition, Error> {
        SearchCondition::from_program(self.condition(search_condition::MEMBER, text)?)
    }

    /// Refuses names and values that no expression referred to.
    pub(crate) fn finish(self) -> Result<(), Error> {
        self.names.refuse_unused(NAMES)?;
        self.values.refuse_unused(VALUES)
    }

    /// The same for a member of a transaction. DynamoDB ignores them if it has no expression.
    pub(crate) fn finish_in_transaction(self) -> Result<(), Error> {
        if self.has_expression {
            self.finish()?;
        }
        Ok(())
    }

    fn parser<'p>(&'p mut self, member: &'static str, text: &'p str) -> Result<Parser<'p>, Error> {
        self.has_expression = true;
        Parser::new(self, member, text)
    }
}

/// Reads `ExpressionAttributeNames`.
fn names<'a>(request: &'a Json<'_>) -> Result<Substitutes<'a, &'a str>, Error> {
    let entries = entries(request, NAMES, Symbol::Name)?;
    let mut names = Vec::with_capacity(entries.len());
    for (key, name) in entries {
        let name = name.as_str()?;
        if name.is_empty() {
            return Err(invalid_value(NAMES, key, "Empty attribute name"));
        }
        attribute::check_name(name)?;
        names.push(Substitute::new(key, name));
    }
    Ok(Substitutes::new(names))
}

/// The condition, unless it is too large for the data nodes.
pub(crate) fn checked_condition(condition: Program) -> Result<Program, Error> {
    let check = condition.check_condition();
    check.map_err(|_| too_large()).map(|()| condition)
}

/// The update, unless it is too large for the data nodes.
pub(crate) fn checked_update(update: Program) -> Result<Program, Error> {
    let check = update.check_update();
    check.map_err(|_| too_large()).map(|()| update)
}

/// The entries of one of the two maps, whose keys are tokens with this symbol.
fn entries<'a, 'b>(
    request: &'b Json<'a>,
    member: &str,
    symbol: Symbol,
) -> Result<&'b [(Cow<'a, str>, Json<'a>)], Error> {
    let Some(map) = request.get(member) else {
        return Ok(&[]);
    };
    let entries = map.as_object()?;
    if entries.is_empty() {
        return Err(Error::validation(format!("{member} must not be empty")));
    }
    for (key, _) in entries {
        let invalid = if key.len() > MAX_SUBSTITUTE_BYTES {
            let size = key.len();
            format!(
                "The expression attribute map contains a key that is too long; size of key: {size}"
            )
        } else if !token::is(key, symbol) {
            format!("Syntax error; key: \"{key}\"")
        } else {
            continue;
        };
        return Err(Error::validation(format!(
            "{member} contains invalid key: {invalid}"
        )));
    }
    Ok(entries)
}

fn invalid_value(member: &str, key: &str, message: &str) -> Error {
    Error::validation(format!(
        "{member} contains invalid value: {message} for key {key}"
    ))
}
