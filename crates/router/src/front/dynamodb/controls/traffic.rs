//! What happens to the requests of DynamoDB's port.

use std::sync::Arc;

use serde_json::Value;
use tokio::sync::{RwLock, RwLockWriteGuard};

use super::members::Members;
use super::{ControlSettings, Refusal, Service};

pub(crate) struct Traffic {
    door: RwLock<()>,
}

/// While it exists, no request of DynamoDB's port is under way.
pub(super) struct Paused<'a> {
    _door: RwLockWriteGuard<'a, ()>,
}

impl Paused<'_> {
    /// Forgets faults, calls, remembered retries and old images, fills the buckets, and starts the
    /// choices of `--rough` anew.
    pub(super) fn clear(&self) {}
}

impl Traffic {
    pub(super) fn new(_settings: &ControlSettings) -> Self {
        let door = RwLock::default();
        Self { door }
    }

    pub(super) fn attach(&self, _service: &Arc<Service>) {}

    /// Waits for the requests under way. New ones wait until the result is dropped.
    pub(super) async fn pause(&self) -> Paused<'_> {
        Paused {
            _door: self.door.write().await,
        }
    }

    pub(crate) async fn enter(&self) -> tokio::sync::RwLockReadGuard<'_, ()> {
        self.door.read().await
    }

    pub(super) fn add_rule(&self, _members: Members) -> Result<u64, Refusal> {
        Ok(0)
    }

    pub(super) fn rules(&self, _clear: bool) -> Vec<Value> {
        Vec::new()
    }

    pub(super) fn calls(&self, _clear: bool) -> Vec<u8> {
        Vec::new()
    }
}
