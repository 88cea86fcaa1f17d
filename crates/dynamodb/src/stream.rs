//! Streams: their settings, and the four operations that read them.
//!
//! | DynamoDB's | here |
//! |---|---|
//! | a stream's label | the time in [`Stream::id`] |
//! | a shard of the stream | a shard of the table, or one that has split. With a shard age, a [link](model::link) |
//! | a sequence number | the position in the shard's change log |
//! | an iterator | text with all that the next read needs, so that any router can continue |

mod links;
mod proof;
mod records;
mod search;
mod shards;

use model::{Fate, Features, LinkId, Stream, Table, TableName};
use serde_json::{Value, json};

use crate::constraints::{Constraints, Member};
use crate::json::Json;
use crate::{Error, Exception, Region, member, table, table_name, time};

pub use links::{LinkList, ListedLink};
pub use proof::{Mark, Proof};
pub use records::{GetRecords, GetShardIterator, no_such_shard, trimmed};
pub use search::TimeSearch;
pub use shards::{DescribeStream, ListStreams};

/// The names of the view types, with whether they have the old and the new image.
const VIEWS: [(&str, bool, bool); 4] = [
    ("NEW_IMAGE", false, true),
    ("OLD_IMAGE", true, false),
    ("NEW_AND_OLD_IMAGES", true, true),
    ("KEYS_ONLY", false, false),
];
/// A table keeps this many streams, including the disabled ones.
const MAX_STREAMS: usize = 16;

/// The member `StreamSpecification` of `CreateTable` and `UpdateTable`.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct StreamSpecification {
    enabled: bool,
    view: Option<&'static str>,
}

impl StreamSpecification {
    /// The stream that a global table gets if it has none.
    pub(crate) const BOTH_IMAGES: Self = Self {
        enabled: true,
        view: Some("NEW_AND_OLD_IMAGES"),
    };

    pub(crate) fn parse(
        request: &Member<'_>,
        constraints: &mut Constraints,
    ) -> Result<Option<Self>, Error> {
        let Some(wanted) = request.get("StreamSpecification")? else {
            return Ok(None);
        };
        constraints.required(&wanted, &["StreamEnabled"])?;
        let enabled = wanted
            .get("StreamEnabled")?
            .map_or(Ok(false), |it| it.bool())?;
        let view = constraints.choice(&wanted, "StreamViewType", &VIEWS.map(|view| view.0))?;
        Ok(Some(Self { enabled, view }))
    }

    pub(crate) fn apply_to_new(
        &self,
        table: &TableName,
        features: &mut Features,
        now_millis: u64,
    ) -> Result<(), Error> {
        if self.enabled || self.view.is_some() {
            self.apply(table, features, now_millis)?;
        }
        Ok(())
    }

    /// The caller must then give the features their next version.
    pub(crate) fn apply(
        &self,
        table: &TableName,
        features: &mut Features,
        now_millis: u64,
    ) -> Result<(), Error> {
        let version = features.next_version(now_millis);
        let view = VIEWS.iter().find(|view| Some(view.0) == self.view);
        let mut streams: Vec<_> = features.readable_streams(now_millis).copied().collect();
        let current = streams.last_mut().filter(|last| last.disabled.is_none());
        match (self.enabled, view, current) {
            (true, None, _) => Err(Error::invalid_value(
                "If stream is being enabled, then stream view type is required",
            )),
            (false, Some(_), None) => Err(Error::invalid_value(
                "Table is being created with a stream disabled, UpdateViewType should not be \
                 specified",
            )),
            (true, _, Some(_)) => Err(Error::validation(format!(
                "Table already has an enabled stream: TableName: {table}"
            ))),
            (false, None, None) => Err(Error::validation(format!(
                "Table already has no enabled stream: TableName: {table}"
            ))),
            (false, _, Some(current)) => {
                current.disabled = Some(version);
                Ok(())
            }
            (true, Some(&(_, old_image, new_image)), None) => {
                streams.push(Stream {
                    id: version,
                    old_image,
                    new_image,
                    disabled: None,
                    shard_age_millis: None,
                });
                Ok(())
            }
        }?;
        features.streams = streams.split_off(streams.len().saturating_sub(MAX_STREAMS));
        Ok(())
    }
}

/// A stream as its ARN names it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamName {
    /// The stream's table.
    pub table: TableName,
    pub(crate) label: String,
    /// It does not identify the stream. Responses repeat it.
    region: String,
}

impl StreamName {
    /// `None`: this is not the ARN of a stream.
    pub fn parse(arn: &str) -> Option<Self> {
        let (table, label) = split_arn(arn)?;
        let (table, label) = (table.parse().ok()?, label.to_owned());
        let region = Region::of_arn(arn).name().to_owned();
        Some(Self {
            table,
            label,
            region,
        })
    }

    fn of_request(request: &Json<'_>) -> Result<Self, Error> {
        let arn = member::required(request, "StreamArn")?.as_str()?;
        Self::parse(arn).ok_or_else(|| Error::validation("Invalid StreamArn"))
    }

