//! `recover-shard TABLE SHARD --from NODE [--accept-wrong-content] [--yes]`

use serde_json::json;

use super::Context;
use super::confirm::confirm;
use super::node::id_of;
use crate::failure::Failure;
use crate::{number, output};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Name of the table
    pub table: String,
    /// Number of the shard, from describe-table
    #[arg(value_parser = number::any::<u32>)]
    pub shard: u32,
    /// Id or address of the node that has the replica, from list-nodes
    #[arg(long, value_name = "NODE")]
    pub from: String,
    /// Also recover from a replica with wrong content. Any of its items may be missing or wrong
    #[arg(long)]
    pub accept_wrong_content: bool,
    /// Don't ask for confirmation. The command only asks on a terminal
    #[arg(long)]
    pub yes: bool,
}

/// Returns once the new shard serves.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let Args {
        table,
        shard,
        from,
        accept_wrong_content,
        yes,
    } = args;
    let from_node = id_of(from, context).await?;
    if !yes
        && !confirm("Writes that this replica lacks will be lost. Are the others gone for good?")?
    {
        return Err(Failure::new("not confirmed: nothing was changed"));
    }
    let request = api::v1::RecoverShardRequest {
        table: table.clone(),
        shard: *shard,
        from_node,
        accept_wrong_content: *accept_wrong_content,
    };
    let new = context.client.recover_shard_with(request).await?;
    output::print(&if context.json() {
        json!({"table": table, "shard": new.shard, "items": new.items}).to_string()
    } else {
        format!(
            "shard {shard} is now shard {}, and serves {}\n\
             It begins with one replica: status shows when it has the others.\n",
            new.shard,
            output::units::count(new.items, "item")
        )
    })
}
