//! Each response is counted once, however early its request has ended.

use std::collections::BTreeMap;

use api::v1;
use client::Consistency;
use prost::Message as _;
use router::{Demands, RouterService};
use serde_json::{Value, json};

use crate::rights::{exchange, send, signed_request, start_with};
use crate::security::{call, client};

/// The counters of responses, of failed requests and of tables, by a short name.
fn counters(router: &RouterService) -> BTreeMap<String, f64> {
    let metrics = router.metrics()();
    let mut all = BTreeMap::new();
    for it in metrics.responses {
        all.insert(format!("{} {}", it.protocol, it.outcome), it.count as f64);
    }
    for it in metrics.requests {
        for (outcome, count) in it.outcomes.into_iter().filter(|it| it.0 != "ok") {
            all.insert(format!("{} {outcome}", it.operation), count as f64);
        }
    }
    for it in metrics.tables {
        for (cause, count) in it.errors {
            all.insert(format!("{}: {cause}", it.table), count as f64);
        }
        all.insert(format!("{}: read", it.table), it.read_units);
        all.insert(format!("{}: write", it.table), it.write_units);
    }
    all
}

/// The counters that a request raises. The amount is left out if it is 1.
async fn counted(router: &RouterService, request: impl Future) -> String {
    let before = counters(router);
    request.await;
    let mut raised = Vec::new();
    for (name, value) in counters(router) {
        match value - before.get(&name).unwrap_or(&0.0) {
            0.0 => {}
            1.0 => raised.push(name),
            more => raised.push(format!("{name} {more}")),
        }
    }
    raised.join(", ")
}

