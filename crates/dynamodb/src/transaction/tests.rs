use items::{Kind, UpdateError};
use model::{Action, Condition, Timestamp};
use serde_json::{Value, json};

use super::*;
use crate::Exception;
use crate::key::tests::{hash, hash_range, item};

fn write(request: &Value) -> Result<TransactWriteItems, Error> {
    let request = request.to_string();
    let operation = Some(crate::OperationName::TransactWriteItems);
    TransactWriteItems::parse(&Json::request(request.as_bytes(), operation, |_| Ok(())).unwrap())
}

fn get(request: &Value) -> Result<TransactGetItems, Error> {
    let request = request.to_string();
    TransactGetItems::parse(&Json::parse(request.as_bytes()).unwrap())
}

fn key(text: &str) -> Value {
    json!({"p": {"S": text}})
}

fn put(table: &str, text: &str) -> Value {
    json!({"Put": {"TableName": table, "Item": key(text)}})
}

/// The error of a transaction with these actions, on tables with a partition key of type S.
fn write_error(actions: &Value) -> Error {
    let schema = hash();
    let exists = |table: &TableName| (table.as_str() != "none").then_some(&schema);
    let writes = write(&json!({"TransactItems": actions}));
    writes
        .and_then(|writes| writes.writes(exists).map(|_| ()))
        .unwrap_err()
}

/// An expression can name a long attribute many times. The names of writes go into the log, and all
/// need memory.
#[test]
fn names_count_towards_the_size_of_a_transaction() {
    let update = |id: usize| {
        let paths = ["#n.a", "#n.b", "#n.c", "#n.d", "#n.e", "#n.f", "#n.g"].join(", ");
        json!({"Update": {
            "TableName": "abc",
            "Key": key(&id.to_string()),
            "UpdateExpression": format!("REMOVE {paths}"),
            "ExpressionAttributeNames": {"#n": "n".repeat(65_535)},
        }})
    };
    let updates = |count| json!({"TransactItems": (0..count).map(update).collect::<Vec<_>>()});
    assert!(write(&updates(9)).is_ok());
    let error = write(&updates(10)).unwrap_err();
    assert!(error.message.contains("4 MB"), "{error:?}");

    let read = json!({"Get": {
        "TableName": "abc",
        "Key": key("a"),
        "ProjectionExpression": "#n.a, #n.b, #n.c, #n.d, #n.e, #n.f, #n.g",
        "ExpressionAttributeNames": {"#n": "n".repeat(65_535)},
    }});
    assert!(get(&json!({"TransactItems": vec![&read; 9]})).is_ok());
    let error = get(&json!({"TransactItems": vec![&read; 10]})).unwrap_err();
    assert!(error.message.contains("4 MB"), "{error:?}");
}

fn get_error(actions: &Value) -> Error {
    let schema = hash();
    let exists = |table: &TableName| (table.as_str() != "none").then_some(&schema);
    let reads = get(&json!({"TransactItems": actions}));
    reads
        .and_then(|reads| reads.keys(exists).map(|_| ()))
        .unwrap_err()
}

