//! Each change reaches its function in order, and operators see what holds a trigger up.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use locks::Mutex;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::splits::split;
use crate::support::{Cli, ClusterOptions, Directory, Http, Process, eventually, metrics_of};

const WITHIN: Duration = Duration::from_secs(60);
const KEYS: usize = 8;

#[derive(Default)]
pub(crate) struct Function {
    is_failing: bool,
    /// For each key, the rounds in the order of their first delivery.
    pub(crate) rounds: BTreeMap<String, Vec<usize>>,
}

impl Function {
    fn handle(&mut self, event: &Value) -> Value {
        if self.is_failing {
            return json!({"errorType": "Error", "errorMessage": "out of stock"});
        }
        for record in event["Records"].as_array().unwrap() {
            let change = &record["dynamodb"];
            let item = change.get("NewImage").unwrap_or(&change["OldImage"]);
            let round = item["round"]["N"].as_str().unwrap().parse().unwrap();
            let rounds = self.rounds.entry(item["id"].to_string()).or_default();
            if !rounds.contains(&round) {
                rounds.push(round);
            }
        }
        Value::Null
    }
}

pub(crate) async fn serve(listener: TcpListener, function: Arc<Mutex<Function>>) {
    let respond = service_fn(move |request: Request<Incoming>| {
        let function = Arc::clone(&function);
        async move {
            let event = request.into_body().collect().await?.to_bytes();
            let answer = function
                .lock()
                .handle(&serde_json::from_slice(&event).unwrap());
            Ok::<_, hyper::Error>(Response::new(answer.to_string()))
        }
    });
    while let Ok((stream, _)) = listener.accept().await {
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), respond.clone()));
    }
}

/// One of Lambda's calls for a trigger. Returns the status and the answer.
async fn rest(router: &Process, method: Method, uuid: &str, body: &str) -> (u16, Value) {
    tls::install_provider();
    let client = reqwest::Client::builder().no_proxy().tls_certs_only([]);
    let url = format!(
        "http://{}/2015-03-31/event-source-mappings/{uuid}",
        Http::of(router).0
    );
    let request = client.build().unwrap().request(method, url);
    let response = request.body(body.to_owned()).send().await.unwrap();
    let status = response.status().as_u16();
    (status, response.text().await.unwrap().parse().unwrap())
}

async fn create_table(http: &Http, view: &str) {
    let table = json!({
        "TableName": "orders",
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "StreamSpecification": {"StreamEnabled": true, "StreamViewType": view},
        "Tags": [{"Key": "minidynamo:shards", "Value": "1"}],
    });
    let created = http.call("CreateTable", table, "").await;
    assert_eq!(created.get("__type"), None, "{created}");
}

async fn write_round(http: &Http, round: usize) {
    for key in 0..KEYS {
        let item = json!({"id": {"S": key.to_string()}, "round": {"N": round.to_string()}});
        eventually("the item is written", WITHIN, || async {
            let answer = http
                .call("PutItem", json!({"TableName": "orders", "Item": item}), "")
                .await;
            (answer == json!({})).then_some(()).ok_or(answer)
        })
        .await;
    }
}

async fn assert_delivered(function: &Mutex<Function>, expected: &[usize]) {
    eventually("each key's rounds arrive in order", WITHIN, || async {
        let rounds = &function.lock().rounds;
        let is_complete = rounds.values().filter(|it| *it == expected).count() == KEYS;
        is_complete.then_some(()).ok_or(format!("{rounds:?}"))
    })
    .await;
}

