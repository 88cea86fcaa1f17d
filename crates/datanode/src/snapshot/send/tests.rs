//! Transfers to followers that hang, in paused time.

use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use environment::{Incoming, Network, Socket};
use futures::future::BoxFuture;
use futures::{StreamExt as _, stream};
use model::{RequestId, ShardId, TableId};
use raft::{ReplicaId, Term};
use shard::{StateMachine, testing};
use storage::state::MemoryStore;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::transport::Server;

use super::*;
use crate::tuning::Tuning;

const LEADER: NodeId = NodeId(1);
const SNAPSHOT: SendSnapshot = SendSnapshot {
    shard: ShardId {
        table: TableId(1),
        number: 0,
    },
    from: ReplicaId(1),
    to: ReplicaId(2),
    node: NodeId(2),
    term: Term(1),
};
const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy)]
enum Follower {
    NeverAccepts,
    /// It answers pings, so the connection stays open.
    NeverReads,
}

impl Network for Follower {
    fn connect(&self, _: &str) -> BoxFuture<'static, io::Result<Socket>> {
        if matches!(self, Self::NeverAccepts) {
            return Box::pin(pending());
        }
        let (near, far) = tokio::io::duplex(1 << 16);
        let incoming = stream::iter([io::Result::Ok(far)]).chain(stream::pending());
        tokio::spawn(Server::builder().serve_with_incoming(*self, incoming));
        Box::pin(async { Ok(Socket::new(near)) })
    }

    fn listen(&self, _: SocketAddr) -> BoxFuture<'static, io::Result<Incoming>> {
        Box::pin(pending())
    }
}

impl Service<http::Request<Body>> for Follower {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        Box::pin(async move {
            let _unread = request;
            pending().await
        })
    }
}

/// A sender with more data than the connection can buffer. The function replaces that data and
/// returns whether the store has freed it, which a view prevents.
fn sender_to(follower: Follower) -> (Sender, impl FnMut() -> bool) {
    let store: Arc<dyn StateStore> = Arc::new(MemoryStore::new());
    let mut machine = StateMachine::create(store.clone(), SNAPSHOT.shard, vec![LEADER]).unwrap();
    let mut index = 0;
    let mut fill = move |value: &str| {
        for key in 0..40 {
            index += 1;
            let request = RequestId {
                issued_millis: 1,
                client: 1,
                sequence: index,
            };
            let put = testing::put(&format!("key-{key}"), value, request);
            let entry = testing::entry(index, 1, vec![put]);
            machine.apply(&[entry]).unwrap();
        }
    };
    fill(&"v".repeat(200_000));
    let runtime = tokio::runtime::Handle::current();
    let peers = Arc::new(Peers::new(LEADER, 1, runtime, Arc::new(follower)));
    peers.set_members(&[(SNAPSHOT.node, "follower:1".to_owned())].into());
    let tuning = Tuning {
        snapshot_chunk_bytes: 100_000,
        ..Tuning::default()
    };
    let sender = Sender::new(
        LEADER,
        store.clone(),
        peers,
        Workers::new(&tuning),
        &tuning,
        &Environment {
            offload: Offload::Inline,
            ..Environment::default()
        },
        watch::channel(false).1,
    );
    let frees_space = move || {
        fill("small");
        store.persist().unwrap();
        store.stats().disk_bytes < 200_000
    };
    (sender, frees_space)
}

#[tokio::test(start_paused = true)]
async fn a_transfer_to_a_follower_that_never_reads_releases_the_store_and_ends() {
    let (sender, mut frees_space) = sender_to(Follower::NeverReads);
    let mut transfer = pin!(sender.transfer(&SNAPSHOT));
    let early = timeout(PATIENCE.saturating_sub(SECOND), &mut transfer).await;
    assert!(early.is_err(), "{early:?}");
    assert!(!frees_space());
    // The view is released at once, although the sender still waits for the follower's response.
    let waiting = timeout(2 * SECOND, &mut transfer).await;
    assert!(waiting.is_err(), "{waiting:?}");
    assert!(frees_space());
    let error = timeout(INSTALL, transfer).await.unwrap().unwrap_err();
    assert_eq!(error, "the follower does not accept data");
}

#[tokio::test(start_paused = true)]
async fn a_transfer_to_a_follower_that_never_accepts_the_connection_fails() {
    let (sender, mut frees_space) = sender_to(Follower::NeverAccepts);
    let ended = timeout(PATIENCE, sender.send_whole(SNAPSHOT)).await;
    assert!(ended.is_ok() && frees_space());
    assert_eq!(sender.counters.failed.load(Ordering::Relaxed), 1);
    assert_eq!(sender.turns.available_permits(), CONCURRENT);
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutant_is_noticed() {
    assert!(mutants::is_noticed(
        mutants::Mutant("SnapshotWaitsForEver"),
        a_transfer_to_a_follower_that_never_reads_releases_the_store_and_ends
    ));
}
