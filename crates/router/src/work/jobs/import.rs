//! An import: fixes its list of files, creates a table with the mark `loading`, loads the files, and
//! clears the mark.
//!
//! An item's position is its number among the items of all files, so it is the same in every
//! attempt. The record says up to which line, object or row the shards have the items.

use std::sync::Arc;

use ::dynamodb::job::{self as protocol, Csv};
use backup::Entry;
use model::job::{Files, Job, Outcome, Progress};
use model::{IndexWrite, LoadFrom, Table, TableId, TableState};
use tokio::time::{Instant, sleep};
use transfer::{Lines, Pause, Piece};
use xxhash_rust::xxh3::Xxh3;

use super::bucket::Bucket;
use super::{Stop, Work, advance, compute, create, failure, internal, record, until};
use crate::core::admin::Admin;
use crate::core::background::shards::{self, soon};
use crate::core::directory::TableEntry;
use crate::core::tables::create::NewTable;
use crate::work::backups::loader::Loader;
use crate::work::backups::{BackupAdmin, load};

/// The one source of the writes.
const SOURCE: u32 = 0;

pub(super) async fn attempt(
    admin: &BackupAdmin,
    mut job: Job,
    work: &Work<'_>,
) -> Result<(), Stop> {
    if job.table_id.is_none() {
        job = begin(admin, &job).await?;
    }
    let entry = admin.directory.look_up(job.table.clone(), soon()).await?;
    let entry = entry
        .filter(|it| Some(it.value.id) == job.table_id && it.value.state != TableState::Deleting);
    let entry = entry.ok_or(Stop::Ends(Outcome::Cancelled))?;
    let table = entry.value.id;
    if let Some(reason) = failure(&entry.value) {
        return Err(Stop::failed("ImportFailed", reason));
    }
    if entry.value.features.backups.loading.is_some() {
        job = tokio::select! {
            biased;
            Err(deleted) = until(admin, table, |_| false) => return Err(deleted),
            loaded = load_all(admin, &job, entry, work) => loaded?,
        };
        load::finish(admin, table).await?;
    }
    work.reporter.trouble(None);
    until(admin, table, |it| it.state == TableState::Available).await?;
    let Progress {
        items,
        errors,
        first_error,
        ..
    } = job.progress;
    first_error.map_or(Ok(()), |first| {
        let message = format!("{errors} of {items} items were not imported, and the table has the others. The first is in {first}");
        Err(Stop::failed("ItemValidationError", message))
    })
}

/// Fixes the files, and creates the table unless an earlier attempt has done that.
async fn begin(admin: &BackupAdmin, job: &Job) -> Result<Job, Stop> {
    let bucket = Bucket::of(admin, job)?;
    let list = admin.backups.import_lists.in_turn(bucket.list(&job.prefix));
    let files = identify(&list.await?);
    let from = LoadFrom::Import(job.id.to_string());
    let found = admin.directory.look_up(job.table.clone(), soon()).await?;
    // Another router may have created the table meanwhile, which may even be complete or deleted.
    let job = advance(admin, job.id, |_| {}).await?;
    if job.table_id.is_some() {
        return Ok(job);
    }
    let table = if let Some(entry) = found {
        let loading = entry.value.features.backups.loading.as_ref();
        if loading.is_none_or(|it| it.from != from) {
            let message = format!(
                "a table {} was created meanwhile: choose another name",
                job.table
            );
            return Err(Stop::failed("TableAlreadyExists", message));
        }
        entry.value.id
    } else {
        let options = admin.options.dynamodb.as_ref();
        let is_local = options.is_some_and(|it| it.is_local);
        let new = protocol::new_table(&job, is_local).map_err(internal)?;
        let table = NewTable {
            id: None,
            name: new.name,
            shards: options.and_then(|it| it.default_shards),
            replicas: options.and_then(|it| it.default_replicas),
            settings: new.settings,
            features: new.features,
        };
        create(admin, &job, table, from).await?
    };
    advance(admin, job.id, |job| {
        job.table_id.get_or_insert(table);
        job.files.get_or_insert(files);
    })
    .await
}

