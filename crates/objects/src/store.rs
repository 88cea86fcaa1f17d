//! Fulfils the contract of [`Store`]: checks a request, passes it on, and explains its error.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use backup::{BucketEncryption, Entry, Page, Refusal, Store, StoreError};
use bytes::Bytes;

use crate::bucket::Bucket;
use crate::directory::{Directory, Start};
use crate::errors::{self, Outcome};
use crate::paths::{below, checked, checked_file, folder_of, keep_first};
use crate::waiting::{Caller, Threads};

pub(crate) enum Place {
    Directory(Directory),
    Bucket(Bucket),
}

pub(crate) struct Objects {
    /// For messages.
    name: String,
    place: Place,
    threads: Threads,
    /// Writes have their own, so that reads go on while writes hang.
    writers: Threads,
}

impl Objects {
    pub(crate) fn shared(name: String, place: Place) -> Arc<dyn Store> {
        Arc::new(Self {
            name,
            place,
            threads: Threads::new(),
            writers: Threads::new(),
        })
    }

    async fn blocking<T: Send + 'static>(
        &self,
        directory: &Directory,
        work: impl FnOnce(&Directory, &Caller) -> io::Result<T> + Send + 'static,
    ) -> Outcome<T> {
        let directory = directory.clone();
        let done = self.threads.run(0, move |caller| {
            directory.check_root()?;
            work(&directory, caller)
        });
        Ok(done.await?)
    }

    fn explained<T>(&self, outcome: Outcome<T>) -> Result<T, StoreError> {
        outcome.map_err(|error| StoreError(format!("{} {}", self.name, errors::explain(&*error))))
    }
}

#[async_trait]
impl Store for Objects {
    async fn put(&self, path: &str, content: Bytes) -> Result<(), StoreError> {
        let (path, bytes) = (self.explained(checked_file(path))?, content.len());
        self.explained(match &self.place {
            Place::Bucket(bucket) => bucket.write(&path, content).await,
            Place::Directory(it) => {
                let directory = it.clone();
                let written = self.writers.run(bytes as u64, move |caller| {
                    directory.check_root()?;
                    directory.write(&path, &content, caller)
                });
                written.await.map_err(Into::into)
            }
        })
    }

    async fn get(&self, path: &str, range: Range<u64>) -> Result<Option<Bytes>, StoreError> {
        let path = self.explained(checked_file(path))?;
        self.explained(match &self.place {
            Place::Bucket(bucket) => bucket.read(&path, range).await,
            Place::Directory(it) => {
                self.blocking(it, move |it, caller| it.read(&path, range, caller))
                    .await
            }
        })
    }

    async fn list(&self, folder: &str, after: &str) -> Result<Vec<Entry>, StoreError> {
        self.list_page(folder, after, usize::MAX).await
    }

    async fn list_page(
        &self,
        folder: &str,
        after: &str,
        limit: usize,
    ) -> Result<Vec<Entry>, StoreError> {
        let (prefix, after) = (self.explained(below(folder))?, after.to_owned());
        let mut files = self.explained(match &self.place {
            Place::Bucket(bucket) => bucket.files(&prefix, &after, limit).await,
            Place::Directory(it) => {
                self.blocking(it, move |it, caller| {
                    it.files(&prefix, Start::After(&after), limit, caller)
                })
                .await
            }
        })?;
        keep_first(&mut files, limit);
        Ok(files)
    }

    fn is_directory(&self) -> bool {
        matches!(self.place, Place::Directory(_))
    }

    async fn list_back(
        &self,
        folder: &str,
        before: &str,
        limit: usize,
    ) -> Result<Vec<Entry>, StoreError> {
        let (prefix, before) = (self.explained(below(folder))?, before.to_owned());
        self.explained(match &self.place {
            Place::Bucket(_) => Err("a bucket can't be listed backwards".into()),
            Place::Directory(it) => {
                self.blocking(it, move |it, caller| {
                    it.files(&prefix, Start::Before(&before), limit, caller)
                })
                .await
            }
        })
    }

    async fn find(&self, prefix: &str, token: Option<String>) -> Result<Page, StoreError> {
        self.explained(checked(folder_of(prefix)))?;
        let prefix = prefix.to_owned();
        self.explained(match &self.place {
            Place::Bucket(bucket) => bucket.page(&prefix, "", token, usize::MAX).await,
            Place::Directory(it) => {
                self.blocking(it, move |it, caller| it.find(&prefix, caller))
                    .await
            }
        })
    }

    async fn folders(&self, folder: &str) -> Result<Vec<String>, StoreError> {
        self.folders_page(folder, "", usize::MAX).await
    }

    async fn folders_page(
        &self,
        folder: &str,
        after: &str,
        limit: usize,
    ) -> Result<Vec<String>, StoreError> {
        let (prefix, after) = (self.explained(below(folder))?, after.to_owned());
        let mut names = self.explained(match &self.place {
            Place::Bucket(bucket) => bucket.folders(&prefix, &after, limit).await,
            Place::Directory(it) => {
                self.blocking(it, move |it, caller| {
                    it.folders(&prefix, &after, limit, caller)
                })
                .await
            }
        })?;
        names.sort_unstable();
        names.truncate(limit);
        Ok(names)
    }

    async fn delete(&self, paths: &[String]) -> Result<(), StoreError> {
        let paths: Vec<_> = self.explained(paths.iter().map(|it| checked_file(it)).collect())?;
        self.explained(match &self.place {
            Place::Bucket(bucket) => bucket.remove(&paths).await,
            Place::Directory(it) => {
                self.blocking(it, move |it, caller| it.remove(&paths, caller))
                    .await
            }
        })
    }

    fn encrypting(&self, encryption: &BucketEncryption) -> Result<Arc<dyn Store>, StoreError> {
        let Place::Bucket(bucket) = &self.place else {
            return Err(StoreError("it is a directory".to_owned()));
        };
        let bucket = bucket.settings.open_encrypting(encryption);
        let bucket = bucket.map_err(|error| StoreError(error.to_string()))?;
        Ok(Self::shared(self.name.clone(), Place::Bucket(bucket)))
    }

    fn refusal(&self, error: &StoreError) -> Option<Refusal> {
        errors::refusal(error.0.strip_prefix(&self.name)?.trim_start())
    }
}

impl std::fmt::Debug for Objects {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.name)
    }
}
