//! An export: restores the table into a hidden one, and writes that to the bucket in DynamoDB's
//! layout. The controller deletes the hidden table when the job has ended.
//!
//! The hidden table does not change, and the files are cut by their items alone. So every attempt
//! writes the same files.

use std::io;

use ::dynamodb::item_file;
use ::dynamodb::time::utc;
use bytes::Bytes;
use model::job::{Export, Job};
use model::{Features, LoadFrom, Table, TableId, TableSettings, TableState};
use tokio::time::{Instant, sleep};
use transfer::PartWriter;
use transfer::s3::{self, DataFile, Details};

use super::bucket::Bucket;
use super::{Stop, Work, advance, compute, create, failure, internal, until};
use crate::core::admin::Admin;
use crate::core::background::reader::Reader;
use crate::core::background::reporter::Reporter;
use crate::core::background::shards;
use crate::core::tables::create::NewTable;
use crate::work::backups;

/// The data files of an export.
#[derive(Default)]
struct Written {
    files: Vec<DataFile>,
    /// The size of their items.
    bytes: u64,
}

pub(super) async fn attempt(
    admin: &Admin,
    job: &Job,
    export: &Export,
    work: &Work<'_>,
) -> Result<(), Stop> {
    let bucket = Bucket::of(admin, job)?;
    let folder = s3::folder(&job.prefix, &job.id.to_string());
    // A bucket that refuses us shows before the restore.
    bucket
        .put(&format!("{folder}/{}", s3::STARTED), Bytes::new())
        .await?;
    let _turn = work.turn(admin, job).await;
    let table = restore(admin, job, export, &work.reporter).await?;
    let Written { files, bytes } = write_items(
        admin,
        table,
        export.part_bytes,
        &bucket,
        &folder,
        &work.reporter,
    )
    .await?;

    // The record fixes the time in the summary, so that it fits the checksum of any writer.
    let (now_millis, items) = (
        admin.now_millis(),
        files.iter().map(|it| it.item_count).sum(),
    );
    let job = advance(admin, job.id, |job| {
        (job.progress.items, job.progress.bytes) = (items, bytes);
        if let Some(export) = &mut job.export {
            export.written_millis.get_or_insert(now_millis);
        }
    })
    .await?;
    let (export_arn, table_arn, table_id) = ::dynamodb::job::names_in_summary(&job);
    let written_millis = job.export.and_then(|it| it.written_millis);
    let details = Details {
        export_arn,
        start_time: utc(job.id.millis),
        end_time: utc(written_millis.unwrap_or(now_millis)),
        table_id: table_id.unwrap_or_default(),
        export_time: utc(export.millis),
        s3_bucket: job.bucket,
        s3_prefix: Some(job.prefix).filter(|it| !it.is_empty()),
        billed_size_bytes: bytes,
        ..Details::default()
    };
    for (path, content) in s3::manifests(&folder, table_arn, details, &files).map_err(internal)? {
        bucket.put(&path, content.into()).await?;
    }
    Ok(())
}

/// Returns the hidden table once it has all items. If two routers have created one each,
/// either will do.
async fn restore(
    admin: &Admin,
    job: &Job,
    export: &Export,
    reporter: &Reporter<'_>,
) -> Result<TableId, Stop> {
    let is_ours =
        |table: &&Table| table.export() == Some(job.id) && table.state != TableState::Deleting;
    let found = admin
        .directory
        .snapshot()
        .tables()
        .map(|it| &it.value)
        .filter(is_ours)
        .map(|it| it.id)
        .min();
    let id = if let Some(id) = found {
        id
    } else {
        let id = TableId(rand::random());
        let table = NewTable {
            id: Some(id),
            name: Table::export_table_name(job.id, id),
            shards: Some(export.shards),
            replicas: None,
            settings: TableSettings {
                schema: export.schema.clone(),
                ..TableSettings::default()
            },
            features: Features::default(),
        };
        create(admin, job, table, export.from.clone()).await?
    };
    let has_ended = |it: &Table| it.state == TableState::Available || failure(it).is_some();
    let restored = tokio::select! {
        biased;
        restored = until(admin, id, has_ended) => restored?,
        stop = store_stays_away(admin, &export.from, reporter) => return Err(stop),
    };
    match failure(&restored.value) {
        Some(reason) => Err(Stop::failed("RestoreFailed", reason)),
        None => Ok(id),
    }
}

