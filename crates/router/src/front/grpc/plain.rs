//! Plain values: items with the binary attributes `key` and `value`.
//!
//! DynamoDB's protocol reads and writes the same items. A value that was written there as a string
//! is returned as its bytes.

use std::sync::LazyLock;

use ::dynamodb::access::Right;
use ::dynamodb::permission::Need;
use api::{Error, convert, v1};
use bytes::Bytes;
use items::encoded::View;
use items::{EncodedItem, KeySchema, Value, ValueRef};
use model::{Action, Key, TableName, VersionedValue, Write};

use crate::core::database::Database;
use crate::core::database::call::Call;
use crate::core::database::gate::TableRef;

/// The attribute with the value.
const VALUE: &str = "value";
/// The attribute with the time at which a plain value expires.
pub(super) const EXPIRES: &str = "expires";

static SCHEMA: LazyLock<KeySchema> = LazyLock::new(KeySchema::plain);

/// Asks the caller's policies, if it has some. `need` gets the table.
pub(super) async fn judge(
    database: &Database,
    call: Call<'_>,
    name: &str,
    need: impl FnOnce(TableName) -> Need,
) -> Result<(), Error> {
    let needs = || Ok(vec![need(convert::table_name("table", name)?)]);
    database.judge(call, needs).await
}

/// Opens a table for plain values.
pub(super) fn open<'a>(
    database: &Database,
    call: Call<'_>,
    name: &'a str,
    right: Right,
) -> Result<TableRef<'a>, Error> {
    database.open_as(call, name, &SCHEMA, right)
}

/// The results of a batch. Each item that is not `settled` gets the next of `results`.
pub(super) fn merge<T>(
    settled: Vec<Option<T>>,
    mut results: impl Iterator<Item = T>,
) -> impl Iterator<Item = T> {
    settled
        .into_iter()
        .filter_map(move |it| it.or_else(|| results.next()))
}

/// The write of a put.
pub(super) fn put(
    key: Bytes,
    value: &Bytes,
    expires: u64,
    condition: Option<&v1::Condition>,
) -> Result<Write, Error> {
    let key = convert::key(key)?;
    convert::value(value.clone())?;
    let mut item =
        EncodedItem::of_binary(&[(&SCHEMA.partition.name, &key.partition), (VALUE, value)]);
    if expires > 0 {
        let seconds = expires
            .to_string()
            .parse()
            .map_err(|error| Error::invalid(EXPIRES, error))?;
        let mut attributes = item.decode();
        attributes.insert(EXPIRES.to_owned(), Value::N(seconds));
        item = EncodedItem::encode(&attributes);
    }
    let action = Action::Put(item.into_bytes());
    Ok(Write::new(key, action, convert::condition(condition)))
}

/// The write of a delete.
pub(super) fn delete(key: Bytes, condition: Option<&v1::Condition>) -> Result<Write, Error> {
    let key = convert::key(key)?;
    Ok(Write::new(
        key,
        Action::Delete,
        convert::condition(condition),
    ))
}

/// The value of an item.
pub(super) fn value(key: &Key, item: &VersionedValue) -> Result<VersionedValue, Error> {
    let encoded = EncodedItem::from_bytes(item.value.clone());
    let value = match encoded.get(VALUE).map(ValueRef::view) {
        Some(View::B(value)) => item.value.slice_ref(value),
        Some(View::S(value)) => item.value.slice_ref(value.as_bytes()),
        _ => {
            let message = format!(
                "the item `{}` has no attribute `value` of type B or S: read it with DynamoDB's \
                 protocol",
                key.partition.escape_ascii()
            );
            return Err(Error::invalid("key", message));
        }
    };
    Ok(VersionedValue { value, ..*item })
}
