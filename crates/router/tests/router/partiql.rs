//! PartiQL on a cluster, and the operations that answer "off".

use std::net::SocketAddr;

use api::Reason;
use api::v1::DynamodbRequest;
use router::{DynamoDb, RouterService};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::rights;
use crate::support::cluster::Cluster;
use crate::support::{eventually, reason};

/// A cluster with the table `things`. Its key is `p`, `c`. Its local index has the key `p`, `l`, and
/// its global index has `g`. Both project only keys.
struct Things {
    cluster: Cluster,
    _router: RouterService,
    address: SocketAddr,
}

impl Things {
    async fn start() -> Self {
        let cluster = Cluster::start(3).await;
        let mut options = cluster.options();
        options.dynamodb = Some(DynamoDb::new("127.0.0.1:0".parse().unwrap()));
        let router = router::start(options).await.unwrap();
        router.ready().await.unwrap();
        let things = Self {
            cluster,
            address: router.dynamodb_address().unwrap(),
            _router: router,
        };
        let key = |names: &[&str]| -> Vec<Value> {
            let parts = names.iter().zip(["HASH", "RANGE"]);
            let parts = parts.map(|(name, role)| json!({"AttributeName": name, "KeyType": role}));
            parts.collect()
        };
        let index = |name: &str, names: &[&str]| {
            let projection = json!({"ProjectionType": "KEYS_ONLY"});
            json!([{"IndexName": name, "KeySchema": key(names), "Projection": projection}])
        };
        let attributes = [("p", "S"), ("c", "N"), ("l", "N"), ("g", "S")];
        let attributes =
            attributes.map(|(name, kind)| json!({"AttributeName": name, "AttributeType": kind}));
        let table = json!({
            "TableName": "things",
            "BillingMode": "PAY_PER_REQUEST",
            "AttributeDefinitions": attributes,
            "KeySchema": key(&["p", "c"]),
            "LocalSecondaryIndexes": index("local", &["p", "l"]),
            "GlobalSecondaryIndexes": index("global", &["g"]),
            "Tags": [{"Key": "minidynamo:shards", "Value": "2"}],
        });
        eventually("the table is created", async || {
            exception(&things.call("CreateTable", &table).await).is_empty()
        })
        .await;
        things
    }

