//! The first pass over CSV. It reads all files, so that no write comes before a doubt.
//!
//! A type that the user, a heading or a key names comes first. For any other column, the cells and
//! a sample of the table's items must agree.

use std::collections::BTreeMap;
use std::sync::Arc;

use items::Kind;
use serde_json::Value;

use super::guess::{Cell, Doubt, QuotedNumbers, Quotes, Tally, is_missing};
use super::number::Decimal;
use super::{Csv, File, MAX_COLUMNS, shown};
use crate::error::{Error, Problem};
use crate::schema::Schema;
use crate::text::Bytes;

/// What spreadsheets and people write before their sums.
const TOTALS: [&str; 7] = [
    "total",
    "totals",
    "grand total",
    "sum",
    "summe",
    "gesamt",
    "gesamtergebnis",
];

/// How to read the columns. [`Survey::choose`] makes it.
#[derive(Debug, Clone, Default)]
pub struct Choices {
    pub(super) kinds: BTreeMap<String, Kind>,
    pub(super) marks: BTreeMap<String, Decimal>,
    /// What was chosen without the user's word, in lines for the user.
    pub remarks: Vec<String>,
}

/// What the files have.
#[derive(Default)]
pub struct Survey {
    columns: BTreeMap<String, Surveyed>,
    /// Spreadsheets write semicolons where the comma is the decimal mark.
    has_semicolons: bool,
    remarks: Vec<String>,
}

#[derive(Default)]
struct Surveyed {
    /// The type that the user, a heading or a key names.
    named: Option<Kind>,
    tally: Tally,
}

impl Survey {
    /// Reads a file, and returns the number of its lines. The first `skipped` lines count too, so
    /// that an import that continues has the same types. But they may be broken.
    pub(crate) fn add(
        &mut self,
        name: &Arc<str>,
        bytes: Bytes<'_>,
        csv: &Csv,
        schema: &Schema,
        skipped: u64,
    ) -> Result<u64, Problem> {
        let mut file = File::open(bytes, csv, schema)?;
        self.add_header(name, &file)?;
        let mut totals = None;
        let mut quoted = if file.is_download {
            QuotedNumbers::Unclear
        } else {
            QuotedNumbers::Numbers
        };
        while let Some(line) = file.next_row()? {
            match file.cells() {
                Ok(cells) => {
                    self.add_row(name, &file, &cells);
                    quoted = quoted_numbers(quoted, &file, &cells);
                    totals = has_totals(&file, &cells).then_some(line);
                }
                Err(_) if line <= skipped => {}
                Err(text) => return Err(Problem::at(line, text)),
            }
        }
        if let Some(line) = totals {
            let text = "the last row looks like totals: remove it. If it is an item, name the \
                        types of its numbers with --types";
            return Err(Problem::at(line, text));
        }
        for column in &file.columns {
            if let Some(surveyed) = self.columns.get_mut(&column.name) {
                surveyed.tally.end_file(quoted);
            }
        }
        Ok(file.lines())
    }

    fn add_header(&mut self, name: &str, file: &File<'_>) -> Result<(), Problem> {
        let line = file.start.line;
        for column in &file.columns {
            let surveyed = self.columns.entry(column.name.clone()).or_default();
            if surveyed.named != Some(Kind::N) {
                surveyed.named = column.named.or(surveyed.named);
            }
        }
        if self.columns.len() > MAX_COLUMNS {
            let text = "the files have more than 65,536 different columns: import them one by one";
            return Err(Problem::at(line, text));
        }
        if file.layout.title_rows > 0 {
            self.remarks.push(format!(
                "{name}: line {line} names the columns, and the text above it is left out"
            ));
        }
        self.has_semicolons |= file.layout.delimiter == b';';
        Ok(())
    }

