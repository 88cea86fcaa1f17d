//! Client tokens, which make transactions safe to repeat.
//!
//! The shards of a transaction remember its token (`shard::tokens`). A router adds two things:
//!
//! * It does not report a transaction as cancelled before a shard has answered. Only the shards know
//!   whether an earlier attempt was committed.
//! * The same token with other keys may reach only shards that don't know it. So a router refuses
//!   what contradicts a token that it has seen recently. Another router does not.

use std::sync::Arc;
use std::time::Duration;

use api::{Error, Reason};
use futures::future::join_all;
use locks::Mutex;
use model::limits::{MAX_TOKEN_BYTES, TOKEN_MILLIS};
use model::{Decision, Participant, Token, TransactionId, Write, codec};
use tokio::time::{Instant, sleep, timeout_at};
use xxhash_rust::xxh3::xxh3_128;

use super::Transactions;
use super::group::Named;
use super::plan::Plan;
use crate::core::recent::Recent;

/// How many committed tokens a router remembers at least.
const REMEMBERED: usize = 1 << 15;

/// Pause before a router sends a decision again.
const AGAIN_AFTER: Duration = Duration::from_millis(20);
/// Time reserved for the answer, so that the caller gets it before its deadline.
const BEFORE_DEADLINE: Duration = Duration::from_millis(20);

/// The value of `transaction` in the error for a token whose transaction is not decided yet.
const RUNNING: &str = "running";

/// The contents of recently committed transactions, with the time, by [client and token](of_client).
pub(super) type RecentTokens = Mutex<Recent<u128, (u128, u64)>>;

pub(super) fn recent_tokens() -> RecentTokens {
    Mutex::new(Recent::new(REMEMBERED))
}

/// Clients with different access keys may choose the same token for different tables.
fn of_client(client: &str, hash: u128) -> u128 {
    hash ^ xxh3_128(client.as_bytes())
}

/// Checks a request's token and hashes it. `None` if the request has no token.
pub(super) fn hash(token: &str) -> Result<Option<u128>, Error> {
    match token.len() {
        0 => Ok(None),
        length if length > MAX_TOKEN_BYTES => {
            let message = format!("a token has at most {MAX_TOKEN_BYTES} bytes, not {length}");
            Err(Error::invalid("client_request_token", message))
        }
        _ => Ok(Some(xxh3_128(token.as_bytes()))),
    }
}

/// The hash of a transaction's writes in the order of their keys. The format must never change,
/// because shards store these hashes.
pub(super) fn contents(writes: &[Write], participants: &[Participant]) -> u128 {
    let mut contents: Vec<_> = participants.iter().zip(writes).collect();
    if !mutant!(TokenDependsOnOrder) {
        contents.sort_unstable_by_key(|(participant, _)| *participant);
    }
    xxh3_128(&codec::encode_to(&contents, Vec::new()))
}

impl Transactions {
    /// Whether this router can answer a request with this token from its memory.
    pub(crate) fn knows_token(&self, client: &str, token: &str) -> bool {
        let hash = hash(token).ok().flatten();
        let known = hash.and_then(|hash| self.tokens.lock().get(&of_client(client, hash)));
        known.is_some_and(|(_, millis)| self.now_millis().saturating_sub(millis) <= TOKEN_MILLIS)
    }

    /// Whether this router has committed a transaction with this token. Refuses a token that came
    /// with other contents.
    pub(super) fn was_committed(&self, client: &str, token: Token) -> Result<bool, Error> {
        let known = self.tokens.lock().get(&of_client(client, token.hash));
        match known {
            Some((_, millis)) if self.now_millis().saturating_sub(millis) > TOKEN_MILLIS => {
                Ok(false)
            }
            Some((contents, _)) if contents == token.contents => Ok(true),
            Some(_) => Err(mismatch()),
            None => Ok(false),
        }
    }

    /// Has all shards apply a committed transaction. Returns whether they have at the deadline. The
    /// ledger can't tell: ZooKeeper may have lost the transaction's entry.
    pub(super) async fn apply_committed(
        &self,
        id: TransactionId,
        plan: &Plan,
        deadline: Instant,
    ) -> bool {
        let transaction = Named {
            id,
            timestamp: None,
        };
        let apply = async |group| {
            let applied = async || {
                self.decide(group, transaction, Decision::Committed, &plan.participants)
                    .await
            };
            while applied().await.is_err() {
                sleep(AGAIN_AFTER).await;
            }
        };
        let all = join_all(plan.groups.iter().map(apply));
        let in_time = timeout_at(deadline - BEFORE_DEADLINE, all);
        mutant!(RepeatConfirmedEarly) || in_time.await.is_ok()
    }

    pub(crate) fn forget_tokens(&self) {
        *self.tokens.lock() = Recent::new(REMEMBERED);
    }

    /// Remembers the token of a committed transaction.
    pub(super) fn has_committed(self: &Arc<Self>, client: &str, token: Token) {
        let now = self.now_millis();
        self.tokens
            .lock()
            .insert(of_client(client, token.hash), (token.contents, now));
    }
}

pub(super) fn mismatch() -> Error {
    Error::new(
        Reason::IdempotencyMismatch,
        "the token was used before with other items: take a new token for a new transaction",
    )
}

pub(super) fn still_running() -> Error {
    let message = "another transaction with this token was still running at the deadline";
    Error::outcome_unknown(message).with("transaction", RUNNING)
}

/// Whether an error comes from [`still_running`].
pub(crate) fn is_still_running(error: &Error) -> bool {
    error
        .metadata
        .get("transaction")
        .is_some_and(|state| state == RUNNING)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use model::{Action, Condition, Key, TableId};

    fn write(
        table: u64,
        key: &'static str,
        value: &'static str,
        condition: Condition,
    ) -> (Write, Participant) {
        let key = Key::new(Bytes::from_static(key.as_bytes())).unwrap();
        let participant = Participant {
            table: TableId(table),
            key: key.clone(),
        };
        let action = Action::Put(Bytes::from_static(value.as_bytes()));
        (Write::new(key, action, condition), participant)
    }

    fn contents_of(writes: &[(Write, Participant)]) -> u128 {
        let (writes, participants): (Vec<_>, Vec<_>) = writes.iter().cloned().unzip();
        contents(&writes, &participants)
    }

    #[test]
    fn contents_differ_by_each_of_their_parts_but_not_by_their_order() {
        let all = [
            write(1, "ab", "c", Condition::Always),
            write(2, "ab", "c", Condition::Always),
            write(1, "a", "bc", Condition::Always),
            write(1, "ab", "", Condition::Always),
            write(1, "ab", "c", Condition::Exists),
            write(1, "ab", "c", Condition::VersionIs(0)),
            write(1, "ab", "c", Condition::VersionIs(1)),
        ];
        let hashes = all
            .iter()
            .map(|write| contents_of(std::slice::from_ref(write)));
        let distinct: std::collections::BTreeSet<_> = hashes.collect();
        assert_eq!(distinct.len(), all.len());
        let [one, two, ..] = all;
        let reversed = contents_of(&[two.clone(), one.clone()]);
        assert_eq!(contents_of(&[one, two]), reversed);
    }

    #[test]
    fn tokens_have_1_to_36_bytes() {
        assert!(matches!(hash(""), Ok(None)));
        assert!(matches!(hash(&"x".repeat(36)), Ok(Some(_))));
        let error = hash(&"x".repeat(37)).unwrap_err();
        assert_eq!(error.metadata["field"], "client_request_token");
    }
}
