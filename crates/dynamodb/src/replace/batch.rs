//! `BatchReplaceItem`, our own operation behind `minidynamo import`, `undo`, `apply` and `bulk`.
//!
//! Each *entry* is a `ReplaceItem`, a `PatchItem` or an insert. It is parsed, judged by policies and
//! executed as if it had come alone, and gets its own [result](EntryResult). So the batch allows
//! nothing that its entries don't, and a bad entry does not affect the others.
//!
//! It is no member of `BatchWriteItem`, because a router that does not know a member ignores it.

use model::TableName;
use serde::{Deserialize, Serialize};

use super::{Outcome, ReplaceItem, paths};
use crate::json::Json;
use crate::{Error, member, table_name};

/// The entries of one request. The router holds the present item of each, and the new one.
pub const MAX_ENTRIES: usize = 25;

/// A request. Nothing in it has been compared with the table yet.
#[derive(Debug)]
pub struct BatchReplaceItem {
    /// The table.
    pub table: TableName,
    /// Its first entries. One that is invalid or denied is replaced by its error.
    pub entries: Vec<Result<ReplaceItem, Error>>,
    /// The number of entries after these. They would exceed the limit on paths, and stay unprocessed.
    pub unread: usize,
}

/// What has become of an entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "Outcome", content = "Error", rename_all = "UPPERCASE")]
pub enum EntryResult {
    /// See [`Outcome::Replaced`].
    Replaced,
    /// See [`Outcome::Unchanged`].
    Unchanged,
    /// See [`Outcome::Conflict`].
    Conflict,
    /// It is not written, and sending it again will not help.
    Refused(Refusal),
    /// It is not written. The caller sends it again.
    Unprocessed,
    /// It may be written, now or later.
    Unknown,
}

/// The error that an entry would have got alone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Refusal {
    /// The name of the exception, such as `ValidationException`.
    pub code: String,
    /// The name of the reason in gRPC, such as `INVALID_REQUEST`.
    pub reason: String,
    /// The text for people.
    pub message: String,
}

/// The body of the response.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Response {
    /// One for each entry, in the order of the request.
    pub results: Vec<EntryResult>,
}

impl BatchReplaceItem {
    /// Reads a request. Only a mistake outside its entries fails it.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let table = table_name::parse(request)?;
        let listed = member::required(request, "Entries")?.as_array()?;
        member::check_length("Entries", listed.len(), MAX_ENTRIES)?;
        let mut entries = Vec::with_capacity(listed.len());
        // A parsed path is much larger than its text, so all entries share the limit of one list.
        let mut lengths = Vec::new();
        for entry in listed {
            lengths.extend(path_lengths(entry).take(paths::MAX_PATHS + 1));
            if !entries.is_empty() && !paths::within_limits(lengths.iter().copied()) {
                break;
            }
            entries.push(parse_entry(table.clone(), entry));
        }
        Ok(Self {
            table,
            unread: listed.len() - entries.len(),
            entries,
        })
    }

    /// The body of the response.
    pub fn response(results: Vec<EntryResult>) -> Vec<u8> {
        crate::body::to_json(&Response { results })
    }
}

impl From<Outcome> for EntryResult {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Replaced => Self::Replaced,
            Outcome::Unchanged => Self::Unchanged,
            Outcome::Conflict => Self::Conflict,
        }
    }
}

fn parse_entry(table: TableName, entry: &Json<'_>) -> Result<ReplaceItem, Error> {
    match entry.as_object()? {
        [(name, request)] if name == "InsertItem" => ReplaceItem::insert(table, request),
        [(name, request)] if name == "ReplaceItem" => ReplaceItem::whole_in(table, request),
        [(name, request)] if name == "PatchItem" => ReplaceItem::patch_in(table, request),
        _ => Err(Error::validation(
            "An entry must have exactly one of InsertItem, ReplaceItem and PatchItem",
        )),
    }
}

/// The length of each path that an entry lists.
fn path_lengths(entry: &Json<'_>) -> impl Iterator<Item = usize> {
    let list = move |name| entry.get("PatchItem")?.get(name)?.as_array().ok();
    let texts = ["Paths", "CheckedPaths"].into_iter().filter_map(list);
    texts.flatten().map(|it| it.as_str().map_or(0, str::len))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn all_entries_together_list_no_more_paths_than_one_patch() {
        let patch = |paths: usize, length: usize| {
            let texts = vec!["p".repeat(length); paths];
            json!({"PatchItem": {
                "TableId": "", "Key": {}, "ExpectedItem": {}, "Item": {},
                "Paths": texts, "CheckedPaths": texts,
            }})
        };
        let small = || patch(1, 1);
        let quarter = paths::MAX_PATHS_BYTES / 4;
        for (entries, read) in [
            (vec![small(); MAX_ENTRIES], MAX_ENTRIES),
            (vec![patch(paths::MAX_PATHS / 4, 1); 3], 2),
            (vec![patch(1, quarter); 3], 2),
            // A first entry has the limits of its single call. No later one overtakes an unread one.
            (vec![patch(paths::MAX_PATHS, 1), small()], 1),
            (vec![small(), patch(2, quarter), small()], 1),
        ] {
            let body = json!({"TableName": "things", "Entries": entries}).to_string();
            let batch = BatchReplaceItem::parse(&Json::parse(body.as_bytes()).unwrap()).unwrap();
            assert_eq!(batch.entries.iter().flatten().count(), read);
            assert_eq!(batch.unread, entries.len() - read);
        }
    }
}
