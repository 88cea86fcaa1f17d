//! One run of a scenario with a seed, optionally with a mutant, and its report.

mod large;
mod rest;
mod scripted;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use history::{FinalState, History};
use serde::{Deserialize, Serialize};

use crate::STEP_MICROS;
use crate::cluster::Cluster;
use crate::nemesis::Nemesis;
use crate::panics;
use crate::rng::Rng;
use crate::scenario::Scenario;
use crate::workload::{BackupUsers, ITEM_TABLE, Jobs, Record, Replay, Worker, Workload, churn};

/// The result of a run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Report {
    /// The simulated duration, in microseconds.
    pub micros: u64,
    /// The number of client operations. Each item of a batch counts.
    pub operations: u64,
    /// The number of confirmed operations.
    pub confirmed: u64,
    /// How often each fault was started, and how often each network or message fault occurred.
    pub faults: BTreeMap<String, u64>,
    /// The number of faults that were started.
    pub begun: u64,
    /// The number of shards that were split.
    pub splits: u64,
    /// The digest of the trace, equal for identical runs, and the number of events in it.
    pub digest: (u64, u64),
    /// The time from the end of the last fault until every router had served every key, in
    /// microseconds.
    pub served_after: u64,
    /// The time from then until the cluster had settled, in microseconds, as far as its clients
    /// allowed it.
    pub rested_after: u64,
    /// The violation, if there was one.
    pub failure: Option<Failure>,
}

/// A violated property.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    pub property: String,
    /// What was observed, with the shortest history that shows it.
    pub detail: String,
    /// The simulated time of the violation, in microseconds.
    pub micros: u64,
}

/// The clients have created their tables.
const READY: u8 = 1;
/// The last fault is over.
const HEALED: u8 = 2;
/// Every router has served every key since the last fault.
const SERVED: u8 = 3;
/// The clients have ended and have read everything.
const DONE: u8 = 4;
/// The cluster has settled.
const REST: u8 = 5;
/// The clients have compared eventual reads with the final state.
const COMPARED: u8 = 6;

/// The deadline for starting the cluster and creating its tables, in microseconds.
const SETUP: u64 = 120_000_000;
/// How much longer the faults may last for [`Scenario::must_vouch`], in microseconds.
const VOUCHES: u64 = 180_000_000;
/// The deadline for serving everything again after the last fault, in microseconds.
const SERVES_AGAIN: u64 = 30_000_000;
/// The deadline for settling after the last fault, in microseconds.
const RESTS: u64 = 90_000_000;
/// The deadline for the clients' last operations, in microseconds. The longest one is the creation
/// of a table.
const CLIENTS_END: u64 = 60_000_000;
/// The interval at which the disks are checked, in microseconds.
const LOOK: u64 = 5_000_000;
/// The interval at which the tables in ZooKeeper are checked, in microseconds.
const LOOK_AT_TABLES: u64 = 50_000;

/// Does a run. The seed determines everything, provided that this thread has not taken any random
/// numbers before.
pub fn run(seed: u64, scenario: &Scenario, print: bool) -> Report {
    panics::keep();
    let scenario = &scenario.clone().drawn(seed);
    let mut run = Run::new(seed, scenario, print);
    let result = if let Some(drill) = scenario.drill {
        run.scripted(drill)
    } else if scenario.is_large() {
        run.large()
    } else {
        run.whole()
    };
    run.report(result.err())
}

struct Run<'a> {
    scenario: &'a Scenario,
    cluster: Cluster,
    nemesis: Nemesis,
    record: Record,
    phase: Arc<AtomicU8>,
    served_after: u64,
    rested_after: u64,
}

impl<'a> Run<'a> {
    fn new(seed: u64, scenario: &'a Scenario, print: bool) -> Self {
        let cluster = Cluster::new(seed, scenario);
        if print {
            cluster.trace.print();
        }
        if scenario.is_paired {
            cluster.say(|| format!("the routers run on {:?}", cluster.routers()));
        }
        let record = Record::new(
            cluster.time(),
            cluster.network.clone(),
            cluster.trace.clone(),
        );
        let nemesis = Nemesis::new(Rng::new(seed, "nemesis"), scenario);
        Self {
            scenario,
            cluster,
            nemesis,
            record,
            phase: Arc::default(),
            served_after: 0,
            rested_after: 0,
        }
    }

