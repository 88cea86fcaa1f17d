//! The rights of access keys: every operation that names a table refuses a key without them.

pub mod triggers;

use std::fmt::Write as _;
use std::sync::Arc;

use dynamodb::OperationName;
use dynamodb::access::Right;
use ring::{digest, hmac};
use router::{AccessKeys, DynamoDb, RouterService};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::cluster::Cluster;
use crate::support::now_millis;

pub const KEYS: &str = r#"
key = [
    { id = "reader", secret = "secret", rights = "read" },
    { id = "writer", secret = "secret", rights = "write" },
    { id = "stranger", secret = "secret", rights = "admin", tables = ["own-*"] },
    { id = "admin", secret = "secret", rights = "admin" },
    { id = "operator", secret = "secret", rights = "operator" },
    { id = "outsider", secret = "secret", rights = "read", tables = ["existing"] },
]
"#;

/// The time in the names of backups.
const MILLIS: u64 = 1_000_000_000_000;

/// The operations that name no table. Every key may call them.
pub const WITHOUT_TABLE: [&str; 5] = [
    "DescribeEndpoints",
    "DescribeLimits",
    "ListBulkOperations",
    "ListGlobalTables",
    "ListTables",
];

/// The operations of a cluster.
pub fn offered_operations() -> impl Iterator<Item = &'static str> + Clone {
    let all = OperationName::ALL.iter();
    all.filter(|it| !it.changes_resource_policy())
        .map(|it| it.name())
}

