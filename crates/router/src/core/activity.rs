//! Who causes a router's load: for `top`, the metrics, and the log of slow requests.
//!
//! Tables and access keys are few, so their requests are counted exactly. That takes one lock and no
//! allocation. Shards, partition keys and tenants are many. So only a sample of the requests goes
//! to a sketch, which keeps the busiest. No task or timer runs for any of this.
//!
//! | part | does |
//! |---|---|
//! | [`nodes`] | adds what only data nodes know |
//! | [`report`] | lists the busiest, with their names |
//! | [`series`] | counts for the metrics of a bounded number of tables and access keys |
//! | [`slow`] | logs slow requests |

pub(crate) mod nodes;
pub(crate) mod report;
pub(crate) mod series;
pub(crate) mod slow;

use std::ops::AddAssign;
use std::sync::Arc;

use locks::{Mutex, MutexGuard};
use meter::load::slot_at;
use meter::{Load, Sampler, Window};
use model::{KeyHash, TableId};
use rustc_hash::FxHashMap;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use self::series::{AccessKeyMetrics, Labels, OwnLabel, TableMetrics, TableSeries, Units};
use crate::core::access::tenants::Tenant;
use crate::core::directory::Directory;
use crate::core::responses::Cause;

/// What a request reads or writes.
#[derive(Clone, Copy)]
pub(crate) struct Target<'a> {
    pub(crate) table: &'a str,
    /// The table that has the entries, if the request reads an index.
    pub(crate) entries: Option<TableId>,
    pub(crate) part: Part<'a>,
}

/// The part of a table at which a request begins.
#[derive(Clone, Copy)]
pub(crate) enum Part<'a> {
    PartitionKey(&'a [u8]),
    Hash(KeyHash),
    Shard(u32),
}

/// How many items a read has looked at, and how many it has kept. DynamoDB calls these numbers
/// `ScannedCount` and `Count`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ItemCounts {
    pub(crate) scanned: u64,
    pub(crate) returned: u64,
}

impl AddAssign for ItemCounts {
    fn add_assign(&mut self, other: Self) {
        self.scanned += other.scanned;
        self.returned += other.returned;
    }
}

/// See the [module](self).
pub(crate) struct Activity {
    directory: Arc<Directory>,
    started: Instant,
    counts: Mutex<Counts>,
    sketches: Mutex<Window<Sketches>>,
}

#[derive(Default)]
struct Counts {
    tables: FxHashMap<Arc<str>, TableCounts>,
    /// A temporary key counts under the id of its role.
    access_keys: FxHashMap<String, KeyCounts>,
    table_labels: Labels<TableSeries>,
    key_labels: Labels<Units>,
    sampler: Sampler,
    /// With this many entries in both maps, those of the past are removed.
    prune_at: usize,
}

#[derive(Default)]
struct TableCounts {
    recent: Window<Load>,
    label: OwnLabel<TableSeries>,
}

#[derive(Default)]
struct KeyCounts {
    recent: Window<Load>,
    label: OwnLabel<Units>,
}

/// Of something in a table.
type Sketch = meter::Sketch<(TableId, u64), 256>;

#[derive(Default, Clone)]
struct Sketches {
    /// By number.
    shards: Sketch,
    /// By hash.
    partition_keys: Sketch,
    /// By hash.
    tenants: meter::Sketch<u64, 256>,
}

impl Activity {
    pub(crate) fn new(directory: Arc<Directory>) -> Self {
        Self {
            directory,
            started: Instant::now(),
            counts: Mutex::default(),
            sketches: Mutex::default(),
        }
    }

