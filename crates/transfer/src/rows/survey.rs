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
use super::totals::Totals;
use super::{Column, Csv, File, questions, shown};
use crate::error::{Error, Problem};
use crate::schema::Schema;
use crate::text::Bytes;

/// How to read the columns. [`Survey::choose`] makes it.
#[derive(Debug, Clone, Default)]
pub struct Choices {
    pub(super) kinds: BTreeMap<String, Kind>,
    pub(super) marks: BTreeMap<String, Decimal>,
    /// What is left out, in lines for the user.
    pub remarks: Vec<String>,
    /// A line with the types and marks that the user has not named.
    pub summary: Option<String>,
}

/// A column, for a dialog that shows and changes its type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proposal {
    /// Its attribute.
    pub name: String,
    /// `None` if the user must name it.
    pub kind: Option<Kind>,
    /// Whether the table's items have a say in it.
    pub needs_sample: bool,
}

/// What the files have.
pub struct Survey {
    columns: BTreeMap<String, Surveyed>,
    most_columns: usize,
    /// Spreadsheets write semicolons where the comma is the decimal mark.
    has_semicolons: bool,
    /// Those at the end of the first file that has some.
    totals: Option<Totals>,
    remarks: Vec<String>,
}

#[derive(Default)]
struct Surveyed {
    /// The type that the user, a heading or a key names.
    named: Option<Kind>,
    /// Whether a heading says that it has several types.
    is_mixed: bool,
    /// How many other columns came before it.
    position: usize,
    tally: Tally,
    /// The types of its attribute in some of the table's items. NULL goes with any type.
    sampled: Vec<Kind>,
}

impl Surveyed {
    fn needs_sample(&self) -> bool {
        self.named.is_none() && !self.tally.is_empty()
    }

    /// `None` if it has neither a named type nor a value.
    fn kind(&self) -> Result<Option<Kind>, Doubt<'_>> {
        match self.tally.first() {
            _ if !self.needs_sample() => Ok(self.named),
            Some(cell) if self.is_mixed => Err(Doubt::MixedColumn(cell)),
            _ => self.tally.kind(&self.sampled).map(Some),
        }
    }
}

impl Survey {
    pub(crate) fn new(most_columns: usize) -> Self {
        Self {
            columns: BTreeMap::new(),
            most_columns,
            has_semicolons: false,
            totals: None,
            remarks: Vec::new(),
        }
    }

    /// Reads a file, and returns the number of its lines. The first `skipped` lines count too, so
    /// that an import that continues has the same types. But they may be broken.
    pub(crate) fn add(
        &mut self,
        name: &Arc<str>,
        bytes: Bytes<'_>,
        csv: &Csv,
        schema: &Schema,
        skipped: u64,
    ) -> Result<u64, Error> {
        let lines = File::open(bytes, csv, schema).and_then(|it| self.add_file(name, it, skipped));
        lines.map_err(|problem| questions::of_row(name, &problem))
    }

    fn add_file(
        &mut self,
        name: &Arc<str>,
        mut file: File<'_>,
        skipped: u64,
    ) -> Result<u64, Problem> {
        self.add_header(name, &file)?;
        let mut totals = None;
        let mut quoted = if file.is_download() {
            QuotedNumbers::Unclear
        } else {
            QuotedNumbers::Numbers
        };
        let mut tallies = self.tallies_of(&file);
        while let Some(line) = file.next_row()? {
            match file.cells() {
                Ok(cells) => {
                    add_row(name, &file, &cells, &mut tallies);
                    quoted = quoted_numbers(quoted, &file, &cells);
                    totals = Totals::in_row(name, &file, &cells);
                }
                Err(_) if line <= skipped => {}
                Err(text) => return Err(Problem::at(line, text)),
            }
        }
        for tally in tallies.into_iter().flatten() {
            tally.end_file(quoted);
        }
        self.totals = self.totals.take().or(totals);
        Ok(file.lines())
    }

    fn add_header(&mut self, name: &str, file: &File<'_>) -> Result<(), Problem> {
        let line = file.start.line;
        for column in file.columns.iter().filter(|it| !it.name.is_empty()) {
            let position = self.columns.len();
            let surveyed = self.columns.entry(column.name.clone());
            let surveyed = surveyed.or_insert_with(|| Surveyed {
                position,
                ..Surveyed::default()
            });
            if surveyed.named != Some(Kind::N) {
                surveyed.named = column.named.or(surveyed.named);
            }
            surveyed.is_mixed |= column.is_mixed;
            if self.columns.len() > self.most_columns {
                let most = self.most_columns;
                let text = format!("there are more than {most} different columns");
                return Err(Problem::at(line, text));
            }
        }
        if file.layout.title_rows > 0 {
            self.remarks.push(format!(
                "{name}: line {line} names the columns, and the text above it is left out"
            ));
        }
        self.has_semicolons |= file.layout.delimiter == b';';
        Ok(())
    }

