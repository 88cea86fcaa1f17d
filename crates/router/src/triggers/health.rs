//! Tells how each trigger of the cluster is doing, from this router's copy of the records.

use std::time::Duration;

use ::triggers::{LastResult, Mapping};

use super::record::{State, Trigger};
use crate::admin::Admin;
use crate::background::roster::Roster;

/// How a trigger is doing. Its router reports this about once a second.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TriggerHealth {
    pub uuid: String,
    pub table: String,
    pub function: String,
    pub enabled: bool,
    /// The address of the router that runs it.
    pub router: Option<String>,
    /// The age of the oldest record that may wait. Zero while the trigger is disabled.
    pub lag: Duration,
    pub last_result: LastResult,
    /// It stays after the trigger has recovered.
    pub last_error: Option<String>,
    /// Whether an error holds up a shard now.
    pub is_failing: bool,
    pub dropped_batches: u64,
    /// How often records have left the stream before the trigger read them.
    pub gaps: u64,
}

/// This router's copy of a trigger's records.
pub(super) struct Known {
    pub(super) trigger: Trigger,
    pub(super) state: State,
    /// Since when this router has seen it enabled, and without a live owner.
    pub(super) unowned_millis: Option<u64>,
}

impl Known {
    pub(super) fn router<'a>(&self, roster: &'a Roster) -> Option<&'a str> {
        roster.address(self.state.owner?.router)
    }

    fn lag(&self, now_millis: u64) -> Duration {
        let since = self.state.behind_millis.or(self.unowned_millis);
        let since = since.filter(|_| self.trigger.settings.enabled);
        Duration::from_millis(since.map_or(0, |it| now_millis.saturating_sub(it)))
    }
}

impl Admin {
    pub(crate) fn trigger_health(&self) -> Vec<TriggerHealth> {
        let all = self.shared.triggers.known.borrow();
        let (roster, now_millis) = (self.shared.share.roster.borrow(), self.now_millis());
        let health = |known: &Known| {
            let Known { trigger, state, .. } = known;
            TriggerHealth {
                uuid: trigger.uuid.clone(),
                table: trigger.table.to_string(),
                function: trigger.settings.function.clone(),
                enabled: trigger.settings.enabled,
                router: known.router(&roster).map(str::to_owned),
                lag: known.lag(now_millis),
                last_result: state.last_result,
                last_error: state.last_error.clone(),
                is_failing: state.is_failing && trigger.settings.enabled,
                dropped_batches: state.dropped_batches,
                gaps: state.gaps,
            }
        };
        all.values().map(health).collect()
    }

    /// A trigger as Lambda's calls describe it.
    pub(crate) fn mapping(&self, trigger: &Trigger) -> Mapping {
        let all = self.shared.triggers.known.borrow();
        let known = all.get(&trigger.uuid);
        Mapping {
            uuid: trigger.uuid.clone(),
            settings: trigger.settings.clone(),
            modified_millis: trigger.modified_millis,
            is_deleted: false,
            last_result: known.map(|it| it.state.last_result).unwrap_or_default(),
            lag_seconds: known.map(|it| it.lag(self.now_millis()).as_secs()),
            last_error: known.and_then(|it| it.state.last_error.clone()),
            dropped_batches: known.map(|it| it.state.dropped_batches),
        }
    }
}
