//! Tables whose items have attributes. The commands for plain values use this if a table turns out
//! to be one. Items are printed as DynamoDB's JSON.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use client::{Client, Reason};
use serde_json::{Value, json};

use super::Context;
use super::call::{Call, Operation};
use crate::failure::Failure;

/// The key attributes of a table.
pub(super) struct ItemTable {
    name: String,
    /// Name and type: the partition key, and the sort key if there is one.
    keys: Vec<(String, String)>,
}

impl ItemTable {
    /// Reads the key attributes of a table.
    pub(super) async fn describe(client: &Client, table: &str) -> Result<Self, Failure> {
        let request = json!({ "TableName": table });
        let description = Call::new(client, Operation::DescribeTable, &request).await?;
        Ok(Self::of(table, &description))
    }

    /// Takes the key attributes from the answer of `DescribeTable`.
    pub(super) fn of(table: &str, description: &Value) -> Self {
        let text = |value: &Value, member: &str| value[member].as_str().unwrap_or("").to_owned();
        let list = |member: &str| description["Table"][member].as_array().cloned();
        let types = list("AttributeDefinitions").unwrap_or_default();
        let keys = list("KeySchema").unwrap_or_default();
        let keys = keys.iter().map(|key| {
            let name = text(key, "AttributeName");
            let found = types.iter().find(|one| text(one, "AttributeName") == name);
            let kind = found.map(|found| text(found, "AttributeType"));
            (name, kind.unwrap_or_default())
        });
        Self {
            name: table.to_owned(),
            keys: keys.collect(),
        }
    }

    /// The table, if the error of a command for plain values means that its items have attributes.
    /// Otherwise returns the error.
    pub(super) async fn instead_of(
        error: client::Error,
        context: &Context,
        table: &str,
    ) -> Result<Self, Failure> {
        if error.reason() != Some(Reason::InvalidRequest) {
            return Err(error.into());
        }
        match Self::describe(&context.client, table).await {
            Ok(found) if !found.has_plain_values() => Ok(found),
            _ => Err(error.into()),
        }
    }

    pub(super) fn into_key_names(self) -> Vec<String> {
        self.keys.into_iter().map(|(name, _)| name).collect()
    }

    fn has_plain_values(&self) -> bool {
        matches!(&self.keys[..], [(name, kind)] if name == "key" && kind == "B")
    }

    /// The key of an item from the words of a command line.
    pub(super) fn key(&self, partition: &[u8], sort: Option<&[u8]>) -> Result<Value, Failure> {
        let parts: Vec<&[u8]> = std::iter::once(partition).chain(sort).collect();
        if parts.len() > self.keys.len() {
            return Err(no_sort_keys(&self.name));
        }
        if parts.len() < self.keys.len() {
            let names: Vec<_> = self.keys.iter().map(|(name, _)| name.as_str()).collect();
            return Err(Failure::usage(format!(
                "a key of table {} consists of {}: give the second one with --sort-key",
                self.name,
                names.join(" and ")
            )));
        }
        let attributes = self.keys.iter().zip(parts).map(|((name, kind), part)| {
            let text = if kind == "B" {
                STANDARD.encode(part)
            } else {
                String::from_utf8_lossy(part).into_owned()
            };
            (name.clone(), json!({ kind.as_str(): text }))
        });
        Ok(Value::Object(attributes.collect()))
    }

    /// Reads a page after this key. Returns the items, and the key after which the next page
    /// starts.
    pub(super) async fn page(
        &self,
        context: &Context,
        after: Option<&Value>,
        limit: Option<u32>,
        consistent: bool,
    ) -> Result<(Vec<Value>, Option<Value>), Failure> {
        let mut request = json!({ "TableName": self.name, "ConsistentRead": consistent });
        if let Some(after) = after {
            request["ExclusiveStartKey"] = after.clone();
        }
        if let Some(limit) = limit {
            request["Limit"] = limit.into();
        }
        let call = Call::new(&context.client, Operation::Scan, &request);
        let mut page = call.waiting_out(&context.throttle).await?;
        let items = match page["Items"].take() {
            Value::Array(items) => items,
            _ => Vec::new(),
        };
        let next = page["LastEvaluatedKey"].take();
        Ok((items, Some(next).filter(Value::is_object)))
    }

    /// The key attributes of an item.
    pub(super) fn key_of(&self, item: &Value) -> Value {
        let keys = self
            .keys
            .iter()
            .map(|(name, _)| (name.clone(), item[name].clone()));
        Value::Object(keys.collect())
    }
}

/// The error for a sort key that the table's items don't have.
pub(super) fn no_sort_keys(table: &str) -> Failure {
    Failure::usage(format!("table `{table}` has no sort keys"))
}

/// Parses an item or a key from the command line.
pub(super) fn parse(text: &str, what: &str) -> Result<Value, Failure> {
    let parsed: Result<Value, _> = serde_json::from_str(text);
    match parsed {
        Ok(value) => typed(value, what),
        Err(_) => Err(untyped(what)),
    }
}

/// Parses the value for a `?`.
pub(super) fn parameter(text: &str) -> Result<Value, &'static str> {
    let value = serde_json::from_str(text).ok().filter(Value::is_object);
    value.ok_or(r#"a parameter is JSON with a type, like {"S":"ada"}"#)
}

/// Checks that each attribute has a type.
pub(super) fn typed(value: Value, what: &str) -> Result<Value, Failure> {
    let attributes = value.as_object();
    if attributes.is_some_and(|attributes| attributes.values().all(Value::is_object)) {
        Ok(value)
    } else {
        Err(untyped(what))
    }
}

fn untyped(what: &str) -> Failure {
    Failure::usage(format!(
        "{what} is JSON with a type for each attribute, like {{\"id\":{{\"S\":\"ada\"}}}}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_a_value_for_each_key_attribute() {
        let table = ItemTable {
            name: "orders".to_owned(),
            keys: vec![("id".into(), "B".into()), ("at".into(), "N".into())],
        };
        let key = table.key(b"ada", Some(b"5")).unwrap();
        assert_eq!(key, json!({ "id": { "B": "YWRh" }, "at": { "N": "5" } }));
        assert_eq!(table.key(b"ada", None).unwrap_err().exit, 2);
        let item = json!({ "id": { "B": "YWRh" }, "at": { "N": "5" }, "x": { "S": "y" } });
        assert_eq!(table.key_of(&item), key);
    }

    #[test]
    fn an_item_is_an_object_whose_attributes_have_types() {
        assert!(parse(r#"{"id":{"S":"ada"}}"#, "an item").is_ok());
        for text in ["", "1", "[]", "{", r#"{"id":"ada"}"#] {
            assert_eq!(parse(text, "an item").unwrap_err().exit, 2);
        }
    }
}
