//! Writes several batches at once, with the same result as one after the other.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use client::{Client, Reason};
use futures::StreamExt as _;
use futures::stream::FuturesOrdered;
use serde_json::Value;
use transfer::{Application, Definition, Input, Options, Place, Schema, Secrets, Trigger};

use super::batches::{self, Batch, Event};
use super::losses::{Losses, Reading};
use super::seed::progress::Progress;
use super::write::{Existing, Writer};
use super::{left_out, local_only, mappings, tables, write};
use crate::commands::throttle::Throttle;
use crate::failure::Failure;

/// How many requests run at the same time.
const MAX_REQUESTS: usize = 32;
/// The most JSON in them, unless it is in one. Sending needs several copies of it.
const MAX_BYTES: usize = 4 << 20;

/// An import, and how far it has come.
pub(super) struct Import<'a> {
    pub(super) client: &'a Client,
    pub(super) throttle: Throttle,
    is_dry: bool,
    pub(super) losses: Losses,
    pub(super) existing: Existing,
    /// The flags that get the import past the write that has failed.
    pub(super) remedy: Option<&'static str>,
    /// Whether streams begin after the items, and so don't record them.
    pub(super) enables_streams_last: bool,
    pub(super) tables: BTreeMap<String, Table>,
    /// The tables that this import has created.
    pub(super) created: Vec<String>,
    /// The triggers in templates. They are created after the items.
    triggers: Vec<Trigger>,
    pub(super) created_triggers: Vec<mappings::Created>,
    /// The table that was needed, but does not exist.
    pub(super) missing: Option<String>,
    pub(super) warnings: Vec<String>,
    /// The number of lines whose items are all written.
    pub(super) done: u64,
    /// The check that has ended the import.
    pub(super) refusal: Option<Refusal>,
    /// `Some` for a seed, which writes only to tables that it has created.
    pub(super) seed: Option<&'a mut Progress>,
    secrets: Secrets,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Refusal {
    /// An input that is checked before its first write is invalid.
    Invalid,
    /// The input would lose items, so `--skip` must not continue the import.
    Loss,
}

pub(super) struct Table {
    pub(super) schema: Schema,
    /// The descriptions in the input. Their global indexes are added at the end.
    definitions: Vec<Value>,
    /// The items of the input that it has now.
    pub(super) items: usize,
    /// Those that `--keep-existing` has left out.
    pub(super) skipped: usize,
    /// See [`Writer::cannot_compare`].
    cannot_compare: Arc<AtomicBool>,
}

/// What the running requests contain.
#[derive(Default)]
struct Running {
    keys: HashSet<u64>,
    bytes: usize,
    requests: usize,
}

impl Running {
    /// A batch waits for those that have one of its keys, so that the later item stays.
    fn admits(&self, event: &Event) -> bool {
        let fits = |batch: &Batch| {
            let mut keys = batch.entries.iter().map(|entry| entry.key_hash);
            self.requests < MAX_REQUESTS
                && self.bytes + batch.bytes <= MAX_BYTES
                && !keys.any(|key| self.keys.contains(&key))
        };
        self.requests == 0 || matches!(event, Event::Batch(batch) if fits(batch))
    }

    fn add(&mut self, batch: &Batch) {
        self.keys.extend(batch.entries.iter().map(|it| it.key_hash));
        self.bytes += batch.bytes;
        self.requests += 1;
    }

    fn remove(&mut self, batch: &Batch) {
        for entry in &batch.entries {
            self.keys.remove(&entry.key_hash);
        }
        self.bytes -= batch.bytes;
        self.requests -= 1;
    }
}

impl<'a> Import<'a> {
    pub(super) fn new(client: &'a Client, is_dry: bool) -> Self {
        Self {
            client,
            throttle: Throttle::silent(),
            is_dry,
            existing: Existing::Refuse,
            remedy: None,
            losses: Losses::of_command(false),
            enables_streams_last: false,
            tables: BTreeMap::new(),
            created: Vec::new(),
            triggers: Vec::new(),
            created_triggers: Vec::new(),
            missing: None,
            warnings: Vec::new(),
            done: 0,
            refusal: None,
            seed: None,
            secrets: Secrets::default(),
        }
    }

    /// The number of items that were written.
    pub(super) fn items(&self) -> usize {
        self.tables.values().map(|table| table.items).sum()
    }

    /// Whether this run, or the one that it continues, has written a part of the input.
    pub(super) fn has_begun(&self) -> bool {
        !self.is_dry && (self.done > 0 || self.items() > 0)
    }

    /// Calls `show` with the number of items after each batch.
    pub(super) async fn run(
        &mut self,
        input: Input,
        options: Options,
        show: &dyn Fn(usize),
    ) -> Result<(), Failure> {
        let mut result = self.import(input, options, show).await;
        let failure = result.as_mut().err().map(|it| &mut it.message);
        for message in self.warnings.iter_mut().chain(failure) {
            *message = self.secrets.hide(message);
        }
        result
    }

