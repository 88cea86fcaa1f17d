//! Executes a transaction whose keys all belong to one shard. A single Raft entry checks, decides
//! and applies it.
//!
//! It needs neither the ledger nor a session with the coordination store. Its request id consists
//! of its id and its time of issue. So a repetition, after a lost answer or a leader's death, gets
//! the result of the first attempt.

use api::Error;
use model::{Command, Refusal, Response, Token, TransactionId, Write};
use tokio::time::Instant;

use super::Transactions;
use super::coordinate::TransactionResult;
use super::group::writes_of;
use super::plan::Group;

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
        let command = Command::TransactWrite {
            transaction: TransactionId(rand::random()),
            issued_millis: self.now_millis(),
            writes: writes_of(group, writes),
            token,
        };
        let outcome = match self.operate(group, command, deadline).await {
            Ok(Response::Applied { version }) => {
                let versions = (version..).take(writes.len()).collect();
                TransactionResult::Committed { versions }
            }
            Ok(Response::TokenUsed(used)) => TransactionResult::TokenUsed(used),
            Ok(Response::Refused(Refusal::Expired)) => return Err(too_old(token)),
            Ok(Response::Rejected(rejected)) => TransactionResult::Cancelled {
                // The shard got all writes in the order of the request.
                rejected,
                error: None,
            },
            Ok(_) => return Err(crate::data_nodes::unexpected_response("transaction")),
            Err(failure) if failure.deleted && failure.is_certain() => {
                return Ok(OneShard::PlanAgain);
            }
            Err(failure) => return Err(failure.error),
        };
        Ok(OneShard::Ended(outcome))
    }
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
