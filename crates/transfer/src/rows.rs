//! Reads CSV. The header names the attributes, and an empty cell is an absent attribute.
//!
//! The files are read twice. The [`Survey`] chooses the types, and then [`read`] makes the items.

mod download;
mod guess;
mod heading;
mod layout;
mod number;
mod questions;
mod survey;
mod totals;
mod watch;

use std::collections::BTreeSet;

use csv::{ByteRecord, Reader, ReaderBuilder};
use encoding_rs::Encoding;
use items::Kind;

use self::heading::{TypedHeading, with_type};
use self::layout::{Layout, delimiter};
pub use self::number::Decimal;
pub use self::survey::{Choices, Proposal, Survey};
use self::watch::{Rows, Start};
use crate::error::{Problem, quoted};
use crate::item::{self, Item};
use crate::receiver::Receiver;
use crate::schema::Schema;
use crate::text::{self, Bytes};
use crate::{json, shape};

/// The longest row. Each of its cells needs 8 bytes more.
const MAX_ROW_BYTES: usize = 4 << 20;
pub(crate) const MAX_COLUMNS: usize = 65_536;
/// How much of the file is searched for the delimiter and the header.
const HEADER_BYTES: u64 = 64 << 10;
const MISQUOTED: &str = "text follows a closing quote: quote the whole cell, and double its quotes";
const PADDED: &str = "a blank follows each delimiter, and stays in the strings";
const NO_UTF_8: &str = "the text is not UTF-8";
/// The words of spreadsheets in English, German, French and Spanish.
const TRUE: [&str; 4] = ["true", "wahr", "vrai", "verdadero"];
const FALSE: [&str; 4] = ["false", "falsch", "faux", "falso"];

/// How to read CSV.
#[derive(Debug, Clone, Default)]
pub struct Csv {
    /// The types that the user has named.
    pub types: Vec<(String, Kind)>,
    /// Whether each column without a named type has strings.
    pub is_all_text: bool,
    /// The decimal mark that the user has named.
    pub decimal: Option<Decimal>,
    /// The encoding of files without a byte order mark, if it is not UTF-8.
    pub encoding: Option<&'static Encoding>,
    /// The result of the first pass. A column that it lacks has strings, unless its type is named.
    pub choices: Choices,
}

struct Column {
    name: String,
    /// The type that the user, the heading or the table has named.
    named: Option<Kind>,
    has_typed_heading: bool,
    /// Whether its heading says that it has several types.
    is_mixed: bool,
    kind: Kind,
    mark: Decimal,
}

/// Whether a file looks as the console's Download writes it.
#[derive(Clone, Copy, PartialEq)]
enum Form {
    Foreign,
    Download,
    /// Its headings have types. In a column of text, only NULL and a missing value have no quotes.
    TypedDownload,
}

/// A file, at one of its rows.
struct File<'a> {
    reader: Reader<Rows<'a>>,
    layout: Layout,
    columns: Vec<Column>,
    has_quoted_headings: bool,
    /// Whether a blank follows each delimiter of the header. It then belongs to the delimiter.
    is_padded: bool,
    form: Form,
    row: ByteRecord,
    start: Start,
}

impl<'a> File<'a> {
    /// Reads up to the header, which is then the present row.
    fn open(bytes: Bytes<'a>, csv: &Csv, schema: &Schema) -> Result<Self, Problem> {
        let unreadable = |error: std::io::Error| Problem::unreadable(1, &error);
        let bytes = text::unzip(bytes).map_err(unreadable)?;
        let (raw, bytes) = text::peek(bytes, 64).map_err(unreadable)?;
        if let Some(reason) = shape::binary(&raw) {
            return Err(Problem::at(1, reason));
        }
        let text = text::decode_from(bytes, csv.encoding).map_err(unreadable)?;
        let mut start = Vec::new();
        let text = text::peek_into(text, HEADER_BYTES, &mut start).map_err(|error| {
            let line = start.split(|byte| *byte == b'\n').count();
            Problem::unreadable(line as u64, &error)
        })?;
        let layout = Layout::of(&start, schema);
        let rows_above = usize::from(layout.has_hint) + layout.title_rows;
        let mut builder = ReaderBuilder::new();
        builder.delimiter(layout.delimiter).has_headers(false);
        let rows = Rows::new(text, layout.delimiter);
        let mut file = Self {
            reader: builder.flexible(true).from_reader(rows),
            layout,
            columns: Vec::new(),
            has_quoted_headings: false,
            is_padded: false,
            form: Form::Foreign,
            row: ByteRecord::new(),
            start: Start::default(),
        };
        for _ in 0..rows_above {
            file.next_row()?;
        }
        if let Some(line) = file.next_row()? {
            file.has_quoted_headings = (0..file.row.len()).all(|it| file.start.is_quoted(it));
            let has_blank = |it| file.row[it].starts_with(b" ") && !file.start.is_quoted(it);
            file.is_padded = (1..file.row.len()).all(has_blank);
            let all_types_are = |is_ours| {
                let cells = file.row.iter().map(|it| str::from_utf8(it).ok());
                let mut headings = cells.map(|it| typed_heading(it?, schema));
                headings.all(|it| it.is_some_and(|it| it.is_ours == is_ours))
            };
            let is_download = file.has_quoted_headings
                && !all_types_are(false)
                && raw.starts_with(texts::BOM)
                && file.layout.delimiter == b','
                && start.windows(3).any(|it| it == b"\"\r\n");
            if is_download {
                file.form = if all_types_are(true) {
                    Form::TypedDownload
                } else {
                    Form::Download
                };
                download::remove_apostrophes(&mut file.row);
            }
            file.columns = columns(&file, csv, schema).map_err(|it| Problem::at(line, it))?;
        }
        Ok(file)
    }