/// Each has a key, an operation, its request, and the counters that it raises.
#[allow(clippy::too_many_lines)] // A list of cases.
fn requests() -> Vec<(&'static str, &'static str, Value, &'static str)> {
    const INVALID: &str = "dynamodb client, existing: client, refused INVALID_REQUEST";
    let key = json!({"key": {"B": "YQ=="}});
    let put = |bytes| {
        let item = json!({"key": key["key"], "text": {"S": "x".repeat(bytes)}});
        json!({"TableName": "existing", "Item": item})
    };
    let get = json!({"TableName": "existing", "Key": key});
    let mut refused = put(1);
    refused["ConditionExpression"] = "attribute_exists(absent)".into();
    let keys = json!({"Keys": [key, {"key": {"B": "Yg=="}}], "ConsistentRead": true});
    let statement = json!({"Statement": r#"SELECT * FROM absent WHERE "key" = 1"#});
    vec![
        (
            "admin",
            "PutItem",
            put(2500),
            "dynamodb ok, existing: write 3",
        ),
        (
            "admin",
            "GetItem",
            get.clone(),
            "dynamodb ok, existing: read 0.5",
        ),
        (
            "admin",
            "BatchGetItem",
            json!({"RequestItems": {"existing": keys}}),
            "dynamodb ok, existing: read 2",
        ),
        (
            "admin",
            "TransactGetItems",
            json!({"TransactItems": [{"Get": get}]}),
            "dynamodb ok, existing: read 2",
        ),
        ("admin", "ListTables", json!({}), "dynamodb ok"),
        (
            "admin",
            "PutItem",
            refused.clone(),
            "dynamodb condition, existing: condition, existing: write, put CONDITION_FAILED",
        ),
        (
            "admin",
            "TransactWriteItems",
            json!({"TransactItems": [{"Put": refused}]}),
            "dynamodb condition, existing: condition, existing: write 2, transact_write TRANSACTION_CANCELLED",
        ),
        ("admin", "PutItem", put(450_000), INVALID),
        (
            "admin",
            "ExecuteTransaction",
            json!({"TransactStatements": [{"Statement": "DELETE FROM existing WHERE other = 1"}]}),
            INVALID,
        ),
        (
            "admin",
            "UpdateTable",
            json!({"TableName": "existing"}),
            "dynamodb client, refused INVALID_REQUEST",
        ),
        (
            "admin",
            "PutItem",
            json!({"TableName": "existing", "Item": {}}),
            INVALID,
        ),
        (
            "admin",
            "Scan",
            json!({"TableName": "existing", "IndexName": "absent"}),
            INVALID,
        ),
        (
            "admin",
            "Query",
            json!({"TableName": "existing", "KeyConditionExpression": "="}),
            INVALID,
        ),
        (
            "admin",
            "Scan",
            json!({"TableName": "absent"}),
            "dynamodb client, refused TABLE_NOT_FOUND",
        ),
        (
            "admin",
            "BatchExecuteStatement",
            json!({"Statements": [statement]}),
            "dynamodb ok, refused TABLE_NOT_FOUND",
        ),
        (
            "admin",
            "GetRecords",
            json!({"ShardIterator": "none"}),
            "dynamodb client, refused INVALID_REQUEST",
        ),
        (
            "admin",
            "StartBulkPutItems",
            json!({}),
            "dynamodb client, refused INVALID_REQUEST",
        ),
        (
            "reader",
            "PutItem",
            put(1),
            "dynamodb client, existing: client, refused PERMISSION_DENIED",
        ),
        (
            "reader",
            "PutItem",
            json!({}),
            "dynamodb client, refused PERMISSION_DENIED",
        ),
        (
            "nobody",
            "PutItem",
            put(1),
            "dynamodb client, refused UNAUTHENTICATED",
        ),
    ]
}

#[tokio::test]
async fn each_response_on_the_port_of_dynamodb_counts_once() {
    let (_cluster, router) = start_with(|_| {}).await;
    for (key, operation, request, expected) in requests() {
        let found = counted(&router, send(&router, key, operation, &request)).await;
        assert_eq!(found, expected, "{operation}");
    }
    let mappings = "/2015-03-31/event-source-mappings";
    for (key, line, expected) in [
        ("admin", format!("GET {mappings}"), "dynamodb ok"),
        (
            "nobody",
            format!("GET {mappings}"),
            "dynamodb client, refused UNAUTHENTICATED",
        ),
        (
            "admin",
            "PUT /".to_owned(),
            "dynamodb client, refused INVALID_REQUEST",
        ),
        ("admin", "OPTIONS /".to_owned(), ""),
    ] {
        let request = signed_request(key, "lambda", &line, ("x-amz-user-agent", "test"), "");
        let found = counted(&router, exchange(&router, &request)).await;
        assert_eq!(found, expected, "{line}");
    }
}

#[tokio::test]
async fn each_response_of_grpc_counts_once() {
    const GET: &str = "/minidynamo.v1.KeyValue/Get";
    const INVALID: &str = "grpc client, refused INVALID_REQUEST";
    let (_cluster, router) = start_with(|it| it.access.demands = Demands::KeysAndTls).await;
    let get = |table: &str| {
        let request = v1::GetRequest {
            table: table.to_owned(),
            key: "a".into(),
            ..v1::GetRequest::default()
        };
        request.encode_to_vec()
    };
    for (key, route, message, expected) in [
        (
            "reader",
            GET,
            get("existing"),
            "existing: read 0.5, grpc ok",
        ),
        (
            "reader",
            GET,
            get("absent"),
            "get TABLE_NOT_FOUND, grpc client",
        ),
        ("reader", GET, Vec::new(), INVALID),
        ("reader", GET, vec![0xff], INVALID),
        (
            "reader",
            "/minidynamo.v1.KeyValue/Absent",
            Vec::new(),
            INVALID,
        ),
        (
            "stranger",
            GET,
            get("existing"),
            "existing: client, grpc client, refused PERMISSION_DENIED",
        ),
        (
            "nobody",
            GET,
            get("existing"),
            "grpc client, refused UNAUTHENTICATED",
        ),
        ("nobody", "/grpc.health.v1.Health/Check", Vec::new(), ""),
    ] {
        let key = format!("{key}:secret");
        let found = counted(&router, call(&router, Some(&key), route, &message)).await;
        assert_eq!(found, expected, "{key} {route}");
    }
    // The client uses a stream.
    let reader = client(&router, "reader");
    reader
        .get("existing", "a", Consistency::Strong)
        .await
        .unwrap();
    let found = counted(&router, reader.get("existing", "a", Consistency::Strong)).await;
    assert_eq!(found, "existing: read, grpc ok");
    let found = counted(&router, reader.put("existing", "a", "b")).await;
    assert_eq!(
        found,
        "existing: client, grpc client, refused PERMISSION_DENIED"
    );
}

#[tokio::test]
async fn a_missing_body_does_not_hide_a_bad_signature() {
    let (_cluster, router) = start_with(|_| {}).await;
    let target = ("x-amz-target", "DynamoDB_20120810.ListTables");
    for (key, expected) in [
        ("nobody", "UnrecognizedClientException"),
        ("admin", "SerializationException"),
    ] {
        let request = signed_request(key, "dynamodb", "POST /", target, "");
        let (_, error) = exchange(&router, &request).await;
        assert!(
            error["__type"].as_str().unwrap().ends_with(expected),
            "{error}"
        );
    }
}
