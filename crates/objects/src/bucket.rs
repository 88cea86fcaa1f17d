//! The requests to an S3 bucket. They adapt to servers that demand or lack a feature.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use backup::{Entry, Page};
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use object_store::aws::AmazonS3;
use object_store::list::{PaginatedListOptions, PaginatedListResult, PaginatedListStore as _};
use object_store::path::Path;
use object_store::{GetOptions, GetRange, ObjectMeta, ObjectStore as _, ObjectStoreExt as _};

use crate::errors::{self, Outcome};
use crate::s3::Settings;
use crate::waiting::in_time;

/// S3 lists so many keys in a request, unless it is asked for fewer.
const MOST_KEYS: usize = 1000;
/// Deleting a file may take as long as sending so many bytes.
const BYTES_PER_DELETE: u64 = 4 << 10;

pub(crate) struct Bucket {
    pub(crate) settings: Settings,
    /// The beginning of all keys: nothing, or a folder and `/`.
    root: String,
    client: AmazonS3,
    /// Sends checksums, and deletes files one by one. Object Lock demands the checksums, but some
    /// servers refuse them.
    fallback: AmazonS3,
    demands_checksums: AtomicBool,
    lacks_bulk_delete: AtomicBool,
}

impl Bucket {
    pub(crate) fn new(
        settings: Settings,
        root: String,
        client: AmazonS3,
        fallback: AmazonS3,
    ) -> Self {
        Self {
            settings,
            root,
            client,
            fallback,
            demands_checksums: AtomicBool::new(false),
            lacks_bulk_delete: AtomicBool::new(false),
        }
    }

    fn key(&self, path: &str) -> Outcome<Path> {
        Ok(Path::parse(format!("{}{path}", self.root))?)
    }

    pub(crate) async fn write(&self, path: &str, content: Bytes) -> Outcome<()> {
        let (key, bytes) = (self.key(path)?, content.len() as u64);
        if !self.demands_checksums.load(Ordering::Relaxed) {
            match in_time(bytes, self.client.put(&key, content.clone().into())).await? {
                Err(error) if errors::demands_checksum(&error) => {}
                written => return Ok(written.map(drop)?),
            }
        }
        in_time(bytes, self.fallback.put(&key, content.into())).await??;
        self.demands_checksums.store(true, Ordering::Relaxed);
        Ok(())
    }

    pub(crate) async fn read(&self, path: &str, range: Range<u64>) -> Outcome<Option<Bytes>> {
        let key = self.key(path)?;
        // HTTP has no empty ranges, and servers parse only signed numbers.
        let start = range.start.min(i64::MAX as u64 - 1);
        let asked = GetRange::Bounded(start..range.end.clamp(start + 1, i64::MAX as u64));
        // For a range that covers the file, some servers send status 200, which the client refuses.
        let options = GetOptions::new().with_range((start > 0).then_some(asked));
        let found = match in_time(0, self.client.get_opts(&key, options)).await? {
            Ok(found) => found,
            Err(error) if errors::is_missing_file(&error) => return Ok(None),
            Err(error) if start == 0 || errors::is_unreachable(&error) => return Err(error.into()),
            // Each store has another error for a range that begins at or after the end.
            Err(error) => {
                return match in_time(0, self.client.head(&key)).await? {
                    Ok(file) if file.size <= start => Ok(Some(Bytes::new())),
                    _ => Err(error.into()),
                };
            }
        };
        let wanted = found.range.end.min(range.end).saturating_sub(start);
        let (mut body, mut content) = (found.into_stream(), Vec::new());
        let read = async {
            // Only a body that is read to its end leaves its connection for the next request.
            while content.len() as u64 <= wanted
                && let Some(bytes) = body.next().await
            {
                content.extend_from_slice(&bytes?);
            }
            object_store::Result::<()>::Ok(())
        };
        in_time(wanted, read).await??;
        content.truncate(wanted as usize);
        Ok(Some(content.into()))
    }

