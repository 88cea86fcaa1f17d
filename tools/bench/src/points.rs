//! The measured points: kinds of work with a number of clients, and the systems that run them.

use load::{Distribution, Placement, Workload};
use serde::Serialize;

use self::System::{Calls, Ceiling, Etcd, Ours};

/// The default size of a value, in bytes.
pub const SMALL: usize = 128;
/// The number of items in a transaction.
pub const ITEMS: usize = 3;

/// The size of an item in DynamoDB's protocol, in bytes.
pub(crate) const ITEM_BYTES: usize = 300;

/// A compared system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum System {
    /// Mini-DynamoDB, used like the client library does: over a stream.
    Ours,
    /// The same cluster, with one gRPC call per operation.
    Calls,
    /// Three `server` processes. Like the following ones, they get DynamoDB's protocol.
    Servers,
    /// `dev`, with three data nodes.
    Dev,
    /// `local -inMemory`.
    Local,
    /// `dev --nodes 1` with 100,000 items.
    Single,
    /// The same with more items than its caches hold.
    Grown,
    /// Three `server` processes without security.
    Plain,
    /// Three `server` processes with `--access-keys`.
    Keys,
    /// Three `server` processes with `--certs`.
    Certs,
    /// Dynoxide, an emulator of DynamoDB.
    Emulator,
    /// nginx with a fixed body.
    Nginx,
    /// Redis or Valkey with `appendfsync always`.
    Redis,
    Etcd,
    /// Two bare gRPC hops.
    Ceiling,
}

impl System {
    /// The name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ours => "a stream",
            Self::Calls => "calls",
            Self::Servers => "3 servers",
            Self::Dev => "dev",
            Self::Local => "local",
            Self::Single => "100,000 items",
            Self::Grown => "many items",
            Self::Plain => "no security",
            Self::Keys => "keys",
            Self::Certs => "TLS and keys",
            Self::Nginx => "nginx",
            Self::Redis => "synced SET",
            Self::Emulator => "Dynoxide",
            Self::Etcd => "etcd",
            Self::Ceiling => "ceiling",
        }
    }
}

/// A kind of work, with its equivalent in etcd.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Work {
    /// An eventual Get. In etcd: a serializable get.
    EventualGet,
    /// A consistent Get. In etcd: a linearizable get.
    ConsistentGet,
    Put,
    /// A TransactGet of keys in different shards. In etcd: a transaction of gets.
    TransactGet,
    /// A TransactPut of keys in different shards. In etcd: a transaction of puts.
    TransactPut,
    /// A TransactPut of keys in one shard.
    TransactPutOneShard,
    /// YCSB A over zipfian keys, with consistent reads.
    YcsbA,
    /// YCSB B over zipfian keys, with consistent reads.
    YcsbB,
    /// YCSB C over zipfian keys, with consistent reads.
    YcsbC,
    /// YCSB F over zipfian keys, with consistent reads.
    YcsbF,
    /// The following ones are requests of DynamoDB's protocol. Systems without this protocol do the
    /// equivalent. An eventually consistent GetItem.
    GetItem,
    /// A consistent GetItem.
    ConsistentGetItem,
    PutItem,
    /// An UpdateItem with the expression `ADD`, of any item.
    AddToItem,
    /// The same, always of the same item.
    AddToOneItem,
    /// A Query that returns ten items.
    Query,
    /// A TransactWriteItems of items with different partition keys, with a token.
    TransactWriteItems,
    /// A PutItem and then a DeleteItem of that item, as one operation.
    PutAndDelete,
    /// A Query for the first item of a queue, behind many deleted ones.
    UsedHead,
    /// The same without deleted items.
    FreshHead,
    /// A Query of ten items, of which one was updated many times.
    UpdatedPartition,
    /// The same without updates.
    FreshPartition,
}

impl Work {
    /// The name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::EventualGet => "eventual Get",
            Self::ConsistentGet => "consistent Get",
            Self::Put => "Put",
            Self::TransactGet => "TransactGet",
            Self::TransactPut => "TransactPut",
            Self::TransactPutOneShard => "TransactPut, one shard",
            Self::YcsbA => "YCSB A",
            Self::YcsbB => "YCSB B",
            Self::YcsbC => "YCSB C",
            Self::YcsbF => "YCSB F",
            Self::GetItem => "GetItem",
            Self::ConsistentGetItem => "consistent GetItem",
            Self::PutItem => "PutItem",
            Self::AddToItem => "UpdateItem",
            Self::AddToOneItem => "UpdateItem, one item",
            Self::Query => "Query of 10",
            Self::TransactWriteItems => "TransactWriteItems",
            Self::PutAndDelete => "PutItem and DeleteItem",
            Self::UsedHead => "Query after 300,000 deletes",
            Self::FreshHead => "a fresh queue",
            Self::UpdatedPartition => "Query after 15,000 updates",
            Self::FreshPartition => "a fresh partition",
        }
    }

    /// The workload of the load generator.
    pub(crate) fn workload(self) -> Workload {
        match self {
            Self::EventualGet | Self::GetItem | Self::Query => Workload::Get,
            Self::ConsistentGet
            | Self::ConsistentGetItem
            | Self::UsedHead
            | Self::FreshHead
            | Self::UpdatedPartition
            | Self::FreshPartition => Workload::GetConsistent,
            Self::Put
            | Self::PutItem
            | Self::AddToItem
            | Self::AddToOneItem
            | Self::PutAndDelete => Workload::Put,
            Self::TransactGet => Workload::TransactGet,
            Self::TransactPut | Self::TransactPutOneShard | Self::TransactWriteItems => {
                Workload::TransactPut
            }
            Self::YcsbA => Workload::YcsbA,
            Self::YcsbB => Workload::YcsbB,
            Self::YcsbC => Workload::YcsbC,
            Self::YcsbF => Workload::YcsbF,
        }
    }

    pub(crate) fn placement(self, shards: u32) -> Placement {
        match self {
            Self::TransactGet | Self::TransactPut => Placement::Apart(shards),
            Self::TransactPutOneShard => Placement::Together(shards),
            _ => Placement::Anywhere,
        }
    }

    pub(crate) fn distribution(self) -> Distribution {
        match self {
            Self::YcsbA | Self::YcsbB | Self::YcsbC | Self::YcsbF => Distribution::Zipfian,
            _ => Distribution::Uniform,
        }
    }
}

