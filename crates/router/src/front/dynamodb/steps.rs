//! The way of each request, from either port.
//!
//! 1. *Parse* it into a [`Request`].
//! 2. *Judge* it by the caller's policies.
//! 3. *Open* its tables, which checks the caller's rights. Administration opens them later, because
//!    it may have to read them again.
//! 4. *Admit*, *execute* and *charge* it. An operation on items gets only an [`Executor`], whose
//!    methods do all three.

use ::dynamodb::access::Right;
use ::dynamodb::json::Json;
use ::dynamodb::partiql::BatchExecuteStatement;
use ::dynamodb::permission::{self, Need};
use ::dynamodb::replace::batch::BatchReplaceItem;
use ::dynamodb::request::{OnItems, Request};
use ::dynamodb::{Error, Exception, OperationName};
use api::Reason;
use items::KeySchema;
use model::TableName;
use rpc::Few;

use super::error::Failure;
use super::executor::Executor;
use super::{Context, Service, item};
use crate::core::database::call::Call;
use crate::core::database::gate::OpenTable;

/// Those tables of a request that exist.
pub(super) struct Tables(pub(super) Few<OpenTable>);

impl Tables {
    pub(super) fn get(&self, name: &TableName) -> Result<&OpenTable, Error> {
        let found = self.0.iter().find(|it| it.value.name == *name);
        found.ok_or_else(Error::table_not_found)
    }

    pub(super) fn schema(&self, name: &TableName) -> Option<&KeySchema> {
        Some(&self.get(name).ok()?.value.settings.schema)
    }

    /// The parts of a request, each with its table.
    pub(super) fn join<T>(
        &self,
        parts: Vec<(&TableName, T)>,
    ) -> Result<Vec<(&OpenTable, T)>, Error> {
        let join = |(name, part)| Ok((self.get(name)?, part));
        parts.into_iter().map(join).collect()
    }
}

impl Service {
    /// Executes a request and returns the body of the response.
    pub(crate) async fn run(
        &self,
        json: &Json<'_>,
        context: &Context<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let call = context.call;
        if context.operation.changes_resource_policy() && !self.stores_policies() {
            return Err(context.operation.unsupported().into());
        }
        self.steps(json, context).await.map_err(|failure| {
            // An invalid request does not reach the gate, but a missing right comes first. Policies
            // are asked only about valid requests.
            if failure.error.exception == Exception::AccessDenied || call.caller.has_policies() {
                return failure;
            }
            let permitted = self.database.permit(call, None, context.operation.right());
            permitted.err().map_or(failure, Failure::from)
        })
    }

    async fn steps(&self, json: &Json<'_>, context: &Context<'_>) -> Result<Vec<u8>, Failure> {
        let (operation, call, database) = (context.operation, context.call, &self.database);
        let options = database.options.dynamodb.as_ref();
        let place = (context.region, options.is_some_and(|it| it.is_local));
        let request = Request::parse(operation, json, place, &|| database.now_millis())?;
        if operation == OperationName::ExecuteTransaction && call.caller.has_policies() {
            let denials = Box::pin(database.denials(call, request.needs(operation))).await?;
            if denials.iter().any(Option::is_some) {
                return Err(permission::canceled(&denials).into());
            }
        } else {
            let needs = || Ok(request.needs(operation));
            database.judge(call, needs).await?;
        }
        if let Some(attempt) = context.attempt {
            attempt.admit_change(call)?;
        }
        let mut sources = Vec::new();
        if matches!(request, Request::Backups(_)) && call.caller.has_policies() {
            sources.extend(request.needs(operation).into_iter().filter(Need::is_source));
        }
        // In boxes, so that the futures of a get and a put stay small.
        match request {
            Request::Items(mut request) => {
                let tables = match &mut request {
                    OnItems::Statements(batch) => Box::pin(self.open_each(call, batch)).await,
                    OnItems::BatchReplace(batch) => {
                        Box::pin(self.open_for_entries(call, batch)).await?
                    }
                    request => self.open(call, request).await?,
                };
                item::run(Executor::new(self, context), &request, &tables).await
            }
            Request::Tables(request) => Box::pin(self.administer(*request, context)).await,
            Request::Backups(request) => Box::pin(self.back_up(*request, &sources, context)).await,
        }
    }

    async fn open(&self, mut call: Call<'_>, request: &OnItems<'_>) -> Result<Tables, Failure> {
        if mutant!(IndexUnchecked) && matches!(request, OnItems::Page(it) if it.index().is_some()) {
            call = Call::trusted(call.deadline);
        }
        let (mut names, right): (Few<_>, _) = request.tables();
        if names.len() > 1 {
            names.sort_unstable();
            names.dedup();
            // A refusal for any table comes before all other errors.
            for name in &names {
                self.database.permit(call, Some(name.as_str()), right)?;
            }
        }
        let mut tables = Few::new();
        for name in names {
            let opened = self.database.open(call, name.as_str(), right).await;
            match opened.map_err(Failure::from) {
                Err(failure) if failure.is_table_not_found() => {}
                opened => tables.push(opened?),
            }
        }
        if let OnItems::BatchWrite(batch) = request
            && let Some(id) = batch.sync_id
        {
            for table in &tables {
                Box::pin(self.check_sync_id(call, table, id)).await?;
            }
        }
        Ok(Tables(tables))
    }

    /// Judges each entry as its single call, and opens the table. A denied entry is replaced by its error.
    async fn open_for_entries(
        &self,
        call: Call<'_>,
        batch: &mut BatchReplaceItem,
    ) -> Result<Tables, Failure> {
        let database = &self.database;
        for slot in &mut batch.entries {
            let Ok(entry) = &*slot else { continue };
            match database.judge(call, || Ok(entry.needs())).await {
                Err(denial) if denial.reason == Reason::PermissionDenied => {
                    *slot = Err(Failure::from(denial).error);
                }
                Ok(()) if mutant!(FirstEntryClearsBatch) => break,
                judged => judged?,
            }
        }
        // Policies open the table only for an entry that they allow.
        if call.caller.has_policies() && batch.entries.iter().all(Result::is_err) {
            return Ok(Tables(Few::new()));
        }
        let table = database.open(call, batch.table.as_str(), Right::Write);
        Ok(Tables(Few::from([table.await?])))
    }

    /// Judges each statement and opens its table. One that fails is replaced by its error.
    async fn open_each(&self, call: Call<'_>, batch: &mut BatchExecuteStatement) -> Tables {
        let (mut tables, database) = (Few::new(), &self.database);
        for slot in &mut batch.statements {
            let Ok(it) = &*slot else { continue };
            let opened = async {
                let need = || Ok(vec![Need::of_batch_statement(it, batch.wanted)]);
                database.judge(call, need).await?;
                database.open(call, it.table.as_str(), it.right()).await
            };
            match opened.await {
                Ok(table) => tables.push(table),
                Err(error) => *slot = Err(Failure::from(error).error),
            }
        }
        Tables(tables)
    }
}
