//! Finds a file's delimiter and its header: the first row that names the table's keys.

use csv::{ByteRecord, ReaderBuilder};

use super::heading::with_type;
use crate::schema::Schema;

/// Of those that fit equally well, the first one wins.
const DELIMITERS: [u8; 3] = *b",;\t";
/// The most rows with text above the header.
const MAX_TITLE_ROWS: usize = 20;

pub(super) struct Layout {
    pub(super) delimiter: u8,
    /// Whether the first line names the delimiter, like `sep=;`, which Excel reads.
    pub(super) has_hint: bool,
    /// The rows with text between that line and the header.
    pub(super) title_rows: usize,
}

impl Layout {
    /// If no row names the keys, the first one is the header, and its check says what it lacks.
    pub(super) fn of(start: &[u8], schema: &Schema) -> Self {
        let (hint, rest) = match start {
            [b's', b'e', b'p', b'=', hint, rest @ ..]
            | [b'"', b's', b'e', b'p', b'=', hint, b'"', rest @ ..] => (Some(*hint), rest),
            _ => (None, start),
        };
        let likely = hint.unwrap_or_else(|| delimiter(start));
        let others = DELIMITERS.into_iter().filter(|_| hint.is_none());
        let candidates = [likely].into_iter().chain(others);
        let first_header = |min_names| {
            let found = |it| Some((it, title_rows(rest, it, schema, min_names)?));
            candidates.clone().filter_map(found).min_by_key(|it| it.1)
        };
        // A row with only the key's name may be a title.
        let header = first_header(2).or_else(|| first_header(1));
        let (delimiter, title_rows) = header.unwrap_or((likely, 0));
        Self {
            delimiter,
            has_hint: hint.is_some(),
            title_rows,
        }
    }
}

/// `None` without a header, or if a row above it looks like an item, which would be lost.
fn title_rows(start: &[u8], delimiter: u8, schema: &Schema, min_names: usize) -> Option<usize> {
    let mut builder = ReaderBuilder::new();
    builder.delimiter(delimiter).has_headers(false);
    let rows = builder
        .flexible(true)
        .from_reader(start)
        .into_byte_records();
    let rows = rows.map_while(Result::ok).filter(|row| filled(row) > 0);
    let rows: Vec<_> = rows.take(MAX_TITLE_ROWS + 1).collect();
    let is_header = |row: &ByteRecord| {
        filled(row) >= min_names && schema.keys.iter().all(|(key, _)| names(row, key))
    };
    let position = rows.iter().position(is_header)?;
    let header = &rows[position];
    let is_title =
        |row: &ByteRecord| row.len() != header.len() || filled(row) * 2 <= filled(header);
    rows[..position].iter().all(is_title).then_some(position)
}

fn filled(row: &ByteRecord) -> usize {
    row.iter().filter(|it| !it.trim_ascii().is_empty()).count()
}

fn names(row: &ByteRecord, key: &str) -> bool {
    let cells = row.iter().filter_map(|cell| str::from_utf8(cell).ok());
    let mut cells = cells.map(str::trim);
    cells.any(|cell| cell == key || with_type(cell).is_some_and(|it| it.name == key))
}

/// The most frequent delimiter outside of quotes in the first line.
pub(super) fn delimiter(start: &[u8]) -> u8 {
    let mut counts = [(b'\t', 0), (b';', 0), (b',', 0)];
    let mut is_quoted = false;
    for byte in start.iter().skip_while(|byte| b"\r\n".contains(byte)) {
        match byte {
            b'"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            b'\r' | b'\n' => break,
            _ => {
                for (delimiter, count) in &mut counts {
                    *count += usize::from(*delimiter == *byte);
                }
            }
        }
    }
    let most = counts.into_iter().max_by_key(|(_, count)| *count);
    most.map_or(b',', |(delimiter, _)| delimiter)
}
