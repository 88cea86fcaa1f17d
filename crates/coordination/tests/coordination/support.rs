//! The stores of the tests: both real kinds, and one that loses answers at chosen points.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use coordination::embedded::Embedded;
use coordination::records::MemberRecord;
use coordination::registry;
use coordination::{
    Coordination, Error, MultiOp, MultiOpResult, SessionState, SharedCoordination, Watch, Znode,
};
use locks::watch;
use zookeeper::testing::SharedServer;
use zookeeper::{ConnectOptions, ZooKeeper};

/// Runs a test on an initialised store of each kind.
pub(crate) async fn on_both<F: Future<Output = ()>>(test: impl Fn(SharedCoordination) -> F) {
    let directory = tempfile::tempdir().unwrap();
    let embedded = Embedded::open(directory.path()).unwrap().session();
    registry::initialise(&*embedded).await.unwrap();
    test(embedded).await;
    if zookeeper::testing::is_missing() {
        return;
    }
    let server = SharedServer::join().await;
    let options = ConnectOptions::new(server.empty_tree());
    let zookeeper = Arc::new(ZooKeeper::connect(options).await.unwrap());
    registry::initialise(&*zookeeper).await.unwrap();
    test(zookeeper).await;
}

/// The fate of one write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    /// Applied and answered.
    Fine,
    /// Applied, but the answer is lost.
    LostAnswer,
    /// Never applied, and the writer does not know that.
    LostRequest,
    /// Applied later, by [`Lossy::land`]. The writer does not know that.
    Late,
    /// Not applied, nor is any later write, and the writer knows that.
    Down,
}

/// A session whose writes meet the fates of a script, in order. Writes after the script's end
/// succeed. The checks that synchronise a session are not writes and always succeed. Clones share
/// the same session.
#[derive(Clone)]
pub(crate) struct Lossy {
    inner: SharedCoordination,
    script: Arc<Mutex<VecDeque<Fate>>>,
    late: Arc<Mutex<Vec<Vec<MultiOp>>>>,
    down: Arc<AtomicBool>,
}

impl Lossy {
    pub(crate) fn new(inner: SharedCoordination, script: &[Fate]) -> Self {
        Self {
            inner,
            script: Arc::new(Mutex::new(script.iter().copied().collect())),
            late: Arc::default(),
            down: Arc::default(),
        }
    }

    fn check(&self) -> Result<(), Error> {
        if self.down.load(Ordering::SeqCst) {
            return Err(Error::Unavailable {
                reason: "down".into(),
            });
        }
        Ok(())
    }

    /// Applies the late writes and returns their results.
    pub(crate) async fn land(&self) -> Vec<Result<Vec<MultiOpResult>, Error>> {
        let late = std::mem::take(&mut *self.late.lock().unwrap());
        let mut results = Vec::new();
        for operations in late {
            results.push(self.inner.multi(operations).await);
        }
        results
    }
}

#[async_trait]
impl Coordination for Lossy {
    async fn get(&self, path: &str) -> Result<Option<Znode>, Error> {
        self.check()?;
        self.inner.get(path).await
    }

    async fn children(&self, path: &str) -> Result<Option<Vec<String>>, Error> {
        self.check()?;
        self.inner.children(path).await
    }

    async fn multi(&self, operations: Vec<MultiOp>) -> Result<Vec<MultiOpResult>, Error> {
        let fate = self.script.lock().unwrap().pop_front();
        match fate.unwrap_or(Fate::Fine) {
            Fate::Fine => return self.inner.multi(operations).await,
            Fate::LostAnswer => drop(self.inner.multi(operations).await),
            Fate::LostRequest => {}
            Fate::Down => {
                self.down.store(true, Ordering::SeqCst);
                return self.check().map(|()| Vec::new());
            }
            Fate::Late => self.late.lock().unwrap().push(operations),
        }
        Err(Error::ConnectionLoss)
    }

    async fn sync(&self, path: &str) -> Result<(), Error> {
        self.check()?;
        self.inner.sync(path).await
    }

    fn session(&self) -> watch::Receiver<SessionState> {
        self.inner.session()
    }

    async fn watch(&self, root: &str) -> Result<Watch, Error> {
        self.inner.watch(root).await
    }

    async fn close(&self) {
        self.inner.close().await;
    }
}

pub(crate) async fn register_member(
    store: &dyn Coordination,
    record: &MemberRecord,
) -> Result<(), registry::Error> {
    registry::change_member(store, record.id, |now| {
        (now != Some(record)).then(|| record.clone())
    })
    .await
}
