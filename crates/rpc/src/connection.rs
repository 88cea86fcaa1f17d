//! The connection to one data node. A task connects at once, and reconnects with back-off.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::multiplexer::Multiplexer;
use api::internal::ResultBatch;
use arc_swap::ArcSwapOption;
use environment::{Memory, Network, jittered};
use futures::StreamExt as _;
use locks::{Mutex, watch};
use model::{Backoff, NodeId, Operation};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::Streaming;
use tracing::{debug, info, warn};
use watchdog::tasks::{spawn_owned, surviving};

use crate::connect::{Client, client_for, connected_client_for};
use crate::direct::Direct;
use crate::distance::RoundTrip;
use crate::local::{LocalNode, LocalNodes};
use crate::operate::{BOUNDS, Operate, count_responses};
use crate::{Attempt, Envelope, Few, Timing};

/// The connection to one node, for as long as the node is a member.
#[derive(Debug)]
pub(crate) struct Connection {
    node: NodeId,
    pub(crate) multiplexer: Arc<Multiplexer<Operate>>,
    pub(crate) round_trip: RoundTrip,
    /// A moving average of the times of writes.
    write_millis: AtomicU64,
    network: Arc<dyn Network>,
    local: LocalNodes,
    /// Set while the node is called directly.
    direct: ArcSwapOption<Direct>,
    /// Counts the memory of the values in the node's answers.
    memory: Option<Arc<Memory>>,
    /// A stream has ended, and the node has accepted none since. A new connection proves nothing,
    /// because the kernel also accepts it for a process that hangs.
    is_in_doubt: AtomicBool,
    address: watch::Sender<String>,
    client: Mutex<Option<Client>>,
    stop: CancellationToken,
}

impl Connection {
    /// Starts the task that keeps the connection open.
    pub(crate) fn start(
        network: Arc<dyn Network>,
        local: LocalNodes,
        node: NodeId,
        address: String,
        timing: Timing,
        memory: Option<Arc<Memory>>,
    ) -> Arc<Self> {
        let multiplexer = Arc::new(Multiplexer::new(BOUNDS));
        let connection = Arc::new(Self {
            node,
            multiplexer,
            round_trip: RoundTrip::default(),
            write_millis: AtomicU64::new(0),
            network,
            local,
            direct: ArcSwapOption::empty(),
            memory,
            is_in_doubt: AtomicBool::new(false),
            address: watch::Sender::new(address),
            client: Mutex::new(None),
            stop: CancellationToken::new(),
        });
        let kept = Arc::clone(&connection);
        let run = async move {
            while surviving(
                "a connection to a data node",
                Arc::clone(&kept).run(timing.clone()),
            )
            .await
            .is_none()
            {
                kept.disconnect();
            }
        };
        spawn_owned(connection.stop.clone().run_until_cancelled_owned(run));
        connection
    }

    pub(crate) fn is_direct(&self) -> bool {
        self.direct.load().is_some()
    }

    pub(crate) fn is_suspect(&self, now: Instant, patience: Duration) -> bool {
        self.is_in_doubt() || self.multiplexer.is_suspect(now, patience)
    }

    pub(crate) fn is_in_doubt(&self) -> bool {
        self.is_in_doubt.load(Ordering::Relaxed)
    }

    pub(crate) fn write_time(&self) -> Duration {
        Duration::from_millis(self.write_millis.load(Ordering::Relaxed))
    }

    pub(crate) fn note_write(&self, took: Duration) {
        let old = self.write_millis.load(Ordering::Relaxed);
        let new = (3 * old + took.as_millis() as u64) / 4;
        if new != old {
            self.write_millis.store(new, Ordering::Relaxed);
        }
    }

    pub(crate) fn submit(
        &self,
        envelope: Envelope,
        operations: &[Operation],
        deadline: Instant,
    ) -> Few<Attempt> {
        if let Some(direct) = &*self.direct.load() {
            return direct.submit(envelope, operations, deadline);
        }
        let messages = operations.iter().map(|it| envelope.message(it));
        let submitted = self.multiplexer.submit_all(messages.collect(), deadline);
        submitted.into_iter().map(Attempt::from).collect()
    }

    pub(crate) fn address(&self) -> String {
        self.address.borrow().clone()
    }

    /// Sets the node's new address.
    pub(crate) fn moved(&self, address: &str) {
        self.address.send_if_modified(|current| {
            let differs = current != address;
            if differs {
                address.clone_into(current);
            }
            differs
        });
    }

    /// Ends the connection and the task. Further operations are refused.
    pub(crate) fn stop(&self) {
        self.stop.cancel();
        self.direct.store(None);
        self.multiplexer.close();
        *self.client.lock() = None;
    }