    async fn import(
        &mut self,
        input: Input,
        options: Options,
        show: &dyn Fn(usize),
    ) -> Result<(), Failure> {
        let wanted = options.table.clone();
        self.write_without_loss(input, options, show).await?;
        if let Some(name) = wanted {
            self.open(&name).await?;
        }
        for (name, table) in self.tables.iter().filter(|_| !self.is_dry) {
            for definition in &table.definitions {
                tables::add_global_indexes(self.client, name, definition).await?;
                if self.enables_streams_last {
                    tables::enable_stream(self.client, name, definition).await?;
                }
            }
        }
        for trigger in self.triggers.iter().filter(|_| !self.is_dry) {
            let created = mappings::create(self.client, trigger, &mut self.warnings).await;
            let created = created.map_err(|failure| write::located(&trigger.at, failure))?;
            self.created_triggers.extend(created);
        }
        Ok(())
    }

    pub(super) async fn write_items(
        &mut self,
        input: Arc<Input>,
        options: Options,
        reading: &mut Reading,
        show: &dyn Fn(usize),
    ) -> Result<(), Failure> {
        let client = self.client;
        let skip = self.done;
        let mut events = batches::read(input, options)?;
        // In order, so that everything before the first failure is imported.
        let (mut writes, mut running) = (FuturesOrdered::new(), Running::default());
        let mut next: Option<Event> = None;
        loop {
            match next.take_if(|event| running.admits(event)) {
                Some(Event::Batch(batch)) => {
                    running.add(&batch);
                    writes.push_back(self.write(batch));
                }
                Some(Event::Define(name, definition, at)) => {
                    self.define(name, definition, &at, skip).await?;
                }
                Some(Event::Application(application)) => self.deploy(application, skip).await?,
                Some(Event::Schema(name, reply)) => _ = reply.send(self.open(&name).await?),
                Some(Event::Existing(name, reply)) => {
                    _ = reply.send(tables::existing(client, &name).await?);
                }
                Some(Event::Warning(warning)) => self.warnings.push(warning),
                Some(Event::UnfinishedScan(at)) => {
                    let warning = self.check_scan(&at)?;
                    self.warnings.push(warning);
                }
                Some(Event::End(Ok(()))) => return Ok(()),
                Some(Event::End(Err(error))) => {
                    self.done = self.done.min(error.restart.unwrap_or(u64::MAX));
                    self.refusal = error.is_checked_first.then_some(Refusal::Invalid);
                    return Err(Failure::usage(error.message));
                }
                None => {}
            }
            tokio::select! {
                event = events.recv(), if next.is_none() => {
                    next = Some(event.ok_or_else(|| Failure::new("reading has failed"))?);
                    if let Some(Event::Batch(batch)) = &mut next {
                        reading.prepare(batch, skip)?;
                    }
                }
                Some(written) = writes.next() => {
                    let (batch, skipped) =
                        written.inspect_err(|it| self.remedy = self.existing.remedy(it))?;
                    running.remove(&batch);
                    self.done = self.done.max(batch.end);
                    if let Some(table) = self.tables.get_mut(&batch.table) {
                        table.items += batch.entries.len() - skipped;
                        table.skipped += skipped;
                    }
                    show(self.items());
                }
            }
        }
    }

