//! A table's keys, indexes and settings.

use serde_json::Value;

/// One line for each part. `definition` has the members of the responses to `DescribeTable`,
/// `DescribeTimeToLive` and perhaps `ListTagsOfResource`.
pub(crate) fn text(definition: &Value) -> String {
    let (table, expiry) = (&definition["Table"], &definition["TimeToLiveDescription"]);
    // These come first, because scripts count the other lines from the end.
    let mut lines = Vec::new();
    lines.extend(list(&table["Replicas"]).map(|it| line("replica", word(&it["RegionName"]))));
    let tag = |it: &Value| format!("{}={}", word(&it["Key"]), word(&it["Value"]));
    lines.extend(list(&definition["Tags"]).map(|it| line("tag", &tag(it))));
    lines.push(line("key", &key(table, table)));
    for (label, member) in [
        ("global index", "GlobalSecondaryIndexes"),
        ("local index", "LocalSecondaryIndexes"),
        ("vector index", "VectorIndexes"),
    ] {
        lines.extend(list(&table[member]).map(|it| line(label, &index(it, table))));
    }
    let stream = &table["StreamSpecification"];
    let view = stream["StreamViewType"]
        .as_str()
        .filter(|_| stream["StreamEnabled"] == true);
    lines.push(line("stream", view.unwrap_or("off")));
    let attribute = expiry["AttributeName"]
        .as_str()
        .filter(|_| expiry["TimeToLiveStatus"] == "ENABLED");
    let attribute = attribute.map(|name| format!("by attribute {name}"));
    lines.push(line("expiry", attribute.as_deref().unwrap_or("off")));
    let is_protected = table["DeletionProtectionEnabled"] == true;
    lines.push(line(
        "protection",
        if is_protected {
            "against deletion"
        } else {
            "off"
        },
    ));
    lines.concat()
}

fn line(label: &str, text: &str) -> String {
    format!("{label:14}{}\n", super::fit::printable(text))
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn word(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The name and the type of an attribute in a key or a search schema.
fn typed(part: &Value, table: &Value) -> String {
    let name = &part["AttributeName"];
    let defined = list(&table["AttributeDefinitions"]).find(|it| it["AttributeName"] == *name);
    let kind = defined.map_or("", |it| word(&it["AttributeType"]));
    format!("{}:{kind}", word(name))
}

/// The vector and the search schema of a vector index.
fn vector(index: &Value, table: &Value) -> String {
    let mut parts = vec![format!(
        "vector {}[{}] by {}",
        word(&index["VectorAttribute"]["AttributeName"]),
        index["Dimensions"],
        word(&index["DistanceFunction"])
    )];
    parts.extend(list(&index["SearchSchema"]).map(|part| {
        let is_key = part["SearchSchemaElementType"] == "HASH";
        let role = if is_key { "key" } else { "filter" };
        format!("{role} {}", typed(part, table))
    }));
    parts.join(", ")
}

/// The key of a table or of an index.
fn key(owner: &Value, table: &Value) -> String {
    let [partition, sort] = ["HASH", "RANGE"].map(|kind| {
        let parts = list(&owner["KeySchema"]).filter(|part| part["KeyType"] == kind);
        parts
            .map(|it| typed(it, table))
            .collect::<Vec<_>>()
            .join(" + ")
    });
    if sort.is_empty() {
        partition
    } else {
        format!("{partition}, sort key {sort}")
    }
}

fn index(index: &Value, table: &Value) -> String {
    let projection = &index["Projection"];
    let content = if projection["ProjectionType"] == "ALL" {
        "all attributes".to_owned()
    } else {
        let others = list(&projection["NonKeyAttributes"]).map(word);
        std::iter::once("the keys")
            .chain(others)
            .collect::<Vec<_>>()
            .join(", ")
    };
    let state = match word(&index["IndexStatus"]) {
        "" | "ACTIVE" => String::new(),
        state => format!(" ({})", state.to_lowercase()),
    };
    let shape = if index["VectorAttribute"].is_null() {
        format!("key {}", key(index, table))
    } else {
        vector(index, table)
    };
    format!(
        "{}{state}: {shape}; has {content}",
        word(&index["IndexName"])
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_part_of_a_definition_has_a_line() {
        let part = |name, kind| json!({ "AttributeName": name, "KeyType": kind });
        let typed = |name, kind| json!({ "AttributeName": name, "AttributeType": kind });
        let definition = json!({
            "Table": {
                "AttributeDefinitions": [typed("at", "N"), typed("id", "S")],
                "KeySchema": [part("id", "HASH"), part("at", "RANGE")],
                "GlobalSecondaryIndexes": [{
                    "IndexName": "by-time",
                    "IndexStatus": "CREATING",
                    "KeySchema": [part("at", "HASH"), part("id", "HASH")],
                    "Projection": { "ProjectionType": "INCLUDE", "NonKeyAttributes": ["a\nb"] },
                }],
                "VectorIndexes": [{
                    "IndexName": "similar",
                    "VectorAttribute": { "AttributeName": "v" },
                    "Dimensions": 3,
                    "DistanceFunction": "COSINE",
                    "SearchSchema": [{ "AttributeName": "at", "SearchSchemaElementType": "INLINE_FILTER" }],
                    "Projection": { "ProjectionType": "ALL" },
                }],
                "StreamSpecification": { "StreamEnabled": true, "StreamViewType": "NEW_IMAGE" },
                "Replicas": [{ "RegionName": "eu-west-1" }],
            },
            "Tags": [{ "Key": "team", "Value": "shop" }],
            "TimeToLiveDescription": { "TimeToLiveStatus": "ENABLED", "AttributeName": "until" },
        });
        assert_eq!(
            text(&definition),
            "\
replica       eu-west-1
tag           team=shop
key           id:S, sort key at:N
global index  by-time (creating): key at:N + id:S; has the keys, a\\nb
vector index  similar: vector v[3] by COSINE, filter at:N; has all attributes
stream        NEW_IMAGE
expiry        by attribute until
protection    off
"
        );
    }
}
