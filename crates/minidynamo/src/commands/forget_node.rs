//! `forget-node NODE`

use super::Context;
use super::node::id_of_dead;
use crate::failure::Failure;
use crate::output;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Id or address of the node, from list-nodes
    pub node: String,
}

/// Forgets the node and prints the consequences. There is no confirmation, because the router
/// refuses to forget a live node.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let node = id_of_dead(&args.node, context).await?;
    let forgotten = context.client.forget_node(&node).await?;
    output::print(&if context.json() {
        output::json::forgotten(&node, &forgotten)
    } else {
        output::nodes::forgotten(&node, &forgotten)
    })
}
