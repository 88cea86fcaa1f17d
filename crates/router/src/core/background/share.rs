//! This router's share of the background work: what it offers, and its copy of the [`Roster`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ::triggers::{Destination, Settings};
use coordination::records::{RouterOffer, RouterRecord};
use coordination::tree::Node;
use coordination::{Coordination, Watch, registry};
use locks::{Mutex, watch};
use model::job::{Job, JobId};
use model::{CollectTree as _, LoadFrom, RouterId, Table, TableId};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};
use tracing::debug;

use super::backoff::DEFAULT_BACKOFF;
use super::encryption;
use super::key_record::Holder;
use super::protection::BackupPolicy;
use super::roster::{Demand, Roster};
use super::store_writes::StoreWrites;
use crate::core::admin::Admin;

/// The ability of a router that has any backup store.
const STORE: &str = "backup store";
/// The ability of a router that has found the cluster's files in it, has the active backup key, and
/// whose writes don't fail.
const CHECKED_STORE: &str = "checked backup store";
/// The ability of a router that has a [`BackupPolicy`]. Its value is that policy.
const POLICY: &str = "scheduled backups";
/// The ability of a router that has an address for every name of a function.
const ALL_FUNCTIONS: &str = "all functions";
/// A router announces this many keys of begun work, so that its record stays small.
const MAX_BEGUN: usize = 1000;
/// For this many rounds of an idle archive, a router keeps begun work that only others can do.
const PATIENT_ROUNDS: u32 = 5;
/// The same while its trial writes fail. The other routers make theirs meanwhile, so a fault that
/// all share restarts no copy.
const UNWRITABLE_ROUNDS: f64 = 0.5;

#[derive(Default)]
pub(crate) struct Share {
    roster: watch::Sender<Arc<Roster>>,
    /// The exports and imports that run on any router, with their titles.
    pub(crate) jobs: Mutex<BTreeMap<JobId, (String, Demand)>>,
    /// Notified when this router's abilities change.
    pub(crate) abilities_changed: Notify,
    is_store_checked: AtomicBool,
    pub(crate) store_writes: Mutex<StoreWrites>,
    /// Notified when a trial write may be needed.
    pub(crate) writes_doubted: Notify,
    hold: Mutex<Hold>,
    /// The number of [`Begun`] for each key, and whether its work needs the store.
    begun: Mutex<BTreeMap<(u64, bool), usize>>,
}

/// Decides whether a router keeps its begun work while its store fails.
#[derive(Default)]
struct Hold {
    /// A store that has never worked has nothing that is worth the wait.
    has_worked: bool,
    /// Since when the store has worked only for other routers.
    alone_since: Option<Instant>,
}

impl Hold {
    fn keeps(&mut self, works: bool, works_for_any: bool, now: Instant, limit: Duration) -> bool {
        self.has_worked |= works;
        if works || !works_for_any {
            self.alone_since = None;
            return true;
        }
        self.has_worked && now - *self.alone_since.get_or_insert(now) < limit
    }
}

/// While it lives, a new router does not take the work with its key. Otherwise one that keeps
/// restarting would let no long copy end.
pub(crate) struct Begun<'a> {
    share: &'a Share,
    key: (u64, bool),
}

impl Share {
    /// A snapshot, not a guard: a thread that borrows twice deadlocks if a change comes in between.
    pub(crate) fn roster(&self) -> Arc<Roster> {
        Arc::clone(&self.roster.borrow())
    }

    /// Signals changes. Its value is opaque: read the roster with [`Self::roster`].
    pub(crate) fn roster_changes(&self) -> watch::Receiver<impl Send + Sync + use<>> {
        self.roster.subscribe()
    }

    fn set_roster(&self, roster: Roster) {
        let roster = Arc::new(roster);
        self.roster
            .send_if_modified(|known| std::mem::replace(known, roster) != *known);
    }

    pub(crate) fn set_store_checked(&self, is_checked: bool) {
        if self.is_store_checked.swap(is_checked, Ordering::Relaxed) != is_checked {
            self.abilities_changed.notify_one();
        }
    }

