//! The interface of a backup store. The crate `objects` implements it for directories and buckets.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
pub use model::job::BucketEncryption;

/// Files by their paths. A path has components that are separated by `/`, and no `/` at either end.
///
/// A file appears whole or not at all. Once `put` has returned, it is durable, and all reads and
/// lists show it. After an error it may still appear later.
#[async_trait]
pub trait Store: fmt::Debug + Send + Sync + 'static {
    /// Writes a file, or replaces it.
    async fn put(&self, path: &str, content: Bytes) -> Result<(), StoreError>;

    /// Reads those bytes of a file that are in the range. `None` if there is no such file.
    async fn get(&self, path: &str, range: Range<u64>) -> Result<Option<Bytes>, StoreError>;

    /// The files at any depth below a folder whose paths sort after `after`, in that order.
    async fn list(&self, folder: &str, after: &str) -> Result<Vec<Entry>, StoreError>;

    /// The first `limit` of these files. A store that can should stop early.
    async fn list_page(
        &self,
        folder: &str,
        after: &str,
        limit: usize,
    ) -> Result<Vec<Entry>, StoreError> {
        let mut files = self.list(folder, after).await?;
        files.truncate(limit);
        Ok(files)
    }

    /// Whether a list reads all names in a folder, wherever it begins. A bucket skips to its start,
    /// but can't list backwards.
    fn is_directory(&self) -> bool {
        false
    }

    /// The last `limit` files whose paths sort before `before`, the last one first. Only a
    /// [directory](Self::is_directory) is asked for this.
    async fn list_back(
        &self,
        folder: &str,
        before: &str,
        limit: usize,
    ) -> Result<Vec<Entry>, StoreError> {
        let files = self.list(folder, "").await?.into_iter().rev();
        Ok(files.filter(|it| *it.path < *before).take(limit).collect())
    }

    /// Some of the files whose paths begin with any text, in any order. Others may have written
    /// them, so it fails rather than leave one out. `token` is [`Page::next`] of the page before.
    async fn find(&self, prefix: &str, _token: Option<String>) -> Result<Page, StoreError> {
        let folder = prefix.rsplit_once('/').map_or("", |(folder, _)| folder);
        let mut files = self.list(folder, "").await?;
        files.retain(|file| file.path.starts_with(prefix));
        Ok(Page { files, next: None })
    }

    /// The names of the folders directly in a folder. The empty path is the whole store.
    async fn folders(&self, folder: &str) -> Result<Vec<String>, StoreError>;

    /// The first `limit` of these folders whose paths, with a `/` at the end, sort after `after`.
    async fn folders_page(
        &self,
        folder: &str,
        after: &str,
        limit: usize,
    ) -> Result<Vec<String>, StoreError> {
        let mut names = self.folders(folder).await?;
        names.retain(|name| *format!("{folder}/{name}/") > *after);
        names.truncate(limit);
        Ok(names)
    }

    /// Removes those of the files that exist, in any order.
    async fn delete(&self, paths: &[String]) -> Result<(), StoreError>;

    /// The same bucket, whose server is asked to encrypt each new file. It makes no request.
    fn encrypting(&self, _encryption: &BucketEncryption) -> Result<Arc<dyn Store>, StoreError> {
        Err(StoreError("it is no S3 bucket".to_owned()))
    }

    /// The kind of one of its errors, if waiting does not help.
    fn refusal(&self, _error: &StoreError) -> Option<Refusal> {
        None
    }
}

/// A part of a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// It may be empty although more follow.
    pub files: Vec<Entry>,
    /// `None` on the last page.
    pub next: Option<String>,
}

/// A failure that lasts until somebody mends its cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// The server does not have the bucket.
    NoSuchBucket,
    /// The keys or the user lack a right.
    AccessDenied,
    /// A file can't be read by its name.
    InvalidFile,
}

/// A file in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Its whole path.
    pub path: String,
    /// Its size.
    pub bytes: u64,
    /// When it was written, in milliseconds since the Unix epoch by the store's clock.
    pub modified_millis: u64,
}

/// One line that says why a store has failed. It contains no keys.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct StoreError(pub String);
