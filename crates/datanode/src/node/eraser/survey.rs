//! Brings the replicas up to the time of a round, and finds what still holds older data.
//!
//! A replica that lags has not applied a deletion yet, so it still has the item. The node therefore
//! sends a checkpoint through each shard's log, and waits until its own replica has applied it. It
//! then *marks* the replica's position. Later responses, transactions and changes have only items
//! that were alive at that moment, whatever the clocks say.
//!
//! A deletion reaches an index through the change log of the item's shard, which may be on other
//! nodes. So that shard gets a mark too, and the index's checkpoint follows its delivery.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use api::v1::Space;
use environment::join_all;
use model::limits::RESPONSE_MILLIS;
use model::{
    Backfill, CollectTree as _, Command, Consistency, Consumer, Key, Operation, Progress, Read,
    Response, ShardId, Table, TableId, TableState, TransactionId,
};
use raft::{Index, Term};
use shard::{Configured, StateMachine, StoredResponses};
use storage::keys;
use storage::snapshot::{generations, stored_shards};
use storage::state::{StateStore, StoreError};
use tokio::time::{Instant, sleep};

use super::Eraser;
use crate::erasure::{Hold, Reason};
use crate::worker::{PurgePoint, PurgePoints};

/// So many replicas get their checkpoints at a time.
const AT_ONCE: usize = 64;
/// A replica that keeps up has applied a committed entry by then.
const APPLY_TIMEOUT: Duration = Duration::from_secs(5);
const APPLY_POLL: Duration = Duration::from_millis(20);
/// A leader whose clock is this much behind still drops the responses that count as expired here.
const EXPIRY_MARGIN_MILLIS: u64 = 500;

/// What the surveys for one round have in common.
pub(super) struct Preparation {
    /// The round covers the deletions before this time.
    pub(super) begun: u64,
    /// The tables that may have such data here. Later ones begin empty. `None` before the first survey.
    tables: Option<BTreeSet<TableId>>,
    marks: BTreeMap<ShardId, Mark>,
    /// For each shard and index table: the last change that the index must have.
    deliveries: BTreeMap<(ShardId, TableId), u64>,
}

/// A replica's position after its first checkpoint.
#[derive(Clone)]
struct Mark {
    index: Index,
    /// The position of its last change.
    change: u64,
    prepared: BTreeSet<TransactionId>,
    /// The keys at which its backfills continue.
    backfills: Vec<Key>,
}

/// What a replica has applied.
struct Applied {
    point: PurgePoint,
    oldest_responses: Option<StoredResponses>,
    prepared: BTreeSet<TransactionId>,
    configured: Option<Configured>,
    is_sealed: bool,
    is_retired: bool,
}

impl Preparation {
    pub(super) fn new(begun: u64) -> Self {
        Self {
            begun,
            tables: None,
            marks: BTreeMap::new(),
            deliveries: BTreeMap::new(),
        }
    }

    fn concerns(&self, table: TableId) -> bool {
        self.tables.as_ref().is_none_or(|it| it.contains(&table))
    }

    /// The time of a record from before a mark, which a clock that is ahead can't hide.
    fn date(&self, millis: u64) -> Option<u64> {
        Some(millis.min(self.begun.checked_sub(1)?))
    }
}

impl Applied {
    fn of(machine: &StateMachine) -> Self {
        let meta = machine.meta();
        Self {
            point: PurgePoint {
                index: Index(meta.applied_index),
                term: Term(meta.applied_term),
            },
            oldest_responses: machine.oldest_responses(),
            prepared: machine.prepared_list().transactions,
            configured: machine.reader().configured(),
            is_sealed: meta.sealed,
            is_retired: machine.retired().is_some(),
        }
    }

    fn backfills(&self) -> Vec<Key> {
        let feeds = self.configured.iter().flat_map(|it| &it.progress.feeds);
        let keys = feeds.filter_map(|feed| match &feed.backfill {
            Backfill::After(key) => key.clone(),
            Backfill::Logged(_) => None,
        });
        keys.collect()
    }

