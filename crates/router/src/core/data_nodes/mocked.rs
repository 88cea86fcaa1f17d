//! A router's view of data nodes that tests implement.

use std::sync::Arc;
use std::time::Duration;

use environment::{Environment, Scheduler};
use model::NodeId;
use rpc::ConnectionPool;
use rpc::local::{LocalNode, LocalNodes, Offer};
use tokio::time::Instant;

use super::DataNodes;
use crate::core::timing::Timing;

/// Connects to nodes in this process. They run until their offers are dropped.
pub(super) async fn connect<N: LocalNode + 'static>(
    ids: &[NodeId],
    node: impl Fn(NodeId) -> N,
) -> (DataNodes, Vec<Offer>) {
    let local = LocalNodes::default();
    let offer = |&id| local.offer(id, "here:1".to_owned(), Arc::new(node(id)));
    let offers = ids.iter().map(offer).collect();
    let pool = ConnectionPool::new(Environment::default().network, rpc::Timing::default());
    let pool = pool.with_local(local);
    pool.set_members(ids.iter().map(|&id| (id, "here:1")));
    while !(pool.standings(ids, Instant::now(), Duration::MAX)).all(|it| it.is_local) {
        tokio::task::yield_now().await;
    }
    let nodes = DataNodes::new(pool, Scheduler::default(), &Timing::default());
    (nodes, offers)
}
