//! Measures each backlog as the age of the oldest work that waits.
//!
//! It reads the nodes' stores, so the measurement neither loads the links nor trusts a metric.
//! Only the archive's backlog comes from a router.

use std::collections::BTreeMap;

use model::{ShardId, Table};
use serde_json::json;
use storage::keys::{self, Key};
use storage::snapshot::load_meta;
use storage::state::StateStore as _;
use tokio::time::sleep;

use super::load::{LASTING, expiry_in};
use super::tables::TABLE;
use super::{Checked, SECOND, Script};
use crate::cluster::Cluster;
use crate::znodes::tables_of;

/// In seconds.
#[derive(Debug)]
struct Backlogs {
    replicas: u64,
    index: u64,
    expiry: u64,
    archive: u64,
}

impl Backlogs {
    /// Searches for expired items pause for 5 s, and the rounds of an archive for 3 s.
    fn are_short(&self) -> bool {
        self.replicas <= 2 && self.index <= 3 && self.expiry <= 15 && self.archive <= 8
    }
}

/// The content of the stores at one time.
#[derive(Default)]
pub(super) struct Stored {
    seconds: u64,
    /// The lowest and the highest applied index among each shard's replicas.
    applied: BTreeMap<ShardId, (u64, u64)>,
    /// The number of items that never expire.
    lasting: u64,
    /// The number of their entries, if there is an index.
    pub(super) indexed: Option<u64>,
    earliest_expiry: Option<u64>,
    has_archive: bool,
}

impl Stored {
    pub(super) fn read(cluster: &Cluster) -> Self {
        let mut stored = Self {
            seconds: cluster.time().wall_millis() / 1000,
            ..Self::default()
        };
        for table in tables_of(&cluster.ensemble.tree()).unwrap_or_default() {
            stored.has_archive |= table.features.backups.continuous().is_some();
            for (shard, _) in table.shard_ids() {
                stored.add(cluster, &table, shard);
            }
        }
        stored
    }

    /// Counts the items of the replica that is furthest ahead.
    fn add(&mut self, cluster: &Cluster, table: &Table, shard: ShardId) -> Option<()> {
        let replica = |node| {
            let view = cluster.disks(node)?.store().view();
            let (generation, meta) = load_meta(&*view, shard).ok()??;
            Some((meta.applied_index, generation, view))
        };
        let mut replicas: Vec<_> = cluster.nodes().into_iter().filter_map(replica).collect();
        replicas.sort_by_key(|it| it.0);
        let (highest, generation, view) = replicas.last()?;
        self.applied.insert(shard, (replicas.first()?.0, *highest));
        let mut lasting = 0;
        for (key, _) in view.scan(&keys::items(shard, *generation)).flatten() {
            let Ok(Key::Item { key, .. }) = Key::decode(&key) else {
                continue;
            };
            if let Some(expiry) = expiry_in(&key.partition) {
                self.earliest_expiry = Some(expiry.min(self.earliest_expiry.unwrap_or(expiry)));
            }
            // An entry's sort key contains the key of its item.
            let name = if table.is_index() {
                &key.sort[..]
            } else {
                &key.partition[..]
            };
            lasting += u64::from(
                name.windows(LASTING.len())
                    .any(|it| it == LASTING.as_bytes()),
            );
        }
        if table.is_index() {
            *self.indexed.get_or_insert(0) += lasting;
        } else {
            self.lasting += lasting;
        }
        Some(())
    }

    /// Whether each replica has what any replica had `then`.
    pub(super) fn has_replicated(&self, then: &Self) -> bool {
        let lowest = |shard| self.applied.get(shard).map_or(0, |it| it.0);
        then.applied.iter().all(|(shard, it)| lowest(shard) >= it.1)
    }
}

impl Script {
    /// `past` has the earlier measurements, and gets this one.
    async fn backlogs(&self, past: &mut Vec<Stored>) -> Checked<Backlogs> {
        let now = self.with_cluster(|it| Stored::read(it)).await;
        let restorable = if now.has_archive {
            Some(self.latest_restorable().await?)
        } else {
            None
        };
        let age = |since: Option<u64>| since.map_or(0, |it| now.seconds.saturating_sub(it));
        let unreplicated = past.iter().find(|then| !now.has_replicated(then));
        let unindexed = past
            .iter()
            .find(|then| now.indexed.is_some_and(|it| it < then.lasting));
        let backlogs = Backlogs {
            replicas: age(unreplicated.map(|it| it.seconds)),
            index: age(unindexed.map(|it| it.seconds)),
            expiry: age(now.earliest_expiry),
            archive: age(restorable),
        };
        past.push(now);
        Ok(backlogs)
    }

    async fn latest_restorable(&self) -> Checked<u64> {
        let request = json!({"TableName": TABLE});
        let response = self.call("DescribeContinuousBackups", &request).await?;
        let window = &response["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"];
        Ok(window["LatestRestorableDateTime"].as_f64().unwrap_or(0.0) as u64)
    }

    /// Waits until, for so many `seconds` in a row, all backlogs are short and no write fails. That
    /// must begin `within` so many seconds.
    pub(super) async fn keeps_up(
        &self,
        property: &'static str,
        within: u64,
        seconds: u64,
    ) -> Checked {
        let (mut past, mut since, mut now) = (Vec::new(), 0, 0);
        while now < since + seconds {
            let before = self.writes.lock().failed_batches;
            let ((), backlogs) = futures::join!(sleep(SECOND), self.backlogs(&mut past));
            let (backlogs, failed) = (backlogs?, self.writes.lock().failed_batches - before);
            now += 1;
            if failed > 0 || !backlogs.are_short() {
                since = now;
            }
            let seen = format!("after {now} s: {backlogs:?} in seconds, {failed} batches fail");
            self.require(property, since <= within, seen)?;
        }
        Ok(())
    }
}
