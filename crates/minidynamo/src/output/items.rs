//! Items with attributes as a table. Values look as in PartiQL, but a cell's own text has no quotes.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::table::{self, cell};

/// The items of one printed table: the cells by the names of their attributes.
#[derive(Debug, Default)]
pub(crate) struct Rows(Vec<BTreeMap<String, String>>);

impl Rows {
    /// Adds an item in DynamoDB's JSON.
    pub(crate) fn add(&mut self, item: &Value) {
        let attributes = item.as_object().into_iter().flatten();
        let cells = attributes.map(|(name, value)| {
            let text = value["S"]
                .as_str()
                .map_or_else(|| literal(value), str::to_owned);
            (name.clone(), on_one_line(&text))
        });
        self.0.push(cells.collect());
    }

    /// Removes all rows, and returns them with a column for each attribute. Empty without any.
    pub(crate) fn take_table(&mut self) -> String {
        let rows = std::mem::take(&mut self.0);
        let names: BTreeSet<_> = rows.iter().flat_map(BTreeMap::keys).collect();
        if names.is_empty() {
            return String::new();
        }
        let mut shown = table::with_header(names.iter().map(|name| cell(on_one_line(name))));
        for row in &rows {
            shown.add_row(
                names
                    .iter()
                    .map(|name| cell(row.get(*name).map_or("", String::as_str))),
            );
        }
        table::render(&shown)
    }
}

fn on_one_line(text: &str) -> String {
    text.replace('\n', r"\n")
        .replace('\r', r"\r")
        .replace('\t', r"\t")
}

fn literal(value: &Value) -> String {
    let typed = value.as_object().and_then(|typed| typed.iter().next());
    typed.map_or_else(
        || value.to_string(),
        |(kind, content)| of_kind(kind, content),
    )
}

fn of_kind(kind: &str, content: &Value) -> String {
    let quoted = |text: &str| format!("'{}'", text.replace('\'', "''"));
    match (kind, content) {
        ("NULL", _) => "NULL".to_owned(),
        ("S", Value::String(text)) => quoted(text),
        ("B", Value::String(text)) => format!("base64:{text}"),
        (_, Value::String(number)) => number.clone(),
        ("L", Value::Array(elements)) => format!("[{}]", joined(elements.iter().map(literal))),
        (set, Value::Array(elements)) => {
            let kind = set.strip_suffix('S').unwrap_or(set);
            format!(
                "<<{}>>",
                joined(elements.iter().map(|it| of_kind(kind, it)))
            )
        }
        (_, Value::Object(members)) => {
            let member =
                |(name, value): (&String, _)| format!("{}: {}", quoted(name), literal(value));
            format!("{{{}}}", joined(members.iter().map(member)))
        }
        _ => content.to_string(),
    }
}

fn joined(parts: impl Iterator<Item = String>) -> String {
    parts.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_attribute_has_a_column_and_each_item_one_line() {
        let mut rows = Rows::default();
        rows.add(&json!({ "id": { "S": "a\nb" }, "n": { "N": "1.5" } }));
        rows.add(&json!({ "id": { "S": "c" }, "ok": { "BOOL": true } }));
        assert_eq!(
            rows.take_table(),
            "id    n    ok\na\\nb  1.5\nc          true\n"
        );
        assert_eq!(rows.take_table(), "");
    }

    #[test]
    fn nested_values_look_as_in_a_statement() {
        let list =
            json!([{ "NULL": true }, { "SS": ["a"] }, { "NS": ["1", "2"] }, { "B": "YQ==" }]);
        assert_eq!(
            literal(&json!({ "M": { "it's": { "L": list } } })),
            "{'it''s': [NULL, <<'a'>>, <<1, 2>>, base64:YQ==]}"
        );
    }
}
