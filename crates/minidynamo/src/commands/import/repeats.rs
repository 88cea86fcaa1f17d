//! Finds the keys that an input has more than once, in bounded memory.
//!
//! A row for each item goes into a temporary database of SQLite. That stays in memory while it is
//! small, and then moves to a private file without a name. One sort of the keys' hashes finds the
//! repeated ones. The import then writes only the last item of each key, so it needs to replace
//! nothing.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rusqlite::{Connection, OptionalExtension as _, params};
use transfer::{Place, Schema};

use super::batches::Batch;
use crate::failure::Failure;

/// The cache has 32 MiB, and a sort takes as much again.
const CREATE: &str = "
    PRAGMA journal_mode = OFF;
    PRAGMA cache_size = -32768;
    CREATE TABLE items (number INTEGER PRIMARY KEY, hash, key, digest, part, line, label);
    CREATE TABLE parts (number INTEGER PRIMARY KEY, target, file, seed);
    CREATE TABLE repeated (hash INTEGER PRIMARY KEY);
    CREATE TABLE earlier (number INTEGER PRIMARY KEY, next, differs);
    BEGIN";
const FIND_HASHES: &str =
    "INSERT INTO repeated SELECT hash FROM items GROUP BY hash HAVING count(*) > 1";
/// Pairs each item with the next one of its key. The items of different seeds may differ.
const FIND_PAIRS: &str = "
    INSERT INTO earlier SELECT * FROM (
        SELECT items.number, lead(items.number) OVER same AS next,
            digest != lead(digest) OVER same AND seed IS lead(seed) OVER same
        FROM items JOIN parts ON parts.number = part
        WHERE hash IN repeated
        WINDOW same AS (PARTITION BY target, key ORDER BY items.number)
    ) WHERE next IS NOT NULL ORDER BY 1";

/// About how much an item takes, without its key.
const ROW_BYTES: usize = 64;

/// The keys of an input.
pub(super) struct Ledger {
    database: Connection,
    /// The paths of `--seed`, if these are the input.
    seeds: Vec<PathBuf>,
    /// The table and the file of the latest item. Items in a row that share them are a part.
    part: Option<Part>,
    added: Tally,
    /// What the second reading has passed.
    passed: Tally,
    has_repeats: bool,
}

struct Part {
    number: i64,
    table: String,
    file: Arc<str>,
}

/// Tells whether two readings have given the same items.
#[derive(Default)]
struct Tally {
    items: i64,
    checksum: crc32fast::Hasher,
}

impl Tally {
    fn add(&mut self, batch: &Batch) {
        for entry in &batch.entries {
            self.items += 1;
            self.checksum.update(entry.item.json.as_bytes());
        }
    }
}

/// The items whose key comes again with other content.
pub(super) struct Repeats {
    pub(super) count: usize,
    /// Names the key and the places of the first one.
    pub(super) example: String,
}

impl Repeats {
    pub(super) fn loss(&self) -> String {
        let items = super::count(self.count);
        format!("{}. Repeated keys lose {items} in all", self.example)
    }
}

impl Ledger {
    pub(super) fn new(seeds: Vec<PathBuf>) -> Result<Self, Failure> {
        Self::in_database(Connection::open("").map_err(unusable)?, seeds)
    }

    /// A ledger for a server, which must leave no keys in files. Its user bounds its memory.
    pub(super) fn in_memory() -> Result<Self, Failure> {
        let database = Connection::open_in_memory().map_err(unusable)?;
        let sorts_in_memory = database.execute_batch("PRAGMA temp_store = MEMORY");
        sorts_in_memory.map_err(unusable)?;
        Self::in_database(database, Vec::new())
    }

    /// About how much the rows of a batch and their sorts take.
    pub(super) fn bytes_for(batch: &Batch) -> usize {
        let rows = batch.entries.iter();
        rows.map(|entry| ROW_BYTES + 2 * entry.key.len()).sum()
    }

    fn in_database(database: Connection, seeds: Vec<PathBuf>) -> Result<Self, Failure> {
        database.execute_batch(CREATE).map_err(unusable)?;
        Ok(Self {
            database,
            seeds,
            part: None,
            added: Tally::default(),
            passed: Tally::default(),
            has_repeats: false,
        })
    }

