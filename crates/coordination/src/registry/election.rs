//! The election of the controller, the router that drives tables to their target state.
//!
//! Each candidate router creates an ephemeral znode below `/controller`, with an increasing number
//! assigned by the store. The lowest number leads. Every other router watches only the candidate
//! just below its own, so the end of one session wakes one router and not all (Hunt et al., USENIX
//! ATC 2010, section 2.4).
//!
//! | candidates | leader | watches |
//! |---|---|---|
//! | 3 (a), 5 (b), 6 (c) | a | b → 3, c → 5 |
//! | b's session ends | a | c → 3 |
//! | a's session ends | c | |
//!
//! # Caveats
//!
//! A router can't be certain that it leads. A router that is disconnected stops acting as leader at
//! once, but a slow one may overlap with its successor. So correctness does not depend on a single
//! controller: it changes tables, jobs and transactions only if their znodes have the versions that
//! it has read.

use std::sync::Arc;

use bytes::Bytes;
use locks::watch;
use model::RouterId;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Duration, sleep};
use watchdog::tasks::{restarting, spawn_owned};

use super::Error;
use super::attempts::Attempts;
use super::reading::children;
use crate::tree::{Candidate, Node};
use crate::{ANY_VERSION, Coordination, CreateMode, SessionState, SharedCoordination};

/// The pause before a retry if the store could not be read.
const PAUSE: Duration = Duration::from_millis(100);

/// Whether this router is the controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Leadership {
    /// This router is the controller, as far as it knows.
    Leader(Candidate),
    /// This router is not the controller, or can't find out.
    Follower,
}

impl Leadership {
    /// Whether this router is the controller, as far as it knows.
    pub fn is_leader(self) -> bool {
        matches!(self, Self::Leader(_))
    }
}

/// A router's participation in the election. Dropping it withdraws the candidate in the background;
/// [`resign`](Self::resign) waits until that is done.
pub struct Election {
    leadership: watch::Receiver<Leadership>,
    resign: Option<oneshot::Sender<()>>,
    task: Option<JoinHandle<()>>,
}

impl Election {
    /// Takes part in the election until it resigns, is dropped, or the session ends. Fails only if
    /// the candidate can't be created. Later changes are reported by
    /// [`leadership`](Self::leadership).
    pub async fn join(store: SharedCoordination, router: RouterId) -> Result<Self, Error> {
        stand(&*store, router).await?;
        let (sender, leadership) = watch::channel(Leadership::Follower);
        let (resign, resigned) = oneshot::channel();
        let task = spawn_owned(async move {
            let campaign = Campaign {
                store: Arc::clone(&store),
                router,
                leadership: sender,
            };
            tokio::select! {
                biased;
                // `resign` was called, or the election was dropped.
                _ = resigned => {}
                () = restarting("the controller's election", || campaign.run()) => {}
            }
            withdraw(&*store, router).await;
        });
        Ok(Self {
            leadership,
            resign: Some(resign),
            task: Some(task),
        })
    }

    /// Subscribes to whether this router is the controller. It becomes `Follower` no later than the
    /// session's state becomes `Disconnected`.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    /// Withdraws the candidate, so that another router takes over at once.
    pub async fn resign(mut self) {
        drop(self.resign.take());
        if let Some(task) = self.task.take() {
            // The task fails only if it panicked or its runtime is shutting down. Both end the
            // session.
            let _ = task.await;
        }
    }
}

/// One router's participation during one session.
struct Campaign {
    store: SharedCoordination,
    router: RouterId,
    leadership: watch::Sender<Leadership>,
}

/// The router's position among the candidates.
#[derive(PartialEq, Eq)]
struct Place {
    /// This router's candidate. If an unconfirmed create was applied late, there are two; this is
    /// the lower one.
    ours: Candidate,
    /// The next lower candidate. `None` if this router leads.
    predecessor: Option<Candidate>,
}

/// Ends the leadership when the campaign ends, also by a panic.
struct Resigns<'a>(&'a watch::Sender<Leadership>);

impl Drop for Resigns<'_> {
    fn drop(&mut self) {
        self.0.send_replace(Leadership::Follower);
    }
}

