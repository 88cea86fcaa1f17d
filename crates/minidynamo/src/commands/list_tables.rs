//! `list-tables`

use std::io::{self, IsTerminal as _};

use super::Context;
use crate::failure::Failure;
use crate::output;

/// Prints all tables, sorted by name. A terminal does not get those that serve an index or an export.
pub async fn run(context: &Context) -> Result<(), Failure> {
    let mut tables = context.client.list_tables().await?;
    if context.json() {
        return output::print(&output::json::tables(&tables));
    }
    if io::stdout().is_terminal() {
        tables
            .tables
            .retain(|table| !output::list::is_hidden(table));
    }
    if tables.tables.is_empty() && tables.outdated.is_empty() {
        output::remark("no tables; `minidynamo create-table NAME` makes one");
        return Ok(());
    }
    output::print(&output::list::tables(&tables))
}
