//! Keeps the [retention clock](RetentionClock) running, and reports it while it is behind.

use ::dynamodb::time::utc;
use backup::{ClockReading, Info, RetentionClock};
use model::ClusterId;
use tokio::time::sleep;
use tracing::{info, warn};

use super::{BackupAdmin, Error, own_cluster, record, repository};
use crate::core::admin::Admin;
use crate::core::background::share;

pub(super) fn clock(admin: &BackupAdmin) -> Result<RetentionClock<'_>, Error> {
    Ok(RetentionClock {
        repository: repository(admin)?,
        cluster: own_cluster(admin)?,
        memory: &admin.backups.retention_clock,
    })
}

/// When a scheduled backup may be deleted. Another cluster's `keep` is not known here, so its backups
/// show what they have recorded.
pub(crate) fn expiry_millis(admin: &Admin, cluster: ClusterId, info: &Info) -> Option<u64> {
    if own_cluster(admin).is_ok_and(|own| own != cluster) {
        return info.scheduled?.expiry_millis;
    }
    info.expiry_millis(share::keep_millis(admin)?)
}

/// Moves the clock forward for an operator, and begins a clean-up. Without a time, only reads it.
pub(crate) async fn advance(
    admin: &BackupAdmin,
    to_millis: Option<u64>,
) -> Result<ClockReading, Error> {
    let clock = clock(admin)?;
    let Some(to_millis) = to_millis else {
        return Ok(clock.tick(admin.now_millis()).await?);
    };
    let reading = clock.advance(admin.now_millis(), to_millis).await?;
    info!(
        to = utc(reading.millis),
        "an operator has advanced the retention clock"
    );
    admin.backups.retention_advanced.notify_one();
    admin.backups.clean_up_due.notify_one();
    Ok(reading)
}

/// Stores the clock of a directory once in a round, so that a restart loses little running time.
/// Runs until it is dropped.
pub(crate) async fn run(admin: &BackupAdmin) {
    let store = admin.options.backup_store.as_ref();
    if !store.is_some_and(|it| it.is_directory()) {
        return std::future::pending().await;
    }
    let timing = &admin.options.timing.backups;
    while own_cluster(admin).is_err() {
        sleep(timing.busy_round_every).await;
    }
    let reporter = admin.reports.on("The deletion of old backups".to_owned());
    // A machine may start in 1970 until it reaches a time server. So the first look moves nothing.
    let mut ticks = false;
    let mut has_waited = false;
    loop {
        let trouble = look(admin, ticks).await;
        let trouble = trouble.unwrap_or_else(|error| Some(error.to_string()));
        match &trouble {
            Some(reason) if !has_waited => warn!(reason, "the deletion of old backups waits"),
            None if has_waited => admin.backups.clean_up_due.notify_one(),
            _ => {}
        }
        has_waited = trouble.is_some();
        reporter.trouble(trouble);
        tokio::select! {
            biased;
            () = admin.backups.retention_advanced.notified() => {}
            () = sleep(timing.round_every) => {}
        }
        ticks = true;
    }
}

/// Says so if the clock delays deletions by more than the pause between two clean-ups.
async fn look(admin: &BackupAdmin, ticks: bool) -> Result<Option<String>, Error> {
    let clock = clock(admin)?;
    let Some(millis) = clock.peek().await? else {
        return Ok(None);
    };
    let wall_millis = admin.now_millis();
    let reading = if ticks {
        clock.tick(wall_millis).await?
    } else {
        ClockReading {
            millis,
            wall_millis,
        }
    };
    let lag = reading.wall_millis.saturating_sub(reading.millis);
    let pause = admin.options.timing.backups.collect_every.as_millis() as u64;
    if lag <= pause || !can_anything_expire(admin, &clock).await? {
        return Ok(None);
    }
    Ok(Some(format!(
        "its clock is at {}, but this router has {}. If that date is wrong, correct it. Otherwise let \
         the clock catch up, or run `minidynamo backup advance-clock`",
        utc(reading.millis),
        utc(reading.wall_millis)
    )))
}

async fn can_anything_expire(admin: &Admin, clock: &RetentionClock<'_>) -> Result<bool, Error> {
    if share::keep_millis(admin).is_some() {
        return Ok(true);
    }
    let is_own = |cluster, _| cluster == clock.cluster;
    let archives = clock.repository.archives(is_own).await?;
    Ok(archives.iter().any(|it| record::is_continuous(it.number)))
}
