//! The operations on streams.

pub(super) mod links;

use std::borrow::Cow;
use std::collections::BTreeMap;

use ::dynamodb::access::Right;
use ::dynamodb::stream::{
    DescribeStream, GetRecords, GetShardIterator, ListStreams, StreamName, no_such_shard, trimmed,
};
use futures::stream::{self, StreamExt as _};
use model::{Consistency, Progress, Stream};
use tokio::time::sleep;

use super::error::Failure;
use super::{Context, Service};
use crate::core::database::call::Call;
use crate::core::database::gate::OpenTable;

/// So many reads of one request run at once.
const CONCURRENT_READS: usize = 16;

impl Service {
    pub(super) async fn list_streams(
        &self,
        list: ListStreams,
        context: &Context<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let (call, region) = (context.call, context.region);
        let now_millis = self.database.now_millis();
        if let Some(name) = &list.table {
            let table = self.find(call, name, Right::Read).await?;
            if let Some(table) = &table
                && table.value.features.stream().is_none()
            {
                self.confirm_features(call, table).await?;
            }
            let tables = table.iter().map(|table| &table.value);
            return Ok(list.response_in(tables, region, now_millis).into());
        }
        let tables = self.all_tables(call).await?;
        let tables = tables.iter().map(|table| &table.value);
        Ok(list.response_in(tables, region, now_millis).into())
    }

    pub(super) async fn describe_stream(
        &self,
        describe: DescribeStream,
        context: &Context<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let call = context.call;
        let (open, stream) = self.find_stream(&describe.name, call).await?;
        if describe.lists_links(&stream) {
            return self.describe_links(&describe, (&open, &stream), call).await;
        }
        // The record may lack splits. A shard that has ended must be listed with its children.
        let routes = self.database.routes(&open);
        let (open, mut table) = (&open, Cow::Borrowed(&*routes));
        if let Some(parent) = describe.parent(&stream) {
            let line: Vec<_> = model::split::ancestors(parent).collect();
            for shard in line.into_iter().rev().chain([parent]) {
                if table.shard(shard).is_some()
                    && let (_, Some(at)) = self
                        .progress(open, shard, Consistency::Strong, call)
                        .await?
                {
                    table.to_mut().split(shard, at);
                }
            }
        }
        // Only the leader knows for certain that a shard of the stream has ended.
        let consistency = Consistency::strong_if(stream.disabled.is_some());
        let mut known = BTreeMap::new();
        loop {
            let page = describe.shards(&table, &stream);
            let mut missing = page.clone();
            missing.retain(|shard| !known.contains_key(shard));
            if missing.is_empty() {
                let shards: Vec<_> = page
                    .iter()
                    .filter_map(|it| known.remove_entry(it))
                    .collect();
                return Ok(describe.response(&table, &stream, &shards).into());
            }
            let ask =
                |shard| async move { (shard, self.progress(open, shard, consistency, call).await) };
            for (shard, answer) in some_at_a_time(missing.into_iter().map(ask)).await {
                let (mut progress, mut at) = answer?;
                // A follower that lacks the stream can't tell where an ancestor's part ends.
                if at.is_some() && progress.stream(stream.id).is_none() {
                    (progress, at) = self
                        .progress(open, shard, Consistency::Strong, call)
                        .await?;
                }
                known.insert(shard, progress);
                if let Some(at) = at.filter(|_| table.shard(shard).is_some()) {
                    table.to_mut().split(shard, at);
                }
            }
        }
    }

