//! Reads pages of tables and indexes.

use std::sync::atomic::Ordering;

use api::Error;
use futures::TryFutureExt as _;
use model::{
    Consistency, HashRange, IndexSource, KeyHash, Operation, Page, Progress, Read, Response, Scan,
    TableId,
};

use super::Database;
use super::account::{Pass, Subject, Used};
use super::call::Call;
use super::gate::{OpenTable, TableRef};
use crate::core::admin::shards::progress_in;
use crate::core::data_nodes::unexpected_response;
use crate::core::directory::Routes;
use crate::core::fresh_index;

/// What a scan reads.
#[derive(Clone, Copy)]
enum Scanned<'a> {
    Table(TableRef<'a>),
    /// The table that has an index's entries, and where in it they are.
    Index(&'a Routes, IndexSource),
}

impl Database {
    /// Reads a page of a table's items, from as many shards as it takes to fill it. The page ends
    /// early if a further shard can't be read.
    pub(crate) async fn scan(
        &self,
        call: Call<'_>,
        table: TableRef<'_>,
        scan: &Scan,
        consistency: Consistency,
    ) -> Result<Page, Error> {
        let attempt = |pass| {
            self.scan_page(Scanned::Table(table), scan, consistency, pass)
                .map_ok(with_use)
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
        let subject = Subject::Page(owner.value.name.as_str(), Some(table), scan, consistency);
        self.account(call, subject, attempt).await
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
        match entry {
            Some(entry) => {
                let entries = self.directory.routes(entry);
                let index = Scanned::Index(&entries, source);
                let is_global = table != owner.value.id;
                if is_global
                    && self.waits_for_indexes(owner)
                    && let Some(page) = Box::pin(self.fresh_page(owner, index, scan, pass)).await
                {
                    Ok(page)
                } else {
                    self.scan_page(index, scan, consistency, pass).await
                }
            }
            None => Err(self.admin.missing(table)),
        }
    }

    /// A page of a global index with this router's recent writes to `owner`. `None` if an eventual
    /// read will do, or must do.
    async fn fresh_page(
        &self,
        owner: &OpenTable,
        index: Scanned<'_>,
        scan: &Scan,
        pass: Pass,
    ) -> Option<Page> {
        let Scanned::Index(entries, _) = index else {
            return None;
        };
        let owner = &self.routes(owner);
        let progress = |hash, at| self.progress_at(owner, hash, pass.until(at));
        let read = |at| self.scan_as(index, scan, Consistency::Strong, pass.until(at));
        fresh_index::read(
            owner,
            entries.id,
            progress,
            read,
            pass.shortened().deadline(),
        )
        .await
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
        table: Scanned<'_>,
        scan: &Scan,
        consistency: Consistency,
        pass: Pass,
    ) -> Result<Page, Error> {
        if consistency != Consistency::Strong {
            let id = match table {
                Scanned::Table(table) => {
                    self.directory
                        .table_for_data(table.name(), pass.deadline())
                        .await?
                        .value
                        .id
                }
                Scanned::Index(table, _) => table.id,
            };
            if self.own_writes.touch(id, scan.partition.as_ref()) {
                let scan = self.scan_as(table, scan, Consistency::Strong, pass.for_own_writes());
                if let Ok(page) = scan.await {
                    return Ok(page);
                }
            }
        }
        self.scan_as(table, scan, consistency, pass).await
    }

    async fn scan_as(
        &self,
        table: Scanned<'_>,
        scan: &Scan,
        consistency: Consistency,
        pass: Pass,
    ) -> Result<Page, Error> {
        let (last, mut scan) = (scan.hashes.last, Box::new(scan.clone()));
        if let Some(after) = &scan.after {
            scan.hashes.first = scan.hashes.first.max(after.hash().0);
        }
        if scan.partition.is_some() {
            let hash = KeyHash(scan.hashes.first);
            return Ok(self
                .scan_shard(table, hash, scan, consistency, pass)
                .await?
                .0);
        }
        let mut page = Page::default();
        loop {
            let hash = KeyHash(scan.hashes.first);
            let answer = self.scan_shard(table, hash, scan.clone(), consistency, pass);
            let (found, shard) = match answer.await {
                Ok(found) => found,
                Err(error) if page.items.is_empty() => return Err(error),
                Err(_) => {
                    page.last_key = page.items.last().map(|(key, _)| key.clone());
                    return Ok(page);
                }
            };
            scan.limit = scan.limit.saturating_sub(found.scanned);
            scan.max_bytes = scan.max_bytes.saturating_sub(found.bytes);
            page.items.extend(found.items);
            page.count += found.count;
            page.scanned += found.scanned;
            page.bytes += found.bytes;
            page.last_key = found.last_key;
            if page.last_key.is_some() || shard.last >= last || mutant!(ScanSkipsShards) {
                return Ok(page);
            }
            scan.hashes.first = shard.last + 1;
            scan.after = None;
        }
    }

    async fn scan_shard(
        &self,
        table: Scanned<'_>,
        hash: KeyHash,
        scan: Box<Scan>,
        consistency: Consistency,
        pass: Pass,
    ) -> Result<(Page, HashRange), Error> {
        let answer = match table {
            Scanned::Table(table) => {
                let read = Operation::Read(Read::Scan { scan, consistency });
                self.operate(table, hash, read, pass).await
            }
            Scanned::Index(table, source) => {
                let read = Operation::Read(Read::IndexScan {
                    source,
                    scan,
                    consistency,
                });
                self.operate_in(table, hash, read, pass).await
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
    let used = Used::read(page.bytes as usize);
    (page, used)
}
