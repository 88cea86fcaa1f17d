//! How a request names its table.

use api::Error;
use items::KeySchema;

use crate::directory::TableEntry;

/// A table as a caller knows it. If the table of this name has other key attributes by now, the
/// request is refused.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TableRef<'a> {
    pub(crate) name: &'a str,
    pub(crate) schema: &'a KeySchema,
}

impl TableRef<'_> {
    pub(crate) fn check(&self, found: &TableEntry) -> Result<(), Error> {
        if found.value.is_index() {
            let message = format!("{} holds an index: read it through its table", self.name);
            return Err(Error::invalid("table", message));
        }
        if found.value.settings.schema == *self.schema {
            return Ok(());
        }
        Err(other_schema(self.name))
    }
}

/// The error for plain values in a table with other key attributes.
fn other_schema(table: &str) -> Error {
    let message = format!(
        "table {table} has items with attributes, not plain values: use DynamoDB's protocol, or \
         create another table"
    );
    Error::invalid("table", message).with("table", table)
}
