//! Writes to a table with a vector index.

use items::EncodedItem;
use model::Write;

use super::vector_indexes::with_dimensions;
use super::*;
use crate::cost::Cost;
use crate::error::CancellationReason;
use crate::index;
use crate::write::WriteItem;

fn list(numbers: &[&str]) -> Value {
    let numbers: Value = numbers.iter().map(|it| json!({"N": it})).collect();
    json!({"L": numbers})
}

/// A put and an update that set an attribute.
fn writes(table: &Table, name: &str, value: &Value) -> [Write; 2] {
    let put = json!({"TableName": "people", "Item": {"id": {"S": "a"}, name: value}});
    let update = json!({
        "TableName": "people", "Key": {"id": {"S": "a"}},
        "UpdateExpression": format!("SET {name} = :it"), "ExpressionAttributeValues": {":it": value},
    });
    let both = [
        parse(WriteItem::put, &put),
        parse(WriteItem::update, &update),
    ];
    both.map(|it| it.unwrap().write(&table.settings.schema).unwrap())
}

#[test]
fn values_that_do_not_fit_the_index_are_refused() {
    let table = with_dimensions(2);
    let beyond = format!("4{}", "0".repeat(38));
    let outside = format!(
        "Invalid value for parameter v[0], Value: {beyond} is outside valid range [-3.4028235E38, 3.4028235E38]."
    );
    for (name, value, expected) in [
        (
            "v",
            json!({"NS": ["1", "2"]}),
            "Invalid type for parameter v, Expected: 32-bit floating point number list",
        ),
        (
            "v",
            list(&["1"]),
            "Invalid size for parameter v, Expected: 2, Actual: 1",
        ),
        (
            "v",
            json!({"L": [{"N": "1"}, {"S": "2"}]}),
            "Invalid type for parameter v[1], Expected: 32-bit floating point number, Actual: S.",
        ),
        ("v", list(&[&beyond, "1"]), outside.as_str()),
        (
            "shop",
            json!({"N": "1"}),
            "Attribute 'shop' type mismatch. Expected: S, Actual: N.",
        ),
        (
            "tag",
            json!({"N": "1"}),
            "Attribute 'tag' type mismatch. Expected: S, Actual: N.",
        ),
    ] {
        let expected =
            format!("One or more parameter values were invalid. {expected} IndexName: similar");
        for write in writes(&table, name, &value) {
            assert_eq!(
                index::check(&write, &table.features).unwrap_err().message,
                expected
            );
            let reason = CancellationReason::new("ValidationError", expected.clone());
            let checked = index::check_transaction([(&write, &table.features)].into_iter());
            assert_eq!(checked, Err(Error::transaction_canceled(vec![reason])));
        }
    }
    for write in writes(&table, "shop", &json!({"S": ""})) {
        let error = index::check(&write, &table.features).unwrap_err();
        assert!(error.message.contains("an empty string"), "{error}");
    }
    for (name, value) in [("v", list(&["0", "-3.4e38"])), ("tag", json!({"S": ""}))] {
        for write in writes(&table, name, &value) {
            index::check(&write, &table.features).unwrap();
        }
    }
}

#[test]
fn capacity_counts_four_bytes_a_dimension() {
    let consumed = |dimensions: u16, detail: &str, is_repeat: bool| {
        let table = with_dimensions(dimensions);
        let vector = list(&vec!["0.123456789123456789"; dimensions.into()]);
        let item = json!({"id": {"S": "a"}, "shop": {"S": "b"}, "v": vector});
        let old: EncodedItem = parse(crate::attribute::parse_item, &item).unwrap();
        let request =
            json!({"TableName": "people", "Item": item, "ReturnConsumedCapacity": detail});
        let (put, mut cost) = (parse(WriteItem::put, &request).unwrap(), Cost::default());
        let write = put.write(&table.settings.schema).unwrap();
        cost.set_item(&table, &write, is_repeat.then_some(&old));
        let response: Value = serde_json::from_slice(&put.response(None, Some(&cost))).unwrap();
        let consumed = &response["ConsumedCapacity"];
        assert_eq!(consumed.get("GlobalSecondaryIndexes"), None);
        let bytes = &consumed["VectorIndexes"]["similar"]["VectorWriteRequestBytes"];
        json!([consumed["CapacityUnits"], bytes])
    };
    assert_eq!(consumed(3, "INDEXES", false), json!([1.0, 1024.0]));
    assert_eq!(consumed(1000, "INDEXES", false), json!([4.0, 4009.0]));
    assert_eq!(consumed(1000, "INDEXES", true), json!([4.0, null]));
    assert_eq!(consumed(1000, "TOTAL", false), json!([4.0, null]));
}

#[test]
fn the_objection_of_a_shard_gets_the_same_text() {
    let (table, other) = (with_dimensions(2), Features::default());
    let [put, _] = writes(&table, "v", &list(&["1"]));
    let expected = index::check(&put, &table.features).unwrap_err();
    let error = table.features.global[0]
        .index
        .vector_error(items::VectorFault::Size(1));
    assert_eq!(index::objection(error, &table.features), expected);
    assert_eq!(index::objection(error, &other), Error::update_failed(error));

    let reasons = vec![None, Some(model::CancellationReason::UpdateFailed(error))];
    let reason = CancellationReason::new("ValidationError", expected.message);
    assert_eq!(
        crate::transaction::canceled_in(reasons.into(), &[&other, &table.features]),
        Error::transaction_canceled(vec![CancellationReason::NONE, reason])
    );
}

#[test]
fn an_import_refuses_a_bad_vector_without_quoting_it() {
    let item = json!({"id": {"S": "a"}, "v": list(&["7e77"])}).to_string();
    assert_eq!(
        crate::job::item(&item, &with_dimensions(1), true).unwrap_err(),
        "v[0] is beyond the range of 32-bit floating point numbers"
    );
}
