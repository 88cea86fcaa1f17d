//! Executes Lambda's calls for both front ends, and asks the gate for their rights.
//!
//! Every call needs `admin` for the stream's table. A trigger sends that table's data elsewhere, so
//! its function and its destination must list the table too. Otherwise the caller needs `operator`.
//! In place of `admin`, a policy may allow Lambda's action and the reading of the stream.

use ::dynamodb::access::{Right, matches};
use ::dynamodb::permission::{self, Need};
use ::triggers::{
    Destination, Error, Exception, FROM_OLDEST, OWN_URL, Operation, Request, Settings, Start,
    parse_tags, uuid_of_arn,
};
use api::Reason;
use serde_json::{Map, Value, json};
use tokio::time::timeout_at;

use super::records::Records;
use super::{Trigger, Triggers};
use crate::core::background::share;
use crate::core::database::Database;
use crate::core::database::call::Call;

/// The longest request, with room for all filters and tags.
const MAX_BODY_BYTES: usize = 256 << 10;

/// One of Lambda's calls. Terraform needs those for tags.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Mapping(Operation),
    ListTags,
    Tag,
    Untag,
}

impl Action {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Mapping(operation) => operation.name(),
            Self::ListTags => "ListTags",
            Self::Tag => "TagResource",
            Self::Untag => "UntagResource",
        }
    }

    /// The HTTP status of a success.
    pub(crate) fn status(self) -> u16 {
        match self {
            Self::Mapping(operation) => operation.status(),
            Self::ListTags => 200,
            Self::Tag | Self::Untag => 204,
        }
    }
}

/// Executes a call and returns the body of the response. `parameters` replace members of `body`.
pub(crate) async fn execute(
    database: &Database,
    shared: &Triggers,
    call: Call<'_>,
    action: Action,
    parameters: Map<String, Value>,
    body: &[u8],
) -> Result<String, Error> {
    // Policies are asked once the trigger is known.
    let least = if call.caller.has_policies() {
        Right::Read
    } else {
        Right::Admin
    };
    let admin = database.admin(call, None, least).map_err(denied)?;
    let calls = Calls {
        database,
        records: Records { admin, shared },
        call,
        action,
    };
    let answer = async {
        let request = database
            .scheduler()
            .compute(|| parse(body, parameters))
            .await?;
        match action {
            Action::Mapping(operation) => calls.mappings(operation, &request).await,
            Action::ListTags | Action::Tag | Action::Untag => calls.tags(action, &request).await,
        }
    };
    let late = |_| Error::new(Exception::Service, "The cluster does not answer in time");
    timeout_at(call.deadline, Box::pin(answer))
        .await
        .map_err(late)?
}

fn parse(body: &[u8], parameters: Map<String, Value>) -> Result<Value, Error> {
    let mut members = match body.len() {
        0 => Map::new(),
        1..=MAX_BODY_BYTES => serde_json::from_slice(body).map_err(|_| {
            Error::new(
                Exception::InvalidRequestContent,
                "The body is not a JSON object",
            )
        })?,
        _ => return Err(too_long()),
    };
    members.extend(parameters);
    Ok(members.into())
}

pub(crate) fn too_long() -> Error {
    let message = format!("The body is longer than {MAX_BODY_BYTES} bytes");
    Error::new(Exception::InvalidRequestContent, message)
}

fn denied(error: api::Error) -> Error {
    let exception = match error.reason {
        Reason::PermissionDenied => Exception::AccessDenied,
        // The gate could not look the table up.
        _ => Exception::Service,
    };
    Error::new(exception, error.message)
}

/// The calls of one caller.
struct Calls<'a> {
    database: &'a Database,
    records: Records<'a>,
    call: Call<'a>,
    action: Action,
}

