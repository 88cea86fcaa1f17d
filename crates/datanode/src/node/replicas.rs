//! Creates, starts, quarantines and destroys the replicas of a node.
//!
//! Each step is durable before the next one begins. So after a crash, the records show what remains
//! to be done:
//!
//! | creating with its table | creating from a snapshot | destroying |
//! |---|---|---|
//! | record: building | record: expected, with a new id | record: destroying |
//! | log: an empty group | state: received, but not in use | removed from its worker and its applier |
//! | state: empty | log: begins after the snapshot | log: group removed |
//! | record: hosted | record: hosted, and the state is in use | state: removed |
//! | added to its worker | added to its worker | record: destroyed, permanently |

mod children;
mod holes;
mod seed;
mod settings;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use environment::{Clock, Offload};
use model::{CollectTree as _, NodeId, ShardId, Table, TableId};
use raft::{HardState, Index, Replica, ReplicaId, Restored, Term};
use storage::keys::{self, Key};
use storage::log::{LogReader, Record};
use storage::meta::{ReplicaRecord, ReplicaState, ShardMeta};
use storage::snapshot::{destroy_shard, meta_of, select_generation};
use storage::state::{Batch, StateStore};
use tokio::sync::oneshot;

use super::plan::{Plan, Standing, Wanted, plan};
use super::recovery::{Found, Ready};
use crate::failure::Failed;
use crate::quarantine::{KeptOut, Quarantine};
use crate::replica_readers::ReplicaReaders;
use crate::runtime::{Runtime, Workers};
use crate::scope::{Scope, shards_of};
use crate::settings::{Records, Settings};
use crate::tables::TableMap;
use crate::tasks::{Expected, FirstSnapshot};
use crate::tuning::Tuning;
use crate::wire;
use crate::worker::{ApplyJob, Held as HeldState, Input, LogSize, has_seal_to_apply};
use shard::{Broken, StateMachine};

/// The reported problem of a replica that is still [`ReplicaState::Building`].
const HALF_MADE: &str = "its creation was never completed, so it has no data";

/// Nobody holds this lock while asking the coordination store.
pub(super) type SharedReplicas = Arc<tokio::sync::Mutex<Replicas>>;

/// A new replica whose state is stored, but not in use yet.
struct Complete {
    record: ReplicaRecord,
    generation: u32,
    meta: ShardMeta,
    /// It starts in this term or later.
    term: Term,
}

/// See the [module](self).
pub(super) struct Replicas {
    /// The children whose keys the splitter writes.
    claimed: [Option<ShardId>; 2],
    hands: Hands,
    held: BTreeMap<ShardId, Held>,
    /// The shards whose replica was destroyed. They stay for good, so they keep only their ids.
    destroyed: BTreeSet<ShardId>,
    /// The stored settings of tables. `None` until they are read.
    settings: Option<Arc<Records>>,
}

struct Held {
    standing: Standing,
    record: ReplicaRecord,
    /// A replica that was not started, or the reason why it can't run.
    dormant: Option<Result<Ready, String>>,
}

impl Held {
    /// Whether it is quarantined, or was not started since the node's start.
    fn is_kept_out(&self) -> bool {
        matches!(self.standing, Standing::Dormant | Standing::Quarantined)
    }
}

/// The parts of the node that creating and destroying replicas needs.
pub(super) struct Hands {
    pub(super) node: NodeId,
    pub(super) tuning: Tuning,
    pub(super) store: Arc<dyn StateStore>,
    pub(super) runtime: Arc<Runtime>,
    pub(super) log: LogReader,
    pub(super) workers: Workers,
    pub(super) readers: ReplicaReaders,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) offload: Offload,
    pub(super) quarantined: Arc<Quarantine>,
    pub(super) expected: Arc<Expected>,
    pub(super) settings: Arc<Settings>,
    /// Notified if the state store fails.
    pub(super) failed: Failed,
}

