//! How far a store has come with removing old data from its files. See [`StateStore::sweep`].
//!
//! [`StateStore::sweep`]: super::StateStore::sweep

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::keys;

/// The position of a sweep. The caller keeps it between the steps, and may store it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sweep {
    /// An earlier sweep has removed all that the batches up to this one have replaced.
    pub(super) swept: Option<u64>,
    /// This sweep does the same for the batches up to this one.
    pub(super) cut: u64,
    /// Whether the store has kept a damaged file during this sweep.
    pub(super) met_hole: bool,
    pub(super) stage: Stage,
    /// Set it to make the next step hurry, even if clients then wait longer.
    #[serde(skip)]
    pub is_late: bool,
    /// The tables that the present pass has written.
    #[serde(skip)]
    pub(super) clean: BTreeSet<u64>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stage {
    #[default]
    New,
    /// It waits until the journals before this one are gone.
    Flush { journal: u64 },
    /// A pass over the tables has come to this key.
    Pass { pass: Pass, from: Vec<u8> },
    /// It waits until the files of these replaced tables are gone.
    Removal { ids: BTreeSet<u64> },
}

/// What a pass over the tables removes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Pass {
    /// Entries that are replaced, deleted or dropped.
    Values,
    /// The deletions themselves, which have the keys.
    Deletions,
}

/// The result of one step.
#[derive(Debug, Clone)]
pub struct SweepStep {
    /// The position for the next step. After the last step, it is the start of the next sweep.
    pub sweep: Sweep,
    /// How the step has ended.
    pub outcome: SweepOutcome,
    /// About how much it has read and written.
    pub bytes: u64,
    /// How much of the whole sweep is done, from 0 to 1.
    pub share: f64,
}

/// How a step has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SweepOutcome {
    /// The next step can follow at once.
    Progress,
    /// A flush, or more urgent work, must end first.
    Waits,
    /// The disk has no room for a new file.
    NoRoom,
    /// A file can't be read, and awaits its check or its repair.
    Unreadable,
    /// Readers still use replaced files.
    FilesInUse,
    /// The sweep has ended, but a damaged file may have kept old data.
    EndedWithHole,
    /// The sweep has ended, and no file has old data.
    Ended,
}

/// Gets the result of a step.
pub type SweepAnswer = Box<dyn FnOnce(SweepStep) + Send>;

impl Sweep {
    /// The same position or a slightly earlier one, without a user's key. Store only this.
    #[must_use]
    pub fn without_user_data(&self) -> Self {
        let mut stored = self.clone();
        if let Stage::Pass { from, .. } = &mut stored.stage {
            from.truncate(keys::anonymous_part(from).len());
        }
        stored.clean.clear();
        stored
    }
}
