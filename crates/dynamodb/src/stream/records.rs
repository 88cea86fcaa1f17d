//! `GetShardIterator` and `GetRecords`.

use std::time::Duration;

use items::EncodedItem;
use model::{Cause, Change, ChangePage, Consistency, LinkId, Progress, Stream, Table};
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    Mark, Proof, StreamName, TimeSearch, may_exist, number_after, parse_shard_id, sequence_number,
    shard_member, view,
};
use crate::body::{ItemJson, MAX_PAGE_JSON_BYTES, fitting, json_bytes, to_json, to_json_within};
use crate::json::Json;
use crate::{Error, Exception, backup, member};

/// How long an iterator is valid, in milliseconds.
const ITERATOR_MILLIS: u64 = 15 * 60_000;
/// How far the time of `AT_TIMESTAMP` may be ahead of the router's clock. DynamoDB takes half a
/// second, and refuses five.
const MAX_AHEAD_MILLIS: u64 = 1000;
/// The most records in a response.
const MAX_RECORDS: u32 = 1000;

/// An iterator: the stream's ARN, the shard with its link, the position after which it reads, and its time.
fn iterator(
    name: &StreamName,
    (shard, link): (u32, Option<LinkId>),
    after: Option<u64>,
    now_millis: u64,
) -> String {
    let link = link.map_or_else(String::new, |it| format!(".{}", it.millis));
    let after = after.map_or_else(|| "oldest".to_owned(), |after| after.to_string());
    format!("{}|{shard}{link}|{after}|{now_millis:020}", name.arn())
}

/// The positions after which to read, for a start at a sequence number and for a start after it.
/// `None`: the number does not belong to the shard with this id.
fn positions(number: &str, shard_id: &str) -> Option<(u64, u64)> {
    let shard = u32::from_str_radix(shard_id.rsplit('-').next()?, 16).ok()?;
    let position: u64 = number.get(..20)?.parse().ok()?;
    if sequence_number(shard, position) == number {
        return Some((position.saturating_sub(1), position));
    }
    (number_after(shard, position) == number).then_some((position, position))
}

/// The stream has no shard with the requested id.
pub fn no_such_shard() -> Error {
    let message = "Requested resource not found: Shard does not exist";
    Error::new(Exception::ResourceNotFound, message)
}

fn no_such_record() -> Error {
    Error::validation("Invalid SequenceNumber for the shard")
}

fn misplaced(member: &str, kind: &str) -> Error {
    Error::validation(format!("A {member} can't be used with {kind}"))
}

/// The reader has missed records.
pub fn trimmed() -> Error {
    let message = "The operation attempted to read past the oldest stream record in a shard.";
    Error::new(Exception::TrimmedDataAccess, message)
}

/// Where an iterator begins.
#[derive(Debug, Clone, Copy)]
enum Start {
    Oldest,
    Latest,
    After(u64),
}

/// Asks for an iterator over one shard of a stream.
#[derive(Debug, Clone)]
pub struct GetShardIterator {
    /// The stream.
    pub name: StreamName,
    shard: String,
    start: Start,
    /// The time of `AT_TIMESTAMP`. A search for it moves the start forward from the oldest record.
    millis: Option<u64>,
}

