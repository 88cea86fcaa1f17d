//! Splitting an expression into tokens.

/// A word, a number, a symbol, a `#name` or a `:value`. The last token of an expression is empty.
#[derive(Clone, Copy)]
pub(super) struct Token<'a> {
    /// Where it begins in the expression.
    pub(super) start: usize,
    pub(super) text: &'a str,
}

/// Splits an expression. Characters that have no meaning become symbols, which no rule of the
/// grammar accepts.
pub(super) fn split(expression: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::with_capacity(16);
    let mut rest = expression;
    loop {
        rest = rest.trim_ascii_start();
        let start = expression.len() - rest.len();
        let (text, after) = rest.split_at(length(rest));
        tokens.push(Token { start, text });
        if text.is_empty() {
            return tokens;
        }
        rest = after;
    }
}

/// The length of the token with which the text begins.
fn length(text: &str) -> usize {
    let count = |belongs: fn(u8) -> bool| {
        text.bytes()
            .skip(1)
            .take_while(|byte| belongs(*byte))
            .count()
    };
    match text.chars().next() {
        None => 0,
        Some('#' | ':' | 'a'..='z' | 'A'..='Z') => 1 + count(is_word_byte),
        Some('0'..='9') => 1 + count(|byte| byte.is_ascii_digit()),
        Some('<') if text.starts_with("<=") || text.starts_with("<>") => 2,
        Some('>') if text.starts_with(">=") => 2,
        Some(other) => other.len_utf8(),
    }
}

fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

/// A word without a sign before it.
pub(super) fn is_word(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphabetic())
}

/// A whole `#name` or `:value`.
pub(super) fn is_substitute(text: &str) -> bool {
    text.len() > 1 && text.starts_with(['#', ':']) && text.bytes().skip(1).all(is_word_byte)
}
