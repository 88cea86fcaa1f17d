//! A journal and an unfinished plan of 0.7.0 go on, also for keys that may not read in batches.
//!
//! The sample has the data of `dev --nodes 1`, and the state directory. In `orders`, eight items had
//! `n = 0`, `a = 1` and `b = 1`. Then 0.7.0 ran:
//!
//! 1. `bulk 'UPDATE orders SET a = 0, b = 0' --file bad.jsonl`
//! 2. `undo orders bad.jsonl --attribute a`
//! 3. `bulk 'UPDATE orders SET n = n + 1'`. It was killed after the items 1, 2 and 6, while its
//!    fourth write was on its way. That write was never applied.

use std::time::UNIX_EPOCH;

use super::*;
use crate::support::{Process, crate_folder, dev};

/// Each key's id, and the actions that its policy allows beside `DescribeTable`. `??tItem` stands
/// for `GetItem` and `PutItem`.
const KEYS: [(&str, &str); 3] = [
    ("admin", "*"),
    ("updater", "UpdateItem"),
    ("getter", "??tItem"),
];
const SECRET: &str = "a-secret-that-is-long-enough-for-a-test";

struct Site {
    server: Process,
    directory: Directory,
}

impl Site {
    async fn start() -> Self {
        let directory = Directory::of_this_test();
        let mut tar = Command::new("tar");
        tar.args(["--extract", "--no-same-owner", "--touch", "--file"]);
        tar.arg(crate_folder().join("tests/e2e/undo/journal-0.7.0.tar.gz"));
        let unpacked = tar.current_dir(directory.path()).status().await;
        assert!(unpacked.unwrap().success());
        date_to_today(&directory);

        let path = |name: &str| directory.path().join(name).display().to_string();
        let keys = KEYS.map(|(id, action)| {
            let actions = [action, "DescribeTable"].map(|it| format!("dynamodb:{it}"));
            let statement = json!({ "Effect": "Allow", "Action": actions, "Resource": "*" });
            let policy = json!({ "Version": "2012-10-17", "Statement": [statement] });
            fs::write(path(id), policy.to_string()).unwrap();
            format!("[[key]]\nid = '{id}'\npolicies = ['{id}']\nsecret = '{SECRET}'\n")
        });
        fs::write(path("keys.toml"), keys.concat()).unwrap();
        let mut server = dev(&directory)
            .with_variable("MINIDYNAMO_NODES", "1")
            .with_variable("MINIDYNAMO_DATA_DIR", &path("data"))
            .with_variable("MINIDYNAMO_ACCESS_KEYS", &path("keys.toml"));
        server.start().await;
        Self { server, directory }
    }

    async fn run(&self, key: &str, arguments: &[&str], code: i32) -> Value {
        let mut command = command(&self.directory, self.server.addresses(), arguments);
        command.env("MINIDYNAMO_KEY", format!("{key}:{SECRET}"));
        finish(command.spawn().unwrap(), code).await
    }

    /// How many items match.
    async fn count(&self, condition: &str) -> Value {
        let statement = format!("UPDATE orders SET counted = 1 WHERE {condition}");
        let dry_run = ["bulk", &statement, "--dry-run"];
        self.run("admin", &dry_run, 0).await["written"].clone()
    }
}

/// Journals and plans expire.
fn date_to_today(directory: &Directory) {
    let state = directory.path().join("minidynamo");
    let seconds = UNIX_EPOCH.elapsed().unwrap().as_secs();
    let journal = rusqlite::Connection::open(state.join("journal.sqlite")).unwrap();
    let update = format!("UPDATE lines SET day = {}", seconds / (24 * 3600));
    journal.execute_batch(&update).unwrap();
    let path = state.join("plans/53159c823e0f/plan.json");
    let mut plan: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    plan["planned_millis"] = (seconds * 1000).into();
    fs::write(path, plan.to_string()).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_journal_and_a_plan_of_0_7_0_go_on_with_a_look_at_their_finished_lines() {
    let site = Site::start().await;
    for back in ["n = 0 WHERE id = 1", "a = 0 WHERE id = 2"] {
        let statement = format!("UPDATE orders SET {back}");
        site.run("admin", &["bulk", &statement, "--yes"], 0).await;
    }

    let raise = ["bulk", "UPDATE orders SET n = n + 1", "--yes"];
    let raised = site.run("admin", &raise, 4).await;
    let counts = ["written", "finished_earlier", "uncertain"].map(|it| &raised[it]);
    assert_eq!(counts, [4, 2, 2]);
    assert_eq!(site.count("n = 1").await, 6);
    let for_undo = ids_in(&site.directory, &raised["file"]);
    let uncertain = ids_in(&site.directory, &raised["conflicts_file"]);
    assert_eq!([for_undo.len(), uncertain.len()], [7, 2]);
    assert_eq!(Vec::from_iter(&for_undo & &uncertain), [1]);

    let undo = ["undo", "orders", "bad.jsonl", "--yes", "--overwrite"];
    let first = site.run("updater", &undo, 4).await;
    assert_eq!([&first["undone"], &first["held_back"]], [7, 1]);
    assert_eq!(site.count("a = 1 AND b = 1").await, 7);
    let held_back = &first["held_back_file"];
    assert_eq!(Vec::from_iter(ids_in(&site.directory, held_back)), [2]);
    let file = held_back.as_str().unwrap();
    let anyway = ["undo", "orders", file, "--yes", "--ignore-journal"];
    site.run("updater", &anyway, 0).await;
    assert_eq!(site.count("a = 1 AND b = 1").await, 8);

    let whole = ["undo", "orders", "bad.jsonl", "--yes", "--whole-items"];
    assert_eq!(site.run("getter", &whole, 0).await["finished_earlier"], 8);
    assert_eq!(site.run("updater", &whole, 1).await["refused"], 8);
}
