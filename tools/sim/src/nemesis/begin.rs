//! Starts faults.

use std::time::Duration;

use coordination::simulated::Faults;
use model::Table;

use super::coordinators::Coordinators;
use super::deletion::Deletion;
use super::hunt::Hunt;
use super::ledger::Losses;
use super::stranded::Ambush;
use super::{Nemesis, Undo, both_ways};
use crate::backup_store::StoreFaults;
use crate::cluster::{CLIENTS, Cluster, Command};
use crate::disks::Death;
use crate::fault::Kind;
use crate::host::Speed;
use crate::network::{HostId, Quality};
use crate::probe::{Tampering, Vouched};
use crate::znodes::tables_of;

/// One hour in milliseconds.
const HOUR: i64 = 3_600_000;

/// The hosts that a fault may hit.
struct Targets {
    nodes: Vec<HostId>,
    all: Vec<HostId>,
    node: HostId,
    router: HostId,
    server: HostId,
    any: HostId,
    /// A host other than `any`.
    other: HostId,
}

impl Nemesis {
    /// Starts a fault. Returns false if it had no effect, for example because its target was
    /// already down.
    pub(super) fn begin(&mut self, cluster: &mut Cluster, kind: Kind) -> bool {
        let at = self.targets(cluster);
        cluster.say(|| {
            let (node, server, any) = (at.node.0, at.server.0, at.any.0);
            format!("fault: {} ({node} {server} {any})", kind.name())
        });
        match kind {
            Kind::KillNode => self.down(cluster, &[at.node], Death::Process, 10, 6_000),
            Kind::PowerNode => self.down(cluster, &[at.node], Death::Power, 100, 8_000),
            Kind::PowerAll => self.down(cluster, &at.nodes, Death::Power, 100, 3_000),
            Kind::KillAll => {
                let servers = cluster.servers();
                self.down(cluster, &servers, Death::Process, 10, 2_000)
            }
            Kind::KillRouter => self.down(cluster, &[at.router], Death::Process, 10, 4_000),
            // A process that ends by itself is started again one second later.
            Kind::StopNode => ask_to_end(cluster, at.node),
            Kind::StopRouter => ask_to_end(cluster, at.router),
            Kind::LoseLog | Kind::DamageLog => {
                self.harm_log(cluster, at.node, kind == Kind::LoseLog)
            }
            Kind::HoleInOne | Kind::HolesInTwo | Kind::HolesInAll | Kind::WrongContent => {
                self.make_holes(cluster, kind).is_some()
            }
            Kind::MoveReplicas => cluster.command(Command::Move, 0),
            Kind::RestoreTable => cluster.restore_table(),
            Kind::HuntLeaders => self.hunt_leaders(cluster),
            Kind::HuntCoordinators => self.hunt_coordinators(cluster),
            Kind::LoseEntries => self.lose_entries(cluster, false),
            Kind::RestoreEntries => self.lose_entries(cluster, true),
            Kind::DeleteBehindCut => self.delete_behind_cut(cluster),
            Kind::PauseNode => {
                // Usually about as long as an election takes, sometimes much longer.
                let millis = 50 + self.rng.around(1_500);
                self.pause(cluster, at.node, millis)
            }
            Kind::StrandLeader => self.strand_any_leader(cluster),
            Kind::StrandInMove => {
                self.ambush.get_or_insert(Ambush::Waits);
                // It counts when it hits one.
                false
            }
            Kind::Upgrade => self.upgrade(cluster),
            Kind::PauseBehindCut => self.pause_behind_cut(cluster, at.node),
            Kind::RestartBehindCut => self.restart_behind_cut(cluster),
            Kind::StopBehindCut => self.stop_behind_cut(cluster, at.node),
            Kind::PauseRouter => {
                let millis = self.rng.between(50, 9_000);
                self.pause(cluster, at.router, millis)
            }
            Kind::CutOneWay => self.cut(cluster, vec![(at.any, at.other)]),
            Kind::CutBothWays => self.cut(cluster, vec![(at.any, at.other), (at.other, at.any)]),
            Kind::CutOffNode => self.cut_off(cluster, at.node, both_ways(at.node, &at.all)),
            Kind::CutNodeFromNodes => self.cut(cluster, both_ways(at.node, &at.nodes)),
            Kind::CutMajority => {
                let of = |&node| both_ways(node, &at.nodes);
                self.cut(cluster, at.nodes.iter().flat_map(of).collect())
            }
            Kind::LossyNetwork | Kind::StallingNetwork | Kind::SlowNetwork => {
                self.network(cluster, kind)
            }
            Kind::CutRegion | Kind::PowerRegion => self.lose_region(cluster, kind, at.node),
            Kind::StallConnections => {
                let micros = self.rng.between(200_000, 8_000_000);
                cluster.network.stall(at.node, micros) > 0
            }
            Kind::FarRouter => self.far(cluster, at.router),
            Kind::ResetConnections => {
                let reset = |&host| cluster.network.reset(at.server, host, 0.7);
                at.all.iter().map(reset).sum::<usize>() > 0
            }
            Kind::LoseMessages => self.tamper(cluster, |tampering, rate| tampering.lose = rate),
            Kind::DoubleMessages => self.tamper(cluster, |tampering, rate| tampering.double = rate),
            Kind::DelayMessages => self.tamper(cluster, |tampering, rate| tampering.delay = rate),
            Kind::DelayRequests => {
                self.tamper(cluster, |tampering, rate| tampering.delay_requests = rate)
            }
            Kind::DelayPhases => {
                self.tamper(cluster, |tampering, rate| tampering.delay_phases = rate)
            }
            Kind::DoubleRequests => {
                self.tamper(cluster, |tampering, rate| tampering.double_requests = rate)
            }
            Kind::SlowDisk | Kind::SlowApply | Kind::HungDisk => self.slow(cluster, kind, at.node),
            Kind::HungDisks => {
                let slow = |&node| self.slow(cluster, Kind::HungDisk, node);
                at.nodes.iter().map(slow).filter(|up| *up).count() > 0
            }
            Kind::FullDisks => {
                let fill = |&node| self.disk(cluster, Kind::DiskFull, node);
                at.nodes.iter().map(fill).filter(|up| *up).count() > 0
            }
            Kind::NearlyFullDisks => self.nearly_full_disks(cluster),
            Kind::FailedStores => {
                let fail = |&node| self.disk(cluster, Kind::StoreError, node);
                at.nodes.iter().map(fail).filter(|up| *up).count() > 0
            }
            Kind::WrongTime => self.wrong_time(cluster, &at.all, 130_000, 200_000),
            Kind::BriefWrongTime => {
                self.is_due_once(cluster, kind, 40)
                    && self.wrong_time(cluster, &at.all, 15_000, 30_000)
            }
            Kind::RecoverShard => {
                let mut others = at.nodes;
                others.retain(|node| *node != at.node);
                self.is_due_once(cluster, kind, 10)
                    && cluster.command(
                        Command::Recover {
                            shard: 0,
                            restores: false,
                        },
                        0,
                    )
                    && self.down(cluster, &others, Death::Process, 12_000, 16_000)
            }
            Kind::RecoverChild => {
                let mut others = at.nodes;
                others.retain(|node| *node != at.node);
                self.is_due_once(cluster, kind, 5)
                    && cluster.recover_child()
                    && self.down(cluster, &others, Death::Process, 12_000, 14_000)
            }
            Kind::LoseAnswersInSplit => {
                self.tamper(cluster, |tampering, _| tampering.lose_answers = 1.0)
            }
            Kind::RecoverInSplit if !self.is_due_once(cluster, kind, 6) => false,
            Kind::PowerInSplit
            | Kind::NodeMissesSplit
            | Kind::RoutersDieInSplit
            | Kind::OutageInSplit
            | Kind::FullDiskInSplit
            | Kind::StrandInSplit
            | Kind::RecoverInSplit => {
                self.wait_for_split(kind);
                // It counts when it hits one.
                false
            }
            Kind::ClockSkew => self.clock(cluster, kind, at.server),
            Kind::SlowBackupStore
            | Kind::FlakyBackupStore
            | Kind::LateBackupStore
            | Kind::AbsentBackupStore => self.backup_store(cluster, kind),
            Kind::NewBackupKey => self.new_backup_key(cluster),
            Kind::WrongBackupKeys => self.wrong_backup_keys(cluster, at.router),
            Kind::RestoreArchives => cluster.restore_archives(self.rng.between(500, 15_000)),
            Kind::DoomDisk
            | Kind::DiskError
            | Kind::DiskFull
            | Kind::StoreError
            | Kind::StoreWriteError
            | Kind::StoreFull => self.disk(cluster, kind, at.node),
            Kind::ClockJump | Kind::ClockDrift | Kind::SlightDrift => {
                self.clock(cluster, kind, at.any)
            }
            Kind::ClockLeap | Kind::NodeHour | Kind::NodeBehind => {
                self.clock_of_node(cluster, kind, at.node)
            }
            Kind::RouterHour => self.clock(cluster, kind, at.router),
            Kind::FirstNodeDay => self.clock_of_node(cluster, kind, cluster.nodes()[0]),
            Kind::IndexOutage => self.index_outage(cluster),
            Kind::CutCoordination => self.cut_coordination(cluster, at.server, 100, 10_000),
            Kind::CutCoordinationWidely => {
                let spared = self.rng.between(0, at.nodes.len() as u64 - 1) as usize;
                let few = at.nodes.iter().enumerate();
                let few = few.filter(|(place, _)| *place != spared);
                let few = few.take(at.nodes.len() / 2 + 1).map(|(_, node)| *node);
                let cut = |host| self.cut_coordination(cluster, host, 8_000, 20_000);
                few.chain([at.router]).map(cut).filter(|cut| *cut).count() > 0
            }
            Kind::HideTable => {
                let millis = self.rng.between(200, 6_000);
                cluster.hide_table(millis)
            }
            Kind::ResetTable => cluster.reset_table(),
            Kind::LoseTable => cluster.command(Command::Lose, self.rng.number()),
            Kind::LoseAndDelete => cluster.command(Command::LoseAndDelete, self.rng.number()),
            Kind::LoseIndexed => cluster.command(Command::LoseIndexed, self.rng.number()),
            Kind::ForgetNode => cluster.command(Command::Forget, self.rng.number()),
            Kind::StopCoordination => {
                let begun = changes(cluster, "outage", |cluster| cluster.ensemble.outage(true));
                self.until(cluster, 500, 8_000, Undo::Servers);
                begun
            }
            Kind::FailedStoresInOutage => {
                for (&node, millis) in at.nodes.iter().zip((0..).step_by(18_000)) {
                    self.until(cluster, millis, millis + 6_000, Undo::FailStore(node));
                }
                self.until(cluster, 60_000, 60_000, Undo::Servers);
                changes(cluster, "outage", |cluster| cluster.ensemble.outage(true))
            }
            Kind::LongOutage => self.is_due_once(cluster, kind, 5) && self.long_outage(cluster),
            Kind::FlakyCoordination => self.flaky_coordination(cluster),
            Kind::LateWrites => self.late_writes(cluster),
        }
    }