    fn add_row(&mut self, name: &Arc<str>, file: &File<'_>, cells: &[&str]) {
        for (position, (text, column)) in cells.iter().zip(&file.columns).enumerate() {
            let text = text.trim();
            if !text.is_empty()
                && matches!(column.named, None | Some(Kind::N))
                && let Some(surveyed) = self.columns.get_mut(&column.name)
            {
                let cell = Cell {
                    text,
                    file: name,
                    line: file.start.line,
                    quotes: quotes(file, position, text),
                    is_download: file.is_download,
                    has_usual_point: file.is_download
                        || column.has_typed_heading && file.layout.delimiter == b',',
                };
                surveyed.tally.add(&cell);
            }
        }
    }

    /// Whether the table's items have a say in the type of any column.
    pub fn needs_sample(&self) -> bool {
        let is_open = |it: &Surveyed| it.named.is_none() && !it.tally.is_empty();
        self.columns.values().any(is_open)
    }

    /// Decides all columns. `sample` has some of the table's items, in DynamoDB's JSON.
    pub fn choose(self, csv: &Csv, sample: &[Value]) -> Result<Choices, Error> {
        let mut choices = Choices::default();
        for (name, Surveyed { named, tally }) in &self.columns {
            let kind = match named {
                Some(kind) => Ok(*kind),
                None if tally.is_empty() => continue,
                None => tally.kind(&kinds_in(sample, name)),
            };
            let kind = kind.map_err(|doubt| refusal(name, &doubt))?;
            choices.kinds.insert(name.clone(), kind);
        }
        let is_number = |name: &String| choices.kinds.get(name) == Some(&Kind::N);
        let numbers: Vec<_> = self.columns.iter().filter(|it| is_number(it.0)).collect();
        let marks = numbers.iter().filter_map(|it| it.1.tally.own_mark());
        let marks: Vec<_> = marks.collect();
        let common = self.common_mark(&marks);
        for (name, Surveyed { tally, .. }) in numbers {
            let usual = tally.usual_mark().filter(|_| marks.is_empty());
            let mark = tally.mark(csv.decimal, common.or(usual));
            let mark = mark.map_err(|doubt| refusal(name, &doubt))?;
            choices.marks.insert(name.clone(), mark);
        }
        let summary = self.summary(&choices);
        choices.remarks = self.remarks;
        choices.remarks.extend(summary);
        Ok(choices)
    }

    /// The decimal mark on which all columns of numbers agree. Between semicolons, `1.2` may be a
    /// version or a day, so it decides only its own column.
    fn common_mark(&self, marks: &[Decimal]) -> Option<Decimal> {
        let first = *marks.first()?;
        let is_odd = first == Decimal::Point && self.has_semicolons;
        (!is_odd && marks.iter().all(|it| *it == first)).then_some(first)
    }

    fn summary(&self, choices: &Choices) -> Option<String> {
        let mut parts = Vec::new();
        for (name, kind) in &choices.kinds {
            let Surveyed { named, tally } = &self.columns[name];
            let has_comma = choices.marks.get(name) == Some(&Decimal::Comma);
            let note = match tally.code() {
                _ if has_comma => " (decimal comma)".to_owned(),
                Some(cell) if *kind == Kind::S => format!(" (it has {})", cell.shown),
                _ => String::new(),
            };
            if named.is_none() || has_comma {
                parts.push(format!("{} {}{note}", shown(name), kind.name()));
            }
        }
        (!parts.is_empty()).then(|| format!("types of the columns: {}", parts.join(", ")))
    }
}

/// Whether a row has a word like `Total`, and then only numbers, one of them without a named type.
fn has_totals(file: &File<'_>, cells: &[&str]) -> bool {
    let cells = cells.iter().map(|it| it.trim()).zip(&file.columns);
    let mut filled = cells.filter(|(cell, _)| !cell.is_empty());
    let label = filled.next().map_or("", |it| it.0.trim_end_matches(':'));
    let is_number = |cell| {
        Decimal::Point
            .read(cell)
            .or(Decimal::Comma.read(cell))
            .is_some()
    };
    !file.is_download
        && TOTALS.iter().any(|it| label.eq_ignore_ascii_case(it))
        && filled.clone().all(|(cell, _)| is_number(cell))
        && filled.any(|(_, column)| column.named.is_none())
}

