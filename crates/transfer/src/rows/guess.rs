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
    /// Whether its file has the form that the console's Download gives it.
    pub(super) is_download: bool,
    /// Whether its file has a form in which programs write points only before fractions.
    pub(super) has_usual_point: bool,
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

    /// In a download, a cell without quotes is a number as DynamoDB writes it, however long.
    fn is_exact(&self) -> bool {
        self.is_download && self.quotes == Quotes::Absent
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
    /// Its heading says that the column has several types.
    MixedColumn(&'a Example),
    /// Its quotes may mean text.
    Quoted(&'a Example),
    /// A download writes this type and a string in the same way.
    Downloaded(&'a Example, Kind),
    /// It is a download's fraction, but the column's mark is the comma.
    Exact(&'a Example),
    /// Its only mark may begin the fraction, or group the thousands.
    Unclear(&'a Example),
    /// Another cell or the user has chosen this mark.
    OtherMark(&'a Example, Decimal),
}

impl<'a> Doubt<'a> {
    pub(super) fn cell(&self) -> &'a Example {
        match *self {
            Self::Misfit(cell, _)
            | Self::Contradiction(cell, _)
            | Self::MixedSample(cell)
            | Self::MixedColumn(cell)
            | Self::Quoted(cell)
            | Self::Downloaded(cell, _)
            | Self::Exact(cell)
            | Self::Unclear(cell)
            | Self::OtherMark(cell, _) => cell,
        }
    }
}

/// What the quotes around a number mean, in a file whose headings have them too.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum QuotedNumbers {
    /// All cells have quotes.
    Numbers,
    /// Other values have none.
    Text,
    /// The console writes such a file if it has only strings. PowerShell writes it for all types.
    /// Or only missing values have none, which programs of both sorts write.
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
    /// A number in quotes in the present file, whose end tells what they mean.
    quoted_number: Option<Example>,
    quoted_as_text: Option<Example>,
    quoted_unclearly: Option<Example>,
    has_unquoted_number: bool,
    /// A cell in quotes in a download.
    downloaded: Option<Example>,
    /// A download's fraction. It says nothing about the marks of other files.
    exact_fraction: Option<Example>,
    needs_point: Option<Example>,
    needs_comma: Option<Example>,
    /// A number like `1.299`.
    unclear: Option<Example>,
    /// Whether the form of its file leaves any such number unclear.
    has_unusual_mark: bool,
}

impl Tally {
    pub(super) fn add(&mut self, cell: &Cell<'_>) {
        let text = cell.text;
        if cell.is_download && cell.quotes == Quotes::Present {
            cell.note_in(&mut self.downloaded);
        }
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
                _ => !fits(cell, kind),
            };
            if !self.misfits.contains_key(kind.name()) && is_misfit() {
                self.misfits.insert(kind.name(), cell.example());
            }
        }
        let kind = if !is_number {
            kind_of(cell)
        } else if fits_number && (cell.is_exact() || !number::is_long(text)) {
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
        } else if !is_missing(text) {
            self.text_cells += 1;
        }
    }

    /// Call it after the last cell of each file.
    pub(super) fn end_file(&mut self, quoted: QuotedNumbers) {
        let cell = self.quoted_number.take();
        let first = match quoted {
            QuotedNumbers::Numbers => return,
            QuotedNumbers::Text => &mut self.quoted_as_text,
            QuotedNumbers::Unclear => &mut self.quoted_unclearly,
        };
        *first = first.take().or(cell);
    }

    /// Notes which decimal mark the cell needs. Returns whether it is a number.
    fn add_mark(&mut self, cell: &Cell<'_>) -> bool {
        match [Decimal::Point, Decimal::Comma].map(|mark| mark.read(cell.text)) {
            [None, None] => return false,
            [Some(_), _] if cell.is_exact() && cell.text.contains('.') => {
                cell.note_in(&mut self.exact_fraction);
            }
            [Some(_), None] => cell.note_in(&mut self.needs_point),
            [None, Some(_)] => cell.note_in(&mut self.needs_comma),
            [one, other] if one != other => {
                cell.note_in(&mut self.unclear);
                self.has_unusual_mark |= !cell.has_usual_point || cell.text.contains(',');
            }
            _ => {}
        }
        true
    }

    /// Whether it has neither a value nor `null`.
    pub(super) fn is_empty(&self) -> bool {
        self.first.is_none() && !self.has_null
    }

    /// Its first value, unless that is `null`.
    pub(super) fn first(&self) -> Option<&Example> {
        self.first.as_ref()
    }

    /// The cell that has made text of a column with numbers.
    pub(super) fn code(&self) -> Option<&Example> {
        self.code.as_ref()
    }

    /// The type that agrees with the cells, and with the types that the table's items have.
    pub(super) fn kind(&self, sample: &[Kind]) -> Result<Kind, Doubt<'_>> {
        let misfit = |kind: Kind| self.misfits.get(kind.name());
        match (sample, &self.first) {
            ([kind], _) => match misfit(*kind) {
                Some(cell) => Err(Doubt::Contradiction(cell, *kind)),
                None => Ok(*kind),
            },
            (_, None) => self.unless_downloaded(Kind::Null),
            ([], _) => self.kind_of_cells(),
            (_, Some(first)) => {
                let kind = self.kind_of_cells()?;
                let fitting = sample.iter().filter(|it| misfit(**it).is_none());
                if fitting.eq([&kind]) {
                    Ok(kind)
                } else {
                    Err(Doubt::MixedSample(first))
                }
            }
        }
    }

    fn kind_of_cells(&self) -> Result<Kind, Doubt<'_>> {
        let Some(kind) = self.kind.filter(|_| self.typed_cells >= self.text_cells) else {
            return Ok(Kind::S);
        };
        if kind == Kind::N && self.code.is_some() {
            return Ok(Kind::S);
        }
        match (&self.quoted_as_text, &self.quoted_unclearly) {
            (Some(_), _) if !self.has_unquoted_number => return Ok(Kind::S),
            (Some(cell), _) | (_, Some(cell)) => return Err(Doubt::Quoted(cell)),
            (None, None) => {}
        }
        match self.misfits.get(kind.name()) {
            Some(cell) => Err(Doubt::Misfit(cell, kind)),
            None => self.unless_downloaded(kind),
        }
    }

    /// A download tells only numbers from strings.
    fn unless_downloaded(&self, kind: Kind) -> Result<Kind, Doubt<'_>> {
        match &self.downloaded {
            Some(cell) if kind != Kind::N => Err(Doubt::Downloaded(cell, kind)),
            _ => Ok(kind),
        }
    }

    /// The decimal mark that the form of the files suggests for all its unclear numbers.
    pub(super) fn usual_mark(&self) -> Option<Decimal> {
        (!self.has_unusual_mark).then_some(Decimal::Point)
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
        let mark = match (given.or(self.own_mark()), &self.unclear) {
            (Some(mark), _) => mark,
            (None, Some(cell)) => of_others.ok_or(Doubt::Unclear(cell))?,
            (None, None) => Decimal::Point,
        };
        if let (Decimal::Comma, Some(cell)) = (mark, &self.exact_fraction) {
            return Err(Doubt::Exact(cell));
        }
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

/// Whether a cell is `null` or a placeholder.
pub(super) fn is_missing(text: &str) -> bool {
    let is = |word: &str| text.eq_ignore_ascii_case(word);
    is("null") || PLACEHOLDERS.into_iter().any(is)
}

fn fits(cell: &Cell<'_>, kind: Kind) -> bool {
    let item = value_of(cell.text, kind, cell.is_download).map(|it| format!("{{\"a\":{it}}}"));
    item.is_ok_and(|it| Item::parse(&it).is_ok())
}

/// The type of a cell that is no plain number. `None` for text.
fn kind_of(cell: &Cell<'_>) -> Option<Kind> {
    let text = cell.text;
    let kinds: &[Kind] = match text.as_bytes() {
        [b'[', ..] => &[Kind::L],
        [b'{', ..] if text.contains('"') => &[Kind::M, Kind::SS],
        [b'{', ..] => &[Kind::M, Kind::NS],
        _ if super::boolean(text).is_some() => return Some(Kind::Bool),
        _ if text.parse::<Ipv4Addr>().is_ok() => return None,
        _ => return number::is_formatted(text).then_some(Kind::N),
    };
    kinds.iter().copied().find(|kind| fits(cell, *kind))
}
