//! Tables: name, state, hash ranges and placement.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use items::KeySchema;
use serde::{Deserialize, Serialize};

use crate::job::JobId;
use crate::split::{self, BLOCK, RECOVERED};
use crate::{Features, HashRange, KeyHash, NodeId, ShardId, TableId, limits};

/// A table's name: 3 to 255 characters of `A-Z a-z 0-9 _ . -` (DynamoDB's rule).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TableName(String);

/// A text that is not a valid table name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a table name has {min} to {max} characters of A-Z, a-z, 0-9, `_`, `.` and `-`",
    min = limits::MIN_TABLE_NAME_BYTES, max = limits::MAX_TABLE_NAME_BYTES)]
pub struct InvalidTableName;

impl TableName {
    /// The name as a string slice.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// `TABLE.INDEX`, if the name has the form of an index table's. It is for messages, because only
    /// [`Table::is_index`] is certain.
    pub fn index_label(&self) -> Option<&str> {
        let (label, id) = self.0.rsplit_once(INDEX_MARK)?;
        id.parse::<TableId>().is_ok().then_some(label)
    }
}

impl TryFrom<String> for TableName {
    type Error = InvalidTableName;

    fn try_from(name: String) -> Result<Self, InvalidTableName> {
        let length = limits::MIN_TABLE_NAME_BYTES..=limits::MAX_TABLE_NAME_BYTES;
        let allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'.' | b'-');
        if length.contains(&name.len()) && name.bytes().all(allowed) {
            Ok(Self(name))
        } else {
            Err(InvalidTableName)
        }
    }
}

impl FromStr for TableName {
    type Err = InvalidTableName;

    fn from_str(name: &str) -> Result<Self, InvalidTableName> {
        name.to_owned().try_into()
    }
}

impl From<TableName> for String {
    fn from(name: TableName) -> Self {
        name.0
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The lifecycle of a table. It only moves forward.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TableState {
    /// The table is recorded and its shards are being created. It does not accept data operations
    /// yet.
    Creating,
    /// Every shard has had a leader. The table accepts data operations.
    Available,
    /// The table is being deleted. For data operations it no longer exists.
    Deleting,
}

impl fmt::Display for TableState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Creating => "creating",
            Self::Available => "available",
            Self::Deleting => "deleting",
        })
    }
}

/// One shard of a table: its hash range and the data nodes that hold its replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// Names the shard within its table, and never changes. When a table is created, the numbers
    /// are the positions of the shards. [Splits](split) and recoveries bring others.
    pub number: u32,
    /// The key hashes of this shard.
    pub range: HashRange,
    /// The nodes of its replicas, all different. The first one should lead.
    pub nodes: Vec<NodeId>,
    /// The version of the Raft group's configuration with these nodes. 0 as long as no replica was
    /// replaced.
    pub version: u64,
    /// A node that gets a new replica, which will replace one of the others.
    pub incoming: Option<NodeId>,
    /// The node that `incoming` will replace, unless it replaces a lost one.
    pub leaving: Option<NodeId>,
    /// The earlier shards with these hashes, oldest first. They lost their majority for good, and
    /// this shard was recovered from one of their replicas.
    pub given_up: Vec<u32>,
}

impl Shard {
    /// A shard whose replicas were never replaced.
    pub fn new(number: u32, range: HashRange, nodes: Vec<NodeId>) -> Self {
        Self {
            number,
            range,
            nodes,
            version: 0,
            incoming: None,
            leaving: None,
            given_up: Vec::new(),
        }
    }

    /// The number of replicas that the shard needs to serve.
    pub fn majority(&self) -> usize {
        self.nodes.len() / 2 + 1
    }

    /// The shard that takes this one's place if it has lost its majority for good. Its only replica
    /// is on `seed`, and `random` chooses its number.
    #[must_use]
    pub fn recovered(&self, seed: NodeId, random: u32) -> Self {
        let number = (RECOVERED | random) & !(BLOCK - 1);
        Self {
            // Above all versions of the old group, also those that no survivor knows.
            version: self.version + (1 << 32),
            given_up: [&self.given_up[..], &[self.number]].concat(),
            ..Self::new(number, self.range, vec![seed])
        }
    }

