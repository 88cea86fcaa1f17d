//! Checks backups against an independent record of all writes.
//!
//! | property | meaning |
//! |---|---|
//! | `restore-is-a-cut` | a restore has the writes before its archive began, and the later ones up to its time. It has each transaction whole, and no write of a key without the earlier ones |
//! | `resolved-is-final` | no write has a timestamp at or below a time that its shard had resolved, also after the archive has ended |
//! | `backup-brackets-call` | a backup has the writes that shards had got before the call, and none that they got after the answer |
//! | `offered-is-restorable` | every offered time and backup can be restored, and stays so for as long as promised. An archive breaks only if a shard says so |
//! | `deletion-keeps-writes` | the archive of a deleted table has all its writes |
//! | `one-history` | a cluster soon leaves the folder to which a copy of it has written, and changes nothing there afterwards |
//! | `copy-frees-old-keys` | a history's times from an encrypted copy on need no plain file, and no key before that of the copy |
//! | `nothing-plain` | a cluster that starts with a key encrypts or signs all its archives and catalogues |
//!
//! | part | does |
//! |---|---|
//! | `journal` | applies each shard's committed log once more, and keeps every single write |
//! | `cut` | says what a restore must have |
//! | `audit` | restores from the store's files, and compares |
//! | `keys` | finds plain files, and the key of a copy |
//! | `twin` | writes to an archive as a copy of the cluster does |

mod audit;
mod cut;
mod journal;
mod keys;
mod twin;

pub use self::audit::{Auditor, Calls, Promise};
pub use self::journal::SharedJournal;
pub use self::twin::Twin;

/// The recovery period of all tables.
pub const RECOVERY_DAYS: u64 = 2;

/// A property, and what was observed.
pub type Violation = (&'static str, String);

const CUT: &str = "restore-is-a-cut";
const FINAL: &str = "resolved-is-final";
const BRACKETS: &str = "backup-brackets-call";
const RESTORABLE: &str = "offered-is-restorable";
const KEEPS_WRITES: &str = "deletion-keeps-writes";
const ONE_HISTORY: &str = "one-history";
const FREES_OLD_KEYS: &str = "copy-frees-old-keys";
const NOTHING_PLAIN: &str = "nothing-plain";
