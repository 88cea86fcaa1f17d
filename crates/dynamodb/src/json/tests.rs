use items::limits::MAX_ITEM_BYTES;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use super::read::STEP_BYTES;
use super::*;
use crate::OperationName::{BatchWriteItem, PutItem};
use crate::attribute::{parse_item, too_large};
use crate::write::WriteItem;
use crate::{Exception, item_file};

fn request(operation: OperationName, body: &str) -> Result<Json<'_>, Error> {
    Json::request(body.as_bytes(), Some(operation), |_| Ok(()))
}

/// The message for a `PutItem` with these members.
fn refusal(members: &str) -> String {
    let body = format!("{{{members}}}").replace('\'', "\"");
    let put = request(PutItem, &body).and_then(|it| WriteItem::put(&it));
    put.unwrap_err().message
}

/// The request and the memory that it has reserved.
fn with_memory(operation: Option<OperationName>, body: &str) -> (Json<'_>, usize) {
    let mut reserved = 0;
    let json = Json::request(body.as_bytes(), operation, |bytes| {
        reserved += bytes;
        Ok(())
    });
    (json.unwrap(), reserved)
}

fn allocated(json: &Json<'_>) -> usize {
    match json {
        Json::Array(elements) => {
            let inner = elements.iter().map(allocated).sum::<usize>();
            elements.capacity() * size_of::<Json<'_>>() + inner
        }
        Json::Object(members) => {
            let inner = members.iter().map(|(_, value)| allocated(value));
            members.capacity() * size_of::<(Cow<'_, str>, Json<'_>)>() + inner.sum::<usize>()
        }
        _ => 0,
    }
}

