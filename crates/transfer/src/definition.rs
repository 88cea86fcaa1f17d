//! The definition of a table in a file.

use serde_json::{Map, Value, json};

use crate::error::quoted;
use crate::json as text;

/// No definition is longer. The limit bounds the memory of its tree.
const MAX_BYTES: usize = 256 << 10;

/// All that is needed to create a table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Definition {
    /// As in the response to `DescribeTable`.
    pub table: Value,
    /// The attribute with the time at which an item expires.
    pub expiry: Option<String>,
    /// As in the response to `ListTagsOfResource`.
    pub tags: Vec<Value>,
}

impl Definition {
    /// Reads a table's description, a request to create it, or its properties in CloudFormation.
    pub(crate) fn parse(description: &str) -> Result<Self, String> {
        let mut table = tree(description)?;
        if let Some(function) = function_in(&table) {
            return Err(format!(
                "the definition uses CloudFormation's function {}: replace it by its value",
                quoted(function)
            ));
        }
        // CloudFormation has no such switch, and allows text for all other ones.
        if let Some(Value::Object(stream)) = table.get_mut("StreamSpecification")
            && stream.contains_key("StreamViewType")
        {
            let is_enabled = stream.get("StreamEnabled").is_none_or(is_true);
            stream.insert("StreamEnabled".into(), is_enabled.into());
        }
        if let Some(protected) = table.get_mut("DeletionProtectionEnabled") {
            *protected = is_true(protected).into();
        }
        let expiry = &table["TimeToLiveSpecification"];
        let expiry = expiry["AttributeName"]
            .as_str()
            .filter(|_| is_true(&expiry["Enabled"]));
        Ok(Self {
            tags: list(&table["Tags"]).cloned().collect(),
            expiry: expiry.map(str::to_owned),
            table,
        })
    }

    /// Reads a table in a model of NoSQL Workbench, without its items.
    pub(crate) fn of_model(model: &str) -> Result<Self, String> {
        let member = |name| text::member(model, name).map_or(Ok(Value::Null), tree);
        let mut attributes = Vec::new();
        let mut table = Map::new();
        for name in ["TableName", "ProvisionedCapacitySettings"] {
            table.insert(name.into(), member(name)?);
        }
        let keys = key_schema(&member("KeyAttributes")?, &mut attributes);
        table.insert("KeySchema".into(), keys);
        let indexes = member("GlobalSecondaryIndexes")?;
        let indexes = list(&indexes).map(|index| {
            let all = json!({ "ProjectionType": "ALL" });
            json!({
                "IndexName": index["IndexName"],
                "KeySchema": key_schema(&index["KeyAttributes"], &mut attributes),
                "Projection": index.get("Projection").unwrap_or(&all),
            })
        });
        table.insert("GlobalSecondaryIndexes".into(), indexes.collect());
        table.insert("AttributeDefinitions".into(), attributes.into());
        Ok(Self {
            table: table.into(),
            ..Self::default()
        })
    }

    /// The table's name in the file.
    pub fn name(&self) -> Option<&str> {
        self.table["TableName"].as_str()
    }
}

fn is_true(value: &Value) -> bool {
    value == true
        || value
            .as_str()
            .is_some_and(|it| it.eq_ignore_ascii_case("true"))
}

/// The first function of CloudFormation in a setting that would silently count as switched off.
fn function_in(table: &Value) -> Option<&str> {
    let (expiry, stream) = (
        &table["TimeToLiveSpecification"],
        &table["StreamSpecification"],
    );
    let settings = [
        expiry,
        &expiry["AttributeName"],
        &expiry["Enabled"],
        stream,
        &table["DeletionProtectionEnabled"],
        &table["GlobalSecondaryIndexes"],
        &table["LocalSecondaryIndexes"],
        &table["VectorIndexes"],
        &table["Tags"],
    ];
    let names = settings
        .into_iter()
        .filter_map(Value::as_object)
        .flat_map(Map::keys);
    names
        .map(String::as_str)
        .find(|name| *name == "Ref" || name.starts_with("Fn::"))
}

pub(crate) fn tree(text: &str) -> Result<Value, String> {
    if text.len() > MAX_BYTES {
        return Err("the table's definition is larger than 256 KiB".to_owned());
    }
    serde_json::from_str(text).map_err(|error| format!("the definition is no JSON: {error}"))
}

/// Translates Workbench's `KeyAttributes`, and adds them to `attributes`.
fn key_schema(keys: &Value, attributes: &mut Vec<Value>) -> Value {
    let mut schema = Vec::new();
    for (member, role) in [("PartitionKey", "HASH"), ("SortKey", "RANGE")] {
        let (name, kind) = (
            &keys[member]["AttributeName"],
            &keys[member]["AttributeType"],
        );
        if name.is_string() {
            schema.push(json!({ "AttributeName": name, "KeyType": role }));
            let attribute = json!({ "AttributeName": name, "AttributeType": kind });
            if !attributes.contains(&attribute) {
                attributes.push(attribute);
            }
        }
    }
    schema.into()
}

/// The elements of a list that may be absent.
pub(crate) fn list(list: &Value) -> impl Iterator<Item = &Value> + Clone {
    list.as_array().into_iter().flatten()
}
