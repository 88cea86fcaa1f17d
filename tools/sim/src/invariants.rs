//! The invariants that must hold at every moment, one per file.
//!
//! | property | source | checked |
//! |---|---|---|
//! | `election_safety` | Raft §5.2 | every turn |
//! | `one_vote` | Raft §5.2, §5.4 | every vote sent |
//! | `leader_append_only` | Raft §5.3 | every log write |
//! | `log_matching` | Raft §5.3 | every log write |
//! | `leader_completeness` | Raft §5.4 | every leader's first turn |
//! | `state_machine_safety` | Raft §5.4.3 | every applied entry |
//! | `acknowledged_is_durable` | Raft §5.3, figure 2 | every crash, every start of a node |
//! | `applied_with_data` | etcd 3.5's data inconsistency | every crash, every five seconds, after settling |
//! | `replicas_equal` | state machine replication | every crash, every five seconds, after settling |
//! | `members` | Raft §6; thesis, 4 | every turn; against ZooKeeper several times per second |
//! | `replicas_run` | replicas don't stop without a reason | every turn |
//! | `quiesced_level` | CockroachDB's quiescence | every turn |
//! | `vouchers_current` | reads without a round | every turn, if routers are paired |
//! | `bounded` | limits of memory and log | memory: every turn; log size: every crash, every five seconds, after settling |
//! | `available_has_led`, `deletion_is_final` | tables | several times per second |
//! | `no_orphans`, `no_residue` | tables | after settling |
//! | `decided_once` | transactions, ATC 2023 §4 | every applied entry |
//! | `no_intents` | transactions | after settling |
//! | `indexes` | global indexes | every crash, every five seconds |
//! | `timestamps` | transactions, ATC 2023 §4.2 | every crash, every five seconds |
//! | `placeholders` | transactions | every crash, every five seconds |
//! | `one_owner` | splits | every applied entry; the hashes of items every five seconds |
//! | `children_equal_parent` | splits | every start of a child, every crash |
//! | `cut_only_when_short` | streams | several times per second |
//!
//! A cluster has settled when all faults are over and all work is done.
//!
//! The crate `history` checks the properties of the clients' history, such as durability of
//! confirmed writes and linearizability. The module [`archives`](crate::archives) checks backups.

mod acknowledged_is_durable;
mod applied_with_data;
mod available_has_led;
mod bounded;
mod children_equal_parent;
mod cut_only_when_short;
mod decided_once;
mod deletion_is_final;
mod election_safety;
mod found;
mod indexes;
mod leader_append_only;
mod leader_completeness;
mod log_matching;
mod members;
mod no_intents;
mod no_orphans;
mod no_residue;
mod one_owner;
mod one_vote;
mod placeholders;
mod quiesced_level;
mod replicas_equal;
mod replicas_run;
mod state_machine_safety;
mod stored;
mod timestamps;
mod vouchers_current;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use datanode::worker::{Outputs, Worker};
use locks::Mutex;
use model::{NodeId, ShardId, Table, TableId};
use storage::disk::SimDisk;
use storage::state::MemoryStore;

pub(crate) use self::applied_with_data::copy_in;
pub use self::bounded::Bounds;
pub use self::cut_only_when_short::CutOnlyWhenShort;
pub use self::decided_once::Commits;
pub use self::found::FoundLog;
pub(crate) use self::found::{records, records_at_rest};
pub(crate) use self::no_intents::{intents, ledger_entries};
pub(crate) use self::stored::name_of;
pub use self::vouchers_current::VouchersAreCurrent;
use crate::network::HostId;
use crate::znodes::tables_of;

/// One turn of a node's worker, before the node carries out its outputs.
pub struct Turn<'a> {
    /// The host on which the node runs.
    pub host: HostId,
    pub node: NodeId,
    /// The number of the process, to tell apart the processes of one host.
    pub process: u64,
    pub worker: &'a Worker,
    /// The outputs of the turn.
    pub outputs: &'a Outputs,
    /// The vouchers that the worker has published, this turn included.
    pub published: &'a BTreeMap<ShardId, raft::Voucher>,
    /// The node's state store.
    pub store: &'a MemoryStore,
    /// Whether a disk fault has hit this process.
    pub disks_failed: bool,
}

