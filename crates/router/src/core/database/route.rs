//! Sends an operation to its shard, and follows that shard's splits.

use ::dynamodb::access::Right;
use api::{Error, Reason};
use futures::FutureExt as _;
use futures::future::join_all;
use model::{
    Consistency, Features, HashRange, KeyHash, Operation, Progress, Response, Shard, ShardId, Table,
};
use rpc::Few;

use super::Database;
use super::account::{Pass, only};
use super::call::Call;
use super::gate::TableRef;
use crate::core::admin::shards::gone;
use crate::core::data_nodes::first::{Begun, First};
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

impl Place {
    fn new(table: Routes, row: &Shard) -> Self {
        Self {
            table,
            shard: row.number,
            hashes: row.range,
        }
    }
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
        pass: Pass,
    ) -> Result<(Response, Place), Error> {
        only(self.operate_all(table, &[hash], &[operation], pass).await)
    }

    /// The same for operations of one kind, each with its hash. They travel together if they have
    /// the same shard. One that does not succeed there continues alone.
    pub(super) async fn operate_all(
        &self,
        table: TableRef<'_>,
        hashes: &[KeyHash],
        operations: &[Operation],
        pass: Pass,
    ) -> Few<Result<(Response, Place), Error>> {
        let routes = match self.routes_of(table, pass).await {
            Ok(routes) => routes,
            Err(error) => return operations.iter().map(|_| Err(error.clone())).collect(),
        };
        let found = hashes.first().and_then(|&hash| routes.shard_of(hash));
        let found = found.filter(|(_, row)| hashes.iter().all(|&it| row.range.contains(it)));
        let mut firsts = Few::new();
        if let Some((shard, row)) = found {
            let first = self.data_nodes.try_first(
                (shard, &row.nodes),
                operations,
                pass.needs(),
                pass.deadline(),
            );
            firsts = first.await;
        }
        let (mut firsts, mut results, mut alone) = (firsts.into_iter(), Few::new(), Vec::new());
        for (position, (&hash, operation)) in hashes.iter().zip(operations).enumerate() {
            let begun = match (firsts.next(), found) {
                (Some(First::Answered(response)), Some((_, row))) => {
                    results.push(Ok((response, Place::new(routes.clone(), row))));
                    continue;
                }
                (Some(First::Open(begun)), _) => begun,
                _ => None,
            };
            let rest = self.operate_alone(table, (routes.clone(), begun), (hash, operation), pass);
            alone.push(rest.map(move |result| (position, result)));
        }
        if !alone.is_empty() {
            for (position, result) in join_all(alone).await {
                results.insert(position, result);
            }
        }
        results
    }

    pub(super) async fn routes_of(&self, table: TableRef<'_>, pass: Pass) -> Result<Routes, Error> {
        let entry = self.directory.table_for_data(table.name(), pass.deadline());
        let entry = entry.await?;
        table.check(&entry)?;
        Ok(self.directory.routes(entry))
    }

    /// `begun` is an attempt that has followed these routes.
    async fn operate_alone(
        &self,
        table: TableRef<'_>,
        (mut routes, mut begun): (Routes, Option<Box<Begun>>),
        (hash, operation): (KeyHash, &Operation),
        pass: Pass,
    ) -> Result<(Response, Place), Error> {
        loop {
            let answer = self.follow(routes, begun.take(), by_hash(hash, operation), pass);
            if let Some(answer) = answer.await.map_err(|it| it.with("table", table.name()))? {
                return Ok(answer);
            }
            routes = self.routes_of(table, pass).await?;
        }
    }

    /// Like [`operate`](Self::operate) for exactly this table, whichever table has its name by now.
    pub(super) async fn operate_in(
        &self,
        table: &Routes,
        hash: KeyHash,
        operation: Operation,
        pass: Pass,
    ) -> Result<(Response, Place), Error> {
        let routes = self.directory.latest(table);
        let answer = self.follow(routes, None, by_hash(hash, &operation), pass);
        answer.await?.ok_or_else(gone)
    }

    /// Sends what `choose` returns, unless that has `begun`. Lets it choose again after each split.
    /// `None` if the table was replaced, and the operation has not changed it.
    pub(super) async fn follow(
        &self,
        mut table: Routes,
        mut begun: Option<Box<Begun>>,
        choose: impl Fn(&Routes) -> Result<(&Shard, Operation), Error>,
        pass: Pass,
    ) -> Result<Option<(Response, Place)>, Error> {
        let (mut split, deadline) = (AfterSplit::default(), pass.deadline());
        loop {
            let (row, operation) = choose(&table)?;
            let shard = row.number;
            split.is_unlisted = table.is_unlisted(shard);
            let request = Request {
                shard: ShardId {
                    table: table.id,
                    number: shard,
                },
                replicas: &row.nodes,
                operation,
                needs: pass.needs(),
                deadline,
                split,
            };
            let reread = || self.admin.reread(&table, shard, deadline);
            let end = if pass.is_bulk() {
                self.data_nodes.run_bulk(request, reread).await
            } else {
                self.data_nodes.resume(begun.take(), request, reread).await
            };
            let error = match end {
                End::Answer(Ok(Response::Refused(refusal))) => refusal.into(),
                End::Answer(Ok(response)) => {
                    return Ok(Some((response, Place::new(table.clone(), row))));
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