/// What a file's quotes mean after one more row.
fn quoted_numbers(mut quoted: QuotedNumbers, file: &File<'_>, cells: &[&str]) -> QuotedNumbers {
    for (position, text) in cells.iter().map(|it| it.trim()).enumerate() {
        if !text.is_empty() && quotes(file, position, text) == Quotes::Absent {
            if quoted == QuotedNumbers::Text || !is_missing(text) {
                return QuotedNumbers::Text;
            }
            quoted = QuotedNumbers::Unclear;
        }
    }
    quoted
}

fn quotes(file: &File<'_>, position: usize, text: &str) -> Quotes {
    let needs_them = text.as_bytes().contains(&file.layout.delimiter) && !file.is_download;
    if !file.has_quoted_headings || needs_them {
        Quotes::SayNothing
    } else if file.start.is_quoted(position) {
        Quotes::Present
    } else {
        Quotes::Absent
    }
}

/// The types of an attribute in these items. NULL goes with any type.
fn kinds_in(sample: &[Value], attribute: &str) -> Vec<Kind> {
    let values = sample.iter().filter_map(|it| it[attribute].as_object());
    let mut kinds = Vec::new();
    for kind in values.filter_map(|it| Kind::from_name(it.keys().next()?)) {
        if kind != Kind::Null && !kinds.contains(&kind) {
            kinds.push(kind);
        }
    }
    kinds
}

fn refusal(column: &str, doubt: &Doubt<'_>) -> Error {
    let (as_text, as_number) = (naming(column, Kind::S), naming(column, Kind::N));
    let or_text = format!("correct or empty the cell, or {as_text} for text");
    let (cell, problem) = match *doubt {
        Doubt::Misfit(cell, Kind::N) => (
            cell,
            format!("is no plain number, unlike what the column seems to hold: {or_text}"),
        ),
        Doubt::Misfit(cell, kind) => (
            cell,
            format!("is no {}, unlike other cells: {or_text}", kind.name()),
        ),
        Doubt::Contradiction(cell, kind) => {
            let kind = kind.name();
            (
                cell,
                format!("does not fit the type {kind}, which the table's items have: {or_text}"),
            )
        }
        Doubt::MixedSample(cell) => {
            let problem = "has no clear type, because the table's items have several";
            (
                cell,
                format!("{problem}: {as_text} for text, or name another type"),
            )
        }
        Doubt::Quoted(cell) => {
            let problem = "is in quotes, which may mean text";
            (
                cell,
                format!("{problem}: {as_text} for text, or {as_number} for numbers"),
            )
        }
        Doubt::Downloaded(cell, kind) => {
            let problem = "has no clear type, because a download puts all but numbers in quotes";
            let as_kind = naming(column, kind);
            let or_set = if kind == Kind::L {
                " (or SS, NS or BS for a set)"
            } else {
                ""
            };
            (
                cell,
                format!("{problem}: {as_kind}{or_set}, or {as_text} for text"),
            )
        }
        Doubt::Exact(cell) => {
            let problem = "has a download's decimal point, but the column has decimal commas";
            (
                cell,
                format!("{problem}: import this file alone, without --decimal"),
            )
        }
        Doubt::Unclear(cell) => {
            let problem = "may have a fraction or thousands";
            let flags =
                "add --decimal point if 1.5 is one and a half, or --decimal comma if 1,5 is";
            (cell, format!("{problem}: {flags}"))
        }
        Doubt::OtherMark(cell, mark) => {
            let mark = mark.name();
            (
                cell,
                format!("is no number with a decimal {mark}: {or_text}"),
            )
        }
    };
    Error::new(
        format!("{}, line {}", cell.file, cell.line),
        format!("{} in column {} {problem}", cell.shown, shown(column)),
    )
}

/// How the user gives a column this type. The flag is as a shell takes it.
fn naming(column: &str, kind: Kind) -> String {
    let kind = kind.name();
    if column.contains(|it: char| it == ',' || it.is_control()) {
        return format!("give each heading a type, and this one ({kind})");
    }
    let separator = if column.starts_with('-') { '=' } else { ' ' };
    let word = format!("{column}:{kind}");
    format!("add --types{separator}{}", texts::shell_word(&word))
}
