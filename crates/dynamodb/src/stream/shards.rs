//! `ListStreams` and `DescribeStream`.

use model::{Progress, Stream, Table, TableName};
use serde_json::{Value, json};

use super::{StreamName, number_after, sequence_number, shard_id, shard_member, view};
use crate::json::Json;
use crate::{Error, Region, member, table, table_name};

/// The most streams or shards in a response.
const MAX_LISTED: u32 = 100;

/// The member `Limit`. A value above `max` is refused.
fn limit(request: &Json<'_>, max: u32) -> Result<usize, Error> {
    let limit = member::integer(request, "Limit", 1..=max)?;
    Ok(limit.map_or(MAX_LISTED, |limit| limit.min(MAX_LISTED)) as usize)
}

/// Lists streams in the order of their tables' names, and then of their age.
#[derive(Debug, Clone)]
pub struct ListStreams {
    /// Lists only those of this table.
    pub table: Option<TableName>,
    after: Option<StreamName>,
    limit: usize,
}

impl ListStreams {
    /// Reads the request.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        request.as_object()?;
        let invalid = || Error::validation("Invalid ExclusiveStartStreamArn");
        let after = member::text(request, "ExclusiveStartStreamArn")?;
        let after = after.map(|arn| StreamName::parse(arn).ok_or_else(invalid));
        let table = member::text(request, "TableName")?.map(table_name::from_text);
        Ok(Self {
            table: table.transpose()?,
            after: after.transpose()?,
            limit: limit(request, MAX_LISTED)?,
        })
    }

    /// [`Self::response_in`] for the default region.
    pub fn response<'a>(&self, tables: impl Iterator<Item = &'a Table>, now_millis: u64) -> String {
        self.response_in(tables, Region::default(), now_millis)
    }

    /// The response. The tables are sorted by name.
    pub fn response_in<'a>(
        &self,
        tables: impl Iterator<Item = &'a Table>,
        region: Region<'_>,
        now_millis: u64,
    ) -> String {
        let names = tables.flat_map(|table| {
            let streams = table.features.readable_streams(now_millis);
            streams.map(move |stream| StreamName::of(table, stream, region))
        });
        let after = self.after.as_ref().map(|it| (&it.table, &it.label));
        let mut names = names.filter(|name| Some((&name.table, &name.label)) > after);
        let page: Vec<_> = names.by_ref().take(self.limit).collect();
        let stream = |name: &StreamName| json!({"StreamArn": name.arn(), "StreamLabel": name.label, "TableName": name.table});
        let mut response = json!({"Streams": page.iter().map(stream).collect::<Value>()});
        if let Some((last, _)) = page.last().zip(names.next()) {
            response["LastEvaluatedStreamArn"] = last.arn().into();
        }
        response.to_string()
    }
}

/// Describes a stream with a page of its shards.
#[derive(Debug, Clone)]
pub struct DescribeStream {
    /// The stream.
    pub name: StreamName,
    after: Option<String>,
    limit: usize,
    /// Asks for the children of a shard. There are none, because shards don't split.
    only_children: bool,
}

impl DescribeStream {
    /// Reads the request.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let filter = request.get("ShardFilter");
        if let Some(filter) = filter {
            member::choice(filter, "Type", &["CHILD_SHARDS"])?;
            member::required(filter, "ShardId")?;
        }
        Ok(Self {
            name: StreamName::of_request(request)?,
            after: shard_member(request, "ExclusiveStartShardId")?,
            limit: limit(request, u32::MAX)?,
            only_children: filter.is_some(),
        })
    }

    fn remaining(&self, table: &Table, stream: &Stream) -> Vec<u32> {
        let numbers = table.shards.iter().map(|shard| shard.number);
        let follows = |number: &u32| Some(shard_id(stream, *number)) > self.after;
        let mut numbers: Vec<_> = numbers
            .filter(|it| !self.only_children && follows(it))
            .collect();
        numbers.sort_unstable();
        numbers
    }

    /// The numbers of the shards on this page.
    pub fn shards(&self, table: &Table, stream: &Stream) -> Vec<u32> {
        let mut numbers = self.remaining(table, stream);
        numbers.truncate(self.limit);
        numbers
    }

    /// The response, from the progress of each of these shards.
    pub fn response(&self, table: &Table, stream: &Stream, shards: &[(u32, Progress)]) -> String {
        let shard = |(number, progress): &(u32, Progress)| {
            let range = progress.stream(stream.id);
            let last = range.and_then(|range| range.last);
            let before = range.map_or(progress.last, |range| range.after.max(progress.trimmed));
            let before = before.min(last.unwrap_or(u64::MAX));
            let first = before + 1;
            // As in DynamoDB, a consumer that begins after this number misses nothing.
            let mut range = json!({"StartingSequenceNumber": number_after(*number, before)});
            if let Some(last) = last {
                range["EndingSequenceNumber"] = sequence_number(*number, last.max(first)).into();
            }
            json!({"SequenceNumberRange": range, "ShardId": shard_id(stream, *number)})
        };
        let status = match stream.disabled {
            None if table.configured < stream.id => "ENABLING",
            None => "ENABLED",
            Some(version) if table.configured < version => "DISABLING",
            Some(_) => "DISABLED",
        };
        let mut description = json!({
            "CreationRequestDateTime": stream.id as f64 / 1000.0,
            "KeySchema": table::table_keys(table),
            "Shards": shards.iter().map(shard).collect::<Value>(),
            "StreamArn": self.name.arn(),
            "StreamLabel": self.name.label,
            "StreamStatus": status,
            "StreamViewType": view(stream),
            "TableName": table.name,
        });
        let has_more = self.remaining(table, stream).len() > shards.len();
        if let Some((last, _)) = shards.last().filter(|_| has_more) {
            description["LastEvaluatedShardId"] = shard_id(stream, *last).into();
        }
        json!({ "StreamDescription": description }).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn at_most_100_streams_can_be_requested() {
        for (request, is_valid) in [(r#"{"Limit":100}"#, true), (r#"{"Limit":101}"#, false)] {
            let request = Json::parse(request.as_bytes()).unwrap();
            assert_eq!(ListStreams::parse(&request).is_ok(), is_valid);
        }
    }
}