impl GetShardIterator {
    /// Reads the request.
    pub fn parse(request: &Json<'_>, now_millis: u64) -> Result<Self, Error> {
        let name = StreamName::of_request(request)?;
        member::required(request, "ShardId")?;
        let shard = shard_member(request, "ShardId")?.unwrap_or_default();
        member::required(request, "ShardIteratorType")?;
        let types = [
            "AFTER_SEQUENCE_NUMBER",
            "LATEST",
            "AT_SEQUENCE_NUMBER",
            "TRIM_HORIZON",
            "AT_TIMESTAMP",
        ];
        let kind = member::choice(request, "ShardIteratorType", &types)?.unwrap_or_default();
        let number = member::text(request, "SequenceNumber")?;
        let start = match (kind, number.map(|number| positions(number, &shard))) {
            ("TRIM_HORIZON" | "AT_TIMESTAMP", None) => Start::Oldest,
            ("LATEST", None) => Start::Latest,
            ("AT_SEQUENCE_NUMBER", Some(Some((before, _)))) => Start::After(before),
            ("AFTER_SEQUENCE_NUMBER", Some(Some((_, after)))) => Start::After(after),
            (_, Some(None)) => return Err(no_such_record()),
            (_, Some(_)) => return Err(misplaced("SequenceNumber", kind)),
            (_, None) => return Err(Error::invalid_value("SequenceNumber cannot be null")),
        };
        match (
            kind == "AT_TIMESTAMP",
            backup::millis(request, "Timestamp")?,
        ) {
            (true, None) => Err(Error::invalid_value("Timestamp cannot be null")),
            (true, Some(millis)) if millis.saturating_sub(now_millis) > MAX_AHEAD_MILLIS => {
                Err(Error::invalid_value("Timestamp cannot be in the future"))
            }
            (false, Some(_)) => Err(misplaced("Timestamp", kind)),
            (_, millis) => Ok(Self {
                name,
                shard,
                start,
                millis,
            }),
        }
    }

    /// This operation's error for an error in finding the stream.
    pub fn explain(error: Error) -> Error {
        if error.exception != Exception::ResourceNotFound {
            return error;
        }
        Error::new(
            error.exception,
            "Requested resource not found: Stream does not exist",
        )
    }

    /// How long the router waits before the search, if the time is still to come. An iterator has
    /// only a position, so it would otherwise return the records from now until that time.
    pub fn delay(&self, now_millis: u64) -> Option<Duration> {
        let ahead = self.millis?.saturating_sub(now_millis);
        (ahead > 0).then(|| Duration::from_millis(ahead.min(MAX_AHEAD_MILLIS)))
    }

    /// The search that an iterator at a time needs before its response.
    pub fn search(&self, stream: &Stream, progress: &Progress) -> Option<TimeSearch> {
        let range = progress.stream(stream.id)?;
        let (after, last) = (
            range.after.max(progress.trimmed),
            range.last.unwrap_or(progress.last),
        );
        Some(TimeSearch::new(self.millis?, after, last))
    }

    /// Takes the result of that search.
    pub fn start_at(&mut self, search: &TimeSearch) {
        self.start = search.older.map_or(Start::Oldest, Start::After);
    }

    /// The number of the shard, and the link if the id names one.
    pub fn shard(&self, table: &Table, stream: &Stream) -> Result<(u32, Option<LinkId>), Error> {
        let found = parse_shard_id(stream, &self.shard).filter(|it| may_exist(table, it.0));
        found.ok_or_else(no_such_shard)
    }

    /// The start, if changes after it were trimmed. Only the shard knows whether any was a record.
    pub fn trimmed_start(&self, stream: &Stream, progress: &Progress) -> Option<u64> {
        let (Start::After(after), range) = (self.start, progress.stream(stream.id)?) else {
            return None;
        };
        (after.max(range.after) < range.before_oldest(progress.trimmed)).then_some(after)
    }

    /// The response, from the present progress of the shard or link.
    pub fn response(
        &self,
        stream: &Stream,
        (shard, link): (u32, Option<LinkId>),
        progress: &Progress,
        now_millis: u64,
    ) -> Result<String, Error> {
        let range = progress.stream(stream.id);
        let last = range.and_then(|range| range.last).unwrap_or(progress.last);
        let after = match self.start {
            Start::Oldest => None,
            Start::Latest => Some(last),
            // A whole shard without records names the position after its end as its last one.
            Start::After(after) if after > last + u64::from(link.is_none()) => {
                return Err(no_such_record());
            }
            Start::After(after) => Some(after),
        };
        let iterator = iterator(&self.name, (shard, link), after, now_millis);
        Ok(json!({ "ShardIterator": iterator }).to_string())
    }
}