#[test]
fn the_four_actions() {
    let transaction = write(&json!({
        "TransactItems": [
            {"ConditionCheck": {
                "TableName": "abc", "Key": key("a"), "ConditionExpression": "attribute_exists(p)",
                "ReturnValuesOnConditionCheckFailure": "ALL_OLD",
            }},
            put("abc", "b"),
            {"Delete": {"TableName": "def", "Key": {"p": {"S": "a"}, "c": {"N": "1"}}}},
            {"Update": {"TableName": "abc", "Key": key("c"), "UpdateExpression": "REMOVE a"}},
        ],
        "ClientRequestToken": "token",
        "ReturnConsumedCapacity": "TOTAL",
    }))
    .unwrap();
    assert_eq!(transaction.token.as_deref(), Some("token"));
    let (one, two) = (hash(), hash_range(Kind::N));
    let schema = |table: &TableName| Some(if table.as_str() == "def" { &two } else { &one });
    let writes = transaction.writes(schema).unwrap();
    let tables: Vec<_> = writes.iter().map(|(table, _)| table.as_str()).collect();
    assert_eq!(tables, ["abc", "abc", "def", "abc"]);
    assert!(matches!(writes[0].1.action, Action::Keep));
    assert_eq!(writes[0].1.condition, Condition::Exists);
    assert!(writes[0].1.returns.unwrap().failed);
    assert!(matches!(writes[1].1.action, Action::Put(_)));
    assert!(matches!(writes[2].1.action, Action::Delete));
    assert!(matches!(writes[3].1.action, Action::Update(_)));
    assert!(writes[1..].iter().all(|(_, write)| write.returns.is_none()));

    assert!(transaction.wanted.capacity());
    let costs = [10, 1025, 0, 4097].map(|bytes| {
        let mut cost = Cost::default();
        cost.bytes = bytes;
        cost
    });
    for (repeated, kind, abc, def) in [
        (false, "WriteCapacityUnits", 16.0, 2.0),
        (true, "ReadCapacityUnits", 8.0, 2.0),
    ] {
        let response = transaction.response(&costs, repeated);
        let response: Value = serde_json::from_slice(&response).unwrap();
        let units = |table: &str, units: f64| json!({"TableName": table, "CapacityUnits": units, kind: units});
        let expected = [units("abc", abc), units("def", def)];
        assert_eq!(response, json!({"ConsumedCapacity": expected}));
    }
    let transaction = write(&json!({"TransactItems": [put("abc", "a")]})).unwrap();
    assert!(!transaction.wanted.capacity());
    assert_eq!(transaction.response(&[], false), b"{}");
}

#[test]
fn reads() {
    let get_item = |name: &str| json!({"Get": {"TableName": "abc", "Key": key(name)}});
    let mut projected = get_item("c");
    projected["Get"]["ProjectionExpression"] = json!("x");
    let transaction = get(&json!({
        "TransactItems": [get_item("a"), get_item("b"), projected],
        "ReturnConsumedCapacity": "INDEXES",
    }))
    .unwrap();
    let schema = hash();
    let keys = transaction.keys(|_| Some(&schema)).unwrap();
    let names: Vec<_> = keys.iter().map(|(_, key)| &key.partition[..]).collect();
    assert_eq!(names, [b"a", b"b", b"c"]);
    let found = |name: &str| Some(item(&key(name).to_string()));
    let response = transaction
        .response(&[found("a"), None, found("c")])
        .unwrap();
    let response: Value = serde_json::from_slice(&response).unwrap();
    let expected = json!({
        "Responses": [{"Item": key("a")}, {}, {}],
        "ConsumedCapacity": [{
            "TableName": "abc",
            "CapacityUnits": 6.0,
            "ReadCapacityUnits": 6.0,
            "Table": {"CapacityUnits": 6.0, "ReadCapacityUnits": 6.0},
        }],
    });
    assert_eq!(response, expected);
}

#[test]
fn limits_of_a_transaction() {
    let puts =
        |count: usize| -> Vec<_> { (0..count).map(|i| put("abc", &i.to_string())).collect() };
    let error = |count| {
        write(&json!({"TransactItems": puts(count)}))
            .map(|_| ())
            .unwrap_err()
    };
    assert!(write(&json!({"TransactItems": puts(100)})).is_ok());
    assert!(
        error(101)
            .message
            .ends_with("Member must have length less than or equal to 100")
    );
    assert!(
        error(0)
            .message
            .ends_with("Member must have length greater than or equal to 1")
    );

    let token = |length: usize| {
        let token = "t".repeat(length);
        write(&json!({"TransactItems": puts(1), "ClientRequestToken": token})).is_ok()
    };
    assert_eq!([0, 1, 36, 37].map(token), [false, true, true, false]);

    // 10 items of 400 KiB and one for the rest of 4 MiB.
    let bytes = |last: usize| {
        let largest = "x".repeat(409_600 - "p".len());
        let mut puts = vec![put("abc", &largest); 10];
        puts.push(put("abc", &"x".repeat(last - 1)));
        write(&json!({"TransactItems": puts})).is_ok()
    };
    let rest = 4 * 1024 * 1024 - 10 * 409_600;
    assert!(bytes(rest));
    assert!(!bytes(rest + 1));
    // Constants count, too.
    let updates = |count: usize| {
        let value = "v".repeat(400_000);
        let update = |i| {
            json!({"Update": {
                "TableName": "abc", "Key": key(&format!("{i}")), "UpdateExpression": "SET a = :v",
                "ExpressionAttributeValues": {":v": {"S": value}},
            }})
        };
        write(&json!({"TransactItems": (0..count).map(update).collect::<Vec<_>>()})).is_ok()
    };
    assert!(updates(10));
    assert!(!updates(11));
}

