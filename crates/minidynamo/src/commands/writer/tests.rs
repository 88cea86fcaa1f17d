mod attributes;
mod exports;
mod second_run;

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use flate2::write::GzEncoder;
use futures::FutureExt as _;
use items::{KeyAttribute, KeySchema, Kind};
use serde_json::{Value, json};

use super::expiry::Expiry;
use super::files::FileOptions;
use super::new_file::NewFile;
use super::plan::Plan;
use super::target::Target;
use super::*;

const METADATA: &str = r#""Metadata":{"TableId":{"S":"ours"},"TableName":{"S":"orders"},"View":{"S":"NEW_AND_OLD_IMAGES"}}"#;
const IMAGES: &str = r#","OldImage":{"a":{"N":"5"},"id":{"N":"1"}},"NewImage":{"id":{"N":"1"}}"#;

fn line() -> String {
    format!(r#"{{{METADATA},"Keys":{{"id":{{"N":"1"}}}}{IMAGES}}}"#)
}

fn target() -> Target {
    let partition = KeyAttribute {
        name: "id".into(),
        kind: Kind::N,
    };
    Target {
        name: "orders".into(),
        id: "ours".into(),
        schema: KeySchema {
            partition,
            sort: None,
        },
        expiry: Expiry::Attribute("a".into()),
        indexes: Vec::new(),
    }
}

/// An image from a text like `a=1 m.b=2`. `-` is none.
fn image(id: u32, text: &str) -> Option<Value> {
    let mut image = json!({ "id": { "N": id.to_string() } });
    for pair in text.split_whitespace() {
        let (path, number) = pair.split_once('=')?;
        match path.split_once('.') {
            Some((map, member)) => image[map]["M"][member] = json!({ "N": number }),
            None => image[path] = json!({ "N": number }),
        }
    }
    Some(image)
}

/// The line of an item with these [images](image).
fn change(id: u32, old: &str, new: &str) -> Value {
    let mut line: Value = serde_json::from_str(&format!("{{{METADATA}}}")).unwrap();
    line["Keys"] = image(id, "").unwrap();
    for (name, text) in [("OldImage", old), ("NewImage", new)] {
        if let Some(image) = image(id, text) {
            line[name] = image;
        }
    }
    line
}

fn text_of(lines: &[Value]) -> String {
    lines
        .iter()
        .map(Value::to_string)
        .collect::<Vec<_>>()
        .join("\n")
}

/// The table is empty.
fn read_plan(
    verb: Verb,
    inputs: &[PathBuf],
    target: &Target,
    options: &FileOptions,
) -> Result<Plan, Failure> {
    let plan = files::read_plan(verb, inputs, target, options, async |_| Ok(None));
    plan.now_or_never().unwrap()
}

fn read_path(path: &Path) -> Result<Plan, Failure> {
    read_plan(
        Verb::Undo,
        &[path.to_owned()],
        &target(),
        &FileOptions::default(),
    )
}

/// Empties the file after the first pass.
fn read_with(
    verb: Verb,
    content: impl AsRef<[u8]>,
    options: &FileOptions,
) -> Result<Plan, Failure> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, content).unwrap();
    let plan = read_plan(verb, &[file.path().to_owned()], &target(), options);
    fs::write(&file, "").unwrap();
    plan
}

fn read(content: impl AsRef<[u8]>, from_table: Option<&str>) -> Result<Plan, Failure> {
    let options = FileOptions {
        from_table: from_table.map(str::to_owned),
        ..FileOptions::default()
    };
    read_with(Verb::Undo, content, &options)
}

