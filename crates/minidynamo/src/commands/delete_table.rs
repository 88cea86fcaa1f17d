//! `delete-table NAME [--yes]`

use super::Context;
use super::confirm::confirm;
use crate::failure::Failure;
use crate::output;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Name of the table
    pub name: String,
    /// Don't ask for confirmation. The command only asks on a terminal
    #[arg(long)]
    pub yes: bool,
}

/// Returns once the table is removed, or at the timeout. In that case the deletion continues, and
/// the error says what it waits for.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    if !args.yes && !confirm(&format!("Delete table {} with all its data?", args.name))? {
        return Err(Failure::new("not confirmed: nothing was deleted"));
    }
    context.client.delete_table(&args.name).await?;
    if context.json() {
        output::print(&output::json::table_deleted(&args.name))?;
    }
    Ok(())
}