    fn is_download(&self) -> bool {
        self.form != Form::Foreign
    }

    /// Goes to the next row that has any text, and returns its line.
    fn next_row(&mut self) -> Result<Option<u64>, Problem> {
        loop {
            let result = self.reader.read_byte_record(&mut self.row);
            self.start = self.reader.get_mut().take_start();
            let line = self.start.line;
            if !result.map_err(|error| Problem::unreadable(line, &error))? {
                return Ok(None);
            }
            if self.is_download() {
                download::remove_apostrophes(&mut self.row);
            }
            // A download has a row for each item, and a key may consist of blanks.
            if self.form == Form::TypedDownload && self.start.is_quoted(0)
                || !self.row.as_slice().trim_ascii().is_empty()
            {
                return Ok(Some(line));
            }
        }
    }

    /// The cells of the present row, one for each column.
    fn cells(&self) -> Result<Vec<&str>, String> {
        let (row, columns) = (&self.row, &self.columns);
        if self.start.is_misquoted {
            return Err(MISQUOTED.to_owned());
        }
        if row.len() != columns.len() {
            let (cells, columns) = (row.len(), columns.len());
            return Err(format!(
                "the row has {cells} cells, but the first has {columns}"
            ));
        }
        let is_name = |(cell, Column { name, .. }): (&[u8], &Column)| {
            let cell = str::from_utf8(cell).unwrap_or_default();
            let cell = cell.trim_matches(['\u{feff}', '"', ' ']);
            cell == name || with_type(cell).is_some_and(|it| it.name == name)
        };
        if columns.len() > 1 && row.iter().zip(columns).all(is_name) {
            return Err("the row repeats the names of the columns: remove it".to_owned());
        }
        let mut cells = Vec::new();
        for (position, cell) in row.iter().enumerate() {
            let mut cell = str::from_utf8(cell).map_err(|_| NO_UTF_8)?;
            if self.is_padded && position > 0 && !self.start.is_quoted(position) {
                cell = cell.strip_prefix(' ').unwrap_or(cell);
                if cell.starts_with('"') {
                    return Err("a blank stands before an opening quote: remove it".to_owned());
                }
            }
            if columns[position].name.is_empty() && !cell.trim().is_empty() {
                return Err(format!(
                    "{} is in column {}, which has no heading: name or remove that column",
                    shown(cell),
                    position + 1
                ));
            }
            cells.push(cell);
        }
        Ok(cells)
    }

    /// A cell of the present row in DynamoDB's JSON. `None` if the item lacks this attribute.
    fn value(
        &self,
        position: usize,
        cell: &str,
        column: &Column,
    ) -> Result<Option<String>, String> {
        let mut kind = column.kind;
        let cell = if kind == Kind::S { cell } else { cell.trim() };
        let mut is_absent = cell.is_empty() || column.name.is_empty();
        if self.form == Form::TypedDownload && matches!(kind, Kind::S | Kind::B) {
            if self.start.is_quoted(position) {
                is_absent = false;
            } else if cell == "null" {
                kind = Kind::Null;
            }
        }
        if is_absent {
            return Ok(None);
        }
        let number = (kind == Kind::N).then(|| column.mark.read(cell)).flatten();
        value_of(number.as_deref().unwrap_or(cell), kind, self.is_download()).map(Some)
    }

