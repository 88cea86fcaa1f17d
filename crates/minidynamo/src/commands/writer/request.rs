//! The request for a line: `ReplaceItem` for a whole item, or `PatchItem` for some of its paths.

use dynamodb::partiql::BulkStatement;
use dynamodb::replace::paths;
use items::Path;
use serde::Serialize;
use serde_json::Value;

use super::change::{Change, add_item, only};
use super::progress::Attempt;
use super::write::Writer;
use crate::commands::call::Operation;
use crate::commands::call::batch::Entry;

/// What a request is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    DryRun,
    Write,
    /// An earlier request with its identity may have been applied.
    Repetition,
}

/// The members of a request, without its table's name and its items.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Members<'a> {
    table_id: &'a str,
    overwrite: bool,
    dry_run: bool,
    request_id: RequestId,
    #[serde(skip_serializing_if = "Option::is_none")]
    paths: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    checked_paths: Vec<String>,
    /// `Condition` and `Parameters`.
    #[serde(flatten)]
    condition: Option<&'a Value>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct RequestId {
    token: String,
    issued_at_millis: u64,
    is_repeated: bool,
}

impl Writer<'_> {
    pub(super) fn request(&self, change: &Change, attempt: Attempt, purpose: Purpose) -> Entry {
        let mut members = Members {
            table_id: &self.target.id,
            overwrite: self.overwrites,
            dry_run: purpose == Purpose::DryRun,
            request_id: RequestId {
                token: format!("{:032x}", attempt.token),
                issued_at_millis: attempt.issued_millis,
                is_repeated: purpose == Purpose::Repetition,
            },
            paths: None,
            checked_paths: Vec::new(),
            condition: None,
        };
        let direction = self.verb.direction();
        let mut expected = change.accepted(direction).cloned();
        let mut wanted = change.wanted(direction).cloned();
        let mut operation = Operation::ReplaceItem;
        if let Some(changed) = &change.paths {
            operation = Operation::PatchItem;
            let checked = self.statement.map_or_default(BulkStatement::checked);
            members.checked_paths = texts(&checked);
            members.condition = self.statement.map(BulkStatement::condition);
            // Without a list, the router takes all differences within the attributes that it gets.
            let are_attributes = changed.iter().all(|it| it.steps.is_empty());
            if self.statement.is_some() || !(are_attributes && change.is_wide()) {
                members.paths = Some(texts(changed));
            }
            expected = expected.map(|it| only(&it, changed.iter().chain(&checked)));
            wanted = wanted.map(|it| only(&it, changed.iter()));
        }
        // Can't fail: the condition is an object.
        let mut request = serde_json::to_string(&members).unwrap_or_default();
        request.pop();
        add_item(&mut request, "Key", Some(&change.keys));
        add_item(&mut request, "ExpectedItem", expected.as_ref());
        add_item(&mut request, "Item", wanted.as_ref());
        request.push('}');
        Entry { operation, request }
    }
}

fn texts(all: &[Path]) -> Vec<String> {
    all.iter().map(paths::text).collect()
}
