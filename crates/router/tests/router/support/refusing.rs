//! A backup store or a bucket in memory, which fails when a test wants it to.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use backup::{Entry, MemoryStore, Store, StoreError};
use bytes::Bytes;
use locks::Mutex;

use super::{eventually, now_millis};

/// Fails when it has answered a number of reads and writes, or refuses to write some files.
#[derive(Debug)]
pub struct Refusing {
    files: Arc<MemoryStore>,
    /// Writes that begin while this is set never end.
    pub writes_hang: AtomicBool,
    /// Writes wait while this is set.
    pub writes_wait: AtomicBool,
    /// How many writes have had to wait.
    pub waited: AtomicUsize,
    allowed: AtomicUsize,
    refused: AtomicUsize,
    /// A part of the paths that it does not write.
    unwritable: Mutex<Option<&'static str>>,
    /// A part of the paths that it does not read.
    pub unreadable: Mutex<Option<String>>,
    /// How often an `archive.json` was read.
    pub read_archives: AtomicUsize,
}

impl Refusing {
    /// It is empty, and refuses nothing yet.
    pub fn new() -> Arc<Self> {
        Self::of(Arc::new(MemoryStore::new(now_millis)))
    }

    /// The same files, with failures of its own.
    pub fn another_mount(&self) -> Arc<Self> {
        Self::of(Arc::clone(&self.files))
    }

    fn of(files: Arc<MemoryStore>) -> Arc<Self> {
        Arc::new(Self {
            files,
            writes_hang: false.into(),
            writes_wait: false.into(),
            waited: 0.into(),
            allowed: usize::MAX.into(),
            refused: 0.into(),
            unwritable: Mutex::default(),
            unreadable: Mutex::default(),
            read_archives: 0.into(),
        })
    }

    pub fn refuse(&self, part: Option<&'static str>) {
        *self.unwritable.lock() = part;
    }

    fn admit(&self) -> Result<(), StoreError> {
        let less = |left: usize| left.checked_sub(1);
        if self
            .allowed
            .try_update(Ordering::SeqCst, Ordering::SeqCst, less)
            .is_ok()
        {
            return Ok(());
        }
        self.refused.fetch_add(1, Ordering::SeqCst);
        Err(StoreError("it is away".to_owned()))
    }

    pub fn allow(&self, requests: usize) {
        self.refused.store(0, Ordering::SeqCst);
        self.allowed.store(requests, Ordering::SeqCst);
    }

    pub async fn until_refused(&self) {
        eventually("a job waits for the bucket", async || {
            self.refused.load(Ordering::SeqCst) > 0
        })
        .await;
    }

    pub async fn write(&self, path: &str, content: impl Into<Bytes>) {
        self.files.put(path, content.into()).await.unwrap();
    }
}

#[async_trait]
impl Store for Refusing {
    async fn put(&self, path: &str, content: Bytes) -> Result<(), StoreError> {
        self.admit()?;
        if self.writes_hang.load(Ordering::SeqCst) {
            return std::future::pending().await;
        }
        if self.writes_wait.load(Ordering::SeqCst) {
            self.waited.fetch_add(1, Ordering::SeqCst);
        }
        while self.writes_wait.load(Ordering::SeqCst) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        if self
            .unwritable
            .lock()
            .is_some_and(|part| path.contains(part))
        {
            return Err(StoreError("it is full".to_owned()));
        }
        self.files.put(path, content).await
    }

    async fn get(&self, path: &str, range: Range<u64>) -> Result<Option<Bytes>, StoreError> {
        self.admit()?;
        let unreadable = self.unreadable.lock().clone();
        if unreadable.is_some_and(|part| path.contains(&part)) {
            return Err(StoreError("its disk fails".to_owned()));
        }
        self.read_archives
            .fetch_add(path.ends_with("archive.json").into(), Ordering::SeqCst);
        self.files.get(path, range).await
    }

    async fn list(&self, folder: &str, after: &str) -> Result<Vec<Entry>, StoreError> {
        self.files.list(folder, after).await
    }

    async fn folders(&self, folder: &str) -> Result<Vec<String>, StoreError> {
        self.files.folders(folder).await
    }

    async fn delete(&self, paths: &[String]) -> Result<(), StoreError> {
        self.files.delete(paths).await
    }
}
