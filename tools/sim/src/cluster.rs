//! The whole system on simulated machines, with functions that start, stop and damage its parts.
//!
//! | host | process |
//! |---|---|
//! | 1, 2, 3, … | data nodes; each has its own disks, which outlive its processes |
//! | 101, 102, … | routers; they follow the nodes if there are more than 100. Paired ones run on the last nodes' hosts instead |
//! | 200 | all clients |
//! | 201 | an operator, only at times: changes ZooKeeper's records or uses the operator commands |

mod commands;
mod operator;
mod processes;
mod settings;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use coordination::simulated::Ensemble;
use coordination::{Connect, tree};
use datanode::Tuning;
use environment::{Environment, Limits};
use locks::Mutex;
use model::{NodeId, ShardId, Table, TableState, split};
use storage::disk::SimDisk;

use self::settings::{bounds, log_options, timing, tuning};
use crate::STEP_MICROS;
use crate::addresses::grpc_address;
use crate::archives::{Auditor, SharedJournal};
use crate::backup_keys::KeyFiles;
use crate::backup_store::SimulatedStore;
use crate::disks::{Death, NodeDisks};
use crate::drill::Collector;
use crate::fault::Kind;
use crate::functions::SimulatedFunctions;
use crate::host::{Exit, Host};
use crate::invariants::{CutOnlyWhenShort, Disks, FoundLog, Invariants, Rest, VouchersAreCurrent};
use crate::network::{HostId, Regions, SimulatedNetwork};
use crate::probe::{Leaders, Tamper};
use crate::reports::Witness;
use crate::rng::Rng;
use crate::scenario::{Drill, Scenario};
use crate::system;
use crate::trace::Trace;
use crate::true_time::TrueTime;
use crate::workload::BANK;
use crate::znodes::tables_of;

/// The host of all clients.
pub const CLIENTS: HostId = HostId(200);
/// The host of the operator.
const OPERATOR: HostId = HostId(201);
/// The commands of an operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Command {
    /// Removes a table's records, and waits until the controller has listed it again.
    Lose,
    /// Does the same with another table, and then deletes it.
    LoseAndDelete,
    /// Removes the records of a table with a global index, and checks that the index stays.
    LoseIndexed,
    /// Forgets a node that is not alive.
    Forget,
    /// Moves some replicas to other nodes.
    Move,
    /// Recovers a shard of the bank as soon as it has lost its majority. If it `restores`, the
    /// table first gets the shards of its kept record.
    Recover { shard: u32, restores: bool },
    /// Recovers a shard of the kept record's table in the same way, and splits the new shard.
    RecoverAndSplit { shard: u32 },
}

/// For each part of each process, a function that returns its number of unanswered operations.
type InFlight = Arc<Mutex<BTreeMap<HostId, Vec<Box<dyn Fn() -> usize + Send>>>>>;

pub struct Cluster {
    seed: u64,
    tuning: Tuning,
    timing: router::Timing,
    limits: Limits,
    now: TrueTime,
    pub network: SimulatedNetwork,
    /// The simulated ZooKeeper.
    pub ensemble: Ensemble,
    /// `None` unless the scenario has backups or a drill.
    pub backup_store: Option<Arc<SimulatedStore>>,
    /// `None` unless the scenario has backup keys.
    pub backup_keys: Option<KeyFiles>,
    /// `None` unless the scenario has triggers.
    pub functions: Option<Arc<SimulatedFunctions>>,
    /// `None` unless the drill has a trigger.
    pub(crate) collector: Option<Arc<Collector>>,
    has_jobs: bool,
    drill: Option<Drill>,
    shard_age: Option<Duration>,
    /// The fewest replicas that a table of the workload has.
    fewest_replicas: Option<u32>,
    is_large: bool,
    regions: Option<Regions>,
    split_bytes: u64,
    journal: Option<SharedJournal>,
    /// Faults of the messages between replicas.
    pub tamper: Tamper,
    /// The last leader seen of each shard.
    pub leaders: Leaders,
    pub invariants: Invariants,
    pub trace: Trace,
    hosts: BTreeMap<HostId, Host>,
    disks: BTreeMap<HostId, NodeDisks>,
    routers: BTreeSet<HostId>,
    /// The hosts whose next process has the level of the last release.
    not_upgraded: BTreeSet<HostId>,
    /// Replicas whose node has lost its log. They may no longer take part in their groups.
    without_log: BTreeSet<(HostId, ShardId)>,
    has_harmed_log: bool,
    /// A table's record before an operator first changed anything.
    backup: Option<Table>,
    processes: BTreeMap<HostId, u64>,
    last_process: u64,
    rng: Rng,
    in_flight: InFlight,
    /// Processes that ended by themselves: time, host and reason.
    pub exits: Vec<(u64, HostId, String)>,
}

