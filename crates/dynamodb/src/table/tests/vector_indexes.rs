//! Vector indexes are created, described, changed and restored.

use super::*;

fn element(name: &str, role: &str) -> Value {
    json!({"AttributeName": name, "SearchSchemaElementType": role})
}

fn index(changes: &Value) -> Value {
    let mut index = json!({
        "IndexName": "similar", "VectorAttribute": {"AttributeName": "v"}, "Dimensions": 3,
        "DistanceFunction": "EUCLIDEAN", "Projection": {"ProjectionType": "KEYS_ONLY"},
        "SearchSchema": [element("shop", "HASH"), element("tag", "INLINE_FILTER")],
    });
    settings::merge(&mut index, changes);
    index
}

fn named(name: &str) -> Value {
    index(&json!({"IndexName": name}))
}

fn global(name: &str, key: &str) -> Value {
    let keys = json!([{"AttributeName": key, "KeyType": "HASH"}]);
    json!({"IndexName": name, "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}})
}

fn strings(names: &[&str]) -> Value {
    names
        .iter()
        .map(|it| json!({"AttributeName": it, "AttributeType": "S"}))
        .collect()
}

fn created(changes: &Value) -> Result<Table, Error> {
    let mut request = minimal(&json!({
        "AttributeDefinitions": strings(&["id", "shop", "tag"]),
        "VectorIndexes": [named("similar")],
    }));
    settings::merge(&mut request, changes);
    let new = create(&request)?;
    Ok(Table {
        features: new.features,
        ..table(new.settings)
    })
}

/// A table with the index `similar` on `v`, by `shop` and with the filter `tag`.
pub(super) fn with_dimensions(dimensions: u16) -> Table {
    created(&json!({"VectorIndexes": [index(&json!({"Dimensions": dimensions}))]})).unwrap()
}

fn updated(table: &Table, mut request: Value) -> Result<Table, Error> {
    let mut table = table.clone();
    request["TableName"] = "people".into();
    update(&request)?.apply(&mut table, 2)?;
    Ok(table)
}

fn shown(table: &Table, before: &Table) -> Value {
    description(
        table,
        &before.features,
        "ACTIVE",
        &Sizes::default(),
        Region::default(),
        1,
    )
}

fn units() -> Value {
    json!({"ReadCapacityUnits": 1, "WriteCapacityUnits": 1})
}

#[test]
fn bad_definitions_are_refused() {
    let one = |changes| json!({"VectorIndexes": [index(&changes)]});
    let schema = |elements: Vec<Value>| one(json!({"SearchSchema": elements}));
    let six: Value = (0..6).map(|it| named(&format!("index{it}"))).collect();
    let filters = (0..19).map(|it| element(&it.to_string(), "INLINE_FILTER"));
    let longer = index(&json!({"Dimensions": 4}));
    for (changes, expected) in [
        (
            json!({"VectorIndexes": []}),
            "List of VectorIndexes is empty",
        ),
        (json!({"VectorIndexes": [{}]}), "5 validation errors"),
        (json!({"VectorIndexes": six}), "per-table limit of 5"),
        (
            json!({"VectorIndexes": [named("other"), longer]}),
            "the same dimensions.",
        ),
        (
            json!({"BillingMode": null, "ProvisionedThroughput": units()}),
            "only supported for PAY_PER_REQUEST",
        ),
        (
            json!({"GlobalSecondaryIndexes": [global("similar", "tag")]}),
            "Duplicate index name: similar",
        ),
        (
            json!({"AttributeDefinitions": strings(&["id", "shop", "tag", "v"])}),
            "used as a VectorAttribute.",
        ),
        (one(json!({"Dimensions": 0})), "between 1 and 4096"),
        (one(json!({"Dimensions": 4097})), "between 1 and 4096"),
        (one(json!({"Dimensions": 65539})), "between 1 and 4096"),
        (one(json!({"DistanceFunction": "L1"})), "enum value set"),
        (one(json!({"SearchSchema": null})), "are not used"),
        (schema(vec![]), "length greater than or equal to 1"),
        (schema(vec![element("x", "HASH")]), "is not defined"),
        (
            schema(vec![element("tag", "INLINE_FILTER"); 2]),
            "duplicate AttributeName",
        ),
        (
            schema(vec![element("shop", "HASH"), element("tag", "HASH")]),
            "HASH count less than or equal to 1",
        ),
        (schema(filters.collect()), "less than or equal to 18"),
    ] {
        let error = created(&changes).unwrap_err().message;
        assert!(error.contains(expected), "{changes}: {error}");
    }
}

#[test]
fn a_description_has_the_definition_and_each_state() {
    let plain = table(create(&minimal(&json!({}))).unwrap().settings);
    let request = json!({
        "AttributeDefinitions": strings(&["shop", "tag"]),
        "VectorIndexUpdates": [{"Create": named("similar")}],
    });
    let mut table = updated(&plain, request).unwrap();
    let expected = |status: &str, backfilling: Option<bool>| {
        json!([index(&json!({
            "IndexArn": "arn:aws:dynamodb:local:000000000000:table/people/index/similar",
            "IndexSizeBytes": 0, "ItemCount": 0, "IndexStatus": status, "Backfilling": backfilling,
        }))])
    };
    let first = shown(&table, &plain);
    assert_eq!(
        first["AttributeDefinitions"],
        strings(&["id", "shop", "tag"])
    );
    assert_eq!(first.get("GlobalSecondaryIndexes"), None);
    assert_eq!(first["VectorIndexes"], expected("CREATING", Some(false)));
    assert_eq!(
        vector_index_definition(&first["VectorIndexes"][0]),
        named("similar")
    );
    table.features.global[0].building = Some(TableId(2));
    table.configured = table.features.version;
    assert_eq!(
        shown(&table, &table)["VectorIndexes"],
        expected("CREATING", Some(true))
    );
    table.features.global[0].serving = table.features.global[0].building.take();
    assert_eq!(
        shown(&table, &table)["VectorIndexes"],
        expected("ACTIVE", None)
    );
    let request = json!({"VectorIndexUpdates": [{"Delete": {"IndexName": "similar"}}]});
    let after = updated(&table, request).unwrap();
    assert_eq!(
        shown(&after, &table)["VectorIndexes"],
        expected("DELETING", None)
    );
}

#[test]
fn updates_keep_the_two_kinds_of_indexes_apart() {
    const GLOBAL: &str = "GlobalSecondaryIndexUpdates";
    const VECTOR: &str = "VectorIndexUpdates";
    let many: Value = (0..19)
        .map(|it| global(&format!("by{it}"), "tag"))
        .collect();
    let table = created(&json!({"GlobalSecondaryIndexes": many})).unwrap();
    let delete = |name: &str| json!([{"Delete": {"IndexName": name}}]);
    let twentieth = |key: &str| json!({"AttributeDefinitions": strings(&[key]), GLOBAL: [{"Create": global("last", key)}]});
    updated(&table, twentieth("tag")).unwrap();
    let on_key = index(
        &json!({"IndexName": "new", "SearchSchema": null, "VectorAttribute": {"AttributeName": "id"}}),
    );
    for (request, expected) in [
        (json!({GLOBAL: delete("similar")}), "not found"),
        (
            json!({GLOBAL: [{"Update": {"IndexName": "similar"}}]}),
            "not found",
        ),
        (json!({VECTOR: delete("by0")}), "not found"),
        (json!({VECTOR: [{}]}), "exactly one of"),
        (
            json!({VECTOR: delete("similar"), GLOBAL: delete("by0")}),
            "Only 1 online index",
        ),
        (
            json!({VECTOR: [{"Create": named("by0")}]}),
            "already exists",
        ),
        (json!({VECTOR: [{"Create": on_key}]}), "definition for 'id'"),
        (twentieth("v"), "definition for 'v'"),
        (
            json!({"BillingMode": "PROVISIONED", "ProvisionedThroughput": units()}),
            "must be in PAY_PER_REQUEST mode",
        ),
    ] {
        let error = updated(&table, request.clone()).unwrap_err().message;
        assert!(error.contains(expected), "{request}: {error}");
    }
}

#[test]
fn a_restore_chooses_among_the_vector_indexes_of_its_source() {
    const GLOBAL: &str = "GlobalSecondaryIndexOverride";
    const VECTOR: &str = "VectorIndexOverride";
    let source = json!({"GlobalSecondaryIndexes": [global("keyed", "tag")], "VectorIndexes": [named("similar"), named("other")]});
    let source = created(&source).unwrap();
    let restore = |changes: &Value| {
        let mut request = json!({"SourceTableName": "people", "TargetTableName": "copy", "UseLatestRestorableTime": true});
        settings::merge(&mut request, changes);
        parse(
            |it| Restore::to_point_in_time(it)?.apply(&source, 1, Region::default()),
            &request,
        )
    };
    assert_eq!(
        restore(&json!({})).unwrap().1.global,
        source.features.global
    );
    let mut reordered = named("other");
    reordered["SearchSchema"].as_array_mut().unwrap().reverse();
    for (changes, expected) in [
        (json!({GLOBAL: []}), "similar other"),
        (json!({VECTOR: []}), "keyed"),
        (json!({VECTOR: [reordered]}), "keyed other"),
    ] {
        let (_, features) = restore(&changes).unwrap();
        let names: Vec<_> = features.indexes().map(|it| it.name.as_str()).collect();
        assert_eq!(names.join(" "), expected);
    }
    for other in [
        json!({"IndexName": "keyed"}),
        json!({"Dimensions": 4}),
        json!({"DistanceFunction": "COSINE"}),
        json!({"SearchSchema": null}),
    ] {
        let error = restore(&json!({VECTOR: [index(&other)]})).unwrap_err();
        assert!(error.message.contains("does not match"), "{error}");
    }
    let mut provisioned = json!({GLOBAL: [], "BillingModeOverride": "PROVISIONED", "ProvisionedThroughputOverride": units()});
    let error = restore(&provisioned).unwrap_err();
    assert!(error.message.ends_with("PAY_PER_REQUEST mode"), "{error}");
    provisioned[VECTOR] = json!([]);
    restore(&provisioned).unwrap();
}

#[test]
fn an_added_index_may_rely_on_the_definitions_of_its_table_but_not_change_them() {
    let new = index(&json!({"IndexName": "new", "SearchSchema": [element("id", "HASH")]}));
    let mut request = json!({"VectorIndexUpdates": [{"Create": new}]});
    let table = updated(&with_dimensions(3), request.clone()).unwrap();
    assert_eq!(
        table.features.global[1].index.partition,
        [table.settings.schema.partition]
    );
    request["AttributeDefinitions"] = json!([{"AttributeName": "id", "AttributeType": "N"}]);
    let error = updated(&with_dimensions(3), request).unwrap_err();
    assert!(error.message.ends_with("of another type"), "{error}");
}
