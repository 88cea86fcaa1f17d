//! Counts what the cells of a column look like, and decides its type, or refuses to.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use items::Kind;

use super::number::{self, Decimal};
use super::{shown, value_of};
use crate::item::Item;

/// The types that not every cell fits.
const STRICT_KINDS: [Kind; 8] = [
    Kind::N,
    Kind::B,
    Kind::Bool,
    Kind::L,
    Kind::M,
    Kind::SS,
    Kind::NS,
    Kind::BS,
];
/// What people and programs write for a missing value. It does not make a column text.
const PLACEHOLDERS: [&str; 10] = [
    "n/a", "#n/a", "na", "nan", "none", "#nv", "\\n", "-", "–", "?",
];

/// A cell that is not empty, without the blanks around it.
pub(super) struct Cell<'a> {
    pub(super) text: &'a str,
    pub(super) file: &'a Arc<str>,
    pub(super) line: u64,
    pub(super) quotes: Quotes,
}

/// Some programs put all text in quotes, also the headings, and no number.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Quotes {
    /// The headings have none, or the cell needs them for a delimiter.
    SayNothing,
    Present,
    Absent,
}

/// A cell for a message.
#[derive(Clone)]
pub(super) struct Example {
    pub(super) shown: String,
    pub(super) file: Arc<str>,
    pub(super) line: u64,
}

impl Cell<'_> {
    fn example(&self) -> Example {
        Example {
            shown: shown(self.text),
            file: Arc::clone(self.file),
            line: self.line,
        }
    }

    /// Keeps the first such cell.
    fn note_in(&self, first: &mut Option<Example>) {
        first.get_or_insert_with(|| self.example());
    }
}

