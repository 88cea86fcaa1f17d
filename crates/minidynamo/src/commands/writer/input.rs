//! Reads the input of `undo` and `apply` as checked lines, and several exports in the order of their periods.
//!
//! A key may occur only once in a file or an export. The keys that were seen lie in a temporary
//! database, so that memory does not grow with the input.

use std::collections::BTreeMap;
use std::path::PathBuf;

use indicatif::ProgressBar;
use ring::digest::{SHA256, digest};
use rusqlite::{Connection, params};
use transfer::changes::{Changes, Export};

use super::change::Change;
use super::check::Checker;
use super::plan::unusable_copy;
use super::shown;
use crate::failure::Failure;
use crate::moment;
use crate::output::units::grouped;

/// Lines name the length of their list. This many different lengths are compared with the input.
/// So many whole lists would have billions of lines.
const MAX_LISTS: usize = 100_000;

/// Why a line was not taken.
pub(super) enum Stop {
    /// The line is wrong in this way.
    Line(String),
    Other(Failure),
}

pub(super) type Take<'a> = dyn FnMut(Change) -> Result<(), Stop> + 'a;

/// Passes each line to `take`. Returns what says that lines are missing.
pub(super) fn read(
    paths: &[PathBuf],
    checker: &Checker<'_>,
    take: &mut Take<'_>,
) -> Result<Vec<String>, Failure> {
    let inputs = find(paths, checker)?;
    let seen = Seen::new().map_err(|error| unusable_copy(&error))?;
    let mut lists = Lists::default();
    let bar = ProgressBar::new_spinner().with_message("checking the input");
    for (number, input) in (0_u32..).zip(&inputs) {
        let mut add = |text: &str| {
            bar.inc(1);
            let line = checker
                .check(text, input.export.as_ref())
                .map_err(Stop::Line)?;
            lists.add(line.list_length);
            seen.add(number, &line.change)?;
            take(line.change)
        };
        let mut other = None;
        let read = input.read(&mut |_, _, text| match add(text) {
            Ok(()) => Ok(()),
            Err(Stop::Line(problem)) => Err(problem),
            Err(Stop::Other(failure)) => Err(other.insert(failure).message.clone()),
        });
        read.map_err(|error| other.unwrap_or_else(|| Failure::usage(error.message)))?;
    }
    // A manifest has the number of its export's lines.
    if inputs.iter().all(|it| it.export.is_some()) {
        return Ok(Vec::new());
    }
    Ok(lists.gaps())
}

/// The inputs, in the order of their periods.
fn find(paths: &[PathBuf], checker: &Checker<'_>) -> Result<Vec<Changes>, Failure> {
    let mut inputs = Vec::new();
    for path in paths {
        let input = Changes::find(path).map_err(|error| Failure::usage(error.message))?;
        inputs.push((shown(&path.display().to_string()), input));
    }
    if inputs.len() > 1 {
        let mut periods = Vec::new();
        for (name, input) in inputs {
            periods.push((Period::of(&name, input.export.as_ref())?, input));
        }
        periods.sort_by_key(|(period, _)| period.from);
        for pair in periods.windows(2) {
            pair[0].0.check_next(&pair[1].0).map_err(Failure::usage)?;
        }
        inputs = periods
            .into_iter()
            .map(|(period, input)| (period.name, input))
            .collect();
    }
    for (name, input) in &inputs {
        if let Some(export) = &input.export {
            let taken = checker.check_view(&export.view);
            taken.map_err(|problem| Failure::usage(format!("{name}: {problem}")))?;
        }
    }
    Ok(inputs.into_iter().map(|(_, input)| input).collect())
}

/// One of several exports.
struct Period {
    name: String,
    export: Export,
    from: u64,
    to: u64,
}

