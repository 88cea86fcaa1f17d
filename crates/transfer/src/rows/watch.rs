//! Watches the text on its way to the parser.
//!
//! The parser has no limit for a row, and accepts a quote that is never closed or closed within a
//! cell. It tells neither in which line a row begins, nor which cells have quotes.

use std::collections::VecDeque;
use std::io::{self, Read};

use super::MAX_ROW_BYTES;
use crate::text::Bytes;

/// What the parser does not tell about a row.
#[derive(Default)]
pub(super) struct Start {
    pub(super) line: u64,
    /// Whether it has text after a closing quote.
    pub(super) is_misquoted: bool,
    /// The positions of the cells that begin with a quote, in order.
    quoted: Vec<u32>,
}

impl Start {
    pub(super) fn is_quoted(&self, position: usize) -> bool {
        self.quoted.binary_search(&(position as u32)).is_ok()
    }
}

pub(super) struct Rows<'a> {
    text: Bytes<'a>,
    delimiter: u8,
    state: State,
    previous: u8,
    line: u64,
    row_bytes: usize,
    /// The position of the present cell in its row.
    position: u32,
    /// The rows that the parser has not yet returned.
    starts: VecDeque<Start>,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    BetweenRows,
    /// At the beginning of a cell or after a closing quote, where a quote opens.
    MayQuote,
    Unquoted,
    Quoted,
}

impl<'a> Rows<'a> {
    pub(super) fn new(text: Bytes<'a>, delimiter: u8) -> Self {
        Self {
            text,
            delimiter,
            state: State::BetweenRows,
            previous: b'\n',
            line: 1,
            row_bytes: 0,
            position: 0,
            starts: VecDeque::new(),
        }
    }

    /// Call it once for each row that the parser returns.
    pub(super) fn take_start(&mut self) -> Start {
        self.starts.pop_front().unwrap_or_else(|| self.start())
    }

    /// The number of lines so far.
    pub(super) fn lines(&self) -> u64 {
        self.line - u64::from(self.state == State::BetweenRows)
    }

    fn start(&self) -> Start {
        Start {
            line: self.line,
            ..Start::default()
        }
    }

    fn watch(&mut self, byte: u8) {
        let is_newline = matches!(byte, b'\r' | b'\n');
        if self.state == State::BetweenRows {
            self.row_bytes = 0;
            self.position = 0;
            let start = (!is_newline).then(|| self.start());
            self.starts.extend(start);
        }
        let may_quote = matches!(self.state, State::BetweenRows | State::MayQuote);
        let is_closed = self.state == State::MayQuote && self.previous == b'"';
        if may_quote && let Some(start) = self.starts.back_mut() {
            if is_closed {
                start.is_misquoted |= !is_newline && byte != b'"' && byte != self.delimiter;
            } else if byte == b'"' {
                start.quoted.push(self.position);
            }
        }
        self.position += u32::from(self.state != State::Quoted && byte == self.delimiter);
        self.state = match (self.state, byte) {
            (State::Quoted, b'"') => State::MayQuote,
            (State::Quoted, _) | (State::BetweenRows | State::MayQuote, b'"') => State::Quoted,
            _ if is_newline => State::BetweenRows,
            _ if byte == self.delimiter => State::MayQuote,
            _ => State::Unquoted,
        };
        self.line += u64::from(is_newline && (self.previous, byte) != (b'\r', b'\n'));
        self.row_bytes += 1;
        self.previous = byte;
    }
}

impl Read for Rows<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.text.read(buffer)?;
        if count == 0 && self.state == State::Quoted {
            return Err(io::Error::other("a quote is never closed"));
        }
        if self.row_bytes > MAX_ROW_BYTES {
            return Err(io::Error::other("the row is longer than 4 MiB"));
        }
        for &byte in &buffer[..count] {
            self.watch(byte);
        }
        Ok(count)
    }
}
