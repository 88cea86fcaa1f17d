//! Creates the triggers of templates.

use client::{Client, Reason};
use serde_json::{Value, json};
use transfer::Trigger;
use triggers::{Operation, Request};

use super::tables;
use crate::commands::attributes::run as execute;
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

/// Checks the settings as a router would.
pub(super) fn check(trigger: &Trigger) -> Result<(), Failure> {
    let checked = Request::parse(Operation::Create, &request(trigger, ANY_STREAM, "any"));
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
    let names = trigger.function_names.iter();
    let names: Vec<_> = names.filter(|it| triggers::is_function_name(it)).collect();
    for name in &names {
        let query = json!({ "EventSourceArn": stream, "FunctionName": name });
        let listed = execute(client, "ListEventSourceMappings", &query).await?;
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
    for name in &names {
        let request = request(trigger, &stream, name);
        match submit(
            client,
            &request,
            trigger.settings.get(DESTINATION),
            &mut warn,
        )
        .await
        {
            Ok(answer) => {
                return Ok(Some(Created {
                    uuid: answer["UUID"].as_str().unwrap_or_default().to_owned(),
                    table: trigger.table.clone(),
                    function: (*name).clone(),
                }));
            }
            // Another import was faster.
            Err(failure) if failure.reason == Reason::ConditionFailed.as_str() => return Ok(None),
            Err(failure) if is_denied(&failure) => {
                refusals.push(format!("as {name} ({})", failure.message));
            }
            Err(failure)
                if failure
                    .message
                    .contains(&triggers::Error::no_function().message) => {}
            Err(failure) => return Err(failure),
        }
    }
    if !refusals.is_empty() {
        let refusals = refusals.join(" and ");
        warn(&format!("is left out, because it is refused {refusals}"));
        return Ok(None);
    }
    let name = names.last().map_or("NAME", |it| it.as_str());
    warn(&format!(
        "is left out, because the function has no address: start the server with --function {name}=URL"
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
    let (operation, mut refusal) = (Operation::Create.name(), None);
    if let Some(destination) = destination {
        let mut whole = request.clone();
        whole[DESTINATION] = destination.clone();
        match execute(client, operation, &whole).await {
            Err(failure)
                if failure.reason == Reason::InvalidRequest.as_str() || is_denied(&failure) =>
            {
                refusal = Some(failure.message);
            }
            result => return result,
        }
    }
    let answer = execute(client, operation, request).await?;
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

pub(super) async fn delete(client: &Client, uuid: &str) -> Result<(), Failure> {
    execute(client, "DeleteEventSourceMapping", &json!({ "UUID": uuid }))
        .await
        .map(drop)
}
