//! The form in which batches and transactions report a broken constraint. Reads use it for their
//! choices, and writes of one item for a few constraints.
//!
//! They read their members like operations on single items (see [`member`]). But
//! DynamoDB's message repeats the value and its path, as for tables. Paths cost time, so only a
//! request that is refused anyway is read again with [`Constraints`].

use model::limits;

use crate::capacity::Detail;
use crate::constraints::{Constraints, Member, outside};
use crate::json::Json;
use crate::{Error, Exception, member};

/// The actions of a transaction, with the members that each needs besides `TableName`.
type Actions = [(&'static str, &'static [&'static str])];

const READS: &Actions = &[("Get", &["Key"])];
const WRITES: &Actions = &[
    ("ConditionCheck", &["Key", "ConditionExpression"]),
    ("Put", &["Item"]),
    ("Delete", &["Key"]),
    ("Update", &["Key", "UpdateExpression"]),
];

/// The error of a write of one item for its `TableName`, in DynamoDB's form.
pub(crate) fn table_name(request: &Json<'_>, error: Error) -> Error {
    if member::text(request, "TableName") == Ok(Some("")) {
        return Error::constraint(
            "TableName",
            "Member must have length greater than or equal to 1",
        );
    }
    let checked = Constraints::default().table_name(&Member::request(request));
    checked.err().unwrap_or(error)
}

/// The error of a `PutItem` or `DeleteItem`. If several of its choices are invalid, it names all.
pub(crate) fn choices(request: &Json<'_>, error: Error) -> Error {
    let (request, mut constraints) = (Member::request(request), Constraints::default());
    let failure = "ReturnValuesOnConditionCheckFailure";
    let checked = returned(&request, &mut constraints)
        .and_then(|()| constraints.choice(&request, "ReturnValues", &member::RETURN_VALUES))
        .and_then(|_| constraints.choice(&request, failure, &["ALL_OLD", "NONE"]));
    // A bad name of the table is reported alone.
    let is_choice = error.is_constraint() && error.message.contains("enum value set");
    if is_choice && checked.is_ok() && constraints.are_several_broken() {
        return constraints.check().err().unwrap_or(error);
    }
    error
}

/// The error of a read for this choice among the members of `object`, in DynamoDB's form.
pub(crate) fn choice(
    object: &Member<'_>,
    name: &str,
    choices: &[&'static str],
    error: Error,
) -> Error {
    let mut constraints = Constraints::default();
    let checked = constraints.choice(object, name, choices);
    checked.and(constraints.check()).err().unwrap_or(error)
}

/// The error of a batch, in DynamoDB's form.
pub(crate) fn batch(request: &Json<'_>, error: Error) -> Error {
    reworded(request, error, |_, _| Ok(()))
}

/// The error of a `TransactGetItems`, in DynamoDB's form.
pub(crate) fn transact_get(request: &Json<'_>, error: Error) -> Error {
    reworded(request, error, |request, constraints| {
        actions(request, READS, constraints)
    })
}

/// The error of a `TransactWriteItems`, in DynamoDB's form.
pub(crate) fn transact_write(request: &Json<'_>, error: Error) -> Error {
    reworded(request, error, |request, constraints| {
        let lengths = 1..=limits::MAX_TOKEN_BYTES;
        constraints.text(request, "ClientRequestToken", lengths, str::len)?;
        actions(request, WRITES, constraints)
    })
}

fn reworded(
    request: &Json<'_>,
    error: Error,
    check: impl FnOnce(&Member<'_>, &mut Constraints) -> Result<(), Error>,
) -> Error {
    if !error.is_constraint() {
        return error;
    }
    let request = Member::request(request);
    let mut constraints = Constraints::default();
    let checked = check(&request, &mut constraints)
        .and_then(|()| returned(&request, &mut constraints))
        .and_then(|()| constraints.check());
    match checked {
        Err(echoed) if echoed.exception == Exception::Validation => echoed,
        _ => error,
    }
}

/// Checks the members that ask for more in the response.
fn returned(request: &Member<'_>, constraints: &mut Constraints) -> Result<(), Error> {
    constraints.choice(request, Detail::MEMBER, &Detail::CHOICES)?;
    constraints.choice(request, "ReturnItemCollectionMetrics", &["SIZE", "NONE"])?;
    Ok(())
}

/// Checks the member `TransactItems`.
fn actions(
    request: &Member<'_>,
    kinds: &Actions,
    constraints: &mut Constraints,
) -> Result<(), Error> {
    constraints.required(request, &["TransactItems"])?;
    let Some(list) = request.get("TransactItems")? else {
        return Ok(());
    };
    let count = list.elements()?.take(limits::MAX_BATCH_ITEMS + 1).count();
    if let Some(rule) = outside("length", count, &(1..=limits::MAX_BATCH_ITEMS)) {
        constraints.broken(&list, if count == 0 { "[]" } else { "[...]" }, &rule);
        return Ok(());
    }
    for element in list.elements()? {
        if let [(only, _)] = kinds {
            constraints.required(&element, &[*only])?;
        }
        for (kind, required) in kinds {
            if let Some(action) = element.get(kind)? {
                constraints.required(&action, required)?;
                constraints.required(&action, &["TableName"])?;
                constraints.name(&action, "TableName")?;
                let failure = "ReturnValuesOnConditionCheckFailure";
                constraints.choice(&action, failure, &["ALL_OLD", "NONE"])?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{BatchGetItem, BatchWriteItem};
    use crate::page::ReadPage;
    use crate::read::GetItem;
    use crate::transaction::{TransactGetItems, TransactWriteItems};
    use crate::write::WriteItem;

    #[test]
    fn reads_repeat_a_bad_choice_and_writes_of_one_item_do_not() {
        let request = r#"{"TableName":"abc","Key":{},"ReturnConsumedCapacity":"ALL"}"#;
        let request = Json::parse(request.as_bytes()).unwrap();
        let repeated = "Value 'ALL' at 'returnConsumedCapacity' failed";
        let plain = "Value at 'ReturnConsumedCapacity' failed";
        for (error, expected) in [
            (GetItem::parse(&request).unwrap_err(), repeated),
            (ReadPage::query(&request).unwrap_err(), repeated),
            (ReadPage::scan(&request).unwrap_err(), repeated),
            (WriteItem::delete(&request).unwrap_err(), plain),
        ] {
            assert!(error.message.contains(expected), "{error}");
        }
    }

    #[test]
    fn batches_and_transactions_repeat_the_value_and_its_path() {
        let json = |text: &'static str| Json::parse(text.as_bytes()).unwrap();
        let reads = json(r#"{"RequestItems":{"abc":{"Keys":[{}]}},"ReturnConsumedCapacity":"X"}"#);
        let writes = json(r#"{"RequestItems":{"abc":[]},"ReturnItemCollectionMetrics":"X"}"#);
        let gets = json(r#"{"TransactItems":[]}"#);
        let puts = json(r#"{"TransactItems":[{"Put":{"TableName":"a","Item":{}}}]}"#);
        for (error, expected) in [
            (
                BatchGetItem::parse(&reads).unwrap_err(),
                "Value 'X' at 'returnConsumedCapacity'",
            ),
            (
                BatchWriteItem::parse(&writes).unwrap_err(),
                "Value 'X' at 'returnItemCollectionMetrics'",
            ),
            (
                TransactGetItems::parse(&gets).unwrap_err(),
                "Value '[]' at 'transactItems'",
            ),
            (
                TransactWriteItems::parse(&puts).unwrap_err(),
                "Value 'a' at 'transactItems.1.member.put.tableName'",
            ),
        ] {
            assert!(error.message.contains(expected), "{error}");
        }
    }
}
