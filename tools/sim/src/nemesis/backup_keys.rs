//! Changes the routers' files of backup keys.

use coordination::tree::Node;

use super::{Nemesis, Undo};
use crate::backup_keys::{MOST_KEYS, key_file};
use crate::cluster::Cluster;
use crate::network::HostId;

impl Nemesis {
    pub(super) fn new_backup_key(&mut self, cluster: &mut Cluster) -> bool {
        let files = cluster.backup_keys.as_mut();
        let Some(files) = files.filter(|it| it.created < MOST_KEYS) else {
            return false;
        };
        files.created += 1;
        for router in cluster.routers() {
            self.until(cluster, 0, 1_000, Undo::BackupKeys(router));
        }
        true
    }

    pub(super) fn wrong_backup_keys(&mut self, cluster: &mut Cluster, router: HostId) -> bool {
        let znode = Node::BackupKey.to_string();
        let has_active_key = cluster.ensemble.tree().contains_key(&znode);
        let routers = if self.rng.chance(0.3) {
            cluster.routers()
        } else {
            vec![router]
        };
        let Some(files) = cluster.backup_keys.as_mut().filter(|it| it.created > 0) else {
            return false;
        };
        let newest = files.created - 1;
        let numbers = match self.rng.between(0, 3) {
            0 => 0..self.rng.between(1, newest.into()) as u8,
            1 => newest..files.created,
            // A cluster can't tell a foreign key from its first one.
            2 if has_active_key => MOST_KEYS..MOST_KEYS + 1,
            _ => 0..0,
        };
        let mut has_changed = false;
        for &router in &routers {
            has_changed |= files.of(router).set(key_file(numbers.clone()));
        }
        for router in routers {
            cluster.say(|| format!("router {} has the keys {numbers:?}", router.0));
            self.until(cluster, 300, 4_000, Undo::BackupKeys(router));
        }
        has_changed
    }
}
