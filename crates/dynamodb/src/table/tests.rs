use std::collections::BTreeSet;

use items::Kind;
use items::key::{KeyAttribute, KeySchema};
use model::{Features, Table, TableId, TableSettings, TableState};
use serde_json::{Value, json};

use super::*;
use crate::operation::OperationName;
use crate::tags;

mod cluster;
mod local;
mod vector_indexes;
mod vector_writes;

fn parse<T>(
    parse: impl for<'a> Fn(&'a Json<'a>) -> Result<T, Error>,
    request: &Value,
) -> Result<T, Error> {
    let request = request.to_string();
    parse(&Json::parse(request.as_bytes()).unwrap())
}

fn create(request: &Value) -> Result<CreateTable, Error> {
    parse(|request| CreateTable::parse(request, 1), request)
}

fn update(request: &Value) -> Result<UpdateTable, Error> {
    parse(UpdateTable::parse, request)
}

impl UpdateTable {
    fn apply_to(&self, settings: &mut TableSettings) -> Result<(), Error> {
        let mut table = table(settings.clone());
        self.apply(&mut table, 1)?;
        *settings = table.settings;
        Ok(())
    }
}

/// The smallest request, with these members added or replaced.
fn minimal(changes: &Value) -> Value {
    let mut request = json!({
        "TableName": "people",
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    });
    settings::merge(&mut request, changes);
    request
}

fn create_error(changes: &Value) -> String {
    let error = create(&minimal(changes)).expect_err(&changes.to_string());
    assert_eq!(error.exception, Exception::Validation, "{changes}: {error}");
    error.message
}

fn table(settings: TableSettings) -> Table {
    Table {
        state: TableState::Available,
        settings,
        created_millis: 1_700_000_000_123,
        ..Table::new(
            TableId(0x0123_4567_89ab_cdef),
            "people".parse().unwrap(),
            Vec::new(),
        )
    }
}

fn described(operation: OperationName, settings: &TableSettings) -> Value {
    let sizes = Sizes {
        table: (7, 1234),
        ..Sizes::default()
    };
    let mut table = table(settings.clone());
    if operation == OperationName::CreateTable {
        table.state = TableState::Creating;
    }
    let response = response_in(
        operation,
        &table,
        &Features::default(),
        &sizes,
        Region::default(),
        1,
    );
    serde_json::from_str(&response).unwrap()
}

