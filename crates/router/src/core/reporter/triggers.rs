//! What this router notes about triggers.
//!
//! A task that has stalled saves nothing. So a trigger's own router also asks a [`LagGauge`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ::triggers::LastResult;
use locks::Mutex;
use model::RouterId;
use tokio::time::Instant;

use crate::core::division::roster::Roster;

/// A shorter lag may be waiting for its save. Leaving it out lets all routers report the same.
const UNSAVED_LAG: Duration = Duration::from_secs(10);

/// Computes the lag of a trigger that runs on this router, without the help of its tasks.
pub(crate) type LagGauge = dyn Fn() -> Duration + Send + Sync;
/// By the ids of their triggers.
pub(crate) type Gauges = Mutex<BTreeMap<String, Arc<LagGauge>>>;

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
    pub(in crate::core) fn router<'a>(&self, roster: &'a Roster) -> Option<&'a str> {
        roster.address(self.owner?)
    }

    pub(crate) fn lag(&self, now_millis: u64) -> Duration {
        let since = self.behind_millis.or(self.unowned_millis);
        let since = since.filter(|_| self.health.enabled);
        Duration::from_millis(since.map_or(0, |it| now_millis.saturating_sub(it)))
    }
}

/// Keeps a trigger's gauge in the reports. If it is dropped without [`Self::remove`], as after a
/// panic, the lag counts from then until the trigger runs again.
pub(crate) struct Gauged<'a> {
    gauges: &'a Gauges,
    uuid: &'a str,
    gauge: Arc<LagGauge>,
}

impl<'a> Gauged<'a> {
    pub(crate) fn new(gauges: &'a Gauges, uuid: &'a str, gauge: Arc<LagGauge>) -> Self {
        gauges.lock().insert(uuid.to_owned(), Arc::clone(&gauge));
        Self {
            gauges,
            uuid,
            gauge,
        }
    }

    pub(crate) fn remove(self) {
        self.gauges.lock().remove(self.uuid);
    }
}

impl Drop for Gauged<'_> {
    fn drop(&mut self) {
        let ended = Instant::now();
        if let Some(gauge) = self.gauges.lock().get_mut(self.uuid)
            && Arc::ptr_eq(gauge, &self.gauge)
        {
            *gauge = Arc::new(move || ended.elapsed());
        }
    }
}

pub(in crate::core) fn own_lag(gauges: &Gauges, uuid: &str) -> Option<Duration> {
    let gauge = gauges.lock().get(uuid).cloned()?;
    Some(gauge()).filter(|lag| *lag >= UNSAVED_LAG)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_lag_of_an_interrupted_trigger_grows() {
        let gauges = Gauges::default();
        let start = |uuid| Gauged::new(&gauges, uuid, Arc::new(|| Duration::ZERO));
        drop(start("interrupted"));
        start("released").remove();
        tokio::time::advance(UNSAVED_LAG).await;
        assert_eq!(own_lag(&gauges, "interrupted"), Some(UNSAVED_LAG));
        assert_eq!(own_lag(&gauges, "released"), None);
        let _running = start("interrupted");
        assert_eq!(own_lag(&gauges, "interrupted"), None);
    }
}
