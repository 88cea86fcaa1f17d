//! Acknowledged data is durable (Raft §5.3 and figure 2: "updated on stable storage before
//! responding to RPCs").
//!
//! After a restart, a node's log or state must contain:
//!
//! * every entry that the node acknowledged to a leader, with the same term,
//! * every vote that it gave,
//! * every term in which it promised anything.
//!
//! A leader acknowledges its own entries to itself.
//!
//! ```text
//! acknowledged        found after a crash
//! entry 7 of term 3   log 5..=8, entry 7 of term 3    kept
//!                     log 5..=8, entry 7 of term 2    lost: replaced by another entry
//!                     log 5..=6                       lost
//!                     purged or reset up to 9         in the state
//! ```
//!
//! The check runs twice: on the disks after a crash, before the next process starts, and in the
//! replica's first turn, which must have recovered the same.

use std::collections::{BTreeMap, BTreeSet};

use datanode::wire::PeerMessage;
use model::ShardId;
use raft::{AppendResult, Body, Index, ReplicaId, Role, Term};
use storage::log::Record;
use storage::meta::ReplicaState;
use storage::state::StateStore as _;

use super::found::records;
use super::{Disks, FoundLog, Invariant, Turn};
use crate::network::HostId;

/// The promises of each replica.
#[derive(Default)]
pub(super) struct AcknowledgedIsDurable {
    promises: BTreeMap<HostId, BTreeMap<ShardId, Promise>>,
}

#[derive(Debug, Default, Clone, Copy)]
struct Promise {
    /// The last entry that was acknowledged and not overwritten since.
    index: Index,
    /// The term of that entry, if known.
    of: Option<Term>,
    /// The last term in which the replica promised anything.
    term: Term,
    /// The last vote.
    vote: Option<(Term, ReplicaId)>,
    process: u64,
    /// The replica that has promised this. A node can get another replica of a shard later.
    replica: Option<ReplicaId>,
}

impl Invariant for AcknowledgedIsDurable {
    fn name(&self) -> &'static str {
        "acknowledged-is-durable"
    }

    fn turned(&mut self, turn: &Turn<'_>) -> Result<(), String> {
        // This must come first: entries that this turn replaces are not missed.
        self.overwritten(turn);
        let promises = self.promises.entry(turn.host).or_default();
        for (shard, replica) in turn.worker.replicas() {
            let promise = promises.entry(shard).or_default();
            if promise.replica != Some(replica.id()) {
                *promise = Promise {
                    replica: Some(replica.id()),
                    ..Promise::default()
                };
            }
            if promise.process != turn.process {
                promise.process = turn.process;
                let has = replica.term_at(promise.index);
                let another = has.zip(promise.of).is_some_and(|(has, of)| has != of);
                if replica.last_index() < promise.index || replica.term() < promise.term || another
                {
                    return Err(format!(
                        "{} starts shard {shard} with a log up to {} in term {}, and {has:?} at entry {}; it had \
                         promised {promise:?}",
                        turn.node,
                        replica.last_index(),
                        replica.term(),
                        promise.index,
                    ));
                }
            }
            if replica.role() == Role::Leader {
                promise.acknowledged(replica.persisted_index(), replica);
            }
        }
        self.promised(turn);
        Ok(())
    }

    fn crashed(&mut self, disks: &Disks<'_>, log: &FoundLog) -> Result<(), String> {
        let states = records(&*disks.store.view())?;
        let promises = self.promises.entry(disks.host).or_default();
        for (&shard, promise) in promises {
            match states.get(&shard) {
                // The node deletes the log of a replica before its state.
                Some(
                    ReplicaState::Destroying | ReplicaState::Destroyed | ReplicaState::Expected,
                ) => {
                    *promise = Promise::default();
                }
                _ => promise.is_kept(shard, log).map_err(|lost| {
                    format!(
                        "host {}, shard {shard}: promised {promise:?}, found {lost}",
                        disks.host.0
                    )
                })?,
            }
        }
        Ok(())
    }

    fn log_lost(&mut self, host: HostId, shards: &BTreeSet<ShardId>) {
        self.promises
            .entry(host)
            .or_default()
            .retain(|shard, _| !shards.contains(shard));
    }
}