    /// Notes the next items of the input.
    pub(super) fn add(&mut self, batch: &Batch) -> Result<(), Failure> {
        self.insert(batch).map_err(unusable)?;
        self.added.add(batch);
        Ok(())
    }

    fn insert(&mut self, batch: &Batch) -> rusqlite::Result<()> {
        let mut insert =
            (self.database).prepare_cached("INSERT INTO items VALUES (?, ?, ?, ?, ?, ?, ?)")?;
        for (number, entry) in (self.added.items..).zip(&batch.entries) {
            let Place {
                file, line, label, ..
            } = &entry.place;
            self.part
                .take_if(|it| it.table != batch.table || it.file != *file);
            if self.part.is_none() {
                let has_file = |seed: &PathBuf| Path::new(&**file).starts_with(seed);
                let seed = self.seeds.iter().rposition(has_file);
                let seed = seed.and_then(|it| i64::try_from(it).ok());
                let row = params![number, batch.table, &**file, seed];
                (self.database).execute("INSERT INTO parts VALUES (?, ?, ?, ?)", row)?;
                self.part = Some(Part {
                    number,
                    table: batch.table.clone(),
                    file: Arc::clone(file),
                });
            }
            insert.execute(params![
                number,
                entry.key_hash.cast_signed(),
                entry.key,
                entry.item.digest().cast_signed(),
                self.part.as_ref().map(|it| it.number),
                line.cast_signed(),
                label,
            ])?;
        }
        Ok(())
    }

    /// Compares the items. Call it once, after the last [`add`](Self::add).
    pub(super) fn compare(&mut self) -> Result<Option<Repeats>, Failure> {
        self.find_repeats().map_err(unusable)
    }

    fn find_repeats(&mut self) -> rusqlite::Result<Option<Repeats>> {
        let database = &self.database;
        self.has_repeats =
            database.execute(FIND_HASHES, [])? > 0 && database.execute(FIND_PAIRS, [])? > 0;
        let query = "SELECT number, next, (SELECT count(*) FROM earlier WHERE differs)
            FROM earlier WHERE differs ORDER BY number LIMIT 1";
        let first = database.query_row(query, [], |row| <(i64, i64, i64)>::try_from(row));
        let Some((number, next, count)) = first.optional()? else {
            return Ok(None);
        };
        let earlier = self.item(number)?;
        let later = self.item(next)?;
        let example = format!(
            "{}: the key {} of table {} is also in {}, with other content",
            later.place,
            Schema::show_key(&later.key),
            later.table.escape_debug(),
            earlier.place
        );
        Ok(Some(Repeats {
            count: count as usize,
            example,
        }))
    }

    fn item(&self, number: i64) -> rusqlite::Result<Noted> {
        let query = "SELECT target, key, file, line, label
            FROM items JOIN parts ON parts.number = part WHERE items.number = ?";
        self.database.query_row(query, [number], |row| {
            Ok(Noted {
                table: row.get(0)?,
                key: row.get(1)?,
                place: Place {
                    file: row.get::<_, String>(2)?.into(),
                    line: row.get::<_, i64>(3)?.cast_unsigned(),
                    offset: 0,
                    label: row.get(4)?,
                },
            })
        })
    }

    /// Takes the next items of the second reading, and removes those whose key comes again.
    pub(super) fn keep_last(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        let first = self.passed.items;
        self.passed.add(batch);
        if self.has_repeats {
            let earlier = self.earlier(first, self.passed.items).map_err(unusable)?;
            let mut numbers = first..;
            (batch.entries).retain(|_| numbers.next().is_none_or(|it| !earlier.contains(&it)));
        }
        Ok(())
    }

    fn earlier(&self, first: i64, end: i64) -> rusqlite::Result<HashSet<i64>> {
        let query = "SELECT number FROM earlier WHERE number >= ? AND number < ?";
        let mut query = self.database.prepare_cached(query)?;
        query.query_map([first, end], |row| row.get(0))?.collect()
    }