    fn whole(&mut self) -> Result<(), Failure> {
        for host in self.cluster.servers() {
            self.cluster.start(host);
        }
        self.start_clients();
        self.wait("setup", SETUP, |run| run.phase() >= READY)?;
        if let Some(splits) = self.scenario.workload.splits {
            if let Some(table) = splits.tables.first() {
                self.cluster.keep_record(table);
            }
            // Faults may keep all shards from splitting, so the first split has none.
            self.wait("shards-split", SETUP, |run| {
                run.cluster.leaders.splits() > 0
            })?;
        }
        let end = self.cluster.now_micros() + self.scenario.seconds * 1_000_000;
        while self.cluster.now_micros() < end {
            self.step(true)?;
        }
        self.go_on_until_vouched()?;
        self.nemesis.end(&mut self.cluster);
        self.wait("operators-end", SETUP, |run| !run.cluster.is_operated())?;
        let healed = self.cluster.now_micros();
        self.phase.store(HEALED, Ordering::Relaxed);
        // In half of the runs the clients continue to write after the recovery. In the other half,
        // no later writes can hide what was lost.
        let longer = 5_000_000 * (self.cluster.seed() % 2);
        let clients_go_on = self.cluster.now_micros() + longer;
        if longer == 0 {
            self.record.stop();
        }
        let future = self.scenario.clocks_refuse_millis() * 1000;
        let patience = SERVES_AGAIN + future;
        self.wait("serves-again", patience, |run| run.phase() >= SERVED)?;
        self.served_after = self.cluster.now_micros() - healed;
        while self.cluster.now_micros() < clients_go_on {
            self.step(false)?;
        }
        self.record.stop();
        // Clients of indexes and triggers wait for them to catch up.
        let work = &self.scenario.workload;
        let patience = CLIENTS_END * (1 + (work.thing_writers + work.counter_writers).min(1));
        // A client of backups may sleep before it notices the end.
        let asleep = work.backups.map_or(0, |it| 1000 * it.longest_rest_millis());
        self.wait("clients-end", patience + asleep, |run| run.phase() >= DONE)?;
        let left = (healed + RESTS + future).saturating_sub(self.cluster.now_micros());
        let rested = self.come_to_rest(left);
        self.rested_after = self.cluster.now_micros() - healed;
        rested?;
        let (history, last) = (self.record.history(), self.record.last_state());
        if let Some(unlike) = rest::unlike_what_was_read(&self.cluster, &last, &history) {
            return Err(self.failure("items-that-exist", unlike));
        }
        if let Some(conflict) = self.record.conflict_without_cause(&history) {
            return Err(self.failure("conflicts-have-a-cause", conflict));
        }
        self.check_history(&history, &last)?;
        self.phase.store(REST, Ordering::Relaxed);
        self.wait("eventual-reads-at-rest", CLIENTS_END, |run| {
            run.phase() >= COMPARED
        })
    }

    /// Continues the faults until the vouchers have met all that the scenario is about.
    fn go_on_until_vouched(&mut self) -> Result<(), Failure> {
        let end = self.cluster.now_micros() + VOUCHES;
        for &case in self.scenario.must_vouch {
            while self.cluster.leaders.vouched(case) == 0 {
                if self.cluster.now_micros() >= end {
                    let detail = format!("there are no {}", case.name());
                    return Err(self.failure("vouchers-are-used", detail));
                }
                self.step(true)?;
            }
        }
        Ok(())
    }

    fn come_to_rest(&mut self, patience: u64) -> Result<(), Failure> {
        let at_rest = |run: &mut Self| rest::is_at_rest(&run.cluster);
        let rested = self.wait("comes-to-rest", patience, at_rest);
        self.cluster.look_at_rest();
        self.check_broken()?;
        rested.map_err(|_| {
            let why = rest::why_not(&self.cluster).unwrap_or_default();
            self.failure("comes-to-rest", why)
        })
    }

    fn phase(&self) -> u8 {
        self.phase.load(Ordering::Relaxed)
    }

