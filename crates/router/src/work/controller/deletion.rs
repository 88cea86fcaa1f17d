//! The deletion of one table, from the point of no return to the removal of its record.
//!
//! The deletion must not end while **a shard could still serve a put or a consistent read**. Only a
//! leader with a majority of the shard's replicas can do that. So a shard is *finished* when
//!
//! | | why |
//! |---|---|
//! | it is sealed: the seal entry is committed | a majority has the entry, and every later leader applies it before it answers |
//! | or the replicas that are not *gone* are no majority | a destroyed replica is never created again, and a forgotten node never returns |
//!
//! A replica is gone when its node has confirmed that it holds nothing of the table, or when the
//! node is no longer a member. If a shard can't be sealed for some time, that proves nothing:
//! another router, which is cut off from the coordination store, may reach nodes that this
//! controller can't reach. The deletion continues, and its caller gets no answer, until every shard
//! is finished.
//!
//! A shard that has split can't be sealed. Its children stay on its nodes until they are listed, so
//! the second rule holds for them too. Listing them changes the record, which restarts the deletion.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{Backoff, CollectTree as _, NodeId, Shard, ShardId, TableId};

use super::machine::{Effect, Known, Patience};
use crate::core::directory::{TableEntry, nodes_of};

/// Limits on concurrent seals over all tables: for first attempts, and for repeated ones. The
/// second limit is lower, so that tables with unreachable nodes don't delay the others.
const MAX_SEALS: Room = Room {
    first: 256,
    again: 32,
};
/// Pause between two rounds of seal attempts: initial and maximum. It doubles.
const SEAL_AGAIN: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
/// Pause before a failed destroy or a failed removal is retried: initial and maximum. It doubles.
const AGAIN: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));

/// How many more seals may start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Room {
    first: usize,
    again: usize,
}

impl Default for Room {
    fn default() -> Self {
        MAX_SEALS
    }
}

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Deletion {
    table: TableId,
    version: i32,
    nodes: BTreeSet<NodeId>,
    replicas: BTreeMap<u32, Shard>,
    /// Shards that are not known to be sealed.
    unsealed: BTreeSet<u32>,
    /// The unsealed shards that are not finished for the other reason either.
    unfinished: BTreeSet<u32>,
    seals: Seals,
    /// When the nodes were first asked to destroy their replicas. This happens once every shard has
    /// had a seal attempt.
    destroying_since: Option<Duration>,
    /// Nodes that have not confirmed that they hold nothing of the table.
    unconfirmed: BTreeMap<NodeId, Ask>,
    /// Nodes that have confirmed, or that were forgotten.
    gone: BTreeSet<NodeId>,
    removal: Removal,
    /// Pause before the next attempt if the removal fails.
    removal_backoff: Backoff,
}

/// The state of the seal attempts.
#[derive(Debug)]
struct Seals {
    /// Shards to be sealed in this round, in reverse order.
    waiting: Vec<u32>,
    /// Shards with an attempt in progress.
    sealing: BTreeSet<u32>,
    /// Whether the first round is over.
    again: bool,
    /// When the next round starts.
    next_at: Duration,
    /// The pause after a round. It doubles when a further round starts.
    backoff: Backoff,
}

/// The state of a node that has not confirmed.
#[derive(Debug)]
struct Ask {
    /// When to ask next. `None`: a request is in progress.
    at: Option<Duration>,
    /// The pauses after failed requests.
    backoff: Backoff,
    /// Whether the node was alive at the last event.
    live: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum Removal {
    /// Remove the table's record at this time or later.
    Due(Duration),
    /// The removal is in progress.
    Sent,
}

impl Deletion {
    pub(super) fn new(now: Duration, entry: &TableEntry, known: &Known) -> Self {
        let table = &entry.value;
        let replicas: BTreeMap<u32, Shard> = table
            .shard_ids()
            .map(|(id, shard)| (id.number, shard.clone()))
            .collect_tree();
        // A record from an old backup of ZooKeeper may not name all nodes that have replicas.
        let nodes = &(&nodes_of(table) | &table.former) | &known.live;
        let unsealed: BTreeSet<u32> = replicas
            .keys()
            .copied()
            .filter(|_| !mutant!(SealSkipped))
            .collect_tree();
        Self {
            table: table.id,
            version: entry.version,
            seals: Seals {
                waiting: unsealed.iter().rev().copied().collect(),
                sealing: BTreeSet::new(),
                again: false,
                next_at: now,
                backoff: SEAL_AGAIN,
            },
            unfinished: unsealed.clone(),
            unsealed,
            replicas,
            destroying_since: None,
            unconfirmed: nodes
                .iter()
                .map(|node| (*node, Ask::new(now)))
                .collect_tree(),
            nodes,
            gone: BTreeSet::new(),
            removal: Removal::Due(now),
            removal_backoff: AGAIN,
        }
    }