    /// Sends a request with these further headers, and returns the body of the response.
    async fn send(&self, operation: &str, headers: &str, request: &Value) -> Value {
        let body = request.to_string();
        let request = format!(
            "POST / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}\
             Content-Type: application/x-amz-json-1.0\r\n\
             X-Amz-Target: DynamoDB_20120810.{operation}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
    }

    async fn call(&self, operation: &str, request: &Value) -> Value {
        self.send(operation, "", request).await
    }

    async fn execute(&self, text: &str) -> Value {
        self.call("ExecuteStatement", &statement(text)).await
    }

    async fn batch(&self, texts: &[&str]) -> Value {
        let request = json!({"Statements": statements(texts)});
        self.call("BatchExecuteStatement", &request).await
    }

    async fn transact(&self, texts: &[&str]) -> Value {
        let request = json!({"TransactStatements": statements(texts)});
        self.call("ExecuteTransaction", &request).await
    }

    /// The attribute `n` of the items on all pages, and the number of pages.
    async fn pages(&self, text: &str, limit: u32) -> (Vec<u32>, usize) {
        let mut request = json!({"Statement": text, "Limit": limit});
        let (mut numbers, mut pages) = (Vec::new(), 0);
        loop {
            let page = self.call("ExecuteStatement", &request).await;
            let items = page["Items"].as_array();
            for item in items.unwrap_or_else(|| panic!("{text}: {page}")) {
                numbers.push(item["n"]["N"].as_str().unwrap().parse().unwrap());
            }
            pages += 1;
            let has_key = page["LastEvaluatedKey"]["c"].is_object();
            assert_eq!(has_key, page["NextToken"].is_string(), "{text}: {page}");
            match page.get("NextToken") {
                Some(token) => request["NextToken"] = token.clone(),
                None => return (numbers, pages),
            }
        }
    }
}

fn statement(text: &str) -> Value {
    json!({"Statement": text, "ReturnValuesOnConditionCheckFailure": "ALL_OLD"})
}

fn statements(texts: &[&str]) -> Vec<Value> {
    texts.iter().copied().map(statement).collect()
}

/// The name of the error. Empty for a success.
fn exception(response: &Value) -> &str {
    let name = response["__type"].as_str().unwrap_or("#");
    name.split_once('#').unwrap().1
}

/// The item with the key `a`, 1.
fn first(n: &str) -> Value {
    json!({"p": {"S": "a"}, "c": {"N": "1"}, "n": {"N": n}})
}

const INSERT: &str = "INSERT INTO things VALUE {'p': 'a', 'c': 1, 'n': 1}";
const INCREMENT: &str = "UPDATE things SET n = n + 1 WHERE p = 'a' AND c = 1";
const SELECT: &str = "SELECT * FROM things WHERE p = 'a' AND c = 1";

#[tokio::test(flavor = "multi_thread")]
async fn a_write_depends_on_whether_its_item_exists() {
    const FAILED: &str = "ConditionalCheckFailedException";
    let things = Things::start().await;
    let delete = "DELETE FROM things WHERE p = 'a' AND c = 1";
    for (text, rest, expected) in [
        (INCREMENT, "", Err(FAILED)),
        (delete, "AND n = 9 RETURNING ALL OLD *", Ok(json!([]))),
        (INSERT, "", Ok(json!([]))),
        (INSERT, "", Err("DuplicateItemException")),
        (INCREMENT, "AND n = 9", Err(FAILED)),
        (
            INCREMENT,
            "RETURNING MODIFIED OLD *",
            Ok(json!([{"n": {"N": "1"}}])),
        ),
        (
            INCREMENT,
            "AND n = 2 RETURNING ALL NEW *",
            Ok(json!([first("3")])),
        ),
        (delete, "AND n = 9", Err(FAILED)),
        (
            delete,
            "AND n = 3 RETURNING ALL OLD *",
            Ok(json!([first("3")])),
        ),
        (SELECT, "", Ok(json!([]))),
        ("SELECT * FROM other", "", Err("ResourceNotFoundException")),
    ] {
        let response = things.execute(&format!("{text} {rest}")).await;
        match expected {
            Ok(items) => assert_eq!(response, json!({"Items": items}), "{text} {rest}"),
            Err(name) => assert_eq!(exception(&response), name, "{text} {rest}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_return_each_item_once_and_in_order() {
    let things = Things::start().await;
    for n in 1..=6 {
        let (p, l) = (if n <= 3 { "a" } else { "b" }, 10 - n);
        let item = format!("{{'p': '{p}', 'c': {n}, 'l': {l}, 'g': 'x', 'n': {n}}}");
        let response = things
            .execute(&format!("INSERT INTO things VALUE {item}"))
            .await;
        assert_eq!(response, json!({"Items": []}));
    }
    for (rest, expected) in [
        ("WHERE p IN ['b', 'a', 'none']", &[1, 2, 3, 4, 5, 6][..]),
        (
            "WHERE p IN ['a', 'b'] ORDER BY p, c DESC",
            &[3, 2, 1, 6, 5, 4],
        ),
        ("WHERE p = 'a' AND (c <> 2 OR c = 1)", &[1, 3]),
        ("WHERE p IN ['a', 'b'] AND c IN [1, 2, 5]", &[1, 2, 5]),
        ("WHERE n = 5", &[5]),
        (".local WHERE p = 'a' AND l > 7", &[2, 1]),
        (".local WHERE n = 5", &[5]),
    ] {
        for limit in [1, 2, 100] {
            let (numbers, _) = things
                .pages(&format!("SELECT n FROM things {rest}"), limit)
                .await;
            assert_eq!(numbers, expected, "{rest}, {limit}");
        }
    }
    let closed = "SELECT n FROM things WHERE p = 'a' AND c <= 2";
    assert_eq!(things.pages(closed, 2).await, (vec![1, 2], 1));
    eventually("the global index has the items", async || {
        let text = "SELECT c FROM things.global WHERE g = 'x' AND c = 4";
        things.execute(text).await == json!({"Items": [{"c": {"N": "4"}}]})
    })
    .await;
    let text = "SELECT * FROM things WHERE p = 'a' AND c IN [1, 9]";
    let request = json!({"Statement": text, "ReturnConsumedCapacity": "TOTAL"});
    let response = things.call("ExecuteStatement", &request).await;
    assert_eq!(response["ConsumedCapacity"]["CapacityUnits"], 1.0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_has_a_result_for_each_statement() {
    let things = Things::start().await;
    let other = "INSERT INTO things VALUE {'p': 'b', 'c': 1}";
    things.execute(INSERT).await;
    let response = things
        .batch(&[INSERT, other, "nonsense", "DELETE FROM other"])
        .await;
    let entries = response["Responses"].as_array().unwrap().iter();
    let entries: Vec<_> = entries
        .map(|it| json!([it["TableName"], it["Error"]["Code"]]))
        .collect();
    let expected = json!([
        ["things", "DuplicateItem"],
        ["things", null],
        [null, "ValidationError"],
        [null, "ResourceNotFound"],
    ]);
    assert_eq!(json!(entries), expected);

    let response = things.batch(&[&format!("{INCREMENT} AND n = 9")]).await;
    assert_eq!(response["Responses"][0]["Error"]["Item"], first("1"));
    let missing = "SELECT * FROM things WHERE p = 'a' AND c = 2";
    let response = things
        .batch(&[SELECT, missing, "SELECT * FROM things"])
        .await;
    let entries = &response["Responses"];
    assert_eq!(
        entries[0],
        json!({"TableName": "things", "Item": first("1")})
    );
    assert_eq!(entries[1], json!({"TableName": "things"}));
    assert_eq!(entries[2]["Error"]["Code"], "ValidationError");
    for refused in [[SELECT, other], [INSERT, INCREMENT]] {
        assert_eq!(
            exception(&things.batch(&refused).await),
            "ValidationException"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_applies_all_statements_or_none() {
    let things = Things::start().await;
    let other = "INSERT INTO things VALUE {'p': 'b', 'c': 1}";
    let exists = format!("EXISTS({SELECT} AND n = 1)");
    for (texts, expected) in [
        ([other, INCREMENT], "[None, ConditionalCheckFailed]"),
        ([other, &exists], "[None, ConditionalCheckFailed]"),
        ([other, SELECT], "both read and write"),
        (
            [other, "nonsense"],
            "Validation failed in TransactStatements[1]: ",
        ),
        ([INSERT, INCREMENT], "multiple operations on one item"),
        (
            [INSERT, "DELETE FROM things WHERE p = 'c' AND c = 1"],
            r#"{"Responses":[]}"#,
        ),
        ([other, INSERT], "[None, DuplicateItem]"),
        ([other, &exists], r#"{"Responses":[]}"#),
    ] {
        let response = things.transact(&texts).await.to_string();
        assert!(response.contains(expected), "{texts:?}: {response}");
    }
    let reads = ["b", "c"].map(|p| format!("SELECT n FROM things WHERE p = '{p}' AND c = 1"));
    let response = things.transact(&[SELECT, &reads[0], &reads[1]]).await;
    assert_eq!(
        response,
        json!({"Responses": [{"Item": first("1")}, {"Item": {}}, {}]})
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_write_takes_effect_once() {
    let things = Things::start().await;
    let other = "INSERT INTO things VALUE {'p': 'a', 'c': 2}";
    for (operation, request) in [
        ("ExecuteStatement", statement(INSERT)),
        ("ExecuteStatement", statement(INCREMENT)),
        (
            "BatchExecuteStatement",
            json!({"Statements": statements(&[other, INCREMENT])}),
        ),
        (
            "ExecuteTransaction",
            json!({"TransactStatements": statements(&[INCREMENT]), "ClientRequestToken": "once"}),
        ),
    ] {
        for attempt in 1..=2 {
            let headers = format!(
                "amz-sdk-invocation-id: 01234567-89ab-cdef-0123-456789abcdef\r\n\
                 amz-sdk-request: attempt={attempt}\r\n"
            );
            let response = things.send(operation, &headers, &request).await.to_string();
            let failed = response.contains("__type") || response.contains("Error");
            assert!(!failed, "{request}: {response}");
        }
    }
    assert_eq!(things.execute(SELECT).await, json!({"Items": [first("4")]}));
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_pass_through_grpc() {
    let things = Things::start().await;
    let router = things.cluster.router().await;
    let call = async |operation: &str, request: Value| {
        let request = DynamodbRequest {
            operation: operation.to_owned(),
            body: request.to_string().into(),
        };
        let response = router.key_value().dynamodb(request).await;
        response.map(|it| serde_json::from_slice::<Value>(&it.into_inner().body).unwrap())
    };
    call("ExecuteStatement", statement(INSERT)).await.unwrap();
    let duplicate = call("ExecuteStatement", statement(INSERT)).await;
    assert_eq!(reason(duplicate), Reason::ConditionFailed);
    let batch = json!({"Statements": statements(&[INCREMENT])});
    call("BatchExecuteStatement", batch).await.unwrap();
    let reads = json!({"TransactStatements": statements(&[SELECT])});
    let response = call("ExecuteTransaction", reads).await.unwrap();
    assert_eq!(response, json!({"Responses": [{"Item": first("2")}]}));
}

#[tokio::test(flavor = "multi_thread")]
async fn every_form_of_statement_needs_its_right() {
    let (_cluster, router) = rights::start().await;
    let (reads, writes) = (&["stranger"][..], &["stranger", "reader"][..]);
    for (form, keys) in [
        ("SELECT * FROM @", reads),
        ("SELECT * FROM @ WHERE key = 'a'", reads),
        ("SELECT * FROM @.byName", reads),
        ("INSERT INTO @ VALUE {'key': 'a'}", writes),
        (
            "UPDATE @ SET a = 1 WHERE key = 'a' RETURNING ALL OLD *",
            writes,
        ),
        ("UPDATE @ REMOVE a WHERE key = 'a'", writes),
        ("FROM @ WHERE key = 'a' SET a = 1", writes),
        ("DELETE FROM @ WHERE key = 'a'", writes),
        ("EXISTS(SELECT * FROM @ WHERE key = 'a' AND a = 1)", writes),
    ] {
        let arn = "\"arn:aws:dynamodb:local:000000000000:table/existing\"";
        for table in ["existing", "\"missing\"", arn] {
            let one = statement(&form.replace('@', table));
            let mut requests = Vec::new();
            if !form.starts_with("EXISTS") {
                requests.push(("ExecuteStatement", one.clone()));
                requests.push(("BatchExecuteStatement", json!({"Statements": [one]})));
            }
            if !form.contains("byName") && !form.contains("RETURNING") {
                requests.push(("ExecuteTransaction", json!({"TransactStatements": [one]})));
            }
            for (operation, request) in &requests {
                for key in keys {
                    let response = rights::send(&router, key, operation, request).await;
                    let is_denied = exception(&response) == "AccessDeniedException"
                        || response["Responses"][0]["Error"]["Code"] == "AccessDenied";
                    assert!(is_denied, "{key}, {request}: {response}");
                }
            }
        }
    }
    let scan = statement("SELECT * FROM existing");
    let response = rights::send(&router, "reader", "ExecuteStatement", &scan).await;
    assert_eq!(response, json!({"Items": []}));
}

#[tokio::test(flavor = "multi_thread")]
async fn features_that_are_not_there_are_off() {
    let things = Things::start().await;
    let about = |table: &str| {
        let arn = format!("arn:aws:dynamodb:local:000000000000:table/{table}");
        json!({"TableName": table, "ResourceArn": arn})
    };
    for (operation, expected) in [
        (
            "DescribeContributorInsights",
            r#""ContributorInsightsStatus":"DISABLED""#,
        ),
        (
            "DescribeKinesisStreamingDestination",
            r#""KinesisDataStreamDestinations":[]"#,
        ),
        (
            "DescribeTableReplicaAutoScaling",
            "Global table with name: 'things' does not exist.",
        ),
        ("ListContributorInsights", "[]"),
        ("GetResourcePolicy", "#PolicyNotFoundException"),
    ] {
        let response = things.call(operation, &about("things")).await.to_string();
        assert!(response.contains(expected), "{response}");
        let response = things.call(operation, &about("other")).await;
        assert_eq!(exception(&response), "ResourceNotFoundException");
    }
    for (operation, expected) in [
        ("CreateGlobalTable", "ValidationException"),
        ("DescribeGlobalTable", "GlobalTableNotFoundException"),
        (
            "DescribeGlobalTableSettings",
            "GlobalTableNotFoundException",
        ),
        ("UpdateGlobalTable", "GlobalTableNotFoundException"),
        ("UpdateGlobalTableSettings", "GlobalTableNotFoundException"),
    ] {
        let request = json!({"GlobalTableName": "things"});
        assert_eq!(exception(&things.call(operation, &request).await), expected);
        let response = things.call(operation, &json!({})).await.to_string();
        assert!(response.contains("at 'globalTableName'"), "{response}");
    }
    let enable = json!({"TableName": "things", "ContributorInsightsAction": "ENABLE"});
    let response = things.call("UpdateContributorInsights", &enable).await;
    assert_eq!(exception(&response), "UnknownOperationException");
    for (operation, list) in [
        ("ListBackups", "BackupSummaries"),
        ("ListBulkOperations", "BulkOperationsSummaryList"),
        ("ListContributorInsights", "ContributorInsightsSummaries"),
        ("ListExports", "ExportSummaries"),
        ("ListGlobalTables", "GlobalTables"),
        ("ListImports", "ImportSummaryList"),
    ] {
        assert_eq!(
            things.call(operation, &json!({})).await,
            json!({ list: [] })
        );
    }
}
