//! A backup store in memory, for tests and for servers without a data directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;
use locks::Mutex;

use crate::{Entry, Store, StoreError};

/// A [`Store`] whose files end with the process.
pub struct MemoryStore {
    files: Mutex<BTreeMap<String, (Bytes, u64)>>,
    now_millis: Box<dyn Fn() -> u64 + Send + Sync>,
}

impl MemoryStore {
    /// An empty store whose files are dated by this clock.
    pub fn new(now_millis: impl Fn() -> u64 + Send + Sync + 'static) -> Self {
        Self {
            files: Mutex::default(),
            now_millis: Box::new(now_millis),
        }
    }

    fn below(&self, folder: &str) -> Vec<Entry> {
        let prefix = prefix_of(folder);
        let files = self.files.lock();
        let below = files
            .range(prefix.clone()..)
            .take_while(|(path, _)| path.starts_with(&prefix));
        below
            .map(|(path, (content, modified_millis))| Entry {
                path: path.clone(),
                bytes: content.len() as u64,
                modified_millis: *modified_millis,
            })
            .collect()
    }
}

fn prefix_of(folder: &str) -> String {
    if folder.is_empty() {
        String::new()
    } else {
        format!("{folder}/")
    }
}

#[async_trait]
impl Store for MemoryStore {
    async fn put(&self, path: &str, content: Bytes) -> Result<(), StoreError> {
        let file = (content, (self.now_millis)());
        self.files.lock().insert(path.to_owned(), file);
        Ok(())
    }

    async fn get(&self, path: &str, range: Range<u64>) -> Result<Option<Bytes>, StoreError> {
        Ok(self.files.lock().get(path).map(|(content, _)| {
            let end = range.end.min(content.len() as u64);
            content.slice(range.start.min(end) as usize..end as usize)
        }))
    }

    async fn list(&self, folder: &str, after: &str) -> Result<Vec<Entry>, StoreError> {
        let mut entries = self.below(folder);
        entries.retain(|entry| entry.path.as_str() > after);
        Ok(entries)
    }

    async fn folders(&self, folder: &str) -> Result<Vec<String>, StoreError> {
        let prefix = prefix_of(folder);
        let name = |entry: Entry| {
            Some(
                entry
                    .path
                    .strip_prefix(&prefix)?
                    .split_once('/')?
                    .0
                    .to_owned(),
            )
        };
        let names: BTreeSet<_> = self.below(folder).into_iter().filter_map(name).collect();
        Ok(names.into_iter().collect())
    }

    async fn delete(&self, paths: &[String]) -> Result<(), StoreError> {
        let mut files = self.files.lock();
        for path in paths {
            files.remove(path);
        }
        Ok(())
    }
}

impl fmt::Debug for MemoryStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MemoryStore({} files)", self.files.lock().len())
    }
}