/// Writes a round while the trigger is disabled.
async fn pause_for_round(cli: &Cli, uuid: &str, http: &Http, round: usize) {
    assert_eq!(cli.ok(&["trigger", "disable", uuid]).await, "");
    eventually("the list shows it", WITHIN, || async {
        let text = cli.ok(&["trigger", "list"]).await;
        text.contains("disabled").then_some(()).ok_or(text)
    })
    .await;
    write_round(http, round).await;
    let text = cli.ok(&["trigger", "enable", uuid, "--output=json"]).await;
    let enabled: Value = text.parse().unwrap();
    assert_eq!(enabled["State"], "Enabled");
    cli.run(&["trigger", "enable", "other"])
        .await
        .assert_failed(2, "ResourceNotFound");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trigger_outlasts_a_failing_function_a_split_and_its_router() {
    let mut cluster = ClusterOptions::new(3, 0)
        .session_timeout("2s")
        .prepare()
        .await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("--function=ship=http://{}", listener.local_addr().unwrap());
    let function = Arc::<Mutex<Function>>::default();
    tokio::spawn(serve(listener, Arc::clone(&function)));
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "[functions.ship]\ntimeout = '1s'").unwrap();
    for _ in 0..2 {
        cluster.add_router(&[&address, "--config", file.path().to_str().unwrap()]);
    }
    cluster.start_all().await;
    let (cli, http) = (cluster.cli(), Http::of(&cluster.routers[0]));
    create_table(&http, "NEW_IMAGE").await;
    write_round(&http, 0).await;

    let create = |name| ["trigger", "create", "orders", name];
    cli.run(&create("other"))
        .await
        .assert_failed(2, "--function");
    let uuid = cli.ok(&create("ship")).await;
    let uuid = uuid.trim();
    cli.run(&create("ship")).await.assert_failed(4, uuid);
    let (status, updated) =
        rest(&cluster.routers[1], Method::PUT, uuid, r#"{"BatchSize":3}"#).await;
    assert_eq!((status, &updated["BatchSize"]), (202, &json!(3)));
    pause_for_round(&cli, uuid, &http, 1).await;
    assert_delivered(&function, &[1]).await;

    function.lock().is_failing = true;
    write_round(&http, 2).await;
    split(&cli, &["orders", "0"]).await;
    write_round(&http, 3).await;
    let labels = format!(r#"{{part="router",table="orders",function="ship",uuid="{uuid}"}}"#);
    let owner = eventually("all reports show the failure", WITHIN, || async {
        for command in [&["status"][..], &["trigger", "list"]] {
            let text = cli.ok(command).await;
            (text.contains("FAILING") && text.contains("out of stock"))
                .then_some(())
                .ok_or(text)?;
        }
        for router in &cluster.routers {
            let text = metrics_of(router).await;
            let has =
                |name, value| text.contains(&format!("minidynamo_trigger_{name}{labels} {value}"));
            let is_shown =
                has("failing", "1") && has("lag_seconds", "") && !has("lag_seconds", "0\n");
            is_shown.then_some(()).ok_or(text)?;
        }
        let text = cli.ok(&["status", "--output=json"]).await;
        let status: Value = text.parse().unwrap();
        status["triggers"][0]["router"]
            .as_str()
            .map(str::to_owned)
            .ok_or(text)
    })
    .await;

    let owner = cluster
        .routers
        .iter()
        .position(|it| it.address().ends_with(&owner))
        .unwrap();
    cluster.routers[owner].kill();
    function.lock().is_failing = false;
    let survivor = &cluster.routers[1 - owner];
    write_round(&Http::of(survivor), 4).await;
    assert_delivered(&function, &[1, 2, 3, 4]).await;

    cluster.cli().ok(&["trigger", "delete", uuid]).await;
    assert_eq!(rest(survivor, Method::GET, uuid, "").await.0, 404);
    let listed = cluster
        .cli()
        .ok(&["trigger", "list", "--output=json"])
        .await;
    assert_eq!(listed.trim(), r#"{"EventSourceMappings":[]}"#);
}

#[tokio::test(flavor = "multi_thread")]
async fn ttl_waits_for_a_trigger_that_reads_nothing_and_status_names_it() {
    const ITEMS: usize = 40;
    let mut cluster = ClusterOptions::new(2, 0).prepare().await;
    // The node with the least space decides, whether it leads or not.
    cluster.add_node(&["--change-log-space=1MiB"]);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    cluster.add_router(&[&format!(
        "--function=keep=http://{}",
        listener.local_addr().unwrap()
    )]);
    let function = Arc::<Mutex<Function>>::default();
    tokio::spawn(serve(listener, Arc::clone(&function)));
    cluster.start_all().await;
    let (cli, http) = (cluster.cli(), Http::of(&cluster.routers[0]));
    create_table(&http, "OLD_IMAGE").await;
    let past = UNIX_EPOCH.elapsed().unwrap().as_secs() - 3600;
    for key in 0..ITEMS {
        let item = json!({"id": {"S": key.to_string()}, "round": {"N": past.to_string()}, "v": {"S": "v".repeat(50_000)}});
        eventually("the item is written", WITHIN, || async {
            let answer = http
                .call("PutItem", json!({"TableName": "orders", "Item": item}), "")
                .await;
            (answer == json!({})).then_some(()).ok_or(answer)
        })
        .await;
    }
    let table = http
        .call("DescribeTable", json!({"TableName": "orders"}), "")
        .await;
    let request = json!({
        "EventSourceArn": table["Table"]["LatestStreamArn"],
        "FunctionName": "keep",
        "StartingPosition": "LATEST",
        "Enabled": false,
    });
    let (_, created) = rest(&cluster.routers[0], Method::POST, "", &request.to_string()).await;
    let uuid = created["UUID"].as_str().unwrap();

    let ttl = json!({"AttributeName": "round", "Enabled": true});
    let request = json!({"TableName": "orders", "TimeToLiveSpecification": ttl});
    http.call("UpdateTimeToLive", request, "").await;
    let expected = format!("TTL of table orders waits for trigger {uuid}");
    eventually("status names the trigger", WITHIN, || async {
        let text = cli.ok(&["status"]).await;
        text.contains(&expected).then_some(()).ok_or(text)
    })
    .await;
    cli.ok(&["trigger", "enable", uuid]).await;
    eventually("the function gets each item", WITHIN, || async {
        let count = function.lock().rounds.len();
        (count == ITEMS).then_some(()).ok_or(count)
    })
    .await;
}

/// Notes each call's path. Answers as SAM does after a time-out.
async fn serve_as_sam(listener: TcpListener, paths: Arc<Mutex<Vec<String>>>) {
    let respond = service_fn(move |request: Request<Incoming>| {
        paths.lock().push(request.uri().path().to_owned());
        async move {
            request.into_body().collect().await?;
            let response = Response::builder().header("content-type", "application/json");
            Ok::<_, hyper::Error>(response.body(String::new()).unwrap())
        }
    });
    while let Ok((stream, _)) = listener.accept().await {
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), respond.clone()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sam_is_called_by_logical_id_and_its_empty_answer_is_a_failure() {
    let directory = Directory::of_this_test();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let paths = Arc::<Mutex<Vec<String>>>::default();
    tokio::spawn(serve_as_sam(listener, Arc::clone(&paths)));
    let own = format!("--function=mail={url}/own");
    let flags = [
        "local",
        "-port",
        "0",
        "-inMemory",
        &own,
        "--lambda-endpoint",
        &url,
    ];
    let mut local = Process::new(&directory, "local", flags);
    local.start().await;
    let (cli, http) = (
        Cli::new(local.address()),
        Http(local.dynamodb_address().replace("http://", "")),
    );
    create_table(&http, "NEW_IMAGE").await;

    let function = |name: &str| {
        let properties = json!({
            "Stream": "arn:aws:dynamodb:local:000000000000:table/orders/stream/1",
            "StartingPosition": "TRIM_HORIZON",
            "MaximumRetryAttempts": 1,
        });
        let events = json!({"New": {"Type": "DynamoDB", "Properties": properties}});
        let properties = json!({"FunctionName": name, "Events": events});
        json!({"Type": "AWS::Serverless::Function", "Properties": properties})
    };
    let (long, file) = ("Ship".repeat(20), directory.path().join("t.json"));
    let resources = json!({long.as_str(): function("ship"), "Mail": function("mail")});
    std::fs::write(&file, json!({"Resources": resources}).to_string()).unwrap();
    for created in [2, 0] {
        let said = cli.run(&["import", file.to_str().unwrap()]).await.stderr;
        assert_eq!(
            said.matches("created the trigger").count(),
            created,
            "{said}"
        );
    }
    let item = json!({"TableName": "orders", "Item": {"id": {"S": "1"}}});
    assert_eq!(http.call("PutItem", item, "").await, json!({}));

    eventually(
        "the batch is dropped, and nothing fails",
        WITHIN,
        || async {
            let text = cli.ok(&["trigger", "list", "--output=json"]).await;
            let is_done = text.contains(r#""DroppedBatches":1"#) && text.contains(r#""OK""#);
            is_done.then_some(()).ok_or(text)?;
            for command in [&["status"][..], &["trigger", "list"]] {
                let text = cli.ok(command).await;
                (text.contains("return a value") && !text.contains("FAILING"))
                    .then_some(())
                    .ok_or(text)?;
            }
            Ok::<_, String>(())
        },
    )
    .await;
    let mut paths = paths.lock().clone();
    paths.sort();
    let at_sam = format!("/2015-03-31/functions/{long}/invocations");
    assert_eq!(paths, [at_sam.as_str(), at_sam.as_str(), "/own"]);
}
