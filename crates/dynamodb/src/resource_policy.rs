//! The resource policies of tables and streams. Only `minidynamo local` takes them, so that
//! deployment code runs. **Nothing enforces them.**
//!
//! They are stored with the table's settings without effect, and those of streams by the stream's id.

use std::collections::BTreeMap;

use model::{Table, TableSettings};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use self::document::{Document, unordered};
use crate::constraints::{Constraints, Member};
use crate::json::Json;
use crate::table::{merge, stored};
use crate::tags::Resource;
use crate::{Error, Exception, member, table_name};

mod document;
#[cfg(test)]
mod tests;

/// The member of `CreateTable` with the table's policy, and that of the stored description.
pub(crate) const OF_TABLE: &str = "ResourcePolicy";
/// The member of the stored description that has the policies of streams.
pub(crate) const OF_STREAMS: &str = "StreamPolicies";
/// The most JSON in it, because a table's record has a limit. One stream never has more.
const MAX_STORED_BYTES: usize = 200 << 10;
const EXPECTED: &str = "ExpectedRevisionId";
/// As the expected revision, it demands that there is no policy.
const NO_POLICY: &str = "NO_POLICY";

/// The last change of one policy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Revision {
    /// Its time in milliseconds, or more if that is needed to make it grow.
    id: u64,
    /// In canonical form. `None` after a deletion.
    policy: Option<String>,
}

impl Revision {
    fn of(resource: &Resource, table: &Table, now_millis: u64) -> Result<Self, Error> {
        let Some(stream) = &resource.stream else {
            return Ok(of_table(&table.settings));
        };
        let id = stream.find(table, now_millis)?.id;
        Ok(of_streams(&table.settings).remove(&id).unwrap_or_default())
    }

    /// `None` without a policy.
    fn shown_id(&self) -> Option<String> {
        self.policy.as_ref().map(|_| self.id.to_string())
    }
}

fn of_table(settings: &TableSettings) -> Revision {
    Revision::deserialize(&stored(settings)[OF_TABLE]).unwrap_or_default()
}

pub(crate) fn of_streams(settings: &TableSettings) -> BTreeMap<u64, Revision> {
    serde_json::from_value(stored(settings)[OF_STREAMS].clone()).unwrap_or_default()
}

fn replace(settings: &mut TableSettings, member: &str, value: &impl Serialize) {
    let mut description = stored(settings);
    merge(&mut description, &json!({ member: null }));
    merge(&mut description, &json!({ member: value }));
    settings.description = description.to_string();
}

/// Removes all policies from a stored description.
pub(crate) fn remove_from(description: &mut Value) {
    merge(description, &json!({OF_TABLE: null, OF_STREAMS: null}));
}

/// Whether the table or one of its streams has a policy.
pub fn has_any(settings: &TableSettings) -> bool {
    let mut all = of_streams(settings)
        .into_values()
        .chain([of_table(settings)]);
    all.any(|it| it.policy.is_some())
}

/// Gives a new table the policy that its `CreateTable` has, if any.
pub(crate) fn apply_to_new(
    request: &Json<'_>,
    settings: &mut TableSettings,
    now_millis: u64,
) -> Result<(), Error> {
    if let Some(text) = member::text(request, OF_TABLE)? {
        let document = Document::parse(text)?;
        document.check_for_table()?;
        let revision = Revision {
            id: now_millis,
            policy: Some(document.canonical()),
        };
        replace(settings, OF_TABLE, &revision);
    }
    Ok(())
}

/// The refusal of a `CreateTable` with a policy.
pub fn unsupported() -> Error {
    crate::table::unsupported(OF_TABLE)
}

/// The response to `GetResourcePolicy`. `arn` is the resource as the request spells it.
pub fn get(
    resource: &Resource,
    arn: &str,
    table: &Table,
    now_millis: u64,
) -> Result<String, Error> {
    let revision = Revision::of(resource, table, now_millis)?;
    let id = revision.shown_id().ok_or_else(|| not_found(arn))?;
    Ok(json!({"Policy": revision.policy, "RevisionId": id}).to_string())
}

/// `detail` is the resource's ARN, or says which revision was expected.
pub fn not_found(detail: &str) -> Error {
    let message = format!("Resource-based policy not found for the provided ResourceArn: {detail}");
    Error::new(Exception::PolicyNotFound, message)
}

/// `PutResourcePolicy` or `DeleteResourcePolicy`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangePolicy {
    /// Whose policy changes.
    pub resource: Resource,
    /// As the request spells it.
    arn: String,
    /// In canonical form. `None` deletes it.
    policy: Option<String>,
    expected_id: Option<String>,
}