impl Campaign {
    async fn run(&self) {
        let _resigns = Resigns(&self.leadership);
        let mut session = self.store.session();
        loop {
            let state = *session.borrow_and_update();
            match state {
                SessionState::Expired => return,
                SessionState::Disconnected => {
                    self.publish(Leadership::Follower);
                    if session.changed().await.is_err() {
                        return;
                    }
                }
                // This work may wait for anything, but it ends when the connection is lost.
                SessionState::Connected { .. } => tokio::select! {
                    biased;
                    changed = session.changed() => {
                        self.publish(Leadership::Follower);
                        if changed.is_err() {
                            return;
                        }
                    }
                    result = self.take_part() => if let Err(error) = result {
                        self.publish(Leadership::Follower);
                        tracing::debug!(%error, "can't watch the election of the controller");
                        sleep(PAUSE).await;
                    },
                },
            }
        }
    }

    /// Leads or follows until this router's candidate or its predecessor changes.
    async fn take_part(&self) -> Result<(), Error> {
        let store = &*self.store;
        let Some(place) = place(store, self.router).await? else {
            // The candidate was deleted from outside although the session lives.
            self.publish(Leadership::Follower);
            return stand(store, self.router).await;
        };
        let watched = place.predecessor.unwrap_or(place.ours);
        let mut ours = store.watch(&Node::Candidate(place.ours).path()).await?;
        let mut before = store.watch(&Node::Candidate(watched).path()).await?;
        // The candidates may have changed before the watches were set.
        if self::place(store, self.router).await?.as_ref() != Some(&place) {
            return Ok(());
        }
        self.publish(match place.predecessor {
            None => Leadership::Leader(place.ours),
            Some(_) => Leadership::Follower,
        });
        tokio::select! {
            biased;
            changed = ours.changed() => drop(changed?),
            changed = before.changed() => drop(changed?),
        }
        Ok(())
    }

    fn publish(&self, leadership: Leadership) {
        self.leadership.send_if_modified(|current| {
            let changes = *current != leadership;
            if changes {
                tracing::info!(router = %self.router, ?leadership, "controller election");
                *current = leadership;
            }
            changes
        });
    }
}

async fn candidates(store: &dyn Coordination) -> Result<Vec<Candidate>, Error> {
    let nodes = children(store, &Node::Controller).await?;
    let mut candidates: Vec<_> = nodes
        .into_iter()
        .filter_map(|node| match node {
            Node::Candidate(candidate) => Some(candidate),
            _ => None,
        })
        .collect();
    candidates.sort_unstable();
    Ok(candidates)
}

/// This router's position, if it has a candidate. Numbers increase, and a session sees its own
/// writes and all earlier ones, so no lower candidate is missed.
async fn place(store: &dyn Coordination, router: RouterId) -> Result<Option<Place>, Error> {
    let candidates = candidates(store).await?;
    let position = candidates.iter().position(|c| c.router == router);
    Ok(position.map(|position| Place {
        ours: candidates[position],
        predecessor: position.checked_sub(1).map(|before| candidates[before]),
    }))
}

/// Creates this router's candidate unless it exists. A candidate from an unconfirmed create is
/// recognised by the router's id in its name. If a second one appears late, it is deleted when this
/// router resigns or the session ends.
async fn stand(store: &dyn Coordination, router: RouterId) -> Result<(), Error> {
    let prefix = Node::candidate_prefix(router);
    let mut attempts = Attempts::new();
    loop {
        let standing = place(store, router).await;
        let standing = standing.map_err(|error| attempts.honest_read(error))?;
        if standing.is_some() {
            return Ok(());
        }
        match store
            .create(&prefix, Bytes::new(), CreateMode::EphemeralSequential)
            .await
        {
            Ok(_) => return Ok(()),
            Err(error) => attempts.look(store, error).await?,
        }
    }
}

/// Deletes all candidates of this router, if the store is reachable.
async fn withdraw(store: &dyn Coordination, router: RouterId) {
    let Ok(candidates) = candidates(store).await else {
        return;
    };
    for candidate in candidates.into_iter().filter(|c| c.router == router) {
        let path = Node::Candidate(candidate).path();
        // The remaining ones are deleted when the session ends. Numbers are not reused, so a late
        // delete affects no other znode.
        if let Err(error) = store.delete(&path, ANY_VERSION).await {
            tracing::debug!(%error, path, "can't remove a candidate for controller");
        }
    }
}
