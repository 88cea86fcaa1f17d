//! A job's bucket. A request is repeated until the store has failed for too long, which ends the job.

use std::ops::Range;

use backup::{Entry, Store, StoreError};
use bytes::Bytes;
use model::job::Job;
use tokio::time::{Instant, timeout};

use super::Stop;
use crate::admin::Admin;
use crate::backups::Backoff;
use crate::options::BackupTiming;

pub(super) struct Bucket<'a> {
    name: &'a str,
    store: &'a dyn Store,
    timing: &'a BackupTiming,
}

impl<'a> Bucket<'a> {
    pub(super) fn of(admin: &'a Admin, job: &Job) -> Result<Self, Stop> {
        let Some((name, store)) = admin.options.export_buckets.get_key_value(&job.bucket) else {
            let message = format!(
                "there is no bucket {}: name it in --export-buckets of all routers",
                job.bucket
            );
            return Err(Stop::failed("S3NoSuchBucket", message));
        };
        Ok(Self {
            name,
            store: &**store,
            timing: &admin.options.timing.backups,
        })
    }

    pub(super) async fn put(&self, path: &str, content: Bytes) -> Result<(), Stop> {
        self.retry(|| self.store.put(path, content.clone())).await
    }

    pub(super) async fn get(&self, path: &str, range: Range<u64>) -> Result<Option<Bytes>, Stop> {
        self.retry(|| self.store.get(path, range.clone())).await
    }

    /// The files whose paths begin with this text, in the order of the paths.
    pub(super) async fn list(&self, prefix: &str) -> Result<Vec<Entry>, Stop> {
        let folder = prefix.rsplit_once('/').map_or("", |(folder, _)| folder);
        let mut files = self.retry(|| self.store.list(folder, "")).await?;
        files.retain(|file| file.path.starts_with(prefix));
        Ok(files)
    }

    async fn retry<T, F: Future<Output = Result<T, StoreError>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T, Stop> {
        let (begun, mut backoff) = (Instant::now(), Backoff::new());
        loop {
            let reason = match timeout(self.timing.store_timeout, request()).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(StoreError(reason))) => reason,
                Err(_) => "it does not answer".to_owned(),
            };
            let waited = begun.elapsed();
            if waited >= self.timing.job_patience {
                let message = format!(
                    "bucket {} has failed for {} s: {reason:.600}",
                    self.name,
                    waited.as_secs()
                );
                return Err(Stop::failed("S3Unavailable", message));
            }
            backoff.pause().await;
        }
    }
}
