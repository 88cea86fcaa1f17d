//! Runs one task for each export and import that this router owns. The module [`jobs`](crate::work::jobs)
//! does the work. The controller also removes old jobs, and the hidden tables of ended exports.
//!
//! It follows the jobs by a watch, so a cluster without jobs has no traffic for them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use coordination::tree::Node;
use coordination::{Change, Coordination, Watch, registry};
use environment::Duties;
use model::job::{Job, JobId};
use model::{CollectTree as _, TableName, TableState};
use tokio::sync::Semaphore;
use tokio::time::{MissedTickBehavior, interval, sleep};
use tracing::debug;

use crate::core::admin::Admin;
use crate::core::background::shards::soon;
use crate::core::background::share;
use crate::core::backoff::DEFAULT_BACKOFF;
use crate::core::division::roster::Demand;
use crate::core::tables::Wait;
use crate::work::backups::BackupAdmin;
use crate::work::delete_table;
use crate::work::jobs;

/// How many jobs of a router move items at a time. It bounds their memory and disk space.
const TURNS: usize = 2;
/// For how many days a job that has ended can be described.
const KEPT_DAYS: u64 = 90;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Duty {
    Work(JobId),
    Expire(JobId),
    DeleteTable(JobId, TableName),
}

enum State {
    /// With its title.
    Running(String, Demand),
    Ended {
        millis: u64,
    },
}

type Known = BTreeMap<JobId, State>;

/// Runs until it is dropped, which ends all tasks. `watch` covers the jobs.
pub(super) async fn run(admin: &BackupAdmin, store: &dyn Coordination, watch: &mut Watch) {
    let (mut roster, mut known) = (admin.share.roster_changes(), Known::new());
    let mut change = Some(Change::Everything);
    let mut tasks = Duties::new("exports and imports");
    let turns = Arc::new(Semaphore::new(TURNS));
    let mut tables = admin.directory.changes();
    let mut expiry = interval(admin.options.timing.backups.collect_every);
    expiry.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        if let Some(change) = change.take() {
            let mut backoff = DEFAULT_BACKOFF;
            while let Err(error) = read(store, &change, &mut known).await {
                debug!(%error, "can't read the exports and imports now");
                sleep(backoff.take()).await;
            }
            let running = known.iter().filter_map(|(id, state)| match state {
                State::Running(title, demand) => Some((*id, (title.clone(), demand.clone()))),
                State::Ended { .. } => None,
            });
            *admin.share.jobs.lock() = running.collect_tree();
        }
        tables.borrow_and_update();
        roster.borrow_and_update();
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
            Ok(()) = roster.changed() => {}
            () = tasks.ended() => {}
            _ = expiry.tick() => {}
        }
    }
}

async fn read(
    store: &dyn Coordination,
    change: &Change,
    known: &mut Known,
) -> Result<(), registry::Error> {
    let entry = |job: Job| match &job.end {
        Some(end) => (job.id, State::Ended { millis: end.millis }),
        None => (
            job.id,
            State::Running(jobs::title(&job), share::of_job(&job)),
        ),
    };
    let Change::Paths(paths) = change else {
        *known = registry::read_jobs(store)
            .await?
            .entries
            .into_values()
            .map(entry)
            .collect_tree();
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
    let cleans_up = share::is_controller(admin);
    let for_jobs = known.iter().filter_map(|(&id, state)| match state {
        State::Running(_, demand) => share::owns(admin, demand).then_some(Duty::Work(id)),
        State::Ended { millis } => (cleans_up && *millis < limit).then_some(Duty::Expire(id)),
    });
    let tables = snapshot.tables().map(|entry| &entry.value);
    let tables = tables.filter(|it| cleans_up && it.state != TableState::Deleting);
    let left = tables.filter_map(|table| {
        let job = table.export()?;
        let is_running = matches!(known.get(&job), Some(State::Running(..)));
        (!is_running).then(|| Duty::DeleteTable(job, table.name.clone()))
    });
    for_jobs.chain(left).collect_tree()
}

/// Asks ZooKeeper, because this router may learn of another router's table before it learns of the
/// job.
async fn has_ended(admin: &Admin, id: JobId) -> bool {
    let Ok(session) = admin.sessions.connected() else {
        return false;
    };
    match registry::read_job(&*session.store, id).await {
        Ok(job) => job.is_none_or(|it| !it.value.is_running()),
        Err(error) => matches!(error, registry::Error::Record(_)),
    }
}

async fn work(admin: BackupAdmin, duty: Duty, turns: Arc<Semaphore>) {
    match duty {
        Duty::Work(id) => Box::pin(jobs::work(&admin, id, &turns)).await,
        Duty::Expire(id) => {
            if let Ok(session) = admin.sessions.connected() {
                drop(registry::remove_job(&*session.store, id).await);
            }
        }
        Duty::DeleteTable(job, name) => {
            if has_ended(&admin, job).await {
                drop(delete_table::delete(&admin, &name, Wait::No, soon()).await);
            }
        }
    }
    // A duty that is still there afterwards begins again.
    sleep(admin.options.timing.backups.busy_round_every).await;
}