    /// The number of lines so far.
    fn lines(&self) -> u64 {
        self.reader.get_ref().lines()
    }
}

/// Returns the number of lines.
pub(crate) fn read(bytes: Bytes<'_>, csv: &Csv, to: &mut Receiver<'_>) -> Result<u64, Problem> {
    let Some(schema) = to.schema(1)? else {
        return Ok(0);
    };
    let mut file = File::open(bytes, csv, &schema)?;
    let has_padded_headings = file.row.iter().skip(1).any(|it| it.starts_with(b" "));
    while let Some(line) = file.next_row()? {
        if to.skips(line) {
            continue;
        }
        let item = file.cells().and_then(|it| item_of(&it, &file));
        let item = item.map_err(|text| Problem::at(line, text))?;
        if !file.is_padded && is_padded(&file.row, &file.columns, has_padded_headings) {
            to.warn_once(line, PADDED);
        }
        to.item(line, &item)?;
    }
    Ok(file.lines())
}

/// Whether a file that begins like this is probably CSV.
pub(crate) fn is_likely(file: &str, start: &[u8]) -> bool {
    let start = &start[..start.len().min(HEADER_BYTES as usize)];
    if start
        .iter()
        .any(|it| it.is_ascii_control() && !it.is_ascii_whitespace())
    {
        return false;
    }
    let file = file.to_ascii_lowercase();
    let extension = file.trim_end_matches(".gz").rsplit('.').next();
    if matches!(extension, Some("csv" | "tsv")) || start.starts_with(b"sep=") {
        return true;
    }
    let is_heading = |cell: &[u8]| {
        let has_open_bracket = cell.contains(&b'(') != cell.contains(&b')');
        cell.len() <= 64 && !has_open_bracket && !cell.iter().any(|it| b"<{=".contains(it))
    };
    let mut builder = ReaderBuilder::new();
    let mut reader = builder.delimiter(delimiter(start)).from_reader(start);
    let has_headings =
        (reader.byte_headers()).is_ok_and(|it| it.len() > 1 && it.iter().all(is_heading));
    // The parser refuses a row with another number of cells.
    has_headings && reader.byte_records().next().is_none_or(|it| it.is_ok())
}

/// The columns that the file's present row names.
fn columns(file: &File<'_>, csv: &Csv, schema: &Schema) -> Result<Vec<Column>, String> {
    let header = &file.row;
    let types = &csv.types[..];
    if header.len() > MAX_COLUMNS {
        return Err("there are more than 65,536 columns".to_owned());
    }
    let (mut columns, mut names) = (Vec::new(), BTreeSet::new());
    let cells = header.iter().map(str::from_utf8);
    let mut cells: Vec<_> = cells.collect::<Result<_, _>>().map_err(|_| NO_UTF_8)?;
    if file.form != Form::TypedDownload {
        cells = cells.into_iter().map(str::trim).collect();
    }
    // A single name like `volume (L)` is only a name.
    let mut headings = cells.iter().filter(|cell| !cell.is_empty());
    let untyped = headings.find(|cell| typed_heading(cell, schema).is_none());
    for cell in &cells {
        let declared = with_type(cell).filter(|_| untyped.is_none());
        let name = declared.map_or(*cell, |it| it.name);
        if !names.insert(name) && !name.is_empty() {
            return Err(format!("two columns are named {}", quoted(name)));
        }
        let given = types.iter().find(|it| it.0 == name).map(|it| it.1);
        let given = given.or(declared.and_then(|it| it.kind));
        let known = given.or_else(|| schema.type_of(name));
        let known = known.or(csv.is_all_text.then_some(Kind::S));
        let chosen = csv.choices.kinds.get(name).copied();
        columns.push(Column {
            name: name.to_owned(),
            named: known,
            has_typed_heading: declared.is_some(),
            is_mixed: declared.is_some_and(|it| it.kind.is_none()),
            kind: known.or(chosen).unwrap_or(Kind::S),
            mark: csv.choices.marks.get(name).copied().unwrap_or_default(),
        });
    }
    for (needed, by) in [(&schema.keys[..], "the table's key"), (types, "--types")] {
        if let Some((name, _)) = needed.iter().find(|it| !names.contains(it.0.as_str())) {
            let mut declared = cells.iter().filter_map(|cell| with_type(cell));
            if let Some(cell) = untyped
                && declared.any(|it| it.name == name.as_str())
            {
                let cell = quoted(cell);
                return Err(format!(
                    "column {cell} has no type: give one to all columns, or to none"
                ));
            }
            let name = quoted(name);
            let found: Vec<_> = cells.iter().take(10).map(|it| quoted(it)).collect();
            let more = if cells.len() > found.len() {
                ", …"
            } else {
                ""
            };
            let found = found.join(", ");
            return Err(format!(
                "this row must name the column {name}, for {by}, but has {found}{more}"
            ));
        }
    }
    Ok(columns)
}

