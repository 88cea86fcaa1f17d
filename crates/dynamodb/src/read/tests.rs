use super::*;
use crate::Exception;
use crate::key::tests::{hash, item};

const REQUIRED: &str = r#""TableName":"abc","Key":{"p":{"S":"a"}}"#;

fn parse(members: &str) -> Result<GetItem, Error> {
    let request = format!("{{{members}}}");
    GetItem::parse(&Json::parse(request.as_bytes()).unwrap())
}

fn response(options: &str, item: Option<&EncodedItem>) -> String {
    let get = parse(&format!("{REQUIRED}{options}")).unwrap();
    String::from_utf8(get.response(item)).unwrap()
}

#[test]
fn a_key_and_its_consistency() {
    let get = parse(REQUIRED).unwrap();
    assert_eq!(get.consistency, Consistency::Eventual);
    assert_eq!(&get.key(&hash()).unwrap().partition[..], b"a");
    let get = parse(&format!(r#"{REQUIRED},"ConsistentRead":true"#)).unwrap();
    assert_eq!(get.consistency, Consistency::Strong);
}

#[test]
fn a_response_has_an_item_only_if_it_exists() {
    let found = item(r#"{"p":{"S":"a"},"b":{"N":"1"},"c":{"M":{"x":{"S":"y"},"z":{"L":[]}}}}"#);
    assert_eq!(response("", None), "{}");
    assert_eq!(response(r#","ProjectionExpression":"b""#, None), "{}");
    assert_eq!(
        response("", Some(&found)),
        r#"{"Item":{"b":{"N":"1"},"c":{"M":{"x":{"S":"y"},"z":{"L":[]}}},"p":{"S":"a"}}}"#
    );
    for (projection, expected) in [
        (r#""ProjectionExpression":"d""#, r#"{"Item":{}}"#),
        (
            r#""ProjectionExpression":"b, c.x""#,
            r#"{"Item":{"b":{"N":"1"},"c":{"M":{"x":{"S":"y"}}}}}"#,
        ),
        (
            r##""ProjectionExpression":"#b","ExpressionAttributeNames":{"#b":"b"}"##,
            r#"{"Item":{"b":{"N":"1"}}}"#,
        ),
        (
            r#""AttributesToGet":["b","d"]"#,
            r#"{"Item":{"b":{"N":"1"}}}"#,
        ),
    ] {
        assert_eq!(response(&format!(",{projection}"), Some(&found)), expected);
    }
}

#[test]
fn capacity_depends_on_size_and_consistency() {
    let text = "v".repeat(4096);
    let size = |size: usize| item(&format!(r#"{{"p":{{"S":"{}"}}}}"#, &text[..size - 1]));
    let units = |consistent: &str, item: Option<&EncodedItem>| {
        let options = format!(
            r#","ConsistentRead":{consistent},"ReturnConsumedCapacity":"TOTAL","ProjectionExpression":"a""#
        );
        let response: serde_json::Value = serde_json::from_str(&response(&options, item)).unwrap();
        response["ConsumedCapacity"]["CapacityUnits"]
            .as_f64()
            .unwrap()
    };
    for (item, strong) in [
        (None, 1.0),
        (Some(size(4096)), 1.0),
        (Some(size(4097)), 2.0),
    ] {
        assert!((units("true", item.as_ref()) - strong).abs() < f64::EPSILON);
        assert!((units("false", item.as_ref()) - strong / 2.0).abs() < f64::EPSILON);
    }
}

#[test]
fn wrong_members() {
    for missing in [r#""Key":{}"#, r#""TableName":"abc""#] {
        let error = parse(missing).unwrap_err();
        assert!(
            error.message.ends_with("Member must not be null"),
            "{error}"
        );
    }
    for wrong in [
        r#""Key":1"#,
        r#""ConsistentRead":"perhaps""#,
        r#""ProjectionExpression":1"#,
        r#""AttributesToGet":"a""#,
        r#""ReturnConsumedCapacity":1"#,
    ] {
        let error = parse(&format!("{REQUIRED},{wrong}")).unwrap_err();
        assert_eq!(
            error.exception,
            Exception::Serialization,
            "{wrong}: {error}"
        );
    }
    for wrong in [
        r#""ProjectionExpression":"a,""#,
        r#""ProjectionExpression":"a","AttributesToGet":["a"]"#,
        r#""ReturnConsumedCapacity":"ALL""#,
        r##""ExpressionAttributeNames":{"#a":"a"}"##,
    ] {
        let error = parse(&format!("{REQUIRED},{wrong}")).unwrap_err();
        assert_eq!(error.exception, Exception::Validation, "{wrong}: {error}");
    }
    // A read has no values, so this member is as unknown as any other.
    let values = r#""ExpressionAttributeValues":{":v":{"N":"1"}}"#;
    assert!(
        parse(&format!(
            r#"{REQUIRED},"ProjectionExpression":"a",{values}"#
        ))
        .is_ok()
    );
    // Only operations that write one item count their errors.
    let error = parse(&format!(r#"{REQUIRED},"ProjectionExpression":"a,""#)).unwrap_err();
    assert!(
        error.message.starts_with("Invalid ProjectionExpression: "),
        "{error}"
    );
}
