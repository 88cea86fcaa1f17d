//! The controls for tables, triggers and background work.
//!
//! | part | does |
//! |---|---|
//! | [`cluster`] | reaches the routers and shards of the process |
//! | [`nodes`] | answers the hooks of its data nodes |
//! | [`image`] | copies the tables and triggers into memory |
//! | [`reset`] | brings such a copy back, and [replaces](replace) only the tables that differ |
//! | [`settle`] | waits for indexes and triggers |
//! | [`expire`] | deletes expired items |

mod cluster;
mod expire;
mod image;
mod nodes;
mod replace;
mod reset;
mod settle;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use http::StatusCode;
use locks::Mutex;
use rpc::hooks::TestHooks;
use tokio::sync::MutexGuard;
use tokio::time::{sleep, timeout};

use self::cluster::Cluster;
use self::image::{Image, Matches};
use self::nodes::Nodes;
use self::settle::Goal;
use super::traffic::Traffic;
use super::{ControlSettings, Refusal, Service};

const MAX_SNAPSHOTS: usize = 100;
const MAX_NAME_BYTES: usize = 255;
/// For the items of the start and of all snapshots together. An unchanged table counts once.
const MAX_IMAGE_BYTES: usize = 512 << 20;
/// How long a control waits for another one that changes the state.
const TURN_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a reset or a hold waits for the calls of functions.
const CALLS_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a hold or a release waits for earlier writes.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(4);
/// The time limit of a reset, a snapshot and `expire`.
const WORK_TIMEOUT: Duration = Duration::from_mins(1);

/// What a test can hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Background {
    Indexes,
    Triggers,
}

pub(super) struct State {
    /// When the last router started.
    began_millis: AtomicU64,
    routers: Mutex<Vec<Weak<Service>>>,
    nodes: Arc<Nodes>,
    holds_triggers: AtomicBool,
    /// Each control that changes the state holds this lock.
    memory: tokio::sync::Mutex<Memory>,
}

struct Memory {
    /// Or why there is no copy of the start.
    start: Result<Image, String>,
    snapshots: BTreeMap<String, Image>,
    matches: Matches,
}

impl State {
    pub(super) fn new(settings: &ControlSettings) -> Self {
        Self {
            began_millis: AtomicU64::new(u64::MAX),
            routers: Mutex::default(),
            nodes: Arc::new(Nodes::new(settings)),
            holds_triggers: AtomicBool::new(false),
            memory: tokio::sync::Mutex::new(Memory {
                start: Err("the server is still starting".to_owned()),
                snapshots: BTreeMap::new(),
                matches: Matches::new(),
            }),
        }
    }

    pub(super) fn node_hooks(&self) -> Arc<dyn TestHooks> {
        self.nodes.clone()
    }

    pub(super) fn attach(&self, service: &Arc<Service>) {
        self.routers.lock().push(Arc::downgrade(service));
        self.began_millis
            .store(service.database.now_millis(), Ordering::Relaxed);
        let lags = self.nodes.indexes_lag();
        service.database.indexes_lag.store(lags, Ordering::Relaxed);
    }

    fn cluster(&self) -> Result<Cluster, Refusal> {
        let routers = self.routers.lock();
        let routers = routers.iter().filter_map(Weak::upgrade).collect();
        let cluster = Cluster::new(routers, Arc::clone(&self.nodes));
        cluster.ok_or_else(|| unavailable("the server is shutting down"))
    }

    async fn turn(&self) -> Result<(MutexGuard<'_, Memory>, Cluster), Refusal> {
        let busy = |_| conflict("a reset or another control is still running: wait for its answer");
        let memory = timeout(TURN_TIMEOUT, self.memory.lock()).await;
        Ok((memory.map_err(busy)?, self.cluster()?))
    }

    /// A failure does not stop the server. A reset to the start reports it.
    pub(super) async fn remember_start(&self) {
        let Ok((mut memory, cluster)) = self.turn().await else {
            return;
        };
        drop(self.end_lag().await);
        let image = in_time(Image::of_start(
            &cluster,
            self.began_millis.load(Ordering::Relaxed),
            &mut memory.matches,
        ))
        .await;
        memory.start = image;
    }

