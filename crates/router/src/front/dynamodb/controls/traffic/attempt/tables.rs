//! The tables of a request that has opened none for its items.

use ::dynamodb::backup::{BackupArn, CreateBackup, UpdateContinuousBackups};
use ::dynamodb::expiry::UpdateTimeToLive;
use ::dynamodb::job::NewJob;
use ::dynamodb::json::Json;
use ::dynamodb::partiql::ExecuteStatement;
use ::dynamodb::table::{self, CreateTable, Restore, UpdateTable};
use ::dynamodb::tags::{TagResource, UntagResource};
use ::dynamodb::{OperationName as Op, Region, operation};
use model::limits::{MAX_BATCH_ITEMS, MAX_TABLE_NAME_BYTES};

use crate::core::database::Database;
use crate::core::database::call::Call;

/// The request may be invalid, so the names are limited.
pub(super) fn named(operation: Op, request: &Json<'_>) -> Vec<String> {
    if operation == Op::ExecuteStatement {
        let statement = ExecuteStatement::parse(request).map(|it| it.statement.table);
        return statement.into_iter().map(String::from).collect();
    }
    // No right depends on them.
    #[expect(deprecated)]
    let names = operation::tables(request).into_iter();
    let names = names.filter(|it| it.len() <= MAX_TABLE_NAME_BYTES);
    names.take(MAX_BATCH_ITEMS).collect()
}

pub(super) fn named_index(request: &Json<'_>) -> Option<String> {
    let name = request.get("IndexName")?.as_str().ok()?;
    (name.len() <= MAX_TABLE_NAME_BYTES).then(|| name.to_owned())
}

/// Whether a change is allowed, well-formed, and about tables that exist, as far as that shows
/// without trying it.
pub(super) fn is_valid_change(
    database: &Database,
    call: Call<'_>,
    operation: Op,
    request: &Json<'_>,
) -> bool {
    let is_well_formed = match operation {
        Op::CreateTable => CreateTable::parse(request, database.now_millis()).is_ok(),
        Op::UpdateTable => UpdateTable::parse(request).is_ok(),
        Op::DeleteTable => table::name(request).is_ok(),
        Op::UpdateTimeToLive => UpdateTimeToLive::parse(request).is_ok(),
        Op::TagResource => TagResource::parse(request).is_ok(),
        Op::UntagResource => UntagResource::parse(request).is_ok(),
        Op::CreateBackup => CreateBackup::parse(request).is_ok(),
        Op::DeleteBackup => BackupArn::parse(request).is_ok(),
        Op::UpdateContinuousBackups => UpdateContinuousBackups::parse(request).is_ok(),
        Op::RestoreTableFromBackup => Restore::from_backup(request).is_ok(),
        Op::RestoreTableToPointInTime => Restore::to_point_in_time(request).is_ok(),
        Op::ExportTableToPointInTime => NewJob::export(request, Region::default()).is_ok(),
        Op::ImportTable => NewJob::import(request).is_ok(),
        _ => true,
    };
    let (right, snapshot) = (operation.right(), database.directory.snapshot());
    let is_usable = |name: &String| {
        call.caller.allows(right, Some(name))
            && snapshot.by_name(name).is_some() != (operation == Op::CreateTable)
    };
    is_well_formed
        && call.caller.allows(right, None)
        && named(operation, request).iter().all(is_usable)
}
