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

    /// The archives that keep a key from being unused, or may do so. A catalogue says which tables
    /// a cluster had, so those come last.
    pub(crate) fn with_other_keys(&self) -> Vec<&ArchiveKeys> {
        let is_other = |key: &String| *key != self.encryption.active_key;
        let has_other = |it: &&ArchiveKeys| it.keys.iter().any(is_other) || !it.trouble.is_empty();
        let mut archives: Vec<_> = self.archives.iter().filter(has_other).collect();
        archives.sort_by_key(|it| it.kind == "catalogue");
        archives
    }

    /// Whether deleting is a way to retire keys. Without a usable active key, the older backups may
    /// be all that there is, unless an operator has turned encryption off.
    pub(crate) fn may_retire(&self) -> bool {
        self.file.contains(&self.encryption.active_key) || self.encryption.state == "off"
    }

    /// Whether the file lacks a key of this archive. It may then be newer than the file.
    pub(crate) fn lacks_key_of(&self, archive: &ArchiveKeys) -> bool {
        archive.keys.iter().any(|it| !self.file.contains(it))
    }

    /// The [`commands`] for an archive, unless it may be needed for a recovery.
    pub(crate) fn ready_commands(&self, archive: &ArchiveKeys) -> Vec<String> {
        if self.may_retire() && !self.lacks_key_of(archive) {
            commands(archive)
        } else {
            Vec::new()
        }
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

/// The commands that free the keys of an archive.
pub(crate) fn commands(archive: &ArchiveKeys) -> Vec<String> {
    removal_commands(
        &archive.path,
        &archive.table,
        &archive.freed_by,
        archive.recovery_days,
    )
}

/// The commands that remove an archive, in order. None for a way that is not known here.
pub(crate) fn removal_commands(
    path: &str,
    table: &str,
    freed_by: &str,
    recovery_days: Option<u32>,
) -> Vec<String> {
    let delete = format!("minidynamo backup delete --path {path}");
    // No character in a table's name needs quotes, but the first may be that of a flag.
    let dashes = if table.starts_with('-') { "-- " } else { "" };
    let table = format!("{dashes}{table}");
    match (freed_by, recovery_days) {
        ("deleting", _) => vec![delete],
        ("new-history", Some(days)) => vec![
            format!("minidynamo backup disable {table}"),
            format!("minidynamo backup enable --days {days} {table}"),
            delete,
        ],
        ("waiting", _) => vec!["minidynamo status".to_owned()],
        _ => Vec::new(),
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
    fn a_running_history_is_replaced_before_it_is_deleted() {
        for (freed_by, table, expected) in [
            ("deleting", "t", "backup delete --path P"),
            (
                "new-history",
                "-t",
                "backup disable -- -t; backup enable --days 7 -- -t; backup delete --path P",
            ),
            ("", "t", ""),
        ] {
            let archive = ArchiveKeys {
                path: "P".to_owned(),
                table: table.to_owned(),
                freed_by: freed_by.to_owned(),
                recovery_days: Some(7),
                ..ArchiveKeys::default()
            };
            let commands = commands(&archive).join("; ");
            assert_eq!(commands.replace("minidynamo ", ""), expected);
        }
    }

    #[test]
    fn no_command_is_ready_while_a_key_may_have_to_be_found() {
        for (state, active, key, is_ready) in [
            ("on", "b", "a", true),
            ("on", "b", "x", false),
            ("on", "x", "a", false),
            ("waiting", "", "a", false),
            ("off", "", "a", true),
            ("off", "", "x", false),
        ] {
            let inventory = Inventory {
                encryption: BackupEncryption {
                    state: state.to_owned(),
                    active_key: active.to_owned(),
                    ..BackupEncryption::default()
                },
                file: vec!["a".to_owned(), "b".to_owned()],
                archives: Vec::new(),
            };
            let archive = ArchiveKeys {
                keys: vec![key.to_owned()],
                freed_by: "deleting".to_owned(),
                ..ArchiveKeys::default()
            };
            let ready = inventory.ready_commands(&archive);
            assert_eq!(ready.len(), usize::from(is_ready), "{state} {active} {key}");
        }
    }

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