    pub(super) async fn snapshot(&self, name: &str, traffic: &Traffic) -> Result<(), Refusal> {
        if name.is_empty() || name.len() > MAX_NAME_BYTES {
            let message = format!("`name` must have 1 to {MAX_NAME_BYTES} bytes");
            return Err(Refusal::mistake(message));
        }
        let (mut memory, cluster) = self.turn().await?;
        let memory = &mut *memory;
        if memory.snapshots.len() >= MAX_SNAPSHOTS && !memory.snapshots.contains_key(name) {
            return Err(Refusal::mistake(format!(
                "`name`: there are {MAX_SNAPSHOTS} snapshots, which is the limit: use one of their names again"
            )));
        }
        let others = memory.snapshots.iter().filter(|(it, _)| *it != name);
        let others: Vec<_> = others.map(|(_, it)| it).chain(&memory.start).collect();
        let matches = &mut memory.matches;
        let image = in_time(async {
            let _closed = traffic.close().await;
            Image::of_snapshot(&cluster, matches, &others).await
        });
        let refuse = |reason| conflict(format!("the snapshot was not taken: {reason}"));
        let image = image.await.map_err(refuse)?;
        memory.snapshots.insert(name.to_owned(), image);
        Ok(())
    }

    /// The caller must not drop the future.
    pub(super) async fn reset(&self, to: Option<&str>, traffic: &Traffic) -> Result<(), Refusal> {
        let (mut memory, cluster) = self.turn().await?;
        let memory = &mut *memory;
        let image = match to {
            None => memory.start.as_ref().map_err(|reason| {
                conflict(format!("the server has no copy of its start: {reason}"))
            })?,
            Some(name) => memory.snapshots.get(name).ok_or_else(|| {
                let name = name.escape_debug().take(MAX_NAME_BYTES);
                let name: String = name.collect();
                Refusal::mistake(format!(
                    "`to`: there is no snapshot `{name}`: take it with `snapshot` first"
                ))
            })?,
        };
        // Functions may send requests, so their calls must end before the port pauses.
        if let Err(refusal) = stop_triggers(&cluster).await {
            self.hold_triggers(&cluster, self.holds_triggers.load(Ordering::Relaxed));
            return Err(refusal);
        }
        let done = in_time(async {
            let closed = traffic.close().await;
            self.nodes.set_paused(false);
            self.hold_indexes(&cluster, false);
            let done = reset::run(&cluster, image, &mut memory.matches).await;
            closed.clear();
            done
        });
        let done = done.await;
        self.hold_triggers(&cluster, false);
        done.map_err(|reason| {
            unavailable(format!(
                "the reset has failed, and tables may be missing: {reason}; reset again"
            ))
        })
    }

    /// `at` is in seconds since the Unix epoch. Returns the number of deleted items.
    pub(super) async fn expire(&self, at: Option<f64>) -> Result<u64, Refusal> {
        let (_turn, cluster) = self.turn().await?;
        let failed =
            |reason| unavailable(format!("some expired items remain: {reason}; try again"));
        let count = in_time(expire::run(&cluster, at)).await.map_err(failed)?;
        // Reads wait only for the writes of clients.
        if count > 0 && !self.nodes.indexes_lag() {
            settle::run(&cluster, Goal::Indexes, ARRIVAL_TIMEOUT).await?;
        }
        Ok(count)
    }

    pub(super) async fn hold(&self, what: Background) -> Result<(), Refusal> {
        let (_turn, cluster) = self.turn().await?;
        match what {
            Background::Indexes if !self.nodes.holds_indexes() => {
                settle::run(&cluster, Goal::Indexes, ARRIVAL_TIMEOUT).await?;
                self.hold_indexes(&cluster, true);
            }
            Background::Triggers if !self.holds_triggers.load(Ordering::Relaxed) => {
                settle::run(&cluster, Goal::Triggers, ARRIVAL_TIMEOUT).await?;
                self.hold_triggers(&cluster, true);
                // The hold stands even if a call for a later write goes on.
                drop(stop_triggers(&cluster).await);
            }
            Background::Indexes | Background::Triggers => {}
        }
        Ok(())
    }

