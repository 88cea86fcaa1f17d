//! Creates tables and indexes from their descriptions.

use std::time::Duration;

use client::{Client, Reason};
use dynamodb::expiry::UpdateTimeToLive;
use dynamodb::json::Json;
use dynamodb::table::{CreateTable, vector_index_definition};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use transfer::{Definition, Schema};

use crate::commands::call::{Call, Operation};
use crate::commands::json_list::elements;
use crate::failure::Failure;

const GLOBAL: &str = "GlobalSecondaryIndexes";
const LOCAL: &str = "LocalSecondaryIndexes";
const VECTOR: &str = "VectorIndexes";
const THROUGHPUT: &str = "ProvisionedThroughput";
const PROTECTION: &str = "DeletionProtectionEnabled";
const RECOVERY: &str = "PointInTimeRecoverySpecification";
const STREAM: &str = "StreamSpecification";

/// The pause between two checks whether a table is created, or its indexes are filled.
const POLL: Duration = Duration::from_millis(100);
/// How long to wait for a new table.
const CREATION: Duration = Duration::from_mins(1);

/// Describes a table as soon as it takes items.
pub(super) async fn describe(client: &Client, table: &str) -> Result<Value, Failure> {
    let (request, deadline) = (json!({ "TableName": table }), Instant::now() + CREATION);
    loop {
        let described =
            Call::new(client, Operation::DescribeTable, &request).await?["Table"].take();
        if described["TableStatus"] != "CREATING" {
            return Ok(described);
        }
        if Instant::now() >= deadline {
            return Err(Failure::new(format!(
                "table {table} is still being created"
            )));
        }
        sleep(POLL).await;
    }
}

/// The keys of a table, or `None` if there is no such table.
pub(super) async fn existing(client: &Client, table: &str) -> Result<Option<Schema>, Failure> {
    match describe(client, table).await {
        Ok(described) => Ok(Some(Schema::of(&described))),
        Err(failure) if is_absent(&failure) => Ok(None),
        Err(failure) => Err(failure),
    }
}

/// Whether [`describe`] has failed because there is no such table.
pub(super) fn is_absent(failure: &Failure) -> bool {
    // No table has an invalid name. The check of its definition reports that name.
    let absent = [Reason::TableNotFound, Reason::InvalidRequest];
    absent.iter().any(|it| failure.reason == it.as_str())
}

/// Creates the table without its global and vector indexes. Returns `false` if it exists.
pub(super) async fn create(
    client: &Client,
    table: &str,
    definition: &Definition,
    with_stream: bool,
) -> Result<bool, Failure> {
    let mut request = creation(table, definition);
    if !with_stream {
        request[STREAM] = Value::Null;
    }
    match Call::new(client, Operation::CreateTable, &request)
        .send()
        .await
    {
        Err(failure) if failure.is(Reason::TableAlreadyExists) => Ok(false),
        created => created.map(|_| true),
    }
}

fn creation(name: &str, definition: &Definition) -> Value {
    let table = &definition.table;
    let keys = elements(&table[LOCAL]).chain([table]);
    let keys = keys.flat_map(|it| elements(&it["KeySchema"]));
    let is_key = |it: &&Value| {
        keys.clone()
            .any(|key| key["AttributeName"] == it["AttributeName"])
    };
    let attributes = elements(&table["AttributeDefinitions"]).filter(is_key);
    let mut request = json!({
        "TableName": name,
        "AttributeDefinitions": attributes.collect::<Vec<_>>(),
        "KeySchema": table["KeySchema"],
        PROTECTION: table[PROTECTION] == true,
        "TableClass": table.get("TableClassSummary").unwrap_or(table)["TableClass"],
    });
    match throughput(table) {
        Some(units) => request[THROUGHPUT] = units,
        None => request["BillingMode"] = "PAY_PER_REQUEST".into(),
    }
    copy_limits(table, &mut request);
    if elements(&table[LOCAL]).next().is_some() {
        request[LOCAL] = elements(&table[LOCAL]).map(index_of).collect();
    }
    if table[STREAM]["StreamEnabled"] == true {
        request[STREAM] = table[STREAM].clone();
    }
    let mut tags = definition.tags.clone();
    tags.retain(|tag| !tag["Key"].as_str().is_some_and(dynamodb::tags::is_of_sync));
    if !tags.is_empty() {
        request["Tags"] = tags.into();
    }
    request
}

