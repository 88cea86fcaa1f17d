//! The transaction ledger: one entry for each running transaction, decided by one compare-and-set.
//!
//! | step | write | after a lost answer, `sync` and a read find | conclusion |
//! |---|---|---|---|
//! | [`begin_transaction`] | create the entry | our entry | the write was applied |
//! | | | no entry | [`Beginning::Lost`]: the write may still be applied, so the id is never used again |
//! | [`decide_transaction`] | set the entry, which has version 0 | pending | try again: one of the two writes fails |
//! | | | a decision | it is final, whichever router wrote it |
//! | | | no entry | [`Decided::Gone`] |
//! | [`create_decided`] | create the entry and set it in one step, so that it has version 1 | a decision | it is final |
//! | [`finish_transaction`] | delete the entry | no entry | the write was applied |
//!
//! An entry is created once per id, so version 0 always means pending and version 1 decided. A late
//! write finds another version or no entry.

use std::collections::BTreeSet;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use model::{Decision, Timestamp, TransactionId};

use super::Error;
use super::attempts::Attempts;
use super::reading::{Versioned, children, read, read_each};
use crate::records::{EntryRecord, Record as _};
use crate::tree::{Node, TRANSACTION_BUCKETS};
use crate::{ANY_VERSION, Coordination, CreateMode, MultiOp, path};

/// The version of a pending entry.
const PENDING: i32 = 0;
/// The maximum number of concurrent reads.
const PARALLEL_READS: usize = 64;

/// The result of starting a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Beginning {
    /// The entry exists.
    Begun,
    /// The answer was lost and the entry does not exist. It may still appear, so this id must not
    /// be used again.
    Lost,
}

/// The result of an attempt to decide a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decided {
    /// The transaction has the requested decision.
    Written,
    /// The transaction already had the other decision.
    Otherwise(Decision),
    /// The entry no longer exists.
    Gone,
}

/// Creates the entry of a transaction. Must be called **once per id**, because it sends a single
/// write. After an error with an unknown outcome the id must be given up, as after
/// [`Beginning::Lost`].
pub async fn begin_transaction(
    store: &dyn Coordination,
    id: TransactionId,
    entry: &EntryRecord,
) -> Result<Beginning, Error> {
    let path = Node::Transaction(id).path();
    let created = store.create(&path, entry.encode(), CreateMode::Persistent);
    match created.await {
        Ok(_) => Ok(Beginning::Begun),
        // The id was used before, so it must be given up as well.
        Err(crate::Error::NodeExists { .. }) => Ok(Beginning::Lost),
        Err(error) if error.outcome_unknown() => {
            // If this read fails, the outcome of the write remains unknown.
            let lost = |_| Error::Store(crate::Error::ConnectionLoss);
            store.sync(path::ROOT).await.map_err(lost)?;
            let znode = store.get(&path).await.map_err(lost)?;
            Ok(znode.map_or(Beginning::Lost, |_| Beginning::Begun))
        }
        Err(error) => Err(error.into()),
    }
}

/// Decides a pending transaction, unless it is decided already. `entry` is the record that it was
/// created with.
pub async fn decide_transaction(
    store: &dyn Coordination,
    id: TransactionId,
    entry: &EntryRecord,
    decision: Decision,
    timestamp: Option<Timestamp>,
) -> Result<Decided, Error> {
    let decided = EntryRecord {
        state: decision.into(),
        timestamp: timestamp.or(entry.timestamp),
        ..entry.clone()
    };
    let path = Node::Transaction(id).path();
    let mut attempts = Attempts::new();
    loop {
        let version = if mutant!(DecisionUnchecked) {
            ANY_VERSION
        } else {
            PENDING
        };
        let Err(error) = store.set(&path, decided.encode(), version).await else {
            return Ok(Decided::Written);
        };
        attempts.look(store, error).await?;
        let current = read_transaction(store, id).await;
        let current = current.map_err(|error| attempts.honest_read(error))?;
        match current.map(|current| current.value.state.decision()) {
            None => return Ok(Decided::Gone),
            Some(Some(found)) if found == decision => return Ok(Decided::Written),
            Some(Some(found)) => return Ok(Decided::Otherwise(found)),
            Some(None) => {}
        }
    }
}

/// Creates a decided entry, in one step, for a transaction that has none. If the entry exists and
/// is pending, it is decided.
pub async fn create_decided(
    store: &dyn Coordination,
    id: TransactionId,
    entry: &EntryRecord,
    decision: Decision,
) -> Result<Decided, Error> {
    let decided = EntryRecord {
        state: decision.into(),
        ..entry.clone()
    };
    let path = Node::Transaction(id).path();
    let mut attempts = Attempts::new();
    loop {
        let operations = vec![
            MultiOp::create(path.clone(), "", CreateMode::Persistent),
            MultiOp::set(path.clone(), decided.encode(), PENDING),
        ];
        let Err(error) = store.multi(operations).await else {
            return Ok(Decided::Written);
        };
        attempts.look(store, error).await?;
        let current = read_transaction(store, id).await;
        let current = current.map_err(|error| attempts.honest_read(error))?;
        match current.map(|current| (current.value.state.decision(), current.value)) {
            None => {}
            Some((Some(found), _)) if found == decision => return Ok(Decided::Written),
            Some((Some(found), _)) => return Ok(Decided::Otherwise(found)),
            Some((None, found)) => {
                return decide_transaction(store, id, &found, decision, None).await;
            }
        }
    }
}

/// Deletes the entry of a transaction that all participants have applied. Succeeds if the entry is
/// gone already.
pub async fn finish_transaction(store: &dyn Coordination, id: TransactionId) -> Result<(), Error> {
    let path = Node::Transaction(id).path();
    let mut attempts = Attempts::new();
    loop {
        match store.delete(&path, ANY_VERSION).await {
            Ok(()) | Err(crate::Error::NoNode { .. }) => return Ok(()),
            Err(error) => attempts.look(store, error).await?,
        }
    }
}

/// Reads a transaction's entry.
pub async fn read_transaction(
    store: &dyn Coordination,
    id: TransactionId,
) -> Result<Option<Versioned<EntryRecord>>, Error> {
    read(store, &Node::Transaction(id)).await
}

/// Lists the ids of all transactions in the ledger.
pub async fn list_transactions(store: &dyn Coordination) -> Result<BTreeSet<TransactionId>, Error> {
    let buckets = stream::iter(0..TRANSACTION_BUCKETS)
        .map(|bucket| async move { children(store, &Node::Bucket(bucket)).await })
        .buffer_unordered(PARALLEL_READS);
    let buckets: Vec<Vec<Node>> = buckets.try_collect().await?;
    let ids = buckets.into_iter().flatten().filter_map(|node| match node {
        Node::Transaction(id) => Some(id),
        _ => None,
    });
    Ok(ids.collect())
}

/// Reads these transactions, sorted by id. Missing and unreadable ones are omitted.
pub async fn read_transactions(
    store: &dyn Coordination,
    ids: BTreeSet<TransactionId>,
) -> Result<Vec<(TransactionId, Versioned<EntryRecord>)>, Error> {
    let nodes: Vec<Node> = ids.iter().copied().map(Node::Transaction).collect();
    let found = read_each(store, &nodes).await?;
    let mut entries = Vec::new();
    for (id, entry) in ids.into_iter().zip(found) {
        match entry {
            Ok(entry) => entries.extend(entry.map(|entry| (id, entry))),
            Err(error) => tracing::warn!(
                %error,
                "can't read a transaction's entry in the ledger, ignoring it"
            ),
        }
    }
    Ok(entries)
}