/// Valid requests of an operation for this table, and the right that they need.
#[allow(clippy::too_many_lines)] // A list of cases.
pub fn samples(operation: &str, table: &str) -> (Right, Vec<Value>) {
    use Right::{Admin, Operator, Read, Write};
    let key = json!({"key": {"B": "YQ=="}});
    let keyed = |table: &str| json!({"TableName": table, "Key": key});
    let statement = |table: &str| {
        let text = format!(r#"DELETE FROM "{table}" WHERE "key" = ?"#);
        json!({"Statement": text, "Parameters": [key["key"]]})
    };
    let arn = format!("arn:aws:dynamodb:local:000000000000:table/{table}");
    let stream = format!("{arn}/stream/2001-09-09T01:46:40.000");
    let backup = |table: &str| {
        format!("arn:aws:dynamodb:local:000000000000:table/{table}/backup/{MILLIS:014}-00000000")
    };
    // Requests for several tables begin with one that every key may use.
    let (right, request) = match operation {
        "DescribeContinuousBackups"
        | "DescribeContributorInsights"
        | "DescribeKinesisStreamingDestination"
        | "DescribeTable"
        | "DescribeTableReplicaAutoScaling"
        | "DescribeTimeToLive"
        | "ListBackups"
        | "ListContributorInsights"
        | "ListStreams" => {
            let names = [table, arn.as_str()].map(|name| json!({"TableName": name}));
            return (Read, names.into());
        }
        "Scan" => {
            let of_index = json!({"TableName": table, "IndexName": "by-name"});
            return (
                Read,
                vec![
                    json!({"TableName": table}),
                    json!({"TableName": arn}),
                    of_index,
                ],
            );
        }
        "SearchVectors" => {
            let request = |name| json!({"TableName": name, "IndexName": "near", "SearchVector": [{"N": "1"}], "TopK": 1});
            return (Read, [table, arn.as_str()].map(request).into());
        }
        "GetItem" => (Read, keyed(table)),
        "Query" => (
            Read,
            json!({"TableName": table, "KeyConditionExpression": "p = :p", "ExpressionAttributeValues": {":p": {"S": "a"}}}),
        ),
        "BatchGetItem" => {
            let keys = json!({"Keys": [key]});
            (Read, json!({"RequestItems": {"own-1": keys, table: keys}}))
        }
        "TransactGetItems" => {
            let items = ["own-1", table].map(|table| json!({"Get": keyed(table)}));
            (Read, json!({"TransactItems": items}))
        }
        "GetResourcePolicy" | "ListTagsOfResource" => (Read, json!({"ResourceArn": arn})),
        "ListExports" | "ListImports" => (Read, json!({"TableArn": arn})),
        "DescribeExport" | "DescribeImport" => {
            let [export, import] =
                ["export", "import"].map(|it| format!("{arn}/{it}/01000000000000-00000000"));
            (Read, json!({"ExportArn": export, "ImportArn": import}))
        }
        "ExportTableToPointInTime" => (Operator, json!({"TableArn": arn, "S3Bucket": "bucket"})),
        "BeginChanges" => (
            Operator,
            json!({"TableName": table, "FromTime": 1, "ToTime": 2}),
        ),
        "EndChanges" | "GetChanges" => (
            Operator,
            json!({"TableName": table, "ChangesId": "01000000000000-00000000"}),
        ),
        "BatchReplaceItem" => {
            let entries = json!([{"InsertItem": {"Item": key}}]);
            (Write, json!({"TableName": table, "Entries": entries}))
        }
        "ReplaceItem" => (
            Write,
            json!({"TableName": table, "TableId": "other", "Key": key}),
        ),
        "PatchItem" => {
            let request = json!({
                "TableName": table, "TableId": "other", "Key": key,
                "Paths": ["a"], "ExpectedItem": {}, "Item": {},
            });
            (Write, request)
        }
        "ImportTable" => {
            let request = json!({
                "S3BucketSource": {"S3Bucket": "bucket"},
                "InputFormat": "DYNAMODB_JSON",
                "TableCreationParameters": samples("CreateTable", table).1[0],
            });
            (Operator, request)
        }
        "ExecuteStatement" => (Write, statement(table)),
        "BatchExecuteStatement" => (Write, json!({"Statements": [statement(table)]})),
        "ExecuteTransaction" => {
            let statements = ["own-1", table].map(statement);
            (Write, json!({"TransactStatements": statements}))
        }
        "DescribeStream" => (Read, json!({"StreamArn": stream})),
        "GetShardIterator" => {
            let shard = "shardId-00000000000000000000-00000000";
            let request =
                json!({"StreamArn": stream, "ShardId": shard, "ShardIteratorType": "LATEST"});
            (Read, request)
        }
        "GetRecords" => {
            let iterator = format!("{stream}|0|oldest|{:020}", now_millis());
            (Read, json!({"ShardIterator": iterator}))
        }
        "PutItem" => (Write, json!({"TableName": table, "Item": key})),
        "DeleteItem" | "UpdateItem" => (Write, keyed(table)),
        "BatchWriteItem" => {
            let puts = json!([{"PutRequest": {"Item": key}}]);
            (Write, json!({"RequestItems": {"own-1": puts, table: puts}}))
        }
        "TransactWriteItems" => {
            let items = ["own-1", table].map(|table| json!({"Delete": keyed(table)}));
            (Write, json!({"TransactItems": items}))
        }
        "CreateTable" => {
            let request = json!({
                "TableName": table,
                "BillingMode": "PAY_PER_REQUEST",
                "AttributeDefinitions": [{"AttributeName": "p", "AttributeType": "S"}],
                "KeySchema": [{"AttributeName": "p", "KeyType": "HASH"}],
            });
            (Admin, request)
        }
        "DescribeGlobalTable" | "DescribeGlobalTableSettings" => {
            (Read, json!({"GlobalTableName": table}))
        }
        "CreateGlobalTable" | "UpdateGlobalTable" | "UpdateGlobalTableSettings" => {
            (Admin, json!({"GlobalTableName": table}))
        }
        "DeleteTable" => (Admin, json!({"TableName": table})),
        "UpdateTable" => (
            Admin,
            json!({"TableName": table, "DeletionProtectionEnabled": true}),
        ),
        "UpdateContributorInsights" => (
            Admin,
            json!({"TableName": table, "ContributorInsightsAction": "ENABLE"}),
        ),
        "UpdateTimeToLive" => {
            let expiry = json!({"Enabled": true, "AttributeName": "ends"});
            (
                Admin,
                json!({"TableName": table, "TimeToLiveSpecification": expiry}),
            )
        }
        "TagResource" => (
            Admin,
            json!({"ResourceArn": arn, "Tags": [{"Key": "a", "Value": "b"}]}),
        ),
        "UntagResource" => (Admin, json!({"ResourceArn": arn, "TagKeys": ["a"]})),
        "DescribeBackup" => (Read, json!({"BackupArn": backup(table)})),
        "DeleteBackup" => (Admin, json!({"BackupArn": backup(table)})),
        "UpdateContinuousBackups" => {
            let wanted = json!({"PointInTimeRecoveryEnabled": true});
            (
                Admin,
                json!({"TableName": table, "PointInTimeRecoverySpecification": wanted}),
            )
        }
        "CreateBackup" | "RestoreTableFromBackup" | "RestoreTableToPointInTime" => {
            let request = |(source, other): (&str, &str)| {
                json!({
                    "TableName": source, "OtherTableNames": [other], "BackupName": "nightly",
                    "BackupArn": backup(source), "TargetTableName": other,
                    "SourceTableName": source, "UseLatestRestorableTime": true,
                })
            };
            return (
                Admin,
                [(table, "own-1"), ("own-1", table)].map(request).into(),
            );
        }
        _ => panic!("{operation} has no sample request: add one"),
    };
    (right, vec![request])
}

/// The keys that must be refused where this right is needed.
pub fn keys_without(right: Right) -> &'static [&'static str] {
    &["stranger", "reader", "writer", "admin"][..=right as usize]
}

