//! Executes one operation on one group of a transaction. It repeats the operation until the shard
//! answers, the table is proven to be deleted, or the deadline passes. [`moved`](super::moved) says
//! what follows if the shard has split.

use std::sync::atomic::{AtomicBool, Ordering};

use api::Error;
use api::Reason;
use model::{
    Command, Decision, Key, Operation, Participant, PreparedList, Read, Response, Table, TableId,
    TableState, Timestamp, Token, TransactionId, TransactionState, Write,
};
use tokio::time::Instant;

use super::Transactions;
use super::deleted::Standing;
use super::plan::Group;
use crate::core::admin::shards::moved;
use crate::core::data_nodes::choice::Needs;
use crate::core::data_nodes::policy::AfterSplit;
use crate::core::data_nodes::run::{End, Request, Reread};
use crate::core::directory::{being_deleted, not_found};

/// Why an operation on a group has failed.
#[derive(Debug, Clone)]
pub(crate) struct Failure {
    /// As for a single operation: `OUTCOME_UNKNOWN`, or certainly not applied.
    pub(crate) error: Error,
    /// The table is deleted, or its deletion can't be undone any more.
    pub(crate) deleted: bool,
}

impl Failure {
    /// Whether other shards have the group's keys by now.
    pub(crate) fn has_moved(&self) -> bool {
        self.error.moved_at().is_some()
    }

    /// Whether the operation was certainly not applied and never will be.
    pub(crate) fn is_certain(&self) -> bool {
        self.error.reason.certainly_not_applied()
    }
}

/// Identifies a transaction in messages to shards.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Named {
    pub(crate) id: TransactionId,
    /// `None`: unknown.
    pub(crate) timestamp: Option<Timestamp>,
}

impl Transactions {
    /// Executes an operation on the group's shard.
    pub(crate) async fn operate(
        &self,
        group: &Group,
        operation: impl Into<Operation>,
        deadline: Instant,
    ) -> Result<Response, Failure> {
        // Decisions are repeated for as long as it takes, and replicas may move meanwhile.
        let Some(table) = &group.table.as_ref().map(|it| self.directory.latest(it)) else {
            return Err(Box::pin(self.no_table(group.shard.table, deadline)).await);
        };
        let number = group.shard.number;
        let Some(row) = table.row_for(number) else {
            let error = Error::moved(table.split_hash(number).unwrap_or_default());
            return Err(Failure {
                error,
                deleted: false,
            });
        };
        let request = Request {
            shard: group.shard,
            replicas: &row.nodes,
            operation: operation.into(),
            deadline,
            needs: Needs::AllWrites,
            split: AfterSplit {
                is_unlisted: table.is_unlisted(number),
                is_in_doubt: false,
            },
        };
        let deleted = AtomicBool::new(false);
        let reread = || async {
            let Some(missing) = self.missing(table, deadline).await else {
                return moved(&self.directory.latest(table), number)
                    .map_or(Reread::Same, Reread::Gone);
            };
            match self.standing(group.shard.table, deadline).await {
                Standing::Listed => return Reread::Same,
                Standing::Deleted => deleted.store(true, Ordering::Relaxed),
                Standing::Unclear => {}
            }
            Reread::Gone(missing)
        };
        // Rare steps are boxed, so that they don't enlarge the future of each operation.
        let reread = || Box::pin(reread());
        let End::Answer(answer) = self.data_nodes.run(request, reread).await else {
            // A request restarts only if `reread` reports a replaced table, and here it never does.
            return Err(unexpected_response("status request"));
        };
        if let Some(at) = answer.as_ref().err().and_then(Error::moved_at) {
            self.directory.note_split(table, number, at).await;
        }
        answer.map_err(|error| Failure {
            error: error
                .with("table", &table.name)
                .with("shard", group.shard.number),
            deleted: deleted.load(Ordering::Relaxed),
        })
    }

    /// The failure for a group whose table has no record.
    async fn no_table(&self, table: TableId, deadline: Instant) -> Failure {
        let deleted = matches!(self.standing(table, deadline).await, Standing::Deleted);
        let message = if deleted {
            format!("the table with the id {table} is deleted")
        } else {
            format!("the table with the id {table} is not listed, and not known to be deleted")
        };
        let reason = if !deleted && self.directory.may_return(table) {
            Reason::CoordinationUnavailable
        } else {
            Reason::TableNotFound
        };
        Failure {
            error: Error::new(reason, message),
            deleted,
        }
    }

