//! Sends an operation to its shard, and follows that shard's splits.

use ::dynamodb::access::Right;
use api::{Error, Reason};
use model::{
    Consistency, Features, HashRange, KeyHash, Operation, Progress, Response, Shard, ShardId, Table,
};
use tokio::time::Instant;

use super::Database;
use super::call::Call;
use super::gate::TableRef;
use crate::core::admin::shards::gone;
use crate::core::data_nodes::policy::{AfterSplit, is_in_doubt};
use crate::core::data_nodes::run::{End, Request};
use crate::core::directory::Routes;

/// Where an operation was executed.
pub(super) struct Place {
    pub(super) table: Routes,
    pub(super) shard: u32,
    /// The key hashes of the shard.
    pub(super) hashes: HashRange,
}

impl Database {
    /// The features that a shard has, and the state of its change log.
    pub(crate) async fn progress(
        &self,
        call: Call<'_>,
        table: &Table,
        shard: u32,
        consistency: Consistency,
    ) -> Result<(Features, Progress), Error> {
        self.permit(call, Some(table.name.as_str()), Right::Read)?;
        let attempt = || {
            self.admin
                .read_progress(table, shard, consistency, call.deadline)
        };
        call.retry_until_leader(attempt).await
    }

    /// Sends any operation to a shard, for administration.
    pub(crate) async fn ask_shard(
        &self,
        call: Call<'_>,
        table: &Table,
        number: u32,
        operation: Operation,
    ) -> Result<Response, Error> {
        self.permit(call, Some(table.name.as_str()), Right::Admin)?;
        self.admin
            .send(table, number, operation, call.deadline)
            .await
    }

    /// Sends an operation to the shard with this key hash. Also returns where that was. Starts
    /// again if the table has been replaced by another one of the same name.
    pub(super) async fn operate(
        &self,
        table: TableRef<'_>,
        hash: KeyHash,
        operation: Operation,
        deadline: Instant,
    ) -> Result<(Response, Place), Error> {
        let name = table.name();
        loop {
            let entry = self.directory.table_for_data(name, deadline).await?;
            table.check(&entry)?;
            let routes = self.directory.routes(entry);
            let answer = self.follow(routes, by_hash(hash, &operation), deadline);
            if let Some(answer) = answer.await.map_err(|error| error.with("table", name))? {
                return Ok(answer);
            }
        }
    }

    /// The same for exactly this table, whichever table has its name by now.
    pub(super) async fn operate_in(
        &self,
        table: &Routes,
        hash: KeyHash,
        operation: Operation,
        deadline: Instant,
    ) -> Result<(Response, Place), Error> {
        let answer = self.follow(
            self.directory.latest(table),
            by_hash(hash, &operation),
            deadline,
        );
        answer.await?.ok_or_else(gone)
    }

    /// Sends what `choose` returns, and lets it choose again after each split. `None` if the table
    /// was replaced, and the operation has not changed it.
    pub(super) async fn follow(
        &self,
        mut table: Routes,
        choose: impl Fn(&Routes) -> Result<(&Shard, Operation), Error>,
        deadline: Instant,
    ) -> Result<Option<(Response, Place)>, Error> {
        let mut split = AfterSplit::default();
        loop {
            let (row, operation) = choose(&table)?;
            let (shard, hashes) = (row.number, row.range);
            split.is_unlisted = table.is_unlisted(shard);
            let request = Request {
                shard: ShardId {
                    table: table.id,
                    number: shard,
                },
                replicas: &row.nodes,
                operation,
                deadline,
                split,
            };
            let reread = || self.admin.reread(&table, shard, deadline);
            let end = self.data_nodes.run(request, reread).await;
            let error = match end {
                End::Answer(Ok(Response::Refused(refusal))) => refusal.into(),
                End::Answer(Ok(response)) => {
                    return Ok(Some((
                        response,
                        Place {
                            table,
                            shard,
                            hashes,
                        },
                    )));
                }
                End::Answer(Err(error)) => error,
                End::Restart => return Ok(None),
            };
            let Some(at) = error.moved_at() else {
                return Err(error.with("shard", shard));
            };
            split.is_in_doubt = is_in_doubt(&error);
            table = self.directory.note_split(&table, shard, at).await;
        }
    }
}

/// Chooses the shard that has a key hash.
fn by_hash(
    hash: KeyHash,
    operation: &Operation,
) -> impl Fn(&Routes) -> Result<(&Shard, Operation), Error> {
    move |table| match table.shard_of(hash) {
        Some((_, row)) => Ok((row, operation.clone())),
        // Can't happen: records are validated when they are read.
        None => Err(Error::new(
            Reason::Corruption,
            format!(
                "the record of table {} has no shard for this key",
                table.name
            ),
        )),
    }
}