impl Cluster {
    /// Creates the hosts. No process runs yet.
    pub fn new(seed: u64, scenario: &Scenario) -> Self {
        let mut rng = Rng::new(seed, "cluster");
        let trace = Trace::default();
        let node_hosts: Vec<HostId> = (1..=scenario.nodes).map(HostId).collect();
        let routers = hosts_of_routers(scenario);
        let mut hosts = BTreeSet::from([CLIENTS, OPERATOR]);
        hosts.extend(&node_hosts);
        hosts.extend(&routers);
        let mut not_upgraded = BTreeSet::new();
        if scenario.has_fault(Kind::Upgrade) {
            not_upgraded.extend(node_hosts.iter().chain(&routers));
        }
        let limits = settings::limits(seed, scenario);
        let hosts = hosts
            .into_iter()
            .map(|id| (id, Host::new(id, limits, rng.split())))
            .collect();
        let disks = node_hosts
            .iter()
            .map(|&id| (id, NodeDisks::new(id)))
            .collect();
        let (now, backups) = (TrueTime::default(), scenario.workload.backups);
        let has_store = backups.is_some() || scenario.drill.is_some();
        let store = || SimulatedStore::new(Rng::new(seed, "backup store"), now.clone());
        let journal = backups.map(|_| SharedJournal::new(now.clone()));
        let invariants = Invariants::new(bounds(seed, scenario), scenario.clients_only);
        let splits = scenario.workload.splits;
        if splits.is_some() {
            invariants.check_splits();
        }
        if scenario.is_paired {
            invariants.add(VouchersAreCurrent);
        }
        if let Some(space) = scenario.change_log_bytes {
            invariants.add(CutOnlyWhenShort::new(space));
        }
        if let Some(journal) = &journal {
            invariants.add(journal.clone());
        }
        let functions = (scenario.workload.counter_writers > 0)
            .then(|| SimulatedFunctions::new(seed, now.clone(), trace.clone(), invariants.clone()));
        let regions = scenario.regions.map(|it| it.drawn(seed));
        let network = SimulatedNetwork::new(seed, trace.clone());
        network.set_regions(regions);
        Self {
            seed,
            functions: functions.map(Arc::new),
            collector: (scenario.drill == Some(Drill::Trigger)).then(Arc::default),
            backup_store: has_store.then(store).map(Arc::new),
            backup_keys: scenario.backup_keys.map(KeyFiles::new),
            fewest_replicas: scenario.workload.tables.iter().map(|it| it.replicas).min(),
            drill: scenario.drill,
            has_jobs: scenario.workload.jobs.is_some(),
            shard_age: scenario.workload.links.map(|_| crate::workload::SHARD_AGE),
            is_large: scenario.is_large(),
            regions,
            split_bytes: splits.map_or(router::DEFAULT_SPLIT_BYTES, |it| it.bytes),
            journal,
            tuning: tuning(seed, scenario),
            timing: timing(scenario),
            limits,
            now,
            network,
            ensemble: Ensemble::new(seed, settings::ensemble(regions)),
            tamper: Tamper::new(Rng::new(seed, "messages")),
            leaders: Leaders::default(),
            invariants,
            trace,
            hosts,
            disks,
            routers,
            not_upgraded,
            without_log: BTreeSet::new(),
            processes: BTreeMap::new(),
            has_harmed_log: false,
            backup: None,
            last_process: 0,
            rng,
            in_flight: InFlight::default(),
            exits: Vec::new(),
        }
    }

    /// The clock for the timestamps of histories.
    pub fn time(&self) -> TrueTime {
        self.now.clone()
    }

