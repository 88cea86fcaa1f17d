//! The interface of a backup store. The crate `objects` implements it for directories and buckets.

use std::fmt;
use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;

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

    /// The names of the folders directly in a folder. The empty path is the whole store.
    async fn folders(&self, folder: &str) -> Result<Vec<String>, StoreError>;

    /// Removes those of the files that exist, in any order.
    async fn delete(&self, paths: &[String]) -> Result<(), StoreError>;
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