    /// A client for unary calls. It uses the existing connection, or else makes its own.
    pub(crate) fn client(&self, timing: &Timing) -> Result<Client, tonic::transport::Error> {
        if let Some(client) = self.client.lock().clone() {
            return Ok(client);
        }
        client_for(self.node, &self.network, &self.address.borrow(), timing)
    }

    /// Ends the operations in flight, after their stream has ended.
    fn disconnect(&self) {
        self.is_in_doubt.store(true, Ordering::Relaxed);
        self.direct.store(None);
        *self.client.lock() = None;
        self.multiplexer.close();
    }

    async fn run(self: Arc<Self>, timing: Timing) {
        let (first_backoff, max_backoff) = timing.reconnect;
        let mut backoff = Backoff::new(first_backoff, max_backoff);
        let mut address = self.address.subscribe();
        loop {
            let target = address.borrow_and_update().clone();
            let begin = Instant::now();
            let local = self.local.get(self.node, &target);
            let carry = async {
                if let Some(node) = &local {
                    return self.carry_directly(&**node, &target, &timing).await;
                }
                let (multiplexer, network) = (&self.multiplexer, &self.network);
                match connected_client_for(self.node, multiplexer, network, &target, &timing).await
                {
                    Ok(client) => self.carry(client).await,
                    Err(error) => Some(deepest(&error)),
                }
            };
            let failure = tokio::select! {
                biased;
                _ = address.changed() => Some("it has a new address".to_owned()),
                () = self.local.changed(self.node, &target, local.as_ref()) => None,
                failure = carry => failure,
            };
            drop(local);
            self.disconnect();
            if self.local.get(self.node, &address.borrow()).is_some() {
                continue;
            }
            // The last connection worked for a while, so this is not a series of failures.
            if begin.elapsed() > max_backoff + timing.connect_timeout {
                backoff.reset();
            }
            match failure {
                None => {
                    info!(
                        node = %self.node,
                        address = %target,
                        "the data node is shutting down and has closed the connection"
                    );
                }
                Some(reason) if backoff.peek() == first_backoff => {
                    warn!(
                        node = %self.node,
                        address = %target,
                        %reason,
                        "no connection to the data node, retrying"
                    );
                }
                Some(_) => {}
            }
            let wait = jittered(backoff.take());
            tokio::select! {
                biased;
                _ = address.changed() => {}
                () = self.local.changed(self.node, &target, None) => {}
                () = tokio::time::sleep(wait) => {}
            }
        }
    }

    /// Lets callers hand their operations to the node. Only cancellations pass through this task.
    async fn carry_directly(
        &self,
        node: &dyn LocalNode,
        address: &str,
        timing: &Timing,
    ) -> Option<String> {
        *self.client.lock() = client_for(self.node, &self.network, address, timing).ok();
        let direct = Arc::new(Direct::open(
            node,
            Arc::clone(&self.multiplexer),
            self.memory.clone(),
        ));
        let mut outgoing = self.multiplexer.outgoing();
        self.round_trip.set(Duration::ZERO);
        self.is_in_doubt.store(false, Ordering::Relaxed);
        self.direct.store(Some(Arc::clone(&direct)));
        while let Some(frame) = outgoing.next().await {
            direct.take_frame(frame);
        }
        // Only `stop` closes the multiplexer, and it ends this task.
        std::future::pending().await
    }

    /// Carries operations and answers until the connection ends. Returns the error that ended it,
    /// or `None` if the data node closed the stream.
    async fn carry(&self, mut client: Client) -> Option<String> {
        debug!(node = %self.node, "connected to the data node");
        *self.client.lock() = Some(client.clone());
        let outgoing = self.multiplexer.outgoing();
        let answers = match client.operate(outgoing).await {
            Ok(answers) => answers,
            Err(status) => return Some(status.message().to_owned()),
        };
        self.is_in_doubt.store(false, Ordering::Relaxed);
        // A node of any version ends an empty stream at once.
        let probe = || {
            let mut client = client.clone();
            async move { client.raft(futures::stream::empty()).await.is_ok() }
        };
        tokio::select! {
            biased;
            failure = self.receive(answers.into_inner()) => failure,
            never = self.round_trip.measure(probe) => never,
        }
    }

    async fn receive(&self, mut answers: Streaming<ResultBatch>) -> Option<String> {
        loop {
            match answers.message().await {
                Ok(Some(mut batch)) => {
                    if let Some(memory) = &self.memory {
                        count_responses(memory, &mut batch.results);
                    }
                    self.multiplexer.complete(batch.results);
                }
                Ok(None) => return None,
                Err(status) => return Some(status.message().to_owned()),
            }
        }
    }
}

/// Returns the innermost source as text, because a transport error's own message says little.
fn deepest(error: &tonic::transport::Error) -> String {
    let mut source: &dyn std::error::Error = error;
    while let Some(next) = source.source() {
        source = next;
    }
    source.to_string()
}
