//! Describes the store's findings for operators, and logs what changes.

use std::sync::atomic::Ordering::Relaxed;

use api::v1::{DamagedFile, DamagedReplica, FileChecks, WrongReplica};
use storage::keys;
use storage::state::{Finding, Soundness};

use crate::damage::{self, Damage};
use crate::tables::TableMap;

const OWN_KEYS: &str = "the node's own records are damaged, so it will not start again: drain \
                        it, and then start it with an empty directory";

/// The report that follows `before`. `hit_by` returns the replicas that a finding's holes overlap.
pub(super) fn next(
    before: &FileChecks,
    soundness: &Soundness,
    hit_by: impl Fn(&Finding) -> Vec<DamagedReplica>,
) -> FileChecks {
    let millis = |seconds: u64| seconds.saturating_mul(1000);
    let findings = soundness.findings.iter().map(|finding| {
        let mut new = DamagedFile {
            file: damage::path(finding),
            detail: finding.detail.clone(),
            found_at_millis: millis(finding.found_at),
            repaired_at_millis: finding.repaired_at.map_or(0, millis),
            replicas: hit_by(finding),
            prevents_start: finding.has_hole_in(&keys::node()),
        };
        let mut known = before.findings.iter();
        let old = known.find(|it| it.file == new.file && it.found_at_millis == new.found_at_millis);
        follow(old.unwrap_or(&DamagedFile::default()), &mut new);
        new
    });
    FileChecks {
        checked_at_millis: soundness.checked_at.map_or(0, millis),
        found: soundness.found,
        findings: findings.collect(),
        ..FileChecks::default()
    }
}

/// Brings the results of the checks of content up to date.
pub(super) fn set_content(checks: &mut FileChecks, damage: &Damage, tables: &TableMap) {
    let mismatches = damage.mismatches.borrow();
    let wrong = mismatches.iter().map(|(shard, it)| WrongReplica {
        table: tables
            .get(&shard.table)
            .map_or_else(|| shard.table.to_string(), |it| it.name.to_string()),
        table_id: shard.table.0,
        shard: shard.number,
        detail: it.detail.clone(),
        found_at_millis: it.found_millis,
        withdrawn: it.is_withdrawn,
    });
    checks.wrong_replicas = wrong.collect();
    checks.content_checks = damage.content_checks.load(Relaxed);
    checks.wrong_found = damage.mismatches_found.load(Relaxed);
}

/// Adds the replicas that have no hole in the file any more, and logs the differences.
fn follow(old: &DamagedFile, new: &mut DamagedFile) {
    let file = &new.file;
    if new.prevents_start && !old.prevents_start {
        tracing::error!(file, "{OWN_KEYS}");
    }
    for replica in new.replicas.iter().filter(|it| !old.replicas.contains(it)) {
        let (shard, table) = (replica.shard_id(), &replica.table);
        tracing::error!(%shard, %table, file, "a replica is damaged");
    }
    for replica in &old.replicas {
        let (shard, table) = (replica.shard_id(), &replica.table);
        if new.replicas.iter().all(|it| it.shard_id() != shard) {
            if !replica.repaired {
                tracing::info!(%shard, %table, file, "a damaged replica was replaced or destroyed");
            }
            new.replicas.push(DamagedReplica {
                repaired: true,
                ..replica.clone()
            });
        }
    }
    new.replicas.sort_by_key(DamagedReplica::shard_id);
}

/// The problem for the node's health, or an empty text.
pub(super) fn trouble(checks: &FileChecks) -> String {
    match checks.unrepaired().collect::<Vec<_>>()[..] {
        [] if checks.wrong_replicas.is_empty() => String::new(),
        [] => "a replica has failed the check of its content".to_owned(),
        _ if checks.unrepaired().any(|it| it.prevents_start) => OWN_KEYS.to_owned(),
        [one] => format!("the file {} is damaged", one.file),
        ref many => format!("{} files are damaged", many.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_keeps_its_repaired_replicas_and_warns_of_the_nodes_own_keys() {
        let mut soundness = Soundness::default();
        soundness.findings.push(Finding {
            file: "7".to_owned(),
            ..Finding::default()
        });
        let hit = next(&FileChecks::default(), &soundness, |_| {
            vec![DamagedReplica::default()]
        });
        assert_eq!(hit.damaged_shards().len(), 1);
        assert_eq!(trouble(&hit), "the file store/7 is damaged");

        soundness.findings[0].holes.push(keys::replicas());
        let later = next(&hit, &soundness, |_| Vec::new());
        assert!(later.damaged_shards().is_empty() && later.findings[0].replicas[0].repaired);
        assert_eq!(trouble(&later), OWN_KEYS);
    }
}
