//! The scenarios. Each defines a cluster, the clients' work and the faults.

mod backups;
mod disks;
mod drills;
mod features;
mod jobs;
mod large;
mod neighbours;
mod paired;
mod regions;
mod replication;
mod splits;
mod tables;
mod transactions;
mod triggers;

use datanode::ReadMode;
use model::limits;

pub use self::drills::Drill;
use crate::backup_keys::Beginning;
use crate::fault::Kind;
use crate::network::Regions;
use crate::probe::Vouched;
use crate::rng::Rng;
use crate::workload::{Churn, Transactions, WorkTable, Workload};

/// Lower seeds pair no routers by chance. Searches for mutants use them, and many mutants need a
/// router that outlives a node, or still reaches one that is cut off from the others.
const FIRST_PAIRED_SEED: u64 = 1_000;

#[derive(Debug, Clone)]
pub struct Scenario {
    /// The name on the command line.
    pub name: &'static str,
    /// A short description.
    pub about: &'static str,
    /// The number of data nodes.
    pub nodes: u8,
    /// The number of routers.
    pub routers: u8,
    /// Each router shares the process of a data node, as far as there are nodes.
    pub is_paired: bool,
    /// `None`: all servers are near each other.
    pub regions: Option<Regions>,
    pub workload: Workload,
    /// A script that replaces the workload, and decides when faults happen.
    pub drill: Option<Drill>,
    /// The work of the clients that create and delete tables.
    pub churn: Churn,
    /// The duration of the faults, in simulated seconds.
    pub seconds: u64,
    /// The kinds of faults, with weights.
    pub faults: Vec<(Kind, u64)>,
    /// The average time between two faults, in milliseconds.
    pub fault_millis: u64,
    /// The factor by which faults last longer than usual.
    pub longer: u64,
    /// The size beyond which a group's log is compacted, in bytes.
    pub group_log_bytes: u64,
    /// The space for the change logs of a node, in bytes. `None`: more than a run can use.
    pub change_log_bytes: Option<u64>,
    /// `None`: the routers never get backup keys.
    pub backup_keys: Option<Beginning>,
    /// The interval at which the state store is made durable, in milliseconds.
    pub persist_millis: u64,
    /// The time after which routers recover a transaction that another router has not finished, in
    /// milliseconds. `None`: as in production.
    pub recovery_millis: Option<u64>,
    /// The time after which the replicas of an absent node are replaced, in milliseconds. `None`:
    /// as in production.
    pub replace_millis: Option<u64>,
    /// How leaders confirm consistent reads.
    pub read_mode: ReadMode,
    /// The faults go on until routers' vouchers have met each of these cases.
    pub must_vouch: &'static [Vouched],
    /// Only what clients see counts, not the invariants that look into the nodes.
    pub clients_only: bool,
}

impl Scenario {
    /// Whether the cluster is too large for checks at each turn. It then has zones, and a fixed
    /// course instead of random faults.
    pub fn is_large(&self) -> bool {
        self.nodes >= 100
    }

    pub fn has_fault(&self, kind: Kind) -> bool {
        let mut faults = self.faults.iter();
        faults.any(|&(listed, weight)| listed == kind && weight > 0)
    }

    /// Whether some clients must be served in a fixed time.
    pub fn is_timed(&self) -> bool {
        let work = &self.workload;
        work.pulses
            || work.longest_write.is_some()
            || work.index_lookups > 0.0
            || work.purged_items > 0
            || work.neighbours
            || work.course.is_some()
            || self.drill.is_some()
            || self.is_large()
    }

    /// Pairs the routers in half of the seeds. Timed clients count on their routers, so these must not
    /// get the faults of nodes.
    #[must_use]
    pub fn drawn(mut self, seed: u64) -> Self {
        if seed >= FIRST_PAIRED_SEED && !self.is_timed() {
            self.is_paired |= Rng::new(seed, "pairs").chance(0.5);
        }
        self
    }

    /// How long shards may refuse writes after the last fault because of clock faults, in
    /// milliseconds.
    ///
    /// If a leader's clock leaps ahead, it may forget requests with timestamps in the accepted
    /// future. Its shard then refuses writes until that time has come. If all clocks were ahead,
    /// this lasts for as long as shards remember requests, or twice as long if the leadership
    /// moves. For a single shard, it is enough if its leader and one router have the same wrong
    /// time.
    pub fn clocks_refuse_millis(&self) -> u64 {
        let has = |kinds: &[Kind]| kinds.iter().any(|kind| self.has_fault(*kind));
        if has(&[Kind::WrongTime, Kind::BriefWrongTime])
            || has(&[Kind::NodeHour]) && has(&[Kind::RouterHour])
        {
            2 * limits::REQUEST_WINDOW_MILLIS
        } else if has(&[Kind::ClockLeap, Kind::NodeHour, Kind::FirstNodeDay]) {
            limits::MAX_CLOCK_AHEAD_MILLIS
        } else {
            0
        }
    }
}

