//! Read handles for this node's replicas. Eventually consistent reads use them to bypass the
//! worker.
//!
//! The thread that has the request answers it at once if the item or a small page is in memory. That
//! thread also carries heartbeats, so it must not wait for the disk.

mod moved;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use api::Error;
use locks::{Mutex, RwLock};
use model::{
    CollectTree as _, Consistency, IndexSource, Key, NodeId, Read, Refusal, Response, ShardId,
    TableId, Undecided, limits,
};
use raft::Index;

use crate::board::Board;
use crate::operation::ShardResult;
use crate::read_error::unreadable;
use crate::searches::Searches;
use crate::splits::Splits;
use crate::worker::{DataAge, not_hosted, stopped, withdrawn};
use shard::{Items, ReadError, ReadHandle, Retired, StateMachine};

/// The number of checkpoints that a node remembers.
const KEPT_CHECKPOINTS: usize = 8192;
/// Maximum number of undecided transactions in one list.
const LISTED_UNDECIDED: usize = 100;

/// See the [module](self). Clones share the handles.
#[derive(Clone, Default)]
pub struct ReplicaReaders {
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    replicas: RwLock<HashMap<ShardId, Replica>>,
    leaders: Mutex<BTreeMap<ShardId, NodeId>>,
    /// These include all replicas that are behind, and all that are retired. They spare regular
    /// checks a look at the others. Lock them after `replicas`.
    maybe_behind: Mutex<BTreeSet<ShardId>>,
    maybe_retired: Mutex<BTreeSet<ShardId>>,
    board: Arc<Board>,
    splits: Arc<Splits>,
    /// `None` outside of a node, where there may be no runtime.
    searches: Option<Arc<Searches>>,
    checkpoints: Mutex<Checkpoints>,
    eventual_reads: AtomicU64,
    /// Problems of the node, by the part that reported them.
    troubles: Mutex<BTreeMap<(&'static str, usize), String>>,
    /// Until this time, the known ages of replicas are valid. Milliseconds on the node's monotonic
    /// clock.
    ages_until: AtomicU64,
    /// The same time as each worker has reported it. `ages_until` is the earliest.
    ages_until_by_worker: Mutex<Vec<u64>>,
}

#[derive(Clone)]
enum Replica {
    Serving(ReadHandle, DataAge),
    /// Not opened yet, or in quarantine. The worker reports each age once, and may be ahead of the
    /// applier. So the age is kept until the replica serves.
    Unserved(DataAge),
    Stopped(Arc<str>),
}

impl Replica {
    fn reader(&self) -> Option<&ReadHandle> {
        match self {
            Self::Serving(reader, _) => Some(reader),
            Self::Unserved(_) | Self::Stopped(_) => None,
        }
    }
}

#[derive(Default)]
struct Checkpoints {
    by_id: HashMap<(ShardId, u64), Checkpoint>,
    in_order: BTreeMap<u64, (ShardId, u64)>,
    passed: u64,
}

/// The result of [`ReplicaReaders::read`].
pub enum EventualRead {
    Answered(ShardResult),
    /// The caller must read the item from this replica, on a thread that may wait.
    NeedsDisk(ReadHandle),
}

/// The content hash of a replica at a checkpoint that a client requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checkpoint {
    /// The checkpoint's Raft index.
    pub index: u64,
    pub hash: u128,
}

impl ReplicaReaders {
    /// For a node with this many workers.
    pub(crate) fn of_workers(workers: usize, searches: Arc<Searches>) -> Self {
        let shared = Arc::new(Shared {
            ages_until_by_worker: Mutex::new(vec![0; workers]),
            searches: Some(searches),
            ..Shared::default()
        });
        Self { shared }
    }

    pub(crate) fn searches(&self) -> Option<&Arc<Searches>> {
        self.shared.searches.as_ref()
    }

    /// Makes a replica readable. Its data counts as old until its worker says otherwise.
    pub fn serve(&self, reader: ReadHandle) {
        let mut replicas = self.shared.replicas.write();
        let age = match replicas.get(&reader.shard()) {
            Some(Replica::Unserved(age)) => *age,
            _ => DataAge::Behind { applied: Index(0) },
        };
        let (shard, retired) = (reader.shard(), reader.retired());
        replicas.insert(shard, Replica::Serving(reader, age));
        self.shared.maybe_behind.lock().insert(shard);
        self.note_change(shard, retired);
    }