    /// Waits for a moment with several transactions in the ledger.
    fn long_outage(&mut self, cluster: &mut Cluster) -> bool {
        if super::ledger::entries(&cluster.ensemble.tree()).len() < 3 {
            return false;
        }
        for router in cluster.routers().into_iter().skip(1) {
            self.until(cluster, 200, 2_000, Undo::Kill(router));
        }
        self.until(cluster, 130_000, 135_000, Undo::Servers);
        changes(cluster, "outage", |cluster| cluster.ensemble.outage(true))
    }

    /// Whether a fault that happens once may begin. The archives need some history first.
    fn is_due_once(&self, cluster: &Cluster, kind: Kind, seconds: u64) -> bool {
        cluster.now_micros() > seconds * 1_000_000 && !self.counts.contains_key(kind.name())
    }

    fn targets(&mut self, cluster: &Cluster) -> Targets {
        let nodes = cluster.nodes();
        let servers = cluster.servers();
        let all = [servers.clone(), vec![CLIENTS]].concat();
        let any = self.any(&all);
        let others: Vec<_> = all.iter().copied().filter(|host| *host != any).collect();
        Targets {
            node: self.any(&nodes),
            router: self.any(&cluster.routers()),
            server: self.any(&servers),
            any,
            other: self.any(&others),
            nodes,
            all,
        }
    }

