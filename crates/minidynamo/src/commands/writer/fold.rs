//! Folds the lines that several exports have for a key into one.
//!
//! An earlier run may have applied some of the exports, so the item may have any of the key's images.
//! The command reads the item, and makes the line start from [the image that it has](Start). The write
//! is conditional as ever. The lines lie in a temporary database, and are read one at a time.

mod parts;
mod start;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use indicatif::ProgressBar;
use items::EncodedItem;
use rusqlite::{Connection, params};

use self::parts::Parts;
pub(super) use self::start::Comparison;
use self::start::Start;
use super::Direction;
use super::change::Change;
use super::input::{Stop, Take, sorted_key};
use super::journal::LineId;
use super::plan::read_line;
use super::target::{MAX_READS, Target};
use crate::failure::Failure;

const OLDEST_FIRST: &str = "SELECT text FROM lines WHERE key = ?1 ORDER BY rowid";
const NEWEST_FIRST: &str = "SELECT text FROM lines WHERE key = ?1 ORDER BY rowid DESC";

pub(super) struct Folds<'a> {
    database: Connection,
    target: &'a Target,
    direction: Direction,
    comparison: Comparison,
}

impl<'a> Folds<'a> {
    pub(super) fn new(
        target: &'a Target,
        direction: Direction,
        comparison: Comparison,
    ) -> rusqlite::Result<Self> {
        let database = Connection::open("")?;
        database.execute_batch(
            "PRAGMA journal_mode = OFF;
             BEGIN;
             CREATE TABLE lines (key BLOB, text TEXT);
             CREATE INDEX keys ON lines (key);",
        )?;
        Ok(Self {
            database,
            target,
            direction,
            comparison,
        })
    }

    /// The lines of a key must come in the order of their periods.
    pub(super) fn add(&self, change: &Change) -> Result<(), Stop> {
        let mut insert = self
            .database
            .prepare_cached("INSERT INTO lines VALUES (?1, ?2)")?;
        insert.execute(params![sorted_key(change), change.line()])?;
        Ok(())
    }

    /// Passes one line for each key to `take`.
    pub(super) async fn each_line(
        &self,
        read_item: impl AsyncFn(&Change) -> Result<Option<EncodedItem>, Failure>,
        take: &mut Take<'_>,
    ) -> Result<(), Stop> {
        let fold = async |row: rusqlite::Result<(Vec<u8>, bool)>| {
            let (key, has_several) = row?;
            let last = self.first_of(NEWEST_FIRST, &key)?;
            if !has_several || last.is_blind() {
                return Ok(last);
            }
            let present = read_item(&last).await?;
            self.fold(&key, last, present.as_ref())
        };
        let mut select = self
            .database
            .prepare("SELECT key, count(*) > 1 FROM lines GROUP BY key")?;
        let keys = select.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?;
        let mut lines = stream::iter(keys).map(&fold).buffered(MAX_READS);
        let bar = ProgressBar::new_spinner().with_message("reading the items");
        while let Some(line) = lines.try_next().await? {
            bar.inc(1);
            take(line)?;
        }
        Ok(())
    }

    fn fold(
        &self,
        key: &[u8],
        last: Change,
        present: Option<&EncodedItem>,
    ) -> Result<Change, Stop> {
        let mut line = Change {
            old: self.first_of(OLDEST_FIRST, key)?.old,
            ..last
        };
        if let Some(metadata) = line.metadata.as_object_mut() {
            metadata.remove("EventName");
        }
        // The journal must know the line again, whichever image a later run starts from.
        LineId::of(&self.target.id, &line).pin(&mut line);

        let mut parts = Parts::default();
        let mut start = Start::new(&line, self.direction, present, self.comparison);
        let mut select = self.database.prepare_cached(match self.direction {
            Direction::Forward => OLDEST_FIRST,
            Direction::Backward => NEWEST_FIRST,
        })?;
        for text in select.query_map([key], |row| row.get::<_, String>(0))? {
            let step = read_line(&text?, &self.target.schema)?;
            for image in [step.expected(self.direction), step.wanted(self.direction)] {
                start.see(image);
                parts.see(image);
            }
        }
        start.give_to(&mut line, self.direction);
        line.pin_parts(&parts.finish());
        Ok(line)
    }

    fn first_of(&self, query: &str, key: &[u8]) -> Result<Change, Stop> {
        let mut select = self.database.prepare_cached(query)?;
        let text: String = select.query_row([key], |row| row.get(0))?;
        Ok(read_line(&text, &self.target.schema)?)
    }
}