#[test]
fn errors_before_anything_runs() {
    let duplicates = "Transaction request cannot include multiple operations on one item";
    let only_one = "TransactItems can only contain one of Check, Put, Update or Delete";
    let empty = "cannot contain an empty string value. Key: p";
    let null = "Member must not be null";
    let delete = json!({"Delete": {"TableName": "abc", "Key": key("a")}});
    let wrong_key = json!({"Delete": {"TableName": "abc", "Key": {"p": {"N": "1"}}}});
    let both = json!({"Delete": delete["Delete"], "Put": put("abc", "b")["Put"]});
    for (actions, message) in [
        (
            json!([put("abc", "a"), put("def", "a"), delete]),
            duplicates,
        ),
        (json!([wrong_key, put("abc", "a"), delete]), duplicates),
        (json!([wrong_key, put("abc", "")]), empty),
        (json!([both]), only_one),
        (json!([{}]), only_one),
        (json!([{"Put": {"TableName": "abc"}}]), null),
        (
            json!([{"Update": {"TableName": "abc", "Key": key("a")}}]),
            null,
        ),
        (
            json!([{"ConditionCheck": {"TableName": "abc", "Key": key("a")}}]),
            null,
        ),
        (json!(null), null),
        (
            json!([put("abc", &"a".repeat(409_600))]),
            "Item size has exceeded the maximum allowed size",
        ),
    ] {
        let error = write_error(&actions);
        assert_eq!(error.exception, Exception::Validation, "{error}");
        assert!(error.message.ends_with(message), "{error}");
    }
    let get = |name: &str| json!({"Get": {"TableName": "abc", "Key": key(name)}});
    assert_eq!(
        get_error(&json!([get("a"), get("a")])),
        Error::validation(duplicates)
    );
    assert!(get_error(&json!([get("")])).message.ends_with(empty));
    assert!(get_error(&json!([{}])).message.ends_with(null));

    let missing = json!({"Get": {"TableName": "none", "Key": key("a")}});
    assert_eq!(
        get_error(&json!([get("a"), missing])),
        Error::table_not_found()
    );
    assert_eq!(
        write_error(&json!([put("abc", "a"), put("none", "a")])),
        Error::table_not_found()
    );
    for wrong in [
        json!(1),
        json!({}),
        json!([1]),
        json!([{"Put": 1, "Get": 1}]),
    ] {
        assert_eq!(
            write_error(&wrong).exception,
            Exception::Serialization,
            "{wrong}"
        );
        assert_eq!(
            get_error(&wrong).exception,
            Exception::Serialization,
            "{wrong}"
        );
    }
}

#[test]
fn a_key_of_the_wrong_type_cancels_the_transaction() {
    let wrong = json!({"TableName": "abc", "Key": {"p": {"N": "1"}}});
    let mismatch = "The provided key element does not match the schema".to_owned();
    let reasons = [
        CancellationReason::NONE,
        CancellationReason::new("ValidationError", mismatch),
    ];
    let expected = Error::transaction_canceled(reasons.to_vec());
    assert_eq!(
        write_error(&json!([put("abc", "a"), {"Delete": wrong}])),
        expected
    );
    let get = json!({"Get": {"TableName": "abc", "Key": key("a")}});
    assert_eq!(get_error(&json!([get, {"Get": wrong}])), expected);
}

