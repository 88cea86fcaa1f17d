//! Incremental exports as the input.

use items::EncodedItem;
use model::job::ExportOptions;
use transfer::changes::{BOTH_IMAGES, NEW_IMAGE};
use transfer::s3::{DataFile, SUMMARY};

use super::super::change::Change;
use super::super::held_back::is_back;
use super::super::journal::LineId;
use super::super::plan::read_line;
use super::super::progress::Progress;
use super::*;
use Direction::Forward;

/// Writes an export whose period is between these hours. Returns its folder.
fn export(bucket: &Path, hours: [u32; 2], view: &str, changes: &[Value]) -> PathBuf {
    let without_metadata = |line: &Value| {
        let mut line = line.clone();
        line["Metadata"] = json!({});
        line
    };
    let content = gzip(&text_of(
        &changes.iter().map(without_metadata).collect::<Vec<_>>(),
    ));
    let count = changes.len() as u64;
    let listed = DataFile::new(".", &ExportOptions::default(), &content, count);
    fs::create_dir_all(bucket.join("data")).unwrap();
    fs::write(bucket.join(&listed.data_file_s3_key), content).unwrap();
    let [from, to] = hours.map(|it| format!("2026-03-01T{it:02}:00:00.000Z"));
    let summary = json!({
        "tableArn": "table/orders", "tableId": "ours", "itemCount": count,
        "outputFormat": "DYNAMODB_JSON", "exportType": "INCREMENTAL_EXPORT", "outputView": view,
        "exportFromTime": from, "exportToTime": to,
    });
    let folder = tempfile::tempdir_in(bucket).unwrap().keep();
    fs::write(
        folder.join("manifest-files.json"),
        json!(listed).to_string(),
    )
    .unwrap();
    fs::write(folder.join(SUMMARY), summary.to_string()).unwrap();
    folder
}

fn apply(inputs: &[&PathBuf], overwrite: bool) -> Result<Plan, Failure> {
    let options = FileOptions {
        overwrite,
        ..FileOptions::default()
    };
    let inputs: Vec<_> = inputs.iter().copied().cloned().collect();
    read_plan(Verb::Apply, &inputs, &target(), &options)
}

/// The line that a key with these images gets, if its item is `present`.
fn folded(verb: Verb, images: &[&str], present: &str, options: &FileOptions) -> Option<Change> {
    let bucket = tempfile::tempdir().unwrap();
    let export = |(hour, pair): (u32, &[&str])| {
        let changes = [change(1, pair[0], pair[1])];
        export(bucket.path(), [hour, hour + 1], BOTH_IMAGES, &changes)
    };
    let mut inputs: Vec<_> = (1..).zip(images.windows(2)).map(export).collect();
    inputs.reverse();
    let read_item = async |_: &Change| Ok(item(present));
    let plan = files::read_plan(verb, &inputs, &target(), options, read_item).now_or_never();
    let plan = plan.unwrap().unwrap();
    plan.lines().unwrap().next().map(|it| it.unwrap().change)
}

fn item(text: &str) -> Option<EncodedItem> {
    let line = change(1, text, "-").to_string();
    read_line(&line, &target().schema).unwrap().old
}

#[test]
fn a_folded_line_starts_from_the_image_that_its_item_has() {
    let mut options = FileOptions::default();
    options.choice.whole_items = true;
    for (images, present, start) in [
        (&["a=1", "a=2", "a=3", "a=4"][..], "a=1", "a=1"),
        (&["a=1", "a=2", "a=3", "a=4"], "a=3", "a=3"),
        (&["a=1", "a=2", "a=3", "a=4"], "a=4", "a=1"),
        (&["a=1", "a=2", "a=3", "a=4"], "a=3 b=1", "a=3"),
        (&["a=0 n=1", "a=1 n=1", "a=0 n=2"], "a=1 n=1 b=9", "a=1 n=1"),
        (&["a=1", "a=2", "-"], "a=2 b=9", "a=2"),
        (&["a=1", "a=2", "-"], "b=9", "a=1"),
        (&["m.x=1", "m.x=2", ""], "m.x=2 m.y=9", "m.x=2"),
        (&["a=0", "a=1", "a=0"], "a=1", "a=1"),
        (&["a=0", "a=1", "a=0"], "a=7", "a=1"),
        (&["-", "a=1", "-"], "a=1", "a=1"),
        (&["-", "a=1", "-"], "a=7", "a=1"),
        (&["a=1", "-", "a=2"], "-", "-"),
    ] {
        let reversed: Vec<_> = images.iter().rev().copied().collect();
        let wanted = reversed[0];
        for (verb, images) in [(Verb::Apply, images), (Verb::Undo, &reversed)] {
            let line = folded(verb, images, present, &options).unwrap();
            let direction = verb.direction();
            let found =
                [line.expected(direction), line.wanted(direction)].map(Option::<&_>::cloned);
            assert_eq!(found, [start, wanted].map(item), "{images:?} {present}");

            // The journal knows it by its first and its last image.
            let ends = change(1, images[0], images[images.len() - 1]).to_string();
            let ends = read_line(&ends, &target().schema).unwrap();
            assert_eq!(LineId::of("ours", &line), LineId::of("ours", &ends));
        }
    }
    assert!(folded(Verb::Apply, &["a=1"; 3], "a=7", &options).is_none());
}