/// Returns when the backup store has failed for too long. The restore itself would wait for ever.
async fn store_stays_away(admin: &Admin, from: &LoadFrom, reporter: &Reporter<'_>) -> Stop {
    let LoadFrom::Archive { archive, .. } = *from else {
        return std::future::pending().await;
    };
    let (timing, mut answered) = (&admin.options.timing.backups, Instant::now());
    loop {
        sleep(timing.check_every).await;
        let info = async {
            Ok::<_, backups::Error>(backups::repository(admin)?.folder(archive).info().await?)
        };
        let info = info.await;
        reporter.trouble(info.as_ref().err().map(ToString::to_string));
        match info {
            Ok(_) | Err(backups::Error::Archive(backup::Error::Locked { .. })) => {
                answered = Instant::now()
            }
            Err(error) if answered.elapsed() >= timing.job_patience => {
                return Stop::failed("RestoreFailed", error.to_string());
            }
            Err(_) => {}
        }
    }
}

async fn write_items(
    admin: &Admin,
    table: TableId,
    part_bytes: usize,
    bucket: &Bucket<'_>,
    folder: &str,
    reporter: &Reporter<'_>,
) -> Result<Written, Stop> {
    let (mut reader, mut written) = (Reader::new(), Written::default());
    let mut packer = Packer {
        folder: folder.to_owned(),
        part_bytes,
        open: PartWriter::new(Vec::new()),
    };
    while !reader.is_done() {
        let read = || async {
            let is_there =
                || shards::current(admin, table).is_ok_and(|it| shards::has_shards(&it.value));
            match reader.clone().read(admin, table).await {
                // A shard that is away must not cost the files so far.
                Err(error) if is_there() => Err(error),
                read => Ok(read),
            }
        };
        let (piece, next) = reporter.retry(read).await?;
        reader = next;
        written.bytes += piece.bytes;
        let is_last = reader.is_done();
        let slice = shards::slice(admin).await;
        let full;
        (full, packer) = compute(admin, move || {
            let (piece, mut packer) = (piece, packer);
            (packer.add(&piece.items, is_last), packer)
        })
        .await?;
        drop(slice);
        for (file, content) in full.map_err(internal)? {
            bucket.put(&file.data_file_s3_key, content.into()).await?;
            written.files.push(file);
        }
    }
    Ok(written)
}

/// Turns items into data files.
struct Packer {
    folder: String,
    part_bytes: usize,
    open: PartWriter<Vec<u8>>,
}

impl Packer {
    /// Returns the files that are complete. A full file ends only when another item follows, so
    /// the last one is empty only for an empty table.
    fn add(&mut self, items: &[Bytes], is_last: bool) -> io::Result<Vec<(DataFile, Vec<u8>)>> {
        let (mut full, mut json) = (Vec::new(), Vec::new());
        for item in items {
            if self.open.bytes() >= self.part_bytes {
                full.push(self.end_file()?);
            }
            json.clear();
            item_file::write(item, &mut json);
            self.open.add(&json)?;
        }
        if is_last {
            full.push(self.end_file()?);
        }
        Ok(full)
    }

    fn end_file(&mut self) -> io::Result<(DataFile, Vec<u8>)> {
        let part = std::mem::replace(&mut self.open, PartWriter::new(Vec::new()));
        let (content, items) = part.finish()?;
        Ok((DataFile::new(&self.folder, &content, items), content))
    }
}