/// `None` also if what looks like a type is a part of a key's name.
fn typed_heading<'a>(cell: &'a str, schema: &Schema) -> Option<TypedHeading<'a>> {
    with_type(cell).filter(|_| schema.keys.iter().all(|(name, _)| name != cell))
}

/// Whether a blank follows each delimiter, and one of them begins a string. Before a quoted cell
/// there is none, so the headings tell too.
fn is_padded(row: &ByteRecord, columns: &[Column], has_padded_headings: bool) -> bool {
    let mut cells = row.iter().zip(columns).skip(1);
    (has_padded_headings || row.iter().skip(1).all(|cell| cell.starts_with(b" ")))
        && cells.any(|(cell, column)| column.kind == Kind::S && cell.starts_with(b" "))
}

/// The row in DynamoDB's JSON.
fn item_of(cells: &[&str], file: &File<'_>) -> Result<String, String> {
    let mut item = String::with_capacity(2 * file.row.as_slice().len());
    item.push('{');
    for (position, (cell, column)) in cells.iter().zip(&file.columns).enumerate() {
        let name = &column.name;
        let value = file.value(position, cell, column);
        if let Some(value) = value.map_err(|text| format!("column {}: {text}", quoted(name)))? {
            let comma = if item.len() > 1 { "," } else { "" };
            item.extend([comma, &json::quote(name), ":", &value]);
        }
    }
    item.push('}');
    Ok(item)
}

fn boolean(cell: &str) -> Option<bool> {
    let is_in = |words: [&str; 4]| words.iter().any(|it| cell.eq_ignore_ascii_case(it));
    (is_in(TRUE) || is_in(FALSE)).then(|| is_in(TRUE))
}

/// The beginning of a cell or a name, for a message of one line.
fn shown(text: &str) -> String {
    quoted(text).replace(char::is_control, " ")
}

/// Lists, maps and sets are JSON, with or without types inside.
fn value_of(cell: &str, kind: Kind, is_download: bool) -> Result<String, String> {
    let is = |word: &str| cell.eq_ignore_ascii_case(word);
    let is_json = |bracket| cell.starts_with(bracket) && json::check(cell).is_ok();
    let is_plain = is_download && download::has_object(cell);
    // `null` is also a string, and valid base64.
    let may_be_null = !matches!(kind, Kind::S | Kind::B);
    let kind = if may_be_null && is("null") {
        Kind::Null
    } else {
        kind
    };
    let content = match kind {
        Kind::S | Kind::N | Kind::B => json::quote(cell),
        Kind::Bool if let Some(value) = boolean(cell) => value.to_string(),
        Kind::Null if is("null") || is("true") => "true".to_owned(),
        Kind::L if is_json('[') => {
            if is_plain || !json::elements(cell).all(|it| item::typed(it).is_some()) {
                return Item::with_types(cell);
            }
            cell.to_owned()
        }
        Kind::M if is_json('{') => {
            if is_plain || !shape::has_types(cell) {
                return Item::with_types(cell);
            }
            cell.to_owned()
        }
        // AWS's older console writes `{ "a", "b" }`.
        Kind::SS | Kind::NS | Kind::BS if cell.starts_with('{') && cell.ends_with('}') => {
            return value_of(
                &format!("[{}]", &cell[1..cell.len() - 1]),
                kind,
                is_download,
            );
        }
        Kind::SS | Kind::NS | Kind::BS if is_json('[') => {
            let mut set = String::from("[");
            for member in json::elements(cell) {
                let member = item::typed(member).map_or(member, |(_, content)| content);
                let is_number = member.starts_with(|it: char| it == '-' || it.is_ascii_digit());
                let quote = if is_number { "\"" } else { "" };
                set.extend([if set.len() > 1 { "," } else { "" }, quote, member, quote]);
            }
            set + "]"
        }
        _ => return Err(format!("{} is no {}", quoted(cell), kind.name())),
    };
    Ok(["{\"", kind.name(), "\":", &content, "}"].concat())
}
