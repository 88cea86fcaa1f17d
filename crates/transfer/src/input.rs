//! Reads files one after the other, and passes their content to a sink.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use templates::{Function, Parameters, Template};

use crate::definition::Definition;
use crate::error::Error;
use crate::find::{self, Source};
use crate::item::Item;
use crate::pipes::{Pipes, STDIN};
use crate::receiver::Receiver;
use crate::rows::{Csv, Survey};
use crate::schema::Schema;
use crate::template::{self, Application};
use crate::text::Bytes;
use crate::{dynamodb_local, rows};

/// What kind of text the files have.
#[derive(Debug, Clone, Default)]
pub enum Format {
    /// Any of the forms of JSON, or a template in YAML.
    #[default]
    Json,
    /// CSV. [`Input::survey`] comes first, to choose the types of its columns.
    Csv(Csv),
}

/// How to read.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Replaces the table's name in the input, or selects one of several.
    pub table: Option<String>,
    /// A file that names no table gives it its own name, without `.json` and the like.
    pub names_from_files: bool,
    /// What kind of text the files have.
    pub format: Format,
    /// Items that begin in this many first lines are left out. The lines of all files count.
    pub skip: u64,
    /// The values for templates.
    pub parameters: Parameters,
    /// In a file of DynamoDB Local, an item that DynamoDB would refuse is only a warning.
    pub skips_invalid_items: bool,
}

/// Where an item or a definition begins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    /// The file's path.
    pub file: Arc<str>,
    /// The line in the file, from 1.
    pub line: u64,
    /// The number of lines before it in all files. As [`Options::skip`], it continues here.
    pub offset: u64,
    /// What messages say instead, if the file has no lines.
    pub label: Option<String>,
}

impl std::fmt::Display for Place {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.label {
            Some(label) => f.write_str(label),
            None => write!(f, "{}, line {}", self.file, self.line),
        }
    }
}

/// Takes what the input has. An error ends the reading.
pub trait Sink {
    /// Takes a table's definition, also one in a skipped line.
    fn define(&mut self, table: &str, definition: Definition, at: Place) -> Result<(), String>;
    /// Takes the tables and triggers of templates.
    fn application(&mut self, application: Application) -> Result<(), String>;
    /// Takes an item.
    fn item(&mut self, table: &str, item: Item, at: Place) -> Result<(), String>;
    /// Returns a table's keys, which give columns of CSV their types.
    fn schema(&mut self, table: &str) -> Result<Schema, String>;
    /// Returns the keys of a table that is already there. A sink without a database has none.
    fn existing(&mut self, _table: &str) -> Result<Option<Schema>, String> {
        Ok(None)
    }
    /// Takes the last page of a table's scan, if it has a continuation key.
    fn unfinished_scan(&mut self, at: Place) -> Result<(), String> {
        self.warn(format!("{at}: the scan may have more items"));
        Ok(())
    }
    /// Takes a hint that the input may be incomplete, or may not be imported as it was meant.
    fn warn(&mut self, warning: String);
}

/// The files to read.
#[derive(Debug)]
pub struct Input {
    sources: Vec<Source>,
    pipes: Pipes,
    bytes_read: Arc<AtomicU64>,
}

fn in_template(error: &templates::Error) -> Error {
    Error {
        is_checked_first: true,
        ..Error::without_place(error.to_string())
    }
}

impl Input {
    /// Lists the files in these files and folders. No path, or `-`, means standard input.
    pub fn find(paths: &[PathBuf]) -> Result<Self, Error> {
        let stdin = || Source {
            files: vec![(STDIN.into(), None)],
            ..Source::default()
        };
        let mut sources = Vec::from_iter(paths.is_empty().then(stdin));
        for path in paths {
            let before = sources.len();
            if path == Path::new(STDIN) {
                sources.push(stdin());
            } else {
                find::sources(path, 0, &mut sources)?;
            }
            if sources.len() == before && !path.join(crate::folder::EXPORT_FILE).exists() {
                return Err(Error::new(path.display(), "the folder has no files"));
            }
        }
        let mut pipes = Pipes::default();
        if paths.is_empty() || paths.iter().any(|it| it == Path::new(STDIN)) {
            let held = pipes.hold_redirected_stdin();
            held.map_err(|error| find::unreadable(Path::new(STDIN), error))?;
        }
        Ok(Self {
            sources,
            pipes,
            bytes_read: Arc::default(),
        })
    }

