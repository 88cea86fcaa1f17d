//! Which file of DynamoDB Local a start copies.
//!
//! DynamoDB Local keeps its files in `-dbPath`, or else in the working directory. A user who names
//! no directory may not mean a file that happens to be there, so it is copied only without doubt.

use std::fs;
use std::path::{Path, PathBuf};

use transfer::dynamodb_local::{is_database, recognise};

use crate::config::local::Args;
use crate::failure::Failure;

/// The file for all clients. Without `-sharedDb`, each client has one named `KEY_REGION.db`.
const SHARED: &str = "shared-local-instance.db";

pub(super) struct Search {
    pub(super) folder: PathBuf,
    /// `--db-file`
    pub(super) named: Option<PathBuf>,
    has_db_path: bool,
    prefers_shared: bool,
    has_seed: bool,
}

/// What a search has found.
#[derive(Default)]
pub(super) struct Files {
    /// The names of the files that may be DynamoDB Local's, in their order.
    pub(super) names: Vec<PathBuf>,
    /// A warning for each database that is passed over, although it may be one too.
    pub(super) doubts: Vec<String>,
}

impl Search {
    pub(super) fn of(args: &Args) -> Self {
        Self {
            folder: args.db_path.clone().unwrap_or_else(|| ".".into()),
            named: args.db_file.clone(),
            has_db_path: args.db_path.is_some(),
            prefers_shared: args.shared_db,
            has_seed: !args.seed.is_empty(),
        }
    }

    /// Whether the user has pointed at the file. Otherwise no problem with it may stop the start.
    pub(super) fn is_asked_for(&self) -> bool {
        self.has_db_path || self.named.is_some()
    }

    pub(super) fn files(&self) -> Result<Files, Failure> {
        let mut files = Files::default();
        if let Some(name) = &self.named {
            files.names.push(name.clone());
            return Ok(files);
        }
        let unreadable = |error| {
            let folder = self.folder.display();
            Failure::new(format!(
                "can't look for a file of DynamoDB Local in {folder}: {error}"
            ))
        };
        for entry in fs::read_dir(&self.folder).map_err(unreadable)? {
            let entry = entry.map_err(unreadable)?;
            let name = entry.file_name();
            let path = entry.path();
            if name == SHARED {
                files.names.push(name.into());
            } else if is_of_client(&name.to_string_lossy()) {
                match recognise(&path) {
                    Ok(true) => files.names.push(name.into()),
                    // Reading it says what is wrong.
                    Err(_) if self.has_db_path => files.names.push(name.into()),
                    Err(cause) if is_database(&path) => files.doubts.push(format!(
                        "{} is not copied, and may be a file of DynamoDB Local: {cause}",
                        path.display()
                    )),
                    Ok(false) | Err(_) => {}
                }
            }
        }
        files.names.sort();
        Ok(files)
    }

    /// The name of the file to copy. `None` if there is no file.
    pub(super) fn choose(&self, mut names: Vec<PathBuf>) -> Result<Option<PathBuf>, Failure> {
        let has_shared = names.iter().any(|it| it == Path::new(SHARED));
        let folder = self.folder.display();
        match &names[..] {
            [] => Ok(None),
            [name, ..] if self.has_seed && !self.is_asked_for() => Err(Failure::usage(format!(
                "--seed takes the place of {}",
                self.folder.join(name).display()
            ))),
            [_] => Ok(names.pop()),
            _ if has_shared && self.prefers_shared && self.has_db_path => Ok(Some(SHARED.into())),
            _ => {
                let names: Vec<_> = names.iter().map(|it| it.to_string_lossy()).collect();
                let names = names.join(", ");
                let advice = match (self.has_db_path, has_shared) {
                    (true, true) => ": choose one with --db-file NAME, or with -sharedDb",
                    (true, false) => ": choose one with --db-file NAME",
                    (false, _) => "",
                };
                Err(Failure::usage(format!(
                    "the directory {folder} has several files of DynamoDB Local ({names}){advice}"
                )))
            }
        }
    }
}

/// Whether a name has the form `KEY_REGION.db`. macOS keeps a file's attributes in `._NAME`.
fn is_of_client(name: &str) -> bool {
    let stem = name.strip_suffix(".db").unwrap_or_default();
    stem.contains('_') && !stem.starts_with('.')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_without_doubt_is_chosen() {
        let both = "a_eu-west-1.db shared-local-instance.db";
        for (files, flags, expected) in [
            (
                "app.db my_notes.txt ._a_b.db other_app.db",
                "dbPath",
                "none",
            ),
            ("a_eu-west-1.db other_app.db", "sharedDb", "a_eu-west-1.db"),
            (SHARED, "", SHARED),
            ("no_sqlite.db shared-local-instance.db", "", SHARED),
            ("no_sqlite.db", "dbPath", "no_sqlite.db"),
            (SHARED, "dbPath seed", SHARED),
            (SHARED, "seed", "error: --seed takes"),
            (both, "dbPath sharedDb", SHARED),
            (both, "dbPath", "or with -sharedDb"),
            (both, "sharedDb", "error: the directory"),
            (both, "named seed", "a_eu-west-1.db"),
            (
                "a_x.db b_x.db",
                "dbPath sharedDb",
                "(a_x.db, b_x.db): choose",
            ),
        ] {
            let folder = tempfile::tempdir().unwrap();
            for name in files.split(' ') {
                if name == "no_sqlite.db" {
                    fs::write(folder.path().join(name), "text").unwrap();
                    continue;
                }
                let table = if name == "other_app.db" { "t" } else { "dm" };
                let file = rusqlite::Connection::open(folder.path().join(name)).unwrap();
                let create = format!("CREATE TABLE {table} (a)");
                file.execute_batch(&create).unwrap();
            }
            let search = Search {
                folder: folder.path().to_owned(),
                named: flags.contains("named").then(|| "a_eu-west-1.db".into()),
                has_db_path: flags.contains("dbPath"),
                prefers_shared: flags.contains("sharedDb"),
                has_seed: flags.contains("seed"),
            };
            match search.choose(search.files().unwrap().names) {
                Ok(name) => assert_eq!(name.unwrap_or("none".into()), Path::new(expected)),
                Err(failure) => {
                    let line = failure.line();
                    assert!(expected.contains(' ') && line.contains(expected), "{line}");
                }
            }
        }
    }
}