    /// Tells upkeep and the splitter that readers see a new state of a replica.
    pub(crate) fn note_change(&self, shard: ShardId, retired: Option<Retired>) {
        self.board().note_change(shard);
        if retired.is_some() {
            self.shared.maybe_retired.lock().insert(shard);
            self.splits().news.notify_one();
        }
    }

    /// Makes a replica unreadable until it is served again.
    pub(crate) fn withdraw(&self, shard: ShardId) {
        let mut replicas = self.shared.replicas.write();
        if let Some(&Replica::Serving(_, age)) = replicas.get(&shard) {
            replicas.insert(shard, Replica::Unserved(age));
            self.board().note_change(shard);
        }
    }

    /// Sets whether a replica's data counts as old.
    pub fn set_age(&self, shard: ShardId, age: DataAge) {
        let mut replicas = self.shared.replicas.write();
        match replicas.entry(shard).or_insert(Replica::Unserved(age)) {
            Replica::Serving(_, known) | Replica::Unserved(known) => *known = age,
            Replica::Stopped(_) => {}
        }
        self.shared.maybe_behind.lock().insert(shard);
    }

    /// Sets until when the ages that the worker reported are valid, unless it extends that time.
    pub fn ages_hold_until(&self, millis: u64) {
        self.ages_of_worker_hold_until(0, millis);
    }

    /// The same for one of several workers. After a pause, each must first report its own ages.
    pub(crate) fn ages_of_worker_hold_until(&self, worker: usize, millis: u64) {
        let mut all = self.shared.ages_until_by_worker.lock();
        if let Some(own) = all.get_mut(worker) {
            *own = millis;
        }
        let earliest = all.iter().copied().min().unwrap_or(millis);
        self.shared.ages_until.store(earliest, Ordering::Relaxed);
    }

    /// Makes a replica unreadable, because it has stopped.
    pub fn stop(&self, shard: ShardId, detail: &str) {
        self.shared
            .replicas
            .write()
            .insert(shard, Replica::Stopped(detail.into()));
        self.board().note_change(shard);
    }

    pub fn remove(&self, shard: ShardId) {
        self.shared.replicas.write().remove(&shard);
        self.shared.maybe_retired.lock().remove(&shard);
        self.board().note_change(shard);
    }

    /// Records which node led when a replica last applied entries.
    pub(crate) fn set_leader(&self, shard: ShardId, leader: Option<NodeId>) {
        let mut leaders = self.shared.leaders.lock();
        match leader {
            Some(leader) => leaders.insert(shard, leader),
            None => leaders.remove(&shard),
        };
    }

    /// A replica's last known leader.
    pub(crate) fn leader(&self, shard: ShardId) -> Option<NodeId> {
        self.shared.leaders.lock().get(&shard).copied()
    }

    /// Whether this node is a replica's last known leader. If it is cut off, it may have been
    /// deposed.
    pub(crate) fn is_led_by(&self, shard: ShardId, node: NodeId) -> bool {
        self.leader(shard) == Some(node)
    }

    /// The replicas of a table that this node leads, and that are neither sealed nor retired.
    pub(crate) fn led_of(&self, table: TableId, node: NodeId) -> Vec<ReadHandle> {
        let leaders = self.shared.leaders.lock();
        let of_table = leaders.range(ShardId::new(table.0, 0)..=ShardId::new(table.0, u32::MAX));
        let led = of_table.filter(|(_, leader)| **leader == node);
        let shards: Vec<_> = led.map(|(shard, _)| *shard).collect();
        drop(leaders);
        let readers = shards.into_iter().filter_map(|shard| self.get(shard));
        readers
            .filter(|it| !it.sealed() && it.retired().is_none())
            .collect()
    }

    /// All readable replicas.
    pub(crate) fn all(&self) -> BTreeSet<ShardId> {
        let replicas = self.shared.replicas.read();
        let readable = replicas.iter().filter(|(_, it)| it.reader().is_some());
        readable.map(|(shard, _)| *shard).collect_tree()
    }

    /// The replicas that know that their data is old.
    pub(crate) fn behind(&self) -> Vec<ShardId> {
        let replicas = self.shared.replicas.read();
        let mut behind = self.shared.maybe_behind.lock();
        behind.retain(|shard| {
            matches!(
                replicas.get(shard),
                Some(Replica::Serving(_, DataAge::Behind { .. }))
            )
        });
        behind.iter().copied().collect()
    }

