//! `ExecuteStatement`, `BatchExecuteStatement` and `ExecuteTransaction`.
//!
//! Only a parsed statement shows its table and whether it writes. So each statement opens its own
//! table, with the right that it needs.

use ::dynamodb::Error;
use ::dynamodb::access::Right;
use ::dynamodb::json::Json;
use ::dynamodb::partiql::{
    BatchExecuteStatement, ExecuteStatement, ExecuteTransaction, ItemPlan, Outcome, Read,
    Selection, Statement,
};
use ::dynamodb::permission::Need;
use model::{RequestId, Write};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::batch::some_at_a_time;
use super::controls::traffic::{Access, Part};
use super::error::Failure;
use super::{Context, Service, schema_of};
use crate::core::database::call::Call;
use crate::core::database::gate::OpenTable;

/// A statement of a batch that is ready to run.
struct Planned<'s> {
    statement: &'s Statement,
    table: OpenTable,
    plan: ItemPlan<'s>,
}

impl Planned<'_> {
    fn part(&self) -> Part<'_> {
        let access = match self.plan {
            ItemPlan::Read(_) => Access::Get(self.statement.consistency),
            ItemPlan::Write(_) => Access::Write,
        };
        Part::item(&self.table.value, self.plan.key(), access)
    }
}

impl Service {
    pub(super) async fn execute_statement(
        &self,
        request: &Json<'_>,
        context: &Context<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let call = context.call;
        let execute = ExecuteStatement::parse(request)?;
        let statement = &execute.statement;
        let mut table = self
            .table(call, &statement.table, statement.right())
            .await?;
        let selection = match execute.select(&table.value) {
            // This router may not have heard of the index yet, or that it is complete.
            Err(_) if statement.names_index() => {
                table = self.latest(call, table).await?;
                execute.select(&table.value)?
            }
            selection => selection?,
        };
        if let Some(mut selection) = selection {
            if let Some(attempt) = context.attempt {
                let (empty, table) = (&selection, &table);
                let access = Access::Page(statement.consistency);
                let part = Part::many(&table.value, statement.index.as_deref(), access);
                let read_up_to = |limit| async move {
                    let mut page = empty.clone();
                    page.limit_to(limit);
                    self.fill(context, table, statement, &mut page).await?;
                    let usage = page.usage();
                    Ok((page, usage))
                };
                let page = Box::pin(attempt.page(part, read_up_to)).await?;
                selection = page;
            } else {
                self.fill(context, &table, statement, &mut selection)
                    .await?;
            }
            let response = || execute.page_response(&selection, &table.value);
            return Ok(self.database.encode(call, response).await?);
        }
        let write = execute.write(&table.value.settings.schema)?;
        let planned = write.write(&table.value.settings.schema)?;
        let identity = self.identify(context)?;
        let writes = [(&table, &planned)];
        let costs = self.costs(call, &writes, write.wanted, false).await;
        let written = self.write_one(context, &table, &planned, identity).await;
        let written = written.map_err(|failure| failure.map(|error| statement.explain(error)))?;
        Ok(execute.write_response(written.as_ref(), costs.first()))
    }

    /// Reads until the page of a `SELECT` is complete.
    async fn fill(
        &self,
        context: &Context<'_>,
        table: &OpenTable,
        statement: &Statement,
        selection: &mut Selection<'_>,
    ) -> Result<(), Failure> {
        let call = context.call;
        let consistency = statement.consistency;
        while let Some(read) = selection.next_read() {
            match read {
                Read::Item(key) => {
                    selection
                        .add_item(self.get_one((context, 0), table, &key, consistency).await?)?;
                }
                Read::Page(plan) => {
                    let page = self.read_page(call, table, plan.index, &plan.scan, consistency);
                    selection.add_page(page.await?);
                }
            }
        }
        Ok(())
    }

    pub(super) async fn execute_batch(
        &self,
        request: &Json<'_>,
        context: &Context<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let call = context.call;
        let batch = BatchExecuteStatement::parse(request)?;
        let mut plans = Vec::with_capacity(batch.statements.len());
        for statement in &batch.statements {
            plans.push(match statement {
                Ok(statement) => self.plan_in_batch(call, &batch, statement).await,
                Err(error) => Err(error.clone()),
            });
        }
        let runnable = plans.iter().flatten();
        BatchExecuteStatement::refuse_duplicates(runnable.map(|it| (it.statement, &it.plan)))?;
        context.admit(plans.iter().flatten().map(Planned::part))?;
        let (mut next_part, http) = (
            0,
            context.http.map(|(headers, body)| (headers, xxh3_64(body))),
        );
        let mut runs = Vec::with_capacity(plans.len());
        for (position, planned) in plans.iter().enumerate() {
            let identify = move || self.identify_in_batch(call, http, position);
            let part = (context, next_part);
            next_part += usize::from(planned.is_ok());
            runs.push(self.run_in_batch(part, &batch, planned.as_ref(), identify));
        }
        let outcomes = some_at_a_time(runs.into_iter()).await;
        let response = || batch.response(&outcomes);
        Ok(self.database.encode(call, response).await)
    }