#[cfg(feature = "mutants")]
#[test]
fn tables_that_are_not_checked_are_noticed() {
    use mutants::{Mutant, assert_noticed};
    for mutant in [Mutant("IndexUnchecked"), Mutant("RestoreSourceUnchecked")] {
        assert_noticed(mutant, rights_hold_for_every_operation, "is not authorized");
    }
}

#[tokio::test]
async fn rights_hold_for_every_operation() {
    let (_cluster, router) = start().await;
    let operations = offered_operations();
    for operation in operations.clone() {
        let response = send(&router, "nobody", operation, &json!({})).await;
        assert!(
            response.to_string().contains("UnrecognizedClient"),
            "{response}"
        );
    }
    for operation in operations.filter(|it| !WITHOUT_TABLE.contains(it)) {
        // The refusal is the same whether or not the table exists.
        for table in ["existing", "missing"] {
            let (right, requests) = samples(operation, table);
            for key in keys_without(right) {
                for request in &requests {
                    let response = send(&router, key, operation, request).await;
                    let expected = json!({
                        "__type": "com.amazon.coral.service#AccessDeniedException",
                        "message": format!(
                            "User: {key} is not authorized to perform: dynamodb:{operation} on resource: {table}"
                        ),
                    });
                    if operation == "BatchExecuteStatement" {
                        // It refuses each statement on its own.
                        let error = json!({"Code": "AccessDenied", "Message": expected["message"]});
                        assert_eq!(response, json!({"Responses": [{"Error": error}]}));
                    } else {
                        assert_eq!(response, expected, "{request}");
                    }
                }
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_gets_what_its_rights_allow() {
    let (_cluster, router) = start().await;
    let nothing = json!({});
    for operation in WITHOUT_TABLE {
        let response = send(&router, "stranger", operation, &nothing).await;
        assert_eq!(response.get("__type"), None, "{operation}");
    }
    for (key, names) in [("reader", json!(["existing"])), ("stranger", json!([]))] {
        let response = send(&router, key, "ListTables", &nothing).await;
        assert_eq!(response["TableNames"], names, "{key}");
    }
    send(
        &router,
        "operator",
        "ImportTable",
        &samples("ImportTable", "own-1").1[0],
    )
    .await;
    for (key, count) in [("stranger", 1), ("outsider", 0)] {
        let response = send(&router, key, "ListImports", &nothing).await;
        assert_eq!(
            response["ImportSummaryList"].as_array().unwrap().len(),
            count,
            "{key}"
        );
    }
    let scan = json!({"TableName": "existing"});
    assert_eq!(send(&router, "reader", "Scan", &scan).await["Count"], 0);
    // A missing right comes before a mistake in the request.
    for (key, error) in [("reader", "AccessDenied"), ("writer", "Validation")] {
        let response = send(&router, key, "PutItem", &nothing).await;
        assert!(response.to_string().contains(error), "{response}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_operator_gets_at_the_backups_of_another_cluster() {
    let store: Arc<dyn backup::Store> = Arc::new(backup::MemoryStore::new(now_millis));
    let with_store = |options: &mut router::Options| options.backup_store = Some(store.clone());
    let ((_old, old), (_new, new)) = tokio::join!(start_with(with_store), start_with(with_store));
    let request = json!({"TableName": "existing", "BackupName": "nightly"});
    let created = send(&old, "admin", "CreateBackup", &request).await;
    let arn = created["BackupDetails"]["BackupArn"].as_str().unwrap();
    let request = json!({"BackupArn": arn, "TargetTableName": "copy"});
    for (router, key, count) in [
        (&old, "admin", 1),
        (&new, "admin", 0),
        (&new, "operator", 1),
    ] {
        let listed = send(router, key, "ListBackups", &json!({})).await;
        assert_eq!(listed["BackupSummaries"].as_array().unwrap().len(), count);
        let described = send(router, key, "DescribeBackup", &request).await;
        assert_eq!(described.to_string().contains("AccessDenied"), count == 0);
    }
    for operation in ["RestoreTableFromBackup", "DeleteBackup"] {
        let response = send(&new, "admin", operation, &request).await;
        assert!(response.to_string().contains("AccessDenied"), "{response}");
    }
}

/// A cluster with the table `existing`, and a router that has access keys.
pub async fn start() -> (Cluster, RouterService) {
    start_with(|_| {}).await
}

pub async fn start_with(change: impl FnOnce(&mut router::Options)) -> (Cluster, RouterService) {
    let cluster = Cluster::start(3).await;
    cluster.router().await.create("existing", 1).await.unwrap();
    let mut dynamodb = DynamoDb::new("127.0.0.1:0".parse().unwrap());
    dynamodb.access_keys = Some(Arc::new(AccessKeys::parse(KEYS).unwrap()));
    let mut options = cluster.options();
    options.dynamodb = Some(dynamodb);
    change(&mut options);
    let router = router::start(options).await.unwrap();
    router.ready().await.unwrap();
    (cluster, router)
}

/// Sends a signed request, and returns the body of the response.
pub async fn send(router: &RouterService, key: &str, operation: &str, request: &Value) -> Value {
    let targets = ["DynamoDB", "DynamoDBStreams"].map(|it| format!("{it}_20120810.{operation}"));
    let is_known = |target: &&String| OperationName::from_target(target).is_ok();
    let (target, body) = (
        targets.iter().find(is_known).unwrap_or(&targets[0]),
        request.to_string(),
    );
    let signed = ("x-amz-target", target.as_str());
    exchange(
        router,
        &signed_request(key, "dynamodb", "POST /", signed, &body),
    )
    .await
    .1
}

/// Returns the head and the body of the response.
pub async fn exchange(router: &RouterService, request: &str) -> (String, Value) {
    let address = router.dynamodb_address().unwrap();
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.shutdown().await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    let body = if body.is_empty() { "null" } else { body };
    (head.to_owned(), serde_json::from_str(body).unwrap())
}

/// A request with a signature of version 4. `line` has the method, the path and a canonical query.
pub fn signed_request(
    key: &str,
    service: &str,
    line: &str,
    (name, value): (&str, &str),
    body: &str,
) -> String {
    let date = dynamodb::time::utc(now_millis()).replace(['-', ':'], "");
    let date = format!("{}Z", &date[..15]);
    let (method, uri) = line.split_once(' ').unwrap();
    let (path, query) = uri.split_once('?').unwrap_or((uri, ""));
    let path = path.replace('%', "%25");
    let hash = |text: &str| hex(digest::digest(&digest::SHA256, text.as_bytes()).as_ref());
    let sign = |secret: Vec<u8>, text: &str| {
        let secret = hmac::Key::new(hmac::HMAC_SHA256, &secret);
        hmac::sign(&secret, text.as_bytes()).as_ref().to_vec()
    };
    let scope = format!("{}/local/{service}/aws4_request", &date[..8]);
    let names = format!("host;{name}");
    let headers = format!("host:localhost\n{name}:{value}\n");
    let canonical = format!(
        "{method}\n{path}\n{query}\n{headers}\n{names}\n{}",
        hash(body)
    );
    let signed = format!("AWS4-HMAC-SHA256\n{date}\n{scope}\n{}", hash(&canonical));
    let secret = scope.split('/').fold(b"AWS4secret".to_vec(), sign);
    let signature = hex(&sign(secret, &signed));
    format!(
        "{line} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n\
         {name}: {value}\r\nX-Amz-Date: {date}\r\nAuthorization: AWS4-HMAC-SHA256 \
         Credential={key}/{scope}, SignedHeaders={names}, Signature={signature}\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").unwrap();
        text
    })
}
