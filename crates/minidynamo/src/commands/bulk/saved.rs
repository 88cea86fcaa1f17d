//! A plan on the disk, so that a later run can go on with it.
//!
//! Each statement on a table has one private folder in the state directory. A run locks it. The
//! record is written last and replaced atomically, so a plan exists whole or not at all.

use std::fmt::Display;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use items::KeySchema;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::own_file::OwnFile;
use crate::commands::writer::expiry::Expiry;
use crate::commands::writer::journal::{DAY_MILLIS, KEPT_DAYS};
use crate::commands::writer::plan::Plan;
use crate::commands::writer::shown;
use crate::commands::writer::target::Target;
use crate::failure::Failure;
use crate::{moment, state_directory};

const PLANS: &str = "plans";
const LOCK: &str = "lock";
const RECORD: &str = "plan.json";
const LINES: &str = "lines.jsonl";
/// The lines of a plan that the user has not confirmed yet.
const NEW_LINES: &str = "new-lines.jsonl";
/// A plan's id is the name of its folder, and four digits that count the plans in it.
const NAME_DIGITS: usize = 12;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) id: String,
    pub(super) table: String,
    table_id: String,
    schema: KeySchema,
    /// `Statement` and `Parameters`. They also say which paths each write checks.
    pub(super) request: Value,
    /// The id of the journal that has the plan's progress.
    journal: String,
    pub(super) planned_millis: u64,
    /// The files that its runs have written for the user, the latest last.
    #[serde(default)]
    pub(super) files: Vec<OwnFile>,
    /// If it retries conflicts: the files in which the plans before it have left uncertain lines.
    #[serde(default)]
    pub(super) uncertain_files: Vec<String>,
    /// Whether its unwritten lines are conflicts even if it is abandoned. That holds once a run has
    /// tried all lines, and for a plan that retries conflicts.
    #[serde(default)]
    pub(super) lists_unwritten: bool,
    /// `None` while it is unfinished.
    pub(super) ending: Option<Ending>,
}

/// What a plan has left for the user.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Ending {
    pub(super) text: String,
    pub(super) file: Option<String>,
    pub(super) conflicts_file: Option<String>,
    /// The unwritten lines that are in neither file. `None` if 0.7.0 has ended the plan.
    pub(super) dropped_lines: Option<u64>,
}

/// The folder of a plan, which this run has locked.
#[derive(Debug)]
pub(super) struct Folder {
    name: String,
    path: PathBuf,
    _lock: File,
}

impl Record {
    pub(super) fn new(id: String, target: &Target, request: Value, journal: String) -> Self {
        Self {
            id,
            table: target.name.clone(),
            table_id: target.id.clone(),
            schema: target.schema.clone(),
            request,
            journal,
            planned_millis: moment::now(),
            files: Vec::new(),
            uncertain_files: Vec::new(),
            lists_unwritten: false,
            ending: None,
        }
    }

    pub(super) fn target(&self) -> Target {
        Target {
            name: self.table.clone(),
            id: self.table_id.clone(),
            schema: self.schema.clone(),
            expiry: Expiry::Off,
            indexes: Vec::new(),
        }
    }

    /// Fails unless this journal knows which lines the plan has written to this table.
    pub(super) fn check(&self, table_id: &str, journal: &str) -> Result<(), &'static str> {
        if self.table_id != table_id {
            return Err("it is for another table of this name");
        }
        if self.journal != journal {
            return Err("its journal was deleted");
        }
        if moment::now().saturating_sub(self.planned_millis) >= KEPT_DAYS * DAY_MILLIS {
            return Err("the journal has forgotten its lines");
        }
        Ok(())
    }

    fn read(folder: &Path) -> Result<Option<Self>, Failure> {
        let path = folder.join(RECORD);
        let text = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            text => text.map_err(|error| unusable(&path, &error))?,
        };
        serde_json::from_slice(&text).map_err(|error| unusable(&path, &error))
    }
}

impl Folder {
    /// The folder of the statement with this identity. A dry run creates none.
    pub(super) fn of(identity: &Value, is_dry: bool) -> Result<Option<Self>, Failure> {
        let hash = digest(&SHA256, identity.to_string().as_bytes());
        let name = base16ct::lower::encode_string(&hash.as_ref()[..NAME_DIGITS / 2]);
        if is_dry {
            let path = state_directory::path().map(|it| it.join(PLANS).join(&name));
            return path
                .filter(|it| it.is_dir())
                .map(|it| Self::lock(&name, it))
                .transpose();
        }
        let plans = state_directory::create().map_err(Failure::new)?.join(PLANS);
        remove_old(&plans);
        let path = plans.join(&name);
        state_directory::create_private(&path).map_err(|error| unusable(&path, &error))?;
        Self::lock(&name, path).map(Some)
    }

