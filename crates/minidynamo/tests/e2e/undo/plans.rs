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

    async fn sql(&self, statement: &str) {
        let request = json!({ "Statement": statement });
        call(&self.client, "ExecuteStatement", request).await;
    }

    async fn delete_index(&self, name: &str) {
        let delete = ["update-table", "orders", "--delete-index", name, "--yes"];
        self.run(&delete, 0).await;
        eventually("the index is gone", WITHIN, || async {
            let table = call(&self.client, "DescribeTable", json!({})).await;
            let is_gone = table["Table"]["GlobalSecondaryIndexes"].is_null();
            is_gone.then_some(()).ok_or("it is there")
        })
        .await;
    }

    /// Runs a `bulk` of which the cluster refuses items. Returns the plan's id.
    async fn refused(&self, arguments: &[&str]) -> String {
        unfinished_plan(spawn(&self.directory, &self.routers, arguments)).await
    }

    /// Interrupts a slow run of this statement or flag after its first write. Returns the plan's id.
    async fn interrupt(&self, work: &str) -> String {
        let before = self.values().await;
        let child = spawn(
            &self.directory,
            &self.routers,
            &["bulk", work, "--yes", "--rate=2"],
        );
        eventually("an item is written", WITHIN, || async {
            (self.values().await != before).then_some(()).ok_or("none")
        })
        .await;
        // The plan is locked.
        self.run(&["bulk", work, "--yes"], 1).await;
        let process = rustix::process::Pid::from_raw(child.id().unwrap().cast_signed()).unwrap();
        rustix::process::kill_process(process, rustix::process::Signal::INT).unwrap();
        unfinished_plan(child).await
    }
}