    /// Also returns how many items it has skipped. Several of these futures run at once.
    fn write(
        &self,
        batch: Batch,
    ) -> impl Future<Output = Result<(Batch, usize), Failure>> + use<'a> {
        let client = self.client;
        let throttle = self.throttle.clone();
        let is_dry = self.is_dry;
        let existing = self.existing;
        let table = self.tables.get(&batch.table);
        let cannot_compare = table.map_or_else(Arc::default, |it| Arc::clone(&it.cannot_compare));
        let keys = table.into_iter().flat_map(|table| &table.schema.keys);
        let keys: Vec<_> = keys.map(|(name, _)| name.clone()).collect();
        async move {
            if is_dry || batch.entries.is_empty() {
                return Ok((batch, 0));
            }
            let writer = Writer {
                client,
                throttle: &throttle,
                table: &batch.table,
                keys: &keys,
                existing,
                cannot_compare: &cannot_compare,
            };
            let skipped = writer.batch(&batch.entries).await?;
            Ok((batch, skipped))
        }
    }

    /// Returns the keys of a table that must exist.
    pub(super) async fn open(&mut self, name: &str) -> Result<Schema, Failure> {
        if let Some(table) = self.tables.get(name) {
            return Ok(table.schema.clone());
        }
        let described = tables::describe(self.client, name).await;
        let described = described.inspect_err(|_| self.missing = Some(name.to_owned()))?;
        self.check_owner(name)?;
        Ok(self.table(name.to_owned(), &described).schema.clone())
    }

    fn check_owner(&self, table: &str) -> Result<(), Failure> {
        self.seed.as_ref().map_or(Ok(()), |it| it.check_own(table))
    }

    fn table(&mut self, name: String, description: &Value) -> &mut Table {
        self.tables.entry(name).or_insert_with(|| Table {
            schema: Schema::of(description),
            definitions: Vec::new(),
            items: 0,
            skipped: 0,
            cannot_compare: Arc::default(),
        })
    }

    /// Checks all that templates or a database define.
    pub(super) fn check_application(&mut self, application: &Application) -> Result<(), Failure> {
        self.secrets.extend(application.secrets.clone());
        let mut tables = application.tables.iter();
        tables
            .try_for_each(|(name, definition, at)| check_table(name, definition, at))
            .and_then(|()| application.triggers.iter().try_for_each(mappings::check))
            .inspect_err(|_| self.refusal = Some(Refusal::Invalid))
    }

    /// Creates the missing tables of templates or a database, after their check.
    async fn deploy(&mut self, application: Application, skip: u64) -> Result<(), Failure> {
        self.check_application(&application)?;
        self.triggers.extend(application.triggers);
        for (name, mut definition, at) in application.tables {
            let recovery = tables::take_recovery(&mut definition);
            self.define(name.clone(), definition, &at, skip).await?;
            if let Some(recovery) = recovery.filter(|_| self.created.contains(&name))
                && let Err(failure) = tables::enable_recovery(self.client, &name, recovery).await
            {
                let reason = failure.message;
                self.warnings.push(format!(
                    "{at}: table {name} gets no point-in-time restore: {reason}"
                ));
            }
        }
        Ok(())
    }

    /// Creates a missing table, unless its first items are skipped: it would lack them.
    async fn define(
        &mut self,
        name: String,
        definition: Definition,
        at: &Place,
        skip: u64,
    ) -> Result<(), Failure> {
        let client = self.client;
        let found = tables::describe(client, &name).await;
        let is_missing = found.is_err();
        let described = match found {
            Ok(described) => {
                self.check_owner(&name)?;
                let lacking = tables::lacking(client, &described, &definition).await?;
                if !lacking.is_empty() {
                    self.warnings.push(format!(
                        "table {name} exists, and differs from its definition in {}: {}",
                        at.file,
                        lacking.join(", ")
                    ));
                }
                described
            }
            Err(failure) if failure.reason != Reason::TableNotFound.as_str() => {
                return Err(failure);
            }
            Err(failure) if at.offset < skip => {
                self.missing = Some(name);
                return Err(failure);
            }
            Err(_) if self.is_dry => definition.table.clone(),
            Err(_) => {
                if let Some(progress) = &mut self.seed {
                    progress.add(&name).await?;
                }
                let is_new =
                    tables::create(client, &name, &definition, !self.enables_streams_last).await;
                let is_new = is_new.map_err(|failure| write::located(at, failure))?;
                if let Some(progress) = self.seed.as_mut().filter(|_| !is_new) {
                    // A client was faster.
                    progress.retain(|it| *it != name).await?;
                    progress.check_own(&name)?;
                }
                self.created.extend(is_new.then(|| name.clone()));
                let described = tables::describe(client, &name).await?;
                if let Some(attribute) = definition.expiry.as_ref().filter(|_| is_new) {
                    tables::enable_expiry(client, &name, attribute).await?;
                }
                described
            }
        };
        let known = self.tables.get(&name).map(|it| it.schema.clone());
        let schema = known.unwrap_or_else(|| Schema::of(&described));
        self.check_keys(&name, &schema, &definition, at)?;
        let mut left_out = left_out::settings(&definition.table);
        left_out.retain(|it| is_missing || !local_only::has(&described, it));
        if is_missing
            && left_out.iter().any(|it| local_only::is_setting(it))
            && local_only::is_taken(client, &name).await
        {
            left_out.retain(|it| !local_only::is_setting(it));
            if self.created.contains(&name)
                && let Err(failure) = local_only::apply(client, &name, &definition.table).await
            {
                let reason = failure.message;
                self.warnings.push(format!(
                    "{at}: table {name} lacks its encryption or its replicas: {reason}"
                ));
            }
        }
        let left_out = left_out.join(", ");
        if !left_out.is_empty() {
            self.warnings.push(format!(
                "{at}: these settings of table {name} are left out: {}",
                left_out.escape_debug()
            ));
        }
        let table = self.table(name, &described);
        if !table.definitions.contains(&definition.table) {
            table.definitions.push(definition.table);
        }
        Ok(())
    }
}

pub(super) fn check_table(name: &str, definition: &Definition, at: &Place) -> Result<(), Failure> {
    tables::check(name, definition).map_err(|error| {
        let text = format!("{at}: table {name}: {}", error.message);
        Failure::usage(text.replace(char::is_control, " "))
    })
}
