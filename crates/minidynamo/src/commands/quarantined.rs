//! The deprecated commands `list-quarantined`, `keep-quarantined` and `drop-quarantined`.
#![allow(deprecated)]

use super::Context;
use crate::failure::Failure;
use crate::output;

#[derive(Debug, clap::Args)]
pub struct KeepArgs {
    /// Id of the table, as list-quarantined shows it
    pub table_id: String,
    /// Fail unless the table gets this name
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
}

#[derive(Debug, clap::Args)]
pub struct DropArgs {
    /// Id of the table, as list-quarantined shows it
    pub table_id: String,
    /// Is refused: a table can only be deleted on all its nodes
    #[arg(long, value_name = "NODE")]
    pub node: Option<String>,
}

/// Prints the tables whose replicas are in quarantine.
pub async fn list(context: &Context) -> Result<(), Failure> {
    let found = context.client.list_quarantined().await?;
    if context.json() {
        return output::print(&output::quarantined::list_json(&found));
    }
    if !found.silent.is_empty() {
        let silent = found.silent.join(", ");
        output::remark(&format!("these data nodes don't answer: {silent}"));
    }
    if found.tables.is_empty() {
        output::remark("nothing is quarantined");
        return Ok(());
    }
    output::print(&output::quarantined::list(&found))
}

/// Prints the table once it is listed again.
pub async fn keep(args: &KeepArgs, context: &Context) -> Result<(), Failure> {
    let name = args.name.as_deref();
    let table = context
        .client
        .keep_quarantined(&args.table_id, name)
        .await?;
    output::print(&if context.json() {
        output::json::table(&table)
    } else {
        output::describe::headline(&table)
    })
}

/// Deletes the table, and prints the nodes that had it.
pub async fn discard(args: &DropArgs, context: &Context) -> Result<(), Failure> {
    let (id, node) = (&args.table_id, args.node.as_deref());
    let dropped = context.client.drop_quarantined(id, node).await?;
    output::print(&if context.json() {
        output::quarantined::dropped_json(id, &dropped)
    } else {
        let nodes = dropped.destroyed.join(", ");
        format!("the quarantined replicas of table {id} are destroyed on data node {nodes}\n")
    })
}
