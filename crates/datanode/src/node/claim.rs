//! Registers a node as alive, within one session with the coordination store.
//!
//! Registration can take long: the store may fail temporarily, or the node must wait for the
//! session of another process that is registered as this node. So it runs alongside the
//! reconciler's other work instead of blocking it.
//!
//! | an attempt ends with | then |
//! |---|---|
//! | the registration | [`Claim::settled`] returns, and again after each later [`Claim::renew`] |
//! | a temporary failure of the store, or an unreadable record | another attempt, with back-off |
//! | a live process of this node at another place, and this session was never registered | this process runs on a copy, and fails |
//! | the same, but this session was registered before | the other process is the copy: more attempts until it is gone |
//! | the end of the session | the reconciler starts another session |

use std::pin::Pin;
use std::time::Duration;

use coordination::SharedCoordination;
use coordination::records::LiveNodeRecord;
use coordination::registry;
use futures::future::BoxFuture;
use model::Backoff;
use tokio::time::Sleep;

/// The pauses after failed attempts.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(8));

/// See the [module](self).
pub(super) struct Claim {
    store: SharedCoordination,
    live: LiveNodeRecord,
    patience: Duration,
    stage: Stage,
    /// `renew` was called during an attempt.
    again: bool,
    registered: bool,
    backoff: Backoff,
}

enum Stage {
    Settled,
    Attempt(BoxFuture<'static, Result<(), registry::Error>>),
    Pause(Pin<Box<Sleep>>),
}

impl Claim {
    /// Starts the registration. If another process is registered as this node at another place,
    /// each attempt waits for it up to `patience`. That should be longer than any session lasts.
    pub(super) fn begin(
        store: SharedCoordination,
        live: LiveNodeRecord,
        patience: Duration,
    ) -> Self {
        let mut claim = Self {
            store,
            live,
            patience,
            stage: Stage::Settled,
            again: false,
            registered: false,
            backoff: BACKOFF,
        };
        claim.renew();
        claim
    }

    /// Checks the registration, and registers again if it is gone.
    pub(super) fn renew(&mut self) {
        match self.stage {
            // Don't cancel an attempt that is under way. Its write could arrive after the next
            // attempt has read.
            Stage::Attempt(_) => self.again = true,
            Stage::Settled | Stage::Pause(_) => self.stage = self.attempt(),
        }
    }

    /// Whether this session is registered, as far as is known.
    pub(super) fn is_settled(&self) -> bool {
        matches!(self.stage, Stage::Settled)
    }

    /// Runs the registration and returns once it is done. Never returns if it was already done. An
    /// error says why this session can't be registered. Dropping the future loses no progress.
    pub(super) async fn settled(&mut self) -> Result<(), registry::Error> {
        loop {
            match &mut self.stage {
                Stage::Settled => std::future::pending().await,
                Stage::Pause(pause) => {
                    pause.as_mut().await;
                    self.stage = self.attempt();
                }
                Stage::Attempt(attempt) => {
                    let ended = attempt.await;
                    self.stage = Stage::Settled;
                    if let Err(error) = ended {
                        self.retry_after(error)?;
                        continue;
                    }
                    self.registered = true;
                    self.backoff.reset();
                    if !std::mem::take(&mut self.again) {
                        return Ok(());
                    }
                    self.stage = self.attempt();
                }
            }
        }
    }

    fn retry_after(&mut self, error: registry::Error) -> Result<(), registry::Error> {
        let can_help = match &error {
            registry::Error::NodeAlive { .. } => self.registered,
            registry::Error::Record(_) => true,
            other => other.is_transient(),
        };
        if !can_help {
            return Err(error);
        }
        let pause = self.backoff.take();
        tracing::warn!(%error, ?pause, "can't register the node, retrying");
        self.again = false;
        self.stage = Stage::Pause(Box::pin(tokio::time::sleep(pause)));
        Ok(())
    }

    fn attempt(&self) -> Stage {
        let (store, live, patience) = (self.store.clone(), self.live.clone(), self.patience);
        Stage::Attempt(Box::pin(async move {
            registry::register_live_node(&*store, &live, patience).await
        }))
    }
}

#[cfg(test)]
mod tests {
    use coordination::embedded::Embedded;
    use coordination::records::Record as _;
    use coordination::tree::Node;
    use coordination::{CreateMode, MultiOp};
    use model::NodeId;
    use tokio::time::timeout;

