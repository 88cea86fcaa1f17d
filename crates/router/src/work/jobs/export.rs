//! An export: restores the table into a hidden one, and writes that to the bucket in DynamoDB's
//! layout. The controller deletes the hidden table when the job has ended. An incremental export has
//! [its own tables](period).
//!
//! The hidden table does not change, and the files are cut by their items alone. So every attempt
//! writes the same files.

use ::dynamodb::time::utc;
use bytes::Bytes;
use model::job::{Export, Job};
use model::{LoadFrom, Table, TableId, TableState};
use tokio::time::{Instant, sleep};
use transfer::s3::{self, Details};

use super::bucket::Bucket;
use super::packer::{Lines, Packer, Written};
use super::{Stop, Work, advance, create_hidden, failure, internal, period, until};
use crate::core::admin::Admin;
use crate::core::background::shards;
use crate::core::reporter::Reporter;
use crate::work::backups::reader::Reader;
use crate::work::backups::{self, BackupAdmin};

pub(super) async fn attempt(
    admin: &BackupAdmin,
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
    let mut packer = Packer::new(admin, &bucket, &folder, export);
    if job.period().is_some() {
        let job = period::load(admin, job, export, &work.reporter).await?;
        write_changes(admin, &job, &mut packer, &work.reporter).await?;
    } else {
        let table = restore(admin, job, export, &work.reporter).await?;
        write_items(admin, table, &mut packer, &work.reporter).await?;
    }
    let Written { files, bytes } = packer.finish().await?;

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
    let period = export.options.period.as_ref();
    let details = Details {
        export_arn,
        start_time: utc(job.id.millis),
        end_time: utc(written_millis.unwrap_or(now_millis)),
        table_id: table_id.unwrap_or_default(),
        export_time: period.is_none().then(|| utc(export.millis)),
        export_from_time: period.map(|_| utc(export.millis)),
        export_to_time: period.map(|it| utc(it.to_millis)),
        s3_bucket: job.bucket,
        s3_prefix: Some(job.prefix).filter(|it| !it.is_empty()),
        billed_size_bytes: bytes,
        ..Details::default()
    };
    for (path, content) in
        s3::manifests(&folder, table_arn, &export.options, details, &files).map_err(internal)?
    {
        bucket.put(&path, content.into()).await?;
    }
    Ok(())
}

/// Returns the hidden table once it has all items. If two routers have created one each,
/// either will do.
async fn restore(
    admin: &BackupAdmin,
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
    let id = match found {
        Some(id) => id,
        None => create_hidden(admin, job, export, export.from.clone()).await?,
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
async fn store_stays_away(admin: &BackupAdmin, from: &LoadFrom, reporter: &Reporter<'_>) -> Stop {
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
            Ok(_) => answered = Instant::now(),
            Err(error) if answered.elapsed() >= timing.job_patience => {
                return Stop::failed("RestoreFailed", error.to_string());
            }
            Err(_) => {}
        }
    }
}

async fn write_items(
    admin: &BackupAdmin,
    table: TableId,
    packer: &mut Packer<'_>,
    reporter: &Reporter<'_>,
) -> Result<(), Stop> {
    let mut reader = Reader::new();
    while !reader.is_done() {
        let read = || async {
            match reader.clone().read(admin, table).await {
                // A shard that is away must not cost the files so far.
                Err(error) if is_there(admin, table) => Err(error),
                read => Ok(read),
            }
        };
        let (piece, next) = reporter.retry(read).await?;
        reader = next;
        packer.add(Lines::Items(piece)).await?;
    }
    Ok(())
}

async fn write_changes(
    admin: &Admin,
    job: &Job,
    packer: &mut Packer<'_>,
    reporter: &Reporter<'_>,
) -> Result<(), Stop> {
    let bytes = admin.options.timing.backups.file_bytes;
    let mut after = None;
    loop {
        let read = || async {
            match period::page(admin, job, after.clone(), bytes, None).await {
                Err(error) if period::tables(job).all(|it| is_there(admin, it)) => Err(error),
                read => Ok(read),
            }
        };
        let page = reporter.retry(read).await?;
        packer.add(Lines::Changes(page.changes)).await?;
        after = page.last;
        if after.is_none() {
            return Ok(());
        }
    }
}

fn is_there(admin: &Admin, table: TableId) -> bool {
    shards::current(admin, table).is_ok_and(|it| shards::has_shards(&it.value))
}
