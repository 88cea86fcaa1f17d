//! `backup list [--table NAME] [--newest N]`

use serde_json::json;

use super::catalog::{self, Status};
use super::delays::Delays;
use crate::commands::{Context, pages};
use crate::failure::Failure;
use crate::output;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Only those of the table with this name
    #[arg(long, value_name = "NAME")]
    table: Option<String>,
    /// Only so many of each table's newest backups, and the histories
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    newest: Option<u32>,
}

/// Prints what the store has of all clusters.
pub(super) async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let mut backups = match (args.table.as_slice(), args.newest) {
        (tables, Some(count)) => catalog::newest(context, tables, count).await?,
        (tables, None) => catalog::stored(context, tables, json!({ "BackupType": "ALL" })).await?,
    };
    let mut tables = pages::table_names(&context.client).await?;
    tables.retain(|name| args.table.as_ref().is_none_or(|wanted| wanted == name));
    let cluster = context.client.backup_cluster().await?;
    backups.extend(catalog::written(context, &cluster, &tables).await?);
    if context.json() {
        return output::print(&output::backups::json(&backups));
    }
    // A history also looks unfinished to a router that can't read the store.
    let unfinished = backups.iter().filter(|it| it.status == Status::Creating);
    let unfinished: Vec<_> = unfinished.map(|it| it.table.clone()).collect();
    if !unfinished.is_empty() {
        for reason in Delays::default().news(context, &unfinished).await {
            output::remark(&format!("some are shown as `creating`: {reason}"));
        }
    }
    if backups.is_empty() {
        output::remark("no backups; `minidynamo backup create TABLE` makes one");
    }
    output::print(&output::backups::list(&backups))
}
