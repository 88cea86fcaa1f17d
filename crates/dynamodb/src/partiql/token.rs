//! Splitting a statement into tokens.

use std::ops::Range;

use crate::Error;

/// Those with two characters come first, so that the longest one matches.
const SYMBOLS: [&str; 23] = [
    "<<", ">>", "<=", ">=", "<>", "!=", "<", ">", "=", "(", ")", "[", "]", "{", "}", ",", ".", ":",
    "*", "+", "-", "?", ";",
];

/// The grammar of a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    /// That of a cluster. It also takes `REMOVE a, b`, and a `?` in a nested literal.
    Cluster,
    /// That of `local`, which refuses these two forms as DynamoDB does.
    Local,
    /// That of `minidynamo bulk`, which also has `||`.
    Bulk,
}

impl Dialect {
    pub(super) fn of_server(is_local: bool) -> Self {
        if is_local { Self::Local } else { Self::Cluster }
    }
}

/// A part of a statement. Texts have no quotes around them, but quotes in them are still doubled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Token<'a> {
    /// A keyword, or a name without quotes.
    Word(&'a str),
    /// `"name"`
    Name(&'a str),
    /// `'text'`
    Text(&'a str),
    /// A number without its sign.
    Number(&'a str),
    Symbol(&'static str),
    End,
}

/// The error for a statement that the grammar does not allow.
pub(super) fn malformed(problem: &str) -> Error {
    Error::validation(format!(
        "Statement wasn't well formed, can't be processed: {problem}"
    ))
}

/// The tokens of a statement, without blanks and comments.
pub(super) fn split(statement: &str, dialect: Dialect) -> Result<Vec<Token<'_>>, Error> {
    let mut tokens = Vec::with_capacity(32);
    let mut rest = skip_blanks(statement)?;
    while !rest.is_empty() {
        let (token, after) = first(rest, dialect)?;
        tokens.push(token);
        rest = skip_blanks(after)?;
    }
    Ok(tokens)
}

/// Where each token of [`split`] is, in bytes. The error is the place of what is no token.
pub(super) fn places(statement: &str, dialect: Dialect) -> Result<Vec<Range<usize>>, Range<usize>> {
    let offset = |rest: &str| statement.len() - rest.len();
    let (mut places, mut rest) = (Vec::new(), statement);
    loop {
        rest = skip_blanks(rest).map_err(|_| offset(rest.trim_start())..statement.len())?;
        let Some(character) = rest.chars().next() else {
            return Ok(places);
        };
        let start = offset(rest);
        (_, rest) = first(rest, dialect).map_err(|_| start..start + character.len_utf8())?;
        places.push(start..offset(rest));
    }
}

fn skip_blanks(mut text: &str) -> Result<&str, Error> {
    loop {
        text = text.trim_start();
        if let Some(comment) = text.strip_prefix("--") {
            text = comment.trim_start_matches(|it| it != '\n' && it != '\r');
        } else if let Some(comment) = text.strip_prefix("/*") {
            let end = comment.split_once("*/");
            text = end.ok_or_else(|| malformed("Unterminated comment"))?.1;
        } else {
            return Ok(text);
        }
    }
}

/// The token with which the text begins, and the text after it.
fn first(text: &str, dialect: Dialect) -> Result<(Token<'_>, &str), Error> {
    match text.as_bytes() {
        [b'\'', ..] => quoted(text, '\'').map(|(inner, rest)| (Token::Text(inner), rest)),
        [b'"', ..] => quoted(text, '"').map(|(inner, rest)| (Token::Name(inner), rest)),
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => {
            let rest = after_number(text);
            Ok((Token::Number(before(text, rest)), rest))
        }
        [b'a'..=b'z' | b'A'..=b'Z' | b'_' | b'$', ..] => {
            let is_letter = |it: char| it.is_ascii_alphanumeric() || it == '_' || it == '$';
            let rest = text.trim_start_matches(is_letter);
            Ok((Token::Word(before(text, rest)), rest))
        }
        [b'|', b'|', ..] if dialect == Dialect::Bulk => Ok((Token::Symbol("||"), &text[2..])),
        _ => SYMBOLS
            .into_iter()
            .find_map(|symbol| Some((Token::Symbol(symbol), text.strip_prefix(symbol)?)))
            .ok_or_else(|| malformed("Unexpected term")),
    }
}

/// The text without `rest`, which is its end.
fn before<'a>(text: &'a str, rest: &str) -> &'a str {
    text.get(..text.len() - rest.len()).unwrap_or_default()
}

/// What is between the quotes with which the text begins, and what follows them.
fn quoted(text: &str, quote: char) -> Result<(&str, &str), Error> {
    let inner = text.strip_prefix(quote).unwrap_or(text);
    let mut rest = inner;
    loop {
        let end = rest.split_once(quote);
        rest = end.ok_or_else(|| malformed("Unterminated quotes"))?.1;
        let Some(after_doubled) = rest.strip_prefix(quote) else {
            let inner = before(inner, rest);
            return Ok((inner.strip_suffix(quote).unwrap_or(inner), rest));
        };
        rest = after_doubled;
    }
}

fn after_number(text: &str) -> &str {
    fn after_digits(text: &str) -> &str {
        text.trim_start_matches(|it: char| it.is_ascii_digit())
    }
    let rest = after_digits(text);
    let rest = rest.strip_prefix('.').map_or(rest, after_digits);
    rest.strip_prefix(['e', 'E'])
        .map(|exponent| exponent.strip_prefix(['+', '-']).unwrap_or(exponent))
        .filter(|exponent| exponent.starts_with(|it: char| it.is_ascii_digit()))
        .map_or(rest, after_digits)
}
