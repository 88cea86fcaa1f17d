//! The plans of `bulk`, and a journal that can't be used. The server is `local`.

use super::*;
use crate::support::{Process, free_port};

const ROWS: usize = 200;
const RAISE: &str = "UPDATE orders SET n = n + 1";

struct Site {
    _server: Process,
    routers: [String; 1],
    client: Client,
    directory: Directory,
}

impl Site {
    async fn start() -> Self {
        let directory = Directory::of_this_test();
        let port = free_port().to_string();
        let mut server = Process::new(&directory, "local", ["local", "-inMemory", "-port", &port]);
        server.start().await;
        let client = Client::connect(server.addresses()).unwrap();
        create_table(&client).await;
        for id in 0..ROWS {
            let mut item = key(id);
            item["n"] = json!({ "N": "0" });
            call(&client, "PutItem", json!({ "Item": item })).await;
        }
        Self {
            routers: [server.dynamodb_address().to_owned()],
            _server: server,
            client,
            directory,
        }
    }

    async fn run(&self, arguments: &[&str], code: i32) -> Value {
        finish(spawn(&self.directory, &self.routers, arguments), code).await
    }

    /// How many items have each value.
    async fn values(&self) -> BTreeMap<u32, usize> {
        let page = call(&self.client, "Scan", json!({ "ConsistentRead": true })).await;
        let mut counts = BTreeMap::new();
        for item in page["Items"].as_array().unwrap() {
            let value = item["n"]["N"].as_str().unwrap().parse().unwrap();
            *counts.entry(value).or_default() += 1;
        }
        counts
    }

    /// Interrupts a slow run after its first write. Returns the plan's id.
    async fn interrupt(&self) -> String {
        let before = self.values().await;
        let child = spawn(
            &self.directory,
            &self.routers,
            &["bulk", RAISE, "--yes", "--rate=2"],
        );
        eventually("an item is raised", WITHIN, || async {
            (self.values().await != before).then_some(()).ok_or("none")
        })
        .await;
        // The plan is locked.
        self.run(&["bulk", RAISE, "--yes"], 1).await;
        let process = rustix::process::Pid::from_raw(child.id().unwrap().cast_signed()).unwrap();
        rustix::process::kill_process(process, rustix::process::Signal::INT).unwrap();
        let output = Output::from(child.wait_with_output().await.unwrap());
        assert_eq!(output.code, 1, "{output:?}");
        let first: Value = serde_json::from_str(output.stderr.lines().next().unwrap()).unwrap();
        first["plan"].as_str().unwrap().to_owned()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unfinished_plan_is_continued_abandoned_or_made_anew() {
    let site = Site::start().await;
    let all = |value| BTreeMap::from([(value, ROWS)]);

    let plan = site.interrupt().await;
    let abandoned = site.run(&["bulk", "--abandon", &plan], 0).await;
    site.run(&["bulk", "--continue", &plan, "--yes"], 0).await;
    site.run(
        &[
            "undo",
            "orders",
            abandoned["file"].as_str().unwrap(),
            "--yes",
        ],
        0,
    )
    .await;
    assert_eq!(site.values().await, all(0));

    site.interrupt().await;
    site.run(&["bulk", "--continue", &plan, "--yes"], 2).await;
    site.run(&["bulk", "update orders set n=n+1;", "--yes"], 0)
        .await;
    assert_eq!(site.values().await, all(1));

    site.interrupt().await;
    let raised = site.values().await[&2];
    site.run(&["bulk", RAISE, "--again", "--yes"], 0).await;
    assert_eq!(
        site.values().await,
        [(2, ROWS - raised), (3, raised)].into()
    );

    let by_key = [
        "bulk",
        "DELETE FROM orders WHERE id IN [?, 2, 999]",
        r#"--parameter={"N":"1"}"#,
        "--yes",
    ];
    assert_eq!(site.run(&by_key, 0).await["written"], 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_journal_that_is_damaged_or_gone_is_not_taken_for_an_empty_one() {
    let site = Site::start().await;
    let plan = site.interrupt().await;
    let before = site.values().await;
    let journal = site.directory.path().join("minidynamo/journal.sqlite");
    fs::remove_file(&journal).unwrap();
    site.run(&["bulk", RAISE, "--yes"], 1).await;
    let abandoned = site.run(&["bulk", "--abandon", &plan], 4).await;
    assert!(abandoned["file"].is_null());

    fs::write(&journal, "x".repeat(5000)).unwrap();
    let uncertain = abandoned["conflicts_file"].as_str().unwrap();
    site.run(&["undo", "orders", uncertain, "--yes"], 1).await;
    assert_eq!(site.values().await, before);
    let undone = site
        .run(
            &["undo", "orders", uncertain, "--yes", "--ignore-journal"],
            0,
        )
        .await;
    assert_eq!(undone["undone"], before[&1]);
    assert!(
        undone["warnings"]
            .to_string()
            .contains("can't use the journal")
    );
}