    /// The plan with this id.
    pub(super) fn find(id: &str) -> Result<(Self, Record), Failure> {
        let unknown = || {
            Failure::usage(format!(
                "there is no plan {}: give the id that `minidynamo bulk` has printed, as the same user on the same computer",
                shown(id)
            ))
        };
        let is_name = |name: &&str| name.bytes().all(|it| it.is_ascii_hexdigit());
        let name = id.get(..NAME_DIGITS).filter(is_name).ok_or_else(unknown)?;
        let path = state_directory::path().map(|it| it.join(PLANS).join(name));
        let folder = Self::lock(name, path.filter(|it| it.is_dir()).ok_or_else(unknown)?)?;
        let record = folder.record()?.ok_or_else(unknown)?;
        if record.id != id {
            return Err(Failure::usage(format!(
                "there is no plan {}: the latest plan of that statement is {}, and all earlier ones have ended",
                shown(id),
                record.id
            )));
        }
        Ok((folder, record))
    }

    fn lock(name: &str, path: PathBuf) -> Result<Self, Failure> {
        let lock = create(&path.join(LOCK))?;
        match lock.try_lock() {
            Ok(()) => Ok(Self {
                name: name.to_owned(),
                path,
                _lock: lock,
            }),
            Err(TryLockError::WouldBlock) => Err(Failure::new(
                "another `minidynamo bulk` is running this statement: wait for it, or stop it",
            )),
            Err(TryLockError::Error(error)) => Err(unusable(&path, &error)),
        }
    }

    /// The id for a new plan, so that the command that continues an earlier one can't reach it.
    pub(super) fn next_id(&self) -> Result<String, Failure> {
        let number_of =
            |record: Record| u16::from_str_radix(record.id.get(NAME_DIGITS..)?, 16).ok();
        let last = self.record()?.and_then(number_of).unwrap_or_default();
        Ok(format!("{}{:04x}", self.name, last.wrapping_add(1)))
    }

    pub(super) fn record(&self) -> Result<Option<Record>, Failure> {
        Record::read(&self.path)
    }

    /// The ids of the other unfinished plans on this table. A plan that can't be read may be one.
    pub(super) fn other_unfinished(&self, table_id: &str) -> Vec<Result<String, Failure>> {
        let others = match folders(&self.path.with_file_name("")) {
            Ok(all) => all.into_iter().filter(|it| *it != self.path),
            Err(failure) => return vec![Err(failure)],
        };
        let id_if_unfinished = |record: Option<Record>| {
            let record = record.filter(|it| it.table_id == table_id && it.ending.is_none());
            record.map(|it| it.id)
        };
        others
            .filter_map(|it| Record::read(&it).map(id_if_unfinished).transpose())
            .collect()
    }

    pub(super) fn lines(&self) -> Result<File, Failure> {
        let path = self.path.join(LINES);
        File::open(&path).map_err(|error| unusable(&path, &error))
    }

    /// An empty file for the lines of a new plan.
    pub(super) fn new_lines(&self) -> Result<File, Failure> {
        create(&self.path.join(NEW_LINES))
    }

    /// A file without a name.
    pub(super) fn scratch_file(&self) -> io::Result<File> {
        tempfile::tempfile_in(&self.path)
    }

    pub(super) fn failed(&self, cause: &dyn Display) -> Failure {
        unusable(&self.path, cause)
    }

    /// Makes the [new lines](Self::new_lines) the folder's plan. An earlier one must have ended.
    pub(super) fn save_new(&self, plan: &Plan, record: &Record) -> Result<(), Failure> {
        let lines = self.path.join(LINES);
        let renamed = plan
            .sync()
            .and_then(|()| fs::rename(self.path.join(NEW_LINES), &lines));
        renamed
            .and_then(|()| self.sync())
            .map_err(|error| unusable(&lines, &error))?;
        self.save(record)
    }