    fn mark(&self) -> Mark {
        Mark {
            index: self.point.index,
            change: self.configured.as_ref().map_or(0, |it| it.progress.last),
            prepared: self.prepared.clone(),
            backfills: self.backfills(),
        }
    }

    /// What it still has from before a mark, each with the time of its oldest record.
    fn remains(&self, mark: &Mark) -> Vec<(Reason, Option<u64>)> {
        let mut remains = Vec::new();
        if let Some(oldest) = self.oldest_responses.filter(|it| it.index <= mark.index.0) {
            remains.push((Reason::Responses, Some(oldest.millis)));
        }
        if !self.prepared.is_disjoint(&mark.prepared) {
            remains.push((Reason::Transaction, None));
        }
        if let Some(configured) = &self.configured
            && configured.progress.trimmed < mark.change
        {
            let oldest = configured.progress.oldest_millis;
            remains.push((reader_of_oldest_change(configured), Some(oldest)));
        }
        if self
            .backfills()
            .iter()
            .any(|it| mark.backfills.contains(it))
        {
            remains.push((Reason::Index, None));
        }
        remains
    }
}

/// Who keeps a change log from being trimmed.
fn reader_of_oldest_change(configured: &Configured) -> Reason {
    let Configured {
        schema, progress, ..
    } = configured;
    let mut feeds = progress.feeds.iter();
    let lacking = feeds.find(|it| it.needs(progress.trimmed + 1));
    match lacking.map(|it| schema.features.consumer(it)) {
        _ if progress.stream_needs_oldest(0) => Reason::Stream,
        Some(Consumer::Archive(_)) => Reason::History,
        _ => Reason::Index,
    }
}

/// The shards that have keys in the store, each with the number of its copies.
fn copies_in(store: &dyn StateStore) -> Result<BTreeMap<ShardId, usize>, StoreError> {
    let view = store.view();
    let mut copies = BTreeMap::new();
    for shard in stored_shards(&*view)? {
        copies.insert(shard, generations(&*view, shard)?.len());
    }
    Ok(copies)
}

impl Eraser {
    /// Takes the steps of a round that cost little, and returns its holds.
    pub(super) async fn survey(&self, preparation: &mut Preparation) -> Vec<Hold> {
        let mut has_arrival = false;
        self.erasure().state.send_if_modified(|state| {
            has_arrival = state.arrival.take().is_some();
            false
        });
        if has_arrival {
            preparation.tables = None;
        }
        let summaries = self.workers.summarize(None).await;
        let mut shards: BTreeSet<_> = summaries.iter().map(|it| it.shard).collect_tree();
        shards.extend(self.space.quarantined.of(None).into_keys());
        shards.retain(|it| preparation.concerns(it.table));
        let mut tables: BTreeSet<_> = shards.iter().map(|it| it.table).collect_tree();

        let mut holds = self.holds_of_deliveries(&tables, preparation).await;
        let mut points = PurgePoints::new();
        holds.extend(self.look_at_all(&shards, preparation, &mut points).await);
        for (shard, reason) in self.purge(points).await {
            holds.push(self.hold(shard.table, reason, None));
        }
        match self.unused_copies(&shards).await {
            Some(unused) => {
                let unused = unused.iter().filter(|it| preparation.concerns(it.table));
                for shard in unused {
                    tables.insert(shard.table);
                    holds.push(self.hold(shard.table, Reason::Replica, None));
                }
                preparation.tables.get_or_insert(tables);
            }
            None => holds.push(Hold::of_node(Reason::DamagedFile)),
        }
        holds.extend(self.holds_of_holes(&shards));
        holds.extend(self.holds_of_exports());
        holds.extend(self.erasure().state.borrow().arrivals());
        holds
    }

    /// The hidden tables of exports and of `changes`, which have restored items.
    pub(super) fn holds_of_exports(&self) -> Vec<Hold> {
        let tables = self.links.tables.borrow().clone();
        let is_here = |table: &Table| {
            let mut shards = table.shards.iter();
            shards.any(|it| it.holders().contains(&self.links.node))
        };
        let exports = tables.values().filter(|it| it.export().is_some());
        let holds = exports.filter(|it| is_here(it)).map(|table| Hold {
            since: table.restored_since(),
            ..Hold::of_node(Reason::Export)
        });
        holds.collect()
    }

