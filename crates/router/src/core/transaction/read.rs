//! Reads several items at a single point in time.
//!
//! It repeats rounds of linearizable reads until two successive rounds agree and saw no prepared
//! transaction ([`txn::Rounds`]). Each round sends the lsns of the previous one, so that a shard
//! sends an unchanged value only once. Within one shard, one round can be enough.

use std::time::Duration;

use api::{Error, Reason, convert};
use bytes::Bytes;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use model::limits::MAX_BATCH_BYTES;
use model::{Backoff, Content, ItemState, Key, Operation, Read, Response, VersionedValue};
use tokio::time::{Instant, sleep};
use txn::{Rounds, Seen, Verdict};

use super::Transactions;
use crate::core::transaction::plan::{Group, PermittedTable, Plan};

/// Pause between two rounds of a `TransactGet` that met a prepared write: initial and maximum.
const READ_PAUSE: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(200));

/// Limit on shards that are read concurrently. A round over more shards takes correspondingly
/// longer.
const CONCURRENT_READS: usize = 32;

const BYTES_READ: &str = "bytes_read";

/// The last known state of a key.
#[derive(Debug, Clone, Default)]
struct Known {
    value: Option<Bytes>,
    lsn: u64,
    locked: bool,
}

impl Known {
    fn item(self) -> Option<VersionedValue> {
        let version = self.lsn;
        self.value.map(|value| VersionedValue { value, version })
    }
}

/// Reads 1 to 100 items with at most 4 MiB together. `None` stands for
/// an item that does not exist.
pub(in crate::core) async fn read(
    transactions: &Transactions,
    keys: &[(impl PermittedTable, Key)],
    deadline: Instant,
) -> Result<Vec<Option<VersionedValue>>, Error> {
    convert::batch_len("keys", keys.len())?;
    let named: Vec<_> = keys.iter().map(|(table, key)| (*table, key)).collect();
    loop {
        let plan = transactions.plan("keys", &named, deadline).await?;
        let mut known = vec![Known::default(); plan.participants.len()];
        match read_by(transactions, &plan, &mut known, deadline).await {
            Err(error) if error.moved_at().is_some() => {}
            Ok(()) => return Ok(known.into_iter().map(Known::item).collect()),
            Err(error) => {
                let values = known.iter().filter_map(|it| it.value.as_ref());
                let mut bytes: usize = values.map(Bytes::len).sum();
                // A shard that has read too much on its own sends none of it.
                if error.reason == Reason::InvalidRequest {
                    bytes = bytes.max(MAX_BATCH_BYTES);
                }
                return Err(match bytes {
                    0 => error,
                    bytes => error.with(BYTES_READ, bytes),
                });
            }
        }
    }
}

/// How much was read at least, for a read that has failed with this error.
pub(crate) fn bytes_read(error: &Error) -> Option<usize> {
    error.metadata.get(BYTES_READ)?.parse().ok()
}

/// All rounds have one plan, so that they compare the same tables and shards.
async fn read_by(
    transactions: &Transactions,
    plan: &Plan,
    known: &mut [Known],
    deadline: Instant,
) -> Result<(), Error> {
    let mut rounds = Rounds::new(plan.groups.len(), READ_PAUSE);
    loop {
        round(transactions, plan, known, deadline).await?;
        let seen: Vec<Seen> = known
            .iter()
            .map(|known| Seen {
                lsn: known.lsn,
                locked: known.locked,
            })
            .collect();
        let pause = match rounds.round(&seen) {
            Verdict::Consistent => return Ok(()),
            Verdict::Again(pause) => pause.mul_f64(rand::random_range(0.5..=1.0)),
            Verdict::Conflict => return Err(conflict()),
        };
        if Instant::now() + pause >= deadline {
            return Err(conflict());
        }
        if !pause.is_zero() {
            sleep(pause).await;
        }
    }
}

/// Reads every key once.
async fn round(
    transactions: &Transactions,
    plan: &Plan,
    known: &mut [Known],
    deadline: Instant,
) -> Result<(), Error> {
    let reads = plan.groups.iter().map(|group| {
        let keys = group.positions.iter().filter_map(|&position| {
            let key = plan.participants.get(position)?;
            Some((key.key.clone(), known.get(position)?.lsn))
        });
        let keys = keys.collect();
        let operation = Operation::Read(Read::TransactGet { keys });
        async move {
            match transactions.operate(group, operation, deadline).await {
                Ok(Response::Items(items)) if items.len() == group.positions.len() => {
                    Ok((group, items))
                }
                Ok(_) => Err(unexpected_response(group)),
                Err(failure) => Err(failure.error),
            }
        }
    });
    let reads: Vec<_> = reads.collect();
    let mut answers = stream::iter(reads).buffer_unordered(CONCURRENT_READS);
    let mut bytes = 0;
    while let Some((group, items)) = answers.try_next().await? {
        for (&position, item) in group.positions.iter().zip(items) {
            if let Some(known) = known.get_mut(position) {
                take(known, item);
                bytes += known.value.as_ref().map_or(0, Bytes::len);
            }
        }
        // Checked after each answer, because all answers together may be ten times as large.
        if bytes > MAX_BATCH_BYTES {
            return Err(too_large());
        }
    }
    Ok(())
}

fn too_large() -> Error {
    let message = format!(
        "the values together have more than {MAX_BATCH_BYTES} bytes: read fewer keys at once"
    );
    Error::invalid("keys", message)
}

fn take(known: &mut Known, item: ItemState) {
    match item.content {
        None => known.value = None,
        Some(Content::Value(value)) => known.value = Some(value),
        Some(Content::Unchanged) => {}
    }
    known.lsn = item.lsn;
    known.locked = item.locked;
}

fn conflict() -> Error {
    Error::new(
        Reason::TransactionConflict,
        "other writes kept changing these keys while they were read: try again",
    )
}

fn unexpected_response(group: &Group) -> Error {
    Error::new(
        Reason::NoQuorum,
        format!("shard {} gave an invalid answer: try again", group.shard),
    )
}
