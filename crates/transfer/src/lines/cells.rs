//! CSV as `ImportTable` reads it: all columns but keys are strings, and an empty cell is an absent
//! attribute. Unlike the command `import`, it guesses nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::NO_UTF_8;
use crate::json;

const MAX_COLUMNS: usize = 65_536;

/// Where a byte leaves the reader of a row.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cell {
    Start,
    Unquoted,
    Quoted,
    /// The quote has closed the cell, unless a second one follows.
    AfterQuote,
}

impl Cell {
    pub(super) fn after(self, byte: u8, delimiter: u8) -> Self {
        match (self, byte) {
            (Self::Quoted, b'"') => Self::AfterQuote,
            (Self::Quoted, _) | (Self::Start | Self::AfterQuote, b'"') => Self::Quoted,
            _ if byte == delimiter => Self::Start,
            _ => Self::Unquoted,
        }
    }
}

/// Turns the rows of one file into items.
pub(super) struct Columns {
    pub(super) delimiter: u8,
    /// `None` until the first row has given them.
    pub(super) names: Option<Vec<String>>,
    pub(super) types: BTreeMap<String, String>,
}

impl Columns {
    /// The row in DynamoDB's JSON. `None` for an empty line, and for the names of the columns.
    pub(super) fn item(&mut self, row: &[u8]) -> Result<Option<String>, &'static str> {
        let ([row @ .., b'\r' | b'\n'] | row) = row;
        if row.is_empty() {
            return Ok(None);
        }
        let cells = split(row, self.delimiter)?;
        let Some(names) = &self.names else {
            let mut seen = BTreeSet::new();
            if !cells.iter().all(|it| it.is_empty() || seen.insert(it)) {
                return Err("two columns have the same name");
            }
            self.names = Some(cells);
            return Ok(None);
        };
        if cells.len() != names.len() {
            return Err("the row and the header have different numbers of cells");
        }
        let mut attributes = Vec::new();
        for (name, cell) in names.iter().zip(&cells).filter(|it| !it.1.is_empty()) {
            if name.is_empty() {
                return Err("a column without a name has a value");
            }
            let kind = self.types.get(name).map_or("S", String::as_str);
            let (name, cell) = (json::quote(name), json::quote(cell));
            attributes.push(format!(r#"{name}:{{"{kind}":{cell}}}"#));
        }
        Ok(Some(format!("{{{}}}", attributes.join(","))))
    }
}

fn split(row: &[u8], delimiter: u8) -> Result<Vec<String>, &'static str> {
    let (mut cells, mut cell, mut state) = (Vec::new(), Vec::new(), Cell::Start);
    for &byte in row.iter().chain(&[delimiter]) {
        let next = state.after(byte, delimiter);
        match (state, next) {
            _ if cells.len() == MAX_COLUMNS => return Err("the row has more than 65,536 cells"),
            (_, Cell::Start) => {
                cells.push(String::from_utf8(std::mem::take(&mut cell)).map_err(|_| NO_UTF_8)?);
            }
            (Cell::AfterQuote, Cell::Unquoted) => {
                return Err("text follows a closing quote: double the quotes within a cell");
            }
            (Cell::Start, Cell::Quoted) | (_, Cell::AfterQuote) => {}
            _ => cell.push(byte),
        }
        state = next;
    }
    if state == Cell::Quoted {
        return Err("a quote is never closed");
    }
    Ok(cells)
}
