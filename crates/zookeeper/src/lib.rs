//! The ZooKeeper store: sessions with a ZooKeeper ensemble.
//!
//! It uses the crate `zookeeper-client`, the only client crate with `multi`, recursive persistent
//! watches, a chroot and TLS. These problems of the client are handled here, each with a test:
//!
//! | problem | what happens | how it is handled |
//! |---|---|---|
//! | lost watches | the client does not restore a watch after a reconnect, and no watch reports the changes made during the outage | every [`Watch`] is set again, and then reports [`Change::Everything`](coordination::Change) |
//! | a silent server | after a silent connection, the client may try the same server first | it waits for a server for 1/5 of the session timeout, so two waits leave time for the others |
//! | a distant server | the client chooses its server at random | a new session with a distant server competes with up to 16 more, and the nearest stays |
//! | late writes | a write whose connection was lost, or that was queued during an outage, may be applied after the reconnect | such a write returns [`Error::ConnectionLoss`], whose contract allows this; writes that decide anything are conditional |
//! | late expiry | the client reports the end of a session after 7/5 of the timeout, but the server ends it after one timeout | [`SessionState::Disconnected`] is reported when the connection was silent for 1/5 of the timeout, and means "stop acting" |
//!
//! ZooKeeper's own `sync` has a limitation: a leader that was replaced and does not know it yet
//! answers it too. So [`Coordination::sync`] is a `multi` that only checks the root. It is ordered
//! among the writes by a majority of the servers, so all earlier writes are visible after it.
//! Concurrent calls share one `multi`.
//!
//! # Calls during an outage
//!
//! | | reconnected in time | not reconnected within the request timeout |
//! |---|---|---|
//! | read, `sync`, `watch` | is sent again | `Unavailable` |
//! | write, not sent yet | is sent | `Unavailable` |
//! | write, sent or in the client's queue | `ConnectionLoss`, or its answer | `ConnectionLoss` |

#![cfg_attr(not(test), deny(clippy::disallowed_methods))]

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use coordination::store::validate_multi;
use coordination::{
    ANY_VERSION, Coordination, Error, MultiOp, MultiOpResult, Path, SessionState, Watch, Znode,
    path,
};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use locks::{Mutex, watch};
use tokio::time::{Instant, sleep, timeout_at};
use zookeeper_client as zk;

pub use crate::addresses::{Addresses, Resolver};
pub use crate::credentials::Credentials;
pub use crate::monitor::ServerMonitor;
pub use crate::options::ConnectOptions;
pub use crate::tls::{Tls, TlsTexts};
pub use crate::traffic::{Traffic, TrafficCounts};

mod addresses;
mod barrier;
mod connect;
mod credentials;
mod diagnosis;
mod distance;
mod errors;
mod monitor;
mod multi;
mod nearest;
mod options;
mod reading;
mod refusals;
mod session;
#[cfg(feature = "testing")]
#[expect(clippy::disallowed_methods, reason = "only tests run it")]
pub mod testing;
mod tls;
mod traffic;
mod watching;

/// The pause between two attempts of a read or a barrier if the connection breaks at once.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A session with a ZooKeeper ensemble. It ends when it is closed or dropped.
pub struct ZooKeeper {
    inner: Arc<Inner>,
}

struct Inner {
    /// `None` after the session was closed: the client ends its session when its last clone is
    /// dropped.
    client: Mutex<Option<zk::Client>>,
    state: Arc<watch::Sender<SessionState>>,
    barrier: barrier::Barrier,
    round_trip: distance::RoundTrip,
    options: ConnectOptions,
    /// The access control list of every znode that this session creates.
    acl: Vec<zk::Acl>,
    /// The length of the chroot.
    root_bytes: usize,
}

