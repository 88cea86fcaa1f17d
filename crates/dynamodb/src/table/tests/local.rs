//! Replicas, encryption and Contributor Insights in `local`.

use super::*;

const HOME: &str = "us-east-1";

fn new_table(changes: &Value) -> Result<Table, Error> {
    let created = parse(
        |it| CreateTable::parse_with(it, 1, Some(Region::new(HOME))),
        &minimal(changes),
    )?;
    Ok(Table {
        features: created.features,
        ..table(created.settings)
    })
}

fn change(table: &mut Table, mut request: Value) -> Result<(), Error> {
    request["TableName"] = "people".into();
    let update = parse(
        |it| UpdateTable::parse_with(it, Region::new(HOME), true),
        &request,
    )?;
    let mut next = table.clone();
    update.apply(&mut next, 2)?;
    *table = next;
    Ok(())
}

pub(super) fn seen_from(region: &str, table: &Table) -> Value {
    let (sizes, region) = (Sizes::default(), Region::new(region));
    description(table, &table.features, "ACTIVE", &sizes, region, 1)
}

pub(super) fn replica(verb: &str, region: &str) -> Value {
    json!({"ReplicaUpdates": [{verb: {"RegionName": region}}]})
}

#[test]
fn each_region_sees_the_other_replicas_and_its_own_key() {
    let encryption = json!({"Enabled": true, "SSEType": "KMS", "KMSMasterKeyId": "alias/a"});
    let mut table = new_table(&json!({ "SSESpecification": encryption })).unwrap();
    let before = table.settings.clone();
    let create = json!({"RegionName": "eu-west-1", "KMSMasterKeyId": "b",
        "OnDemandThroughputOverride": {"MaxReadRequestUnits": 9}});
    change(&mut table, json!({"ReplicaUpdates": [{"Create": create}]})).unwrap();
    let (home, away) = (seen_from(HOME, &table), seen_from("eu-west-1", &table));
    let expected = json!([{
        "RegionName": "eu-west-1", "ReplicaStatus": "ACTIVE", "KMSMasterKeyId": "b",
        "ReplicaArn": "arn:aws:dynamodb:eu-west-1:000000000000:table/people",
        "OnDemandThroughputOverride": {"MaxReadRequestUnits": 9},
    }]);
    assert_eq!(home["Replicas"], expected);
    assert_eq!(home["GlobalTableVersion"], "2019.11.21");
    assert_eq!(home.get(replicas::STORED), None);
    let view = &home["StreamSpecification"]["StreamViewType"];
    assert_eq!(view, "NEW_AND_OLD_IMAGES");
    let key = "arn:aws:kms:us-east-1:000000000000:alias/a";
    let expected = json!({"Status": "ENABLED", "SSEType": "KMS", "KMSMasterKeyArn": key});
    assert_eq!(home["SSEDescription"], expected);
    assert_eq!(away["Replicas"][0]["RegionName"], HOME);
    let key = "arn:aws:kms:eu-west-1:000000000000:key/b";
    assert_eq!(away["SSEDescription"]["KMSMasterKeyArn"], key);

    let request = json!({"SourceTableName": "people", "TargetTableName": "copy", "UseLatestRestorableTime": true});
    let restored = parse(
        |it| Restore::to_point_in_time(it)?.apply(&table, 1, Region::default()),
        &request,
    );
    let restored = seen_from(HOME, &super::table(restored.unwrap().0));
    assert_eq!(restored.get("Replicas"), None);
    assert_eq!(restored["SSEDescription"], json!({"Status": "DISABLED"}));

    change(&mut table, replica("Delete", "eu-west-1")).unwrap();
    assert_eq!(table.settings, before);
    change(&mut table, json!({"SSESpecification": {"Enabled": false}})).unwrap();
    assert_eq!(table.settings, create_plain());
}

fn create_plain() -> TableSettings {
    create(&minimal(&json!({}))).unwrap().settings
}

#[test]
fn a_table_without_these_settings_has_the_same_record_in_all_roles() {
    assert_eq!(new_table(&json!({})).unwrap().settings, create_plain());
}

#[test]
fn strong_consistency_takes_three_regions_and_no_stream() {
    let mut request = replica("Create", "us-east-2");
    request["MultiRegionConsistency"] = "STRONG".into();
    let error = new_table(&request).unwrap_err();
    assert!(error.message.contains("replica count"), "{error}");
    request["GlobalTableWitnessUpdates"] = json!([{"Create": {"RegionName": "us-west-2"}}]);
    let described = seen_from(HOME, &new_table(&request).unwrap());
    assert_eq!(described["MultiRegionConsistency"], "STRONG");
    let witness = &described["GlobalTableWitnesses"][0];
    assert_eq!(witness["RegionName"], "us-west-2");
    assert_eq!(described.get("StreamSpecification"), None);
}