    /// A seal attempt has ended.
    pub(super) fn seal_ended(&mut self, index: u32, sealed: bool, room: &mut Room) {
        if !self.seals.sealing.remove(&index) {
            return;
        }
        *self.seals.room(room) += 1;
        if sealed || mutant!(SealGivenUp) {
            self.unsealed.remove(&index);
            self.unfinished.remove(&index);
        }
    }

    /// A node has confirmed that it holds nothing of the table.
    pub(super) fn destroyed(&mut self, node: NodeId) {
        if self.destroying_since.is_some() {
            self.unconfirmed.remove(&node);
        }
    }

    /// A node did not answer, or has not destroyed all its replicas yet.
    pub(super) fn destroy_failed(&mut self, now: Duration, node: NodeId) {
        if mutant!(FailurePassesForDone) {
            return self.destroyed(node);
        }
        if let Some(ask) = self.unconfirmed.get_mut(&node).filter(|a| a.at.is_none()) {
            ask.at = Some(now + ask.backoff.take());
        }
    }

    /// The removal of the table's record has failed.
    pub(super) fn write_failed(&mut self, now: Duration) {
        if self.removal == Removal::Sent {
            self.removal = Removal::Due(now + self.removal_backoff.take());
        }
    }

    /// Returns the slots of the seals in progress. Their results will be ignored.
    pub(super) fn end(self, room: &mut Room) {
        *self.seals.room(room) += self.seals.sealing.len();
    }

    /// When to call [`advance`](Self::advance) if no event comes earlier. `None`: only after an
    /// event.
    pub(super) fn wake_at(&self, patience: &Patience) -> Option<Duration> {
        let since = self.destroying_since?;
        if let Removal::Due(at) = self.removal
            && self.is_ready(at, patience)
        {
            return Some(at);
        }
        let live = self.unconfirmed.values().filter(|ask| ask.live);
        let ask = live.filter_map(|ask| ask.at).min();
        let waits = self.unconfirmed.values().any(|ask| ask.live);
        let end = (waits && self.unfinished.is_empty()).then_some(since + patience.destroy_timeout);
        let seal = (self.seals.rest() && !self.unfinished.is_empty()).then_some(self.seals.next_at);
        let sent = self.removal == Removal::Sent;
        [ask, end, seal]
            .into_iter()
            .flatten()
            .min()
            .filter(|_| !sent)
    }

    /// Does everything that is possible now.
    pub(super) fn advance(
        &mut self,
        now: Duration,
        patience: &Patience,
        known: &Known,
        room: &mut Room,
        effects: &mut Vec<Effect>,
    ) {
        self.look_around(now, known);
        self.seal(now, room, effects);
        if !self.seals.again {
            return;
        }
        if self.destroying_since.is_none() {
            self.destroying_since = Some(now);
            self.seals.next_at = now + self.seals.backoff.peek();
        }
        self.destroy(now, patience, effects);
        if let Removal::Due(at) = self.removal
            && now >= at
            && self.is_ready(now, patience)
        {
            self.removal = Removal::Sent;
            effects.push(self.remove(known));
        }
    }

    /// Updates which nodes are alive and which replicas are gone.
    fn look_around(&mut self, now: Duration, known: &Known) {
        let mut returned = false;
        for (node, ask) in &mut self.unconfirmed {
            let live = known.live.contains(node);
            if live && !ask.live {
                *ask = Ask::new(now);
                returned = true;
            }
            ask.live = live;
        }
        if returned && self.seals.again {
            self.seals.next_at = self.seals.next_at.min(now);
            self.seals.backoff.reset();
        }
        let gone =
            |node: &NodeId| !self.unconfirmed.contains_key(node) || known.is_forgotten(*node);
        let gone: BTreeSet<NodeId> = self.nodes.iter().copied().filter(gone).collect_tree();
        if gone != self.gone {
            self.gone = gone;
            let unfinished = self.unsealed.iter().copied();
            self.unfinished = unfinished
                .filter(|index| self.may_serve(*index))
                .collect_tree();
        }
    }

