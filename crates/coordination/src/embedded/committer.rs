//! The writer thread. It takes all waiting writes, makes them durable with one sync, publishes them
//! to readers and answers.
//!
//! | state | visible to | contains |
//! |---|---|---|
//! | staged | this thread | all accepted writes, including those not yet synced |
//! | visible | readers, watches | all durable writes |
//!
//! So readers never see a write that a crash could undo. A write is checked against all earlier
//! writes, durable or not. Its answer, even an error, waits for their sync.
//!
//! **The first failed write or sync is final.** The writes that waited for it have an unknown
//! outcome, every later call fails with [`Error::Unavailable`], and all sessions are
//! [`SessionState::Disconnected`]. Opening the store again reads what is really on the disk.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender};
use std::thread::JoinHandle;

use locks::{Mutex, RwLock, watch};
use tokio::sync::oneshot;

use super::journal::Journal;
use super::snapshot;
use crate::tree_state::{Edit, State, Transaction};
use crate::{Error, MultiOp, MultiOpResult, SessionState, WatchSender, path};

/// The maximum number of operations per sync. Further writes wait for the next one.
const MAX_BATCH_OPERATIONS: usize = 4096;

/// A request from a session to the committer.
pub(super) enum Request {
    /// Starts a session.
    Open { session: i64 },
    /// Ends a session.
    Close {
        session: i64,
        done: oneshot::Sender<()>,
    },
    /// Applies a write.
    Multi {
        session: i64,
        operations: Vec<MultiOp>,
        answer: oneshot::Sender<MultiResult>,
    },
}

pub(super) type MultiResult = Result<Vec<MultiOpResult>, Error>;

/// The state shared by sessions and the committer.
pub(super) struct Shared {
    /// The tree as readers see it.
    pub(super) visible: RwLock<State>,
    /// The reason for the store's failure, if it has failed.
    pub(super) failure: RwLock<Option<String>>,
    pub(super) watches: Mutex<Vec<Registration>>,
    pub(super) sessions: Mutex<Vec<(i64, Arc<watch::Sender<SessionState>>)>>,
}

/// The part shared by all sessions.
pub(super) struct Core {
    pub(super) shared: Arc<Shared>,
    /// `None` only during `drop`.
    pub(super) requests: Option<Sender<Request>>,
    pub(super) thread: Option<JoinHandle<()>>,
    pub(super) lock: Option<File>,
}

impl Core {
    pub(super) fn send(&self, request: Request) {
        if let Some(requests) = &self.requests {
            // If sending fails, the thread has ended. The request is then dropped without an
            // answer.
            let _ = requests.send(request);
        }
    }
}

impl Drop for Core {
    fn drop(&mut self) {
        drop(self.requests.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
        // Closing is not enough, because a child process that is starting has a copy of the file.
        if let Some(lock) = &self.lock {
            let _ = lock.unlock();
        }
    }
}

/// A session's watch on a subtree.
pub(super) struct Registration {
    pub(super) session: i64,
    pub(super) root: String,
    pub(super) sender: WatchSender,
}

/// The files' paths and the size limit of the journal.
pub(super) struct Files {
    pub(super) journal: PathBuf,
    pub(super) snapshot: PathBuf,
    /// The journal is replaced by a snapshot when it is longer than this and than the last
    /// snapshot.
    pub(super) compact_after: u64,
    pub(super) snapshot_bytes: u64,
}

pub(super) struct Committer {
    pub(super) shared: Arc<Shared>,
    pub(super) staged: State,
    /// `None` for a store in memory.
    pub(super) disk: Option<(Journal, Files)>,
    pub(super) live: BTreeSet<i64>,
}

/// An answer that is held back until the sync.
enum Waiting {
    Multi(oneshot::Sender<MultiResult>, MultiResult),
    Close(i64, oneshot::Sender<()>),
}

#[derive(Default)]
struct Batch {
    transactions: Vec<Transaction>,
    waiting: Vec<Waiting>,
    operations: usize,
}

impl Committer {
    /// Serves requests until all senders are dropped.
    pub(super) fn run(mut self, requests: &Receiver<Request>) {
        while let Ok(request) = requests.recv() {
            let mut batch = Batch::default();
            self.stage(request, &mut batch);
            while batch.operations < MAX_BATCH_OPERATIONS {
                let Ok(request) = requests.try_recv() else {
                    break;
                };
                self.stage(request, &mut batch);
            }
            match self.commit(&batch.transactions) {
                Ok(()) => self.confirm(batch),
                Err(error) => {
                    self.fail(&error);
                    drop_unanswered(batch);
                    return refuse_all(requests, &self.shared);
                }
            }
        }
    }

