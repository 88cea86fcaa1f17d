//! Decides which key encrypts the backups: the *active* key.
//!
//! An operator appends a key to the routers' files, one router after the other. The key becomes
//! active when all routers have it, so any of them can read what another writes. Two rules protect
//! the cluster from a router with the wrong file:
//!
//! * A former key never becomes active again. It may have leaked.
//! * A new key follows the active one only in files that have both. Otherwise a stray file would
//!   encrypt backups, and correcting that file would lose them.

use std::collections::BTreeSet;

use backup::KeyId;
use serde::{Deserialize, Serialize};

/// The record `/backup-key`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyRecord {
    /// Rises with each change. It starts from the time, so that it also exceeds the generations that
    /// ZooKeeper has lost.
    pub(crate) generation: u64,
    /// The key that was activated last.
    pub(crate) key: Option<KeyId>,
    /// An operator has turned encryption off.
    pub(crate) is_off: bool,
    /// The keys that were active, or came before an active one in a file.
    pub(crate) former: BTreeSet<KeyId>,
}

/// A live router with a backup store.
#[derive(Debug, Clone)]
pub(crate) struct Holder {
    pub(crate) address: String,
    /// In the order of its file.
    pub(crate) keys: Vec<KeyId>,
}

/// Who wants another key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// A router, because of the files.
    Files,
    /// An operator, by `backup key on`. That also replaces a lost key.
    Operator,
}

impl KeyRecord {
    pub(crate) fn active(&self) -> Option<KeyId> {
        self.key.filter(|_| !self.is_off)
    }

    /// The next generation, without encryption.
    pub(crate) fn turned_off(last: Option<&Self>, now_millis: u64) -> Self {
        Self {
            generation: last
                .map_or(0, |it| it.generation.saturating_add(1))
                .max(now_millis),
            key: last.and_then(|it| it.key),
            is_off: true,
            former: last.map_or_default(|it| it.former.clone()),
        }
    }

    /// The next generation, with the routers' last key. `None` if nothing is to change. The error
    /// says why a key can't become active.
    pub(crate) fn next(
        last: Option<&Self>,
        holders: &[Holder],
        cause: Cause,
        now_millis: u64,
    ) -> Result<Option<Self>, String> {
        if cause == Cause::Files && last.is_some_and(|it| it.is_off) {
            return Ok(None);
        }
        let active = last.and_then(Self::active);
        let mut next = Self::turned_off(last, now_millis);
        let candidates = holders.iter().filter_map(|it| it.keys.last().copied());
        let candidates = candidates.filter(|it| Some(*it) != active);
        let Some(key) = candidates.min_by_key(|it| next.former.contains(it)) else {
            if cause == Cause::Operator && holders.iter().all(|it| it.keys.is_empty()) {
                return Err("no router has a key: start all with --backup-keys".to_owned());
            }
            return Ok(None);
        };
        if next.former.contains(&key) && !mutant!(FormerKeyReturns) {
            return Err(format!(
                "a router's last key is {key}, but no former key becomes active again: give all routers the newest file, or append a key with `minidynamo backup key create`"
            ));
        }
        if let Some(other) = holders.iter().find(|it| it.keys.last() != Some(&key)) {
            return Err(format!(
                "key {key} is not the last key of router {}, or that router has none: give all routers the same file with --backup-keys",
                other.address
            ));
        }
        if let Some(active) = active
            && cause == Cause::Files
            && !holders.iter().all(|it| it.keys.contains(&active))
            && !mutant!(StrayKeyActivated)
        {
            return Err(format!(
                "a file has key {key} without the active key {active}: put that key back before it. If it is lost, run `minidynamo backup key on`"
            ));
        }
        next.former.extend(next.key);
        next.former.extend(holders.iter().flat_map(|it| &it.keys));
        next.former.remove(&key);
        next.key = Some(key);
        next.is_off = false;
        Ok(Some(next))
    }

    /// What a router that knows this record must write, if ZooKeeper has lost it.
    pub(crate) fn restored_over(&self, stored: Option<&Self>) -> Option<Self> {
        let Some(stored) = stored.filter(|it| it.generation >= self.generation) else {
            return Some(self.clone());
        };
        // After the loss, a router with an old file may have come first.
        let has_gone_back = self.follows(stored) && !stored.follows(self);
        has_gone_back.then(|| Self {
            generation: stored.generation.saturating_add(1),
            ..self.clone()
        })
    }

    fn follows(&self, other: &Self) -> bool {
        other.key.is_some_and(|it| self.former.contains(&it))
    }
}

#[cfg(test)]
mod tests {
    use super::Cause::{Files, Operator};
    use super::*;

    /// Each letter is a key.
    fn keys(letters: &str) -> Vec<KeyId> {
        let key = |letter: char| letter.to_string().repeat(16).parse().unwrap();
        letters.chars().map(key).collect()
    }

    /// The last letter is its key, and a `-` turns it off.
    fn record(text: &str, generation: u64) -> Option<KeyRecord> {
        let mut former = keys(text.trim_end_matches('-'));
        Some(KeyRecord {
            generation,
            key: Some(former.pop()?),
            is_off: text.ends_with('-'),
            former: former.into_iter().collect(),
        })
    }

    #[test]
    fn a_key_becomes_active_when_it_follows_the_active_one_in_all_files() {
        for (last, files, cause, expected) in [
            ("", ",", Files, Ok("")),
            ("", ",", Operator, Err("no router has a key")),
            ("", "a,", Files, Err("not the last key")),
            ("", "a,a", Files, Ok("a")),
            ("", "ab,ab", Files, Ok("ab")),
            ("a", "a,a", Operator, Ok("")),
            ("a", "ab,a", Files, Err("not the last key")),
            ("a", "ab,ab", Files, Ok("ab")),
            ("ab", "b,b", Files, Ok("")),
            ("ab", "ba,ba", Files, Err("no former key")),
            ("ab", "a", Operator, Err("no former key")),
            ("ab", "c,c", Files, Err("without the active key")),
            ("ab", "c,c", Operator, Ok("abc")),
            ("a-", "ab,ab", Files, Ok("")),
            ("a-", "a,a", Operator, Ok("a")),
            ("a-", "a,", Operator, Err("not the last key")),
        ] {
            let holder = |file| Holder {
                address: String::new(),
                keys: keys(file),
            };
            let holders: Vec<_> = files.split(',').map(holder).collect();
            let found = KeyRecord::next(record(last, 4).as_ref(), &holders, cause, 5);
            match expected {
                Ok(next) => assert_eq!(found, Ok(record(next, 5)), "{last} {files}"),
                Err(said) => assert!(found.unwrap_err().contains(said), "{last} {files}"),
            }
        }
    }

    #[test]
    fn a_router_restores_the_record_that_zookeeper_has_lost() {
        let known = record("ab", 5).unwrap();
        for (stored, generation, expected) in [
            ("", 0, Some(5)),
            ("a", 4, Some(5)),
            ("a", 9, Some(10)),
            ("ab", 5, None),
            ("ab-", 6, None),
            ("abc", 6, None),
            ("ba", 6, None),
        ] {
            let restored = known.restored_over(record(stored, generation).as_ref());
            assert_eq!(
                restored,
                expected.and_then(|it| record("ab", it)),
                "{stored}"
            );
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn a_wrong_activation_is_noticed() {
        use mutants::{Mutant, is_noticed};
        let test = a_key_becomes_active_when_it_follows_the_active_one_in_all_files;
        assert!(is_noticed(Mutant("FormerKeyReturns"), test));
        assert!(is_noticed(Mutant("StrayKeyActivated"), test));
    }
}
