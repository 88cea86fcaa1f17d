//! Reads the keys and indexes in a table's description, as the response to `DescribeTable` has it.

use items::{KeyAttribute, KeySchema};
use model::{Distance, Index, Projected, Vector};
use serde_json::Value;
use transfer::Schema;

use super::json_list::elements;

/// The table's own key attributes.
pub(super) fn key_schema(table: &Value) -> Option<KeySchema> {
    let keys = Schema::of(table).keys.into_iter();
    let mut keys = keys.map(|(name, kind)| KeyAttribute { name, kind });
    Some(KeySchema {
        partition: keys.next()?,
        sort: keys.next(),
    })
}

/// `described` is one of the table's indexes. A vector index gets any distance.
pub(super) fn index(table: &Value, described: &Value) -> Index {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let with_role = |role: &str| -> Vec<_> {
        let all = elements(&described["KeySchema"]).chain(elements(&described["SearchSchema"]));
        all.filter(|it| it["KeyType"] == role || it["SearchSchemaElementType"] == role)
            .filter_map(|it| typed(table, it["AttributeName"].as_str()?))
            .collect()
    };
    let projection = &described["Projection"];
    let projected = if projection["ProjectionType"] == "ALL" {
        Projected::All
    } else {
        Projected::Only(
            elements(&projection["NonKeyAttributes"])
                .map(text)
                .collect(),
        )
    };
    let dimensions = described["Dimensions"].as_u64();
    let dimensions = dimensions.and_then(|it| u16::try_from(it).ok());
    Index {
        name: text(&described["IndexName"]),
        partition: with_role("HASH"),
        sort: with_role("RANGE"),
        projected,
        vector: dimensions.map(|dimensions| Vector {
            attribute: text(&described["VectorAttribute"]["AttributeName"]),
            dimensions,
            distance: Distance::Cosine,
            filters: with_role("INLINE_FILTER"),
        }),
    }
}

fn typed(table: &Value, name: &str) -> Option<KeyAttribute> {
    let defined =
        elements(&table["AttributeDefinitions"]).find(|it| it["AttributeName"] == name)?;
    Some(KeyAttribute {
        name: name.to_owned(),
        kind: items::Kind::from_name(defined["AttributeType"].as_str()?)?,
    })
}
