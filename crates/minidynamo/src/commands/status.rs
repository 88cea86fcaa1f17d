//! `status [--check]`

use super::{Columns, Context};
use crate::failure::Failure;
use crate::output;

#[derive(Debug, Default, clap::Args)]
pub struct Args {
    /// Exit with 1 if a shard can't serve, or a transaction waits for an operator
    #[arg(long)]
    pub check: bool,
    /// The columns to print.
    #[command(flatten)]
    pub columns: Columns,
}

/// Prints routers, data nodes, and shards without leader or quorum. Only with `--check` the command
/// fails if there are problems.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let status = context.client.status().await?;
    output::print(&if context.json() {
        output::json::status(&status)
    } else {
        output::status::cluster(&status, args.columns.wide)
    })?;
    match status.problems.len() {
        many @ 1.. if args.check => Err(Failure::new(format!(
            "{many} of {} shards can't serve",
            status.shards
        ))),
        _ if args.check && !status.undecidable_transactions.is_empty() => {
            Err(Failure::new("a transaction waits for your decision"))
        }
        _ => Ok(()),
    }
}
