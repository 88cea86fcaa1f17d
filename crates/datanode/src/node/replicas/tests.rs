use std::path::Path;

use environment::Environment;
use futures::FutureExt;
use raft::Membership;
use storage::disk::SimDisk;
use storage::log::{Log, LogOptions};
use storage::meta::ShardMeta;
use storage::state::MemoryStore;

use super::*;
use crate::operation::Request;
use crate::replica_readers::ReplicaReaders;
use crate::runtime::{Parts, Transport, Workers};
use crate::worker::SendSnapshot;

const OWN: NodeId = NodeId(1);
const TABLE: TableId = TableId(7);

struct Nowhere;

impl Transport for Nowhere {
    fn send(&self, _: NodeId, _: Vec<(ShardId, crate::wire::PeerMessage)>) {}
    fn forward(&self, _: NodeId, _: Request) {}
    fn send_snapshot(&self, _: SendSnapshot) {}
}

fn replicas(store: &MemoryStore) -> Replicas {
    let tuning = Tuning::default();
    let environment = Environment::default();
    let disk = Arc::new(SimDisk::new());
    let (log, _) = Log::open(disk, Path::new("/log"), LogOptions::default()).unwrap();
    let workers = Workers::new(&tuning);
    let failed = Failed::default();
    let (clock, offload) = (environment.clock.clone(), environment.offload);
    let store: Arc<dyn StateStore> = Arc::new(store.clone());
    let reader = log.reader();
    let parts = Parts {
        node: OWN,
        tuning: tuning.clone(),
        environment,
        log,
        store: store.clone(),
        readers: ReplicaReaders::default(),
        failed: failed.clone(),
        probe: None,
    };
    let transport: Arc<dyn Transport> = Arc::new(Nowhere);
    let runtime = Runtime::start(parts, workers.clone(), &transport).unwrap();
    let hands = Hands {
        readers: ReplicaReaders::default(),
        node: OWN,
        tuning,
        store,
        runtime: Arc::new(runtime),
        log: reader,
        workers,
        clock,
        offload,
        quarantined: Arc::default(),
        expected: Arc::default(),
        settings: Arc::default(),
        failed,
    };
    Replicas::new(hands, BTreeMap::new())
}

fn listed() -> Wanted {
    let nodes = vec![OWN, NodeId(2), NodeId(3)];
    let table = Table::new(TABLE, "people".parse().unwrap(), vec![nodes]);
    Wanted {
        tables: [(TABLE, table.into())].into(),
        ..Wanted::default()
    }
}