    /// Whether the shard, or its first ancestor, began with one replica of an earlier shard. Only
    /// such a shard can have fewer nodes than its table has replicas.
    pub fn is_recovered(&self) -> bool {
        self.number >= RECOVERED
    }

    /// All nodes that may have a replica.
    pub fn holders(&self) -> Vec<NodeId> {
        self.nodes.iter().copied().chain(self.incoming).collect()
    }
}

/// What a table's owner has chosen, apart from its placement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableSettings {
    /// The key attributes.
    pub schema: KeySchema,
    /// The table can't be deleted until this is switched off.
    #[serde(default)]
    pub protected: bool,
    /// Labels for people and tools. They have no effect on an existing table.
    #[serde(default)]
    pub tags: BTreeMap<String, String>,
    /// Settings of DynamoDB without an effect here, such as the billing mode. `DescribeTable`
    /// returns them. Also the [regions](Self::REGIONS) of a global table. JSON.
    #[serde(default)]
    pub description: String,
}

impl TableSettings {
    /// The JSON pointer to a global table's regions in the description. A field of their own would
    /// change the format in which data nodes keep the settings.
    pub const REGIONS: &str = "/GlobalTable/Cluster";
    /// The tag for [`Table::restored_since`], in milliseconds since the Unix epoch.
    pub const RESTORED_SINCE: &str = "minidynamo:restored-since";
}

impl Default for TableSettings {
    /// A table for plain values: the partition key `key`, which is binary.
    fn default() -> Self {
        Self {
            schema: KeySchema::plain(),
            protected: false,
            tags: BTreeMap::new(),
            description: String::new(),
        }
    }
}

/// A table as the coordination store records it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Table {
    /// The table's id, which is never reused.
    pub id: TableId,
    /// The name, unique among existing tables.
    pub name: TableName,
    /// The table's position in its lifecycle.
    pub state: TableState,
    /// The key attributes, and what else its owner has chosen.
    pub settings: TableSettings,
    /// Rises with each change of the settings. It is the time, so that it is also higher than
    /// versions that ZooKeeper has lost. 0 until the first change.
    pub settings_version: u64,
    /// The indexes, streams and expiry that it should have.
    pub features: Features,
    /// The version of the features that all shards have.
    pub configured: u64,
    /// Replicas of each shard: 3 or 5 (1 only in a cluster of one node).
    pub replicas: u32,
    /// When it was created, in milliseconds since the Unix epoch by the creating router's clock.
    pub created_millis: u64,
    /// Ordered by range. The ranges cover the hash space without gaps or overlaps.
    pub shards: Vec<Shard>,
    /// Nodes whose replicas were replaced, and that may still have them.
    pub former: BTreeSet<NodeId>,
}

/// Precedes the id at the end of an index table's name.
const INDEX_MARK: &str = ".index-";
/// The same for a table that an export reads.
const EXPORT_MARK: &str = ".export-";

/// Why a table record is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTable {
    /// The number of shards is out of bounds.
    #[error("a table has 1 to {max} shards, this one has {0}", max = limits::MAX_SHARDS)]
    ShardCount(usize),
    /// The ranges leave a gap or overlap.
    #[error("the hash ranges of shard {0} and its neighbour leave a gap or overlap")]
    Ranges(usize),
    /// Two shards have the same number.
    #[error("two shards have the number {0}")]
    Numbers(u32),
    /// A shard is not placed on the right number of different nodes.
    #[error("shard {0} is not placed on as many different nodes as the table has replicas")]
    Placement(usize),
}

/// The default numbers of shards and replicas of a table. The shards are for `sharing` data nodes,
/// and the cluster has `all`. Count nodes that are down in both: shards split only as they grow.
pub fn default_shape(sharing: usize, all: usize) -> (u32, u32) {
    const SHARDS_PER_NODE: usize = 4;
    const MOST_SHARDS: usize = 64;
    let shards = (SHARDS_PER_NODE * sharing).clamp(1, MOST_SHARDS);
    (shards as u32, if all == 1 { 1 } else { 3 })
}

impl Table {
    /// Whether it is being deleted, and keeps its replicas until its archive has all writes.
    pub fn stores_last_writes(&self) -> bool {
        self.state == TableState::Deleting && self.features.backups.continuous().is_some()
    }