#[test]
fn by_attribute_each_path_starts_from_the_value_that_it_has() {
    let three = ["a=1 m.x=1 m.y=1", "a=2 m.x=2 m.y=2", "a=3 m.x=3 m.y=3"];
    for (named, images, present, start) in [
        (None, three, "a=2 m.x=1 m.y=2 m.z=9 b=9", "a=2 m.x=1 m.y=2"),
        (None, three, "a=9 m.x=2 m.y=9", "a=1 m.x=2 m.y=1"),
        (None, ["", "a=1", ""], "a=1 b=9", "a=1"),
        (Some("a"), ["-", "a=1", "a=2"], "a=1 b=9", "a=1"),
        (Some("a"), ["a=0", "a=1", "a=0 b=1"], "a=1", "a=1"),
    ] {
        let mut options = FileOptions::default();
        options.choice.attributes.extend(named.map(str::to_owned));
        options.choice.all_attributes = named.is_none();
        let line = folded(Verb::Apply, &images, present, &options).unwrap();
        assert_eq!(line.old, item(start), "{images:?} {present}");
    }

    // An attribute that came and went is not misspelt.
    let mut options = FileOptions::default();
    options.choice.attributes.push("a".to_owned());
    assert!(folded(Verb::Apply, &["", "a=1", "b=1"], "", &options).is_none());
}

/// `*` stands for `--all-attributes`, and nothing for no flag.
fn choosing(named: &str) -> FileOptions {
    let mut options = FileOptions::default();
    options.choice.all_attributes = named == "*";
    let named = named.split_whitespace().filter(|it| *it != "*");
    options.choice.attributes.extend(named.map(str::to_owned));
    options
}

#[test]
fn a_whole_item_that_equals_no_image_is_a_conflict_and_its_line_shows_what_is_left() {
    let images = ["-", "a=1 b=1", "a=2 b=2", "a=3 b=3"];
    for (named, present) in [("", "a=1 b=2"), ("*", "a=1 b=2"), ("*", "a=1 b=2 c=9")] {
        let line = folded(Verb::Apply, &images, present, &choosing(named)).unwrap();
        assert!(is_back(&line, Forward, item(present).as_ref()));
        let saved = |named| {
            let plan = read_with(Verb::Apply, line.line(), &choosing(named)).unwrap();
            plan.lines().unwrap().next().unwrap().unwrap().change
        };
        for whole in [&line, &saved("")] {
            assert_eq!(whole.paths, None);
            assert_ne!(whole.accepted(Forward), item(present).as_ref());
        }
        assert_eq!(saved("*").accepted(Forward), item("a=1 b=2").as_ref());
    }
}

#[test]
fn the_journal_knows_the_paths_of_a_folded_line_whatever_a_run_chooses() {
    let images = ["p=1 s=1", "a=1 p=2 s=2", "p=3 s=3"];
    let line = |named, present| folded(Verb::Apply, &images, present, &choosing(named)).unwrap();
    let finished = |line: &Change| {
        let mut progress = Progress::default();
        progress.finish(line, Forward);
        progress
    };
    let first = line("p", "a=1 p=2 s=2");
    let ends = change(1, images[0], images[2]).to_string();
    let mut of_0_7 = read_line(&ends, &target().schema).unwrap();
    of_0_7.paths.clone_from(&first.paths);
    for (earlier, named, present, is_held_back) in [
        (&first, "p", "p=2 s=2", true),
        (&first, "p s", "p=1 s=3", true),
        (&first, "*", "p=2 s=3", true),
        (&first, "", "p=1 s=1", true),
        (&first, "p s", "p=3 s=2", false),
        (&first, "a", "a=1 p=3 s=2", false),
        (&line("*", "p=1 s=1"), "*", "a=1 p=3 s=3", true),
        (&of_0_7, "p", "a=1 p=2 s=2", true),
    ] {
        let mut later = line(named, present);
        assert_eq!(LineId::of("ours", &later), LineId::of("ours", earlier));
        let mut progress = finished(earlier);
        progress.fit(&later, Forward);
        let part = progress.finished_part(&later, Forward);
        let found = part.is_some_and(|it| is_back(&it, Forward, item(present).as_ref()));
        assert_eq!(found, is_held_back, "{named}: {present}");
        assert!(is_held_back || progress.narrow(&mut later, Forward));
    }
}

