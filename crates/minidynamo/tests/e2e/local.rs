//! `minidynamo local` in place of DynamoDB Local.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;
use tokio::process::Command;

use crate::dev::disk_use;
use crate::support::{Directory, Http, Output, Process, binary, eventually, free_port, http_get};

const WITHIN: Duration = Duration::from_secs(30);

/// Describes `minidynamo local`, with `folder` as its working and its temporary directory.
pub(crate) fn local(directory: &Directory, folder: &Path, flags: &str) -> Process {
    fs::create_dir_all(folder).unwrap();
    let folder = folder.to_str().unwrap();
    Process::new(
        directory,
        "local",
        ["local"].into_iter().chain(flags.split(' ')),
    )
    .under(&["env", "-C", folder])
    .with_variable("TMPDIR", folder)
}

async fn create_people(http: &Http) -> Value {
    let key = |name| json!([{"AttributeName": name, "KeyType": "HASH"}]);
    let text = |name| json!({"AttributeName": name, "AttributeType": "S"});
    let request = json!({
        "TableName": "people",
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [text("id"), text("email")],
        "KeySchema": key("id"),
        "GlobalSecondaryIndexes": [
            {"IndexName": "by-email", "KeySchema": key("email"), "Projection": {"ProjectionType": "ALL"}},
        ],
    });
    http.call("CreateTable", request, "").await["TableDescription"].take()
}

async fn put(http: &Http, item: Value) {
    let request = json!({"TableName": "people", "Item": item});
    assert_eq!(http.call("PutItem", request, "").await, json!({}));
}

