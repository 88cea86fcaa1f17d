//! `free-name TABLE`

use serde_json::json;

use super::Context;
use crate::failure::Failure;
use crate::output;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// A name that status shows as held
    pub table: String,
}

/// There is no confirmation, because the lost table keeps its data.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let name = &args.table;
    let freed = context.client.free_name(name).await?;
    output::print(&if context.json() {
        json!({"name": name, "table_ids": freed.table_ids}).to_string()
    } else {
        format!("the name {name} is free\n")
    })
}
