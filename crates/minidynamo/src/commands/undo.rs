//! `undo TABLE PATH…`: the writer takes each line from its new image to its old one.

use std::path::PathBuf;

use super::Context;
use super::writer::Verb;
use super::writer::files::{self, FileOptions};
use crate::failure::Failure;

const EXAMPLES: &str = "\
Examples:
  minidynamo undo products bad.jsonl --attribute price --dry-run
  minidynamo undo products bad.jsonl --attribute price
  minidynamo undo orders bad.jsonl --whole-items
  minidynamo undo orders orders-conflicts.jsonl --overwrite
  minidynamo undo orders ./AWSDynamoDB/01772375403120-7be1c0d4 --from-table orders --whole-items

If the lines differ in more than one path, it lists the paths, and needs --attribute, --all-attributes \
or --whole-items. Inserts count as one path, and so do deletes.

An item gets its old image back only while it equals its new image. With --attribute, only that \
attribute is compared and written. An item that has changed again is a conflict: it stays, its line \
goes to a file, and the exit code is 4. Clients can go on writing. If the command is interrupted, run \
it again: a journal on this computer has the lines that are finished. If the item of such a line is as \
before, the line is held back: it goes to a file, and the exit code is 4.";

#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Name of the table
    table: String,
    /// A file from `minidynamo changes` or `bulk`, - for standard input, or the directories of incremental exports, in any order
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<PathBuf>,
    #[command(flatten)]
    options: FileOptions,
}

/// Shows the plan on standard error, and prints the result.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    files::run(Verb::Undo, &args.table, &args.paths, &args.options, context).await
}
