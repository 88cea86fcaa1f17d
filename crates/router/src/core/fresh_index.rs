//! Reads of a global index that show the writes confirmed before them.
//!
//! A global index follows its table asynchronously, as in DynamoDB. Tests that were written for an
//! emulator expect it to be up to date. So a router can wait for the index:
//!
//! 1. Each shard of the table reports the position of its last change.
//! 2. The router asks again until the index table has confirmed that position.
//! 3. The leaders of the index table answer the read, because followers may not have the change yet.
//!
//! Writes that arrive meanwhile don't prolong the wait. If a shard splits, the router waits for
//! both children.

use std::time::Duration;

use api::Error;
use futures::{StreamExt as _, stream};
use model::{Backoff, HashRange, KeyHash, Progress, Table, TableId};
use tokio::time::{Instant, sleep, timeout_at};

/// After this time the caller reads the index as it is.
const LONGEST_WAIT: Duration = Duration::from_secs(1);
/// The first and the longest pause between two questions to a shard.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(32));
/// How many shards are asked at a time.
const AT_ONCE: usize = 64;

/// Waits until the index table has all changes of `owner`, then reads it. `progress` asks the shard of
/// `owner` that has a hash, and also returns its range. `page` reads the index table. Both read
/// consistently. `None` if that takes too long.
pub(crate) async fn read<T, P, R>(
    owner: &Table,
    index: TableId,
    progress: impl Fn(KeyHash, Instant) -> P,
    page: impl Fn(Instant) -> R,
    deadline: Instant,
) -> Option<T>
where
    P: Future<Output = Result<(Progress, HashRange), Error>>,
    R: Future<Output = Result<T, Error>>,
{
    let deadline = deadline.min(Instant::now() + LONGEST_WAIT);
    let progress = &progress;
    let until_fed = |mut left: HashRange| async move {
        let mut target = None;
        let mut backoff = PAUSES;
        loop {
            if let Ok((progress, hashes)) = progress(KeyHash(left.first), deadline).await {
                let last = *target.get_or_insert(progress.last);
                let lacks_it = progress.feed(index).is_some_and(|feed| feed.needs(last));
                if !lacks_it || mutant!(IndexReadDoesNotWait) {
                    if hashes.last >= left.last {
                        return;
                    }
                    (left.first, target) = (hashes.last + 1, None);
                    continue;
                }
            }
            sleep(backoff.take()).await;
        }
    };
    let fresh = async {
        let shards: Vec<_> = owner.shards.iter().map(|shard| shard.range).collect();
        stream::iter(shards)
            .for_each_concurrent(AT_ONCE, until_fed)
            .await;
        loop {
            match page(deadline).await {
                Ok(page) => return Some(page),
                Err(error) if error.reason == api::Reason::InvalidRequest => return None,
                Err(_) => sleep(PAUSES.longest()).await,
            }
        }
    };
    timeout_at(deadline, fresh).await.ok()?
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::ready;

    use model::{NodeId, Page};

    use super::*;

    #[tokio::test]
    async fn it_asks_all_descendants_of_a_shard() {
        let old = Table::new(TableId(1), "people".parse().unwrap(), vec![vec![NodeId(1)]]);
        let (mut new, asked) = (old.clone(), RefCell::new(Vec::new()));
        assert!(new.split(0, 100) && new.split(4096, 50));
        let progress = |hash, _| {
            let (_, shard) = new.shard_of(hash).unwrap();
            asked.borrow_mut().push(shard.number);
            ready(Ok((Progress::default(), shard.range)))
        };
        let (page, deadline) = (
            |_| ready(Ok(Page::default())),
            Instant::now() + LONGEST_WAIT,
        );
        assert!(
            read(&old, TableId(2), progress, page, deadline)
                .await
                .is_some()
        );
        assert_eq!(asked.take(), [12288, 12289, 4097]);
    }
}
