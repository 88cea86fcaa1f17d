//! Reads pages of tables and indexes.

mod walk;

use std::sync::atomic::Ordering;

use api::Error;
use futures::TryFutureExt as _;
use model::{
    Consistency, HashRange, IndexSource, Key, KeyHash, Operation, Page, Progress, Read, Response,
    Scan, Table, TableId, resume,
};
use tokio::time::Instant;

use super::Database;
use super::account::{Pass, Subject, Used};
use super::call::Call;
use super::gate::{OpenTable, TableRef};
use crate::core::activity::ItemCounts;
use crate::core::admin::shards::progress_in;
use crate::core::data_nodes::unexpected_response;
use crate::core::directory::Routes;
use crate::core::fresh_index;

/// What a scan reads.
#[derive(Clone, Copy)]
enum Scanned<'a> {
    Table(TableRef<'a>),
    Index {
        owner: &'a Table,
        /// The table that has the index's entries.
        entries: &'a Routes,
        /// Where in that table they are.
        source: IndexSource,
    },
}

impl Scanned<'_> {
    /// A key with one of these hashes, after which the scan can resume. `read` is the table whose
    /// shards it reads.
    fn key_in(self, read: &Table, hashes: HashRange) -> Option<Key> {
        let Self::Index { owner, source, .. } = self else {
            return resume::key_in(hashes, &read.settings.schema, None);
        };
        let index = owner.features.index_at(read.id, source)?;
        resume::key_in(hashes, &owner.settings.schema, Some(index))
    }
}

/// The page that a client wants.
#[derive(Clone, Copy)]
struct Wanted<'a> {
    scanned: Scanned<'a>,
    scan: &'a Scan,
    /// From then on, the page ends as soon as it can.
    end: Instant,
}

impl Database {
    /// Reads a page of a table's items, from as many shards as it takes to fill it. The page ends
    /// early if that takes long, or if a further shard can't be read.
    pub(crate) async fn scan(
        &self,
        call: Call<'_>,
        table: TableRef<'_>,
        scan: &Scan,
        consistency: Consistency,
    ) -> Result<Page, Error> {
        let attempt = |pass| {
            let wanted = self.wanted(Scanned::Table(table), scan, pass);
            self.scan_page(wanted, consistency, pass).map_ok(with_use)
        };
        let subject = Subject::Page(table.name(), None, scan, consistency);
        self.account(call, subject, attempt).await
    }

    /// The same for an index of `owner`. `table` has its entries.
    pub(crate) async fn scan_index(
        &self,
        call: Call<'_>,
        owner: &OpenTable,
        (table, source): (TableId, IndexSource),
        scan: &Scan,
        consistency: Consistency,
    ) -> Result<Page, Error> {
        let attempt = |pass| {
            self.index_page(owner, table, source, scan, consistency, pass)
                .map_ok(with_use)
        };
        let index = owner.index(table, source);
        let subject = Subject::Page(owner.value.name.as_str(), Some(&index), scan, consistency);
        self.account(call, subject, attempt).await
    }

    /// Leaves half of the time for the shards that the page is reading when its own time ends.
    fn wanted<'a>(&self, scanned: Scanned<'a>, scan: &'a Scan, pass: Pass) -> Wanted<'a> {
        let now = Instant::now();
        let left = pass.deadline().saturating_duration_since(now);
        let end = now + self.options.timing.page_time.min(left / 2);
        Wanted { scanned, scan, end }
    }

    async fn index_page(
        &self,
        owner: &OpenTable,
        table: TableId,
        source: IndexSource,
        scan: &Scan,
        consistency: Consistency,
        pass: Pass,
    ) -> Result<Page, Error> {
        let entry = self.directory.snapshot().by_id(table).cloned();
        let entry = entry.ok_or_else(|| self.admin.missing(table))?;
        let index = Scanned::Index {
            owner: &owner.value,
            entries: &self.directory.routes(entry),
            source,
        };
        let wanted = self.wanted(index, scan, pass);
        let is_global = table != owner.value.id;
        if is_global
            && self.waits_for_indexes(owner)
            && let Some(page) = Box::pin(self.fresh_page(owner, table, wanted, pass)).await
        {
            return Ok(page);
        }
        self.scan_page(wanted, consistency, pass).await
    }

