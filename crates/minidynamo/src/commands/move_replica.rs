//! `move-replica TABLE SHARD --from NODE --to NODE`

use serde_json::json;

use super::Context;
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
    /// Id or address of the node that gets it
    #[arg(long, value_name = "NODE")]
    pub to: String,
}

/// Returns once the move is recorded.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let Args {
        table,
        shard,
        from,
        to,
    } = args;
    let from = &id_of(from, context).await?;
    let to = &id_of(to, context).await?;
    context.client.move_replica(table, *shard, from, to).await?;
    output::print(&if context.json() {
        json!({"table": table, "shard": shard, "from": from, "to": to}).to_string()
    } else {
        format!("the replica is moving to data node {to}: see describe-table\n")
    })
}
