//! Random transactions over the tables of a workload: puts, deletes and checks of several items,
//! with and without conditions and tokens, and transactional reads.
//!
//! A transaction with a token is sent twice. The second request goes to another router, and has the
//! items in another order. Half of them use DynamoDB's protocol.

use std::collections::BTreeSet;
use std::time::Duration;

use api::v1::TransactAction;
use client::{CancellationReason, Condition, Error, Item, Reason, TransactItem as Write};
use history::{Action, Call, Outcome, Refusal, Response, Token, TransactItem};
use serde_json::json;

use super::conflicts::Conflict;
use super::{Place, Worker, Workload, asked_of, items, pulse};

/// How long a client in a hurry waits before it sends a transaction again.
const HURRIED: Duration = Duration::from_millis(150);

/// The parameters of the clients' transactions.
#[derive(Debug, Clone, Copy, Default)]
pub struct Transactions {
    /// The share of writing transactions among all operations.
    pub puts: f64,
    /// The share of reading transactions among all operations.
    pub gets: f64,
    /// The maximum number of items in a transaction.
    pub items: u64,
    /// The share of items with a condition. It also applies to single puts and deletes.
    pub conditions: f64,
    /// The share of writing transactions that have a token and are sent twice.
    pub tokens: f64,
}

impl Worker {
    /// A random writing transaction.
    pub(super) async fn transact_put_some(&mut self, workload: &Workload) {
        let mut writes = Vec::new();
        for (table, key) in self.places(workload) {
            let condition = self.condition(workload, &table, &key);
            let write = match self.rng.between(0, 9) {
                0 => Write::delete(table, key).on(condition),
                // A check without a condition would be refused.
                1 if condition != Condition::Always => Write::check(table, key, condition),
                _ => Write::new(table, key, self.value(workload.value_bytes)).on(condition),
            };
            writes.push(write);
        }
        let token = self.rng.chance(workload.transactions.tokens);
        let token = token.then(|| self.token());
        // There, plain values have no versions.
        let needs_versions = |write: &Write| matches!(write.condition, Condition::VersionIs(_));
        let dynamodb = token.is_some() && !writes.iter().any(needs_versions);
        let dynamodb = dynamodb && self.rng.chance(0.5);
        let _ = self
            .transact_write(writes, token.as_deref(), dynamodb)
            .await;
    }

    /// A random reading transaction.
    pub(super) async fn transact_get_some(&mut self, workload: &Workload) {
        let doors = self.any_door(workload);
        let places = doors.unwrap_or_else(|| self.places(workload));
        let _ = self.transact_get(places).await;
    }

    /// Different random keys.
    fn places(&mut self, workload: &Workload) -> Vec<Place> {
        let count = self.rng.between(1, workload.transactions.items.max(1));
        let mut places = BTreeSet::new();
        for _ in 0..count {
            if let Some(table) = self.rng.pick(&workload.tables) {
                let table = table.name.clone();
                places.insert((table, self.any_key(workload)));
            }
        }
        places.into_iter().collect()
    }

    /// A unique token.
    pub(super) fn token(&mut self) -> String {
        self.values += 1;
        format!("{}-{}", self.number, self.values)
    }

    /// Writes all items or none.
    pub(super) async fn transact_put(
        &self,
        writes: Vec<Write>,
        token: Option<&str>,
    ) -> Result<Vec<u64>, Error> {
        self.transact_write(writes, token, false).await.0
    }

    /// Writes all items or none, by gRPC or in DynamoDB's protocol. With a token, the request is
    /// sent twice, whatever the first result was. Also returns whether the first request was
    /// confirmed.
    pub(super) async fn transact_write(
        &self,
        writes: Vec<Write>,
        token: Option<&str>,
        dynamodb: bool,
    ) -> (Result<Vec<u64>, Error>, bool) {
        let record = self.record.begin(self.number, self.call_of(&writes));
        let place = record.place();
        // Some clients don't wait for the first response.
        let hurried = token.is_some() && place.is_multiple_of(4);
        let patience = if hurried { HURRIED } else { pulse::PATIENCE };
        let client = self.client.with_timeout(patience);
        let first = self.send(&client, &writes, token, dynamodb).await;
        let is_first_confirmed = first.is_ok();
        let Some(token) = token else {
            self.note_conflict(place, &first);
            self.ended(record, first.clone());
            return (first, is_first_confirmed);
        };
        let result = match &first {
            // The first answer is final, whatever the second one is.
            Ok(_) => {
                self.ended(record, first.clone());
                let again = self.send_again(writes, token, dynamodb).await;
                self.compare_answers(token, &first, &again);
                first
            }
            // The token is free again, so the second request is a separate transaction.
            Err(error) if error.certainly_not_applied() => {
                self.ended(record, first.clone());
                let record = self.record.begin(self.number, self.call_of(&writes));
                let again = self.send_again(writes, token, dynamodb).await;
                self.compare_answers(token, &first, &again);
                self.ended(record, again.clone());
                again
            }
            // A success is final. If the second request fails, the first one may still take effect
            // late.
            Err(_) => {
                let again = self.send_again(writes, token, dynamodb).await;
                self.compare_answers(token, &first, &again);
                let settled = again.or(first);
                self.ended(record, settled.clone());
                settled
            }
        };
        (result, is_first_confirmed)
    }