    /// Whether the second reading has had the items of the first.
    pub(super) fn is_unchanged(&self) -> bool {
        self.added.items == self.passed.items
            && self.added.checksum.clone().finalize() == self.passed.checksum.clone().finalize()
    }
}

/// What the ledger knows of an item.
struct Noted {
    table: String,
    key: String,
    place: Place,
}

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn unusable(error: rusqlite::Error) -> Failure {
    Failure::new(format!(
        "can't keep the input's keys in a temporary file: {error}; set TMPDIR to a folder with room"
    ))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use serde_json::json;
    use transfer::{Input, Options};

    use super::super::batches::{self, Event};
    use super::*;

    /// The batches of files with these texts, for a table with the numeric key `id`.
    fn batches_of(paths: &[PathBuf], texts: &[&str]) -> Vec<Batch> {
        for (path, text) in paths.iter().zip(texts) {
            fs::write(path, text).unwrap();
        }
        let schema = Schema::of(&json!({
            "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
            "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "N" }],
        }));
        let options = Options {
            table: Some("t".to_owned()),
            ..Options::default()
        };
        let input = Arc::new(Input::find(paths).unwrap());
        let mut events = batches::read(input, options).unwrap();
        let mut found = Vec::new();
        while let Some(event) = events.blocking_recv() {
            match event {
                Event::Schema(_, reply) => reply.send(schema.clone()).unwrap(),
                Event::Batch(batch) => found.push(batch),
                _ => {}
            }
        }
        found
    }

    #[test]
    fn a_key_with_other_content_is_found_and_only_its_last_item_is_kept() {
        let folder = tempfile::tempdir().unwrap();
        let paths = ["a", "b"].map(|name| folder.path().join(name));
        let one = r#"{"id":1,"v":1}"#;
        let other = r#"{"id":1.0,"v":2}"#;
        let both = format!("{one}\n{other}");
        for (texts, are_seeds, differing, kept) in [
            ([one, r#"{"id":2}"#], false, None, 2),
            ([one, r#"{"v":1.0,"id":1e0}"#], false, None, 1),
            ([one, other], false, Some(1), 1),
            ([&*both, one], false, Some(2), 1),
            ([one, other], true, None, 1),
            ([&*both, one], true, Some(1), 1),
        ] {
            let seeds = if are_seeds { &paths[..] } else { &[] };
            let mut ledger = Ledger::new(seeds.to_vec()).unwrap();
            let mut batch = batches_of(&paths, &texts).remove(0);
            let last = batch.entries.last().unwrap().place.clone();
            ledger.add(&batch).unwrap();
            let repeats = ledger.compare().unwrap();
            assert_eq!(repeats.map(|it| it.count), differing, "{texts:?}");
            ledger.keep_last(&mut batch).unwrap();
            assert_eq!(batch.entries.len(), kept, "{texts:?}");
            assert_eq!(batch.entries[kept - 1].place, last);
            assert!(ledger.is_unchanged());
        }
    }

    #[test]
    fn a_ledger_beyond_its_cache_finds_a_distant_repeat_and_a_changed_input() {
        let folder = tempfile::tempdir().unwrap();
        let paths = [folder.path().join("a")];
        let lines = (0..3000).map(|it| json!({ "id": it % 2999, "v": it }).to_string());
        let text = lines.collect::<Vec<_>>().join("\n");
        let mut ledger = Ledger::new(Vec::new()).unwrap();
        (ledger.database.execute_batch("PRAGMA cache_size = 2")).unwrap();
        for batch in batches_of(&paths, &[&text]) {
            ledger.add(&batch).unwrap();
        }
        let file = paths[0].display();
        assert_eq!(
            ledger.compare().unwrap().unwrap().example,
            format!(
                "{file}, line 3000: the key `0` of table t is also in {file}, line 1, with other \
                 content"
            )
        );
        for mut batch in batches_of(&paths, &[&text.replace("2999", "2998")]) {
            ledger.keep_last(&mut batch).unwrap();
        }
        assert!(!ledger.is_unchanged());
    }
}