    /// Microseconds of simulated time since the beginning of the run.
    pub fn now_micros(&self) -> u64 {
        self.now.micros()
    }

    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Checks the backups, if the scenario has any.
    pub fn auditor(&self) -> Option<Auditor> {
        let (store, journal) = (self.backup_store.as_ref()?, self.journal.clone()?);
        let rng = Rng::new(self.seed, "auditor");
        Some(Auditor::new(
            store,
            journal,
            self.time(),
            self.timing.backups.day,
            self.backup_keys.as_ref().map(|it| it.beginning),
            rng,
        ))
    }

    /// Checks what the cluster reports about itself.
    pub fn witness(&self) -> Witness {
        Witness {
            ensemble: self.ensemble.clone(),
            disks: self.disks.clone(),
            invariants: self.invariants.clone(),
        }
    }

    /// The hosts of the data nodes.
    pub fn nodes(&self) -> Vec<HostId> {
        self.disks.keys().copied().collect()
    }

    /// The hosts with a replica of this shard.
    pub fn hosts_of(&self, shard: ShardId) -> Vec<HostId> {
        let has_replica = |disks: &NodeDisks| disks.hosted().is_ok_and(|it| it.contains(&shard));
        let nodes = self.disks.iter().filter(|(_, disks)| has_replica(disks));
        nodes.map(|(host, _)| *host).collect()
    }

    /// The hosts of the routers.
    pub fn routers(&self) -> Vec<HostId> {
        self.routers.iter().copied().collect()
    }

    /// The hosts with a data node, a router or both.
    pub fn servers(&self) -> Vec<HostId> {
        let mut servers = self.nodes();
        servers.extend(self.routers.iter().filter(|it| !self.is_paired(**it)));
        servers
    }

    /// Whether a host's process is a data node and a router.
    pub fn is_paired(&self, host: HostId) -> bool {
        self.disks.contains_key(&host) && self.routers.contains(&host)
    }

    /// Whether a process runs on a host and is not paused.
    pub fn is_running(&self, host: HostId) -> bool {
        let host = self.hosts.get(&host);
        host.is_some_and(|host| host.is_up() && !host.is_paused())
    }

    /// Whether a process runs on a host, paused or not.
    pub fn is_up(&self, host: HostId) -> bool {
        self.hosts.get(&host).is_some_and(Host::is_up)
    }

    /// A host, to change its clock or the speed of its disks.
    pub fn host(&mut self, host: HostId) -> Option<&mut Host> {
        self.hosts.get_mut(&host)
    }

    pub fn disks(&self, host: HostId) -> Option<&NodeDisks> {
        self.disks.get(&host)
    }

    /// Adds a message to the trace.
    pub fn say(&self, what: impl FnOnce() -> String) {
        self.trace.say(self.now_micros(), what);
    }

    pub fn start_clients<F>(&mut self, main: impl FnOnce(Environment) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.new_process(CLIENTS);
        if let Some(host) = self.hosts.get_mut(&CLIENTS) {
            host.start(&self.network, move |environment, _| main(environment));
        }
    }

    fn new_process(&mut self, host: HostId) -> u64 {
        self.last_process += 1;
        self.processes.insert(host, self.last_process);
        self.last_process
    }

    pub fn kill(&mut self, id: HostId, death: Death) {
        if !self.is_up(id) {
            return;
        }
        self.network.kill(id, death == Death::Process);
        if let Some(process) = self.processes.get(&id) {
            self.ensemble.kill(*process);
        }
        if let Some(host) = self.hosts.get_mut(&id) {
            host.kill();
        }
        let Some(disks) = self.disks.get(&id) else {
            return;
        };
        match death {
            Death::Process => disks.keep_all(),
            Death::Power => disks.lose(&mut self.rng),
        }
        self.look_after_crash(id);
    }

    /// Asks a host's process to end, as a service manager does (SIGTERM).
    pub fn ask_to_end(&self, id: HostId) {
        if let Some(host) = self.hosts.get(&id) {
            host.ask_to_end();
        }
    }

