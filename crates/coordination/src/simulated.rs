//! A simulated ZooKeeper ensemble that injects every fault that the contract of
//! [`Coordination`](crate::Coordination) allows (feature `testing`).
//!
//! Simulations run routers and data nodes in one thread, on simulated hosts with their own clocks,
//! where a real ZooKeeper can't run. This store is a model: a queue of future events at the servers
//! and on the network. Events happen only during [`Ensemble::advance`]. The run is determined by
//! the seed and the order of the calls: there are no threads, no real time and no other randomness.
//!
//! ```no_run
//! # use coordination::simulated::{Ensemble, EnsembleOptions, Faults};
//! # async fn example() -> Result<(), coordination::Error> {
//! let ensemble = Ensemble::new(7, EnsembleOptions::default());
//! let connect = ensemble.client(/* host */ 1, /* process */ 100);
//! // On the host: connect.connect().await. In the driver, every simulated millisecond:
//! ensemble.advance(1_000);
//! ensemble.set_faults(Faults { late_write: 0.05, ..Faults::default() });
//! ensemble.cut(1, true);
//! # Ok(())
//! # }
//! ```
//!
//! The writes of all sessions are applied one by one to a tree, with the same code as in the
//! embedded store. Each session reads from a copy of that tree that may lag behind:
//!
//! ```text
//! session a   1 2 3 4 5            its server lags: reads and watches don't see 6, 7 and 8
//! session b   1 2 3 4 5 6 7        7 was its own write; b sees it once confirmed
//! a, synced   1 2 3 4 5 6 7 8
//! ```
//!
//! A watch reports a change only after the session's copy contains it.
//!
//! | call | effect |
//! |---|---|
//! | [`kill`](Ensemble::kill) | the process does nothing any more; its sessions time out; requests already sent still arrive |
//! | [`pause`](Ensemble::pause) | the process sends no heartbeats and gets no answers until it resumes; its sessions may time out meanwhile |
//! | [`cut`](Ensemble::cut) | all connections of the host break, and its clients notice that later; 30 % of the writes that were in flight are applied nevertheless |
//! | [`lose`](Ensemble::lose) | a znode disappears, as after a restore from a backup |
//! | [`outage`](Ensemble::outage) | all connections break; the servers decide nothing, so no session times out; afterwards each session has a full timeout |
//! | [`set_faults`](Ensemble::set_faults) | losses, late writes, expired sessions, changes of servers, lag |
//!
//! # Caveats
//!
//! Only a server tells a client that its session has expired, as with ZooKeeper's own client. The
//! client used in production concludes it by itself after 7/5 of the session timeout without
//! contact. After an outage of that length the old session lives beside its successor, which this
//! model does not show. Requests and answers have no size and are never throttled. If several tasks
//! wait for one session's state, tokio wakes them in an order from the thread's random generator. A
//! reproducible run must seed that generator too.

use std::collections::BTreeMap;
use std::sync::Arc;

use locks::Mutex;

pub use self::faults::Faults;
pub use self::model::EnsembleOptions;
use self::model::Model;
use crate::{Connect, Znode};

mod agenda;
mod client;
mod faults;
mod links;
mod message;
mod model;
mod party;
mod random;
mod requests;
mod standing;
mod view;

/// The simulated ensemble: servers, clients and the network between them. Cheap to clone.
#[derive(Clone)]
pub struct Ensemble {
    model: Arc<Mutex<Model>>,
    options: Arc<EnsembleOptions>,
}

impl Ensemble {
    /// An empty store at time 0, without faults.
    pub fn new(seed: u64, options: EnsembleOptions) -> Self {
        Self {
            options: Arc::new(options.clone()),
            model: Arc::new(Mutex::new(Model::new(seed, options))),
        }
    }

    /// Moves the global time to `now_micros` and processes all events due by then, in order. An
    /// earlier time than the current one has no effect. Cheap if no event is due.
    pub fn advance(&self, now_micros: u64) {
        self.model.lock().advance(now_micros);
    }

    /// The client of a process on a host. `process` must be unique for each start of a process.
    pub fn client(&self, host: u64, process: u64) -> Arc<dyn Connect> {
        Arc::new(client::Connector {
            ensemble: self.clone(),
            host,
            process,
        })
    }

    /// Kills a process permanently. Nothing of it acts any more, not even its destructors. Its
    /// sessions time out. Requests already sent may still be applied.
    pub fn kill(&self, process: u64) {
        self.model.lock().kill(process);
    }

    /// Pauses or resumes a process. While paused, it sends no heartbeats and gets no answers, but
    /// requests already sent still arrive. After resuming, it learns whether its session has timed
    /// out.
    pub fn pause(&self, process: u64, paused: bool) {
        self.model.lock().pause(process, paused);
    }

    /// Disconnects a host from the servers, or reconnects it. Every cut, however short, breaks the
    /// host's connections. Its clients become `Disconnected`, at the latest just after the repair,
    /// and then either `Connected` with the same session or `Expired`.
    pub fn cut(&self, host: u64, cut: bool) {
        self.model.lock().cut(host, cut);
    }

    /// Sets the random faults that occur from now on.
    pub fn set_faults(&self, faults: Faults) {
        self.model.lock().faults = faults;
    }

    /// Deletes a znode without children, as if the servers had been restored from a backup without
    /// it. Returns whether it existed.
    pub fn lose(&self, path: &str) -> bool {
        self.model.lock().take_away(path)
    }

    /// Sets a znode without children back to version 0 with this content, as if the servers had
    /// been restored from a backup.
    pub fn restore(&self, path: &str, data: bytes::Bytes) {
        self.model.lock().put_back(path, data);
    }

    /// Stops or restores the majority of the servers.
    pub fn outage(&self, down: bool) {
        self.model.lock().outage(down);
    }

    /// How often each kind of fault has happened. Besides the names of [`Faults`]' fields:
    ///
    /// | name | counts |
    /// |---|---|
    /// | `server_lag` | reads answered by a server that lagged behind |
    /// | `late_write` | writes that were delayed by a fault or a cut |
    /// | `late_write_landed` | delayed writes that were applied |
    /// | `lost_in_cut` | requests in flight during a cut or an outage |
    /// | `session_timeout` | sessions that ended because the servers did not hear from them |
    /// | `lose`, `cut`, `outage`, `pause`, `kill` | calls of these methods that had an effect |
    pub fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.model.lock().counts.all()
    }

    /// All committed znodes, for checking invariants.
    pub fn tree(&self) -> BTreeMap<String, Znode> {
        self.model.lock().tree()
    }

    /// The sessions that are alive on the servers, sorted by id.
    pub fn sessions(&self) -> Vec<i64> {
        self.model.lock().live.keys().copied().collect()
    }
}