/// Reads the next records of an iterator.
#[derive(Debug, Clone)]
pub struct GetRecords {
    /// The stream.
    pub name: StreamName,
    /// The number of the shard.
    pub shard: u32,
    /// It reads only this part of the shard.
    pub link: Option<LinkId>,
    /// The records follow this position. `None`: they begin with the oldest.
    pub after: Option<u64>,
    /// The maximum number of records.
    pub limit: u32,
    /// Our own member `ConsistentRead`. Without it, the response has only DynamoDB's members.
    pub consistency: Option<Consistency>,
    /// The proof that this request continues.
    pub mark: Option<Mark>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Record<'a> {
    aws_region: &'a str,
    dynamodb: StreamRecord,
    #[serde(rename = "eventID")]
    event_id: String,
    event_name: &'static str,
    event_source: &'static str,
    #[serde(rename = "eventSourceARN", skip_serializing_if = "Option::is_none")]
    event_source_arn: Option<&'a str>,
    event_version: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    user_identity: Option<Value>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct StreamRecord {
    approximate_creation_date_time: u64,
    keys: ItemJson,
    #[serde(skip_serializing_if = "Option::is_none")]
    new_image: Option<ItemJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    old_image: Option<ItemJson>,
    sequence_number: String,
    size_bytes: usize,
    stream_view_type: &'static str,
}

impl GetRecords {
    /// Reads the request.
    pub fn parse(request: &Json<'_>, now_millis: u64) -> Result<Self, Error> {
        let iterator = member::required(request, "ShardIterator")?.as_str()?;
        let limit = member::integer(request, "Limit", 1..=MAX_RECORDS)?.unwrap_or(MAX_RECORDS);
        let consistent = request
            .get("ConsistentRead")
            .map(Json::as_bool)
            .transpose()?;
        let mark = member::text(request, "Mark")?;
        if mark.is_some() && consistent != Some(true) {
            return Err(Error::validation("A Mark needs ConsistentRead to be true"));
        }
        let parse = || {
            let [arn, shard, after, millis] = iterator.split('|').collect::<Vec<_>>()[..] else {
                return None;
            };
            let mut parts = shard.splitn(2, '.');
            let shard = parts.next()?.parse().ok()?;
            let born = parts.next().map(str::parse).transpose().ok()?;
            let request = Self {
                name: StreamName::parse(arn)?,
                shard,
                link: born.map(|millis| LinkId { millis, shard }),
                after: (after != "oldest")
                    .then(|| after.parse())
                    .transpose()
                    .ok()?,
                limit,
                consistency: consistent.map(Consistency::strong_if),
                mark: None,
            };
            // An iterator that was cut off must not pass for an old one.
            Some((
                request,
                millis.parse::<u64>().ok().filter(|_| millis.len() == 20)?,
            ))
        };
        let (mut request, millis) =
            parse().ok_or_else(|| Error::validation("Invalid ShardIterator"))?;
        if now_millis.saturating_sub(millis) > ITERATOR_MILLIS {
            let message = "The shard iterator has expired: get a new one with GetShardIterator";
            return Err(Error::new(Exception::ExpiredIterator, message));
        }
        if let Some(text) = mark {
            let invalid = || Error::validation("Invalid Mark for the shard: begin without one");
            let mark = Mark::decode(text, &request.name, request.shard);
            request.mark = Some(mark.ok_or_else(invalid)?);
        }
        Ok(request)
    }

    /// Fails if the table can't have the iterator's shard. It may have been recovered since.
    pub fn check_shard(&self, table: &Table, stream: &Stream) -> Result<(), Error> {
        (may_exist(table, self.shard) && (self.link.is_none() || stream.shard_age_millis.is_some()))
            .then_some(())
            .ok_or_else(no_such_shard)
    }

