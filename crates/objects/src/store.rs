//! Fulfils the contract of [`Store`] with an [`ObjectStore`].

use std::collections::BTreeSet;
use std::error::Error;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use backup::{Entry, Store, StoreError};
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use object_store::path::Path;
use object_store::{GetOptions, GetRange, ObjectStore, ObjectStoreExt as _};

use crate::directory::Directory;
use crate::errors;

/// How long an answer may take, plus the time for its bytes at [`SLOWEST_BYTES_PER_SECOND`].
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
const SLOWEST_BYTES_PER_SECOND: u64 = 64 << 10;
/// Deleting a file may take as long as sending so many bytes.
const BYTES_PER_DELETE: u64 = 4 << 10;
/// S3's limit.
const MAX_PATH_BYTES: usize = 1024;
/// A delete can remove an empty folder just when a put has created it.
const PUT_ATTEMPTS: usize = 4;

type Outcome<T> = Result<T, Box<dyn Error + Send + Sync>>;

pub(crate) enum Place {
    Directory(Directory),
    Bucket(Arc<dyn ObjectStore>),
}

pub(crate) struct Objects {
    /// For messages.
    name: String,
    place: Place,
}

/// Refuses a path that could lead outside of the store, or that has a second spelling.
pub(crate) fn checked(path: &str) -> Outcome<Path> {
    let parsed = Path::parse(path).ok();
    let parsed = parsed.filter(|it| it.as_ref() == path && path.len() <= MAX_PATH_BYTES);
    Ok(parsed.ok_or_else(|| format!("{path:?} is not a valid path"))?)
}

fn checked_file(path: &str) -> Outcome<Path> {
    if path.is_empty() {
        return Err("a file needs a name".into());
    }
    checked(path)
}

async fn in_time<T>(bytes: u64, request: impl Future<Output = T>) -> io::Result<T> {
    let limit = ANSWER_TIMEOUT + Duration::from_secs(bytes / SLOWEST_BYTES_PER_SECOND);
    tokio::time::timeout(limit, request).await.map_err(|_| {
        let message = format!("no answer within {} s", limit.as_secs());
        io::Error::new(ErrorKind::TimedOut, message)
    })
}

async fn blocking<T: Send + 'static>(
    directory: &Directory,
    work: impl FnOnce(&Directory) -> T + Send + 'static,
) -> Outcome<T> {
    let directory = directory.clone();
    Ok(in_time(0, tokio::task::spawn_blocking(move || work(&directory))).await??)
}

impl Objects {
    pub(crate) fn shared(name: String, place: Place) -> Arc<dyn Store> {
        Arc::new(Self { name, place })
    }

    /// `None`: the store is empty, and this is no write.
    async fn client(&self, for_writing: bool) -> Outcome<Option<Arc<dyn ObjectStore>>> {
        match &self.place {
            Place::Bucket(client) => Ok(Some(Arc::clone(client))),
            Place::Directory(directory) => {
                let files = blocking(directory, move |it| it.open(for_writing)).await??;
                Ok(files.map(|files| Arc::new(files) as _))
            }
        }
    }

    fn explained<T>(&self, outcome: Outcome<T>) -> Result<T, StoreError> {
        outcome.map_err(|error| StoreError(format!("{} {}", self.name, errors::explain(&*error))))
    }

    async fn write(&self, path: &str, content: Bytes) -> Outcome<()> {
        let (path, bytes) = (checked_file(path)?, content.len() as u64);
        let mut attempts = 1;
        loop {
            let client = self.client(true).await?.ok_or("it has no directory")?;
            let Err(error) = in_time(bytes, client.put(&path, content.clone().into())).await?
            else {
                return Ok(());
            };
            if errors::io_kind(&error) != Some(ErrorKind::NotFound) || attempts == PUT_ATTEMPTS {
                return Err(error.into());
            }
            attempts += 1;
        }
    }

