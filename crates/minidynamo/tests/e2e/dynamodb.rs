//! DynamoDB's protocol with its real clients. `scripts/prerequisites` installs them.

use std::os::unix::fs::symlink;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};
use tokio::process::Command;

use crate::support::{
    Cli, ClusterOptions, Directory, Http, Output, binary, dev, eventually, free_port, node_id_in,
    root,
};

/// `ADD n :one` on the item `a`.
fn count() -> Value {
    json!({
        "TableName": "people",
        "Key": { "id": { "S": "a" } },
        "UpdateExpression": "ADD n :one",
        "ExpressionAttributeValues": { ":one": { "N": "1" } },
        "ReturnValues": "UPDATED_NEW",
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn an_update_that_an_sdk_repeats_counts_once_and_is_read_through_the_same_router() {
    let cluster = ClusterOptions::new(3, 1).start().await;
    let http = Http::of(&cluster.routers[0]);
    http.create_table("people").await;
    let attempt = |id: u32, number: u32| {
        format!(
            "amz-sdk-invocation-id: 00000000-0000-0000-0000-{id:012}\r\n\
             amz-sdk-request: attempt={number}; max=3\r\n"
        )
    };
    // The first response is lost: the client leaves without reading it.
    let unread = http.send("UpdateItem", &count(), &attempt(1, 1)).await;
    let get =
        json!({ "TableName": "people", "Key": { "id": { "S": "a" } }, "ConsistentRead": true });
    eventually("the update is applied", Duration::from_secs(10), || async {
        let found = http.call("GetItem", get.clone(), "").await;
        found.get("Item").map(drop).ok_or("no item")
    })
    .await;
    drop(unread);
    let one = json!({ "Attributes": { "n": { "N": "1" } } });
    assert_eq!(http.call("UpdateItem", count(), &attempt(1, 2)).await, one);
    assert_eq!(http.call("UpdateItem", count(), &attempt(1, 3)).await, one);
    // Eventual reads find what was just written.
    for n in 2..150 {
        http.call("UpdateItem", count(), &attempt(n, 1)).await;
        let get = json!({ "TableName": "people", "Key": { "id": { "S": "a" } } });
        let found = http.call("GetItem", get, "").await;
        assert_eq!(found["Item"]["n"]["N"], n.to_string());
    }
    cluster.assert_replicas_equal("people").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_that_share_an_item_each_count_once() {
    let cluster = ClusterOptions::new(3, 2).start().await;
    let routers: Vec<_> = cluster.routers.iter().map(Http::of).collect();
    for table in ["people", "orders"] {
        routers[0].create_table(table).await;
    }
    let order = async |number: usize| {
        let mut update = count();
        update.as_object_mut().unwrap().remove("ReturnValues");
        let put = json!({ "TableName": "orders", "Item": { "id": { "S": number.to_string() } } });
        let request = json!({
            "TransactItems": [{ "Put": put }, { "Update": update }],
            "ClientRequestToken": format!("order-{number}"),
        });
        // The second router gets a committed token, while other transactions queue there.
        for http in [&routers[number % 2], &routers[(number + 1) % 2]] {
            eventually(
                "the order is committed",
                Duration::from_secs(120),
                || async {
                    let response = http.call("TransactWriteItems", request.clone(), "").await;
                    if response == json!({}) {
                        Ok(())
                    } else {
                        Err(response)
                    }
                },
            )
            .await;
        }
    };
    futures::future::join_all((0..16).map(&order)).await;
    let get =
        json!({ "TableName": "people", "Key": { "id": { "S": "a" } }, "ConsistentRead": true });
    assert_eq!(
        routers[0].call("GetItem", get, "").await["Item"]["n"]["N"],
        "16"
    );
}

/// Sends what Terraform's provider for AWS (version 6) sends for an `aws_dynamodb_table`.
#[tokio::test(flavor = "multi_thread")]
async fn terraform_creates_reads_changes_and_destroys_a_table() {
    let directory = Directory::of_this_test();
    let mut dev = dev(&directory).with_variable("MINIDYNAMO_NODES", "1");
    dev.start().await;
    let http = Http::of(&dev);
    let call = async |operation: &str, request: &Value| {
        let response = http.call(operation, request.clone(), "").await;
        assert_eq!(
            response["__type"],
            Value::Null,
            "{operation} {request}: {response}"
        );
        response
    };
    let people = json!({ "TableName": "people" });
    let active = async || {
        eventually("the table is active", Duration::from_secs(30), || async {
            let table = call("DescribeTable", &people).await["Table"].take();
            let states = [&table["TableStatus"], &table["WarmThroughput"]["Status"]];
            let active = states == ["ACTIVE", "ACTIVE"];
            if active { Ok(table) } else { Err(table) }
        })
        .await
    };

    let create = json!({
        "TableName": "people",
        "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "S" }],
        "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
        "BillingMode": "PAY_PER_REQUEST",
        "DeletionProtectionEnabled": true,
        "SSESpecification": { "Enabled": false },
        "Tags": [{ "Key": "team", "Value": "a" }, { "Key": "old", "Value": "" }],
    });
    call("CreateTable", &create).await;
    let created = active().await;
    assert_eq!(
        created["BillingModeSummary"]["BillingMode"],
        "PAY_PER_REQUEST"
    );
    // What it reads after every step and before every plan.
    let backups = call("DescribeContinuousBackups", &people).await;
    let backups = &backups["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"];
    assert_eq!(backups["PointInTimeRecoveryStatus"], "DISABLED");
    let expiry = call("DescribeTimeToLive", &people).await;
    assert_eq!(
        expiry["TimeToLiveDescription"]["TimeToLiveStatus"],
        "DISABLED"
    );
    let tags = json!({ "ResourceArn": created["TableArn"] });
    let listed = call("ListTagsOfResource", &tags).await;
    assert_eq!(listed["Tags"].as_array().unwrap().len(), 2, "{listed}");

    let throughput = json!({ "ReadCapacityUnits": 5, "WriteCapacityUnits": 6 });
    for mut change in [
        json!({ "BillingMode": "PROVISIONED", "ProvisionedThroughput": throughput }),
        json!({ "TableClass": "STANDARD_INFREQUENT_ACCESS" }),
        json!({ "DeletionProtectionEnabled": false }),
    ] {
        change["TableName"] = json!("people");
        call("UpdateTable", &change).await;
        active().await;
    }
    let changed = active().await;
    assert_eq!(changed["ProvisionedThroughput"]["WriteCapacityUnits"], 6);
    assert_eq!(changed["TableId"], created["TableId"]);
    let mut untag = tags.clone();
    untag["TagKeys"] = json!(["old"]);
    call("UntagResource", &untag).await;
    let mut tag = tags.clone();
    tag["Tags"] = json!([{ "Key": "team", "Value": "b" }]);
    call("TagResource", &tag).await;
    assert_eq!(call("ListTagsOfResource", &tags).await["Tags"], tag["Tags"]);

    // `point_in_time_recovery`: it turns that on or off, and waits for the status.
    for (days, status) in [
        (Some(7), "ENABLED"),
        (None, "DISABLED"),
        (Some(3), "ENABLED"),
    ] {
        let wanted =
            json!({ "PointInTimeRecoveryEnabled": days.is_some(), "RecoveryPeriodInDays": days });
        let update = json!({ "TableName": "people", "PointInTimeRecoverySpecification": wanted });
        call("UpdateContinuousBackups", &update).await;
        let backups = call("DescribeContinuousBackups", &people).await;
        let recovery = &backups["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"];
        assert_eq!(recovery["PointInTimeRecoveryStatus"], status);
        assert_eq!(recovery["RecoveryPeriodInDays"], json!(days));
    }

    let deleted = call("DeleteTable", &people).await;
    assert_eq!(deleted["TableDescription"]["TableStatus"], "DELETING");
    eventually("the table is gone", Duration::from_secs(30), || async {
        let gone = http.call("DescribeTable", people.clone(), "").await;
        let error = "com.amazonaws.dynamodb.v20120810#ResourceNotFoundException";
        if gone["__type"] == error {
            Ok(())
        } else {
            Err(gone)
        }
    })
    .await;
    dev.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_reports_the_capacity_for_its_items() {
    let directory = Directory::of_this_test();
    let mut dev = dev(&directory).with_variable("MINIDYNAMO_NODES", "1");
    dev.start().await;
    let http = Http::of(&dev);
    http.create_table("people").await;
    let item = json!({ "id": { "S": "a" }, "text": { "S": "x".repeat(3000) } });
    let put = json!({ "TableName": "people", "Item": item });
    assert_eq!(http.call("PutItem", put, "").await, json!({}));
    let key = json!({ "id": { "S": "a" } });
    let transaction = json!({
        "TransactItems": [{ "Delete": { "TableName": "people", "Key": key } }],
        "ClientRequestToken": "token",
        "ReturnConsumedCapacity": "TOTAL",
    });
    // The second request has no effect, and only reads.
    for (kind, units) in [("WriteCapacityUnits", 6.0), ("ReadCapacityUnits", 2.0)] {
        let response = http
            .call("TransactWriteItems", transaction.clone(), "")
            .await;
        assert_eq!(response["ConsumedCapacity"][0][kind], units, "{response}");
    }
    dev.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_access_key_allows_what_its_file_says() {
    let directory = Directory::of_this_test();
    let keys = directory.path().join("keys.toml");
    let file = "[[key]]\nid = \"ADMIN\"\nsecret = \"s1\"\nrights = \"admin\"\n\
                [[key]]\nid = \"READER\"\nsecret = \"s2\"\nrights = \"read\"\ntables = [\"peo*\"]\n";
    std::fs::write(&keys, file).unwrap();
    let mut dev = dev(&directory).with_variable("MINIDYNAMO_ACCESS_KEYS", keys.to_str().unwrap());
    dev.start().await;
    let address = dev.dynamodb_address().to_owned();
    let aws = async |key: &str, secret: &str, arguments: &str| {
        let mut command = Command::new("aws");
        command
            .args(["dynamodb", "--endpoint-url", &address])
            .args(arguments.split(' '))
            .env("AWS_ACCESS_KEY_ID", key)
            .env("AWS_SECRET_ACCESS_KEY", secret)
            .env("AWS_DEFAULT_REGION", "local")
            .env("AWS_PAGER", "");
        Output::of_command(command).await
    };
    let create = |name: &str| {
        format!(
            "create-table --table-name {name} --billing-mode PAY_PER_REQUEST \
             --attribute-definitions AttributeName=id,AttributeType=S --key-schema AttributeName=id,KeyType=HASH"
        )
    };
    for (key, secret, arguments, error) in [
        ("ADMIN", "s1", create("people"), ""),
        ("ADMIN", "s1", create("cities"), ""),
        (
            "ADMIN",
            "s1",
            "wait table-exists --table-name people".to_owned(),
            "",
        ),
        ("READER", "s2", "scan --table-name people".to_owned(), ""),
        (
            "READER",
            "s2",
            "scan --table-name cities".to_owned(),
            "AccessDeniedException",
        ),
        ("READER", "s2", create("people2"), "AccessDeniedException"),
        (
            "READER",
            "s1",
            "scan --table-name people".to_owned(),
            "InvalidSignatureException",
        ),
        (
            "NOBODY",
            "s1",
            "scan --table-name people".to_owned(),
            "UnrecognizedClientException",
        ),
    ] {
        let output = aws(key, secret, &arguments).await;
        assert_eq!(
            output.code == 0,
            error.is_empty(),
            "{arguments}: {output:?}"
        );
        assert!(output.stderr.contains(error), "{arguments}: {output:?}");
    }
    let seen = aws("READER", "s2", "list-tables --output text")
        .await
        .stdout;
    assert!(
        seen.contains("people") && !seen.contains("cities"),
        "{seen}"
    );
    dev.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shop_loses_nothing_while_a_data_node_and_its_router_are_killed_and_come_back() {
    let root = root();
    let installed = root.join("target/programs");
    let mut cluster = ClusterOptions::new(3, 0).prepare().await;
    // The router returns at the same address, as under a service manager.
    let listen = format!("--dynamodb-listen=127.0.0.1:{}", free_port());
    cluster.add_router(&[&listen]);
    cluster.start_all().await;
    let endpoint = cluster.routers[0].dynamodb_address().to_owned();
    // Node.js looks for libraries beside the program.
    let project = cluster.directory.path().join("shop");
    std::fs::create_dir(&project).unwrap();
    symlink(installed.join("node_modules"), project.join("node_modules")).unwrap();
    for program in ["shop.py", "shop.mjs", "sales.py"] {
        std::fs::copy(root.join("examples").join(program), project.join(program)).unwrap();
    }
    let run = |interpreter: &str, program: &str, arguments: [&str; 2]| {
        let mut command = Command::new(interpreter);
        command
            .arg(project.join(program))
            .args(arguments)
            .env("PYTHONPATH", installed.join("python"))
            .env("AWS_ENDPOINT_URL_DYNAMODB", &endpoint)
            .env("AWS_ACCESS_KEY_ID", "any")
            .env("AWS_SECRET_ACCESS_KEY", "any")
            .env("AWS_REGION", "local")
            .env("AWS_DEFAULT_REGION", "local");
        tokio::spawn(Output::of_scenario(command))
    };
    let python = run("python3", "shop.py", ["--orders", "200"]);
    let javascript = run("node", "shop.mjs", ["--orders", "200"]);
    let sales = run("python3", "sales.py", ["--until", "400"]);
    // Both shops are open.
    let http = Http::of(&cluster.routers[0]);
    eventually("there are orders", Duration::from_secs(60), || async {
        let scan = json!({ "TableName": "shop-orders", "Select": "COUNT" });
        let found = http.call("Scan", scan, "").await;
        let orders = found["Count"].as_u64().unwrap_or(0);
        (orders > 20).then_some(()).ok_or(found)
    })
    .await;
    // Orders that were cancelled more than 30 days ago.
    let expired = UNIX_EPOCH.elapsed().unwrap().as_secs() - 3600;
    for number in 0..20 {
        let order = json!({
            "customer": { "S": format!("former-{number}") }, "order_id": { "S": "1" },
            "article": { "S": "sold-out" }, "progress": { "S": "cancelled" },
            "expires": { "N": expired.to_string() },
        });
        let put = json!({ "TableName": "shop-orders", "Item": order });
        assert_eq!(http.call("PutItem", put, "").await, json!({}));
    }
    let leader = cluster.busiest_leader().await;
    cluster.nodes[leader].kill();
    cluster.nodes[leader].start().await;
    cluster.routers[0].kill();
    cluster.routers[0].start().await;
    for shop in [python, javascript] {
        let output = shop.await.unwrap();
        assert_eq!(output.code, 0, "{output:?}");
        assert!(
            output
                .stdout
                .contains("200 of 200 orders confirmed, 0 lost"),
            "{output:?}"
        );
    }
    let output = sales.await.unwrap();
    assert!(output.stdout.ends_with("400 pieces sold\n"), "{output:?}");
    for index in [Value::Null, json!("by-article")] {
        eventually("the old orders expire", Duration::from_secs(60), || async {
            let scan = json!({ "TableName": "shop-orders", "IndexName": index, "Select": "COUNT" });
            let found = http.call("Scan", scan, "").await;
            (found["Count"] == 400).then_some(()).ok_or(found)
        })
        .await;
    }
    cluster.assert_replicas_equal("shop-orders").await;
}

fn people_with_an_index() -> Value {
    let key = |name| json!([{ "AttributeName": name, "KeyType": "HASH" }]);
    let text = |name| json!({ "AttributeName": name, "AttributeType": "S" });
    json!({
        "TableName": "people",
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [text("id"), text("city")],
        "KeySchema": key("id"),
        "GlobalSecondaryIndexes": [
            { "IndexName": "cities", "KeySchema": key("city"), "Projection": { "ProjectionType": "ALL" } },
        ],
    })
}

/// An import fails in its second batch and continues as its error says. An export of the result
/// then continues in the middle.
async fn import_and_export_continue(cli: &Cli, program: &str, directory: &Directory) {
    let file = directory.path().join("lines.json");
    let import = async |lines: &[String], options: &str| {
        std::fs::write(&file, lines.join("\n")).unwrap();
        let command = format!(
            "cat '{}' | {program} import parts {options}",
            file.display()
        );
        Output::of("sh", &["-c", &command]).await
    };
    let people = cli.ok(&["export", "people"]).await;
    let definition = people.lines().take(1).map(str::to_owned);
    let items = (10..40).map(|id| json!({ "Item": { "id": { "S": id.to_string() } } }).to_string());
    let lines: Vec<_> = definition.chain(items).collect();
    let mut broken = lines.clone();
    broken[28].pop();
    let failed = import(&broken, "").await;
    failed.assert_failed(2, "continue with --skip 26");
    // The last line that is skipped would fail if it were read.
    let mut rest = lines.clone();
    rest[25].pop();
    let continued = import(&rest, "--skip 26").await;
    assert_eq!(continued.code, 0, "{continued:?}");

    let exported = cli.ok(&["export", "parts"]).await;
    let mut exported: Vec<_> = exported.lines().collect();
    let last: Value = serde_json::from_str(exported[15]).unwrap();
    let key = last["Item"].to_string();
    let after = cli.ok(&["export", "parts", "--after", &key]).await;
    assert_eq!(after.lines().collect::<Vec<_>>(), exported[16..]);
    exported[1..].sort_unstable();
    assert_eq!(exported, lines, "the table has its index and all items");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exported_table_is_imported_with_its_indexes_and_a_put_can_expire() {
    let directory = Directory::of_this_test();
    let mut dev = dev(&directory);
    dev.start().await;
    let (http, cli) = (Http::of(&dev), Cli::new(dev.address()));
    let item = json!({ "id": { "S": "ada" }, "city": { "S": "London" } });
    http.call("CreateTable", people_with_an_index(), "").await;
    eventually("the table takes items", Duration::from_secs(60), || async {
        let put = cli
            .run(&["put", "people", "--item", &item.to_string()])
            .await;
        (put.code == 0).then_some(()).ok_or(put.stderr)
    })
    .await;
    let program = format!("{} --router {}", binary(), dev.address());
    // A table that got its index later can have such an item.
    let unfit = json!({ "Item": { "city": { "N": "1" }, "id": { "S": "bob" } } });
    let copy = format!("({program} export people; echo '{unfit}') | {program} import copy");
    let copied = Output::of("sh", &["-c", &copy]).await;
    assert_eq!(copied.code, 0, "{copied:?}");
    assert_eq!(
        cli.ok(&["export", "copy"])
            .await
            .replace(&format!("{unfit}\n"), ""),
        cli.ok(&["export", "people"]).await
    );
    eventually(
        "the index has the item",
        Duration::from_secs(60),
        || async {
            let found = http
                .call(
                    "Scan",
                    json!({ "TableName": "copy", "IndexName": "cities" }),
                    "",
                )
                .await;
            (found["Items"] == json!([item])).then_some(()).ok_or(found)
        },
    )
    .await;
    import_and_export_continue(&cli, &program, &directory).await;

    cli.ok(&["create-table", "sessions"]).await;
    cli.ok(&["put", "sessions", "4711", "ada", "--ttl", "10m"])
        .await;
    assert!(
        cli.ok(&["export", "sessions"])
            .await
            .contains(r#""expires":{"N":"#)
    );
    assert_eq!(cli.ok(&["get", "sessions", "4711"]).await, "ada");
    cli.ok(&["put", "sessions", "4711", "ada"]).await;
    assert!(!cli.ok(&["export", "sessions"]).await.contains("expires"));
    dev.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shard_that_is_recovered_from_an_old_replica_gets_its_index_and_expiry_back() {
    const WITHIN: Duration = Duration::from_secs(90);
    let mut cluster = ClusterOptions::new(3, 1)
        .session_timeout("2s")
        .start()
        .await;
    let (http, cli) = (Http::of(&cluster.routers[0]), cluster.cli());
    let call = async |operation, mut request: Value| {
        request["TableName"] = "people".into();
        eventually(operation, WITHIN, || async {
            let response = http.call(operation, request.clone(), "").await;
            if response["__type"].is_null() {
                Ok(response)
            } else {
                Err(response)
            }
        })
        .await
    };
    let person = |id: &str| json!({ "id": { "S": id }, "city": { "S": "London" } });
    let until_all_are = async |ids: &[&str]| {
        for index in [None, Some("cities")] {
            eventually("table and index have these items", WITHIN, || async {
                let found = call("Scan", json!({ "IndexName": index })).await;
                let has = |id: &&str| found["Items"].as_array().unwrap().contains(&person(id));
                (found["Count"] == ids.len() && ids.iter().all(has))
                    .then_some(())
                    .ok_or(found)
            })
            .await;
        }
    };
    let mut create = people_with_an_index();
    create["Tags"] = json!([{ "Key": "minidynamo:shards", "Value": "1" }]);
    call("CreateTable", create).await;
    call("PutItem", json!({ "Item": person("kept") })).await;
    until_all_are(&["kept"]).await;
    cluster.assert_verified("people").await;

    cluster.nodes[0].kill();
    let expiry = json!({ "AttributeName": "until", "Enabled": true });
    call(
        "UpdateTimeToLive",
        json!({ "TimeToLiveSpecification": expiry }),
    )
    .await;
    call("PutItem", json!({ "Item": person("lost") })).await;
    until_all_are(&["kept", "lost"]).await;
    cluster.nodes[1].terminate().await;
    cluster.nodes[2].terminate().await;
    cluster.nodes[0].start().await;
    let seed = node_id_in(&cluster.data_dir(0)).to_string();
    cli.ok(&["recover-shard", "people", "0", "--from", &seed, "-y"])
        .await;
    cluster.start_all().await;

    let mut expired = person("expired");
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    expired["until"] = json!({ "N": (now - 3600).to_string() });
    call("PutItem", json!({ "Item": expired })).await;
    call("PutItem", json!({ "Item": person("new") })).await;
    until_all_are(&["kept", "new"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_routers_settings_decide_the_shape_of_a_new_table() {
    let mut cluster = ClusterOptions::new(5, 0).prepare().await;
    let shape = ["--default-shards=2", "--default-replicas=5"];
    cluster.add_router(&[&["--dynamodb-listen=127.0.0.1:0"][..], &shape].concat());
    cluster.start_all().await;
    Http::of(&cluster.routers[0]).create_table("people").await;
    let table = cluster.tables(0).describe("people", false).await.unwrap();
    let replicas = table.shards.iter().map(|shard| shard.replicas.len());
    assert_eq!(replicas.collect::<Vec<_>>(), [5, 5]);
}
