//! The messages between clients and servers, and all events.

use std::sync::Arc;

use tokio::sync::oneshot;

use super::standing::Standing;
use crate::{Error, MultiOp, MultiOpResult, WatchSender, Znode};

/// A session's request to a server.
pub(super) enum Request {
    Get { path: String },
    Children { path: String },
    Multi { operations: Vec<MultiOp> },
    Sync,
    Watch { root: String, sender: WatchSender },
}

impl Request {
    pub(super) fn is_write(&self) -> bool {
        matches!(self, Self::Multi { .. })
    }
}

/// The result of a request. Each kind of request has its own.
pub(super) enum Value {
    Znode(Option<Znode>),
    Children(Option<Vec<String>>),
    Multi(Vec<MultiOpResult>),
    Done,
}

/// Why a request failed.
pub(super) enum Failure {
    /// The request or its answer was lost, or the session ended while a write was in flight.
    Lost,
    /// The servers or the client rejected the request. It was not applied.
    Refused(Error),
}

pub(super) type Reply = Result<Value, Failure>;

/// A request in flight to a server.
pub(super) struct Arrival {
    pub(super) session: i64,
    /// The call that waits for the answer. `None` for a late write, which has no waiting caller.
    pub(super) call: Option<u64>,
    /// The connection that the request was sent on.
    pub(super) epoch: u64,
    pub(super) request: Request,
    pub(super) lose_answer: bool,
}

/// A message from a server to a client.
pub(super) enum Delivery {
    Answer {
        call: u64,
        reply: Reply,
    },
    /// A znode below the watched root has changed.
    Changed {
        watch: u64,
        path: String,
    },
    /// All watches were restored after a reconnect.
    Everything,
    Connected,
    Expired,
}

/// The answer to a client whose session was opened.
pub(super) struct Opened {
    pub(super) session: i64,
    pub(super) standing: Arc<Standing>,
}

/// An attempt to open a session.
pub(super) struct Opening {
    pub(super) host: u64,
    pub(super) process: u64,
    /// Identifies the attempt.
    pub(super) ticket: u64,
    pub(super) lose_answer: bool,
    pub(super) answer: oneshot::Sender<Opened>,
}

pub(super) enum Event {
    /// A request for a new session arrives at a server.
    Open(Opening),
    /// The answer with the new session arrives at the client.
    Opened {
        session: i64,
        answer: oneshot::Sender<Opened>,
    },
    Arrive(Arrival),
    /// A request to close a session arrives at a server.
    Close {
        session: i64,
        host: u64,
        done: oneshot::Sender<()>,
    },
    /// The confirmation that the session is closed arrives at the client.
    Closed {
        done: oneshot::Sender<()>,
    },
    /// A message arrives at a client, on the connection that it was sent on.
    Deliver {
        session: i64,
        epoch: u64,
        delivery: Delivery,
    },
    /// A server can show further transactions to a session.
    CatchUp {
        session: i64,
    },
    /// A session times out if it has been silent since this generation.
    Expire {
        session: i64,
        generation: u64,
    },
    /// A client notices that its connection is broken.
    Notice {
        session: i64,
        epoch: u64,
    },
    /// A client tries to connect again.
    Reconnect {
        session: i64,
        epoch: u64,
    },
}
