//! A transaction is decided once (Idziorek et al., ATC 2023, section 4): all replicas of all shards
//! apply the same decision. A shard keeps a commit until all other participants have applied it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use datanode::worker::ApplyJob;
use locks::Mutex;
use model::{Command, ShardId, TransactionId, Upkeep};
use raft::EntryKind;
use shard::CommandBatch;

use super::{Invariant, Turn};

/// The shards on which each transaction was committed, as far as replicas have applied it. Clones
/// share their state.
#[derive(Clone, Default)]
pub struct Commits(Arc<Mutex<Seen>>);

#[derive(Default)]
struct Seen {
    shards: BTreeMap<TransactionId, BTreeSet<ShardId>>,
    /// The transactions in the order in which their commits were first seen.
    order: Vec<TransactionId>,
}

impl Commits {
    /// The shards that have applied the commit of a transaction.
    pub fn of(&self, transaction: TransactionId) -> BTreeSet<ShardId> {
        let seen = self.0.lock();
        seen.shards.get(&transaction).cloned().unwrap_or_default()
    }

    /// The transactions whose commits were seen after the first `others`.
    pub fn after(&self, others: usize) -> Vec<TransactionId> {
        let seen = self.0.lock();
        seen.order.get(others..).unwrap_or_default().to_vec()
    }

    fn add(&self, transaction: TransactionId, shard: ShardId) {
        let mut seen = self.0.lock();
        let shards = seen.shards.entry(transaction).or_default();
        let first = shards.is_empty();
        shards.insert(shard);
        if first {
            seen.order.push(transaction);
        }
    }
}

/// For each transaction: whether it was committed, and the first shard that applied the decision.
pub(super) struct DecidedOnce {
    decisions: BTreeMap<TransactionId, (bool, ShardId)>,
    commits: Commits,
    /// The shards that got a prepare of each transaction.
    prepares: BTreeMap<TransactionId, BTreeSet<ShardId>>,
    released: BTreeSet<TransactionId>,
    sealed: BTreeSet<ShardId>,
    was_restored: bool,
}

impl Invariant for DecidedOnce {
    fn name(&self) -> &'static str {
        "decided-once"
    }

    fn ledger_restored(&mut self) {
        self.was_restored = true;
    }

    fn turned(&mut self, turn: &Turn<'_>) -> Result<(), String> {
        for job in &turn.outputs.apply {
            let ApplyJob::Entries { shard, entries, .. } = job else {
                continue;
            };
            let commands = entries.iter().filter(|e| e.kind == EntryKind::Commands);
            for entry in commands {
                let Ok(batch) = CommandBatch::decode(&entry.payload) else {
                    continue;
                };
                for command in batch.commands {
                    self.note(*shard, &command);
                    self.decided(*shard, &command)?;
                }
            }
        }
        Ok(())
    }
}

impl DecidedOnce {
    /// Creates the invariant. It records the commits in `commits`.
    pub(super) fn new(commits: Commits) -> Self {
        Self {
            decisions: BTreeMap::new(),
            commits,
            prepares: BTreeMap::new(),
            released: BTreeSet::new(),
            sealed: BTreeSet::new(),
            was_restored: false,
        }
    }

    fn note(&mut self, shard: ShardId, command: &Command) {
        match command {
            Command::Prepare { transaction, .. } => self
                .prepares
                .entry(*transaction)
                .or_default()
                .extend([shard]),
            Command::Seal => self.sealed.extend([shard]),
            Command::Upkeep(upkeep) => {
                if let Upkeep::Release(commits) = &**upkeep {
                    self.released.extend(commits.iter().map(|it| it.1));
                }
            }
            _ => {}
        }
    }

    /// Whether the shard got a prepare of the transaction, and no commit yet.
    fn awaits(&self, shard: ShardId, transaction: TransactionId) -> bool {
        self.prepares
            .get(&transaction)
            .is_some_and(|it| it.contains(&shard))
            && !self.commits.of(transaction).contains(&shard)
    }

    fn decided(&mut self, shard: ShardId, command: &Command) -> Result<(), String> {
        let (transaction, commit) = match *command {
            Command::CommitTransaction { transaction, .. } => (transaction, true),
            // A restored entry is cancelled without a timestamp if no shard is prepared any more.
            // That changes no item.
            Command::CancelTransaction {
                transaction,
                timestamp,
            } if self.was_restored
                && timestamp == model::Timestamp::ZERO
                && !self.awaits(shard, transaction) =>
            {
                return Ok(());
            }
            Command::CancelTransaction { transaction, .. } => (transaction, false),
            _ => return Ok(()),
        };
        if commit {
            if self.released.contains(&transaction)
                && self.awaits(shard, transaction)
                && !self.sealed.contains(&shard)
            {
                return Err(format!(
                    "the commit of {transaction} was released while shard {shard} had it prepared"
                ));
            }
            self.commits.add(transaction, shard);
        }
        let (first, elsewhere) = *self.decisions.entry(transaction).or_insert((commit, shard));
        if first == commit {
            return Ok(());
        }
        let word = |commit| if commit { "committed" } else { "cancelled" };
        Err(format!(
            "transaction {transaction} is {} on shard {shard} and was {} on shard {elsewhere}",
            word(commit),
            word(first)
        ))
    }
}
