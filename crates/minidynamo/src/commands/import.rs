//! `import [TABLE] [PATH…]`
//!
//! A thread reads the input with the crate `transfer`, and packs the items into batches. The
//! command's task prepares the tables, and writes several batches at once.

mod batches;
pub(crate) mod csv;
mod dynamodb_local;
mod large;
mod left_out;
mod local_only;
mod losses;
mod mappings;
mod pipeline;
mod repeats;
mod seed;
mod tables;
pub(crate) mod upload;
mod write;

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use client::Reason;
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::json;
use transfer::{Input, Options, Parameters};

pub(crate) use self::dynamodb_local::copy_dynamodb_local;
use self::losses::Losses;
use self::pipeline::{Import, Refusal};
pub use self::seed::InterruptedSeed;
pub(crate) use self::seed::Seed;
use self::write::Existing;
use super::Context;
use crate::failure::Failure;
use crate::output;

const EXAMPLES: &str = "\
Examples:
  minidynamo import people < people.json
  minidynamo import people scan-1.json scan-2.json.gz
  minidynamo import ./backup                  all tables of a directory, under their own names
  minidynamo import books books.csv --format csv --types isbn:S
  minidynamo import ./template.yaml --parameter Stage=test
  minidynamo import ./shared-local-instance.db
  minidynamo import people --skip 20000 < people.json

It reads what `export` writes, DynamoDB's exports to S3, dynamodump's directories, the output of scans \
and queries, batch-write files, NoSQL Workbench models, the file of DynamoDB Local, and arrays or lines of JSON with or without \
types. Files may be gzipped. A missing table is created if the input defines it. It stops at an item \
that the table has with other content, unless you add --overwrite or --keep-existing. It \
refuses a key that the input has twice with different content, unless you add --accept-loss. If the import \
fails, the error has the option that continues it.

Templates of CloudFormation, SAM, CDK and Serverless give their tables and triggers. So does a
plan of Terraform, as `terraform show -json` prints it.";

#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct Args {
    /// Name of the table. It replaces the name in the input, or selects one of several. An
    /// argument with a `/` is the first PATH
    #[arg(default_value = "", hide_default_value = true)]
    pub table: String,
    /// Files and directories [default: standard input]
    #[arg(value_name = "PATH")]
    pub paths: Vec<PathBuf>,
    /// Ignore this many lines at the beginning, because they are imported already
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub skip: usize,
    /// What the files contain: json or csv
    #[arg(long, default_value = "json", hide_possible_values = true)]
    pub format: Format,
    #[command(flatten)]
    pub csv: csv::Flags,
    /// Value of a parameter or variable in a template. May be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    pub parameter: Vec<String>,
    /// Accept an input that has a key twice, other keys than the table, or an unfinished scan. The
    /// last item of each key stays
    #[arg(long)]
    pub accept_loss: bool,
    /// In a file of DynamoDB Local, leave out the items that DynamoDB would refuse, and name them.
    /// Of several with one key, keep the last
    #[arg(long)]
    pub skip_invalid_items: bool,
    /// Replace an item that the table has with other content
    #[arg(long)]
    pub overwrite: bool,
    /// Leave an item that the table has with other content, and go on
    #[arg(long, conflicts_with = "overwrite")]
    pub keep_existing: bool,
    /// Only check the input: create and write nothing
    #[arg(long)]
    pub dry_run: bool,
}

/// What the files contain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// Any form of JSON
    Json,
    /// Rows with commas, semicolons or tabs
    Csv,
}

fn parameters(pairs: &[String]) -> Result<Parameters, Failure> {
    let parse = |pair: &String| match pair.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err(Failure::usage(format!(
            "--parameter needs NAME=VALUE, not `{}`",
            pair.escape_debug()
        ))),
    };
    pairs.iter().map(parse).collect()
}

impl Args {
    fn existing(&self) -> Existing {
        if self.overwrite {
            Existing::Overwrite
        } else if self.keep_existing {
            Existing::Keep
        } else {
            Existing::Refuse
        }
    }

