//! Compares the state machine with a minimal model.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::determinism::any_log;
use super::*;

const BOUNDS: WindowBounds = WindowBounds {
    millis: 20,
    entries: 5,
};

/// How a write or transaction ended.
#[derive(Debug, Clone, PartialEq)]
enum Ended {
    Applied(u64),
    ConditionFailed(Option<u64>),
    Transaction(Response),
    /// Committed, with the version of the first item, or cancelled.
    Decided(Option<u64>),
}

/// A model that remembers everything and computes what a shard may still know.
#[derive(Default)]
struct Model {
    /// Value, version and timestamp of each item.
    items: BTreeMap<Key, (Bytes, u64, Timestamp)>,
    max_delete: Timestamp,
    prepared: BTreeMap<TransactionId, (Timestamp, Vec<Write>)>,
    /// These logs release no commit.
    kept: Vec<model::CommitId>,
    changes: u64,
    sealed: bool,
    floor: u64,
    ended: BTreeMap<RequestId, Ended>,
    /// The clock of the current entry.
    now: u64,
    index: u64,
}

enum Seen {
    New,
    Ended(Ended),
    Expired,
}

impl Model {
    fn known(&self) -> impl Iterator<Item = u64> {
        let issued = self.ended.keys().map(|request| request.issued_millis);
        issued.filter(|issued| *issued > self.floor)
    }

    fn oldest(&self) -> u64 {
        self.now - BOUNDS.millis
    }

    fn apply(&mut self, batch: CommandBatch) -> Vec<Response> {
        self.now = batch.now_millis;
        let oldest = self.oldest();
        let gone = self.known().filter(|issued| *issued < oldest).max();
        self.floor = gone.unwrap_or(self.floor);
        let commands = batch.commands.into_iter();
        commands.map(|command| self.command(command)).collect()
    }

    fn look(&self, request: RequestId) -> Seen {
        if request.issued_millis <= self.floor {
            return Seen::Expired;
        }
        match self.ended.get(&request) {
            Some(ended) => Seen::Ended(ended.clone()),
            None if request.issued_millis < self.oldest() => Seen::Expired,
            None => Seen::New,
        }
    }

    fn end(&mut self, request: RequestId, ended: Ended) {
        self.ended.insert(request, ended);
        while self.known().count() > BOUNDS.entries {
            match self.known().min() {
                Some(oldest) if oldest <= self.now => self.floor = oldest,
                _ => break,
            }
        }
    }

    /// Whether the window has room for a write with this issue time.
    fn has_room(&self, issued: u64) -> bool {
        let ahead = self.known().filter(|issued| *issued > self.now);
        issued <= self.now || ahead.count() < BOUNDS.entries / 2
    }

    fn locked_by(&self, key: &Key) -> Option<u128> {
        let of = |items: &[Write]| items.iter().any(|item| item.key == *key);
        let found = self.prepared.iter().find(|(_, (_, items))| of(items));
        found.map(|(id, _)| id.0)
    }

    fn version(&self, key: &Key) -> Option<u64> {
        self.items.get(key).map(|(_, version, _)| *version)
    }

    fn last_timestamp(&self, key: &Key) -> Timestamp {
        let item = self.items.get(key);
        item.map_or(self.max_delete, |(_, _, timestamp)| *timestamp)
    }

    /// Applies a write. `timestamp` is set if the write belongs to a prepared transaction.
    fn set(&mut self, write: Write, timestamp: Option<Timestamp>) {
        let key = write.key;
        match write.action {
            Action::Put(value) => {
                self.changes += 1;
                let next = Timestamp::from_millis(self.now).max(self.last_timestamp(&key).next());
                let item = (value, self.changes, timestamp.unwrap_or(next));
                self.items.insert(key, item);
            }
            Action::Delete => {
                let last = self.items.get(&key).map(|item| item.2.next());
                let next = Timestamp::from_millis(self.now).max(last.unwrap_or_default());
                self.max_delete = self.max_delete.max(timestamp.unwrap_or(next));
                self.changes += u64::from(self.items.remove(&key).is_some());
            }
            Action::Keep | Action::Update(_) => unreachable!("this model has no attributes"),
        }
    }

    fn command(&mut self, command: Command) -> Response {
        match command {
            Command::Write { request, write } => self.write(write, request),
            Command::Seal => {
                self.sealed = true;
                APPLIED
            }
            Command::Checkpoint { .. } => written(self.index),
            Command::TransactWrite {
                transaction,
                issued_millis,
                writes,
                ..
            } => self.transact(
                RequestId::of_transaction(issued_millis, transaction),
                writes,
            ),
            Command::Prepare {
                transaction,
                timestamp,
                writes,
                ..
            } => self.prepare(transaction, timestamp, writes),
            Command::CommitTransaction {
                transaction,
                timestamp,
            } => self.decide(transaction, timestamp, true),
            Command::CancelTransaction {
                transaction,
                timestamp,
            } => self.decide(transaction, timestamp, false),
            Command::GetTransactionStatus {
                transaction,
                timestamp,
                keys,
            } => self.inquire(transaction, timestamp, &keys),
            // In these logs no clock is far ahead.
            Command::ResetClock | Command::Upkeep(_) => APPLIED,
        }
    }

