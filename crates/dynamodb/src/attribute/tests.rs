use super::*;
use crate::Exception;
use crate::body::{ItemJson, to_json};

fn value(text: &str) -> Result<Value, Error> {
    let request = format!(r#"{{"values":[{text}]}}"#);
    let request = Json::parse(request.as_bytes()).unwrap();
    parse(&request.get("values").unwrap().as_array().unwrap()[0])
}

/// The item as it is printed after it was read.
fn printed(text: &str) -> String {
    let item = parse_item(&Json::parse(text.as_bytes()).unwrap()).unwrap();
    String::from_utf8(to_json(&ItemJson(item))).unwrap()
}

#[test]
fn an_item_is_printed_as_it_was_sent() {
    for item in [
        "{}",
        r#"{"a":{"S":""},"b":{"B":""},"c":{"S":"\"\\\né𝄞"},"d":{"B":"AP8="},"e":{"B":"/+8="}}"#,
        r#"{"a":{"N":"-1.5"},"b":{"BOOL":true},"c":{"BOOL":false},"d":{"NULL":true}}"#,
        r#"{"a":{"SS":["","a","b"]},"b":{"NS":["-1","0","10"]},"c":{"BS":["","AA==","/w=="]}}"#,
        r#"{"a":{"L":[]},"b":{"L":[{"S":"x"},{"L":[{"N":"1"}]},{"M":{}}]}}"#,
        r#"{"a":{"M":{"S":{"M":{"\"":{"S":"x"}}},"b":{"NULL":true}}}}"#,
    ] {
        assert_eq!(printed(item), item);
    }
}

#[test]
fn numbers_are_printed_in_full() {
    let zeros = "0".repeat(125);
    for (sent, expected) in [
        ("+5", "5".to_owned()),
        (".5", "0.5".to_owned()),
        ("5.", "5".to_owned()),
        ("0042.1200", "42.12".to_owned()),
        ("-0", "0".to_owned()),
        ("1E125", format!("1{zeros}")),
        ("-1e-3", "-0.001".to_owned()),
    ] {
        let item = printed(&format!(r#"{{"a":{{"N":"{sent}"}}}}"#));
        assert_eq!(item, format!(r#"{{"a":{{"N":"{expected}"}}}}"#));
    }
}

#[test]
fn values_that_break_a_rule() {
    let not_numeric = |text: &str| {
        let message = "The parameter cannot be converted to a numeric value: ";
        (format!(r#"{{"N":"{text}"}}"#), format!("{message}{text}"))
    };
    let invalid = |value: &str, message: &str| {
        let message = format!("One or more parameter values were invalid: {message}");
        (value.to_owned(), message)
    };
    let duplicates = "Input collection contains duplicates";
    for (value_json, message) in [
        not_numeric(""),
        not_numeric(" 1"),
        not_numeric("1e"),
        not_numeric("NaN"),
        not_numeric("0x10"),
        not_numeric("1.2.3"),
        invalid(
            r#"{"NULL":false}"#,
            "Null attribute value types must have the value of true",
        ),
        invalid(r#"{"SS":[]}"#, "An string set  may not be empty"),
        invalid(r#"{"NS":[]}"#, "An number set  may not be empty"),
        invalid(r#"{"BS":[]}"#, "Binary sets should not be empty"),
        invalid(r#"{"SS":["a","b","a"]}"#, duplicates),
        invalid(r#"{"NS":["1","1.0"]}"#, duplicates),
        invalid(r#"{"BS":["AA==","AA=="]}"#, duplicates),
    ] {
        let error = value(&value_json).unwrap_err();
        assert_eq!(error, Error::validation(message), "{value_json}");
    }
}

#[test]
fn numbers_out_of_range() {
    let digits = "1".repeat(38);
    for number in [digits.as_str(), "9.9e125", "-1e-130"] {
        assert!(value(&format!(r#"{{"N":"{number}"}}"#)).is_ok(), "{number}");
    }
    for (number, message) in [
        (
            format!("{digits}1"),
            "Attempting to store more than 38 significant digits in a Number",
        ),
        ("1e126".to_owned(), "Number overflow. "),
        ("0e126".to_owned(), "Number overflow. "),
        ("1e-131".to_owned(), "Number underflow. "),
    ] {
        let error = value(&format!(r#"{{"N":"{number}"}}"#)).unwrap_err();
        assert!(error.message.starts_with(message), "{number}: {error}");
    }
}

#[test]
fn a_value_has_exactly_one_type() {
    for empty in [
        "null",
        "{}",
        r#"{"S":null}"#,
        r#"{"X":"a"}"#,
        r#"{"s":"a"}"#,
    ] {
        let error = value(empty).unwrap_err();
        assert!(
            error
                .message
                .starts_with("Supplied AttributeValue is empty"),
            "{empty}: {error}"
        );
    }
    let error = value(r#"{"S":"a","N":"1"}"#).unwrap_err();
    assert!(
        error
            .message
            .starts_with("Supplied AttributeValue has more than one datatypes set")
    );
    assert_eq!(
        value(r#"{"S":"a","N":null,"X":1}"#),
        Ok(Value::S("a".to_owned()))
    );
}

#[test]
fn wrong_json_types_are_serialization_errors() {
    for wrong in [
        "1",
        r#""a""#,
        "[]",
        r#"{"S":1}"#,
        r#"{"S":["a"]}"#,
        r#"{"N":1}"#,
        r#"{"B":1}"#,
        r#"{"B":"AA"}"#,
        r#"{"B":"AA="}"#,
        r#"{"B":"AB=="}"#,
        r#"{"B":"A A="}"#,
        r#"{"B":"_w=="}"#,
        r#"{"BOOL":"perhaps"}"#,
        r#"{"NULL":1}"#,
        r#"{"SS":"a"}"#,
        r#"{"SS":[1]}"#,
        r#"{"SS":[null]}"#,
        r#"{"NS":[1]}"#,
        r#"{"BS":["a"]}"#,
        r#"{"L":{}}"#,
        r#"{"L":["a"]}"#,
        r#"{"M":[]}"#,
        r#"{"M":{"a":"b"}}"#,
    ] {
        let error = value(wrong).unwrap_err();
        assert_eq!(
            error.exception,
            Exception::Serialization,
            "{wrong}: {error}"
        );
    }
}

#[test]
fn names_have_1_to_65535_bytes() {
    let named = |name: &str| {
        let value = format!(r#"{{"{name}":{{"S":"a"}}}}"#);
        let nested = format!(r#"{{"a":{{"M":{value}}}}}"#);
        [value, nested].map(|item| parse_item(&Json::parse(item.as_bytes()).unwrap()))
    };
    let too_large = "Attribute name is too large, must be less than 65536 bytes";
    assert!(named(&"a".repeat(65_535)).iter().all(Result::is_ok));
    assert_eq!(
        named(&"a".repeat(65_536)),
        [(); 2].map(|()| Err(Error::validation(too_large)))
    );
    assert_eq!(
        named(""),
        [(); 2].map(|()| Err(Error::validation("Empty attribute name")))
    );
}

#[test]
fn a_value_has_at_most_31_containers_around_a_scalar() {
    for (open, close) in [(r#"{"L":["#, "]}"), (r#"{"M":{"a":"#, "}}")] {
        let nested = |levels: usize| {
            let (open, close) = (open.repeat(levels), close.repeat(levels));
            value(&format!(r#"{open}{{"S":"a"}}{close}"#))
        };
        assert!(nested(31).is_ok());
        let message = "Nesting Levels have exceeded supported limits: Attributes in the item have \
                       nested levels beyond supported limit";
        assert_eq!(nested(32), Err(Error::validation(message)));
    }
}

/// A damaged item may seem to have any number of levels.
#[test]
fn deep_damage_does_not_overflow_the_stack() {
    let mut value = Vec::new();
    for _ in 0..10_000 {
        // The header of a list. Lengths from 15 follow it in groups of 7 bits.
        let mut list = vec![0x90 | value.len().min(15) as u8];
        if let Some(mut rest) = value.len().checked_sub(15) {
            while rest >= 0x80 {
                list.push(rest as u8 | 0x80);
                rest >>= 7;
            }
            list.push(rest as u8);
        }
        list.append(&mut value);
        value = list;
    }
    let item = EncodedItem::from_bytes([&b"\0\0\0\x01a"[..], &value].concat().into());
    let printed = to_json(&ItemJson(item));
    assert!(printed.starts_with(br#"{"a":{"L":[{"L":["#));
}

#[test]
fn an_item_is_encoded_like_its_tree() {
    let long = "x".repeat(20_000);
    let many: Vec<_> = (0..100)
        .map(|it| format!(r#""n{}":{{"S":"{it}"}}"#, it % 7))
        .collect();
    for members in [
        "",
        r#""b":{"S":"1"},"a":{"N":"2"},"é":{"S":"\n"},"ab":{"S":""}"#,
        r#""a":{"S":"first"},"b":{"L":[{"S":"x"}]},"a":{"BOOL":true},"b":{"S":"last"}"#,
        r#""a":{"S":"x","N":null},"b":{"S":"x","other":1}"#,
        r#""b":{"S":1},"":{"S":"x"}"#,
        r#""":{"S":"x"},"a":{"S":"x","N":"1"}"#,
        r#""a":{"N":"x"},"a":{"S":"x"}"#,
        &format!(r#""{long}":{{"S":"{long}"}}"#),
        &many.join(","),
    ] {
        let text = format!("{{{members}}}");
        let json = Json::parse(text.as_bytes()).unwrap();
        let value = Json::Object(vec![("M".into(), json.clone())]);
        let tree = parse(&value).map(|it| match it {
            Value::M(attributes) => EncodedItem::encode(&attributes),
            other => panic!("{other:?}"),
        });
        assert_eq!(parse_item(&json), tree, "{text}");
    }
}
