//! The console, in a browser and by bare HTTP.

mod cluster;
mod forms;
mod import;
mod truth;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;

use crate::backup_keys::create_key;
use crate::support::{
    ClusterOptions, Directory, Output, Process, admin_address, crate_folder, dev, eventually,
};

const KEYS: &str = r#"
[[key]]
id = "operator"
rights = "operator"
secret = "the operator's long secret"

[[key]]
id = "writer"
rights = "write"
secret = "the writer's long secret"

[[key]]
id = "reader"
rights = "read"
secret = "the reader's long secret"
"#;

pub(crate) async fn console_address(process: &Process) -> String {
    eventually("the greeting", Duration::from_secs(10), || async {
        let stderr = process.stderr();
        let (_, url) = stderr.split_once("in a browser: http://").ok_or("none")?;
        Ok::<_, &str>(url.lines().next().unwrap().to_owned())
    })
    .await
}

fn write_keys(path: &str) {
    fs::write(path, KEYS).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
}

/// Runs a script of the folder `console`, which must succeed.
async fn browse(script: &str, arguments: &[String]) {
    let own = crate_folder();
    let mut node = Command::new("node");
    node.arg(own.join("tests/e2e/console").join(script))
        .args(arguments)
        .env("NODE_PATH", own.join("../../target/programs/node_modules"));
    let output = Output::of_scenario(node).await;
    assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_browser_works_with_tables_and_items_and_sees_a_node_die() {
    let mut cluster = ClusterOptions::new(0, 0).prepare().await;
    for zone in ["--zone=<i>a</i>", "--zone=b", "--zone=c"] {
        cluster.add_node(&[zone]);
    }
    let path = |name: &str| cluster.directory.path().join(name).display().to_string();
    let (keys, audit, backups) = (path("keys.toml"), path("audit.log"), path("backups"));
    write_keys(&keys);
    fs::create_dir(&backups).unwrap();
    let backup_keys = path("backup.keys");
    create_key(&backup_keys).await;
    cluster.add_router(&[
        &format!("--access-keys={keys}"),
        &format!("--audit-log={audit}"),
        &format!("--backup-store=file://{backups}"),
        &format!("--backup-keys={backup_keys}"),
    ]);
    cluster.start_all().await;
    let flags = ["local", "-inMemory", "--port=0", "--rough=7", "--cors=*"];
    let mut local = Process::new(&cluster.directory, "local", flags);
    local.start().await;
    let local_console = console_address(&local).await;

    let victim = &cluster.nodes[0];
    let arguments = [
        format!("http://{}", admin_address(&cluster.routers[0])),
        victim.id().to_string(),
        format!("http://{local_console}"),
        local.dynamodb_address().to_owned(),
    ];
    browse("browser.cjs", &arguments).await;

    let audit = fs::read_to_string(audit).unwrap();
    for words in [["operator", "CreateTable"], ["reader", "denied"]] {
        let has_all = |line: &str| words.iter().all(|word| line.contains(word));
        assert!(audit.lines().any(has_all), "{words:?}: {audit}");
    }
}

async fn do_tasks(dev: Process) {
    // The function only has to exist. Nothing is written while its trigger is enabled.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let function = format!("mail=http://{}/", listener.local_addr().unwrap());
    let mut dev = dev
        .with_variable("MINIDYNAMO_NODES", "1")
        .with_variable("MINIDYNAMO_FUNCTION", &function);
    dev.start().await;
    let url = format!("http://{}", console_address(&dev).await);
    browse("tasks.cjs", &[url]).await;
    dev.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_browser_recovers_data_and_does_everyday_tasks_without_keys() {
    let directory = Directory::of_this_test();
    do_tasks(dev(&directory)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_browser_recovers_data_and_does_everyday_tasks_as_its_key_allows() {
    let directory = Directory::of_this_test();
    let keys = directory.path().join("keys.toml").display().to_string();
    write_keys(&keys);
    do_tasks(dev(&directory).with_variable("MINIDYNAMO_ACCESS_KEYS", &keys)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_keys_only_the_consoles_own_page_gets_answers() {
    let directory = Directory::of_this_test();
    let mut dev = dev(&directory);
    dev.start().await;
    let address = console_address(&dev).await;

    let own = "host: localhost\r\nx-minidynamo-console: 1\r\n";
    let foreign = &format!("{own}origin: https://foreign.example\r\n");
    let rebound = "host: rebound.example\r\nx-minidynamo-console: 1\r\n";
    for (line, headers, status, words) in [
        (
            "GET /",
            "host: localhost\r\n",
            200,
            "frame-ancestors 'none'",
        ),
        ("POST /api/status", own, 200, r#""disk_free_bytes":"#),
        (
            "POST /api/status",
            "host: localhost\r\n",
            403,
            "needs the header",
        ),
        ("POST /api/status", foreign, 403, "only on its own machine"),
        ("POST /api/status", rebound, 403, "only on its own machine"),
        ("OPTIONS /api/status", "host: localhost\r\n", 403, ""),
        ("GET /api/dynamodb/DeleteTable", own, 405, ""),
        ("POST /api/describe-table", own, 400, "INVALID_REQUEST"),
        ("POST /api/whoami", own, 200, r#"{"right":"operator"}"#),
        ("POST /api/controls/calls", own, 404, ""),
        ("GET /history/0", own, 200, r#"{"points":["#),
        ("GET /history/0", rebound, 403, "only on its own machine"),
        ("GET /history/yesterday", own, 400, ""),
        ("GET /health", own, 404, "try /health/live"),
        ("GET /health/ready", rebound, 200, r#""ready":true"#),
    ] {
        let mut stream = TcpStream::connect(&address).await.unwrap();
        let request = format!("{line} HTTP/1.1\r\n{headers}connection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        let is_expected = response.starts_with(&format!("HTTP/1.1 {status}"))
            && response.contains(words)
            && !response.contains("access-control-");
        assert!(is_expected, "{request}{response}");
    }
    dev.terminate().await;
}