    pub(crate) fn board(&self) -> &Arc<Board> {
        &self.shared.board
    }

    /// Answers an eventual read from this replica, unless that needs the disk. If its data is old,
    /// it answers only if no other replica is better. `now_millis` is the time on the node's
    /// monotonic clock.
    pub fn read(
        &self,
        shard: ShardId,
        key: &Key,
        now_millis: u64,
        consistency: Consistency,
    ) -> EventualRead {
        let even_if_behind = consistency == Consistency::Any;
        let replica = self.shared.replicas.read().get(&shard).cloned();
        if let Some(answer) = self.moved(
            shard,
            replica.as_ref().and_then(Replica::reader),
            consistency,
        ) {
            return EventualRead::Answered(answer);
        }
        let ages_hold = now_millis < self.shared.ages_until.load(Ordering::Relaxed);
        EventualRead::Answered(match replica {
            None | Some(Replica::Unserved(_)) => Err(not_hosted()),
            Some(Replica::Stopped(detail)) => Err(stopped(&detail)),
            Some(Replica::Serving(..)) if self.is_withdrawn(shard) => Err(withdrawn()),
            Some(Replica::Serving(_, DataAge::Behind { applied })) if !even_if_behind => {
                Ok(behind(applied))
            }
            Some(Replica::Serving(..)) if !even_if_behind && !ages_hold => Ok(behind(Index(0))),
            Some(Replica::Serving(reader, _)) => {
                self.shared.eventual_reads.fetch_add(1, Ordering::Relaxed);
                let Some(item) = reader.get_at_once(key) else {
                    return EventualRead::NeedsDisk(reader);
                };
                let answer = item.map(Response::Item).map_err(|error| unreadable(&error));
                self.board().work.count_get(shard, key, &answer);
                answer
            }
        })
    }

    /// The replica that answers an eventual query without its worker. `None` in all unusual states.
    pub(crate) fn for_query(
        &self,
        shard: ShardId,
        read: &Read,
        now_millis: u64,
    ) -> Option<ReadHandle> {
        read.as_query().filter(|_| !self.is_withdrawn(shard))?;
        let replicas = self.shared.replicas.read();
        let Replica::Serving(reader, age) = replicas.get(&shard)? else {
            return None;
        };
        let ages_hold = now_millis < self.shared.ages_until.load(Ordering::Relaxed);
        let is_recent_enough = match read.consistency() {
            Consistency::Strong => mutant!(ConsistentQuerySkipsWorker),
            Consistency::Eventual | Consistency::Any => {
                *age == DataAge::Current && ages_hold || mutant!(OldReplicaAnswersQuery)
            }
        };
        (is_recent_enough && !reader.sealed() && reader.retired().is_none()).then(|| reader.clone())
    }

    /// Makes a read of a global index consistent if this replica may lack a part of the backfill.
    /// The controller configures an index table only after its backfill, so that is the proof.
    /// Returns whether the read needs the leader for that reason.
    pub(crate) fn require_backfill(&self, shard: ShardId, read: &mut Read) -> bool {
        let consistency = match read {
            Read::Search { .. } if mutant!(SearchIgnoresMark) => return false,
            Read::Search { consistency, .. }
            | Read::IndexScan {
                source: IndexSource::Items,
                consistency,
                ..
            } => consistency,
            _ => return false,
        };
        let has_backfill = self.get(shard).is_some_and(|it| it.is_configured());
        let needs_leader = !has_backfill && !mutant!(BackfillNotRequired);
        if needs_leader {
            *consistency = Consistency::Strong;
        }
        needs_leader
    }

    /// Whether a replica refuses writes and consistent reads because its table is being deleted.
    pub fn sealed(&self, shard: ShardId) -> bool {
        self.get(shard).is_some_and(|reader| reader.sealed())
    }

    /// The number of transactions that are prepared but not decided on these replicas.
    pub fn undecided_count(&self, shards: &[ShardId]) -> usize {
        let readers = self.readers(shards);
        readers.iter().map(ReadHandle::undecided_count).sum()
    }

    /// Those of these replicas that keep commits, unless their tables are being deleted.
    pub(crate) fn keeping_commits(&self, shards: &[ShardId]) -> impl Iterator<Item = ShardId> {
        let readers = self.readers(shards).into_iter();
        readers
            .filter(|it| it.keeps_commits() && !it.sealed() && it.retired().is_none())
            .map(|it| it.shard())
    }

