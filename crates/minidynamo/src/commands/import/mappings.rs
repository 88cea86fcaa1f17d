//! Creates the triggers of templates.

use std::collections::BTreeSet;

use client::{Client, ErrorCause, Reason};
use serde_json::{Value, json};
use transfer::Trigger;
use triggers::{FUNCTION_ID_TAG, OWN_URL, Request, function_name};

use super::tables;
use crate::commands::call::{Call, TriggerOperation};
use crate::commands::json_list::elements;
use crate::failure::Failure;

const DESTINATION: &str = "DestinationConfig";
const FILTERS: &str = "FilterCriteria";
/// Stands for a stream that does not exist yet.
const ANY_STREAM: &str =
    "arn:aws:dynamodb:local:000000000000:table/any/stream/2030-01-01T00:00:00.000";

/// A trigger that an import has created.
pub(super) struct Created {
    pub(super) uuid: String,
    pub(super) table: String,
    pub(super) function: String,
}

/// The request without the destination, which is optional.
fn request(trigger: &Trigger, stream: &str, function: &str) -> Value {
    let mut request = trigger.settings.as_object().cloned().unwrap_or_default();
    request.remove(DESTINATION);
    request.insert("EventSourceArn".into(), stream.into());
    request.insert("FunctionName".into(), function.into());
    request.into()
}

/// A way to call a function.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Candidate<'a> {
    /// The name or logical id in the template.
    id: &'a str,
    /// The id, shortened if it is too long for Lambda.
    name: String,
    /// Whether it counts only if `--function` gives it a URL.
    needs_own_url: bool,
}

impl Candidate<'_> {
    fn request(&self, trigger: &Trigger, stream: &str) -> Value {
        let mut request = request(trigger, stream, &self.name);
        if self.name != self.id {
            request["Tags"] = json!({ FUNCTION_ID_TAG: self.id });
        }
        if self.needs_own_url {
            request[OWN_URL] = true.into();
        }
        request
    }
}

/// The best one first. A URL for one of the names wins over an endpoint, which takes any name.
/// There the logical id is the safest, because SAM may resolve `FunctionName` differently.
fn candidates(trigger: &Trigger) -> Vec<Candidate<'_>> {
    let ids = trigger.function_names.iter();
    let others = ids
        .clone()
        .filter(|id| trigger.logical_id.as_ref() != Some(*id));
    let ids = ids.chain(&trigger.construct_names.own);
    let has_choice = ids.clone().count() > 1;
    let own = ids.filter(|_| has_choice).map(|id| (id, true));
    let any = trigger
        .logical_id
        .iter()
        .chain(others)
        .map(|id| (id, false));
    own.chain(any)
        .filter_map(|(id, needs_own_url)| {
            Some(Candidate {
                id,
                name: function_name(id)?,
                needs_own_url,
            })
        })
        .collect()
}

/// Checks the settings as a router would.
pub(super) fn check(trigger: &Trigger) -> Result<(), Failure> {
    let checked = Request::parse(
        TriggerOperation::Create,
        &request(trigger, ANY_STREAM, "any"),
    );
    checked
        .map(drop)
        .map_err(|error| Failure::usage(format!("{}: {error}", title(trigger))))
}

fn title(trigger: &Trigger) -> String {
    let function = trigger.function_names.last().map_or("", String::as_str);
    let (table, function) = (trigger.table.escape_debug(), function.escape_debug());
    format!("{}: the trigger from {table} to {function}", trigger.at)
}

