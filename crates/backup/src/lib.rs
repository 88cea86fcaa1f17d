//! The files of backups: how they are written, found, read back and removed. It needs no cluster.
//!
//! An *archive* is a folder in the backup store for one table. It holds *copies* of the table's
//! items, and *change files* with the contents of the shards' change logs. A copy is a scan, so its
//! pages show different moments. The changes correct that:
//!
//! | archive | a change has | a restore to the time *T* loads a copy, and then |
//! |---|---|---|
//! | continuous | the new item | repeats the changes up to *T*, oldest first |
//! | on demand | the old item | undoes the changes after *T*, newest first |
//!
//! ```text
//! CLUSTER/retention-clock.json                      the RetentionClock of a directory
//! CLUSTER/catalogue.json                            a Catalogue
//! CLUSTER/TABLE/backups.json                        Summaries, as a cache
//! CLUSTER/TABLE/ARCHIVE/archive.json                an Info
//!                       end.json                    an End, if it was stopped or broke
//!                       changes/NUMBER-SHA256.gz    a Header, then one change on each line
//!                       later-changes/M/T/…         the same, in folders for millions and thousands
//!                       copies.json                 the times of the copies, as a cache
//!                       copies/ID/NUMBER-SHA256.gz  one item on each line
//!                       copies/ID/manifest.json     a Manifest. It is written last
//! ```
//!
//! With a [key](BackupKey), files of lines are encrypted and end with `.KEY.enc`, and JSON is signed.
//!
//! Files of lines never change, and each read verifies a checksum. Two routers may write an archive at once,
//! without locks. So change files may overlap and share a number. A reader goes in the order of the
//! names, skips the positions that it has had, and fails at a gap.
//!
//! | part | does |
//! |---|---|
//! | [`Store`] | the interface of a directory or a bucket |
//! | [`Repository`] | finds the archives in a store |
//! | [`Folder`] | reads and writes the files of one archive |
//! | [`Encryption`] | the keys, and which plain files a restore may use |
//! | [`Usage`] | which keys an archive needs |
//! | [`Holder`] | what an operator can remove to free a key |
//! | [`catalogue`] | which tables and triggers a cluster has |
//! | [`stamps`] | tells a table's backups from those of a copy of its cluster |
//! | [`Timeline`] | the times that a continuous archive offers |
//! | [`Offer`] | those of them that need no locked file |
//! | [`replay`] | the writes of a restore |
//! | [`replay_period`] | the changes between two times |
//! | [`verify`] | checks all files of an archive |
//! | [`collect`] | removes what is older than the recovery period |
//! | [`expired`] | finds the scheduled backups that may be deleted |
//! | [`RetentionClock`] | the time by which those two decide |
//! | [`forecast`] | until when a history keeps deleted data |

#![cfg_attr(not(test), deny(clippy::disallowed_methods))]
#![warn(missing_docs)]

#[macro_use]
#[path = "../../../tools/mutants/src/site.rs"]
mod mutant;

pub mod catalogue;
mod changes;
mod checksum;
mod cipher;
mod clock;
mod collect;
pub mod comparison;
mod copies;
mod copy_files;
mod encryption;
mod envelope;
mod expiry;
mod folder;
mod forecast;
mod hex;
pub mod holdings;
mod keys;
mod lineage;
mod lines;
mod manifest;
mod memory;
mod offer;
mod packed;
mod reach;
mod records;
mod removal;
mod replay;
mod repository;
pub mod stamps;
mod store;
mod summaries;
#[cfg(test)]
mod tests;
mod timeline;
mod usage;
mod verify;

pub use changes::{ChangeFiles, MOST_LAG};
pub use clock::{ClockMemory, ClockReading, RetentionClock};
pub use collect::{MAX_RECOVERY_DAYS, Retention, collect};
pub use copies::Copies;
pub use encryption::{Encryption, PlainFiles, Writing, accepting_line};
pub use envelope::Keyed;
pub use expiry::expired;
pub use folder::Folder;
pub use forecast::{Fate, Forecast, forecast};
pub use keys::{BackupKey, KeyFile, KeyId, MAX_KEYS, may_have_secret};
pub use lines::ChangeLine;
pub use manifest::{Names, Outline, Unread};
pub use memory::MemoryStore;
pub use offer::Offer;
pub use packed::{FileName, Packed, path_in_store};
pub use records::{
    Definition, End, Ending, Gap, Header, Info, Manifest, Origin, Positions, Scheduled,
};
pub use removal::Holder;
pub use replay::{Target, replay, replay_period};
pub use repository::{LISTED_AT_ONCE, Repository, put_timeout};
pub use store::{BucketEncryption, Entry, Page, Refusal, Store, StoreError};
pub use summaries::{FEW_BACKUPS, Summaries, Summary};
pub use timeline::Timeline;
pub use usage::{PlainNeed, Usage};
pub use verify::{Verified, verify};

/// An archive that got no file for this many milliseconds counts as one without a writer.
pub const IDLE_MILLIS: u64 = 600_000;

/// Why an archive can't be read or written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Another attempt may succeed.
    #[error("the backup store fails: {0}")]
    Store(#[from] StoreError),
    /// A file is cut, changed or missing.
    #[error("the file {file} in the backup store {problem}")]
    Damaged {
        /// Its path in the store.
        file: String,
        /// What is wrong with it.
        problem: String,
    },
    /// A file may be sound, but this process can't use it. It has a later format, its key is missing,
    /// or it is plain and not accepted. That must never end an archive or remove a file.
    #[error("the file {file} in the backup store {problem}")]
    Locked {
        /// Its path in the store.
        file: String,
        /// What it needs, and the cure.
        problem: String,
    },
}

impl Error {
    fn damaged(file: impl Into<String>, problem: impl Into<String>) -> Self {
        Self::Damaged {
            file: file.into(),
            problem: problem.into(),
        }
    }

    fn locked(file: &str, problem: String) -> Self {
        if mutant!(LockedIsDamage) {
            return Self::damaged(file, problem);
        }
        let file = file.to_owned();
        Self::Locked { file, problem }
    }

    fn unwritable(file: &str, why: &str) -> Self {
        Self::locked(file, format!("can't be written: {why}"))
    }

    /// Whether a file is [locked](Self::Locked).
    pub fn is_locked(&self) -> bool {
        matches!(self, Self::Locked { .. })
    }

    /// Whether a file is damaged or locked. The store itself works then.
    pub fn is_about_file(&self) -> bool {
        !matches!(self, Self::Store(_))
    }

    /// Whether a file is cut, changed or missing.
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Damaged { .. })
    }
}
