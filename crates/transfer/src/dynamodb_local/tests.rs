use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use serde_json::json;
use tempfile::TempDir;

use super::*;
use crate::{Definition, Input, Item, Schema, Sink};

#[derive(Default)]
struct Found {
    /// The tables that are already there.
    existing: BTreeMap<String, Definition>,
    definitions: BTreeMap<String, Definition>,
    /// Each with its table before it.
    items: Vec<String>,
    warnings: Vec<String>,
}

impl Sink for Found {
    fn define(&mut self, _: &str, _: Definition, _: Place) -> Result<(), String> {
        Err("the definitions come together".to_owned())
    }

    fn application(&mut self, application: Application) -> Result<(), String> {
        let tables = application.tables.into_iter();
        self.definitions.extend(tables.map(|it| (it.0, it.1)));
        Ok(())
    }

    fn item(&mut self, table: &str, item: Item, _: Place) -> Result<(), String> {
        self.items.push(format!("{table} {}", item.json));
        Ok(())
    }

    fn schema(&mut self, _: &str) -> Result<Schema, String> {
        Err("only CSV needs it".to_owned())
    }

    fn existing(&mut self, table: &str) -> Result<Option<Schema>, String> {
        Ok(self.existing.get(table).map(|it| Schema::of(&it.table)))
    }

    fn warn(&mut self, warning: String) {
        self.warnings.push(warning);
    }
}

struct Sample {
    folder: TempDir,
    path: PathBuf,
}

impl Sample {
    fn changed_by(sql: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file:a?b.db");
        let database = Connection::open(&path).unwrap();
        database.execute_batch("PRAGMA synchronous = OFF").unwrap();
        database.execute_batch(include_str!("sample.sql")).unwrap();
        database.execute_batch(sql).unwrap();
        Self { folder, path }
    }

    fn files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let paths = fs::read_dir(&self.folder).unwrap();
        let paths = paths.map(|it| it.unwrap().path());
        paths
            .map(|it| (it.clone(), fs::read(it).unwrap()))
            .collect()
    }

    /// Reads its folder, which must not change.
    fn read(&self, options: &Options) -> Found {
        let before = self.files();
        let mut found = Found::default();
        let input = Input::find(&[self.folder.path().to_owned()]).unwrap();
        input.read(options, &mut found).unwrap();
        assert!(self.files() == before);
        found
    }

    /// Reads it into a sink that has these tables. After a refusal, the sink must have got nothing.
    fn read_into(
        &self,
        existing: &BTreeMap<String, Definition>,
        options: &Options,
    ) -> Result<Found, String> {
        let mut found = Found {
            existing: existing.clone(),
            ..Found::default()
        };
        match Input::of_dynamodb_local(self.path.clone()).read(options, &mut found) {
            Ok(()) => Ok(found),
            Err(error) => {
                assert!(found.definitions.is_empty() && found.items.is_empty());
                assert!(error.is_checked_first && error.message.contains("a?b.db: "));
                Err(error.message)
            }
        }
    }

    fn refusal(&self) -> String {
        let read = self.read_into(&BTreeMap::new(), &Options::default());
        read.err().unwrap()
    }

    /// What a writer leaves that dies after these statements.
    fn left_by(sql: &str) -> Self {
        let live = Self::changed_by("");
        let writer = Connection::open(&live.path).unwrap();
        writer.execute_batch(sql).unwrap();
        let dead = Self::changed_by("");
        for (path, content) in live.files() {
            fs::write(dead.folder.path().join(path.file_name().unwrap()), content).unwrap();
        }
        dead
    }
}

fn skipping_invalid() -> Options {
    Options {
        skips_invalid_items: true,
        ..Options::default()
    }
}

fn session(json: &str) -> String {
    format!("INSERT INTO sessions VALUES (hex(randomblob(8)), '{json}');")
}

