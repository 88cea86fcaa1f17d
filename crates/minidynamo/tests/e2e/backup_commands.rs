//! What the commands `backup` and `restore` do beyond the examples in `docs/guides/backups.md`.

use std::fs;
use std::time::Duration;

use chrono::DateTime;
use serde_json::{Value, json};
use tokio::process::Command;

use crate::support::{Cli, Directory, Http, Output, Process, binary, dev, eventually};

async fn start(directory: &Directory, name: &str, store: &str) -> (Process, Cli) {
    let flags = ["local", "-port", "0", "-inMemory", "--backup-store", store];
    let mut local = Process::new(directory, name, flags);
    local.start().await;
    let cli = Cli::new(local.address());
    (local, cli)
}

/// Runs a command that must succeed. Its words have no spaces.
pub(crate) async fn ok(cli: &Cli, line: &str) -> String {
    cli.ok(&line.split(' ').collect::<Vec<_>>()).await
}

pub(crate) async fn fails(cli: &Cli, line: &str, code: i32, said: &str) {
    let output = cli.run(&line.split(' ').collect::<Vec<_>>()).await;
    output.assert_failed(code, said);
}

async fn lines(cli: &Cli, line: &str) -> Vec<Value> {
    let printed = ok(cli, &format!("--output json {line}")).await;
    let lines = printed.lines().map(|it| serde_json::from_str(it).unwrap());
    lines.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn restores_share_one_time_continue_overwrite_nothing_and_name_damaged_files() {
    let directory = Directory::of_this_test();
    let folder = directory.path().join("store");
    fs::create_dir(&folder).unwrap();
    let store = format!("file://{}", folder.display());
    let (mut old, cli) = start(&directory, "old", &store).await;
    let verify = format!("backup verify --backup-store {store}");
    fails(&cli, &verify, 1, "found no such backup").await;
    ok(&cli, "create-table one").await;
    ok(&cli, "create-table two").await;
    ok(&cli, "backup enable one two --days 3").await;
    ok(&cli, "transact-put one key first two key first").await;

    // Without a time they get the present, and with one they get that.
    let restored = lines(&cli, "restore one two --suffix -a").await;
    assert_eq!(restored[0]["time_millis"], restored[1]["time_millis"]);
    ok(&cli, "put one key second").await;
    let time = DateTime::from_timestamp_millis(restored[0]["time_millis"].as_i64().unwrap());
    let time = time.unwrap().format("%FT%T%.3fZ").to_string();
    let plain = cli
        .run(&["restore", "one", "--at", &time, "--to", "two-b"])
        .await;
    assert!(
        plain.code == 0
            && plain
                .stderr
                .contains("source's expiry, point-in-time restore"),
        "{plain:?}"
    );
    assert_eq!(ok(&cli, "get two-b key --consistent").await, "first");
    fails(&cli, "restore one two --suffix -b", 4, "two-b exists").await;
    fails(&cli, "describe-table one-b", 7, "one-b").await;

    let tags = json!([{ "Key": "team", "Value": "blue" }]);
    let stream = json!({ "StreamEnabled": true, "StreamViewType": "KEYS_ONLY" });
    let expiry = json!({ "AttributeName": "until", "Enabled": true });
    let http = Http::of(&old);
    let table = json!({
        "TableName": "set", "BillingMode": "PAY_PER_REQUEST", "DeletionProtectionEnabled": true,
        "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
        "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "S" }],
        "GlobalSecondaryIndexes": [{
            "IndexName": "again", "Projection": { "ProjectionType": "ALL" },
            "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
        }],
        "Tags": tags, "StreamSpecification": stream,
    });
    http.call("CreateTable", table, "").await;
    let request = json!({ "TableName": "set", "TimeToLiveSpecification": expiry });
    http.call("UpdateTimeToLive", request, "").await;
    ok(&cli, "backup enable set --days 2").await;
    ok(&cli, "backup create one set --name last").await;
    ok(&cli, "backup disable two").await;
    let listed = &lines(&cli, "backup list").await[0]["backups"];
    let states = listed.as_array().unwrap().iter().map(|it| &it["status"]);
    let states: Vec<_> = states.collect();
    assert_eq!(states, ["turned-off", "available", "available", "on", "on"]);
    let lost = listed[0]["cluster"].as_str().unwrap();
    old.kill();

    let (new, cli) = start(&directory, "new", &store).await;
    fails(&cli, "restore --all", 2, lost).await;
    let all = format!("restore --all --from-cluster {lost} --backup last");
    // The later runs find all restores begun, and add what is missing.
    for flag in ["", " --with-settings", " --with-settings"] {
        ok(&cli, &format!("{all}{flag}")).await;
    }
    assert_eq!(ok(&cli, "get one key --consistent").await, "second");
    let (http, name) = (Http::of(&new), json!({ "TableName": "set" }));
    let table = &http.call("DescribeTable", name.clone(), "").await["Table"];
    assert_eq!(table["DeletionProtectionEnabled"], true);
    assert_eq!(table["StreamSpecification"], stream);
    let arn = json!({ "ResourceArn": table["TableArn"] });
    assert_eq!(http.call("ListTagsOfResource", arn, "").await["Tags"], tags);
    let described = http.call("DescribeTimeToLive", name, "").await;
    assert_eq!(described["TimeToLiveDescription"]["AttributeName"], "until");
    assert_eq!(lines(&cli, "backup enable set").await[0]["days"], 2);

    let sound = lines(&cli, &format!("{verify} last --table one")).await;
    let copies = folder
        .join(sound[0]["archive"].as_str().unwrap())
        .join("copies");
    let files = |folder| fs::read_dir(folder).unwrap().map(|it| it.unwrap().path());
    let file = files(copies)
        .flat_map(files)
        .find(|it| it.extension().unwrap() == "gz");
    let file = file.unwrap();
    fs::write(&file, "cut").unwrap();
    let name = file.file_name().unwrap().to_str().unwrap();
    let damaged = cli
        .run(&["backup", "verify", "--backup-store", &store])
        .await;
    assert!(
        damaged.code == 1 && damaged.stdout.contains(name),
        "{damaged:?}"
    );
    fails(&cli, "restore --backup last one --to bad", 1, name).await;
    ok(&cli, "delete-table bad").await;
    ok(&cli, "backup delete last").await;
    fails(&cli, "restore --backup last", 1, "there is no backup last").await;
    // The table that holds an index needs no backup.
    assert_eq!(ok(&cli, "backup create --all").await.lines().count(), 2);
    ok(&cli, &verify).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_share_that_is_not_mounted_takes_no_backup_until_it_is_adopted() {
    let directory = Directory::of_this_test();
    let folder = directory.path().join("store");
    fs::create_dir(&folder).unwrap();
    let store = format!("file://{}", folder.display());
    let data = directory.path().join("data");
    let mut dev = crate::support::dev(&directory)
        .with_variable("MINIDYNAMO_DATA_DIR", data.to_str().unwrap())
        .with_variable("MINIDYNAMO_BACKUP_STORE", &store);
    dev.start().await;
    let cli = Cli::new(dev.address());
    ok(&cli, "create-table one 1").await;
    ok(&cli, "put one key value").await;
    ok(&cli, "backup enable one").await;

    dev.terminate().await;
    fs::rename(&folder, directory.path().join("share")).unwrap();
    fs::create_dir(&folder).unwrap();
    dev.start().await;
    let cli = Cli::new(dev.address());
    for (line, code) in [("backup create one", 6), ("backup list", 5)] {
        fails(&cli, line, code, "mount its share").await;
    }
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
    let status = ok(&cli, "status").await;
    assert!(
        status.contains("1 router with BACKUP STORE TROUBLE"),
        "{status}"
    );

    ok(&cli, "backup adopt-store").await;
    ok(&cli, "backup enable one").await;
    ok(&cli, "restore one --to two").await;
    assert_eq!(ok(&cli, "get two key --consistent").await, "value");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_was_rolled_back_begins_its_own_history_and_leaves_the_other_one_whole() {
    let directory = Directory::of_this_test();
    let [store, original, copy] =
        ["store", "original", "copy"].map(|it| directory.path().join(it).display().to_string());
    fs::create_dir(&store).unwrap();
    fs::create_dir(&original).unwrap();
    let url = format!("file://{store}");
    let start = async |data: &str| {
        let flags = [
            "local",
            "-port",
            "0",
            "-dbPath",
            data,
            "--backup-store",
            &url,
        ];
        let mut local = Process::new(&directory, "local", flags);
        local.start().await;
        let cli = Cli::new(local.address());
        (local, cli)
    };
    let (mut local, cli) = start(&original).await;
    ok(&cli, "create-table one").await;
    ok(&cli, "backup enable one").await;
    let id = lines(&cli, "status").await[0]["cluster_id"].take();
    local.terminate().await;
    assert_eq!(Output::of("cp", &["-a", &original, &copy]).await.code, 0);
    let (mut local, cli) = start(&original).await;
    ok(&cli, "put one key original").await;
    ok(&cli, "restore one --to stored").await;
    local.terminate().await;

    let (_local, cli) = start(&copy).await;
    ok(&cli, "put one key copy").await;
    let old = format!("restore --from-cluster {}", id.as_str().unwrap());
    eventually(
        "the status names the old folder",
        Duration::from_secs(60),
        || async {
            let status = ok(&cli, "status").await;
            status.contains(&old).then_some(()).ok_or(status)
        },
    )
    .await;
    ok(&cli, "backup enable one").await;
    for (restore, expected) in [("restore", "copy"), (&old, "original")] {
        ok(&cli, &format!("{restore} one --to {expected}")).await;
        assert_eq!(
            ok(&cli, &format!("get {expected} key --consistent")).await,
            expected
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn scheduled_backups_come_and_go_and_a_manual_one_stays() {
    let directory = Directory::of_this_test();
    let flags =
        "local -port 0 -inMemory --backup-recovery-days 2 --backup-every 1s --backup-keep 1s";
    let mut local = Process::new(&directory, "local", flags.split(' '));
    local.start().await;
    let cli = Cli::new(local.address());
    ok(&cli, "create-table one").await;
    ok(&cli, "put one key value").await;
    ok(&cli, "backup create one --name mine").await;
    // Waits for a history, and for complete backups after the manual one that lack this name.
    let without = async |gone: &str| {
        eventually("another backup", Duration::from_secs(60), || async {
            let listed = lines(&cli, "backup list").await.remove(0);
            let all = listed["backups"].as_array().unwrap();
            let later = all.iter().skip_while(|it| it["name"] != "mine").skip(1);
            let name = later
                .filter(|it| it["status"] == "available")
                .find_map(|it| it["name"].as_str());
            let name = name.filter(|it| *it != gone && all.iter().any(|it| it["status"] == "on"));
            name.map(str::to_owned).ok_or(listed.to_string())
        })
        .await
    };
    let first = without("").await;
    assert!(without(&first).await.starts_with("scheduled-"));
    ok(&cli, "restore --backup mine --to two").await;
    assert_eq!(ok(&cli, "get two key --consistent").await, "value");
}

/// Waits until the ARNs of a table's complete backups are as wanted, and returns them.
async fn until_backups(
    cli: &Cli,
    table: &str,
    are_wanted: impl Fn(&[Value]) -> bool,
) -> Vec<Value> {
    eventually("the wanted backups", Duration::from_secs(60), || async {
        let listed = lines(cli, &format!("backup list --table {table}")).await;
        let all = listed[0]["backups"].as_array().unwrap().iter();
        let complete = all.filter(|it| it["status"] == "available");
        let arns: Vec<_> = complete.map(|it| it["arn"].clone()).collect();
        are_wanted(&arns)
            .then_some(arns)
            .ok_or(listed[0].to_string())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_leap_of_the_date_nothing_expires_until_an_operator_confirms_it() {
    let directory = Directory::of_this_test();
    let data = directory.path().join("data");
    let store = directory.path().join("store");
    fs::create_dir(&data).unwrap();
    fs::create_dir(&store).unwrap();
    let url = format!("file://{}", store.display());
    let flags = "local -port 0 --backup-every 1s --backup-keep 1s".split(' ');
    let places = ["-dbPath", data.to_str().unwrap(), "--backup-store", &url];
    let mut local = Process::new(&directory, "local", flags.chain(places));
    local.start().await;
    let cli = Cli::new(local.address());
    ok(&cli, "create-table one").await;
    ok(&cli, "backup create one --name mine").await;
    until_backups(&cli, "one", |it| it.len() > 1).await;
    ok(&cli, "delete-table one").await;
    local.terminate().await;

    // The store looks as if release 0.5.0 had last used it in 1970.
    let folder = store.read_dir().unwrap().next().unwrap().unwrap().path();
    fs::remove_file(folder.join("retention-clock.json")).unwrap();
    let probe = fs::File::open(folder.join("clock/now")).unwrap();
    probe.set_modified(std::time::UNIX_EPOCH).unwrap();
    local.start().await;
    let cli = Cli::new(local.address());
    let clock_is_behind = "`minidynamo backup advance-clock`";
    let backup_stays = "Deleted table one still has its last backup scheduled-";
    let until_notice = async |notice: &str, is_wanted: bool| {
        eventually("the notice changes", Duration::from_secs(60), || async {
            let status = ok(&cli, "status").await;
            let has_it = status.contains(notice);
            (has_it == is_wanted).then_some(()).ok_or(status)
        })
        .await;
    };
    ok(&cli, "create-table two").await;
    until_notice(clock_is_behind, true).await;
    until_notice(backup_stays, true).await;
    let kept = until_backups(&cli, "two", |it| it.len() > 2).await;
    assert_eq!(ok(&cli, "backup delete --expired").await, "");

    ok(&cli, "backup advance-clock --yes").await;
    until_backups(&cli, "two", |it| !it.contains(&kept[0])).await;
    until_notice(clock_is_behind, false).await;
    until_backups(&cli, "one", |it| it.len() == 2).await;
    let unasked = cli.run(&["backup", "delete", "--expired"]).await;
    unasked.assert_failed(2, "add --yes");
    let deleted = ok(&cli, "backup delete --expired -y").await;
    assert!(deleted.contains("/one/") && !deleted.contains("/two/"));
    let left = ok(&cli, "backup list --table one").await;
    assert!(left.contains("mine") && !left.contains("scheduled-"));
    until_notice(backup_stays, false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_history_in_a_directory_goes_on_in_subfolders() {
    let directory = Directory::of_this_test();
    let folder = directory.path().join("store");
    fs::create_dir(&folder).unwrap();
    let store = format!("file://{}", folder.display());
    let (_local, cli) = start(&directory, "local", &store).await;
    ok(&cli, "create-table one").await;
    ok(&cli, "backup enable one").await;
    let files = objects::open(&store).unwrap();
    let last_in = async |part| {
        let paths = files.list("", "").await.unwrap().into_iter();
        paths
            .map(|it| it.path)
            .rfind(|it| it.contains::<&str>(part))
    };
    let last = last_in("/changes/").await.unwrap();
    let (changes, name) = last.rsplit_once('/').unwrap();
    let later = format!("{changes}/00000000001000{}", &name[14..]);
    fs::hard_link(folder.join(&last), folder.join(later)).unwrap();
    ok(&cli, "put one key value").await;
    ok(&cli, "restore one --to two").await;
    assert_eq!(ok(&cli, "get two key --consistent").await, "value");
    assert!(last_in("/later-changes/00000000/001/").await.is_some());
    ok(&cli, &format!("backup verify --backup-store {store}")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_applies_the_other_settings_if_a_policy_forbids_one() {
    let directory = Directory::of_this_test();
    let run = async |line: &str, variables: &[(&str, &str)]| {
        let mut command = Command::new(binary());
        command.args(line.split(' ')).current_dir(directory.path());
        command.env_clear().envs(variables.iter().copied());
        Output::of_command(command).await
    };
    let succeed = async |line: &str, variables: &[(&str, &str)]| {
        let output = run(line, variables).await;
        assert_eq!(output.code, 0, "{line}: {output:?}");
        output.stdout
    };
    let copy = "arn:aws:dynamodb:*:*:table/copy";
    let policy = json!({ "Version": "2012-10-17", "Statement": [
        { "Effect": "Allow", "Action": "dynamodb:*", "Resource": "*" },
        { "Effect": "Deny", "Action": "dynamodb:TagResource", "Resource": copy },
    ]});
    fs::write(directory.path().join("policy.json"), policy.to_string()).unwrap();
    succeed("certs create certs --hosts 127.0.0.1", &[]).await;
    let create = "--output json key create shop --policy policy.json --certs certs/cluster";
    let created: Value = serde_json::from_str(&succeed(create, &[]).await).unwrap();
    let key = format!("shop:{}", created["secret"].as_str().unwrap());
    let certs = directory.path().join("certs/cluster");
    let mut dev = dev(&directory).with_variable("MINIDYNAMO_CERTS", certs.to_str().unwrap());
    dev.start().await;
    let shop = [
        ("MINIDYNAMO_ROUTER", dev.address()),
        ("MINIDYNAMO_CA_FILE", "certs/cluster/ca.pem"),
        ("MINIDYNAMO_KEY", &key),
    ];
    for line in [
        "create-table people 1 3",
        "put people ada Ada",
        "update-table people --tag team=blue --deletion-protection on",
        "backup create people --name last",
    ] {
        succeed(line, &shop).await;
    }

    let restore = "restore --backup last people --to copy --with-settings";
    let restored = run(restore, &shop).await;
    assert_eq!(restored.code, 1, "{restored:?}");
    for said in ["dynamodb:TagResource", "copy lacks some of its settings"] {
        assert!(restored.stderr.contains(said), "{restored:?}");
    }
    assert_eq!(succeed("get copy ada --consistent", &shop).await, "Ada");
    let described = succeed("--output json describe-table copy", &shop).await;
    let described: Value = serde_json::from_str(&described).unwrap();
    let definition = &described["definition"];
    assert_eq!(definition["Table"]["DeletionProtectionEnabled"], true);
    assert_eq!(definition["Tags"], json!([]));

    // Under its own name, such a table stops the command before the first table is created.
    for line in [
        "update-table people --deletion-protection off",
        "update-table copy --deletion-protection off",
        "delete-table copy --yes",
        "create-table apples 1 3",
        "create-table copy 1 3",
    ] {
        succeed(line, &shop).await;
    }
    let operator = [shop[0], ("MINIDYNAMO_CERTS", "certs/cluster")];
    succeed("update-table copy --tag team=blue", &operator).await;
    succeed("backup create apples copy --name both", &shop).await;
    succeed("delete-table apples --yes", &shop).await;
    succeed("delete-table copy --yes", &shop).await;
    for rest in ["", " copy", " copy --with-settings"] {
        let refused = run(&format!("restore --backup both{rest}"), &shop).await;
        assert_ne!(refused.code, 0, "{refused:?}");
        for said in ["dynamodb:TagResource", "--without-protection"] {
            assert!(refused.stderr.contains(said), "{refused:?}");
        }
    }
    // It would fail if one of the tables existed.
    succeed("restore --backup both --without-protection", &shop).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_table_returns_protected_and_a_second_one_of_its_name_must_be_chosen() {
    let directory = Directory::of_this_test();
    let store = format!("file://{}", directory.path().display());
    let (_local, cli) = start(&directory, "local", &store).await;
    ok(&cli, "create-table people").await;
    ok(&cli, "backup enable people --days 2").await;
    ok(&cli, "update-table people --tag team=blue").await;
    ok(&cli, "delete-table people --yes").await;
    ok(&cli, "restore people").await;
    let tags = &lines(&cli, "describe-table people").await[0]["definition"]["Tags"];
    assert_eq!(*tags, json!([{ "Key": "team", "Value": "blue" }]));
    let status = &lines(&cli, "status").await[0];
    assert_eq!(status["backups"][0]["recovery_days"], 2);

    ok(&cli, "put people bob later").await;
    // This waits for the first copy of the new history.
    ok(&cli, "backup enable people").await;
    fails(&cli, "restore people", 4, "people exists").await;
    ok(&cli, "restore people --at now --to copy").await;
    ok(&cli, "delete-table people --yes").await;
    let refused = cli.run(&["restore", "people"]).await;
    assert_eq!(refused.code, 2, "{refused:?}");
    let times: Vec<_> = refused.stderr.split('\'').skip(1).step_by(2).collect();
    assert_eq!(times.len(), 2, "{refused:?}");
    cli.ok(&["restore", "people", "--at", times[1]]).await;
    assert_eq!(ok(&cli, "get people bob --consistent").await, "later");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_installers_recovery_begins_when_the_upgrade_is_finished() {
    let directory = Directory::of_this_test();
    let [store, data] = ["store", "data"].map(|it| directory.path().join(it).display().to_string());
    fs::create_dir(&store).unwrap();
    fs::create_dir(&data).unwrap();
    let url = format!("file://{store}");
    let start = async |release: &str| {
        let flags = ["local", "-port", "0", "-dbPath", &data];
        let mut local = Process::new(&directory, "local", flags)
            .with_variable("MINIDYNAMO_BACKUP_STORE", &url)
            .with_variable("MINIDYNAMO_BACKUP_DEFAULT_RECOVERY_DAYS", "7")
            .with_variable(model::level::COMPATIBLE_WITH, release);
        local.start().await;
        let cli = Cli::new(local.address());
        (local, cli)
    };
    let unused = "A backup store is set, but no table";
    let (mut local, cli) = start(model::level::LAST_RELEASE).await;
    assert!(!ok(&cli, "status").await.contains(unused));
    ok(&cli, "create-table one").await;
    assert!(ok(&cli, "status").await.contains(unused));
    local.terminate().await;

    let (_local, cli) = start(env!("CARGO_PKG_VERSION")).await;
    let within = Duration::from_secs(60);
    eventually("the table has a history", within, || async {
        let status = lines(&cli, "status").await.remove(0);
        let is_on = status["backups"][0]["recovery_days"] == 7;
        is_on.then_some(()).ok_or(status.to_string())
    })
    .await;
    assert!(!ok(&cli, "status").await.contains(unused));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scratch_table_leaves_no_backup_and_the_others_keep_theirs() {
    let directory = Directory::of_this_test();
    let flags = "local -port 0 -inMemory --backup-recovery-days 2 --backup-every 3650d";
    let mut local = Process::new(&directory, "local", flags.split(' '));
    local.start().await;
    let cli = Cli::new(local.address());
    ok(&cli, "create-table orders").await;
    ok(&cli, "backup enable orders").await;
    ok(&cli, "restore orders --to orders-check").await;
    ok(&cli, "backup enable orders-check").await;
    let kept = until_backups(&cli, "orders", |it| !it.is_empty()).await;
    until_backups(&cli, "orders-check", |it| !it.is_empty()).await;

    ok(&cli, "delete-table orders-check").await;
    let delete = "backup delete --deleted-table orders-check";
    fails(&cli, delete, 2, "add --yes").await;
    let deleted = ok(&cli, &format!("{delete} --yes")).await;
    assert_eq!(deleted.lines().count(), 2, "{deleted}");
    assert_eq!(ok(&cli, "backup list --table orders-check").await, "");

    assert_eq!(
        ok(&cli, "backup delete --deleted-table orders -y").await,
        ""
    );
    until_backups(&cli, "orders", |it| it == kept).await;
}
