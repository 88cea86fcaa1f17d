//! Gives every table the backups of the cluster's [policy](BackupPolicy).
//!
//! Time is cut into *slots*. All tables that lack a backup of the present slot get one together, so
//! that transactions stay whole. The backup store has the only state: each backup records its slot.
//!
//! Two routers may run the schedule for a moment. That is likely in a new cluster, whose first backup
//! writes the [mark](super::mark) by which other routers qualify for this work. The
//! [first table](on_demand::create_scheduled) then decides between them. If they begin with different
//! tables, some get one backup too many, under another [name](new_name).

mod standing;

use std::collections::BTreeMap;
use std::sync::Arc;

use ::dynamodb::time::utc;
use backup::Scheduled;
use environment::join_all;
use futures::future::join;
use model::{Backoff, CollectTree as _, Table, TableId};
use tokio::time::{Instant, sleep};

use self::standing::{Last, Standing};
use super::record::Kind;
use super::{
    BackupAdmin, Error, active_key, continuous, fork, on_demand, own_cluster, repository, retention,
};
use crate::core::admin::Admin;
use crate::core::background::shards::soon;
use crate::core::background::share;
use crate::core::directory::TableEntry;
use crate::core::division::roster::Demand;
use crate::core::protection::{BackupPolicy, is_covered};

/// How many tables are handled at a time.
const AT_ONCE: usize = 16;
/// The search for a table's last complete backup ends after so many others.
const MOST_FAILED: usize = 64;

/// Runs until it is dropped.
pub(crate) async fn run(admin: &BackupAdmin) {
    join(turn_on_recovery(admin), back_up(admin)).await;
    std::future::pending::<()>().await;
}

/// The tables that the policy covers, or none while another router has this work.
fn covered(admin: &Admin, work: &Demand) -> Vec<Arc<TableEntry>> {
    let is_owner = share::owns(admin, work);
    let snapshot = admin.directory.snapshot();
    let tables = snapshot
        .tables()
        .filter(|it| is_owner && snapshot.complete && is_covered(&it.value));
    tables.cloned().collect()
}

async fn turn_on_recovery(admin: &BackupAdmin) {
    let options = &admin.options;
    if options.backup_policy.recovery_days.is_none() && options.default_recovery_days.is_none() {
        return;
    }
    let timing = &options.timing.backups;
    let mut waits = admin.reports.waits();
    let mut backoff = Backoff::new(timing.check_every, 4 * timing.check_every);
    loop {
        sleep(backoff.take()).await;
        let policy = share::policy(admin);
        let Some(days) = policy.recovery_days else {
            continue;
        };
        let mut tables = covered(admin, &share::of_recovery(admin));
        let mut failures = Vec::new();
        tables.retain(|it| policy.missing_recovery(&it.value).is_some());
        for some in tables.chunks(AT_ONCE) {
            let results = join_all(
                some.iter()
                    .map(|it| continuous::turn_on_by_default(admin, it, days)),
            );
            for (result, entry) in results.await.into_iter().zip(some) {
                let work = format!("Point-in-time recovery of table {}", entry.value.name);
                failures.extend(result.err().map(|error| (work, error.to_string())));
            }
        }
        if failures.is_empty() {
            backoff.reset();
        }
        waits.set(failures);
    }
}

async fn back_up(admin: &BackupAdmin) {
    let (policy, timing) = (admin.options.backup_policy, &admin.options.timing.backups);
    let Some(every) = policy.every_millis else {
        return;
    };
    let (mut waits, mut standings) = (admin.reports.waits(), BTreeMap::new());
    let mut folder = None;
    loop {
        sleep(timing.check_every).await;
        // Under a new id, no table has a backup yet.
        if let Ok(id) = own_cluster(admin)
            && folder.replace(id) != Some(id)
        {
            standings.clear();
        }
        let entries = covered(admin, &share::of_schedule());
        let tables: Vec<_> = entries.iter().map(|it| &it.value).collect();
        standings = review(admin, &tables, standings).await;
        let times = standings
            .iter()
            .filter_map(|(id, it)| Some((*id, it.backed_up()?)));
        *admin.reports.backed_up.lock() = times.collect_tree();
        let (slot, now) = (admin.now_millis() / every.max(1) * every, Instant::now());
        let mut due = tables.clone();
        due.retain(|table| {
            let mut running = table.features.backups.on_demand().map(|it| it.id);
            let running = running.find(|it| Kind::of(*it) == Kind::Scheduled);
            standings
                .get_mut(&table.id)
                .is_some_and(|it| it.begins(slot, running, now, timing.check_every))
        });
        let failures = begin(admin, &due, policy, slot).await;
        let failures =
            failures.unwrap_or_else(|error| due.iter().map(|it| (it.id, error.clone())).collect());
        let mut failures: BTreeMap<_, _> = failures.into_iter().collect_tree();
        for table in due {
            standings.entry(table.id).or_default().failure =
                failures.remove(&table.id).map(|it| it.to_string());
        }
        waits.set(tables.iter().filter_map(|table| {
            let failure = standings.get(&table.id)?.failure.clone()?;
            Some((
                format!("The scheduled backup of table {}", table.name),
                failure,
            ))
        }));
    }
}

