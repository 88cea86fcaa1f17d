//! A backup store that fails unless it has the cluster's [mark].
//!
//! | request | is checked | because |
//! |---|---|---|
//! | a write | before and after | a share may be unmounted in between |
//! | a removal | before | the store may be an earlier one, which an operator keeps |
//! | a read or a list | if it finds nothing | a missing file would count as damage, and end an archive |
//!
//! The backups of other clusters can be read in any store.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use backup::{Entry, Refusal, Store, StoreError};
use bytes::Bytes;

use super::{BackupAdmin, Error, mark, write_check};

pub(super) struct MarkedStore {
    admin: BackupAdmin,
    store: Arc<dyn Store>,
}

impl MarkedStore {
    pub(super) fn new(admin: BackupAdmin, store: Arc<dyn Store>) -> Self {
        Self { admin, store }
    }

    async fn check(&self) -> Result<(), StoreError> {
        mark::check(&self.admin, &*self.store).await
    }

    /// Returns what a read or a list has found at a path.
    async fn checked<T: Default + PartialEq>(&self, path: &str, found: T) -> Result<T, StoreError> {
        let ids = super::fork::ids(&self.admin);
        let is_own = ids.iter().any(|it| path.starts_with(&it.to_string()));
        if found == T::default() && (is_own || path.is_empty()) {
            self.check().await?;
        }
        Ok(found)
    }
}

#[async_trait]
impl Store for MarkedStore {
    async fn put(&self, path: &str, content: Bytes) -> Result<(), StoreError> {
        match mark::establish(&self.admin, &*self.store).await {
            Ok(()) => {}
            Err(Error::Archive(backup::Error::Store(error))) => return Err(error),
            Err(error) => return Err(StoreError(format!("it can't be identified: {error}"))),
        }
        let bytes = content.len();
        let write = async {
            self.check().await?;
            self.store.put(path, content).await?;
            self.check().await
        };
        write_check::observe(&self.admin, bytes, write).await
    }

    async fn get(&self, path: &str, range: Range<u64>) -> Result<Option<Bytes>, StoreError> {
        self.checked(path, self.store.get(path, range).await?).await
    }

    async fn list(&self, folder: &str, after: &str) -> Result<Vec<Entry>, StoreError> {
        self.checked(folder, self.store.list(folder, after).await?)
            .await
    }

    async fn list_page(
        &self,
        folder: &str,
        after: &str,
        limit: usize,
    ) -> Result<Vec<Entry>, StoreError> {
        self.checked(folder, self.store.list_page(folder, after, limit).await?)
            .await
    }

    fn is_directory(&self) -> bool {
        self.store.is_directory()
    }

    async fn list_back(
        &self,
        folder: &str,
        before: &str,
        limit: usize,
    ) -> Result<Vec<Entry>, StoreError> {
        self.checked(folder, self.store.list_back(folder, before, limit).await?)
            .await
    }

    async fn folders_page(
        &self,
        folder: &str,
        after: &str,
        limit: usize,
    ) -> Result<Vec<String>, StoreError> {
        self.checked(folder, self.store.folders_page(folder, after, limit).await?)
            .await
    }

    async fn folders(&self, folder: &str) -> Result<Vec<String>, StoreError> {
        self.checked(folder, self.store.folders(folder).await?)
            .await
    }

    async fn delete(&self, paths: &[String]) -> Result<(), StoreError> {
        self.check().await?;
        self.store.delete(paths).await
    }

    fn refusal(&self, error: &StoreError) -> Option<Refusal> {
        self.store.refusal(error)
    }
}

impl fmt::Debug for MarkedStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.store.fmt(f)
    }
}