/// The storage of a node.
pub struct Disks<'a> {
    pub host: HostId,
    /// The disk with the log and the identity.
    pub disk: &'a SimDisk,
    pub store: &'a MemoryStore,
}

/// A settled cluster: all faults are over and all work is done.
pub struct Rest<'a> {
    /// The disks of all nodes, with the content of their logs.
    pub nodes: &'a [(Disks<'a>, FoundLog)],
    /// The content of ZooKeeper.
    pub tree: &'a BTreeMap<String, coordination::Znode>,
}

pub trait Invariant: Send {
    /// The name for reports.
    fn name(&self) -> &'static str;

    /// Checks a turn.
    fn turned(&mut self, _turn: &Turn<'_>) -> Result<(), String> {
        Ok(())
    }

    /// Checks a node's disks: after a crash, and at regular intervals.
    fn disks(&mut self, _disks: &Disks<'_>) -> Result<(), String> {
        Ok(())
    }

    /// Checks the disks of all nodes, several times per second.
    fn all_disks(&mut self, _nodes: &[Disks<'_>]) -> Result<(), String> {
        Ok(())
    }

    /// Checks a node's disks after its process has ended and non-durable data is lost. The next
    /// process has not started yet and will find this state.
    fn crashed(&mut self, _disks: &Disks<'_>, _log: &FoundLog) -> Result<(), String> {
        Ok(())
    }

    /// A node's process has ended by itself. For `disks_failed` see [`Turn`].
    fn ended(&mut self, _host: HostId, _reason: &str, _disks_failed: bool) -> Result<(), String> {
        Ok(())
    }

    /// These replicas have lost their logs, and must not run from now on.
    fn log_lost(&mut self, _host: HostId, _shards: &BTreeSet<ShardId>) {}

    /// ZooKeeper loses this table's record, or gets an older one.
    fn table_restored(&mut self, _table: TableId) {}

    /// ZooKeeper gets an older entry of the ledger.
    fn ledger_restored(&mut self) {}

    /// Checks the tables in ZooKeeper, several times per second.
    fn tables(&mut self, _tables: &[Table]) -> Result<(), String> {
        Ok(())
    }

    /// Checks the settled cluster.
    fn at_rest(&mut self, _rest: &Rest<'_>) -> Result<(), String> {
        Ok(())
    }
}

/// A violated invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broken {
    pub property: &'static str,
    /// What was observed.
    pub detail: String,
}

/// All invariants. Clones share their state.
#[derive(Clone)]
pub struct Invariants {
    state: Arc<Mutex<State>>,
}

struct State {
    all: Vec<Box<dyn Invariant>>,
    ignored: bool,
    broken: Option<Broken>,
    commits: Commits,
    restored: BTreeSet<TableId>,
}

