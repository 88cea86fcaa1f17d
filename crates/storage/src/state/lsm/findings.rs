//! Keeps the record of damaged files up to date with their holes and their repair.

use std::path::Path;
use std::time::SystemTime;

use super::Shared;
use super::check::Checks;
use super::drops::{owned, shared};
use super::format::{Health, Table};
use super::version::Version;
use crate::keys::{KeyRange, anonymize};
use crate::state::{Finding, Soundness};

/// So many repaired findings are remembered.
const MOST_REPAIRED: usize = 16;

pub(super) fn now() -> u64 {
    SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_secs()
}

impl Shared {
    pub(super) fn name_of(&self, path: &Path) -> String {
        path.strip_prefix(&self.dir)
            .unwrap_or(path)
            .display()
            .to_string()
    }

    pub(super) fn add_finding(
        &self,
        soundness: &mut Soundness,
        path: &Path,
        detail: String,
        keys: KeyRange,
    ) {
        let file = self.name_of(path);
        if open(soundness).all(|it| it.file != file) {
            tracing::error!(file = %path.display(), detail, "a file of the state store is damaged");
            soundness.found += 1;
            soundness.findings.retain(|it| it.file != file);
            soundness.findings.push(Finding {
                file,
                detail,
                keys,
                found_at: now(),
                ..Finding::default()
            });
        }
    }

    /// Marks the tables that an earlier process has found damaged.
    pub(super) fn recall_findings(&self) {
        let version = self.views.version();
        for finding in open(&mut self.checks.lock().soundness) {
            if let Some(table) = version.table_of(finding) {
                *table.health.lock() = Health::Damaged(finding.holes.iter().map(shared).collect());
            }
        }
    }

    pub(super) fn soundness(&self) -> Soundness {
        let mut soundness = self.checks.lock().soundness.clone();
        let version = self.views.version();
        for finding in open(&mut soundness) {
            finding.holes = version.holes_of(finding);
        }
        soundness
    }

    /// The checks for the list of this version.
    pub(super) fn checks_in(&self, version: &Version) -> Checks {
        let mut checks = self.checks.lock().clone();
        version.update(&mut checks.soundness);
        checks
    }

    /// Call it when the list of this version is durable.
    pub(super) fn note_repairs(&self, version: &Version) {
        let repaired = version.update(&mut self.checks.lock().soundness);
        for file in repaired {
            let file = self.dir.join(file);
            if version.tree.holes.iter().any(|it| it.table.path() == file) {
                tracing::info!(file = %file.display(), "a damaged file of the state store is right again");
            } else {
                tracing::info!(file = %file.display(), "the state store has replaced a damaged file");
            }
        }
    }
}

fn open(soundness: &mut Soundness) -> impl Iterator<Item = &mut Finding> {
    soundness
        .findings
        .iter_mut()
        .filter(|it| it.repaired_at.is_none())
}

impl Version {
    fn table_of(&self, finding: &Finding) -> Option<&Table> {
        let id: u64 = finding.file.rsplit_once('/')?.1.parse().ok()?;
        self.tree
            .needed_tables()
            .find(|it| it.listed.id == id)
            .map(|it| &**it)
    }

    /// Until its rewrite, a table has the holes that its check has found.
    fn holes_of(&self, finding: &Finding) -> Vec<KeyRange> {
        let Some(table) = self.table_of(finding).filter(|it| it.is_damaged()) else {
            return Vec::new();
        };
        let own = self
            .tree
            .holes
            .iter()
            .filter(|it| it.table.listed == table.listed);
        let mut holes: Vec<_> = own.map(|it| it.keys.clone()).collect();
        if let (true, Health::Damaged(found)) = (holes.is_empty(), &*table.health.lock()) {
            holes.clone_from(found);
        }
        holes
            .iter()
            .flat_map(|it| self.visible(table, it))
            .map(|it| owned(&it))
            .collect()
    }

    /// Returns the files that this version does not need any more, or that are right again.
    fn update(&self, soundness: &mut Soundness) -> Vec<String> {
        let mut repaired = Vec::new();
        for finding in open(soundness) {
            finding.holes = self.holes_of(finding);
            let journal = super::journal::number(&finding.file);
            if !self.table_of(finding).is_some_and(Table::is_damaged)
                && journal < Some(self.tree.journal)
            {
                finding.repaired_at = Some(now());
                repaired.push(finding.file.clone());
            }
        }
        // The list keeps them for long, and their first and last items may be deleted.
        for finding in &mut soundness.findings {
            if finding.repaired_at.is_some() {
                anonymize(&mut finding.keys);
            }
        }
        let excess =
            (soundness.findings.len() - open(soundness).count()).saturating_sub(MOST_REPAIRED);
        let old = soundness
            .findings
            .extract_if(.., |it| it.repaired_at.is_some());
        old.take(excess).for_each(drop);
        repaired
    }
}
