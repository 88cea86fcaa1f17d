//! The controls for tables, triggers and background work.

use std::sync::Arc;
use std::time::Duration;

use super::traffic::Traffic;
use super::{ControlSettings, Refusal, Service};

/// What a test can hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Background {
    Indexes,
    Triggers,
}

pub(super) struct State;

impl State {
    pub(super) fn new(_settings: &ControlSettings) -> Self {
        Self
    }

    pub(super) fn attach(&self, _service: &Arc<Service>) {}

    pub(super) async fn remember_start(&self) {}

    pub(super) async fn snapshot(&self, _name: &str, _traffic: &Traffic) -> Result<(), Refusal> {
        Err(Refusal::mistake("not written yet"))
    }

    pub(super) async fn reset(&self, _to: Option<&str>, traffic: &Traffic) -> Result<(), Refusal> {
        traffic.pause().await.clear();
        Ok(())
    }

    /// `at` is in seconds since the Unix epoch. Returns the number of deleted items.
    pub(super) async fn expire(&self, _at: Option<f64>) -> Result<u64, Refusal> {
        Err(Refusal::mistake("not written yet"))
    }

    pub(super) async fn hold(&self, _what: Background) -> Result<(), Refusal> {
        Err(Refusal::mistake("not written yet"))
    }

    pub(super) async fn release(&self, _what: Background) -> Result<(), Refusal> {
        Err(Refusal::mistake("not written yet"))
    }

    pub(super) async fn settle(&self, _timeout: Duration) -> Result<(), Refusal> {
        Err(Refusal::mistake("not written yet"))
    }
}