    async fn read(&self, path: &str, range: Range<u64>) -> Outcome<Option<Bytes>> {
        let path = checked_file(path)?;
        let Some(client) = self.client(false).await? else {
            return Ok(None);
        };
        // HTTP has no empty ranges, and servers parse only signed numbers.
        let start = range.start.min(i64::MAX as u64 - 1);
        let asked = GetRange::Bounded(start..range.end.clamp(start + 1, i64::MAX as u64));
        let options = GetOptions::new().with_range(Some(asked));
        match in_time(0, client.get_opts(&path, options)).await? {
            Ok(_) if range.is_empty() => Ok(Some(Bytes::new())),
            Ok(found) => {
                let bytes = found.range.end - found.range.start;
                Ok(Some(in_time(bytes, found.bytes()).await??))
            }
            Err(error) if errors::is_missing_file(&error) => Ok(None),
            Err(error) if errors::is_unreachable(&error) => Err(error.into()),
            // Each store has another error for a range that begins at or after the end.
            Err(error) => match in_time(0, client.head(&path)).await? {
                Ok(file) if file.size <= start => Ok(Some(Bytes::new())),
                _ => Err(error.into()),
            },
        }
    }

    async fn files(&self, folder: &str, after: &str, limit: usize) -> Outcome<Vec<Entry>> {
        let prefix = checked(folder)?;
        let Some(client) = self.client(false).await? else {
            return Ok(Vec::new());
        };
        let mut files = match checked_file(after) {
            Ok(offset) => client.list_with_offset(Some(&prefix), &offset),
            Err(_) => client.list(Some(&prefix)),
        };
        let keep_first = |entries: &mut Vec<Entry>| {
            entries.sort_unstable_by(|a, b| a.path.cmp(&b.path));
            entries.truncate(limit);
        };
        // S3 lists in the order of the paths, and a directory in any order.
        let is_ordered = matches!(self.place, Place::Bucket(_));
        let mut entries = Vec::new();
        while !(is_ordered && entries.len() >= limit)
            && let Some(file) = in_time(0, files.next()).await?
        {
            if entries.len() / 2 >= limit {
                keep_first(&mut entries);
            }
            let file = file?;
            // S3's console marks a folder by an empty file of its name.
            if file.location != prefix && file.location.as_ref() > after {
                entries.push(Entry {
                    path: file.location.into(),
                    bytes: file.size,
                    modified_millis: file.last_modified.timestamp_millis().max(0) as u64,
                });
            }
        }
        keep_first(&mut entries);
        Ok(entries)
    }

    async fn subfolders(&self, folder: &str) -> Outcome<Vec<String>> {
        let folder = checked(folder)?;
        let mut names = match &self.place {
            Place::Directory(directory) => {
                blocking(directory, move |it| it.folders(folder.as_ref())).await??
            }
            Place::Bucket(client) => {
                let found = in_time(0, client.list_with_delimiter(Some(&folder))).await??;
                let names = found.common_prefixes.iter().filter_map(Path::filename);
                names.map(str::to_owned).collect()
            }
        };
        names.sort_unstable();
        Ok(names)
    }

    async fn remove(&self, paths: &[String]) -> Outcome<()> {
        let files = paths.iter().map(|path| checked_file(path));
        let files = files.collect::<Outcome<Vec<_>>>()?;
        let Some(client) = self.client(false).await? else {
            return Ok(());
        };
        let mut results = client.delete_stream(stream::iter(files).map(Ok).boxed());
        let bytes = paths.len() as u64 * BYTES_PER_DELETE;
        while let Some(result) = in_time(bytes, results.next()).await? {
            match result {
                Err(error) if !errors::is_missing_file(&error) => return Err(error.into()),
                _ => {}
            }
        }
        if let Place::Directory(directory) = &self.place {
            let split = paths.iter().filter_map(|path| path.rsplit_once('/'));
            let folders: BTreeSet<_> = split.map(|(folder, _)| folder.to_owned()).collect();
            for folder in folders {
                blocking(directory, move |it| it.prune(&folder)).await?;
            }
        }
        Ok(())
    }
}

#[async_trait]
impl Store for Objects {
    async fn put(&self, path: &str, content: Bytes) -> Result<(), StoreError> {
        self.explained(self.write(path, content).await)
    }

    async fn get(&self, path: &str, range: Range<u64>) -> Result<Option<Bytes>, StoreError> {
        self.explained(self.read(path, range).await)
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
        self.explained(self.files(folder, after, limit).await)
    }

    async fn folders(&self, folder: &str) -> Result<Vec<String>, StoreError> {
        self.explained(self.subfolders(folder).await)
    }

    async fn delete(&self, paths: &[String]) -> Result<(), StoreError> {
        self.explained(self.remove(paths).await)
    }
}

impl std::fmt::Debug for Objects {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.name)
    }
}