    pub(super) fn down(
        &mut self,
        cluster: &mut Cluster,
        hosts: &[HostId],
        death: Death,
        least_millis: u64,
        most_millis: u64,
    ) -> bool {
        let up = hosts.iter().filter(|host| cluster.is_up(**host)).count();
        for &host in hosts {
            cluster.kill(host, death);
        }
        self.until(
            cluster,
            least_millis,
            most_millis,
            Undo::Start(hosts.to_vec()),
        );
        up > 0
    }

    /// A second process waits until the first has vouched beside an old leader.
    fn upgrade(&mut self, cluster: &mut Cluster) -> bool {
        let old = cluster.not_upgraded();
        let has_begun = old.len() < cluster.servers().len();
        if has_begun && cluster.leaders.vouched(Vouched::AtOldLevel) == 0 {
            return false;
        }
        let Some(&host) = self.rng.pick(&old) else {
            return false;
        };
        cluster.upgrade(host);
        true
    }

    fn harm_log(&mut self, cluster: &mut Cluster, node: HostId, whole: bool) -> bool {
        // After a loss of power, damage to the last batch can't be told from a torn end.
        let death = if whole { Death::Power } else { Death::Process };
        self.down(cluster, &[node], death, 100, 3_000) && cluster.harm_log(node, whole)
    }

