//! The shard's part in transactions.
//!
//! A transaction over several shards has two phases. **Prepare** checks the items of this shard. It
//! either writes an *intent* to each item, or rejects the transaction and writes nothing.
//! **Decide** applies the intents or removes them. In between, no other request can write these
//! items, and readers see their old state. The states of an item and its transitions:
//!
//! ```text
//!                  prepare                              decide: commit
//!        ┌────────────────────────▶ placeholder ──────────────────────────────┐
//!        │                               │                                    │
//!     absent ◀───────────────────────────┘                                    ▼
//!      │  ▲            decide: cancel                                       item ◀──┐ put
//!      │  └────────────────────────────── delete ───────────────────────────│ │▲────┘
//!      └───────────────────────────────── put ──────────────────────────────▶ ││
//!                                                                  prepare    ││ decide: either
//!                                                                             ▼│
//!                                                                      item + intent
//! ```
//!
//! | state | value seen by readers | timestamp, lsn | put, delete, other transactions |
//! |---|---|---|---|
//! | absent | none | `max_delete_timestamp`, the recent deletes | accepted |
//! | placeholder | none | as if absent | rejected: `TransactionConflict` |
//! | item | its own | its own | accepted |
//! | item + intent | its own, from before the prepare | its own | rejected |
//!
//! A prepare changes neither value nor timestamp nor lsn, and a cancellation leaves no trace, so
//! readers see neither. A commit gives the item the transaction's timestamp and a new lsn.
//!
//! Besides the intents, a prepare writes one record ([`PreparedRecord`]) under the transaction's
//! id. It contains the transaction's keys in this shard and all its participants. The state machine
//! keeps a copy in memory. The record serves to recognise a repeated prepare, to find the items of
//! a decision, and to let a leader find undecided transactions.
//!
//! # Idempotence
//!
//! Prepares and decisions may arrive late, repeatedly or in the wrong order.
//!
//! | request | state of the shard | result |
//! |---|---|---|
//! | prepare | has the record | prepared, as the first time |
//! | prepare | knows the decision from its [window](super::window) | rejected |
//! | prepare | may have forgotten the decision, because the transaction is older than the window | rejected |
//! | decision | has no record | already done: nothing changes, but the decision is remembered |
//!
//! For committed transactions the timestamps would be enough, because a key's timestamp never
//! decreases. But a cancelled transaction leaves no timestamp.
//!
//! # Caveats
//!
//! * A status request is answered from the record and the window for
//!   [`model::limits::REQUEST_WINDOW_MILLIS`] after the transaction's timestamp, by the clocks of
//!   the shard's leaders. That time is shorter if the shard completes more than
//!   [`model::limits::REQUEST_WINDOW_ENTRIES`] writes within it. If a transaction is decided later
//!   than that, the window knows only that it is too old.
//! * After that time, a floor or an item that is older than the transaction proves that it was
//!   not committed. Without such a proof, the answer is [`TransactionState::Forgotten`].
//!   But a commit is kept for as long as another shard has the transaction prepared (`commits`).
//! * A rejection because of an intent takes precedence over all others, and a failed condition over
//!   the timestamp. The reason is that conditions can be evaluated only for items without an
//!   intent.

use std::collections::BTreeSet;

use bytes::Bytes;
use items::UpdateError;
use model::{
    Action, CancellationReason, Decision, Intent, Item, Key, Lsn, Participant, Refusal, Rejected,
    RequestId, Response, Timestamp, Token, TransactionId, TransactionState, Write, limits,
};
use storage::keys;
use storage::meta::{PreparedRecord, Rejection, Remembered};

use super::apply::{APPLIED, Found, Step};
use super::command::EntryFormat;
use super::error::{Broken, damaged};
use super::evaluate::failed_item;
use super::summary::Old;
use super::window::Seen;

/// A write of a transaction whose condition holds.
struct Accepted {
    /// The item's key.
    key: Key,
    /// Its key in the store.
    at: Bytes,
    /// Its current content.
    found: Found,
    /// A put, a delete or nothing.
    action: Action,
}

