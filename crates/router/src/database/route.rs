//! Sends an operation to its shard.

use ::dynamodb::access::Right;
use api::{Error, Reason};
use model::{
    Consistency, Features, HashRange, KeyHash, Operation, Progress, Read, Response, Table, TableId,
    TableState,
};
use tokio::time::Instant;

use super::Database;
use super::call::Call;
use super::gate::TableRef;
use crate::data_nodes::run::{End, Request, Reread};
use crate::data_nodes::unexpected_response;
use crate::directory::{being_deleted, not_found};

pub(super) fn gone() -> Error {
    Error::new(
        Reason::TableNotFound,
        "the table or index was deleted meanwhile",
    )
}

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
        let attempt = || self.read_progress(table, shard, consistency, call.deadline);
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
        self.send(table, number, operation, call.deadline).await
    }

    pub(super) async fn read_progress(
        &self,
        table: &Table,
        shard: u32,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<(Features, Progress), Error> {
        let read = Operation::Read(Read::Progress { consistency });
        match self.send(table, shard, read, deadline).await? {
            Response::Progress(found) => {
                Ok(found.map(|it| (it.0.features, it.1)).unwrap_or_default())
            }
            _ => Err(unexpected_response("read of a shard's progress")),
        }
    }

    /// Sends an operation to a shard of exactly this table, whichever table has its name by now.
    pub(super) async fn send(
        &self,
        table: &Table,
        number: u32,
        operation: Operation,
        deadline: Instant,
    ) -> Result<Response, Error> {
        let (shard, placed) = table.successor(number).ok_or_else(gone)?;
        let request = Request {
            shard,
            replicas: &placed.nodes,
            operation,
            deadline,
        };
        match self
            .data_nodes
            .run(request, || self.reread(table, deadline))
            .await
        {
            End::Answer(Ok(Response::Refused(refusal))) => Err(refusal.into()),
            End::Answer(answer) => answer,
            End::Restart => Err(gone()),
        }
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
            let reread = || self.reread(&entry.value, deadline);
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

    /// Reads the table's record again, because no replica knows the table.
    async fn reread(&self, table: &Table, deadline: Instant) -> Reread {
        let name = &table.name;
        // Not the whole deadline of the request: if ZooKeeper does not answer, the router asks the
        // replicas again.
        let deadline = deadline.min(Instant::now() + self.options.timing.attempt_timeout);
        match self.directory.look_up(name.clone(), deadline).await {
            Ok(Some(found)) if found.value.id == table.id => match found.value.state {
                TableState::Available | TableState::Creating => Reread::Same,
                TableState::Deleting => Reread::Gone(being_deleted(name)),
            },
            Ok(Some(_)) => Reread::Replaced,
            Ok(None) => Reread::Gone(not_found(name)),
            Err(_) => Reread::Same,
        }
    }
}