async fn unfinished_plan(child: tokio::process::Child) -> String {
    let output = Output::from(child.wait_with_output().await.unwrap());
    assert_eq!(output.code, 1, "{output:?}");
    let first: Value = serde_json::from_str(output.stderr.lines().next().unwrap()).unwrap();
    first["plan"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unfinished_plan_is_continued_abandoned_or_made_anew() {
    let site = Site::start().await;
    let all = |value| BTreeMap::from([(value, ROWS)]);

    let plan = site.interrupt(RAISE).await;
    let abandoned = site.run(&["bulk", "--abandon", &plan], 0).await;
    site.run(&["bulk", "--abandon", &plan], 0).await;
    site.run(&["bulk", "--continue", &plan, "--yes"], 4).await;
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

    let second = site.interrupt(RAISE).await;
    site.run(&["bulk", "--continue", &plan, "--yes"], 2).await;
    let same = ["bulk", "update orders set n=n+1;", "--yes"];
    let ended = site.run(&same, 0).await;
    assert_eq!(site.values().await, all(1));

    // An item with its old value is what a plan leaves that has ended on a clone.
    let go_on = ["bulk", "--continue", &second, "--yes"];
    site.sql("UPDATE orders SET n = 0 WHERE id = 9").await;
    site.run(&go_on, 4).await;
    assert_eq!(site.values().await[&0], 1);
    let file = ended["file"].as_str().unwrap();
    site.run(&["apply", "orders", file, "--ignore-journal", "--yes"], 0)
        .await;
    site.run(&go_on, 0).await;
    fs::remove_file(site.directory.path().join(file)).unwrap();
    site.run(&go_on, 4).await;
    assert_eq!(site.values().await, all(1));

    site.interrupt(RAISE).await;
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
async fn a_plan_replaces_its_file_and_its_conflicts_are_retried_once() {
    let site = Site::start().await;
    let add = ["update-table", "orders", "--add-index=tags", "--key=tag:S"];
    site.run(&add, 0).await;
    for id in 0..3 {
        site.sql(&format!("UPDATE orders SET label = 1 WHERE id = {id}"))
            .await;
    }
    let statement = "UPDATE orders SET n = n + 1, tag = if_not_exists(label, 'none#' || id)";
    let first = ["bulk", statement, "--file=all.jsonl", "--yes"];
    let plan = &site.refused(&first).await;
    let retry = ["bulk", "--retry-conflicts", plan, "--yes"];
    site.run(&retry, 2).await;

    // Two refused items become conflicts, and a written one becomes uncertain.
    site.sql("UPDATE orders SET label = 'a' WHERE id = 0").await;
    site.sql("UPDATE orders SET label = 'b' WHERE id = 1").await;
    site.sql("UPDATE orders SET n = 0 WHERE id = 9").await;
    site.delete_index("tags").await;
    let ended = site.run(&["bulk", "--continue", plan, "--yes"], 4).await;
    assert_eq!([&ended["conflicts"], &ended["uncertain"]], [2, 1]);
    assert_eq!(
        [&ended["file"], &ended["conflicts_file"]],
        ["all.jsonl", "orders-conflicts.jsonl"]
    );
    let written = fs::read_to_string(site.directory.path().join("all.jsonl")).unwrap();
    assert_eq!(written.lines().count(), ROWS - 2);
    let left = fs::read_to_string(site.directory.path().join("orders-conflicts.jsonl")).unwrap();
    assert_eq!(left.matches(r#""LineCount":{"N":"3"}"#).count(), 3);

    for _ in 0..2 {
        site.run(&retry, 4).await;
        assert_eq!(site.values().await, [(0, 1), (1, ROWS - 1)].into());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn conflicts_are_finished_beside_an_item_that_is_always_refused() {
    let site = Site::start().await;
    let add = ["update-table", "orders", "--add-index=tags", "--key=tag:S"];
    site.run(&add, 0).await;
    let spoil = "UPDATE orders SET label = 1 WHERE id < 50";
    site.run(&["bulk", spoil, "--yes"], 0).await;
    let statement = "UPDATE orders SET n = n + 1, tag = if_not_exists(label, 'none')";
    let first = site.refused(&["bulk", statement, "--yes"]).await;
    // All refused items but one become conflicts.
    let mend = "UPDATE orders SET label = 'a' WHERE id < 49";
    site.run(&["bulk", mend, "--yes"], 0).await;
    let abandoned = site.run(&["bulk", "--abandon", &first], 4).await;
    assert_eq!(
        ids_in(&site.directory, &abandoned["conflicts_file"]).len(),
        50
    );

    // An abandoned retry hands on the conflicts that it has not reached.
    let retry_first = format!("--retry-conflicts={first}");
    let second = site.interrupt(&retry_first).await;
    site.run(&["bulk", "--abandon", &second], 4).await;
    site.run(&["bulk", &retry_first, "--yes"], 4).await;
    let third = site
        .refused(&["bulk", "--retry-conflicts", &second, "--yes"])
        .await;
    assert_eq!(site.values().await, [(0, 1), (1, ROWS - 1)].into());
    let abandoned = site.run(&["bulk", "--abandon", &third], 4).await;

    // After an `apply` on a clone, the item has neither the old value nor the new one.
    site.delete_index("tags").await;
    let file = abandoned["conflicts_file"].as_str().unwrap();
    site.run(&["apply", "orders", file, "--overwrite", "--yes"], 0)
        .await;
    let retry_third = ["bulk", "--retry-conflicts", &third, "--yes"];
    site.run(&retry_third, 0).await;
    site.sql("UPDATE orders SET n = 5 WHERE id = 49").await;
    site.run(&retry_third, 4).await;
    assert_eq!(site.values().await, [(1, ROWS - 1), (5, 1)].into());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_item_comes_back_only_once_ttl_is_off() {
    let site = Site::start().await;
    let past = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() - 60;
    let expire = format!("UPDATE orders SET expires = {past} WHERE id = 1");
    site.run(&["bulk", &expire, "--yes"], 0).await;
    let delete = ["bulk", "DELETE FROM orders WHERE id IN [1, 2]", "--yes"];
    let deleted = site.run(&delete, 0).await;
    let file = deleted["file"].as_str().unwrap();
    site.run(&["update-table", "orders", "--ttl=expires"], 0)
        .await;

    let first = site.run(&["undo", "orders", file, "--yes"], 4).await;
    assert_eq!([&first["undone"], &first["left_expired"]], [1, 1]);
    let left = first["conflicts_file"].as_str().unwrap();
    site.run(&["undo", "orders", left, "--yes", "--overwrite"], 4)
        .await;
    assert_eq!(site.values().await[&0], ROWS - 1);

    site.run(&["update-table", "orders", "--no-ttl"], 0).await;
    site.run(&["undo", "orders", left, "--yes"], 0).await;
    assert_eq!(site.values().await[&0], ROWS);
}

#[tokio::test(flavor = "multi_thread")]
async fn bulk_needs_a_flag_to_lose_a_value_that_an_index_has_left_out() {
    let site = Site::start().await;
    let no_phone = "UPDATE orders SET phone = NULL WHERE id IN [1, 2]";
    site.run(&["bulk", no_phone, "--yes"], 0).await;
    let add = [
        "update-table",
        "orders",
        "--add-index=phones",
        "--key=phone:S",
    ];
    assert_eq!(site.run(&add, 0).await["left_out"], 2);
    let list = ["scan", "orders", "--left-out-of=phones", "--limit=1"];
    assert_eq!(site.run(&list, 0).await["phone"]["NULL"], true);

    let raised = site.run(&["bulk", RAISE, "--yes"], 0).await;
    let file = raised["file"].as_str().unwrap();
    site.run(&["undo", "orders", file, "--whole-items", "--yes"], 0)
        .await;
    let delete = "DELETE FROM orders WHERE id < 5";
    for statement in [
        delete,
        "UPDATE orders REMOVE phone",
        "UPDATE orders SET phone = '1'",
    ] {
        site.run(&["bulk", statement, "--yes"], 2).await;
    }
    assert_eq!(site.values().await, [(0, ROWS)].into());

    let deleted = site
        .run(&["bulk", delete, "--allow-irreversible", "--yes"], 0)
        .await;
    let undo = ["undo", "orders", deleted["file"].as_str().unwrap(), "--yes"];
    assert_eq!(site.run(&undo, 1).await["refused"], 2);
    site.delete_index("phones").await;
    site.run(&undo, 0).await;
    assert_eq!(site.values().await, [(0, ROWS)].into());

    // This index is newer than the plan, and leaves out every item.
    let plan = site.interrupt("DELETE FROM orders").await;
    let before = site.values().await;
    site.run(
        &["update-table", "orders", "--add-index=texts", "--key=n:S"],
        0,
    )
    .await;
    site.run(&["bulk", "--continue", &plan, "--yes"], 2).await;
    assert_eq!(site.values().await, before);
    site.run(
        &["bulk", "--continue", &plan, "--allow-irreversible", "--yes"],
        0,
    )
    .await;
    assert_eq!(site.values().await, BTreeMap::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_map_with_more_changes_than_a_request_can_list_is_undone_by_member() {
    let site = Site::start().await;
    let image = |value: &str, later: &str| {
        let members = (0..5000).map(|it| (it.to_string(), json!({ "N": value })));
        let mut item = key(1);
        item["m"]["M"] = members.collect();
        item["m"]["M"]["later"] = json!({ "N": later });
        item
    };
    call(&site.client, "PutItem", json!({ "Item": image("1", "7") })).await;
    let table = call(&site.client, "DescribeTable", json!({})).await;
    let line = json!({
        "Metadata": {
            "TableId": { "S": table["Table"]["TableId"] },
            "TableName": { "S": "orders" },
            "View": { "S": "NEW_AND_OLD_IMAGES" },
        },
        "Keys": key(1), "OldImage": image("0", "0"), "NewImage": image("1", "0"),
    });
    fs::write(site.directory.path().join("wide.jsonl"), line.to_string()).unwrap();
    site.run(
        &["undo", "orders", "wide.jsonl", "--all-attributes", "--yes"],
        0,
    )
    .await;
    let read = json!({ "Key": key(1), "ConsistentRead": true });
    assert_eq!(
        call(&site.client, "GetItem", read).await["Item"],
        image("0", "7")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_journal_that_is_damaged_or_gone_is_not_taken_for_an_empty_one() {
    let site = Site::start().await;
    let plan = site.interrupt(RAISE).await;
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