/// Creates the trigger, unless it exists. A missing stream, address or right only gives a warning.
pub(super) async fn create(
    client: &Client,
    trigger: &Trigger,
    warnings: &mut Vec<String>,
) -> Result<Option<Created>, Failure> {
    let mut warn = |text: &str| warnings.push(format!("{} {text}", title(trigger)));
    let Some(stream) = stream_of(client, &trigger.table).await? else {
        warn("is left out, because there is no such table with a stream");
        return Ok(None);
    };
    let candidates = candidates(trigger);
    let names: BTreeSet<_> = candidates.iter().map(|it| &it.name).collect();
    for name in names {
        let query = json!({ "EventSourceArn": stream, "FunctionName": name });
        let listed = Call::new(client, TriggerOperation::List, &query).await?;
        if let Some(existing) = listed["EventSourceMappings"].get(0) {
            let differences = differences(&trigger.settings, existing).join(", ");
            if !differences.is_empty() {
                warn(&format!(
                    "exists, and keeps its other settings: {differences}"
                ));
            }
            return Ok(None);
        }
    }
    let mut refusals = Vec::new();
    let destination = trigger.settings.get(DESTINATION);
    for candidate in &candidates {
        let (name, request) = (&candidate.name, candidate.request(trigger, &stream));
        match submit(client, &request, destination, &mut warn).await {
            Ok(answer) => {
                return Ok(Some(Created {
                    uuid: answer["UUID"].as_str().unwrap_or_default().to_owned(),
                    table: trigger.table.clone(),
                    function: name.clone(),
                }));
            }
            // Another import was faster.
            Err(failure) if failure.reason == Reason::ConditionFailed.as_str() => return Ok(None),
            Err(failure) if is_denied(&failure) => {
                let refusal = format!("as {name} ({})", failure.message);
                refusals.extend((!candidate.needs_own_url).then_some(refusal));
            }
            Err(failure) if failure.cause() == Some(ErrorCause::FunctionNotFound) => {}
            Err(failure) => return Err(failure),
        }
    }
    if !refusals.is_empty() {
        let refusals = refusals.join(" and ");
        warn(&format!("is left out, because it is refused {refusals}"));
        return Ok(None);
    }
    let mut ids = trigger.function_names.iter();
    let id = ids.rfind(|it| function_name(it).is_some());
    let name = id.map_or("NAME", String::as_str);
    let shared = trigger
        .construct_names
        .shared
        .iter()
        .min_by_key(|it| it.len());
    let shared = shared.map(|it| format!(". The name {it} fits several constructs"));
    let shared = shared.unwrap_or_default();
    warn(&format!(
        "is left out, because the function has no address: start the server with --function {name}=URL{shared}"
    ));
    Ok(None)
}

fn is_denied(failure: &Failure) -> bool {
    failure.reason == Reason::PermissionDenied.as_str()
}

/// If the router refuses the destination, this tries again without it.
async fn submit(
    client: &Client,
    request: &Value,
    destination: Option<&Value>,
    warn: &mut impl FnMut(&str),
) -> Result<Value, Failure> {
    let (operation, mut refusal) = (TriggerOperation::Create, None);
    if let Some(destination) = destination {
        let mut whole = request.clone();
        whole[DESTINATION] = destination.clone();
        match Call::new(client, operation, &whole).await {
            Err(failure)
                if failure.reason == Reason::InvalidRequest.as_str() || is_denied(&failure) =>
            {
                refusal = Some(failure.message);
            }
            result => return result,
        }
    }
    let answer = Call::new(client, operation, request).await?;
    if let Some(refusal) = refusal {
        warn(&format!(
            "gets no destination for dropped batches: {refusal}"
        ));
    }
    Ok(answer)
}

async fn stream_of(client: &Client, table: &str) -> Result<Option<String>, Failure> {
    let table = match tables::describe(client, table).await {
        Err(failure) if failure.reason == Reason::TableNotFound.as_str() => return Ok(None),
        described => described?,
    };
    let is_on = table["StreamSpecification"]["StreamEnabled"] == true;
    Ok(table["LatestStreamArn"]
        .as_str()
        .filter(|_| is_on)
        .map(str::to_owned))
}

/// The names of the wanted settings that an existing trigger does not have. No filter is a
/// setting too.
fn differences<'a>(wanted: &'a Value, existing: &Value) -> Vec<&'a str> {
    let differs = |(name, value): &(&String, &Value)| match name.as_str() {
        DESTINATION | FILTERS => false,
        "Enabled" => **value == (existing["State"] == "Disabled"),
        name => existing[name] != **value,
    };
    let filters = |of: &Value| {
        of[FILTERS]["Filters"]
            .as_array()
            .cloned()
            .unwrap_or_default()
    };
    let has_other_filters = filters(wanted) != filters(existing);
    let wanted = wanted.as_object().into_iter().flatten();
    wanted
        .filter(differs)
        .map(|(name, _)| name.as_str())
        .chain(has_other_filters.then_some(FILTERS))
        .collect()
}

/// Deletes the triggers of the stream with this ARN.
pub(super) async fn delete_all(client: &Client, stream: &str) -> Result<(), Failure> {
    let mut query = json!({ "EventSourceArn": stream });
    loop {
        let mut page = Call::new(client, TriggerOperation::List, &query).await?;
        for mapping in elements(&page["EventSourceMappings"]) {
            let request = json!({ "UUID": mapping["UUID"] });
            Call::new(client, TriggerOperation::Delete, &request).await?;
        }
        if page["NextMarker"].is_null() {
            return Ok(());
        }
        query["Marker"] = page["NextMarker"].take();
    }
}