    /// Returns the transactions that have been prepared on these replicas since the given time or
    /// longer, with their ages. Times are on the node's monotonic clock. The oldest come first, and
    /// the list is limited to what fits in an answer. Reads from disk.
    pub fn undecided(
        &self,
        shards: &[ShardId],
        now_millis: u64,
        after_millis: u64,
    ) -> Vec<(Undecided, u64)> {
        let mut old = Vec::new();
        for reader in self.readers(shards) {
            let since = reader.undecided_since(now_millis.saturating_sub(after_millis));
            old.extend(
                since
                    .into_iter()
                    .map(|(since, id)| (since, id, reader.clone())),
            );
        }
        old.sort_by_key(|(since, id, _)| (*since, *id));
        let mut listed = Vec::new();
        let mut bytes = 0;
        for (since, transaction, reader) in old {
            // The transaction was decided in the meantime, or is unreadable. In the latter case the
            // replica stops and reports the reason itself.
            let Ok(Some(undecided)) = reader.undecided(transaction) else {
                continue;
            };
            let keys = undecided.participants.iter().map(|one| one.key.bytes());
            bytes += keys.sum::<usize>();
            if listed.len() == LISTED_UNDECIDED || bytes > limits::MAX_BATCH_BYTES {
                break;
            }
            listed.push((undecided, now_millis.saturating_sub(since)));
        }
        listed
    }

    fn readers(&self, shards: &[ShardId]) -> Vec<ReadHandle> {
        let replicas = self.shared.replicas.read();
        let found = shards.iter().filter_map(|shard| replicas.get(shard));
        found.filter_map(Replica::reader).cloned().collect()
    }

    /// A replica, if it is readable. A withdrawn one is not, unless it has already split: its children
    /// wait for its copy, which compares the hash itself.
    pub(crate) fn get(&self, shard: ShardId) -> Option<ReadHandle> {
        let reader = self.shared.replicas.read().get(&shard)?.reader().cloned();
        reader.filter(|it| !self.is_withdrawn(shard) || it.retired().is_some())
    }

    /// Whether a [check](crate::content) has taken the replica out of service.
    pub(crate) fn is_withdrawn(&self, shard: ShardId) -> bool {
        self.board().damage.is_withdrawn(shard) && !mutant!(WithdrawnReplicaReads)
    }

    pub(crate) fn splits(&self) -> &Arc<Splits> {
        &self.shared.splits
    }

    /// Sets a problem of the node that does not stop it from serving, for operators. An empty text
    /// clears it. Each part uses its own `source`.
    pub fn set_trouble(&self, source: &'static str, trouble: String) {
        self.set_trouble_of_worker(source, 0, trouble);
    }

    /// The same for a problem that each worker notices by itself.
    pub(crate) fn set_trouble_of_worker(
        &self,
        source: &'static str,
        worker: usize,
        trouble: String,
    ) {
        let source = (source, worker);
        let mut troubles = self.shared.troubles.lock();
        if trouble.is_empty() {
            troubles.remove(&source);
        } else {
            troubles.insert(source, trouble);
        }
    }

    /// All problems of the node, or an empty text.
    pub fn trouble(&self) -> String {
        let mut texts: Vec<_> = self.shared.troubles.lock().values().cloned().collect();
        texts.extend(self.board().stalls.troubles());
        let obstacle = self.board().stop_obstacle.lock().clone();
        texts.extend((!obstacle.is_empty()).then_some(obstacle));
        // Several workers may report the same.
        let mut seen = BTreeSet::new();
        texts.retain(|text| seen.insert(text.clone()));
        texts.join("; ")
    }

    /// The number of eventual reads since the start.
    pub fn eventual_reads(&self) -> u64 {
        self.shared.eventual_reads.load(Ordering::Relaxed)
    }

    /// Stores the content hash at a checkpoint that a client requested.
    pub fn passed_checkpoint(&self, shard: ShardId, verify_id: u64, checkpoint: Checkpoint) {
        let mut checkpoints = self.shared.checkpoints.lock();
        checkpoints.passed += 1;
        let passed = checkpoints.passed;
        checkpoints.by_id.insert((shard, verify_id), checkpoint);
        checkpoints.in_order.insert(passed, (shard, verify_id));
        while checkpoints.in_order.len() > KEPT_CHECKPOINTS {
            if let Some((_, oldest)) = checkpoints.in_order.pop_first() {
                checkpoints.by_id.remove(&oldest);
            }
        }
    }