    /// Whether the replicas of a shard that are not gone are a majority.
    fn may_serve(&self, index: u32) -> bool {
        let Some(shard) = self.replicas.get(&index) else {
            return false;
        };
        let left = shard
            .holders()
            .into_iter()
            .filter(|node| !self.gone.contains(node));
        left.count() >= shard.majority()
    }

    fn seal(&mut self, now: Duration, room: &mut Room, effects: &mut Vec<Effect>) {
        if self.seals.rest() && self.seals.again && now >= self.seals.next_at {
            self.seals.waiting = self.unfinished.iter().rev().copied().collect();
            self.seals.backoff.double();
            effects.extend(self.waits());
        }
        let seals = &mut self.seals;
        let room = seals.room(room);
        while *room > 0
            && let Some(number) = seals.waiting.pop()
        {
            // The shard may have been finished since the round began, because nodes have confirmed.
            if self.unfinished.contains(&number) {
                *room -= 1;
                seals.sealing.insert(number);
                let table = self.table;
                let shard = ShardId { table, number };
                effects.push(Effect::Seal { shard });
            }
        }
        if seals.rest() {
            seals.again = true;
        } else {
            // The pause begins when the last attempt has ended. Its event leads here again.
            seals.next_at = now + seals.backoff.peek();
        }
    }

    fn destroy(&mut self, now: Duration, patience: &Patience, effects: &mut Vec<Effect>) {
        let given_up = self.is_too_late(now, patience) && self.unfinished.is_empty();
        for (&node, ask) in &mut self.unconfirmed {
            if ask.live && !given_up && ask.at.is_some_and(|at| now >= at) {
                ask.at = None;
                let table = self.table;
                effects.push(Effect::Destroy { table, node });
            }
        }
    }

    fn is_too_late(&self, now: Duration, patience: &Patience) -> bool {
        let since = self.destroying_since;
        since.is_some_and(|since| now >= since + patience.destroy_timeout)
    }

    /// Whether every shard is finished, and no live node can be expected to confirm.
    fn is_ready(&self, now: Duration, patience: &Patience) -> bool {
        let waits = self.unconfirmed.values().any(|ask| ask.live);
        self.unfinished.is_empty() && (!waits || self.is_too_late(now, patience))
    }

    fn remove(&self, known: &Known) -> Effect {
        let unconfirmed = self.unconfirmed.keys().copied();
        let forgotten = unconfirmed.clone().filter(|node| known.is_forgotten(*node));
        Effect::Remove {
            table: self.table,
            version: self.version,
            tombstones: unconfirmed
                .filter(|_| !mutant!(TombstonesForgotten))
                .collect_tree(),
            // The removal only has to check these nodes if a shard counts as finished because of
            // them.
            forgotten: forgotten
                .filter(|_| !self.unsealed.is_empty())
                .collect_tree(),
        }
    }

    /// Reports what the deletion waits for, if anything.
    fn waits(&self) -> Option<Effect> {
        let replicas = self
            .unfinished
            .iter()
            .filter_map(|index| self.replicas.get(index));
        let nodes = replicas
            .flat_map(Shard::holders)
            .filter(|node| !self.gone.contains(node));
        (!self.unfinished.is_empty()).then(|| Effect::Waits {
            table: self.table,
            shards: self.unfinished.len(),
            nodes: nodes.collect_tree(),
        })
    }
}

impl Seals {
    /// Whether no attempt is waiting or in progress.
    fn rest(&self) -> bool {
        self.waiting.is_empty() && self.sealing.is_empty()
    }

    fn room<'a>(&self, room: &'a mut Room) -> &'a mut usize {
        if self.again {
            &mut room.again
        } else {
            &mut room.first
        }
    }
}

impl Ask {
    fn new(now: Duration) -> Self {
        Self {
            at: Some(now),
            backoff: AGAIN,
            live: false,
        }
    }
}
