//! Tells a person what a `SELECT` has cost, and how it could cost less.

use dynamodb::json::Json;
use dynamodb::partiql::advice::{self, Candidate};
use serde_json::Value;

use crate::commands::described;
use crate::commands::json_list::elements;
use crate::commands::pages::Page;
use crate::output::units::count;

/// The items of all pages so far.
pub(super) struct Counts {
    returned: u64,
    /// Before the filter. For 0.7.0: `None` once a router has not said it.
    read: Option<u64>,
}

impl Counts {
    pub(super) fn new() -> Self {
        Self {
            returned: 0,
            read: Some(0),
        }
    }

    pub(super) fn add(&mut self, page: &Page) {
        self.returned += page.items.len() as u64;
        let both = self.read.zip(page.scanned_count);
        self.read = both.map(|(earlier, more)| earlier + more);
    }

    /// Whether each item that was read was also returned. No index could then spare a read.
    pub(super) fn are_equal(&self) -> bool {
        self.read == Some(self.returned)
    }

    pub(super) fn line(&self) -> String {
        let returned = count(self.returned, "item");
        match self.read {
            Some(read) => format!("{returned} ({read} read)"),
            None => returned,
        }
    }
}

/// Names an index if this `ExecuteStatement` scans its table needlessly. `table` is its description.
pub(super) fn index_advice(request: &Value, table: &Value) -> Option<String> {
    let global = elements(&table["GlobalSecondaryIndexes"]);
    let staying = global.filter(|it| it["IndexStatus"] != "DELETING");
    let candidate = |it: &Value| Candidate {
        index: described::index(table, it),
        is_building: it["IndexStatus"] == "CREATING",
    };
    let indexes: Vec<_> = staying.map(candidate).collect();
    let body = request.to_string();
    let request = Json::parse(body.as_bytes()).ok()?;
    advice::for_scan(&request, &described::key_schema(table)?, &indexes)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_items_read_are_named_only_if_each_page_has_counted_them() {
        let counted = r#"{"Items": [{}], "ScannedCount": 600}"#;
        let uncounted = r#"{"Items": [{}]}"#;
        for (pages, expected) in [
            (&[counted][..], "1 item (600 read)"),
            (&[counted, counted], "2 items (1200 read)"),
            (&[uncounted], "1 item"),
            (&[counted, uncounted, counted], "3 items"),
        ] {
            let mut counts = Counts::new();
            for page in pages {
                counts.add(&serde_json::from_str(page).unwrap());
            }
            assert_eq!(counts.line(), expected);
        }
    }

    #[test]
    fn the_advice_follows_the_status_and_the_projection_in_a_description() {
        let key = |name: &str| json!([{"AttributeName": name, "KeyType": "HASH"}]);
        let types = ["id", "a"].map(|name| json!({"AttributeName": name, "AttributeType": "S"}));
        let all = json!({"ProjectionType": "ALL"});
        let keys = json!({"ProjectionType": "KEYS_ONLY"});
        let some = json!({"ProjectionType": "INCLUDE", "NonKeyAttributes": ["n"]});
        let request = json!({"Statement": "SELECT n FROM people WHERE a = 'v'"});
        for (status, projection, ending) in [
            ("ACTIVE", &all, Some(r#"FROM "people"."by-a" avoids that"#)),
            ("ACTIVE", &some, Some("avoids that")),
            ("ACTIVE", &keys, Some("does not project `n`")),
            ("CREATING", &all, Some("is still being built")),
            ("DELETING", &all, None),
        ] {
            let table = json!({
                "AttributeDefinitions": types,
                "KeySchema": key("id"),
                "GlobalSecondaryIndexes": [{
                    "IndexName": "by-a",
                    "IndexStatus": status,
                    "KeySchema": key("a"),
                    "Projection": projection,
                }],
            });
            let advice = index_advice(&request, &table);
            assert_eq!(advice.is_some(), ending.is_some(), "{status}");
            let advice = advice.unwrap_or_default();
            assert!(advice.ends_with(ending.unwrap_or_default()), "{advice}");
        }
    }
}