    fn step(&mut self, faults: bool) -> Result<(), Failure> {
        if faults {
            self.nemesis.act(&mut self.cluster);
        }
        self.cluster.step();
        self.restart_what_ended();
        let now = self.cluster.now_micros();
        if now % LOOK_AT_TABLES < STEP_MICROS {
            self.cluster.look_at_tables();
        }
        if now % LOOK < STEP_MICROS {
            for node in self.cluster.nodes() {
                self.cluster.look_at(node);
            }
        }
        self.check_broken()
    }

    /// Restarts processes that have ended by themselves, as a service manager does.
    fn restart_what_ended(&mut self) {
        let now = self.cluster.now_micros();
        let due = self
            .cluster
            .exits
            .extract_if(.., |(at, ..)| *at + 1_000_000 <= now);
        let due: Vec<_> = due.collect();
        for (_, host, _) in due {
            self.cluster.start(host);
        }
    }

    fn wait(
        &mut self,
        property: &str,
        patience: u64,
        mut until: impl FnMut(&mut Self) -> bool,
    ) -> Result<(), Failure> {
        let end = self.cluster.now_micros() + patience;
        let mut look = 0;
        while self.cluster.now_micros() < end {
            self.step(false)?;
            if self.cluster.now_micros() >= look {
                if until(self) {
                    return Ok(());
                }
                look = self.cluster.now_micros() + 100_000;
            }
        }
        let waited = patience / 1_000_000;
        Err(self.failure(property, format!("not within {waited} s without faults")))
    }

    fn failure(&self, property: &str, detail: String) -> Failure {
        Failure {
            property: property.to_owned(),
            detail,
            micros: self.cluster.now_micros(),
        }
    }

    fn check_broken(&self) -> Result<(), Failure> {
        if let Some(panic) = panics::first() {
            return Err(self.failure("no-panic", panic));
        }
        if let Some((property, complaint)) = self.record.complaint() {
            return Err(self.failure(property, complaint));
        }
        if let Some(broken) = self.cluster.invariants.broken() {
            let events = self.cluster.trace.last();
            let detail = format!("{}\nthe last events:\n{events}", broken.detail);
            return Err(self.failure(broken.property, detail));
        }
        Ok(())
    }

    fn check_history(&self, history: &History, last: &FinalState) -> Result<(), Failure> {
        let counted = history::counters::check(history, last, ITEM_TABLE).err();
        let violations = counted
            .into_iter()
            .chain(history::check_all(history, Some(last)));
        match violations.into_iter().next() {
            Some(violation) => Err(self.failure(violation.property, violation.to_string())),
            None => Ok(()),
        }
    }

