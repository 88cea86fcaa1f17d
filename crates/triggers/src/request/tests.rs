use super::*;
use crate::{LastResult, uuid, uuid_of_arn};

const STREAM: &str = "arn:aws:dynamodb:eu-west-1:0:table/abc/stream/2026-01-01T00:00:00.000";

fn created(members: &Value) -> Result<Settings, Error> {
    let mut request = json!({"EventSourceArn": STREAM, "FunctionName": "f"});
    request["StartingPosition"] = json!("LATEST");
    for (name, value) in members.as_object().unwrap() {
        request[name] = value.clone();
    }
    match Request::parse(Operation::Create, &request)? {
        Request::Create(settings) => Ok(settings),
        other => panic!("{other:?}"),
    }
}

fn mapping(uuid: &str, settings: Settings) -> Mapping {
    Mapping {
        uuid: uuid.to_owned(),
        settings,
        modified_millis: 0,
        is_deleted: false,
        last_result: LastResult::NoRecords,
        is_failing: None,
        lag_seconds: None,
        last_error: None,
        dropped_batches: None,
    }
}

#[test]
fn settings_are_stored_and_answered_and_terraform_can_reset_them() {
    let members = json!({
        "BatchSize": 7, "MaximumBatchingWindowInSeconds": 3, "ParallelizationFactor": 2,
        "MaximumRetryAttempts": 0, "MaximumRecordAgeInSeconds": 60,
        "BisectBatchOnFunctionError": true, "FunctionResponseTypes": [PARTIAL_FAILURES],
        "FilterCriteria": {"Filters": [{"Pattern": "{\"a\":  [1]}"}]},
        "DestinationConfig": {"OnFailure": {"Destination": "arn:aws:s3:::my.bucket"}},
    });
    let stored = serde_json::to_string(&created(&members).unwrap()).unwrap();
    let settings: Settings = serde_json::from_str(&stored).unwrap();
    let answer = mapping(&uuid(0), settings.clone()).answer();
    for (name, value) in members.as_object().unwrap() {
        assert_eq!(&answer[name], value);
    }
    let arn = answer["EventSourceMappingArn"].as_str().unwrap();
    assert_eq!(
        uuid_of_arn(arn),
        Some("00000000-0000-4000-8000-000000000000")
    );
    let reset = Update(json!({
        "UUID": "u", "FunctionName": answer["FunctionArn"], "BatchSize": 100,
        "MaximumBatchingWindowInSeconds": 0, "ParallelizationFactor": 1,
        "MaximumRetryAttempts": -1, "MaximumRecordAgeInSeconds": -1,
        "BisectBatchOnFunctionError": false, "FunctionResponseTypes": [], "FilterCriteria": {},
        "DestinationConfig": {"OnFailure": {}}, "TumblingWindowInSeconds": 0,
        "KMSKeyArn": "", "ScalingConfig": {}, "MetricsConfig": {"Metrics": []},
    }));
    assert_eq!(reset.apply(&settings), created(&json!({"Tags": {}})));
    assert_eq!(
        created(&json!({"Tags": {"a": "b"}})).unwrap().tags["a"],
        "b"
    );
}

#[test]
fn a_long_id_gets_a_short_name_and_only_its_own_tag_restores_it() {
    let [id, other] = ["A", "B"].map(|end| "Ship".repeat(20) + end);
    let name = crate::function_name(&id).unwrap();
    assert_eq!(name.len(), 64);
    for (tag, called) in [(&id, &id), (&other, &name)] {
        let members = json!({"FunctionName": name, "Tags": {crate::FUNCTION_ID_TAG: tag}});
        assert_eq!(created(&members).unwrap().function_id(), called);
    }
    for bad in ["x".repeat(256), format!("{id}/.."), "ö".repeat(40)] {
        assert_eq!(crate::function_name(&bad), None);
    }
}