/// The members of an index's description that create it.
fn index_of(index: &Value) -> Value {
    let members = ["IndexName", "KeySchema", "Projection"].into_iter();
    members.map(|name| (name, index[name].clone())).collect()
}

fn global_index_of(index: &Value, table: &Value) -> Value {
    let mut create = index_of(index);
    if let Some(units) = throughput(table) {
        create[THROUGHPUT] = throughput(index).unwrap_or(units);
    }
    copy_limits(index, &mut create);
    create
}

fn vector_index_of(index: &Value) -> Value {
    let mut create = vector_index_definition(index);
    if let Some(dimensions) = units(&index["Dimensions"]) {
        create["Dimensions"] = dimensions.into();
    }
    create
}

/// Checks a table with its indexes and its expiry as a router would.
pub(super) fn check(name: &str, definition: &Definition) -> Result<(), dynamodb::Error> {
    let (table, mut request) = (&definition.table, creation(name, definition));
    if elements(&table[GLOBAL]).next().is_some() {
        request[GLOBAL] = elements(&table[GLOBAL])
            .map(|it| global_index_of(it, table))
            .collect();
    }
    if elements(&table[VECTOR]).next().is_some() {
        request[VECTOR] = elements(&table[VECTOR]).map(vector_index_of).collect();
    }
    request["AttributeDefinitions"] = table["AttributeDefinitions"].clone();
    CreateTable::parse(&Json::parse(request.to_string().as_bytes())?, 1)?;
    if let Some(attribute) = &definition.expiry {
        let request = expiry_request(name, attribute).to_string();
        UpdateTimeToLive::parse(&Json::parse(request.as_bytes())?)?;
    }
    Ok(())
}

/// The throughput of a table or an index. `None` on demand, where descriptions have zeros.
fn throughput(of: &Value) -> Option<Value> {
    let units = |name: &str| units(&of[THROUGHPUT][name]);
    let (read, write) = (units("ReadCapacityUnits")?, units("WriteCapacityUnits")?);
    Some(json!({ "ReadCapacityUnits": read, "WriteCapacityUnits": write }))
}

/// A number without its fraction, as the router reads it. CloudFormation also allows it as text.
fn number(value: &Value) -> Option<i64> {
    let float = value.as_f64().or_else(|| value.as_str()?.parse().ok());
    let cut = float.filter(|it| it.is_finite()).map(|it| it as i64);
    value.as_i64().or(cut)
}

/// A positive number.
fn units(value: &Value) -> Option<i64> {
    number(value).filter(|units| *units > 0)
}

/// The kinds of throughput that a table or an index asks for with a faulty or missing number.
pub(super) fn faulty_throughput(of: &Value) -> impl Iterator<Item = &str> {
    // Descriptions have 0 or -1 for none.
    let is_set = |it: &Value| !it.is_null() && !matches!(number(it), Some(0 | -1));
    let kinds = [THROUGHPUT, "OnDemandThroughput", "WarmThroughput"];
    kinds.into_iter().filter(move |&kind| {
        let is_dropped = kind == THROUGHPUT && throughput(of).is_none();
        let mut members = of[kind].as_object().into_iter().flatten();
        members.any(|(name, it)| {
            name.contains("Units") && is_set(it) && (is_dropped || units(it).is_none())
        })
    })
}

/// Copies the warm and the maximum throughput of a table or an index to the request that creates it.
fn copy_limits(from: &Value, request: &mut Value) {
    let warm = (
        "WarmThroughput",
        ["ReadUnitsPerSecond", "WriteUnitsPerSecond"],
    );
    let most = (
        "OnDemandThroughput",
        ["MaxReadRequestUnits", "MaxWriteRequestUnits"],
    );
    let most = request.get(THROUGHPUT).is_none().then_some(most);
    for (member, names) in most.into_iter().chain([warm]) {
        for name in names {
            if let Some(units) = units(&from[member][name]) {
                request[member][name] = units.into();
            }
        }
    }
}

async fn expiry(client: &Client, table: &Value) -> Result<Value, Failure> {
    let request = json!({ "TableName": table });
    let mut response = Call::new(client, Operation::DescribeTimeToLive, &request).await?;
    Ok(response["TimeToLiveDescription"]["AttributeName"].take())
}