    fn start_clients(&mut self) {
        let workload = self.scenario.workload.clone();
        let what = self.scenario.churn;
        let routers = self.cluster.routers();
        let record = self.record.clone();
        let phase = self.phase.clone();
        let mut rng = Rng::new(self.cluster.seed(), "clients");
        let (seed, witness) = (self.cluster.seed(), self.cluster.witness());
        let mut auditor = self.cluster.auditor();
        let bucket = self
            .cluster
            .backup_store
            .clone()
            .filter(|_| workload.jobs.is_some());
        let functions = self.cluster.functions.clone();
        let leaders = self.cluster.leaders.clone();
        self.cluster.start_clients(move |environment| async move {
            let mut worker =
                |number| Worker::new(number, &routers, &environment, record.clone(), rng.split());
            let Some(mut first) = worker(0) else { return };
            first.set_up(&workload).await;
            first.open_accounts(&workload).await;
            let backups = workload.backups.zip(auditor.as_ref());
            let backups = backups.filter(|_| workload.jobs.is_none());
            let users = backups.and_then(|(backups, auditor)| {
                BackupUsers::new(backups, auditor, |number| worker(7000 + number))
            });
            if let Some(users) = &users {
                users.set_up().await;
            }
            let jobs = bucket.and_then(|it| Jobs::new(it.files(), |number| worker(8000 + number)));
            futures::future::join_all(jobs.as_ref().map(Jobs::set_up)).await;
            phase.store(READY, Ordering::Relaxed);
            let churners = (0..workload.churners).filter_map(|number| worker(1000 + number));
            let churners: Vec<_> = churners
                .map(|worker| churn(worker, what, workload.clone()))
                .collect();
            let workers = (1..=workload.clients).filter_map(&mut worker);
            let workers: Vec<_> = workers
                .map(|worker| worker.work(workload.clone()))
                .collect();
            let readers = (0..routers.len()).filter(|_| workload.has_readers);
            let readers = readers.filter_map(|router| {
                Some(worker(9300 + router as u64)?.read_through(router, &workload))
            });
            let readers: Vec<_> = readers.collect();
            let tellers = (0..workload.tellers).filter_map(|number| worker(2000 + number));
            let tellers: Vec<_> = tellers
                .map(|teller| teller.tell(workload.clone()))
                .collect();
            let keepers = (0..workload.doors).filter_map(|number| worker(3000 + number));
            let keepers: Vec<_> = (0..)
                .zip(keepers)
                .map(|(door, keeper)| keeper.keep(door, workload.clone()))
                .collect();
            let pulses = workload.pulses().zip(0..).filter_map(|(at, number)| {
                let worker = worker(4000 + number)?;
                Some(worker.pulse(at, workload.longest_write))
            });
            let pulses: Vec<_> = pulses.collect();
            let count = workload.thing_writers;
            let things = (0..count + 3).filter(|_| count > 0);
            let things = things.filter_map(|number| worker(5000 + number));
            let things = use_things(things.collect(), &workload);
            let purger = (workload.purged_items > 0).then(|| worker(6000)).flatten();
            let purge = purger.map(|purger| purger.purge(workload.purged_items));
            let split = |splits| Some(worker(9000)?.split_shards(splits, witness));
            let splits = workload.splits.and_then(split);
            let diary = workload.diary.then(|| worker(9001)).flatten();
            let links = workload
                .links
                .and_then(|it| Some(worker(9003)?.watch_links(it)));
            let batches = workload.audits_batches.then(|| worker(9002)).flatten();
            let presence = workload.audits_presence.then(|| worker(9004)).flatten();
            let backups = users.zip(auditor.as_mut());
            let backups = backups.map(|(users, auditor)| users.work(auditor));
            let neighbours = workload.neighbours.then(|| worker(9100).zip(worker(9101)));
            let counters = (0..workload.counter_writers).filter_map(|number| worker(9200 + number));
            let counters = futures::future::join_all(counters.map(Worker::count_up));
            let serve = async {
                // They come first, because no other client may write the light client's keys.
                if let Some((flood, light)) = neighbours.flatten() {
                    Box::pin(flood.crowd(light, &workload)).await;
                }
                if let Some(course) = workload.course {
                    Box::pin(first.take_course(course, leaders)).await;
                }
                until(&phase, HEALED).await;
                first.is_served(&workload, seed % 2 == 1).await;
                phase.store(SERVED, Ordering::Relaxed);
            };
            let (.., batches, replay) = futures::join!(
                futures::future::join_all(churners),
                futures::future::join_all(workers),
                futures::future::join_all(readers),
                futures::future::join_all(tellers),
                futures::future::join_all(keepers),
                futures::future::join_all(pulses),
                futures::future::join_all(purge),
                futures::future::join_all(splits),
                futures::future::join_all(diary.map(Worker::keep_diary)),
                futures::future::join_all(links),
                futures::future::join_all(presence.map(|it| it.audit_presence(&workload))),
                futures::future::join_all(backups),
                futures::future::join_all(jobs.zip(workload.jobs).map(|(it, work)| it.work(work))),
                counters,
                serve,
                futures::future::join_all(batches.map(Worker::write_batches)),
                things
            );
            for told in &batches {
                first.audit_batches(told).await;
            }
            if let Some(replay) = replay {
                first.audit_things(replay).await;
            }
            if let Some(table) = workload.links {
                first.audit_links(table).await;
            }
            if let Some(functions) = &functions {
                first.audit_triggers(functions).await;
            }
            first.final_audit(&workload).await;
            first.read_all(&workload).await;
            phase.store(DONE, Ordering::Relaxed);
            until(&phase, REST).await;
            first.compare(&workload).await;
            if let Some(auditor) = &mut auditor
                && let Err((property, what)) = auditor.conclude().await
            {
                record.complain(property, what);
            }
            phase.store(COMPARED, Ordering::Relaxed);
        });
    }

