//! `ListStreams` and `DescribeStream`.

use std::collections::BTreeSet;

use model::{Progress, Stream, Table, TableName, split};
use serde_json::{Value, json};

use super::{
    StreamName, number_after, sequence_number, shard_id, shard_member, shard_number, view,
};
use crate::json::Json;
use crate::{Error, Region, member, table, table_name};

/// The most streams or shards in a response.
const MAX_LISTED: u32 = 100;

/// The member `Limit`. A value above `max` is refused.
fn limit(request: &Json<'_>, max: u32) -> Result<usize, Error> {
    let limit = member::integer(request, "Limit", 1..=u32::MAX)?;
    if limit > Some(max) {
        let rule = format!("Limit cannot be greater than the maximum allowed size: {max}");
        return Err(Error::invalid_value(&rule));
    }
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

/// The table's shards and their ancestors, also those without records: consumers expect whole
/// chains. An ancestor is left out if a recovery has replaced the shard with its change log.
fn stream_shards(table: &Table) -> BTreeSet<u32> {
    let line = |number| {
        let source = split::source(number);
        split::ancestors(number)
            .take_while(move |&it| it >= source)
            .chain([number])
    };
    table.shards.iter().flat_map(|it| line(it.number)).collect()
}

/// The shard that a consumer must finish before this one.
fn parent_among(shards: &BTreeSet<u32>, number: u32) -> Option<u32> {
    split::ancestors(number).find(|it| shards.contains(it))
}

/// Describes a stream with a page of its shards.
#[derive(Debug, Clone)]
pub struct DescribeStream {
    /// The stream.
    pub name: StreamName,
    after: Option<String>,
    limit: usize,
    /// Asks only for the children of the shard with this id.
    children_of: Option<String>,
}

impl DescribeStream {
    /// Reads the request.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let mut children_of = None;
        if let Some(filter) = request.get("ShardFilter") {
            member::choice(filter, "Type", &["CHILD_SHARDS"])?;
            children_of = Some(member::required(filter, "ShardId")?.as_str()?.to_owned());
        }
        Ok(Self {
            name: StreamName::of_request(request)?,
            after: shard_member(request, "ExclusiveStartShardId")?,
            limit: limit(request, u32::MAX)?,
            children_of,
        })
    }

    /// The number of the shard whose children it asks for.
    pub fn parent(&self, stream: &Stream) -> Option<u32> {
        shard_number(stream, self.children_of.as_ref()?)
    }

    /// Children have higher numbers, so they follow their parents.
    fn remaining(&self, all: &BTreeSet<u32>, stream: &Stream) -> Vec<u32> {
        let parent = self.parent(stream);
        let is_wanted = |&number: &u32| {
            self.children_of.is_none() || (parent.is_some() && parent_among(all, number) == parent)
        };
        let follows = |number: &u32| Some(shard_id(stream, *number)) > self.after;
        all.iter()
            .copied()
            .filter(is_wanted)
            .filter(follows)
            .collect()
    }

    /// The numbers of the shards on this page.
    pub fn shards(&self, table: &Table, stream: &Stream) -> Vec<u32> {
        let mut numbers = self.remaining(&stream_shards(table), stream);
        numbers.truncate(self.limit);
        numbers
    }

    /// The response, from the progress of each of these shards.
    pub fn response(&self, table: &Table, stream: &Stream, shards: &[(u32, Progress)]) -> String {
        let all = stream_shards(table);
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
            let mut shard =
                json!({"SequenceNumberRange": range, "ShardId": shard_id(stream, *number)});
            if let Some(parent) = parent_among(&all, *number) {
                shard["ParentShardId"] = shard_id(stream, parent).into();
            }
            shard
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
        let has_more = self.remaining(&all, stream).len() > shards.len();
        if let Some((last, _)) = shards.last().filter(|_| has_more) {
            description["LastEvaluatedShardId"] = shard_id(stream, *last).into();
        }
        json!({ "StreamDescription": description }).to_string()
    }
}

#[cfg(test)]
mod tests {
    use model::{NodeId, TableId};

    use super::*;

    #[test]
    fn a_stream_has_all_ancestors_whose_change_logs_go_on() {
        let mut table = Table::new(TableId(1), "people".parse().unwrap(), vec![vec![NodeId(1)]]);
        assert!(table.split(0, 100) && table.split(4097, 200));
        let all = stream_shards(&table);
        assert_eq!(all, [0, 4096, 4097, 12290, 12291].into());
        assert_eq!(
            [0, 12291].map(|it| parent_among(&all, it)),
            [None, Some(4097)]
        );

        let recovered = table.shard(12290).unwrap().recovered(NodeId(1), 0);
        let new = recovered.number;
        table.place(recovered);
        let all = stream_shards(&table);
        assert_eq!(all, [0, 4096, 12291, new].into());
        assert_eq!(
            [new, 12291].map(|it| parent_among(&all, it)),
            [None, Some(0)]
        );
    }

    #[test]
    fn at_most_100_streams_can_be_requested() {
        for (request, is_valid) in [(r#"{"Limit":100}"#, true), (r#"{"Limit":101}"#, false)] {
            let request = Json::parse(request.as_bytes()).unwrap();
            assert_eq!(ListStreams::parse(&request).is_ok(), is_valid);
        }
    }
}