pub(super) async fn enable_expiry(
    client: &Client,
    table: &str,
    attribute: &str,
) -> Result<(), Failure> {
    // A table of plain values may have it from the start.
    if expiry(client, &table.into()).await? != attribute {
        let request = expiry_request(table, attribute);
        Call::new(client, Operation::UpdateTimeToLive, &request).await?;
    }
    Ok(())
}

fn expiry_request(table: &str, attribute: &str) -> Value {
    let wanted = json!({ "AttributeName": attribute, "Enabled": true });
    json!({ "TableName": table, "TimeToLiveSpecification": wanted })
}

/// Turns the stream on, if the definition has one.
pub(super) async fn enable_stream(
    client: &Client,
    table: &str,
    definition: &Value,
) -> Result<(), Failure> {
    if definition[STREAM]["StreamEnabled"] == true {
        let request = json!({ "TableName": table, STREAM: definition[STREAM] });
        Call::new(client, Operation::UpdateTable, &request).await?;
    }
    Ok(())
}

/// Removes the settings of point-in-time restore from a definition. Returns them if it is on.
pub(super) fn take_recovery(definition: &mut Definition) -> Option<Value> {
    let settings = definition.table.as_object_mut()?.remove(RECOVERY);
    settings.filter(|it| it["PointInTimeRecoveryEnabled"] == true)
}

pub(super) async fn enable_recovery(
    client: &Client,
    table: &str,
    settings: Value,
) -> Result<(), Failure> {
    let request = json!({ "TableName": table, RECOVERY: settings });
    Call::new(client, Operation::UpdateContinuousBackups, &request)
        .await
        .map(drop)
}

/// What the definition has and an existing table lacks, and an import does not add.
pub(super) async fn lacking(
    client: &Client,
    table: &Value,
    definition: &Definition,
) -> Result<Vec<&'static str>, Failure> {
    let wanted = &definition.table;
    let lacks = |index: &Value| !has_index(table, LOCAL, index);
    let has_stream = |of: &Value| of[STREAM]["StreamEnabled"] == true;
    let lacks_expiry = match &definition.expiry {
        Some(attribute) => expiry(client, &table["TableName"]).await? != *attribute,
        None => false,
    };
    let differences = [
        (
            Schema::of(table).keys != Schema::of(wanted).keys,
            "other keys",
        ),
        (elements(&wanted[LOCAL]).any(lacks), "a missing local index"),
        (has_stream(wanted) && !has_stream(table), "no stream"),
        (
            has_stream(wanted)
                && has_stream(table)
                && wanted[STREAM]["StreamViewType"] != table[STREAM]["StreamViewType"],
            "another StreamViewType",
        ),
        (lacks_expiry, "not the same expiry"),
        (
            wanted[PROTECTION] == true && table[PROTECTION] != true,
            "no protection",
        ),
    ];
    let differences = differences.into_iter().filter(|(differs, _)| *differs);
    Ok(differences.map(|(_, text)| text).collect())
}

fn has_index(table: &Value, list: &str, index: &Value) -> bool {
    elements(&table[list]).any(|other| other["IndexName"] == index["IndexName"])
}

/// An index that the table lacks: the member of `UpdateTable` that creates it, and its definition.
fn missing_index(table: &Value, definition: &Value) -> Option<(&'static str, Value)> {
    let missing = |list: &str| elements(&definition[list]).find(|it| !has_index(table, list, it));
    match missing(GLOBAL) {
        Some(index) => Some(("GlobalSecondaryIndexUpdates", global_index_of(index, table))),
        None => Some(("VectorIndexUpdates", vector_index_of(missing(VECTOR)?))),
    }
}

/// Adds the global and vector indexes that the table lacks, and waits until they are filled. They
/// come after the items, because an index refuses items whose attributes don't fit it, and a table
/// that got the index later may have such items.
pub(super) async fn add_global_indexes(
    client: &Client,
    name: &str,
    definition: &Value,
) -> Result<(), Failure> {
    loop {
        let table = describe(client, name).await?;
        let is_done = |list: &str| {
            elements(&table[list])
                .all(|it| it["IndexStatus"] == "ACTIVE" || !has_index(definition, list, it))
        };
        if let Some((updates, create)) = missing_index(&table, definition) {
            let request = json!({
                "TableName": name,
                "AttributeDefinitions": definition["AttributeDefinitions"],
                updates: [{ "Create": create }],
            });
            Call::new(client, Operation::UpdateTable, &request).await?;
        } else if is_done(GLOBAL) && is_done(VECTOR) {
            return Ok(());
        } else {
            sleep(POLL).await;
        }
    }
}

