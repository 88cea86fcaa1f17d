//! `bulk STATEMENT`
//!
//! The command reads the items, evaluates the statement for each, and saves the results as
//! the lines of a plan. The writer then writes them. The plan is saved
//! before the first write. So a later run goes on with the same lines, and never evaluates the
//! statement for an item that has changed through it.

mod ended;
mod ending;
mod own_file;
mod read;
mod results;
mod retry;
mod run;
mod saved;

use std::path::PathBuf;

use dynamodb::json::Json;
use dynamodb::partiql::{BulkStatement, advice};
use serde_json::{Value, json};

use self::ending::abandon;
use self::retry::retry;
use self::run::Run;
use self::saved::Folder;
use super::Context;
use super::attributes::parameter;
use super::writer::next::NextCommand;
use super::writer::{Options, Verb};
use crate::failure::Failure;

const EXAMPLES: &str = "\
Examples:
  minidynamo bulk \"UPDATE orders SET status = 'late' WHERE due < '2026-03' AND status = 'open'\"
  minidynamo bulk 'UPDATE counters SET n = n + 1' --dry-run
  minidynamo bulk \"UPDATE app SET gsi1pk = tenant || '#' || region\"
  minidynamo bulk 'DELETE FROM sessions'
  minidynamo bulk --continue 3f9c2a71d04b0001
  minidynamo bulk --retry-conflicts 3f9c2a71d04b0001

It reads the items, shows what it will write, and asks. Clients can go on writing. An item that they \
change in a way that matters to the statement is a conflict: it stays, and the exit code is 4. The \
command ends with a file that `minidynamo undo` takes. If it is interrupted, run it again: it \
continues with the same items, and changes none twice.";

#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
#[command(group = clap::ArgGroup::new("work").required(true))]
pub struct Args {
    /// An UPDATE or a DELETE in PartiQL, with any condition or none. In SET, `||` joins strings
    #[arg(group = "work")]
    statement: Option<String>,
    /// The value for the statement's next `?`, in DynamoDB's JSON
    #[arg(long = "parameter", value_name = "JSON", requires = "statement", value_parser = parameter)]
    parameters: Vec<Value>,
    /// A new file for the lines that were written [default: TABLE-bulk.jsonl, with a number if that exists]
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Go on although the statement names an attribute that no item has
    #[arg(long)]
    allow_unknown_names: bool,
    /// Also delete or change values that an index has left out. `undo` can't bring them back while that index exists
    #[arg(long)]
    allow_irreversible: bool,
    /// Go on with this plan, and never make a new one. If it has ended, only check its items
    #[arg(long = "continue", value_name = "PLAN", group = "work")]
    continued: Option<String>,
    /// Run this ended plan's statement for only its conflicts, without the uncertain ones
    #[arg(long = "retry-conflicts", value_name = "PLAN", group = "work")]
    retried: Option<String>,
    /// End this unfinished plan, and save the lines that it has written
    #[arg(
        long = "abandon",
        value_name = "PLAN",
        group = "work",
        conflicts_with = "dry_run"
    )]
    abandoned: Option<String>,
    /// Abandon the statement's unfinished plan, and evaluate it anew
    #[arg(long, requires = "statement")]
    again: bool,
    #[command(flatten)]
    options: Options,
}

impl Args {
    /// The command that gives a plan to this flag.
    fn command_for(&self, flag: &str, id: &str, context: &Context) -> NextCommand {
        let mut command = NextCommand::new(Verb::Bulk, context)
            .with_value(flag, Some(id))
            .with_value("--rate", self.options.rate);
        if self.allow_irreversible {
            command = command.with("--allow-irreversible");
        }
        if self.options.yes {
            command = command.with("--yes");
        }
        command
    }
}

/// Shows the plan on standard error, and prints the result.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    if let Some(id) = &args.abandoned {
        return abandon(id, args, context);
    }
    if let Some(id) = &args.retried {
        return retry(id, args, context).await;
    }
    if let Some(id) = &args.continued {
        let (folder, record) = Folder::find(id)?;
        let run = Run::new(&record.request, args, context).await?;
        return run.go_on(&folder, record).await;
    }
    let mut request = json!({ "Statement": args.statement.as_deref().unwrap_or_default().trim() });
    if !args.parameters.is_empty() {
        request["Parameters"] = args.parameters.clone().into();
    }
    let run = Run::new(&request, args, context).await?;
    let identity = json!([run.target.id, run.statement.spelling(), args.parameters]);
    let folder = Folder::of(&identity, args.options.dry_run)?;
    let record = folder.as_ref().map(Folder::record).transpose()?.flatten();
    match (&folder, record.filter(|it| it.ending.is_none())) {
        (Some(folder), Some(record)) if !args.again => run.go_on(folder, record).await,
        (Some(folder), unfinished) if !args.options.dry_run => {
            run.begin(folder, request, unfinished).await
        }
        _ => run.try_out().await,
    }
}

fn parse(request: &Value) -> Result<BulkStatement, Failure> {
    let text = request["Statement"].as_str().unwrap_or_default();
    let body = request.to_string();
    let request = Json::parse(body.as_bytes()).map_err(|error| Failure::usage(error.message))?;
    BulkStatement::parse(&request).map_err(|error| {
        let failure = Failure::usage(error.message);
        let start = BulkStatement::error_place(&request).map(|place| place.start);
        let advice = start.and_then(|start| advice::for_unquoted_name(text, start));
        match (advice.or_else(|| advice::for_quotes(text)), start) {
            (Some(advice), _) => failure.with_advice(&advice),
            (None, Some(start)) => failure.with_advice(&format!("see character {}", start + 1)),
            (None, None) => failure,
        }
    })
}