/// The parameters of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Point {
    pub work: Work,
    /// The number of requests in flight.
    pub clients: u32,
    /// The size of a value, and of a message to the ceiling, in bytes.
    pub value_size: usize,
    /// The number of operations per second. `None`: as many as possible.
    pub rate: Option<u32>,
}

impl Point {
    /// A point with small values and without a fixed rate.
    pub const fn new(work: Work, clients: u32) -> Self {
        Self {
            work,
            clients,
            value_size: SMALL,
            rate: None,
        }
    }

    /// The same point with another value size.
    #[must_use]
    pub const fn of_size(self, value_size: usize) -> Self {
        Self { value_size, ..self }
    }

    /// The same point with a fixed rate.
    #[must_use]
    pub const fn at(self, rate: u32) -> Self {
        Self {
            rate: Some(rate),
            ..self
        }
    }

    /// The name in reports: work, clients, size, rate.
    pub fn name(&self) -> String {
        let clients = match self.clients {
            1 => "1 client".to_owned(),
            clients => format!("{clients} clients"),
        };
        let rate = self.rate.map(|rate| format!(", {rate}/s"));
        format!(
            "{}, {clients}, {} B{}",
            self.work.name(),
            self.value_size,
            rate.unwrap_or_default()
        )
    }
}

/// The size of a single value as large as all items of a transaction together.
pub const TOGETHER: usize = ITEMS * SMALL;
/// The size of the larger values.
pub const LARGE: usize = 1024;
/// A rate that each system can easily sustain, to compare them under equal load.
pub const RATE: u32 = 2000;

/// The number of clients for measurements of throughput.
pub const CLIENTS: u32 = 256;
pub const OVERLOAD: u32 = 4 * CLIENTS;

/// All points for gRPC with their systems, in the order of the runs.
pub fn all(quick: bool) -> Vec<(Point, Vec<System>)> {
    let both = || vec![Ours, Etcd];
    let mut points = Vec::new();
    for work in [Work::EventualGet, Work::ConsistentGet, Work::Put] {
        let all = vec![Ours, Etcd, Calls, Ceiling];
        points.push((Point::new(work, CLIENTS), all));
        points.push((Point::new(work, 64), both()));
        points.push((Point::new(work, 1), both()));
    }
    for work in [Work::ConsistentGet, Work::Put] {
        points.push((Point::new(work, OVERLOAD), vec![Ours]));
    }
    let large = Point::new(Work::Put, CLIENTS).of_size(LARGE);
    points.push((large, vec![Ours, Etcd, Calls]));
    points.push((Point::new(Work::Put, 64).of_size(TOGETHER), vec![Ours]));
    points.push((Point::new(Work::TransactPutOneShard, 64), vec![Ours]));
    points.push((Point::new(Work::TransactGet, 64), both()));
    points.push((Point::new(Work::TransactPut, 64), both()));
    if !quick {
        for work in [Work::YcsbA, Work::YcsbB, Work::YcsbC, Work::YcsbF] {
            points.push((Point::new(work, 64), both()));
        }
        for work in [Work::ConsistentGet, Work::Put] {
            points.push((Point::new(work, 64).at(RATE), both()));
        }
    }
    points
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn points_have_names_of_their_own() {
        for points in [all(true), all(false)] {
            let names: std::collections::BTreeSet<_> =
                points.iter().map(|(point, _)| point.name()).collect();
            assert_eq!(names.len(), points.len());
        }
        let point = Point::new(Work::Put, 1).of_size(LARGE).at(10);
        assert_eq!(point.name(), "Put, 1 client, 1024 B, 10/s");
    }

    #[test]
    fn a_quick_comparison_is_a_part_of_the_full_one() {
        let quick = all(true);
        let full = all(false);
        assert!(quick.iter().all(|point| full.contains(point)));
        assert!(quick.len() < full.len());
    }
}
