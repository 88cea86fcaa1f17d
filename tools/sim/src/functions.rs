//! The functions of triggers. They fail, hang, and check what they get.
//!
//! Each change adds 1 to a counter, so a record's count is its place among the changes of its key.
//! A function has *accepted* a record once it has told its router so.
//!
//! | property | meaning |
//! |---|---|
//! | `trigger-keeps-order` | within a call, the changes of a key are in order |
//! | `trigger-skips-nothing` | each earlier change of a record's key is in the same call, or was accepted, or was reported as dropped |
//! | `trigger-calls-in-turn` | no two calls with the same key run at once, even if the router of the first has died |
//! | `trigger-obeys-settings` | calls have the right size and pass the filter, and a report names a batch that was tried |

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use locks::Mutex;
use router::{Function, Functions};
use serde_json::{Value, json};
use triggers::Outcome;

use crate::invariants::Invariants;
use crate::rng::Rng;
use crate::trace::Trace;
use crate::true_time::TrueTime;

/// Its calls can outlast a router's session.
pub const SLOW: &str = "slow";
/// It reports the records that have failed.
pub const PARTIAL: &str = "partial";
/// It wants only the keys that begin with [`PREFIX`].
pub const FILTERED: &str = "filtered";
/// Its trigger gives up, and reports that to [`DESTINATION`].
pub const DROPPING: &str = "dropping";
/// Its trigger is created after several splits.
pub const LATE: &str = "late";
pub const DESTINATION: &str = "destination";
/// The functions that have a trigger.
pub const TRIGGERED: [&str; 5] = [SLOW, PARTIAL, FILTERED, DROPPING, LATE];
pub const PREFIX: &str = "a";
/// No trigger has a larger batch size.
pub const MAX_BATCH: u64 = 20;