    /// A new table in state `creating`, with default settings. `nodes` has the nodes of each
    /// shard's replicas. The shards divide the hash space evenly.
    pub fn new(id: TableId, name: TableName, nodes: Vec<Vec<NodeId>>) -> Self {
        let ranges = HashRange::divide(nodes.len() as u32);
        Self {
            id,
            name,
            state: TableState::Creating,
            settings: TableSettings::default(),
            settings_version: 0,
            features: Features::default(),
            configured: 0,
            replicas: nodes.first().map_or(0, Vec::len) as u32,
            created_millis: 0,
            shards: (0..)
                .zip(ranges.into_iter().zip(nodes))
                .map(|(number, (range, nodes))| Shard::new(number, range, nodes))
                .collect(),
            former: BTreeSet::new(),
        }
    }

    /// Whether the table holds the entries of another table's global index. A client can't give a
    /// table such a name, because the id is drawn afterwards.
    pub fn is_index(&self) -> bool {
        let id = self.name.0.rsplit_once(INDEX_MARK).map(|(_, id)| id);
        id.is_some_and(|id| id == self.id.to_string())
    }

    /// The export for which this table holds a restored state of another table.
    pub fn export(&self) -> Option<JobId> {
        let (job, id) = self.name.0.rsplit_once(EXPORT_MARK)?;
        job.parse().ok().filter(|_| id == self.id.to_string())
    }

    /// The name of the table with this id, for an export.
    pub fn export_table_name(job: JobId, id: TableId) -> TableName {
        TableName(format!("{job}{EXPORT_MARK}{id}"))
    }

    /// The table of an export has nothing that was deleted before this time. `None`: that is unknown.
    pub fn restored_since(&self) -> Option<u64> {
        let tag = self.settings.tags.get(TableSettings::RESTORED_SINCE)?;
        tag.parse().ok()
    }

    /// Whether the table serves an index or an export, and no client.
    pub fn is_hidden(&self) -> bool {
        self.is_index() || self.export().is_some()
    }

    /// The name of the index table with this id, for one of this table's indexes.
    pub fn index_table_name(
        &self,
        index: &str,
        id: TableId,
    ) -> Result<TableName, InvalidTableName> {
        format!("{:.100}.{index:.100}{INDEX_MARK}{id}", self.name.0).try_into()
    }

    /// Whether all shards have the table's features, and its items and global indexes are complete.
    pub fn is_configured(&self) -> bool {
        let mut global = self.features.global.iter();
        self.configured == self.features.version
            && self.features.backups.loading.is_none()
            && global.all(|index| {
                index.serving.is_some() && index.building.is_none() && !index.is_damaged
            })
    }

    /// The shard that contains a key hash. `None` only if the ranges leave a gap, which
    /// [`Table::validate`] excludes.
    pub fn shard_of(&self, hash: KeyHash) -> Option<(ShardId, &Shard)> {
        let position = self
            .shards
            .partition_point(|shard| shard.range.last < hash.0);
        let shard = self.shards.get(position)?;
        Some((self.shard_id(shard), shard))
    }

    /// The shard with this number.
    pub fn shard(&self, number: u32) -> Option<&Shard> {
        let rank = split::rank(number);
        let position = self
            .shards
            .partition_point(|it| split::rank(it.number) < rank);
        // Recovered shards disturb the order.
        let mut candidates = self.shards.get(position).into_iter().chain(&self.shards);
        candidates.find(|shard| shard.number == number)
    }

    /// The shard with this number, or the first one that has its hashes since it was given up.
    pub fn successor(&self, number: u32) -> Option<(ShardId, &Shard)> {
        self.shard_ids()
            .find(|(_, shard)| shard.number == number || shard.given_up.contains(&number))
    }

    /// Replaces the shard that has the same hashes. Nodes that lose their place become `former`.
    pub fn place(&mut self, shard: Shard) {
        if let Some(before) = self
            .shards
            .iter_mut()
            .find(|before| before.range == shard.range)
        {
            let holders = shard.holders();
            self.former.extend(
                before
                    .holders()
                    .iter()
                    .filter(|node| !holders.contains(node)),
            );
            *before = shard;
        }
    }

