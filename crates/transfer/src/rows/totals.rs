//! Notices a last row that has sums, and is no item.

use super::File;
use super::number::Decimal;
use crate::error::{Error, Topic};

/// What spreadsheets and people write before their sums.
const LABELS: [&str; 7] = [
    "total",
    "totals",
    "grand total",
    "sum",
    "summe",
    "gesamt",
    "gesamtergebnis",
];

/// A row with a word like `Total`, and then only numbers.
pub(super) struct Totals {
    /// The file and the line.
    place: String,
    /// Those of its numbers' columns that have no named type. There is at least one.
    pub(super) columns: Vec<String>,
}

impl Totals {
    /// `cells` is the file's present row.
    pub(super) fn in_row(name: &str, file: &File<'_>, cells: &[&str]) -> Option<Self> {
        let cells = cells.iter().map(|it| it.trim()).zip(&file.columns);
        let mut filled = cells.filter(|(cell, _)| !cell.is_empty());
        let label = filled.next()?.0.trim_end_matches(':');
        let is_number = |cell| {
            let marks = [Decimal::Point, Decimal::Comma];
            marks.iter().any(|mark| mark.read(cell).is_some())
        };
        if file.is_download()
            || !LABELS.iter().any(|it| label.eq_ignore_ascii_case(it))
            || !filled.clone().all(|(cell, _)| is_number(cell))
        {
            return None;
        }
        let unnamed = filled.filter(|(_, column)| column.named.is_none());
        let columns: Vec<_> = unnamed.map(|(_, column)| column.name.clone()).collect();
        (!columns.is_empty()).then(|| Self {
            place: format!("{name}, line {}", file.start.line),
            columns,
        })
    }

    pub(super) fn question(self) -> Error {
        let column = self.columns.into_iter().next().unwrap_or_default();
        let flags = "remove it. If it is an item, name the types of its numbers with --types";
        Error::new(self.place, "the last row looks like totals").asking(Topic::Type(column), flags)
    }
}
