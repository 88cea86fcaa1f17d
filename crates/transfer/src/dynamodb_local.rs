//! Reads the file in which DynamoDB Local keeps its tables. It is an SQLite database:
//!
//! | table | content |
//! |---|---|
//! | `cf` | the version of the format |
//! | `dm` | a row for each table, with its definition |
//! | `sm` | a row for each stream |
//! | a table's own name | a row for each item, which is in the column `ObjectJSON` |
//!
//! The whole file is checked before the sink gets anything, also against the tables that are already
//! there. So a bad file leaves no half copy. Each item counts as one line.

mod definitions;
mod items;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use md5::{Digest as _, Md5};
use rusqlite::Connection;

use self::items::Table;
use crate::error::{Error, quoted};
use crate::input::{Options, Place};
use crate::receiver::Receiver;
pub use crate::sqlite::is_database;
use crate::sqlite::{self, Effort, explain};
use crate::template::Application;

const VERSIONS: [&str; 2] = ["v2.2.0", "v2.4.0"];

const FOR_READING: Effort = Effort {
    wait: Duration::from_secs(2),
    most_copied_bytes: u64::MAX,
};
/// A look at the database of another program must not hold up a start.
const FOR_A_LOOK: Effort = Effort {
    wait: Duration::ZERO,
    most_copied_bytes: 64 << 20,
};

/// Whether an SQLite database is one of DynamoDB Local. The error says why that is unknown.
pub fn recognise(path: &Path) -> Result<bool, String> {
    is_of_dynamodb_local(&sqlite::open(path, FOR_A_LOOK)?)
}

/// A text that changes with the file's content. A checkout or a copy keeps it.
pub fn checksum(path: &Path) -> io::Result<String> {
    let mut digest = Md5::new();
    let mut buffer = vec![0; 1 << 16];
    for part in sqlite::parts(path)? {
        let mut file = File::open(part.path)?;
        while let count @ 1.. = io::Read::read(&mut file, &mut buffer)? {
            digest.update(&buffer[..count]);
        }
    }
    let digest: [u8; 16] = digest.finalize().into();
    Ok(format!("{:032x}", u128::from_be_bytes(digest)))
}

fn is_of_dynamodb_local(database: &Connection) -> Result<bool, String> {
    let query = "SELECT count(*) > 0 FROM sqlite_schema WHERE name IN ('cf', 'dm')";
    let found = database.query_row(query, [], |row| row.get(0));
    found.map_err(|error| explain(&error))
}

fn open(path: &Path) -> Result<Connection, String> {
    let database = sqlite::open(path, FOR_READING)?;
    if !is_of_dynamodb_local(&database)? {
        return Err("it is an SQLite database, but not one of DynamoDB Local".to_owned());
    }
    sqlite::check_schema(&database)?;
    let version = database.query_row("SELECT version FROM cf", [], |row| row.get::<_, String>(0));
    let version = version.map_err(|error| match error {
        rusqlite::Error::SqliteFailure(..) => explain(&error),
        _ => format!("its version is unknown: {error}"),
    })?;
    if !VERSIONS.contains(&version.as_str()) {
        return Err(format!(
            "its version {} is unknown, unlike {}: start DynamoDB Local, and copy the tables with \
             a tool such as dynamodump",
            quoted(&version),
            VERSIONS.join(" and ")
        ));
    }
    sqlite::check_integrity(&database)?;
    Ok(database)
}

/// Passes the selected tables and their items to the sink.
pub(crate) fn read(
    path: &Path,
    options: &Options,
    bytes_read: &AtomicU64,
    to: &mut Receiver<'_>,
) -> Result<u64, Error> {
    let refused = |problem: String| Error {
        is_checked_first: true,
        ..Error::new(path.display(), problem)
    };
    let database = open(path).map_err(refused)?;
    let tables = checked_tables(&database, options, to).map_err(refused)?;
    let file = Place {
        label: Some(path.display().to_string()),
        ..to.place(1)
    };
    let defined = |it: &Table| (it.target.clone(), it.definition.clone(), file.clone());
    let application = Application {
        tables: tables.iter().map(defined).collect(),
        ..Application::default()
    };
    to.sink.application(application).map_err(refused)?;
    let mut line = 0;
    for table in &tables {
        let copied = table.visit(&database, |json| {
            line += 1;
            bytes_read.fetch_add(json.len() as u64, Ordering::Relaxed);
            // The check has named the items that are left out.
            let Some(item) = table.item(json).ok().filter(|_| !to.skips(line)) else {
                return Ok(());
            };
            let name = table.name_of(json);
            let place = Place {
                label: Some(format!("{file}: {name}")),
                ..to.place(line)
            };
            let taken = to.sink.item(&table.target, item, place);
            taken.map_err(|problem| format!("{name}: {problem}"))
        });
        copied.map_err(|problem| Error::new(&file, problem))?;
    }
    Ok(line)
}

/// The selected tables, if all their items can be copied or may be left out.
fn checked_tables(
    database: &Connection,
    options: &Options,
    to: &mut Receiver<'_>,
) -> Result<Vec<Table>, String> {
    let all = definitions::read(database)?;
    let mut warnings = Vec::new();
    for name in definitions::undefined_tables(database)? {
        let name = quoted(&name);
        warnings.push(format!("table {name} has no definition, and is left out"));
    }
    if all.is_empty() {
        warnings.push("it has no tables".to_owned());
    }
    to.selection.announce(all.keys().cloned());
    let mut tables = Vec::new();
    let mut written_rows = to.skipped();
    for (name, definition) in all {
        if let Some(target) = to.selection.table(Some(&name))? {
            let existing = to.sink.existing(&target)?;
            let table = Table::new(name, target, definition, existing)?;
            let checked = table.check(database, written_rows, options.skips_invalid_items)?;
            written_rows = written_rows.saturating_sub(checked.rows);
            warnings.extend(checked.warnings);
            tables.push(table);
        }
    }
    let file = to.place(1).file;
    for warning in warnings {
        to.sink.warn(format!("{file}: {warning}"));
    }
    Ok(tables)
}
