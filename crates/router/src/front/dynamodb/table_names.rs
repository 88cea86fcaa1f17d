//! The tables that a request names, even if it is not valid.

use ::dynamodb::json::Json;
use ::dynamodb::partiql::{ExecuteStatement, ExecuteTransaction};
use ::dynamodb::{OperationName as Op, operation};
use model::limits::{MAX_BATCH_ITEMS, MAX_TABLE_NAME_BYTES};

/// The request may be invalid, so the names are limited.
pub(super) fn named(operation: Op, request: &Json<'_>) -> Vec<String> {
    if operation == Op::ExecuteStatement {
        let statement = ExecuteStatement::parse(request).map(|it| it.statement.table);
        return statement.into_iter().map(String::from).collect();
    }
    if operation == Op::ExecuteTransaction {
        let transaction = ExecuteTransaction::parse(request);
        let tables = transaction.iter().flat_map(ExecuteTransaction::tables);
        return tables.map(ToString::to_string).collect();
    }
    // No right depends on them.
    #[expect(deprecated)]
    let names = operation::tables(request).into_iter();
    let names = names.filter(|it| it.len() <= MAX_TABLE_NAME_BYTES);
    names.take(MAX_BATCH_ITEMS).collect()
}
