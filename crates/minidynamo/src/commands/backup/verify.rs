//! `backup verify --backup-store URL [BACKUP | --table NAME]`

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use ::backup::{Encryption, Error, Folder, Info, PlainFiles, Repository, Store};
use environment::Offload;
use model::ArchiveId;
use serde::Serialize;

use super::wait;
use crate::commands::Context;
use crate::failure::Failure;
use crate::output::{self, units};
use crate::{folder, moment};

/// How long a request to the store may take, unless `--timeout` is longer.
pub(super) const TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// An ARN or a name [default: everything in the store]
    backup: Option<String>,
    /// Only the backups and histories of the table with this name
    #[arg(long, value_name = "NAME")]
    table: Option<String>,
    /// Where the backups are: file:///DIR or s3://BUCKET/PREFIX
    #[arg(
        long,
        value_name = "URL",
        env = "MINIDYNAMO_BACKUP_STORE",
        hide_env_values = true
    )]
    backup_store: String,
    /// The file with the keys. Without it, only the checksums of encrypted files are checked
    #[arg(
        long,
        value_name = "FILE",
        env = "MINIDYNAMO_BACKUP_KEYS",
        hide_env_values = true
    )]
    backup_keys: Option<PathBuf>,
    /// With keys, accept unencrypted files only for times before this one [default: never]
    #[arg(long, value_name = "TIME", value_parser = moment::parse_fixed)]
    #[arg(env = "MINIDYNAMO_BACKUP_ACCEPT_PLAIN_UNTIL", hide_env = true)]
    backup_accept_plain_until: Option<u64>,
}

/// The result for one archive. A line of the JSON output is this struct.
#[derive(Debug, Serialize)]
struct Report {
    /// Its folder in the store.
    archive: String,
    table: Option<String>,
    /// The name of a backup on demand.
    name: Option<String>,
    verdict: Verdict,
    files: u64,
    problems: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Verdict {
    Sound,
    /// Its first copy is still being written, or the archive has ended without one.
    Incomplete,
    /// It needs another key or release, or has plain files that are not accepted.
    Locked,
    Damaged,
}

/// Prints a line for each archive, and one for each damaged or missing file.
pub(super) async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let store = objects::open(&args.backup_store);
    let store = store.map_err(|error| Failure::usage(format!("--backup-store: {error}")))?;
    let timeout = context.admin_timeout.max(TIMEOUT);
    let repository = Repository::new(store.clone(), Offload::Threads, timeout);
    let repository = repository.with_encryption(args.encryption()?);
    let failed = |error: Error| Failure::new(error.to_string());
    let mut verdicts = Vec::new();
    for (folder, info) in select(args, &repository, &*store).await.map_err(failed)? {
        let report = check(&folder, info).await.map_err(failed)?;
        output::print(&if context.json() {
            serde_json::to_string(&report).unwrap_or_default()
        } else {
            report.text()
        })?;
        verdicts.push(report.verdict);
    }
    conclude(&verdicts, args.backup.is_some()).map_err(Failure::new)
}

/// The archives to check. One whose `archive.json` can't be read has no name and no table, so it is
/// taken if it may be meant.
async fn select(
    args: &Args,
    repository: &Repository,
    store: &dyn Store,
) -> Result<Vec<(Folder, Option<Info>)>, Error> {
    let (mut archives, mut indexes) = (Vec::new(), BTreeMap::new());
    for table in repository.tables().await? {
        indexes.insert(table, repository.indexed(table).await?);
    }
    for id in repository.archives(|_, _| true).await? {
        let index = indexes.get(&(id.cluster, id.table));
        let name = index.and_then(|it| it.get(&id.number)?.name.as_deref());
        let table = args.table.as_deref().unwrap_or_default();
        if !args.may_mean(id, name.map(|name| (table, Some(name)))) {
            continue;
        }
        let folder = repository.folder(id);
        let info = match folder.unverified().info().await {
            // A deleted backup may leave empty directories.
            Ok(None) if store.list_page(&id.to_string(), "", 1).await?.is_empty() => continue,
            Err(error) if error.is_about_file() => None,
            info => info?,
        };
        let names = info
            .as_ref()
            .map(|it| (it.table.name.as_str(), it.name.as_deref()));
        if args.may_mean(id, names) {
            archives.push((folder, info));
        }
    }
    Ok(archives)
}

impl Args {
    fn encryption(&self) -> Result<Encryption, Failure> {
        let Some(path) = &self.backup_keys else {
            return Ok(Encryption::default());
        };
        Ok(Encryption {
            keys: folder::backup_keys(path)?,
            plain: PlainFiles::Limited {
                until_millis: self.backup_accept_plain_until,
                except: None,
            },
            ..Encryption::default()
        })
    }

    /// `names` are those of the table and of the backup, if they are known.
    fn may_mean(&self, id: ArchiveId, names: Option<(&str, Option<&str>)>) -> bool {
        let is_of_table = |wanted: &str| names.is_none_or(|(table, _)| table == wanted);
        let is_backup = |wanted: &str| match (wanted.rsplit_once("/backup/"), names) {
            (Some((_, end)), _) => end == format!("{:014}-{:08x}", id.number, id.table.0 >> 32),
            (None, Some((_, Some(name)))) => name == wanted,
            // A continuous archive is listed with a name like `people$DeletedTableBackup`.
            (None, Some((table, None))) => wanted.split_once('$').is_some_and(|it| it.0 == table),
            (None, None) => true,
        };
        self.table.as_deref().is_none_or(is_of_table)
            && self.backup.as_deref().is_none_or(is_backup)
    }
}