    fn hunt_leaders(&mut self, cluster: &Cluster) -> bool {
        let shards = cluster.leaders.shards();
        // Only one hunt at a time: the end of a hunt reconnects the leaders that it has cut off.
        if self.hunt.is_some() {
            return false;
        }
        let Some(&shard) = self.rng.pick(&shards) else {
            return false;
        };
        self.hunt = Some(Hunt::new(shard, &mut self.rng));
        self.until(cluster, 3_000, 15_000, Undo::Hunt);
        true
    }

    fn hunt_coordinators(&mut self, cluster: &Cluster) -> bool {
        if self.coordinators.is_some() {
            return false;
        }
        self.coordinators = Some(Coordinators::default());
        self.until(cluster, 2_000, 8_000, Undo::Coordinators);
        true
    }

    fn lose_entries(&mut self, cluster: &Cluster, restores: bool) -> bool {
        if self.losses.is_some() {
            return false;
        }
        self.losses = Some(Losses::new(cluster, restores));
        self.until(cluster, 1_000, 6_000, Undo::Losses);
        true
    }

    pub(super) fn strike(&mut self, cluster: &mut Cluster, host: HostId) {
        if self.rng.chance(0.6) {
            self.down(cluster, &[host], Death::Process, 10, 3_000);
        } else {
            let millis = self.rng.between(20, 9_000);
            self.pause(cluster, host, millis);
        }
    }

    fn delete_behind_cut(&mut self, cluster: &Cluster) -> bool {
        if self.deletion.is_some() {
            return false;
        }
        self.deletion = Some(Deletion::new(cluster));
        self.until(cluster, 12_000, 30_000, Undo::Deletion);
        true
    }

    pub(super) fn pause(&mut self, cluster: &mut Cluster, host: HostId, millis: u64) -> bool {
        let ran = cluster.is_running(host);
        cluster.pause(host, true);
        self.until(cluster, millis, millis, Undo::Continue(host));
        ran
    }

    pub(super) fn cut(&mut self, cluster: &Cluster, pairs: Vec<(HostId, HostId)>) -> bool {
        let millis = self.rng.between(50, 8_000);
        self.cut_for(cluster, pairs, millis)
    }

    pub(super) fn cut_for(
        &mut self,
        cluster: &Cluster,
        pairs: Vec<(HostId, HostId)>,
        millis: u64,
    ) -> bool {
        let new = pairs
            .iter()
            .filter(|(a, b)| cluster.network.cut(*a, *b, true));
        let new = new.count();
        self.until(cluster, millis, millis, Undo::Join(pairs));
        new > 0
    }

    fn cut_off(&mut self, cluster: &Cluster, node: HostId, pairs: Vec<(HostId, HostId)>) -> bool {
        let millis = self.rng.between(50, 8_000);
        let is_new = self.cut_for(cluster, pairs, millis);
        self.cut_coordination(cluster, node, millis, millis) || is_new
    }

    pub(super) fn cut_coordination(
        &mut self,
        cluster: &Cluster,
        host: HostId,
        least_millis: u64,
        most_millis: u64,
    ) -> bool {
        let cut = |cluster: &Cluster| cluster.ensemble.cut(u64::from(host.0), true);
        let new = changes(cluster, "cut", cut);
        self.until(cluster, least_millis, most_millis, Undo::Coordination(host));
        new && cluster.is_up(host)
    }

    fn network(&mut self, cluster: &Cluster, kind: Kind) -> bool {
        let mut quality = Quality::default();
        match kind {
            Kind::LossyNetwork => quality.loss = 0.01 * self.rng.between(1, 15) as f64,
            Kind::StallingNetwork => quality.stall = 0.001 * self.rng.between(1, 30) as f64,
            _ => {
                quality.least_micros = self.rng.between(1_000, 50_000);
                quality.jitter_micros = self.rng.between(1_000, 100_000);
            }
        }
        cluster.network.set_quality(quality);
        self.until(cluster, 500, 6_000, Undo::Network);
        true
    }