    /// A file that must be one of DynamoDB Local, whatever it begins with.
    pub fn of_dynamodb_local(path: PathBuf) -> Self {
        let source = Source {
            files: vec![(path, None)],
            is_database: true,
            ..Source::default()
        };
        Self {
            sources: vec![source],
            pipes: Pipes::default(),
            bytes_read: Arc::default(),
        }
    }

    /// Whether it has only files of DynamoDB Local.
    pub fn is_dynamodb_local(&self) -> bool {
        self.sources.iter().all(|it| it.is_database)
    }

    /// Whether [`read`](Self::read) may be called again. A pipe does not allow that.
    pub fn can_read_twice(&self) -> bool {
        let mut files = self.sources.iter().flat_map(|source| &source.files);
        files.all(|(path, _)| self.pipes.can_reopen(path))
    }

    /// Copies each pipe to a private file, so that the input can be read twice.
    pub fn copy_pipes(&mut self) -> Result<(), Error> {
        for (path, _) in self.sources.iter().flat_map(|source| &source.files) {
            if !self.pipes.can_reopen(path) {
                self.pipes.copy(path).map_err(|error| {
                    let advice = "give a file, or set TMPDIR to a folder with room";
                    let problem = format!("can't copy it to a temporary file: {error}; {advice}");
                    Error::new(name_of(path), problem)
                })?;
            }
        }
        Ok(())
    }

    /// The size of all files. `None` if one is a pipe.
    pub fn bytes(&self) -> Option<u64> {
        let files = self.sources.iter().flat_map(|source| &source.files);
        let sizes = files.map(|(path, _)| {
            let metadata = fs::metadata(path).ok()?;
            (metadata.is_file() && path != Path::new(STDIN)).then_some(metadata.len())
        });
        sizes.sum()
    }