#[test]
#[allow(clippy::too_many_lines)] // A list of cases.
fn terraform_creates_reads_changes_and_deletes_a_table() {
    // create: CreateTable, then DescribeTable until everything is ACTIVE
    let created = create(&json!({
        "AttributeDefinitions": [
            {"AttributeName": "at", "AttributeType": "N"},
            {"AttributeName": "id", "AttributeType": "S"},
        ],
        "BillingMode": "PROVISIONED",
        "DeletionProtectionEnabled": true,
        "KeySchema": [
            {"AttributeName": "id", "KeyType": "HASH"},
            {"AttributeName": "at", "KeyType": "RANGE"},
        ],
        "ProvisionedThroughput": {"ReadCapacityUnits": 5, "WriteCapacityUnits": 6},
        "TableClass": "STANDARD",
        "TableName": "people",
        "Tags": [{"Key": "team", "Value": "a b"}, {"Key": "minidynamo:shards", "Value": "8"}],
    }))
    .unwrap();
    assert_eq!(created.name.as_str(), "people");
    assert_eq!(created.shards, Some(8));
    let mut settings = created.settings;
    assert!(settings.protected);
    let key = |name: &str, kind| KeyAttribute {
        name: name.to_owned(),
        kind,
    };
    let schema = KeySchema {
        partition: key("id", Kind::S),
        sort: Some(key("at", Kind::N)),
    };
    assert_eq!(settings.schema, schema);
    let response = described(OperationName::CreateTable, &settings);
    assert_eq!(response["TableDescription"]["TableStatus"], "CREATING");
    let mut expected = json!({"Table": {
        "AttributeDefinitions": [
            {"AttributeName": "id", "AttributeType": "S"},
            {"AttributeName": "at", "AttributeType": "N"},
        ],
        "CreationDateTime": 1_700_000_000.123,
        "DeletionProtectionEnabled": true,
        "ItemCount": 7,
        "KeySchema": [
            {"AttributeName": "id", "KeyType": "HASH"},
            {"AttributeName": "at", "KeyType": "RANGE"},
        ],
        "ProvisionedThroughput": {
            "NumberOfDecreasesToday": 0,
            "ReadCapacityUnits": 5,
            "WriteCapacityUnits": 6,
        },
        "TableArn": "arn:aws:dynamodb:local:000000000000:table/people",
        "TableClassSummary": {"TableClass": "STANDARD"},
        "TableId": "01234567-89ab-8000-8000-00000000cdef",
        "TableName": "people",
        "TableSizeBytes": 1234,
        "TableStatus": "ACTIVE",
        "WarmThroughput": {
            "ReadUnitsPerSecond": 5,
            "Status": "ACTIVE",
            "WriteUnitsPerSecond": 6,
        },
    }});
    assert_eq!(described(OperationName::DescribeTable, &settings), expected);

    // every read: DescribeContinuousBackups and DescribeTimeToLive by name, tags by ARN
    assert_eq!(
        parse(name, &json!({"TableName": "people"}))
            .unwrap()
            .as_str(),
        "people"
    );
    let arn = expected["Table"]["TableArn"].clone();
    let tagged = parse(tags::Resource::parse, &json!({ "ResourceArn": arn })).unwrap();
    assert_eq!(tagged.table.as_str(), "people");
    let listed: Value = serde_json::from_str(&tags::list(&settings.tags)).unwrap();
    let shards = json!({"Key": "minidynamo:shards", "Value": "8"});
    assert_eq!(
        listed,
        json!({"Tags": [shards, {"Key": "team", "Value": "a b"}]})
    );

    // changes: the class alone, then everything else together
    let class = json!({"TableName": "people", "TableClass": "STANDARD_INFREQUENT_ACCESS"});
    update(&class).unwrap().apply_to(&mut settings).unwrap();
    let rest = json!({
        "TableName": "people",
        "BillingMode": "PAY_PER_REQUEST",
        "DeletionProtectionEnabled": false,
        "OnDemandThroughput": {"MaxReadRequestUnits": 10, "MaxWriteRequestUnits": -1},
    });
    update(&rest).unwrap().apply_to(&mut settings).unwrap();
    settings::merge(
        &mut expected,
        &json!({"Table": {
            "BillingModeSummary": {
                "BillingMode": "PAY_PER_REQUEST",
                "LastUpdateToPayPerRequestDateTime": 0.001,
            },
            "DeletionProtectionEnabled": false,
            "OnDemandThroughput": {"MaxReadRequestUnits": 10, "MaxWriteRequestUnits": -1},
            "ProvisionedThroughput": {"ReadCapacityUnits": 0, "WriteCapacityUnits": 0},
            "TableClassSummary": {"TableClass": "STANDARD_INFREQUENT_ACCESS"},
            "WarmThroughput": {"ReadUnitsPerSecond": 12000, "WriteUnitsPerSecond": 4000},
        }}),
    );
    assert_eq!(described(OperationName::DescribeTable, &settings), expected);

    // destroy: DeleteTable
    let deleted = &described(OperationName::DeleteTable, &settings)["TableDescription"];
    assert_eq!(deleted["TableStatus"], "DELETING");
    assert_eq!(deleted["TableId"], expected["Table"]["TableId"]);
    for member in ["AttributeDefinitions", "CreationDateTime", "KeySchema"] {
        assert_eq!(deleted.get(member), None, "{member}");
    }
}

#[test]
fn a_table_that_was_created_without_dynamodbs_protocol_is_billed_on_demand() {
    let table = &described(OperationName::DescribeTable, &TableSettings::default())["Table"];
    assert_eq!(
        table["BillingModeSummary"],
        json!({"BillingMode": "PAY_PER_REQUEST", "LastUpdateToPayPerRequestDateTime": 1_700_000_000.123})
    );
    assert_eq!(
        table["AttributeDefinitions"],
        json!([{"AttributeName": "key", "AttributeType": "B"}])
    );
    assert_eq!(table["ProvisionedThroughput"]["ReadCapacityUnits"], 0);
    for member in ["SSEDescription", "TableClassSummary", "OnDemandThroughput"] {
        assert_eq!(table.get(member), None, "{member}");
    }
}

