//! Prefers a near server for a new session.
//!
//! The client chooses its server at random, and must know all servers for a failover. So the only
//! way to choose is to open several sessions, and to keep the best. That happens before the first
//! use, so the others own no znodes.

use std::time::Duration;

use coordination::{Error, path};
use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream;
use tokio::time::{Instant, timeout_at};
use zookeeper_client as zk;

use crate::addresses::{Resolver, accepts_within};

/// A shorter round trip is good enough.
const DISTANT: Duration = Duration::from_millis(5);
/// With one near server of three, one search in 1,000 finds only distant ones.
const MORE_SESSIONS: usize = 16;
const AT_ONCE: usize = 8;
const CHOICE_TIMEOUT: Duration = Duration::from_secs(2);
/// A single read may be slow for other reasons than distance.
const READS: usize = 3;

/// Returns `first`, or a session from `open` whose server is nearer.
pub(super) async fn choose<F: Future<Output = Result<zk::Client, Error>>>(
    first: zk::Client,
    resolver: Resolver,
    servers: &[(String, u16)],
    open: impl Fn() -> F,
    deadline: Instant,
) -> zk::Client {
    if servers.len() < 2 {
        return first;
    }
    let mut best = first;
    let search = async {
        let mut least = round_trip(&best).await;
        if least < DISTANT || !only_some_accept(resolver, servers, least / 2).await {
            return;
        }
        let another = |_| async {
            let client = open().await.ok()?;
            Some((round_trip(&client).await, client))
        };
        let mut others = stream::iter(0..MORE_SESSIONS)
            .map(another)
            .buffer_unordered(AT_ONCE);
        while least >= DISTANT
            && let Some(other) = others.next().await
        {
            if let Some(nearer) = other.filter(|it| it.0 < least) {
                (least, best) = nearer;
            }
        }
    };
    let _ = timeout_at(deadline.min(Instant::now() + CHOICE_TIMEOUT), search).await;
    best
}

/// At most [`CHOICE_TIMEOUT`], also if the reads fail.
async fn round_trip(client: &zk::Client) -> Duration {
    let mut least = CHOICE_TIMEOUT;
    for _ in 0..READS {
        let sent = Instant::now();
        if least < DISTANT || client.check_stat(path::ROOT).await.is_err() {
            break;
        }
        least = least.min(sent.elapsed());
    }
    least
}

/// If all servers accept a connection in this time, the session's server is busy and not distant.
async fn only_some_accept(resolver: Resolver, servers: &[(String, u16)], time: Duration) -> bool {
    let accepted = join_all(servers.iter().map(|it| accepts_within(resolver, it, time))).await;
    accepted.contains(&true) && accepted.contains(&false)
}