fn identify(files: &[Entry]) -> Files {
    let mut hash = Xxh3::new();
    for file in files {
        hash.update(format!("{} {} {}\0", file.bytes, file.modified_millis, file.path).as_bytes());
    }
    let newest = files.iter().map(|it| it.modified_millis).max();
    Files {
        newest_millis: newest.unwrap_or_default(),
        hash: hash.digest(),
    }
}

/// The files that the job began with.
async fn fixed_files(bucket: &Bucket<'_>, job: &Job) -> Result<Vec<Entry>, Stop> {
    let mut files = bucket.list(&job.prefix).await?;
    files.retain(|file| {
        job.files
            .is_some_and(|it| file.modified_millis <= it.newest_millis)
    });
    if job.files != Some(identify(&files)) {
        return Err(changed());
    }
    Ok(files)
}

fn changed() -> Stop {
    Stop::failed(
        "S3ObjectsChanged",
        "files were changed or removed during the import: delete the table, and import again",
    )
}

/// Returns the record with the final counts.
async fn load_all(
    admin: &Admin,
    job: &Job,
    table: Arc<TableEntry>,
    work: &Work<'_>,
) -> Result<Job, Stop> {
    let (bucket, id) = (Bucket::of(admin, job)?, table.value.id);
    until(admin, id, |it| it.configured == it.features.version).await?;
    let _turn = work.turn(admin, job).await;
    let mut loader = Loader::new(admin, id).await?;
    // A shard that was recovered may lack what the record counts.
    let is_behind = loader.resume(SOURCE).await? < job.progress.items;
    let progress = if is_behind {
        Progress::default()
    } else {
        job.progress.clone()
    };
    let files = fixed_files(&bucket, job).await?;
    let mut import = Import {
        admin,
        job,
        work,
        csv: Csv::of(&job.request).map_err(internal)?,
        table,
        bucket,
        loader,
        progress,
        saved: Instant::now(),
    };
    if mutant!(ImportSkipsBegunFile) && import.progress.line > 0 {
        (import.progress.files, import.progress.line) = (import.progress.files + 1, 0);
    }
    for file in files.into_iter().skip(import.progress.files) {
        import.load_file(&file).await?;
    }
    fixed_files(&import.bucket, job).await?;
    import.save().await
}

struct Import<'a> {
    admin: &'a Admin,
    job: &'a Job,
    work: &'a Work<'a>,
    csv: Option<Csv>,
    table: Arc<TableEntry>,
    bucket: Bucket<'a>,
    loader: Loader<'a>,
    /// What the shards have confirmed.
    progress: Progress,
    saved: Instant,
}

