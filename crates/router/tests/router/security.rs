//! A router that demands keys and TLS: the rights of gRPC's routes, revocation, limits, the audit log.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use api::{Reason, v1};
use bytes::Bytes;
use client::{Client, Consistency, Key, Security};
use dynamodb::access::{KeyFiles, Right};
use environment::{Incoming, Listen, Network, Socket, Tcp};
use futures::future::BoxFuture;
use futures::{StreamExt as _, stream};
use http_body_util::{BodyExt as _, Full};
use hyper_util::client::legacy;
use hyper_util::rt::TokioExecutor;
use prost::Message;
use router::{AuditLog, Demands, Keyring, RouterService};
use serde_json::{Value, json};

use crate::features::held_names::lose;
use crate::rights::{KEYS, keys_without, send, start_with};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::flaky::Flaky;

fn files(text: &str) -> KeyFiles {
    KeyFiles {
        text: text.to_owned(),
        ..KeyFiles::default()
    }
}

async fn start(
    keys: &str,
    change: impl FnOnce(&mut router::Options),
) -> (Cluster, RouterService, Arc<Keyring>) {
    let keyring = Arc::new(Keyring::load(&files(keys)).unwrap());
    let (cluster, router) = start_with(|options| {
        options.access.keyring = Some(Arc::clone(&keyring));
        options.access.demands = Demands::KeysAndTls;
        change(options);
    })
    .await;
    (cluster, router, keyring)
}

pub fn client(router: &RouterService, id: &str) -> Client {
    let security = Security::default().with_key(Key::new(id, "secret"));
    let options = client::Options {
        data_timeout: Duration::from_secs(20),
        ..client::Options::default()
    };
    Client::with_security([router.address().to_string()], &options, &security).unwrap()
}

pub fn basic(key: &str) -> String {
    use base64::Engine as _;
    format!("Basic {}", base64::prelude::BASE64_STANDARD.encode(key))
}

/// Makes a call with `ID:SECRET`, and returns its code and all its bytes as text.
pub async fn call(
    router: &RouterService,
    key: Option<&str>,
    route: &str,
    message: &[u8],
) -> (String, String) {
    let transport = legacy::Builder::new(TokioExecutor::new())
        .http2_only(true)
        .build_http();
    let frame = [&[0], &(message.len() as u32).to_be_bytes()[..], message].concat();
    let mut request = http::Request::post(format!("http://{}{route}", router.address()))
        .header("content-type", "application/grpc")
        .header("grpc-timeout", "2S");
    if let Some(key) = key {
        request = request.header("authorization", basic(key));
    }
    let request = request.body(Full::new(Bytes::from(frame))).unwrap();
    let (head, body) = transport.request(request).await.unwrap().into_parts();
    let body = body.collect().await.unwrap();
    let last = body.trailers().unwrap_or(&head.headers).clone();
    let code = last["grpc-status"].to_str().unwrap().to_owned();
    (
        code,
        format!("{last:?} {}", String::from_utf8_lossy(&body.to_bytes())),
    )
}