    /// Returns the content hash at a checkpoint, if it is still stored.
    pub fn checkpoint(&self, shard: ShardId, verify_id: u64) -> Option<Checkpoint> {
        self.shared
            .checkpoints
            .lock()
            .by_id
            .get(&(shard, verify_id))
            .copied()
    }
}

/// The refusal of a replica with old data. If all replicas are behind, the caller can use `applied`
/// to choose one.
fn behind(applied: Index) -> Response {
    Response::Refused(Refusal::Behind { applied: applied.0 })
}

/// Answers a read of one item.
pub fn get(reader: &ReadHandle, key: &Key) -> ShardResult {
    let item = reader.get(key).map_err(|error| unreadable(&error))?;
    Ok(Response::Item(item))
}

/// Answers one round of a read transaction.
pub fn transact_get(machine: &StateMachine, keys: &[(Key, u64)]) -> ShardResult {
    let items = machine.transact_read(keys);
    Ok(Response::Items(items.map_err(|error| unreadable(&error))?))
}

/// Answers a read of a page from the state that the replica had when `items` was created.
pub fn page(items: Result<Items, ReadError>, read: &Read) -> ShardResult {
    let items = items.map_err(|error| unreadable(&error))?;
    let ancestor = match read {
        Read::ChangesOf { shard, .. } | Read::ProgressOf { shard, .. } => Some(*shard),
        _ => None,
    };
    let response = match read {
        Read::Scan { scan, .. } => items.page(scan).map(Response::Page),
        Read::IndexScan { source, scan, .. } => items.index_page(*source, scan).map(Response::Page),
        Read::Changes {
            stream,
            after,
            limit,
            ..
        }
        | Read::ChangesOf {
            stream,
            after,
            limit,
            ..
        } => (items.stream(ancestor, *stream, *after, *limit as usize)).map(Response::Changes),
        Read::Progress { .. } | Read::ProgressOf { .. } => {
            items.configured_of(ancestor).map(|configured| {
                let answer =
                    |it: shard::Configured| Response::progress((*it.schema).clone(), it.progress);
                configured.map_or(Response::Progress(None), answer)
            })
        }
        Read::Links { stream, .. } => items.links(*stream).map(Box::new).map(Response::Links),
        Read::LinkChanges {
            stream,
            link,
            after,
            limit,
            ..
        } => (items.link(*stream, *link, *after, *limit as usize))
            .map(|page| page.map_or(Response::NoLink, Response::Changes)),
        Read::ChangeLog { after, last } => items.change_log(*after, *last).map(Response::Changes),
        Read::Collection { key, .. } => items.collection_bytes(key).map(Response::Collection),
        Read::Commits { after } => items.commits(*after),
        Read::Get { .. }
        | Read::TransactGet { .. }
        | Read::Prepared
        | Read::Search { .. }
        | Read::Voucher => {
            return Err(Error::invalid("kind", "this read has no pages"));
        }
    };
    response.map_err(|error| unreadable(&error))
}

#[cfg(test)]
mod tests {
    use model::{
        Action, Command, Condition, Participant, TableId, Timestamp, TransactionId, Write,
    };
    use shard::testing::entry;
    use storage::state::MemoryStore;

    use super::*;

    fn shard(number: u32) -> ShardId {
        let table = TableId(1);
        ShardId { table, number }
    }

    /// Prepares these transactions at intervals of one minute, each with one key of `key_bytes`
    /// bytes.
    fn machine(index: u32, transactions: std::ops::Range<u64>, key_bytes: usize) -> StateMachine {
        let store = Arc::new(MemoryStore::new());
        let mut machine = StateMachine::create(store, shard(index), vec![NodeId(1)]).unwrap();
        for (id, index) in transactions.zip(1..) {
            let mut name = vec![b'k'; key_bytes];
            name[..8].copy_from_slice(&id.to_be_bytes());
            let key = Key::new(name.into()).unwrap();
            let participant = Participant {
                table: TableId(1),
                key: key.clone(),
            };
            let write = Write::new(key, Action::Delete, Condition::Always);
            let prepare = Command::Prepare {
                transaction: TransactionId(id.into()),
                timestamp: Timestamp::from_millis(id + 1),
                writes: vec![write],
                participants: vec![participant; limits::MAX_BATCH_ITEMS],
                token: None,
            };
            let entry = entry(index, 0, vec![prepare]);
            machine.tell_time(id * 60_000);
            machine.apply(&[entry]).unwrap();
        }
        machine
    }

