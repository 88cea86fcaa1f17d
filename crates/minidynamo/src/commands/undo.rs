//! `undo TABLE PATH`
//!
//! The first pass checks the whole input, and copies it to a private temporary file. The second pass
//! calls `ReplaceItem` for each line of that copy. So the command writes exactly what it has checked,
//! and holds only the items of its running calls.

mod check;
mod conflicts;
mod plan;
mod target;
#[cfg(test)]
mod tests;
mod write;

use std::io::{self, IsTerminal as _};
use std::path::PathBuf;

use client::Reason;
use serde_json::json;

use self::conflicts::Conflicts;
use self::plan::Plan;
use self::target::Target;
use self::write::{Tally, Writer};
use super::Context;
use super::changes::interruption;
use super::confirm::confirm;
use crate::failure::Failure;
use crate::output::units::count;
use crate::{number, output};

const EXAMPLES: &str = "\
Examples:
  minidynamo undo orders bad.jsonl --dry-run
  minidynamo undo orders bad.jsonl
  minidynamo undo orders orders-conflicts.jsonl --overwrite
  minidynamo undo orders ./AWSDynamoDB/01772375403120-7be1c0d4 --from-table orders

An item gets its old image back only while it equals its new image. An item that has changed again \
is a conflict: it stays, its line goes to a file, and the exit code is 4. Clients can go on writing. \
If the command is interrupted, run it again.";

#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Name of the table
    table: String,
    /// A file from `minidynamo changes`, - for standard input, or the directory of an incremental export
    path: PathBuf,
    /// Only say what would happen to the table as it is now
    #[arg(long)]
    dry_run: bool,
    /// Don't ask. Required without a terminal
    #[arg(long, short)]
    yes: bool,
    /// Also undo the items that have changed again. They lose their later writes
    #[arg(long)]
    overwrite: bool,
    /// Accept the changes of another table with this name
    #[arg(long, value_name = "NAME")]
    from_table: Option<String>,
    /// A new file for the lines that were not undone [default: TABLE-conflicts.jsonl, with a number if that exists]
    #[arg(long, value_name = "FILE")]
    conflicts: Option<PathBuf>,
    /// Undo at most this many items a second [default: no limit]
    #[arg(long, value_name = "N", value_parser = number::within::<u32>(1..=1_000_000))]
    rate: Option<u32>,
}

/// Shows the plan on standard error, and prints the result.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let target = Target::describe(context, &args.table).await?;
    let mut conflicts = Conflicts::prepare(&args.table, args.conflicts.as_deref(), args.dry_run)?;
    let plan = Plan::read(&args.path, &target, args.from_table.as_deref());
    let plan = plan.map_err(|failure| failure.with_advice("nothing was written"))?;
    let must_ask = !args.yes && !args.dry_run && plan.counts.total() > 0;
    if !context.json() || (must_ask && has_terminal()) {
        output::remark(&plan.summary(&args.table));
    }
    if must_ask {
        ask(args)?;
    }
    let interrupted = interruption()?;
    let writer = Writer {
        context,
        args,
        table_id: &target.id,
    };
    let mut tally = Tally::default();
    let written = tokio::select! {
        written = writer.run(&plan, &mut tally, &mut conflicts) => written,
        failure = interrupted => Err(failure),
    };
    written.map_err(|failure| {
        let done = tally.describe(args.dry_run);
        failure.with_advice(&format!(
            "so far: {done}; it is safe to run the command again"
        ))
    })?;
    let file = conflicts.finish()?;
    if context.json() {
        let document = json!({
            "table": args.table,
            "dry_run": args.dry_run,
            "changes": plan.counts,
            "expired": plan.expired,
            "undone": tally.undone,
            "done_already": tally.done_already,
            "conflicts": tally.conflicts,
            "refused": tally.refused,
            "refusals": tally.refusals,
            "conflicts_file": file,
        });
        output::print(&document.to_string())?;
    } else {
        for refusal in &tally.refusals {
            output::remark(&format!("refused {refusal}"));
        }
        output::print(&format!(
            "table {}: {}",
            args.table,
            tally.describe(args.dry_run)
        ))?;
    }
    verdict(&tally, file.as_deref(), args.dry_run)
}

fn has_terminal() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

fn ask(args: &Args) -> Result<(), Failure> {
    if !has_terminal() {
        return Err(Failure::usage(
            "nothing was written, because there is no terminal to ask: add --yes or --dry-run",
        ));
    }
    let question = if args.overwrite {
        "Undo these changes, and all later writes to these items?"
    } else {
        "Undo these changes?"
    };
    if confirm(question)? {
        Ok(())
    } else {
        Err(Failure::new("nothing was written"))
    }
}

/// Fails if items remain. `file` has their lines.
fn verdict(tally: &Tally, file: Option<&str>, is_dry: bool) -> Result<(), Failure> {
    if tally.refused > 0 {
        let items = count(tally.refused, "item");
        let input = file.unwrap_or("them");
        return Err(Failure::new(format!(
            "the cluster refused {items}: remove the cause, then undo {input}"
        )));
    }
    let Some(file) = file.filter(|_| !is_dry) else {
        return Ok(());
    };
    let items = count(tally.conflicts, "item");
    Err(Failure {
        exit: Reason::ConditionFailed.exit_code(),
        reason: Reason::ConditionFailed.as_str(),
        message: format!(
            "left {items} with later writes: see {file}; to discard those writes, undo that file with --overwrite"
        ),
    })
}