impl Calls<'_> {
    async fn mappings(&self, operation: Operation, request: &Value) -> Result<String, Error> {
        let (records, scheduler) = (&self.records, self.database.scheduler());
        let trigger = match scheduler
            .compute(|| Request::parse(operation, request))
            .await?
        {
            Request::Create(settings) => {
                let table = settings.stream()?.table;
                let new = permission::Trigger {
                    function: settings.function.clone(),
                    added: settings.tags.clone(),
                    ..Default::default()
                };
                let name = self.action.name();
                self.judge(Need::of_trigger(name, new, &table, &settings.stream_arn))
                    .await?;
                let judged = self.call.caller.judged(table.as_str());
                self.permit(table.as_str(), Right::Admin)?;
                self.permit_targets(table.as_str(), &settings)?;
                if request[OWN_URL] == true
                    && !share::anyone_names_function(records.admin, &settings.function)
                {
                    return Err(Error::no_function());
                }
                let start = if request[FROM_OLDEST] == true {
                    Start::TrimHorizon
                } else {
                    settings.start
                };
                records
                    .create_trigger(settings, start, judged, self.call.deadline)
                    .await?
            }
            Request::List(list) => {
                self.judge(vec![Need::of_list_triggers()]).await?;
                let permitted = self.database.permit(self.call, None, Right::Admin);
                permitted.map_err(denied)?;
                let mut all = records.triggers().await?;
                all.retain(|it| self.may_list(it));
                let answer = || list.answer(all.iter().map(|it| records.mapping(it)).collect());
                return Ok(scheduler.compute(|| answer().to_string()).await);
            }
            Request::Get(uuid) => self.open(&uuid, request).await?,
            Request::Update(uuid, update) => {
                self.open(&uuid, request).await?;
                let edit = |trigger: &Trigger| {
                    let settings = update.apply(&trigger.settings)?;
                    self.confirm(trigger, request)?;
                    if !mutant!(TriggerTakesAnyFunction) {
                        let settings = settings.clone();
                        self.confirm(
                            &Trigger {
                                settings,
                                ..trigger.clone()
                            },
                            request,
                        )?;
                    }
                    // Also if the targets stay, because filters and `Enabled` decide what they get.
                    if !mutant!(TriggerUpdateUnchecked) {
                        self.permit_targets(trigger.table.as_str(), &settings)?;
                    }
                    Ok(settings)
                };
                records.update_trigger(&uuid, edit).await?
            }
            Request::Delete(uuid) => {
                self.open(&uuid, request).await?;
                records.delete_trigger(&uuid).await?
            }
        };
        let mut mapping = records.mapping(&trigger);
        mapping.is_deleted = operation == Operation::Delete;
        Ok(mapping.answer().to_string())
    }

    async fn tags(&self, action: Action, request: &Value) -> Result<String, Error> {
        let uuid = request["Resource"].as_str().and_then(uuid_of_arn);
        let trigger = self
            .open(uuid.ok_or_else(Error::not_found)?, request)
            .await?;
        if action == Action::ListTags {
            return Ok(json!({"Tags": trigger.settings.tags}).to_string());
        }
        let edit = |trigger: &Trigger| {
            let mut settings = trigger.settings.clone();
            if action == Action::Tag {
                settings.tags.extend(parse_tags(&request["Tags"])?);
                // The limits hold for old and new tags together.
                parse_tags(&json!(settings.tags))?;
            } else if let Some(keys) = request["TagKeys"].as_array() {
                settings
                    .tags
                    .retain(|key, _| !keys.iter().any(|it| it == key));
            }
            // After a lost answer, the trigger has its new tags already.
            if settings.tags != trigger.settings.tags {
                self.confirm(trigger, request)?;
            }
            Ok(settings)
        };
        self.records.update_trigger(&trigger.uuid, edit).await?;
        Ok(String::new())
    }

    /// A trigger of a table that the caller administers. A refusal does not name the table.
    async fn open(&self, uuid: &str, request: &Value) -> Result<Trigger, Error> {
        let trigger = self.records.trigger(uuid).await?;
        self.judge(self.needs(&trigger, request)).await?;
        let message =
            "the access key lacks the right `admin` for this trigger's table: use another key";
        let permitted = self.permit(trigger.table.as_str(), Right::Admin);
        permitted.map_err(|error| Error::new(error.exception, message))?;
        Ok(trigger)
    }

    /// What this call needs for a trigger that exists.
    fn needs(&self, trigger: &Trigger, request: &Value) -> Vec<Need> {
        let settings = &trigger.settings;
        let mut seen = permission::Trigger {
            uuid: Some(trigger.uuid.clone()),
            tags: settings.tags.clone(),
            function: settings.function.clone(),
            ..Default::default()
        };
        match self.action {
            Action::Mapping(Operation::List) => seen.uuid = None,
            // The call itself refuses invalid tags.
            Action::Tag => seen.added = parse_tags(&request["Tags"]).unwrap_or_default(),
            Action::Untag => {
                let keys = request["TagKeys"].as_array().into_iter().flatten();
                seen.removed = keys.filter_map(Value::as_str).map(str::to_owned).collect();
            }
            Action::Mapping(_) | Action::ListTags => {}
        }
        Need::of_trigger(
            self.action.name(),
            seen,
            &trigger.table,
            &settings.stream_arn,
        )
    }

    async fn judge(&self, needs: Vec<Need>) -> Result<(), Error> {
        let judged = self.database.judge(self.call, || Ok(needs));
        judged.await.map_err(denied)
    }

    /// Judges the very version of a trigger that is replaced or written.
    fn confirm(&self, trigger: &Trigger, request: &Value) -> Result<(), Error> {
        let (needs, snapshot) = (
            self.needs(trigger, request),
            self.database.directory.snapshot(),
        );
        let table = snapshot.by_id(trigger.table_id).map(|it| &it.value);
        self.database
            .confirm(self.call, &needs, table)
            .map_err(denied)
    }

    fn may_list(&self, trigger: &Trigger) -> bool {
        let (caller, table) = (self.call.caller, &trigger.table);
        if !caller.has_policies() {
            return caller.allows(Right::Admin, Some(table.as_str()));
        }
        self.needs(trigger, &Value::Null)
            .iter()
            .all(|it| self.database.policies_allow(self.call, it))
    }

    fn permit(&self, table: &str, right: Right) -> Result<(), Error> {
        self.database
            .permit(self.call, Some(table), right)
            .map_err(denied)
    }

    /// A refusal does not show whether a function exists.
    fn permit_targets(&self, table: &str, settings: &Settings) -> Result<(), Error> {
        let lists_table = |name: &str| {
            let function = self.records.admin.function(name);
            function.is_some_and(|it| it.tables.iter().any(|pattern| matches(pattern, table)))
        };
        let unlisted = |name: &str| format!("function {name} does not list the table");
        let reason = match settings.destination() {
            _ if !lists_table(&settings.function) => unlisted(&settings.function),
            Some(Destination::Function(name)) if !lists_table(&name) => unlisted(&name),
            Some(Destination::Bucket(_)) => "the destination is a bucket".to_owned(),
            Some(Destination::Function(_)) | None => return Ok(()),
        };
        let permitted = self.permit(table, Right::Operator);
        permitted.map_err(|error| Error::new(error.exception, format!("{reason}, and {error}")))
    }
}