    fn into_options(mut self) -> Result<(Vec<PathBuf>, Options), Failure> {
        if self.table.contains('/') || matches!(self.table.as_str(), "." | ".." | "-") {
            self.paths.insert(0, std::mem::take(&mut self.table).into());
        }
        let is_typed_in = self.paths.is_empty() && std::io::stdin().is_terminal();
        if is_typed_in && self.table.is_empty() {
            return Err(Failure::usage("give a file or a folder to import"));
        }
        if is_typed_in && Path::new(&self.table).exists() {
            let name = self.table;
            return Err(Failure::usage(format!(
                "`{name}` is taken for a table: write ./{name} to import the file or folder"
            )));
        }
        if is_typed_in {
            output::remark(
                "reading items from the terminal until Ctrl-D; to read a file: minidynamo import TABLE FILE",
            );
        }
        let format = self.csv.into_format(self.format)?;
        let options = Options {
            table: Some(self.table).filter(|name| !name.is_empty()),
            names_from_files: false,
            format,
            skip: self.skip as u64,
            parameters: parameters(&self.parameter)?,
            skips_invalid_items: self.skip_invalid_items,
        };
        Ok((self.paths, options))
    }
}

/// Writes the items, and tells their number on standard error. JSON output has it too.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let is_dry = args.dry_run;
    let losses = Losses::of_command(args.accept_loss);
    let existing = args.existing();
    let (paths, mut options) = args.into_options()?;
    let input = Input::find(&paths).map_err(|error| Failure::usage(error.message))?;
    let mut import = Import::new(&context.client, is_dry);
    import.throttle = context.throttle.clone();
    import.existing = existing;
    import.losses = losses;
    import.continue_after_skipped(&mut options);
    let input = csv::choose_types(context, input, &mut options).await?;
    let (bar, bytes_read) = (progress_bar(input.bytes()), input.bytes_read());
    let show = |items: usize| {
        bar.set_position(bytes_read.load(Ordering::Relaxed));
        bar.set_message(count(items));
    };
    let result = import.run(input, options, &show).await;
    bar.finish_and_clear();
    // A run that continues does not look at the written items again.
    if result.is_ok() || import.items() > 0 {
        for warning in &import.warnings {
            output::remark(&format!("warning: {warning}"));
        }
    }
    if let Err(failure) = result {
        let advice = advice(&failure, &import, is_dry);
        return Err(failure.with_advice(&advice));
    }
    for (name, table) in &import.tables {
        let items = table.items;
        let (remark, document) = if is_dry {
            let document = json!({ "table": name, "imported": 0, "skipped": 0, "checked": items });
            let remark = format!("checked {} for {name}, and wrote nothing", count(items));
            (remark, document.to_string())
        } else {
            let mut remark = format!("imported {} into {name}", count(items));
            if table.skipped > 0 {
                let skipped = count(table.skipped);
                remark = format!("{remark}, and skipped {skipped} whose key it already had");
            }
            (remark, output::json::imported(name, items, table.skipped))
        };
        output::remark(&remark);
        if context.json() {
            output::print(&document)?;
        }
    }
    for mappings::Created {
        uuid,
        table,
        function,
    } in &import.created_triggers
    {
        output::remark(&format!(
            "created the trigger {uuid} from {table} to {function}"
        ));
    }
    if import.tables.is_empty() {
        output::remark("imported 0 items");
    }
    Ok(())
}

fn advice(failure: &Failure, import: &Import<'_>, is_dry: bool) -> String {
    let is_missing = failure.reason == Reason::TableNotFound.as_str();
    let remedy = match import.missing.as_ref().filter(|_| is_missing) {
        Some(table) if Path::new(table).exists() => {
            format!(
                "write ./{table} to import that file or folder, or create the table {table} first"
            )
        }
        Some(table) => format!("create the table {table} first"),
        None => import.remedy.unwrap_or("remove the cause").to_owned(),
    };
    let (items, skip) = (count(import.items()), import.done);
    if import.refusal == Some(Refusal::Loss) && (is_dry || import.items() == 0) {
        "no item was imported".to_owned()
    } else if import.refusal == Some(Refusal::Loss) {
        format!("imported {items} before that, which stay")
    } else if is_dry {
        format!("{remedy}; nothing was written")
    } else if import.refusal == Some(Refusal::Invalid)
        && import.created.is_empty()
        && import.items() == 0
    {
        "nothing was created".to_owned()
    } else if is_missing && import.items() == 0 {
        remedy
    } else {
        format!("imported {items} before that; {remedy}, then continue with --skip {skip}")
    }
}

fn count(items: usize) -> String {
    format!("{items} item{}", if items == 1 { "" } else { "s" })
}

/// It is hidden unless standard error is a terminal.
fn progress_bar(bytes: Option<u64>) -> ProgressBar {
    let (bar, template) = match bytes {
        Some(bytes) => (ProgressBar::new(bytes), "{wide_bar} {percent}%, {msg}"),
        None => (ProgressBar::no_length(), "{spinner} {bytes}, {msg}"),
    };
    let style = ProgressStyle::with_template(template);
    bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()))
}
