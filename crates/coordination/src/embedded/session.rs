//! A session with the embedded store.

use std::sync::Arc;

use async_trait::async_trait;
use locks::watch;
use tokio::sync::oneshot;

use super::committer::{Core, Registration, Request};
use crate::store::validate_multi;
use crate::{Coordination, Error, MultiOp, MultiOpResult, Path, SessionState, Watch, Znode, path};

/// See [`super::Embedded::session`].
pub(super) struct Session {
    id: i64,
    core: Arc<Core>,
    state: Arc<watch::Sender<SessionState>>,
}

impl Session {
    pub(super) fn open(core: Arc<Core>) -> Self {
        // 0 would mean "persistent". The sign bit stays 0, as in ZooKeeper's ids.
        let id = i64::from(rand::random::<u32>()) << 31 | i64::from(rand::random::<u32>() >> 1) | 1;
        let initial = match core.shared.check() {
            Ok(()) => SessionState::Connected { session: id },
            Err(_) => SessionState::Disconnected,
        };
        let state = Arc::new(watch::Sender::new(initial));
        let mut sessions = core.shared.sessions.lock();
        sessions.push((id, Arc::clone(&state)));
        drop(sessions);
        core.send(Request::Open { session: id });
        Self { id, core, state }
    }

    fn check(&self) -> Result<(), Error> {
        if *self.state.borrow() == SessionState::Expired {
            return Err(Error::SessionExpired);
        }
        self.core.shared.check()
    }

    fn begin_close(&self) -> oneshot::Receiver<()> {
        let (done, closed) = oneshot::channel();
        self.state.send_replace(SessionState::Expired);
        self.core.send(Request::Close {
            session: self.id,
            done,
        });
        closed
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        drop(self.begin_close());
    }
}

#[async_trait]
impl Coordination for Session {
    async fn get(&self, path: &Path) -> Result<Option<Znode>, Error> {
        path::validate(path)?;
        self.check()?;
        Ok(self.core.shared.visible.read().get(path))
    }

    async fn children(&self, path: &Path) -> Result<Option<Vec<String>>, Error> {
        path::validate(path)?;
        self.check()?;
        Ok(self.core.shared.visible.read().children(path))
    }

    async fn multi(&self, operations: Vec<MultiOp>) -> Result<Vec<MultiOpResult>, Error> {
        validate_multi(&operations, 0)?;
        self.check()?;
        let (answer, answered) = oneshot::channel();
        self.core.send(Request::Multi {
            session: self.id,
            operations,
            answer,
        });
        // There is no answer if the journal failed while this write waited.
        answered.await.unwrap_or(Err(Error::ConnectionLoss))
    }

    /// Does nothing: every confirmed write is visible to all sessions.
    async fn sync(&self, path: &Path) -> Result<(), Error> {
        path::validate(path)?;
        self.check()
    }

    fn session(&self) -> watch::Receiver<SessionState> {
        self.state.subscribe()
    }

    async fn watch(&self, root: &Path) -> Result<Watch, Error> {
        path::validate(root)?;
        let (sender, watch) = Watch::channel();
        self.core.shared.watches.lock().push(Registration {
            session: self.id,
            root: root.to_owned(),
            sender,
        });
        // Checked only now: if the session ended while the watch was registered, that either ended
        // the watch or is detected here.
        self.check()?;
        Ok(watch)
    }

    async fn close(&self) {
        // There is no answer if the journal has failed. The next opening ends all sessions.
        let _ = self.begin_close().await;
    }
}
