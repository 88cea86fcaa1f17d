//! What a store knows of damage in its files.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::keys::{KeyRange, overlap};

/// The results of a store's checks. Times are seconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Soundness {
    /// When the last check of all files ended.
    pub checked_at: Option<u64>,
    /// How many damaged files the store has ever found.
    pub found: u64,
    /// All findings that await their repair, and the latest repaired ones. The oldest is first.
    pub findings: Vec<Finding>,
}

/// A damaged file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// Its path below the store's directory.
    pub file: String,
    /// What is wrong with it.
    pub detail: String,
    /// The keys that it spans. Empty for a file without items, such as the list of files.
    pub keys: KeyRange,
    /// The ranges in which reads may fail. Without any, the store repairs the file by itself.
    /// Only [`write_over`](super::StateStore::write_over) makes a hole smaller. All holes end
    /// when a check finds the file right again.
    pub holes: Vec<KeyRange>,
    /// When the damage was confirmed.
    pub found_at: u64,
    /// Since when the store does not need the damaged file, or the file is right again.
    pub repaired_at: Option<u64>,
}

impl Finding {
    /// Whether reads in this range may fail.
    pub fn has_hole_in(&self, range: &KeyRange) -> bool {
        self.holes.iter().any(|it| overlap(it, range))
    }
}

impl Soundness {
    /// How many findings are no longer listed.
    pub fn forgotten(&self) -> u64 {
        self.found.saturating_sub(self.findings.len() as u64)
    }

    /// A number that changes when a file with keys of this range is found damaged, or is repaired.
    /// It is 0 if there was none.
    pub fn digest_in(&self, range: &KeyRange) -> u64 {
        let own = self.findings.iter().filter(|it| overlap(&it.keys, range));
        own.fold(0, |digest, it| {
            xxh3_64_with_seed(&[it.repaired_at.is_some().into()], digest)
        })
    }

    /// The oldest finding that has a hole in this range.
    pub fn hole_in(&self, range: &KeyRange) -> Option<&Finding> {
        self.findings.iter().find(|it| it.has_hole_in(range))
    }
}
