use std::fs;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use flate2::write::GzEncoder;
use items::{KeyAttribute, KeySchema, Kind};
use model::job::ExportOptions;
use serde_json::Value;
use transfer::s3::{DataFile, SUMMARY};

use super::*;

const METADATA: &str = r#""Metadata":{"TableId":{"S":"ours"},"TableName":{"S":"orders"},"View":{"S":"NEW_AND_OLD_IMAGES"}}"#;
const IMAGES: &str = r#","OldImage":{"a":{"N":"5"},"id":{"N":"1"}},"NewImage":{"id":{"N":"1"}}"#;

fn line() -> String {
    format!(r#"{{{METADATA},"Keys":{{"id":{{"N":"1"}}}}{IMAGES}}}"#)
}

fn read_path(path: &Path, from_table: Option<&str>) -> Result<Plan, Failure> {
    let partition = KeyAttribute {
        name: "id".into(),
        kind: Kind::N,
    };
    let target = Target {
        id: "ours".into(),
        schema: KeySchema {
            partition,
            sort: None,
        },
        expiry: Some("a".into()),
    };
    Plan::read(path, &target, from_table)
}

/// Empties the file after the first pass.
fn read(content: impl AsRef<[u8]>, from_table: Option<&str>) -> Result<Plan, Failure> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, content).unwrap();
    let plan = read_path(file.path(), from_table);
    fs::write(&file, "").unwrap();
    plan
}

fn lines(plan: Result<Plan, Failure>) -> Vec<String> {
    plan.unwrap().lines().unwrap().map(Result::unwrap).collect()
}

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

#[track_caller]
fn assert_refused(plan: Result<Plan, Failure>, words: &str) {
    let failure = plan.unwrap_err();
    assert!(
        failure.exit == 2 && failure.message.contains(words),
        "{words}: {failure:?}"
    );
}

#[test]
fn each_form_of_a_file_gives_the_same_lines() {
    let line = line();
    let tree: Value = serde_json::from_str(&line).unwrap();
    for content in [
        format!("\u{feff}{line}\r\n\r\n").into_bytes(),
        format!("{tree:#}\n").into_bytes(),
        line.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        line.replace('5', "0.50e1").into_bytes(),
        gzip(&line),
    ] {
        assert_eq!(lines(read(content, None)), [line.as_str()]);
    }
    assert!(lines(read("", None)).is_empty());
}