    fn far(&mut self, cluster: &Cluster, router: HostId) -> bool {
        let quality = Quality {
            least_micros: self.rng.between(1_000, 8_000),
            jitter_micros: self.rng.between(15_000, 60_000),
            ..Quality::default()
        };
        let far = cluster.network.set_far(router, quality);
        if far {
            self.until(cluster, 4_000, 12_000, Undo::Far);
        }
        far
    }

    fn tamper(&mut self, cluster: &Cluster, set: impl FnOnce(&mut Tampering, f64)) -> bool {
        let mut tampering = Tampering::default();
        set(&mut tampering, 0.01 * self.rng.between(5, 50) as f64);
        cluster.tamper.set(tampering);
        self.until(cluster, 500, 6_000, Undo::Messages);
        true
    }

    /// Hits the first global index of a table. The scenario must have no other fault of single messages.
    fn index_outage(&mut self, cluster: &Cluster) -> bool {
        let tables = tables_of(&cluster.ensemble.tree()).unwrap_or_default();
        let first = tables
            .iter()
            .find_map(|it| it.features.global.first()?.serving);
        let indexes = tables.iter().filter(|table| Some(table.id) == first);
        let shards = indexes.flat_map(Table::shard_ids).map(|(shard, _)| shard);
        let silence = shards.min();
        if silence.is_none() || !self.running.is_empty() {
            return false;
        }
        cluster.tamper.set(Tampering {
            silence,
            ..Tampering::default()
        });
        self.running.push((u64::MAX, Undo::Messages));
        true
    }

    pub(super) fn slow(&mut self, cluster: &mut Cluster, kind: Kind, node: HostId) -> bool {
        let usual = Speed::default();
        let Some(host) = cluster.host(node) else {
            return false;
        };
        match kind {
            Kind::SlowApply => host.speed.apply = self.rng.between(10_000, 400_000),
            Kind::HungDisk => host.speed = Speed::NONE,
            _ => {
                host.speed.log = usual.log * self.rng.between(10, 400);
                host.speed.store = usual.store * 20;
            }
        }
        let up = host.is_up();
        self.until(cluster, 500, 5_000, Undo::Speed(node));
        // Unsynced data is lost if the machine loses power meanwhile.
        if kind == Kind::SlowDisk && self.rng.chance(0.4) {
            self.until(cluster, 100, 2_000, Undo::Kill(node));
        }
        up
    }

    /// The scenario must have no other fault.
    fn nearly_full_disks(&mut self, cluster: &Cluster) -> bool {
        if !self.running.is_empty() {
            return false;
        }
        let room = self.rng.between(1_100_000, 1_500_000);
        for node in cluster.nodes() {
            if let Some(disks) = cluster.disks(node) {
                disks.nearly_fill(room);
                self.running.push((u64::MAX, Undo::Space(node)));
            }
        }
        true
    }

    /// Starts a disk fault, if a process runs on the node. The process may end because of such a
    /// fault.
    pub(super) fn disk(&mut self, cluster: &Cluster, kind: Kind, node: HostId) -> bool {
        let Some(disks) = cluster.disks(node).filter(|_| cluster.is_up(node)) else {
            return false;
        };
        let disk = disks.disk();
        match kind {
            Kind::DoomDisk => disks.doom(self.rng.between(1, 40)),
            Kind::DiskError => disk.fail_at(disk.changes() + self.rng.between(1, 30)),
            Kind::DiskFull => disks.fill(self.rng.between(0, 600_000)),
            Kind::StoreFull => disks.fill_store(),
            Kind::StoreWriteError => disks.store().fail_next_write("injected"),
            _ => disks.store().fail_next_persist("injected"),
        }
        match kind {
            Kind::DiskFull | Kind::StoreFull => {
                self.until(cluster, 1_000, 6_000, Undo::Space(node));
                // The node restarts repeatedly while its disk is full.
                if self.rng.chance(0.3) {
                    self.until(cluster, 100, 3_000, Undo::Kill(node));
                }
            }
            Kind::DoomDisk => self.until(cluster, 2_000, 8_000, Undo::Kill(node)),
            // The node recovers by itself.
            _ => {}
        }
        true
    }

    /// Spares paired nodes. A router whose clock is so far off forgets tokens (decision 24), which only
    /// the scenarios with [`Kind::RouterHour`] allow for.
    fn clock_of_node(&mut self, cluster: &mut Cluster, kind: Kind, node: HostId) -> bool {
        !cluster.is_paired(node) && self.clock(cluster, kind, node)
    }