    /// The response. It ends before the page does if its JSON would be too long.
    pub fn response(
        &self,
        table: &Table,
        stream: &Stream,
        mut page: ChangePage,
        proof: Option<&Proof>,
        now_millis: u64,
    ) -> Result<Vec<u8>, Error> {
        #[derive(Serialize)]
        #[serde(rename_all = "PascalCase")]
        struct Response<'a> {
            #[serde(skip_serializing_if = "Option::is_none")]
            caught_up: Option<bool>,
            #[serde(skip_serializing_if = "Option::is_none")]
            last_sequence_number: Option<String>,
            #[serde(skip_serializing_if = "Option::is_none")]
            mark: Option<String>,
            #[serde(skip_serializing_if = "Option::is_none")]
            next_shard_iterator: Option<String>,
            records: Vec<Record<'a>>,
        }

        if page.is_trimmed {
            return Err(trimmed());
        }
        let write = |page: &ChangePage, proof: Option<&Proof>, most| {
            let next = iterator(&self.name, (self.shard, self.link), page.after, now_millis);
            let record = |(at, change)| self.name.record(table, stream, self.shard, at, change);
            let reached = self.consistency.and(page.after);
            let response = Response {
                caught_up: proof.map(|it| *it == Proof::CaughtUp),
                last_sequence_number: reached.map(|it| number_after(self.shard, it)),
                mark: match proof {
                    Some(Proof::Pending(mark)) => Some(mark.encode(&self.name, self.shard)),
                    _ => None,
                },
                next_shard_iterator: (!page.is_last).then_some(next),
                records: page.changes.iter().cloned().map(record).collect(),
            };
            to_json_within(&response, [], most)
        };
        if let Some(body) = write(&page, proof, MAX_PAGE_JSON_BYTES) {
            return Ok(body);
        }
        let length = |it: &Change| it.old.iter().chain(&it.new).map(|it| json_bytes(it)).sum();
        // The other half is for the rest of the records.
        let count = fitting(
            page.changes.iter().map(|it| length(&it.1)),
            MAX_PAGE_JSON_BYTES / 2,
        );
        let mut proof = proof.cloned();
        if count < page.changes.len() {
            if proof == Some(Proof::CaughtUp) {
                proof = page.after.map(Mark::Position).map(Proof::Pending);
            }
            page.changes.truncate(count);
            (page.after, page.is_last) = (page.changes.last().map(|it| it.0), false);
        }
        Ok(write(&page, proof.as_ref(), usize::MAX).unwrap_or_default())
    }
}

impl StreamName {
    /// A record's JSON in a Lambda event. It repeats `arn`, the trigger's name for the stream.
    pub fn event_record(
        &self,
        arn: &str,
        table: &Table,
        stream: &Stream,
        shard: u32,
        position: u64,
        change: Change,
    ) -> Vec<u8> {
        let mut record = self.record(table, stream, shard, position, change);
        record.event_source_arn = Some(arn);
        if let Some(identity) = &mut record.user_identity {
            // Unlike `GetRecords`, Lambda begins these names in lower case.
            *identity = json!({"principalId": "dynamodb.amazonaws.com", "type": "Service"});
        }
        to_json(&record)
    }