impl Promise {
    fn acknowledged(&mut self, index: Index, replica: &raft::Replica) {
        if index > self.index {
            self.index = index;
            self.of = replica.term_at(index);
        }
    }

    /// The entries from `first` on were replaced.
    fn shorten(&mut self, first: Index) {
        if first <= self.index {
            self.index = first.previous();
            self.of = None;
        }
    }

    /// A snapshot will replace the log. Once it is durable, the log ends at `last`, whatever entry
    /// was there.
    fn reset(&mut self, last: Index) {
        if last <= self.index {
            self.index = last;
            self.of = None;
        }
    }

    /// Compares the promises with the log after a crash.
    fn is_kept(&self, shard: ShardId, log: &FoundLog) -> Result<(), String> {
        let Some(group) = log.groups.get(&shard) else {
            let nothing = self.index == Index(0) && self.term == Term(0);
            return nothing.then_some(()).ok_or("no such group".into());
        };
        if group.last_index < self.index.0 || group.term < self.term.0 {
            let (last, term) = (group.last_index, group.term);
            return Err(format!("a log up to {last} in term {term}"));
        }
        let found = log.term_at(shard, self.index.0)?;
        if let (Some(found), Some(of)) = (found, self.of)
            && found != of.0
        {
            return Err(format!("an entry of term {found} at that index"));
        }
        if found.is_none() && group.point.0 < self.index.0 {
            return Err("no entry at that index".into());
        }
        match self.vote {
            Some((term, vote)) if term.0 == group.term && group.vote != Some(vote.0) => {
                Err(format!("a vote for {:?} in term {term}", group.vote))
            }
            _ => Ok(()),
        }
    }
}

impl AcknowledgedIsDurable {
    fn promised(&mut self, turn: &Turn<'_>) {
        let promises = self.promises.entry(turn.host).or_default();
        for (shard, message) in turn.outputs.send.values().flatten() {
            let PeerMessage::Raft(message) = message else {
                continue;
            };
            let promise = promises.entry(*shard).or_default();
            // Messages without a promise, such as questions and refusals, may be sent before they
            // are durable.
            match message.body {
                Body::Appended {
                    result: AppendResult::Match(index),
                    ..
                } => {
                    let mut replicas = turn.worker.replicas();
                    if let Some((_, replica)) = replicas.find(|(of, _)| of == shard) {
                        // Acknowledged to one leader, but replaced by a later leader in the same
                        // turn.
                        let earlier = message.term < replica.term();
                        let replaced = earlier.then(|| first_replaced(turn, *shard)).flatten();
                        let kept = replaced.map_or(index, |first| index.min(first.previous()));
                        promise.acknowledged(kept, replica);
                    }
                }
                Body::Vote { granted: true } => promise.vote = Some((message.term, message.to)),
                _ => continue,
            }
            promise.term = promise.term.max(message.term);
        }
    }

    /// Removes promises about entries that a leader has replaced, and about destroyed replicas.
    fn overwritten(&mut self, turn: &Turn<'_>) {
        let promises = self.promises.entry(turn.host).or_default();
        for record in turn.outputs.log.iter().flat_map(|write| &write.records) {
            let Some(promise) = promises.get_mut(&record.group()) else {
                continue;
            };
            match record {
                Record::Append { entries, .. } => {
                    if let Some(first) = entries.first() {
                        promise.shorten(Index(first.index));
                    }
                }
                Record::Forget { .. } => *promise = Promise::default(),
                Record::Reset { index, .. } => {
                    promise.reset(Index(*index));
                }
                Record::HardState { .. } | Record::Purge { .. } => {}
            }
        }
    }
}

/// The first entry of a group that a turn rewrites, or that a snapshot covers from now on.
fn first_replaced(turn: &Turn<'_>, shard: ShardId) -> Option<Index> {
    let records = turn.outputs.log.iter().flat_map(|write| &write.records);
    let ours = records.filter(|record| record.group() == shard);
    let firsts = ours.filter_map(|record| match record {
        Record::Append { entries, .. } => entries.first().map(|entry| Index(entry.index)),
        Record::Reset { index, .. } => Some(Index(*index).next()),
        Record::HardState { .. } | Record::Purge { .. } | Record::Forget { .. } => None,
    });
    firsts.min()
}