    /// A page of a global index with this router's recent writes to `owner`. `None` if an eventual
    /// read will do, or must do.
    async fn fresh_page(
        &self,
        owner: &OpenTable,
        entries: TableId,
        wanted: Wanted<'_>,
        pass: Pass,
    ) -> Option<Page> {
        let owner = &self.routes(owner);
        let progress = |hash, at| self.progress_at(owner, hash, pass.until(at));
        let read = |at| self.scan_as(wanted, Consistency::Strong, pass.until(at));
        fresh_index::read(owner, entries, progress, read, pass.shortened().deadline()).await
    }

    /// Whether a read of a global index must wait for recent writes to its table.
    pub(super) fn waits_for_indexes(&self, owner: &OpenTable) -> bool {
        self.options.fresh_index_reads
            && !self.indexes_lag.load(Ordering::Relaxed)
            && self.own_writes.touch(owner.value.id, None)
    }

    /// The state of the change log in the shard that has a hash, and that shard's range.
    pub(super) async fn progress_at(
        &self,
        table: &Routes,
        hash: KeyHash,
        pass: Pass,
    ) -> Result<(Progress, HashRange), Error> {
        let consistency = Consistency::Strong;
        let read = Operation::Read(Read::Progress { consistency });
        let (response, place) = self.operate_in(table, hash, read, pass).await?;
        Ok((progress_in(response)?.1, place.hashes))
    }

    async fn scan_page(
        &self,
        wanted: Wanted<'_>,
        consistency: Consistency,
        pass: Pass,
    ) -> Result<Page, Error> {
        if consistency != Consistency::Strong {
            let id = match wanted.scanned {
                Scanned::Table(table) => {
                    self.directory
                        .table_for_data(table.name(), pass.deadline())
                        .await?
                        .value
                        .id
                }
                Scanned::Index { entries, .. } => entries.id,
            };
            let partition = wanted.scan.partition.as_ref();
            if self.own_writes.touch(id, partition) {
                let pass = if partition.is_some_and(|it| self.own_writes.count_query(id, it)) {
                    pass.for_busy_key()
                } else {
                    pass.for_own_writes()
                };
                if let Ok(page) = self.scan_as(wanted, Consistency::Strong, pass).await {
                    return Ok(page);
                }
            }
        }
        self.scan_as(wanted, consistency, pass).await
    }

    async fn scan_as(
        &self,
        Wanted { scanned, scan, end }: Wanted<'_>,
        consistency: Consistency,
        pass: Pass,
    ) -> Result<Page, Error> {
        let mut scan = Box::new(scan.clone());
        if let Some(after) = &scan.after {
            scan.hashes.first = scan.hashes.first.max(after.hash().0);
        }
        let ask = |scan| self.scan_shard(scanned, scan, consistency, pass);
        if scan.partition.is_some() {
            return Ok(ask(scan).await?.0);
        }
        let read = match scanned {
            Scanned::Table(table) => self.routes_of(table, pass).await?,
            Scanned::Index { entries, .. } => self.directory.latest(entries),
        };
        let key_in = |hashes| scanned.key_in(&read, hashes);
        walk::walk(scan, &read.shards, ask, key_in, end).await
    }

    /// Reads the shard that has the scan's first hash.
    async fn scan_shard(
        &self,
        scanned: Scanned<'_>,
        scan: Box<Scan>,
        consistency: Consistency,
        pass: Pass,
    ) -> Result<(Page, HashRange), Error> {
        let hash = KeyHash(scan.hashes.first);
        let answer = match scanned {
            Scanned::Table(table) => {
                let read = Operation::Read(Read::Scan { scan, consistency });
                self.operate(table, hash, read, pass).await
            }
            Scanned::Index {
                entries, source, ..
            } => {
                let read = Operation::Read(Read::IndexScan {
                    source,
                    scan,
                    consistency,
                });
                self.operate_in(entries, hash, read, pass).await
            }
        };
        match answer? {
            (Response::Page(page), place) => Ok((page, place.hashes)),
            _ => Err(unexpected_response("scan")),
        }
    }
}

/// The caller pays for all that was read, also for what a filter has left out.
fn with_use(page: Page) -> (Page, Used) {
    let items = ItemCounts {
        scanned: page.scanned.into(),
        returned: page.count.into(),
    };
    let used = Used {
        items: Some(items),
        ..Used::read(page.bytes as usize)
    };
    (page, used)
}
