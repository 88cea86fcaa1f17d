use model::{ClusterId, NodeId, TableId};

use super::*;
use crate::table::{CreateTable, Restore};

const ARN: &str = "arn:aws:dynamodb:local:000000000000:table/people/backup/01700000000000-000000ab";
const ID: ArchiveId = ArchiveId {
    number: 1_700_000_000_000,
    table: TableId(0xab << 32),
    cluster: ClusterId(1),
};

fn with<T>(request: &Value, read: impl FnOnce(&Json<'_>) -> T) -> T {
    read(&Json::parse(request.to_string().as_bytes()).unwrap())
}

fn index(name: &str, keys: &[&str]) -> Value {
    let key = |(name, role)| json!({"AttributeName": name, "KeyType": role});
    let keys: Value = keys.iter().zip(["HASH", "RANGE"]).map(key).collect();
    json!({"IndexName": name, "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}})
}

fn people() -> Table {
    let request = json!({
        "TableName": "people",
        "BillingMode": "PAY_PER_REQUEST",
        "DeletionProtectionEnabled": true,
        "Tags": [{"Key": "team", "Value": "a"}, {"Key": "minidynamo:sync", "Value": "not copied"}],
        "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"},
        "AttributeDefinitions": (["p", "s", "g", "l"].map(|it| json!({"AttributeName": it, "AttributeType": "S"}))),
        "KeySchema": index("", &["p", "s"])["KeySchema"],
        "GlobalSecondaryIndexes": [index("global", &["g"])],
        "LocalSecondaryIndexes": [index("local", &["p", "l"])],
    });
    let created = with(&request, |it| CreateTable::parse(it, 5).unwrap());
    Table {
        settings: created.settings,
        features: created.features,
        ..Table::new(ID.table, created.name, vec![vec![NodeId(1)]])
    }
}

/// The response to a restore of [`people`] with these overrides.
fn restored(mut request: Value) -> Result<Value, String> {
    (request["BackupArn"], request["TargetTableName"]) = (ARN.into(), "copy".into());
    let (source, region) = (people(), Region::default());
    let applied = with(&request, |it| {
        Restore::from_backup(it)?.apply(&source, 1500, region)
    });
    let (settings, features) = applied.map_err(|error| error.message)?;
    let table = Table {
        settings,
        features,
        ..Table::new(TableId(2), "copy".parse().unwrap(), Vec::new())
    };
    Ok(serde_json::from_str(&Restore::response(&table, (&source, 7, Some(3)), region)).unwrap())
}

#[test]
fn an_arn_names_a_table_and_two_numbers_and_never_a_path() {
    let parse = |arn: &str| with(&json!({ "BackupArn": arn }), BackupArn::parse);
    assert_eq!(arn(&people().name, ID, Region::default()), ARN);
    assert_eq!(parse(ARN).unwrap().key, Some(key(ID)));
    let table = "arn:aws:dynamodb:local:000000000000:table";
    for id in [
        "../../x",
        "1700000000000-000000ab",
        "+1700000000000-000000ab",
        "",
    ] {
        assert_eq!(
            parse(&format!("{table}/people/backup/{id}")).unwrap().key,
            None,
            "{id}"
        );
    }
    for arn in [
        "short",
        &format!("{table}/people"),
        &format!("{table}/../x/backup/1-1"),
    ] {
        assert_eq!(
            parse(arn).unwrap_err().exception,
            Exception::Validation,
            "{arn}"
        );
    }
}

#[test]
fn a_list_takes_user_backups_from_its_lower_bound_to_before_its_upper_one() {
    let name = people().name;
    let request = json!({"TimeRangeLowerBound": 1.001, "TimeRangeUpperBound": 2});
    let list = with(&request, ListBackups::parse).unwrap();
    let taken = [1000, 1001, 1999, 2000].map(|millis| list.wants(&name, true, millis));
    assert_eq!(taken, [false, true, true, false]);
    assert!(!list.wants(&name, false, 1500));
}

#[test]
fn only_its_whole_second_stands_for_the_earliest_time() {
    let meant = [4000, 4999, 5000, 5001, 5300].map(|it| meant_millis(it, 5250));
    assert_eq!(meant, [4000, 4999, 5250, 5001, 5300]);
}

#[test]
fn a_restore_keeps_keys_indexes_and_billing_and_reports_what_it_drops() {
    let response = restored(json!({})).unwrap();
    let table = &response["TableDescription"];
    assert_eq!(table["AttributeDefinitions"].as_array().unwrap().len(), 4);
    assert_eq!(
        table["BillingModeSummary"]["BillingMode"],
        "PAY_PER_REQUEST"
    );
    assert_eq!(table["DeletionProtectionEnabled"], false);
    assert_eq!(table.get("StreamSpecification"), None);
    let summary = &table["RestoreSummary"];
    assert_eq!(
        (&summary["SourceBackupArn"], &summary["RestoreDateTime"]),
        (&json!(ARN), &json!(1.5))
    );
    assert_eq!(summary["RestoreInProgress"], true);
    let dropped = json!({
        "DeletionProtectionEnabled": true,
        "RecoveryPeriodInDays": 3,
        "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"},
        "Tags": [{"Key": "team", "Value": "a"}],
    });
    assert_eq!(response["SourceSettings"], dropped);
}

#[test]
fn overrides_choose_among_the_indexes_and_change_the_billing() {
    let units = json!({"ReadCapacityUnits": 2, "WriteCapacityUnits": 3});
    let mut global = index("global", &["g"]);
    global["ProvisionedThroughput"] = units.clone();
    let mut request = json!({"BillingModeOverride": "PROVISIONED", "ProvisionedThroughputOverride": units, "LocalSecondaryIndexOverride": []});
    assert!(
        restored(request.clone())
            .unwrap_err()
            .contains("specified for index: global")
    );
    request["GlobalSecondaryIndexOverride"] = json!([global]);
    let table = &restored(request).unwrap()["TableDescription"];
    assert_eq!(table["ProvisionedThroughput"]["WriteCapacityUnits"], 3);
    assert_eq!(
        table["GlobalSecondaryIndexes"][0]["ProvisionedThroughput"]["ReadCapacityUnits"],
        2
    );
    assert_eq!(table.get("LocalSecondaryIndexes"), None);
    assert_eq!(table["AttributeDefinitions"].as_array().unwrap().len(), 3);
    for other in [
        index("other", &["g"]),
        index("global", &["l"]),
        index("local", &["p", "l"]),
    ] {
        let error = restored(json!({"GlobalSecondaryIndexOverride": [other]})).unwrap_err();
        assert!(error.contains("does not match"), "{error}");
    }
}

#[test]
fn a_restore_to_a_point_in_time_needs_one_source_and_one_time() {
    for (mut request, at) in [
        (
            json!({"SourceTableName": "people", "RestoreDateTime": 1_700_000_000.123}),
            Some(Some(1_700_000_000_123)),
        ),
        (
            json!({"SourceTableName": "people", "UseLatestRestorableTime": true}),
            Some(None),
        ),
        (
            json!({"SourceTableName": "people", "UseLatestRestorableTime": true, "RestoreDateTime": 1}),
            None,
        ),
        (json!({"SourceTableName": "people"}), None),
        (json!({"RestoreDateTime": 1}), None),
    ] {
        request["TargetTableName"] = "copy".into();
        assert_eq!(
            with(&request, |it| Some(Restore::to_point_in_time(it).ok()?.at)),
            at,
            "{request}"
        );
    }
}

#[test]
fn a_backup_describes_its_table_as_it_was() {
    let backup = Backup {
        id: ID,
        name: Some("nightly".to_owned()),
        millis: ID.number,
        table: people(),
        recovery_days: None,
        size: (7, 70),
        expiry_millis: None,
        status: Status::Available,
    };
    let response: Value = serde_json::from_str(&backup.describe(Region::default())).unwrap();
    for (path, expected) in [
        ("BackupDetails/BackupArn", json!(ARN)),
        ("BackupDetails/BackupType", json!("USER")),
        ("SourceTableDetails/BillingMode", json!("PAY_PER_REQUEST")),
        ("SourceTableDetails/ItemCount", json!(7)),
        (
            "SourceTableDetails/ProvisionedThroughput",
            json!({"ReadCapacityUnits": 0, "WriteCapacityUnits": 0}),
        ),
        (
            "SourceTableFeatureDetails/LocalSecondaryIndexes/0",
            index("local", &["p", "l"]),
        ),
        (
            "SourceTableFeatureDetails/StreamDescription/StreamViewType",
            json!("KEYS_ONLY"),
        ),
    ] {
        assert_eq!(
            response["BackupDescription"].pointer(&format!("/{path}")),
            Some(&expected),
            "{path}"
        );
    }
}