impl ZooKeeper {
    /// Opens a session and creates the chroot if it is missing. Any number of processes may do that
    /// concurrently.
    ///
    /// Fails with [`Error::Unavailable`], which names the hosts, if that takes longer than
    /// [`ConnectOptions::connect_timeout`]. Fails with [`Error::Refused`] and changes nothing if
    /// the tree belongs to another user or if TLS fails with every server.
    pub async fn connect(options: ConnectOptions) -> Result<Self, Error> {
        let connected = connect::connect(&options).await;
        let connected = connected.inspect_err(|error| options.traffic.note_refusal(error))?;
        let session = connected.client.session_id().0;
        let state = Arc::new(watch::Sender::new(SessionState::Connected { session }));
        let watcher = connected.client.state_watcher();
        let round_trip = distance::RoundTrip::default();
        let following = session::follow(watcher, session, Arc::clone(&state), round_trip.clone());
        session::spawn(&state, following);
        Ok(Self {
            inner: Arc::new(Inner {
                client: Mutex::new(Some(connected.client)),
                state,
                barrier: barrier::Barrier::default(),
                round_trip,
                acl: options.acl(),
                options,
                root_bytes: connected.root_bytes,
            }),
        })
    }
}

impl Inner {
    fn deadline(&self) -> Instant {
        Instant::now() + self.options.effective_request_timeout()
    }

    fn unavailable(&self) -> Error {
        Error::Unavailable {
            reason: format!(
                "ZooKeeper at {} has not answered for {:?}",
                self.options.hosts,
                self.options.effective_request_timeout()
            ),
        }
    }

    /// Waits until the client is connected, and returns it.
    async fn connected(&self, deadline: Instant) -> Result<zk::Client, Error> {
        let mut state = self.state.subscribe();
        let decided = state.wait_for(|state| *state != SessionState::Disconnected);
        match timeout_at(deadline, decided).await {
            Err(_) => Err(self.unavailable()),
            Ok(Ok(state)) if state.connected().is_some() => {
                self.client.lock().clone().ok_or(Error::SessionExpired)
            }
            Ok(_) => Err(Error::SessionExpired),
        }
    }

    /// Waits for an answer of the client. Returns `None` if the deadline passes or the session ends
    /// first.
    async fn answer<T>(&self, deadline: Instant, call: impl Future<Output = T>) -> Option<T> {
        let mut state = self.state.subscribe();
        let ended = state.wait_for(|state| *state == SessionState::Expired);
        tokio::select! {
            biased;
            answer = timeout_at(deadline, call) => answer.ok(),
            _ = ended => None,
        }
    }

