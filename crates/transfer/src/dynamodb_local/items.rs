//! The items of one table, and what DynamoDB would say about them.

use std::time::{SystemTime, UNIX_EPOCH};

use items::Kind;
use rusqlite::Connection;

use super::definitions::{text, visit_rows};
use crate::definition::Definition;
use crate::item::{self, Item};
use crate::json;
use crate::schema::Schema;

/// Further items of a table that are left out are only counted.
const MAX_NAMED_ITEMS: u64 = 100;
/// A message shows this many characters of a key's value.
const MAX_SHOWN_CHARACTERS: usize = 200;

pub(super) struct Table {
    /// Its name in the file.
    name: String,
    /// The table that gets its items.
    pub(super) target: String,
    pub(super) definition: Definition,
    schema: Schema,
    /// That of the target, if it is already there.
    existing: Option<Schema>,
}

/// What the check of a table's items has found.
pub(super) struct Checked {
    pub(super) rows: u64,
    pub(super) warnings: Vec<String>,
}

impl Table {
    /// Fails if the existing target has other keys. It would refuse all items or an index, or let
    /// different items overwrite each other.
    pub(super) fn new(
        name: String,
        target: String,
        definition: Definition,
        existing: Option<Schema>,
    ) -> Result<Self, String> {
        let schema = Schema::of(&definition.table);
        if existing.as_ref().is_some_and(|it| !it.agrees_with(&schema)) {
            return Err(format!(
                "the existing table {} has other keys than the file's, for itself or an index: \
                 delete that table, or import the other tables one by one",
                target.escape_debug()
            ));
        }
        Ok(Self {
            name,
            target,
            definition,
            schema,
            existing,
        })
    }

    /// Visits the JSON of each row, in the order of their writing. So of two rows with one key, the
    /// later one stays.
    pub(super) fn visit(
        &self,
        database: &Connection,
        mut visit: impl FnMut(&str) -> Result<(), String>,
    ) -> Result<(), String> {
        let name = self.name.replace('"', "\"\"");
        let query = format!("SELECT ObjectJSON FROM \"{name}\" NOT INDEXED");
        let mut number = 0_u64;
        visit_rows(database, &query, |row| {
            number += 1;
            let json = text(row, "ObjectJSON").filter(|it| json::check(it).is_ok());
            let name = self.name.escape_debug();
            let damaged = || format!("it is damaged (row {number} of table {name} is no JSON)");
            visit(json.ok_or_else(damaged)?.trim())
        })
    }

    /// Fails if DynamoDB would refuse to write the item to the target.
    pub(super) fn item(&self, json: &str) -> Result<Item, String> {
        let item = self.stored_item(json)?;
        if let Some(existing) = &self.existing {
            let target = self.target.escape_debug();
            let misfit =
                |problem| format!("it does not fit the existing table {target}: {problem}");
            existing.check_indexes(&item).map_err(misfit)?;
        }
        Ok(item)
    }

    /// Fails if the file's table can't have the item. A global index may have come after it, and
    /// only leaves out what does not fit.
    fn stored_item(&self, json: &str) -> Result<Item, String> {
        let item = Item::parse_typed(json)?;
        self.schema.check(&item)?;
        Ok(item)
    }

    /// Names an item by its key.
    pub(super) fn name_of(&self, json: &str) -> String {
        let keys = self.schema.keys.iter().filter_map(|(name, _)| {
            let value = json::member(json, name)?;
            let value = format!("{value:.MAX_SHOWN_CHARACTERS$}").replace(char::is_control, " ");
            Some(format!("{}:{value}", json::quote(name)))
        });
        let key = keys.collect::<Vec<_>>().join(",");
        format!("table {}, item {{{key}}}", self.name.escape_debug())
    }

    /// Reads all items. The target already has the first `written_rows`, so its indexes need not
    /// accept them.
    pub(super) fn check(
        &self,
        database: &Connection,
        written_rows: u64,
        skips_invalid: bool,
    ) -> Result<Checked, String> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let now = now.unwrap_or_default().as_secs();
        let mut warnings = Vec::new();
        let mut valid = 0_u64;
        let mut invalid = 0;
        let mut expired = 0;
        self.visit(database, |json| {
            let item = if valid + invalid < written_rows {
                self.stored_item(json)
            } else {
                self.item(json)
            };
            match item {
                Ok(item) => {
                    valid += 1;
                    expired += u64::from(self.has_expired(&item, now));
                }
                Err(problem) if skips_invalid => {
                    invalid += 1;
                    if invalid <= MAX_NAMED_ITEMS {
                        let problem = problem.replace(char::is_control, " ");
                        warnings.push(format!("{} is left out: {problem}", self.name_of(json)));
                    }
                }
                Err(problem) => {
                    return Err(format!(
                        "{}: {problem}. DynamoDB would refuse this item. To go on without such \
                         items, add --skip-invalid-items",
                        self.name_of(json)
                    ));
                }
            }
            Ok(())
        })?;
        let name = self.name.escape_debug();
        if invalid > MAX_NAMED_ITEMS {
            warnings.push(format!("table {name}: {invalid} items are left out in all"));
        }
        if let Some(attribute) = self.definition.expiry.as_ref().filter(|_| expired > 0) {
            warnings.push(format!(
                "table {name}: TTL will delete {expired} of its {valid} items, because their \
                 time in {} has passed",
                json::quote(attribute)
            ));
        }
        Ok(Checked {
            rows: valid + invalid,
            warnings,
        })
    }

    fn has_expired(&self, item: &Item, now: u64) -> bool {
        let expiry = || {
            let value = json::member(&item.json, self.definition.expiry.as_ref()?)?;
            let (Kind::N, content) = item::typed(value)? else {
                return None;
            };
            model::features::expiry_of(&json::string(content)?.parse().ok()?, now)
        };
        expiry().is_some_and(|it| it <= now)
    }
}
