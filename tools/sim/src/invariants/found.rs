//! What a node would find on its disks at a start, without starting it. The log is opened on a copy
//! of the disk, and the replica records are read as recovery reads them.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use model::{ShardId, Table};
use storage::disk::SimDisk;
use storage::keys::{self, Key};
use storage::log::{Log, LogOptions, LogReader, LogStats, Read, RecoveredGroup};
use storage::meta::{ReplicaRecord, ReplicaState};
use storage::state::StateView;

/// A node's log as its next process will find it.
pub struct FoundLog {
    pub groups: BTreeMap<ShardId, RecoveredGroup>,
    pub stats: LogStats,
    reader: LogReader,
}

impl FoundLog {
    /// Reads the log from a copy of the disk.
    ///
    /// # Errors
    ///
    /// The error that a start would report.
    pub fn open(disk: &SimDisk, options: LogOptions) -> Result<Self, String> {
        let copy = Arc::new(disk.copy());
        let opened = Log::open(copy, Path::new("/data/log"), options);
        let (log, groups) = opened.map_err(|error| error.to_string())?;
        Ok(Self {
            groups,
            stats: log.stats(),
            reader: log.reader(),
        })
    }

    /// The term of an entry, or `None` if the entry was purged or never existed.
    pub(super) fn term_at(&self, shard: ShardId, index: u64) -> Result<Option<u64>, String> {
        let group = self.groups.get(&shard);
        if let Some(group) = group.filter(|group| group.point.0 == index) {
            return Ok(Some(group.point.1));
        }
        match self.reader.read(shard, index, 1) {
            Ok(Read::Entries { entries, .. }) => Ok(entries.first().map(|entry| entry.term)),
            Ok(Read::Compacted) => Ok(None),
            Err(error) => Err(error.to_string()),
        }
    }
}

/// The records of a node's replicas.
pub(crate) fn records(view: &dyn StateView) -> Result<BTreeMap<ShardId, ReplicaState>, String> {
    records_at_rest(view, &[])
}

/// The same without the ids that may still enter the groups of these tables.
///
/// A move can be given up after its node has drawn an id, and before the group has heard of it. The
/// node must keep the id, which has no data, until the group has a later configuration.
pub(crate) fn records_at_rest(
    view: &dyn StateView,
    tables: &[Table],
) -> Result<BTreeMap<ShardId, ReplicaState>, String> {
    let mut records = BTreeMap::new();
    for entry in view.scan(&keys::replicas()) {
        let (key, value) = entry.map_err(|error| error.to_string())?;
        let key = Key::decode(&key).map_err(|error| error.to_string())?;
        let record = ReplicaRecord::decode(&value).map_err(|error| error.to_string())?;
        let may_enter = |id: ShardId| {
            let mut shards = tables.iter().flat_map(Table::shard_ids);
            record.state == ReplicaState::Expected
                && record.condemned.is_none()
                && shards.any(|(it, shard)| it == id && shard.version <= record.version)
        };
        if let Key::Replica(shard) = key
            && !may_enter(shard)
        {
            records.insert(shard, record.state);
        }
    }
    Ok(records)
}
