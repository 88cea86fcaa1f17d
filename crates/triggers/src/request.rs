//! Lambda's five calls for event source mappings.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::member::Member;
use crate::{Destination, Error, Filters, Mapping, Settings, Start, names};

pub(crate) const PARTIAL_FAILURES: &str = "ReportBatchItemFailures";
/// A member of our own. If it is true, a creation takes no function that only an endpoint serves.
pub const OWN_URL: &str = "RequireOwnUrl";
/// A member of our own. If it is true, a new trigger begins at the oldest record, and
/// `StartingPosition` is only described. A restore needs that.
pub const FROM_OLDEST: &str = "StartAtOldestRecord";
/// The members that only a creation has.
const FIXED: [&str; 5] = [
    "EventSourceArn",
    "StartingPosition",
    "Tags",
    OWN_URL,
    FROM_OLDEST,
];
const MAX_FILTERS: usize = 5;
const MAX_PATTERN_CHARS: usize = 4096;
const MAX_TAGS: usize = 50;
/// The most triggers in an answer, whatever `MaxItems` says.
const MAX_PAGE: usize = 100;

/// One of the calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// `CreateEventSourceMapping`
    Create,
    /// `ListEventSourceMappings`
    List,
    /// `GetEventSourceMapping`
    Get,
    /// `UpdateEventSourceMapping`
    Update,
    /// `DeleteEventSourceMapping`
    Delete,
}

impl Operation {
    /// All calls.
    pub const ALL: [Self; 5] = [
        Self::Create,
        Self::List,
        Self::Get,
        Self::Update,
        Self::Delete,
    ];

    /// The call of this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }

    /// Lambda's name for the call.
    pub fn name(self) -> &'static str {
        match self {
            Self::Create => "CreateEventSourceMapping",
            Self::List => "ListEventSourceMappings",
            Self::Get => "GetEventSourceMapping",
            Self::Update => "UpdateEventSourceMapping",
            Self::Delete => "DeleteEventSourceMapping",
        }
    }

    /// The HTTP status of a success.
    pub fn status(self) -> u16 {
        match self {
            Self::List | Self::Get => 200,
            Self::Create | Self::Update | Self::Delete => 202,
        }
    }
}

/// A valid request. The router still has to find its stream, function and destination.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Creates a trigger.
    Create(Settings),
    /// Lists triggers.
    List(List),
    /// Describes the trigger with this UUID.
    Get(String),
    /// Changes the trigger with this UUID.
    Update(String, Update),
    /// Deletes the trigger with this UUID.
    Delete(String),
}

impl Request {
    /// Reads a request. `UUID` and the parameters of the query are members of `value`.
    pub fn parse(operation: Operation, value: &Value) -> Result<Self, Error> {
        let name = "The request";
        let request = Member { name, value };
        request.members().map(drop)?;
        let uuid = || {
            let uuid = request.get("UUID").required()?.text()?;
            let uuid = names::is_uuid(uuid).then(|| uuid.to_owned());
            uuid.ok_or_else(Error::not_found)
        };
        Ok(match operation {
            Operation::Create => Self::Create(create(request)?),
            Operation::List => Self::List(List::parse(request)?),
            Operation::Get => Self::Get(uuid()?),
            Operation::Delete => Self::Delete(uuid()?),
            Operation::Update => {
                let update = Update(value.clone());
                // No rule depends on the present settings, so any will do for the check.
                update.apply(&Settings::new("", "", Start::Latest))?;
                Self::Update(uuid()?, update)
            }
        })
    }
}

/// A change of some settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Update(Value);

impl Update {
    /// The settings after the change.
    pub fn apply(&self, settings: &Settings) -> Result<Settings, Error> {
        let (name, value) = ("The request", &self.0);
        let (request, mut settings) = (Member { name, value }, settings.clone());
        for member in request.members()?.filter(|it| it.name != "UUID") {
            if FIXED.contains(&member.name) {
                let message = format!("{} can't be changed by an update", member.name);
                return Err(Error::invalid(message));
            }
            set(&mut settings, member)?;
        }
        Ok(settings)
    }
}

