//! The embedded store: a coordination store for a cluster in a single process.
//!
//! `minidynamo dev` runs routers and data nodes in one process and needs no other software. There
//! this store replaces ZooKeeper, with the same trait and semantics: versions, `multi`, ephemeral
//! and sequential znodes, watches, sessions. The tree is in memory. Every write is appended to a
//! journal and synced before it is confirmed; concurrent writes share one sync. When the journal
//! grows too long, a snapshot replaces it.
//!
//! ```text
//! DIR/lock       held while the store is open
//! DIR/snapshot   the tree as of one transaction
//! DIR/journal    the later transactions
//! ```
//!
//! | after | the next [`Embedded::open`] |
//! |---|---|
//! | a kill, crash or power loss at any byte | finds every confirmed write. An unconfirmed `multi` is there completely or not at all |
//! | another program changed the files | fails with [`Error::Damaged`], which names the file and the offset |
//! | any end of the process | finds no ephemeral znodes, because their sessions ended with the process |
//!
//! # Differences from ZooKeeper
//!
//! Sessions don't time out, because they run in the same process as the store. They end when they
//! are closed or dropped. There is only one copy of the data, so this store is for development and
//! evaluation. If the disk hangs, writes wait without a timeout.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc;

use locks::{Mutex, RwLock};

use self::committer::{Committer, Core, Files, Shared};
use self::journal::{Journal, unavailable};
use self::session::Session;
use crate::tree_state::State;
use crate::{Error, SharedCoordination};

mod committer;
mod journal;
mod session;
mod snapshot;
#[cfg(test)]
mod tests;

/// When the journal is longer than this, a snapshot replaces it.
const COMPACT_AFTER_BYTES: u64 = 4 << 20;

/// A store in a local directory, or in memory. Cheap to clone. The directory is unlocked when all clones and
/// sessions have been dropped.
#[derive(Clone)]
pub struct Embedded {
    core: Arc<Core>,
}

impl Embedded {
    /// Opens the store in a directory, which is created if it does not exist. Ends all sessions of
    /// the previous process. Blocks while it reads.
    ///
    /// Fails with [`Error::Unavailable`] if another process has opened the store or if the files
    /// can't be read or written. Fails with [`Error::Damaged`] if the files are corrupt.
    pub fn open(directory: impl AsRef<Path>) -> Result<Self, Error> {
        Self::open_compacting_after(directory.as_ref(), COMPACT_AFTER_BYTES)
    }

    /// A store without files. Its content ends with the process.
    pub fn in_memory() -> Result<Self, Error> {
        Self::start(State::new(), None, None)
    }

    fn open_compacting_after(directory: &Path, compact_after: u64) -> Result<Self, Error> {
        fs::create_dir_all(directory).map_err(|error| unavailable(directory, &error))?;
        let lock = lock(&directory.join("lock"))?;
        let mut files = Files {
            journal: directory.join("journal"),
            snapshot: directory.join("snapshot"),
            compact_after,
            snapshot_bytes: 0,
        };
        let (staged, journal) = load(&mut files)?;
        Self::start(staged, Some((journal, files)), Some(lock))
    }

    fn start(
        staged: State,
        disk: Option<(Journal, Files)>,
        lock: Option<File>,
    ) -> Result<Self, Error> {
        let shared = Arc::new(Shared {
            visible: RwLock::new(staged.clone()),
            failure: RwLock::new(None),
            watches: Mutex::new(Vec::new()),
            sessions: Mutex::new(Vec::new()),
        });
        let committer = Committer {
            shared: Arc::clone(&shared),
            staged,
            disk,
            live: BTreeSet::new(),
        };
        let (requests, received) = mpsc::channel();
        let thread = std::thread::Builder::new()
            .name("coordination".into())
            .spawn(move || committer.run(&received))
            .map_err(|error| Error::Unavailable {
                reason: format!("can't start a thread for the embedded store: {error}"),
            })?;
        Ok(Self {
            core: Arc::new(Core {
                shared,
                requests: Some(requests),
                thread: Some(thread),
                lock,
            }),
        })
    }

    /// Opens a new session. It ends, and its ephemeral znodes are deleted, when it is closed or
    /// dropped.
    pub fn session(&self) -> SharedCoordination {
        Arc::new(Session::open(Arc::clone(&self.core)))
    }
}

fn lock(path: &Path) -> Result<File, Error> {
    let file = File::options()
        .create(true)
        .truncate(false)
        .write(true)
        .open(path)
        .map_err(|error| unavailable(path, &error))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(Error::Unavailable {
            reason: format!("{}: another process has it open", path.display()),
        }),
        Err(TryLockError::Error(error)) => Err(unavailable(path, &error)),
    }
}

/// Loads the state from disk, without the ephemeral znodes, and opens the journal for appending.
fn load(files: &mut Files) -> Result<(State, Journal), Error> {
    let snapshot = snapshot::read(&files.snapshot)?;
    let has_journal = files
        .journal
        .try_exists()
        .map_err(|error| unavailable(&files.journal, &error))?;
    let mut state = match snapshot {
        None => State::new(),
        Some(_) if !has_journal => {
            return Err(Error::Damaged {
                file: files.journal.display().to_string(),
                offset: 0,
                reason: "it is missing, although its snapshot exists".into(),
            });
        }
        Some((state, bytes)) => {
            files.snapshot_bytes = bytes;
            state
        }
    };
    let mut journal = if has_journal {
        Journal::open(&files.journal, &mut state)?
    } else {
        Journal::create(&files.journal, 0)?
    };
    let ends: Vec<_> = state
        .sessions()
        .into_iter()
        .map(|session| state.stage_end(session))
        .collect();
    if !ends.is_empty() {
        journal
            .append(&ends)
            .map_err(|error| unavailable(&files.journal, &error))?;
    }
    Ok((state, journal))
}