    /// Deletes the `whole` log of a stopped node, or damages it. This happens only once per run, so
    /// that a majority of each group keeps its promises. Returns whether it has happened now.
    pub fn harm_log(&mut self, id: HostId, whole: bool) -> bool {
        let Some(disks) = self.disks.get(&id).filter(|_| !self.has_harmed_log) else {
            return false;
        };
        let harmed = if whole {
            disks.lose_log()
        } else {
            disks.damage_log(&mut self.rng)
        };
        self.has_harmed_log = harmed.is_ok();
        if let (Ok(mut lost), Some(log)) = (disks.hosted(), self.log_of(id, &disks.disk())) {
            lost.retain(|shard| !log.groups.contains_key(shard));
            self.without_log
                .extend(lost.iter().map(|shard| (id, *shard)));
            self.invariants.log_lost(id, &lost);
        }
        self.has_harmed_log
    }

    /// Whether this replica's log was lost. Such a replica must not run any more.
    pub fn is_without_log(&self, id: HostId, shard: ShardId) -> bool {
        self.without_log.contains(&(id, shard))
    }

    /// Removes the first table's records from ZooKeeper for a while. Returns false if there is no
    /// table, or if an operator is already at work: only one runs at a time.
    pub fn hide_table(&mut self, millis: u64) -> bool {
        let hidden = Duration::from_millis(millis);
        self.operate(move |store, table, exit| operator::hide(store, table, hidden, exit))
    }

    /// Sets the first table's record back to "being created". Returns false as `hide_table` does.
    pub fn reset_table(&mut self) -> bool {
        self.operate(|store, mut table, exit| {
            table.state = TableState::Creating;
            operator::restore(store, table, exit)
        })
    }

    /// Keeps a table's present record for later restores.
    pub fn keep_record(&mut self, name: &str) {
        let tables = tables_of(&self.ensemble.tree()).unwrap_or_default();
        self.backup = tables.into_iter().find(|it| it.name.as_str() == name);
    }

    /// Starts [`Command::Recover`]. Returns false unless the shard is of the kept record's table.
    pub fn recover_in_split(&mut self, shard: ShardId, restores: bool) -> bool {
        let is_kept = self.backup.as_ref().is_some_and(|it| it.id == shard.table);
        let (table, shard) = (shard.table, shard.number);
        let has_begun = is_kept && self.command(Command::Recover { shard, restores }, 0);
        if has_begun {
            // Like a restore, it may list shards that can't serve.
            self.invariants.table_restored(table);
        }
        has_begun
    }

    /// Starts [`Command::RecoverAndSplit`] for an upper child. Returns false if there is none.
    pub fn recover_child(&mut self) -> bool {
        let (kept, tables) = (self.backup.as_ref(), tables_of(&self.ensemble.tree()));
        let mut tables = tables.iter().flatten();
        let table = tables.find(|it| kept.is_some_and(|kept| kept.id == it.id));
        let mut numbers = table.iter().flat_map(|it| &it.shards).map(|it| it.number);
        let upper = numbers.find(|&it| split::parent(it).is_some() && split::source(it) == it);
        upper.is_some_and(|shard| self.command(Command::RecoverAndSplit { shard }, 0))
    }

    /// Restores the record from before all moves and splits. Returns false as `hide_table` does.
    pub fn restore_table(&mut self) -> bool {
        let backup = self.first_table().and(self.backup.clone());
        self.operate_on(backup, operator::restore)
    }

    /// Writes the present record of a table of the bank again after a while, or soon after its
    /// continuous archive has ended. Returns false as `hide_table` does.
    pub fn restore_archives(&mut self, millis: u64) -> bool {
        let ensemble = self.ensemble.clone();
        let find = move |name: &str| {
            let tables = tables_of(&ensemble.tree()).unwrap_or_default();
            tables.into_iter().find(|table| table.name.as_str() == name)
        };
        let name = BANK[usize::from(self.rng.chance(0.8))];
        self.operate_on(find(name), move |store, table, exit| async move {
            let archive = table.features.backups.continuous();
            let ended = async {
                while find(name).is_some_and(|it| it.features.backups.continuous() == archive) {
                    tokio::time::sleep(operator::PAUSE).await;
                }
            };
            let _ = tokio::time::timeout(Duration::from_millis(millis), ended).await;
            tokio::time::sleep(operator::PAUSE).await;
            operator::restore(store, table, exit).await;
        })
    }

