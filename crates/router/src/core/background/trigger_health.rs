//! Tells how each trigger of the cluster is doing, from what its router last saved.

use crate::core::admin::Admin;
use crate::core::reporter::triggers::{TriggerHealth, TriggerReport, own_lag};

/// Notes which triggers no router runs.
pub(crate) fn note_unowned(admin: &Admin) {
    let roster = admin.share.roster();
    for report in admin.reports.triggers.lock().values_mut() {
        let is_unowned = report.health.enabled && report.router(&roster).is_none();
        let since = || report.unowned_millis.unwrap_or_else(|| admin.now_millis());
        report.unowned_millis = is_unowned.then(since);
    }
}

pub(crate) fn all(admin: &Admin) -> Vec<TriggerHealth> {
    let (roster, now_millis) = (admin.share.roster(), admin.now_millis());
    let health = |report: &TriggerReport| TriggerHealth {
        router: report.router(&roster).map(str::to_owned),
        lag: report.lag(now_millis),
        ..report.health.clone()
    };
    let mut all: Vec<_> = admin.reports.triggers.lock().values().map(health).collect();
    let own = admin.sessions.router().and_then(|it| roster.address(it));
    let is_own = |it: &TriggerHealth| it.enabled && it.router.as_deref() == own;
    for trigger in all.iter_mut().filter(|it| is_own(it)) {
        trigger.lag = own_lag(&admin.reports.trigger_gauges, &trigger.uuid)
            .unwrap_or_default()
            .max(trigger.lag);
    }
    all
}