impl Replicas {
    pub(super) fn new(hands: Hands, found: BTreeMap<ShardId, Found>) -> Self {
        let mut destroyed = BTreeSet::new();
        let held = found.into_iter().filter_map(|(shard, found)| {
            let is_child = model::split::parent(shard.number).is_some();
            let standing = match found.record.state {
                ReplicaState::Hosted if is_child && mutant!(ChildMadeTwice) => Standing::HalfMade,
                ReplicaState::Building => Standing::HalfMade,
                ReplicaState::Hosted => Standing::Dormant,
                ReplicaState::Destroying => Standing::HalfDestroyed,
                ReplicaState::Destroyed => {
                    destroyed.insert(shard);
                    return None;
                }
                ReplicaState::Expected => Standing::Expected,
            };
            let Found { record, replica } = found;
            let held = Held {
                standing,
                record,
                dormant: replica,
            };
            Some((shard, held))
        });
        let replicas = Self {
            held: held.collect_tree(),
            destroyed,
            settings: None,
            claimed: [None; 2],
            hands,
        };
        replicas.publish_expected();
        replicas
    }

    /// Tells the receiver of snapshots which replicas wait for their first one.
    fn publish_expected(&self) {
        let held = self.held.iter();
        let expected = held.filter(|(_, held)| held.standing == Standing::Expected);
        let expected = expected.map(|(&shard, held)| {
            let ReplicaRecord {
                replica, version, ..
            } = held.record;
            (shard, (ReplicaId(replica), version))
        });
        self.hands.expected.set(expected.collect_tree());
    }

    /// Compares the replicas of these tables with what is wanted.
    pub(super) fn plan(&self, wanted: &Wanted, scope: Scope) -> Plan {
        // Both sides need the same scope. Otherwise replicas would seem to be missing, and empty
        // ones would replace them.
        let wanted = wanted.within(if mutant!(PlanBeyondScope) {
            &Scope::All
        } else {
            &scope
        });
        let held = self.standings(&wanted.tables, &scope);
        Plan {
            scope,
            ..plan(self.hands.node, &wanted, &held)
        }
    }

    /// What this node holds within the scope, and what it has destroyed of these tables.
    fn standings(&self, tables: &TableMap, scope: &Scope) -> BTreeMap<ShardId, Standing> {
        let destroyed = tables
            .keys()
            .flat_map(|&id| self.destroyed.range(shards_of(id)));
        let mut standings: BTreeMap<_, _> = destroyed
            .map(|&shard| (shard, Standing::Destroyed))
            .collect_tree();
        standings.extend(
            scope
                .select(&self.held)
                .map(|(&id, held)| (id, held.standing)),
        );
        standings
    }

    /// The tables of which this node holds anything.
    pub(super) fn tables(&self) -> BTreeSet<TableId> {
        self.held.keys().map(|shard| shard.table).collect_tree()
    }

    /// The shards of a table of which this node holds anything.
    pub(super) fn of_table(&self, table: TableId) -> BTreeSet<ShardId> {
        let held = self.held.range(shards_of(table));
        held.map(|(&shard, _)| shard).collect_tree()
    }

    /// Carries out a plan. After an error, the next plan contains the remaining actions.
    pub(super) async fn carry_out(&mut self, plan: &Plan, tables: &TableMap) -> Result<(), String> {
        self.destroy(&plan.destroy).await?;
        self.create(&plan.create, tables).await?;
        for &shard in &plan.start {
            self.start(shard);
        }
        for &shard in &plan.quarantine {
            self.keep_out(shard);
        }
        for &shard in &plan.give_up {
            self.give_up(shard).await?;
        }
        for &shard in &plan.seed {
            if let Some(table) = tables.get(&shard.table) {
                self.seed(shard, table).await?;
            }
        }
        if self.hands.tuning.hooks.is_some() {
            self.forget_removed(tables).await?;
        }
        self.read_settings().await?;
        self.hands.quarantined.set(&plan.scope, self.kept_out(plan));
        // The replicas serve without this, and the regular comparison tries again.
        if let Err(error) = self.record_settings(tables, &plan.scope).await {
            tracing::warn!(error, "can't record the settings of a table");
        }
        Ok(())
    }

    /// Drops the records of the destroyed replicas of removed tables, which would grow with each
    /// reset of a test. They guard against an old backup of ZooKeeper, which `local` and `dev` lack.
    async fn forget_removed(&mut self, tables: &TableMap) -> Result<(), String> {
        let mut batch = Batch::new();
        self.destroyed.retain(|&shard| {
            let is_listed = tables.contains_key(&shard.table);
            if !is_listed {
                batch.delete(Key::Replica(shard).encode());
            }
            is_listed
        });
        if batch.is_empty() {
            return Ok(());
        }
        self.blocking(move |store| Ok(store.write(batch)?)).await
    }

