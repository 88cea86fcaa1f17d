//! `--seed` and `import` of files and folders.

use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use serde_json::json;

use crate::support::{
    Cli, Directory, Http, Output, Process, binary, dev, eventually, free_port, root,
};

#[tokio::test(flavor = "multi_thread")]
async fn a_later_seed_replaces_items_and_an_import_loses_none_unasked() {
    let directory = Directory::of_this_test();
    let path = |name| directory.path().join(name).to_str().unwrap().to_owned();
    let (seed, rows, data) = (path("birds.json"), path("rows.csv"), path("data"));
    let definition = json!({ "Table": {
        "KeySchema": [{ "AttributeName": "ring", "KeyType": "HASH" }],
        "AttributeDefinitions": [{ "AttributeName": "ring", "AttributeType": "N" }],
    }});
    let items = (0..120).map(|seen| json!({ "ring": seen % 30, "seen": seen }));
    let lines = std::iter::once(definition).chain(items);
    let lines: Vec<_> = lines.map(|line| line.to_string()).collect();
    let later = path("birds.jsonl");
    fs::write(&seed, lines[..31].join("\n")).unwrap();
    fs::write(&later, lines[91..].join("\n")).unwrap();
    fs::write(&rows, "ring;seen\n7;1\n7.0;2\n").unwrap();
    let flags = ["local", "-port", "0", "-dbPath", &data, "--seed", &seed];
    let flags = [&flags[..], &["--seed", &later]].concat();
    let mut local = Process::new(&directory, "local", flags);
    local.start().await;

    let cli = Cli::new(local.address());
    losses_need_their_flag(&cli, local.address(), &path("input"), &lines).await;
    let import = ["import", "birds", &rows, "--format=csv", "--types=seen:N"];
    let import = [&import[..], &["--accept-loss", "--overwrite"]].concat();
    cli.ok(&[&import[..], &["--dry-run"]].concat()).await;
    let exported = cli.ok(&["export", "birds"]).await;
    for seen in 90..120 {
        assert!(exported.contains(&format!(r#""seen":{{"N":"{seen}"}}"#)));
    }
    let imported = cli.run(&import).await;
    assert!(imported.stderr.ends_with("\nimported 1 item into birds\n"));

    local.kill();
    local.start().await;
    let cli = Cli::new(local.address());
    let exported = cli.ok(&["export", "birds"]).await;
    assert!(exported.contains(r#""seen":{"N":"2"}"#), "{exported}");
    a_piped_csv_gets_its_types(&cli, local.address(), &rows).await;
}

/// The table's items have numbers in `seen`.
async fn a_piped_csv_gets_its_types(cli: &Cli, router: &str, file: &str) {
    let run = async |text: &[u8]| {
        fs::write(file, text).unwrap();
        let script = r#"cat "$2" | "$0" --router "$1" import birds --format csv --encoding latin1"#;
        Output::of("sh", &["-c", script, binary(), router, file]).await
    };
    let refused = run(b"ring;seen\n500;1\n501;007\n").await;
    refused.assert_failed(2, "line 3: `007` in column `seen` does not fit the type N");
    let imported = run(b"Birds\nring;grams;place\n500;12,5;K\xf6ln\n").await;
    let choice = "types of the columns: `grams` N (decimal comma), `place` S\n";
    assert!(imported.stderr.contains(choice), "{}", imported.stderr);
    let exported = cli.ok(&["export", "birds"]).await;
    for value in [r#""grams":{"N":"12.5"}"#, r#""place":{"S":"Köln"}"#] {
        assert!(exported.contains(value), "{exported}");
    }
}

/// `lines` are a definition, and then four items for each of 30 keys.
async fn losses_need_their_flag(cli: &Cli, router: &str, file: &str, lines: &[String]) {
    let run = async |text: &str, command: &str| {
        fs::write(file, text).unwrap();
        let script = command.replace("IMPORT", r#""$0" --router "$1" import"#);
        Output::of("sh", &["-c", &script, binary(), router, file]).await
    };
    let repeats = lines.join("\n");
    let other_keys = lines[0].replace("ring", "seen");
    let page = r#"{"Items": [{"ring": 99}], "LastEvaluatedKey": {"ring": 99}}"#;
    for (text, command, error) in [
        (&*repeats, r#"IMPORT copy "$2""#, "lose 90 items"),
        (
            &*repeats,
            r#"IMPORT copy --overwrite <"$2""#,
            "line 32: the key `0`",
        ),
        (
            &*other_keys,
            r#"IMPORT birds "$2" --overwrite"#,
            "keys seen:N",
        ),
        (page, r#"IMPORT birds "$2" --overwrite"#, "continuation key"),
    ] {
        let failed = run(text, command).await;
        failed.assert_failed(2, error);
        assert!(failed.stderr.ends_with("; no item was imported\n"));
    }
    assert!(!cli.ok(&["list-tables"]).await.contains("copy"));
    assert_eq!(cli.ok(&["export", "birds"]).await.lines().count(), 30);

    // Only the last items are written, so the second run finds equal ones.
    for command in [r#"cat "$2" | IMPORT copy"#, r#"IMPORT copy "$2""#] {
        let imported = run(&repeats, &format!("{command} --accept-loss")).await;
        assert!(imported.stderr.ends_with("\nimported 30 items into copy\n"));
    }
    let exported = cli.ok(&["export", "copy"]).await;
    assert!((90..120).all(|seen| exported.contains(&format!(r#""seen":{{"N":"{seen}"}}"#))));
    for flags in [
        "",
        "--overwrite",
        "--keep-existing",
        "--overwrite --skip 91",
    ] {
        let failed = run(&repeats, &format!(r#"cat "$2" | IMPORT copy {flags}"#)).await;
        assert_ne!(failed.code, 0, "{flags}");
        assert!(flags.is_empty() || failed.stderr.contains("lose 90 items"));
    }
    for flag in ["--overwrite", "--keep-existing"] {
        let failed = run(&repeats, &format!(r#"IMPORT copy "$2" {flag} --skip 91"#)).await;
        failed.assert_failed(2, "lose 90 items");
    }
    // The skipped lines are compared, but not written.
    let distinct = lines[..31].join("\n");
    let continued = run(&distinct, r#"IMPORT copy "$2" --overwrite --skip 29"#).await;
    assert!(continued.stderr.ends_with("imported 2 items into copy\n"));

    // A refused pipe has written earlier items, and its advice replaces them.
    let piped = r#"cat "$2" | IMPORT piped"#;
    let failed = run(&repeats, piped).await;
    failed.assert_failed(2, "use --accept-loss and --overwrite");
    let advised = run(&repeats, &format!("{piped} --accept-loss --overwrite")).await;
    assert_eq!(advised.code, 0, "{advised:?}");
    let exported = cli.ok(&["export", "piped"]).await;
    assert!((90..120).all(|seen| exported.contains(&format!(r#""seen":{{"N":"{seen}"}}"#))));
}

#[tokio::test(flavor = "multi_thread")]
async fn keep_existing_puts_each_item_that_it_may_not_compare() {
    const SECRET: &str = "a-secret-that-is-long-enough-for-a-test";
    let directory = Directory::of_this_test();
    let write = |name: &str, text: String| {
        let path = directory.path().join(name);
        fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    let policy = json!({ "Version": "2012-10-17", "Statement": [
        { "Effect": "Allow", "Action": ["dynamodb:DescribeTable", "dynamodb:PutItem"], "Resource": "*" },
        { "Effect": "Allow", "Action": "dynamodb:Batch*", "Resource": "*", "Condition": {
            "ForAllValues:StringEquals": { "dynamodb:LeadingKeys": "compared" },
        }},
    ]});
    write("putter", policy.to_string());
    let keys = format!(
        "key = [
            {{ id = 'admin', rights = 'admin', secret = '{SECRET}' }},
            {{ id = 'putter', policies = ['putter'], secret = '{SECRET}' }},
        ]"
    );
    let mut server = dev(&directory)
        .with_variable("MINIDYNAMO_NODES", "1")
        .with_variable("MINIDYNAMO_ACCESS_KEYS", &write("keys.toml", keys));
    server.start().await;
    let run = async |key: &str, arguments: &[&str]| {
        let mut command = tokio::process::Command::new(binary());
        command.env("MINIDYNAMO_KEY", format!("{key}:{SECRET}"));
        command.args(["--router", server.address()]).args(arguments);
        Output::from(command.output().await.unwrap())
    };
    let file = |name: &str, ids: &[&str]| {
        let lines = ids
            .iter()
            .map(|id| json!({ "id": id, "file": name }).to_string());
        write(name, lines.collect::<Vec<_>>().join("\n"))
    };
    run("admin", &["create-table", "birds", "--key=id:S"]).await;
    run("admin", &["import", "birds", &file("old", &["taken"])]).await;

    let new = file("new", &["absent", "compared", "taken"]);
    let import = ["import", "birds", &new, "--output=json"];
    let kept = run("putter", &[&import[..], &["--keep-existing"]].concat()).await;
    assert_eq!(kept.code, 0, "{kept:?}");
    for count in [r#""imported":2"#, r#""skipped":1"#] {
        assert!(kept.stdout.contains(count), "{kept:?}");
    }
    let exported = run("admin", &["export", "birds"]).await.stdout;
    for (id, file) in [("absent", "new"), ("compared", "new"), ("taken", "old")] {
        let item = json!({ "file": { "S": file }, "id": { "S": id } });
        assert!(exported.contains(&item.to_string()), "{exported}");
    }
    let stopped = run("putter", &import[..3]).await;
    stopped.assert_failed(1, "--keep-existing, which needs PutItem");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seed_keeps_what_a_client_writes_meanwhile() {
    let directory = Directory::of_this_test();
    let path = |name| directory.path().join(name).to_str().unwrap().to_owned();
    let (seed, own) = (path("birds.json"), path("own.json"));
    fs::write(&own, r#"{"ring": 1, "by": "client"}"#).unwrap();
    // A pipe holds the seed until the client has written.
    assert_eq!(Output::of("mkfifo", &[&seed]).await.code, 0);
    let pipe = fs::File::options().read(true).write(true).open(&seed);
    let mut pipe = pipe.unwrap();
    let definition = json!({ "Table": {
        "KeySchema": [{ "AttributeName": "ring", "KeyType": "HASH" }],
        "AttributeDefinitions": [{ "AttributeName": "ring", "AttributeType": "N" }],
    }});
    writeln!(pipe, "{definition}").unwrap();
    let address = format!("127.0.0.1:{}", free_port());
    let mut server = Process::new(&directory, "dev", ["dev", "--seed", &seed])
        .with_variable("MINIDYNAMO_LISTEN", &address)
        .with_variable("MINIDYNAMO_ADMIN_LISTEN", "127.0.0.1:0")
        .with_variable("MINIDYNAMO_DYNAMODB_LISTEN", "127.0.0.1:0");
    server.spawn();
    let cli = Cli::new(format!("http://{address}"));
    eventually("the client writes", Duration::from_mins(1), || async {
        let written = cli.run(&["import", "birds", &own]).await;
        (written.code == 0).then_some(()).ok_or(written.stderr)
    })
    .await;
    for ring in [1, 2] {
        writeln!(pipe, "{}", json!({ "ring": ring, "by": "seed" })).unwrap();
    }
    drop(pipe);
    server.wait_ready().await;

    let exported = cli.ok(&["export", "birds"]).await;
    for writer in ["client", "seed"] {
        assert_eq!(exported.matches(writer).count(), 1, "{exported}");
    }
    assert!(server.stderr().contains("skipped 1 item of table birds"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_seed_is_not_served_and_is_replaced_on_request() {
    let directory = Directory::of_this_test();
    let seed = directory.path().join("birds.json");
    let data = directory.path().join("data");
    let write_seed = |prefix: &str, count: u32| {
        let definition = json!({ "Table": {
            "KeySchema": [{ "AttributeName": "ring", "KeyType": "HASH" }],
            "AttributeDefinitions": [{ "AttributeName": "ring", "AttributeType": "S" }],
            "DeletionProtectionEnabled": true,
        }});
        let items = (0..count).map(|it| format!(r#"{{"ring":"{prefix}{it}"}}"#));
        let lines: Vec<_> = [definition.to_string()].into_iter().chain(items).collect();
        fs::write(&seed, lines.join("\n")).unwrap();
    };
    let plain = ["local", "-port", "0", "-dbPath", data.to_str().unwrap()];
    let replacing = ["--interrupted-seed", "delete", "--seed"];
    let seeded = [&plain[..], &replacing, &[seed.to_str().unwrap()]].concat();
    let mut local = Process::new(&directory, "local", seeded);
    write_seed("early", 50_000);
    local.spawn();
    eventually("an item is logged", Duration::from_mins(1), || async {
        let files = fs::read_dir(data.join("node-1/log")).into_iter().flatten();
        let mut contents = files.filter_map(|it| fs::read(it.ok()?.path()).ok());
        let has_item = contents.any(|it| it.windows(5).any(|part| part == b"early"));
        has_item.ok_or_else(|| local.stderr())
    })
    .await;
    local.kill();

    let mut unseeded = Process::new(&directory, "unseeded", plain);
    unseeded.spawn();
    assert!(!unseeded.wait_end(Duration::from_mins(1)).await.success());
    assert!(unseeded.stderr().contains("tables incomplete: birds"));

    write_seed("late", 3);
    local.start().await;
    let exported = Cli::new(local.address()).ok(&["export", "birds"]).await;
    assert_eq!(exported.matches("late").count(), 3, "{exported}");
    assert!(!exported.contains("early"));
    local.kill();
    unseeded.start().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_example_calls_its_handler_and_a_faulty_template_creates_nothing() {
    let directory = Directory::of_this_test();
    let example = root().join("examples/lambda").display().to_string();
    let binaries = Path::new(binary()).parent().unwrap().display();
    let flags = ["-port", "0", "--parameter", "Stage=qa"];
    let mut local = Process::new(&directory, "local", flags)
        .with_variable(
            "PATH",
            &format!("{binaries}:{}", std::env::var("PATH").unwrap()),
        )
        .with_variable("PYTHONDONTWRITEBYTECODE", "1");
    local.set_binary(&format!("{example}/start.py"));
    local.start().await;
    let http = Http(local.dynamodb_address().replace("http://", ""));
    let item = json!({"id": {"S": "1"}, "dish": {"S": "soup"}});
    http.call(
        "PutItem",
        json!({"TableName": "orders-qa", "Item": item}),
        "",
    )
    .await;
    eventually("the handler is called", Duration::from_secs(30), || async {
        let log = local.stderr();
        log.contains("order 1: cook soup").then_some(()).ok_or(log)
    })
    .await;

    let (cli, file) = (Cli::new(local.address()), directory.path().join("t.yaml"));
    let template = fs::read_to_string(format!("{example}/template.yaml")).unwrap();
    let import = async |old: &str, new: &str| {
        fs::write(&file, template.replace(old, new)).unwrap();
        cli.run(&["import", file.to_str().unwrap()]).await
    };
    // A missing stream or expiry would give a warning, and a second trigger a remark.
    let again = import("Default: dev", "Default: qa").await;
    assert_eq!(again.stderr, "imported 0 items into orders-qa\n");
    for (old, new) in [
        ("${Stage}", "${Typo}"),
        ("KEYS_ONLY", "SOME"),
        ("BatchSize: 10", "BatchSize: 0"),
    ] {
        let failed = import(old, new).await;
        assert!(failed.stderr.ends_with("; nothing was created\n"), "{new}");
        failed.assert_failed(2, "t.yaml, line ");
    }
    let tables = http.call("ListTables", json!({}), "").await;
    assert_eq!(tables["TableNames"], json!(["orders-qa"]));
    let other = import("Kitchen", "Bakery").await;
    assert_eq!(other.code, 0, "{}", other.stderr);
    assert!(other.stderr.contains("--function Bakery=URL"));
    let changed = import("NEW_IMAGE", "OLD_IMAGE").await;
    assert!(changed.stderr.contains("another StreamViewType"));
    let unfiltered = template.split("FilterCriteria").next().unwrap();
    let changed = import(
        &template,
        &unfiltered.replace("Default: dev", "Default: qa"),
    )
    .await;
    assert!(changed.stderr.contains("other settings: FilterCriteria"));
    local.terminate().await;
}