#[test]
fn tables_arrive_with_their_settings_and_items() {
    let found = Sample::changed_by("").read(&Options::default());
    let orders = &found.definitions["orders"];
    let keys = json!([
        {"AttributeName": "shop", "KeyType": "HASH"},
        {"AttributeName": "number", "KeyType": "RANGE"},
    ]);
    for (pointer, expected) in [
        ("/KeySchema", keys),
        ("/LocalSecondaryIndexes/0/IndexName", json!("by-day")),
        ("/GlobalSecondaryIndexes/0/IndexName", json!("by-buyer")),
        ("/ProvisionedThroughput/ReadCapacityUnits", json!(7)),
        ("/StreamSpecification/StreamViewType", json!("NEW_IMAGE")),
        ("/DeletionProtectionEnabled", json!(false)),
    ] {
        assert_eq!(orders.table.pointer(pointer), Some(&expected));
    }
    let sessions = &found.definitions["sessions"];
    assert_eq!(sessions.expiry.as_deref(), Some("until"));
    assert_eq!(sessions.table["DeletionProtectionEnabled"], true);
    assert_eq!(sessions.table.get("StreamSpecification"), None);
    assert_eq!(sessions.table.get("ProvisionedThroughput"), None);
    assert_eq!(
        found.items,
        [
            r#"orders {"shop":{"S":"north"},"number":{"N":"1"},"buyer":{"S":"Åse"},"seal":{"BS":["AP8Q"]}}"#,
            r#"orders {"shop":{"S":"north"},"number":{"N":"2"},"buyer":{"N":"5"},"day":{"S":"monday"}}"#,
            r#"sessions {"id":{"S":"a"},"until":{"N":"9000000000"}}"#,
        ]
    );
    assert_eq!(found.warnings, [""; 0]);
}

#[test]
fn a_deleted_index_stays_deleted() {
    let sample = Sample::changed_by(
        r#"UPDATE dm SET TableInfo = replace(TableInfo, ', "by-buyer": []', '')"#,
    );
    let table = &sample.read(&Options::default()).definitions["orders"].table;
    assert_eq!(table["GlobalSecondaryIndexes"], json!([]));
    assert!(!table.to_string().contains("buyer"), "{table}");
}

