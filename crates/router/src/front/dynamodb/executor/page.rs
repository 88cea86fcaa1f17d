//! Reads of many items: pages and searches.

use ::dynamodb::access::Right;
use ::dynamodb::page::{Plan, ReadPage};
use ::dynamodb::partiql::{Read, Selection, Statement};
use ::dynamodb::search::SearchVectors;
use ::dynamodb::{Error, index};
use api::Reason;
use model::{Consistency, Hit, IndexSource, Page, Search, Table};

use super::{Access, Executor, Failure, OpenTable, Part};
use crate::core::access::clearance::check_indexes;
use crate::core::database::call::{Call, PageReads};

impl Executor<'_> {
    /// Plans a read. This router may not have heard of an index yet, or that it is complete. So a read
    /// of an index that fails is planned again, with the table's latest record.
    pub(crate) async fn plan<T>(
        self,
        known: &OpenTable,
        in_index: bool,
        plan: impl Fn(&Table) -> Result<T, Error>,
    ) -> Result<(OpenTable, T), Failure> {
        let error = match plan(&known.value) {
            Err(error) if in_index => error,
            planned => return Ok((known.clone(), planned?)),
        };
        let (call, name) = (self.context.call, &known.value.name);
        let latest = Box::pin(self.service.find(call, name, Right::Read)).await?;
        let latest = latest.ok_or(error)?;
        if call.caller.has_policies() {
            check_indexes(name.as_str(), &known.value.features, &latest.value.features)?;
        }
        if plan(&latest.value).is_err() {
            self.service.confirm_features(call, &latest).await?;
        }
        Ok((latest.clone(), plan(&latest.value)?))
    }

    /// A page of a `Query` or `Scan`, and the record that it was read by.
    pub(crate) async fn page(
        self,
        table: &OpenTable,
        read: &ReadPage,
    ) -> Result<(OpenTable, Page), Failure> {
        let (index, consistency) = (read.index(), read.consistency);
        let (open, plan) = self
            .plan(table, index.is_some(), |it| read.read(it))
            .await?;
        let (table, plan) = (&open, &plan);
        let reads = &PageReads::new(self.context.call);
        let read_up_to = |limit: u32| async move {
            let mut plan = plan.clone();
            plan.scan.limit = plan.scan.limit.min(limit);
            let page = self
                .read_page(reads.next_call(), table, &plan, consistency)
                .await?;
            Ok((read.usage(&table.value, &page), page))
        };
        let part = Part::many(&table.value, index, Access::Page(consistency));
        let page = match self.context.attempt {
            Some(attempt) => Box::pin(attempt.page(part, read_up_to)).await?,
            None => {
                self.read_page(reads.next_call(), table, plan, consistency)
                    .await?
            }
        };
        Ok((open, page))
    }

    /// Fills the page of a `SELECT`.
    pub(crate) async fn select<'s>(
        self,
        table: &OpenTable,
        statement: &Statement,
        empty: Selection<'s>,
    ) -> Result<Selection<'s>, Failure> {
        let (index, consistency) = (statement.index.as_deref(), statement.consistency);
        let reads = &PageReads::new(self.context.call);
        let fill = |mut page: Selection<'s>, limit| async move {
            page.limit_to(limit);
            while let Some(read) = page.next_read() {
                let call = reads.next_call();
                match read {
                    Read::Item(key) => {
                        page.add_item(self.get_part(call, 0, (table, &key, consistency)).await?)?;
                    }
                    Read::Page(it) => {
                        page.add_page(self.read_page(call, table, &it, consistency).await?);
                    }
                }
            }
            Ok((page.usage(), page))
        };
        let part = Part::many(&table.value, index, Access::Page(consistency));
        match self.context.attempt {
            Some(attempt) => Box::pin(attempt.page(part, |it| fill(empty.clone(), it))).await,
            None => Ok(fill(empty, u32::MAX).await?.1),
        }
    }

    pub(crate) async fn search(
        self,
        table: &OpenTable,
        read: &SearchVectors,
    ) -> Result<(Search, Vec<Hit>), Failure> {
        let (table, (entries, search)) = self.plan(table, true, |it| read.plan(it)).await?;
        self.admit([Part::many(&table.value, Some(&read.index), Access::Search)])?;
        let call = self.context.call;
        let hits = self.database().search(call, &table, entries, &search).await;
        let hits = hits.map_err(|error| not_read(error, true))?;
        if let Some(attempt) = self.context.attempt {
            attempt.has_found(hits.len());
        }
        Ok((search, hits))
    }

    async fn read_page(
        self,
        call: Call<'_>,
        table: &OpenTable,
        plan @ Plan { index, scan }: &Plan,
        how: Consistency,
    ) -> Result<Page, Failure> {
        let database = self.database();
        let page = match *index {
            Some(index) => database.scan_index(call, table, index, scan, how).await,
            None => database.scan(call, table.reference(), scan, how).await,
        };
        let is_global = matches!(index, Some((_, IndexSource::Items)));
        let page = page.map_err(|error| not_read(error, is_global))?;
        Ok(match self.context.attempt {
            Some(attempt) => Box::pin(attempt.has_read_page(call, (table, plan), page)).await,
            None => page,
        })
    }
}

fn not_read(error: api::Error, in_index_table: bool) -> Failure {
    match error.reason {
        Reason::TableNotFound if in_index_table => index::being_replaced().into(),
        _ => error.into(),
    }
}