    fn write(&mut self, write: Write, request: RequestId) -> Response {
        match self.look(request) {
            Seen::Expired => return EXPIRED,
            Seen::Ended(Ended::Applied(version)) => return written(version),
            Seen::Ended(Ended::ConditionFailed(version)) => return condition_failed(version),
            Seen::Ended(other) => panic!("{other:?}"),
            Seen::New if self.sealed => return SEALED,
            Seen::New if !self.has_room(request.issued_millis) => return AHEAD,
            Seen::New => {}
        }
        if let Some(id) = self.locked_by(&write.key) {
            return conflict(id);
        }
        let version = self.version(&write.key);
        if !write.condition.holds(version, |_| Err(())).unwrap() {
            self.end(request, Ended::ConditionFailed(version));
            return condition_failed(version);
        }
        let puts = matches!(write.action, Action::Put(_));
        self.set(write, None);
        let version = if puts { self.changes } else { 0 };
        self.end(request, Ended::Applied(version));
        written(version)
    }

    fn doubled(items: &[Write]) -> Option<Response> {
        let mut seen = BTreeSet::new();
        let doubled = items.iter().map(|item| !seen.insert(&item.key));
        let reasons: Vec<_> = doubled
            .map(|d| d.then_some(CancellationReason::Invalid))
            .collect();
        reasons
            .iter()
            .any(Option::is_some)
            .then_some(Response::Rejected(reasons.into()))
    }

    fn reason(&self, item: &Write) -> Option<CancellationReason> {
        if self.locked_by(&item.key).is_some() {
            Some(CancellationReason::TransactionConflict)
        } else if item
            .condition
            .holds(self.version(&item.key), |_| Err(()))
            .unwrap()
        {
            None
        } else {
            Some(CancellationReason::ConditionFailed)
        }
    }

    fn transact(&mut self, identity: RequestId, items: Vec<Write>) -> Response {
        if let Some(doubled) = Self::doubled(&items) {
            return doubled;
        }
        match self.look(identity) {
            Seen::Expired => return EXPIRED,
            Seen::Ended(Ended::Transaction(outcome)) => return outcome,
            Seen::Ended(other) => panic!("{other:?}"),
            Seen::New if self.sealed => return SEALED,
            Seen::New if !self.has_room(identity.issued_millis) => return AHEAD,
            Seen::New => {}
        }
        let reasons: Vec<_> = items.iter().map(|item| self.reason(item)).collect();
        let outcome = if reasons.iter().any(Option::is_some) {
            Response::Rejected(reasons.into())
        } else {
            let first = self.changes + 1;
            for (change, item) in (first..).zip(items) {
                self.set(item, None);
                self.changes = change;
            }
            written(first)
        };
        self.end(identity, Ended::Transaction(outcome.clone()));
        outcome
    }

    fn prepare(&mut self, id: TransactionId, timestamp: Timestamp, items: Vec<Write>) -> Response {
        if self.prepared.contains_key(&id) {
            return Response::Prepared;
        }
        if let Some(doubled) = Self::doubled(&items) {
            return doubled;
        }
        let all = |reason| Response::Rejected(vec![Some(reason); items.len()].into());
        if self.sealed {
            return all(CancellationReason::Invalid);
        }
        match self.look(RequestId::of_transaction(timestamp.millis(), id)) {
            Seen::New => {}
            Seen::Ended(_) => return all(CancellationReason::TimestampTooOld(timestamp)),
            Seen::Expired => {
                let oldest = Timestamp::from_millis(self.oldest().max(self.floor + 1));
                return all(CancellationReason::TimestampTooOld(oldest));
            }
        }
        if !self.has_room(timestamp.millis()) {
            return AHEAD;
        }
        let reasons = items.iter().map(|item| {
            let last = self.last_timestamp(&item.key);
            let too_old = (last >= timestamp).then_some(CancellationReason::TimestampTooOld(last));
            self.reason(item).or(too_old)
        });
        let reasons: Vec<_> = reasons.collect();
        if reasons.iter().any(Option::is_some) {
            return Response::Rejected(reasons.into());
        }
        self.prepared.insert(id, (timestamp, items));
        Response::Prepared
    }

    fn decide(&mut self, id: TransactionId, timestamp: Timestamp, commit: bool) -> Response {
        let prepared = self.prepared.remove(&id);
        let mut first = if prepared.is_some() {
            self.changes + 1
        } else {
            0
        };
        let timestamp = prepared.as_ref().map_or(timestamp, |prepared| prepared.0);
        self.kept
            .extend((commit && prepared.is_some()).then_some((timestamp, id)));
        let items = prepared.into_iter().flat_map(|(_, items)| items);
        for (change, item) in (first..).zip(items) {
            if commit {
                self.set(item, Some(timestamp));
                self.changes = change;
            }
        }
        let identity = RequestId::of_transaction(timestamp.millis(), id);
        if timestamp > Timestamp::ZERO {
            match self.look(identity) {
                Seen::New => self.end(identity, Ended::Decided(commit.then_some(first))),
                Seen::Ended(Ended::Decided(Some(before))) => first = before,
                Seen::Ended(_) => {}
                Seen::Expired => self.floor = self.floor.max(identity.issued_millis),
            }
        }
        if commit { written(first) } else { APPLIED }
    }

