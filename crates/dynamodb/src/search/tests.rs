use items::{KeyAttribute, Kind};
use model::{Distance, GlobalIndex, Index, Projected, Vector};
use serde_json::{Value, json};

use super::*;
use crate::attribute::parse_item;
use crate::page::ReadPage;

/// Its indexes have the vector `v`, and the filters `n` and `s`. `hashed` has the `HASH` `h`.
fn table() -> Table {
    let key = |name: &str, kind| KeyAttribute {
        name: name.into(),
        kind,
    };
    let index = |name: &str| GlobalIndex {
        index: Index {
            name: name.into(),
            partition: Vec::from_iter((name == "hashed").then(|| key("h", Kind::S))),
            sort: Vec::new(),
            projected: Projected::All,
            vector: Some(Vector {
                attribute: "v".into(),
                dimensions: 3,
                distance: Distance::Cosine,
                filters: vec![key("n", Kind::N), key("s", Kind::S)],
            }),
        },
        serving: (name != "new").then_some(TableId(2)),
        building: None,
        is_damaged: false,
    };
    let mut table = Table::new(TableId(1), "abc".parse().unwrap(), Vec::new());
    table.features.global = ["plain", "hashed", "new"].map(index).into();
    table
}

fn numbers(texts: &[&str]) -> Value {
    texts.iter().map(|text| json!({"N": text})).collect()
}

fn parse(members: &Value) -> Result<SearchVectors, Error> {
    let vector = numbers(&["1", "2", "3"]);
    let mut request =
        json!({"TableName": "abc", "IndexName": "plain", "SearchVector": vector, "TopK": 5});
    for (name, value) in members.as_object().unwrap() {
        request[name] = value.clone();
    }
    SearchVectors::parse(&Json::parse(request.to_string().as_bytes())?)
}

fn plan(members: &Value) -> Result<Search, Error> {
    Ok(parse(members)?.plan(&table())?.1)
}

/// `:1` and `:2` are numbers, `:a` and `:b` are strings, and `:e` is the empty one.
fn with_condition(index: &str, condition: &str) -> Result<Search, Error> {
    let mut request = json!({"IndexName": index, "SearchConditionExpression": condition});
    for (name, kind, text) in [
        (":1", "N", "1"),
        (":2", "N", "2"),
        (":a", "S", "a"),
        (":b", "S", "b"),
        (":e", "S", ""),
    ] {
        if condition.contains(name) {
            request["ExpressionAttributeValues"][name] = json!({kind: text});
        }
    }
    plan(&request)
}

fn item(json: &Value) -> EncodedItem {
    parse_item(&Json::parse(json.to_string().as_bytes()).unwrap()).unwrap()
}

#[test]
fn the_vector_is_rounded_once_to_f32() {
    let vector = numbers(&["-3.4028235E38", "1e-60", "1.00000005960464477539062500001"]);
    let search = plan(&json!({"SearchVector": vector})).unwrap();
    assert_eq!(
        search.vector,
        vectors::pack(&[f32::MIN, 0.0, 1.0 + f32::EPSILON])
    );
    let texts = ["3.5e38", "NaN", "inf", "", " 1", "0x1"].map(|text| json!({"N": text}));
    let others =
        json!([1, 1.5, u64::MAX, "1", null, [], {}, {"N": 1.5}, {"S": "1"}, {"N": "1", "S": "1"}]);
    for bad in texts.iter().chain(others.as_array().unwrap()) {
        let error = parse(&json!({"SearchVector": [{"N": "1"}, bad]})).unwrap_err();
        assert!(error.message.contains("contains invalid values"), "{bad}");
    }
}

#[test]
fn bad_members_are_refused_in_order() {
    let short = numbers(&["1"]);
    for (members, problem) in [
        (json!({"IndexName": null}), "must not be null"),
        (json!({"TopK": null}), "must not be null"),
        (
            json!({"SearchVector": []}),
            "length greater than or equal to 1",
        ),
        (json!({"SearchVector": {"L": short}}), "Start of structure"),
        (json!({"TopK": 0}), "TopK value '0' is out"),
        (
            json!({"TopK": 101, "SearchVector": [1]}),
            "TopK value '101' is out",
        ),
        (json!({"ExpressionAttributeNames": {"#a": "a"}}), "unused"),
        (json!({"IndexName": "other"}), "specified index: other"),
        (json!({"IndexName": "new"}), "backfilling vector index: new"),
        (
            json!({"IndexName": "hashed", "SearchVector": short}),
            "dimension 1 does not match vector index dimension 3",
        ),
        (json!({"IndexName": "hashed"}), "must be provided"),
    ] {
        let error = plan(&members).unwrap_err();
        assert!(error.message.contains(problem), "{members}: {error}");
    }
}

