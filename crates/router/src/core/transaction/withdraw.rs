//! Cancels an entry whose coordinator lost its session before it tried to commit.
//!
//! Other routers recover such an entry by asking its shards. But after a long outage of ZooKeeper,
//! a shard may have forgotten that it refused, and the transaction would need an operator. Its own
//! router knows that nothing was committed. It only writes the decision, and a recovery applies it.
//!
//! A router begins no transactions without a session. So at most
//! [`MAX_COORDINATED`](super::MAX_COORDINATED) entries wait for the next one.

use std::sync::Arc;
use std::time::Duration;

use coordination::records::EntryRecord;
use coordination::registry::{self, decide_transaction};
use locks::watch;
use model::Decision;
use tokio::time::timeout;
use tracing::debug;

use super::group::Named;
use crate::core::session::Session;

/// Pause before a failed write is repeated in the same session.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Returns when the entry is no longer pending, or the router is dropped.
pub(super) async fn run(
    mut sessions: watch::Receiver<Option<Arc<Session>>>,
    Named { id, timestamp }: Named,
    entry: EntryRecord,
) {
    loop {
        let current = sessions
            .wait_for(Option::is_some)
            .await
            .map(|it| it.clone());
        let Ok(Some(session)) = current else {
            return;
        };
        match decide_transaction(&session.ledger, id, &entry, Decision::Cancelled, timestamp).await
        {
            Ok(_) | Err(registry::Error::Record(_)) => return,
            Err(error) => debug!(transaction = %id, %error, "a transaction is not cancelled yet"),
        }
        if let Ok(Err(_)) = timeout(RETRY_AFTER, sessions.changed()).await {
            return;
        }
    }
}