impl Period {
    fn of(name: &str, export: Option<&Export>) -> Result<Self, Failure> {
        let refused = |problem| Failure::usage(format!("{name} {problem}"));
        let export = export.ok_or_else(|| {
            refused(
                "is a file, which names no period: take one file at a time, apply the earliest first, and undo the latest first",
            )
        })?;
        let time = |text: &Option<String>| {
            let millis = text.as_deref().and_then(|it| moment::parse_fixed(it).ok());
            millis.ok_or_else(|| refused("lacks exportFromTime or exportToTime: download it again"))
        };
        Ok(Self {
            name: name.to_owned(),
            export: export.clone(),
            from: time(&export.from_time)?,
            to: time(&export.to_time)?,
        })
    }

    fn check_next(&self, next: &Self) -> Result<(), String> {
        let both = format!("{} and {}", self.name, next.name);
        let end = moment::format(self.to);
        let start = moment::format(next.from);
        if self.export.table_id != next.export.table_id {
            Err(format!("{both} are exports of different tables"))
        } else if self.export.view != next.export.view {
            Err(format!(
                "{both} have different views: take them one at a time"
            ))
        } else if self.to < next.from {
            Err(format!(
                "there is a gap between {both}: add an export from {end} to {start}"
            ))
        } else if self.to > next.from {
            Err(format!(
                "{both} overlap: the first ends at {end}, and the second begins at {start}"
            ))
        } else {
            Ok(())
        }
    }
}

/// The keys so far, each with the number of its last input.
struct Seen(Connection);

impl Seen {
    fn new() -> rusqlite::Result<Self> {
        // Without a name, SQLite keeps the database in a private file in TMPDIR, and deletes it.
        let database = Connection::open("")?;
        database.execute_batch(
            "PRAGMA journal_mode = OFF;
             BEGIN;
             CREATE TABLE seen (key BLOB PRIMARY KEY, input INTEGER) WITHOUT ROWID;",
        )?;
        Ok(Self(database))
    }

    /// Fails if this input has had the key already.
    fn add(&self, input: u32, change: &Change) -> Result<(), Stop> {
        let mut insert = self.0.prepare_cached(
            "INSERT INTO seen VALUES (?1, ?2) ON CONFLICT DO UPDATE SET input = ?2 WHERE input < ?2",
        )?;
        if insert.execute(params![sorted_key(change), input])? == 0 {
            return Err(Stop::Line(format!(
                "the key {} occurs twice: take one period at a time, and undo the latest first",
                change.shown_key()
            )));
        }
        Ok(())
    }
}

/// Stands for a line's key in a database. Lists are in the order of the partition keys' hashes, so
/// successive keys share a page.
pub(super) fn sorted_key(change: &Change) -> Vec<u8> {
    let mut key = change.key.hash().0.to_be_bytes().to_vec();
    key.extend_from_slice(&digest(&SHA256, change.keys.as_bytes()).as_ref()[..16]);
    key
}

impl From<Stop> for Failure {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Line(problem) => Self::usage(problem),
            Stop::Other(failure) => failure,
        }
    }
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Other(failure)
    }
}

impl From<rusqlite::Error> for Stop {
    fn from(error: rusqlite::Error) -> Self {
        Self::Other(unusable_copy(&error))
    }
}

/// How many lines the input has of each list, by the list's length.
#[derive(Default)]
struct Lists {
    found: BTreeMap<u64, u64>,
    has_lines: bool,
}

impl Lists {
    fn add(&mut self, length: Option<u64>) {
        self.has_lines = true;
        if let Some(length) = length
            && (self.found.len() < MAX_LISTS || self.found.contains_key(&length))
        {
            *self.found.entry(length).or_default() += 1;
        }
    }

    fn gaps(&self) -> Vec<String> {
        if !self.has_lines {
            return vec!["the input is empty".to_owned()];
        }
        let gap = |(&length, &found): (&u64, &u64)| {
            // The input may join several lists of one length.
            let whole = found.checked_next_multiple_of(length)?;
            (found < whole).then(|| {
                format!(
                    "the input has {} of {} lines",
                    grouped(found),
                    grouped(whole)
                )
            })
        };
        self.found.iter().filter_map(gap).collect()
    }
}
