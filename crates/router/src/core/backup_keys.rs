//! The keys for backups that this router has, and what it knows of the cluster's [`key_record`].

pub(crate) mod key_record;

use backup::KeyFile;
use locks::watch;

use self::key_record::KeyRecord;

/// The backup keys of a process. Its routers notice when they change.
#[derive(Debug, Default)]
pub struct BackupKeyring(watch::Sender<KeyFile>);

impl BackupKeyring {
    /// Replaces the keys. Returns whether they differ.
    pub fn set(&self, keys: KeyFile) -> bool {
        self.0
            .send_if_modified(|known| std::mem::replace(known, keys) != *known)
    }

    pub(crate) fn get(&self) -> KeyFile {
        self.0.borrow().clone()
    }

    pub(crate) fn changes(&self) -> watch::Receiver<impl Send + Sync + use<>> {
        self.0.subscribe()
    }
}

/// The record, if the cluster has one, or why this router can't tell.
pub(crate) type Knowledge = Result<Option<KeyRecord>, String>;

/// The record as this router knows it. It outlives sessions.
pub(crate) struct KnownKey(watch::Sender<Knowledge>);

impl Default for KnownKey {
    fn default() -> Self {
        let unread = "this router has not read ZooKeeper yet".to_owned();
        Self(watch::Sender::new(Err(unread)))
    }
}

impl KnownKey {
    pub(crate) fn get(&self) -> Knowledge {
        self.0.borrow().clone()
    }

    pub(crate) fn record(&self) -> Option<KeyRecord> {
        self.get().ok().flatten()
    }

    /// Ignores an answer of ZooKeeper that a newer one has overtaken.
    pub(crate) fn learn(&self, read: Knowledge) {
        let generation = |it: &Knowledge| Some(it.as_ref().ok()?.as_ref()?.generation);
        self.0.send_if_modified(|known| {
            generation(known) <= generation(&read) && std::mem::replace(known, read) != *known
        });
    }

    pub(crate) fn changes(&self) -> watch::Receiver<impl Send + Sync + use<>> {
        self.0.subscribe()
    }
}
