//! What has tags: a table, or one of its streams.
//!
//! The tags of streams are stored with the table's settings without effect, by the stream's id.

use std::collections::BTreeMap;

use model::{Table, TableName};
use serde_json::json;

use super::Tags;
use crate::json::Json;
use crate::stream::StreamName;
use crate::table::{arn_in, merge, stored};
use crate::{Error, Exception, Region, member, table_name};

/// The member of the stored description that has the tags of streams.
pub(crate) const OF_STREAMS: &str = "StreamTags";
/// The most JSON in it, because a table's record must fit into ZooKeeper. One stream never has more.
const MAX_STORED_BYTES: usize = 80 << 10;

/// A table or a stream, as the member `ResourceArn` names it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resource {
    /// The table, or that of the stream.
    pub table: TableName,
    pub(crate) stream: Option<StreamName>,
}

impl Resource {
    /// Reads the member.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let arn = member::text(request, "ResourceArn")?;
        let arn = arn.ok_or_else(|| Error::validation("Invalid TableArn"))?;
        let stream = StreamName::parse(arn);
        let table = match &stream {
            Some(stream) => Some(stream.table.clone()),
            None => table_name::in_arn(arn).and_then(|name| name.parse().ok()),
        };
        let table = table.ok_or_else(|| {
            Error::validation(format!(
                "Invalid TableArn: Invalid ResourceArn provided as input {arn}"
            ))
        })?;
        Ok(Self { table, stream })
    }

    /// The error if its table does not exist.
    pub fn not_found(&self, region: Region<'_>) -> Error {
        if let Some(stream) = &self.stream {
            return stream_not_found(stream);
        }
        let arn = arn_in(&self.table, region);
        // DynamoDB's spelling.
        let message = format!("Requested resource not found: ResourcArn: {arn} not found");
        Error::new(Exception::ResourceNotFound, message)
    }

    /// Its tags.
    pub fn tags(&self, table: &Table, now_millis: u64) -> Result<Tags, Error> {
        let Some(stream) = &self.stream else {
            return Ok(table.settings.tags.clone());
        };
        let id = id_of(stream, table, now_millis)?;
        Ok(of_streams(table).remove(&id).unwrap_or_default())
    }

    /// Changes its tags in the table's record.
    pub fn change(
        &self,
        table: &mut Table,
        now_millis: u64,
        change: impl FnOnce(&mut Tags) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let Some(stream) = &self.stream else {
            return change(&mut table.settings.tags);
        };
        let mut all = of_streams(table);
        change(all.entry(id_of(stream, table, now_millis)?).or_default())?;
        all.retain(|id, _| {
            table
                .features
                .readable_streams(now_millis)
                .any(|it| it.id == *id)
        });
        let patch = json!({ OF_STREAMS: all });
        if patch.to_string().len() > MAX_STORED_BYTES {
            return Err(Error::invalid_value(
                "the tags of a table's streams can have at most 80 KiB: untag a disabled stream",
            ));
        }
        let mut description = stored(&table.settings);
        merge(&mut description, &json!({ OF_STREAMS: null }));
        merge(&mut description, &patch);
        table.settings.description = description.to_string();
        Ok(())
    }
}

fn id_of(stream: &StreamName, table: &Table, now_millis: u64) -> Result<u64, Error> {
    let found = stream.find(table, now_millis);
    Ok(found.map_err(|_| stream_not_found(stream))?.id)
}

fn stream_not_found(stream: &StreamName) -> Error {
    let arn = stream.arn();
    let message = format!("Requested resource not found: ResourceArn: {arn} not found");
    Error::new(Exception::ResourceNotFound, message)
}

pub(crate) fn of_streams(table: &Table) -> BTreeMap<u64, Tags> {
    serde_json::from_value(stored(&table.settings)[OF_STREAMS].clone()).unwrap_or_default()
}