    fn record(
        &self,
        table: &Table,
        stream: &Stream,
        shard: u32,
        position: u64,
        change: Change,
    ) -> Record<'_> {
        let Change { key, old, new, .. } = change;
        let event_name = match (&old, &new) {
            (None, _) => "INSERT",
            (_, None) => "REMOVE",
            _ => "MODIFY",
        };
        let keys = table
            .settings
            .schema
            .item(&key.partition, &key.sort)
            .unwrap_or_default();
        let old = old
            .filter(|_| stream.old_image)
            .map(EncodedItem::from_bytes);
        let new = new
            .filter(|_| stream.new_image)
            .map(EncodedItem::from_bytes);
        let size_bytes = old
            .iter()
            .chain(&new)
            .chain([&keys])
            .map(EncodedItem::size)
            .sum();
        let service = || json!({"PrincipalId": "dynamodb.amazonaws.com", "Type": "Service"});
        Record {
            aws_region: &self.region,
            dynamodb: StreamRecord {
                approximate_creation_date_time: change.millis / 1000,
                keys: ItemJson(keys),
                new_image: new.map(ItemJson),
                old_image: old.map(ItemJson),
                sequence_number: sequence_number(shard, position),
                size_bytes,
                stream_view_type: view(stream),
            },
            event_id: format!("{:08x}{shard:08x}{position:016x}", table.id.0 >> 32),
            event_name,
            event_source: "aws:dynamodb",
            event_source_arn: None,
            event_version: "1.1",
            user_identity: (change.cause == Cause::Expiry).then(service),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_whose_json_is_cut_neither_ends_its_shard_nor_proves_anything() {
        let table = Table::new(model::TableId(1), "abc".parse().unwrap(), Vec::new());
        let stream = Stream {
            id: 1,
            old_image: false,
            new_image: true,
            disabled: None,
            shard_age_millis: None,
        };
        let name = StreamName::of(&table, &stream, crate::Region::default());
        let parse = |iterator: Value, mark: Value| {
            let request = json!({"ShardIterator": iterator, "ConsistentRead": true, "Mark": mark});
            GetRecords::parse(&Json::parse(request.to_string().as_bytes()).unwrap(), 0).unwrap()
        };
        let change = Change {
            millis: 0,
            cause: Cause::Write,
            key: model::Key::new("k".into()).unwrap(),
            old: None,
            new: Some(crate::body::tests::tiny_numbers(4).into_bytes()),
        };
        let page = ChangePage {
            changes: (1..=4).map(|at| (at, change.clone())).collect(),
            after: Some(4),
            is_last: true,
            is_trimmed: false,
        };
        let get = parse(iterator(&name, (0, None), None, 0).into(), Value::Null);
        let body = get.response(&table, &stream, page, Some(&Proof::CaughtUp), 0);
        let mut body: Value = serde_json::from_slice(&body.unwrap()).unwrap();
        assert_eq!(body["Records"].as_array().unwrap().len(), 1);
        assert_eq!(body["CaughtUp"], false);
        let next = parse(body["NextShardIterator"].take(), body["Mark"].take());
        assert_eq!((next.after, next.mark), (Some(1), Some(Mark::Position(4))));
    }

    #[test]
    fn an_iterator_waits_for_a_time_that_is_slightly_ahead() {
        let arn = "arn:aws:dynamodb:local:000000000000:table/abc/stream/2026-01-01T00:00:00.000";
        for (seconds, expected) in [
            (99.0, Ok(None)),
            (100.0, Ok(None)),
            (100.5, Ok(Some(500))),
            (101.0, Ok(Some(1000))),
            (
                105.0,
                Err(Error::invalid_value("Timestamp cannot be in the future")),
            ),
        ] {
            let request = json!({
                "StreamArn": arn, "ShardId": "shardId-00000000000000000001-00000000",
                "ShardIteratorType": "AT_TIMESTAMP", "Timestamp": seconds,
            });
            let body = request.to_string();
            let get = GetShardIterator::parse(&Json::parse(body.as_bytes()).unwrap(), 100_000);
            let delay = get.map(|it| it.delay(100_000).map(|it| it.as_millis()));
            assert_eq!(delay, expected, "{seconds}");
        }
    }

    #[test]
    fn a_shard_starts_between_two_records() {
        for shard in [0, 7, u32::MAX] {
            let id = format!("shardId-00000000000000000001-{shard:08x}");
            let (start, first) = (number_after(shard, 4), sequence_number(shard, 5));
            assert_eq!(start.len(), first.len());
            assert!(sequence_number(shard, 4) < start && start < first);
            assert_eq!(positions(&start, &id), Some((4, 4)));
            assert_eq!(positions(&first, &id), Some((4, 5)));
            assert_eq!(positions(&number_after(1, 4), &id), None);
        }
    }
}