/// A property, and what was seen.
type Violation = (&'static str, String);

#[derive(Debug, Clone)]
struct Change {
    key: String,
    count: u64,
    sequence: String,
}

/// What a function has seen of a key.
#[derive(Debug, Default)]
struct Seen {
    accepted: u64,
    /// The count in the latest call. A function that keeps a copy of the table would have this.
    last: u64,
    /// When that call ends, in microseconds.
    busy_until: u64,
}

/// The calls of one function.
#[derive(Default)]
struct Calls {
    keys: BTreeMap<String, Seen>,
    /// The batches by their first and last sequence number.
    batches: BTreeMap<[String; 2], Vec<Change>>,
}

impl Calls {
    fn begin(&mut self, batch: &[Change], now: u64, end: u64) -> Result<(), Violation> {
        let mut by_key = BTreeMap::<_, Vec<_>>::new();
        for change in batch {
            by_key.entry(&change.key).or_default().push(change.count);
        }
        if !by_key.values().all(|it| it.is_sorted_by(|a, b| a < b)) {
            return Err(("trigger-keeps-order", format!("gets {by_key:?}")));
        }
        for (key, counts) in by_key {
            let seen = self.keys.entry(key.clone()).or_default();
            let what = || format!("gets {counts:?} of {key} after {seen:?}");
            let (first, last) = (counts[0], counts[counts.len() - 1]);
            if first > seen.accepted + 1 || last - first >= counts.len() as u64 {
                return Err(("trigger-skips-nothing", what()));
            }
            if now < seen.busy_until {
                return Err(("trigger-calls-in-turn", what()));
            }
            (seen.last, seen.busy_until) = (last, end);
        }
        if let Some((first, last)) = batch.first().zip(batch.last()) {
            let ends = [first, last].map(|it| it.sequence.clone());
            self.batches.insert(ends, batch.to_vec());
        }
        Ok(())
    }

    fn accept(&mut self, changes: &[Change]) {
        for change in changes {
            let seen = self.keys.entry(change.key.clone()).or_default();
            seen.accepted = seen.accepted.max(change.count);
        }
    }
}

/// What a call will do.
struct Plan {
    millis: u64,
    /// `None`: the answer is lost.
    outcome: Option<Outcome>,
    accepted: Vec<Change>,
}

struct State {
    rng: Rng,
    is_healed: bool,
    calls: BTreeMap<String, Calls>,
}

/// All routers share them, so they outlive the routers' processes.
pub struct SimulatedFunctions {
    state: Mutex<State>,
    time: TrueTime,
    trace: Trace,
    invariants: Invariants,
}

fn longest_millis(name: &str) -> u64 {
    if name == SLOW { 10_000 } else { 1_000 }
}

fn wants(name: &str, key: &str) -> bool {
    name != FILTERED || key.starts_with(PREFIX)
}

/// The key and the count of an item.
pub fn counter_of(item: &Value) -> Option<(String, u64)> {
    let count = item["n"]["N"].as_str()?.parse().ok()?;
    Some((item["p"]["S"].as_str()?.to_owned(), count))
}

/// `None` if the function must not get this event.
fn batch_of(name: &str, event: &Value) -> Option<Vec<Change>> {
    let change = |record: &Value| {
        let (key, count) = counter_of(&record["dynamodb"]["NewImage"])?;
        let sequence = record["dynamodb"]["SequenceNumber"].as_str()?.to_owned();
        wants(name, &key).then_some(Change {
            key,
            count,
            sequence,
        })
    };
    let records = event["Records"].as_array();
    let records = records.filter(|it| (1..=MAX_BATCH).contains(&(it.len() as u64)))?;
    records.iter().map(change).collect()
}

impl State {
    fn calls(&mut self, name: &str) -> &mut Calls {
        self.calls.entry(name.to_owned()).or_default()
    }

    fn reported_batch(&mut self, report: &Value) -> Option<Vec<Change>> {
        let number = |name: &str| Some(report["DDBStreamBatchInfo"][name].as_str()?.to_owned());
        let ends = [number("startSequenceNumber")?, number("endSequenceNumber")?];
        self.calls(DROPPING).batches.get(&ends).cloned()
    }

    fn plan(&mut self, name: &str, batch: &[Change], partial_failures: bool) -> Plan {
        let answer = |status, body: Value| {
            let body = body.to_string();
            Some(Outcome::of_answer(
                status,
                None,
                body.as_bytes(),
                partial_failures,
            ))
        };
        let error = json!({"errorType": "Error", "errorMessage": "simulated"});
        let fault = (!self.is_healed).then(|| self.rng.between(0, 99));
        let (outcome, accepted) = match fault {
            Some(0..2) => (None, 0),
            Some(2..6) => (answer(429, Value::Null), 0),
            Some(6..20) => (answer(200, error), 0),
            Some(20..35) if name == PARTIAL => {
                let first = self.rng.between(0, batch.len() as u64 - 1) as usize;
                let failed = batch[first..].iter().step_by(2).rev();
                let failed: Value = failed
                    .map(|it| json!({"itemIdentifier": it.sequence}))
                    .collect();
                (answer(200, json!({"batchItemFailures": failed})), first)
            }
            _ => (answer(200, Value::Null), batch.len()),
        };
        let millis = if !self.is_healed && self.rng.chance(0.1) {
            longest_millis(name)
        } else {
            self.rng.between(0, 60)
        };
        Plan {
            millis,
            outcome,
            accepted: batch[..accepted].to_vec(),
        }
    }
}

impl SimulatedFunctions {
    pub fn new(seed: u64, time: TrueTime, trace: Trace, invariants: Invariants) -> Self {
        let state = Mutex::new(State {
            rng: Rng::new(seed, "functions"),
            is_healed: false,
            calls: BTreeMap::new(),
        });
        Self {
            state,
            time,
            trace,
            invariants,
        }
    }

    /// All further calls succeed quickly.
    pub fn heal(&self) {
        self.state.lock().is_healed = true;
    }

    /// Describes a function that has not accepted this count, or got an older one afterwards.
    pub fn behind(&self, key: &str, count: u64) -> Option<String> {
        let mut state = self.state.lock();
        let mut names = TRIGGERED.into_iter().filter(|name| wants(name, key));
        names.find_map(|name| {
            let seen = state.calls(name).keys.get(key);
            let is_behind = seen.is_none_or(|it| [it.accepted, it.last] != [count; 2]);
            is_behind.then(|| format!("{key} is at {count}, and the function {name} at {seen:?}"))
        })
    }

    fn begin(&self, name: &str, event: &[u8], partial_failures: bool) -> Result<Plan, Violation> {
        let (mut state, now) = (self.state.lock(), self.time.micros());
        let event: Value = serde_json::from_slice(event).unwrap_or_default();
        let batch = match name {
            DESTINATION => state.reported_batch(&event),
            _ => batch_of(name, &event),
        };
        let batch = batch.ok_or_else(|| ("trigger-obeys-settings", format!("gets {event}")))?;
        let plan = state.plan(name, &batch, partial_failures);
        self.trace.say(now, || {
            let got: Vec<_> = batch.iter().map(|it| (&it.key, it.count)).collect();
            let (accepted, millis) = (plan.accepted.len(), plan.millis);
            format!("function {name} gets {got:?}, and will accept {accepted} in {millis} ms")
        });
        if name != DESTINATION {
            // A host's timers run within a step, while true time stands still.
            let end = (now + plan.millis * 1000).saturating_sub(2 * crate::STEP_MICROS);
            state.calls(name).begin(&batch, now, end)?;
        }
        Ok(plan)
    }
}

#[async_trait]
impl Functions for SimulatedFunctions {
    fn names(&self) -> Vec<String> {
        TRIGGERED
            .into_iter()
            .chain([DESTINATION])
            .map(str::to_owned)
            .collect()
    }

    fn find(&self, name: &str) -> Option<Function> {
        Some(Function {
            target: self.names().into_iter().find(|it| it == name)?,
            timeout: Duration::from_millis(longest_millis(name) + 1_000),
            max_calls: if name == PARTIAL { 4 } else { 16 },
            tables: Vec::new(),
        })
    }

    async fn invoke(&self, name: &str, event: Bytes, partial_failures: bool) -> Outcome {
        match self.begin(name, &event, partial_failures) {
            Ok(plan) => {
                tokio::time::sleep(Duration::from_millis(plan.millis)).await;
                if let Some(outcome) = plan.outcome {
                    let name = if name == DESTINATION { DROPPING } else { name };
                    self.state.lock().calls(name).accept(&plan.accepted);
                    return outcome;
                }
            }
            Err((property, what)) => {
                self.invariants
                    .complain(property, format!("the function {name} {what}"));
            }
        }
        std::future::pending().await
    }
}