    /// The replicas in a plan's scope that are quarantined, not started, or reported as half made.
    fn kept_out(&self, plan: &Plan) -> BTreeMap<ShardId, KeptOut> {
        let held = plan.scope.select(&self.held).filter(|(shard, held)| {
            let reported = held.standing == Standing::HalfMade && plan.half_made.contains(shard);
            held.is_kept_out() || reported
        });
        let kept_out = held.map(|(&shard, held)| {
            let fault = match &held.dormant {
                Some(Err(broken)) => broken.clone(),
                _ if held.standing == Standing::HalfMade => HALF_MADE.to_owned(),
                _ => String::new(),
            };
            let ready = held.dormant.as_ref().and_then(|d| d.as_ref().ok());
            let kept_out = KeptOut {
                record: held.record.clone(),
                settings: self.settings_of(shard.table).cloned(),
                fault,
                seal_in_log: ready.is_some_and(|ready| has_seal_to_apply(&ready.replica)),
            };
            (shard, kept_out)
        });
        kept_out.collect_tree()
    }

    fn start(&mut self, shard: ShardId) {
        let Some(held) = self.held.get_mut(&shard) else {
            return;
        };
        self.hands.readers.splits().add_replica(shard, &held.record);
        match held.dormant.take() {
            Some(Ok(ready)) => join_worker(&self.hands, shard, ready),
            Some(Err(detail)) => self
                .hands
                .workers
                .send(shard, Input::AddStopped { shard, detail }),
            None => self.hands.workers.send(
                shard,
                Input::Quarantine {
                    shard,
                    quarantined: false,
                },
            ),
        }
        held.standing = Standing::Running;
    }

    fn keep_out(&mut self, shard: ShardId) {
        let Some(held) = self.held.get_mut(&shard) else {
            return;
        };
        tracing::warn!(
            %shard,
            table = %held.record.table_name,
            "a replica is quarantined: ZooKeeper does not list its shard"
        );
        self.hands.workers.send(
            shard,
            Input::Quarantine {
                shard,
                quarantined: true,
            },
        );
        held.standing = Standing::Quarantined;
    }

    async fn create(
        &mut self,
        shards: &BTreeSet<ShardId>,
        tables: &TableMap,
    ) -> Result<(), String> {
        let named = shards.iter().filter_map(|&shard| {
            let record = self.record(shard, tables.get(&shard.table)?)?;
            Some((shard, record))
        });
        let mut records: BTreeMap<ShardId, ReplicaRecord> = named.collect_tree();
        if records.is_empty() {
            return Ok(());
        }
        // A replica that is created late gets a log with items that are deleted already.
        let of_records = records.keys().filter_map(|shard| tables.get(&shard.table));
        let oldest = of_records.map(|it| it.created_millis).min();
        let erasure = &self.hands.readers.board().erasure;
        let _arriving = erasure.begin_arrival(oldest).await?;
        self.begin(&records).await?;
        let empty_groups = records.keys().flat_map(|&group| {
            // An earlier attempt may have left a group, which was never used.
            [
                Record::Forget { group },
                Record::HardState {
                    group,
                    term: 0,
                    vote: None,
                },
            ]
        });
        self.hands.runtime.write_log(empty_groups.collect()).await?;
        let machines = self.make_states(&records).await?;
        for record in records.values_mut() {
            record.state = ReplicaState::Hosted;
        }
        self.save(&records).await?;
        for (machine, (shard, record)) in machines.into_iter().zip(records) {
            self.run(shard, record, machine, Restored::default())?;
        }
        Ok(())
    }

    /// Records that the creation of replicas has begun.
    async fn begin(&mut self, records: &BTreeMap<ShardId, ReplicaRecord>) -> Result<(), String> {
        // Add them before they are saved. If saving fails, the records may still exist after the
        // next start. So their table must not be confirmed as destroyed until then.
        for (&shard, record) in records {
            let held = Held {
                standing: Standing::HalfMade,
                record: record.clone(),
                dormant: None,
            };
            self.held.insert(shard, held);
        }
        self.save(records).await
    }