/// The store fails while the first record of a replica is made durable. The record may still exist
/// after the next start, when no tombstone would remove it any more. So the destruction must not be
/// confirmed before that.
#[tokio::test]
async fn what_could_not_be_made_durable_is_not_confirmed_as_destroyed() {
    let store = MemoryStore::new();
    let mut replicas = replicas(&store);
    let listed = listed();
    let wanted = replicas.plan(&listed, Scope::All);
    store.fail_next_persist("injected");
    let made = replicas.carry_out(&wanted, &listed.tables).await;
    assert!(made.is_err());
    assert!(replicas.hands.failed.get().is_some());
    let tombstoned = Wanted {
        tombstones: [TABLE].into(),
        ..Wanted::default()
    };
    let wanted = replicas.plan(&tombstoned, Scope::All);
    let destroyed = replicas.carry_out(&wanted, &BTreeMap::new()).await;
    assert!(destroyed.is_err(), "the store is out of service");
    assert_eq!(replicas.of_table(TABLE).len(), 1);
    replicas.hands.runtime.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_newest_settings_are_stored_as_long_as_their_table() {
    let store = MemoryStore::new();
    let mut replicas = replicas(&store);
    let mut listed = listed();
    // The version in ZooKeeper, and the newer one that the node reports.
    for (version, newer) in [(0, None), (5, None), (0, Some(5)), (6, None), (5, Some(6))] {
        Arc::make_mut(listed.tables.get_mut(&TABLE).unwrap()).settings_version = version;
        let wanted = replicas.plan(&listed, Scope::All);
        // As after a restart.
        replicas.settings = None;
        replicas.carry_out(&wanted, &listed.tables).await.unwrap();
        let reported = replicas.hands.settings.describe(None);
        assert_eq!(reported.first().map(|it| it.version), newer);
    }
    let shards = storage::snapshot::stored_shards(&*store.view()).unwrap();
    assert_eq!(shards.len(), 1);
    let tombstoned = Wanted {
        tombstones: [TABLE].into(),
        ..Wanted::default()
    };
    let wanted = replicas.plan(&tombstoned, Scope::All);
    replicas.carry_out(&wanted, &BTreeMap::new()).await.unwrap();
    assert_eq!(store.get(&Key::Settings(TABLE).encode()).unwrap(), None);
    replicas.hands.runtime.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_destroyed_replica_counts_only_if_its_table_is_listed_again() {
    let mut replicas = replicas(&MemoryStore::new());
    let listed = listed();
    let wanted = plan(OWN, &listed, &BTreeMap::new());
    replicas.carry_out(&wanted, &listed.tables).await.unwrap();
    replicas.destroy(&wanted.create).await.unwrap();
    assert_eq!(
        replicas.standings(&BTreeMap::new(), &Scope::All),
        BTreeMap::new()
    );
    let standings = replicas
        .standings(&listed.tables, &Scope::All)
        .into_values();
    assert_eq!(standings.collect::<Vec<_>>(), [Standing::Destroyed]);
    replicas.hands.runtime.stop();
}

#[tokio::test]
async fn a_plan_leaves_the_tables_outside_its_scope_alone() {
    let mut replicas = replicas(&MemoryStore::new());
    let (mut listed, other) = (listed(), TableId(8));
    let table = Arc::make_mut(listed.tables.get_mut(&TABLE).unwrap());
    table.settings_version = 5;
    let table = Table {
        id: other,
        ..table.clone()
    };
    listed.tables.insert(other, table.into());
    let lost = Wanted::default();
    let tombstoned = Wanted {
        tombstones: [TABLE, other].into(),
        ..Wanted::default()
    };
    // The replicas that are created and in quarantine, the confirmed tables, the stored settings.
    for (wanted, changed, expected) in [
        (&listed, TABLE, (1, 0, 0, 1)),
        (&listed, other, (1, 0, 0, 2)),
        (&lost, TABLE, (0, 1, 0, 2)),
        (&lost, other, (0, 2, 0, 2)),
        (&listed, TABLE, (0, 1, 0, 2)),
        (&tombstoned, other, (0, 0, 1, 1)),
    ] {
        let plan = replicas.plan(wanted, Scope::Tables([changed].into()));
        replicas.carry_out(&plan, &wanted.tables).await.unwrap();
        let quarantined = replicas.hands.quarantined.count();
        let settings = replicas.settings.as_ref().unwrap().len();
        let found = (plan.create.len(), quarantined, plan.confirm.len(), settings);
        assert_eq!(found, expected, "{plan:?}");
    }
    assert_eq!(replicas.tables(), [TABLE].into());
    replicas.hands.runtime.stop();
}

/// Receives a snapshot of a group with these members into a generation that is not in use.
fn received(store: &MemoryStore, shard: ShardId, members: &[u64], version: u64) -> u32 {
    let membership = Membership {
        version,
        ..Membership::new(members.iter().copied().map(ReplicaId))
    };
    let meta = ShardMeta {
        applied_index: 7,
        applied_term: 2,
        configuration: membership.encode(),
        ..ShardMeta::default()
    };
    let generation = version as u32;
    let mut batch = Batch::new();
    batch.put(Key::Meta { shard, generation }.encode(), meta.encode());
    store.write(batch).unwrap();
    generation
}

#[test]
fn only_a_snapshot_that_knows_an_expected_replica_creates_it() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let store = MemoryStore::new();
        let mut replicas = replicas(&store);
        let (shard, table) = (
            ShardId {
                table: TABLE,
                number: 0,
            },
            &listed().tables[&TABLE],
        );
        let older = replicas.expect(shard, 3, table).await.unwrap().unwrap();
        assert_eq!(replicas.expect(shard, 3, table).await, Ok(Some(older)));
        let replica = replicas.expect(shard, 4, table).await.unwrap().unwrap();
        assert_ne!(replica, older, "an id enters a group at one version only");
        assert_eq!(replicas.expect(shard, 3, table).await, Ok(None));

        let snapshot = |replica, generation| FirstSnapshot {
            shard,
            replica,
            generation,
            term: Term(3),
        };
        let before = received(&store, shard, &[2, 3, 4], 4);
        let created = replicas.create_from(snapshot(replica, before)).await;
        assert_eq!(created, Ok(None), "it could believe that it was removed");
        let after = received(&store, shard, &[2, 3, 4, replica.0], 5);
        let created = replicas.create_from(snapshot(older, after)).await;
        assert_eq!(created, Ok(None));
        let created = replicas.create_from(snapshot(replica, after)).await;
        assert_eq!(created, Ok(Some(Index(7))));
        assert_eq!(
            replicas.standings(&BTreeMap::new(), &Scope::All)[&shard],
            Standing::Running
        );
        assert_eq!(
            replicas.expect(shard, 6, table).await,
            Ok(None),
            "it has one"
        );
        replicas.hands.runtime.stop();
    });
}