    pub(crate) fn doubt_writes(&self) {
        self.store_writes.lock().doubt(Instant::now());
        self.writes_doubted.notify_one();
    }

    pub(crate) fn begin(&self, demand: &Demand) -> Begun<'_> {
        let key = (demand.key, demand.proof.is_some());
        *self.begun.lock().entry(key).or_default() += 1;
        Begun { share: self, key }
    }

    /// The address of the router that has a table's archives, its restore or its import.
    pub(super) fn router_of(&self, table: &Table) -> Option<String> {
        let demand = match table.features.backups.loading.as_ref().map(|it| &it.from) {
            Some(LoadFrom::Import(job)) => self.jobs.lock().get(&job.parse().ok()?)?.1.clone(),
            _ => of_table(table.id),
        };
        self.address_of_owner(&demand)
    }

    fn address_of_owner(&self, demand: &Demand) -> Option<String> {
        let roster = self.roster();
        roster.address(roster.owner(demand)?).map(str::to_owned)
    }

    /// Says where jobs run, and which routers disagree about a bucket.
    pub(super) fn notices(&self) -> Vec<String> {
        let mut notices = self.roster().disagreements();
        for (title, demand) in self.jobs.lock().values() {
            let address = self.address_of_owner(demand);
            notices.extend(address.map(|it| format!("{title} runs on router {it}.")));
        }
        notices
    }
}

impl Drop for Begun<'_> {
    fn drop(&mut self) {
        let mut begun = self.share.begun.lock();
        if let Some(count) = begun.remove(&self.key).filter(|it| *it > 1) {
            begun.insert(self.key, count - 1);
        }
    }
}

/// The demand of a table's archives, of its restore, and of the removal of its old files.
pub(crate) fn of_table(table: TableId) -> Demand {
    Demand {
        key: table.0,
        needs: vec![STORE.to_owned()],
        proof: Some(CHECKED_STORE),
    }
}

/// One router runs the schedule, because a backup covers all tables.
pub(crate) fn of_schedule() -> Demand {
    Demand {
        key: 0,
        needs: vec![POLICY.to_owned()],
        proof: Some(CHECKED_STORE),
    }
}

/// One router writes the catalogue.
pub(crate) fn of_catalogue() -> Demand {
    of_table(TableId(0))
}

/// The policy that most of the routers with one have.
pub(crate) fn policy(admin: &Admin) -> BackupPolicy {
    let roster = admin.share.roster();
    let agreed = roster
        .agreed
        .get(POLICY)
        .and_then(|it| serde_json::from_str(it).ok());
    agreed.unwrap_or(admin.options.backup_policy)
}

/// How long scheduled backups are kept at present. `None`: until somebody deletes them.
///
/// The longest wish of any router counts, so the first restart with a raised `keep` saves the backups.
pub(crate) fn keep_millis(admin: &Admin) -> Option<u64> {
    let roster = admin.share.roster();
    let routers = roster.routers.values();
    let announced = routers.filter_map(|it| it.offer.abilities.get(POLICY));
    let announced = announced.map(|it| serde_json::from_str(it).unwrap_or_default());
    let own = Some(admin.options.backup_policy).filter(|it| *it != BackupPolicy::default());
    longest_keep(announced.chain(own))
}

fn longest_keep(policies: impl Iterator<Item = BackupPolicy>) -> Option<u64> {
    let keeps: Option<Vec<_>> = policies.map(|it| it.keep_millis).collect();
    keeps?.into_iter().max()
}

/// An import has no table at first, so jobs have keys of their own.
pub(crate) fn of_job(job: &Job) -> Demand {
    let mut needs = Vec::from_iter(job.lease_millis().is_none().then(|| bucket(&job.bucket)));
    needs.extend(job.export.as_ref().map(|_| STORE.to_owned()));
    Demand {
        key: (job.id.millis << 32) | u64::from(job.id.random),
        needs,
        proof: job.export.as_ref().map(|_| CHECKED_STORE),
    }
}