    /// The record of a replica that is being created.
    fn record(&self, shard: ShardId, table: &Table) -> Option<ReplicaRecord> {
        let placed = table.shard(shard.number)?;
        Some(ReplicaRecord {
            state: ReplicaState::Building,
            voters: placed.nodes.clone(),
            table_name: table.name.clone(),
            table_settings: table.settings.clone(),
            table_shards: table.shards.len() as u32,
            hashes: (placed.range.first, placed.range.last),
            created_millis: self.hands.clock.now().wall_millis,
            reserved: false,
            condemned: None,
            replica: 0,
            version: 0,
        })
    }

    /// Starts a replica that was just created.
    fn run(
        &mut self,
        shard: ShardId,
        record: ReplicaRecord,
        machine: StateMachine,
        restored: Restored,
    ) -> Result<(), String> {
        let id = wire::decode_id(record.replica, self.hands.node);
        let membership = machine.membership().map_err(|broken| broken.to_string())?;
        let config = self.hands.tuning.raft(id, membership, shard);
        let replica = Replica::new(config, restored).map_err(|broken| broken.to_string())?;
        let ready = Ready {
            replica: Box::new(replica),
            machine: Box::new(machine),
            log_size: LogSize::default(),
            mismatch: None,
        };
        self.hands.readers.splits().add_replica(shard, &record);
        join_worker(&self.hands, shard, ready);
        let held = Held {
            standing: Standing::Running,
            record,
            dormant: None,
        };
        self.held.insert(shard, held);
        Ok(())
    }

    /// Prepares for a new replica of a shard, and returns its id. That id will enter the group at
    /// this version of its configuration, or never. `None` if the node has a replica that works, or
    /// has prepared for a later version.
    pub(super) async fn expect(
        &mut self,
        shard: ShardId,
        version: u64,
        table: &Table,
    ) -> Result<Option<ReplicaId>, String> {
        if self.builds(shard) {
            return Ok(None);
        }
        let mut condemned = None;
        if let Some(held) = self.held.get(&shard) {
            match held.standing {
                Standing::HalfMade => {}
                Standing::Expected if mutant!(WithdrawnIdReturns) => {
                    return Ok(Some(ReplicaId(held.record.replica)));
                }
                Standing::Expected if held.record.version < version => {
                    condemned.clone_from(&held.record.condemned);
                }
                Standing::Expected if held.record.version == version => {
                    return Ok(Some(ReplicaId(held.record.replica)));
                }
                // Give up only what can't run anyway.
                Standing::Running if self.has_stopped(shard).await => {
                    condemned = Some("it is being replaced".to_owned());
                    self.leave_worker(shard).await;
                }
                _ => return Ok(None),
            }
        }
        let Some(record) = self.record(shard, table) else {
            return Ok(None);
        };
        let record = ReplicaRecord {
            state: ReplicaState::Expected,
            replica: if mutant!(ReplicaIdIsNodeId) {
                self.hands.node.0
            } else {
                rand::random_range(1..u64::MAX)
            },
            condemned,
            version,
            ..record
        };
        self.save(&[(shard, record.clone())].into()).await?;
        let id = ReplicaId(record.replica);
        let held = Held {
            standing: Standing::Expected,
            record,
            dormant: None,
        };
        self.held.insert(shard, held);
        self.publish_expected();
        Ok(Some(id))
    }

    async fn has_stopped(&self, shard: ShardId) -> bool {
        let statuses = self.hands.workers.describe(Some(shard.table)).await;
        let mut statuses = statuses.iter();
        statuses.any(|status| status.shard == shard && status.role.is_none())
    }