/// The right that a route needs, and a valid request for the table `existing`.
#[expect(clippy::too_many_lines, reason = "it has an arm for each route")]
pub fn sample(route: &str) -> (Right, Vec<u8>) {
    use Right::{Admin, Operator, Read, Write};
    macro_rules! of {
        ($name:ident { $($field:ident $(: $value:expr)?),* $(,)? }) => {{
            #[allow(clippy::needless_update)]
            let message = v1::$name { $($field: of!($field $($value)?).into(),)* ..Default::default() };
            message
        }};
        ($field:ident) => { $field };
        ($field:ident $value:expr) => { $value };
    }
    let (table, node) = ("existing", "0000000000000001");
    let put = of!(PutRequest { table, key: "k" });
    let keys = vec![of!(KeyOf { table, key: "k" })];
    match route.rsplit('/').next().unwrap() {
        "Get" => (Read, of!(GetRequest { table, key: "k" }).encode_to_vec()),
        "Put" => (Write, put.encode_to_vec()),
        "Delete" => (
            Write,
            of!(DeleteRequest { table, key: "k" }).encode_to_vec(),
        ),
        "BatchGet" => (Read, of!(BatchGetRequest { keys }).encode_to_vec()),
        "BatchPut" => (Write, of!(BatchPutRequest { items: [put] }).encode_to_vec()),
        "TransactGet" => (Read, of!(TransactGetRequest { keys }).encode_to_vec()),
        "TransactPut" => (Write, transaction(table, "k", "").encode_to_vec()),
        "Scan" => (Read, of!(ScanRequest { table }).encode_to_vec()),
        "Dynamodb" => {
            let body =
                r#"{"TableName": "existing", "Tags": [], "DeletionProtectionEnabled": true}"#;
            (
                Admin,
                of!(DynamodbRequest {
                    operation: "UpdateTable",
                    body
                })
                .encode_to_vec(),
            )
        }
        "Operate" => {
            let put = of!(Operation {
                kind: v1::operation::Kind::Put(put)
            });
            (
                Write,
                of!(OperateRequest { operations: [put] }).encode_to_vec(),
            )
        }
        "CreateTable" => {
            let request = of!(CreateTableRequest {
                name: table,
                shards: 1_u32,
                replicas: 3_u32
            });
            (Admin, request.encode_to_vec())
        }
        "DeleteTable" => (
            Admin,
            of!(DeleteTableRequest { name: "missing" }).encode_to_vec(),
        ),
        "DescribeTable" => (
            Read,
            of!(DescribeTableRequest { name: table }).encode_to_vec(),
        ),
        "ListTables" | "Top" => (Read, Vec::new()),
        "Status"
        | "Transaction"
        | "ListNodes"
        | "AdoptBackupStore"
        | "SetBackupEncryption"
        | "ListBackupKeys"
        | "ListBackupEnds"
        | "DeleteBackupFiles"
        | "EraseDeleted"
        | "AdvanceRetentionClock" => (Operator, Vec::new()),
        "ForgetNode" | "DrainNode" | "OkToStop" | "ReleaseHold" | "RevokeKey" => {
            (Operator, node.to_owned().encode_to_vec())
        }
        "MoveReplica" => (
            Operator,
            of!(MoveReplicaRequest {
                table,
                from_node: node,
                to_node: node
            })
            .encode_to_vec(),
        ),
        "FreeName" => (
            Operator,
            of!(FreeNameRequest { name: table }).encode_to_vec(),
        ),
        "SplitShard" => (Operator, of!(SplitShardRequest { table }).encode_to_vec()),
        "CompareSurvivors" => (
            Operator,
            of!(CompareSurvivorsRequest { table }).encode_to_vec(),
        ),
        "RecoverShard" => (
            Operator,
            of!(RecoverShardRequest {
                table,
                from_node: node
            })
            .encode_to_vec(),
        ),
        _ => panic!("{route} has no right: add it here"),
    }
}

pub fn transaction(table: &str, key: &'static str, token: &str) -> v1::TransactPutRequest {
    let item = v1::TransactPutItem {
        table: table.to_owned(),
        key: key.into(),
        ..Default::default()
    };
    v1::TransactPutRequest {
        items: vec![item],
        client_request_token: token.to_owned(),
    }
}

pub fn routes() -> Vec<String> {
    let files = prost_types::FileDescriptorSet::decode(api::DESCRIPTORS)
        .unwrap()
        .file;
    let mut routes = Vec::new();
    for file in &files {
        for service in &file.service {
            let route = |name| format!("/{}.{}/{name}", file.package(), service.name());
            routes.extend(service.method.iter().map(|method| route(method.name())));
        }
    }
    routes
}

const UNAUTHENTICATED: &str = "16";
const HEALTH: &str = "/grpc.health.v1.Health/Check";
pub const LIST: &str = "/minidynamo.v1.Tables/ListTables";
pub const TOP: &str = "/minidynamo.v1.Cluster/Top";

#[tokio::test]
async fn rights_hold_for_every_route() {
    let (_cluster, router, keyring) = start(KEYS, |_| {}).await;
    // Neither a missing nor a damaged file changes anything.
    let missing = keyring.read(Err("missing".to_owned()), |_| unreachable!());
    let reported = [files(&KEYS[..99]), missing].map(|damaged| {
        keyring.reload_files(damaged);
        !keyring.mistakes().is_empty()
    });
    let others = [
        "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
        "/a/b",
    ];
    for route in routes().iter().map(String::as_str).chain(others) {
        for key in [
            None,
            Some("operator:wrong"),
            Some("nobody:secret"),
            Some("own process:"),
            Some(""),
        ] {
            assert_eq!(
                call(&router, key, route, &[]).await.0,
                UNAUTHENTICATED,
                "{route} {key:?}"
            );
        }
    }
    assert_eq!(call(&router, None, HEALTH, &[]).await.0, "0");
    // These two refuse no key, but leave out what it may not see.
    for route in routes().iter().filter(|it| *it != LIST && *it != TOP) {
        let (right, message) = sample(route);
        let enough = ["reader", "writer", "admin", "operator"][right as usize];
        for id in keys_without(right).iter().chain([&enough]) {
            let (code, text) = call(&router, Some(&format!("{id}:secret")), route, &message).await;
            let is_denied = code == "7" || text.contains("PERMISSION_DENIED");
            assert_eq!(is_denied, *id != enough, "{route} {id}: {text}");
        }
    }
    assert_eq!(reported, [true, true], "a bad file is not reported");
}