    /// For the operations of a request that has ended `now`.
    pub(crate) fn counter<'a>(
        &'a self,
        key: Option<&'a str>,
        tenant: Option<&'a Tenant>,
        now: Instant,
    ) -> Counter<'a> {
        let (slot, mut counts) = (slot_at(now - self.started), self.counts.lock());
        if counts.tables.len() + counts.access_keys.len() > counts.prune_at {
            self.prune(&mut counts, slot);
        }
        Counter {
            activity: self,
            counts,
            key,
            tenant,
            slot,
        }
    }

    /// Counts a response with an error for a table, if that exists.
    pub(crate) fn count_error(&self, table: &str, cause: Cause) {
        if self.directory.snapshot().by_name(table).is_none() {
            return;
        }
        let mut counter = self.counter(None, None, Instant::now());
        let counts = &mut *counter.counts;
        let table = counts.tables.entry(table.into()).or_default();
        let series = counts.table_labels.of(&mut table.label, counter.slot);
        series.count_error(cause);
    }

    fn sample(
        &self,
        target: Target<'_>,
        tenant: Option<&Tenant>,
        slot: u64,
        load: Load,
        weight: u64,
    ) {
        let Some((table, shard)) = self.shard_of(target) else {
            return;
        };
        let mut sketches = self.sketches.lock();
        let sketches = sketches.at(slot);
        sketches
            .shards
            .add((table, shard.into()), &[], load, weight);
        if let Part::PartitionKey(key) = target.part {
            let id = (table, KeyHash::of(key).0);
            sketches.partition_keys.add(id, key, load, weight);
        }
        if let Some(name) = tenant.map(Tenant::as_bytes) {
            sketches.tenants.add(xxh3_64(name), name, load, weight);
        }
    }

    /// Forgets deleted tables, and access keys with neither recent requests nor a label.
    fn prune(&self, counts: &mut Counts, slot: u64) {
        let snapshot = self.directory.snapshot();
        counts.tables.retain(|name, table| {
            let exists = snapshot.by_name(name).is_some();
            counts.table_labels.reclaim(&mut table.label, exists, slot);
            exists
        });
        counts.access_keys.retain(|_, key| {
            // A revoked key becomes idle, and frees its label in that way.
            counts.key_labels.reclaim(&mut key.label, true, slot);
            key.label.is_some() || key.recent.sum(slot).work > 0
        });
        counts.prune_at = 2 * (counts.tables.len() + counts.access_keys.len());
    }

    fn shard_of(&self, target: Target<'_>) -> Option<(TableId, u32)> {
        let snapshot = self.directory.snapshot();
        let table = match target.entries {
            Some(id) => &snapshot.by_id(id)?.value,
            None => &snapshot.by_name(target.table)?.value,
        };
        let hash = match target.part {
            Part::PartitionKey(key) => KeyHash::of(key),
            Part::Hash(hash) => hash,
            Part::Shard(number) => return Some((table.id, number)),
        };
        Some((table.id, table.shard_of(hash)?.1.number))
    }

    pub(crate) fn table_metrics(&self) -> Vec<TableMetrics> {
        let counts = self.pruned_counts();
        let owners = counts.tables.iter().map(|(name, it)| (&**name, &it.label));
        let all = counts.table_labels.list(owners);
        all.iter().map(|(name, series)| series.show(name)).collect()
    }

    pub(crate) fn access_key_metrics(&self) -> Vec<AccessKeyMetrics> {
        let counts = self.pruned_counts();
        let keys = counts.access_keys.iter();
        let owners = keys.map(|(id, it)| (id.as_str(), &it.label));
        let all = counts.key_labels.list(owners);
        all.iter().map(|(id, units)| units.show(id)).collect()
    }

    fn pruned_counts(&self) -> MutexGuard<'_, Counts> {
        let mut counts = self.counts.lock();
        self.prune(&mut counts, slot_at(self.started.elapsed()));
        counts
    }
}

/// Counts the operations of one request, under one lock.
pub(crate) struct Counter<'a> {
    activity: &'a Activity,
    counts: MutexGuard<'a, Counts>,
    key: Option<&'a str>,
    tenant: Option<&'a Tenant>,
    slot: u64,
}

impl Counter<'_> {
    pub(crate) fn count(&mut self, target: Target<'_>, load: Load, units: f64, items: ItemCounts) {
        let (activity, counts, slot) = (self.activity, &mut *self.counts, self.slot);
        if let Some(id) = self.key {
            let key = match counts.access_keys.get_mut(id) {
                Some(key) => key,
                None => counts.access_keys.entry(id.into()).or_default(),
            };
            *key.recent.at(slot) += load;
            let series = counts.key_labels.of(&mut key.label, slot);
            series.count(load, units);
        }
        let table = match counts.tables.get_mut(target.table) {
            Some(table) => table,
            // Clients can send any name.
            None if activity
                .directory
                .snapshot()
                .by_name(target.table)
                .is_none() =>
            {
                return;
            }
            None => counts.tables.entry(target.table.into()).or_default(),
        };
        *table.recent.at(slot) += load;
        let series = counts.table_labels.of(&mut table.label, slot);
        series.count(load, units, items);
        if let Some(weight) = counts.sampler.weight(slot, load.work) {
            let tenant = self.tenant;
            let sample = || activity.sample(target, tenant, slot, load, weight);
            MutexGuard::unlocked(&mut self.counts, sample);
        }
    }

    /// The name of a table that was counted, without an allocation.
    pub(crate) fn shared_name(&self, table: &str) -> Option<Arc<str>> {
        Some(Arc::clone(self.counts.tables.get_key_value(table)?.0))
    }
}