#[test]
fn the_memory_of_tiny_values_is_not_underestimated() {
    for value in [
        "1",
        "[]",
        "{}",
        "[1]",
        r#"{"S":""}"#,
        r#"{"L":[]}"#,
        r#"{"L":[{}]}"#,
    ] {
        let body = format!(r#"{{"a":[{}]}}"#, vec![value; 3000].join(","));
        let (json, reserved) = with_memory(None, &body);
        assert!(reserved >= allocated(&json), "{value}");
    }
}

#[test]
fn a_tree_stops_growing_when_its_memory_is_refused() {
    // The mistake at the end is not reached.
    let body = format!(r#"{{"a":[{}!"#, "1,".repeat(100_000));
    let mut steps = Vec::new();
    let json = Json::request(body.as_bytes(), None, |bytes| {
        steps.push(bytes / STEP_BYTES);
        match steps.len() {
            1 => Ok(()),
            _ => Err(Error::validation("full")),
        }
    });
    assert_eq!(json, Err(Error::validation("full")));
    assert_eq!(steps, [1, 1]);
}

#[test]
fn a_tree_with_the_most_values_of_an_item_fits_into_a_quarter_of_the_default_memory() {
    let values = vec![r#"{"S":""}"#; MAX_ITEM_BYTES / 100].join(",");
    let body = format!(r#"{{"a":[{values}]}}"#);
    let (_, reserved) = with_memory(None, &body);
    assert!(100 * (reserved + 2 * body.len()) < 64 << 20);
}

#[test]
fn an_item_that_is_put_needs_no_tree() {
    let values = [r#"{"S":""}"#; 1000].join(",");
    let put = format!(r#"{{"Item":{{"a":{{"L":[{values}]}}}}}}"#);
    let batch = format!(r#"{{"RequestItems":{{"abc":[{{"PutRequest":{put}}}]}}}}"#);
    let transaction = format!(r#"{{"TransactItems":[{{"Put":{put}}}]}}"#);
    for (operation, body) in [
        (PutItem, put),
        (BatchWriteItem, batch),
        (OperationName::TransactWriteItems, transaction),
    ] {
        assert!(with_memory(Some(operation), &body).1 < 1000, "{body}");
    }
}

#[test]
fn an_attribute_may_have_the_name_of_a_requests_member() {
    let text = r#"{"Item":{"M":{"Item":{"S":"a"}}}}"#;
    let item = parse_item(&Json::parse(text.as_bytes()).unwrap()).unwrap();
    let mut printed = Vec::new();
    item_file::write(item.as_bytes(), &mut printed);
    assert_eq!(printed, text.as_bytes());
}

#[test]
fn an_item_is_repeated_as_it_was_sent() {
    let item = r#"{"b":{"N":"1e-130"},"{":{"SS":["}","a"],"X":1}}"#;
    for name in ["Item", r"\u0049tem"] {
        let body = format!(r#"{{"{name}" : {item},"a":{{}}}}"#);
        let repeated = serde_json::to_string(&request(PutItem, &body).unwrap()).unwrap();
        assert_eq!(repeated, format!(r#"{{"Item":{item},"a":{{}}}}"#));
    }
}

#[test]
fn of_two_mistakes_dynamodb_reports_this_one() {
    let deep = format!("{}{}", "[".repeat(200), "]".repeat(200));
    let deep = format!("'TableName':'abc','Item':{{'':{{'X':{deep}}}}}");
    for (members, expected) in [
        ("'Item':{'a':{'N':'x'}},'TableName':1,", "trailing comma"),
        ("'Item':{'a':{'N':'x'}}} {", "trailing characters"),
        (r"'Item':{'a':{'N':'x','X':'\ud83c'}}", "lone surrogate"),
        (&deep, "Nesting Levels"),
        ("'Item':{'a':{'N':'x'}},'TableName':'a'", "'tableName'"),
        (
            "'ConditionExpression':'(','TableName':'abc','Item':{'a':{'N':'x'}}",
            "numeric value: x",
        ),
        (
            "'TableName':'abc','Item':{'b':{'N':'x'},'a':{'N':'y'},'b':{'S':''}}",
            "numeric value: x",
        ),
        (
            "'TableName':'abc','Item':{'a':{'N':'x'}},'Item':{'a':{'N':'y'}}",
            "numeric value: y",
        ),
        (
            "'TableName':'abc','Item':{'a':{'S':'','N':'x'}}",
            "numeric value: x",
        ),
        (
            "'TableName':'abc','Item':{'a':{'NS':['1','1','x']}}",
            "numeric value: x",
        ),
    ] {
        let message = refusal(members);
        assert!(message.contains(expected), "{members}: {message}");
    }
}

#[test]
fn an_item_that_is_far_too_large_is_only_checked() {
    let long = format!(r#""a":{{"S":"{}"}}"#, "x".repeat(MAX_ENCODED_ITEM_BYTES));
    let body = format!(r#"{{"Item":{{{long}}}}}"#);
    let put = request(PutItem, &body).unwrap();
    assert_eq!(parse_item(put.get("Item").unwrap()), Err(too_large()));
    let message = refusal(&format!("'TableName':'abc','Item':{{{long},'':1}}"));
    assert!(message.contains("Empty attribute name"), "{message}");
}

#[test]
fn a_body_that_is_refused_gets_a_reason() {
    let deep = format!("{}1{}", r#"{"a":"#.repeat(200), "}".repeat(200));
    let too_deep = Error::too_deep();
    assert_eq!(Json::parse(deep.as_bytes()), Err(too_deep));
    let error = Json::parse(b"{").unwrap_err();
    assert_eq!(error.exception, Exception::MalformedJson);
    assert!(error.message.contains("line 1"), "{error}");
}

#[test]
fn a_lone_surrogate_is_named() {
    for text in [r"\ud83c", r"\udf89", r"\ud83c\n", r"\ud83c\ud83c"] {
        let error = Json::parse(format!(r#"{{"a":"{text}"}}"#).as_bytes()).unwrap_err();
        assert!(error.message.contains("lone surrogate"), "{error}");
    }
}

#[test]
fn only_the_vector_of_a_search_becomes_floats() {
    let body = br#"{"SearchVector":[{"N":"1"}],"a":{"SearchVector":[{"N":"1"}]}}"#;
    let tree = serde_json::to_string(&Json::parse(body).unwrap()).unwrap();
    assert_eq!(
        tree,
        r#"{"SearchVector":[1.0],"a":{"SearchVector":[{"N":"1"}]}}"#
    );
}

/// Both are equal, except that the request may have an encoded item in place of an object.
fn assert_same(tree: &Json<'_>, request: &Json<'_>) {
    match (tree, request) {
        (Json::Object(_), Json::Item(item)) => {
            assert_eq!(item.encoded, parse_item(tree));
            if let Ok(item) = &item.encoded {
                assert_eq!(item.check(), Ok(()));
            }
            let repeated = serde_json::to_vec(request).unwrap();
            assert_eq!(Json::parse(&repeated).as_ref(), Ok(tree));
        }
        (Json::Object(tree), Json::Object(request)) => {
            assert_eq!(tree.len(), request.len());
            for ((_, tree), (_, request)) in tree.iter().zip(request) {
                assert_same(tree, request);
            }
        }
        (Json::Array(tree), Json::Array(request)) => {
            assert_eq!(tree.len(), request.len());
            for (tree, request) in tree.iter().zip(request) {
                assert_same(tree, request);
            }
        }
        _ => assert_eq!(tree, request),
    }
}

proptest! {
    #![proptest_config(Config { cases: 1000, rng_seed: RngSeed::Fixed(1), ..Config::default() })]

    #[test]
    fn text_and_tree_give_the_same_canonical_item_or_the_same_error(
        dice in proptest::collection::vec(any::<u8>(), 400),
    ) {
        let (operation, body) = random::request(&dice);
        let request = Json::request(&body, Some(operation), |_| Ok(()));
        match (Json::parse(&body), request) {
            (Ok(tree), Ok(request)) => assert_same(&tree, &request),
            (tree, request) => prop_assert_eq!(tree, request),
        }
    }
}