/// Why a column has no clear meaning. Each has the cell that shows it.
pub(super) enum Doubt<'a> {
    /// The other cells have this type, or this one only shows a number.
    Misfit(&'a Example, Kind),
    /// The table's items have this type.
    Contradiction(&'a Example, Kind),
    /// The table's items have several types.
    MixedSample(&'a Example),
    /// Its quotes may mean text.
    Quoted(&'a Example),
    /// Its only mark may begin the fraction, or group the thousands.
    Unclear(&'a Example),
    /// Another cell or the user has chosen this mark.
    OtherMark(&'a Example, Decimal),
}

/// What the quotes around a number mean, in files whose headings have them too.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum QuotedNumbers {
    /// All cells have quotes.
    Numbers,
    /// Other numbers have none.
    Text,
    /// The console writes such a file if it has only strings. PowerShell writes it for all types.
    Unclear,
}

/// The cells of a column in all files. Each example is the first of its sort.
#[derive(Default)]
pub(super) struct Tally {
    first: Option<Example>,
    has_null: bool,
    text_cells: u64,
    typed_cells: u64,
    /// The type of the first typed cell.
    kind: Option<Kind>,
    /// A cell that does not fit, for the name of each type.
    misfits: BTreeMap<&'static str, Example>,
    /// Digits that mean text, like `007`.
    code: Option<Example>,
    quoted_number: Option<Example>,
    pub(super) has_unquoted_number: bool,
    needs_point: Option<Example>,
    needs_comma: Option<Example>,
    /// A number like `1.299`.
    unclear: Option<Example>,
}

impl Tally {
    /// In a download of the console, a cell without quotes is a number, however long it is.
    pub(super) fn add(&mut self, cell: &Cell<'_>, is_download: bool) {
        let text = cell.text;
        if text.eq_ignore_ascii_case("null") {
            self.has_null = true;
            return;
        }
        cell.note_in(&mut self.first);
        let is_number = self.add_mark(cell) && text.parse::<Ipv4Addr>().is_err();
        let fits_number = is_number && !number::is_code(text);
        for kind in STRICT_KINDS {
            let is_misfit = || match kind {
                Kind::N => !fits_number,
                _ => !fits(text, kind),
            };
            if !self.misfits.contains_key(kind.name()) && is_misfit() {
                self.misfits.insert(kind.name(), cell.example());
            }
        }
        let is_exact = is_download && cell.quotes == Quotes::Absent;
        let kind = if !is_number {
            kind_of(text)
        } else if fits_number && (is_exact || !number::is_long(text)) {
            Some(Kind::N)
        } else {
            cell.note_in(&mut self.code);
            None
        };
        match (kind, cell.quotes) {
            (Some(Kind::N), Quotes::Present) => cell.note_in(&mut self.quoted_number),
            (Some(Kind::N), Quotes::Absent) => self.has_unquoted_number = true,
            _ => {}
        }
        if kind.is_some() {
            self.typed_cells += 1;
            self.kind = self.kind.or(kind);
        } else if !PLACEHOLDERS.iter().any(|it| text.eq_ignore_ascii_case(it)) {
            self.text_cells += 1;
        }
    }

    /// Notes which decimal mark the cell needs. Returns whether it is a number.
    fn add_mark(&mut self, cell: &Cell<'_>) -> bool {
        match [Decimal::Point, Decimal::Comma].map(|mark| mark.read(cell.text)) {
            [None, None] => return false,
            [Some(_), None] => cell.note_in(&mut self.needs_point),
            [None, Some(_)] => cell.note_in(&mut self.needs_comma),
            [one, other] if one != other => cell.note_in(&mut self.unclear),
            _ => {}
        }
        true
    }

    /// Whether it has neither a value nor `null`.
    pub(super) fn is_empty(&self) -> bool {
        self.first.is_none() && !self.has_null
    }

    /// The cell that has made text of a column with numbers.
    pub(super) fn code(&self) -> Option<&Example> {
        self.code.as_ref()
    }

    /// The type that agrees with the cells, and with the types that the table's items have.
    pub(super) fn kind(&self, sample: &[Kind], quoted: QuotedNumbers) -> Result<Kind, Doubt<'_>> {
        let misfit = |kind: Kind| self.misfits.get(kind.name());
        match (sample, &self.first) {
            ([kind], _) => match misfit(*kind) {
                Some(cell) => Err(Doubt::Contradiction(cell, *kind)),
                None => Ok(*kind),
            },
            (_, None) => Ok(Kind::Null),
            ([], _) => self.kind_of_cells(quoted),
            (_, Some(first)) => {
                let kind = self.kind_of_cells(quoted)?;
                let fitting = sample.iter().filter(|it| misfit(**it).is_none());
                if fitting.eq([&kind]) {
                    Ok(kind)
                } else {
                    Err(Doubt::MixedSample(first))
                }
            }
        }
    }

    fn kind_of_cells(&self, quoted: QuotedNumbers) -> Result<Kind, Doubt<'_>> {
        let Some(kind) = self.kind.filter(|_| self.typed_cells >= self.text_cells) else {
            return Ok(Kind::S);
        };
        if kind == Kind::N && self.code.is_some() {
            return Ok(Kind::S);
        }
        if let Some(cell) = &self.quoted_number {
            match quoted {
                QuotedNumbers::Numbers => {}
                QuotedNumbers::Text if !self.has_unquoted_number => return Ok(Kind::S),
                _ => return Err(Doubt::Quoted(cell)),
            }
        }
        match self.misfits.get(kind.name()) {
            Some(cell) => Err(Doubt::Misfit(cell, kind)),
            None => Ok(kind),
        }
    }

    /// The decimal mark that one of its cells needs.
    pub(super) fn own_mark(&self) -> Option<Decimal> {
        let point = self.needs_point.as_ref().map(|_| Decimal::Point);
        point.or(self.needs_comma.as_ref().map(|_| Decimal::Comma))
    }

    /// The mark of its numbers: the user's, its own, or else that of the other columns.
    pub(super) fn mark(
        &self,
        given: Option<Decimal>,
        of_others: Option<Decimal>,
    ) -> Result<Decimal, Doubt<'_>> {
        let Some(mark) = given.or(self.own_mark()) else {
            return match &self.unclear {
                Some(cell) => of_others.ok_or(Doubt::Unclear(cell)),
                None => Ok(Decimal::Point),
            };
        };
        let misfit = match mark {
            Decimal::Point => &self.needs_comma,
            Decimal::Comma => &self.needs_point,
        };
        match misfit {
            Some(cell) => Err(Doubt::OtherMark(cell, mark)),
            None => Ok(mark),
        }
    }
}

fn fits(cell: &str, kind: Kind) -> bool {
    let item = value_of(cell, kind).map(|it| format!("{{\"a\":{it}}}"));
    item.is_ok_and(|it| Item::parse(&it).is_ok())
}

/// The type of a cell that is no plain number. `None` for text.
fn kind_of(cell: &str) -> Option<Kind> {
    let kinds: &[Kind] = match cell.as_bytes() {
        [b'[', ..] => &[Kind::L],
        [b'{', ..] if cell.contains('"') => &[Kind::M, Kind::SS],
        [b'{', ..] => &[Kind::M, Kind::NS],
        _ if super::boolean(cell).is_some() => return Some(Kind::Bool),
        _ if cell.parse::<Ipv4Addr>().is_ok() => return None,
        _ => return number::is_formatted(cell).then_some(Kind::N),
    };
    kinds.iter().copied().find(|kind| fits(cell, *kind))
}
