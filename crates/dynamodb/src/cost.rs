//! What the response to a write says about its cost, if the request asks: the members
//! `ConsumedCapacity` and `ItemCollectionMetrics`.
//!
//! Shards report only the size of an item, and not even that for transactions. The rest is
//! estimated from what the router reads before the write. So it is exact unless others write the
//! same item meanwhile.

use std::collections::BTreeMap;

use items::EncodedItem;
use model::{Action, Key, Table, TableName, Write};
use serde::Serialize;

use crate::body::ItemJson;
use crate::capacity::{ConsumedCapacity, Detail, Units};
use crate::json::Json;
use crate::{Error, member, units};

/// What a request wants to know about its writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Wanted {
    pub(crate) capacity: Detail,
    collections: bool,
}

/// The cost of one write.
#[derive(Debug, Clone, Default)]
pub struct Cost {
    /// The size of the item before or after the write, whichever is larger.
    pub(crate) bytes: usize,
    /// The same with packed vectors, if the item is in a vector index. Capacity then counts this.
    pub(crate) packed_bytes: Option<usize>,
    /// The size of the item before the write.
    pub(crate) stored_bytes: usize,
    /// The vector indexes whose entries change, and the bytes written to each.
    vectors: Vec<(String, f64)>,
    /// The other indexes whose entries change: name, whether it is global, and write units.
    indexes: Vec<(String, bool, f64)>,
    /// The partition key as an item, and the size of its item collection in bytes.
    collection: Option<(EncodedItem, u64)>,
}

/// The member `ItemCollectionMetrics` for one partition key.
#[derive(Serialize)]
pub(crate) struct Collection {
    #[serde(rename = "ItemCollectionKey")]
    key: ItemJson,
    #[serde(rename = "SizeEstimateRangeGB")]
    gigabytes: [f64; 2],
}

impl Wanted {
    pub(crate) fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let capacity = Detail::parse(request)?;
        let metrics = member::choice(request, "ReturnItemCollectionMetrics", &["SIZE", "NONE"])?;
        let collections = metrics == Some("SIZE");
        Ok(Self {
            capacity,
            collections,
        })
    }

    /// For operations that have only the member `ReturnConsumedCapacity`.
    pub(crate) fn parse_capacity(request: &Json<'_>) -> Result<Self, Error> {
        Ok(Self {
            capacity: Detail::parse(request)?,
            collections: false,
        })
    }

    /// Whether the response reports capacity.
    pub fn capacity(self) -> bool {
        self.capacity != Detail::None
    }

    /// Whether the response reports the item collections of this table.
    pub fn collections(self, table: &Table) -> bool {
        self.collections && !table.features.local.is_empty()
    }

    /// The member `ConsumedCapacity` for writes. Each has its table, its size in bytes and its
    /// cost.
    pub(crate) fn report<'a>(
        self,
        writes: &[(&'a TableName, usize, &'a Cost)],
        named: fn(f64) -> Units,
    ) -> Option<Vec<ConsumedCapacity<'a>>> {
        let units = writes.iter();
        let units = units.map(|(table, bytes, cost)| {
            (*table, units::write(cost.packed_bytes.unwrap_or(*bytes)))
        });
        let mut reports = self.capacity.report_all(units, named)?;
        for report in &mut reports {
            let name = report.table_name;
            let own = writes.iter().filter(|(table, ..)| table.as_str() == name);
            for (.., cost) in own {
                for (index, is_global, units) in &cost.indexes {
                    report.add_index(index, *is_global, *units);
                }
                for (index, bytes) in &cost.vectors {
                    report.add_vector_index(index, *bytes);
                }
            }
        }
        Some(reports)
    }
}

