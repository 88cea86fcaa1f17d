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
//! | [`calls`] | remembers the requests |

mod attempt;
mod buckets;
mod calls;
mod images;
mod plan;
mod rough;
mod rules;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use tokio_util::sync::CancellationToken;

pub(crate) use self::attempt::{Attempt, Ending};
use self::buckets::Buckets;
use self::calls::Calls;
use self::images::Images;
pub(crate) use self::plan::{Access, Part};
use self::rough::Rough;
use self::rules::{Rule, Rules};
use super::members::Members;
use super::{ControlSettings, Refusal, Service};

/// See the [module](self).
pub(crate) struct Traffic {
    /// Each request holds it for reading.
    door: RwLock<()>,
    memory: Mutex<Memory>,
    services: Mutex<Vec<Weak<Service>>>,
}

/// All that a reset forgets.
struct Memory {
    rules: Rules,
    rough: Option<Rough>,
    buckets: Option<Buckets>,
    images: Images,
    calls: Calls,
    /// Ends the delays of answers.
    cleared: CancellationToken,
}

impl Memory {
    fn new(rough: Option<u64>, throttle: bool) -> Self {
        Self {
            rules: Rules::default(),
            rough: rough.map(Rough::new),
            buckets: throttle.then(Buckets::default),
            images: Images::default(),
            calls: Calls::default(),
            cleared: CancellationToken::new(),
        }
    }
}

/// While it exists, no request of DynamoDB's port is under way.
pub(super) struct Paused<'a> {
    traffic: &'a Traffic,
    _door: RwLockWriteGuard<'a, ()>,
}

impl Paused<'_> {
    /// Forgets faults, calls, remembered retries and old images, fills the buckets, and starts the
    /// choices of `--rough` anew.
    pub(super) fn clear(&self) {
        let mut memory = self.traffic.memory.lock();
        let seed = memory.rough.as_ref().map(Rough::seed);
        memory.cleared.cancel();
        *memory = Memory::new(seed, memory.buckets.is_some());
        let services = self.traffic.services.lock();
        for service in services.iter().filter_map(Weak::upgrade) {
            service.retries.clear();
        }
    }
}

impl Traffic {
    pub(super) fn new(settings: &ControlSettings) -> Self {
        Self {
            door: RwLock::default(),
            memory: Mutex::new(Memory::new(settings.rough, settings.throttle)),
            services: Mutex::default(),
        }
    }

    pub(super) fn attach(&self, service: &Arc<Service>) {
        self.services.lock().push(Arc::downgrade(service));
    }

    /// Waits for the requests under way. New ones wait until the result is dropped.
    pub(super) async fn pause(&self) -> Paused<'_> {
        Paused {
            traffic: self,
            _door: self.door.write().await,
        }
    }

    /// Waits until a pause has ended. The next one waits until the result is dropped.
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
    pub(super) fn calls(&self, clear: bool) -> Vec<u8> {
        let mut memory = self.memory.lock();
        let calls = if clear {
            std::mem::take(&mut memory.calls)
        } else {
            memory.calls.clone()
        };
        drop(memory);
        calls.show()
    }
}
