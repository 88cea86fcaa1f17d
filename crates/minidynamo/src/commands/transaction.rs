//! `transaction ID [--decide commit|cancel]`

use serde_json::{Value, json};

use super::Context;
use crate::failure::Failure;
use crate::output;

const ADVICE: &str = "\
It waits for you. Use `--decide cancel` if the ledger says pending and ZooKeeper was not restored.
Otherwise use `--decide commit` only if the shards that have forgotten it had its writes.";

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The transaction's id, from status
    id: String,
    /// Decide it. A decision that contradicts a shard is refused
    #[arg(long, value_name = "DECISION")]
    decide: Option<Decision>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Decision {
    Commit,
    Cancel,
}

/// With a decision, it returns once all shards have applied that.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let (id, commit) = (&args.id, args.decide.map(|it| it == Decision::Commit));
    let found = context.client.transaction(id, commit).await?;
    if let Some(commit) = commit {
        let decision = if commit { "committed" } else { "cancelled" };
        return output::print(&if context.json() {
            json!({"transaction": id, "decision": decision}).to_string()
        } else {
            format!("transaction {id} is {decision} on all shards")
        });
    }
    if context.json() {
        let shards = found.shards.iter().map(|it| {
            let keys: Value = it
                .keys
                .iter()
                .filter_map(|key| key.parse::<Value>().ok())
                .collect();
            json!({"table": it.table, "shard": it.shard, "state": it.state, "keys": keys})
        });
        let shards: Value = shards.collect();
        let all = json!({"transaction": id, "ledger": found.ledger, "needs_operator": found.needs_operator, "shards": shards});
        return output::print(&all.to_string());
    }
    let mut lines = vec![format!("ledger: {}", found.ledger)];
    for it in &found.shards {
        lines.push(format!(
            "table {}, shard {}: {}",
            it.table, it.shard, it.state
        ));
        lines.extend(it.keys.iter().map(|key| format!("  {key}")));
    }
    let otherwise = "The routers work on it, and need no decision now.";
    lines.push(
        if found.needs_operator {
            ADVICE
        } else {
            otherwise
        }
        .to_owned(),
    );
    output::print(&lines.join("\n"))
}