    /// Looks at each replica, and adds the points up to which their logs can go.
    async fn look_at_all(
        &self,
        shards: &BTreeSet<ShardId>,
        preparation: &mut Preparation,
        points: &mut PurgePoints,
    ) -> Vec<Hold> {
        let mut holds = Vec::new();
        for some in Vec::from_iter(shards).chunks(AT_ONCE) {
            let is_marked = |shard| preparation.marks.contains_key(&shard);
            let looks = join_all(some.iter().map(|&&it| self.look_at(it, is_marked(it)))).await;
            for (&&shard, look) in some.iter().zip(looks) {
                let applied = match look {
                    Ok(applied) => applied,
                    Err(reason) => {
                        holds.push(self.hold(shard.table, reason, None));
                        continue;
                    }
                };
                let mark = preparation.marks.entry(shard);
                for (reason, millis) in applied.remains(mark.or_insert_with(|| applied.mark())) {
                    let since = millis.and_then(|it| preparation.date(it));
                    holds.push(self.hold(shard.table, reason, since));
                }
                points.insert(shard, applied.point);
            }
        }
        holds
    }

    /// Brings a replica up to date unless it has a mark, and has it drop its expired responses.
    async fn look_at(&self, shard: ShardId, is_marked: bool) -> Result<Applied, Reason> {
        if self.space.quarantined.has(shard) {
            return Err(Reason::Quarantine);
        }
        let reader = self.links.readers.get(shard).ok_or(Reason::Replica)?;
        let table = self.links.tables.borrow().get(&shard.table).cloned();
        let table = table.ok_or(Reason::DeletedTable)?;
        let has_ended = |is_sealed: bool, is_retired: bool| {
            if is_marked {
                // It has ended after the time of the round.
                Ok(())
            } else if is_sealed || table.state == TableState::Deleting {
                Err(Reason::DeletedTable)
            } else if is_retired || table.shard(shard.number).is_none() {
                Err(Reason::Split)
            } else {
                Ok(())
            }
        };
        has_ended(reader.sealed(), reader.retired().is_some())?;
        let needs_checkpoint = !is_marked || table.is_index();
        let mut applied = if needs_checkpoint && !mutant!(ErasureSkipsCheckpoint) {
            self.pass_checkpoint(shard).await?
        } else {
            self.applied(shard).await?
        };
        // Each entry drops some.
        while let Some(oldest) = applied.oldest_responses
            && self.now().abs_diff(oldest.millis) > RESPONSE_MILLIS + EXPIRY_MARGIN_MILLIS
        {
            applied = self.pass_checkpoint(shard).await?;
            if applied.oldest_responses == Some(oldest) {
                break;
            }
        }
        has_ended(applied.is_sealed, applied.is_retired)?;
        Ok(applied)
    }

    /// Adds a checkpoint to a shard's log, and waits until this node's replica has applied it.
    async fn pass_checkpoint(&self, shard: ShardId) -> Result<Applied, Reason> {
        let (links, board) = (&self.links, self.links.readers.board());
        // A wrong clock would publish a wrong time, and must not reach the log of an idle shard.
        if board.wrong_clock.load(Ordering::Relaxed) {
            return Err(Reason::Clock);
        }
        let is_full = *board.space.lock() == Space::Full;
        if is_full {
            return Err(Reason::NoRoom);
        }
        if !links.clocks_agree(shard, self.now()).await {
            return Err(Reason::NoLeader);
        }
        let checkpoint = Operation::Command(Command::Checkpoint { verify_id: 0 }.into());
        let answer = links.try_at(links.node, shard, &checkpoint).await;
        let Some(Ok(Response::Applied { version: index })) = answer.map(|it| it.result) else {
            return Err(Reason::NoLeader);
        };
        let deadline = Instant::now() + APPLY_TIMEOUT;
        while Instant::now() < deadline {
            let applied = self.applied(shard).await?;
            if applied.point.index.0 >= index {
                return Ok(applied);
            }
            sleep(APPLY_POLL).await;
        }
        Err(Reason::NoLeader)
    }

