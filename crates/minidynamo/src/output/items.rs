//! Items with attributes as a table. Values look as in PartiQL, but a cell's own text has no quotes.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use unicode_width::UnicodeWidthStr as _;

use super::fit::{cut, on_one_line, printable};
use super::table::{self, cell};

/// A column is never cut to less than this.
const MIN_CUT_WIDTH: usize = 20;
/// The blanks between two columns.
const GAP: usize = 2;

/// How a terminal shows items.
#[derive(Debug, Default)]
pub(crate) struct Screen {
    pub(crate) width: usize,
    /// The attributes that come first.
    pub(crate) keys: Vec<String>,
    /// Whether values stay whole, even if their lines wrap.
    pub(crate) is_wide: bool,
    /// Whether something was cut so far.
    pub(crate) has_cut: bool,
}

impl Screen {
    fn fit(&mut self, text: &str, width: usize) -> String {
        let text = printable(text);
        if self.is_wide {
            return text;
        }
        self.has_cut |= text.width() > width;
        cut(&text, width)
    }

    /// The greatest width of a column with which columns of these widths fit side by side.
    fn column_limit(&self, widths: &[usize]) -> Option<usize> {
        let fits = |limit: &usize| {
            let columns = widths.iter().map(|width| width.min(limit) + GAP);
            columns.sum::<usize>() <= self.width + GAP
        };
        if self.is_wide {
            return Some(usize::MAX).filter(fits);
        }
        (MIN_CUT_WIDTH..=self.width).rev().find(fits)
    }
}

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

    /// Like [`Self::take_table`], within the screen's width. If the columns don't fit even when they
    /// are cut, each attribute gets a line.
    pub(crate) fn take_fitted(&mut self, screen: &mut Screen) -> String {
        let rows = std::mem::take(&mut self.0);
        let mut widths = BTreeMap::<&String, usize>::new();
        for (name, text) in rows.iter().flatten() {
            let width = widths
                .entry(name)
                .or_insert_with(|| printable(name).width());
            *width = printable(text).width().max(*width);
        }
        if widths.is_empty() {
            return String::new();
        }
        let keys = screen.keys.clone();
        let rank = |name: &String| {
            keys.iter()
                .position(|key| key == name)
                .unwrap_or(keys.len())
        };
        let (mut names, widths): (Vec<_>, Vec<_>) = widths.into_iter().unzip();
        names.sort_by_key(|name| rank(name));
        // A single item has room for a line for each attribute.
        let is_good = |limit: &usize| rows.len() > 1 || widths.iter().all(|width| width <= limit);
        if let Some(limit) = screen.column_limit(&widths).filter(is_good) {
            let mut shown =
                table::with_header(names.iter().map(|name| cell(screen.fit(name, limit))));
            // A styled cell keeps its trailing blanks, which would wrap.
            if let Some(last) = shown.column_iter_mut().last() {
                last.set_padding((0, 0));
            }
            for row in &rows {
                let texts = names
                    .iter()
                    .map(|name| row.get(*name).map_or("", String::as_str));
                shown.add_row(texts.map(|text| cell(screen.fit(text, limit))));
            }
            return table::render(&shown);
        }
        let longest = names.iter().map(|name| printable(name).width()).max();
        let left = longest.unwrap_or(0).min(screen.width / 3);
        let right = screen.width.saturating_sub(left + GAP);
        let mut shown = String::new();
        for row in &rows {
            let mut attributes: Vec<_> = row.iter().collect();
            attributes.sort_by_key(|(name, _)| rank(name));
            for (name, text) in attributes {
                let name = screen.fit(name, left);
                let gap = " ".repeat(left.saturating_sub(name.width()) + GAP);
                shown.extend([name, gap, screen.fit(text, right)]);
                shown.push('\n');
            }
            shown.push('\n');
        }
        shown
    }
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
    fn a_screen_gets_keys_first_and_cut_cells_or_a_line_for_each_attribute() {
        let long = "x".repeat(30);
        let x = |count: usize| &long[..count];
        for (width, is_wide, expected) in [
            (34, false, format!("id  a\n1   {long}\n2\n")),
            (24, false, format!("id  a\n1   {}…\n2\n", x(19))),
            (23, false, format!("id  1\na   {}…\n\nid  2\n\n", x(18))),
            (24, true, format!("id  1\na   {long}\n\nid  2\n\n")),
        ] {
            let mut rows = Rows::default();
            rows.add(&json!({ "id": { "N": "1" }, "a": { "S": long } }));
            rows.add(&json!({ "id": { "N": "2" } }));
            let mut screen = Screen {
                width,
                keys: vec!["id".to_owned()],
                is_wide,
                has_cut: false,
            };
            assert_eq!(rows.take_fitted(&mut screen), expected);
            assert_eq!(screen.has_cut, expected.contains('…'));
        }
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