impl Import<'_> {
    async fn load_file(&mut self, file: &Entry) -> Result<(), Stop> {
        let (timing, mut offset) = (&self.admin.options.timing.backups, 0);
        let (first, is_wide) = (self.fetch(file, &mut offset).await?, self.job.is_wide);
        let mut lines = match self.csv.clone() {
            Some(csv) => Lines::csv(first, csv.delimiter, csv.header, csv.types),
            None if is_wide => Lines::objects(first),
            None => Lines::whole(first),
        };
        loop {
            let (table, path) = (Arc::clone(&self.table), file.path.clone());
            let slice = shards::slice(self.admin).await;
            // Enough for one command to each shard.
            let bytes = slice.bytes(timing.file_bytes) * table.value.shards.len();
            let bytes = bytes.min(timing.file_bytes);
            let mut progress = self.progress.clone();
            let read = move || {
                let read = parse(
                    &mut lines,
                    bytes,
                    &table.value,
                    is_wide,
                    &path,
                    &mut progress,
                );
                (read, lines, progress)
            };
            let (pause, writes);
            ((pause, writes), lines, progress) = compute(self.admin, read).await?;
            drop(slice);
            if progress.items > self.progress.items {
                self.loader
                    .write(vec![(SOURCE, writes, progress.items)])
                    .await?;
                self.work.reporter.trouble(None);
            }
            self.progress = progress;
            if self.saved.elapsed() >= timing.check_every {
                self.save().await?;
            }
            match pause {
                Pause::Enough => {}
                Pause::NeedsPiece => lines.push(self.fetch(file, &mut offset).await?),
                Pause::End => break,
            }
        }
        (self.progress.files, self.progress.line) = (self.progress.files + 1, 0);
        Ok(())
    }

    /// Reads the piece at `offset`, and moves that to its end.
    async fn fetch(&self, file: &Entry, offset: &mut u64) -> Result<Piece, Stop> {
        let (start, most) = (*offset, self.admin.options.timing.backups.file_bytes as u64);
        *offset = file.bytes.min(start + most);
        if start == *offset {
            return Ok(Piece::new(Vec::new(), true));
        }
        let bytes = self.bucket.get(&file.path, start..*offset).await?;
        let bytes = bytes
            .filter(|it| it.len() as u64 == *offset - start)
            .ok_or_else(changed)?;
        Ok(Piece::new(bytes.into(), *offset == file.bytes))
    }

    /// Records the progress, unless another router has come further.
    async fn save(&mut self) -> Result<Job, Stop> {
        self.saved = Instant::now();
        let own = &self.progress;
        advance(self.admin, self.job.id, |job| {
            if (own.files, own.line) > (job.progress.files, job.progress.line) {
                job.progress.clone_from(own);
            }
        })
        .await
    }
}

/// Reads some records, and counts those that `progress` does not have yet.
fn parse(
    lines: &mut Lines,
    bytes: usize,
    table: &Table,
    is_wide: bool,
    path: &str,
    progress: &mut Progress,
) -> (Pause, Vec<IndexWrite>) {
    let mut writes = Vec::new();
    let pause = lines.read(bytes, |record| {
        environment::give_way();
        if record.number <= progress.line {
            return;
        }
        (progress.line, progress.bytes) = (record.number, progress.bytes + record.bytes);
        let (line, Some(json)) = (record.line, record.item) else {
            return;
        };
        progress.items += 1;
        match json
            .map_err(str::to_owned)
            .and_then(|json| protocol::item(json, table, is_wide))
        {
            Ok((key, entry)) => {
                writes.push(IndexWrite {
                    position: progress.items,
                    key,
                    entry,
                });
            }
            Err(problem) => {
                progress.errors += 1;
                let first = || {
                    format!(
                        "{:.1024}, line {line}: {problem}",
                        path.escape_debug().to_string()
                    )
                };
                progress.first_error.get_or_insert_with(first);
            }
        }
    });
    (pause, writes)
}

/// Waits until no job fills a loading table any more, and then records that it will never serve.
pub(crate) async fn watch_table(admin: &Admin, table: TableId, job: &str) {
    loop {
        let found = match job.parse() {
            Ok(id) => record::find(admin, id).await,
            Err(_) => Ok(None),
        };
        if let Ok(found) = found
            && let Some(reason) = abandoned(found, table)
            && load::fail(admin, table, &reason).await.is_ok()
        {
            return;
        }
        sleep(admin.options.timing.backups.check_every).await;
    }
}

fn abandoned(job: Option<Job>, table: TableId) -> Option<String> {
    let job = job.filter(|job| job.table_id.is_none_or(|id| id == table));
    match job.map(|job| job.end.map(|end| end.outcome)) {
        Some(None) => None,
        Some(Some(Outcome::Failed { message, .. })) => {
            Some(format!("its import has failed: {message}"))
        }
        Some(Some(_)) | None => Some("its import is lost".to_owned()),
    }
}
