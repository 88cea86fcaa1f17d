//! Reads items consistently, within the side's memory and read units.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::keys::{Key, Schema};
use crate::limits::{Held, Memory};
use crate::side::{Retries, Side};
use crate::{Error, Fault};

/// The room for an answer of unknown size. A megabyte of tiny attributes is several as JSON.
const ANSWER_BYTES: usize = 4 << 20;
/// What an item takes in memory besides its text.
const ITEM_OVERHEAD: usize = 32;
const UNIT_BYTES: usize = 4096;
/// The size of a full page, and the size that a get aims at.
const PAGE_BYTES: usize = 1 << 20;
/// Fewer than the protocol allows, because large items can follow small ones.
const MAX_KEYS: usize = 25;
const MAX_LOST_ANSWERS: u32 = 3;

/// The items of one table on one side. Clones share its part of the memory.
#[derive(Clone)]
pub(crate) struct Items(Arc<Shared>);

struct Shared {
    side: Side,
    table: String,
    schema: Schema,
    pages: Memory,
    gets: Memory,
    /// The bytes of the largest recent item. 0 before the first answer.
    largest: AtomicUsize,
}

/// A part of a scan. Drop it before the next one.
pub(crate) struct Page {
    pub(crate) items: Vec<Box<RawValue>>,
    /// Where the segment continues.
    pub(crate) next: Option<Key>,
    _memory: Held,
}