fn bucket(name: &str) -> String {
    format!("bucket {name}")
}

pub(crate) fn anyone_has_bucket(admin: &Admin, name: &str) -> bool {
    admin.options.export_buckets.contains_key(name)
        || admin.share.roster().anyone_has(&bucket(name))
}

fn function(name: &str) -> String {
    format!("function {name}")
}

pub(crate) fn anyone_has_function(admin: &Admin, name: &str) -> bool {
    let roster = admin.share.roster();
    admin.function(name).is_some()
        || roster.anyone_has(&function(name))
        || roster.anyone_has(ALL_FUNCTIONS)
}

/// Whether a router has an address for this very name, not only an endpoint for all names.
pub(crate) fn anyone_names_function(admin: &Admin, name: &str) -> bool {
    let (own, roster) = (&admin.options.functions, admin.share.roster());
    own.iter().flat_map(|it| it.names()).any(|it| it == name) || roster.anyone_has(&function(name))
}

/// If no router has the function, one gets the trigger anyway, and reports its lag.
pub(crate) fn router_of_trigger(
    admin: &Admin,
    uuid: &str,
    settings: &Settings,
) -> Option<RouterId> {
    let (own, destination) = (function(&settings.function), settings.destination());
    admin.share.roster().owner_of_trigger(uuid, |has| {
        let has_destination = match &destination {
            Some(Destination::Bucket(name)) => has(&bucket(name)),
            Some(Destination::Function(name)) => has(&function(name)) || has(ALL_FUNCTIONS),
            None => true,
        };
        (has(&own), has(&own) || has(ALL_FUNCTIONS), has_destination)
    })
}

/// What this router announces.
pub(crate) fn offer(admin: &Admin) -> RouterOffer {
    let (options, share) = (&admin.options, &admin.share);
    let mut abilities = BTreeMap::new();
    for name in options.export_buckets.keys() {
        let url = options.export_bucket_urls.get(name);
        abilities.insert(bucket(name), url.cloned().unwrap_or_default());
    }
    // Without their addresses: these may hold secrets, and may differ from router to router.
    if let Some(functions) = &options.functions {
        let named = functions.names().into_iter().map(|it| function(&it));
        let all = functions.has_all_names().then(|| ALL_FUNCTIONS.to_owned());
        abilities.extend(named.chain(all).map(|it| (it, String::new())));
    }
    if options.backup_store.is_some() {
        abilities.insert(STORE.to_owned(), String::new());
    }
    if options.backup_policy != BackupPolicy::default() {
        let policy = serde_json::to_string(&options.backup_policy);
        abilities.insert(POLICY.to_owned(), policy.unwrap_or_default());
    }
    let can_write = share.store_writes.lock().fault().is_none();
    let has_key = encryption::missing_key(admin).is_none();
    let works = has_key && can_write && share.is_store_checked.load(Ordering::Relaxed);
    if works {
        abilities.insert(CHECKED_STORE.to_owned(), String::new());
    }
    let works_for_any = share.roster().anyone_has(CHECKED_STORE);
    let round = options.timing.backups.round_every;
    let is_failing = share.store_writes.lock().is_failing();
    let limit = if is_failing {
        round.mul_f64(UNWRITABLE_ROUNDS)
    } else {
        round * PATIENT_ROUNDS
    };
    let now = Instant::now();
    let keeps = share.hold.lock().keeps(works, works_for_any, now, limit) && has_key;
    let all = share.begun.lock();
    let kept = all.keys().filter(|(_, needs_store)| keeps || !needs_store);
    let begun = kept.map(|(key, _)| *key).take(MAX_BEGUN).collect_tree();
    let backup_keys = options.backup_keys.get().ids();
    RouterOffer {
        abilities,
        begun,
        backup_keys: backup_keys.into_iter().map(String::from).collect(),
    }
}