#[tokio::test]
async fn no_page_of_tables_names_one_of_another_client() {
    let (cluster, router, _) = start(KEYS, |_| {}).await;
    let admin = client(&router, "admin");
    for name in ["other-hidden", "own-1", "own-2", "own.hidden", "zebra"] {
        admin.create_table(name, 1, 3).await.unwrap();
    }
    lose(&cluster, "other-hidden").await;
    eventually("the name is held", async || {
        admin.list_tables().await.unwrap().held_names == ["other-hidden"]
    })
    .await;
    for (after, limit, named) in [
        ("", 1, "own-1"),
        ("", 2, "own-1"),
        ("own-1", 2, "own-2"),
        ("own-2", 1, ""),
    ] {
        let request = v1::ListTablesRequest {
            after: after.to_owned(),
            limit,
        };
        let (_, text) = call(
            &router,
            Some("stranger:secret"),
            LIST,
            &request.encode_to_vec(),
        )
        .await;
        assert!(text.contains(named), "{text}");
        assert!(
            ["existing", "hidden", "zebra"]
                .iter()
                .all(|it| !text.contains(it)),
            "{text}"
        );
    }
}

#[tokio::test]
async fn top_and_status_cover_all_routers_within_the_callers_rights() {
    let without_relay = |options: &mut router::Options| {
        options.environment.network = Arc::new(Tcp);
        options.timing.describe_timeout = Duration::from_secs(10);
    };
    let (cluster, first, _) = start(KEYS, without_relay).await;
    let mut options = cluster.options();
    without_relay(&mut options);
    let keys = Keyring::load(&files(&KEYS.replace("outsider", "newcomer"))).unwrap();
    options.access.keyring = Some(Arc::new(keys));
    options.access.demands = Demands::KeysAndTls;
    let second = router::start(options).await.unwrap();
    second.ready().await.unwrap();
    let (admin, stranger) = (client(&first, "admin"), client(&second, "stranger"));
    admin.create_table("own-1", 1, 3).await.unwrap();
    stranger.put("own-1", "mine", "1").await.unwrap();
    stranger.put("own-missing", "k", "1").await.unwrap_err();
    admin
        .put("existing", "private", vec![0; 99_000])
        .await
        .unwrap();

    let names = |rows: Vec<v1::TopRow>| {
        let names = rows.iter().map(|row| format!("{}:{}", row.table, row.name));
        names.collect::<Vec<_>>().join(" ")
    };
    let all = [
        "existing: own-1:",
        "existing:0 own-1:0",
        ":admin :stranger",
        "existing:private own-1:mine",
    ];
    let own = ["own-1:", "own-1:0", ":stranger", "own-1:mine"];
    for router in [&first, &second] {
        for (id, expected) in [("operator", all), ("stranger", own)] {
            let top = client(router, id).top(0).await.unwrap();
            assert_eq!(top.routers, 2, "{top:?}");
            assert_eq!(top.nodes.is_empty(), id == "stranger", "{top:?}");
            let lists = [top.tables, top.shards, top.access_keys, top.partition_keys];
            assert_eq!(lists.map(names), expected, "{id}");
        }
    }
    let top = client(&second, "newcomer").top(0).await.unwrap();
    let notice = format!(
        "Router {} is left out: it does not accept your access key.",
        first.address()
    );
    assert!(top.routers == 1 && top.notices.contains(&notice), "{top:?}");

    // The relay does not pass `Top` on.
    let mut options = cluster.options();
    options.timing.describe_timeout = Duration::from_secs(10);
    let third = router::start(options).await.unwrap();
    third.ready().await.unwrap();
    let top = client(&third, "reader").top(0).await.unwrap();
    let notice = format!(
        "Router {} is left out: it can't be reached.",
        first.address()
    );
    assert!(top.notices.contains(&notice), "{top:?}");

    // Only the first router has seen the key `admin`.
    drop(admin);
    drop(first);
    let keys = client(&second, "operator")
        .status()
        .await
        .unwrap()
        .access_keys;
    let is_used = |id: &str| keys.iter().find(|it| it.id == id).unwrap().last_used_millis > 0;
    assert_eq!(
        ["admin", "stranger", "writer"].map(is_used),
        [true, true, false]
    );
}