#[tokio::test]
async fn a_replica_is_not_gone_before_its_applier_has_finished() {
    let mut replicas = replicas(&MemoryStore::new());
    let listed = listed();
    let wanted = replicas.plan(&listed, Scope::All);
    replicas.carry_out(&wanted, &listed.tables).await.unwrap();
    let shard = *wanted.create.first().unwrap();
    let workers = replicas.hands.workers.clone();
    let (resume, paused) = std::sync::mpsc::channel::<()>();
    let slow_job = ApplyJob::Close {
        shard: ShardId { number: 1, ..shard },
        answer: Box::new(move |()| paused.recv().unwrap_or_default()),
    };
    workers.apply(shard, slow_job);

    let mut leaving = Box::pin(replicas.leave_worker(shard));
    assert!((&mut leaving).now_or_never().is_none());
    assert!(workers.describe(None).await.is_empty());
    assert!((&mut leaving).now_or_never().is_none());
    drop(resume);
    leaving.await;
    replicas.hands.runtime.stop();
}

/// Otherwise the node would build them again, and they would forget their votes.
#[tokio::test]
async fn children_that_run_after_a_split_survive_a_power_failure() {
    let store = MemoryStore::new();
    let mut replicas = replicas(&store);
    replicas.hands.offload = environment::Offload::Inline;
    let listed = listed();
    let wanted = plan(OWN, &listed, &BTreeMap::new());
    replicas.carry_out(&wanted, &listed.tables).await.unwrap();
    let parent = *wanted.create.first().unwrap();
    let children = replicas.claim_children(parent).map(Option::unwrap);
    let record = replicas.record(parent, &listed.tables[&TABLE]).unwrap();
    let built = children.map(|child| {
        let generation = received(&store, child, &[1, 2, 3], 1);
        let complete = Complete {
            record: record.clone(),
            generation,
            meta: meta_of(&*store.view(), child, generation).unwrap().unwrap(),
            term: Term(0),
        };
        (child, complete)
    });
    replicas.host(built.into()).await.unwrap();
    store.crash();
    replicas.hands.runtime.stop();
    for child in children {
        let stored = store.get(&Key::Replica(child).encode()).unwrap().unwrap();
        assert_eq!(
            ReplicaRecord::decode(&stored).unwrap().state,
            ReplicaState::Hosted
        );
    }
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    use mutants::{Mutant, is_noticed};
    let durable = children_that_run_after_a_split_survive_a_power_failure;
    assert!(is_noticed(Mutant("ChildRunsBeforeDurable"), durable));
    let scoped = a_plan_leaves_the_tables_outside_its_scope_alone;
    assert!(is_noticed(Mutant("PlanBeyondScope"), scoped));
    let waits = a_replica_is_not_gone_before_its_applier_has_finished;
    assert!(is_noticed(Mutant("CompletionForSuccessor"), waits));
    for mutant in [
        Mutant("FirstSnapshotBeforeEntry"),
        Mutant("WithdrawnIdReturns"),
        Mutant("ReplicaIdIsNodeId"),
    ] {
        assert!(
            is_noticed(
                mutant,
                only_a_snapshot_that_knows_an_expected_replica_creates_it
            ),
            "{mutant}"
        );
    }
}
