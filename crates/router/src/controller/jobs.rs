//! Runs one task for each export and import, deletes the hidden tables of exports that have ended,
//! and removes old jobs. The module [`jobs`](crate::jobs) does the work.
//!
//! It follows the jobs by a watch, so a cluster without jobs has no traffic for them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use coordination::tree::Node;
use coordination::{Change, Coordination, Watch, registry};
use environment::Duties;
use model::job::{Job, JobId};
use model::{TableName, TableState};
use tokio::sync::Semaphore;
use tokio::time::{MissedTickBehavior, interval, sleep};
use tracing::debug;

use crate::admin::Admin;
use crate::background::backoff::Backoff;
use crate::background::shards::soon;
use crate::jobs;
use crate::tables::{Wait, delete};

/// How many jobs move items at a time. It bounds their memory, and the disk space of exports.
const TURNS: usize = 2;
/// For how many days a job that has ended can be described.
const KEPT_DAYS: u64 = 90;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Duty {
    Work(JobId),
    Expire(JobId),
    DeleteTable(TableName),
}

/// The jobs, with the times of their ends.
type Known = BTreeMap<JobId, Option<u64>>;

/// Runs until it is dropped, which ends all tasks.
pub(super) async fn run(admin: &Admin, store: &dyn Coordination) {
    let (mut watch, mut known) = (watch(store).await, Known::new());
    let mut change = Some(Change::Everything);
    let (mut tasks, turns) = (Duties::default(), Arc::new(Semaphore::new(TURNS)));
    let mut tables = admin.directory.changes();
    let mut expiry = interval(admin.options.timing.backups.collect_every);
    expiry.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        if let Some(change) = change.take() {
            let mut backoff = Backoff::new();
            while let Err(error) = read(store, &change, &mut known).await {
                debug!(%error, "can't read the exports and imports now");
                backoff.pause().await;
            }
        }
        tables.borrow_and_update();
        let wanted = duties(admin, &known).into_iter().map(|duty| (duty, ()));
        tasks.set(wanted, |duty, ()| {
            work(admin.clone(), duty.clone(), Arc::clone(&turns))
        });
        tokio::select! {
            biased;
            changed = watch.changed() => match changed {
                Ok(changed) => change = Some(changed),
                // The session has expired. Other tasks notice that and end it.
                Err(_) => return std::future::pending().await,
            },
            Ok(()) = tables.changed() => {}
            () = tasks.ended() => {}
            _ = expiry.tick() => {}
        }
    }
}

async fn watch(store: &dyn Coordination) -> Watch {
    let mut backoff = Backoff::new();
    loop {
        match store.watch(&Node::Jobs.path()).await {
            Ok(watch) => return watch,
            Err(_) => backoff.pause().await,
        }
    }
}

async fn read(
    store: &dyn Coordination,
    change: &Change,
    known: &mut Known,
) -> Result<(), registry::Error> {
    let entry = |job: Job| (job.id, job.end.map(|end| end.millis));
    let Change::Paths(paths) = change else {
        *known = registry::read_jobs(store)
            .await?
            .entries
            .into_values()
            .map(entry)
            .collect();
        return Ok(());
    };
    for path in paths {
        if let Ok(Node::Job(id)) = Node::parse(path) {
            let job = match registry::read_job(store, id).await {
                Err(registry::Error::Record(_)) => None,
                job => job?,
            };
            known.remove(&id);
            known.extend(job.map(|job| entry(job.value)));
        }
    }
    Ok(())
}

fn duties(admin: &Admin, known: &Known) -> BTreeSet<Duty> {
    let snapshot = admin.directory.snapshot();
    // An export would not find its table.
    if !snapshot.complete {
        return BTreeSet::new();
    }
    let kept = KEPT_DAYS * admin.options.timing.backups.day.as_millis() as u64;
    let limit = admin.now_millis().saturating_sub(kept);
    let for_jobs = known.iter().filter_map(|(&id, end)| match *end {
        None => Some(Duty::Work(id)),
        Some(end) => (end < limit).then_some(Duty::Expire(id)),
    });
    // If the job is only not known yet, it creates another table.
    let is_over = |job| known.get(&job) != Some(&None);
    let tables = snapshot.tables().map(|entry| &entry.value);
    let left =
        tables.filter(|it| it.state != TableState::Deleting && it.export().is_some_and(is_over));
    for_jobs
        .chain(left.map(|it| Duty::DeleteTable(it.name.clone())))
        .collect()
}

async fn work(admin: Admin, duty: Duty, turns: Arc<Semaphore>) {
    match duty {
        Duty::Work(id) => Box::pin(jobs::work(&admin, id, &turns)).await,
        Duty::Expire(id) => {
            if let Ok(session) = admin.sessions.connected() {
                drop(registry::remove_job(&*session.store, id).await);
            }
        }
        Duty::DeleteTable(name) => drop(delete::delete(&admin, &name, Wait::No, soon()).await),
    }
    // A duty that is still there afterwards begins again.
    sleep(admin.options.timing.backups.busy_round_every).await;
}
