use model::{NodeId, TableId};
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

fn table(shards: usize) -> Table {
    let nodes = vec![vec![NodeId(1)]; shards];
    Table::new(TableId(1), "people".parse().unwrap(), nodes)
}

#[test]
fn tags_are_added_replaced_and_removed() {
    let mut table = table(1);
    assert_eq!(list(&table.settings.tags), r#"{"Tags":[]}"#);
    let first = tag(&json!([{"Key": "a", "Value": "1"}, {"Key": "b", "Value": ""}])).unwrap();
    assert_eq!(first.resource.table.as_str(), "people");
    first.apply(&mut table, 0).unwrap();
    tag(&json!([{"Key": "a", "Value": "2"}]))
        .unwrap()
        .apply(&mut table, 0)
        .unwrap();
    assert_eq!(
        list(&table.settings.tags),
        r#"{"Tags":[{"Key":"a","Value":"2"},{"Key":"b","Value":""}]}"#
    );
    untag(&json!(["a", "never there"]))
        .unwrap()
        .apply(&mut table, 0)
        .unwrap();
    assert_eq!(
        list(&table.settings.tags),
        r#"{"Tags":[{"Key":"b","Value":""}]}"#
    );
}

#[test]
fn the_tag_for_splits_by_load_is_true_or_false() {
    let set = |value| tag(&json!([{"Key": SPLIT_BY_LOAD, "Value": value}]));
    assert!(set("true").is_ok() && set("False").is_ok());
    assert!(set("no").unwrap_err().message.contains("true or false"));
}

#[test]
fn a_table_has_at_most_50_tags() {
    let tags = |range: std::ops::Range<u32>| {
        let tags = range.map(|i| json!({"Key": i.to_string(), "Value": ""}));
        tag(&Value::Array(tags.collect())).unwrap()
    };
    let mut present = table(1);
    tags(0..49).apply(&mut present, 0).unwrap();
    tags(0..50).apply(&mut present, 0).unwrap();
    assert!(tags(50..51).apply(&mut present, 0).is_err());
    assert_eq!(present.settings.tags.len(), 50);
    assert!(tags(0..51).apply(&mut table(1), 0).is_err());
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
fn the_tag_of_shards_must_be_true_or_unchanged() {
    let mut split = table(2);
    assert!(split.split(0, 100));
    let mut restored = table(4);
    restored.settings.tags = [(SHARDS.to_owned(), "1".to_owned())].into();
    for (table, accepted, advice) in [
        (table(2), &["2"][..], "2, the table's number of shards"),
        (
            split,
            &["2", "3"],
            "2 or 3, the table's first or present number of shards",
        ),
        (restored, &["1", "4"], "4, the table's number of shards"),
    ] {
        for value in [
            "",
            "0",
            "1",
            "2",
            "3",
            "4",
            "-2",
            "2.0",
            "two",
            "4294967298",
        ] {
            let tags = json!([{"Key": "team", "Value": "a"}, {"Key": SHARDS, "Value": value}]);
            let mut changed = table.clone();
            let result = tag(&tags).unwrap().apply(&mut changed, 0);
            if accepted.contains(&value) {
                assert_eq!(result, Ok(()), "{value}");
                assert_eq!(changed.settings.tags[SHARDS], value);
                assert_eq!(changed.settings.tags["team"], "a");
            } else {
                let message = result.unwrap_err().message;
                assert!(message.ends_with(advice), "{value}: {message}");
                assert_eq!(changed, table);
            }
        }
    }
}

#[test]
fn a_missing_stream_is_named_as_a_resource() {
    let arn = format!("{ARN}/stream/2024-05-06T07:08:09.010");
    let request = json!({ "ResourceArn": arn }).to_string();
    let stream = Resource::parse(&Json::parse(request.as_bytes()).unwrap()).unwrap();
    for error in [
        stream.tags(&table(1), 1).unwrap_err(),
        stream.change(&mut table(1), 1, |_| Ok(())).unwrap_err(),
        stream.not_found(Region::default()),
    ] {
        let expected = format!("Requested resource not found: ResourceArn: {arn} not found");
        assert_eq!(error.message, expected);
    }
}