impl ChangePolicy {
    pub(crate) fn put(request: &Json<'_>) -> Result<Self, Error> {
        let mut change = Self::parse(request, &["ResourceArn", "Policy"])?;
        let document = Document::parse(member::text(request, "Policy")?.unwrap_or_default())?;
        if change.resource.stream.is_none() {
            document.check_for_table()?;
        }
        let confirmation = request.get("ConfirmRemoveSelfResourceAccess");
        let is_confirmed = confirmation.map(Json::as_bool).transpose()? == Some(true);
        if !is_confirmed && document.locks_out_of(&change.arn) {
            let message = "The new resource policy will not allow you to update the resource \
                           policy in the future.";
            return Err(Error::new(Exception::AccessDenied, message));
        }
        change.policy = Some(document.canonical());
        Ok(change)
    }

    pub(crate) fn delete(request: &Json<'_>) -> Result<Self, Error> {
        Self::parse(request, &["ResourceArn"])
    }

    fn parse(request: &Json<'_>, required: &[&str]) -> Result<Self, Error> {
        let members = Member::request(request);
        let mut constraints = Constraints::default();
        constraints.required(&members, required)?;
        let arn = constraints.text(&members, "ResourceArn", 1..=1283, str::len)?;
        let expected_id = constraints.text(&members, EXPECTED, 1..=255, str::len)?;
        constraints.check()?;
        let arn = arn.unwrap_or_default();
        if table_name::in_arn(arn).is_some_and(|it| it.contains("/index/")) {
            return Err(Error::invalid_value(&format!(
                "Invalid resource arn provided, only table or stream is accepted. Provided \
                 resource arn: {arn}"
            )));
        }
        Ok(Self {
            resource: Resource::parse(request)?,
            arn: arn.to_owned(),
            policy: None,
            expected_id: expected_id.map(str::to_owned),
        })
    }

    /// Whether it is a `PutResourcePolicy`.
    pub fn is_put(&self) -> bool {
        self.policy.is_some()
    }

    /// Changes the table's record. An equivalent policy keeps its revision.
    pub fn apply(&self, table: &mut Table, now_millis: u64) -> Result<(), Error> {
        let last = Revision::of(&self.resource, table, now_millis)?;
        self.check_expected(last.shown_id())?;
        if last.policy.as_deref().map(unordered) == self.policy.as_deref().map(unordered) {
            return Ok(());
        }
        let next = Revision {
            id: now_millis.max(last.id.saturating_add(1)),
            policy: self.policy.clone(),
        };
        let Some(stream) = &self.resource.stream else {
            replace(&mut table.settings, OF_TABLE, &next);
            return Ok(());
        };
        let mut all = of_streams(&table.settings);
        all.insert(stream.find(table, now_millis)?.id, next);
        let readable = || table.features.readable_streams(now_millis);
        all.retain(|id, _| readable().any(|it| it.id == *id));
        if json!(all).to_string().len() > MAX_STORED_BYTES {
            return Err(Error::invalid_value(
                "the policies of a table's streams can have at most 200 KiB: delete that of a \
                 disabled stream",
            ));
        }
        replace(&mut table.settings, OF_STREAMS, &all);
        Ok(())
    }

    fn check_expected(&self, id: Option<String>) -> Result<(), Error> {
        let table = &self.resource.table;
        match (self.expected_id.as_deref(), id) {
            (None, _) => Ok(()),
            (Some(NO_POLICY), None) if self.is_put() => Ok(()),
            (Some(expected), None) => Err(not_found(&format!(
                "Requested update for policy with revision id {expected}, but table {table} has no \
                 associated policy."
            ))),
            (Some(expected), Some(id)) if expected == id => Ok(()),
            (Some(NO_POLICY), Some(id)) => Err(not_found(&format!(
                "Requested policy update expecting none to be present for table {table}, but a \
                 policy exists with revision id {id}."
            ))),
            (Some(expected), Some(id)) => Err(not_found(&format!(
                "Requested update for policy with revision id {expected}, but the policy \
                 associated to target table {table} has revision id {id}."
            ))),
        }
    }

    /// The response has the id of the new policy, or of the removed one.
    pub fn response(&self, old: &Table, new: &Table, now_millis: u64) -> Result<String, Error> {
        let table = if self.is_put() { new } else { old };
        let id = Revision::of(&self.resource, table, now_millis)?.shown_id();
        Ok(id
            .map_or_else(|| json!({}), |id| json!({ "RevisionId": id }))
            .to_string())
    }
}