pub fn all() -> Vec<Scenario> {
    vec![
        everything(),
        replication::elections(),
        replication::compaction(),
        replication::restarts(),
        replication::cuts(),
        replication::figure_8(),
        replication::stale_leaders(),
        tables::tables(),
        tables::churn(),
        tables::old_caches(),
        disks::disks(),
        disks::lost_log(),
        disks::bad_blocks(),
        tables::old_backup(),
        tables::operators(),
        transactions::transactions(),
        transactions::bank(),
        transactions::long_outage(),
        transactions::impatient(),
        transactions::lost_entries(),
        transactions::restored_entries(),
        transactions::snapshots(),
        transactions::lost_snapshots(),
        transactions::absences(),
        transactions::apart(),
        transactions::dropped(),
        transactions::clocks(),
        transactions::items(),
        replication::idle(),
        calm(),
        replication::leases(),
        replication::moves(),
        replication::busy_moves(),
        replication::calm_moves(),
        disks::one_node(),
        disks::wrong_clock(),
        disks::large_values(),
        disks::all_nodes(),
        disks::no_zookeeper(),
        features::indexes(),
        features::expiry(),
        features::proofs(),
        features::index_outage(),
        features::lost_features(),
        features::full_streams(),
        jobs::jobs(),
        jobs::export_chains(),
        backups::backups(),
        backups::backup_races(),
        backups::backup_clocks(),
        backups::last_writes(),
        backups::forks(),
        backups::hand_overs(),
        backups::old_archives(),
        backups::recovered_archives(),
        backups::backup_keys(),
        backups::backup_keys_splits(),
        splits::splits(),
        splits::split_races(),
        splits::calm_splits(),
        splits::lost_splits(),
        splits::split_recovery(),
        splits::split_space(),
        splits::split_streams(),
        splits::closing_shards(),
        splits::closing_recovery(),
        neighbours::neighbours(),
        triggers::triggers(),
        regions::regions(),
        regions::region_reads(),
        regions::region_pulses(),
        regions::round_trips(),
        regions::full_link(),
        regions::far_home(),
        drills::backlogs(),
        drills::busy_expiry(),
        drills::short_absence(),
        drills::long_absence(),
        drills::full_link_index(),
        drills::full_link_backfill(),
        drills::full_link_restore(),
        drills::full_link_trigger(),
        drills::cut_link(),
        drills::stopping(),
        drills::sick_disks(),
        drills::sick_stops(),
        drills::widening(),
        paired::servers(),
        paired::vouchers(),
        paired::vouchers_in_moves(),
        paired::vouchers_in_splits(),
        paired::vouchers_in_upgrade(),
        paired::sick_followers(),
        large::hundred_nodes(),
        large::hundred_nodes_busy(),
    ]
}

/// The scenario with this name.
pub fn named(name: &str) -> Option<Scenario> {
    all().into_iter().find(|scenario| scenario.name == name)
}

fn table(name: &str, shards: u32) -> WorkTable {
    WorkTable {
        name: name.to_owned(),
        shards,
        replicas: 3,
    }
}

fn base(name: &'static str, about: &'static str) -> Scenario {
    Scenario {
        name,
        about,
        nodes: 3,
        routers: 2,
        is_paired: false,
        regions: None,
        drill: None,
        workload: Workload {
            tables: vec![table("work", 8)],
            clients: 8,
            has_readers: false,
            keys: 24,
            apart: false,
            think_millis: 100,
            value_bytes: 400,
            deletes: 0.08,
            puts: 0.40,
            batches: 0.04,
            eventual: 0.25,
            scans: 0.0,
            items: 0.0,
            thing_writers: 0,
            thing_millis: 150,
            index_lookups: 0.0,
            proofs: false,
            early_expiry_seconds: 0,
            splits: None,
            diary: false,
            links: None,
            purged_items: 0,
            audits_batches: false,
            backups: None,
            jobs: None,
            neighbours: false,
            course: None,
            counter_writers: 0,
            churners: 0,
            transactions: Transactions::default(),
            tellers: 0,
            accounts: 0,
            doors: 0,
            door_millis: 250,
            pulses: false,
            audits_presence: false,
            longest_write: None,
        },
        churn: Churn {
            shards: 3,
            names: 2,
            races: 0.2,
            transactions: 0.0,
        },
        seconds: 60,
        faults: Vec::new(),
        fault_millis: 800,
        longer: 1,
        group_log_bytes: 96 << 10,
        change_log_bytes: None,
        backup_keys: None,
        persist_millis: 1_000,
        recovery_millis: None,
        replace_millis: None,
        read_mode: ReadMode::Quorum,
        must_vouch: &[],
        clients_only: false,
    }
}

