//! Sends Raft messages to the other data nodes, in a stream of frames to each. A second stream on
//! its own connection lets heartbeats overtake large entries (`overtaking`).
//!
//! Frames may be lost, because Raft sends again. So the queue (`outbox`) to each peer is bounded
//! and drops what does not fit. Nothing is kept for an unreachable peer, because the messages would
//! be outdated when it returns.

mod outbox;
mod overtaking;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::internal::PeerFrame;
use environment::{Arrived, Network, Scheduler};
use locks::Mutex;
use model::{NodeId, ShardId};
use rpc::local::LocalNodes;
use rpc::recipient::is_misdirected;
use rpc::{Client, Timing, client_for};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tonic::transport::Error;
use watchdog::tasks::{restarting, spawn_owned};

use self::outbox::{Lane, Outbox};
use crate::wire::{self, PeerMessage};

/// Pause between two attempts to reach a peer.
const RETRY: Duration = Duration::from_millis(100);
/// The same if another node has its address. That can last, and each attempt costs a TLS handshake.
const RETRY_MISDIRECTED: Duration = Duration::from_secs(1);
/// The end of a stream is logged if the stream lasted at least this long. No attempt to connect
/// takes that long, so a shorter one may never have been established.
const NOTEWORTHY: Duration = Duration::from_secs(2);

/// The connections to all other nodes.
pub struct Peers {
    node: NodeId,
    incarnation: u64,
    runtime: Handle,
    network: Arc<dyn Network>,
    local: LocalNodes,
    scheduler: Scheduler,
    links: Mutex<BTreeMap<NodeId, Link>>,
}

struct Link {
    address: String,
    /// A separate connection for snapshots, so that no heartbeat waits behind one.
    bulk: Client,
    outbox: Arc<Outbox>,
    task: JoinHandle<()>,
}

impl Peers {
    /// Creates an instance without connections. Its tasks run on `runtime`.
    pub fn new(node: NodeId, incarnation: u64, runtime: Handle, network: Arc<dyn Network>) -> Self {
        Self {
            node,
            incarnation,
            runtime,
            network,
            local: LocalNodes::default(),
            scheduler: Scheduler::default(),
            links: Mutex::default(),
        }
    }

    /// Tells the peers which clients this scheduler has.
    pub(crate) fn telling(self, scheduler: Scheduler) -> Self {
        Self { scheduler, ..self }
    }

    /// Calls these nodes directly.
    pub(crate) fn with_local(self, local: LocalNodes) -> Self {
        Self { local, ..self }
    }

    /// Updates the connections to match these members, with addresses as `host:port`.
    pub fn set_members(&self, members: &BTreeMap<NodeId, String>) {
        let mut links = self.links.lock();
        links.retain(|node, link| {
            let stays = members.get(node) == Some(&link.address);
            if !stays {
                link.task.abort();
            }
            stays
        });
        for (&node, address) in members.iter().filter(|(node, _)| **node != self.node) {
            if links.contains_key(&node) {
                continue;
            }
            match self.link(node, address.clone()) {
                Ok(link) => {
                    links.insert(node, link);
                }
                Err(error) => {
                    tracing::warn!(%node, address, %error, "the address of a data node is invalid");
                }
            }
        }
    }

    fn link(&self, node: NodeId, address: String) -> Result<Link, Error> {
        let _context = self.runtime.enter();
        let outbox = Arc::new(Outbox::new(self.scheduler.clone(), self.empty_frame(node)));
        let connection = || client_for(node, &self.network, &address, &timing());
        let stream = |lane| {
            let client = connection()?;
            let outbox = outbox.clone();
            let start = move || carry(node, client.clone(), outbox.clone(), lane);
            Ok::<_, Error>(restarting("Raft's messages", start))
        };
        let main = stream(Lane::Main)?;
        let express = stream(Lane::Express)?;
        let bulk = connection()?;
        let task = spawn_owned(async {
            futures::join!(main, express);
        });
        Ok(Link {
            address,
            bulk,
            outbox,
            task,
        })
    }

    fn empty_frame(&self, to: NodeId) -> PeerFrame {
        PeerFrame {
            from: self.node.0,
            to: to.0,
            incarnation: self.incarnation,
            demand: self.scheduler.demand_for_nodes().0,
            ..PeerFrame::default()
        }
    }

    /// Queues messages for a node; drops them if the queue is full. An empty list is also sent, as
    /// a sign that this node is alive.
    pub fn send(&self, to: NodeId, messages: Vec<(ShardId, PeerMessage)>) {
        let links = self.links.lock();
        let Some(link) = links.get(&to) else { return };
        let encode = |(shard, message)| wire::encode(self.node, to, shard, message);
        if let Some(local) = self.local.get(to, &link.address) {
            // The other node may take a turn on this thread, and answer.
            drop(links);
            let messages = messages.into_iter().map(encode).collect();
            local.raft(PeerFrame {
                messages,
                ..self.empty_frame(to)
            });
        } else if messages.is_empty() {
            link.outbox.push_sign();
        } else {
            link.outbox.push(messages.into_iter().map(encode));
        }
    }

    /// Takes note of a frame from another process. `arrived` counts the bytes of its stream.
    pub(crate) fn received(&self, frame: &PeerFrame, arrived: &Arrived) {
        if let Some(link) = self.links.lock().get(&NodeId(frame.from)) {
            link.outbox.received(frame, arrived);
        }
    }

    /// Returns a connection to a node for snapshots.
    pub fn client(&self, node: NodeId) -> Option<Client> {
        self.links.lock().get(&node).map(|link| link.bulk.clone())
    }

    pub fn stop(&self) {
        self.set_members(&BTreeMap::new());
    }
}

/// Timeouts for the connections between nodes.
fn timing() -> Timing {
    Timing {
        connect_timeout: Duration::from_secs(1),
        ..Timing::default()
    }
}

/// Sends one peer's frames, and opens a new stream whenever the last one ends.
async fn carry(node: NodeId, mut client: Client, outbox: Arc<Outbox>, lane: Lane) {
    loop {
        let begun = Instant::now();
        let ended = client.raft(outbox.frames(lane)).await;
        let pause = match &ended {
            Err(status) if is_misdirected(status) => RETRY_MISDIRECTED,
            _ => RETRY,
        };
        if lane == Lane::Main && begun.elapsed() >= NOTEWORTHY {
            let reason = ended.err().map(|status| status.message().to_owned());
            tracing::info!(
                %node,
                reason = reason.unwrap_or_default(),
                "the stream to another data node has ended"
            );
        }
        tokio::time::sleep(pause).await;
    }
}
