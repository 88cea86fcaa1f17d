use std::ops::Bound::{Excluded, Included, Unbounded};

use bytes::Bytes;
use items::key::{KeyAttribute, KeySchema};
use items::{EncodedItem, Number, Value};

use super::*;

/// Calls a function of this module with a request.
fn with<T>(request: &str, call: fn(&Json<'_>) -> Result<T, Error>) -> Result<T, String> {
    call(&Json::parse(request.as_bytes()).unwrap()).map_err(|error| error.message)
}

fn invalid(message: &str) -> String {
    format!("One or more parameter values were invalid: {message}")
}

fn item() -> EncodedItem {
    let text = |text: &str| Value::S(text.to_owned());
    EncodedItem::encode(&items::Attributes::from([
        ("a".to_owned(), Value::N("5".parse::<Number>().unwrap())),
        ("s".to_owned(), text("abc")),
        (
            "ss".to_owned(),
            Value::SS(["x".to_owned(), "y".to_owned()].into()),
        ),
        ("l".to_owned(), Value::L(vec![text("x")])),
    ]))
}

#[test]
fn all_comparison_operators() {
    for (attribute, operator, values, expected) in [
        ("a", "EQ", r#"{"N":"5.0"}"#, true),
        ("a", "EQ", r#"{"S":"5"}"#, false),
        ("l", "EQ", r#"{"L":[{"S":"x"}]}"#, true),
        ("z", "NE", r#"{"BOOL":true}"#, true),
        ("a", "NE", r#"{"N":"5"}"#, false),
        ("a", "LE", r#"{"N":"5"}"#, true),
        ("a", "LT", r#"{"N":"5"}"#, false),
        ("a", "GE", r#"{"N":"5"}"#, true),
        ("a", "GT", r#"{"N":"4"}"#, true),
        ("z", "GT", r#"{"N":"4"}"#, false),
        ("a", "IN", r#"{"N":"4"},{"N":"5"}"#, true),
        ("a", "IN", r#"{"N":"4"}"#, false),
        ("a", "BETWEEN", r#"{"N":"5"},{"N":"5"}"#, true),
        ("a", "NULL", "", false),
        ("z", "NULL", "", true),
        ("a", "NOT_NULL", "", true),
        ("s", "CONTAINS", r#"{"S":"bc"}"#, true),
        ("ss", "CONTAINS", r#"{"S":"x"}"#, true),
        ("l", "CONTAINS", r#"{"S":"x"}"#, true),
        ("ss", "NOT_CONTAINS", r#"{"S":"z"}"#, true),
        ("ss", "NOT_CONTAINS", r#"{"S":"x"}"#, false),
        ("z", "NOT_CONTAINS", r#"{"S":"x"}"#, false),
        ("s", "BEGINS_WITH", r#"{"S":"ab"}"#, true),
        ("s", "BEGINS_WITH", r#"{"S":"b"}"#, false),
    ] {
        let entry = format!(
            r#"{{"{attribute}":{{"ComparisonOperator":"{operator}","AttributeValueList":[{values}]}}}}"#
        );
        let expression = with(&format!(r#"{{"Expected":{entry}}}"#), condition);
        let filter = with(&format!(r#"{{"ScanFilter":{entry}}}"#), |request| {
            filter(request, "ScanFilter")
        });
        assert_eq!(expression, filter);
        let program = filter.unwrap().unwrap();
        assert_eq!(program.holds(&item(), &mut 0), Ok(expected), "{entry}");
    }
}

#[test]
fn comparisons_with_the_wrong_number_or_types_of_values() {
    let count = |operator: &str| {
        invalid(&format!(
            "Invalid number of argument(s) for the {operator} ComparisonOperator"
        ))
    };
    let kind = |operator: &str, kind: &str| {
        invalid(&format!(
            "ComparisonOperator {operator} is not valid for {kind} AttributeValue type"
        ))
    };
    let one = r#"{"N":"1"}"#;
    let two = r#"{"N":"2"},{"N":"1"}"#;
    let same = "AttributeValues inside AttributeValueList must all be of the same type";
    for (operator, values, message) in [
        ("EQ", "", count("EQ")),
        ("EQ", two, count("EQ")),
        ("CONTAINS", two, count("CONTAINS")),
        ("IN", "", count("IN")),
        ("BETWEEN", one, count("BETWEEN")),
        ("NULL", one, count("NULL")),
        ("NOT_NULL", one, count("NOT_NULL")),
        ("LT", r#"{"BOOL":true}"#, kind("LT", "BOOL")),
        ("BETWEEN", r#"{"M":{}},{"M":{}}"#, kind("BETWEEN", "M")),
        ("BEGINS_WITH", one, kind("BEGINS_WITH", "N")),
        ("CONTAINS", r#"{"SS":["a"]}"#, kind("CONTAINS", "SS")),
        ("IN", r#"{"L":[]}"#, kind("IN", "L")),
        ("IN", r#"{"N":"1"},{"S":"1"}"#, invalid(same)),
        (
            "BETWEEN",
            two,
            "The BETWEEN condition was provided a range where the lower bound is greater than the \
             upper bound"
                .to_owned(),
        ),
        (
            "like",
            one,
            "1 validation error detected: Value 'like' at \
             'queryFilter.a.member.comparisonOperator' failed to satisfy \
             constraint: Member must satisfy enum value set: [IN, NULL, BETWEEN, LT, NOT_CONTAINS, \
             EQ, GT, NOT_NULL, NE, LE, BEGINS_WITH, GE, CONTAINS]"
                .to_owned(),
        ),
    ] {
        let request = format!(
            r#"{{"QueryFilter":{{"a":{{"ComparisonOperator":"{operator}","AttributeValueList":[{values}]}}}}}}"#
        );
        let result = with(&request, |request| filter(request, "QueryFilter"));
        assert_eq!(result, Err(message), "{request}");
    }
    let missing = with(r#"{"QueryFilter":{"a":{}}}"#, |request| {
        filter(request, "QueryFilter")
    });
    assert!(missing.unwrap_err().ends_with("Member must not be null"));
}

#[test]
fn expected_values_without_an_operator() {
    let expected = |entry: &str| {
        let program = with(&format!(r#"{{"Expected":{{"a":{entry}}}}}"#), condition)?;
        Ok(program.unwrap().holds(&item(), &mut 0).unwrap())
    };
    let refused = |message: &str| Err(invalid(&format!("{message} for Attribute: a")));
    for (entry, result) in [
        (r#"{"Value":{"N":"5"}}"#, Ok(true)),
        (r#"{"Value":{"N":"5"},"Exists":true}"#, Ok(true)),
        (r#"{"Value":{"N":"4"},"Exists":true}"#, Ok(false)),
        (r#"{"Exists":false}"#, Ok(false)),
        (r#"{"Value":{"N":"4"},"ComparisonOperator":"GT"}"#, Ok(true)),
        (
            r#"{"Exists":true}"#,
            refused("Value must be provided when Exists is true"),
        ),
        ("{}", refused("Value must be provided when Exists is null")),
        (
            r#"{"Value":{"N":"5"},"Exists":false}"#,
            refused("Value cannot be used when Exists is false"),
        ),
        (
            r#"{"Exists":false,"ComparisonOperator":"NULL"}"#,
            refused("Exists and ComparisonOperator cannot be used together"),
        ),
        (
            r#"{"Exists":true,"AttributeValueList":[]}"#,
            refused("AttributeValueList can only be used with a ComparisonOperator"),
        ),
        (
            r#"{"Value":{"N":"5"},"ComparisonOperator":"EQ","AttributeValueList":[{"N":"5"}]}"#,
            refused("Value and AttributeValueList cannot be used together"),
        ),
    ] {
        assert_eq!(expected(entry), result, "{entry}");
    }
}

#[test]
fn conditions_are_combined_by_the_conditional_operator() {
    let combined = |operator: &str, entries: &str| {
        let program = with(
            &format!(r#"{{"ConditionalOperator":{operator},"Expected":{{{entries}}}}}"#),
            condition,
        )?;
        Ok(program.map(|program| program.holds(&item(), &mut 0).unwrap()))
    };
    let (yes, no) = (r#""a":{"Value":{"N":"5"}}"#, r#""s":{"Value":{"S":"x"}}"#);
    let both = format!("{yes},{no}");
    assert_eq!(combined("null", &both), Ok(Some(false)));
    assert_eq!(combined(r#""AND""#, &both), Ok(Some(false)));
    assert_eq!(combined(r#""OR""#, &both), Ok(Some(true)));
    assert_eq!(combined("null", ""), Ok(None));
    let message = "ConditionalOperator can only be used when Filter or Expected has two or more \
                   elements";
    assert_eq!(combined(r#""OR""#, yes), Err(invalid(message)));
    let message = "ConditionalOperator cannot be used without Filter or Expected";
    assert_eq!(combined(r#""AND""#, ""), Err(invalid(message)));
    assert!(combined(r#""or""#, &both).is_err());
    // Of two entries with the same name, the last one counts.
    assert_eq!(
        combined("null", &format!(r#""a":{{"Exists":false}},{yes}"#)),
        Ok(Some(true))
    );
}

#[test]
fn attribute_updates() {
    let updated = |entry: &str| {
        let update = with(&format!(r#"{{"AttributeUpdates":{{{entry}}}}}"#), update)?;
        Ok::<_, String>(update.unwrap().update(&item(), &mut 0).unwrap().decode())
    };
    let number = |number: &str| Some(Value::N(number.parse().unwrap()));
    let set = |members: &[&str]| Some(Value::SS(members.iter().map(ToString::to_string).collect()));
    for (entry, name, value) in [
        (r#""a":{"Value":{"N":"1"}}"#, "a", number("1")),
        (
            r#""a":{"Value":{"N":"1"},"Action":"PUT"}"#,
            "a",
            number("1"),
        ),
        (
            r#""a":{"Value":{"N":"1"},"Action":"ADD"}"#,
            "a",
            number("6"),
        ),
        (
            r#""z":{"Value":{"N":"1"},"Action":"ADD"}"#,
            "z",
            number("1"),
        ),
        (
            r#""ss":{"Value":{"SS":["z"]},"Action":"ADD"}"#,
            "ss",
            set(&["x", "y", "z"]),
        ),
        (
            r#""ss":{"Value":{"SS":["x"]},"Action":"DELETE"}"#,
            "ss",
            set(&["y"]),
        ),
        (r#""a":{"Action":"DELETE"}"#, "a", None),
        ("", "a", number("5")),
    ] {
        assert_eq!(updated(entry).unwrap().get(name).cloned(), value, "{entry}");
    }
    let no_value = "Only DELETE action is allowed when no attribute value is specified";
    for (entry, message) in [
        (r#""a":{"Action":"ADD"}"#, no_value),
        (r#""a":{}"#, no_value),
        (
            r#""a":{"Value":{"S":""},"Action":"ADD"}"#,
            "ADD action is not supported for the type S",
        ),
        (
            r#""a":{"Value":{"N":"1"},"Action":"DELETE"}"#,
            "DELETE action with value is not supported for the type N",
        ),
    ] {
        assert_eq!(updated(entry), Err(invalid(message)), "{entry}");
    }
    // Otherwise, the item would get an attribute that no other request can write.
    for (name, message) in [
        (String::new(), "Empty attribute name"),
        (
            "a".repeat(65_536),
            "Attribute name is too large, must be less than 65536 bytes",
        ),
    ] {
        let entry = format!(r#""{name}":{{"Value":{{"N":"1"}}}}"#);
        assert_eq!(updated(&entry), Err(message.to_owned()));
    }
    assert!(updated(r#""a":{"Value":{"N":"1"},"Action":"SET"}"#).is_err());
    assert!(updated(r#""a":"b""#).is_err());
    assert_eq!(with("{}", update), Ok(None));
}

#[test]
fn key_conditions() {
    let schema = KeySchema {
        partition: KeyAttribute {
            name: "p".to_owned(),
            kind: Kind::S,
        },
        sort: Some(KeyAttribute {
            name: "c".to_owned(),
            kind: Kind::S,
        }),
    };
    let sort = |operator: &str, values: &str| {
        let p = r#""p":{"ComparisonOperator":"EQ","AttributeValueList":[{"S":"x"}]}"#;
        let c =
            format!(r#""c":{{"ComparisonOperator":"{operator}","AttributeValueList":[{values}]}}"#);
        let condition = with(
            &format!(r#"{{"KeyConditions":{{{p},{c}}}}}"#),
            key_condition,
        )?;
        let partition = condition
            .unwrap()
            .partition(&schema)
            .map_err(|error| error.message)?;
        assert_eq!(partition.key, "x");
        Ok(partition.sort)
    };
    let key = Bytes::from_static(b"a");
    assert_eq!(
        sort("EQ", r#"{"S":"a"}"#),
        Ok((Included(key.clone()), Included(key.clone())))
    );
    assert_eq!(
        sort("LT", r#"{"S":"a"}"#),
        Ok((Unbounded, Excluded(key.clone())))
    );
    assert_eq!(
        sort("GE", r#"{"S":"a"}"#),
        Ok((Included(key.clone()), Unbounded))
    );
    assert_eq!(
        sort("BEGINS_WITH", r#"{"S":"a"}"#),
        Ok((Included(key), Excluded("b".into())))
    );
    let message = "Attempted conditional constraint is not an indexable operation";
    for (operator, values) in [("NE", r#"{"S":"a"}"#), ("NULL", ""), ("IN", r#"{"S":"a"}"#)] {
        assert_eq!(sort(operator, values), Err(message.to_owned()));
    }
    assert!(with("{}", key_condition).unwrap().is_none());
    let message = with(r#"{"KeyConditions":{}}"#, key_condition).unwrap_err();
    assert_eq!(message, "Conditions can be of length 1 or 2 only");
}

#[test]
fn attributes_to_get_are_names_and_not_paths() {
    let names = with(r#"{"AttributesToGet":["a.b","name"]}"#, projection)
        .unwrap()
        .unwrap();
    assert_eq!(names.0, [Path::attribute("a.b"), Path::attribute("name")]);
    assert_eq!(with("{}", projection), Ok(None));
    let duplicate = with(r#"{"AttributesToGet":["a","b","a"]}"#, projection).unwrap_err();
    assert_eq!(duplicate, invalid("Duplicate value in attribute name: a"));
    let many = |count: usize| {
        let names: Vec<_> = (0..count).map(|i| format!("\"{i}\"")).collect();
        let request = format!(r#"{{"AttributesToGet":[{}]}}"#, names.join(","));
        with(&request, projection).map(|_| ())
    };
    assert_eq!(many(MAX_OPS), Ok(()));
    assert_eq!(many(MAX_OPS + 1), Err(expression::too_large().message));
    for (length, is_valid) in [(65_535, true), (65_536, false)] {
        let request = format!(r#"{{"AttributesToGet":["{}"]}}"#, "n".repeat(length));
        assert_eq!(with(&request, projection).is_ok(), is_valid);
    }
    for request in [r#"{"AttributesToGet":[]}"#, r#"{"AttributesToGet":"a"}"#] {
        assert!(with(request, projection).is_err());
    }
}

#[test]
fn old_parameters_do_not_mix_with_expressions() {
    let mixed = |old: &str, expressions: &str| {
        Err(format!(
            "Can not use both expression and non-expression parameters in the same request: \
             Non-expression parameters: {{{old}}} Expression parameters: {{{expressions}}}"
        ))
    };
    for (members, result) in [
        (&[][..], Ok(())),
        (
            &["Expected", "AttributeUpdates", "ConditionalOperator"],
            Ok(()),
        ),
        (
            &[
                "UpdateExpression",
                "ConditionExpression",
                "ExpressionAttributeNames",
            ],
            Ok(()),
        ),
        (
            &["KeyConditions", "FilterExpression", "ProjectionExpression"],
            Ok(()),
        ),
        (
            &["KeyConditions", "KeyConditionExpression"],
            mixed("KeyConditions", "KeyConditionExpression"),
        ),
        (
            &[
                "Expected",
                "AttributeUpdates",
                "ConditionExpression",
                "UpdateExpression",
            ],
            mixed(
                "AttributeUpdates, Expected",
                "UpdateExpression, ConditionExpression",
            ),
        ),
        (
            &["AttributesToGet", "FilterExpression"],
            mixed("AttributesToGet", "FilterExpression"),
        ),
        (
            &["Expected", "ExpressionAttributeNames"],
            Err("ExpressionAttributeNames can only be specified when using expressions".to_owned()),
        ),
        (
            &["ExpressionAttributeValues"],
            Err(
                "ExpressionAttributeValues can only be specified when using expressions".to_owned(),
            ),
        ),
    ] {
        let members: Vec<_> = members
            .iter()
            .map(|member| format!(r#""{member}":{{}}"#))
            .collect();
        let request = format!("{{{}}}", members.join(","));
        assert_eq!(with(&request, refuse_mixed), result, "{request}");
    }
}

#[test]
fn add_appends_to_a_list_and_to_nothing_else() {
    let add = |old: &EncodedItem, name: &str, text: &str| {
        let entry = serde_json::json!({name: {"Action": "ADD", "Value": {"L": [{"S": text}]}}});
        let program = with(&format!(r#"{{"AttributeUpdates":{entry}}}"#), update);
        program.unwrap().unwrap().update(old, &mut 0)
    };
    let new = add(&add(&item(), "new", "x").unwrap(), "new", "y").unwrap();
    let list = ["x", "y"].map(|text| Value::S(text.to_owned()));
    assert_eq!(new.decode()["new"], Value::L(list.into()));
    assert_eq!(add(&item(), "a", "x"), Err(items::UpdateError::WrongType));
}