#[test]
fn mistakes_are_refused() {
    let mut table = new_table(&replica("Create", "eu-west-1")).unwrap();
    let encryption = |it: Value| json!({ "SSESpecification": it });
    let index = json!({"RegionName": "eu-west-1", "GlobalSecondaryIndexes": [{"IndexName": "no"}]});
    for (request, expected) in [
        (replica("Create", "eu-west-1"), "already existed"),
        (replica("Create", HOME), "the local region"),
        (replica("Create", "a:b"), "not the name of a region"),
        (replica("Delete", "eu-west-2"), "replicas: [eu-west-2]"),
        (replica("Update", "eu-west-2"), "were not part"),
        (replica("Disassociate", "eu-west-1"), "support Disassociate"),
        (replica("Move", "eu-west-1"), "needs an action"),
        (json!({"ReplicaUpdates": []}), "at 'replicaUpdates'"),
        (json!({"ReplicaUpdates": [{"Create": {}}]}), "regionName"),
        (json!({"ReplicaUpdates": [{"Update": index}]}), "no global"),
        (json!({"MultiRegionConsistency": "STRONG"}), "Create action"),
        (json!({"ResourcePolicy": "{}"}), "does not support"),
        (
            json!({"StreamSpecification": {"StreamEnabled": false}}),
            "Disabling Stream",
        ),
        (encryption(json!({"Enabled": false})), "by default"),
        (encryption(json!({"SSEType": "AES256"})), "not supported"),
        (encryption(json!({"KMSMasterKeyId": "k"})), "is required"),
        (
            encryption(json!({"Enabled": false, "SSEType": "KMS"})),
            "if Enabled is false",
        ),
    ] {
        let error = change(&mut table, request).unwrap_err();
        assert_eq!(error.exception, Exception::Validation);
        assert!(error.message.contains(expected), "{expected}: {error}");
    }
}

fn set_insights(table: &mut Table, action: &str, mut request: Value) -> Result<(), Error> {
    request["TableName"] = "people".into();
    request["ContributorInsightsAction"] = action.into();
    parse(UpdateInsights::parse, &request)?.apply(table)
}

fn with_insights() -> Table {
    let index = json!({"IndexName": "by-id", "Projection": {"ProjectionType": "ALL"},
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}]});
    let mut table = new_table(&json!({"GlobalSecondaryIndexes": [index]})).unwrap();
    let of_index = json!({"IndexName": "by-id", "ContributorInsightsMode": "THROTTLED_KEYS"});
    for request in [json!({}), of_index] {
        set_insights(&mut table, "ENABLE", request).unwrap();
    }
    table
}

#[test]
fn insights_are_described_and_listed_in_pages() {
    let (table, mut token) = (with_insights(), Value::Null);
    for (index, mode) in [
        (None, "ACCESSED_AND_THROTTLED_KEYS"),
        (Some("by-id"), "THROTTLED_KEYS"),
    ] {
        let one: Value = insights::describe(index, &table).unwrap().parse().unwrap();
        assert_eq!(one["ContributorInsightsStatus"], "ENABLED");
        assert_eq!(one["ContributorInsightsMode"], mode);
        assert_eq!(one["IndexName"].as_str(), index);
        let request = json!({"MaxResults": 1, "NextToken": token});
        let list = parse(ListInsights::parse, &request).unwrap();
        let mut page: Value = list.response([&table]).parse().unwrap();
        assert_eq!(page["ContributorInsightsSummaries"], json!([one]));
        token = page["NextToken"].take();
    }
    assert_eq!(token, Value::Null);
    assert_eq!(seen_from(HOME, &table).get(insights::STORED), None);
}

#[test]
fn a_restore_has_the_encryption_of_its_override_or_else_of_its_source() {
    let on = json!({"Enabled": true});
    let off = json!({"Enabled": false});
    for (of_source, wanted, status) in [
        (&off, &on, json!("ENABLED")),
        (&on, &Value::Null, json!("ENABLED")),
        (&on, &off, Value::Null),
        (&off, &Value::Null, Value::Null),
    ] {
        let source = new_table(&json!({ "SSESpecification": of_source })).unwrap();
        let request = json!({"SourceTableName": "people", "TargetTableName": "copy",
            "UseLatestRestorableTime": true, "SSESpecificationOverride": wanted});
        let restore = |it: &Json<'_>| {
            let restore = Restore::to_point_in_time(it)?;
            let (mut settings, _) = restore.apply(&source, 1, Region::default())?;
            restore.describe_encryption(&source, &mut settings)?;
            Ok(settings)
        };
        let restored = seen_from(HOME, &table(parse(restore, &request).unwrap()));
        assert_eq!(restored["SSEDescription"]["Status"], status, "{request}");
    }
}

#[test]
fn a_restore_keeps_only_the_tag_for_splits_by_load() {
    let mut table = with_insights();
    let tags = ["team", crate::tags::SPLIT_BY_LOAD].map(|key| (key.to_owned(), "false".to_owned()));
    table.settings.tags = tags.into();
    let request = json!({"SourceTableName": "people", "TargetTableName": "copy", "UseLatestRestorableTime": true});
    let restored = parse(
        |it| Restore::to_point_in_time(it)?.apply(&table, 1, Region::default()),
        &request,
    );
    let kept = restored.unwrap().0.tags;
    assert!(kept.keys().eq([crate::tags::SPLIT_BY_LOAD]), "{kept:?}");
}

#[test]
fn insights_end_with_a_restore_with_their_index_or_when_disabled() {
    let mut table = with_insights();
    let request = json!({"SourceTableName": "people", "TargetTableName": "copy", "UseLatestRestorableTime": true});
    let restored = parse(
        |it| Restore::to_point_in_time(it)?.apply(&table, 1, Region::default()),
        &request,
    );
    assert_eq!(stored(&restored.unwrap().0).get(insights::STORED), None);
    let index = json!({"IndexName": "by-id"});
    let delete = json!({"GlobalSecondaryIndexUpdates": [{"Delete": index}]});
    change(&mut table, delete).unwrap();
    let error = set_insights(&mut table, "ENABLE", index).unwrap_err();
    assert_eq!(error.exception, Exception::ResourceNotFound);
    set_insights(&mut table, "DISABLE", json!({})).unwrap();
    assert_eq!(stored(&table.settings).get(insights::STORED), None);
}
