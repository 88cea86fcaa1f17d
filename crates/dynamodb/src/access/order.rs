//! Checks the order of fields, so that a file that is cut off never widens a right.
//!
//! A part of a TOML file is often valid TOML. It could lack a policy with a Deny, or the time at
//! which a key expires. So each entry ends with a required field, and a part of an entry is invalid.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// A key with none of these may have its fields in any order.
const NEED_ORDER: [&str; 3] = ["policies", "tags", "expires"];
/// Each kind of entry, and its last field.
pub(super) const LAST_FIELDS: [(&str, &str); 3] = [
    ("key", "secret"),
    ("role", "trust"),
    ("issuer", "audiences"),
];
/// Without these, ARNs of any account and region match.
const SETTINGS: [&str; 2] = ["account", "region"];

/// Returns the offset of a field that is out of place, and why. The file must be valid otherwise.
pub(super) fn check(file: &DeTable<'_>) -> Result<(), (usize, String)> {
    if mutant!(CutKeyFileWidens) {
        return Ok(());
    }
    for (kind, last) in LAST_FIELDS {
        let Some(entries) = field(file, kind) else {
            continue;
        };
        for setting in SETTINGS {
            let at = field(file, setting).map_or(0, last_start);
            if at > entries.span().start {
                let why = format!("a file that is cut off could lose `{setting}`: put it first");
                return Err((at, why));
            }
        }
        let entries = entries.get_ref().as_array().into_iter().flatten();
        for entry in entries.filter_map(|entry| entry.get_ref().as_table()) {
            if kind == "key" && NEED_ORDER.iter().all(|it| field(entry, it).is_none()) {
                continue;
            }
            let at = field(entry, last).map_or(0, last_start);
            if entry.values().any(|value| last_start(value) > at) {
                let why = format!(
                    "a file that is cut off could lose the fields after `{last}`: make it the last \
                     field of its {kind}"
                );
                return Err((at, why));
            }
        }
    }
    Ok(())
}

fn field<'a, 'i>(table: &'a DeTable<'i>, name: &str) -> Option<&'a Spanned<DeValue<'i>>> {
    let found = table.iter().find(|(key, _)| key.get_ref() == name);
    found.map(|(_, value)| value)
}

/// Where the last part of a value begins. The fields of a table, such as `tags.a` and `tags.b`, can
/// stand apart.
fn last_start(value: &Spanned<DeValue<'_>>) -> usize {
    let parts = value
        .get_ref()
        .as_table()
        .into_iter()
        .flat_map(DeTable::values);
    parts.map(last_start).fold(value.span().start, usize::max)
}
