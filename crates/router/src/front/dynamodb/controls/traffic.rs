//! What happens to the requests of DynamoDB's port.
//!
//! Each request is an [`Attempt`]. When it has proved valid, the executor shows it the
//! [parts](Part) that it reads or writes. Three pure deciders then make its [`Plan`](plan::Plan).
//!
//! | part | does |
//! |---|---|
//! | [`attempt`] | carries out the plan of one request |
//! | [`rules`] | decides by the faults that tests have added |
//! | [`rough`] | decides for `--rough` |
//! | [`buckets`] | decides for `--throttle` |
//! | [`images`] | remembers items as they were before their last write, for stale reads |
//! | [`stale`] | puts such an item into a page |
//! | [`calls`] | remembers the requests |
//! | [`report`] | says in words what was done to a test |

mod attempt;
mod buckets;
mod calls;
mod images;
mod plan;
mod report;
mod rough;
mod rules;
mod stale;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Weak};

use locks::Mutex;
use serde_json::Value;
use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use tokio_util::sync::CancellationToken;

pub(crate) use self::attempt::{Attempt, Ending};
use self::buckets::Buckets;
use self::calls::Calls;
use self::images::Images;
pub(super) use self::plan::name;
pub(crate) use self::plan::{Access, Part};
use self::report::{Event, Line, Report};
use self::rough::Rough;
use self::rules::{Rule, Rules};
use super::members::Members;
use super::{ControlSettings, Refusal, Service};

/// See the [module](self).
pub(crate) struct Traffic {
    /// Each request holds it for reading.
    door: RwLock<()>,
    memory: Arc<Mutex<Memory>>,
    services: Mutex<Vec<Weak<Service>>>,
}

/// A reset forgets all of it, except a test that has begun.
struct Memory {
    test: Option<String>,
    report: Report,
    /// The errors that the server has not provoked.
    errors: Report,
    provoked_errors: u64,
    rules: Rules,
    rough: Option<Rough>,
    buckets: Option<Buckets>,
    images: Images,
    calls: Calls,
    /// Ends the delays of answers.
    cleared: CancellationToken,
}

impl Memory {
    fn new(rough: Option<Rough>, throttle: bool) -> Self {
        Self {
            test: None,
            report: Report::default(),
            errors: Report::default(),
            provoked_errors: 0,
            rules: Rules::default(),
            rough,
            buckets: throttle.then(Buckets::default),
            images: Images::default(),
            calls: Calls::default(),
            cleared: CancellationToken::new(),
        }
    }
}

/// While it exists, no request of DynamoDB's port is under way.
pub(super) struct Closed<'a> {
    traffic: &'a Traffic,
    _door: RwLockWriteGuard<'a, ()>,
}

impl Closed<'_> {
    /// Forgets faults, calls, remembered retries and old images, fills the buckets, and starts the
    /// choices of `--rough` anew.
    pub(super) fn clear(&self) {
        let mut memory = self.traffic.memory.lock();
        let rough = (memory.rough.as_ref()).map(|it| it.restarted(memory.test.as_deref()));
        let empty = Memory::new(rough, memory.buckets.is_some());
        let old = std::mem::replace(&mut *memory, empty);
        old.cleared.cancel();
        // The test may fail after a reset of its own.
        if old.test.is_some() {
            memory.test = old.test;
            memory.report = old.report;
            memory.errors = old.errors;
        }
        let services = self.traffic.services.lock();
        for service in services.iter().filter_map(Weak::upgrade) {
            service.retries.clear();
        }
    }
}

impl Traffic {
    pub(super) fn new(settings: &ControlSettings) -> Self {
        let rough = (settings.rough).map(|it| Rough::new(it, settings.rough_effects.clone()));
        Self {
            door: RwLock::default(),
            memory: Arc::new(Mutex::new(Memory::new(rough, settings.throttle))),
            services: Mutex::default(),
        }
    }

    pub(super) fn attach(&self, service: &Arc<Service>) {
        self.services.lock().push(Arc::downgrade(service));
        let memory = Arc::clone(&self.memory);
        service.triggers.repeat_batches(move |function| {
            let memory = &mut *memory.lock();
            let cause = memory.rough.as_mut().and_then(Rough::repeats_records);
            if let Some(cause) = cause {
                let subject = format!("the function {function}");
                memory
                    .report
                    .add(Line::new(cause, &subject, &Event::Repeated), None);
            }
            cause.is_some()
        });
    }

    pub(super) fn begin(&self, test: String) {
        let memory = &mut *self.memory.lock();
        if let Some(rough) = &mut memory.rough {
            rough.begin(&test);
        }
        memory.test = Some(test);
        memory.report = Report::default();
        memory.errors = Report::default();
    }

    pub(super) fn set_paused(&self, is_paused: bool) {
        if let Some(rough) = &mut self.memory.lock().rough {
            rough.is_paused = is_paused;
        }
    }

    /// `--rough` lets no read miss the writes so far.
    pub(super) fn end_staleness(&self) {
        self.memory.lock().images.end_staleness();
    }

    /// The indexes have the writes so far.
    pub(super) fn note_indexed(&self) {
        self.memory.lock().images.note_indexed();
    }

    pub(super) fn report(&self) -> Vec<String> {
        self.memory.lock().report.show("effects")
    }

    pub(super) fn errors(&self) -> Vec<String> {
        self.memory.lock().errors.show("errors")
    }

    /// The test that has begun, and the errors that were provoked since the last reset.
    pub(super) fn test_and_errors(&self) -> (Option<String>, u64) {
        let memory = self.memory.lock();
        (memory.test.clone(), memory.provoked_errors)
    }

    /// Waits for the requests under way. New ones wait until the result is dropped.
    pub(super) async fn close(&self) -> Closed<'_> {
        Closed {
            traffic: self,
            _door: self.door.write().await,
        }
    }

    /// Waits until the door is open. It stays open until the result is dropped.
    pub(crate) async fn enter(&self) -> RwLockReadGuard<'_, ()> {
        self.door.read().await
    }

    /// Sends the delayed answers, so that they don't hold up a shutdown.
    pub(crate) fn end_delays(&self) {
        self.memory.lock().cleared.cancel();
    }

    /// Returns the rule's id.
    pub(super) fn add_rule(&self, members: Members) -> Result<u64, Refusal> {
        let rule = Rule::parse(members)?;
        self.memory.lock().rules.add(rule)
    }

    pub(super) fn rules(&self, clear: bool) -> Vec<Value> {
        let rules = &mut self.memory.lock().rules;
        let shown = rules.show();
        if clear {
            rules.clear();
        }
        shown
    }

    /// The answer of the control `calls`.
    pub(super) fn calls(&self, clear: bool, last: usize) -> Vec<u8> {
        let mut memory = self.memory.lock();
        let calls = if clear {
            std::mem::take(&mut memory.calls)
        } else {
            memory.calls.clone()
        };
        drop(memory);
        calls.show(last)
    }
}
