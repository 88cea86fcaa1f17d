//! What `--rough` does to requests. No I/O.
//!
//! Each choice is a hash of the seed, the number of the request, and the question. So requests in
//! sequence get the same choices in each run, whatever the earlier ones have found.
//!
//! With chosen effects, the test's name goes into the hash, or else the keys so far. Each operation
//! then counts its own requests, so that a loop that polls changes few choices.
//!
//! Users' suites depend on the very choices of a plain `--rough`. They must never change.

use std::collections::{BTreeMap, VecDeque};

use ::dynamodb::OperationName as Op;
use ::dynamodb::throttling::Limit;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::super::{Effect, RoughEffects};
use super::plan::{Access, Cut, Part, Plan, Subject, internal_error};
use super::report::{Cause, Event};

/// The least distance between two errors, in requests.
pub(super) const ERROR_DISTANCE: u64 = 50;
/// One batch in so many reaches its function twice.
const REPEAT_ONE_IN: u64 = 4;
/// How many failed requests and unprocessed parts it remembers until they come again.
const REMEMBERED: usize = 1024;

/// A question, and in how many requests the answer is yes once.
#[derive(Clone, Copy)]
enum Chance {
    Error,
    Failure,
    LaterCut,
    Reorder,
    Stale,
    /// Not a question, but a position.
    Place,
}

impl Chance {
    fn one_in(self) -> u64 {
        match self {
            Self::Error => 25,
            Self::LaterCut | Self::Stale => 3,
            Self::Failure | Self::Reorder | Self::Place => 2,
        }
    }
}

/// Hashes of what a client will send again.
#[derive(Default)]
struct Awaited(VecDeque<u64>);

impl Awaited {
    fn add(&mut self, hash: u64) {
        if self.0.len() == REMEMBERED {
            self.0.pop_front();
        }
        self.0.push_back(hash);
    }

    /// Whether it was awaited.
    fn arrives(&mut self, hash: u64) -> bool {
        let found = self.0.iter().position(|it| *it == hash);
        found.and_then(|at| self.0.remove(at)).is_some()
    }
}

pub(super) struct Rough {
    seed: u64,
    effects: Option<RoughEffects>,
    pub(super) is_paused: bool,
    /// The seed, mixed with what tells this test from others.
    salt: u64,
    has_name: bool,
    /// The operations on items so far.
    requests: u64,
    by_operation: BTreeMap<&'static str, u64>,
    /// What tells the present request from the others of its test.
    position: u64,
    /// The number of the first request that may get an error.
    next_error: u64,
    /// The batches of records so far.
    batches: u64,
    failed: Awaited,
    unprocessed: Awaited,
}

impl Rough {
    pub(super) fn new(seed: u64, effects: Option<RoughEffects>) -> Self {
        Self {
            seed,
            next_error: if effects.is_some() { 0 } else { ERROR_DISTANCE },
            effects,
            is_paused: false,
            salt: seed,
            has_name: false,
            requests: 0,
            by_operation: BTreeMap::new(),
            position: 0,
            batches: 0,
            failed: Awaited::default(),
            unprocessed: Awaited::default(),
        }
    }

    pub(super) fn restarted(&self, test: Option<&str>) -> Self {
        let mut new = Self::new(self.seed, self.effects.clone());
        if let Some(test) = test.filter(|_| !self.is_plain()) {
            new.mix(xxh3_64(test.as_bytes()));
            new.has_name = true;
        }
        new
    }

    pub(super) fn begin(&mut self, test: &str) {
        if !self.is_plain() {
            *self = self.restarted(Some(test));
        }
    }

    fn is_plain(&self) -> bool {
        self.effects.is_none()
    }

    fn mix(&mut self, hash: u64) {
        self.salt = xxh3_64([self.salt, hash].map(u64::to_le_bytes).as_flattened());
    }

    /// `None` if the effect is off.
    pub(super) fn cause(&self, effect: Effect) -> Option<Cause> {
        // A set-up may write expired items for the code under test.
        let is_paused = self.is_paused && effect != Effect::LateExpiry;
        let is_on = !is_paused && effect.is_in(self.effects.as_ref());
        is_on.then_some(Cause::Rough(self.seed))
    }

    fn draw(&self, chance: Chance) -> u64 {
        let question = [self.position, chance as u64].map(u64::to_le_bytes);
        xxh3_64_with_seed(question.as_flattened(), self.salt)
    }

    fn happens(&self, chance: Chance) -> bool {
        self.draw(chance).is_multiple_of(chance.one_in())
    }

    /// Decides whether the next batch of records reaches its function twice.
    pub(super) fn repeats_records(&mut self) -> Option<Cause> {
        let cause = self.cause(Effect::RepeatedRecords)?;
        let draw = xxh3_64_with_seed(&self.batches.to_le_bytes(), self.salt);
        self.batches += 1;
        draw.is_multiple_of(REPEAT_ONE_IN).then_some(cause)
    }

    fn count(&mut self, operation: Op, first: &Part<'_>) {
        self.requests += 1;
        self.position = self.requests;
        if self.is_plain() {
            return;
        }
        let count = self.by_operation.entry(operation.name()).or_default();
        *count += 1;
        self.position = xxh3_64(operation.name().as_bytes()).wrapping_add(*count);
        if !self.has_name {
            self.mix(hash(first));
        }
    }