/// Asks for a page of triggers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct List {
    stream_arn: Option<String>,
    function: Option<String>,
    /// The last UUID of the previous page.
    marker: Option<String>,
    limit: usize,
}

impl List {
    fn parse(request: Member<'_>) -> Result<Self, Error> {
        let get = |name| request.get(name).optional();
        let text = |name| get(name).map(|it| it.text().map(str::to_owned)).transpose();
        let limit = get("MaxItems").map(|it| it.integer(1..=10_000));
        Ok(Self {
            stream_arn: text("EventSourceArn")?,
            function: get("FunctionName")
                .map(function)
                .transpose()?
                .map(|it| it.0),
            marker: text("Marker")?,
            limit: limit
                .transpose()?
                .map_or(MAX_PAGE, |it| MAX_PAGE.min(it as usize)),
        })
    }

    /// The answer, from all triggers that the caller may see.
    pub fn answer(&self, mut all: Vec<Mapping>) -> Value {
        let (stream, function) = (self.stream_arn.as_ref(), self.function.as_ref());
        all.retain(|it| {
            stream.is_none_or(|arn| it.settings.is_of_stream(arn))
                && function.is_none_or(|name| it.settings.is_of_function(name))
                && Some(&it.uuid) > self.marker.as_ref()
        });
        all.sort_by(|a, b| a.uuid.cmp(&b.uuid));
        let page: Vec<_> = all.iter().take(self.limit).map(Mapping::answer).collect();
        let mut answer = json!({"EventSourceMappings": page});
        if all.len() > self.limit {
            answer["NextMarker"] = json!(all[self.limit - 1].uuid);
        }
        answer
    }
}

impl Settings {
    /// The request that creates a trigger with these settings.
    pub fn creation(&self) -> Value {
        // Without `..`, so that a new setting does not compile until it is restored too.
        let Self {
            stream_arn,
            function: _,
            qualifier: _,
            start,
            enabled,
            batch_size,
            window_seconds,
            parallelization,
            max_retries,
            max_age_seconds,
            bisect,
            partial_failures,
            filters,
            on_failure,
            tags,
        } = self;
        let patterns = filters.patterns().iter();
        let filters: Vec<_> = patterns.map(|it| json!({"Pattern": it})).collect();
        json!({
            "EventSourceArn": stream_arn,
            "FunctionName": self.function_arn(),
            "StartingPosition": start,
            "Enabled": enabled,
            "BatchSize": batch_size,
            "MaximumBatchingWindowInSeconds": window_seconds,
            "ParallelizationFactor": parallelization,
            "MaximumRetryAttempts": max_retries,
            "MaximumRecordAgeInSeconds": max_age_seconds,
            "BisectBatchOnFunctionError": bisect,
            "FunctionResponseTypes": partial_failures.then_some([PARTIAL_FAILURES]),
            "FilterCriteria": {"Filters": filters},
            "DestinationConfig": {"OnFailure": {"Destination": on_failure}},
            "Tags": tags,
        })
    }
}

fn create(request: Member<'_>) -> Result<Settings, Error> {
    request.get("FunctionName").required()?;
    let arn = request.get("EventSourceArn").optional();
    let arn = arn.map_or(Ok(""), Member::text)?;
    let mut settings = Settings::new(arn, "", Start::Latest);
    settings.stream()?;
    if crate::settings::plain_arn(arn) != arn {
        return Err(Error::invalid(
            "The partition, region and account of EventSourceArn may have only letters, digits, - and _",
        ));
    }
    let start = request.get("StartingPosition").required()?;
    settings.start = match start.text()? {
        "TRIM_HORIZON" => Start::TrimHorizon,
        "LATEST" => Start::Latest,
        "AT_TIMESTAMP" => {
            let message = format!("Unsupported starting position for arn type: {arn}");
            return Err(Error::invalid(message));
        }
        _ => {
            let rule = "satisfy enum value set: [LATEST, AT_TIMESTAMP, TRIM_HORIZON]";
            return Err(start.broken(rule));
        }
    };
    settings.tags = tags(request.get("Tags"))?;
    for member in request.members()?.filter(|it| !FIXED.contains(&it.name)) {
        set(&mut settings, member)?;
    }
    Ok(settings)
}

