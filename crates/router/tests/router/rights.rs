//! The rights of access keys: every operation that names a table refuses a key without them.

use std::fmt::Write as _;
use std::sync::Arc;

use dynamodb::OperationName;
use dynamodb::access::Right;
use environment::{Clock, Now, SystemClock};
use ring::{digest, hmac};
use router::{AccessKeys, DynamoDb, RouterService};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::cluster::Cluster;

const KEYS: &str = r#"
key = [
    { id = "reader", secret = "secret", rights = "read" },
    { id = "writer", secret = "secret", rights = "write" },
    { id = "stranger", secret = "secret", rights = "admin", tables = ["own-*"] },
    { id = "outsider", secret = "secret", rights = "read", tables = ["existing"] },
]
"#;

/// The time of all signatures, in two forms.
const DATE: &str = "20010909T014640Z";
const MILLIS: u64 = 1_000_000_000_000;

/// The operations that name no table. Every key may call them.
const WITHOUT_TABLE: [&str; 3] = ["DescribeEndpoints", "DescribeLimits", "ListTables"];

/// Valid requests of an operation for this table, and the right that they need.
fn samples(operation: &str, table: &str) -> (Right, Vec<Value>) {
    use Right::{Admin, Read, Write};
    let key = json!({"key": {"B": "YQ=="}});
    let keyed = |table: &str| json!({"TableName": table, "Key": key});
    let statement = |table: &str| json!({"Statement": format!("DELETE FROM \"{table}\"")});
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
        | "ListStreams"
        | "Scan" => {
            let names = [table, arn.as_str()].map(|name| json!({"TableName": name}));
            return (Read, names.into());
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
        "ExportTableToPointInTime" => (Admin, json!({"TableArn": arn, "S3Bucket": "bucket"})),
        "ImportTable" => {
            let request = json!({
                "S3BucketSource": {"S3Bucket": "bucket"},
                "InputFormat": "DYNAMODB_JSON",
                "TableCreationParameters": samples("CreateTable", table).1[0],
            });
            (Admin, request)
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
            let iterator = format!("{stream}|0|oldest|{MILLIS:020}");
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
        "DeleteTable" => (Admin, json!({"TableName": table})),
        "UpdateTable" => (
            Admin,
            json!({"TableName": table, "DeletionProtectionEnabled": true}),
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

#[tokio::test(flavor = "multi_thread")]
async fn every_operation_refuses_a_key_without_the_right_or_the_table() {
    let (_cluster, router) = start().await;
    let operations = OperationName::ALL.iter().map(|it| it.name());
    for operation in operations.filter(|it| !WITHOUT_TABLE.contains(it)) {
        // The refusal is the same whether or not the table exists.
        for table in ["existing", "missing"] {
            let (right, requests) = samples(operation, table);
            let keys: &[&str] = match right {
                Right::Read => &["stranger"],
                Right::Write => &["stranger", "reader"],
                Right::Admin => &["stranger", "reader", "writer"],
            };
            for key in keys {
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
        "stranger",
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

/// A clock whose wall time stands at [`MILLIS`].
#[derive(Debug, Default)]
struct Stopped(SystemClock);

impl Clock for Stopped {
    fn now(&self) -> Now {
        Now {
            wall_millis: MILLIS,
            ..self.0.now()
        }
    }
}

/// A cluster with the table `existing`, and a router that has access keys.
pub async fn start() -> (Cluster, RouterService) {
    let cluster = Cluster::start(3).await;
    cluster.router().await.create("existing", 1).await.unwrap();
    let mut dynamodb = DynamoDb::new("127.0.0.1:0".parse().unwrap());
    dynamodb.access_keys = Some(Arc::new(AccessKeys::parse(KEYS).unwrap()));
    let mut options = cluster.options();
    options.dynamodb = Some(dynamodb);
    options.environment.clock = Arc::new(Stopped::default());
    let router = router::start(options).await.unwrap();
    router.ready().await.unwrap();
    (cluster, router)
}

/// Sends a signed request, and returns the body of the response.
pub async fn send(router: &RouterService, key: &str, operation: &str, request: &Value) -> Value {
    let targets = ["DynamoDB", "DynamoDBStreams"].map(|it| format!("{it}_20120810.{operation}"));
    let is_known = |target: &&String| OperationName::from_target(target).is_ok();
    let (target, body) = (targets.iter().find(is_known).unwrap(), request.to_string());
    let request = format!(
        "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n\
         X-Amz-Target: {target}\r\nX-Amz-Date: {DATE}\r\nAuthorization: {}\r\n\
         Content-Length: {}\r\n\r\n{body}",
        authorization(key, target, &body),
        body.len()
    );
    let address = router.dynamodb_address().unwrap();
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.shutdown().await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
}

/// The header with a signature of version 4.
fn authorization(key: &str, target: &str, body: &str) -> String {
    let hash = |text: &str| hex(digest::digest(&digest::SHA256, text.as_bytes()).as_ref());
    let sign = |secret: Vec<u8>, text: &str| {
        let secret = hmac::Key::new(hmac::HMAC_SHA256, &secret);
        hmac::sign(&secret, text.as_bytes()).as_ref().to_vec()
    };
    let scope = format!("{}/local/dynamodb/aws4_request", &DATE[..8]);
    let names = "host;x-amz-target";
    let headers = format!("host:localhost\nx-amz-target:{target}\n");
    let canonical = format!("POST\n/\n\n{headers}\n{names}\n{}", hash(body));
    let signed = format!("AWS4-HMAC-SHA256\n{DATE}\n{scope}\n{}", hash(&canonical));
    let secret = scope.split('/').fold(b"AWS4secret".to_vec(), sign);
    let signature = hex(&sign(secret, &signed));
    format!(
        "AWS4-HMAC-SHA256 Credential={key}/{scope}, SignedHeaders={names}, Signature={signature}"
    )
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").unwrap();
        text
    })
}
