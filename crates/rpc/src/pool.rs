use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use environment::{Memory, Network};
use locks::{Mutex, watch};
use model::{NodeId, Operation};
use tokio::time::Instant;
use tonic::Status;

use crate::connection::Connection;
use crate::local::LocalNodes;
use crate::{Attempt, Client, DISTANT, Envelope, Few, NotSent, Timing};

/// A node as the pool sees it.
#[derive(Debug, Clone, Copy)]
pub struct Standing {
    pub node: NodeId,
    /// See [`ConnectionPool::is_suspect`].
    pub is_suspect: bool,
    /// It is called directly.
    pub is_local: bool,
    /// The last known [round trip](ConnectionPool::round_trip).
    pub round_trip: Option<Duration>,
    /// How long its recent writes have taken.
    pub write_time: Duration,
}

impl Standing {
    /// Whether the node is known to be [`DISTANT`].
    pub fn is_distant(&self) -> bool {
        self.round_trip >= Some(DISTANT)
    }

    /// The round trip to a distant node, and zero for any other.
    pub fn distance(&self) -> Duration {
        self.round_trip
            .filter(|_| self.is_distant())
            .unwrap_or_default()
    }
}

/// The connections to all members, by node.
#[derive(Debug)]
pub struct ConnectionPool {
    connections: ArcSwap<BTreeMap<NodeId, Arc<Connection>>>,
    /// Held while the set of connections changes.
    changing: Mutex<()>,
    members: watch::Sender<Vec<NodeId>>,
    network: Arc<dyn Network>,
    local: LocalNodes,
    timing: Timing,
    /// Counts the memory of the values in answers.
    memory: Option<Arc<Memory>>,
}

impl ConnectionPool {
    pub fn new(network: Arc<dyn Network>, timing: Timing) -> Self {
        Self {
            connections: ArcSwap::default(),
            changing: Mutex::new(()),
            members: watch::Sender::default(),
            network,
            local: LocalNodes::default(),
            timing,
            memory: None,
        }
    }

    /// Counts the memory of values in answers until the last reference to them is dropped. If a
    /// value exceeds the limit, the caller gets `OVERLOADED` instead.
    #[must_use]
    pub fn counting(mut self, memory: Arc<Memory>) -> Self {
        self.memory = Some(memory);
        self
    }

    /// Calls these nodes directly.
    #[must_use]
    pub fn with_local(mut self, local: LocalNodes) -> Self {
        self.local = local;
        self
    }

    /// Updates the connections to match these members: connects to new ones, disconnects from
    /// removed ones, and follows changed addresses.
    pub fn set_members<'a>(&self, members: impl Iterator<Item = (NodeId, &'a str)>) {
        let _changing = self.changing.lock();
        let current = self.connections.load_full();
        let members: BTreeMap<NodeId, &str> = members.collect();
        let mut connections = BTreeMap::new();
        for (&node, &address) in &members {
            let connection = if let Some(connection) = current.get(&node) {
                connection.moved(address);
                Arc::clone(connection)
            } else {
                let network = Arc::clone(&self.network);
                Connection::start(
                    network,
                    self.local.clone(),
                    node,
                    address.to_owned(),
                    self.timing.clone(),
                    self.memory.clone(),
                )
            };
            connections.insert(node, connection);
        }
        for (node, connection) in current.iter() {
            if !members.contains_key(node) {
                connection.stop();
            }
        }
        self.connections.store(Arc::new(connections));
        if !members.keys().eq(current.keys()) {
            self.members.send_replace(members.into_keys().collect());
        }
    }

    /// The nodes that the pool connects to, reachable or not.
    pub fn members(&self) -> watch::Receiver<Vec<NodeId>> {
        self.members.subscribe()
    }

    /// `None` if the node is no member.
    pub fn address(&self, node: NodeId) -> Option<String> {
        Some(self.connections.load().get(&node)?.address())
    }

    /// Submits an operation to a node.
    pub fn submit(
        &self,
        node: NodeId,
        envelope: Envelope,
        operation: &Operation,
        deadline: Instant,
    ) -> Attempt {
        let operations = std::slice::from_ref(operation);
        let mut attempts = self.submit_all(node, envelope, operations, deadline);
        attempts.pop().unwrap_or_else(unreachable)
    }

    /// Submits operations that travel together. Each one has its own outcome.
    pub fn submit_all(
        &self,
        node: NodeId,
        envelope: Envelope,
        operations: &[Operation],
        deadline: Instant,
    ) -> Few<Attempt> {
        match self.connections.load().get(&node) {
            Some(connection) => connection.submit(envelope, operations, deadline),
            None => operations.iter().map(|_| unreachable()).collect(),
        }
    }

    /// The number of operations that wait for answers of data nodes.
    pub fn operations(&self) -> usize {
        let connections = self.connections.load();
        connections
            .values()
            .map(|connection| connection.multiplexer.operations())
            .sum()
    }

    /// Whether the node is known to be unreachable, has not accepted a stream since the last one
    /// ended, or owes answers and has sent none for `patience`.
    pub fn is_suspect(&self, node: NodeId, patience: Duration) -> bool {
        self.standings(&[node], Instant::now(), patience)
            .all(|it| it.is_suspect)
    }

    /// The shortest recent round trip to a node. `None` without a connection, and in its first moments.
    pub fn round_trip(&self, node: NodeId) -> Option<Duration> {
        self.connections
            .load()
            .get(&node)
            .filter(|it| !it.is_in_doubt())?
            .round_trip
            .get()
    }

    /// Records how long a node has needed to answer a write.
    pub fn note_write(&self, node: NodeId, took: Duration) {
        if let Some(connection) = self.connections.load().get(&node) {
            connection.note_write(took);
        }
    }

    /// What is known of each of these nodes.
    pub fn standings(
        &self,
        nodes: &[NodeId],
        now: Instant,
        patience: Duration,
    ) -> impl Iterator<Item = Standing> {
        let connections = self.connections.load();
        nodes.iter().map(move |&node| {
            let connection = connections.get(&node);
            Standing {
                node,
                is_suspect: connection.is_none_or(|it| it.is_suspect(now, patience)),
                is_local: connection.is_some_and(|it| it.is_direct()),
                round_trip: connection.and_then(|it| it.round_trip.get()),
                write_time: connection.map_or(Duration::ZERO, |it| it.write_time()),
            }
        })
    }

    /// Makes a unary call to a node, or opens a stream, with a time limit.
    pub async fn call<T, F>(
        &self,
        node: NodeId,
        timeout: Duration,
        call: impl FnOnce(Client) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let connection = self.connections.load().get(&node).cloned();
        let connection =
            connection.ok_or_else(|| Status::unavailable("the data node's address is unknown"))?;
        let client = connection
            .client(&self.timing)
            .map_err(|error| Status::unavailable(error.to_string()))?;
        match tokio::time::timeout(timeout, call(client)).await {
            Ok(answer) => answer.map(tonic::Response::into_inner),
            Err(_) => Err(Status::unavailable(format!(
                "no answer within {} ms",
                timeout.as_millis()
            ))),
        }
    }

    pub fn stop(&self) {
        self.set_members(std::iter::empty());
    }
}

fn unreachable() -> Attempt {
    Attempt::not_sent(NotSent::Unreachable)
}

impl Drop for ConnectionPool {
    fn drop(&mut self) {
        self.stop();
    }
}

#[cfg(test)]
mod tests;