    fn operate<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        work: impl FnOnce(Arc<dyn Connect>, Table, Exit) -> F + Send + 'static,
    ) -> bool {
        self.operate_on(self.first_table(), work)
    }

    fn operate_on<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        table: Option<Table>,
        work: impl FnOnce(Arc<dyn Connect>, Table, Exit) -> F + Send + 'static,
    ) -> bool {
        if self.is_up(OPERATOR) {
            return false;
        }
        let Some(table) = table else {
            return false;
        };
        self.invariants.table_restored(table.id);
        let process = self.new_process(OPERATOR);
        let coordination = self.ensemble.client(u64::from(OPERATOR.0), process);
        if let Some(host) = self.hosts.get_mut(&OPERATOR) {
            host.start(&self.network, move |_, exit| {
                work(coordination, table, exit)
            });
        }
        true
    }

    fn first_table(&self) -> Option<Table> {
        let tables = tables_of(&self.ensemble.tree()).unwrap_or_default();
        let available = |table: &Table| table.state == TableState::Available;
        tables.into_iter().find(available)
    }

    /// Starts an operator that runs a command. `chance` selects the variant. Returns false if the
    /// previous operator is still at work, or if there is nothing to do.
    pub fn command(&mut self, command: Command, chance: u64) -> bool {
        let table = self.first_table();
        let members = self.ensemble.tree();
        let members = members
            .keys()
            .filter_map(|path| tree::Node::parse(path).ok());
        let members: Vec<NodeId> = members
            .filter_map(|node| match node {
                tree::Node::Member(id) => Some(id),
                _ => None,
            })
            .collect();
        let node = members.get(chance as usize % members.len().max(1)).copied();
        let (Some(table), Some(node), false) = (table, node, self.is_up(OPERATOR)) else {
            return false;
        };
        let process = self.new_process(OPERATOR);
        let coordination = self.ensemble.client(u64::from(OPERATOR.0), process);
        let kept = self.backup.get_or_insert_with(|| table.clone()).clone();
        let rng = self.rng.split();
        let (ensemble, invariants) = (self.ensemble.clone(), self.invariants.clone());
        let routers = self.routers().into_iter().map(grpc_address).collect();
        if let Some(host) = self.hosts.get_mut(&OPERATOR) {
            host.start(&self.network, move |environment, exit| async move {
                let Some(client) = commands::client(routers, environment) else {
                    return;
                };
                let operator = commands::Operator {
                    client,
                    coordination,
                    ensemble,
                    invariants,
                };
                match command {
                    Command::Lose => commands::lose(operator, table, exit).await,
                    Command::LoseAndDelete => commands::lose_and_delete(operator, exit).await,
                    Command::LoseIndexed => commands::lose_indexed(operator, rng, exit).await,
                    Command::Move => {
                        commands::move_replicas(operator, table, members, rng, exit).await;
                    }
                    Command::Recover { shard, restores } => {
                        let old = restores.then_some(kept.shards);
                        commands::recover(&operator, BANK[0], shard, old, members).await;
                        exit.with("the command has ended");
                    }
                    Command::RecoverAndSplit { shard } => {
                        commands::recover(&operator, kept.name.as_str(), shard, None, members)
                            .await;
                        commands::split_recovered(operator, kept.name.as_str(), exit).await;
                    }
                    Command::Forget => commands::forget(operator, node, exit).await,
                }
            });
        }
        true
    }

    /// Whether an operator is still at work, or still makes sure that a table is listed again.
    pub fn is_operated(&self) -> bool {
        self.is_up(OPERATOR)
    }

    /// A process with unanswered operations, and their number.
    pub fn in_flight(&self) -> Option<(HostId, usize)> {
        let in_flight = self.in_flight.lock();
        let mut counts = in_flight
            .iter()
            .map(|(&host, parts)| (host, parts.iter().map(|count| count()).sum()));
        counts.find(|(_, count)| *count > 0)
    }

    /// Checks the invariants of the tables against ZooKeeper's current content.
    pub fn look_at_tables(&mut self) {
        // Replicas that are being replaced.
        self.without_log.retain(|(host, shard)| {
            self.disks[host]
                .hosted()
                .is_ok_and(|hosted| hosted.contains(shard))
        });
        self.invariants.tables(&self.ensemble.tree());
        let disks: Vec<_> = self.disks.values().map(NodeDisks::disk).collect();
        let nodes = self
            .disks
            .iter()
            .zip(&disks)
            .map(|((&host, node), disk)| Disks {
                host,
                disk,
                store: node.store(),
            });
        self.invariants.all_disks(&nodes.collect::<Vec<_>>());
    }

    /// Pauses or continues a host's process.
    pub fn pause(&mut self, id: HostId, paused: bool) {
        if let Some(process) = self.processes.get(&id) {
            self.ensemble.pause(*process, paused);
        }
        if let Some(host) = self.hosts.get_mut(&id) {
            host.pause(paused);
        }
    }

    /// Checks the invariants of a node's disks.
    pub fn look_at(&self, id: HostId) {
        if let Some(disks) = self.disks.get(&id) {
            let disk = disks.disk();
            self.invariants.disks(&Disks {
                host: id,
                disk: &disk,
                store: disks.store(),
            });
        }
    }

    /// Checks what the next process of a node will find on its disks.
    fn look_after_crash(&self, id: HostId) {
        self.look_at(id);
        if let Some((disk, disks)) = self.disks.get(&id).map(|disks| (disks.disk(), disks))
            && let Some(log) = self.log_of(id, &disk)
        {
            let disks = Disks {
                host: id,
                disk: &disk,
                store: disks.store(),
            };
            self.invariants.crashed(&disks, &log);
        }
    }

    /// Reads a node's log. An unreadable log is a violation, even after damage.
    fn log_of(&self, id: HostId, disk: &SimDisk) -> Option<FoundLog> {
        let opened = FoundLog::open(disk, log_options());
        let complain = |error: String| {
            let detail = format!("host {}: {error}", id.0);
            self.invariants.complain("log-can-be-read", detail);
        };
        opened.map_err(complain).ok()
    }

    /// Checks the invariants of a settled cluster: faults are over and all work is done.
    pub fn look_at_rest(&self) {
        let disks = self.disks.iter();
        let disks: Vec<_> = disks
            .map(|(&id, disks)| (id, disks.disk(), disks))
            .collect();
        let nodes = disks.iter().filter_map(|(id, disk, disks)| {
            let log = self.log_of(*id, disk)?;
            let disks = Disks {
                host: *id,
                disk,
                store: disks.store(),
            };
            Some((disks, log))
        });
        let nodes: Vec<_> = nodes.collect();
        let tree = self.ensemble.tree();
        self.invariants.at_rest(&Rest {
            nodes: &nodes,
            tree: &tree,
        });
    }

    /// Advances everything by one step of simulated time.
    pub fn step(&mut self) {
        let now = self.now.advance(STEP_MICROS);
        system::set_time(now);
        self.network.advance(now);
        self.ensemble.advance(now);
        if let Some(store) = &self.backup_store {
            store.advance(now);
        }
        let mut ended = Vec::new();
        for (&id, host) in &mut self.hosts {
            if let Some(reason) = host.step(now) {
                ended.push((id, reason));
            }
        }
        for (id, reason) in ended {
            self.say(|| format!("host {} ends by itself: {reason}", id.0));
            // Clients and operators may end by themselves when they are done.
            if id < CLIENTS {
                let hangs = self
                    .hosts
                    .get(&id)
                    .is_some_and(|host| host.has_just_hung(now));
                let failed = hangs || self.disks.get(&id).is_some_and(NodeDisks::have_failed);
                self.invariants.ended(id, &reason, failed);
            }
            let death = self.disks.get(&id).map_or(Death::Process, NodeDisks::death);
            self.exits.push((now, id, reason));
            self.kill(id, death);
        }
    }
}

/// Routers that find no node to pair with run alone. The first node is the last to get one, because
/// some faults are aimed at its clock.
fn hosts_of_routers(scenario: &Scenario) -> BTreeSet<HostId> {
    let nodes = (1..=scenario.nodes).rev().filter(|_| scenario.is_paired);
    let alone = scenario.nodes.max(100) + 1..CLIENTS.0;
    let hosts = nodes.chain(alone).map(HostId);
    hosts.take(scenario.routers.into()).collect()
}
