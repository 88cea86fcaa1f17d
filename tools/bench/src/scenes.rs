//! The ratios for DynamoDB's protocol, in scenes.
//!
//! Each scene starts its own servers. So the compactions after one kind of load neither slow down
//! another one, nor remove the dead versions that it is about.

use crate::points::System::{
    Certs, Dev, Emulator, Etcd, Grown, Keys, Local, Nginx, Plain, Redis, Servers, Single,
};
use crate::points::Work::{
    AddToItem, AddToOneItem, ConsistentGetItem, FreshHead, FreshPartition, GetItem, PutAndDelete,
    PutItem, Query, TransactWriteItems, UpdatedPartition, UsedHead,
};
use crate::points::{CLIENTS, ITEM_BYTES, Point, Work};
use crate::ratios::Quantity::{Disk, P50, P99, Rate};
use crate::ratios::Ratio;

pub(crate) const LARGE_ITEM_BYTES: usize = 100_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scene {
    /// Small items, beside peers and limits.
    Everyday,
    /// The cost of keys and TLS.
    Security,
    Large,
    /// A partition in which many items were put and deleted.
    Queue,
    /// A partition in which one item was updated many times.
    Counter,
    /// More data than the caches hold.
    Growth,
}

pub(crate) fn point(work: Work, clients: u32) -> Point {
    Point::new(work, clients).of_size(ITEM_BYTES)
}

impl Scene {
    pub(crate) const ALL: [Self; 6] = [
        Self::Everyday,
        Self::Security,
        Self::Large,
        Self::Queue,
        Self::Counter,
        Self::Growth,
    ];

    /// The ratios. `quick` leaves out some, but no headline.
    pub(crate) fn ratios(self, quick: bool) -> Vec<Ratio> {
        let [get, put] = [GetItem, PutItem].map(|work| point(work, 64));
        let dead = |used, fresh| Ratio::within(P50, Dev, point(used, 1), point(fresh, 1));
        match self {
            Self::Everyday => everyday(quick),
            Self::Security => [get, put]
                .into_iter()
                .flat_map(|point| {
                    [
                        Ratio::of(Rate, point, Certs, Plain).headline(),
                        Ratio::of(Rate, point, Keys, Plain),
                        Ratio::of(Rate, point, Certs, Keys),
                    ]
                })
                .collect(),
            Self::Large => {
                let large = |work| Point::new(work, 16).of_size(LARGE_ITEM_BYTES);
                vec![
                    Ratio::of(Rate, large(GetItem), Servers, Emulator),
                    Ratio::of(Rate, large(PutItem), Servers, Emulator),
                    Ratio::of(Disk, large(PutItem), Servers, Servers).headline(),
                ]
            }
            Self::Queue => vec![dead(UsedHead, FreshHead).headline()],
            Self::Counter => vec![dead(UpdatedPartition, FreshPartition).headline()],
            Self::Growth => [get, put]
                .into_iter()
                .flat_map(|point| [Rate, P99].map(|what| Ratio::of(what, point, Grown, Single)))
                .map(Ratio::headline)
                .collect(),
        }
    }
}

fn everyday(quick: bool) -> Vec<Ratio> {
    let headlines = [
        (Rate, GetItem, 64, Servers, Nginx),
        (Rate, PutItem, 64, Servers, Redis),
        (Rate, PutItem, CLIENTS, Servers, Etcd),
        (Rate, GetItem, 64, Servers, Emulator),
        (Rate, Query, 64, Servers, Emulator),
        (Rate, PutItem, 64, Servers, Emulator),
        (Rate, TransactWriteItems, 64, Servers, Emulator),
        (P50, GetItem, 1, Local, Emulator),
        (P50, PutItem, 1, Local, Emulator),
        (P50, Query, 1, Local, Emulator),
        (P50, TransactWriteItems, 1, Local, Emulator),
        (P50, PutItem, 1, Dev, Redis),
        (P50, TransactWriteItems, 1, Dev, Emulator),
    ];
    let mut others = vec![(Rate, PutItem, 64, Servers, Etcd)];
    for work in [ConsistentGetItem, AddToItem, AddToOneItem, PutAndDelete] {
        others.push((Rate, work, 64, Servers, Emulator));
        if !quick {
            others.push((P50, work, 1, Servers, Emulator));
        }
    }
    if !quick {
        for work in [GetItem, Query, PutItem, TransactWriteItems] {
            others.push((Rate, work, CLIENTS, Servers, Emulator));
            others.push((P50, work, 1, Servers, Emulator));
            others.push((Rate, work, 64, Dev, Emulator));
            others.push((Rate, work, 64, Local, Emulator));
        }
    }
    let ratio =
        |(what, work, clients, over, under)| Ratio::of(what, point(work, clients), over, under);
    let headlines = headlines.into_iter().map(ratio).map(Ratio::headline);
    headlines.chain(others.into_iter().map(ratio)).collect()
}
