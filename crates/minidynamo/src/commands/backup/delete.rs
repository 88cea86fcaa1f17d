//! `backup delete BACKUP|--expired|--deleted-table NAME|--path PATH [--yes]`

use serde_json::json;

use super::{catalog, delete_path, deleted_tables, distinct};
use crate::commands::Context;
use crate::commands::call::{Call, Operation};
use crate::commands::confirm::{Loss, Question};
use crate::failure::Failure;
use crate::output;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// An ARN, or a unique name. A name stands for all tables of its `backup create`
    #[arg(required_unless_present_any = ["expired", "deleted_table", "path"])]
    backup: Option<String>,
    /// Take all expired backups of this cluster's deleted tables, also their last ones
    #[arg(long, conflicts_with = "backup")]
    expired: bool,
    /// Take all backups and histories of this cluster's deleted tables with this name
    #[arg(long, value_name = "NAME", conflicts_with_all = ["backup", "expired", "path"])]
    deleted_table: Option<String>,
    /// Take the backup, history or catalogue with this PATH in `backup key list`
    #[arg(long, conflicts_with_all = ["backup", "expired"], value_parser = checked_path)]
    path: Option<String>,
    /// Don't ask for confirmation. Without a terminal, --expired and --deleted-table require it
    #[arg(long, short)]
    yes: bool,
}

fn checked_path(path: &str) -> Result<String, &'static str> {
    path.parse::<::backup::Holder>().map(|_| path.to_owned())
}

/// Also cancels a backup that is being created, or removes a history that has ended.
pub(super) async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    if let Some(path) = &args.path {
        return delete_path::run(path, args.yes, context).await;
    }
    let (backups, what) = if let Some(name) = &args.backup {
        let found = catalog::with_name(context, name, &[]).await?;
        let named = catalog::named(&found, name, &[])?;
        (
            named.into_iter().cloned().collect(),
            format!("backup {name}"),
        )
    } else if let Some(table) = &args.deleted_table {
        (
            deleted_tables::with_name(context, table).await?,
            "all backups and histories".to_owned(),
        )
    } else {
        (
            deleted_tables::expired(context).await?,
            "the expired backups".to_owned(),
        )
    };
    if backups.is_empty() {
        output::remark(if args.expired {
            "no deleted table has an expired backup"
        } else {
            "no deleted table with this name has a backup or a history"
        });
        return Ok(());
    }
    let tables: Vec<_> = backups.iter().map(|it| it.table.clone()).collect();
    let question = format!("Delete {what} of {}?", distinct(&tables).join(", "));
    let loss = if args.backup.is_none() {
        Loss::Unnamed
    } else {
        Loss::Named
    };
    Question::new(loss, &question, "nothing was deleted").confirm(args.yes)?;
    for backup in &backups {
        Call::admin(context, Operation::DeleteBackup, &backup.request()).await?;
        if context.json() {
            output::print(&json!({ "arn": backup.arn, "deleted": true }).to_string())?;
        } else if loss == Loss::Unnamed {
            output::print(&format!("deleted {}", backup.label()))?;
        }
    }
    Ok(())
}
