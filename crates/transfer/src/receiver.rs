//! What the readers of JSON, CSV and templates pass their finds to.

use std::collections::BTreeMap;
use std::sync::Arc;

use templates::Parameters;

use crate::definition::Definition;
use crate::error::{Error, Problem, quoted};
use crate::input::{Format, Place, Sink};
use crate::item::{Doubt, Item};
use crate::schema::Schema;
use crate::selection::Selection;
use crate::text::{self, Bytes};
use crate::{documents, rows};

/// Further attributes that may be misread get no warning of their own.
const MAX_DOUBTS: usize = 100;

/// Takes what the reader of a file finds, and passes on what is selected and not skipped.
pub(crate) struct Receiver<'a> {
    pub(crate) sink: &'a mut dyn Sink,
    /// The values for templates. Without them, a template is refused.
    pub(crate) parameters: Option<&'a Parameters>,
    pub(crate) selection: Selection,
    pub(crate) skip: u64,
    pub(crate) file: Arc<str>,
    /// The number of lines in the files before this one.
    pub(crate) offset: u64,
    /// The name that the input gives to the table of the next items.
    pub(crate) name: Option<String>,
    /// The number of items in this file so far.
    pub(crate) count: u64,
    /// For each name, the latest page of a scan, if it has a continuation key.
    unfinished: BTreeMap<Option<String>, Place>,
    warned: Vec<&'static str>,
    /// The doubts that have had their warning.
    doubted: Vec<Doubt>,
}

impl<'a> Receiver<'a> {
    /// `table` is [`Options::table`](crate::Options::table).
    pub(crate) fn new(sink: &'a mut dyn Sink, table: Option<String>) -> Self {
        Self {
            sink,
            selection: Selection::new(table),
            parameters: None,
            skip: 0,
            file: "".into(),
            offset: 0,
            name: None,
            count: 0,
            unfinished: BTreeMap::new(),
            warned: Vec::new(),
            doubted: Vec::new(),
        }
    }

    pub(crate) fn read_file(
        &mut self,
        name: Arc<str>,
        bytes: Bytes<'_>,
        format: &Format,
    ) -> Result<(), Error> {
        self.file = name;
        self.count = 0;
        let lines = match format {
            Format::Json => text::decode(bytes)
                .map_err(|error| Problem::unreadable(1, &error))
                .and_then(|text| documents::read(text, self)),
            Format::Csv(csv) => rows::read(bytes, csv, self),
        };
        let lines = lines.map_err(|problem| Error {
            restart: problem.spoils_file.then_some(self.offset),
            is_checked_first: problem.is_checked_first,
            ..Error::new(self.place(problem.line), problem.text)
        })?;
        self.offset += lines;
        Ok(())
    }

    /// Call it after the last file.
    pub(crate) fn finish(self) -> Result<(), Error> {
        for (name, at) in self.unfinished {
            if name.is_none_or(|it| self.selection.mentioned(&it).is_some()) {
                let taken = self.sink.unfinished_scan(at.clone());
                taken.map_err(|text| Error::new(at, text))?;
            }
        }
        Ok(())
    }

    /// Whether the latest page of the present table's scan has a continuation key.
    pub(crate) fn lacks_next_page(&self) -> bool {
        self.unfinished.contains_key(&self.name)
    }

    pub(crate) fn place(&self, line: u64) -> Place {
        Place {
            file: Arc::clone(&self.file),
            line,
            offset: self.offset + line - 1,
            label: None,
        }
    }

    /// How many first lines of this file are left out.
    pub(crate) fn skipped(&self) -> u64 {
        self.skip.saturating_sub(self.offset)
    }

    pub(crate) fn skips(&self, line: u64) -> bool {
        self.offset + line <= self.skip
    }

    /// The table for the next items. `None` if they are not selected.
    pub(crate) fn table(&mut self, line: u64) -> Result<Option<String>, Problem> {
        let table = self.selection.table(self.name.as_deref());
        table.map_err(|text| Problem::at(line, text))
    }

    pub(crate) fn schema(&mut self, line: u64) -> Result<Option<Schema>, Problem> {
        let schema = self.table(line)?.map(|table| self.sink.schema(&table));
        schema.transpose().map_err(|text| Problem::at(line, text))
    }

    pub(crate) fn define(&mut self, line: u64, definition: Definition) -> Result<(), Problem> {
        if let Some(name) = definition.name() {
            self.name = Some(name.to_owned());
        }
        let Some(table) = self.table(line)? else {
            return Ok(());
        };
        let defined = self.sink.define(&table, definition, self.place(line));
        defined.map_err(|text| Problem::at(line, text))
    }

    /// Notes the page of a scan that began in this line.
    pub(crate) fn end_page(&mut self, line: u64, has_next_page: bool) {
        if has_next_page {
            self.unfinished.insert(self.name.clone(), self.place(line));
        } else {
            self.unfinished.remove(&self.name);
        }
    }

    /// Warns only about the first line with this problem.
    pub(crate) fn warn_once(&mut self, line: u64, problem: &'static str) {
        if !self.warned.contains(&problem) {
            self.warned.push(problem);
            self.sink.warn(format!("{}: {problem}", self.place(line)));
        }
    }

    /// Takes valid JSON.
    pub(crate) fn item(&mut self, line: u64, json: &str) -> Result<(), Problem> {
        self.item_with(line, json, Item::parse)
    }

    pub(crate) fn item_with(
        &mut self,
        line: u64,
        json: &str,
        parse: fn(&str) -> Result<Item, String>,
    ) -> Result<(), Problem> {
        self.count += 1;
        if self.skips(line) {
            return Ok(());
        }
        let Some(table) = self.table(line)? else {
            return Ok(());
        };
        let mut item = parse(json).map_err(|text| Problem::at(line, text))?;
        for doubt in std::mem::take(&mut item.doubts) {
            self.warn_of(line, doubt);
        }
        let taken = self.sink.item(&table, item, self.place(line));
        taken.map_err(|text| Problem::at(line, text))
    }

    /// Warns only about the first line with this doubt.
    fn warn_of(&mut self, line: u64, doubt: Doubt) {
        if self.doubted.contains(&doubt) {
            return;
        }
        if self.doubted.len() == MAX_DOUBTS {
            return self.warn_once(line, "further attributes may be misread in the same way");
        }
        self.sink.warn(format!(
            "{}: attribute {} has an object that looks like {}, but is imported as a map. To store \
             what it stands for, write the whole item in DynamoDB's JSON",
            self.place(line),
            quoted(&doubt.attribute.escape_debug().to_string()),
            doubt.meaning
        ));
        self.doubted.push(doubt);
    }
}