#[tokio::test]
async fn an_index_table_has_the_rights_and_the_protection_of_its_table() {
    let keys = r#"key = [
        { id = "owner", secret = "secret", rights = "admin", tables = ["app"] },
        { id = "team", secret = "secret", rights = "admin", tables = ["app.*"] },
        { id = "operator", secret = "secret", rights = "operator" },
    ]"#;
    let (_cluster, router, _) = start(keys, |_| {}).await;
    let key = json!([{"AttributeName": "p", "KeyType": "HASH"}]);
    let table = json!({
        "TableName": "app", "BillingMode": "PAY_PER_REQUEST", "KeySchema": key,
        "AttributeDefinitions": [{"AttributeName": "p", "AttributeType": "S"}],
        "GlobalSecondaryIndexes": [{"IndexName": "by-p", "KeySchema": key, "Projection": {"ProjectionType": "ALL"}}],
        "Tags": [{"Key": "minidynamo:shards", "Value": "1"}], "DeletionProtectionEnabled": true,
    });
    send(&router, "owner", "CreateTable", &table).await;
    let [owner, team, operator] = ["owner", "team", "operator"].map(|id| client(&router, id));
    let index = owner.list_tables().await.unwrap().tables.remove(1).name;
    assert_eq!(team.list_tables().await.unwrap().tables, []);
    let name = index.encode_to_vec();
    for (key, route, code) in [
        ("owner:secret", "DescribeTable", "0"),
        ("team:secret", "DescribeTable", "7"),
        ("team:secret", "DeleteTable", "7"),
    ] {
        let route = format!("/minidynamo.v1.Tables/{route}");
        assert_eq!(
            call(&router, Some(key), &route, &name).await.0,
            code,
            "{key} {route}"
        );
    }
    let scan = send(&router, "team", "Scan", &json!({"TableName": index})).await;
    assert!(scan.to_string().contains("AccessDenied"), "{scan}");
    for client in [&owner, &operator] {
        let error = client.delete_table(&index).await.unwrap_err().to_string();
        assert!(error.contains("table app, which is protected"), "{error}");
    }
    let off = json!({"TableName": "app", "DeletionProtectionEnabled": false});
    send(&router, "owner", "UpdateTable", &off).await;
    owner.delete_table(&index).await.unwrap();
}

#[tokio::test]
async fn revoked_keys_stay_out() {
    let (_cluster, router, keyring) = start(KEYS, |_| {}).await;
    let (requests, sent) = futures::channel::mpsc::unbounded();
    let mut request = tonic::Request::new(sent);
    request
        .metadata_mut()
        .insert("authorization", basic("writer:secret").parse().unwrap());
    let transport = legacy::Builder::new(TokioExecutor::new())
        .http2_only(true)
        .build_http();
    let origin = format!("http://{}", router.address()).parse().unwrap();
    let mut stub = v1::key_value_client::KeyValueClient::with_origin(transport, origin);
    let mut results = stub.operate(request).await.unwrap().into_inner();
    let put = v1::OperateRequest::decode(&sample("Operate").1[..]).unwrap();
    let read = json!({"TableName": "existing"});
    for (keys, works) in [
        (KEYS.to_owned(), true),
        (KEYS.replace("\"writer\"", "\"other\""), false),
        (KEYS.to_owned(), true),
        (KEYS.replace("\"secret\"", "\"changed\""), false),
    ] {
        keyring.reload_files(files(&keys));
        requests.unbounded_send(put.clone()).unwrap();
        let result = format!("{:?}", results.next().await.unwrap().unwrap());
        assert_eq!(result.contains("UNAUTHENTICATED"), !works, "{result}");
        let response = send(&router, "writer", "Scan", &read).await;
        assert_eq!(response.get("Count").is_some(), works, "{response}");
    }
    // The library reports it at once, also for operations that would share a stream.
    let writer = client(&router, "writer");
    let gets = stream::iter(0..20).map(|_| writer.get("existing", "k", Consistency::Strong));
    for result in gets.buffered(20).collect::<Vec<_>>().await {
        assert_eq!(result.unwrap_err().reason(), Some(Reason::Unauthenticated));
    }
}