    /// All shards with their ids.
    pub fn shard_ids(&self) -> impl Iterator<Item = (ShardId, &Shard)> {
        self.shards
            .iter()
            .map(|shard| (self.shard_id(shard), shard))
    }

    fn shard_id(&self, shard: &Shard) -> ShardId {
        ShardId {
            table: self.id,
            number: shard.number,
        }
    }

    /// Checks a record that was read from the coordination store.
    pub fn validate(&self) -> Result<(), InvalidTable> {
        if !(1..=limits::MAX_SHARDS as usize).contains(&self.shards.len()) {
            return Err(InvalidTable::ShardCount(self.shards.len()));
        }
        let mut next = Some(0);
        for (i, shard) in self.shards.iter().enumerate() {
            if next != Some(shard.range.first) || shard.range.last < shard.range.first {
                return Err(InvalidTable::Ranges(i));
            }
            next = shard.range.last.checked_add(1);
            let mut nodes = shard.nodes.clone();
            nodes.sort_unstable();
            nodes.dedup();
            let has_twice = shard.incoming.is_some_and(|node| nodes.contains(&node));
            let least = if shard.is_recovered() {
                1
            } else {
                self.replicas
            };
            let are_enough = (least..=self.replicas).contains(&(nodes.len() as u32));
            if nodes.len() != shard.nodes.len() || has_twice || !are_enough {
                return Err(InvalidTable::Placement(i));
            }
        }
        if next.is_some() {
            return Err(InvalidTable::Ranges(self.shards.len() - 1));
        }
        let mut numbers = BTreeSet::new();
        match self.shards.iter().find(|s| !numbers.insert(s.number)) {
            None => Ok(()),
            Some(shard) => Err(InvalidTable::Numbers(shard.number)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn table(shards: u32) -> Table {
        let nodes = vec![NodeId(1), NodeId(2), NodeId(3)];
        Table::new(
            TableId(1),
            "people".parse().unwrap(),
            vec![nodes; shards as usize],
        )
    }

    #[test]
    fn a_table_has_four_shards_for_each_node_and_three_replicas() {
        for (sharing, all, shape) in [
            (3, 3, (12, 3)),
            (4, 5, (16, 3)),
            (40, 40, (64, 3)),
            (0, 3, (1, 3)),
            (1, 1, (4, 1)),
        ] {
            assert_eq!(default_shape(sharing, all), shape, "{sharing} of {all}");
        }
    }

    #[test]
    fn names_follow_dynamodbs_rule() {
        for name in ["abc", "A.b-c_9", &"x".repeat(255)] {
            assert!(name.parse::<TableName>().is_ok(), "{name}");
        }
        for name in ["", "ab", "a b", "abé", "a/b", &"x".repeat(256)] {
            assert!(name.parse::<TableName>().is_err(), "{name}");
        }
    }

    proptest! {
        #[test]
        fn a_hash_falls_to_the_shard_whose_range_contains_it(shards in 1u32..200, hash: u64) {
            let table = table(shards);
            let (id, shard) = table.shard_of(KeyHash(hash)).unwrap();
            prop_assert!(shard.range.contains(KeyHash(hash)));
            prop_assert_eq!(table.shard(id.number), Some(shard));
        }
    }

    #[test]
    fn a_record_with_a_gap_an_overlap_or_a_doubled_node_is_refused() {
        assert_eq!(table(4).validate(), Ok(()));
        let mut gap = table(4);
        gap.shards[1].range.first += 1;
        assert_eq!(gap.validate(), Err(InvalidTable::Ranges(1)));
        let mut short = table(4);
        short.shards.pop();
        assert_eq!(short.validate(), Err(InvalidTable::Ranges(2)));
        let mut doubled = table(4);
        doubled.shards[2].nodes[1] = NodeId(1);
        assert_eq!(doubled.validate(), Err(InvalidTable::Placement(2)));
        let mut twins = table(4);
        twins.shards[3].number = 1;
        assert_eq!(twins.validate(), Err(InvalidTable::Numbers(1)));
        let mut empty = table(1);
        empty.shards.clear();
        assert_eq!(empty.validate(), Err(InvalidTable::ShardCount(0)));
    }
}