    use super::*;

    const SOON: Duration = Duration::from_secs(20);
    const SHORT: Duration = Duration::from_millis(1);

    struct Stage {
        store: Embedded,
        _dir: tempfile::TempDir,
    }

    async fn stage() -> Stage {
        let dir = tempfile::tempdir().unwrap();
        let store = Embedded::open(dir.path()).unwrap();
        registry::initialise(&*store.session()).await.unwrap();
        Stage { store, _dir: dir }
    }

    fn live(host: &str, incarnation: u64) -> LiveNodeRecord {
        LiveNodeRecord {
            id: NodeId(1),
            address: "127.0.0.1:1".into(),
            incarnation,
            started_millis: 0,
            host: host.into(),
            data_dir: "/data".into(),
        }
    }

    async fn settle(claim: &mut Claim) -> Result<(), registry::Error> {
        timeout(SOON, claim.settled()).await.unwrap()
    }

    fn is_copy(ended: &Result<(), registry::Error>) -> bool {
        matches!(ended, Err(registry::Error::NodeAlive { .. }))
    }

    #[tokio::test]
    async fn an_own_session_that_was_left_behind_is_replaced_without_patience() {
        let stage = stage().await;
        let killed = stage.store.session();
        registry::register_live_node(&*killed, &live("here", 1), SHORT)
            .await
            .unwrap();
        let mut claim = Claim::begin(stage.store.session(), live("here", 2), Duration::ZERO);
        settle(&mut claim).await.unwrap();
        assert!(claim.is_settled());
    }

    #[tokio::test]
    async fn a_copy_is_refused() {
        let stage = stage().await;
        let original = stage.store.session();
        registry::register_live_node(&*original, &live("here", 1), SHORT)
            .await
            .unwrap();
        let mut claim = Claim::begin(stage.store.session(), live("there", 2), SHORT);
        assert!(is_copy(&settle(&mut claim).await));
    }

    #[tokio::test]
    async fn a_session_that_was_registered_outlasts_an_intruder() {
        let stage = stage().await;
        let session = stage.store.session();
        let mut claim = Claim::begin(session.clone(), live("here", 1), SHORT);
        settle(&mut claim).await.unwrap();
        let intruder = stage.store.session();
        let path = Node::Live(NodeId(1)).path();
        let taken = intruder.multi(vec![
            MultiOp::delete(path.clone(), 0),
            MultiOp::create(
                path.clone(),
                live("there", 2).encode(),
                CreateMode::Ephemeral,
            ),
        ]);
        taken.await.unwrap();
        claim.renew();
        // Long enough for an attempt that reaches its time limit, and for the next one.
        let waits = timeout(BACKOFF.first() * 2, claim.settled()).await;
        assert!(waits.is_err(), "{waits:?}");
        assert!(!claim.is_settled());
        intruder.close().await;
        settle(&mut claim).await.unwrap();
        let found = session.get(&path).await.unwrap().unwrap();
        assert_eq!(
            LiveNodeRecord::decode(&path, &found.data),
            Ok(live("here", 1))
        );
    }

    #[tokio::test]
    async fn a_record_that_cannot_be_read_is_waited_out() {
        let stage = stage().await;
        let session = stage.store.session();
        let path = Node::Live(NodeId(1)).path();
        session
            .create(&path, "{".into(), CreateMode::Persistent)
            .await
            .unwrap();
        let mut claim = Claim::begin(session.clone(), live("here", 1), SHORT);
        assert!(timeout(BACKOFF.first() / 4, claim.settled()).await.is_err());
        session.delete(&path, 0).await.unwrap();
        settle(&mut claim).await.unwrap();
    }

    #[tokio::test]
    async fn a_session_that_has_ended_is_not_tried_again() {
        let stage = stage().await;
        let session = stage.store.session();
        let mut claim = Claim::begin(session.clone(), live("here", 1), SHORT);
        session.close().await;
        let ended = settle(&mut claim).await;
        let expired = registry::Error::Store(coordination::Error::SessionExpired);
        assert_eq!(ended, Err(expired));
    }
}
