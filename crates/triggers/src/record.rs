//! Records, and the event that carries them. A record's JSON is made once, and shared by retries.

use bytes::Bytes;
use model::{Change, Stream, Table};

use crate::{Error, Settings};

const EVENT_START: &[u8] = br#"{"Records":["#;
const EVENT_END: &[u8] = b"]}";
/// What the records may take of an event's 6 MiB.
pub(crate) const MAX_BATCH_BYTES: usize = (6 << 20) - EVENT_START.len() - EVENT_END.len();

/// A change as a function gets it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// Its position in the shard's change log.
    pub position: u64,
    /// The hash of the item's key. Records with the same hash keep their order.
    pub key_hash: u64,
    /// When the item was changed.
    pub millis: u64,
    /// An element of the event's `Records`.
    pub json: Bytes,
}

impl Record {
    /// The records of those changes that pass the trigger's filters. This is a long computation.
    ///
    /// It ends once they fill `room` bytes. Then it also returns the position of the next change.
    pub fn of_changes(
        settings: &Settings,
        table: &Table,
        stream: &Stream,
        shard: u32,
        (changes, mut room): (Vec<(u64, Change)>, usize),
    ) -> Result<(Vec<Self>, Option<u64>), Error> {
        let name = settings.stream()?;
        let arn = &settings.stream_arn;
        let mut records = Vec::new();
        for (position, change) in changes {
            if room == 0 {
                return Ok((records, Some(position)));
            }
            let (key_hash, millis) = (change.key.whole_hash(), change.millis);
            let json = name.event_record(arn, table, stream, shard, position, change);
            if settings.filters.pass(&json) {
                let record = Self {
                    position,
                    key_hash,
                    millis,
                    // Spare capacity would escape the bound on memory.
                    json: json.into_boxed_slice().into(),
                };
                room = room.saturating_sub(record.bytes());
                records.push(record);
            }
        }
        Ok((records, None))
    }

    /// Its size in an event, with a comma.
    pub fn bytes(&self) -> usize {
        self.json.len() + 1
    }
}

pub(crate) fn event(records: &[Record]) -> Bytes {
    let bytes: usize = records.iter().map(Record::bytes).sum();
    let mut event = Vec::with_capacity(EVENT_START.len() + bytes + EVENT_END.len());
    event.extend_from_slice(EVENT_START);
    for (index, record) in records.iter().enumerate() {
        if index > 0 {
            event.push(b',');
        }
        event.extend_from_slice(&record.json);
    }
    event.extend_from_slice(EVENT_END);
    event.into()
}

#[cfg(test)]
mod tests {
    use model::{Cause, Key, TableId};
    use serde_json::Value;

    use super::*;
    use crate::Start;

    #[test]
    fn lambdas_filter_for_expired_items_finds_them() {
        let arn = "arn:aws:dynamodb:eu-west-1:1:table/abc/stream/1970-01-01T00:00:00.000";
        let pattern = r#"{"userIdentity":
            {"type": ["Service"], "principalId": ["dynamodb.amazonaws.com"]}}"#;
        let mut settings = Settings::new(arn, "f", Start::Latest);
        settings.filters = vec![pattern.to_owned()].try_into().unwrap();
        let table = Table::new(TableId(1), "abc".parse().unwrap(), Vec::new());
        let stream = Stream {
            id: 0,
            old_image: false,
            new_image: false,
            disabled: None,
            shard_age_millis: None,
        };
        let removal = |cause| Change {
            millis: 0,
            cause,
            key: Key::new("k".into()).unwrap(),
            old: Some(Bytes::new()),
            new: None,
        };
        let causes = [Cause::Write, Cause::Expiry, Cause::Expiry];
        let page = |room| {
            let changes = (1..).zip(causes.map(removal)).collect();
            Record::of_changes(&settings, &table, &stream, 0, (changes, room)).unwrap()
        };
        // A page ends with the record that fills its room. Filtered ones take none.
        let cuts = [0, 1, usize::MAX].map(page).map(|it| (it.0.len(), it.1));
        assert_eq!(cuts, [(0, Some(1)), (1, Some(3)), (2, None)]);
        let (records, _) = page(1);
        assert_eq!(records[0].position, 2);
        let event: Value = serde_json::from_slice(&event(&records)).unwrap();
        assert_eq!(event["Records"][0]["eventSourceARN"], arn);
    }
}