    /// The stream in the table of this name.
    pub fn find(&self, table: &Table, now_millis: u64) -> Result<Stream, Error> {
        let mut streams = table.features.readable_streams(now_millis).copied();
        let found = streams.find(|stream| label(stream) == self.label);
        found.ok_or_else(|| self.not_found())
    }

    /// There is no such stream.
    pub fn not_found(&self) -> Error {
        let message = format!(
            "Requested resource not found: Stream: {} not found",
            self.arn()
        );
        Error::new(Exception::ResourceNotFound, message)
    }

    fn of(table: &Table, stream: &Stream, region: Region<'_>) -> Self {
        let (table, label) = (table.name.clone(), label(stream));
        let region = region.name().to_owned();
        Self {
            table,
            label,
            region,
        }
    }

    /// The stream's ARN.
    pub fn arn(&self) -> String {
        let table = table::arn_in(&self.table, Region::new(&self.region));
        format!("{table}/stream/{}", self.label)
    }
}

/// The table's name in a stream's ARN or in an iterator, and what follows `/stream/`.
pub(crate) fn split_arn(text: &str) -> Option<(&str, &str)> {
    table_name::in_arn(text)?.split_once("/stream/")
}

/// The members of a table's description that are about its streams.
pub(crate) fn of_table(table: &Table, region: Region<'_>) -> Value {
    let Some(latest) = table.features.streams.last() else {
        return json!({});
    };
    let name = StreamName::of(table, latest, region);
    let enabled = table.features.stream();
    let enabled = enabled.map(|it| json!({"StreamEnabled": true, "StreamViewType": view(it)}));
    json!({
        "LatestStreamArn": name.arn(),
        "LatestStreamLabel": name.label,
        "StreamSpecification": enabled,
    })
}

fn view(stream: &Stream) -> &'static str {
    let images = (stream.old_image, stream.new_image);
    let view = VIEWS.iter().find(|view| (view.1, view.2) == images);
    view.map_or("", |view| view.0)
}

/// The time at which the stream was enabled, such as `2026-01-31T23:59:59.000`.
fn label(stream: &Stream) -> String {
    let millis = format!(".{:03}", stream.id % 1000);
    time::format(stream.id / 1000, ["-", ":"], &millis)
}

/// The id of all that the shard with this number has written to the stream. It is valid even if the
/// stream lists links.
pub fn shard_id(stream: &Stream, number: u32) -> String {
    link_id(LinkId {
        millis: stream.id,
        shard: number,
    })
}

fn link_id(LinkId { millis, shard }: LinkId) -> String {
    format!("shardId-{millis:020}-{shard:08x}")
}

/// The inverse of both: the number of the shard, and the link if the id names one.
fn parse_shard_id(stream: &Stream, id: &str) -> Option<(u32, Option<LinkId>)> {
    let (millis, shard) = id.strip_prefix("shardId-")?.split_once('-')?;
    let (millis, shard) = (millis.parse().ok()?, u32::from_str_radix(shard, 16).ok()?);
    let (link, is_link) = (LinkId { millis, shard }, millis != stream.id);
    let is_valid = link_id(link) == id && (!is_link || stream.shard_age_millis.is_some());
    is_valid.then_some((shard, is_link.then_some(link)))
}

/// Whether a stream may have this shard. Only the data nodes know whether an unlisted child exists.
fn may_exist(table: &Table, shard: u32) -> bool {
    table.continuing(shard).is_some() || table.fate(shard) == Fate::Unlisted
}

/// It ends with the shard's number, so that it is unique in its stream.
pub fn sequence_number(shard: u32, position: u64) -> String {
    format!("{position:020}{shard:010}")
}

/// Added to a shard's number, it gives a value that no shard has.
const BETWEEN: u64 = 5_000_000_000;

/// A sequence number between those of this position and the next. No record has it.
fn number_after(shard: u32, position: u64) -> String {
    format!("{position:020}{:010}", BETWEEN + u64::from(shard))
}

/// The member `name`, which is the id of a shard.
fn shard_member(request: &Json<'_>, name: &str) -> Result<Option<String>, Error> {
    let id = member::text(request, name)?;
    id.map_or(Ok(()), |id| {
        member::check_range("length", name, id.len(), 28..=65)
    })?;
    Ok(id.map(str::to_owned))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_keeps_the_region_of_its_arn() {
        let arn =
            "arn:aws:dynamodb:eu-west-1:000000000000:table/abc/stream/2026-01-01T00:00:00.000";
        assert_eq!(StreamName::parse(arn).unwrap().arn(), arn);
    }

    #[test]
    fn a_label_is_the_time_in_utc() {
        for (id, text) in [
            (0, "1970-01-01T00:00:00.000"),
            (951_868_799_999, "2000-02-29T23:59:59.999"),
            (951_868_800_000, "2000-03-01T00:00:00.000"),
            (1_798_761_599_001, "2026-12-31T23:59:59.001"),
        ] {
            let stream = Stream {
                id,
                old_image: false,
                new_image: false,
                disabled: None,
                shard_age_millis: None,
            };
            assert_eq!(label(&stream), text);
        }
    }
}
