//! Replicas and encryption, which an import sets only in `minidynamo local`.

use client::{Client, ErrorCause};
use dynamodb::Exception;
use serde_json::{Value, json};

use crate::commands::call::{Call, Operation};
use crate::commands::json_list::elements;
use crate::failure::Failure;

/// The members of a definition that ask for encryption.
const ENCRYPTION: [&str; 2] = ["SSEDescription", "SSESpecification"];
/// Those that make it a global table.
const REPLICATION: [&str; 4] = [
    "GlobalTableVersion",
    "GlobalTableWitnesses",
    "MultiRegionConsistency",
    "Replicas",
];
const KEY: &str = "KMSMasterKeyId";

pub(super) fn is_setting(name: &str) -> bool {
    ENCRYPTION.contains(&name) || REPLICATION.contains(&name)
}

/// Whether a table's description shows such a setting.
pub(super) fn has(described: &Value, name: &str) -> bool {
    if ENCRYPTION.contains(&name) {
        described["SSEDescription"]["Status"] == "ENABLED"
    } else {
        REPLICATION.contains(&name) && described["Replicas"].is_array()
    }
}

/// Asks with a request that changes nothing. A cluster refuses the setting, and `local` only
/// the empty list.
pub(super) async fn is_taken(client: &Client, table: &str) -> bool {
    let request = json!({ "TableName": table, "ReplicaUpdates": [] });
    let answer = Call::new(client, Operation::UpdateTable, &request).await;
    answer.is_err_and(|it| {
        it.has_exception(Exception::Validation.name())
            && it.cause() != Some(ErrorCause::UnsupportedSetting)
    })
}

/// Gives a new table the encryption and the replicas of its definition.
pub(super) async fn apply(client: &Client, name: &str, table: &Value) -> Result<(), Failure> {
    for mut request in [encryption(table), replication(table)]
        .into_iter()
        .flatten()
    {
        request["TableName"] = name.into();
        Call::new(client, Operation::UpdateTable, &request).await?;
    }
    Ok(())
}

/// The first text among these members. A template has `true` for a value that only AWS knows.
fn text<'a>(members: &[&'a Value]) -> Option<&'a str> {
    let mut texts = members.iter().filter_map(|it| it.as_str());
    texts.find(|it| !it.is_empty())
}

/// Takes the forms of CloudFormation, `CreateTable` and `DescribeTable`.
fn encryption(table: &Value) -> Option<Value> {
    let (wanted, described) = (&table["SSESpecification"], &table["SSEDescription"]);
    let switches = [wanted, &wanted["SSEEnabled"], &wanted["Enabled"]];
    let is_on = switches.into_iter().any(|it| it == true || it == "true")
        || text(&[&described["Status"]]).is_some_and(|it| !it.starts_with("DISABL"));
    let key = text(&[&wanted[KEY], &described["KMSMasterKeyArn"]]);
    is_on.then(|| json!({"SSESpecification": {"Enabled": true, "SSEType": "KMS", KEY: key}}))
}

fn replication(table: &Value) -> Option<Value> {
    let create = |it: &Value| {
        let class = &it["ReplicaTableClassSummary"]["TableClass"];
        json!({"Create": {
            "RegionName": text(&[&it["Region"], &it["RegionName"]]),
            KEY: text(&[&it["SSESpecification"][KEY], &it[KEY]]),
            "TableClassOverride": text(&[&it["TableClass"], class]),
        }})
    };
    let updates = |list: &str| {
        let updates: Vec<_> = elements(&table[list]).map(create).collect();
        (!updates.is_empty()).then_some(updates)
    };
    Some(json!({
        "ReplicaUpdates": updates("Replicas")?,
        "GlobalTableWitnessUpdates": updates("GlobalTableWitnesses"),
        "MultiRegionConsistency": text(&[&table["MultiRegionConsistency"]]),
    }))
}
