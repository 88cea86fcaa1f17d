//! What to do about a statement that is wrong. `sql` and the console both give this advice.

use client::{ErrorCause, Reason};
use dynamodb::Exception;
use dynamodb::partiql::advice;

use crate::failure::Failure;

/// Refuses a statement that would run, but not do what its writer means. With text in double
/// quotes, the router would compare with a missing attribute, so `state <> "paid"` would always hold.
pub(crate) fn check(statement: &str) -> Result<(), Failure> {
    advice::for_quotes(statement).map_or(Ok(()), |it| Err(Failure::usage(it)))
}

/// What DynamoDB's text of the failure does not say.
pub(crate) fn for_failure(failure: &Failure, statement: &str) -> Option<String> {
    let condition_failed = Exception::ConditionalCheckFailed { item: None }.name();
    if failure.is(Reason::TableNotFound) {
        let name = advice::table(statement)?;
        Some(format!(
            "table `{name}` was not found: see `minidynamo list-tables`"
        ))
    } else if failure.has_exception(condition_failed) {
        Some("no item matches the WHERE, so nothing was changed".to_owned())
    } else if failure.has_exception(Exception::DuplicateItem.name()) {
        Some("an item has this key already: change it with UPDATE".to_owned())
    } else if failure.cause() == Some(ErrorCause::StatementWithoutKey) {
        Some("to change all items that match, use `minidynamo bulk`".to_owned())
    } else if failure.is(Reason::InvalidRequest) {
        let start = failure.details.get("start")?.parse().ok()?;
        advice::for_unquoted_name(statement, start)
            .or_else(|| advice::for_error(statement, start).map(str::to_owned))
    } else {
        None
    }
}
