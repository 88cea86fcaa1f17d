//! `backup delete BACKUP [--yes]`

use serde_json::json;

use super::{call, catalog};
use crate::commands::Context;
use crate::commands::confirm::confirm;
use crate::failure::Failure;
use crate::output;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// An ARN, or a unique name. A name stands for all tables of its `backup create`
    backup: String,
    /// Don't ask for confirmation. The command only asks on a terminal
    #[arg(long)]
    yes: bool,
}

/// Also cancels a backup that is being created, or removes a history that has ended.
pub(super) async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let backups = catalog::with_name(context, &args.backup, &[]).await?;
    let backups = catalog::named(&backups, &args.backup, &[])?;
    let tables: Vec<_> = backups.iter().map(|it| it.table.as_str()).collect();
    let question = format!("Delete backup {} of {}?", args.backup, tables.join(", "));
    if !args.yes && !confirm(&question)? {
        return Err(Failure::new("not confirmed: nothing was deleted"));
    }
    for backup in &backups {
        call(context, "DeleteBackup", &json!({ "BackupArn": backup.arn })).await?;
        if context.json() {
            output::print(&json!({ "arn": backup.arn, "deleted": true }).to_string())?;
        }
    }
    Ok(())
}
