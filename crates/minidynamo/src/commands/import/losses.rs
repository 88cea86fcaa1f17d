//! Refuses an input that would lose items: a key that it has twice with different content, a
//! definition with other keys than its table, and an unfinished scan.
//!
//! A first reading finds these before anything is created or written. One thread parses the input,
//! while the import's task hashes the items. A pipe is checked as it is written, so its import fails
//! afterwards.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;

use transfer::{Definition, Input, Options, Place, Schema};

use super::batches::{self, Batch, Event};
use super::pipeline::{self, Import, Refusal};
use super::repeats::Ledger;
use super::tables;
use super::write::Existing;
use crate::commands::json_list::elements;
use crate::failure::Failure;

/// Which losses the user accepts.
pub(super) struct Losses {
    pub(super) are_accepted: bool,
    /// The flag that accepts them.
    pub(super) flag: &'static str,
    /// The paths of `--seed`. Each may replace the items of those before it.
    pub(super) seeds: Vec<PathBuf>,
}

impl Losses {
    /// Those of `import`.
    pub(super) fn of_command(are_accepted: bool) -> Self {
        Self {
            are_accepted,
            flag: "--accept-loss",
            seeds: Vec::new(),
        }
    }

    /// Those of `dev` and `local`.
    pub(super) fn of_start(options: &Options, seeds: &[PathBuf]) -> Self {
        Self {
            are_accepted: options.skips_invalid_items,
            flag: "--skip-invalid-items",
            seeds: seeds.to_vec(),
        }
    }
}

/// What the reading that writes does about repeated keys.
pub(super) enum Reading {
    /// It notes the keys, for a check at the end.
    Only(Ledger),
    /// It leaves out the items that the first reading has found again later.
    Second(Ledger),
}

impl Reading {
    /// Leaves the batch with different keys, and with no item of the first `skip` lines.
    pub(super) fn prepare(&mut self, batch: &mut Batch, skip: u64) -> Result<(), Failure> {
        match self {
            Self::Only(ledger) => {
                ledger.add(batch)?;
                batch.keep_last_of_each_key();
            }
            Self::Second(ledger) => ledger.keep_last(batch)?,
        }
        batch.entries.retain(|entry| entry.place.offset >= skip);
        Ok(())
    }
}