#[test]
fn reasons_of_the_shards() {
    use model::CancellationReason as Reason;
    let found = item(r#"{"p":{"S":"a"}}"#);
    let error = canceled(Rejected {
        reasons: vec![
            None,
            Some(Reason::ConditionFailed),
            Some(Reason::ConditionFailed),
            Some(Reason::TransactionConflict),
            Some(Reason::TimestampTooOld(Timestamp(1))),
            Some(Reason::EntryFull),
            Some(Reason::UpdateFailed(UpdateError::TooLarge)),
            Some(Reason::Invalid),
            Some(Reason::TooLarge),
        ],
        items: vec![(2, found.into_bytes())],
    });
    let body: Value = serde_json::from_slice(&error.body()).unwrap();
    let failed = "The conditional request failed";
    let conflict = json!({
        "Code": "TransactionConflict",
        "Message": "Transaction is ongoing for the item",
    });
    assert_eq!(
        body,
        json!({
            "__type": "com.amazonaws.dynamodb.v20120810#TransactionCanceledException",
            "Message": "Transaction cancelled, please refer cancellation reasons for specific \
                reasons [None, ConditionalCheckFailed, ConditionalCheckFailed, \
                TransactionConflict, TransactionConflict, TransactionConflict, ValidationError, \
                ValidationError, ValidationError]",
            "CancellationReasons": [
                {"Code": "None"},
                {"Code": "ConditionalCheckFailed", "Message": failed},
                {"Code": "ConditionalCheckFailed", "Message": failed, "Item": {"p": {"S": "a"}}},
                conflict,
                conflict,
                conflict,
                {
                    "Code": "ValidationError",
                    "Message": "Item size to update has exceeded the maximum allowed size",
                },
                {
                    "Code": "ValidationError",
                    "Message": "The item can't be part of this transaction",
                },
                {
                    "Code": "ValidationError",
                    "Message": "The items that this transaction updates exceed 4 MB together",
                },
            ],
        })
    );
}

#[test]
fn a_full_item_collection_is_a_reason_of_its_own() {
    let full = model::CancellationReason::UpdateFailed(UpdateError::CollectionTooLarge);
    let message = "Collection size exceeded.".to_owned();
    let reason = CancellationReason::new("ItemCollectionSizeLimitExceeded", message);
    let expected = Error::transaction_canceled(vec![reason]);
    assert_eq!(canceled(vec![Some(full)].into()), expected);
}

#[test]
fn only_a_member_without_expressions_may_have_unused_placeholders() {
    for (kind, expression, is_accepted) in [
        ("Put", None, true),
        ("Delete", None, true),
        ("Get", None, true),
        ("Put", Some(("ConditionExpression", "a = b")), false),
        (
            "ConditionCheck",
            Some(("ConditionExpression", "a = b")),
            false,
        ),
        ("Update", Some(("UpdateExpression", "REMOVE a")), false),
        ("Get", Some(("ProjectionExpression", "a")), false),
    ] {
        let mut member = json!({
            "TableName": "abc", "Item": key("a"), "Key": key("a"),
            "ExpressionAttributeNames": {"#n": "n"}, "ExpressionAttributeValues": {":v": {"S": "v"}},
        });
        if let Some((name, text)) = expression {
            member[name] = text.into();
        }
        let request = json!({"TransactItems": [{kind: member}]});
        let body = member.to_string();
        let alone = Json::parse(body.as_bytes()).unwrap();
        let (inside, outside) = match kind {
            "Get" => (get(&request).err(), GetItem::parse(&alone).err()),
            _ => (write(&request).err(), WriteItem::put(&alone).err()),
        };
        let is_unused = |error: Error| error.message.contains("unused in expressions");
        assert_eq!(
            inside.map(is_unused),
            (!is_accepted).then_some(true),
            "{request}"
        );
        assert!(
            outside
                .unwrap()
                .message
                .contains("ExpressionAttributeNames"),
            "{member}"
        );
    }
}
