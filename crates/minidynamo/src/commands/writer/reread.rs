//! Reads the items of finished lines, because the journal never replaces a look at the item.
//!
//! One consistent `BatchGetItem` serves many lines. A line that it leaves out gets calls of its own.
//! These need no other right than the line's write, so a key that may only update can go on too.

use std::collections::{BTreeMap, BTreeSet};

use client::Reason;
use dynamodb::replace::{Outcome, paths};
use futures::future::join_all;
use items::EncodedItem;
use model::Key;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;

use super::call::{Call, End, is_of_one_item};
use super::change::{Change, text_of};
use super::held_back::is_back;
use super::write::Writer;
use crate::commands::call::{self, Operation};
use crate::commands::pages::parse_item;
use crate::failure::Failure;

/// The most keys that a `BatchGetItem` takes. Its response has at most 16 MiB of items.
pub(super) const BATCH_LINES: usize = 100;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Batch {
    responses: BTreeMap<String, Vec<Box<RawValue>>>,
    #[serde(default)]
    unprocessed_keys: BTreeMap<String, Unprocessed>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Unprocessed {
    keys: Vec<Box<RawValue>>,
}

/// The items that a batch has read. `None`: there is no such item.
type Found = BTreeMap<Key, Option<EncodedItem>>;

impl Writer<'_> {
    /// Ends each of these calls whose finished part is back, and makes the others.
    pub(super) async fn reread(&self, calls: Vec<Call>) -> Vec<(Call, End)> {
        let batch = self.read_batch(&calls).await;
        let end_of = async |mut call: Call| {
            let is_back = match &call.finished {
                Some(part) if call.is_guessed => self.lacks_wanted_values(part).await,
                Some(part) => self.is_back(part, &batch).await,
                None => Ok(false),
            };
            let end = match is_back {
                Ok(true) if self.statement.is_some() => End::Uncertain,
                Ok(true) => End::HeldBack,
                Ok(false) => self.call(&mut call).await,
                Err(failure) => call.end_after(failure),
            };
            (call, end)
        };
        join_all(calls.into_iter().map(&end_of)).await
    }

    async fn is_back(
        &self,
        line: &Change,
        batch: &Result<Found, Failure>,
    ) -> Result<bool, Failure> {
        let present = match batch.as_ref().map(|found| found.get(&line.key)) {
            Ok(Some(present)) => present.clone(),
            Err(failure) if !is_of_one_item(failure) => return Err(failure.clone()),
            Err(failure) if failure.is(Reason::PermissionDenied) && line.paths.is_some() => {
                return self.would_write_a_path(line).await;
            }
            Ok(None) | Err(_) => self.target.read_item(self.context, line).await?,
        };
        Ok(is_back(line, self.verb.direction(), present.as_ref()))
    }

    async fn lacks_wanted_values(&self, line: &Change) -> Result<bool, Failure> {
        Ok(self.plain().look(line).await?.outcome != Outcome::Unchanged)
    }

    async fn read_batch(&self, calls: &[Call]) -> Result<Found, Failure> {
        let keys: Vec<_> = calls.iter().map(|it| text_of(&it.change.keys)).collect();
        let request = format!(
            r#"{{"RequestItems":{{{}:{{"ConsistentRead":true,"Keys":[{}]}}}}}}"#,
            json!(self.target.name),
            keys.join(",")
        );
        let read = call::Call::with_items(&self.context.client, Operation::BatchGetItem, request);
        let batch: Batch = read
            .waiting_out(&self.context.throttle)
            .repeated_for(self.context.admin_timeout)
            .parsed()
            .await?;
        let mut found: Found = calls
            .iter()
            .map(|it| (it.change.key.clone(), None))
            .collect();
        for text in batch.responses.into_values().flatten() {
            let (key, item) = parse_item(text.get(), &self.target.schema)?;
            found.insert(key, Some(item));
        }
        for text in batch.unprocessed_keys.into_values().flat_map(|it| it.keys) {
            found.remove(&parse_item(text.get(), &self.target.schema)?.0);
        }
        Ok(found)
    }

    /// The dry run of a single path says that it would write exactly if that path is back.
    async fn would_write_a_path(&self, line: &Change) -> Result<bool, Failure> {
        let chosen = line.paths.as_deref().unwrap_or_default();
        let mut members = line.differences();
        members.retain(|member| chosen.iter().any(|it| paths::contains(it, member)));
        // Such a line goes by attributes, and one changed member hides whether the others are back.
        let is_wide = line.is_wide();
        let mut single = line.clone();
        for path in BTreeSet::from_iter(chosen.iter().cloned().chain(members)) {
            single.paths = Some(vec![path]);
            let outcome = self.plain().look(&single).await?.outcome;
            if outcome == Outcome::Replaced || (outcome == Outcome::Conflict && is_wide) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
