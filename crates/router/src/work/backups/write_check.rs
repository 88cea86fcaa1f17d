//! Observes this router's writes to the backup store, and makes trial writes while they are in doubt.
//!
//! A trial reads the store's clock, which rewrites the file `CLUSTER/clock/now`. Every release does
//! that before a clean-up. If such a write lands late, the store's time can only seem earlier, which
//! removes nothing.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use backup::StoreError;
use tokio::time::{Instant, sleep, timeout};

use super::{BackupAdmin, retention};
use crate::core::admin::Admin;

/// How many trials fit between two rounds of an idle archive.
const TRIALS_IN_A_ROUND: u32 = 12;
/// A write is slow after the pause between two trials, plus the time for its bytes at this rate.
const SLOW_BYTES_PER_SECOND: u32 = 128 << 10;

fn trial_pause(admin: &Admin) -> Duration {
    admin.options.timing.backups.round_every / TRIALS_IN_A_ROUND
}

/// Runs a write of so many bytes, and notes how it goes.
pub(super) async fn observe(
    admin: &Admin,
    bytes: usize,
    write: impl Future<Output = Result<(), StoreError>>,
) -> Result<(), StoreError> {
    let share = &admin.share;
    let usual = trial_pause(admin) + Duration::from_secs(bytes as u64) / SLOW_BYTES_PER_SECOND;
    // The doubt must come before the caller drops the write.
    let slow_after = usual.min(admin.options.timing.backups.store_timeout / 2);
    let mut write = pin!(write);
    let written = if let Ok(written) = timeout(slow_after, &mut write).await {
        written
    } else {
        share.doubt_writes();
        write.await
    };
    if written.is_ok() {
        share.store_writes.lock().note_success(Instant::now());
    } else {
        share.doubt_writes();
    }
    written
}

/// Makes one trial at a time, and calls `report` after each. Runs until it is dropped.
pub(super) async fn run(admin: &BackupAdmin, report: impl Fn()) -> Infallible {
    let share = &admin.share;
    let mut roster = share.roster_changes();
    let mut known = BTreeSet::new();
    loop {
        // An idle router may share another one's fault. It should know before it takes over a copy.
        roster.mark_unchanged();
        let troubled = share.roster().with_store_trouble();
        if troubled
            .difference(&known)
            .any(|it| Some(*it) != admin.sessions.router())
        {
            share.doubt_writes();
        }
        known = troubled;
        let needs_trial = share.store_writes.lock().needs_trial();
        if needs_trial {
            try_write(admin).await;
            report();
            share.abilities_changed.notify_one();
            sleep(trial_pause(admin)).await;
        } else {
            tokio::select! {
                biased;
                () = share.writes_doubted.notified() => {}
                Ok(()) = roster.changed() => {}
            }
        }
    }
}

async fn try_write(admin: &BackupAdmin) {
    // A router that has not read ZooKeeper yet learns nothing about its store.
    let Ok(clock) = retention::clock(admin) else {
        return;
    };
    let result = match clock.latest_millis(admin.now_millis()).await {
        Ok(_) => Ok(()),
        Err(backup::Error::Store(error)) => Err(error.0),
        Err(error) => Err(error.to_string()),
    };
    let round = admin.options.timing.backups.round_every;
    let mut writes = admin.share.store_writes.lock();
    writes.note_trial(result, Instant::now(), round);
}
