//! Recovers the replicas from the disk when a node starts.
//!
//! Three sources must agree: the replica records, the state, and the log.
//!
//! | record | log | state | result |
//! |---|---|---|---|
//! | hosted | exists | exists | the replica continues |
//! | hosted | missing, also after damage | | stopped: its votes could contradict earlier ones |
//! | hosted | | missing | stopped |
//! | hosted, and condemned because its content was wrong | | | stopped |
//! | building | | | created again, because it has never taken part |
//! | destroying | | | destroyed completely |
//! | destroyed | | | remembered; the only state can be the rest of an incoming snapshot, which `leftovers` removes |
//! | expected | | | the same, but the state of a stopped predecessor stays for `recover-shard`. The next snapshot creates the replica |
//! | none | exists | | the store was lost or is older than the log: the node does not start |
//!
//! If something can't be read because of missing file descriptors or a disk error, it does not
//! count as missing. The node then does not start, and may try again.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{NodeId, ShardId};
use raft::{HardState, Index, Replica, ReplicaId, Restored, Term};
use storage::Fault;
use storage::keys::{self, Key};
use storage::log::{LogEntry, LogError, LogReader, Read, RecoveredGroup};
use storage::meta::{Mismatch, ReplicaRecord, ReplicaState};
use storage::state::{StateStore, StoreError};

use crate::failure::Failed;
use crate::runtime::raft_entry;
use crate::tuning::Tuning;
use crate::wire;
use crate::worker::LogSize;
use shard::{Broken, StateMachine};

/// A replica that was found.
pub(super) struct Found {
    pub(super) record: ReplicaRecord,
    /// Set if the replica is hosted: it can run, or the reason why not.
    pub(super) replica: Option<Result<Ready, String>>,
}

/// A replica that can run.
pub(super) struct Ready {
    /// Its Raft core.
    pub(super) replica: Box<Replica>,
    pub(super) machine: Box<StateMachine>,
    pub(super) log_size: LogSize,
    pub(super) mismatch: Option<Mismatch>,
}

/// Why a replica, or the whole directory, can't be used.
#[derive(Debug)]
pub(super) struct Obstacle {
    pub(super) fault: Fault,
    pub(super) detail: String,
}

impl Obstacle {
    #[allow(clippy::needless_pass_by_value)] // As `map_err` gives it.
    fn damage(detail: impl ToString) -> Self {
        let (fault, detail) = (Fault::Damage, detail.to_string());
        Self { fault, detail }
    }
}

impl From<StoreError> for Obstacle {
    fn from(error: StoreError) -> Self {
        let (fault, detail) = (error.fault(), error.to_string());
        Self { fault, detail }
    }
}

impl From<LogError> for Obstacle {
    fn from(error: LogError) -> Self {
        let (fault, detail) = (error.fault(), error.to_string());
        Self { fault, detail }
    }
}

impl From<Broken> for Obstacle {
    fn from(broken: Broken) -> Self {
        match broken {
            Broken::Store(error) => error.into(),
            broken => Self::damage(broken),
        }
    }
}

/// Recovers all replicas. An earlier process may have made lease promises that last for up to
/// `promised_millis`.
///
/// Fails if the sources contradict each other in a way that makes the whole directory suspect. Also
/// fails if they can't be read for a reason that may pass, as determined by `failed`.
pub(super) fn recover(
    node: NodeId,
    tuning: &Tuning,
    promised_millis: u64,
    store: &Arc<dyn StateStore>,
    mut groups: BTreeMap<ShardId, RecoveredGroup>,
    reader: &LogReader,
    failed: &Failed,
) -> Result<BTreeMap<ShardId, Found>, Obstacle> {
    let records = read_records(&**store)?;
    if let Some(unknown) = groups.keys().find(|shard| !records.contains_key(shard)) {
        return Err(Obstacle::damage(format!(
            "the log has a replica of shard {unknown} that the state store does not have: the \
             store was lost or is older than the log"
        )));
    }
    let mut found = BTreeMap::new();
    for (shard, record) in records {
        let group = groups.remove(&shard);
        let readers = record.state == ReplicaState::Hosted;
        let id = wire::decode_id(record.replica, node);
        let condemned = record.condemned.clone();
        let condemned = condemned.filter(|_| !mutant!(CondemnedReplicaRuns));
        let restore = || match condemned {
            Some(detail) => Err(Obstacle::damage(detail)),
            None => restore(id, tuning, promised_millis, store, shard, group, reader),
        };
        let replica = match readers.then(restore) {
            Some(Err(obstacle)) if failed.may_pass(obstacle.fault) => return Err(obstacle),
            restored => restored.map(|ready| ready.map_err(|obstacle| obstacle.detail)),
        };
        found.insert(shard, Found { record, replica });
    }
    Ok(found)
}

fn read_records(store: &dyn StateStore) -> Result<BTreeMap<ShardId, ReplicaRecord>, Obstacle> {
    let mut records = BTreeMap::new();
    for entry in store.view().scan(&keys::replicas()) {
        let (key, value) = entry?;
        let key = Key::decode(&key).map_err(Obstacle::damage)?;
        let record = ReplicaRecord::decode(&value).map_err(Obstacle::damage)?;
        if let Key::Replica(shard) = key {
            records.insert(shard, record);
        }
    }
    Ok(records)
}