/// Looks into the store for the tables whose archives have changed, and from time to time for all.
async fn review(
    admin: &BackupAdmin,
    tables: &[&Table],
    mut known: BTreeMap<TableId, Standing>,
) -> BTreeMap<TableId, Standing> {
    let (timing, mut standings) = (&admin.options.timing.backups, BTreeMap::new());
    for some in tables.chunks(AT_ONCE) {
        let mut looks = Vec::new();
        for &table in some {
            let (mut standing, version) = (
                known.remove(&table.id).unwrap_or_default(),
                table.features.version,
            );
            looks.push(async move {
                if standing.is_outdated(version, Instant::now()) {
                    let found = last_backup(admin, table).await.map_err(|it| it.to_string());
                    standing.note(found, version, Instant::now() + timing.collect_every);
                }
                (table.id, standing)
            });
        }
        standings.extend(join_all(looks).await);
    }
    standings
}

async fn last_backup(admin: &BackupAdmin, table: &Table) -> Result<Option<Last>, Error> {
    fork::check_backups(admin, table).await?;
    let (repository, table) = (repository(admin)?, (own_cluster(admin)?, table.id));
    let every = admin.options.backup_policy.every_millis.unwrap_or_default();
    let recent = admin.now_millis().saturating_sub(every.saturating_mul(3));
    for first in [recent, 0] {
        let mut ids = repository.archives_from(table, first, usize::MAX).await?;
        ids.retain(|it| Kind::of(it.number) == Kind::Scheduled);
        for id in ids.into_iter().rev().take(MOST_FAILED) {
            let folder = repository.folder(id);
            let info = match folder.info().await {
                // A backup that this router can't read protects nothing.
                Err(error) if error.is_about_file() => None,
                info => info?,
            };
            if let Some((scheduled, time)) = info.and_then(|it| it.scheduled.zip(it.time))
                && !folder.copies().await?.complete.is_empty()
            {
                return Ok(Some(Last {
                    number: id.number,
                    slot: scheduled.slot_millis,
                    millis: time.millis(),
                }));
            }
        }
    }
    Ok(None)
}

async fn begin(
    admin: &BackupAdmin,
    tables: &[&Table],
    policy: BackupPolicy,
    slot_millis: u64,
) -> Result<Vec<(TableId, Error)>, Error> {
    if tables.is_empty() {
        return Ok(Vec::new());
    }
    admin.check_zookeeper(soon()).await?;
    active_key::prepare_archive(admin).await?;
    // A clock that is behind must not shorten the backup's life.
    let now = admin.now_millis();
    let latest = retention::clock(admin)?.latest_millis(now).await?;
    let expiry_millis = policy.keep_millis.map(|keep| latest.saturating_add(keep));
    Ok(on_demand::create_scheduled(
        admin,
        tables,
        &new_name(now),
        Scheduled {
            slot_millis,
            expiry_millis,
        },
    )
    .await)
}

/// Such as `scheduled-20260301-000002-7be1c0d4`. The time alone can repeat: on two routers, after a
/// clock was set back, and in the clusters that share a store. So a random number follows.
fn new_name(now_millis: u64) -> String {
    let time = utc(now_millis).replace([':', '-'], "").replace('T', "-");
    let second = time.split('.').next().unwrap_or_default();
    format!("scheduled-{second}-{:08x}", rand::random::<u32>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_one_moment_differ_and_begin_with_its_time() {
        let name = new_name(2_500);
        assert!(name.starts_with("scheduled-19700101-000002-"), "{name}");
        assert_ne!(name, new_name(2_500));
    }
}