#[test]
fn a_bad_line_is_refused_with_its_number_and_cause() {
    let with = |old, new| line().replacen(old, new, 1);
    for (bad, cause) in [
        (line()[..120].to_owned(), "this is no JSON"),
        ("text".into(), "this is no JSON object"),
        (format!("[{}]", line()), "this is an array"),
        ("$ion_1_0 {Record:{}}".into(), "Ion is not supported"),
        (r#"{"Item":{}}"#.into(), "it has no Keys"),
        (
            with("NEW_AND_OLD_IMAGES", "NEW_IMAGE"),
            "the view `NEW_IMAGE`",
        ),
        (with("View", "Other"), "its Metadata names no View"),
        (with("TableId", "Other"), "its Metadata has no TableId"),
        (with("ours", "theirs"), "it is from another table"),
        (with("OldImage", "oldImage"), "`oldImage` is unknown"),
        (with("OldImage", "NewImage"), "it has NewImage twice"),
        (with(IMAGES, ""), "it has neither"),
        (
            with(IMAGES, r#","OldImage":null"#)
                .replace("View", r#"EventName":{"S":"MODIFY"},"View"#),
            "it has lost its OldImage",
        ),
        (with(r#""id""#, r#""other""#), "Keys: "),
        (with(r#""N""#, r#""S""#), "Keys: "),
        (
            with(r#""id""#, r#""b":{"S":""},"id""#),
            "Keys has an attribute",
        ),
        (with("1", "3"), "OldImage has another key"),
        (with("5", "five"), "OldImage: "),
        (
            line().replace('1', "2.0"),
            r#"the key {"id":{"N":"2"}} occurs twice"#,
        ),
    ] {
        let content = format!("{}\n{bad}", line().replace('1', "2"));
        assert_refused(read(content, None), &format!("line 2: {cause}"));
    }
    assert_refused(read(&gzip(&line())[..40], None), "cut off");
}

#[test]
fn the_lines_of_another_table_need_its_name() {
    let foreign = line().replace("ours", "theirs");
    assert_refused(read(&foreign, Some("people")), "--from-table orders");
    assert_eq!(lines(read(&foreign, Some("orders"))), [foreign]);
}

#[test]
fn the_summary_counts_what_ttl_will_delete_and_escapes_names() {
    let now = crate::moment::now() / 1000;
    for (time, is_expired) in [(now - 60, true), (now + 3600, false), (5, false)] {
        let plan = read(line().replace('5', &time.to_string()), None).unwrap();
        assert_eq!(
            plan.summary("orders").contains("delete 1 old image"),
            is_expired
        );
    }
    let plan = read(line().replace(r#""a""#, r#""\n\u001b""#), None).unwrap();
    assert!(plan.summary("orders").ends_with(r": \n\u{1b}"));
}

#[test]
fn an_export_is_read_only_through_its_manifests() {
    let bucket = tempfile::tempdir().unwrap();
    let folder = bucket.path().join("export");
    let content = gzip(&line().replace(METADATA, r#""Metadata":{}"#));
    let listed = DataFile::new(".", &ExportOptions::default(), &content, 1);
    let data = bucket.path().join(&listed.data_file_s3_key);
    fs::create_dir(&folder).unwrap();
    fs::create_dir(bucket.path().join("data")).unwrap();
    fs::write(&data, content).unwrap();
    fs::write(data.with_file_name("unlisted.json.gz"), "text").unwrap();
    fs::write(
        folder.join("manifest-files.json"),
        json!(listed).to_string(),
    )
    .unwrap();
    assert_refused(read_path(&folder, None), "no manifest-summary.json");
    assert_refused(read_path(&data, None), "names no View");
    let summary = r#"{"tableArn":"table/orders","tableId":"ours","itemCount":1,"outputFormat":"DYNAMODB_JSON",
        "exportType":"INCREMENTAL_EXPORT","outputView":"NEW_AND_OLD_IMAGES"}"#;
    for (old, new, cause) in [
        ("INCREMENTAL", "FULL", "a full export"),
        ("DYNAMODB_JSON", "ION", "Ion"),
        ("NEW_AND_OLD_IMAGES", "NEW_IMAGE", "no old images"),
        ("outputView", "other", "no outputView"),
        ("ours", "theirs", "--from-table orders"),
        ("1", "2", "counts 2 items"),
    ] {
        fs::write(folder.join(SUMMARY), summary.replace(old, new)).unwrap();
        assert_refused(read_path(&folder, None), cause);
    }
    fs::write(folder.join(SUMMARY), summary).unwrap();
    assert_eq!(lines(read_path(&folder, None)), [line()]);
    assert_eq!(lines(read_path(&folder.join(SUMMARY), None)), [line()]);
    let imported = transfer::Input::find(std::slice::from_ref(&folder));
    assert!(imported.unwrap_err().message.contains("incremental"));
    for (content, cause) in [(gzip(&line()), "checksum"), (Vec::new(), "it has 0 items")] {
        fs::write(&data, content).unwrap();
        assert_refused(read_path(&folder, None), cause);
    }
    fs::remove_file(&data).unwrap();
    assert_refused(read_path(&folder, None), "is missing");
}

#[test]
fn the_file_of_conflicts_is_private_and_replaces_no_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("left.jsonl");
    let prepare = |path: &Path| Conflicts::prepare("orders", Some(path), false);
    assert!(prepare(&path.join("below")).is_err());
    assert_eq!(prepare(&path).unwrap().finish(), Ok(None));
    let mut conflicts = prepare(&path).unwrap();
    fs::write(&path, "input").unwrap();
    assert_eq!(prepare(&path).unwrap_err().exit, 2);
    conflicts.add(&line()).unwrap();
    let written = conflicts.finish().unwrap().unwrap();
    assert_eq!(fs::read_to_string(&path).unwrap(), "input");
    assert_eq!(
        fs::metadata(&written).unwrap().permissions().mode() & 0o777,
        0o600
    );
    assert_eq!(lines(read_path(Path::new(&written), None)), [line()]);
}
