use items::Kind;
use serde_json::{Value, json};

use super::*;
use crate::Exception;
use crate::key::tests::{hash, hash_range, item};

/// Parses the request and passes it on.
fn with<T>(request: &Value, test: impl FnOnce(&Json<'_>) -> T) -> T {
    let request = request.to_string();
    let operation = Some(crate::OperationName::BatchWriteItem);
    test(&Json::request(request.as_bytes(), operation, |_| Ok(())).unwrap())
}

fn get_error(request: &Value) -> Error {
    with(request, |request| {
        let schema = hash();
        let batch = BatchGetItem::parse(request)?;
        batch
            .keys(|table| (table.as_str() != "none").then_some(&schema))
            .map(|_| ())
    })
    .unwrap_err()
}

fn write_error(request: &Value) -> Error {
    with(request, |request| {
        let schema = hash();
        let batch = BatchWriteItem::parse(request)?;
        batch
            .writes(|table| (table.as_str() != "none").then_some(&schema))
            .map(|_| ())
    })
    .unwrap_err()
}

fn key(text: &str) -> Value {
    json!({"p": {"S": text}})
}

fn put(text: &str) -> Value {
    json!({"PutRequest": {"Item": key(text)}})
}

fn delete(text: &str) -> Value {
    json!({"DeleteRequest": {"Key": key(text)}})
}

fn body(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).unwrap()
}