async fn check(folder: &Folder, info: Option<Info>) -> Result<Report, Error> {
    // Read first, because the copy may become complete during the check.
    let copies = folder.copies().await?;
    let mut has_no_copy = copies.complete.is_empty() && copies.unreadable.is_empty();
    // In an archive that has not ended, a copy that gets no more files has lost its manifest.
    if has_no_copy && !copies.incomplete.is_empty() && matches!(folder.end().await, Ok(None)) {
        let since = moment::now().saturating_sub(::backup::IDLE_MILLIS);
        has_no_copy = folder.is_written_since(since).await?;
    }
    let bar = wait::bar("files");
    let verified = ::backup::verify(folder, |verified| {
        bar.set_length(verified.files);
        bar.set_position(verified.checked);
    });
    let mut verified = verified.await?;
    if verified.damage.is_empty() && verified.locked.is_empty() {
        verified.note(folder.check_plain_files().await)?;
    }
    let is_manifest = |error: &Error| matches!(error, Error::Damaged { file, .. } if file.ends_with("/manifest.json"));
    let verdict = match &verified.damage[..] {
        [] if verified.locked.is_empty() => Verdict::Sound,
        [] => Verdict::Locked,
        [error] if has_no_copy && is_manifest(error) => Verdict::Incomplete,
        _ => Verdict::Damaged,
    };
    Ok(Report {
        archive: folder.id.to_string(),
        table: info.as_ref().map(|it| it.table.name.to_string()),
        name: info.and_then(|it| it.name),
        verdict,
        files: verified.files,
        problems: verified
            .damage
            .iter()
            .chain(&verified.locked)
            .map(Error::to_string)
            .collect(),
    })
}

impl Report {
    fn text(&self) -> String {
        let what = match (&self.table, &self.name) {
            (Some(table), Some(name)) => format!("backup {name} of table {table}"),
            (Some(table), None) => format!("history of table {table}"),
            (None, _) => "an archive".to_owned(),
        };
        let verdict = match self.verdict {
            Verdict::Sound => "sound",
            Verdict::Incomplete => "incomplete",
            Verdict::Locked => "LOCKED",
            Verdict::Damaged => "DAMAGED",
        };
        let first = format!("{verdict}: {what} in {}", self.archive);
        let lines = std::iter::once(&first).chain(&self.problems);
        lines.map(String::as_str).collect::<Vec<_>>().join("\n  ")
    }
}

/// Success must mean that there is something to restore. So an incomplete archive fails if it was
/// asked for by name, or if there is no other.
fn conclude(verdicts: &[Verdict], is_named: bool) -> Result<(), String> {
    let count = |verdict| verdicts.iter().filter(|it| **it == verdict).count() as u64;
    let (all, incomplete) = (verdicts.len() as u64, count(Verdict::Incomplete));
    let locked = count(Verdict::Locked);
    let of_all = units::count(all, "archive");
    match count(Verdict::Damaged) {
        _ if all == 0 => {
            Err("found no such backup: check the URL of the store, and the names".into())
        }
        0 if locked > 0 => Err(format!(
            "can't check {locked} of {of_all}: delete nothing, and do what the lines after LOCKED say"
        )),
        0 if incomplete == all || (is_named && incomplete > 0) => Err(format!(
            "no complete copy in {incomplete} of {of_all}: check again when it is written"
        )),
        0 => Ok(()),
        damaged => Err(format!(
            "damage in {damaged} of {of_all}: put the files back, or create a new backup"
        )),
    }
}

#[cfg(test)]
mod tests {
    use model::{ClusterId, TableId};

    use super::Verdict::{Damaged, Incomplete, Locked, Sound};
    use super::*;

    #[test]
    fn an_archive_is_selected_by_arn_name_or_table() {
        let id = ArchiveId {
            number: 7,
            table: TableId(0xab << 32 | 1),
            cluster: ClusterId(1),
        };
        let (daily, history) = (Some(("people", Some("daily"))), Some(("people", None)));
        for (backup, table, names, expected) in [
            (Some("t/backup/00000000000007-000000ab"), None, daily, true),
            (Some("t/backup/00000000000008-000000ab"), None, None, false),
            (Some("daily"), Some("people"), daily, true),
            (Some("daily"), Some("orders"), daily, false),
            (Some("daily"), None, history, false),
            (Some("people$DeletedTableBackup"), None, history, true),
            (Some("daily"), Some("orders"), None, true),
        ] {
            let args = Args {
                backup: backup.map(str::to_owned),
                table: table.map(str::to_owned),
                backup_store: String::new(),
                backup_keys: None,
                backup_accept_plain_until: None,
            };
            assert_eq!(args.may_mean(id, names), expected, "{args:?} {names:?}");
        }
    }

    #[test]
    fn success_means_no_damage_and_something_to_restore() {
        for (verdicts, is_named, succeeds) in [
            (&[Sound, Incomplete][..], false, true),
            (&[Sound, Incomplete], true, false),
            (&[Incomplete], false, false),
            (&[Sound, Damaged], false, false),
            (&[Sound, Locked], false, false),
            (&[], false, false),
        ] {
            assert_eq!(
                conclude(verdicts, is_named).is_ok(),
                succeeds,
                "{verdicts:?}"
            );
        }
    }
}