    /// Sends a read, and repeats it after connection losses and throttling until the deadline.
    async fn read<T, F>(&self, path: &Path, call: impl Fn(zk::Client) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, zk::Error>>,
    {
        let deadline = self.deadline();
        let mut refusal = None;
        loop {
            let client = self.connected(deadline).await?;
            self.options.traffic.read();
            let sent = Instant::now();
            let answer = self.answer(deadline, call(client)).await;
            let error = match answer {
                Some(Ok(value)) => {
                    self.round_trip.note(sent.elapsed());
                    return Ok(value);
                }
                Some(Err(error)) => errors::of_operation(&error, path, None),
                None => Error::ConnectionLoss,
            };
            self.options.traffic.note_refusal(&error);
            if !error.is_transient() {
                return Err(error);
            }
            if error.refusal().is_some() {
                refusal = Some(error);
            }
            if Instant::now() >= deadline {
                return Err(refusal.unwrap_or_else(|| self.unavailable()));
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn watch(&self, root: &Path) -> Result<zk::PersistentWatcher, Error> {
        let mode = zk::AddWatchMode::PersistentRecursive;
        let call = |client: zk::Client| async move { client.watch(root, mode).await };
        self.read(root, call).await
    }

    async fn write(&self, operations: &[MultiOp]) -> Result<Vec<MultiOpResult>, Error> {
        let deadline = self.deadline();
        let client = self.connected(deadline).await?;
        // From its first poll on, the write may be applied even if the caller gives up.
        let answer = self
            .answer(deadline, multi::multi(&client, &self.acl, operations))
            .await;
        let answer = answer.unwrap_or(Err(Error::ConnectionLoss));
        answer.inspect_err(|error| self.options.traffic.note_refusal(error))
    }

    /// A barrier changes nothing, so it is sent again after a connection loss, like a read. The
    /// caller limits the time.
    async fn pass_barrier(&self) -> Result<(), Error> {
        let check = [MultiOp::check(path::ROOT, ANY_VERSION)];
        loop {
            let cross = || async {
                self.options.traffic.barrier();
                self.write(&check).await.map(drop)
            };
            match self.barrier.pass(cross).await {
                Err(Error::ConnectionLoss) => sleep(RETRY_PAUSE).await,
                result => return result,
            }
        }
    }
}

#[async_trait]
impl Coordination for ZooKeeper {
    async fn get(&self, path: &Path) -> Result<Option<Znode>, Error> {
        path::validate(path)?;
        let call = |client: zk::Client| async move { client.get_data(path).await };
        match self.inner.read(path, call).await {
            Ok((data, stat)) => Ok(Some(reading::znode(data, &stat))),
            Err(Error::NoNode { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn get_all(&self, paths: &[String]) -> Result<Vec<Option<Znode>>, Error> {
        paths.iter().try_for_each(|path| path::validate(path))?;
        let some = paths.chunks(reading::AT_ONCE);
        let requests: Vec<_> = some.map(|paths| self.inner.read_together(paths)).collect();
        let requests = stream::iter(requests).buffered(reading::IN_FLIGHT);
        let read: Vec<_> = requests.try_collect().await?;
        Ok(read.into_iter().flatten().collect())
    }

    async fn children(&self, path: &Path) -> Result<Option<Vec<String>>, Error> {
        path::validate(path)?;
        let call = |client: zk::Client| async move { client.list_children(path).await };
        match self.inner.read(path, call).await {
            Ok(mut children) => {
                children.sort_unstable();
                Ok(Some(children))
            }
            Err(Error::NoNode { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn multi(&self, operations: Vec<MultiOp>) -> Result<Vec<MultiOpResult>, Error> {
        validate_multi(&operations, self.inner.root_bytes)?;
        self.inner.options.traffic.write(operations.len());
        self.inner.write(&operations).await
    }

    async fn sync(&self, path: &Path) -> Result<(), Error> {
        path::validate(path)?;
        let passed = timeout_at(self.inner.deadline(), self.inner.pass_barrier()).await;
        passed.unwrap_or_else(|_| Err(self.inner.unavailable()))
    }

    async fn check_writes(&self) -> Result<(), Error> {
        self.inner.check_writes().await
    }

    fn session(&self) -> watch::Receiver<SessionState> {
        self.inner.state.subscribe()
    }

    fn round_trip(&self) -> Option<Duration> {
        self.inner.round_trip.get()
    }

    async fn watch(&self, root: &Path) -> Result<Watch, Error> {
        path::validate(root)?;
        let watcher = self.inner.watch(root).await?;
        let (sender, watch) = Watch::channel();
        let pump = watching::Pump {
            session: Arc::downgrade(&self.inner),
            root: root.to_owned(),
            traffic: self.inner.options.traffic.clone(),
            sender,
        };
        session::spawn(&self.inner.state, pump.run(watcher));
        Ok(watch)
    }

    async fn close(&self) {
        self.inner.state.send_replace(SessionState::Expired);
        let Some(client) = self.inner.client.lock().take() else {
            return;
        };
        let watcher = client.state_watcher();
        drop(client);
        session::ended(watcher, self.inner.deadline()).await;
        let counts = self.inner.options.traffic.counts();
        tracing::info!(?counts, "requests to ZooKeeper so far, in all sessions");
    }
}