#[tokio::test]
async fn the_cluster_remembers_a_revoked_key() {
    let (cluster, router, keyring) = start(KEYS, |_| {}).await;
    let operator = client(&router, "operator");
    let revoke = async |id: &str, fingerprint: &str| {
        let request = v1::RevokeKeyRequest {
            id: id.into(),
            fingerprint: fingerprint.into(),
        };
        operator
            .revoke_key(&request)
            .await
            .map_err(|it| it.reason().unwrap())
    };
    // It needs no table, and so no ZooKeeper.
    let works = async |router, key| {
        send(router, key, "DescribeLimits", &json!({}))
            .await
            .get("__type")
            .is_none()
    };
    assert_eq!(revoke("operator", "").await, Err(Reason::ConditionFailed));
    assert_eq!(revoke("nobody", "").await, Err(Reason::InvalidRequest));
    assert_eq!(revoke("writer", "../x").await, Err(Reason::InvalidRequest));
    for _ in 0..2 {
        assert_eq!(
            revoke("writer", "").await,
            Ok(v1::RevokeKeyResponse::default())
        );
        assert!(!works(&router, "writer").await, "accepted");
        keyring.reload_files(files(&format!("{KEYS}\n")));
        assert_eq!(router.metrics()().revoked_keys_in_file, 1, "revived");
    }

    // Stored fingerprints must keep their meaning.
    let (store, path) = (
        cluster.store.session(),
        "/revoked/a4a1f191192738384914f6e9bc356e6b",
    );
    store.delete(path, 0).await.unwrap();
    eventually("it is written back", async || {
        store.get(path).await.unwrap().is_some()
    })
    .await;

    let way = Flaky::new(&cluster.store);
    way.cut();
    let mut options = cluster.options_through(&way);
    options.access.keyring = Some(Arc::new(Keyring::load(&files(KEYS)).unwrap()));
    options.dynamodb = Some(router::DynamoDb::new("127.0.0.1:0".parse().unwrap()));
    let returned = router::start(options).await.unwrap();
    assert!(!works(&returned, "writer").await, "accepted");
    way.mend();
    returned.ready().await.unwrap();
    assert!(!works(&returned, "writer").await && works(&returned, "reader").await);
    assert_eq!(
        revoke("reader", "").await,
        Ok(v1::RevokeKeyResponse::default())
    );
    assert!(!works(&returned, "reader").await);
    assert_eq!(returned.metrics()().revoked_keys_in_file, 2);
}

#[tokio::test]
async fn limits_hold() {
    let limited = |id| {
        format!(
            "{{ id = '{id}', secret = 'secret', rights = 'write', read_units = 1, write_units = 1 }},"
        )
    };
    let keys = KEYS.replace(
        "key = [",
        &format!(
            "key = [{}",
            ["one", "two", "three", "four", "five"]
                .map(limited)
                .concat()
        ),
    );
    let (_cluster, router, keyring) = start(&keys, |_| {}).await;
    // Each of these costs the units of more than a minute.
    let put = json!({"TableName": "existing", "Item": {"key": {"B": "YQ=="}, "v": {"S": "x".repeat(390_000)}}});
    let transaction = json!({"TransactItems": [{"Put": put}]});
    let scan = json!({"TableName": "existing", "ConsistentRead": true, "FilterExpression": "attribute_exists(absent)"});
    for (id, operation, request) in [
        ("one", "TransactWriteItems", &transaction),
        ("one", "Scan", &scan),
        ("two", "PutItem", &put),
    ] {
        let first = send(&router, id, operation, request).await;
        assert_eq!(first.get("__type"), None, "{first}");
        // A new file does not cancel a debt.
        let new = files(&format!("{keys}# {operation}"));
        keyring.reload_files(new);
        let second = send(&router, id, operation, request).await;
        assert!(
            second.to_string().contains("ThrottlingException"),
            "served in debt: {second}"
        );
    }
    // A failed condition that returns the item costs as much.
    let check = json!({
        "TableName": "existing", "Key": {"key": {"B": "YQ=="}},
        "ConditionExpression": "attribute_exists(absent)", "ReturnValuesOnConditionCheckFailure": "ALL_OLD",
    });
    let transaction = json!({"TransactItems": [{"ConditionCheck": check}]});
    for (id, operation, request) in [
        ("three", "DeleteItem", &check),
        ("four", "TransactWriteItems", &transaction),
    ] {
        let first = send(&router, id, operation, request).await.to_string();
        assert!(first.len() > 390_000, "{first}");
        let second = send(&router, id, operation, request).await.to_string();
        assert!(second.contains("ThrottlingException"), "{operation}");
    }
    // The first item of a batch leaves a debt, which stops the second.
    let rest = json!({"PutRequest": {"Item": {"key": {"B": "Yg=="}}}});
    let batch =
        json!({"RequestItems": {"existing": [{"PutRequest": {"Item": put["Item"]}}, rest]}});
    let answer = send(&router, "five", "BatchWriteItem", &batch).await;
    assert_eq!(answer["UnprocessedItems"], json!({"existing": [rest]}));
    let error = client(&router, "two")
        .put("existing", "k", "v")
        .await
        .unwrap_err();
    assert_eq!(error.reason(), Some(Reason::Overloaded));
    let others = client(&router, "writer");
    assert_eq!(
        others
            .get("existing", "k", Consistency::Strong)
            .await
            .unwrap(),
        None
    );
}