async fn count(http: &Http) -> Value {
    http.call("Scan", json!({"TableName": "people"}), "").await["Count"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn in_memory_it_serves_from_its_first_answer_expires_items_and_leaves_nothing() {
    let directory = Directory::of_this_test();
    let (folder, port) = (directory.path().join("project"), free_port());
    let flags = format!(
        "-port {port} -inMemory --sharedDb -cors https://app.example -delayTransientStatuses \
         -optimizeDbBeforeStartup -disableTelemetry -Djava.library.path=lib -jar DynamoDBLocal.jar"
    );
    let mut local = local(&directory, &folder, &flags);
    local.spawn();
    let http = Http(format!("127.0.0.1:{port}"));
    let first = eventually("it answers", WITHIN, || http_get(&http.0, "/")).await;
    assert!(first.starts_with("HTTP/1.1 400"), "{first}");
    let ready = http_get(&http.0, "/health/ready").await.unwrap();
    assert!(ready.starts_with("HTTP/1.1 200"), "{ready}");
    let table = create_people(&http).await;
    assert_eq!(table["TableStatus"], "ACTIVE", "{table}");
    assert_eq!(table["GlobalSecondaryIndexes"][0]["IndexStatus"], "ACTIVE");

    let list = |origin: &str| {
        let (http, origin) = (&http, format!("Origin: {origin}\r\n"));
        async move { http.call("ListTables", json!({}), &origin).await }
    };
    assert_eq!(
        list("https://app.example").await["TableNames"],
        json!(["people"])
    );
    assert!(
        list("https://example.com")
            .await
            .to_string()
            .contains("--cors")
    );

    let expiry = json!({"AttributeName": "expires", "Enabled": true});
    let expiry = json!({"TableName": "people", "TimeToLiveSpecification": expiry});
    http.call("UpdateTimeToLive", expiry, "").await;
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap()
        .as_secs();
    for (id, expires) in [("gone", now), ("stays", now + 3600)] {
        put(
            &http,
            json!({"id": {"S": id}, "expires": {"N": expires.to_string()}}),
        )
        .await;
    }
    eventually("one item expires", WITHIN, || async {
        let count = count(&http).await;
        (count == 1).then_some(()).ok_or(count)
    })
    .await;
    local.kill();
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn on_disk_it_is_small_and_a_confirmed_write_survives_a_kill() {
    let directory = Directory::of_this_test();
    let (folder, port) = (directory.path().join("project"), free_port());
    let mut local = local(&directory, &folder, &format!("--port {port}"));
    local.start().await;
    let http = Http::of(&local);
    create_people(&http).await;
    for round in 1..=3 {
        put(&http, json!({"id": {"S": round.to_string()}})).await;
        local.kill();
        local.start().await;
        assert_eq!(count(&http).await, round);
    }
    let data = disk_use(&folder.join(format!("minidynamo-local-{port}")));
    assert!((1..=16 << 20).contains(&data), "{data}");
}

#[tokio::test(flavor = "multi_thread")]
async fn its_log_names_a_policy_as_not_enforced_and_a_slow_request_by_its_id() {
    let directory = Directory::of_this_test();
    let flags = "-inMemory --port 0 --slow-requests 0.01ms";
    let mut local = local(&directory, &directory.path().join("project"), flags);
    local.start().await;
    let http = Http::of(&local);
    let arn = create_people(&http).await["TableArn"].take();
    let denial =
        json!({"Effect": "Deny", "Principal": "*", "Action": "dynamodb:Scan", "Resource": "*"});
    let request = json!({"ResourceArn": arn, "Policy": json!({"Statement": denial}).to_string()});
    let stored = http.call("PutResourcePolicy", request, "").await;
    assert!(stored["RevisionId"].is_string(), "{stored}");

    let mut response = String::new();
    let mut stream = http.send("Scan", &json!({"TableName": "people"}), "").await;
    stream.read_to_string(&mut response).await.unwrap();
    let mut headers = response.lines();
    let id = headers.find_map(|it| it.strip_prefix("x-amzn-requestid: "));
    let expected = [
        "is stored, but not enforced",
        &format!("request_id={:?}", id.unwrap()),
    ];
    eventually("the log has both", WITHIN, || async {
        let log = local.stderr();
        expected
            .iter()
            .all(|it| log.contains(it))
            .then_some(())
            .ok_or(log)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seed_of_cdk_keeps_its_replicas_its_encryption_and_the_names_of_its_constructs() {
    let directory = Directory::of_this_test();
    let (folder, port) = (directory.path().join("project"), free_port());
    let flags =
        format!("-port {port} -inMemory --seed t.yaml --function Ship=http://127.0.0.1:{port}");
    let mut local = local(&directory, &folder, &flags);
    let template = "Resources:
  Orders:
    Type: AWS::DynamoDB::GlobalTable
    Properties:
      AttributeDefinitions: [{AttributeName: id, AttributeType: S}]
      KeySchema: [{AttributeName: id, KeyType: HASH}]
      BillingMode: PAY_PER_REQUEST
      StreamSpecification: {StreamViewType: NEW_AND_OLD_IMAGES}
      SSESpecification: {SSEEnabled: true}
      Replicas: [{Region: eu-west-1}, {Region: eu-west-2}]
  ShipC2EE6D16: {Type: AWS::Lambda::Function, Metadata: {'aws:cdk:path': Shop/Ship/Resource}}
  Mapping:
    Type: AWS::Lambda::EventSourceMapping
    Properties:
      FunctionName: !Ref ShipC2EE6D16
      EventSourceArn: !GetAtt Orders.StreamArn
      StartingPosition: LATEST
";
    fs::write(folder.join("t.yaml"), template).unwrap();
    local.spawn();
    let http = Http(format!("127.0.0.1:{port}"));
    eventually("it is ready", WITHIN, || async {
        let answer = http_get(&http.0, "/health/ready").await;
        let answer = answer.map_err(|it| it.to_string())?;
        let is_ready = answer.starts_with("HTTP/1.1 200");
        if is_ready { Ok(()) } else { Err(answer) }
    })
    .await;
    let delete = json!([{"Delete": {"RegionName": "eu-west-2"}}]);
    let request = json!({"TableName": "Orders", "ReplicaUpdates": delete});
    let answer = http.call("UpdateTable", request, "").await;
    let table = &answer["TableDescription"];
    assert_eq!(table["SSEDescription"]["Status"], "ENABLED", "{answer}");
    assert_eq!(table["Replicas"][0]["RegionName"], "eu-west-1");
    assert_eq!(table["Replicas"][1], Value::Null);
    let triggers = http_get(&http.0, "/2015-03-31/event-source-mappings")
        .await
        .unwrap();
    assert!(triggers.contains(":function:Ship\""), "{triggers}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistake_gets_one_line_of_advice_and_changes_nothing() {
    let directory = Directory::of_this_test();
    let folder = directory.path().join("project");
    fs::create_dir_all(folder.join("old")).unwrap();
    fs::write(folder.join("old/shared-local-instance.db"), "").unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    for (flags, advice) in [
        ("-port 0 -sharedDB".to_owned(), "--sharedDb"),
        ("-port 0 -inMemory -dbPath new".to_owned(), "give only one"),
        ("-port 0 -dbPath old".to_owned(), "choose another -dbPath"),
        (
            format!("-port {}", taken.local_addr().unwrap().port()),
            "such as -port ",
        ),
    ] {
        let mut command = Command::new(binary());
        command
            .arg("local")
            .args(flags.split(' '))
            .current_dir(&folder);
        let said = Output::of_command(command).await.stderr;
        assert!(said.lines().count() == 1 && said.contains(advice), "{said}");
        for unchanged in [&folder, &folder.join("old")] {
            assert_eq!(fs::read_dir(unchanged).unwrap().count(), 1, "{flags}");
        }
    }
}