fn everything() -> Scenario {
    let weight = |kind: &Kind| match kind {
        // These faults have their own scenarios, because they have lasting effects: a node that
        // serves nothing any more, a table that can't be used, lost ledger entries that are
        // harmless only with correct clocks, or tokens forgotten by a clock that is far ahead.
        Kind::LoseLog | Kind::DamageLog | Kind::MoveReplicas | Kind::RestoreTable
        | Kind::HoleInOne | Kind::HolesInTwo | Kind::HolesInAll | Kind::WrongContent
        | Kind::HideTable
        | Kind::ResetTable
        | Kind::LoseTable
        | Kind::LoseAndDelete
        | Kind::LoseIndexed
        | Kind::ForgetNode
        | Kind::LoseEntries
        | Kind::RestoreEntries
        | Kind::RouterHour
        | Kind::FirstNodeDay
        | Kind::NodeBehind
        | Kind::IndexOutage
        | Kind::NearlyFullDisks
        | Kind::FailedStoresInOutage
        | Kind::LongOutage
        | Kind::WrongTime
        // Only for backups.
        | Kind::ClockSkew
        | Kind::BriefWrongTime
        | Kind::SlowBackupStore
        | Kind::FlakyBackupStore
        | Kind::LateBackupStore
        | Kind::AbsentBackupStore
        | Kind::NewBackupKey
        | Kind::WrongBackupKeys
        | Kind::DelayPhases
        | Kind::RestoreArchives
        | Kind::RecoverShard
        // Only for splits.
        | Kind::LoseAnswersInSplit
        | Kind::PowerInSplit
        | Kind::NodeMissesSplit
        | Kind::RoutersDieInSplit
        | Kind::OutageInSplit
        | Kind::RecoverInSplit
        | Kind::FullDiskInSplit
        | Kind::RecoverChild
        // Only for regions.
        | Kind::CutRegion
        | Kind::PowerRegion
        | Kind::StallConnections
        // Only for vouchers.
        | Kind::StrandLeader
        | Kind::StrandInMove
        | Kind::StrandInSplit
        | Kind::Upgrade
        // Only for nodes with leases.
        | Kind::SlightDrift
        | Kind::PauseBehindCut
        | Kind::RestartBehindCut
        | Kind::StopBehindCut => 0,
        Kind::PowerAll
        | Kind::KillAll
        | Kind::CutMajority
        | Kind::HuntLeaders
        | Kind::CutCoordinationWidely
        | Kind::FullDisks
        | Kind::FailedStores
        | Kind::HungDisks
        | Kind::StopCoordination => 1,
        _ => 3,
    };
    Scenario {
        workload: Workload {
            churners: 1,
            puts: 0.36,
            scans: 0.02,
            items: 0.12,
            think_millis: 70,
            transactions: Transactions {
                puts: 0.06,
                gets: 0.04,
                items: 3,
                conditions: 0.1,
                tokens: 0.2,
            },
            ..base("", "").workload
        },
        churn: Churn {
            transactions: 0.2,
            ..base("", "").churn
        },
        faults: Kind::ALL.iter().map(|kind| (*kind, weight(kind))).collect(),
        // Some faults find no target. The goal is one effective fault per second.
        fault_millis: 680,
        ..base(
            "everything",
            "puts, gets, deletes, scans, transactions and a table that comes and goes, under every fault",
        )
    }
}

fn calm() -> Scenario {
    base("calm", "nothing goes wrong")
}

/// All scenarios but those that simulate ten minutes or more. These run only by name.
pub fn short() -> Vec<Scenario> {
    all().into_iter().filter(|it| it.seconds < 600).collect()
}

/// The scenario that a seed selects: the short ones take turns.
pub fn of_seed(seed: u64) -> Scenario {
    let mut short = short();
    short.swap_remove((seed % short.len() as u64) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_later_seeds_pair_routers_unless_clients_are_timed() {
        let paired = |name, from: u64| {
            let scenario = named(name).unwrap();
            let seeds = from..from + 1_000;
            seeds
                .filter(|&it| scenario.clone().drawn(it).is_paired)
                .count()
        };
        assert_eq!(paired("cuts", 0), 0);
        assert!((400..600).contains(&paired("cuts", 1_000)));
        assert_eq!(paired("one-node", 1_000), 0);
        assert_eq!(paired("servers", 0), 1_000);
        assert_eq!(paired("servers", 1_000), 1_000);
    }
}
