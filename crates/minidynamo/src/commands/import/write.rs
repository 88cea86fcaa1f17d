//! Writes one batch.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use client::{Client, Condition, Reason};
use dynamodb::Exception;
use dynamodb::replace::Outcome;
use model::Backoff;
use model::limits::MAX_ITEM_BYTES;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};
use tokio::time::sleep;
use transfer::{Item, Place};

use super::batches::Entry;
use super::large::Plain;
use crate::commands::call::batch::{Batch, may_pass};
use crate::commands::call::{Call, Operation, parse};
use crate::commands::throttle::Throttle;
use crate::failure::Failure;

/// Pause before items are sent again that the cluster could not take: initial and maximum.
const PAUSE: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(2));

/// What to do if the table has another item with an item's key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Existing {
    /// Leave the table's item, and stop.
    Refuse,
    /// `--overwrite`
    Overwrite,
    /// `--keep-existing`
    Keep,
}

impl Existing {
    /// The flags that get an import past this failure of a write, if there are any.
    pub(super) fn remedy(self, failure: &Failure) -> Option<&'static str> {
        if self != Self::Refuse {
            None
        } else if failure.is(Reason::ConditionFailed) {
            Some("add --overwrite to replace such items, or --keep-existing to leave them")
        } else if forbids_comparison(failure) {
            Some(
                "comparing items needs routers of 0.8.0, and the actions BatchWriteItem and \
                 BatchGetItem; to do without it, add --overwrite, which needs BatchWriteItem, or \
                 --keep-existing, which needs PutItem",
            )
        } else {
            None
        }
    }
}

/// Writes to one table.
pub(super) struct Writer<'a> {
    pub(super) client: &'a Client,
    pub(super) throttle: &'a Throttle,
    pub(super) table: &'a str,
    /// The names of the partition key and the sort key.
    pub(super) keys: &'a [String],
    pub(super) existing: Existing,
    /// Whether an insert was refused for this table. All its batches share it.
    pub(super) cannot_compare: &'a AtomicBool,
}

