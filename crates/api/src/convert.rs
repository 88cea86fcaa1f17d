//! Conversions between messages and the types of `model`. Conversions of incoming messages check
//! every limit; the error names the field.

use std::time::Duration;

use bytes::Bytes;
use model::{
    Condition, EncodedCommand, Key, Lsn, NodeId, Operation, Participant, Read, Refusal, RequestId,
    Response, TableId, TableName, TableState, Timestamp, TransactionId, Undecided, Voucher, limits,
};

use crate::{Error, Reason, internal, v1};

/// Checks a table name from a request. `field` is the name of the request's field.
pub fn table_name(field: &str, name: &str) -> Result<TableName, Error> {
    name.parse().map_err(|error| Error::invalid(field, error))
}

/// Checks a key from a request.
pub fn key(bytes: Bytes) -> Result<Key, Error> {
    Key::new(bytes).map_err(|error| Error::invalid("key", error))
}

/// Checks a value from a request.
pub fn value(bytes: Bytes) -> Result<Bytes, Error> {
    if bytes.len() > limits::MAX_VALUE_BYTES {
        let message = format!(
            "a value has at most {} bytes, this one has {}",
            limits::MAX_VALUE_BYTES,
            bytes.len()
        );
        return Err(Error::invalid("value", message));
    }
    Ok(bytes)
}

/// Checks the number of shards in a request.
pub fn shard_count(shards: u32) -> Result<u32, Error> {
    if (1..=limits::MAX_SHARDS).contains(&shards) {
        return Ok(shards);
    }
    let message = format!(
        "a table has 1 to {} shards, not {shards}",
        limits::MAX_SHARDS
    );
    Err(Error::invalid("shards", message))
}

/// Checks the number of items in a batch.
pub fn batch_len(field: &str, items: usize) -> Result<(), Error> {
    if (1..=limits::MAX_BATCH_ITEMS).contains(&items) {
        return Ok(());
    }
    let message = format!(
        "a batch has 1 to {} items, not {items}",
        limits::MAX_BATCH_ITEMS
    );
    Err(Error::invalid(field, message))
}

/// Reads a condition from a request. A missing one means [`Condition::Always`].
pub fn condition(condition: Option<&v1::Condition>) -> Condition {
    use v1::condition::Kind;
    match condition.and_then(|condition| condition.kind.as_ref()) {
        None => Condition::Always,
        Some(Kind::Exists(_)) => Condition::Exists,
        Some(Kind::NotExists(_)) => Condition::NotExists,
        Some(Kind::VersionIs(version)) => Condition::VersionIs(*version),
    }
}

/// Converts a condition for a request. Fails for programs, which this protocol does not have.
pub fn condition_message(condition: &Condition) -> Result<Option<v1::Condition>, Error> {
    use v1::condition::{Exists, Kind, NotExists};
    let kind = match condition {
        Condition::Always => return Ok(None),
        Condition::Exists => Kind::Exists(Exists {}),
        Condition::NotExists => Kind::NotExists(NotExists {}),
        Condition::VersionIs(version) => Kind::VersionIs(*version),
        Condition::Holds(_) => {
            let message = "only DynamoDB's protocol has conditions on attributes";
            return Err(Error::invalid("condition", message));
        }
    };
    Ok(Some(v1::Condition { kind: Some(kind) }))
}

/// Decodes a transaction's id: 16 bytes, big-endian.
pub fn transaction_id(bytes: &[u8]) -> Result<TransactionId, Error> {
    let bytes = <[u8; 16]>::try_from(bytes);
    let id = bytes.map(|bytes| TransactionId(u128::from_be_bytes(bytes)));
    id.map_err(|_| Error::invalid("transaction", "a transaction's id has 16 bytes"))
}

/// Encodes a transaction's id; the inverse of [`transaction_id`].
pub fn transaction_bytes(id: TransactionId) -> Bytes {
    Bytes::copy_from_slice(&id.0.to_be_bytes())
}

impl From<Operation> for internal::operation::Kind {
    fn from(operation: Operation) -> Self {
        Self::from(&operation)
    }
}

impl From<&Operation> for internal::operation::Kind {
    fn from(operation: &Operation) -> Self {
        match operation {
            Operation::Read(read) => Self::Read(read.encode()),
            Operation::Command(command) => Self::Command(command.bytes().clone()),
        }
    }
}

impl From<Voucher> for internal::operation::Shortcut {
    fn from(voucher: Voucher) -> Self {
        Self::Voucher(internal::Voucher {
            replica: voucher.replica,
            term: voucher.term,
            node: voucher.node.0,
            incarnation: voucher.incarnation,
        })
    }
}

impl internal::Operation {
    /// The size of the encoded operation in bytes, without the message around it.
    pub fn content_bytes(&self) -> usize {
        use internal::operation::Kind;
        match &self.kind {
            Some(Kind::Read(bytes) | Kind::Command(bytes)) => bytes.len(),
            None => 0,
        }
    }
}

/// Reads an operation from a message of a router or another data node.
pub fn operation(kind: Option<internal::operation::Kind>) -> Result<Operation, Error> {
    use internal::operation::Kind;
    let operation = match kind {
        None => return Err(Error::invalid("kind", "no operation is named")),
        Some(Kind::Read(bytes)) => Read::decode(&bytes).map(Operation::Read),
        Some(Kind::Command(bytes)) => EncodedCommand::decode(bytes).map(Operation::Command),
    };
    operation.map_err(|error| Error::invalid("kind", error))
}