impl Import<'_> {
    /// Takes the skipped lines as written. They are still read if no conflict would reveal that a
    /// later line repeats one of their keys.
    pub(super) fn continue_after_skipped(&mut self, options: &mut Options) {
        self.done = options.skip;
        if self.existing != Existing::Refuse && !self.losses.are_accepted {
            options.skip = 0;
        }
    }

    /// Writes the items, and fails if that loses any unasked.
    pub(super) async fn write_without_loss(
        &mut self,
        mut input: Input,
        options: Options,
        show: &dyn Fn(usize),
    ) -> Result<(), Failure> {
        let accepts_repeats =
            self.losses.are_accepted || options.skips_invalid_items && input.is_dynamodb_local();
        // Only a first reading can tell which item of a key is the last one.
        if accepts_repeats || self.losses.seeds.len() > 1 {
            input.copy_pipes().map_err(|it| self.refuse(it.message))?;
        }
        let input = Arc::new(input);
        let mut ledger = Ledger::new(self.losses.seeds.clone())?;
        let mut reading = if input.can_read_twice() {
            self.check_first(&input, &options, &mut ledger, show)
                .await?;
            self.check_repeats(&mut ledger, accepts_repeats)?;
            Reading::Second(ledger)
        } else {
            Reading::Only(ledger)
        };
        let written = self.write_items(input, options, &mut reading, show).await;
        match reading {
            // Also after a failure, which a repeated key may have caused.
            Reading::Only(mut ledger) => self.check_repeats(&mut ledger, false).and(written),
            Reading::Second(ledger) => {
                written?;
                if ledger.is_unchanged() {
                    return Ok(());
                }
                let text = "the input has changed during the import: import it again";
                Err(self.refuse(text.to_owned()))
            }
        }
    }

    /// Reads the whole input, and changes nothing.
    async fn check_first(
        &mut self,
        input: &Arc<Input>,
        options: &Options,
        ledger: &mut Ledger,
        show: &dyn Fn(usize),
    ) -> Result<(), Failure> {
        let mut schemas = HashMap::new();
        let skip = self.done;
        let mut events = batches::read(Arc::clone(input), options.clone())?;
        while let Some(event) = events.recv().await {
            match event {
                Event::Batch(batch) => {
                    self.check_indexes(&schemas, &batch)?;
                    ledger.add(&batch)?;
                    show(0);
                }
                Event::Define(name, definition, at) => {
                    self.foresee(&mut schemas, name, &definition, &at).await?;
                }
                Event::Application(application) => {
                    self.check_application(&application)?;
                    for (name, definition, at) in application.tables {
                        self.foresee(&mut schemas, name, &definition, &at).await?;
                    }
                }
                Event::Schema(name, reply) => {
                    let schema = match schemas.get(&name) {
                        Some(schema) => schema.clone(),
                        None => self.open(&name).await?,
                    };
                    _ = reply.send(schema);
                }
                Event::Existing(name, reply) => {
                    _ = reply.send(tables::existing(self.client, &name).await?);
                }
                Event::UnfinishedScan(at) => _ = self.check_scan(&at)?,
                // The second reading has it too.
                Event::Warning(_) => {}
                Event::End(Ok(())) => return Ok(()),
                Event::End(Err(error)) => {
                    self.done = self.done.min(error.restart.unwrap_or(u64::MAX));
                    self.refusal = (self.done == skip).then_some(Refusal::Invalid);
                    return Err(Failure::usage(error.message));
                }
            }
        }
        Err(Failure::new("reading has failed"))
    }

    /// Fails if an index would refuse an item. `--keep-existing` lets the table decide, which may
    /// have the item from a time before the index.
    fn check_indexes(
        &mut self,
        schemas: &HashMap<String, Schema>,
        batch: &Batch,
    ) -> Result<(), Failure> {
        let opened = || self.tables.get(&batch.table).map(|it| &it.schema);
        let schema = schemas.get(&batch.table).or_else(opened);
        let Some(schema) = schema.filter(|_| self.existing != Existing::Keep) else {
            return Ok(());
        };
        let mut unwritten = batch
            .entries
            .iter()
            .filter(|it| it.place.offset >= self.done);
        let Some(misfit) = unwritten.find_map(|it| it.misfit(schema)) else {
            return Ok(());
        };
        self.refusal = Some(Refusal::Invalid);
        let advice = "correct it, or add --keep-existing if the table has this item already";
        Err(Failure::usage(misfit).with_advice(advice))
    }

    /// Notes the keys that a defined table has or will get.
    async fn foresee(
        &mut self,
        schemas: &mut HashMap<String, Schema>,
        name: String,
        definition: &Definition,
        at: &Place,
    ) -> Result<(), Failure> {
        let known = match schemas.remove(&name) {
            Some(schema) => Some(schema),
            None => tables::existing(self.client, &name).await?,
        };
        let schema = known.unwrap_or_else(|| Schema::of(&definition.table).before_global_indexes());
        // Without one of its keys, different items would seem to be the same.
        let keys = elements(&definition.table["KeySchema"]).len();
        if schema.keys.is_empty() || Schema::of(&definition.table).keys.len() < keys {
            pipeline::check_table(&name, definition, at)
                .inspect_err(|_| self.refusal = Some(Refusal::Invalid))?;
        }
        self.check_keys(&name, &schema, definition, at)?;
        schemas.insert(name, schema);
        Ok(())
    }

    /// Fails if the input defines other keys than the table has, unless that is accepted.
    pub(super) fn check_keys(
        &mut self,
        name: &str,
        schema: &Schema,
        definition: &Definition,
        at: &Place,
    ) -> Result<(), Failure> {
        match of_keys(name, schema, definition, at) {
            Some(loss) if !self.losses.are_accepted => Err(self.refuse(format!(
                "{loss}. Import into a new table, or add {} to keep only the last item of each of \
                 the table's keys",
                self.losses.flag
            ))),
            _ => Ok(()),
        }
    }

    /// Returns the warning for an unfinished scan, if that is accepted.
    pub(super) fn check_scan(&mut self, at: &Place) -> Result<String, Failure> {
        let problem = of_scan(at);
        if self.losses.are_accepted {
            return Ok(problem);
        }
        Err(self.refuse(format!(
            "{problem}. Give all pages in their order, or add {} to import only these",
            self.losses.flag
        )))
    }

    fn check_repeats(&mut self, ledger: &mut Ledger, are_accepted: bool) -> Result<(), Failure> {
        let repeats = ledger.compare().map_err(|it| self.refuse(it.message))?;
        let Some(repeats) = repeats else {
            return Ok(());
        };
        if are_accepted {
            let example = repeats.example;
            let items = super::count(repeats.count);
            let warning = format!("{example}. Later items have replaced {items} in all");
            self.warnings.push(warning);
            return Ok(());
        }
        let flag = self.losses.flag;
        // A seed that fails deletes its tables.
        let remedy = if self.has_begun() && self.seed.is_none() {
            format!(
                "The table may have the earlier item already. Check its keys, or use {flag} and \
                 --overwrite, without --skip, to replace its items with the last one of each key"
            )
        } else {
            format!("Check the table's keys, or add {flag} to keep the last item of each key")
        };
        Err(self.refuse(format!("{}. {remedy}", repeats.loss())))
    }

    fn refuse(&mut self, message: String) -> Failure {
        self.refusal = Some(Refusal::Loss);
        Failure::usage(message)
    }
}

/// The loss, if a definition has other keys than its table.
pub(super) fn of_keys(
    name: &str,
    schema: &Schema,
    definition: &Definition,
    at: &Place,
) -> Option<String> {
    let defined = Schema::of(&definition.table);
    (defined.keys != schema.keys).then(|| {
        format!(
            "{at}: the definition has the keys {}, but table {} has {}",
            keys_of(&defined),
            name.escape_debug(),
            keys_of(schema)
        )
    })
}

/// The loss of a scan whose last page is here.
pub(super) fn of_scan(at: &Place) -> String {
    format!("{at}: the last page has a continuation key, so the scan may have more items")
}

fn keys_of(schema: &Schema) -> String {
    let keys = schema.keys.iter();
    let keys = keys.map(|(name, kind)| format!("{}:{}", name.escape_debug(), kind.name()));
    keys.collect::<Vec<_>>().join(" and ")
}