    /// Creates an expected replica from a snapshot, and returns the index of its state. `None` if
    /// the replica is not expected any more, or the snapshot is from before it was added to the
    /// group. Such a replica could believe that it was removed.
    pub(super) async fn create_from(
        &mut self,
        snapshot: FirstSnapshot,
    ) -> Result<Option<Index>, String> {
        let FirstSnapshot {
            shard,
            replica,
            generation,
            term,
        } = snapshot;
        let held = self.held.get(&shard);
        let held = held.filter(|held| held.standing == Standing::Expected);
        let Some(held) = held.filter(|held| held.record.replica == replica.0) else {
            return Ok(None);
        };
        let record = held.record.clone();
        let meta = self.blocking(move |store| Ok(meta_of(&*store.view(), shard, generation)?));
        let Some(meta) = meta.await? else {
            return Ok(None);
        };
        let membership = shard::membership(shard, &meta).map_err(|broken| broken.to_string())?;
        if !membership.contains(replica) && !mutant!(FirstSnapshotBeforeEntry) {
            return Ok(None);
        }
        let index = Index(meta.applied_index);
        self.host(
            [(
                shard,
                Complete {
                    record,
                    generation,
                    meta,
                    term,
                },
            )]
            .into(),
        )
        .await?;
        Ok(Some(index))
    }

    /// Puts the states of new replicas into use, all in one batch, and starts them. The same write
    /// drops what their predecessors have left, so no crash lets them inherit a hole.
    async fn host(&mut self, mut new: BTreeMap<ShardId, Complete>) -> Result<(), String> {
        let (mut log, mut old, mut batch) = (Vec::new(), Vec::new(), Batch::new());
        for (&group, it) in &mut new {
            it.term = it.term.max(Term(it.meta.applied_term));
            log.extend([
                // An earlier attempt may have left a group, which was never used.
                Record::Forget { group },
                Record::HardState {
                    group,
                    term: it.term.0,
                    vote: None,
                },
                Record::Reset {
                    group,
                    index: it.meta.applied_index,
                    term: it.meta.applied_term,
                },
            ]);
            (it.record.state, it.record.condemned) = (ReplicaState::Hosted, None);
            old.push(keys::pointer(group));
            old.extend(keys::other_generations(group, it.generation));
            select_generation(&mut batch, group, it.generation);
            batch.put(Key::Replica(group).encode(), it.record.encode());
        }
        self.hands.runtime.write_log(log).await?;
        let shards: Vec<_> = new.keys().copied().collect();
        let machines = self.blocking(move |store| {
            store.write_over(&old, batch)?;
            if shards.len() == 1 || !mutant!(ChildRunsBeforeDurable) {
                store.persist()?;
            }
            let open =
                |shard| StateMachine::open(store.clone(), shard)?.ok_or(Broken::NotThere(shard));
            shards.into_iter().map(open).collect::<Result<Vec<_>, _>>()
        });
        for (machine, (shard, it)) in machines.await?.into_iter().zip(new) {
            let (applied, applied_term) =
                (Index(it.meta.applied_index), Term(it.meta.applied_term));
            let restored = Restored {
                hard_state: HardState {
                    term: it.term,
                    vote: None,
                },
                snapshot: (applied, applied_term),
                applied,
                applied_term,
                ..Restored::default()
            };
            self.run(shard, it.record, machine, restored)?;
        }
        self.publish_expected();
        Ok(())
    }

    /// Destroys the replicas that were replaced by others. The other members of the group have told
    /// them so. A replica that can't ask them is replaced if a later configuration of the group has
    /// no replica on this node. The same applies to a replica that is expected.
    pub(super) async fn destroy_removed(&mut self, tables: &TableMap) -> Result<(), String> {
        let statuses = self.hands.workers.summarize(None).await;
        let told = statuses.into_iter().filter(|status| status.removed);
        let mut removed: BTreeSet<ShardId> = told.map(|status| status.shard).collect_tree();
        removed.extend(self.held.iter().filter_map(|(&shard, held)| {
            let placed = tables.get(&shard.table)?.shard(shard.number)?;
            let is_later = placed.version > held.record.version;
            let is_gone = is_later && !placed.holders().contains(&self.hands.node);
            let is_member = matches!(held.standing, Standing::Running | Standing::Expected);
            (is_gone && is_member).then_some(shard)
        }));
        self.destroy(&removed).await
    }

    async fn make_states(
        &self,
        records: &BTreeMap<ShardId, ReplicaRecord>,
    ) -> Result<Vec<StateMachine>, String> {
        let shards: Vec<_> = records
            .iter()
            .map(|(s, record)| (*s, record.voters.clone()))
            .collect();
        self.blocking(move |store| {
            let make = |(shard, voters)| {
                destroy_shard(&*store, shard)?;
                StateMachine::create(store.clone(), shard, voters)
            };
            shards.into_iter().map(make).collect()
        })
        .await
    }

