//! The operations on streams.

use std::sync::Arc;

use ::dynamodb::json::Json;
use ::dynamodb::stream::{DescribeStream, GetRecords, GetShardIterator, ListStreams, StreamName};
use ::dynamodb::{Error, table};
use model::{Consistency, Progress, Stream, Table};
use tokio::time::Instant;

use super::batch::some_at_a_time;
use super::error::translate;
use super::{Caller, Service, patiently};
use crate::directory::TableEntry;

impl Service {
    pub(super) async fn list_streams(
        &self,
        request: &Json<'_>,
        caller: &Caller<'_>,
        deadline: Instant,
    ) -> Result<Vec<u8>, Error> {
        let list = ListStreams::parse(request)?;
        let tables = match &list.table {
            Some(name) => vec![
                self.find(name, deadline)
                    .await?
                    .ok_or_else(|| table::not_found(name))?,
            ],
            None => {
                self.visible_tables("", usize::MAX, caller.key, deadline)
                    .await?
                    .0
            }
        };
        let tables = tables.iter().map(|table| &table.value);
        Ok(list
            .response_in(tables, caller.region, self.database.now_millis())
            .into())
    }

    pub(super) async fn describe_stream(
        &self,
        request: &Json<'_>,
        deadline: Instant,
    ) -> Result<Vec<u8>, Error> {
        let describe = DescribeStream::parse(request)?;
        let (table, stream) = self.find_stream(&describe.name, deadline).await?;
        let table = &table.value;
        // Only the leader knows for certain that a shard of the stream has ended.
        let consistency = Consistency::strong_if(stream.disabled.is_some());
        let shards = describe.shards(table, &stream).into_iter();
        let shards = shards.map(|shard| async move {
            Ok((
                shard,
                self.progress(table, shard, consistency, deadline).await?,
            ))
        });
        let shards: Result<Vec<_>, Error> = some_at_a_time(shards).await.into_iter().collect();
        Ok(describe.response(table, &stream, &shards?).into())
    }

    pub(super) async fn shard_iterator(
        &self,
        request: &Json<'_>,
        deadline: Instant,
    ) -> Result<Vec<u8>, Error> {
        let get = GetShardIterator::parse(request)?;
        let (table, stream) = self.find_stream(&get.name, deadline).await?;
        let shard = get.shard(&table.value, &stream)?;
        let progress = self
            .progress(&table.value, shard, Consistency::Strong, deadline)
            .await?;
        Ok(get
            .response(&stream, shard, &progress, self.database.now_millis())?
            .into())
    }

    pub(super) async fn records(
        &self,
        request: &Json<'_>,
        deadline: Instant,
    ) -> Result<Vec<u8>, Error> {
        let now_millis = self.database.now_millis();
        let get = GetRecords::parse(request, now_millis)?;
        // Consumers ask all the time, so the directory's copy must do if it has the stream.
        let known = self
            .database
            .directory
            .snapshot()
            .by_name(get.name.table.as_str())
            .cloned();
        let known =
            known.and_then(|table| Some((get.name.find(&table.value, now_millis).ok()?, table)));
        let (table, stream) = match known {
            Some((stream, table)) => (table, stream),
            None => self.find_stream(&get.name, deadline).await?,
        };
        let table = &table.value;
        get.check_shard(table)?;
        let read = || {
            self.database.changes(
                (table, get.shard),
                stream.id,
                (get.after, get.limit),
                deadline,
            )
        };
        let page = patiently(deadline, read).await.map_err(translate)?;
        get.response(table, &stream, page, now_millis)
    }

    async fn find_stream(
        &self,
        name: &StreamName,
        deadline: Instant,
    ) -> Result<(Arc<TableEntry>, Stream), Error> {
        let table = self.find(&name.table, deadline).await?;
        let table = table.ok_or_else(|| name.not_found())?;
        let stream = name.find(&table.value, self.database.now_millis())?;
        Ok((table, stream))
    }

    async fn progress(
        &self,
        table: &Table,
        shard: u32,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<Progress, Error> {
        let read = || self.database.progress(table, shard, consistency, deadline);
        Ok(patiently(deadline, read).await.map_err(translate)?.1)
    }
}
