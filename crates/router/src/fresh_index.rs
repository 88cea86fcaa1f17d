//! Reads of a global index that show the writes confirmed before them.
//!
//! A global index follows its table asynchronously, as in DynamoDB. Tests that were written for an
//! emulator expect it to be up to date. So a router can wait for the index:
//!
//! 1. Each shard of the table reports the position of its last change.
//! 2. The router asks again until the index table has confirmed that position.
//! 3. The leaders of the index table answer the read, because followers may not have the change yet.
//!
//! Writes that arrive meanwhile don't prolong the wait.

use std::time::Duration;

use api::Error;
use futures::{StreamExt as _, stream};
use model::{Features, Page, Progress, Table, TableId};
use tokio::time::{Instant, sleep, timeout_at};

use crate::background::backoff::Backoff;

/// After this time the caller reads the index as it is.
const LONGEST_WAIT: Duration = Duration::from_secs(1);
/// The first and the longest pause between two questions to a shard.
const PAUSES: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(32));
/// How many shards are asked at a time.
const AT_ONCE: usize = 64;

/// Waits until the index table has all changes of `owner`, then reads it. `progress` asks a shard of
/// `owner`, and `page` reads the index table, both consistently. `None` if that takes too long.
pub(crate) async fn read<P, R>(
    owner: &Table,
    index: TableId,
    progress: impl Fn(u32, Instant) -> P,
    page: impl Fn(Instant) -> R,
    deadline: Instant,
) -> Option<Page>
where
    P: Future<Output = Result<(Features, Progress), Error>>,
    R: Future<Output = Result<Page, Error>>,
{
    let deadline = deadline.min(Instant::now() + LONGEST_WAIT);
    let progress = &progress;
    let until_fed = |shard| async move {
        let (mut target, mut backoff) = (None, Backoff::between(PAUSES));
        loop {
            if let Ok((_, progress)) = progress(shard, deadline).await {
                let target = *target.get_or_insert(progress.last);
                let lacks_it = progress.feed(index).is_some_and(|feed| feed.needs(target));
                if !lacks_it || mutant!(IndexReadDoesNotWait) {
                    return;
                }
            }
            backoff.pause().await;
        }
    };
    let fresh = async {
        let shards: Vec<_> = owner.shards.iter().map(|shard| shard.number).collect();
        stream::iter(shards)
            .for_each_concurrent(AT_ONCE, until_fed)
            .await;
        loop {
            match page(deadline).await {
                Ok(page) => return Some(page),
                Err(error) if error.reason == api::Reason::InvalidRequest => return None,
                Err(_) => sleep(PAUSES.1).await,
            }
        }
    };
    timeout_at(deadline, fresh).await.ok()?
}