#[tokio::test]
async fn a_key_pays_for_all_that_it_makes_the_shards_read() {
    let slow = "key = [{ id = 'slow', secret = 'secret', rights = 'write', read_units = 1, write_units = 3 },";
    let (_cluster, router, _) = &start(&KEYS.replace("key = [", slow), |_| {}).await;
    let mut gets = Vec::new();
    for letter in 'a'..='l' {
        let key = json!({"B": format!("{letter}A==")});
        let put =
            json!({"TableName": "existing", "Item": {"key": key, "v": {"S": "x".repeat(390_000)}}});
        send(router, "writer", "PutItem", &put).await;
        gets.push(json!({"Get": {"TableName": "existing", "Key": {"key": key}}}));
    }
    let reads = || {
        let mut kinds = router.metrics()().requests.into_iter();
        kinds.find(|it| it.operation == "get").map(|it| it.outcomes)
    };
    for (operation, items, first) in [
        ("TransactGetItems", json!(gets), "ValidationException"),
        (
            "TransactWriteItems",
            json!([{"Delete": gets[0]["Get"]}]),
            "762.0",
        ),
    ] {
        let request = json!({"TransactItems": items, "ReturnConsumedCapacity": "TOTAL"});
        let answer = send(router, "slow", operation, &request).await.to_string();
        assert!(answer.contains(first), "{answer}");
        let before = reads();
        let answer = send(router, "slow", operation, &request).await.to_string();
        assert!(answer.contains("Throttling"), "unpaid: {answer}");
        assert_eq!(reads(), before, "unpaid reads");
    }
}

#[tokio::test]
async fn a_select_of_many_keys_passes_the_limit_once_and_pays_for_all() {
    let slow = "key = [{ id = 'slow', secret = 'secret', rights = 'read', read_units = 1 },";
    let (_cluster, router, _) = &start(&KEYS.replace("key = [", slow), |_| {}).await;
    // The first item is small, so only the later reads can cause a debt of minutes.
    let mut keys = Vec::new();
    for (key, bytes) in [("AQ==", 1), ("Ag==", 390_000), ("Aw==", 390_000)] {
        let item = json!({"key": {"B": key}, "v": {"S": "x".repeat(bytes)}});
        let put = json!({"TableName": "existing", "Item": item});
        send(router, "writer", "PutItem", &put).await;
        keys.push(json!({"B": key}));
    }
    let select = json!({
        "Statement": r#"SELECT "key" FROM existing WHERE "key" IN [?, ?, ?]"#,
        "Parameters": keys,
        "ConsistentRead": true,
    });
    let first = send(router, "slow", "ExecuteStatement", &select).await;
    assert_eq!(first["Items"].as_array().map(Vec::len), Some(3), "{first}");
    let second = send(router, "slow", "ExecuteStatement", &select).await;
    assert!(
        second.to_string().contains("Throttling"),
        "unpaid: {second}"
    );
}

#[tokio::test]
async fn the_console_shows_the_controls_only_to_an_operator() {
    let cluster = Cluster::start(1).await;
    let mut options = cluster.options();
    options.access.keyring = Some(Arc::new(Keyring::load(&files(KEYS)).unwrap()));
    let controls = router::Controls::new(router::ControlSettings::default());
    let router = router::start_controlled(options, controls).await.unwrap();
    router.ready().await.unwrap();
    let console = router.in_process();
    let connection = Arc::new(environment::Connection::default());
    connection.set_encrypted();
    for (key, expected) in [
        ("operator:secret", None),
        ("operator:wrong", Some(Reason::Unauthenticated)),
        ("admin:secret", Some(Reason::PermissionDenied)),
    ] {
        let mut headers = http::HeaderMap::new();
        headers.insert("authorization", basic(key).parse().unwrap());
        let status = console.controls_status(&connection, &headers).err();
        let calls = console.last_calls(&connection, &headers, 1).err();
        for error in [status, calls] {
            assert_eq!(error.map(|it| it.reason), expected, "{key}");
        }
    }
}