    async fn applied(&self, shard: ShardId) -> Result<Applied, Reason> {
        let applied = self.workers.call(shard, |it| Applied::of(it)).await;
        applied.ok_or(Reason::Replica)
    }

    /// The index tables among these that may lack a deletion.
    async fn holds_of_deliveries(
        &self,
        local: &BTreeSet<TableId>,
        preparation: &mut Preparation,
    ) -> Vec<Hold> {
        let tables = self.links.tables.borrow().clone();
        let mut unfed = local.clone();
        unfed.retain(|id| tables.get(id).is_some_and(|it| it.is_index()));
        let mut sources = Vec::new();
        for table in tables.values() {
            for (index, _) in table.features.index_tables() {
                if unfed.remove(&index) {
                    sources.extend(table.shard_ids().map(|(shard, _)| (shard, index)));
                }
            }
        }
        let unfed = unfed.into_iter();
        let mut holds: Vec<_> = unfed
            .map(|it| self.hold(it, Reason::DeletedTable, None))
            .collect();
        for some in sources.chunks(AT_ONCE) {
            let answers = join_all(some.iter().map(|&(shard, _)| self.progress_of(shard))).await;
            for (&(shard, index), progress) in some.iter().zip(answers) {
                let Some(progress) = progress else {
                    holds.push(self.hold(shard.table, Reason::NoLeader, None));
                    continue;
                };
                let delivery = preparation.deliveries.entry((shard, index));
                let last = *delivery.or_insert(progress.last);
                let since = match progress.feed(index) {
                    Some(feed) if feed.fault.is_some() => None,
                    Some(feed) if feed.settled < last => preparation.date(progress.oldest_millis),
                    _ => continue,
                };
                holds.push(self.hold(shard.table, Reason::Index, since));
            }
        }
        holds
    }

    /// Asks a shard's leader for the state of its change log.
    async fn progress_of(&self, shard: ShardId) -> Option<Progress> {
        let read = Operation::Read(Read::Progress {
            consistency: Consistency::Strong,
        });
        for node in self.links.place(shard)? {
            let answer = self.links.try_at(node, shard, &read).await;
            match answer
                .and_then(|it| it.result.ok())
                .map(Response::into_progress)
            {
                Some(Ok((_, progress))) => return Some(progress),
                Some(Err(Response::Progress(None))) => return Some(Progress::default()),
                _ => {}
            }
        }
        None
    }

    /// The shards with keys that no deletion reaches: parts of snapshots, given-up copies, and
    /// replicas that don't run. `None` if the store can't tell.
    async fn unused_copies(&self, replicas: &BTreeSet<ShardId>) -> Option<Vec<ShardId>> {
        let store = Arc::clone(&self.store);
        let copies = self.links.offload.run(move || copies_in(&*store)).await;
        let mut copies = copies.ok()?.ok()?;
        // The copy for a split gets all writes of its parent.
        let splitting = *self.links.readers.splits().copy.borrow();
        for child in splitting.into_iter().flat_map(|it| it.shard.children()) {
            copies.remove(&child);
        }
        copies.retain(|shard, count| *count > 1 || !replicas.contains(shard));
        Some(copies.into_keys().collect())
    }

    fn holds_of_holes(&self, replicas: &BTreeSet<ShardId>) -> Vec<Hold> {
        let mut holds = Vec::new();
        for hole in self.store.holes() {
            let mut hit = replicas.iter();
            let hit = hit.find(|it| keys::shard(**it).end > hole.start);
            holds.push(match hit {
                Some(shard) => self.hold(shard.table, Reason::DamagedFile, None),
                None => Hold::of_node(Reason::DamagedFile),
            });
        }
        holds
    }

    fn hold(&self, table: TableId, reason: Reason, since: Option<u64>) -> Hold {
        let listed = self.links.tables.borrow().get(&table).cloned();
        Hold {
            reason,
            table: listed.map_or_else(|| table.to_string(), |it| it.name.to_string()),
            since,
        }
    }
}