    /// A counter of the bytes that were read so far.
    pub fn bytes_read(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.bytes_read)
    }

    /// Reads all files as CSV for a table with these keys. Call [`copy_pipes`](Self::copy_pipes)
    /// first. `skip` is [`Options::skip`].
    pub fn survey(&self, csv: &Csv, schema: &Schema, mut skip: u64) -> Result<Survey, Error> {
        let mut survey = Survey::new(rows::MAX_COLUMNS);
        for (path, _) in self.sources.iter().flat_map(|source| &source.files) {
            let (name, bytes) = self.open(path)?;
            let lines = survey.add(&name, bytes, csv, schema, skip)?;
            skip = skip.saturating_sub(lines);
        }
        Ok(survey)
    }

    /// Passes all definitions and items to the sink.
    pub fn read(&self, options: &Options, sink: &mut dyn Sink) -> Result<(), Error> {
        self.bytes_read.store(0, Ordering::Relaxed);
        let mut to = Receiver::new(sink, options.table.clone());
        to.parameters = Some(&options.parameters);
        to.skip = options.skip;
        let names = self.sources.iter().filter_map(|it| it.name.clone());
        to.selection.announce(names);
        let (templates, others) = self.find_templates(options)?;
        to.templates(&templates, 0).map_err(|it| in_template(&it))?;
        for source in others {
            self.read_source(source, options, &mut to)?;
        }
        to.finish()
    }

    /// The functions of the templates, for each of their names.
    pub fn functions(&self, options: &Options) -> Result<BTreeMap<String, Function>, Error> {
        let (templates, _) = self.find_templates(options)?;
        templates::functions(&templates, &options.parameters).map_err(|it| in_template(&it))
    }

    /// Reads the files that are templates. Returns the other sources too.
    fn find_templates(&self, options: &Options) -> Result<(Vec<Template>, Vec<&Source>), Error> {
        let (mut templates, mut others) = (Vec::new(), Vec::new());
        for source in &self.sources {
            if let (Format::Json, None, [(path, _)]) =
                (&options.format, &source.name, &source.files[..])
                && path != Path::new(STDIN)
                && !source.is_database
                && let Some(template) = template::in_file(path, &source.origin, options.skip)?
            {
                templates.push(template);
            } else {
                others.push(source);
            }
        }
        Ok((templates, others))
    }

    fn read_source(
        &self,
        source: &Source,
        options: &Options,
        to: &mut Receiver<'_>,
    ) -> Result<(), Error> {
        if let (true, [(path, _)]) = (source.is_database, &source.files[..]) {
            to.file = path.to_string_lossy().into();
            to.offset += dynamodb_local::read(path, options, &self.bytes_read, to)?;
            return Ok(());
        }
        to.name.clone_from(&source.name);
        if let Some(name) = &source.name {
            let table = to.selection.table(Some(name));
            let table = table.map_err(Error::without_place)?;
            let Some(table) = table else { return Ok(()) };
            if let Some((file, definition)) = &source.definition {
                to.file = file.to_string_lossy().into();
                let defined = to.sink.define(&table, definition.clone(), to.place(1));
                defined.map_err(|text| Error::new(&to.file, text))?;
            }
        }
        for (path, expected) in &source.files {
            if options.names_from_files && source.name.is_none() {
                to.name = table_in_file_name(path);
            }
            let (start, before) = (to.offset, self.bytes_read.load(Ordering::Relaxed));
            self.read_file(path, &options.format, to)
                .map_err(|error| Error {
                    restart: expected.map(|_| start).or(error.restart),
                    ..error
                })?;
            if expected.is_none() && self.bytes_read.load(Ordering::Relaxed) == before {
                to.sink.warn(format!("{} is empty", to.file));
            }
            if let Some(expected) = expected.filter(|expected| *expected != to.count) {
                let text = format!(
                    "it has {} items, but the manifest says {expected}",
                    to.count
                );
                return Err(Error {
                    restart: Some(start),
                    ..Error::new(&to.file, text)
                });
            }
        }
        if source.is_whole_scan && to.lacks_next_page() {
            let text =
                "the page after this one is missing. To do without, import the folder `data`";
            return Err(Error::new(&to.file, text));
        }
        Ok(())
    }

    fn read_file(&self, path: &Path, format: &Format, to: &mut Receiver<'_>) -> Result<(), Error> {
        let (name, bytes) = self.open(path)?;
        to.read_file(name, Box::new(Counted(bytes, &self.bytes_read)), format)
    }

    /// A file's name in messages, and its bytes.
    fn open(&self, path: &Path) -> Result<(Arc<str>, Bytes<'_>), Error> {
        let name = name_of(path);
        match self.pipes.open(path) {
            Ok(file) => Ok((name, Box::new(file))),
            Err(error) => Err(Error::new(name, format!("can't read it: {error}"))),
        }
    }
}

/// What messages call a file.
fn name_of(path: &Path) -> Arc<str> {
    if path == Path::new(STDIN) {
        "standard input".into()
    } else {
        path.to_string_lossy().into()
    }
}

fn table_in_file_name(path: &Path) -> Option<String> {
    let name = path.file_name()?.to_str()?.trim_end_matches(".gz");
    Some(name.rsplit_once('.').map_or(name, |it| it.0).to_owned())
}

struct Counted<'a>(Bytes<'a>, &'a AtomicU64);

impl Read for Counted<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        self.1.fetch_add(count as u64, Ordering::Relaxed);
        Ok(count)
    }
}