#[test]
fn a_name_selects_a_table_and_each_item_counts_as_a_line() {
    let sample = Sample::changed_by(&session(r#"{"id":{"S":""}}"#));
    let found = sample.read(&Options {
        table: Some("orders".to_owned()),
        skip: 1,
        ..Options::default()
    });
    assert!(found.definitions.keys().eq(["orders"]));
    assert!(matches!(&found.items[..], [only] if only.contains("monday")));
}

#[test]
fn an_item_that_dynamodb_refuses_stops_the_copy_or_is_named_and_left_out() {
    let of_index = r#"INSERT INTO orders VALUES ('x', 3, '{"shop":{"S":"x"},"number":{"N":"3"},"day":{"N":"1"}}')"#;
    for (sql, expected) in [
        (
            session(r#"{"tags":{"SS":[]},"id":{"S":"b"}}"#),
            [r#"table sessions, item {"id":{"S":"b"}}"#, "can't be empty"],
        ),
        (
            session(r#"{"id":"b"}"#),
            [r#"item {"id":"b"}"#, "no value with one type"],
        ),
        (
            of_index.to_owned(),
            [
                r#"{"shop":{"S":"x"},"number":{"N":"3"}}"#,
                "`day` has the type N",
            ],
        ),
    ] {
        let sample = Sample::changed_by(&sql);
        let refusal = sample.refusal();
        assert!(refusal.ends_with("add --skip-invalid-items"), "{refusal}");
        let found = sample.read(&skipping_invalid());
        assert_eq!((found.items.len(), found.warnings.len()), (3, 1));
        for message in [&refusal, &found.warnings[0]] {
            assert!(expected.iter().all(|it| message.contains(it)), "{message}");
        }
    }
}

#[test]
fn an_item_that_an_existing_index_refuses_is_found_before_any_write() {
    let long = "x".repeat(1500);
    let two_long_parts = format!(
        r#"UPDATE orders SET ObjectJSON = '{{"shop":{{"S":"north"}},"number":{{"N":"2"}},"buyer":{{"S":"{long}"}},"town":{{"S":"{long}"}}}}' WHERE rangeKey = 2"#
    );
    let mut copied = Sample::changed_by("").read(&Options::default()).definitions;
    let orders = &mut copied.get_mut("orders").unwrap().table;
    let attributes = orders["AttributeDefinitions"].as_array_mut().unwrap();
    attributes.push(json!({"AttributeName": "town", "AttributeType": "S"}));
    let key = &mut orders["GlobalSecondaryIndexes"][0]["KeySchema"];
    let key = key.as_array_mut().unwrap();
    key.push(json!({"AttributeName": "town", "KeyType": "HASH"}));
    for (sql, problem) in [
        ("", "`buyer` has the type N"),
        (&two_long_parts, "`town` must have 1 to 548 bytes"),
    ] {
        let sample = Sample::changed_by(sql);
        let refusal = sample.read_into(&copied, &Options::default()).err();
        let refusal = refusal.unwrap();
        assert!(refusal.ends_with("add --skip-invalid-items"), "{refusal}");
        let found = sample.read_into(&copied, &skipping_invalid()).unwrap();
        assert_eq!((found.items.len(), found.warnings.len()), (2, 1));
        for message in [&refusal, &found.warnings[0]] {
            let item = r#"{"shop":{"S":"north"},"number":{"N":"2"}}"#;
            for part in [item, "the existing table orders", problem] {
                assert!(message.contains(part), "{message}");
            }
        }
    }
}

#[test]
fn an_existing_table_with_other_keys_is_refused_as_a_whole() {
    let sample = Sample::changed_by("");
    let copied = sample.read(&Options::default()).definitions;
    let without_sort_key = json!([{"AttributeName": "shop", "KeyType": "HASH"}]);
    for (pointer, value) in [
        ("/AttributeDefinitions/0/AttributeType", json!("N")),
        ("/AttributeDefinitions/3/AttributeType", json!("N")),
        ("/KeySchema", without_sort_key),
    ] {
        let mut existing = copied.clone();
        let orders = &mut existing.get_mut("orders").unwrap().table;
        *orders.pointer_mut(pointer).unwrap() = value;
        let refusal = sample.read_into(&existing, &skipping_invalid()).err();
        assert!(refusal.unwrap().contains("table orders has other keys"));
    }
}

#[test]
fn a_run_continues_behind_an_item_that_the_new_index_would_refuse() {
    let sample = Sample::changed_by("");
    let copied = sample.read(&Options::default()).definitions;
    let continued = |skip| {
        let options = Options {
            skip,
            ..Options::default()
        };
        sample.read_into(&copied, &options)
    };
    assert!(continued(1).is_err());
    let found = continued(2).unwrap();
    assert!(matches!(&found.items[..], [only] if only.starts_with("sessions")));
}

#[test]
fn what_ttl_deletes_and_what_has_no_definition_are_named() {
    let expiring = |id: &str, time: &str| {
        session(&format!(
            r#"{{"id":{{"S":"{id}"}},"until":{{"N":"' || {time} || '"}}}}"#
        ))
    };
    let sql = [
        expiring("past", "(unixepoch() - 60)"),
        expiring("ancient", "1000"),
        "DELETE FROM dm WHERE TableName = 'orders'".to_owned(),
    ];
    let found = Sample::changed_by(&sql.concat()).read(&Options::default());
    let [orders, sessions] = &found.warnings[..] else {
        panic!("{:?}", found.warnings);
    };
    assert!(orders.contains("`orders` has no definition"), "{orders}");
    assert!(
        sessions.contains("will delete 1 of its 3 items"),
        "{sessions}"
    );
}

#[test]
fn a_strange_database_is_refused_with_the_cause() {
    let endless = "DROP TABLE sessions; CREATE VIEW sessions AS WITH RECURSIVE \
                   n(ObjectJSON) AS (SELECT '{}' UNION ALL SELECT * FROM n) SELECT * FROM n";
    for (sql, cause) in [
        ("UPDATE cf SET version = 'v9'", "version `v9` is unknown"),
        ("DELETE FROM cf", "version is unknown"),
        ("DROP TABLE cf; DROP TABLE dm", "not one of DynamoDB Local"),
        ("DROP TABLE sessions", "no such table: sessions"),
        ("UPDATE dm SET TableInfo = '{'", "`orders`: the definition"),
        ("UPDATE dm SET TableInfo = '[]'", "has no key"),
        ("UPDATE dm SET BillingMode = 2", "billing mode 2"),
        (&session("{"), "row 2 of table sessions is no JSON"),
        (endless, "view"),
        ("ALTER TABLE dm ADD x AS (1 + 1)", "a generated column"),
        ("CREATE INDEX i ON cf (hex(version))", "on an expression"),
        ("CREATE INDEX i ON cf (version) WHERE version", "a partial"),
        ("CREATE VIRTUAL TABLE v USING fts5(a)", "a virtual table"),
    ] {
        let refusal = Sample::changed_by(sql).refusal();
        assert!(refusal.contains(cause), "{sql}: {refusal}");
    }
}

#[test]
fn a_cut_file_or_a_lost_page_is_refused() {
    let sample = Sample::changed_by("");
    let whole = fs::read(&sample.path).unwrap();
    for length in [0, 10, 100, 1024, whole.len() - 1024, whole.len() - 1] {
        fs::write(&sample.path, &whole[..length]).unwrap();
        assert!(sample.refusal().contains("cut off"), "{length}");
    }
    for start in (1024..whole.len()).step_by(1024) {
        let mut damaged = whole.clone();
        damaged[start..start + 1024].fill(0);
        fs::write(&sample.path, damaged).unwrap();
        let refusal = sample.refusal();
        assert!(refusal.contains("damaged"), "{start}: {refusal}");
    }
    fs::write(&sample.path, "a pointer of Git LFS").unwrap();
    assert!(sample.refusal().contains("no SQLite database"));
}

#[test]
fn only_committed_writes_of_a_dead_writer_count() {
    let committed = session(r#"{"id":{"S":"b"}}"#);
    // A small cache makes SQLite write the open transaction to the disk.
    let open = "PRAGMA cache_size = 1; BEGIN; DELETE FROM orders; \
                INSERT INTO cf VALUES (zeroblob(500000)); DELETE FROM sessions";
    for (mode, ending) in [("DELETE", "-journal"), ("WAL", "-wal")] {
        let sample = Sample::left_by(&format!("PRAGMA journal_mode = {mode}; {committed} {open}"));
        let is_log = |path: &PathBuf| path.to_string_lossy().ends_with(ending);
        assert!(sample.files().keys().any(is_log));
        assert_eq!(sample.read(&Options::default()).items.len(), 4, "{mode}");
    }
    let closed = Sample::changed_by("PRAGMA journal_mode = WAL");
    assert_eq!(closed.read(&Options::default()).items.len(), 3);
}

#[test]
fn the_checksum_covers_a_write_ahead_log() {
    let sample = Sample::changed_by("PRAGMA journal_mode = WAL");
    let before = checksum(&sample.path).unwrap();
    let writer = Connection::open(&sample.path).unwrap();
    writer.execute_batch("SELECT * FROM cf").unwrap();
    assert_eq!(checksum(&sample.path).unwrap(), before);
    writer.execute_batch("DELETE FROM orders").unwrap();
    assert_ne!(checksum(&sample.path).unwrap(), before);
}