/// Deletes a table that this import has created, also if it is protected.
pub(super) async fn delete(client: &Client, table: &str) -> Result<(), Failure> {
    if describe(client, table).await?[PROTECTION] == true {
        let request = json!({ "TableName": table, PROTECTION: false });
        Call::new(client, Operation::UpdateTable, &request).await?;
    }
    Ok(client.delete_table(table).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vector_index_is_checked_first_and_added_after_the_items() {
        let typed = |name| json!({"AttributeName": name, "AttributeType": "S"});
        let index = json!({
            "IndexName": "similar", "VectorAttribute": {"AttributeName": "v"}, "Dimensions": 3,
            "DistanceFunction": "COSINE", "Projection": {"ProjectionType": "ALL"},
            "SearchSchema": [{"AttributeName": "shop", "SearchSchemaElementType": "HASH"}],
        });
        let mut table = json!({
            "AttributeDefinitions": [typed("id"), typed("shop")],
            "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
            VECTOR: [index],
        });
        table[VECTOR][0]["Dimensions"] = "3".into();
        table[VECTOR][0]["IndexStatus"] = "ACTIVE".into();
        assert_eq!(missing_index(&table, &table), None);
        let mut definition = Definition {
            table,
            ..Definition::default()
        };
        check("new", &definition).unwrap();
        let missing = missing_index(&creation("new", &definition), &definition.table);
        assert_eq!(missing, Some(("VectorIndexUpdates", index)));
        definition.table[VECTOR][0]["Dimensions"] = 5000.into();
        assert!(check("new", &definition).is_err());
    }

    #[test]
    fn a_capacity_is_read_in_any_spelling_or_reported() {
        let table =
            |read: Value| json!({THROUGHPUT: {"ReadCapacityUnits": read, "WriteCapacityUnits": 1}});
        for five in [json!(5), json!(5.0), json!(5.5), json!("5"), json!("5.0")].map(table) {
            assert_eq!(throughput(&five).unwrap()["ReadCapacityUnits"], 5);
            assert_eq!(faulty_throughput(&five).next(), None);
        }
        for faulty in [json!("five"), json!("inf"), json!(-5), Value::Null].map(table) {
            assert_eq!(faulty_throughput(&faulty).next(), Some(THROUGHPUT));
        }
        let on_demand = json!({THROUGHPUT: {"ReadCapacityUnits": 0, "NumberOfDecreasesToday": 1}});
        assert_eq!(faulty_throughput(&on_demand).next(), None);
    }

    #[test]
    fn a_new_table_gets_no_tags_of_sync() {
        let keys = ["team", "minidynamo:sync", "minidynamo:sync-source"];
        let definition = Definition {
            tags: keys.map(|key| json!({"Key": key, "Value": "a"})).into(),
            ..Definition::default()
        };
        let request = creation("new", &definition);
        assert_eq!(request["Tags"], json!([{"Key": "team", "Value": "a"}]));
    }

    #[test]
    fn a_new_table_gets_the_class_and_the_limits_of_its_definition() {
        let table = json!({
            "TableClass": "STANDARD_INFREQUENT_ACCESS",
            "OnDemandThroughput": {"MaxReadRequestUnits": "70", "MaxWriteRequestUnits": -1},
            "WarmThroughput": {"WriteUnitsPerSecond": 5000, "Status": "ACTIVE"},
        });
        let request = creation(
            "new",
            &Definition {
                table,
                ..Definition::default()
            },
        );
        assert_eq!(request["TableClass"], "STANDARD_INFREQUENT_ACCESS");
        assert_eq!(
            request["OnDemandThroughput"],
            json!({"MaxReadRequestUnits": 70})
        );
        assert_eq!(
            request["WarmThroughput"],
            json!({"WriteUnitsPerSecond": 5000})
        );
    }
}