    fn clock(&mut self, cluster: &mut Cluster, kind: Kind, host: HostId) -> bool {
        let up = cluster.is_up(host);
        let Some(machine) = cluster.host(host) else {
            return false;
        };
        let clock = machine.clock();
        match kind {
            Kind::ClockJump => {
                clock.set_right();
                clock.jump(self.rng.between(0, 90_000).cast_signed() - 45_000);
            }
            Kind::ClockSkew => {
                clock.set_right();
                clock.jump(self.rng.between(0, 4_000).cast_signed() - 2_000);
            }
            Kind::ClockLeap => {
                clock.set_right();
                clock.jump(self.rng.between(125_000, 300_000).cast_signed());
                self.until(cluster, 500, 6_000, Undo::Rate(host));
            }
            Kind::NodeHour | Kind::RouterHour | Kind::FirstNodeDay => {
                let millis = HOUR * if kind == Kind::FirstNodeDay { 24 } else { 1 };
                clock.set_right();
                clock.jump(if self.rng.chance(0.5) {
                    millis
                } else {
                    -millis
                });
                self.until(cluster, 500, 6_000, Undo::Rate(host));
            }
            Kind::NodeBehind => {
                clock.set_right();
                clock.jump(-HOUR);
                self.until(cluster, 1_000, 3_000, Undo::Rate(host));
            }
            Kind::SlightDrift => {
                clock.set_rate(self.rng.between(955_000, 1_045_000));
                self.until(cluster, 2_000, 20_000, Undo::Rate(host));
            }
            _ => {
                clock.set_rate(self.rng.between(700_000, 1_400_000));
                self.until(cluster, 2_000, 10_000, Undo::Rate(host));
            }
        }
        up
    }

    /// Sets all clocks wrong by the same amount, so that no process can notice a difference.
    fn wrong_time(
        &mut self,
        cluster: &mut Cluster,
        hosts: &[HostId],
        least_millis: u64,
        most_millis: u64,
    ) -> bool {
        let millis = self.rng.between(least_millis, most_millis);
        for &host in hosts {
            if let Some(machine) = cluster.host(host) {
                machine.clock().set_right();
                machine.clock().jump(365 * 24 * HOUR);
            }
            self.until(cluster, millis, millis, Undo::Rate(host));
        }
        true
    }

    fn backup_store(&mut self, cluster: &Cluster, kind: Kind) -> bool {
        let Some(store) = &cluster.backup_store else {
            return false;
        };
        let mut faults = StoreFaults::default();
        let share = 0.01 * self.rng.between(10, 60) as f64;
        match kind {
            Kind::SlowBackupStore => faults.slow_millis = self.rng.around(400).min(2_500),
            Kind::FlakyBackupStore => (faults.fail, faults.lose_answer) = (share / 5.0, share),
            Kind::LateBackupStore => faults.late = share,
            _ => faults.fail = 1.0,
        }
        store.set_faults(faults);
        self.until(cluster, 500, 6_000, Undo::BackupStore);
        true
    }

    fn flaky_coordination(&mut self, cluster: &Cluster) -> bool {
        let mut rate = |most: u64| 0.01 * self.rng.between(0, most) as f64;
        let faults = Faults {
            lose_request: rate(15),
            lose_answer: rate(15),
            late_write: rate(15),
            expire_session: rate(2),
            server_change: rate(5),
            server_lag: Duration::from_millis(self.rng.between(0, 2_000)),
        };
        cluster.ensemble.set_faults(faults);
        self.until(cluster, 2_000, 10_000, Undo::Requests);
        true
    }

    fn late_writes(&mut self, cluster: &Cluster) -> bool {
        cluster.ensemble.set_faults(Faults {
            late_write: 0.01 * self.rng.between(20, 50) as f64,
            ..Faults::default()
        });
        self.until(cluster, 2_000, 10_000, Undo::Requests);
        true
    }
}

fn ask_to_end(cluster: &Cluster, host: HostId) -> bool {
    cluster.ask_to_end(host);
    cluster.is_running(host)
}

/// Whether `act` increased the ensemble's counter `what`.
fn changes(cluster: &Cluster, what: &str, act: impl FnOnce(&Cluster)) -> bool {
    let count = || cluster.ensemble.counts().get(what).copied();
    let before = count();
    act(cluster);
    count() != before
}
