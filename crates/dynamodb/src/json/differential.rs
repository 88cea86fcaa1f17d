//! The parser agrees with the [`old`] one: the same bytes, or the same error.

use super::{old, random};
use crate::json::Json;
use crate::request::{OnItems, Request};
use crate::{Error, OperationName, item_file};

/// Returns the request's error, if it has one.
pub(super) fn compare(dice: &[u8]) -> Option<Error> {
    let (operation, body) = random::request(dice);
    let shown = String::from_utf8_lossy(&body);
    let old = old::parse(&body);
    assert_eq!(old, Json::parse(&body), "{shown}");
    let new = Json::request(&body, Some(operation), |_| Ok(()));
    assert_eq!(old.as_ref().err(), new.as_ref().err(), "{shown}");
    let (old, new) = match (old, new) {
        (Ok(old), Ok(new)) => (old, new),
        (old, _) => return old.err(),
    };
    compare_parts(&old, &new, &shown);
    let outcome = outcome(operation, &old);
    assert_eq!(outcome, self::outcome(operation, &new), "{shown}");
    outcome.err()
}

/// Also tries each part of the tree as an item and as a value.
fn compare_parts(old: &Json<'_>, new: &Json<'_>, shown: &str) {
    let item = old::parse_item(old);
    assert!(item == item_file::read(old), "{shown}");
    #[cfg(test)]
    assert_eq!(old::parse_value(old, 1), crate::attribute::parse(old));
    match (old, new) {
        (Json::Object(_), Json::Item(_)) => {
            assert!(item == item_file::read(new), "{shown}");
            let repeated = serde_json::to_vec(new).unwrap();
            assert_eq!(Json::parse(&repeated).as_ref(), Ok(old), "{shown}");
        }
        (Json::Object(old), Json::Object(new)) => {
            assert_eq!(old.len(), new.len(), "{shown}");
            for (old, new) in old.iter().zip(new) {
                assert_eq!(old.0, new.0, "{shown}");
                compare_parts(&old.1, &new.1, shown);
            }
        }
        (Json::Array(old), Json::Array(new)) => {
            assert_eq!(old.len(), new.len(), "{shown}");
            for (old, new) in old.iter().zip(new) {
                compare_parts(old, new, shown);
            }
        }
        _ => assert_eq!(old, new, "{shown}"),
    }
}

fn outcome(operation: OperationName, json: &Json<'_>) -> Result<String, Error> {
    Ok(
        match Request::parse(operation, json, Default::default(), &|| 1)? {
            Request::Items(OnItems::Write(write)) => format!("{write:?}"),
            Request::Items(OnItems::TransactWrite(writes)) => format!("{writes:?}"),
            _ => String::new(),
        },
    )
}

#[cfg(test)]
proptest::proptest! {
    #![proptest_config(super::tests::seeded())]

    #[test]
    fn both_parsers_agree(dice in super::tests::dice()) {
        compare(&dice);
    }
}