/// Keys with their items, if those exist. Drop it before the next get.
#[derive(Default)]
pub(crate) struct Found {
    pub(crate) items: Vec<(Key, Option<Box<RawValue>>)>,
    _memory: Held,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Scanned {
    items: Vec<Box<RawValue>>,
    last_evaluated_key: Option<Box<RawValue>>,
    #[serde(default)]
    consumed_capacity: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Batch {
    responses: BTreeMap<String, Vec<Box<RawValue>>>,
    unprocessed_keys: Option<BTreeMap<String, Unprocessed>>,
    #[serde(default)]
    consumed_capacity: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Unprocessed {
    keys: Vec<Box<RawValue>>,
}

impl Items {
    pub(crate) fn new(side: &Side, table: &str, schema: &Schema) -> Self {
        Self(Arc::new(Shared {
            side: side.clone(),
            table: table.to_owned(),
            schema: schema.clone(),
            pages: side.limits().pages.half(),
            gets: side.limits().gets.half(),
            largest: 0.into(),
        }))
    }

    pub(crate) async fn scan(
        &self,
        segment: u32,
        segments: u32,
        after: Option<&Key>,
    ) -> Result<Page, Error> {
        let page = self.page(json!({}), segment, segments, after).await?;
        if !page.items.is_empty() {
            self.note_sizes(&page.items);
        }
        Ok(page)
    }

    /// A page whose items have only their key attributes.
    pub(crate) async fn scan_keys(
        &self,
        segment: u32,
        segments: u32,
        after: Option<&Key>,
    ) -> Result<Page, Error> {
        let names: BTreeMap<_, _> = ["#k0", "#k1"]
            .into_iter()
            .zip(self.0.schema.names())
            .collect();
        let projection = names.keys().copied().collect::<Vec<_>>().join(",");
        let request =
            json!({"ProjectionExpression": projection, "ExpressionAttributeNames": names});
        self.page(request, segment, segments, after).await
    }

    async fn page(
        &self,
        mut request: Value,
        segment: u32,
        segments: u32,
        after: Option<&Key>,
    ) -> Result<Page, Error> {
        let Shared {
            side,
            table,
            schema,
            pages,
            ..
        } = &*self.0;
        request["TableName"] = table.as_str().into();
        request["ConsistentRead"] = true.into();
        if segments > 1 {
            request["Segment"] = segment.into();
            request["TotalSegments"] = segments.into();
        }
        if let Some(after) = after {
            request["ExclusiveStartKey"] = tree(after);
        }
        let estimate = self.units_of_request();
        if estimate < PAGE_BYTES / UNIT_BYTES {
            request["Limit"] = (estimate * UNIT_BYTES / self.item_bytes()).max(1).into();
        }
        let (answer, mut memory) = loop {
            match self.send("Scan", request.clone(), pages, estimate).await? {
                Some(answered) => break answered,
                None => request["Limit"] = 1.into(),
            }
        };
        let scanned: Scanned = side.parse("Scan", &answer)?;
        self.settle(
            estimate,
            &scanned.consumed_capacity,
            answer.len().div_ceil(UNIT_BYTES),
        );
        memory.shrink_to(answer.len() + scanned.items.len() * ITEM_OVERHEAD);
        let last = scanned.last_evaluated_key.filter(|it| it.get() != "{}");
        Ok(Page {
            items: scanned.items,
            next: last.map(|it| schema.key(&it)).transpose()?,
            _memory: memory,
        })
    }

    /// Reads some of these distinct keys, and removes them from the list.
    pub(crate) async fn get(&self, keys: &mut Vec<Key>) -> Result<Found, Error> {
        let mut retries = Retries::default();
        while !keys.is_empty() {
            let found = self.get_once(keys).await?;
            if !found.items.is_empty() {
                return Ok(found);
            }
            drop(found);
            retries.pause().await;
        }
        Ok(Found::default())
    }

    async fn get_once(&self, keys: &mut Vec<Key>) -> Result<Found, Error> {
        let Shared {
            side,
            table,
            schema,
            gets,
            ..
        } = &*self.0;
        let each = self.item_bytes().div_ceil(UNIT_BYTES);
        let count = (self.units_of_request() / each)
            .clamp(1, MAX_KEYS)
            .min(keys.len());
        let (first, estimate) = (keys.len() - count, count * each);
        let asked: Value = keys[first..].iter().map(tree).collect();
        let request = json!({"RequestItems": {table: {"Keys": asked, "ConsistentRead": true}}});
        let sent = self.send("BatchGetItem", request, gets, estimate).await?;
        let Some((answer, mut memory)) = sent else {
            self.0.largest.store(PAGE_BYTES, Relaxed);
            return Ok(Found::default());
        };
        let batch: Batch = side.parse("BatchGetItem", &answer)?;
        self.settle(
            estimate,
            &batch.consumed_capacity[0],
            count + answer.len() / UNIT_BYTES,
        );
        memory.shrink_to(answer.len());

        let present: Vec<_> = batch.responses.into_values().flatten().collect();
        self.note_sizes(&present);
        let present = present.into_iter().map(|it| Ok((schema.key(&it)?, it)));
        let mut present = present.collect::<Result<BTreeMap<_, _>, Error>>()?;
        let left = batch
            .unprocessed_keys
            .iter()
            .flatten()
            .flat_map(|it| &it.1.keys);
        let left = left
            .map(|it| schema.key(it))
            .collect::<Result<BTreeSet<_>, _>>()?;
        // Otherwise an item whose key came back in another spelling would count as deleted.
        if let Some(key) = present
            .keys()
            .chain(&left)
            .find(|it| !keys[first..].contains(it))
        {
            return Err(Error::Failed(format!(
                "{side} answered with the key {key} of table `{table}`, which was not asked for: check that server"
            )));
        }
        let read = keys.extract_if(first.., |key| !left.contains(key));
        let items = read.map(|key| {
            let item = present.remove(&key);
            (key, item)
        });
        Ok(Found {
            items: items.collect(),
            _memory: memory,
        })
    }

    /// Holds no memory between its attempts, so that other tables continue.
    ///
    /// `None`: the answer for several items is lost again and again. It may be too large for the
    /// connection, so the caller must ask for one item.
    async fn send(
        &self,
        operation: &'static str,
        mut request: Value,
        memory: &Memory,
        units: usize,
    ) -> Result<Option<(Bytes, Held)>, Error> {
        let Shared { side, table, .. } = &*self.0;
        let rate = side.limits().read_units.as_ref();
        if rate.is_some() {
            request["ReturnConsumedCapacity"] = "TOTAL".into();
        }
        let is_single = request["Limit"] == 1
            || request["RequestItems"][table]["Keys"]
                .as_array()
                .is_some_and(|it| it.len() == 1);
        let mut lost = 0;
        let request = Bytes::from(request.to_string());
        let mut retries = Retries::default();
        loop {
            let held = memory.take(ANSWER_BYTES).await;
            if let Some(rate) = rate {
                rate.take(units as f64).await;
            }
            let fault = match side.attempt(operation, request.clone()).await {
                Ok(answer) => return Ok(Some((answer, held))),
                Err(fault) => fault,
            };
            drop(held);
            lost += u32::from(matches!(fault, Fault::Unknown(_)));
            if lost == MAX_LOST_ANSWERS && !is_single {
                return Ok(None);
            }
            match side.recover(operation, fault, &mut retries).await {
                Err(error) if error.is("ResourceNotFoundException") => {
                    return Err(crate::description::missing(side, table));
                }
                other => other?,
            }
        }
    }

    /// A request takes the units of at most half a second, so that the source sees no bursts.
    fn units_of_request(&self) -> usize {
        let rate = self.0.side.limits().read_units.as_ref();
        let units = rate.map_or(usize::MAX, |it| it.per_second as usize / 2);
        units.clamp(1, PAGE_BYTES / UNIT_BYTES)
    }

    /// Replaces the estimate by the server's figure, or else by the one from the answer's size.
    fn settle(&self, estimate: usize, consumed: &Value, by_size: usize) {
        if let Some(rate) = &self.0.side.limits().read_units {
            let units = consumed["CapacityUnits"].as_f64().unwrap_or(by_size as f64);
            rate.charge(units - estimate as f64);
        }
    }

    fn item_bytes(&self) -> usize {
        match self.0.largest.load(Relaxed) {
            0 => PAGE_BYTES / 2,
            bytes => bytes,
        }
    }

    fn note_sizes(&self, items: &[Box<RawValue>]) {
        let largest = items.iter().map(|it| it.get().len()).max();
        // Absent items say little about the size of the next ones.
        let largest = largest.unwrap_or(self.item_bytes().div_ceil(2));
        let faded = self.0.largest.load(Relaxed) / 4 * 3;
        self.0.largest.store(largest.max(faded), Relaxed);
    }
}

fn tree(key: &Key) -> Value {
    serde_json::from_str(key.as_str()).unwrap_or_default()
}