#[tokio::test]
async fn the_console_takes_a_file_only_from_a_writer_of_its_table() {
    let (_cluster, router, _) = start(KEYS, |_| {}).await;
    let console = router.in_process();
    let connection = Arc::new(environment::Connection::default());
    connection.set_encrypted();
    for (key, expected) in [
        ("writer:secret", None),
        ("writer:wrong", Some(Reason::Unauthenticated)),
        ("reader:secret", Some(Reason::PermissionDenied)),
        ("stranger:secret", Some(Reason::PermissionDenied)),
    ] {
        let mut headers = http::HeaderMap::new();
        headers.insert("authorization", basic(key).parse().unwrap());
        let refusal = console
            .admit_upload(&connection, &headers, "existing")
            .err();
        assert_eq!(refusal.map(|it| it.reason), expected, "{key}");
    }
}

#[cfg(feature = "mutants")]
#[test]
fn mistakes_with_keys_are_noticed() {
    use mutants::{Mutant, assert_noticed};
    for mutant in [
        Mutant("FailedReadIsFree"),
        Mutant("StoredSizeIsFree"),
        Mutant("ThrottledWriteReads"),
    ] {
        assert_noticed(
            mutant,
            a_key_pays_for_all_that_it_makes_the_shards_read,
            "unpaid",
        );
    }
    assert_noticed(
        Mutant("MissingKeysOpen"),
        rights_hold_for_every_route,
        "operator:wrong",
    );
    assert_noticed(
        Mutant("StreamCheckedOnce"),
        revoked_keys_stay_out,
        "PutResponse",
    );
    assert_noticed(
        Mutant("KeysNotReloaded"),
        revoked_keys_stay_out,
        "PutResponse",
    );
    assert_noticed(
        Mutant("UploadUnchecked"),
        the_console_takes_a_file_only_from_a_writer_of_its_table,
        "reader:secret",
    );
    assert_noticed(
        Mutant("ConsoleControlsUnchecked"),
        the_console_shows_the_controls_only_to_an_operator,
        "admin:secret",
    );
    assert_noticed(
        Mutant("ReloadRevivesKey"),
        the_cluster_remembers_a_revoked_key,
        "revived",
    );
    assert_noticed(
        Mutant("KeysBeforeRevocations"),
        the_cluster_remembers_a_revoked_key,
        "accepted",
    );
    assert_noticed(Mutant("DebtIgnored"), limits_hold, "served in debt");
    assert_noticed(
        Mutant("DecisionThrottled"),
        limits_hold,
        "ThrottlingException",
    );
    assert_noticed(
        Mutant("TopUnchecked"),
        top_and_status_cover_all_routers_within_the_callers_rights,
        "existing:private",
    );
    assert_noticed(
        Mutant("TopSendsKeyInPlaintext"),
        top_passes_no_key_to_another_machine_without_tls,
        "routers: 2",
    );
}

#[tokio::test]
async fn two_clients_may_choose_the_same_token() {
    let (_cluster, router, _) = start(KEYS, |_| {}).await;
    client(&router, "stranger")
        .create_table("own-1", 1, 3)
        .await
        .unwrap();
    for (id, table) in [("writer", "existing"), ("stranger", "own-1")] {
        let put = client(&router, id)
            .transact_put([(table, "k", "v")], Some("token"))
            .await;
        put.unwrap();
    }
}

#[tokio::test]
async fn administration_and_refusals_are_audited() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let log = Arc::new(AuditLog::open(file.path()).unwrap());
    let (_cluster, router, _) = start(KEYS, |it| it.access.audit_log = Some(log.clone())).await;
    let existing = json!({"TableName": "existing"});
    client(&router, "writer")
        .put("existing", "k", "v")
        .await
        .unwrap();
    client(&router, "operator").status().await.unwrap();
    client(&router, "reader").status().await.unwrap_err();
    for key in ["swapped-secret", "writer", "admin", "admin"] {
        send(&router, key, "DeleteTable", &existing).await;
    }
    call(&router, Some("reader:wrong"), LIST, &[]).await;
    log.close(Duration::from_secs(30));
    let text = std::fs::read_to_string(file.path()).unwrap();
    let fields = |line: &str| {
        let line: Value = line.parse().unwrap();
        assert!(line["address"].as_str().unwrap().starts_with("127.0.0.1:"));
        ["key", "operation", "table", "outcome"]
            .map(|it| line[it].as_str().unwrap_or("-").to_owned())
            .join(" ")
    };
    let mut lines: Vec<_> = text.lines().map(fields).collect();
    // The second deletion finds the table or not.
    assert!(
        lines.remove(5).starts_with("admin DeleteTable existing"),
        "{text}"
    );
    let expected = [
        "operator Status - ok",
        "reader Status - denied",
        "- DeleteTable - unauthenticated",
        "writer DeleteTable existing denied",
        "admin DeleteTable existing ok",
        "reader ListTables - unauthenticated",
    ];
    assert_eq!(lines, expected);
}

