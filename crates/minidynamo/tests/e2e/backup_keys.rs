//! With `--backup-keys`, the store reveals no item, and a restore accepts no forged one.

use std::fs;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use chrono::DateTime;
use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use serde_json::Value;

use crate::backup_commands::{fails, ok};
use crate::console::console_address;
use crate::support::{Cli, Directory, Output, Process, binary, dev, eventually};

const WITHIN: Duration = Duration::from_mins(1);
const ITEM_KEY: &str = "private-key";
const OLD_VALUE: &str = "private-old-value";
const NEW_VALUE: &str = "private-new-value";

/// Appends a key to the file, and returns its id.
pub(crate) async fn create_key(file: &str) -> String {
    let output = Output::of(binary(), &["backup", "key", "create", file]).await;
    assert_eq!(output.code, 0, "{output:?}");
    output.stdout.trim().to_owned()
}

/// Waits until the cluster encrypts new backups with this key.
pub(crate) async fn until_active(cli: &Cli, key: &str) {
    let line = format!("new backups: encrypted with key {key}");
    eventually(&line, WITHIN, || async {
        let status = ok(cli, "status").await;
        status.contains(&line).then_some(()).ok_or(status)
    })
    .await;
}

fn files_below(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path.to_owned()];
    }
    let entries = fs::read_dir(path).unwrap();
    entries
        .flat_map(|it| files_below(&it.unwrap().path()))
        .collect()
}

/// The file's name, its bytes, and what gzip can unpack of them.
fn readable_text(file: &Path) -> String {
    let bytes = fs::read(file).unwrap();
    let mut all = bytes.clone();
    let _ = MultiGzDecoder::new(&*bytes).read_to_end(&mut all);
    format!("{} {}", file.display(), String::from_utf8_lossy(&all))
}

async fn sha256(bytes: &[u8]) -> String {
    let program = "import base64, hashlib, sys\n\
        print(hashlib.sha256(base64.b64decode(sys.argv[1])).hexdigest())";
    let output = Output::of("python3", &["-c", program, &BASE64_STANDARD.encode(bytes)]).await;
    assert_eq!(output.code, 0, "{output:?}");
    output.stdout.trim().to_owned()
}