fn lines(plan: Result<Plan, Failure>) -> Vec<String> {
    plan.unwrap()
        .lines()
        .unwrap()
        .map(|it| it.unwrap().text)
        .collect()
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
    let marked = format!("\u{feff}{line}\r\n\r\n");
    for content in [
        marked.clone().into_bytes(),
        format!("{tree:#}\n").into_bytes(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        line.replace('5', "0.50e1").into_bytes(),
        gzip(&line),
    ] {
        assert_eq!(lines(read(content, None)), [line.as_str()]);
    }
}

#[test]
fn a_bad_line_is_refused_with_its_number_and_cause() {
    let with = |old: &str, new: &str| line().replacen(old, new, 1);
    let large = format!(r#""S":"{}""#, "x".repeat(model::limits::MAX_ITEM_BYTES));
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
        (with("View", "Other"), "its Metadata lacks View:"),
        (
            line().replace("Table", "Other"),
            "its Metadata lacks TableId, TableName:",
        ),
        (
            with(&format!("{METADATA},"), ""),
            "its Metadata lacks View, TableId, TableName:",
        ),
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
        (with(r#""N":"5""#, &large), "its item is larger than 400 KB"),
        (
            with("View", r#"Paths":{"L":[]},"View"#),
            "Paths in its Metadata must look like",
        ),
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
            plan.preview.summary().contains("delete 1 old image"),
            is_expired
        );
    }
    let plan = read(line().replace(r#""a""#, r#""\n\u001b""#), None).unwrap();
    assert!(plan.preview.summary().ends_with(r": \n\u{1b} 1"));
}

#[test]
fn undo_leaves_a_deleted_item_that_ttl_may_delete_again() {
    let past = crate::moment::now() / 1000 - 60;
    let known = Expiry::Attribute("a".into());
    for (verb, expiry, old, note) in [
        (Verb::Undo, &known, format!("a={past}"), Some("would")),
        (Verb::Undo, &known, format!("a={}", past + 3600), None),
        (Verb::Undo, &known, format!("b={past}"), None),
        (Verb::Undo, &Expiry::Off, format!("a={past}"), None),
        (
            Verb::Undo,
            &Expiry::Unknown,
            format!("b={past}"),
            Some("might"),
        ),
        (Verb::Undo, &Expiry::Unknown, "b=5".to_owned(), None),
        (Verb::Apply, &known, format!("a={past}"), None),
    ] {
        let mut target = target();
        target.expiry = expiry.clone();
        let mut preview = preview::Preview::new(verb, &target);
        let line = change(1, &old, "-").to_string();
        preview.add(&plan::read_line(&line, &target.schema).unwrap());
        let summary = preview.summary();
        let found = summary.split_once("this leaves 1 deleted item that TTL ");
        let word = found.and_then(|(_, rest)| rest.split(' ').next());
        assert_eq!(word, note, "{summary}");
        assert!(!summary.contains("warning"), "{summary}");
    }
}

#[test]
fn the_file_of_conflicts_is_private_and_replaces_no_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("left.jsonl");
    let prepare = |path: &Path| NewFile::prepare("orders", "conflicts", "--conflicts", Some(path));
    assert!(prepare(&path.join("below")).is_err());
    assert_eq!(prepare(&path).unwrap().finish(), Ok(None));
    let mut conflicts = prepare(&path).unwrap();
    fs::write(&path, "input").unwrap();
    assert_eq!(
        NewFile::refuse_existing("--conflicts", Some(&path))
            .unwrap_err()
            .exit,
        2
    );
    conflicts.add(&line()).unwrap();
    let written = conflicts.finish().unwrap().unwrap();
    assert_eq!(fs::read_to_string(&path).unwrap(), "input");
    assert_eq!(
        fs::metadata(&written).unwrap().permissions().mode() & 0o777,
        0o600
    );
    assert_eq!(lines(read_path(Path::new(&written))), [line()]);
}

#[test]
fn a_run_that_stops_early_leaves_no_file_of_conflicts() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("left.jsonl");
    let mut conflicts =
        NewFile::prepare("orders", "conflicts", "--conflicts", Some(&path)).unwrap();
    conflicts.add(&line()).unwrap();
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
    assert_eq!(conflicts.finish(), Ok(Some(path.display().to_string())));
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
}

#[test]
fn a_file_of_conflicts_that_was_cut_off_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("left.jsonl");
    let mut conflicts =
        NewFile::prepare("orders", "conflicts", "--conflicts", Some(&path)).unwrap();
    conflicts.add(&line()).unwrap();
    conflicts.add(&line().replace('1', "2")).unwrap();
    conflicts.finish().unwrap();
    let whole = fs::read_to_string(&path).unwrap();
    assert_eq!(lines(read(&whole, None)).len(), 2);
    assert_refused(read(whole.lines().next().unwrap(), None), "1 of 2 lines");
}

#[test]
fn apply_refuses_a_line_that_has_lost_its_new_image() {
    let mut line = change(1, "a=1", "-");
    line["Metadata"]["EventName"] = json!({ "S": "MODIFY" });
    let plan = read_with(Verb::Apply, line.to_string(), &FileOptions::default());
    assert_refused(plan, "it has lost its NewImage");
}

#[test]
fn a_list_that_lacks_lines_needs_partial() {
    let of_list = |id, length: u32| {
        let mut line = change(id, "a=1", "a=2");
        line["Metadata"]["LineCount"] = json!({ "N": length.to_string() });
        line
    };
    let partial = FileOptions {
        partial: true,
        ..FileOptions::default()
    };
    for (input, gap) in [
        (vec![of_list(1, 2), of_list(2, 2)], None),
        (vec![change(1, "a=1", "a=2")], None),
        (
            vec![of_list(1, 1), of_list(2, 3000)],
            Some("1 of 3,000 lines"),
        ),
        (
            vec![of_list(1, 2), of_list(2, 2), of_list(3, 2)],
            Some("3 of 4 lines"),
        ),
        (vec![], Some("the input is empty")),
    ] {
        for verb in [Verb::Undo, Verb::Apply] {
            let plan = read_with(verb, text_of(&input), &FileOptions::default());
            match gap {
                Some(gap) => assert_refused(plan, gap),
                None => assert_eq!(lines(plan).len(), input.len()),
            }
        }
        let plan = read_with(Verb::Undo, text_of(&input), &partial).unwrap();
        assert_eq!(plan.preview.counts.total(), input.len() as u64);
        assert!(plan.preview.summary().contains(gap.unwrap_or_default()));
        // A file of conflicts is a list of its own.
        assert!(!lines(Ok(plan)).concat().contains("LineCount"));
    }
}