    pub(super) async fn release(&self, what: Background) -> Result<(), Refusal> {
        let (_turn, cluster) = self.turn().await?;
        match what {
            Background::Indexes => {
                self.hold_indexes(&cluster, false);
                settle::run(&cluster, Goal::Indexes, ARRIVAL_TIMEOUT).await?;
            }
            Background::Triggers => self.hold_triggers(&cluster, false),
        }
        Ok(())
    }

    pub(super) fn is_paused(&self) -> bool {
        self.nodes.is_paused()
    }

    pub(super) fn set_paused(&self, is_paused: bool) -> Result<(), Refusal> {
        let cluster = self.cluster()?;
        self.nodes.set_paused(is_paused);
        self.announce_lag(&cluster);
        Ok(())
    }

    /// Waits until the indexes have the writes that `--rough` delays.
    pub(super) async fn end_lag(&self) -> Result<(), Refusal> {
        if !self.nodes.has_index_lag() || self.nodes.holds_indexes() {
            return Ok(());
        }
        settle::run(&self.cluster()?, Goal::Indexes, ARRIVAL_TIMEOUT).await
    }

    pub(super) fn holds_indexes(&self) -> bool {
        self.nodes.holds_indexes()
    }

    pub(super) fn holds(&self) -> Vec<&'static str> {
        let holds = [
            ("indexes", self.nodes.holds_indexes()),
            ("triggers", self.holds_triggers.load(Ordering::Relaxed)),
        ];
        holds.into_iter().filter(|it| it.1).map(|it| it.0).collect()
    }

    pub(super) async fn settle(&self, limit: Duration) -> Result<(), Refusal> {
        if let Some(what) = self.holds().first() {
            return Err(conflict(format!("the {what} are held: release them first")));
        }
        settle::run(&self.cluster()?, Goal::Everything, limit).await
    }

    fn hold_indexes(&self, cluster: &Cluster, is_held: bool) {
        self.nodes.hold_indexes(is_held);
        self.announce_lag(cluster);
    }

    /// Routers don't wait for an index that is behind on purpose.
    fn announce_lag(&self, cluster: &Cluster) {
        let lags = self.nodes.indexes_lag();
        for router in &cluster.routers {
            router.database.indexes_lag.store(lags, Ordering::Relaxed);
        }
    }

    fn hold_triggers(&self, cluster: &Cluster, is_held: bool) {
        self.holds_triggers.store(is_held, Ordering::Relaxed);
        for router in &cluster.routers {
            if is_held {
                router.triggers.stop();
            } else {
                router.triggers.resume();
            }
        }
    }
}

async fn stop_triggers(cluster: &Cluster) -> Result<(), Refusal> {
    let all = || cluster.routers.iter().map(|it| &it.triggers);
    all().for_each(|it| it.stop());
    let stopped = async {
        let mut pauses = cluster::pauses();
        while !all().all(|it| it.has_stopped()) {
            sleep(pauses.take()).await;
        }
    };
    timeout(CALLS_TIMEOUT, stopped).await.map_err(|_| {
        conflict(format!(
            "nothing was reset, because a function has not answered within {CALLS_TIMEOUT:?}: let it \
             end, and reset again"
        ))
    })
}

async fn in_time<T>(work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let late = |_| Err(format!("it takes longer than {WORK_TIMEOUT:?}"));
    timeout(WORK_TIMEOUT, Box::pin(work))
        .await
        .unwrap_or_else(late)
}

fn conflict(message: impl Into<String>) -> Refusal {
    Refusal::new(StatusCode::CONFLICT, message)
}

fn unavailable(message: impl Into<String>) -> Refusal {
    Refusal::new(StatusCode::SERVICE_UNAVAILABLE, message)
}
