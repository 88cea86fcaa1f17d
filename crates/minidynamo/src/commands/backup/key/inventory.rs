//! Which keys the files in the backup store need, and so which keys may go.

use std::collections::BTreeSet;

use api::v1::{ArchiveKeys, BackupEncryption, ListBackupKeysResponse};
use serde::Serialize;

/// The pages of `ListBackupKeys`, joined.
#[derive(Default)]
pub(crate) struct Inventory {
    pub(crate) encryption: BackupEncryption,
    /// The ids in the router's file, oldest first.
    file: Vec<String>,
    pub(crate) archives: Vec<ArchiveKeys>,
}

/// The JSON output has this struct.
#[derive(Serialize)]
pub(crate) struct Key<'a> {
    pub(crate) id: &'a str,
    /// `active`, `needed`, `next`, `unknown` or `unused`. Only an unused key may go.
    pub(crate) state: &'static str,
    pub(crate) in_file: bool,
    /// The number of the backups, histories and catalogues with this key.
    pub(crate) needed_by: usize,
}

impl Inventory {
    pub(super) fn add(&mut self, page: ListBackupKeysResponse) {
        self.encryption = page.encryption.unwrap_or_default();
        self.file = page.keys;
        for part in page.archives {
            match self.archives.last_mut().filter(|it| it.path == part.path) {
                Some(archive) => join(archive, part),
                None => self.archives.push(part),
            }
        }
    }

    /// Those of the file, and then the missing ones.
    pub(crate) fn keys(&self) -> Vec<Key<'_>> {
        let active = &self.encryption.active_key;
        let named = self.archives.iter().flat_map(|it| &it.keys).chain([active]);
        let missing: BTreeSet<_> = named
            .filter(|it| !it.is_empty() && !self.file.contains(it))
            .collect();
        let is_complete = self.unreadable().next().is_none() && self.encryption.state != "unknown";
        let mut keys = Vec::new();
        for id in self.file.iter().chain(missing) {
            let needed_by = self
                .archives
                .iter()
                .filter(|it| it.keys.contains(id))
                .count();
            let state = match needed_by {
                _ if id == active => "active",
                1.. => "needed",
                0 if self.file.last() == Some(id) => "next",
                0 if is_complete => "unused",
                0 => "unknown",
            };
            keys.push(Key {
                id,
                state,
                in_file: self.file.contains(id),
                needed_by,
            });
        }
        keys
    }

    /// The archives that may need any key.
    pub(crate) fn unreadable(&self) -> impl Iterator<Item = &ArchiveKeys> {
        self.archives.iter().filter(|it| !it.trouble.is_empty())
    }

    /// A history whose latest times still need plain files.
    pub(crate) fn awaiting_copy(&self) -> Option<&ArchiveKeys> {
        self.archives.iter().find(|it| it.awaits_encrypted_copy)
    }

    /// The earliest setting with which all of this cluster's archives can be restored, once that is
    /// known.
    pub(crate) fn accept_plain_until(&self) -> Option<u64> {
        let own = self.archives.iter().filter(|it| it.own);
        let latest = own.filter_map(|it| it.plain_until_millis).max();
        latest.filter(|_| self.awaiting_copy().is_none() && !self.encryption.active_key.is_empty())
    }
}

fn join(archive: &mut ArchiveKeys, part: ArchiveKeys) {
    archive.keys.extend(part.keys);
    archive.keys.sort();
    archive.keys.dedup();
    archive.plain_files += part.plain_files;
    archive.plain_until_millis = archive.plain_until_millis.max(part.plain_until_millis);
    archive.awaits_encrypted_copy |= part.awaits_encrypted_copy;
    if archive.trouble.is_empty() {
        archive.trouble = part.trouble;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_unused_only_if_all_pages_were_readable_and_none_names_it() {
        let ids = |letters: &str| letters.chars().map(String::from).collect();
        for (trouble, first) in [("", "a unused 0"), ("it has format 9", "a unknown 0")] {
            let mut inventory = Inventory::default();
            for (keys, until, trouble) in [("b", Some(7), trouble), ("bx", None, "")] {
                inventory.add(ListBackupKeysResponse {
                    encryption: Some(BackupEncryption {
                        active_key: "c".to_owned(),
                        ..BackupEncryption::default()
                    }),
                    keys: ids("abcd"),
                    archives: vec![ArchiveKeys {
                        own: true,
                        keys: ids(keys),
                        plain_until_millis: until,
                        trouble: trouble.to_owned(),
                        ..ArchiveKeys::default()
                    }],
                    next: String::new(),
                });
            }
            let keys = inventory.keys().into_iter();
            let found: Vec<_> = keys
                .map(|it| format!("{} {} {}", it.id, it.state, it.needed_by))
                .collect();
            assert_eq!(
                found,
                [first, "b needed 1", "c active 0", "d next 0", "x needed 1"]
            );
            assert_eq!(inventory.accept_plain_until(), Some(7));
        }
    }
}