    fn report(&self, failure: Option<Failure>) -> Report {
        let mut faults: BTreeMap<String, u64> = BTreeMap::new();
        let begun = self.nemesis.counts();
        let happened = [
            begun.clone(),
            self.cluster.network.counts(),
            self.cluster.tamper.counts(),
            self.cluster.ensemble.counts(),
            self.cluster.leaders.counts(),
        ];
        for (name, count) in happened.into_iter().flatten() {
            *faults.entry(name.to_owned()).or_default() += count;
        }
        Report {
            micros: self.cluster.now_micros(),
            operations: self.record.operations() as u64,
            confirmed: self.record.successes(),
            begun: begun.values().sum(),
            splits: self.cluster.leaders.splits(),
            faults,
            digest: self.cluster.trace.digest(),
            served_after: self.served_after,
            rested_after: self.rested_after,
            failure,
        }
    }
}

/// One client searches, one reads the stream, one changes the indexes, and the others write.
async fn use_things(mut clients: Vec<Worker>, workload: &Workload) -> Option<Replay> {
    let (searcher, consumer, owner) = (clients.pop()?, clients.pop()?, clients.pop()?);
    let writers = clients.into_iter().map(|it| it.write_things(workload));
    let writers = futures::future::join_all(writers);
    Some(
        futures::join!(
            consumer.consume_things(workload),
            owner.own_things(),
            searcher.search_things(5 * workload.thing_millis),
            writers
        )
        .0,
    )
}

async fn until(phase: &AtomicU8, reached: u8) {
    while phase.load(Ordering::Relaxed) < reached {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

impl Worker {
    async fn set_up(&mut self, workload: &Workload) {
        for table in &workload.tables {
            while self.create(table).await.is_err() {
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        }
        if workload.items > 0.0 {
            while self.create_items().await.is_err() {
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            self.create_large_item().await;
        }
        if workload.thing_writers > 0 {
            self.create_things().await;
        }
        if workload.counter_writers > 0 {
            self.create_counters().await;
        }
        if workload.audits_batches {
            self.create_batched().await;
        }
        if workload.diary {
            self.create_diary().await;
        }
        if workload.purged_items > 0 {
            self.create_items_to_purge(workload.purged_items).await;
        }
    }

    /// Reads every key through every router and retries until it succeeds. If `writes`, it writes
    /// each key first.
    async fn is_served(&mut self, workload: &Workload, writes: bool) {
        for table in &workload.tables {
            let name = &table.name;
            for key in workload.all_keys() {
                // The accounts of the bank must keep their balance.
                let writes = writes && !key.starts_with(b"account");
                while writes && self.put(name, name, key.clone(), 20).await.is_err() {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
                self.read_everywhere(name, key).await;
            }
        }
    }

    /// All replicas are equal now. So an eventual read through any router must return the same as a
    /// consistent one. Only a put of unknown outcome may still be applied, so only keys that have
    /// not changed for a second are compared.
    async fn compare(&mut self, workload: &Workload) {
        if workload.items > 0.0 {
            self.compare_items().await;
        }
        for table in &workload.tables {
            let name = &table.name;
            let mut before = Vec::new();
            for key in workload.all_keys() {
                before.push((self.held(name, &key).await, key));
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
            for (held, key) in before {
                let unlike = self.unlike(name, &key, held.as_ref()).await;
                if let Some(unlike) = unlike
                    && self.held(name, &key).await == held
                {
                    let what = format!("{name}/{key:?} holds {held:?} at rest, and {unlike}");
                    self.complain("eventual-reads-at-rest", what);
                }
            }
        }
    }

    /// Reads every key, with retries, and records the results as the final state.
    async fn read_all(&mut self, workload: &Workload) {
        if workload.items > 0.0 {
            self.read_all_items().await;
        }
        for table in &workload.tables {
            for key in workload.all_keys() {
                let name = &table.name;
                let found = loop {
                    if let Ok(found) = self.get(name, name, key.clone(), true).await {
                        break found;
                    }
                    tokio::time::sleep(Duration::from_millis(100)).await;
                };
                self.keep_last(name, key, found);
            }
        }
    }
}