impl Step<'_> {
    /// Applies a complete transaction in one command, without a prepared state. The result,
    /// including a rejection, is remembered, so that a repetition gets the same answer.
    pub(super) fn transact_write(
        &mut self,
        transaction: TransactionId,
        issued_millis: u64,
        writes: Vec<Write>,
        token: Option<Token>,
    ) -> Result<Response, Broken> {
        if let Some(reasons) = doubled_keys(&writes) {
            return Ok(Response::Rejected(reasons.into()));
        }
        let identity = RequestId::of_transaction(issued_millis, transaction);
        match self.window.look(identity, self.now_millis) {
            Seen::Known(Remembered::Committed(first)) => {
                return Ok(Response::Applied { version: first.0 });
            }
            Seen::Known(Remembered::Rejected(rejection)) => {
                return Ok(Response::Rejected(rejection.reasons().into()));
            }
            Seen::Known(Remembered::Stored(index)) => {
                let index = *index;
                return self.stored_response(identity, index);
            }
            // A token outlives the window, so it may still show the outcome.
            Seen::Expired if self.format >= EntryFormat::WiderLimits => {
                let used = self.any_token_use(token)?;
                return Ok(used.map_or(Response::Refused(Refusal::Expired), Response::TokenUsed));
            }
            Seen::Known(_) | Seen::Expired => return Ok(Response::Refused(Refusal::Expired)),
            Seen::New => {}
        }
        if let Some(used) = self.token_use(token, transaction)? {
            return Ok(Response::TokenUsed(used));
        }
        if self.refuses_clients() {
            return Ok(Response::Refused(Refusal::Sealed));
        }
        if !self.window.has_room(identity) {
            return Ok(Response::Refused(Refusal::Ahead));
        }
        let (accepted, rejected) = self.examine(writes, false, |_, _| None)?;
        if let Some(rejected) = rejected {
            return Ok(self.reject(identity, rejected));
        }
        let first = self.meta.last_lsn.next();
        let shared = self.shared_timestamp(&accepted);
        for (lsn, write) in (first.0..).zip(accepted) {
            let Accepted {
                key,
                at,
                found,
                action,
            } = write;
            let timestamp = shared.unwrap_or_else(|| self.timestamp_for(found.old, &action));
            self.act(
                at,
                &found,
                &key,
                action,
                timestamp,
                self.meta.last_lsn.next(),
            )?;
            self.meta.last_lsn = Lsn(lsn);
        }
        self.take_token(token, transaction, true)?;
        self.window.remember(identity, Remembered::Committed(first));
        Ok(Response::Applied { version: first.0 })
    }

    /// With an archive, all items of a transaction get one timestamp, so that no restore cuts
    /// between them. It is also above those of the keys that are only checked, or absent.
    fn shared_timestamp(&self, writes: &[Accepted]) -> Option<Timestamp> {
        if !self.has_archive() || mutant!(TimestampPerItem) {
            return None;
        }
        let put = Action::Put(Bytes::new());
        writes
            .iter()
            .map(|write| self.timestamp_for(write.found.old, &put))
            .max()
    }

    /// Refuses a transaction whose keys are all in this shard. The result is always remembered: the
    /// router begins again with a new id, and a late duplicate must not be applied too.
    fn reject(&mut self, identity: RequestId, rejected: Rejected) -> Response {
        let plain = |reason: &CancellationReason| {
            use CancellationReason::{EntryFull, TooLarge, UpdateFailed};
            !matches!(reason, UpdateFailed(_) | EntryFull | TooLarge)
        };
        if rejected.items.is_empty() && rejected.reasons.iter().flatten().all(plain) {
            let rejection = Box::new(Rejection::of(&rejected.reasons));
            self.window
                .remember(identity, Remembered::Rejected(rejection));
            return Response::Rejected(rejected);
        }
        let response = Response::Rejected(rejected);
        self.store_response(identity, &response);
        response
    }

    /// The first phase: prepare.
    pub(super) fn prepare(
        &mut self,
        (transaction, timestamp): (TransactionId, Timestamp),
        writes: Vec<Write>,
        participants: Vec<Participant>,
        token: Option<Token>,
    ) -> Result<Response, Broken> {
        if self.prepared.contains_key(&transaction) && !mutant!(OwnPrepareAConflict) {
            return Ok(Response::Prepared);
        }
        if let Some(used) = self.token_use(token, transaction)? {
            return Ok(Response::TokenUsed(used));
        }
        if let Some(reasons) = doubled_keys(&writes) {
            return Ok(Response::Rejected(reasons.into()));
        }
        if let Some(reason) = self.objection_to_all(transaction, timestamp) {
            return Ok(Response::Rejected(vec![Some(reason); writes.len()].into()));
        }
        let identity = RequestId::of_transaction(timestamp.millis(), transaction);
        if !self.window.has_room(identity) {
            return Ok(Response::Refused(Refusal::Ahead));
        }
        let too_old = |step: &Self, old: Option<Old>| {
            let max_delete = step.meta.max_delete_timestamp;
            let last = old.map_or(max_delete, |old| step.timestamp_of(old));
            let late = last >= timestamp && !mutant!(LatePrepareAccepted);
            late.then_some(CancellationReason::TimestampTooOld(last))
        };
        let (mut accepted, rejected) = self.examine(writes, true, too_old)?;
        if let Some(rejected) = rejected
            && !mutant!(PrepareInPart)
        {
            return Ok(Response::Rejected(rejected));
        }
        if mutant!(CheckUnlocked) {
            accepted.retain(|write| write.action != Action::Keep);
        }
        let record = PreparedRecord {
            timestamp,
            keys: accepted.iter().map(|write| write.key.clone()).collect(),
            participants,
            token: token.map(|token| token.hash),
        };
        self.take_token(token, transaction, false)?;
        for Accepted {
            at,
            mut found,
            action,
            ..
        } in accepted
        {
            let intent = Intent {
                transaction,
                timestamp,
                action,
            };
            let item = with_intent(found.item.take(), intent);
            self.replace(at, &found, Some(item));
        }
        self.replace_record(transaction, Some(record.encode()));
        self.transactions.push((transaction, true));
        if !mutant!(HighestIgnoresPrepared) {
            self.raise_highest(timestamp);
        }
        Ok(Response::Prepared)
    }

    /// Reasons to reject a prepare regardless of its items.
    fn objection_to_all(
        &self,
        transaction: TransactionId,
        timestamp: Timestamp,
    ) -> Option<CancellationReason> {
        if self.refuses_clients() {
            return Some(CancellationReason::Invalid);
        }
        let closed = self.closed().filter(|_| !mutant!(PrepareBelowClosed));
        if let Some(closed) = closed.filter(|closed| timestamp <= *closed) {
            return Some(CancellationReason::TimestampTooOld(closed));
        }
        if mutant!(LatePrepareAccepted) {
            return None;
        }
        let identity = RequestId::of_transaction(timestamp.millis(), transaction);
        match self.window.look(identity, self.now_millis) {
            Seen::New => None,
            Seen::Known(_) => Some(CancellationReason::TimestampTooOld(timestamp)),
            Seen::Expired => {
                let oldest = self.window.oldest_new_millis(self.now_millis);
                Some(CancellationReason::TimestampTooOld(Timestamp::from_millis(
                    oldest,
                )))
            }
        }
    }

    /// The second phase: decide. Also accepted when the shard is sealed, because prepared
    /// transactions must end.
    pub(super) fn decide(
        &mut self,
        transaction: TransactionId,
        timestamp: Timestamp,
        decision: Decision,
    ) -> Result<Response, Broken> {
        let record = self.prepared.get(&transaction);
        let record = record.map(|bytes| PreparedRecord::decode(bytes));
        let record = record
            .transpose()
            .map_err(|error| damaged(self.shard, &error))?;
        let timestamp = match &record {
            Some(record) => record.timestamp,
            None => timestamp,
        };
        let mut first = match &record {
            Some(_) => self.meta.last_lsn.next(),
            None => Lsn(0),
        };
        let keys = record.iter().flat_map(|record| &record.keys);
        for (lsn, key) in (first.0..).zip(keys) {
            self.decide_item(key, transaction, decision, Lsn(lsn))?;
            if decision == Decision::Committed {
                self.meta.last_lsn = Lsn(lsn);
            }
        }
        if let Some(token) = record.as_ref().and_then(|record| record.token) {
            self.end_token(token, decision)?;
        }
        if let Some(record) = &record {
            if decision == Decision::Committed {
                self.keep_commit(transaction, record)?;
            }
            self.replace_record(transaction, None);
            self.transactions.push((transaction, false));
        }
        let identity = RequestId::of_transaction(timestamp.millis(), transaction);
        if timestamp > Timestamp::ZERO && !mutant!(DecideWithoutWindow) {
            match self.window.look(identity, self.now_millis) {
                Seen::New => {
                    let ended = match decision {
                        Decision::Committed => Remembered::Committed(first),
                        Decision::Cancelled => Remembered::Cancelled,
                    };
                    self.window.remember(identity, ended);
                }
                Seen::Known(Remembered::Committed(before)) => first = *before,
                Seen::Known(_) => {}
                // The transaction may be too old only by this entry's clock. With a slower clock, a
                // later prepare would count as new, as if there had been no decision.
                Seen::Expired if mutant!(LateDecisionForgotten) => {}
                Seen::Expired => self.window.forget_through(identity.issued_millis),
            }
        }
        Ok(match decision {
            Decision::Committed => Response::Applied { version: first.0 },
            Decision::Cancelled => APPLIED,
        })
    }

    fn decide_item(
        &mut self,
        key: &Key,
        transaction: TransactionId,
        decision: Decision,
        lsn: Lsn,
    ) -> Result<(), Broken> {
        let at = keys::item(self.shard, self.generation, key);
        let mut found = self.load(&at)?;
        let own = |intent: &Intent| intent.transaction == transaction;
        let intent = found.item.as_mut().and_then(|item| item.intent.take());
        let (Some(old), Some(intent)) = (found.old, intent.filter(own)) else {
            let lacking =
                format!("transaction {transaction} is prepared and an item has no intent");
            return Err(damaged(self.shard, &lacking).into());
        };
        if decision == Decision::Committed {
            let timestamp = self.timestamp_of_commit(intent.timestamp, old);
            self.act(at, &found, key, intent.action, timestamp, lsn)?;
        } else {
            let stays = |item: &Item| item.value.is_some() || mutant!(CancelLeavesPlaceholder);
            let new = found.item.take().filter(stays);
            self.replace(at, &found, new);
        }
        Ok(())
    }

    /// The status of a transaction in this shard, from its record and the window. If the window has
    /// forgotten it, from the items.
    pub(super) fn transaction_status(
        &self,
        transaction: TransactionId,
        timestamp: Timestamp,
        keys: &[Key],
    ) -> Result<Response, Broken> {
        let identity = RequestId::of_transaction(timestamp.millis(), transaction);
        let state = if self.prepared.contains_key(&transaction) {
            TransactionState::Prepared
        } else if self.keeps_commit((timestamp, transaction))? {
            TransactionState::Committed
        } else {
            match self.window.look(identity, self.now_millis) {
                Seen::Known(Remembered::Committed(_)) => TransactionState::Committed,
                Seen::Known(Remembered::Cancelled | Remembered::Rejected(_)) => {
                    TransactionState::Cancelled
                }
                Seen::New if self.is_of_wrong_time(timestamp) => TransactionState::Forgotten,
                Seen::Known(_) | Seen::New => TransactionState::Unknown,
                Seen::Expired if self.has_forgotten_nothing_since(timestamp) => {
                    TransactionState::Unknown
                }
                Seen::Expired => self.told_by_items(timestamp, keys)?,
            }
        };
        Ok(Response::TransactionStatus(state))
    }

    /// Forgetting a commit raises the window's floor to its time, and only a reset of the clock
    /// lowers the floor. So a shard that was down since then still knows that it did not commit.
    fn has_forgotten_nothing_since(&self, timestamp: Timestamp) -> bool {
        self.window.floor_millis() < timestamp.millis() && self.meta.clock_reset.is_none()
    }

    /// Checks whether the items prove that the transaction was not committed. A commit would have
    /// given all of them its timestamp, and a key's timestamp never decreases. An equal timestamp
    /// does not prove a commit: it can come from a plain write in the same millisecond that made
    /// the prepare fail.
    fn told_by_items(
        &self,
        timestamp: Timestamp,
        keys: &[Key],
    ) -> Result<TransactionState, Broken> {
        for key in keys {
            let found = self.load(&keys::item(self.shard, self.generation, key))?;
            let visible = found.item.filter(|item| item.value.is_some());
            let last = visible.map_or(self.meta.max_delete_timestamp, |item| item.timestamp);
            if last < timestamp {
                return Ok(TransactionState::Unknown);
            }
        }
        Ok(TransactionState::Forgotten)
    }

    /// Evaluates the writes on their current items. `whole` reads all of each item. `more` adds
    /// reasons to refuse a write that apply only if there is no other.
    fn examine(
        &mut self,
        writes: Vec<Write>,
        whole: bool,
        more: impl Fn(&Self, Option<Old>) -> Option<CancellationReason>,
    ) -> Result<(Vec<Accepted>, Option<Rejected>), Broken> {
        let reads = whole || self.derives() || writes.iter().any(Write::reads_item);
        if reads && self.work.is_used_up() {
            let reasons = vec![Some(CancellationReason::EntryFull); writes.len()];
            return Ok((Vec::new(), Some(reasons.into())));
        }
        let mut accepted = Vec::with_capacity(writes.len());
        let mut rejected = Rejected::default();
        let (mut updated, mut returned) = (0, 0);
        let most = self.work.read + limits::MAX_TRANSACTION_WORK;
        for (position, write) in (0..).zip(writes) {
            let at = keys::item(self.shard, self.generation, &write.key);
            let found = self.find(&at, whole || write.reads_item())?;
            let mut action = if self.work.read > most {
                Err(CancellationReason::UpdateFailed(UpdateError::TooMuchWork))
            } else {
                self.evaluate(&write, &found)?
            };
            if let (Action::Update(_), Ok(Action::Put(new))) = (&write.action, &action) {
                updated += new.len();
                if updated > limits::MAX_BATCH_BYTES {
                    action = Err(CancellationReason::TooLarge);
                }
            }
            let action = action.and_then(|action| more(self, found.old).map_or(Ok(action), Err));
            rejected.reasons.push(action.as_ref().err().copied());
            match action {
                Ok(action) => accepted.push(Accepted {
                    key: write.key,
                    at,
                    found,
                    action,
                }),
                Err(CancellationReason::ConditionFailed) => {
                    let item = failed_item(&write, &found);
                    returned += item.as_ref().map_or(0, Bytes::len);
                    let item = item.filter(|_| returned <= limits::MAX_BATCH_BYTES);
                    rejected.items.extend(item.map(|item| (position, item)));
                }
                Err(_) => {}
            }
        }
        let refused = rejected.reasons.iter().any(Option::is_some);
        Ok((accepted, refused.then_some(rejected)))
    }

    fn replace_record(&mut self, transaction: TransactionId, new: Option<Bytes>) {
        let key = keys::Key::Prepared {
            shard: self.shard,
            generation: self.generation,
            transaction,
        };
        let at = key.encode();
        let old = match &new {
            Some(new) => self.prepared.insert(transaction, new.clone()),
            None => self.prepared.remove(&transaction),
        };
        self.put_record(at, old.as_deref(), new);
    }
}

/// The item that a prepare writes, for an existing item or an absent key.
fn with_intent(old: Option<Item>, intent: Intent) -> Item {
    let absent = || Item {
        value: None,
        timestamp: Timestamp::ZERO,
        lsn: Lsn(0),
        intent: None,
    };
    Item {
        intent: Some(intent),
        ..old.unwrap_or_else(absent)
    }
}

/// If a key occurs more than once, returns a rejection for each repeated occurrence, otherwise
/// `None`.
fn doubled_keys(writes: &[Write]) -> Option<Vec<Option<CancellationReason>>> {
    let mut seen = BTreeSet::new();
    let doubled = writes.iter().map(|write| !seen.insert(&write.key));
    let reasons: Vec<_> = doubled
        .map(|doubled| doubled.then_some(CancellationReason::Invalid))
        .collect();
    reasons.iter().any(Option::is_some).then_some(reasons)
}
