use serde_json::{Value, json};

use super::*;
use crate::{Exception, Region};

const ARN: &str = "arn:aws:dynamodb:local:000000000000:table/people";

fn tag(tags: &Value) -> Result<TagResource, Error> {
    let request = json!({"ResourceArn": ARN, "Tags": tags}).to_string();
    TagResource::parse(&Json::parse(request.as_bytes()).unwrap())
}

fn untag(keys: &Value) -> Result<UntagResource, Error> {
    let request = json!({"ResourceArn": ARN, "TagKeys": keys}).to_string();
    UntagResource::parse(&Json::parse(request.as_bytes()).unwrap())
}

#[test]
fn tags_are_added_replaced_and_removed() {
    let mut present = Tags::new();
    assert_eq!(list(&present), r#"{"Tags":[]}"#);
    let first = tag(&json!([{"Key": "a", "Value": "1"}, {"Key": "b", "Value": ""}])).unwrap();
    assert_eq!(first.resource.table.as_str(), "people");
    first.apply(&mut present).unwrap();
    tag(&json!([{"Key": "a", "Value": "2"}]))
        .unwrap()
        .apply(&mut present)
        .unwrap();
    assert_eq!(
        list(&present),
        r#"{"Tags":[{"Key":"a","Value":"2"},{"Key":"b","Value":""}]}"#
    );
    untag(&json!(["a", "never there"]))
        .unwrap()
        .apply(&mut present);
    assert_eq!(list(&present), r#"{"Tags":[{"Key":"b","Value":""}]}"#);
}

#[test]
fn a_table_has_at_most_50_tags() {
    let tags = |range: std::ops::Range<u32>| {
        let tags = range.map(|i| json!({"Key": i.to_string(), "Value": ""}));
        tag(&Value::Array(tags.collect())).unwrap()
    };
    let mut present = Tags::new();
    tags(0..49).apply(&mut present).unwrap();
    tags(0..50).apply(&mut present).unwrap();
    assert!(tags(50..51).apply(&mut present).is_err());
    assert_eq!(present.len(), 50);
    assert!(tags(0..51).apply(&mut Tags::new()).is_err());
}

#[test]
fn keys_and_values_have_limits_and_allowed_characters() {
    let is_valid = |key: &str, value: &str| tag(&json!([{"Key": key, "Value": value}])).is_ok();
    for (length, key, value) in [
        (0, false, true),
        (1, true, true),
        (128, true, true),
        (129, false, true),
        (256, false, true),
        (257, false, false),
    ] {
        assert_eq!(is_valid(&"é".repeat(length), ""), key, "{length}");
        assert_eq!(is_valid("key", &"é".repeat(length)), value, "{length}");
    }
    assert!(is_valid("Größe 1_.:/=+-@", "東京 ٣"));
    for text in ["a!", "a\n", "a\"", "a#", "a,b"] {
        assert!(!is_valid(text, ""), "{text}");
        assert!(!is_valid("key", text), "{text}");
    }
    assert!(!is_valid("aws:name", "") && !is_valid("AWS:name", ""));
    assert!(is_valid("aws", "") && is_valid("my:aws:name", "aws:value"));
    assert!(tag(&json!([{"Key": "a", "Value": "1"}, {"Key": "a", "Value": "1"}])).is_err());
}

#[test]
fn incomplete_requests_are_refused() {
    let message = |error: Error| error.message;
    let none = "Atleast one Tag needs to be provided as Input.";
    assert_eq!(tag(&json!([])).map_err(message), Err(none.to_owned()));
    let none = "Atleast one Tag Key needs to be provided as Input.";
    assert_eq!(untag(&json!([])).map_err(message), Err(none.to_owned()));
    let missing = tag(&json!([{"Key": "a"}])).unwrap_err().message;
    assert!(
        missing.starts_with("1 validation error detected: Value null at 'tags.1.member.value'")
    );
    assert!(tag(&Value::Null).is_err() && untag(&Value::Null).is_err());
    for keys in [json!("a"), json!([1]), json!([null])] {
        assert_eq!(
            untag(&keys).unwrap_err().exception,
            Exception::Serialization,
            "{keys}"
        );
    }
}

#[test]
fn a_resource_is_the_arn_of_a_table() {
    let resource = |request: Value| {
        let request = request.to_string();
        Resource::parse(&Json::parse(request.as_bytes()).unwrap())
    };
    assert_eq!(
        resource(json!({ "ResourceArn": ARN }))
            .unwrap()
            .table
            .as_str(),
        "people"
    );
    assert_eq!(resource(json!({})).unwrap_err().message, "Invalid TableArn");
    for arn in [
        "people",
        "",
        "arn:aws:dynamodb:local:1:table/ab",
        "arn:aws:s3:local:1:table/people",
    ] {
        let message = format!("Invalid TableArn: Invalid ResourceArn provided as input {arn}");
        assert_eq!(
            resource(json!({"ResourceArn": arn})),
            Err(Error::validation(message))
        );
    }
    let message = format!("Requested resource not found: ResourcArn: {ARN} not found");
    let error = resource(json!({ "ResourceArn": ARN }))
        .unwrap()
        .not_found(Region::default());
    assert_eq!(error, Error::new(Exception::ResourceNotFound, message));
}

#[test]
fn the_number_of_shards_does_not_change_later() {
    let shards = |shards: &str| tag(&json!([{"Key": SHARDS, "Value": shards}])).unwrap();
    let mut present = Tags::new();
    assert!(shards("8").apply(&mut present).is_err());
    present.insert(SHARDS.to_owned(), "8".to_owned());
    assert!(shards("8").apply(&mut present).is_ok());
    assert!(shards("9").apply(&mut present).is_err());
}
