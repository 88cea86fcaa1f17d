//! Copies tables from one server of DynamoDB's protocol to another, and then follows their streams.
//!
//! ```text
//! source ── a scan ─────────────────────────────────▶ target
//!        └─ its stream ─▶ the directory ─ in rounds ─▶
//! ```
//!
//! [`run()`] does that, [`verify()`] compares both sides, and [`promote()`] ends it for good. All
//! requests go through a [`Server`], so tests replace the network and the time.

#![warn(missing_docs)]

#[macro_use]
#[path = "../../../tools/mutants/src/site.rs"]
mod mutant;

mod apply;
mod backlog;
mod catalog;
mod copy;
mod description;
mod directory;
mod doubts;
mod error;
mod follow;
mod intake;
mod keys;
mod lease;
mod limits;
mod promote;
mod read;
mod run;
mod server;
mod shared;
mod side;
mod state;
mod stream;
mod tables;
mod tags;
mod verify;
mod watch;
mod write;

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;

use environment::{Clock, Offload};

pub use error::Error;
pub use promote::promote;
pub use run::{Ended, run};
pub use server::{Fault, Server};
pub use verify::{Verdict, verify};
pub use watch::{Difference, Phase, Progress, Watcher};

/// What every command needs besides its servers. Clones share it.
#[derive(Clone)]
pub struct Context {
    /// The tables. Empty: all of them.
    pub tables: Vec<String>,
    /// The most read units a second that all tables together take from the source.
    pub read_units: Option<NonZeroU32>,
    /// Measures leases and the age of positions. Pauses use tokio's timers.
    pub clock: Arc<dyn Clock>,
    /// Runs the work on files.
    pub offload: Offload,
    /// Hears how it goes.
    pub watcher: Arc<dyn Watcher>,
}

/// The choices for [`run()`].
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The directory for positions and records.
    pub state: PathBuf,
    /// Takes a target that is not its own, and repairs it.
    pub adopt: bool,
    /// Copies everything again, and removes what the source lacks.
    pub copy_again: bool,
    /// Ends once the target has every write from before the start.
    pub until_caught_up: bool,
}