    async fn send(
        &self,
        client: &client::Client,
        writes: &[Write],
        token: Option<&str>,
        dynamodb: bool,
    ) -> Result<Vec<u64>, Error> {
        if !dynamodb {
            return client.transact_put(writes.to_vec(), token).await;
        }
        let actions = writes.iter().map(|write| {
            let (action, parameters) = items::action_of(write);
            json!({ action: parameters })
        });
        let actions: Vec<_> = actions.collect();
        let request = json!({"TransactItems": actions, "ClientRequestToken": token}).to_string();
        let answer = client.dynamodb("TransactWriteItems", &request);
        // This protocol returns no versions.
        answer.await.map(|_| Vec::new())
    }

    /// Sends a transaction again, through another router and in another order.
    async fn send_again(
        &self,
        mut writes: Vec<Write>,
        token: &str,
        dynamodb: bool,
    ) -> Result<Vec<u64>, Error> {
        let other = (self.number as usize + 1) % self.each_router.len().max(1);
        let other = self.each_router.get(other).unwrap_or(&self.client);
        let other = other.with_timeout(pulse::PATIENCE);
        writes.reverse();
        let answer = self.send(&other, &writes, Some(token), dynamodb).await;
        answer.map(|versions| versions.into_iter().rev().collect())
    }

    fn call_of(&self, writes: &[Write]) -> Call {
        let items = writes.iter().map(|write| {
            let table = self.incarnations.get(&write.table).unwrap_or(&write.table);
            TransactItem {
                table: table.clone(),
                key: write.key.clone(),
                action: match write.action {
                    TransactAction::Delete => Action::Delete,
                    TransactAction::Check => Action::Check,
                    TransactAction::Put => Action::Put(write.value.clone()),
                },
                condition: asked_of(&write.condition),
            }
        });
        Call::TransactPut {
            items: items.collect(),
        }
    }

    fn ended(&self, record: Token, answer: Result<Vec<u64>, Error>) {
        // The version is 0 if the item's table was deleted meanwhile.
        let known = |version| (version > 0).then_some(version);
        let answer = answer.map(|versions| Response::TransactPut {
            versions: versions.into_iter().map(known).collect(),
        });
        self.wrote(record, answer);
    }

    /// Records the items on which a transaction without a token met a conflict.
    fn note_conflict(&self, place: usize, answer: &Result<Vec<u64>, Error>) {
        let reasons = answer.as_ref().err().and_then(Error::cancellation_reasons);
        let reasons = reasons.unwrap_or_default().into_iter().enumerate();
        let conflict = Some(CancellationReason::TransactionConflict);
        let met = reasons.filter(|(_, reason)| *reason == conflict);
        let conflicts = met.map(|(item, _)| Conflict { place, item });
        self.record.conflicts.lock().extend(conflicts);
    }

    /// Checks that a transaction is applied only once: repeated requests must get the same answer.
    fn compare_answers(
        &self,
        token: &str,
        first: &Result<Vec<u64>, Error>,
        again: &Result<Vec<u64>, Error>,
    ) {
        let wrong = match again {
            Err(error) => {
                error.reason() == Some(Reason::IdempotencyMismatch)
                    || first.is_ok() && error.reason() == Some(Reason::TransactionCancelled)
            }
            Ok(_) => false,
        };
        if wrong {
            let what = format!("token {token}: the first answer was {first:?}, then {again:?}");
            self.record.complain("tokens-hold", what);
        }
    }

    /// Reads all keys at a single point in time.
    pub(super) async fn transact_get(
        &mut self,
        places: Vec<Place>,
    ) -> Result<Vec<Option<Item>>, Error> {
        let call = Call::TransactGet {
            keys: places.clone(),
        };
        let record = self.record.begin(self.number, call);
        let answer = self.client.transact_get(places).await;
        let outcome = match &answer {
            Ok(found) => {
                let items = found.iter().map(|item| {
                    let item = item.as_ref();
                    item.map(|item| (item.value.clone(), item.version))
                });
                let items = items.collect();
                Outcome::Done(Response::TransactGet { items })
            }
            Err(_) => Outcome::Refused(Refusal::Other),
        };
        self.record.end(self.number, record, outcome);
        answer
    }
}
