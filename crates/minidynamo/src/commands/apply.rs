//! `apply TABLE PATH…`: the writer takes each line from its old image to its new one.

use std::path::PathBuf;

use super::Context;
use super::writer::Verb;
use super::writer::files::{self, FileOptions};
use crate::failure::Failure;

const EXAMPLES: &str = "\
Examples:
  minidynamo apply products good.jsonl --from-table products
  minidynamo apply copy ./AWSDynamoDB/01772375403120-7be1c0d4 ./AWSDynamoDB/01772461803120-0d41be7c --from-table orders

An item gets its new image only while it equals its old image. With --attribute, only that attribute \
is compared and written. Any other item is a conflict: it stays, its line goes to a file, and the exit \
code is 4. The periods of several exports must follow each other without a gap, and an item that equals \
any of its images in them gets the last one. If the command is interrupted, run it again: a journal on this computer has the lines that are finished. \
If the item of such a line is as before, the line is held back: it goes to a file, and the exit code is 4.";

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
    files::run(
        Verb::Apply,
        &args.table,
        &args.paths,
        &args.options,
        context,
    )
    .await
}