    #[test]
    fn an_age_that_is_reported_before_its_replica_serves_is_kept() {
        let readers = ReplicaReaders::default();
        let serve = || readers.serve(machine(0, 0..1, 100).reader());
        readers.set_age(shard(0), DataAge::Current);
        assert!(readers.all().is_empty());
        serve();
        assert!(readers.behind().is_empty());

        readers.withdraw(shard(0));
        assert!(readers.all().is_empty());
        serve();
        assert!(readers.behind().is_empty());

        readers.remove(shard(0));
        serve();
        assert_eq!(readers.behind(), [shard(0)], "a new replica has no age yet");
    }

    #[test]
    fn upkeep_hears_of_each_replica_that_comes_or_goes() {
        let readers = ReplicaReaders::default();
        let events: [&dyn Fn(); 4] = [
            &|| readers.serve(machine(0, 0..1, 100).reader()),
            &|| readers.withdraw(shard(0)),
            &|| readers.stop(shard(0), "damaged"),
            &|| readers.remove(shard(0)),
        ];
        for event in events {
            assert!(readers.board().take_changed().is_empty());
            event();
            assert_eq!(readers.board().take_changed(), [shard(0)].into());
        }
    }

    #[test]
    fn the_oldest_undecided_transactions_are_listed_first_and_not_too_many() {
        let readers = ReplicaReaders::default();
        readers.serve(machine(0, 100..200, 100).reader());
        readers.serve(machine(1, 0..50, 100).reader());
        readers.serve(machine(2, 500..510, 100).reader());
        let led = [shard(0), shard(1), shard(7)];
        assert_eq!(readers.undecided_count(&led), 150);
        let now = 200 * 60_000;
        let listed = readers.undecided(&led, now, 60_000 * 51);
        let ids: Vec<_> = listed.iter().map(|(one, _)| one.transaction.0).collect();
        let expected: Vec<_> = (0..50).chain(100..150).collect();
        assert_eq!(ids, expected);
        assert_eq!((listed[0].1, listed[99].1), (now, 51 * 60_000));
        assert_eq!(
            readers.undecided(&led, now, now - 1).len(),
            1,
            "younger ones are left out"
        );
    }

    #[test]
    fn a_replica_of_an_index_table_answers_alone_only_after_the_mark() {
        let store = Arc::new(MemoryStore::new());
        let mut machine = StateMachine::create(store, shard(0), vec![NodeId(1)]).unwrap();
        let readers = ReplicaReaders::default();
        readers.serve(machine.reader());
        let eventual = [Consistency::Eventual, Consistency::Any];
        let required = |consistency| {
            let scan = Box::new(model::Scan {
                hashes: model::HashRange::ALL,
                partition: None,
                backward: false,
                after: None,
                limit: 1,
                max_bytes: 1,
                filter: None,
                select: model::Select::All,
            });
            let mut read = Read::IndexScan {
                source: IndexSource::Items,
                scan,
                consistency,
            };
            readers.require_backfill(shard(0), &mut read);
            let search = Box::new(shard::testing::search(&[1.0]));
            let mut search = Read::Search {
                search,
                consistency,
            };
            readers.require_backfill(shard(0), &mut search);
            assert_eq!(search.consistency(), read.consistency());
            read.consistency()
        };
        assert_eq!(eventual.map(required), [Consistency::Strong; 2]);

        let mark = model::Upkeep::Configure(model::Schema {
            keys: items::KeySchema::plain(),
            features: model::Features {
                version: 1,
                ..model::Features::default()
            },
            max_collection_bytes: limits::MAX_COLLECTION_BYTES,
        });
        machine
            .apply(&[entry(1, 0, vec![Command::from(mark)])])
            .unwrap();
        assert_eq!(eventual.map(required), eventual);
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("SearchIgnoresMark"),
            a_replica_of_an_index_table_answers_alone_only_after_the_mark
        ));
    }

    #[test]
    fn a_list_of_undecided_transactions_fits_into_a_message() {
        let readers = ReplicaReaders::default();
        readers.serve(machine(0, 0..40, limits::MAX_KEY_BYTES).reader());
        let listed = readers.undecided(&[shard(0)], 60_000_000, 1);
        let one = limits::MAX_BATCH_ITEMS * limits::MAX_KEY_BYTES;
        assert_eq!(listed.len(), limits::MAX_BATCH_BYTES / one);
    }
}