impl Cost {
    /// The cost of a write about which nothing was read.
    pub(crate) const UNKNOWN: &'static Self = &Self {
        bytes: 0,
        packed_bytes: None,
        stored_bytes: 0,
        vectors: Vec::new(),
        indexes: Vec::new(),
        collection: None,
    };

    /// Records the item as it is before the write, which determines the capacity.
    pub fn set_item(&mut self, table: &Table, write: &Write, old: Option<&EncodedItem>) {
        let new = match &write.action {
            Action::Put(item) => Some(EncodedItem::from_bytes(item.clone())),
            Action::Update(update) => update.apply(old, &mut 0).ok().flatten(),
            Action::Delete => None,
            Action::Keep => old.cloned(),
        };
        let images = [old, new.as_ref()];
        let sizes = images.into_iter().flatten().map(EncodedItem::size);
        self.stored_bytes = old.map_or(0, EncodedItem::size);
        self.bytes = sizes.max().unwrap_or(0);
        let local = table.features.local.iter().map(|index| (index, false));
        let global = table.features.global.iter().map(|it| (&it.index, true));
        // For each image: the packed size of its indexed vectors, by attribute.
        let mut packed = [BTreeMap::new(), BTreeMap::new()];
        for (index, is_global) in local.chain(global) {
            let projection = index.projection(&table.settings.schema);
            let entries = images.map(|item| index.entry(projection.as_ref(), &write.key, item?));
            let name = index.name.clone();
            let Some(vector) = &index.vector else {
                let units = index_cost(&entries, units::write);
                self.indexes.extend(units.map(|it| (name, is_global, it)));
                continue;
            };
            let bytes = index_cost(&entries, |bytes| bytes.max(1024) as f64);
            self.vectors.extend(bytes.map(|it| (name, it)));
            for (packed, entry) in packed.iter_mut().zip(&entries) {
                if entry.is_some() {
                    packed.insert(
                        vector.attribute.as_str(),
                        4 * usize::from(vector.dimensions),
                    );
                }
            }
        }
        if packed.iter().any(|it| !it.is_empty()) {
            let images = images.into_iter().zip(&packed);
            self.packed_bytes = images
                .filter_map(|(item, packed)| Some(packed_size(item?, packed)))
                .max();
        }
    }

    /// The write units in each index whose entries change. Only a global one is named.
    pub fn index_units(&self) -> impl Iterator<Item = (Option<&str>, f64)> {
        let indexes = self.indexes.iter();
        indexes.map(|(name, is_global, units)| (is_global.then_some(name.as_str()), *units))
    }

    /// Records the size of the write's item collection, in bytes.
    pub fn set_collection(&mut self, table: &Table, write: &Write, bytes: u64) {
        let attribute = &table.settings.schema.partition;
        let key = (
            attribute.name.as_str(),
            attribute.kind,
            &write.key.partition[..],
        );
        self.collection = EncodedItem::of_scalars([key].into_iter()).map(|key| (key, bytes));
    }

    pub(crate) fn collection(&self) -> Option<Collection> {
        let (key, bytes) = self.collection.clone()?;
        let least = (bytes >> 30) as f64;
        Some(Collection {
            key: ItemJson(key),
            gigabytes: [least, least + 1.0],
        })
    }
}

/// The size of an item in which the values of some attributes have other sizes.
fn packed_size(item: &EncodedItem, packed: &BTreeMap<&str, usize>) -> usize {
    let lists = packed
        .keys()
        .filter_map(|name| Some(item.get(name)?.size()));
    item.size().saturating_sub(lists.sum()) + packed.values().sum::<usize>()
}

/// What it costs to replace an index's old entry with the new one, if writing so many bytes has
/// this `price`. `None` if they are equal.
fn index_cost(
    [old, new]: &[Option<(Key, EncodedItem)>; 2],
    price: fn(usize) -> f64,
) -> Option<f64> {
    let [before, after] = [old, new].map(|entry| {
        let entry = entry.as_ref();
        entry.map_or(0.0, |(_, entry)| price(entry.size()))
    });
    match (old, new) {
        _ if old == new => None,
        (Some((old, _)), Some((new, _))) if old == new => Some(before.max(after)),
        // With another key, one entry is deleted and one is put.
        _ => Some(before + after),
    }
}

/// The member `ItemCollectionMetrics` of a batch or a transaction.
pub(crate) fn collections<'a>(
    writes: &[(&'a TableName, usize, &'a Cost)],
) -> BTreeMap<&'a str, Vec<Collection>> {
    let mut tables = BTreeMap::<_, Vec<Collection>>::new();
    for (table, _, cost) in writes {
        if let Some(new) = cost.collection() {
            let known = tables.entry(table.as_str()).or_default();
            if known.iter().all(|known| known.key.0 != new.key.0) {
                known.push(new);
            }
        }
    }
    tables
}
