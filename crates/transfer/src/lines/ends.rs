//! Finds where records end. It holds no text, so it also passes a record that is too long.

use super::cells::Cell;

/// The state within a record.
#[derive(Clone, Copy)]
pub(super) enum Ends {
    /// The record ends with its line.
    Line,
    /// It has only white space so far.
    BeforeObject,
    /// It ends with its JSON object, or else with its line.
    Object { depth: u64, string: InString },
    /// It ends with a line break outside of quotes.
    Row { delimiter: u8, cell: Cell },
}

#[derive(Clone, Copy)]
pub(super) enum InString {
    No,
    Yes,
    AfterBackslash,
}

impl Ends {
    /// Takes the next byte, and returns whether it is the record's last.
    pub(super) fn at(&mut self, byte: u8) -> bool {
        match self {
            Self::Row { delimiter, cell } => {
                *cell = cell.after(byte, *delimiter);
                return *cell != Cell::Quoted && matches!(byte, b'\r' | b'\n');
            }
            Self::Object { depth, string } => match (*string, byte) {
                (InString::No, b'{') => *depth += 1,
                (InString::No, b'}') if *depth == 1 => return true,
                (InString::No, b'}') => *depth -= 1,
                (InString::No, b'"') | (InString::AfterBackslash, _) => *string = InString::Yes,
                (InString::Yes, b'"') => *string = InString::No,
                (InString::Yes, b'\\') => *string = InString::AfterBackslash,
                _ => {}
            },
            Self::BeforeObject if byte == b'{' => {
                let string = InString::No;
                *self = Self::Object { depth: 1, string };
            }
            Self::BeforeObject if !byte.is_ascii_whitespace() => *self = Self::Line,
            Self::BeforeObject | Self::Line => {}
        }
        byte == b'\n'
    }
}
