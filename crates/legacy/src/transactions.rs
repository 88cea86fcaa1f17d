//! Decides the transactions that are still prepared after all logs were applied.
//!
//! Their decisions were in ZooKeeper, so they are derived from the participants. A coordinator only
//! commits what every participant has prepared.
//!
//! | participants | decision |
//! |---|---|
//! | one has committed | commit |
//! | one has cancelled, or has never prepared | cancel |
//! | all are prepared | commit, because the client may have got a confirmation |
//! | otherwise: one has forgotten, or its table is deleted | none: the migration fails |

use std::collections::BTreeMap;

use model::TransactionId;

use crate::Error;
use crate::records::Prepared;
use crate::tables::Table;
use crate::window::Seen;

pub(crate) fn decide_all(tables: &mut [Table]) -> Result<(), Error> {
    let shards = tables.iter().flat_map(|table| &table.shards);
    let undecided: BTreeMap<u128, Prepared> =
        shards.flat_map(|shard| shard.prepared.clone()).collect();
    // All decisions come first, because each one changes what the shards remember.
    let mut decisions = BTreeMap::new();
    for (transaction, prepared) in &undecided {
        decisions.insert(*transaction, commits(tables, *transaction, prepared)?);
    }
    for shard in tables.iter_mut().flat_map(|table| &mut table.shards) {
        for (transaction, prepared) in shard.prepared.clone() {
            let commit = decisions.get(&transaction) == Some(&true);
            shard.decide(transaction, prepared.timestamp, commit)?;
        }
    }
    Ok(())
}

fn commits(tables: &[Table], transaction: u128, prepared: &Prepared) -> Result<bool, Error> {
    let mut all_prepared = true;
    for (id, key) in &prepared.participants {
        let hash = model::Key::from(key).hash().0;
        let table = tables.iter().filter(|table| table.id.0 == *id);
        let mut shards = table.flat_map(|table| &table.shards);
        let Some(shard) = shards.find(|it| (it.hashes.0..=it.hashes.1).contains(&hash)) else {
            all_prepared = false;
            continue;
        };
        if shard.prepared.contains_key(&transaction) {
            continue;
        }
        let seen = shard.remembers(transaction, prepared.timestamp);
        // A commit would have raised the key's timestamp.
        if seen != Seen::Expired || shard.last_write(key)? < prepared.timestamp {
            return Ok(seen == Seen::Committed);
        }
        all_prepared = false;
    }
    if all_prepared {
        return Ok(true);
    }
    Err(Error(format!(
        "only ZooKeeper knows the outcome of transaction {}: run the cluster with 0bad24e for a minute, \
         so that it finishes the transaction",
        TransactionId(transaction)
    )))
}
