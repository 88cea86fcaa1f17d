use std::ops::Bound::{self, Excluded, Included, Unbounded};

use bytes::Bytes;
use items::key::{KeyAttribute, KeySchema};
use model::Partition;

use super::*;

fn schema(sort: Option<Kind>) -> KeySchema {
    let attribute = |name: &str, kind| KeyAttribute {
        name: name.to_owned(),
        kind,
    };
    KeySchema {
        partition: attribute("p", Kind::S),
        sort: sort.map(|kind| attribute("c", kind)),
    }
}

fn partition(text: &str, schema: &KeySchema) -> Result<Partition, String> {
    let request = r##"{
        "ExpressionAttributeNames": {"#p": "p"},
        "ExpressionAttributeValues": {
            ":p": {"S": "x"}, ":a": {"S": "a"}, ":b": {"S": "b"}, ":n": {"N": "1"}, ":e": {"S": ""},
            ":1024": {"S": "LONG"}, ":1025": {"S": "LONGx"}, ":2049": {"S": "LONGLONGx"}, ":ff": {"B": "Af//"}, ":f": {"B": "/w=="}, ":bool": {"BOOL": true}
        }
    }"##;
    let request = request.replace("LONG", &"x".repeat(1024));
    let condition = substitutions(&request).unwrap().key_condition(text);
    let partition = condition.and_then(|condition| condition.partition(schema));
    partition.map_err(|error| error.message)
}

#[test]
fn without_a_sort_key_the_range_is_one_key() {
    let sort = partition("p = :p", &schema(None)).unwrap().sort;
    assert_eq!(sort, (Included(Bytes::new()), Included(Bytes::new())));
}

#[test]
fn a_key_condition_selects_a_range_of_sort_keys() {
    let key = |text: &'static str| Bytes::from_static(text.as_bytes());
    let (a, b) = (key("a"), key("b"));
    for (text, sort) in [
        ("p = :p", (Unbounded, Unbounded)),
        (":p = #p", (Unbounded, Unbounded)),
        (
            "(p = :p) AND (c = :a)",
            (Included(a.clone()), Included(a.clone())),
        ),
        ("c < :a AND p = :p", (Unbounded, Excluded(a.clone()))),
        ("p = :p AND c <= :a", (Unbounded, Included(a.clone()))),
        ("p = :p AND c > :a", (Excluded(a.clone()), Unbounded)),
        ("p = :p AND :a <= c", (Included(a.clone()), Unbounded)),
        ("p = :p AND :a > c", (Unbounded, Excluded(a.clone()))),
        (
            "p = :p AND c BETWEEN :a AND :b",
            (Included(a.clone()), Included(b.clone())),
        ),
        ("p = :p AND begins_with(c, :a)", (Included(a), Excluded(b))),
    ] {
        let expected = Partition {
            key: key("x"),
            sort,
        };
        assert_eq!(
            partition(text, &schema(Some(Kind::S))),
            Ok(expected),
            "{text}"
        );
    }
}

#[test]
fn a_prefix_ends_before_the_next_one() {
    let end = |text: &str| partition(text, &schema(Some(Kind::B))).unwrap().sort.1;
    assert_eq!(
        end("p = :p AND begins_with(c, :ff)"),
        Excluded(Bytes::from_static(&[2]))
    );
    assert_eq!(end("p = :p AND begins_with(c, :f)"), Bound::Unbounded);
}

#[test]
fn key_conditions_that_break_a_rule() {
    let operator =
        |operator: &str| format!("Invalid operator used in KeyConditionExpression: {operator}");
    let missed = |name: &str| format!("Query condition missed key schema element: {name}");
    let unsupported = "Query key condition not supported".to_owned();
    let wrong_type =
        "One or more parameter values were invalid: Condition parameter type does not \
                      match schema type"
            .to_owned();
    for (text, message) in [
        ("p = :p OR c = :a", operator("OR")),
        ("p = :p OR p = :a", operator("OR")),
        ("p = :p AND c <> :a", operator("<>")),
        ("p = :p AND not c = :a", operator("NOT")),
        ("p = :p AND c IN (:a)", operator("IN")),
        ("p = :p AND contains(c, :a)", operator("contains")),
        (
            "p = :p AND attribute_exists(c)",
            operator("attribute_exists"),
        ),
        ("p = :p AND size(c) = :n", operator("size")),
        ("c = :a", missed("p")),
        ("p = :p AND z = :a", missed("c")),
        ("p > :p", unsupported.clone()),
        ("p <= :p AND c = :a", unsupported.clone()),
        ("begins_with(p, :p)", unsupported.clone()),
        ("p BETWEEN :a AND :b", unsupported.clone()),
        ("p BETWEEN :a AND :a", unsupported.clone()),
        ("p = :p AND begins_with(:a, c)", unsupported),
        ("p = :n", wrong_type.clone()),
        ("p = :p AND c = :bool", wrong_type.clone()),
        ("p = :p AND c > :n", wrong_type),
        (
            "p = :p AND c > :a AND c < :b",
            "Invalid KeyConditionExpression: KeyConditionExpressions must only contain one \
             condition per key"
                .to_owned(),
        ),
        (
            "p = :p AND c = z",
            "Invalid condition in KeyConditionExpression: Multiple attribute names used in one \
             condition"
                .to_owned(),
        ),
        (
            "p = :p AND c = :a AND z = :a",
            "Conditions can be of length 1 or 2 only".to_owned(),
        ),
        (
            "p = :p AND c BETWEEN :b AND :a",
            "Invalid KeyConditionExpression: The BETWEEN operator requires upper bound to be \
             greater than or equal to lower bound; lower bound operand: AttributeValue: {S:b}, \
             upper bound operand: AttributeValue: {S:a}"
                .to_owned(),
        ),
        (
            "p = :e",
            "One or more parameter values are not valid. The AttributeValue for a key attribute \
             cannot contain an empty string value. Key: p"
                .to_owned(),
        ),
        (
            "p = :p AND c >= :1025",
            "One or more parameter values were invalid: Aggregated size of all range keys has \
             exceeded the size limit of 1024 bytes"
                .to_owned(),
        ),
        (
            "p = :2049",
            "One or more parameter values were invalid: Size of hashkey has exceeded the maximum \
             size limit of2048 bytes"
                .to_owned(),
        ),
    ] {
        assert_eq!(
            partition(text, &schema(Some(Kind::S))),
            Err(message),
            "{text}"
        );
    }
    assert!(partition("p = :p AND c >= :1024", &schema(Some(Kind::S))).is_ok());
    let message = partition("p = :p AND c = :a", &schema(None)).unwrap_err();
    assert_eq!(message, "Query key condition not supported");
    for text in ["p.a = :p", ":a = :p", "", "p", "p = :p AND"] {
        assert!(partition(text, &schema(None)).is_err(), "{text}");
    }
}
