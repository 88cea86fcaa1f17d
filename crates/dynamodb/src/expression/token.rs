//! Splitting an expression into tokens.

/// What a token means to the grammar.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Symbol {
    /// A word that is no keyword: an attribute or a function.
    Word,
    Digits,
    /// `#name`
    Name,
    /// `:value`
    Value,
    Add,
    And,
    Between,
    Delete,
    In,
    Not,
    Or,
    Remove,
    Set,
    OpenParenthesis,
    CloseParenthesis,
    OpenBracket,
    CloseBracket,
    Comma,
    Dot,
    Plus,
    Minus,
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    /// A character that no rule of the grammar accepts.
    Unknown,
    /// The end of the expression. Its text is empty.
    End,
}

/// They count in any letter case.
const KEYWORDS: [(&str, Symbol); 9] = [
    ("ADD", Symbol::Add),
    ("AND", Symbol::And),
    ("BETWEEN", Symbol::Between),
    ("DELETE", Symbol::Delete),
    ("IN", Symbol::In),
    ("NOT", Symbol::Not),
    ("OR", Symbol::Or),
    ("REMOVE", Symbol::Remove),
    ("SET", Symbol::Set),
];

/// A word, a number, an operator, a `#name` or a `:value`.
#[derive(Clone, Copy)]
pub(super) struct Token {
    pub(super) symbol: Symbol,
    /// Where it begins in the expression.
    pub(super) start: usize,
    /// Where it ends.
    pub(super) end: usize,
}

impl Token {
    /// The first token at this place of an expression, or after it.
    pub(super) fn at(expression: &str, place: usize) -> Self {
        let rest = expression[place..].trim_ascii_start();
        let start = expression.len() - rest.len();
        let (symbol, length) = first(rest);
        Self {
            symbol,
            start,
            end: start + length,
        }
    }
}

/// The symbol with which the text begins, and its length.
fn first(text: &str) -> (Symbol, usize) {
    match text.as_bytes() {
        [] => (Symbol::End, 0),
        [b'a'..=b'z' | b'A'..=b'Z', rest @ ..] => {
            let length = 1 + word_length(rest);
            (of_word(&text[..length]), length)
        }
        [b'0'..=b'9', ..] => {
            let digits = text.bytes().take_while(u8::is_ascii_digit);
            (Symbol::Digits, digits.count())
        }
        [sign @ (b'#' | b':'), rest @ ..] => match word_length(rest) {
            0 => (Symbol::Unknown, 1),
            length if *sign == b'#' => (Symbol::Name, 1 + length),
            length => (Symbol::Value, 1 + length),
        },
        [b'<', b'>', ..] => (Symbol::NotEqual, 2),
        [b'<', b'=', ..] => (Symbol::LessOrEqual, 2),
        [b'>', b'=', ..] => (Symbol::GreaterOrEqual, 2),
        [b'<', ..] => (Symbol::Less, 1),
        [b'>', ..] => (Symbol::Greater, 1),
        [b'=', ..] => (Symbol::Equal, 1),
        [b'(', ..] => (Symbol::OpenParenthesis, 1),
        [b')', ..] => (Symbol::CloseParenthesis, 1),
        [b'[', ..] => (Symbol::OpenBracket, 1),
        [b']', ..] => (Symbol::CloseBracket, 1),
        [b',', ..] => (Symbol::Comma, 1),
        [b'.', ..] => (Symbol::Dot, 1),
        [b'+', ..] => (Symbol::Plus, 1),
        [b'-', ..] => (Symbol::Minus, 1),
        _ => (Symbol::Unknown, text.ceil_char_boundary(1)),
    }
}

/// How many of the first bytes can be in a word.
fn word_length(bytes: &[u8]) -> usize {
    let belongs = |byte: &&u8| byte.is_ascii_alphanumeric() || **byte == b'_';
    bytes.iter().take_while(belongs).count()
}

fn of_word(word: &str) -> Symbol {
    let mut keywords = KEYWORDS.iter();
    let keyword = keywords.find(|(text, _)| text.eq_ignore_ascii_case(word));
    keyword.map_or(Symbol::Word, |(_, symbol)| *symbol)
}

/// Whether the whole text is one token with this symbol.
pub(super) fn is(text: &str, symbol: Symbol) -> bool {
    first(text) == (symbol, text.len())
}

/// Whether any token of the expression has this symbol.
pub(super) fn contains(expression: &str, symbol: Symbol) -> bool {
    let mut token = Token::at(expression, 0);
    while token.symbol != symbol && token.symbol != Symbol::End {
        token = Token::at(expression, token.end);
    }
    token.symbol == symbol
}
