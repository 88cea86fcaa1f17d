//! `backup try-store --backup-store URL`

use std::time::Duration;

use ::backup::{Store, StoreError};
use bytes::Bytes;
use serde_json::json;
use tokio::time::timeout;

use crate::commands::Context;
use crate::failure::Failure;
use crate::output;

const CONTENT: &[u8] = b"`minidynamo backup try-store` wrote this file. You can delete it.\n";

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The store to try: file:///DIR or s3://BUCKET/PREFIX
    #[arg(
        long,
        value_name = "URL",
        env = "MINIDYNAMO_BACKUP_STORE",
        hide_env_values = true
    )]
    backup_store: String,
}

/// Uses each permission that a router needs, as this user and with this process's variables.
pub(super) async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let store = objects::open(&args.backup_store);
    let store = store.map_err(|error| Failure::usage(format!("--backup-store: {error}")))?;
    try_store(&*store, context.admin_timeout).await?;
    output::print(&if context.json() {
        output::json::render(&json!({"ok": true}))
    } else {
        "the backup store works: wrote, read, listed and deleted a file".to_owned()
    })
}

async fn try_store(store: &dyn Store, limit: Duration) -> Result<(), Failure> {
    // Several machines may try at once. No cluster's folder has such a name.
    let folder = format!("trial-{:016x}", rand::random::<u64>());
    let path = format!("{folder}/file");
    let write = store.put(&path, Bytes::from_static(CONTENT));
    request("write to", limit, write).await?;
    let found = read_back(store, &folder, &path, limit).await;
    let deleted = request("delete from", limit, store.delete(&[path])).await;
    found.and(deleted)
}

async fn read_back(
    store: &dyn Store,
    folder: &str,
    path: &str,
    limit: Duration,
) -> Result<(), Failure> {
    let content = request("read from", limit, store.get(path, 0..CONTENT.len() as u64)).await?;
    let files = request("list", limit, store.list(folder, "")).await?;
    if content.as_deref() == Some(CONTENT) && files.iter().any(|it| it.path == path) {
        return Ok(());
    }
    Err(Failure::new(
        "the backup store does not show a file that it has just accepted: use another store",
    ))
}

async fn request<T>(
    verb: &str,
    limit: Duration,
    call: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, Failure> {
    let silent = |_| Err(StoreError("it does not answer".to_owned()));
    let result = timeout(limit, call).await.unwrap_or_else(silent);
    result.map_err(|error| Failure::new(format!("can't {verb} the backup store: {error}")))
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use ::backup::{Entry, MemoryStore};

    use super::*;

    #[derive(Debug)]
    struct Faulty {
        files: MemoryStore,
        fault: &'static str,
    }

    impl Faulty {
        fn allow(&self, call: &str) -> Result<(), StoreError> {
            if self.fault == call {
                return Err(StoreError("denied".to_owned()));
            }
            Ok(())
        }
    }

    #[async_trait::async_trait]
    impl Store for Faulty {
        async fn put(&self, path: &str, content: Bytes) -> Result<(), StoreError> {
            self.allow("put")?;
            match self.fault {
                "hang" => std::future::pending().await,
                "forget" => Ok(()),
                _ => self.files.put(path, content).await,
            }
        }

        async fn get(&self, path: &str, range: Range<u64>) -> Result<Option<Bytes>, StoreError> {
            self.allow("get")?;
            self.files.get(path, range).await
        }

        async fn list(&self, folder: &str, after: &str) -> Result<Vec<Entry>, StoreError> {
            self.allow("list")?;
            self.files.list(folder, after).await
        }

        async fn folders(&self, folder: &str) -> Result<Vec<String>, StoreError> {
            self.files.folders(folder).await
        }

        async fn delete(&self, paths: &[String]) -> Result<(), StoreError> {
            self.allow("delete")?;
            self.files.delete(paths).await
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_trial_names_what_fails_and_removes_its_file_if_it_can() {
        for (fault, expected) in [
            ("none", "works"),
            ("put", "can't write to the backup store: denied"),
            ("get", "can't read from"),
            ("list", "can't list"),
            ("delete", "can't delete from"),
            ("hang", "does not answer"),
            ("forget", "does not show"),
        ] {
            let files = MemoryStore::new(|| 0);
            let store = Faulty { files, fault };
            let result = try_store(&store, Duration::from_secs(1)).await;
            let said = result.map_or_else(|it| it.message, |()| "works".to_owned());
            assert!(said.contains(expected), "{fault}: {said}");
            let left = store.folders("").await.unwrap();
            assert_eq!(left.is_empty(), fault != "delete", "{fault}");
        }
    }
}
