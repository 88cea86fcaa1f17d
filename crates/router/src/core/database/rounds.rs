//! Reads the items of a batch in rounds, so that little is read for which the response has no room.

use std::time::Duration;

use api::Error;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use model::VersionedValue;
use model::limits::MAX_ITEM_BYTES;
use tokio::time::timeout;

use super::call::Call;
use super::{Database, ItemRead};
use crate::core::access::limits::Use;

/// A round that takes longer waits for a shard. The next one then starts beside it.
const STALL: Duration = Duration::from_millis(250);

/// What fits into a response.
#[derive(Clone, Copy)]
pub(crate) struct Room {
    pub(crate) bytes: usize,
    /// How much of it an item takes.
    pub(crate) size: fn(&ItemRead<'_>, &VersionedValue) -> usize,
    /// So many reads run at once, even if their items may not fit.
    pub(crate) least_round: usize,
}

impl Database {
    /// A result for each read, or `None` if there is no room for it.
    pub(crate) async fn get_within(
        &self,
        call: Call<'_>,
        reads: &[ItemRead<'_>],
        room: Room,
    ) -> Vec<Option<Result<Option<VersionedValue>, Error>>> {
        // A key with a limit pays after each round, so long rounds would take it far into debt.
        let has_limit = (call.caller.visit()).is_some_and(|it| it.rate(Use::Read).is_some());
        let mut results = vec![None; reads.len()];
        let (mut rounds, mut next, mut used) = (FuturesUnordered::new(), 0, 0);
        loop {
            if next < reads.len() && used < room.bytes {
                let certain = if has_limit { 0 } else { room.bytes - used } / MAX_ITEM_BYTES;
                let round = next..reads.len().min(next + certain.max(room.least_round));
                next = round.end;
                rounds
                    .push(async move { (round.clone(), self.get_all(call, &reads[round]).await) });
            }
            let ended = if next < reads.len() {
                timeout(STALL, rounds.next()).await
            } else {
                Ok(rounds.next().await)
            };
            let Ok(ended) = ended else { continue };
            let Some((round, items)) = ended else {
                return results;
            };
            for (at, item) in round.zip(items) {
                if let Ok(Some(item)) = &item {
                    used += (room.size)(&reads[at], item);
                }
                results[at] = Some(item).filter(|it| it.is_err() || used <= room.bytes);
            }
        }
    }
}
