use std::ops::Bound;

use bytes::Bytes;
use items::Kind;
use model::VersionedValue;

use super::*;
use crate::Exception;
use crate::key::tests::{hash, hash_range, item};

const KEY_IS_A: &str =
    r#""KeyConditionExpression":"p = :a","ExpressionAttributeValues":{":a":{"S":"a"}}"#;

fn table(schema: &KeySchema) -> Table {
    let mut table = Table::new(TableId(1), "abc".parse().unwrap(), Vec::new());
    table.settings.schema = schema.clone();
    table
}

impl ReadPage {
    fn scan_of(&self, schema: &KeySchema) -> Result<Scan, Error> {
        Ok(self.read(&table(schema))?.scan)
    }
}

fn query(members: &str) -> Result<ReadPage, Error> {
    let request = format!(r#"{{"TableName":"abc",{members}}}"#);
    ReadPage::query(&Json::parse(request.as_bytes()).unwrap())
}

fn scan(members: &str) -> Result<ReadPage, Error> {
    let request = format!(r#"{{"TableName":"abc"{members}}}"#);
    ReadPage::scan(&Json::parse(request.as_bytes()).unwrap())
}

/// Both operations with these members, on a table with a string as the sort key.
fn both(members: &str) -> [Result<Scan, Error>; 2] {
    let pages = [
        query(&format!("{KEY_IS_A},{members}")),
        scan(&format!(",{members}")),
    ];
    pages.map(|page| page?.scan_of(&hash_range(Kind::S)))
}

fn key(partition: &'static str, sort: &'static str) -> Key {
    Key {
        partition: Bytes::from_static(partition.as_bytes()),
        sort: Bytes::from_static(sort.as_bytes()),
    }
}

#[test]
fn a_query_reads_one_partition() {
    let page = query(KEY_IS_A).unwrap();
    let scan = page.scan_of(&hash_range(Kind::S)).unwrap();
    let partition = scan.partition.clone().unwrap();
    assert_eq!(&partition.key[..], b"a");
    assert_eq!(partition.sort, (Bound::Unbounded, Bound::Unbounded));
    assert!(scan.hashes.contains(KeyHash::of(b"a")));
    assert_eq!(scan.hashes.first, scan.hashes.last);
    assert!(!scan.backward);
    assert_eq!((scan.limit, scan.max_bytes), (u32::MAX, 1_048_576));

    let backward = |forward| {
        let page = query(&format!(r#"{KEY_IS_A},"ScanIndexForward":{forward}"#)).unwrap();
        page.scan_of(&hash()).unwrap().backward
    };
    assert!(backward("false"));
    assert!(!backward("true"));
}

#[test]
fn a_query_needs_a_condition_on_the_key() {
    let message = "Either the KeyConditions or KeyConditionExpression parameter must be specified \
        in the request.";
    assert_eq!(
        query(r#""Limit":1"#).unwrap_err(),
        Error::validation(message)
    );
    let old =
        r#""KeyConditions":{"p":{"ComparisonOperator":"EQ","AttributeValueList":[{"S":"a"}]}}"#;
    for with in [
        r#""FilterExpression":"attribute_exists(b)""#,
        r#""ProjectionExpression":"b""#,
    ] {
        assert!(
            query(&format!("{old},{with}"))
                .unwrap()
                .scan_of(&hash())
                .is_ok()
        );
    }
}

#[test]
fn limits_and_select() {
    for page in both(r#""Limit":1"#) {
        assert_eq!(page.unwrap().limit, 1);
    }
    for limit in ["0", "-1"] {
        for page in both(&format!(r#""Limit":{limit}"#)) {
            let rule = "Member must have value greater than or equal to 1";
            assert_eq!(page.unwrap_err(), Error::constraint("Limit", rule));
        }
    }
    let projection = Select::Parts(Projection(vec![items::Path::attribute("b")]));
    for (members, expected) in [
        (r#""Select":"ALL_ATTRIBUTES""#, Select::All),
        (r#""Select":"COUNT""#, Select::Count),
        (r#""ProjectionExpression":"b""#, projection.clone()),
        (
            r#""Select":"SPECIFIC_ATTRIBUTES","ProjectionExpression":"b""#,
            projection.clone(),
        ),
    ] {
        for page in both(members) {
            assert_eq!(page.unwrap().select, expected, "{members}");
        }
    }
    let old = scan(r#","AttributesToGet":["b"]"#).unwrap();
    assert_eq!(old.scan_of(&hash()).unwrap().select, projection);
    for (members, message) in [
        (
            r#""Select":"SPECIFIC_ATTRIBUTES""#,
            "Must specify the AttributesToGet or ",
        ),
        (
            r#""Select":"ALL_PROJECTED_ATTRIBUTES""#,
            "ALL_PROJECTED_ATTRIBUTES can be used only ",
        ),
        (
            r#""Select":"COUNT","ProjectionExpression":"b""#,
            "1 validation error detected: Cannot specify the ProjectionExpression when choosing to get only the Count",
        ),
    ] {
        let [of_query, of_scan] = both(members).map(Result::unwrap_err);
        assert!(of_scan.message.starts_with(message), "{members}: {of_scan}");
        assert_eq!(of_query, of_scan.counted());
    }
    for page in both(r#""Select":"SOME""#) {
        let message = "1 validation error detected: Value 'SOME' at 'select' failed";
        assert!(page.unwrap_err().message.starts_with(message));
    }
    let error = scan(r#","Select":"ALL_ATTRIBUTES","AttributesToGet":["b"]"#).unwrap_err();
    let message = "Cannot specify the AttributesToGet when choosing to get ALL_ATTRIBUTES";
    assert_eq!(error, Error::validation(message).counted());
}

#[test]
fn a_query_does_not_filter_by_key_attributes() {
    for name in ["p", "c", "p.x"] {
        let filter = format!(r#""FilterExpression":"attribute_exists({name})""#);
        let [query, scan] = both(&filter);
        let message = "Filter Expression can only contain non-primary key attributes: ";
        assert!(query.unwrap_err().message.starts_with(message), "{name}");
        assert!(scan.unwrap().filter.is_some());
    }
    let [query, _] = both(r#""FilterExpression":"attribute_exists(b)""#);
    assert!(query.unwrap().filter.is_some());
}

#[test]
fn there_are_no_indexes() {
    for page in both(r#""IndexName":"by-date","Select":"ALL_PROJECTED_ATTRIBUTES""#) {
        let message = "The table does not have the specified index: by-date";
        assert_eq!(page.unwrap_err(), Error::validation(message));
    }
}

#[test]
fn a_page_starts_after_any_key_that_the_request_reads() {
    for page in both(r#""ExclusiveStartKey":{"p":{"S":"a"},"c":{"S":"x"}}"#) {
        assert_eq!(page.unwrap().after, Some(key("a", "x")));
    }
    let short = "The provided starting key is invalid";
    let long = "The provided starting key is invalid: The provided key element does not match the \
        schema";
    for (wrong, of_query) in [
        (r#"{"p":{"S":"a"}}"#, short),
        (r#"{"p":{"S":"a"},"c":{"N":"1"}}"#, long),
        ("{}", short),
    ] {
        let pages = both(&format!(r#""ExclusiveStartKey":{wrong}"#));
        assert_eq!(
            pages.map(|page| page.unwrap_err().message),
            [of_query, long]
        );
    }
    let outside = "The provided starting key is outside query boundaries based on provided \
        conditions";
    let [query_result, scan] = both(r#""ExclusiveStartKey":{"p":{"S":"b"},"c":{"S":"x"}}"#);
    assert_eq!(query_result.unwrap_err(), Error::validation(outside));
    assert!(scan.is_ok());

    let from = |sort: &str| {
        let page = query(&format!(
            r#""KeyConditionExpression":"p = :a AND c < :m",
            "ExpressionAttributeValues":{{":a":{{"S":"a"}},":m":{{"S":"m"}}}},
            "ExclusiveStartKey":{{"p":{{"S":"a"}},"c":{{"S":"{sort}"}}}}"#
        ));
        page.unwrap().scan_of(&hash_range(Kind::S))
    };
    assert!(from("l").is_ok());
    let outside = "The provided starting key does not match the range key predicate";
    assert_eq!(from("m"), Err(Error::validation(outside)));
}

#[test]
fn segments() {
    let hashes = |segment: u32, count: u32| {
        let members = format!(r#","Segment":{segment},"TotalSegments":{count}"#);
        Ok::<_, Error>(scan(&members)?.scan_of(&hash())?.hashes)
    };
    assert_eq!(hashes(0, 1), Ok(HashRange::ALL));
    assert_eq!(hashes(1, 2).unwrap().first, 1 << 63);
    assert_eq!(hashes(999_999, 1_000_000).unwrap().last, u64::MAX);
    let message = |segment, count| hashes(segment, count).unwrap_err().message;
    assert!(message(2, 2).ends_with("Segment: 2 is not less than TotalSegments: 2"));
    assert!(message(0, 0).ends_with("greater than or equal to 1"));
    assert!(message(0, 1_000_001).ends_with("less than or equal to 1000000"));
    assert!(message(1_000_000, 1_000_000).ends_with("less than or equal to 999999"));
    for (alone, missing) in [("Segment", "TotalSegments"), ("TotalSegments", "Segment")] {
        let error = scan(&format!(r#","{alone}":1"#)).unwrap_err();
        let message = format!("The {missing} parameter is required");
        assert!(error.message.starts_with(&message), "{error}");
    }

    // The key must be in the segment.
    let other = u32::from(KeyHash::of(b"a").0 < 1 << 63);
    for (segment, valid) in [(other, false), (1 - other, true)] {
        let members = format!(
            r#","Segment":{segment},"TotalSegments":2,"ExclusiveStartKey":{{"p":{{"S":"a"}}}}"#
        );
        assert_eq!(scan(&members).unwrap().scan_of(&hash()).is_ok(), valid);
    }
}

#[test]
fn responses() {
    let value = item(r#"{"b":{"S":"x"},"p":{"S":"a"}}"#).into_bytes();
    let found = VersionedValue { value, version: 1 };
    let mut page = Page {
        items: vec![(key("a", ""), found)],
        count: 1,
        scanned: 3,
        last_key: Some(key("a", "")),
        bytes: 4097,
    };
    let response = |members: &str, page: &Page| {
        let body = scan(members).unwrap().response(&table(&hash()), page);
        String::from_utf8(body).unwrap()
    };
    assert_eq!(
        response("", &page),
        r#"{"Items":[{"b":{"S":"x"},"p":{"S":"a"}}],"Count":1,"ScannedCount":3,"LastEvaluatedKey":{"p":{"S":"a"}}}"#
    );
    page.items.clear();
    page.last_key = None;
    assert_eq!(
        response("", &page),
        r#"{"Items":[],"Count":1,"ScannedCount":3}"#
    );
    assert_eq!(
        response(r#","Select":"COUNT""#, &page),
        r#"{"Count":1,"ScannedCount":3}"#
    );
    assert_eq!(
        response(
            r#","Select":"COUNT","ReturnConsumedCapacity":"TOTAL""#,
            &page
        ),
        r#"{"Count":1,"ScannedCount":3,"ConsumedCapacity":{"TableName":"abc","CapacityUnits":1.0}}"#
    );
}

#[test]
fn wrong_json_types() {
    for wrong in [
        r#""Limit":"1""#,
        r#""Select":1"#,
        r#""IndexName":1"#,
        r#""ConsistentRead":1"#,
        r#""FilterExpression":1"#,
        r#""ProjectionExpression":[]"#,
        r#""ExclusiveStartKey":"a""#,
        r#""ReturnConsumedCapacity":1"#,
    ] {
        for page in both(wrong) {
            let error = page.unwrap_err();
            assert_eq!(
                error.exception,
                Exception::Serialization,
                "{wrong}: {error}"
            );
        }
    }
    for wrong in [r#""ScanIndexForward":1"#, r#""KeyConditionExpression":1"#] {
        let error = query(&format!("{KEY_IS_A},{wrong}")).unwrap_err();
        assert_eq!(
            error.exception,
            Exception::Serialization,
            "{wrong}: {error}"
        );
    }
    let error = scan(r#","Segment":"0","TotalSegments":1"#).unwrap_err();
    assert_eq!(error.exception, Exception::Serialization);
}

#[test]
fn a_page_ends_where_its_json_is_full() {
    let value = crate::body::tests::tiny_numbers(8).into_bytes();
    let found = VersionedValue { value, version: 1 };
    let page = Page {
        items: vec![(key("a", ""), found.clone()), (key("b", ""), found)],
        count: 2,
        scanned: 2,
        ..Page::default()
    };
    let body = scan("").unwrap().response(&table(&hash()), &page);
    assert!(body.len() < MAX_PAGE_JSON_BYTES);
    assert!(body.ends_with(br#""Count":1,"ScannedCount":1,"LastEvaluatedKey":{"p":{"S":"a"}}}"#));
}

#[test]
fn only_local_refuses_to_fetch_items_for_a_filter_alone() {
    let mut table = table(&hash_range(Kind::S));
    table.features.local = vec![Index {
        name: "local".to_owned(),
        partition: vec![table.settings.schema.partition.clone()],
        sort: vec![KeyAttribute {
            name: "l".to_owned(),
            kind: Kind::S,
        }],
        projected: Projected::Only(vec!["shown".to_owned()]),
        vector: None,
    }];
    for (filter, more, is_refused) in [
        ("n = :a", "", true),
        ("n.x = :a", r#","Select":"COUNT""#, true),
        ("n = :a", r#","ProjectionExpression":"shown""#, true),
        ("n = :a", r#","ProjectionExpression":"n""#, false),
        ("n = :a", r#","Select":"ALL_ATTRIBUTES""#, false),
        ("shown = :a", "", false),
    ] {
        let body = format!(
            r#"{{"TableName":"abc","IndexName":"local",{KEY_IS_A},"FilterExpression":"{filter}"{more}}}"#
        );
        let request = Json::parse(body.as_bytes()).unwrap();
        let error = |is_local| {
            ReadPage::query_with(&request, is_local)
                .unwrap()
                .read(&table)
                .err()
        };
        assert_eq!(
            error(true),
            is_refused.then(|| unprojected_filter("local", "n")),
            "{body}"
        );
        assert_eq!(error(false), None, "{body}");
    }
}