#[test]
fn a_batch_of_reads() {
    let arn = "arn:aws:dynamodb:eu-west-1:123456789012:table/arn";
    let request = json!({
        "RequestItems": {
            "abc": {
                "Keys": [key("a"), key("b"), key("c")],
                "ConsistentRead": true,
                "ProjectionExpression": "#x",
                "ExpressionAttributeNames": {"#x": "x"},
                "Unknown": 1,
            },
            arn: {"Keys": [{"p": {"S": "a"}, "c": {"N": "1"}}], "AttributesToGet": ["p"]},
            "empty": {"Keys": [key("a")]},
        },
        "ReturnConsumedCapacity": "TOTAL",
    });
    with(&request, |request| {
        let batch = BatchGetItem::parse(request).unwrap();
        let (one, two) = (hash(), hash_range(Kind::N));
        let schema = |table: &TableName| Some(if table.as_str() == "arn" { &two } else { &one });
        let keys = batch.keys(schema).unwrap();
        let tables: Vec<_> = keys.iter().map(|key| key.table.as_str()).collect();
        assert_eq!(tables, ["abc", "abc", "abc", "arn", "empty"]);
        assert_eq!(keys[0].consistency, Consistency::Strong);
        assert_eq!(keys[3].consistency, Consistency::Eventual);

        let found = item(r#"{"p":{"S":"a"},"x":{"S":"y"}}"#);
        let results = [
            Ok(Some(found)),
            Err(Unprocessed),
            Ok(None),
            Err(Unprocessed),
            Ok(None),
        ];
        let expected = json!({
            "Responses": {"abc": [{"x": {"S": "y"}}], arn: [], "empty": []},
            "UnprocessedKeys": {
                "abc": {
                    "Keys": [key("b")],
                    "ConsistentRead": true,
                    "ProjectionExpression": "#x",
                    "ExpressionAttributeNames": {"#x": "x"},
                },
                arn: {"Keys": [{"p": {"S": "a"}, "c": {"N": "1"}}], "AttributesToGet": ["p"]},
            },
            "ConsumedCapacity": [
                {"TableName": "abc", "CapacityUnits": 2.0},
                {"TableName": "empty", "CapacityUnits": 0.5},
            ],
        });
        assert_eq!(body(&batch.response(&results)), expected);
    });
    with(
        &json!({"RequestItems": {"abc": {"Keys": [key("a")]}}}),
        |request| {
            let batch = BatchGetItem::parse(request).unwrap();
            let expected = r#"{"Responses":{"abc":[]},"UnprocessedKeys":{}}"#;
            assert_eq!(batch.response(&[Ok(None)]), expected.as_bytes());
        },
    );
}

#[test]
fn a_batch_of_writes() {
    let request = json!({
        "RequestItems": {"abc": [put("a"), delete("b")], "def": [put("a"), put("c")]},
        "ReturnConsumedCapacity": "INDEXES",
    });
    with(&request, |request| {
        let batch = BatchWriteItem::parse(request).unwrap();
        let schema = hash();
        let writes = batch.writes(|_| Some(&schema)).unwrap();
        let tables: Vec<_> = writes.iter().map(|(table, _)| table.as_str()).collect();
        assert_eq!(tables, ["abc", "abc", "def", "def"]);
        assert!(writes.iter().all(|(_, write)| write.returns.is_some()));

        let written = Written {
            version: 1,
            bytes: 1025,
            image: None,
        };
        let none = Written {
            version: 0,
            bytes: 0,
            image: None,
        };
        let results = [
            Ok(Some(written)),
            Ok(Some(none)),
            Err(Unprocessed),
            Err(Unprocessed),
        ];
        let units = json!({"CapacityUnits": 3.0});
        let expected = json!({
            "UnprocessedItems": {"def": [put("a"), put("c")]},
            "ConsumedCapacity": [{"TableName": "abc", "CapacityUnits": 3.0, "Table": units}],
        });
        assert_eq!(body(&batch.response(&results, &[], true)), expected);
    });
    with(&json!({"RequestItems": {"abc": [put("a")]}}), |request| {
        let batch = BatchWriteItem::parse(request).unwrap();
        assert_eq!(
            batch.response(&[Ok(None)], &[], false),
            br#"{"UnprocessedItems":{}}"#
        );
    });
}

#[test]
fn batches_are_limited() {
    let gets = |count: usize| {
        let keys: Vec<_> = (0..count).map(|i| key(&i.to_string())).collect();
        let (one, other) = keys.split_at(count / 2);
        let request = json!({"RequestItems": {"abc": {"Keys": one}, "def": {"Keys": other}}});
        with(&request, |request| BatchGetItem::parse(request).map(|_| ()))
    };
    assert_eq!(gets(100), Ok(()));
    let message = "Too many items requested for the BatchGetItem call";
    assert_eq!(gets(101), Err(Error::validation(message)));

    let projections = |count: usize| {
        let read = json!({
            "Keys": [key("a")],
            "ProjectionExpression": "#n.a, #n.b, #n.c, #n.d, #n.e, #n.f, #n.g",
            "ExpressionAttributeNames": {"#n": "n".repeat(65_535)},
        });
        let tables = (0..count).map(|i| (format!("table{i}"), read.clone()));
        let request = json!({"RequestItems": tables.collect::<serde_json::Map<_, _>>()});
        with(&request, |request| BatchGetItem::parse(request).map(|_| ()))
    };
    assert_eq!(projections(4), Ok(()));
    assert_eq!(projections(5), Err(too_large()));

    let writes = |count: usize| {
        let puts: Vec<_> = (0..count).map(|i| put(&i.to_string())).collect();
        let (one, other) = puts.split_at(count / 2);
        let request = json!({"RequestItems": {"abc": one, "def": other}});
        with(&request, |request| {
            BatchWriteItem::parse(request).map(|_| ())
        })
    };
    assert_eq!(writes(25), Ok(()));
    let message = "Too many items requested for the BatchWriteItem call";
    assert_eq!(writes(26), Err(Error::validation(message)));

    // One table alone has too many.
    assert!(writes(52).unwrap_err().message.ends_with("equal to 25"));
    assert!(
        gets(202)
            .unwrap_err()
            .message
            .contains("'RequestItems.abc.member.Keys'")
    );
}

#[test]
fn one_bad_part_refuses_the_batch() {
    let duplicates = Error::validation("Provided list of item keys contains duplicates");
    let arn = "arn:aws:dynamodb:local:000000000000:table/abc";
    for keys in [
        json!({"abc": {"Keys": [key("a"), key("b"), key("a")]}}),
        json!({"abc": {"Keys": [key("a")]}, arn: {"Keys": [key("a")]}}),
    ] {
        assert_eq!(get_error(&json!({"RequestItems": keys})), duplicates);
    }
    for writes in [
        json!({"abc": [put("a"), put("a")]}),
        json!({"abc": [put("a"), put("b"), delete("a")]}),
        json!({"abc": [put("a")], arn: [delete("a")]}),
    ] {
        assert_eq!(write_error(&json!({"RequestItems": writes})), duplicates);
    }
    for missing in [
        get_error(&json!({"RequestItems": {"none": {"Keys": [key("a")]}}})),
        write_error(&json!({"RequestItems": {"abc": [put("a")], "none": [put("a")]}})),
    ] {
        assert_eq!(missing, Error::table_not_found());
    }
    let too_large = put(&"a".repeat(409_600));
    let error = write_error(&json!({"RequestItems": {"abc": [put("a"), too_large]}}));
    assert_eq!(
        error.message,
        "Item size has exceeded the maximum allowed size"
    );
    for wrong_key in [
        json!({"DeleteRequest": {"Key": {"p": {"N": "1"}}}}),
        json!({"PutRequest": {"Item": {"p": {"N": "1"}}}}),
    ] {
        let error = write_error(&json!({"RequestItems": {"abc": [put("a"), wrong_key]}}));
        assert_eq!(
            error.message,
            "The provided key element does not match the schema"
        );
    }
}

#[test]
fn wrong_requests() {
    for error in [get_error, write_error] {
        for (items, exception, message) in [
            (
                json!({"a!b": []}),
                Exception::Validation,
                "pattern: [a-zA-Z0-9_.-]+",
            ),
            (
                json!("abc"),
                Exception::Serialization,
                "Unexpected field type",
            ),
            (json!(1), Exception::Serialization, "Unexpected field type"),
            (json!([]), Exception::Serialization, ""),
            (json!({"abc": 1}), Exception::Serialization, ""),
            (json!({"abc": [1]}), Exception::Serialization, ""),
        ] {
            let error = error(&json!({"RequestItems": items}));
            assert_eq!(error.exception, exception, "{items}: {error}");
            assert!(error.message.ends_with(message), "{items}: {error}");
        }
    }
    for (items, rule) in [
        (json!(null), "Member must not be null"),
        (json!({}), "length greater than or equal to 1"),
    ] {
        let request = json!({"RequestItems": items});
        assert!(get_error(&request).message.ends_with(rule));
        let message = "The requestItems parameter is required for BatchWriteItem";
        assert_eq!(write_error(&request), Error::validation(message));
    }
    assert_eq!(get_error(&json!({"RequestItems": []})).message, "");
    for request in [
        json!({}),
        json!({"Keys": []}),
        json!({"Keys": [key("a")], "ProjectionExpression": "a", "AttributesToGet": ["a"]}),
    ] {
        let error = get_error(&json!({"RequestItems": {"abc": request}}));
        assert_eq!(error.exception, Exception::Validation, "{error}");
    }
    for request in [
        json!([]),
        json!([{}]),
        json!([{"PutRequest": {}}]),
        json!([{"PutRequest": {"Item": key("a")}, "DeleteRequest": {"Key": key("a")}}]),
    ] {
        let error = write_error(&json!({"RequestItems": {"abc": request}}));
        assert_eq!(error.exception, Exception::Validation, "{error}");
    }
}

#[test]
fn keys_beyond_the_bound_of_the_json_are_unprocessed() {
    let keys: Vec<_> = (0..61).map(|it| key(&it.to_string())).collect();
    let results = vec![Ok(Some(crate::body::tests::tiny_numbers(1))); 61];
    let body = with(&json!({"RequestItems": {"abc": {"Keys": keys}}}), |it| {
        BatchGetItem::parse(it).unwrap().response(&results)
    });
    assert!(body.len() < MAX_JSON_BYTES);
    assert!(body.ends_with(br#""UnprocessedKeys":{"abc":{"Keys":[{"p":{"S":"60"}}]}}}"#));
}
