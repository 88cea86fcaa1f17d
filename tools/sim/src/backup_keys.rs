//! The files of backup keys that the routers have. A file outlives its router's process.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use backup::{BackupKey, KeyFile};
use router::BackupKeyring;

use crate::network::HostId;

/// The keys of a run have the numbers below this one, in the order of their creation.
pub const MOST_KEYS: u8 = 32;

/// How the backups of a scenario with keys begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Beginning {
    /// The routers start with a key, and accept no plain file.
    Encrypted,
    /// The first key comes during the faults.
    Plain,
}

/// The file with the keys of these numbers.
pub fn key_file(numbers: Range<u8>) -> KeyFile {
    numbers.map(|it| BackupKey::from_secret([it; 32])).collect()
}

pub struct KeyFiles {
    pub beginning: Beginning,
    /// How many keys the right file has.
    pub created: u8,
    of_routers: BTreeMap<HostId, Arc<BackupKeyring>>,
}

impl KeyFiles {
    pub fn new(beginning: Beginning) -> Self {
        Self {
            beginning,
            created: u8::from(beginning == Beginning::Encrypted),
            of_routers: BTreeMap::new(),
        }
    }

    /// A new router has the right file.
    pub fn of(&mut self, router: HostId) -> Arc<BackupKeyring> {
        let keyring = self.of_routers.entry(router).or_insert_with(|| {
            let keyring = BackupKeyring::default();
            keyring.set(key_file(0..self.created));
            Arc::new(keyring)
        });
        Arc::clone(keyring)
    }

    /// Gives a router the right file.
    pub fn correct(&mut self, router: HostId) {
        self.of(router).set(key_file(0..self.created));
    }

    /// The setting of all routers.
    pub fn accept_plain_until(&self) -> Option<u64> {
        (self.beginning == Beginning::Plain).then_some(u64::MAX)
    }
}