    /// One request of a list. It may return fewer names than `limit`, although more follow.
    async fn list(
        &self,
        (prefix, delimiter): (&str, Option<&'static str>),
        after: &str,
        token: Option<String>,
        limit: usize,
    ) -> Outcome<PaginatedListResult> {
        let options = PaginatedListOptions {
            offset: (token.is_none() && !after.is_empty()).then(|| format!("{}{after}", self.root)),
            delimiter: delimiter.map(Into::into),
            max_keys: Some(limit).filter(|it| *it < MOST_KEYS),
            page_token: token,
            ..PaginatedListOptions::default()
        };
        let start = Some(format!("{}{prefix}", self.root)).filter(|it| !it.is_empty());
        let mut page = in_time(0, self.client.list_paginated(start.as_deref(), options)).await??;
        page.page_token.take_if(|it| it.is_empty());
        Ok(page)
    }

    pub(crate) async fn page(
        &self,
        prefix: &str,
        after: &str,
        token: Option<String>,
        limit: usize,
    ) -> Outcome<Page> {
        let page = self.list((prefix, None), after, token, limit).await?;
        let entry = |file: &ObjectMeta| {
            let path = file.location.as_ref().strip_prefix(&self.root)?;
            // S3's console marks a folder by an empty file, whose last `/` the client drops.
            (path.starts_with(prefix) && path > after).then(|| Entry {
                path: path.to_owned(),
                bytes: file.size,
                modified_millis: file.last_modified.timestamp_millis().max(0) as u64,
            })
        };
        Ok(Page {
            files: page.result.objects.iter().filter_map(entry).collect(),
            next: page.page_token,
        })
    }

    /// At least the first `limit` files, if there are so many.
    pub(crate) async fn files(
        &self,
        prefix: &str,
        after: &str,
        limit: usize,
    ) -> Outcome<Vec<Entry>> {
        let (mut files, mut token) = (Vec::new(), None);
        loop {
            let page = self.page(prefix, after, token, limit).await?;
            files.extend(page.files);
            token = page.next;
            if token.is_none() || files.len() >= limit {
                return Ok(files);
            }
        }
    }

    /// The same for folders.
    pub(crate) async fn folders(
        &self,
        prefix: &str,
        after: &str,
        limit: usize,
    ) -> Outcome<Vec<String>> {
        let (mut names, mut token) = (Vec::new(), None);
        loop {
            let page = self.list((prefix, Some("/")), after, token, limit).await?;
            let found = page
                .result
                .common_prefixes
                .iter()
                .filter_map(Path::filename);
            let later = found.filter(|name| *format!("{prefix}{name}/") > *after);
            names.extend(later.map(str::to_owned));
            token = page.page_token;
            if token.is_none() || names.len() >= limit {
                return Ok(names);
            }
        }
    }

    pub(crate) async fn remove(&self, paths: &[String]) -> Outcome<()> {
        let keys: Vec<_> = paths
            .iter()
            .map(|it| self.key(it))
            .collect::<Outcome<_>>()?;
        if !self.lacks_bulk_delete.load(Ordering::Relaxed) {
            match remove(&self.client, keys.clone()).await {
                Err(error) if errors::is_not_understood(&*error) => {}
                removed => return removed,
            }
        }
        remove(&self.fallback, keys).await?;
        self.lacks_bulk_delete.store(true, Ordering::Relaxed);
        Ok(())
    }
}

async fn remove(client: &AmazonS3, keys: Vec<Path>) -> Outcome<()> {
    let bytes = keys.len() as u64 * BYTES_PER_DELETE;
    let mut results = client.delete_stream(stream::iter(keys).map(Ok).boxed());
    while let Some(result) = in_time(bytes, results.next()).await? {
        match result {
            Err(error) if !errors::is_missing_file(&error) => return Err(error.into()),
            _ => {}
        }
    }
    Ok(())
}
