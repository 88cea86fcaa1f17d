//! `drain-node NODE`

use super::Context;
use super::node::id_of;
use crate::failure::Failure;
use crate::output;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Id or address of the node, from list-nodes
    pub node: String,
    /// Stop moving its replicas away, and let it get new ones again
    #[arg(long)]
    pub undo: bool,
}

/// Starts or ends draining the node, and prints how many replicas it has.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let node = id_of(&args.node, context).await?;
    let drained = context.client.drain_node(&node, args.undo).await?;
    output::print(&if context.json() {
        output::json::drained(&node, !args.undo, drained.replicas)
    } else {
        output::nodes::drained(&node, !args.undo, drained.replicas)
    })
}