/// Takes a member that creations and updates share.
fn set(settings: &mut Settings, member: Member<'_>) -> Result<(), Error> {
    let number = |range| member.integer(range).map(|it| it as u32);
    let limit = |max| member.integer(-1..=max).map(|it| u32::try_from(it).ok());
    match member.name {
        "FunctionName" => (settings.function, settings.qualifier) = function(member)?,
        "Enabled" => settings.enabled = member.bool()?,
        "BatchSize" => settings.batch_size = number(1..=10_000)?,
        "MaximumBatchingWindowInSeconds" => settings.window_seconds = number(0..=300)?,
        "ParallelizationFactor" => settings.parallelization = number(1..=10)?,
        "MaximumRetryAttempts" => settings.max_retries = limit(10_000)?,
        "MaximumRecordAgeInSeconds" => {
            settings.max_age_seconds = limit(604_800)?;
            if settings.max_age_seconds.is_some_and(|age| age < 60) {
                let message = "MaximumRecordAgeInSeconds must be -1, or between 60 and 604800";
                return Err(Error::invalid(message));
            }
        }
        "BisectBatchOnFunctionError" => settings.bisect = member.bool()?,
        "FunctionResponseTypes" => {
            let types = member.list(1)?;
            if let Some(other) = types.iter().find(|it| *it.value != PARTIAL_FAILURES) {
                return Err(other.broken("satisfy enum value set: [ReportBatchItemFailures]"));
            }
            settings.partial_failures = !types.is_empty();
        }
        "FilterCriteria" => settings.filters = filters(member)?,
        "DestinationConfig" => {
            let arn = member.only("OnFailure")?.only("Destination")?.optional();
            let arn = arn.map(Member::text).transpose()?;
            let arn = arn.filter(|it| !it.is_empty());
            arn.map(Destination::parse).transpose()?;
            settings.on_failure = arn.map(str::to_owned);
        }
        "TumblingWindowInSeconds" if number(0..=900)? == 0 => {}
        _ => member.unsupported()?,
    }
    Ok(())
}

fn function(member: Member<'_>) -> Result<(String, Option<String>), Error> {
    let rule = "be a function's ARN, or satisfy regular expression pattern: [a-zA-Z0-9-_]{1,64}";
    let (name, qualifier) = names::function(member.text()?).ok_or_else(|| member.broken(rule))?;
    Ok((name.to_owned(), qualifier.map(str::to_owned)))
}

fn filters(criteria: Member<'_>) -> Result<Filters, Error> {
    let mut patterns = Vec::new();
    for filter in criteria.only("Filters")?.list(MAX_FILTERS)? {
        let pattern = filter.only("Pattern")?;
        let text = pattern.optional().map_or(Ok(""), Member::text)?;
        if text.chars().count() > MAX_PATTERN_CHARS {
            return Err(pattern.too_long(MAX_PATTERN_CHARS));
        }
        // Terraform sends an empty filter for a block without a pattern.
        if !text.is_empty() {
            patterns.push(text.to_owned());
        }
    }
    patterns.try_into()
}

/// Reads all tags of a trigger, and checks their limits.
pub fn parse_tags(value: &Value) -> Result<BTreeMap<String, String>, Error> {
    let name = "Tags";
    tags(Member { name, value })
}

fn tags(member: Member<'_>) -> Result<BTreeMap<String, String>, Error> {
    let mut tags = BTreeMap::new();
    for tag in member.members()? {
        let (key, value) = (tag.name, tag.text()?);
        if tags.len() == MAX_TAGS {
            return Err(member.too_long(MAX_TAGS));
        }
        if !(1..=128).contains(&key.chars().count()) || value.chars().count() > 256 {
            return Err(member.broken("have keys of 1 to 128 characters, and values of up to 256"));
        }
        tags.insert(key.to_owned(), value.to_owned());
    }
    Ok(tags)
}

#[cfg(test)]
mod tests;
