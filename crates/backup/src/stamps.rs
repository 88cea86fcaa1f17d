//! Tells a table's backups on demand from those of a copy of its cluster.
//!
//! A clone has the same ids as its original, and with a schedule it even chooses the same numbers.
//! So each backup gets a random *stamp*. The table's features keep the last stamps, and the backup's
//! `archive.json` has the features from its start. A backup whose stamp the table lacks is *foreign*.
//!
//! All shards have the features before that file is written, so the stamps survive the loss of
//! ZooKeeper's data.

use model::{Features, Level, codec};
use serde::{Deserialize, Serialize};

/// The tag of their section in the features. Records, logs, shards and backups store it.
const SECTION: Level = Level(15);
/// A table keeps this many. Each new backup looks for foreign ones, so older ones were checked.
const KEPT: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Stamp {
    archive: u64,
    random: u64,
}

/// Oldest first.
fn stamps(features: &Features) -> Vec<Stamp> {
    let section = features.sections.get(&SECTION);
    let stamps = section.and_then(|it| codec::decode(it).ok());
    stamps.unwrap_or_default()
}

fn find(features: &Features, archive: u64) -> Option<Stamp> {
    stamps(features)
        .into_iter()
        .find(|it| it.archive == archive)
}

/// Notes that the table begins the backup with this number.
pub fn add(features: &mut Features, archive: u64, random: u64) {
    let mut stamps = stamps(features);
    stamps.push(Stamp { archive, random });
    stamps.drain(..stamps.len().saturating_sub(KEPT));
    features.sections.insert(SECTION, codec::encode(&stamps));
}

/// The numbers of the last backups that a table with these features has begun, oldest first.
pub fn numbers(table: &Features) -> Vec<u64> {
    stamps(table).iter().map(|it| it.archive).collect()
}

/// The lowest number of a backup that [`is_foreign`] can judge.
pub fn first_known(table: &Features) -> u64 {
    match &stamps(table)[..] {
        all @ [oldest, ..] if all.len() >= KEPT => oldest.archive,
        _ => 0,
    }
}

/// Whether a table with these features has not begun a backup. `recorded` are the features in the
/// backup's `archive.json`. A backup without a stamp is never foreign.
pub fn is_foreign(table: &Features, archive: u64, recorded: &Features) -> bool {
    match (find(recorded, archive), find(table, archive)) {
        (None, _) => false,
        (Some(stamp), Some(own)) => stamp != own && !mutant!(StampIgnored),
        (Some(_), None) => archive >= first_known(table),
    }
}

/// Whether a table with these features has certainly begun a backup.
pub fn is_own(table: &Features, archive: u64, recorded: &Features) -> bool {
    find(recorded, archive).is_some_and(|it| Some(it) == find(table, archive))
}

/// Whether a table with these features may have begun a backup later: it has all their stamps.
pub fn may_follow(table: &Features, archive: u64, recorded: &Features) -> bool {
    let has_stamp = |it: &Stamp| !is_foreign(recorded, it.archive, table);
    archive > table.version && stamps(table).iter().all(has_stamp)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_backup(before: &Features, archive: u64, random: u64) -> Features {
        let mut features = before.clone();
        add(&mut features, archive, random);
        features
    }

    #[test]
    fn a_backup_is_foreign_if_its_table_lacks_its_stamp() {
        let unstamped = Features::default();
        let common = after_backup(&unstamped, 11, 1);
        let mut original = after_backup(&common, 21, 2);
        assert!(!is_foreign(&original, 1, &unstamped));
        assert!(!is_foreign(&original, 11, &common));
        assert!(!is_foreign(&original, 21, &original));
        for archive in [19, 21, 23] {
            let clone = after_backup(&common, archive, 3);
            assert!(is_foreign(&original, archive, &clone), "{archive}");
            assert!(!may_follow(&original, archive, &clone), "{archive}");
            assert!(may_follow(&common, archive, &clone), "{archive}");
        }
        for archive in 100..200 {
            add(&mut original, archive, archive);
        }
        assert_eq!(stamps(&original).len(), KEPT);
        assert!(!is_foreign(&original, 11, &common));
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn an_ignored_stamp_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("StampIgnored"),
            a_backup_is_foreign_if_its_table_lacks_its_stamp
        ));
    }
}