    /// Keeps only the record, because the lines have items.
    pub(super) fn end(&self, record: &mut Record, ending: &Ending) -> Result<(), Failure> {
        record.ending = Some(ending.clone());
        self.save(record)?;
        let lines = self.path.join(LINES);
        fs::remove_file(&lines).map_err(|error| unusable(&lines, &error))
    }

    pub(super) fn save(&self, record: &Record) -> Result<(), Failure> {
        let path = self.path.join(RECORD);
        let save = || -> io::Result<()> {
            let mut file = tempfile::NamedTempFile::new_in(&self.path)?;
            file.write_all(&serde_json::to_vec(record)?)?;
            file.as_file().sync_all()?;
            file.persist(&path)?;
            self.sync()
        };
        save().map_err(|error| unusable(&path, &error))
    }

    fn sync(&self) -> io::Result<()> {
        File::open(&self.path)?.sync_all()
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_file(self.path.join(NEW_LINES));
    }
}

/// Removes old folders, and the unconfirmed lines that a kill has left. An unfinished plan stays,
/// because its lines may have the only copy of deleted items.
fn remove_old(plans: &Path) {
    let is_older = |path: &Path, days: u64| {
        let modified = path.metadata().and_then(|it| it.modified()).ok();
        let age = modified.and_then(|it| it.elapsed().ok());
        age.is_some_and(|it| it > Duration::from_millis(days * DAY_MILLIS))
    };
    for path in folders(plans).unwrap_or_default() {
        let has_expired = is_older(&path, KEPT_DAYS);
        if !has_expired && !is_older(&path.join(NEW_LINES), 1) {
            continue;
        }
        // Dropping the folder removes those lines.
        let Ok(folder) = Folder::lock("", path) else {
            continue;
        };
        let has_ended = |record: Option<Record>| record.is_none_or(|it| it.ending.is_some());
        if has_expired && folder.record().is_ok_and(has_ended) {
            let _ = fs::remove_dir_all(&folder.path);
        }
    }
}

fn folders(plans: &Path) -> Result<Vec<PathBuf>, Failure> {
    let paths = fs::read_dir(plans).and_then(|entries| entries.map(|it| Ok(it?.path())).collect());
    paths.map_err(|error| unusable(plans, &error))
}

fn create(path: &Path) -> Result<File, Failure> {
    let mut options = File::options();
    options
        .read(true)
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600);
    options.open(path).map_err(|error| unusable(path, &error))
}

fn unusable(path: &Path, cause: &dyn Display) -> Failure {
    Failure::new(format!(
        "can't use the plan's file {}: {cause}",
        path.display()
    ))
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn another_plan_that_can_t_be_read_is_not_taken_for_finished() {
        let plans = tempfile::tempdir().unwrap();
        for name in ["own", "empty", "damaged"] {
            fs::create_dir(plans.path().join(name)).unwrap();
        }
        fs::write(plans.path().join("damaged").join(RECORD), "{").unwrap();
        let folder = Folder::lock("own", plans.path().join("own")).unwrap();
        let others = folder.other_unfinished("");
        assert!(matches!(&others[..], [Err(it)] if it.message.contains("damaged")));
        fs::remove_dir_all(plans.path()).unwrap();
        assert!(matches!(&folder.other_unfinished("")[..], [Err(_)]));
    }

    #[test]
    fn only_an_old_plan_that_has_ended_is_removed() {
        let plans = tempfile::tempdir().unwrap();
        let ending = serde_json::json!({ "text": "" });
        for (name, days, ending, stays) in [
            ("ended", KEPT_DAYS + 1, &ending, false),
            ("unfinished", KEPT_DAYS + 1, &Value::Null, true),
            ("recent", 2, &ending, true),
        ] {
            let path = plans.path().join(name);
            fs::create_dir(&path).unwrap();
            let record = serde_json::json!({
                "id": name, "table": "", "table_id": "", "schema": KeySchema::plain(),
                "request": {}, "journal": "", "planned_millis": 0, "ending": ending,
            });
            fs::write(path.join(RECORD), record.to_string()).unwrap();
            fs::write(path.join(NEW_LINES), "items").unwrap();
            let then = SystemTime::now() - Duration::from_millis(days * DAY_MILLIS);
            for old in [&path.join(NEW_LINES), &path] {
                File::open(old).unwrap().set_modified(then).unwrap();
            }
            remove_old(plans.path());
            assert_eq!(path.join(RECORD).exists(), stays, "{name}");
            assert!(!path.join(NEW_LINES).exists(), "{name}");
        }
    }
}