    /// Adds to what a rule has decided.
    pub(super) fn decide(&mut self, subject: Subject<'_>, plan: &mut Plan) {
        plan.late_expiry = self.cause(Effect::LateExpiry);
        let (parts, is_open) = (subject.parts, plan.refusal.is_none() && !self.is_paused);
        let Some(first) = parts.first().filter(|_| is_open) else {
            return;
        };
        self.count(subject.operation, first);
        if plan.fault.is_none() && self.refuses(subject, plan) {
            return;
        }
        match subject.operation {
            Op::BatchGetItem | Op::BatchReplaceItem | Op::BatchWriteItem => {
                self.withhold(subject, plan, (Effect::Unprocessed, Event::Unprocessed(1)));
            }
            Op::BatchExecuteStatement => {
                self.withhold(
                    subject,
                    plan,
                    (Effect::FailedStatement, Event::FailedStatements(1)),
                );
            }
            _ if matches!(first.access, Access::Page(_)) && plan.limit.is_none() => {
                plan.cut = self.cut(subject);
            }
            _ => {}
        }
        if subject.operation == Op::BatchGetItem && parts.len() > 1 && self.happens(Chance::Reorder)
        {
            plan.reversal = self.cause(Effect::Reorder);
        }
        let is_get = matches!(subject.operation, Op::GetItem | Op::BatchGetItem);
        if (is_get || !self.is_plain()) && plan.stale.is_none() && self.happens(Chance::Stale) {
            let eventual = (0..parts.len()).filter(|&at| parts[at].access.is_eventual());
            plan.stale = self.cause(Effect::Stale).map(|it| (eventual.collect(), it));
        }
    }

    fn cut(&self, subject: Subject<'_>) -> Option<(Cut, Cause)> {
        let cause = self.cause(match subject.limit {
            None => Effect::ShortPage,
            Some(3..) => Effect::ShortLimit,
            Some(_) => return None,
        })?;
        // Two items never fill a page of DynamoDB.
        let (draw, least) = (
            self.draw(Chance::Place),
            if self.is_plain() { 1 } else { 2 },
        );
        let cuts = !subject.is_later_page || self.happens(Chance::LaterCut);
        cuts.then_some((Cut { draw, least }, cause))
    }

    fn refuses(&mut self, subject: Subject<'_>, plan: &mut Plan) -> bool {
        let body = xxh3_64(subject.body);
        let is_due = self.requests >= self.next_error;
        if self.failed.arrives(body) {
            plan.repeats.push(body);
            return false;
        }
        // An SDK's random wait would decide whether the read meets the lag.
        let lags = !self.is_plain()
            && self.cause(Effect::IndexLag).is_some()
            && subject.parts.iter().any(|it| it.resource().index.is_some());
        if lags || !is_due || !self.happens(Chance::Error) {
            return false;
        }
        let writes = subject.parts.iter().any(|it| it.access == Access::Write);
        // These two have no other error for throttling that SDKs repeat.
        let limit = match subject.operation {
            Op::BatchExecuteStatement | Op::SearchVectors => Limit::Rate,
            _ => Limit::Provisioned,
        };
        let (effect, event, error) = if writes && self.happens(Chance::Failure) {
            (Effect::Fail, Event::Failed, internal_error())
        } else {
            (
                Effect::Throttle,
                Event::Throttled,
                subject.throttled(limit, 0),
            )
        };
        let Some(cause) = self.cause(effect) else {
            return false;
        };
        self.next_error = self.requests + ERROR_DISTANCE;
        self.failed.add(body);
        (plan.refusal, plan.awaited) = (Some(error), Some(body));
        plan.note_and_tell(cause, event);
        true
    }

    fn withhold(
        &mut self,
        subject: Subject<'_>,
        plan: &mut Plan,
        (effect, event): (Effect, Event),
    ) {
        let Some(cause) = self.cause(effect) else {
            return;
        };
        let (parts, mut repeats) = (subject.parts, false);
        for part in parts {
            repeats |= self.unprocessed.arrives(hash(part));
        }
        // A larger batch may do something else to the same items.
        if repeats && let [only] = parts {
            plan.repeats.push(hash(only));
        }
        if !repeats && parts.len() > 1 && plan.withheld.is_empty() {
            let at = (self.draw(Chance::Place) % parts.len() as u64) as usize;
            let limit = match effect {
                Effect::FailedStatement => Limit::Rate,
                _ => Limit::Provisioned,
            };
            plan.withheld = vec![(at, subject.throttled(limit, at))];
            plan.awaited = Some(hash(&parts[at]));
            plan.note_and_tell(cause, event);
        }
        for (at, _) in &plan.withheld {
            self.unprocessed.add(hash(&parts[*at]));
        }
    }
}

fn hash(part: &Part<'_>) -> u64 {
    let key = part.key.map_or(0, model::Key::whole_hash);
    // A change in the lowest bits of the seed can make up for one in a short name.
    let is_write = u64::from(part.access == Access::Write) << 63;
    xxh3_64_with_seed(part.table.name.as_str().as_bytes(), key ^ is_write)
}
