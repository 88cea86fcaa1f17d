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
    pub fn of_changes(
        settings: &Settings,
        table: &Table,
        stream: &Stream,
        shard: u32,
        changes: Vec<(u64, Change)>,
    ) -> Result<Vec<Self>, Error> {
        let name = settings.stream()?;
        let arn = &settings.stream_arn;
        let records = changes.into_iter().filter_map(|(position, change)| {
            let (key_hash, millis) = (change.key.whole_hash(), change.millis);
            let json = name.event_record(arn, table, stream, shard, position, change);
            settings.filters.pass(&json).then(|| Self {
                position,
                key_hash,
                millis,
                // Spare capacity would escape the bound on memory.
                json: json.into_boxed_slice().into(),
            })
        });
        Ok(records.collect())
    }

    /// Its size in an event, with a comma.
    pub(crate) fn bytes(&self) -> usize {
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
        };
        let removal = |cause| Change {
            millis: 0,
            cause,
            key: Key::new("k".into()).unwrap(),
            old: Some(Bytes::new()),
            new: None,
        };
        let changes = vec![(1, removal(Cause::Write)), (2, removal(Cause::Expiry))];
        let records = Record::of_changes(&settings, &table, &stream, 0, changes).unwrap();
        assert_eq!((records.len(), records[0].position), (1, 2));
        let event: Value = serde_json::from_slice(&event(&records)).unwrap();
        assert_eq!(event["Records"][0]["eventSourceARN"], arn);
    }
}