    /// The error if this table no longer exists under its name, or is being deleted. `None` if it
    /// still exists, or if the store does not answer.
    async fn missing(&self, table: &Table, deadline: Instant) -> Option<Error> {
        let patience = Instant::now() + self.timing.attempt_timeout;
        let name = &table.name;
        let found = self.directory.look_up(name.clone(), deadline.min(patience));
        match found.await {
            Ok(Some(found)) if found.value.id == table.id => {
                (found.value.state == TableState::Deleting).then(|| being_deleted(name))
            }
            Ok(_) => Some(not_found(name)),
            Err(_) => None,
        }
    }

    /// The first phase on one group. `writes` are those of the whole transaction.
    pub(crate) async fn prepare(
        &self,
        group: &Group,
        (id, timestamp): (TransactionId, Timestamp),
        writes: &[Write],
        participants: &[Participant],
        token: Option<Token>,
        deadline: Instant,
    ) -> Result<Response, Failure> {
        let prepare = Command::Prepare {
            transaction: id,
            timestamp,
            writes: writes_of(group, writes),
            participants: participants.to_vec(),
            token,
        };
        self.operate(group, prepare, deadline).await
    }

    /// The second phase on one group. It succeeds if the shard has applied the decision or its
    /// table is deleted. Returns the version of the first item that was put, or 0 if there is none.
    pub(crate) async fn decide(
        &self,
        group: &Group,
        transaction: Named,
        decision: Decision,
        participants: &[Participant],
    ) -> Result<u64, Failure> {
        let timestamp = transaction.timestamp.unwrap_or_default();
        let command = Command::decide(transaction.id, timestamp, decision);
        let first_version = |answer: Result<Response, Failure>| match answer {
            Ok(Response::Applied { version }) => Ok(version),
            Ok(_) => Err(unexpected_response("decision")),
            Err(failure) if failure.deleted => Ok(0),
            Err(failure) => Err(failure),
        };
        let answer = self.operate_soon(group, command.clone()).await;
        if !answer.as_ref().is_err_and(Failure::has_moved) {
            return first_version(answer);
        }
        // One answer proves nothing: a shard without the transaction also says "applied".
        let mut keys = keys_of(group, participants);
        if mutant!(DecidedByOneChild) {
            keys.truncate(1);
        }
        let answers = Box::pin(self.operate_by_keys(group, &keys, &command, self.soon())).await;
        answers
            .into_iter()
            .try_fold(0, |highest, it| Ok(first_version(it)?.max(highest)))
    }

    /// Asks a group for all transactions that it has prepared.
    pub(super) async fn prepared_list(&self, group: &Group) -> Result<PreparedList, Failure> {
        match self
            .operate_soon(group, Operation::Read(Read::Prepared))
            .await?
        {
            Response::PreparedList(list) => Ok(*list),
            _ => Err(unexpected_response("read of prepared transactions")),
        }
    }

    /// [`Self::operate`] for work that no client's deadline limits.
    pub(super) async fn operate_soon(
        &self,
        group: &Group,
        operation: impl Into<Operation>,
    ) -> Result<Response, Failure> {
        self.operate(group, operation, self.soon()).await
    }

    fn soon(&self) -> Instant {
        Instant::now() + self.timing.transactions.decide_timeout
    }

    /// Asks a group for its state of a transaction.
    pub(crate) async fn inquire(
        &self,
        group: &Group,
        transaction: Named,
        participants: &[Participant],
    ) -> Result<TransactionState, Failure> {
        let keys = keys_of(group, participants);
        let command = Command::GetTransactionStatus {
            transaction: transaction.id,
            timestamp: transaction.timestamp.unwrap_or_default(),
            keys: keys.clone(),
        };
        let answer = match keys.first().filter(|_| mutant!(StatusWithForeignKeys)) {
            Some(key) => Box::pin(self.operate_by_key(group, key, &command, self.soon())).await,
            None => self.operate_soon(group, command).await,
        };
        match answer? {
            Response::TransactionStatus(transactions) => Ok(transactions),
            _ => Err(unexpected_response("transaction status request")),
        }
    }
}

fn keys_of(group: &Group, participants: &[Participant]) -> Vec<Key> {
    let own = group
        .positions
        .iter()
        .filter_map(|&it| participants.get(it));
    own.map(|it| it.key.clone()).collect()
}

/// The writes of a transaction that belong to this group.
pub(crate) fn writes_of(group: &Group, writes: &[Write]) -> Vec<Write> {
    let positions = group.positions.iter();
    let own = positions.filter_map(|&position| writes.get(position));
    own.cloned().collect()
}

/// The failure for a response that does not fit the operation.
pub(crate) fn unexpected_response(operation: &str) -> Failure {
    Failure {
        error: crate::core::data_nodes::unexpected_response(operation),
        deleted: false,
    }
}
