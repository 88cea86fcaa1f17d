//! Restores a table that has the mark `loading`, and clears the mark.

use async_trait::async_trait;
use backup::Target;
use futures::TryFutureExt as _;
use model::{ArchiveId, IndexWrite, TableId, Timestamp};
use tracing::{info, warn};

use super::{Error, record, repository};
use crate::core::admin::Admin;
use crate::core::background::loader::Loader;
use crate::core::background::reporter::Topic;

#[async_trait]
impl Target for Loader<'_> {
    type Error = Error;

    fn parts(&self, most: usize) -> Result<Vec<(u64, Self)>, Error> {
        Ok(self.divide(most)?)
    }

    async fn loaded(&mut self, source: u32) -> Result<u64, Error> {
        Ok(self.resume(source).await?)
    }

    async fn load(&mut self, source: u32, writes: Vec<IndexWrite>, last: u64) -> Result<(), Error> {
        self.load_all(vec![(source, writes, last)]).await
    }

    async fn load_all(&mut self, batches: Vec<(u32, Vec<IndexWrite>, u64)>) -> Result<(), Error> {
        Ok(self.write(batches).await?)
    }
}

/// Restores a table. Returns when it has all items, or has failed for good.
pub(crate) async fn restore(
    admin: &Admin,
    table: TableId,
    archive: ArchiveId,
    copy: u64,
    time: Timestamp,
) {
    let reporter = admin.reports.on_backups(table, Topic::Load);
    let waits = |error| format!("its restore waits: {error}");
    reporter
        .retry(|| attempt(admin, table, archive, copy, time).map_err(waits))
        .await;
}

async fn attempt(
    admin: &Admin,
    table: TableId,
    archive: ArchiveId,
    copy: u64,
    time: Timestamp,
) -> Result<(), Error> {
    let folder = repository(admin)?.folder(archive);
    let folder = folder.in_background(&admin.options.environment.scheduler);
    let _permit = admin.shared.loads.acquire().await;
    let mut loader = Loader::new(admin, table).await?;
    match backup::replay(&folder, copy, time, &mut loader).await {
        Ok(()) => {
            info!(%table, %archive, "a restore has loaded all items");
            finish(admin, table).await
        }
        Err(Error::Archive(damage)) if damage.is_damage() => {
            warn!(%table, %damage, "a restore has failed");
            // The store may be read-only, or the archive deleted.
            if folder.manifest(copy).await.is_ok() {
                drop(folder.suspect(copy, &damage).await);
            }
            fail(admin, table, &damage.to_string()).await
        }
        Err(error) => Err(error),
    }
}

/// Clears the mark. The table serves once its global indexes are built.
pub(crate) async fn finish(admin: &Admin, table: TableId) -> Result<(), Error> {
    record::edit(admin, table, |backups| backups.loading = None).await
}

/// Records why a table will never serve.
pub(crate) async fn fail(admin: &Admin, table: TableId, reason: &str) -> Result<(), Error> {
    record::edit(admin, table, |backups| {
        if let Some(loading) = &mut backups.loading {
            loading.failure = Some(reason.to_owned());
        }
    })
    .await
}
