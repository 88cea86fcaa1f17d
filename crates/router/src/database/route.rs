//! Sends an operation to its shard.

use ::dynamodb::access::Right;
use api::{Error, Reason};
use model::{
    Consistency, Features, HashRange, KeyHash, Operation, Progress, Response, Table, TableId,
};
use tokio::time::Instant;

use super::Database;
use super::call::Call;
use super::gate::TableRef;
use crate::data_nodes::run::{End, Request};

/// Where an operation was executed.
pub(super) struct Place {
    pub(super) table: TableId,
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
            let Some((shard, placed)) = entry.value.shard_of(hash) else {
                // Can't happen: records are validated when they are read.
                return Err(Error::new(
                    Reason::Corruption,
                    format!("the record of table {name} has no shard for this key"),
                ));
            };
            let request = Request {
                shard,
                replicas: &placed.nodes,
                operation: operation.clone(),
                deadline,
            };
            let reread = || self.admin.reread(&entry.value, shard.number, deadline);
            let answer = match self.data_nodes.run(request, reread).await {
                End::Answer(Ok(Response::Refused(refusal))) => Err(refusal.into()),
                End::Answer(answer) => answer,
                End::Restart => continue,
            };
            return answer
                .map(|response| {
                    let place = Place {
                        table: shard.table,
                        hashes: placed.range,
                    };
                    (response, place)
                })
                .map_err(|error: Error| error.with("table", name).with("shard", shard.number));
        }
    }
}