/// The routers that must have a backup key before it becomes active.
pub(crate) fn key_holders(roster: &Roster) -> Vec<Holder> {
    let routers = roster.routers.values();
    let with_store = routers.filter(|it| it.offer.abilities.contains_key(STORE));
    let holder = |router: &RouterRecord| Holder {
        address: router.address.clone(),
        keys: router
            .offer
            .backup_keys
            .iter()
            .filter_map(|it| it.parse().ok())
            .collect(),
    };
    with_store.map(holder).collect()
}

/// Why this router can't use the cluster's backup store.
pub(crate) fn store_trouble(admin: &Admin) -> Option<String> {
    let of_store = admin.reports.store_trouble.lock().clone();
    let of_key = encryption::missing_key(admin).map(|it| format!("it {}", encryption::lacks(it)));
    of_store.or(of_key)
}

/// Whether this router owns the work.
pub(crate) fn owns(admin: &Admin, demand: &Demand) -> bool {
    let owner = admin.share.roster().owner(demand);
    owner.is_some() && owner == admin.sessions.router()
}

pub(crate) fn is_controller(admin: &Admin) -> bool {
    let controller = admin.share.roster().controller;
    controller.is_some() && controller == admin.sessions.router()
}

/// Reads the roster, until that succeeds.
pub(crate) async fn refresh(admin: &Admin, store: &dyn Coordination) {
    let share = &admin.share;
    let mut backoff = DEFAULT_BACKOFF;
    let mut roster = loop {
        match read(store).await {
            Ok(roster) => break roster,
            Err(error) => debug!(%error, "can't read the other routers now"),
        }
        sleep(backoff.take()).await;
    };
    if mutant!(DeadRouterKeepsShare) {
        for (id, router) in share.roster().routers.clone() {
            roster.routers.entry(id).or_insert(router);
        }
    }
    share.set_roster(roster);
}

pub(crate) async fn read(store: &dyn Coordination) -> Result<Roster, registry::Error> {
    let routers = registry::read_routers(store).await?.entries.into_iter();
    let routers = routers
        .map(|(id, record)| (id, record.value))
        .collect_tree();
    Ok(Roster::new(routers, read_controller(store).await?))
}

/// The controller is the router with the lowest candidate znode.
pub(crate) async fn read_controller(
    store: &dyn Coordination,
) -> Result<Option<RouterId>, registry::Error> {
    let parent = Node::Controller.path();
    let names = store.children(&parent).await?.unwrap_or_default();
    let candidate = |name| match Node::parse(&format!("{parent}/{name}")) {
        Ok(Node::Candidate(candidate)) => Some(candidate),
        Ok(_) | Err(_) => None,
    };
    Ok(names.iter().filter_map(candidate).min().map(|it| it.router))
}

/// Sets a watch, until that succeeds.
pub(crate) async fn watch(store: &dyn Coordination, node: &Node) -> Watch {
    let mut backoff = DEFAULT_BACKOFF;
    loop {
        match store.watch(&node.path()).await {
            Ok(watch) => return watch,
            Err(_) => sleep(backoff.take()).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_keep_counts_and_none_is_for_ever() {
        for (keeps, expected) in [
            (&[Some(3), Some(9), Some(3)][..], Some(9)),
            (&[Some(3), None], None),
            (&[], None),
        ] {
            let policies = keeps.iter().map(|&keep_millis| BackupPolicy {
                keep_millis,
                ..BackupPolicy::default()
            });
            assert_eq!(longest_keep(policies), expected, "{keeps:?}");
        }
    }

    #[test]
    fn begun_work_is_given_up_only_after_the_store_has_long_worked_for_others_alone() {
        let (mut hold, start, limit) = (Hold::default(), Instant::now(), Duration::from_mins(5));
        for (minute, works, works_for_any, expected) in [
            (0, false, true, false),
            (1, true, true, true),
            (2, false, true, true),
            (3, false, false, true),
            (60, false, true, true),
            (64, false, true, true),
            (65, false, true, false),
            (66, true, true, true),
            (67, false, true, true),
        ] {
            let now = start + Duration::from_mins(minute);
            let keeps = hold.keeps(works, works_for_any, now, limit);
            assert_eq!(keeps, expected, "{minute}");
        }
    }
}
