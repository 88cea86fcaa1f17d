//! Searches vector indexes.

use std::sync::Arc;
use std::time::Duration;

use ::dynamodb::units;
use api::Error;
use environment::Held;
use items::EncodedItem;
use locks::Mutex;
use model::{Consistency, Hit, IndexSource, KeyHash, Operation, Read, Response, Search, TableId};

use super::Database;
use super::account::{Attempted, Effort, Pass, Subject, Used};
use super::call::Call;
use super::gate::OpenTable;
use crate::core::activity::ItemCounts;
use crate::core::admin::shards::gone;
use crate::core::data_nodes::unexpected_response;
use crate::core::directory::Routes;
use crate::core::fresh_index;
use crate::core::nearest;

/// What a search needs for each shard that it asks, apart from large answers.
const QUESTION_BYTES: usize = 4 << 10;

impl Database {
    /// The nearest entries in the index table `entries` of `owner`, best first. Fails if any shard
    /// can't answer. The caller pays for all entries that the shards have read.
    pub(crate) async fn search(
        &self,
        call: Call<'_>,
        owner: &OpenTable,
        entries: TableId,
        search: &Search,
    ) -> Result<Vec<Hit>, Error> {
        let index = owner.index(entries, IndexSource::Items);
        let subject = Subject::Search(owner.value.name.as_str(), &index, search);
        let attempt = |pass| self.try_search(owner, entries, search, pass);
        let hits = self.account(call, subject, attempt).await?;
        hits.ok_or_else(too_large)
    }

    /// The hits, unless they are too large.
    async fn try_search(
        &self,
        owner: &OpenTable,
        entries: TableId,
        search: &Search,
        pass: Pass,
    ) -> Attempted<Option<Vec<Hit>>> {
        let entry = self.directory.snapshot().by_id(entries).cloned();
        let index = self.directory.routes(entry.ok_or_else(gone)?);
        let effort = Mutex::default();
        let ask = |consistency, pass| self.search_as(&index, search, consistency, pass, &effort);
        // Only the wait for the index is short. A search itself may take seconds.
        let hits = if self.is_fed(owner, entries, pass.shortened()).await
            && let Ok(hits) = ask(Consistency::Strong, pass.shortened()).await
        {
            hits
        } else {
            ask(Consistency::Eventual, pass).await?
        };
        let (effort, bytes) = (effort.into_inner(), size(&hits));
        let fits = !effort.is_cut && bytes <= search.max_bytes as usize;
        let read = effort.read_bytes as usize;
        let items = ItemCounts {
            scanned: effort.scanned,
            returned: if fits { hits.len() as u64 } else { 0 },
        };
        let used = Used {
            items: Some(items),
            bytes: fits.then_some(read),
            more_units: units::read(read, Consistency::Eventual),
            more_work: effort.cost(search),
            ..Used::read(bytes)
        };
        Ok((fits.then_some(hits), used))
    }

    /// Waits until the leaders of an index table have this router's recent writes to `owner`. False
    /// if an eventual search will do, or must do.
    async fn is_fed(&self, owner: &OpenTable, entries: TableId, pass: Pass) -> bool {
        if !self.waits_for_indexes(owner) {
            return false;
        }
        let owner = &self.routes(owner);
        let progress = |hash, at| self.progress_at(owner, hash, pass.until(at));
        let nothing = |_| std::future::ready(Ok(()));
        let fed = fresh_index::read(owner, entries, progress, nothing, pass.deadline());
        fed.await.is_some()
    }

    async fn search_as(
        &self,
        index: &Routes,
        search: &Search,
        consistency: Consistency,
        pass: Pass,
        effort: &Mutex<Effort>,
    ) -> Result<Vec<Hit>, Error> {
        let ask = |hash, limit| async move {
            let search = Box::new(Search {
                limit,
                ..search.clone()
            });
            let read = Operation::Read(Read::Search {
                search,
                consistency,
            });
            let (response, place) = self.operate_in(index, hash, read, pass).await?;
            let Response::Nearest {
                hits,
                read_bytes,
                scanned,
                is_cut,
            } = response
            else {
                return Err(unexpected_response("search"));
            };
            let mut effort = effort.lock();
            effort.answers += 1;
            effort.scanned += scanned;
            effort.read_bytes += read_bytes;
            effort.is_cut |= is_cut;
            Ok((hits, place.hashes))
        };
        if let Some(partition) = &search.partition {
            return Ok(ask(KeyHash::of(partition), search.limit).await?.0);
        }
        let questions = Held::new(Arc::clone(&self.memory), Arc::default());
        if !questions.grow(index.shards.len() * QUESTION_BYTES) {
            return Err(no_memory());
        }
        let shards = index.shards.iter().map(|shard| shard.range).collect();
        nearest::gather(shards, search.limit, ask).await
    }
}

fn size(hits: &[Hit]) -> usize {
    hits.iter()
        .map(|hit| EncodedItem::from_bytes(hit.item.clone()).size())
        .sum()
}

fn no_memory() -> Error {
    let message = "the router has no free memory for the search: try again later";
    Error::new(api::Reason::Overloaded, message).retry_after(Duration::from_millis(100))
}

fn too_large() -> Error {
    let message = "The search results exceed 15 MiB. Lower TopK, or use a ProjectionExpression";
    Error::new(api::Reason::InvalidRequest, message)
}