impl Writer<'_> {
    /// Returns how many items it has skipped for `--keep-existing`.
    pub(super) async fn batch(&self, entries: &[Entry]) -> Result<usize, Failure> {
        let skipped = match self.write(entries).await {
            Err(failure) if failure.is(Reason::InvalidRequest) => self.each(entries).await?,
            written => written?,
        };
        match skipped.first() {
            Some(entry) if self.existing == Existing::Refuse => Err(self.conflict(entry)),
            _ => Ok(skipped.len()),
        }
    }

    /// Writes the items of a refused batch one by one, to find the line.
    async fn each<'e>(&self, entries: &'e [Entry]) -> Result<Vec<&'e Entry>, Failure> {
        let mut skipped = Vec::new();
        for entry in entries {
            let written = self.single(entry).await;
            skipped.extend(written.map_err(|failure| located(&entry.place, failure))?);
        }
        Ok(skipped)
    }

    async fn single<'e>(&self, entry: &'e Entry) -> Result<Vec<&'e Entry>, Failure> {
        let written = self.write(std::slice::from_ref(entry)).await;
        let is_refused = (written.as_ref()).is_err_and(|it| it.is(Reason::InvalidRequest));
        // Of DynamoDB's protocol, only an insert takes the largest plain values.
        let Some(plain) = is_refused.then(|| large_value(&entry.item)).flatten() else {
            return written;
        };
        let condition = match self.existing {
            Existing::Refuse => return written,
            Existing::Overwrite => Condition::Always,
            Existing::Keep => Condition::NotExists,
        };
        let client = self.client.without_overload_retries();
        let put = || plain.put(&client, self.table, condition.clone());
        let written = self.throttle.wait_out(put).await;
        let is_skipped = has_failed_condition(written.map_err(Failure::from))?;
        Ok(Vec::from_iter(is_skipped.then_some(entry)))
    }

    /// Returns the entries that it has skipped, because the table has other items with their keys.
    async fn write<'e>(&self, entries: &'e [Entry]) -> Result<Vec<&'e Entry>, Failure> {
        if self.existing == Existing::Overwrite {
            return self.put(entries).await.map(|()| Vec::new());
        }
        let mut outcomes = vec![None; entries.len()];
        if !self.cannot_compare.load(Ordering::Relaxed) {
            match self.insert(entries, &mut outcomes).await {
                Err(failure) if self.existing == Existing::Keep && forbids_comparison(&failure) => {
                    self.cannot_compare.store(true, Ordering::Relaxed);
                }
                inserted => inserted?,
            }
        }
        let mut skipped = Vec::new();
        for (entry, outcome) in entries.iter().zip(outcomes) {
            let is_taken = match outcome {
                Some(outcome) => outcome == Outcome::Conflict,
                None => has_failed_condition(self.put_absent(entry).await)?,
            };
            skipped.extend(is_taken.then_some(entry));
        }
        Ok(skipped)
    }

    /// Sends items again until each has an outcome, or one is refused.
    async fn insert(
        &self,
        entries: &[Entry],
        outcomes: &mut [Option<Outcome>],
    ) -> Result<(), Failure> {
        let mut backoff = PAUSE;
        loop {
            let mut batch = Batch::default();
            let mut open = Vec::with_capacity(entries.len());
            for (entry, outcome) in entries.iter().zip(&mut *outcomes) {
                if outcome.is_none() {
                    batch.add_insert(&entry.item.json);
                    open.push(outcome);
                }
            }
            let response = send(batch.call(self.client, self.table), self.throttle).await?;
            let mut refusal = None;
            for (outcome, ended) in open.into_iter().zip(batch.ends(&response)?) {
                match ended {
                    Ok(found) => *outcome = Some(found),
                    Err(failure) if may_pass(&failure) => {}
                    Err(failure) => refusal = refusal.or(Some(failure)),
                }
            }
            if let Some(refusal) = refusal {
                return Err(refusal);
            }
            if outcomes.iter().all(Option::is_some) {
                return Ok(());
            }
            sleep(backoff.take()).await;
        }
    }

    /// `--keep-existing` without a comparison.
    async fn put_absent(&self, entry: &Entry) -> Result<Bytes, Failure> {
        let table = Value::from(self.table);
        let names = json!({ "#k": self.keys.first() });
        let request = format!(
            r#"{{"TableName":{table},"Item":{},"ExpressionAttributeNames":{names},
            "ConditionExpression":"attribute_not_exists(#k)"}}"#,
            entry.item.json
        );
        let call = Call::with_items(self.client, Operation::PutItem, request);
        send(call, self.throttle).await
    }

    /// Replaces the items. Sends again what the cluster could not take.
    async fn put(&self, entries: &[Entry]) -> Result<(), Failure> {
        let table = Value::from(self.table);
        let mut request = format!(r#"{{"RequestItems":{{{table}:["#);
        for (index, Entry { item, .. }) in entries.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            request.extend([comma, r#"{"PutRequest":{"Item":"#, item.json.as_str(), "}}"]);
        }
        request.push_str("]}}");
        let mut backoff = PAUSE;
        loop {
            let call = Call::with_items(self.client, Operation::BatchWriteItem, request);
            let response = send(call, self.throttle).await?;
            match unprocessed(&response)? {
                Some(rest) => request = format!(r#"{{"RequestItems":{{{table}:{rest}}}}}"#),
                None => return Ok(()),
            }
            sleep(backoff.take()).await;
        }
    }

    fn conflict(&self, entry: &Entry) -> Failure {
        // The other attributes stay text, because their tree may be large.
        let item: BTreeMap<String, &RawValue> =
            serde_json::from_str(&entry.item.json).unwrap_or_default();
        let value = |name: &String| serde_json::from_str(item.get(name)?.get()).ok();
        let key = self.keys.iter();
        let key: Map<String, Value> = key
            .filter_map(|it| Some((it.clone(), value(it)?)))
            .collect();
        let table = self.table;
        let key = Value::from(key);
        let message = format!("table {table} already has another item with the key {key}");
        located(&entry.place, Failure::of(Reason::ConditionFailed, message))
    }
}

/// Repeats a request while the cluster can take none of its items.
async fn send(call: Call, throttle: &Throttle) -> Result<Bytes, Failure> {
    let call = call.waiting_out(throttle);
    let mut backoff = PAUSE;
    let mut was_unknown = false;
    loop {
        match call.send().await {
            Err(failure) if failure.is(Reason::Overloaded) => {}
            // A slow shard gets a second timeout.
            Err(failure)
                if failure.is(Reason::OutcomeUnknown)
                    && call.may_repeat_after(&failure)
                    && !was_unknown =>
            {
                was_unknown = true;
            }
            result => return result,
        }
        sleep(backoff.take()).await;
    }
}

/// Puts the place in the input before the message.
pub(super) fn located(place: &Place, mut failure: Failure) -> Failure {
    failure.message = format!("{place}: {}", failure.message);
    failure
}

/// Whether a router or a policy refuses an insert. A standby refuses every write.
fn forbids_comparison(failure: &Failure) -> bool {
    failure.has_exception(Exception::UnknownOperation.name())
        || (failure.is(Reason::PermissionDenied) && !failure.details.contains_key("standby"))
}

fn has_failed_condition<T>(result: Result<T, Failure>) -> Result<bool, Failure> {
    match result {
        Ok(_) => Ok(false),
        Err(failure) if failure.is(Reason::ConditionFailed) => Ok(true),
        Err(failure) => Err(failure),
    }
}

fn large_value(item: &Item) -> Option<Plain> {
    // The JSON of a plain value is mostly base64, so its tree is small.
    if item.size <= MAX_ITEM_BYTES || item.json.len() >= 2 * item.size {
        return None;
    }
    Plain::if_large(&serde_json::from_str(&item.json).ok()?)
}

/// The list of requests that a response returns.
fn unprocessed(response: &[u8]) -> Result<Option<&RawValue>, Failure> {
    #[derive(Deserialize)]
    struct Response<'a> {
        #[serde(borrow, default, rename = "UnprocessedItems")]
        tables: BTreeMap<String, &'a RawValue>,
    }
    let response: Response<'_> = parse(response)?;
    Ok(response.tables.into_values().next())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_are_named_only_where_they_help() {
        let refusal = |reason| client::Error::from(api::Error::new(reason, "why")).into();
        let with_detail = |reason, name: &str, value: &str| Failure {
            details: BTreeMap::from([(name.to_owned(), value.to_owned())]),
            ..refusal(reason)
        };
        let unknown = Exception::UnknownOperation.name();
        for (failure, helps) in [
            (refusal(Reason::ConditionFailed), true),
            (refusal(Reason::PermissionDenied), true),
            (
                with_detail(Reason::InvalidRequest, api::error::EXCEPTION, unknown),
                true,
            ),
            (
                with_detail(Reason::PermissionDenied, "standby", "people"),
                false,
            ),
            (refusal(Reason::NoQuorum), false),
        ] {
            let remedy = Existing::Refuse.remedy(&failure).unwrap_or_default();
            for flag in ["--overwrite", "--keep-existing"] {
                assert_eq!(remedy.contains(flag), helps, "{failure:?}");
            }
            let names_action = remedy.contains("--keep-existing, which needs PutItem");
            assert_eq!(names_action, forbids_comparison(&failure), "{failure:?}");
            assert_eq!(Existing::Overwrite.remedy(&failure), None);
        }
    }
}