#[test]
fn the_time_of_creation_has_no_exponent() {
    for (millis, text) in [
        (1_700_000_000_000, "1700000000.0"),
        (1_700_000_000_001, "1700000000.001"),
        (0, "0.0"),
    ] {
        let table = Table {
            created_millis: millis,
            ..table(TableSettings::default())
        };
        let response = response_in(
            OperationName::DescribeTable,
            &table,
            &table.features,
            &Sizes::default(),
            Region::default(),
            1,
        );
        assert!(
            response.contains(&format!(r#""CreationDateTime":{text},"#)),
            "{response}"
        );
    }
}

#[test]
fn the_settings_of_a_new_table() {
    let settings = |changes: &Value| create(&minimal(changes)).unwrap().settings;
    let encrypted =
        settings(&json!({"SSESpecification": {"Enabled": true, "KMSMasterKeyId": "k"}}));
    let description =
        &described(OperationName::DescribeTable, &encrypted)["Table"]["SSEDescription"];
    assert_eq!(*description, json!({"Status": "DISABLED"}));
    // Without an effect, but not refused either.
    let plain = settings(&json!({}));
    for changes in [
        json!({"SSESpecification": {"Enabled": false}}),
        json!({"SSESpecification": {}}),
        json!({"StreamSpecification": {"StreamEnabled": false}}),
        json!({"DeletionProtectionEnabled": false}),
        json!({"Tags": []}),
        json!({"NoSuchMember": {"a": [1]}}),
    ] {
        assert_eq!(settings(&changes), plain, "{changes}");
    }
    let warm = settings(&json!({"WarmThroughput": {"ReadUnitsPerSecond": 20000}}));
    let warm = &described(OperationName::DescribeTable, &warm)["Table"]["WarmThroughput"];
    let expected =
        json!({"ReadUnitsPerSecond": 20000, "WriteUnitsPerSecond": 4000, "Status": "ACTIVE"});
    assert_eq!(*warm, expected);
}

#[test]
fn what_would_silently_not_work_is_refused_by_name() {
    for member in ["GlobalTableSourceArn", "ResourcePolicy"] {
        let error = create_error(&json!({ member: [] }));
        assert!(
            error.ends_with(&format!("does not support {member}")),
            "{error}"
        );
    }
    for member in ["ReplicaUpdates", "MultiRegionConsistency"] {
        let request = json!({"TableName": "people", "TableClass": "STANDARD", member: {}});
        let error = update(&request).unwrap_err().message;
        assert!(
            error.ends_with(&format!("does not support {member}")),
            "{error}"
        );
    }
}

#[test]
fn the_key_schema_and_the_attribute_definitions_must_match() {
    let keys = |keys: &[(&str, &str)]| {
        let key = |(name, role): &(&str, &str)| json!({"AttributeName": name, "KeyType": role});
        Value::Array(keys.iter().map(key).collect())
    };
    let definitions = |names: &[&str]| {
        let define = |name: &&str| json!({"AttributeName": name, "AttributeType": "S"});
        Value::Array(names.iter().map(define).collect())
    };
    let unmatched = "Number of attributes in KeySchema does not exactly match";
    for (schema, defined, message) in [
        (keys(&[]), definitions(&["a"]), "1 or 2 key attributes"),
        (
            keys(&[("a", "HASH"), ("b", "RANGE"), ("c", "RANGE")]),
            definitions(&["a"]),
            "less than or equal to 2",
        ),
        (
            keys(&[("a", "RANGE")]),
            definitions(&["a"]),
            "The first KeySchemaElement is not a HASH",
        ),
        (
            keys(&[("a", "RANGE"), ("b", "HASH")]),
            definitions(&["a", "b"]),
            "The first KeySchemaElement is not a HASH",
        ),
        (
            keys(&[("a", "HASH"), ("b", "HASH")]),
            definitions(&["a", "b"]),
            "The second KeySchemaElement is not a RANGE",
        ),
        (
            keys(&[("a", "HASH"), ("a", "RANGE")]),
            definitions(&["a", "b"]),
            "have the same name",
        ),
        (
            keys(&[("a", "HASH"), ("b", "RANGE")]),
            definitions(&["a", "c"]),
            "Keys: [a, b], AttributeDefinitions: [a, c]",
        ),
        (
            keys(&[("a", "HASH")]),
            definitions(&[]),
            "have no definition",
        ),
        (keys(&[("a", "HASH")]), definitions(&["a", "b"]), unmatched),
        (
            keys(&[("a", "HASH")]),
            definitions(&["a", "a"]),
            "is duplicated: a",
        ),
    ] {
        let error = create_error(&json!({"KeySchema": schema, "AttributeDefinitions": defined}));
        assert!(error.contains(message), "{error}");
    }
    for (length, is_valid) in [(0, false), (1, true), (255, true), (256, false)] {
        let name = "x".repeat(length);
        let request = minimal(&json!({
            "KeySchema": keys(&[(&name, "HASH")]),
            "AttributeDefinitions": definitions(&[&name]),
        }));
        assert_eq!(create(&request).is_ok(), is_valid, "{length}");
    }
}

#[test]
fn the_billing_mode_and_the_throughput_must_match() {
    let throughput = json!({"ReadCapacityUnits": 1, "WriteCapacityUnits": 1});
    let neither = "One or more parameter values were invalid: Neither ReadCapacityUnits nor \
        WriteCapacityUnits can be specified when BillingMode is PAY_PER_REQUEST";
    let both = "One or more parameter values were invalid: ReadCapacityUnits and \
        WriteCapacityUnits must both be specified when BillingMode is PROVISIONED";
    assert_eq!(
        create_error(&json!({"ProvisionedThroughput": throughput})),
        neither
    );
    assert_eq!(create_error(&json!({"BillingMode": "PROVISIONED"})), both);
    assert_eq!(create_error(&json!({"BillingMode": null})), both);
    let also_no_keys = json!({"BillingMode": null, "KeySchema": []});
    assert_eq!(create_error(&also_no_keys), both);
    let provisioned = json!({"BillingMode": null, "ProvisionedThroughput": throughput});
    let mut settings = create(&minimal(&provisioned)).unwrap().settings;

    let mut apply = |changes: &Value| {
        let mut request = json!({"TableName": "people"});
        settings::merge(&mut request, changes);
        update(&request)
            .unwrap()
            .apply_to(&mut settings)
            .map_err(|error| error.message)
    };
    let unchanged = apply(&json!({"ProvisionedThroughput": throughput})).unwrap_err();
    assert!(unchanged.starts_with("The provisioned throughput for the table will not change."));
    let maximum = json!({"OnDemandThroughput": {"MaxReadRequestUnits": 1}});
    assert!(
        apply(&maximum)
            .unwrap_err()
            .contains("OnDemandThroughput can only be specified")
    );
    assert_eq!(apply(&json!({"BillingMode": "PAY_PER_REQUEST"})), Ok(()));
    assert_eq!(apply(&maximum), Ok(()));
    assert_eq!(
        apply(&json!({"ProvisionedThroughput": throughput})),
        Err(neither.to_owned())
    );
    assert_eq!(
        apply(&json!({"BillingMode": "PROVISIONED"})),
        Err(both.to_owned())
    );
    let back = json!({"BillingMode": "PROVISIONED", "ProvisionedThroughput": throughput});
    assert_eq!(apply(&back), Ok(()));
    let table = &described(OperationName::UpdateTable, &settings)["TableDescription"];
    assert_eq!(table["ProvisionedThroughput"]["ReadCapacityUnits"], 1);
    assert_eq!(table.get("OnDemandThroughput"), None);
    assert_eq!(table["BillingModeSummary"]["BillingMode"], "PROVISIONED");
}

#[test]
fn changes_of_throughput_are_dated_and_decreases_are_counted_for_a_day() {
    const DAY: u64 = 86_400_000;
    let units = |count: u32| {
        json!({
            "TableName": "people",
            "BillingMode": "PROVISIONED",
            "ProvisionedThroughput": {"ReadCapacityUnits": count, "WriteCapacityUnits": 1},
        })
    };
    let mut people = table(create(&minimal(&units(5))).unwrap().settings);
    for (count, millis) in [(4, 1000), (8, DAY), (3, DAY + 1000), (2, DAY + 2000)] {
        update(&units(count))
            .unwrap()
            .apply(&mut people, millis)
            .unwrap();
    }
    assert!(update(&units(2)).unwrap().apply(&mut people, DAY).is_err());
    for (millis, decreases) in [(2 * DAY - 1, 2), (2 * DAY, 0)] {
        let (operation, sizes) = (OperationName::DescribeTable, Sizes::default());
        let text = response_in(
            operation,
            &people,
            &people.features,
            &sizes,
            Region::default(),
            millis,
        );
        let body: Value = serde_json::from_str(&text).unwrap();
        let expected = json!({
            "LastDecreaseDateTime": 86_402.0,
            "LastIncreaseDateTime": 86_400.0,
            "NumberOfDecreasesToday": decreases,
            "ReadCapacityUnits": 2,
            "WriteCapacityUnits": 1,
        });
        assert_eq!(body["Table"]["ProvisionedThroughput"], expected);
    }
}

#[test]
fn a_missing_index_is_named_with_its_table() {
    let delete = json!([{"Delete": {"IndexName": "none"}}]);
    let request = json!({"TableName": "people", "GlobalSecondaryIndexUpdates": delete});
    let applied = update(&request)
        .unwrap()
        .apply_to(&mut TableSettings::default());
    let message = "Requested resource not found: Index none for table people";
    assert_eq!(
        applied,
        Err(Error::new(Exception::ResourceNotFound, message))
    );
}

#[test]
fn an_update_changes_something_and_some_changes_come_alone() {
    let error = |changes: Value| {
        let mut request = json!({"TableName": "people"});
        settings::merge(&mut request, &changes);
        update(&request).unwrap_err().message
    };
    let definitions = json!([{"AttributeName": "id", "AttributeType": "S"}]);
    for changes in [json!({}), json!({"AttributeDefinitions": definitions})] {
        assert!(error(changes).starts_with("At least one of ProvisionedThroughput, "));
    }
    let class = json!({"TableClass": "STANDARD", "DeletionProtectionEnabled": true});
    assert!(
        error(class).ends_with("TableClass modification must be the only operation in the request")
    );
    let encryption = json!({"SSESpecification": {}, "BillingMode": "PAY_PER_REQUEST"});
    assert!(error(encryption).contains("Server-Side Encryption modification must be the only"));
}

#[test]
fn one_error_reports_all_broken_constraints() {
    let error = create_error(&json!({
        "BillingMode": "FREE",
        "KeySchema": [{"AttributeName": "", "KeyType": "hash"}],
        "ProvisionedThroughput": {"ReadCapacityUnits": 0},
        "TableName": "p!",
    }));
    let expected = "6 validation errors detected: \
        Value '' at 'keySchema.1.member.attributeName' failed to satisfy constraint: Member must \
        have length greater than or equal to 1; \
        Value 'hash' at 'keySchema.1.member.keyType' failed to satisfy constraint: Member must \
        satisfy enum value set: [HASH, RANGE]; \
        Value 'FREE' at 'billingMode' failed to satisfy constraint: Member must satisfy enum value \
        set: [PROVISIONED, PAY_PER_REQUEST]; \
        Value null at 'provisionedThroughput.writeCapacityUnits' failed to satisfy constraint: \
        Member must not be null; \
        Value '0' at 'provisionedThroughput.readCapacityUnits' failed to satisfy constraint: \
        Member must have value greater than or equal to 1; \
        Value 'p!' at 'tableName' failed to satisfy constraint: Member must have length greater \
        than or equal to 3";
    assert_eq!(error, expected);
    let error = create(&json!({})).unwrap_err().message;
    assert!(error.starts_with("The parameter 'TableName' is required"));
    let error = create(&json!({"TableName": "people"})).unwrap_err().message;
    assert!(
        error.starts_with("2 validation errors detected: Value null at "),
        "{error}"
    );
    let tags: Vec<_> = (0..1000)
        .map(|i| json!({"Key": i.to_string(), "Value": "!"}))
        .collect();
    assert!(create_error(&json!({ "Tags": tags })).starts_with("10 validation errors detected: "));
}

#[test]
fn throughput_as_text_is_accepted_in_an_otherwise_valid_request() {
    let throughput = |units: Value| {
        json!({"BillingMode": "PROVISIONED",
            "ProvisionedThroughput": {"ReadCapacityUnits": units, "WriteCapacityUnits": units}})
    };
    let created = |units| create(&minimal(&throughput(units)));
    assert_eq!(created(json!("3")), created(json!(3)));
    assert!(created(json!("3")).is_ok());
    let mut invalid = throughput(json!("3"));
    invalid["TableName"] = json!("!");
    for request in [throughput(json!("a")), invalid] {
        let error = create(&minimal(&request)).unwrap_err();
        assert_eq!(error.message, "STRING_VALUE cannot be converted to Long");
    }
}

#[test]
fn members_of_a_wrong_type_are_refused_before_anything_else() {
    for member in [
        "AttributeDefinitions",
        "BillingMode",
        "DeletionProtectionEnabled",
        "KeySchema",
        "OnDemandThroughput",
        "ProvisionedThroughput",
        "SSESpecification",
        "StreamSpecification",
        "TableClass",
        "TableName",
        "Tags",
        "WarmThroughput",
    ] {
        let error = create(&minimal(&json!({ member: 1 }))).unwrap_err();
        assert_eq!(
            error.exception,
            Exception::Serialization,
            "{member}: {error}"
        );
    }
    for request in [
        json!({"KeySchema": ["id"]}),
        json!({"KeySchema": [null]}),
        json!({"KeySchema": {"AttributeName": "id"}}),
        json!({"Tags": [{"Key": 1, "Value": "a"}], "TableName": "!"}),
        json!({"ProvisionedThroughput": {"ReadCapacityUnits": "1", "WriteCapacityUnits": 1}}),
        json!({"SSESpecification": {"Enabled": "perhaps"}}),
    ] {
        let error = create(&minimal(&request)).unwrap_err();
        assert_eq!(
            error.exception,
            Exception::Serialization,
            "{request}: {error}"
        );
    }
}

#[test]
fn shards_are_a_number_within_the_limits() {
    for (text, is_valid) in [
        ("0", false),
        ("1", true),
        ("4096", true),
        ("4097", false),
        ("", false),
        ("-1", false),
        ("many", false),
        ("99999999999999999999", false),
    ] {
        let tags = json!({"Tags": [{"Key": tags::SHARDS, "Value": text}]});
        let created = create(&minimal(&tags));
        assert_eq!(created.is_ok(), is_valid, "{text}");
        assert_eq!(
            created.ok().and_then(|created| created.shards),
            text.parse().ok().filter(|_| is_valid)
        );
    }
    assert_eq!(create(&minimal(&json!({}))).unwrap().shards, None);
}

#[test]
fn tables_are_listed_in_pages() {
    let list = |request: &Value| parse(ListTables::parse, request);
    assert_eq!(
        list(&json!({})),
        Ok(ListTables {
            after: None,
            limit: 100
        })
    );
    let request = json!({"ExclusiveStartTableName": "abc", "Limit": 1});
    let after = Some("abc".parse().unwrap());
    assert_eq!(list(&request), Ok(ListTables { after, limit: 1 }));
    for (limit, is_valid) in [
        (-1, false),
        (0, false),
        (1, true),
        (100, true),
        (101, false),
    ] {
        assert_eq!(list(&json!({"Limit": limit})).is_ok(), is_valid, "{limit}");
    }
    assert_eq!(
        list(&json!({"Limit": "1"})).unwrap_err().exception,
        Exception::Serialization
    );
    assert!(list(&json!({"ExclusiveStartTableName": "ab"})).is_err());

    let names = ["abc".parse().unwrap(), "abd".parse().unwrap()];
    let end = r#"{"TableNames":["abc","abd"]}"#;
    assert_eq!(ListTables::response(&names, None), end);
    let more = r#"{"LastEvaluatedTableName":"abd","TableNames":["abc","abd"]}"#;
    assert_eq!(ListTables::response(&names, names.last()), more);
    assert_eq!(ListTables::response(&[], None), r#"{"TableNames":[]}"#);
}

#[test]
fn errors_have_dynamodbs_texts() {
    let name = "people".parse().unwrap();
    for (error, exception, message) in [
        (
            already_exists(&name),
            Exception::ResourceInUse,
            "Table already exists: people",
        ),
        (
            being_created(&name),
            Exception::ResourceInUse,
            "Attempt to change a resource which is still in use: Table is being created: people",
        ),
        (
            being_deleted(&name),
            Exception::ResourceInUse,
            "Attempt to change a resource which is still in use: Table is being deleted: people",
        ),
        (
            protected(),
            Exception::Validation,
            "Resource cannot be deleted as it is currently protected against deletion. Disable \
             deletion protection first.",
        ),
        (
            not_found(&name),
            Exception::ResourceNotFound,
            "Requested resource not found: Table: people not found",
        ),
        (
            not_found_for_backups(&name),
            Exception::TableNotFound,
            "Table not found: people",
        ),
    ] {
        assert_eq!(error, Error::new(exception, message));
    }
}

fn index(name: &str, keys: &[(&str, &str)], listed: usize) -> Value {
    let keys = keys
        .iter()
        .map(|(name, role)| json!({"AttributeName": name, "KeyType": role}));
    let names: Vec<_> = (0..listed).map(|number| format!("n{number}")).collect();
    let projection = match listed {
        0 => json!({"ProjectionType": "ALL"}),
        _ => json!({"ProjectionType": "INCLUDE", "NonKeyAttributes": names}),
    };
    json!({"IndexName": name, "KeySchema": keys.collect::<Value>(), "Projection": projection})
}

/// A table with the key `id`, `at`, and these indexes. It defines the attributes of all keys.
fn with_indexes(member: &str, indexes: &[Value]) -> Result<CreateTable, String> {
    let table = index("table", &[("id", "HASH"), ("at", "RANGE")], 0);
    let keys = indexes
        .iter()
        .chain([&table])
        .flat_map(|it| it["KeySchema"].as_array().unwrap());
    let names: BTreeSet<_> = keys
        .map(|key| key["AttributeName"].as_str().unwrap())
        .collect();
    let defined = names
        .iter()
        .map(|name| json!({"AttributeName": name, "AttributeType": "S"}));
    let request = minimal(&json!({
        "AttributeDefinitions": defined.collect::<Value>(),
        "KeySchema": table["KeySchema"],
        member: indexes,
    }));
    create(&request).map_err(|error| error.message)
}

#[test]
fn a_local_index_can_not_be_deleted_or_created_again() {
    let local = index("local", &[("id", "HASH"), ("x", "RANGE")], 0);
    let new = with_indexes("LocalSecondaryIndexes", &[local]).unwrap();
    let mut table = Table {
        features: new.features,
        ..table(new.settings)
    };
    let delete = json!([{"Delete": {"IndexName": "local"}}]);
    let request = json!({"TableName": "people", "GlobalSecondaryIndexUpdates": delete});
    let error = update(&request).unwrap().apply(&mut table, 1).unwrap_err();
    assert_eq!(error.exception, Exception::Validation, "{error}");
    let request = json!({
        "TableName": "people",
        "AttributeDefinitions": [{"AttributeName": "x", "AttributeType": "S"}],
        "GlobalSecondaryIndexUpdates": [{"Create": index("local", &[("x", "HASH")], 0)}],
    });
    let error = update(&request).unwrap().apply(&mut table, 1).unwrap_err();
    assert!(error.message.ends_with("already exists"), "{error}");
}

#[test]
fn each_limit_of_indexes_is_exact() {
    let (local, global) = ("LocalSecondaryIndexes", "GlobalSecondaryIndexes");
    let many = |member, listed: &[usize]| {
        let keys = [("id", "HASH"), ("x", "RANGE")];
        let one =
            |(number, listed): (usize, &usize)| index(&format!("index{number}"), &keys, *listed);
        with_indexes(
            member,
            &listed.iter().enumerate().map(one).collect::<Vec<_>>(),
        )
    };
    let wide = |hashes: usize, ranges: usize| {
        let roles = std::iter::repeat_n("HASH", hashes).chain(std::iter::repeat_n("RANGE", ranges));
        let keys: Vec<_> = ["a", "b", "c", "d", "e", "f", "g", "h", "i"]
            .into_iter()
            .zip(roles)
            .collect();
        with_indexes(global, &[index("wide", &keys, 0)])
    };
    for (at, above, limit) in [
        (many(local, &[0; 5]), many(local, &[0; 6]), "limit of 5"),
        (
            many(global, &[0; 20]),
            many(global, &[0; 21]),
            "limit of 20",
        ),
        (
            many(global, &[20]),
            many(global, &[21]),
            "less than or equal to 20",
        ),
        (
            many(global, &[20; 5]),
            many(global, &[20, 20, 20, 20, 20, 1]),
            "limit of 100",
        ),
        (wide(4, 4), wide(5, 4), "at most 4 HASH"),
        (wide(4, 4), wide(4, 5), "at most 4 HASH"),
    ] {
        assert!(at.is_ok(), "{limit}: {at:?}");
        assert!(
            above.as_ref().is_err_and(|error| error.contains(limit)),
            "{above:?}"
        );
    }
}

#[test]
fn an_index_that_does_not_fit_its_table_is_refused() {
    let (local, global) = ("LocalSecondaryIndexes", "GlobalSecondaryIndexes");
    let good = index("good", &[("id", "HASH"), ("x", "RANGE")], 0);
    for (member, indexes, problem) in [
        (local, vec![], "List of LocalSecondaryIndexes is empty"),
        (
            local,
            vec![index("abc", &[("id", "HASH")], 0)],
            "does not have a range key",
        ),
        (
            local,
            vec![index("abc", &[("x", "HASH"), ("y", "RANGE")], 0)],
            "same leading hash key",
        ),
        (
            global,
            vec![good.clone(), good],
            "Duplicate index name: good",
        ),
        (
            global,
            vec![index("a!", &[("x", "HASH")], 0)],
            "globalSecondaryIndexes.1.member.indexName",
        ),
        (
            global,
            vec![index("abc", &[("x", "RANGE")], 0)],
            "not a HASH key type",
        ),
        (global, vec![index("abc", &[], 0)], "not a HASH key type"),
        (
            global,
            vec![index(
                "abc",
                &[("x", "HASH"), ("y", "RANGE"), ("z", "HASH")],
                0,
            )],
            "were invalid: All HASH key attributes must precede RANGE key attributes in the",
        ),
    ] {
        let error = with_indexes(member, &indexes).unwrap_err();
        assert!(error.contains(problem), "{error}");
    }
}

#[test]
fn backfilling_is_false_then_true_then_absent() {
    use TableState::{Available, Creating};
    const LIST: &str = "GlobalSecondaryIndexes";
    let created = with_indexes(LIST, &[index("abc", &[("x", "HASH")], 0)]).unwrap();
    let mut table = table(created.settings);
    table.features = created.features;
    table.features.version = 2;
    let filled = Some(TableId(7));
    for (state, configured, building, serving, status, backfilling) in [
        // An index that is created with its table has nothing to backfill.
        (Creating, 0, filled, None, "CREATING", None),
        (Available, 2, None, None, "CREATING", Some(false)),
        // The shards don't know the index table yet.
        (Available, 1, filled, None, "CREATING", Some(false)),
        (Available, 2, filled, None, "CREATING", Some(true)),
        (Available, 2, None, filled, "ACTIVE", None),
    ] {
        (table.state, table.configured) = (state, configured);
        let global = &mut table.features.global[0];
        (global.building, global.serving) = (building, serving);
        let sizes = Sizes::default();
        let response = response_in(
            OperationName::DescribeTable,
            &table,
            &table.features,
            &sizes,
            Region::default(),
            1,
        );
        let response: Value = serde_json::from_str(&response).unwrap();
        let described = &response["Table"][LIST][0];
        assert_eq!(described["IndexStatus"], status);
        let expected = backfilling.map(Value::from);
        assert_eq!(described.get("Backfilling"), expected.as_ref(), "{table:?}");
    }
}

#[test]
fn two_actions_in_one_entry_are_invalid_and_in_two_entries_exceed_a_limit() {
    let (one, other) = (json!({"IndexName": "one"}), json!({"IndexName": "other"}));
    for (entries, exception) in [
        (
            json!([{"Update": one, "Delete": other}]),
            Exception::Validation,
        ),
        (
            json!([{"Delete": one}, {"Delete": other}]),
            Exception::LimitExceeded,
        ),
    ] {
        let request = json!({"TableName": "people", "GlobalSecondaryIndexUpdates": entries});
        assert_eq!(update(&request).unwrap_err().exception, exception);
    }
}