/// A network whose clients seem to be on other machines.
#[derive(Debug)]
struct Remote;

struct Anonymous(Incoming);

impl Network for Remote {
    fn connect(&self, address: &str) -> BoxFuture<'static, io::Result<Socket>> {
        Tcp.connect(address)
    }

    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Incoming>> {
        Box::pin(async move { Ok(Incoming::new(Anonymous(Tcp.listen(address).await?))) })
    }
}

impl Listen for Anonymous {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Socket>> {
        self.0
            .poll_next_unpin(cx)
            .map(|it| it.unwrap().map(Socket::new))
    }
}

const ELSEWHERE: &str = "db2.test:7400";

/// A network in which [`ELSEWHERE`] leads to this address on loopback.
#[derive(Debug)]
struct Named(SocketAddr);

impl Network for Named {
    fn connect(&self, address: &str) -> BoxFuture<'static, io::Result<Socket>> {
        Tcp.connect(&address.replace(ELSEWHERE, &self.0.to_string()))
    }

    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Incoming>> {
        Tcp.listen(address)
    }
}

/// A network whose servers seem to be on other machines.
#[derive(Debug)]
struct Distant;

impl Network for Distant {
    fn connect(&self, address: &str) -> BoxFuture<'static, io::Result<Socket>> {
        let connecting = Tcp.connect(address);
        Box::pin(async move { connecting.await.map(Socket::new) })
    }

    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Incoming>> {
        Tcp.listen(address)
    }
}

#[tokio::test]
async fn without_tls_a_client_sends_its_key_only_if_the_name_leads_to_loopback() {
    let (_cluster, router, _) = start(KEYS, |_| {}).await;
    let get = async |address: &str, network: Arc<dyn Network>| {
        let mut options = client::Options::default();
        options.environment.network = network;
        let security = Security::default().with_key(Key::new("reader", "secret"));
        let client = Client::with_security([address], &options, &security).unwrap();
        client.get("existing", "k", Consistency::Strong).await
    };
    let named = Arc::new(Named(router.address()));
    get(ELSEWHERE, named).await.unwrap();
    let localhost = format!("localhost:{}", router.address().port());
    let refusal = get(&localhost, Arc::new(Distant)).await.unwrap_err();
    let said = refusal.to_string();
    assert!(said.contains("needs an access key"), "{said}");
}

#[tokio::test]
async fn top_passes_no_key_to_another_machine_without_tls() {
    let advertise = |options: &mut router::Options| options.advertise = Some(ELSEWHERE.to_owned());
    let (cluster, other, keyring) = start(KEYS, advertise).await;
    let mut options = cluster.options();
    options.environment.network = Arc::new(Named(other.address()));
    options.timing.describe_timeout = Duration::from_secs(10);
    options.access.keyring = Some(keyring);
    options.access.demands = Demands::KeysAndTls;
    let asked = router::start(options).await.unwrap();
    asked.ready().await.unwrap();
    let top = client(&asked, "operator").top(0).await.unwrap();
    let notice =
        format!("Router {ELSEWHERE} is left out: it demands an access key, so ask it instead.");
    assert!(top.notices.contains(&notice), "{top:?}");
}

#[tokio::test]
async fn other_machines_need_tls_unless_the_cluster_is_turning_it_on() {
    for (demands, is_served) in [(Demands::KeysAndTls, false), (Demands::ValidKeys, true)] {
        let (_cluster, router, _) = start(KEYS, |options| {
            options.environment.network = Arc::new(Remote);
            options.access.demands = demands;
        })
        .await;
        let response = send(&router, "reader", "ListTables", &json!({})).await;
        assert_eq!(
            response.to_string().contains("needs TLS"),
            !is_served,
            "{response}"
        );
        for key in [None, Some("reader:secret")] {
            let (code, text) = call(&router, key, LIST, &[]).await;
            assert_eq!(
                (code == "0", text.contains("TLS")),
                (is_served, !is_served),
                "{text}"
            );
        }
        assert_eq!(
            call(&router, Some("reader:wrong"), LIST, &[]).await.0,
            UNAUTHENTICATED
        );
        assert_eq!(call(&router, None, HEALTH, &[]).await.0, "0");
    }
}