impl Invariants {
    /// Creates all invariants. `bounds` limits what a node may use. If `ignored`, they still
    /// observe the run, but report nothing.
    pub fn new(bounds: Bounds, ignored: bool) -> Self {
        let commits = Commits::default();
        let all: Vec<Box<dyn Invariant>> = vec![
            Box::new(members::UncreatedAreSilent),
            Box::new(members::ConfigurationsMeet::default()),
            Box::new(members::IdsAreUsedOnce::default()),
            Box::new(members::RowsCoverVoters::default()),
            Box::new(members::MembersStay::default()),
            Box::new(election_safety::ElectionSafety::default()),
            Box::new(one_vote::OneVote::default()),
            Box::new(leader_append_only::LeaderAppendOnly::default()),
            Box::new(log_matching::LogMatching::default()),
            Box::new(leader_completeness::LeaderCompleteness::default()),
            Box::new(quiesced_level::QuiescedAreLevel),
            Box::new(state_machine_safety::StateMachineSafety::default()),
            Box::new(acknowledged_is_durable::AcknowledgedIsDurable::default()),
            Box::new(applied_with_data::AppliedWithData),
            Box::new(replicas_equal::ReplicasEqual::default()),
            Box::new(replicas_run::ReplicasRun::default()),
            Box::new(bounded::Bounded::new(bounds)),
            Box::new(available_has_led::AvailableHasLed::default()),
            Box::new(deletion_is_final::DeletionIsFinal::default()),
            Box::new(no_orphans::NoOrphans::default()),
            Box::new(no_residue::NoResidue),
            Box::new(decided_once::DecidedOnce::new(commits.clone())),
            Box::new(no_intents::NoIntents),
            Box::new(timestamps::Timestamps::default()),
            Box::new(indexes::Indexes::default()),
            Box::new(placeholders::Placeholders),
        ];
        let state = State {
            all,
            ignored,
            broken: None,
            commits,
            restored: BTreeSet::new(),
        };
        Self {
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// Adds an invariant that only some scenarios need.
    pub fn add(&self, invariant: impl Invariant + 'static) {
        self.state.lock().all.push(Box::new(invariant));
    }

    /// Adds the invariants of splits.
    pub fn check_splits(&self) {
        let parents = one_owner::Parents::default();
        self.add(one_owner::OneOwner::new(Arc::clone(&parents)));
        self.add(children_equal_parent::ChildrenEqualParent::new(parents));
    }

    /// The first violation.
    pub fn broken(&self) -> Option<Broken> {
        self.state.lock().broken.clone()
    }

    /// The shards that have committed each transaction, as far as the invariants have seen it.
    pub fn commits(&self) -> Commits {
        self.state.lock().commits.clone()
    }

    /// See [`Invariant::turned`].
    pub fn turned(&self, turn: &Turn<'_>) {
        self.each(|invariant| invariant.turned(turn));
    }

    /// See [`Invariant::disks`].
    pub fn disks(&self, disks: &Disks<'_>) {
        self.each(|invariant| invariant.disks(disks));
    }

    /// See [`Invariant::all_disks`].
    pub fn all_disks(&self, nodes: &[Disks<'_>]) {
        self.each(|invariant| invariant.all_disks(nodes));
    }

    /// See [`Invariant::crashed`].
    pub fn crashed(&self, disks: &Disks<'_>, log: &FoundLog) {
        self.each(|invariant| invariant.crashed(disks, log));
    }

    /// See [`Invariant::ended`].
    pub fn ended(&self, host: HostId, reason: &str, disks_failed: bool) {
        self.each(|invariant| invariant.ended(host, reason, disks_failed));
    }

    /// See [`Invariant::log_lost`].
    pub fn log_lost(&self, host: HostId, shards: &BTreeSet<ShardId>) {
        self.each(|invariant| {
            invariant.log_lost(host, shards);
            Ok(())
        });
    }

    /// See [`Invariant::table_restored`].
    pub fn table_restored(&self, table: TableId) {
        self.state.lock().restored.insert(table);
        self.each(|invariant| {
            invariant.table_restored(table);
            Ok(())
        });
    }

    /// Whether that has ever happened to this table.
    pub fn is_restored(&self, table: TableId) -> bool {
        self.state.lock().restored.contains(&table)
    }

    /// See [`Invariant::ledger_restored`].
    pub fn ledger_restored(&self) {
        self.each(|invariant| {
            invariant.ledger_restored();
            Ok(())
        });
    }

    /// Reports a violation that none of the invariants covers.
    pub fn complain(&self, property: &'static str, detail: String) {
        let broken = Broken { property, detail };
        self.state.lock().broken.get_or_insert(broken);
    }

    /// See [`Invariant::tables`].
    pub fn tables(&self, tree: &BTreeMap<String, coordination::Znode>) {
        match tables_of(tree) {
            Ok(tables) => self.each(|invariant| invariant.tables(&tables)),
            Err(error) => self.complain("records-can-be-read", error),
        }
    }

    /// See [`Invariant::at_rest`].
    pub fn at_rest(&self, rest: &Rest<'_>) {
        self.each(|invariant| invariant.at_rest(rest));
    }

    fn each(&self, mut look: impl FnMut(&mut dyn Invariant) -> Result<(), String>) {
        let mut state = self.state.lock();
        let State {
            all,
            ignored,
            broken,
            ..
        } = &mut *state;
        for invariant in all {
            if let Err(detail) = look(&mut **invariant)
                && !*ignored
            {
                let property = invariant.name();
                broken.get_or_insert(Broken { property, detail });
            }
        }
    }
}

/// A hash of the bytes, for comparisons.
fn digest<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> u64 {
    let mut digest = 0xcbf2_9ce4_8422_2325_u64;
    for part in parts {
        for chunk in part.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            digest = (digest ^ u64::from_le_bytes(word)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            digest ^= digest >> 31;
        }
        digest = (digest ^ part.len() as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
    digest
}