    pub(super) async fn shard_iterator(
        &self,
        mut get: GetShardIterator,
        call: Call<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let found = self.find_stream(&get.name, call).await;
        let (table, stream) = found.map_err(|failure| failure.map(GetShardIterator::explain))?;
        let shard = get.shard(&table.value, &stream);
        let (shard, link) = self.confirm_shard(shard, &table, call).await?;
        if let Some(delay) = get.delay(self.database.now_millis()) {
            sleep(delay).await;
        }
        let (log, strong) = ((&table, shard), Consistency::Strong);
        let progress = if let Some(link) = link {
            let found = self
                .database
                .stream_links(call, log, stream.id, strong)
                .await?;
            let found =
                found.and_then(|(chain, progress, _)| chain.narrow(stream.id, link, progress));
            found.ok_or_else(no_such_shard)?
        } else {
            self.progress(&table, shard, strong, call).await?.0
        };
        if let Some(mut search) = get.search(&stream, &progress) {
            while let Some(position) = search.next_position() {
                let millis = self.database.time_of_change(call, log, position);
                search.narrow(position, millis.await?);
            }
            get.start_at(&search);
        }
        if let Some(after) = get.trimmed_start(&stream, &progress) {
            let page =
                self.database
                    .changes(call, log, (stream.id, link), (Some(after), 1), strong);
            if page.await?.ok_or_else(no_such_shard)?.is_trimmed {
                return Err(trimmed().into());
            }
        }
        Ok(get
            .response(
                &stream,
                (shard, link),
                &progress,
                self.database.now_millis(),
            )?
            .into())
    }

    pub(super) async fn records(
        &self,
        get: GetRecords,
        call: Call<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let now_millis = self.database.now_millis();
        // Consumers ask all the time, so the directory's copy must do if it has the stream.
        let known = self
            .database
            .open_known(call, get.name.table.as_str(), Right::Read)?;
        let known =
            known.and_then(|table| Some((get.name.find(&table.value, now_millis).ok()?, table)));
        let (table, stream) = match known {
            Some((stream, table)) => (table, stream),
            None => self.find_stream(&get.name, call).await?,
        };
        let checked = get.check_shard(&table.value, &stream);
        self.confirm_shard(checked, &table, call).await?;
        let (shard, range) = ((&table, get.shard), (get.after, get.limit));
        let (database, part) = (&self.database, (stream.id, get.link));
        let (page, proof) = if get.consistency == Some(Consistency::Strong) {
            let mark = get.mark.as_ref();
            Box::pin(database.changes_with_proof(call, shard, part, range, mark)).await?
        } else {
            let page = database.changes(call, shard, part, range, Consistency::Eventual);
            (page.await?, None)
        };
        let page = page.ok_or_else(no_such_shard)?;
        let response = || get.response(&table.value, &stream, page, proof.as_ref(), now_millis);
        Ok(self.database.encode(call, response).await?)
    }

    async fn find_stream(
        &self,
        name: &StreamName,
        call: Call<'_>,
    ) -> Result<(OpenTable, Stream), Failure> {
        let table = self.find(call, &name.table, Right::Read).await?;
        let table = table.ok_or_else(|| name.not_found())?;
        let stream = name.find(&table.value, self.database.now_millis());
        if stream.is_err() {
            self.confirm_features(call, &table).await?;
        }
        Ok((table, stream?))
    }

    /// Passes on a look-up of a stream's shard, unless it has failed because the record is old.
    async fn confirm_shard<T>(
        &self,
        found: Result<T, ::dynamodb::Error>,
        table: &OpenTable,
        call: Call<'_>,
    ) -> Result<T, Failure> {
        if found.is_err() {
            let admin = self.database.admin_of(call, table)?;
            Box::pin(admin.confirm_shards(&table.value, call.deadline)).await?;
        }
        Ok(found?)
    }

    async fn progress(
        &self,
        table: &OpenTable,
        shard: u32,
        consistency: Consistency,
        call: Call<'_>,
    ) -> Result<(Progress, Option<u64>), Failure> {
        let found = self
            .database
            .stream_progress(call, (table, shard), consistency);
        Ok(found.await?.ok_or_else(no_such_shard)?)
    }
}

/// Executes the reads of one request, and returns their results in order.
pub(super) async fn some_at_a_time<F: Future>(reads: impl Iterator<Item = F>) -> Vec<F::Output> {
    let reads: Vec<_> = reads.collect();
    let results = stream::iter(reads).buffered(CONCURRENT_READS);
    results.collect().await
}