#[test]
fn bad_conditions_are_refused_in_order() {
    let many = ["n <> :1"; 51].join(" OR ");
    for (condition, problem) in [
        ("n.x = :1 AND", "Invalid SearchConditionExpression: Syntax"),
        ("n.x = :1", "nested attributes"),
        ("attribute_exists(n[0])", "nested attributes"),
        ("n = s", "Multiple attribute names"),
        (":1 = :2", "No attribute name"),
        ("begins_with(s, :a)", "function: begins_with"),
        ("size(s) <> :1", "function: size"),
        ("n IN (:1, s)", "The IN operator list"),
        (":1 IN (n)", "The IN operator list"),
        (":1 BETWEEN n AND :2", "The BETWEEN operator bounds"),
        (&many, "conditions: 51, maximum: 50"),
        ("x = :1", "have all HASH attributes"),
        ("h <> :a", "use = on the HASH"),
        ("h IN (:a)", "use = on the HASH"),
        ("h = :a AND n = :1 OR x = :1", "use = on the HASH"),
        ("h = :a AND h = :b", "only one condition"),
        ("x = :1 AND h = :1", "Invalid attribute: x"),
        (
            "h = :1 AND x = :1",
            "(N) does not match type in search schema (S)",
        ),
        (
            "h = :a AND s < :1",
            "operator: <, attribute: s, attribute type: S",
        ),
        ("h = :a AND n IN (:1, :a)", "Type of 'n' attribute"),
        ("h = :e", "empty string"),
    ] {
        let error = with_condition("hashed", condition).unwrap_err();
        assert!(error.message.contains(problem), "{condition}: {error}");
    }
}

#[test]
fn conditions_select_their_entries() {
    let entry = |n, s| item(&json!({"n": {"N": n}, "s": {"S": s}}));
    // As f64, the third number is 1.
    let entries = [
        item(&json!({})),
        entry("-1", "a"),
        entry("1.00000000000000000001", "b"),
        entry("2", ""),
    ];
    let deepest = format!("{}n <> :1{}", "NOT (n = :2 OR ".repeat(49), ")".repeat(49));
    for (condition, expected) in [
        ("n = :1", "..x."),
        ("n <> :1", "xx.x"),
        ("n < :1", ".x.."),
        ("n <= :1", ".xx."),
        ("n > :1", "...x"),
        ("n >= :1", "..xx"),
        (":1 < n", "...x"),
        (":1 <= n", "..xx"),
        (":1 > n", ".x.."),
        (":1 >= n", ".xx."),
        ("NOT n >= :1", "xx.."),
        ("n BETWEEN :1 AND :2", "..xx"),
        ("s IN (:e, :a, :e)", ".x.x"),
        ("attribute_exists(s)", ".xxx"),
        ("attribute_not_exists(n)", "x..."),
        ("s = :a OR n >= :1 AND NOT s <> :b OR s = :a", ".xx."),
        (&deepest, "..x."),
    ] {
        let search = with_condition("plain", condition).unwrap();
        let matches = |entry| {
            search
                .filter
                .as_ref()
                .unwrap()
                .matches(&search.labels(entry))
        };
        let found = entries.iter().map(|it| if matches(it) { 'x' } else { '.' });
        assert_eq!(found.collect::<String>(), expected, "{condition}");
    }
}

#[test]
fn a_projected_vector_is_a_list_again() {
    let vector = vectors::pack(&[0.1, -0.0, 1e10]);
    let entry = EncodedItem::of_binary(&[("b", b"a"), ("v", &vector)]);
    let b = json!({"B": "YQ=="});
    for (projection, expected) in [
        (
            "v, b",
            json!({"b": b, "v": {"L": numbers(&["0.1", "0", "10000000000"])}}),
        ),
        (
            "v[1], v[7], v[0]",
            json!({"v": {"L": numbers(&["0.1", "0"])}}),
        ),
        ("v.x, b", json!({"b": b})),
        ("x", json!({})),
    ] {
        let members =
            json!({"ProjectionExpression": projection, "ReturnConsumedCapacity": "TOTAL"});
        let search = plan(&members).unwrap();
        let item = search
            .projection
            .as_ref()
            .unwrap()
            .apply(&entry)
            .into_bytes();
        let response = parse(&members)
            .unwrap()
            .response(&search, &[Hit { cost: 0.5, item }])
            .unwrap();
        let expected = json!({
            "SearchResults": [{"Item": expected, "Score": Distance::Cosine.score(0.5)}],
            "ConsumedCapacity": {"VectorSearchRequestBytes": 1024.0},
        });
        assert_eq!(
            serde_json::from_slice::<Value>(&response).unwrap(),
            expected
        );
    }
}

#[test]
fn scores_are_widened_and_each_result_costs_its_vector() {
    let members = json!({"ReturnConsumedCapacity": "TOTAL"});
    let mut search = plan(&members).unwrap();
    search.vector = vectors::pack(&[1.0; 128]).into();
    let item = EncodedItem::of_binary(&[("b", b"a")]).into_bytes();
    let hits = [(); 25].map(|()| Hit {
        cost: 0.1,
        item: item.clone(),
    });
    for (count, bytes) in [(0, 1024), (1, 2 * 512 + 2), (25, 26 * 512 + 50)] {
        let response = parse(&members)
            .unwrap()
            .response(&search, &hits[..count])
            .unwrap();
        let text = String::from_utf8(response).unwrap();
        assert_eq!(text.matches(":0.10000000149011612}").count(), count);
        assert!(text.contains(&format!("Bytes\":{bytes}.0}}")), "{text}");
    }
}

#[test]
fn pages_of_a_vector_index_are_refused() {
    let request = br#"{"TableName":"abc","IndexName":"new","KeyConditions":{"h":
        {"ComparisonOperator":"EQ","AttributeValueList":[{"S":"a"}]}}}"#;
    let request = Json::parse(request).unwrap();
    for (page, message) in [
        (
            ReadPage::query(&request),
            "Query operation not supported on this index type.",
        ),
        (
            ReadPage::scan(&request),
            "Scan operation not supported on this index type",
        ),
    ] {
        assert_eq!(page.unwrap().read(&table()).unwrap_err().message, message);
    }
}