fn restore(
    id: ReplicaId,
    tuning: &Tuning,
    promised_millis: u64,
    store: &Arc<dyn StateStore>,
    shard: ShardId,
    group: Option<RecoveredGroup>,
    reader: &LogReader,
) -> Result<Ready, Obstacle> {
    let group = group.or_else(|| mutant!(RecoveryWithoutLog).then(RecoveredGroup::default));
    let missing = |what: &str| Obstacle::damage(format!("its {what} is missing"));
    let group = group.ok_or_else(|| missing("part of the log"))?;
    let machine = StateMachine::open(store.clone(), shard)?.ok_or_else(|| missing("state"))?;
    let meta = machine.meta();
    let (applied, applied_term) = (meta.applied_index, meta.applied_term);
    let membership = machine.membership()?;
    let (preceding_term, entries) =
        unapplied(shard, applied, group.preceding_term, group.entries, reader)?;
    let restored = Restored {
        hard_state: HardState {
            term: Term(group.term),
            vote: group.vote.map(ReplicaId),
        },
        snapshot: (Index(group.point.0), Term(group.point.1)),
        entries: entries
            .into_iter()
            .map(raft_entry)
            .collect::<Result<_, _>>()
            .map_err(Obstacle::damage)?,
        preceding_term: Term(preceding_term),
        applied: Index(applied),
        applied_term: Term(applied_term),
    };
    let mut config = tuning.raft(id, membership, shard);
    config.promises.earlier_millis = promised_millis;
    let replica = Replica::new(config, restored);
    let replica = Box::new(replica.map_err(Obstacle::damage)?);
    Ok(Ready {
        replica,
        machine: Box::new(machine),
        log_size: LogSize::of(reader, shard),
        mismatch: crate::content::record_of(&**store, shard)?.mismatch,
    })
}

/// Reads the end of a group's log, starting at the latest with the first entry that is not applied.
/// Also returns the term before it.
fn unapplied(
    shard: ShardId,
    applied: u64,
    preceding_term: u64,
    tail: Vec<LogEntry>,
    reader: &LogReader,
) -> Result<(u64, Vec<LogEntry>), Obstacle> {
    let Some(first) = tail
        .first()
        .map(|entry| entry.index)
        .filter(|first| *first > applied + 1)
    else {
        return Ok((preceding_term, tail));
    };
    let (mut preceding_term, mut entries) = (preceding_term, Vec::new());
    let mut next = applied + 1;
    while next < first {
        match reader.read(shard, next, READ_BYTES)? {
            // Entries that are not applied were purged. The Raft core will report the
            // contradiction.
            Read::Compacted => return Ok((preceding_term, tail)),
            Read::Entries {
                previous_term,
                entries: read,
            } => {
                if next == applied + 1 {
                    preceding_term = previous_term;
                }
                let read = read.into_iter().filter(|entry| entry.index < first);
                let before = entries.len();
                entries.extend(read);
                if entries.len() == before {
                    return Err(Obstacle::damage(format!(
                        "its log ends before entry {next} and goes on at {first}"
                    )));
                }
                next = entries.last().map_or(next, |entry| entry.index + 1);
            }
        }
    }
    entries.extend(tail);
    Ok((preceding_term, entries))
}

/// The number of bytes that are read from the log at a time.
const READ_BYTES: usize = 4 * 1024 * 1024;

#[cfg(test)]
pub(super) mod tests {
    use environment::SystemClock;
    use model::TableId;
    use storage::disk::RealDisk;
    use storage::log::{Log, LogOptions};
    use storage::state::{Batch, MemoryStore};

    use super::*;
    use crate::applier::Applier;
    use crate::replica_readers::ReplicaReaders;
    use crate::worker::ApplyJob;

    fn shard(number: u32) -> ShardId {
        ShardId {
            table: TableId(1),
            number,
        }
    }

    pub(in crate::node) fn record(state: ReplicaState) -> ReplicaRecord {
        ReplicaRecord {
            state,
            voters: vec![NodeId(1)],
            table_name: "people".parse().unwrap(),
            table_settings: model::TableSettings::default(),
            table_shards: 1,
            hashes: (0, u64::MAX),
            created_millis: 0,
            reserved: false,
            condemned: None,
            replica: 0,
            version: 0,
        }
    }

    #[test]
    fn a_replica_with_wrong_contents_stays_stopped_over_restarts() {
        let store: Arc<dyn StateStore> = Arc::new(MemoryStore::new());
        let machine = StateMachine::create(store.clone(), shard(0), vec![NodeId(1)]).unwrap();
        let mut batch = Batch::new();
        let readers = record(ReplicaState::Hosted);
        batch.put(Key::Replica(shard(0)).encode(), readers.encode());
        store.write(batch).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let disk = Arc::new(RealDisk);
        let (log, _) = Log::open(disk, dir.path(), LogOptions::default()).unwrap();
        let start = || {
            let groups = [(shard(0), RecoveredGroup::default())].into();
            let tuning = Tuning::default();
            let failed = Failed::new(false);
            let reader = log.reader();
            let found = recover(NodeId(1), &tuning, 0, &store, groups, &reader, &failed).unwrap();
            let replica = found.into_values().next().unwrap().replica.unwrap();
            replica.map(|_| ()).err()
        };
        assert_eq!(start(), None);
        let clock = Arc::new(SystemClock::default());
        let mut applier = Applier::new(
            store.clone(),
            ReplicaReaders::default(),
            clock,
            Failed::new(false),
        );
        let (shard, detail) = (shard(0), "its content differs".to_owned());
        let machine = Box::new(machine);
        applier.run([
            ApplyJob::Open { machine },
            ApplyJob::Condemn { shard, detail },
        ]);
        assert_eq!(start().as_deref(), Some("its content differs"));
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("CondemnedReplicaRuns"),
            a_replica_with_wrong_contents_stays_stopped_over_restarts
        ));
    }
}