    /// For each column of the file, its tally if it needs one.
    fn tallies_of(&mut self, file: &File<'_>) -> Vec<Option<&mut Tally>> {
        let mut by_name: BTreeMap<_, _> = self.columns.iter_mut().collect();
        let tally = |column: &Column| {
            let needs_tally = matches!(column.named, None | Some(Kind::N));
            let surveyed = by_name.remove(&column.name).filter(|_| needs_tally)?;
            Some(&mut surveyed.tally)
        };
        file.columns.iter().map(tally).collect()
    }

    /// Whether the table's items have a say in the type of any column.
    pub fn needs_sample(&self) -> bool {
        self.columns.values().any(Surveyed::needs_sample)
    }

    /// Notes the types in some of the table's items, which are in DynamoDB's JSON.
    pub fn add_sample(&mut self, items: &[Value]) {
        for (name, value) in items.iter().filter_map(Value::as_object).flatten() {
            if let Some(column) = self.columns.get_mut(name)
                && let Some(kind) = value.as_object().and_then(|it| it.keys().next())
                && let Some(kind) = Kind::from_name(kind)
                && kind != Kind::Null
                && !column.sampled.contains(&kind)
            {
                column.sampled.push(kind);
            }
        }
    }

    /// The types that [`choose`](Self::choose) gives the columns, in the order of the files.
    pub fn proposals(&self) -> Vec<Proposal> {
        let mut columns: Vec<_> = self.columns.iter().collect();
        columns.sort_by_key(|(_, column)| column.position);
        let has_sum = |name: &String| self.totals.iter().any(|it| it.columns.contains(name));
        let proposal = |(name, column): (&String, &Surveyed)| Proposal {
            name: name.clone(),
            kind: match column.kind() {
                Ok(kind) if !has_sum(name) => Some(kind.unwrap_or(Kind::S)),
                _ => None,
            },
            needs_sample: column.needs_sample(),
        };
        columns.into_iter().map(proposal).collect()
    }

    /// Decides all columns.
    pub fn choose(self, csv: &Csv) -> Result<Choices, Error> {
        if let Some(totals) = self.totals {
            return Err(totals.question());
        }
        let mut choices = Choices::default();
        for (name, column) in &self.columns {
            let kind = column.kind();
            let kind = kind.map_err(|doubt| questions::of_column(name, &doubt))?;
            choices.kinds.extend(kind.map(|it| (name.clone(), it)));
        }
        let is_number = |name: &String| choices.kinds.get(name) == Some(&Kind::N);
        let numbers: Vec<_> = self.columns.iter().filter(|it| is_number(it.0)).collect();
        let marks = numbers.iter().filter_map(|it| it.1.tally.own_mark());
        let marks: Vec<_> = marks.collect();
        let common = self.common_mark(&marks);
        for (name, Surveyed { tally, .. }) in numbers {
            let usual = tally.usual_mark().filter(|_| marks.is_empty());
            let mark = tally.mark(csv.decimal, common.or(usual));
            let mark = mark.map_err(|doubt| questions::of_column(name, &doubt))?;
            choices.marks.insert(name.clone(), mark);
        }
        choices.summary = self.summary(&choices);
        choices.remarks = self.remarks;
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
            let Surveyed { named, tally, .. } = &self.columns[name];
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

fn add_row(name: &Arc<str>, file: &File<'_>, cells: &[&str], tallies: &mut [Option<&mut Tally>]) {
    for (position, (text, column)) in cells.iter().zip(&file.columns).enumerate() {
        let text = text.trim();
        if !text.is_empty()
            && let Some(tally) = &mut tallies[position]
        {
            tally.add(&Cell {
                text,
                file: name,
                line: file.start.line,
                quotes: quotes(file, position, text),
                is_download: file.is_download(),
                has_usual_point: file.is_download()
                    || column.has_typed_heading && file.layout.delimiter == b',',
            });
        }
    }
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
    let needs_them = text.as_bytes().contains(&file.layout.delimiter) && !file.is_download();
    if !file.has_quoted_headings || needs_them {
        Quotes::SayNothing
    } else if file.start.is_quoted(position) {
        Quotes::Present
    } else {
        Quotes::Absent
    }
}