    /// Destroys replicas with their logs and their state. After a crash, it is repeated until it is
    /// complete.
    pub(super) async fn destroy(&mut self, shards: &BTreeSet<ShardId>) -> Result<(), String> {
        let unfinished = shards.iter().flat_map(|&it| self.half_made_children(it));
        let held = shards
            .iter()
            .copied()
            .chain(unfinished)
            .filter_map(|shard| {
                let mut record = self.held.get(&shard)?.record.clone();
                record.state = ReplicaState::Destroying;
                Some((shard, record))
            });
        let mut records: BTreeMap<ShardId, ReplicaRecord> = held.collect_tree();
        if records.is_empty() {
            return Ok(());
        }
        self.save(&records).await?;
        for &shard in records.keys() {
            self.leave_worker(shard).await;
        }
        let forgotten = records.keys().map(|&group| Record::Forget { group });
        if !mutant!(LogNotForgotten) {
            self.hands.runtime.write_log(forgotten.collect()).await?;
        }
        let gone: Vec<_> = records.keys().copied().map(keys::shard).collect();
        self.blocking(move |store| Ok(store.drop_ranges(&gone)?))
            .await?;
        for record in records.values_mut() {
            record.state = ReplicaState::Destroyed;
        }
        self.save(&records).await?;
        for (shard, record) in records {
            tracing::info!(%shard, table = %record.table_name, "a replica was destroyed");
            self.held.remove(&shard);
            self.destroyed.insert(shard);
            self.hands.readers.splits().remove_replica(shard);
        }
        self.publish_expected();
        Ok(())
    }

    /// Returns when the applier has reported all its work for the replica. Its reports name only
    /// the shard, so a later one would count for the next replica of that shard.
    async fn leave_worker(&mut self, shard: ShardId) {
        if let Some(held) = self.held.get_mut(&shard) {
            held.dormant = None;
            held.standing = Standing::HalfDestroyed;
        }
        let (answer, wait) = oneshot::channel();
        let answer = Box::new(move |()| answer.send(()).unwrap_or_default());
        self.hands
            .workers
            .send(shard, Input::Remove { shard, answer });
        if !mutant!(CompletionForSuccessor) {
            // A worker that has ended no longer uses the replica.
            let _ = wait.await;
        }
    }

    async fn save(&self, records: &BTreeMap<ShardId, ReplicaRecord>) -> Result<(), String> {
        let mut batch = Batch::new();
        for (&shard, record) in records {
            batch.put(Key::Replica(shard).encode(), record.encode());
        }
        self.blocking(move |store| {
            store.write(batch)?;
            Ok(store.persist()?)
        })
        .await
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(Arc<dyn StateStore>) -> Result<T, Broken> + Send + 'static,
    ) -> Result<T, String> {
        let store = self.hands.store.clone();
        let done = self.hands.offload.run(move || work(store));
        let done = done.await.map_err(|error| error.to_string())?;
        if let Err(Broken::Store(error)) = &done {
            self.hands.failed.note(error);
        }
        done.map_err(|broken| broken.to_string())
    }
}

fn join_worker(hands: &Hands, shard: ShardId, ready: Ready) {
    let Ready {
        mut replica,
        machine,
        log_size,
        mismatch,
    } = ready;
    let (workers, damage) = (&hands.workers, &hands.readers.board().damage);
    damage.set_mismatch(shard, mismatch.filter(|_| !mutant!(MismatchForgotten)));
    replica.elect_early();
    let meta = machine.meta();
    // Placement puts the preferred leader first. All replicas have the voters in the same order. An
    // unreadable configuration has stopped the replica before.
    let membership = machine.membership().unwrap_or_default();
    let preferred_leader = membership.voters.first().map(|voter| NodeId(voter.node));
    let held = HeldState {
        items: meta.items,
        bytes: meta.bytes,
        is_retired: machine.retired().is_some(),
        is_withdrawn: damage.is_withdrawn(shard),
        log_size,
    };
    workers.apply(shard, ApplyJob::Open { machine });
    workers.send(
        shard,
        Input::Add {
            shard,
            replica,
            preferred_leader,
            held,
        },
    );
}

#[cfg(test)]
mod tests;
