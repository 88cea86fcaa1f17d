//! Lists in DynamoDB's requests and responses, which leave empty ones out.

use std::slice::Iter;

use serde_json::Value;

/// The elements of a list. A missing list has none.
pub(super) fn elements(list: &Value) -> Iter<'_, Value> {
    list.as_array().map_or_else(Iter::default, |it| it.iter())
}