    fn inquire(&self, id: TransactionId, timestamp: Timestamp, keys: &[Key]) -> Response {
        if self.prepared.contains_key(&id) {
            return state(TransactionState::Prepared);
        }
        if self.kept.contains(&(timestamp, id)) {
            return state(TransactionState::Committed);
        }
        let committed = |committed| {
            state(if committed {
                TransactionState::Committed
            } else {
                TransactionState::Cancelled
            })
        };
        match self.look(RequestId::of_transaction(timestamp.millis(), id)) {
            Seen::Ended(Ended::Decided(first)) => committed(first.is_some()),
            Seen::Ended(Ended::Transaction(outcome)) => {
                committed(matches!(outcome, Response::Applied { .. }))
            }
            Seen::Ended(_) | Seen::New => state(TransactionState::Unknown),
            Seen::Expired => {
                let denied = self.floor < timestamp.millis()
                    || keys.iter().any(|key| self.last_timestamp(key) < timestamp);
                state(if denied {
                    TransactionState::Unknown
                } else {
                    TransactionState::Forgotten
                })
            }
        }
    }

    /// The number of placeholders stored for absent keys.
    fn placeholders(&self) -> usize {
        let items = self.prepared.values().flat_map(|(_, items)| items);
        items
            .filter(|item| !self.items.contains_key(&item.key))
            .count()
    }
}

/// Checks that a read transaction returns the model's values, and that lsns change when an item
/// does.
fn check_reads(replica: &Replica, model: &Model, last: &mut BTreeMap<Key, (Option<Bytes>, u64)>) {
    let keys = ["a", "b", "c", "d"].map(key);
    let asked = keys.iter().map(|key| {
        let known = last.get(key).map_or(0, |(_, lsn)| *lsn);
        (key.clone(), known)
    });
    let asked: Vec<_> = asked.collect();
    let found = replica.machine.transact_read(&asked).unwrap();
    for ((key, known), item) in asked.into_iter().zip(found) {
        let before = last.get(&key).cloned();
        let there = model.items.get(&key);
        let value = match item.content {
            None => None,
            Some(model::Content::Unchanged) => before.clone().unwrap().0,
            Some(model::Content::Value(value)) => Some(value),
        };
        assert_eq!(value.as_ref(), there.map(|(value, ..)| value));
        assert_eq!(item.locked, model.locked_by(&key).is_some());
        if let Some((_, version, _)) = there {
            assert_eq!(item.lsn, *version);
        }
        if let Some(before) = before
            && known > 0
            && item.lsn == known
        {
            assert_eq!(value, before.0, "another value under the same lsn");
        }
        last.insert(key, (value, item.lsn));
    }
}

proptest! {
    #[test]
    fn the_machine_does_what_the_model_does(log in any_log(60)) {
        let mut replica = Replica::with(BOUNDS);
        let mut model = Model::default();
        let mut last_read = BTreeMap::new();
        for entry in &log {
            let applied = replica.machine.apply(std::slice::from_ref(entry)).unwrap();
            model.index = entry.index.0;
            let expected = match entry.kind {
                EntryKind::Commands => model.apply(CommandBatch::decode(&entry.payload).unwrap()),
                _ => Vec::new(),
            };
            prop_assert_eq!(&applied[0].responses, &expected);

            let meta = replica.machine.meta();
            prop_assert_eq!(meta.request_floor_millis, model.floor);
            prop_assert_eq!(meta.last_lsn.0, model.changes);
            prop_assert_eq!(meta.max_delete_timestamp, model.max_delete);
            prop_assert_eq!(meta.items as usize, model.items.len() + model.placeholders());
            prop_assert_eq!(replica.machine.window.len(), model.known().count());
            prop_assert_eq!(replica.machine.reader().undecided_count(), model.prepared.len());
            for name in ["a", "b", "c", "d"] {
                let found = replica.machine.reader().get(&key(name)).unwrap();
                let expected = model.items.get(&key(name));
                let found = found.map(|found| (found.value, found.version));
                prop_assert_eq!(found, expected.map(|(value, version, _)| (value.clone(), *version)));
                let timestamp = expected.map(|(_, _, timestamp)| *timestamp);
                let stored = replica.item(name).filter(|item| item.value.is_some());
                prop_assert_eq!(stored.map(|item| item.timestamp), timestamp);
            }
            // Not after every entry, so that several changes happen between two reads.
            if entry.index.0 % 3 == 0 {
                check_reads(&replica, &model, &mut last_read);
            }
        }
        replica.check();
        replica.restart();
    }
}