/// Creates the message with the result of an operation.
pub fn result_message(
    correlation: u64,
    leader: Option<NodeId>,
    answer: Result<Response, Error>,
) -> internal::OperationResult {
    use internal::operation_result::Kind;
    internal::OperationResult {
        correlation,
        leader: leader.map_or(0, |node| node.0),
        demand: 0,
        index: 0,
        kind: Some(match answer {
            Ok(response) => Kind::Response(response.encode()),
            Err(error) => Kind::Failure(error.into()),
        }),
    }
}

/// Reads a result from a message. A kind that this version does not know counts as an unknown
/// outcome.
pub fn answer(kind: Option<internal::operation_result::Kind>) -> Result<Response, Error> {
    use internal::operation_result::Kind;
    match kind {
        Some(Kind::Response(bytes)) => Response::decode(&bytes).map_err(|error| {
            Error::outcome_unknown(format_args!("the data node's answer {error}"))
        }),
        Some(Kind::Failure(failure)) => Err(failure.into()),
        None => Err(Error::outcome_unknown("the data node's answer is empty")),
    }
}

impl From<Refusal> for Error {
    /// Converts a shard's refusal to the error that the caller gets.
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Expired => Self::outcome_unknown(
                "the write's request_id is older than what the shard remembers",
            ),
            Refusal::Ahead => Self::new(
                Reason::Overloaded,
                "the shard has too many writes that were issued ahead of its leader's clock; set the clocks; retry later",
            )
            .retry_after(Duration::from_millis(50)),
            Refusal::Sealed => Self::new(Reason::TableNotFound, "the table is being deleted"),
            Refusal::TransactionConflict(transaction) => Self::new(
                Reason::TransactionConflict,
                "the item is part of a transaction that is not decided yet; retry",
            )
            .with("transaction", transaction),
            Refusal::ConditionFailed(None) => Self::new(
                Reason::ConditionFailed,
                "the condition does not hold: there is no such item",
            ),
            Refusal::ConditionFailed(Some(Lsn(version))) => Self::new(
                Reason::ConditionFailed,
                format!("the condition does not hold: the item has version {version}"),
            )
            .with("version", version),
            Refusal::Behind { .. } => Self::new(
                Reason::NoLeader,
                "the replica is catching up, or hears of no leader; retry",
            ),
            Refusal::EntryFull => Self::new(
                Reason::Overloaded,
                "too many updates of large items at a time; retry later",
            )
            .retry_after(Duration::from_millis(50)),
        }
    }
}

impl From<Participant> for internal::Participant {
    fn from(participant: Participant) -> Self {
        Self {
            table: participant.table.0,
            partition_key: participant.key.partition,
            sort_key: participant.key.sort,
        }
    }
}

impl TryFrom<internal::Participant> for Participant {
    type Error = Error;

    fn try_from(participant: internal::Participant) -> Result<Self, Error> {
        let key = Key {
            partition: participant.partition_key,
            sort: participant.sort_key,
        };
        key.check().map_err(|error| Error::invalid("key", error))?;
        Ok(Self {
            table: TableId(participant.table),
            key,
        })
    }
}

impl TryFrom<internal::UndecidedTransaction> for Undecided {
    type Error = Error;

    fn try_from(told: internal::UndecidedTransaction) -> Result<Self, Error> {
        let participants = told.participants.into_iter().map(TryInto::try_into);
        Ok(Self {
            transaction: transaction_id(&told.transaction)?,
            timestamp: Timestamp(told.timestamp),
            participants: participants.collect::<Result<_, _>>()?,
        })
    }
}

impl From<v1::RequestId> for RequestId {
    fn from(id: v1::RequestId) -> Self {
        Self {
            issued_millis: id.issued_at_millis,
            client: id.client_id,
            sequence: id.sequence,
        }
    }
}

impl From<RequestId> for v1::RequestId {
    fn from(id: RequestId) -> Self {
        Self {
            client_id: id.client,
            sequence: id.sequence,
            issued_at_millis: id.issued_millis,
        }
    }
}

impl From<TableState> for v1::TableState {
    fn from(state: TableState) -> Self {
        match state {
            TableState::Creating => Self::Creating,
            TableState::Available => Self::Available,
            TableState::Deleting => Self::Deleting,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_and_ids_survive_the_wire() {
        for there in [
            Condition::Always,
            Condition::Exists,
            Condition::NotExists,
            Condition::VersionIs(0),
        ] {
            let message = condition_message(&there).unwrap();
            assert_eq!(condition(message.as_ref()), there);
        }
        let id = TransactionId(7 << 100);
        assert_eq!(transaction_id(&transaction_bytes(id)), Ok(id));
        assert!(transaction_id(&[0; 15]).is_err());
    }

    #[test]
    fn what_is_outside_of_the_limits_is_refused_with_its_field() {
        let field = |error: Error| error.metadata["field"].clone();
        assert_eq!(field(table_name("table", "a b").unwrap_err()), "table");
        assert_eq!(field(key(Bytes::new()).unwrap_err()), "key");
        assert_eq!(field(key(Bytes::from(vec![0; 2049])).unwrap_err()), "key");
        assert!(value(Bytes::from(vec![0; limits::MAX_VALUE_BYTES])).is_ok());
        assert_eq!(
            field(value(Bytes::from(vec![0; limits::MAX_VALUE_BYTES + 1])).unwrap_err()),
            "value"
        );
        assert_eq!(field(shard_count(0).unwrap_err()), "shards");
        assert_eq!(field(shard_count(4097).unwrap_err()), "shards");
        assert!(shard_count(4096).is_ok());
        assert_eq!(field(batch_len("items", 0).unwrap_err()), "items");
        assert_eq!(field(batch_len("items", 101).unwrap_err()), "items");
        assert!(batch_len("items", 100).is_ok());
    }
}