    fn stage(&mut self, request: Request, batch: &mut Batch) {
        match request {
            Request::Open { session } => {
                self.live.insert(session);
            }
            Request::Close { session, done } => {
                self.live.remove(&session);
                batch.add(self.staged.stage_end(session));
                batch.waiting.push(Waiting::Close(session, done));
            }
            Request::Multi { answer, .. } if answer.is_closed() => {
                // The caller gave up before anything was done.
            }
            Request::Multi {
                session,
                operations,
                answer,
            } => {
                batch.operations += operations.len();
                let staged = if self.live.contains(&session) {
                    self.staged.stage(session, operations)
                } else {
                    Err(Error::SessionExpired)
                };
                let result = staged.map(|(transaction, outcomes)| {
                    batch.add(transaction);
                    outcomes
                });
                batch.waiting.push(Waiting::Multi(answer, result));
            }
        }
    }

    fn commit(&mut self, transactions: &[Transaction]) -> io::Result<()> {
        if transactions.is_empty() {
            return Ok(());
        }
        if let Some((journal, _)) = &mut self.disk {
            journal.append(transactions)?;
        }
        {
            let mut visible = self.shared.visible.write();
            for transaction in transactions {
                visible
                    .apply(transaction)
                    .map_err(|mismatch| io::Error::other(mismatch.0))?;
            }
        }
        self.tell_watches(transactions);
        self.compact_if_due()
    }

    fn tell_watches(&self, transactions: &[Transaction]) {
        let mut watches = self.shared.watches.lock();
        watches.retain(|watch| !watch.sender.is_closed());
        for edit in transactions.iter().flat_map(|t| &t.edits) {
            let (Edit::Create { path, .. } | Edit::Set { path, .. } | Edit::Delete { path }) = edit;
            for watch in watches.iter() {
                if path::is_within(path, &watch.root) {
                    watch.sender.path(path);
                }
            }
        }
    }

    /// Writes the snapshot first, then the new journal. After a crash between the two, the old
    /// journal's transactions are skipped up to the snapshot.
    fn compact_if_due(&mut self) -> io::Result<()> {
        if let Some((journal, files)) = &mut self.disk
            && journal.bytes() > files.compact_after.max(files.snapshot_bytes)
        {
            files.snapshot_bytes = snapshot::write(&files.snapshot, &self.staged)?;
            *journal =
                Journal::create(&files.journal, self.staged.zxid()).map_err(io::Error::other)?;
        }
        Ok(())
    }

    fn confirm(&self, batch: Batch) {
        for waiting in batch.waiting {
            match waiting {
                Waiting::Multi(answer, result) => {
                    // Sending fails only if the caller has given up.
                    let _ = answer.send(result);
                }
                Waiting::Close(session, done) => {
                    self.forget(session);
                    let _ = done.send(());
                }
            }
        }
    }

    fn forget(&self, session: i64) {
        let mut sessions = self.shared.sessions.lock();
        if let Some(position) = sessions.iter().position(|(id, _)| *id == session) {
            let (_, state) = sessions.swap_remove(position);
            state.send_replace(SessionState::Expired);
        }
        let mut watches = self.shared.watches.lock();
        for watch in watches.iter().filter(|watch| watch.session == session) {
            watch.sender.end();
        }
        watches.retain(|watch| watch.session != session);
    }

    fn fail(&self, error: &io::Error) {
        let reason = match &self.disk {
            Some((_, files)) => format!("{}: {error}", files.journal.display()),
            None => error.to_string(),
        };
        tracing::error!(reason, "the embedded store has failed; restart the process");
        *self.shared.failure.write() = Some(reason);
        for (_, state) in self.shared.sessions.lock().iter() {
            state.send_if_modified(|state| {
                let connected = state.connected().is_some();
                if connected {
                    *state = SessionState::Disconnected;
                }
                connected
            });
        }
    }
}

impl Batch {
    fn add(&mut self, transaction: Transaction) {
        if !transaction.edits.is_empty() {
            self.transactions.push(transaction);
        }
    }
}

/// Drops the answers of these writes, so that their callers report an unknown outcome.
fn drop_unanswered(batch: Batch) {
    drop(batch);
}

/// After a failure: rejects all further requests.
fn refuse_all(requests: &Receiver<Request>, shared: &Shared) {
    while let Ok(request) = requests.recv() {
        if let Request::Multi { answer, .. } = request {
            let _ = answer.send(Err(shared.unavailable()));
        }
    }
}

impl Shared {
    /// The error that a failed store returns.
    fn unavailable(&self) -> Error {
        let reason = self.failure.read().clone().unwrap_or_default();
        Error::Unavailable { reason }
    }

    /// Fails if the store has failed.
    pub(super) fn check(&self) -> Result<(), Error> {
        match &*self.failure.read() {
            None => Ok(()),
            Some(reason) => Err(Error::Unavailable {
                reason: reason.clone(),
            }),
        }
    }
}
