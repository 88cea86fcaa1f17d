//! What a client has chosen for a trigger.

use std::collections::BTreeMap;

use dynamodb::stream::StreamName;
use serde::{Deserialize, Deserializer, Serialize};

use crate::{Destination, Error, Filters, names};

/// Where a new trigger begins to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Start {
    /// At the stream's oldest record.
    TrimHorizon,
    /// After the stream's newest record.
    Latest,
}

/// The settings of a trigger. ZooKeeper stores them as JSON, so the fields keep their names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The stream's ARN, as the client wrote it.
    #[serde(deserialize_with = "read_plain_arn")]
    pub stream_arn: String,
    /// The function's name, without ARN or qualifier.
    pub function: String,
    /// The function's version or alias. Answers repeat it, but only the name selects the address.
    pub qualifier: Option<String>,
    /// Where the trigger began.
    pub start: Start,
    /// A disabled trigger keeps its positions.
    pub enabled: bool,
    /// The most records in a call.
    pub batch_size: u32,
    /// How long a record may wait for its batch to fill.
    pub window_seconds: u32,
    /// The most calls under way for each shard.
    pub parallelization: u32,
    /// How often a failed batch is repeated. `None`: without limit.
    pub max_retries: Option<u32>,
    /// Older records are dropped.
    pub max_age_seconds: Option<u32>,
    /// Whether a failed batch is split in two.
    pub bisect: bool,
    /// Whether the function may name the records that failed.
    pub partial_failures: bool,
    /// Which records the function gets.
    pub filters: Filters,
    /// The ARN of the destination for dropped batches.
    pub on_failure: Option<String>,
    /// The client's tags. Only one has an effect: see [`Self::function_id`].
    pub tags: BTreeMap<String, String>,
}

/// Removes all but letters, digits, `-` and `_` from an ARN's partition, region and account. Events
/// repeat the ARN, and a function may take the text after its first `/` for the table.
pub(crate) fn plain_arn(arn: &str) -> String {
    let mut parts: Vec<_> = arn.splitn(6, ':').map(str::to_owned).collect();
    for part in parts.iter_mut().take(5) {
        part.retain(|it| it.is_ascii_alphanumeric() || matches!(it, '-' | '_'));
    }
    parts.join(":")
}

/// A stored trigger may have an ARN that a new one can't have.
fn read_plain_arn<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    Ok(plain_arn(&String::deserialize(from)?))
}

impl Settings {
    /// Lambda's defaults. The arguments are not checked.
    pub fn new(stream_arn: &str, function: &str, start: Start) -> Self {
        Self {
            stream_arn: stream_arn.to_owned(),
            function: function.to_owned(),
            qualifier: None,
            start,
            enabled: true,
            batch_size: 100,
            window_seconds: 0,
            parallelization: 1,
            max_retries: None,
            max_age_seconds: None,
            bisect: false,
            partial_failures: false,
            filters: Filters::default(),
            on_failure: None,
            tags: BTreeMap::new(),
        }
    }

    /// The stream.
    pub fn stream(&self) -> Result<StreamName, Error> {
        let arn = &self.stream_arn;
        let is_plain = arn.len() <= 1024 && arn.bytes().all(|it| it.is_ascii_graphic());
        let name = is_plain.then(|| StreamName::parse(arn)).flatten();
        name.ok_or_else(|| Error::invalid("Unrecognized event source."))
    }

    /// The destination for dropped batches.
    pub fn destination(&self) -> Option<Destination> {
        Destination::parse(self.on_failure.as_ref()?).ok()
    }

    /// The function's ARN.
    pub fn function_arn(&self) -> String {
        let arn = self.lambda_arn("function", &self.function);
        match &self.qualifier {
            Some(qualifier) => format!("{arn}:{qualifier}"),
            None => arn,
        }
    }

    /// What to call: the whole id if the function's name is its short form, or else the name.
    pub fn function_id(&self) -> &str {
        // Rights are checked for the name, so a tag must not lead to another function.
        let is_ours = |id: &&String| names::function_name(id).as_ref() == Some(&self.function);
        let id = self.tags.get(names::FUNCTION_ID_TAG).filter(is_ours);
        id.unwrap_or(&self.function)
    }

    /// Whether both connect the same stream and function.
    pub fn conflicts_with(&self, other: &Self) -> bool {
        self.function == other.function && self.is_of_stream(&other.stream_arn)
    }

    /// Whether the trigger calls the function with this name or ARN.
    pub fn is_of_function(&self, name: &str) -> bool {
        names::function(name).is_some_and(|it| it.0 == self.function)
    }

    /// Ignores region and account, because they don't identify a stream.
    pub(crate) fn is_of_stream(&self, arn: &str) -> bool {
        self.stream_arn.splitn(6, ':').nth(5) == arn.splitn(6, ':').nth(5)
    }

    /// An ARN of Lambda, in the stream's region.
    pub(crate) fn lambda_arn(&self, kind: &str, name: &str) -> String {
        let region = self.stream_arn.split(':').nth(3).unwrap_or_default();
        format!("arn:aws:lambda:{region}:000000000000:{kind}:{name}")
    }
}
