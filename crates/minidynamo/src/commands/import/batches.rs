//! Packs the items into batches, on the thread that reads the input.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};
use transfer::{Application, Definition, Input, Item, Options, Place, Schema, Sink};

use crate::commands::call::batch::has_room;
use crate::failure::Failure;

/// The reading thread is at most so many events ahead.
const MAX_EVENTS: usize = 4;
/// The error with which reading ends after the import has failed. Nobody sees it.
const ENDED: &str = "the import has ended";

/// What the reading thread reports, in the order of the input.
pub(super) enum Event {
    Define(String, Definition, Place),
    Application(Application),
    /// Asks for the keys of a table.
    Schema(String, oneshot::Sender<Schema>),
    /// Asks for the keys of a table that may be missing.
    Existing(String, oneshot::Sender<Option<Schema>>),
    Batch(Batch),
    Warning(String),
    /// The last page of a scan, which has a continuation key.
    UnfinishedScan(Place),
    End(Result<(), transfer::Error>),
}

/// Items of one table. The reading thread may give several of them the same key.
#[derive(Default)]
pub(super) struct Batch {
    pub(super) table: String,
    pub(super) entries: Vec<Entry>,
    /// The length of their JSON.
    pub(super) bytes: usize,
    /// The lines to skip once this batch and all before it are written.
    pub(super) end: u64,
}

impl Batch {
    pub(super) fn push(&mut self, entry: Entry) {
        self.bytes += entry.item.json.len();
        self.end = entry.place.offset;
        self.entries.push(entry);
    }

    pub(super) fn keep_last_of_each_key(&mut self) {
        let mut keys = HashSet::new();
        self.entries.reverse();
        self.entries.retain(|entry| keys.insert(entry.key.clone()));
        self.entries.reverse();
    }
}

pub(super) struct Entry {
    pub(super) key: String,
    pub(super) key_hash: u64,
    pub(super) item: Item,
    pub(super) place: Place,
}

impl Entry {
    /// Fails if the table can't hold the item.
    pub(super) fn new(
        table: &str,
        schema: &Schema,
        item: Item,
        place: Place,
    ) -> Result<Self, String> {
        let key = schema.key_of(&item)?;
        let mut hasher = DefaultHasher::new();
        (table, &key).hash(&mut hasher);
        Ok(Self {
            key,
            key_hash: hasher.finish(),
            item,
            place,
        })
    }

    /// Why an index would refuse a write of the item.
    pub(super) fn misfit(&self, schema: &Schema) -> Option<String> {
        let problem = schema.check_indexes(&self.item).err()?;
        Some(format!("{}: for an index, {problem}", self.place))
    }
}

/// Starts the thread. It ends with the input, or when the receiver is dropped.
pub(super) fn read(input: Arc<Input>, options: Options) -> Result<mpsc::Receiver<Event>, Failure> {
    let (events, receiver) = mpsc::channel(MAX_EVENTS);
    let thread = std::thread::Builder::new().name("import".to_owned());
    let started = thread.spawn(move || {
        let mut packer = Packer {
            events,
            schemas: HashMap::new(),
            batch: Batch::default(),
        };
        let result = input.read(&options, &mut packer);
        if result.is_ok() {
            // No other item can begin in the line of the last one.
            _ = packer.flush(packer.batch.end + 1);
        }
        _ = packer.send(Event::End(result));
    });
    started.map_err(|error| Failure::new(format!("can't start a thread: {error}")))?;
    Ok(receiver)
}

struct Packer {
    events: mpsc::Sender<Event>,
    schemas: HashMap<String, Schema>,
    batch: Batch,
}

impl Packer {
    fn send(&self, event: Event) -> Result<(), String> {
        let sent = self.events.blocking_send(event);
        sent.map_err(|_| ENDED.to_owned())
    }

    fn flush(&mut self, end: u64) -> Result<(), String> {
        let batch = std::mem::take(&mut self.batch);
        if batch.entries.is_empty() {
            return Ok(());
        }
        self.send(Event::Batch(Batch { end, ..batch }))
    }

    fn schema_of(&mut self, table: &str) -> Result<&Schema, String> {
        if !self.schemas.contains_key(table) {
            let (reply, answer) = oneshot::channel();
            self.send(Event::Schema(table.to_owned(), reply))?;
            let schema = answer.blocking_recv().map_err(|_| ENDED)?;
            self.schemas.insert(table.to_owned(), schema);
        }
        Ok(&self.schemas[table])
    }
}

impl Sink for Packer {
    fn define(&mut self, table: &str, definition: Definition, at: Place) -> Result<(), String> {
        self.flush(at.offset)?;
        self.send(Event::Define(table.to_owned(), definition, at))
    }

    fn application(&mut self, application: Application) -> Result<(), String> {
        self.flush(self.batch.end)?;
        self.send(Event::Application(application))
    }

    fn item(&mut self, table: &str, item: Item, place: Place) -> Result<(), String> {
        let bytes = item.json.len();
        if !has_room(self.batch.entries.len(), self.batch.bytes, bytes) || self.batch.table != table
        {
            self.flush(place.offset)?;
            table.clone_into(&mut self.batch.table);
        }
        let entry = Entry::new(table, self.schema_of(table)?, item, place)?;
        self.batch.push(entry);
        Ok(())
    }

    fn schema(&mut self, table: &str) -> Result<Schema, String> {
        self.schema_of(table).cloned()
    }

    fn existing(&mut self, table: &str) -> Result<Option<Schema>, String> {
        let (reply, answer) = oneshot::channel();
        self.send(Event::Existing(table.to_owned(), reply))?;
        answer.blocking_recv().map_err(|_| ENDED.to_owned())
    }

    fn unfinished_scan(&mut self, at: Place) -> Result<(), String> {
        self.send(Event::UnfinishedScan(at))
    }

    fn warn(&mut self, warning: String) {
        _ = self.send(Event::Warning(warning));
    }
}
