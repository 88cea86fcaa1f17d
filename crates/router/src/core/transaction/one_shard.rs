//! Executes a transaction whose keys all belong to one shard. A single Raft entry checks, decides
//! and applies it.
//!
//! It needs neither the ledger nor a session with the coordination store. Its request id consists
//! of its id and its time of issue. So a repetition, after a lost answer or a leader's death, gets
//! the result of the first attempt.

use api::Error;
use model::{
    Command, Decision, Refusal, Response, Timestamp, Token, TransactionId, TransactionState, Write,
};
use tokio::time::Instant;

use super::Transactions;
use super::coordinate::TransactionResult;
use super::group::writes_of;
use super::plan::Group;
use crate::core::data_nodes::policy::is_in_doubt;

/// The message when the shard finds a new transaction too old. That can only mean that the clocks
/// differ.
const CLOCKS_DIFFER: &str =
    "this router's clock is far behind that of the shard's leader: set the clocks";

pub(crate) enum OneShard {
    Ended(TransactionResult),
    /// The table was deleted before anything was applied: look up again what its name refers to.
    PlanAgain,
}

impl Transactions {
    pub(crate) async fn transact_in_one_shard(
        &self,
        group: &Group,
        writes: &[Write],
        token: Option<Token>,
        deadline: Instant,
    ) -> Result<OneShard, Error> {
        let (transaction, issued_millis) = (TransactionId(rand::random()), self.now_millis());
        let command = Command::TransactWrite {
            transaction,
            issued_millis,
            writes: writes_of(group, writes),
            token,
        };
        let outcome = match self.operate(group, command, deadline).await {
            Ok(Response::Applied { version }) => committed(version, writes),
            Ok(Response::TokenUsed(used)) => TransactionResult::TokenUsed(used),
            Ok(Response::Refused(Refusal::Expired)) => return Err(too_old(token)),
            Ok(Response::Rejected(rejected)) => TransactionResult::Cancelled {
                // The shard got all writes in the order of the request.
                rejected,
                error: None,
            },
            Ok(_) => return Err(crate::core::data_nodes::unexpected_response("transaction")),
            Err(failure) if is_in_doubt(&failure.error) && !mutant!(OneShardCommitDenied) => {
                let named = (transaction, Timestamp::from_millis(issued_millis));
                Box::pin(self.outcome_in_parent(group, named, writes, deadline)).await
            }
            Err(failure) if failure.has_moved() => TransactionResult::Moved,
            Err(failure) if failure.deleted && failure.is_certain() => {
                return Ok(OneShard::PlanAgain);
            }
            Err(failure) => return Err(failure.error),
        };
        Ok(OneShard::Ended(outcome))
    }

    /// Asks a child whether its parent has committed the transaction. The parent is frozen, so the
    /// answer is final.
    async fn outcome_in_parent(
        &self,
        group: &Group,
        (transaction, timestamp): (TransactionId, Timestamp),
        writes: &[Write],
        deadline: Instant,
    ) -> TransactionResult {
        use TransactionState::{Cancelled, Committed, Unknown};
        let ask = |command| async move {
            let key = &writes.first()?.key;
            self.operate_by_key(group, key, &command, deadline)
                .await
                .ok()
        };
        // Items prove nothing here, because their timestamps come from the shard's clock.
        let keys = Vec::new();
        let status = Command::GetTransactionStatus {
            transaction,
            timestamp,
            keys,
        };
        match ask(status).await {
            Some(Response::TransactionStatus(Committed)) => {}
            Some(Response::TransactionStatus(Cancelled | Unknown)) => {
                return TransactionResult::Moved;
            }
            _ => return TransactionResult::Unknown { committed: false },
        }
        // A repeated commit changes nothing, and returns the first version.
        match ask(Command::decide(transaction, timestamp, Decision::Committed)).await {
            Some(Response::Applied { version }) if version > 0 => committed(version, writes),
            _ => TransactionResult::Unknown { committed: true },
        }
    }
}

fn committed(first_version: u64, writes: &[Write]) -> TransactionResult {
    let versions = (first_version..).take(writes.len()).collect();
    TransactionResult::Committed { versions }
}

/// The error for a transaction that the shard finds too old. With a token it may be the repeat of a
/// committed one: to a leader whose clock is far ahead, the token has expired too.
fn too_old(token: Option<Token>) -> Error {
    match token {
        Some(_) => Error::outcome_unknown(CLOCKS_DIFFER),
        None => Error::invalid("issued_at_millis", CLOCKS_DIFFER),
    }
}

#[cfg(test)]
mod tests {
    use api::Reason;

    use super::*;

    #[test]
    fn a_transaction_that_is_too_old_may_be_a_repeat_if_it_has_a_token() {
        let (hash, contents) = (1, 2);
        let token = Token { hash, contents };
        assert_eq!(too_old(Some(token)).reason, Reason::OutcomeUnknown);
        assert_eq!(too_old(None).reason, Reason::InvalidRequest);
    }
}