#[test]
fn marks_that_may_stand_for_other_paths_stay_a_guess_until_a_run_finishes_those() {
    let images = ["p=1 s=1", "a=1 p=2 s=2", "p=3 s=3"];
    let line = |named| folded(Verb::Apply, &images, "p=1 s=7", &choosing(named)).unwrap();
    // 0.7.0 has marked only the paths in which the line's own images differ.
    for marks in [vec![Forward as u8, 0], vec![Forward as u8; 2]] {
        let mut progress = Progress {
            marks,
            ..Progress::default()
        };
        progress.fit(&line("s"), Forward);
        assert!(progress.is_guessed(Forward));
        assert!(progress.finished_part(&line("s"), Forward).is_some());
        for (named, is_guessed) in [("p", true), ("s", false)] {
            progress.finish(&line(named), Forward);
            progress.fit(&line("s"), Forward);
            assert_eq!(progress.is_guessed(Forward), is_guessed, "{named}");
        }
    }

    // A line with too many parts has a single mark.
    for (named, is_guessed) in [("p", true), ("*", false), ("", false)] {
        let mut line = line(named);
        line.pin_parts(&[]);
        let mut progress = Progress::default();
        progress.finish(&line, Forward);
        progress.fit(&line, Forward);
        assert!(progress.is_finished(Forward));
        assert_eq!(progress.is_guessed(Forward), is_guessed, "{named}");
    }
}

#[test]
fn each_of_several_exports_has_a_key_once() {
    let bucket = tempfile::tempdir().unwrap();
    let export = |hours, changes: &[Value]| export(bucket.path(), hours, BOTH_IMAGES, changes);
    let first = export([1, 2], &[change(1, "a=1", "a=2")]);
    let second = export([2, 3], &[change(2, "-", "a=1"), change(3, "-", "-")]);
    assert_eq!(lines(apply(&[&first, &second], false)).len(), 2);
    let twice = export([2, 3], &[change(1, "a=2", "a=3"), change(1, "a=3", "a=4")]);
    assert_refused(apply(&[&first, &twice], false), "occurs twice");
}

#[test]
fn exports_must_follow_each_other() {
    let bucket = tempfile::tempdir().unwrap();
    let export = |hours, view| export(bucket.path(), hours, view, &[change(1, "-", "a=1")]);
    let first = export([1, 3], BOTH_IMAGES);
    let foreign = export([3, 4], BOTH_IMAGES);
    let summary = fs::read_to_string(foreign.join(SUMMARY)).unwrap();
    fs::write(foreign.join(SUMMARY), summary.replace("ours", "theirs")).unwrap();
    for (second, cause) in [
        (
            export([4, 5], BOTH_IMAGES),
            "add an export from 2026-03-01 03:00:00.000 UTC",
        ),
        (export([2, 5], BOTH_IMAGES), "overlap"),
        (first.clone(), "overlap"),
        (export([3, 4], NEW_IMAGE), "different views"),
        (foreign, "different tables"),
        (bucket.path().join("lines.jsonl"), "names no period"),
    ] {
        assert_refused(apply(&[&second, &first], true), cause);
    }
}

#[test]
fn without_old_images_only_whole_items_are_overwritten() {
    let bucket = tempfile::tempdir().unwrap();
    let changes = [change(1, "-", "a=1"), change(2, "-", "-")];
    let folder = export(bucket.path(), [1, 2], NEW_IMAGE, &changes);
    assert_refused(apply(&[&folder], false), "add --overwrite");
    let plan = apply(&[&folder], true).unwrap();
    assert_eq!(
        plan.preview.counts.to_string(),
        "0 inserts, 1 update, 1 delete"
    );

    // Its lines keep their view in a file of conflicts.
    let saved = lines(Ok(plan)).join("\n");
    assert_refused(read(&saved, None), "no old images");
    let mut options = FileOptions {
        overwrite: true,
        ..FileOptions::default()
    };
    assert_eq!(lines(read_with(Verb::Apply, &saved, &options)).len(), 2);
    options.choice.all_attributes = true;
    assert_refused(read_with(Verb::Apply, &saved, &options), "only whole items");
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
    assert_refused(read_path(&folder), "no manifest-summary.json");
    assert_refused(read_path(&data), "its Metadata lacks View");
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
        assert_refused(read_path(&folder), cause);
    }
    fs::write(folder.join(SUMMARY), summary).unwrap();
    assert_eq!(lines(read_path(&folder)), [line()]);
    assert_eq!(lines(read_path(&folder.join(SUMMARY))), [line()]);
    let imported = transfer::Input::find(std::slice::from_ref(&folder));
    assert!(imported.unwrap_err().message.contains("minidynamo apply"));
    for (content, cause) in [(gzip(&line()), "checksum"), (Vec::new(), "it has 0 items")] {
        fs::write(&data, content).unwrap();
        assert_refused(read_path(&folder), cause);
    }
    fs::remove_file(&data).unwrap();
    assert_refused(read_path(&folder), "is missing");
}
