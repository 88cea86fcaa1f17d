//! A job that loads the changes of a [period] for a client, and keeps them while the client reads.
//!
//! The client may be killed, so the job has a *lease*, which each request renews. When the lease or the
//! client ends the job, the controller deletes its tables.

use api::Error;
use coordination::registry;
use model::job::{End, Export, Job, JobId, Outcome};
use tokio::time::sleep;

use super::{Stop, Work, advance, period, record};
use crate::core::admin::Admin;
use crate::core::directory::unavailable;
use crate::work::backups::BackupAdmin;

/// A lease lasts this many rounds of an idle archive: ten minutes.
const ROUNDS: u64 = 10;

fn round_millis(admin: &Admin) -> u64 {
    admin.options.timing.backups.round_every.as_millis() as u64
}

/// The end of a lease that begins now.
pub(crate) fn next_end(admin: &Admin) -> u64 {
    admin
        .now_millis()
        .saturating_add(ROUNDS * round_millis(admin))
}

/// Writes to ZooKeeper at most once in a round.
pub(crate) async fn renew(admin: &Admin, job: &Job) -> Result<(), Error> {
    let end = next_end(admin);
    if job.lease_millis() < Some(end.saturating_sub(round_millis(admin))) {
        let extend =
            |job: &mut Job| job.edit_period(|it| it.lease_millis = it.lease_millis.max(Some(end)));
        record::change(admin, job.id, extend).await?;
    }
    Ok(())
}

/// Also removes the record, which would otherwise take the place of an export's.
pub(crate) async fn end(admin: &Admin, id: JobId) -> Result<(), Error> {
    let end = End {
        millis: admin.now_millis(),
        outcome: Outcome::Completed,
    };
    record::change(admin, id, |job| job.end = Some(end.clone())).await?;
    let session = admin.sessions.connected()?;
    registry::remove_job(&*session.store, id)
        .await
        .map_err(unavailable)
}

/// Loads the changes, frees its turn, and waits for the end of the lease.
pub(super) async fn attempt(
    admin: &BackupAdmin,
    job: &Job,
    export: &Export,
    work: &Work<'_>,
) -> Result<(), Stop> {
    let load = async {
        if !job.period().is_some_and(|it| it.is_loaded) {
            let _turn = work.turn(admin, job).await;
            period::load(admin, job, export, &work.reporter).await?;
        }
        work.reporter.trouble(None);
        std::future::pending().await
    };
    tokio::select! {
        biased;
        expired = expiry(admin, job) => expired,
        failed = load => failed,
    }
}

async fn expiry(admin: &Admin, job: &Job) -> Result<(), Stop> {
    let mut end = job.lease_millis();
    while Some(admin.now_millis()) < end {
        sleep(admin.options.timing.backups.round_every).await;
        end = advance(admin, job.id, |_| {}).await?.lease_millis();
    }
    Err(Stop::Ends(Outcome::Cancelled))
}
