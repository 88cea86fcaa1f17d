//! Tells how each trigger of the cluster is doing, from what its router last saved.
//!
//! A task that has stalled saves nothing. So a trigger's own router also asks a [`LagGauge`].

use std::sync::{Arc, Weak};
use std::time::Duration;

use ::triggers::LastResult;
use model::RouterId;

use super::roster::Roster;
use crate::core::admin::Admin;

/// A shorter lag may be waiting for its save. Leaving it out lets all routers report the same.
const UNSAVED_LAG: Duration = Duration::from_secs(10);

/// Computes the lag of a trigger that runs on this router, without the help of its tasks.
pub(crate) type LagGauge = dyn Fn() -> Duration + Send + Sync;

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

/// What is known of a trigger until its records change.
pub(crate) struct TriggerReport {
    /// Without the router and the lag, which change meanwhile.
    pub(crate) health: TriggerHealth,
    pub(crate) owner: Option<RouterId>,
    /// The time of the oldest record that may wait.
    pub(crate) behind_millis: Option<u64>,
    /// Since when this router has seen it enabled, and without a live owner.
    pub(crate) unowned_millis: Option<u64>,
}

impl TriggerReport {
    fn router<'a>(&self, roster: &'a Roster) -> Option<&'a str> {
        roster.address(self.owner?)
    }

    pub(crate) fn lag(&self, now_millis: u64) -> Duration {
        let since = self.behind_millis.or(self.unowned_millis);
        let since = since.filter(|_| self.health.enabled);
        Duration::from_millis(since.map_or(0, |it| now_millis.saturating_sub(it)))
    }
}

/// Notes which triggers no router runs.
pub(crate) fn note_unowned(admin: &Admin) {
    let roster = admin.shared.share.roster();
    for report in admin.reports.triggers.lock().values_mut() {
        let is_unowned = report.health.enabled && report.router(&roster).is_none();
        let since = || report.unowned_millis.unwrap_or_else(|| admin.now_millis());
        report.unowned_millis = is_unowned.then(since);
    }
}

/// The gauge counts until the caller drops it.
pub(crate) fn add_gauge(admin: &Admin, uuid: &str, gauge: &Arc<LagGauge>) {
    let mut gauges = admin.reports.trigger_gauges.lock();
    gauges.retain(|_, it| it.strong_count() > 0);
    gauges.insert(uuid.to_owned(), Arc::downgrade(gauge));
}

fn own_lag(admin: &Admin, uuid: &str) -> Option<Duration> {
    let gauge = admin
        .reports
        .trigger_gauges
        .lock()
        .get(uuid)
        .and_then(Weak::upgrade)?;
    Some(gauge()).filter(|lag| *lag >= UNSAVED_LAG)
}

pub(crate) fn all(admin: &Admin) -> Vec<TriggerHealth> {
    let (roster, now_millis) = (admin.shared.share.roster(), admin.now_millis());
    let health = |report: &TriggerReport| TriggerHealth {
        router: report.router(&roster).map(str::to_owned),
        lag: report.lag(now_millis),
        ..report.health.clone()
    };
    let mut all: Vec<_> = admin.reports.triggers.lock().values().map(health).collect();
    for trigger in all.iter_mut().filter(|it| it.enabled) {
        trigger.lag = own_lag(admin, &trigger.uuid)
            .unwrap_or_default()
            .max(trigger.lag);
    }
    all
}
