//! Ends faults.

use coordination::simulated::Faults;
use storage::keys;
use storage::state::StateStore as _;

use super::{Nemesis, Undo};
use crate::backup_store::StoreFaults;
use crate::cluster::Cluster;
use crate::disks::Death;
use crate::fault::Kind;
use crate::host::Speed;
use crate::network::Quality;
use crate::probe::Tampering;

impl Nemesis {
    pub(super) fn undo(&mut self, cluster: &mut Cluster, undo: Undo) {
        cluster.say(|| format!("fault ends: {undo:?}"));
        match undo {
            Undo::Start(hosts) => hosts.into_iter().for_each(|host| cluster.start(host)),
            Undo::Continue(host) => cluster.pause(host, false),
            Undo::Join(pairs) => {
                for (from, to) in pairs {
                    cluster.network.cut(from, to, false);
                }
            }
            Undo::Restart(restart) => self.restart_now(cluster, restart),
            Undo::Pause(node, millis) => {
                self.pause(cluster, node, millis);
            }
            Undo::Hunt => {
                if let Some(mut hunt) = self.hunt.take() {
                    hunt.end(cluster);
                }
            }
            Undo::Coordinators => self.coordinators = None,
            Undo::Losses => self.losses = None,
            Undo::Deletion => {
                if let Some(mut deletion) = self.deletion.take() {
                    deletion.end(cluster);
                }
            }
            Undo::Network => cluster.network.set_quality(Quality::default()),
            Undo::Far => cluster.network.bring_near(),
            Undo::Messages => cluster.tamper.set(Tampering::default()),
            Undo::Stranding => cluster.tamper.end_stranding(),
            Undo::Speed(host) => {
                if let Some(host) = cluster.host(host) {
                    host.speed = Speed::default();
                }
            }
            Undo::Space(host) => {
                if let Some(disks) = cluster.disks(host) {
                    disks.make_room();
                }
            }
            Undo::Kill(host) => {
                cluster.kill(host, Death::Power);
                self.until(cluster, 100, 3_000, Undo::Start(vec![host]));
            }
            Undo::FailStore(node) => {
                self.disk(cluster, Kind::StoreError, node);
            }
            Undo::CheckFiles(node, shard) => {
                if let Some(disks) = cluster.disks(node) {
                    drop(disks.store().check_files(&keys::shard(shard)));
                }
            }
            Undo::Mend(node, shard) => {
                if let Some(disks) = cluster.disks(node) {
                    disks.store().mend(&keys::shard(shard));
                }
            }
            Undo::Rate(host) => {
                if let Some(host) = cluster.host(host) {
                    host.clock().set_right();
                }
            }
            Undo::Coordination(host) => cluster.ensemble.cut(u64::from(host.0), false),
            Undo::Servers => cluster.ensemble.outage(false),
            Undo::Requests => cluster.ensemble.set_faults(Faults::default()),
            Undo::BackupKeys(router) => {
                if let Some(files) = &mut cluster.backup_keys {
                    files.correct(router);
                }
            }
            Undo::BackupStore => {
                if let Some(store) = &cluster.backup_store {
                    store.set_faults(StoreFaults::default());
                }
            }
        }
    }
}
