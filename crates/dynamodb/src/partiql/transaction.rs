//! `ExecuteTransaction`: statements as a transaction of reads or of writes.

use items::{EncodedItem, KeySchema};
use model::{Consistency, Image, TableName, limits};

use super::columns::Columns;
use super::item::Lookup;
use super::statement::{Form, Members, Statement, duplicate_item};
use super::token::Dialect;
use crate::access::Right;
use crate::body::{to_json, to_json_or_refuse};
use crate::capacity::Units;
use crate::cost::{Cost, Wanted};
use crate::error::CancellationReason;
use crate::json::Json;
use crate::transaction::{self, ItemResponse, Response, TransactWriteItems};
use crate::{Error, Exception, key, member, units};

/// `ExecuteTransaction`
#[derive(Debug)]
pub struct ExecuteTransaction {
    /// All of them are reads, or none.
    pub(crate) statements: Vec<Statement>,
    token: Option<String>,
    pub(crate) wanted: Wanted,
}

impl ExecuteTransaction {
    /// Reads a request.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        Self::parse_with(request, false)
    }

    /// `local` has a stricter grammar.
    pub(crate) fn parse_with(request: &Json<'_>, is_local: bool) -> Result<Self, Error> {
        let members = Members::list(request, "TransactStatements", limits::MAX_BATCH_ITEMS)?;
        let token = member::text(request, "ClientRequestToken")?;
        if let Some(token) = token {
            member::check_length("ClientRequestToken", token.len(), limits::MAX_TOKEN_BYTES)?;
        }
        let wanted = Wanted::parse_capacity(request)?;
        let dialect = Dialect::of_server(is_local);
        let statements = each(&members, |it| parse_statement(it, dialect))?;
        if statements.iter().any(Statement::is_read) && !statements.iter().all(Statement::is_read) {
            return Err(Error::validation(
                "ExecuteTransaction API does not support both read and write operations in the \
                 same request.",
            ));
        }
        Ok(Self {
            statements,
            token: token.map(str::to_owned),
            wanted,
        })
    }

    /// The table of each statement.
    pub fn tables(&self) -> impl Iterator<Item = &TableName> {
        self.statements.iter().map(|statement| &statement.table)
    }

    /// The right that an access key needs for all tables. It is [`Right::Read`] for reads.
    pub fn right(&self) -> Right {
        self.statements
            .first()
            .map_or(Right::Write, Statement::right)
    }

    /// The read of each statement. `schema` returns `None` for a table that does not exist.
    pub fn lookups<'s>(
        &self,
        schema: impl Fn(&TableName) -> Option<&'s KeySchema>,
    ) -> Result<Vec<Lookup<'_>>, Error> {
        let lookups = each(&self.statements, |statement| {
            let schema = schema(&statement.table).ok_or_else(Error::table_not_found)?;
            statement.lookup(schema)?.ok_or_else(|| {
                Error::validation(
                    "Select statements within ExecuteTransaction must specify the primary key in \
                     the where clause.",
                )
            })
        })?;
        let keys = self.statements.iter().zip(&lookups);
        let keys = keys.map(|(statement, lookup)| (&statement.table, &lookup.key));
        key::refuse_duplicates(keys, transaction::DUPLICATES)?;
        Ok(lookups)
    }

    /// The response to reads. `items` is in the order of `lookups`.
    pub fn read_response(
        &self,
        lookups: &[Lookup<'_>],
        items: &[Option<EncodedItem>],
    ) -> Result<Vec<u8>, Error> {
        let responses = lookups.iter().zip(items).map(|(lookup, item)| {
            let item = lookup.result(item.as_ref(), Columns::nested)?;
            Ok(ItemResponse { item })
        });
        let units = self.statements.iter().zip(items).map(|(statement, item)| {
            (
                &statement.table,
                units::of_get(item.as_ref(), Consistency::Strong),
            )
        });
        to_json_or_refuse(&Response {
            responses: Some(responses.collect::<Result<_, Error>>()?),
            consumed_capacity: self.wanted.capacity.report_all(units, Units::transact_read),
            ..Response::default()
        })
    }

    /// The statements as writes. `schema` returns `None` for a table that does not exist.
    pub fn writes<'s>(
        &self,
        schema: impl Fn(&TableName) -> Option<&'s KeySchema>,
    ) -> Result<TransactWriteItems, Error> {
        let actions = each(&self.statements, |statement| {
            statement.action(schema(&statement.table).ok_or_else(Error::table_not_found)?)
        })?;
        TransactWriteItems::new(actions, self.token.clone(), self.wanted)
    }

    /// The response to [`writes`](Self::writes) that were committed. See
    /// [`TransactWriteItems::response`].
    pub fn write_response(writes: &TransactWriteItems, costs: &[Cost], repeated: bool) -> Vec<u8> {
        to_json(&Response {
            responses: Some(Vec::new()),
            ..writes.report(costs, repeated)
        })
    }

    /// The error of the statements for an error of their writes.
    pub fn explain(&self, error: Error) -> Error {
        let Exception::TransactionCanceled(mut reasons) = error.exception else {
            return error;
        };
        for (reason, statement) in reasons.iter_mut().zip(&self.statements) {
            if matches!(statement.form, Form::Insert(_)) && reason.code == "ConditionalCheckFailed"
            {
                *reason = CancellationReason::new("DuplicateItem", duplicate_item().message);
            }
        }
        Error::transaction_canceled(reasons)
    }
}

fn parse_statement(members: &Members<'_>, dialect: Dialect) -> Result<Statement, Error> {
    let statement = members.statement(dialect)?;
    if statement.names_index() {
        let message = "Reads on indices are not supported within transactions.";
        return Err(Error::validation(message));
    }
    match statement.form {
        Form::Update(_, image) | Form::Delete(image) if image != Image::None => Err(
            Error::validation("RETURNING clause is not supported in ExecuteTransaction."),
        ),
        _ => Ok(statement),
    }
}

/// Does this for each statement. A broken rule gets the position of its statement.
fn each<'a, S, T>(
    statements: &'a [S],
    step: impl Fn(&'a S) -> Result<T, Error>,
) -> Result<Vec<T>, Error> {
    let results = statements.iter().enumerate().map(|(position, statement)| {
        step(statement).map_err(|error| match error.exception {
            Exception::Validation => Error::validation(format!(
                "Validation failed in TransactStatements[{position}]: {}",
                error.message
            )),
            _ => error,
        })
    });
    results.collect()
}