/// Gives the backup `new` another item, and repairs all checksums.
async fn assert_forgeries_are_refused(cli: &Cli, archive: &Path) {
    let files = files_below(archive);
    let manifest = files
        .iter()
        .find(|it| it.ends_with("manifest.json"))
        .unwrap();
    let signed: Value = fs::read_to_string(manifest).unwrap().parse().unwrap();

    let item = r#"{"Item":{"key":{"B":"YQ=="},"value":{"B":"MQ=="}}}"#;
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    writeln!(encoder, "{item}").unwrap();
    let packed = encoder.finish().unwrap();
    let name = format!("00000000000001-{}.gz", sha256(&packed).await);
    fs::write(manifest.with_file_name(&name), packed).unwrap();
    let mut content = signed["content"].clone();
    content["files"][0] = name.into();

    let key = signed["key"].as_str().unwrap();
    let hmac = signed["hmac"].as_str().unwrap();
    let checksum = sha256(format!("{key}{hmac}{content}").as_bytes()).await;
    let with_old_signature = format!(
        r#"{{"format":3,"sha256":"{checksum}","key":"{key}","hmac":"{hmac}","content":{content}}}"#
    );
    fs::write(manifest, with_old_signature).unwrap();
    fails(cli, "restore --backup new --to edited", 2, "match its key").await;

    let checksum = sha256(content.to_string().as_bytes()).await;
    let unsigned = format!(r#"{{"format":1,"sha256":"{checksum}","content":{content}}}"#);
    fs::write(manifest, unsigned).unwrap();
    fails(cli, "restore --backup new --to unsigned", 2, "forged").await;
}

fn assert_no_secret(keys: &str, text: &str) {
    let keys = fs::read_to_string(keys).unwrap();
    for line in keys.lines().filter(|it| !it.starts_with('#')) {
        let (id, secret) = line.split_once(' ').unwrap();
        assert!(!text.contains(secret), "the secret of {id} is in {text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_is_rotated_without_a_restart_and_nothing_leaks_or_can_be_forged() {
    let directory = Directory::of_this_test();
    let path = |name: &str| directory.path().join(name).display().to_string();
    let store = directory.path().join("store");
    fs::create_dir(&store).unwrap();
    let url = format!("file://{}", store.display());
    let keys = path("backup.keys");
    let config = path("minidynamo.toml");
    fs::write(
        &config,
        format!("[backup]\nstore = '{url}'\nkeys = '{keys}'\n"),
    )
    .unwrap();
    let old_key = create_key(&keys).await;
    let mut dev = dev(&directory)
        .with_variable("MINIDYNAMO_CONFIG", &config)
        .with_variable(
            "MINIDYNAMO_LOG_LEVEL",
            "info,minidynamo=debug,router::work::backups=debug,backup=debug",
        );
    dev.start().await;
    let cli = Cli::new(dev.address());
    until_active(&cli, &old_key).await;
    ok(&cli, "create-table people 1").await;
    ok(&cli, "backup enable people").await;
    cli.ok(&["put", "people", ITEM_KEY, OLD_VALUE]).await;
    ok(&cli, "backup create people --name old").await;

    let new_key = create_key(&keys).await;
    until_active(&cli, &new_key).await;
    cli.ok(&["put", "people", ITEM_KEY, NEW_VALUE]).await;
    ok(&cli, "backup create people --name new").await;
    for (source, table, value) in [
        ("--backup old", "old", OLD_VALUE),
        ("--backup new", "new", NEW_VALUE),
        ("people", "latest", NEW_VALUE),
    ] {
        ok(&cli, &format!("restore {source} --to {table}")).await;
        assert_eq!(
            cli.ok(&["get", table, ITEM_KEY, "--consistent"]).await,
            value
        );
    }

    let verify = [
        "backup",
        "verify",
        "new",
        "--backup-store",
        &url,
        "--backup-keys",
        &keys,
    ];
    let sound = cli.ok(&verify).await;
    let archive = sound.split_whitespace().next_back().unwrap();
    assert_forgeries_are_refused(&cli, &store.join(archive)).await;

    let log = path("copy.log");
    fs::write(&log, dev.stderr()).unwrap();
    let report = path("report.tar.gz");
    let admin = console_address(&dev).await;
    cli.ok(&[
        "report", "--out", &report, "--config", &config, "--admin", &admin, "--log", &log,
    ])
    .await;
    let report = readable_text(Path::new(&report));
    assert!(report.contains(&new_key), "{report}");
    dev.terminate().await;

    let stored: String = files_below(&store)
        .iter()
        .map(|it| readable_text(it))
        .collect();
    for key in [old_key, new_key] {
        assert!(stored.contains(&format!(".{key}.enc")), "no file has {key}");
    }
    for private in [ITEM_KEY, OLD_VALUE, NEW_VALUE] {
        for form in [private, &BASE64_STANDARD.encode(private)] {
            assert!(!stored.contains(form), "the store has {form}");
        }
    }
    for text in [stored, report, dev.stderr()] {
        assert_no_secret(&keys, &text);
    }
}

/// Runs the command that an error prints for an older state.
async fn follow_advice(cli: &Cli, said: &str) {
    let command = said.split("run `minidynamo ").nth(1).unwrap();
    let (table, rest) = command.split_once(" --at '").unwrap();
    let (time, flags) = rest.split_once("' ").unwrap();
    let mut words: Vec<_> = table.split(' ').chain(["--at", time]).collect();
    words.extend(flags.split('`').next().unwrap().split(' '));
    let output = cli.run(&words).await;
    assert!(
        output.code == 0 && output.stderr.contains("may have a later state"),
        "{output:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_file_of_keys_restores_an_older_state_only_on_request_and_that_stays_incomplete() {
    let directory = Directory::of_this_test();
    let path = |name: &str| directory.path().join(name).display().to_string();
    fs::create_dir(path("store")).unwrap();
    let start = async |name: &str, keys: &str| {
        let store = format!("file://{}", path("store"));
        let flags = ["local", "-port", "0", "-inMemory", "--backup-store", &store];
        let mut local =
            Process::new(&directory, name, flags).with_variable("MINIDYNAMO_BACKUP_KEYS", keys);
        local.start().await;
        let cli = Cli::new(local.address());
        (local, cli)
    };
    let (keys, safe_copy) = (path("backup.keys"), path("safe.keys"));
    create_key(&keys).await;
    fs::copy(&keys, &safe_copy).unwrap();
    let (mut lost, cli) = start("lost", &keys).await;
    ok(&cli, "create-table people").await;
    ok(&cli, "put people ada old").await;
    ok(&cli, "backup enable people").await;
    let new_key = create_key(&keys).await;
    until_active(&cli, &new_key).await;
    ok(&cli, "put people ada new").await;
    // This stores the newest changes.
    ok(&cli, "restore people --to flushed").await;
    ok(&cli, "delete-table flushed --yes").await;
    let listed: Value = ok(&cli, "--output json backup list").await.parse().unwrap();
    let cluster = listed["backups"][0]["cluster"].as_str().unwrap();
    let catalogue = path(&format!("store/{cluster}/catalogue.json"));
    eventually("the catalogue has the new key", WITHIN, || async {
        let text = fs::read_to_string(&catalogue).unwrap_or_default();
        let is_current = text.contains(&new_key) && !text.contains("flushed");
        is_current.then_some(()).ok_or(text)
    })
    .await;
    lost.terminate().await;

    let (_new, cli) = start("new", &safe_copy).await;
    assert!(
        ok(&cli, "backup list")
            .await
            .contains("1 backup or history is locked")
    );
    let everything = ["restore", "--everything", "--from-cluster", cluster];
    let latest = cli
        .run(&["restore", "people", "--from-cluster", cluster])
        .await;
    latest.assert_failed(2, "`minidynamo restore people --at");
    let refused = cli.run(&everything).await;
    assert!(
        refused.code != 0 && refused.stderr.contains(&new_key),
        "{refused:?}"
    );
    follow_advice(&cli, &refused.stderr).await;
    assert_eq!(ok(&cli, "get people ada --consistent").await, "old");

    let incomplete = "missing: table people: it is incomplete";
    let again = cli.run(&everything).await;
    assert!(
        again.code != 0 && again.stderr.contains(incomplete),
        "{again:?}"
    );
    fs::rename(&keys, &safe_copy).unwrap();
    eventually("the router has the new key", WITHIN, || async {
        let output = cli.run(&everything).await;
        // A run during which the key arrives fails too, but says only that it has lacked the key.
        assert_ne!(output.code, 0, "{output:?}");
        let said = output.stderr;
        let has_key = said.contains(incomplete) && said.contains("the store has a later state");
        has_key.then_some(()).ok_or(said)
    })
    .await;
    ok(&cli, "delete-table people --yes").await;
    cli.ok(&everything).await;
    assert_eq!(ok(&cli, "get people ada --consistent").await, "new");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_warns_that_a_history_may_have_ended_while_its_end_is_locked() {
    let directory = Directory::of_this_test();
    let path = |name: &str| directory.path().join(name).display().to_string();
    let keys = path("backup.keys");
    let old_key = create_key(&keys).await;
    fs::copy(&keys, path("old.keys")).unwrap();
    let mut dev = dev(&directory)
        .with_variable("MINIDYNAMO_BACKUP_KEYS", &keys)
        .with_variable("MINIDYNAMO_DATA_DIR", &path("data"));
    dev.start().await;
    let cli = Cli::new(dev.address());
    until_active(&cli, &old_key).await;
    ok(&cli, "create-table people 1").await;
    ok(&cli, "put people ada old").await;
    ok(&cli, "backup enable people").await;
    let restored = ok(&cli, "--output json restore people --to sound").await;
    let restored: Value = restored.parse().unwrap();
    assert_eq!(restored.get("warning"), None);
    let time = DateTime::from_timestamp_millis(restored["time_millis"].as_i64().unwrap());
    let time = time.unwrap().format("%FT%T%.3fZ").to_string();

    let new_key = create_key(&keys).await;
    until_active(&cli, &new_key).await;
    ok(&cli, "delete-table people --yes").await;
    eventually("the history has ended", WITHIN, || async {
        let listed = ok(&cli, "backup list").await;
        listed.contains("table-deleted").then_some(()).ok_or(listed)
    })
    .await;
    dev.terminate().await;
    fs::rename(path("old.keys"), &keys).unwrap();
    dev.start().await;

    let cli = Cli::new(dev.address());
    // Without the active key, the table could get no new history.
    let command = format!("restore people --at {time} --without-protection --output json");
    let output = cli.run(&command.split(' ').collect::<Vec<_>>()).await;
    let said = "warning: table people: the history may have ended before this time";
    assert!(
        output.code == 0 && output.stderr.contains(said),
        "{output:?}"
    );
    let warning = output.stdout.parse::<Value>().unwrap()["warning"].to_string();
    assert!(
        warning.contains("end.json") && warning.contains(&new_key),
        "{warning}"
    );
    assert_eq!(ok(&cli, "get people ada --consistent").await, "old");
}

#[tokio::test]
async fn a_key_in_place_of_its_file_is_not_repeated() {
    let secret = "ab".repeat(32);
    let file = format!("c/t/a/changes/00000000000001-{}.gz", "0".repeat(64));
    let directory = Directory::of_this_test();
    let store = format!("file://{}", directory.path().display());
    let words = [
        "backup",
        "cat",
        &file,
        "--backup-store",
        &store,
        "--backup-keys",
        &secret,
    ];
    let output = Output::of(binary(), &words).await;
    output.assert_failed(2, "looks like a key");
    assert!(!output.stderr.contains(&secret));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_commands_in_the_list_of_keys_free_a_leaked_key() {
    let directory = Directory::of_this_test();
    let keys = directory.path().join("backup.keys").display().to_string();
    let leaked = create_key(&keys).await;
    let mut dev = dev(&directory).with_variable("MINIDYNAMO_BACKUP_KEYS", &keys);
    dev.start().await;
    let cli = Cli::new(dev.address());
    until_active(&cli, &leaked).await;
    for table in ["people", "scratch"] {
        ok(&cli, &format!("create-table {table} 1")).await;
        ok(&cli, &format!("backup enable {table} --days 3")).await;
    }
    cli.ok(&["put", "people", ITEM_KEY, OLD_VALUE]).await;
    ok(&cli, "backup create people --name old").await;
    ok(&cli, "delete-table scratch --yes").await;
    until_active(&cli, &create_key(&keys).await).await;
    ok(&cli, "backup create people --name new").await;

    eventually("the leaked key is unused", WITHIN, || async {
        let list = ok(&cli, "backup key list").await;
        for command in list
            .lines()
            .filter_map(|it| it.strip_prefix("  minidynamo "))
        {
            ok(&cli, command).await;
        }
        let is_free = list.contains(&format!("{leaked}  unused"));
        is_free.then_some(()).ok_or(list)
    })
    .await;
    assert!(ok(&cli, "backup enable people").await.contains("3 days"));
    for (source, table) in [("--backup new", "new"), ("people", "latest")] {
        ok(&cli, &format!("restore {source} --to {table}")).await;
        let value = cli.ok(&["get", table, ITEM_KEY, "--consistent"]).await;
        assert_eq!(value, OLD_VALUE);
    }
    fails(&cli, "backup delete --path ../x", 2, "backup key list").await;
}
