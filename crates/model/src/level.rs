//! Levels of the protocol between routers and data nodes, for upgrades without downtime.
//!
//! Each process announces its level in ZooKeeper. A message, command or record of a new level is
//! only used when all processes that must read it know that level.
//!
//! A process can announce the level of an earlier release in place of its own. It then writes nothing
//! that this release can't read, so that an operator can go back to it.

use serde::{Deserialize, Serialize};

/// The environment variable that names the release whose level a process announces.
pub const COMPATIBLE_WITH: &str = "MINIDYNAMO_COMPATIBLE_WITH";
/// The newest release to which this version can go back.
pub const LAST_RELEASE: &str = "0.6.0";
/// All releases to which this version can go back, with their levels. The oldest comes first.
pub const EARLIER_RELEASES: [(&str, Level); 3] = [
    ("0.4.0", Level::REGIONS),
    ("0.5.0", Level::FORMAT_5),
    ("0.6.0", Level::FORMAT_6),
];

/// The messages, commands and records that a process knows. A level includes all lower ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Level(pub u32);

impl Level {
    /// The level of processes that announce none.
    pub const FIRST: Self = Self(1);
    /// Groups can grow, which recovered shards need. Voters can be reordered.
    pub const GROWING_GROUPS: Self = Self(2);
    /// Tables can have indexes, streams and expiry.
    pub const FEATURES: Self = Self(3);
    /// Shards keep responses for two minutes, and plain values have up to 409,600 bytes. A token
    /// also answers a transaction that is older than the request window. Changes with future dates
    /// age from the reset of the clock. Shards record comparisons that follow a recovery. The
    /// settings of tables have versions.
    pub const WIDER_LIMITS: Self = Self(4);
    /// Tables can have archives, and can be loaded from them.
    pub const BACKUPS: Self = Self(5);
    /// Shards remove expired tokens in batches.
    pub const CHEAP_TOKENS: Self = Self(6);
    /// A shard keeps its closed time after its last archive has ended, and its commits until all
    /// participants have them. It notes the rounds of its archives, also once it is sealed.
    pub const LASTING_CLOSE: Self = Self(7);
    /// Shards split. Features can have sections.
    pub const SPLITS: Self = Self(8);
    /// Routers share the work of archives and jobs. Groups quiesce without an absent member.
    pub const SHARING: Self = Self(9);
    /// Routers run triggers. Data nodes tell them which shards have new changes.
    pub const TRIGGERS: Self = Self(10);
    /// Tables can have vector indexes, and replicas search them.
    pub const VECTORS: Self = Self(11);
    /// Data nodes report holes, and stop a damaged replica for its replacement.
    pub const HOLES: Self = Self(12);
    /// Tables can have replicas in regions, which routers guard.
    pub const REGIONS: Self = Self(13);
    /// The process can't go back to 0.4.0.
    pub const FORMAT_5: Self = Self(14);
    /// Stream shards can close by age. Shards note which trimmed changes were no records.
    pub const LINKS: Self = Self::FORMAT_5;
    /// The process can't go back to 0.5.0.
    pub const FORMAT_6: Self = Self(15);
    /// Routers know encrypted backups. An older one would end such a history.
    pub const BACKUP_KEYS: Self = Self::FORMAT_6;
    /// Exports can be incremental, in Ion, or encrypted by their bucket.
    pub const EXPORT_OPTIONS: Self = Self::FORMAT_6;
    /// The process can't go back to 0.6.0.
    pub const FORMAT_7: Self = Self(16);
    /// The level of this version.
    pub const CURRENT: Self = Self::FORMAT_7;
    /// The level of [`LAST_RELEASE`].
    pub const OF_LAST_RELEASE: Self = Self::FORMAT_6;
    /// No process of this version announces less. It may withhold any higher level, so the cluster
    /// records such a level before it uses it.
    pub const ALWAYS_ANNOUNCED: Self = Self::REGIONS;

    /// The oldest release to which a process can go back after it has announced this level.
    pub fn way_back(self) -> Option<&'static str> {
        let mut releases = EARLIER_RELEASES.into_iter();
        releases.find_map(|(release, level)| (self <= level).then_some(release))
    }

    /// The advice for a process that must not withhold this level any more.
    pub fn advise_start(self) -> String {
        match self.way_back() {
            Some(release) => format!("start without {COMPATIBLE_WITH}, or set it to {release}"),
            None => format!("start without {COMPATIBLE_WITH}"),
        }
    }

    /// Completes the advice to upgrade a process that lacks this level. It may be upgraded already,
    /// and only withhold the level.
    pub fn advise(self, to_upgrade: &str) -> String {
        if self > Self::ALWAYS_ANNOUNCED {
            format!("{to_upgrade}, and remove {COMPATIBLE_WITH} where it is set")
        } else {
            to_upgrade.to_owned()
        }
    }
}

impl Default for Level {
    fn default() -> Self {
        Self::FIRST
    }
}