#[test]
fn a_function_has_several_names() {
    for name in [
        "f",
        "f:$LATEST",
        "123456789012:function:f",
        "arn:aws:lambda:r:1:function:f:live",
    ] {
        assert_eq!(
            created(&json!({"FunctionName": name})).unwrap().function,
            "f"
        );
    }
}

#[test]
fn bad_requests_are_refused_by_name() {
    let to = |arn: &str| json!({"OnFailure": {"Destination": arn}});
    for (name, value, text) in [
        ("EventSourceArn", json!("arn:aws:sqs:r:1:q"), "Unrecognized"),
        (
            "StartingPosition",
            json!(null),
            "null at 'startingPosition'",
        ),
        ("StartingPosition", json!("AT_TIMESTAMP"), "Unsupported"),
        (
            "FunctionName",
            json!("../x\n"),
            r"'../x\n' at 'functionName'",
        ),
        ("FunctionName", json!("f:a/b"), "'functionName'"),
        ("BatchSize", json!(0), "greater than or equal to 1"),
        ("BatchSize", json!(1.5), "BatchSize must be an integer"),
        ("ParallelizationFactor", json!(11), "or equal to 10"),
        ("MaximumRecordAgeInSeconds", json!(59), "between 60"),
        ("TumblingWindowInSeconds", json!(1), "support Tumbling"),
        ("KMSKeyArn", json!("k"), "support KMSKeyArn"),
        ("FunctionResponseTypes", json!(["x"]), "enum value set"),
        ("FilterCriteria", json!({"Filter": [1]}), "support Filter"),
        ("FilterCriteria", json!({"Filters": vec![0; 6]}), "to 5"),
        ("DestinationConfig", to("arn:aws:sqs:r:1:q"), "SQS"),
        ("DestinationConfig", to("arn:aws:sns:r:1:t"), "SNS"),
        ("DestinationConfig", to("arn:aws:s3:::.."), "not valid"),
        ("Tags", json!({"": ""}), "'tags'"),
    ] {
        let error = created(&json!({name: value})).unwrap_err();
        assert!(error.message.contains(text), "{error}");
    }
    let get = Request::parse(Operation::Get, &json!({"UUID": "../x"}));
    assert_eq!(get, Err(Error::not_found()));
    let update = json!({"UUID": "u", "StartingPosition": "LATEST"});
    assert!(Request::parse(Operation::Update, &update).is_err());
}

#[test]
fn a_list_filters_and_has_pages() {
    let all = [("c", "f"), ("b", "g"), ("a", "f")];
    let all = all.map(|it| mapping(it.0, Settings::new(STREAM, it.1, Start::Latest)));
    let stream = STREAM.replace("eu-west-1", "local");
    let mut request = json!({"EventSourceArn": stream, "FunctionName": "f", "MaxItems": "1"});
    for expected in [&all[2], &all[0]] {
        let Ok(Request::List(list)) = Request::parse(Operation::List, &request) else {
            panic!("{request}");
        };
        let answer = list.answer(all.to_vec());
        assert_eq!(answer["EventSourceMappings"], json!([expected.answer()]));
        request["Marker"] = answer["NextMarker"].clone();
    }
    assert!(request["Marker"].is_null());
}

#[test]
fn an_arn_names_no_other_table_before_its_own() {
    let arn = |front: &str| format!("arn:{front}:table/shop/stream/1970-01-01T00:00:00.000");
    let create = |front| created(&json!({"EventSourceArn": arn(front)}));
    for forged in [
        "aws/pay/:dynamodb:r:1",
        "aws:dynamodb:/pay/:1",
        "aws:dynamodb:r:table/pay",
    ] {
        assert!(create(forged).unwrap_err().message.contains("only letters"));
    }
    let mut stored = json!(create("aws-cn:dynamodb:my_region:").unwrap());
    stored["stream_arn"] = arn("aws/pay/:dynamodb:r:1").into();
    let read: crate::Settings = serde_json::from_value(stored).unwrap();
    assert_eq!(read.stream_arn, arn("awspay:dynamodb:r:1"));
}