    async fn plan_in_batch<'s>(
        &self,
        call: Call<'_>,
        batch: &BatchExecuteStatement,
        statement: &'s Statement,
    ) -> Result<Planned<'s>, Error> {
        let need = || Ok(vec![Need::of_batch_statement(statement, batch.wanted)]);
        let judged = self.database.judge(call, need).await;
        judged.map_err(|error| Failure::from(error).error)?;
        let table = self.table(call, &statement.table, statement.right()).await;
        let table = table.map_err(|failure| failure.error)?;
        Ok(Planned {
            statement,
            plan: batch.plan(statement, &table.value)?,
            table,
        })
    }

    /// What identifies all attempts of one write in a batch. `http` has the request's headers and
    /// the hash of its body.
    fn identify_in_batch(
        &self,
        call: Call<'_>,
        http: Option<(&http::HeaderMap, u64)>,
        position: usize,
    ) -> Result<Option<RequestId>, Error> {
        let Some((headers, body)) = http else {
            return Ok(None);
        };
        let part = [body, position as u64].map(u64::to_le_bytes);
        let now_millis = self.database.now_millis();
        self.retries.identify_as(
            call.caller.tenant(),
            headers,
            part.as_flattened(),
            Instant::now(),
            now_millis,
        )
    }

    /// `part` counts only the statements that are ready to run.
    async fn run_in_batch<'s>(
        &self,
        (context, part): (&Context<'_>, usize),
        batch: &BatchExecuteStatement,
        planned: Result<&'s Planned<'s>, &Error>,
        identity_of_write: impl FnOnce() -> Result<Option<RequestId>, Error>,
    ) -> Outcome<'s> {
        let planned = match planned {
            Ok(planned) => planned,
            Err(error) => return Outcome::Refused(error.clone()),
        };
        let (statement, table) = (planned.statement, &planned.table);
        if let Err(error) = context.check_part(part) {
            return Outcome::Failed(statement, error);
        }
        let outcome = match &planned.plan {
            ItemPlan::Read(lookup) => {
                let item = self.get_one((context, part), table, &lookup.key, statement.consistency);
                item.await
                    .map(|item| Outcome::Read(statement, lookup, item))
            }
            ItemPlan::Write(write) => match identity_of_write() {
                Ok(identity) => {
                    self.write_in_batch(context, batch, planned, write, identity)
                        .await
                }
                Err(error) => Err(error.into()),
            },
        };
        outcome.unwrap_or_else(|failure| Outcome::Failed(statement, failure.error))
    }

    async fn write_in_batch<'s>(
        &self,
        context: &Context<'_>,
        batch: &BatchExecuteStatement,
        planned: &Planned<'s>,
        write: &Write,
        identity: Option<RequestId>,
    ) -> Result<Outcome<'s>, Failure> {
        let call = context.call;
        let writes = [(&planned.table, write)];
        let cost = self.costs(call, &writes, batch.wanted, false).await.pop();
        let written = self
            .write_one(context, &planned.table, write, identity)
            .await?;
        Ok(Outcome::Written(
            planned.statement,
            written,
            cost.unwrap_or_default(),
        ))
    }

    pub(super) async fn execute_transaction(
        &self,
        request: &Json<'_>,
        context: &Context<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let call = context.call;
        let transaction = ExecuteTransaction::parse(request)?;
        let right = transaction.right();
        let tables = self.tables(call, transaction.tables(), right).await?;
        if right == Right::Read {
            let lookups = transaction.lookups(|name| schema_of(&tables, name))?;
            let keys = transaction.tables().zip(&lookups);
            let keys = keys.filter_map(|(name, it)| Some((tables.get(name)?, it.key.clone())));
            let keys: Vec<_> = keys.collect();
            let items = self.get_atomically(context, &keys).await?;
            let response = || transaction.read_response(&lookups, &items);
            return Ok(self.database.encode(call, response).await?);
        }
        let writes = transaction.writes(|name| schema_of(&tables, name))?;
        let committed = self.commit(context, &writes, &tables).await;
        let (costs, is_repeat) =
            committed.map_err(|failure| failure.map(|error| transaction.explain(error)))?;
        Ok(ExecuteTransaction::write_response(
            &writes, &costs, is_repeat,
        ))
    }
}
