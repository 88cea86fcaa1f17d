use super::*;
use crate::key::tests::item;

fn body(error: &Error) -> String {
    String::from_utf8(error.body()).unwrap()
}

#[test]
fn bodies_as_the_sdks_read_them() {
    for (error, expected) in [
        (
            Error::validation(r#"not "valid""#),
            r#"{"__type":"com.amazon.coral.validate#ValidationException","message":"not \"valid\""}"#,
        ),
        (
            Error::serialization("Unexpected field type"),
            r#"{"__type":"com.amazon.coral.service#SerializationException","Message":"Unexpected field type"}"#,
        ),
        (
            Error::serialization(""),
            r#"{"__type":"com.amazon.coral.service#SerializationException"}"#,
        ),
        (
            Error::malformed_json(),
            r#"{"__type":"com.amazon.coral.service#SerializationException","message":"The body is not a JSON object"}"#,
        ),
        (
            Error::new(Exception::UnknownOperation, ""),
            r#"{"__type":"com.amazon.coral.service#UnknownOperationException"}"#,
        ),
        (
            Error::table_not_found(),
            r#"{"__type":"com.amazonaws.dynamodb.v20120810#ResourceNotFoundException","message":"Requested resource not found"}"#,
        ),
        (
            Error::update_failed(UpdateError::CollectionTooLarge),
            r#"{"__type":"com.amazonaws.dynamodb.v20120810#ItemCollectionSizeLimitExceededException","message":"Collection size exceeded."}"#,
        ),
        (
            Error::condition_failed(None),
            r#"{"__type":"com.amazonaws.dynamodb.v20120810#ConditionalCheckFailedException","message":"The conditional request failed"}"#,
        ),
        (
            Error::condition_failed(Some(item(r#"{"a":{"N":"1"}}"#))),
            r#"{"__type":"com.amazonaws.dynamodb.v20120810#ConditionalCheckFailedException","message":"The conditional request failed","Item":{"a":{"N":"1"}}}"#,
        ),
    ] {
        assert_eq!(body(&error), expected);
        assert_eq!(error.status(), 400);
    }
    let error = Error::new(Exception::InternalServer, "");
    assert_eq!(error.status(), 500);
    assert_eq!(
        body(&error),
        r#"{"__type":"com.amazonaws.dynamodb.v20120810#InternalServerError"}"#
    );
}

#[test]
fn logs_contain_no_items() {
    let error = Error::condition_failed(Some(item(r#"{"a":{"S":"secret"}}"#)));
    let text = "ConditionalCheckFailedException: The conditional request failed";
    assert_eq!(error.to_string(), text);
}

#[test]
fn a_message_quotes_only_a_piece_of_a_long_value() {
    assert_eq!(shortened("abcd", 4), "abcd");
    assert_eq!(shortened("aébcéd", 4), "a...d");
    let long = "x".repeat(100_000);
    let error = Error::validation(format!("The value {long} is wrong"));
    assert!(error.message.len() <= MAX_MESSAGE_BYTES + "...".len());
    assert!(error.message.ends_with("x is wrong"));
    let number = format!(r#"{{"N":"{long}"}}"#);
    let number = crate::json::Json::parse(number.as_bytes()).unwrap();
    let error = crate::attribute::parse(&number).unwrap_err();
    assert!(error.message.len() < 2 * MAX_QUOTED_BYTES, "{error}");
}
