//! The tables of a request that has opened none for its items.

use ::dynamodb::OperationName as Op;
use ::dynamodb::json::Json;
use model::limits::MAX_TABLE_NAME_BYTES;

use crate::core::database::Database;
use crate::core::database::call::Call;
use crate::front::dynamodb::table_names::named;

pub(super) fn named_index(request: &Json<'_>) -> Option<String> {
    let name = request.get("IndexName")?.as_str().ok()?;
    (name.len() <= MAX_TABLE_NAME_BYTES).then(|| name.to_owned())
}

/// Whether a change is allowed and about tables that exist, as far as that shows
/// without trying it.
pub(super) fn is_valid_change(
    database: &Database,
    call: Call<'_>,
    operation: Op,
    request: &Json<'_>,
) -> bool {
    let (right, snapshot) = (operation.right(), database.directory.snapshot());
    let is_usable = |name: &String| {
        call.caller.allows(right, Some(name))
            && snapshot.by_name(name).is_some() != (operation == Op::CreateTable)
    };
    call.caller.allows(right, None) && named(operation, request).iter().all(is_usable)
}
