//! `bulk STATEMENT`
//!
//! The command reads the items, evaluates the statement for each, and saves the results as
//! the lines of a plan. The writer then writes them. The plan is saved
//! before the first write. So a later run goes on with the same lines, and never evaluates the
//! statement for an item that has changed through it.

mod ending;
mod own_file;
mod read;
mod results;
mod retry;
mod saved;

use std::path::PathBuf;

use dynamodb::json::Json;
use dynamodb::partiql::{BulkStatement, advice, error_place};
use serde_json::{Value, json};

use self::ending::{abandon, end_early, left_in, repeat_ending, verdict};
use self::own_file::OwnFile;
use self::results::{Extent, Results, Saved};
use self::retry::{Left, retry};
use self::saved::{Folder, Record};
use super::Context;
use super::attributes::parameter;
use super::changes::interruption;
use super::writer::journal::Journal;
use super::writer::new_file::NewFile;
use super::writer::next::NextCommand;
use super::writer::plan::{Plan, unusable_copy};
use super::writer::preview::Preview;
use super::writer::tally::Tally;
use super::writer::target::Target;
use super::writer::write::Writer;
use super::writer::{Options, Verb, not_begun};
use crate::failure::Failure;
use crate::output;
use crate::output::units::count;

const EXAMPLES: &str = "\
Examples:
  minidynamo bulk \"UPDATE orders SET status = 'late' WHERE due < '2026-03' AND status = 'open'\"
  minidynamo bulk 'UPDATE counters SET n = n + 1' --dry-run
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
    /// An UPDATE or a DELETE in PartiQL, with any condition or none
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
    /// Go on with this unfinished plan, and never make a new one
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

/// What the steps of a run share.
struct Run<'a> {
    args: &'a Args,
    context: &'a Context,
    target: Target,
    statement: BulkStatement,
    journal: Journal,
    /// If it is set, a new plan takes only these items.
    left: Option<Left>,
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
        if let Some(ending) = &record.ending {
            return repeat_ending(&record, ending);
        }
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

impl<'a> Run<'a> {
    async fn new(request: &Value, args: &'a Args, context: &'a Context) -> Result<Self, Failure> {
        let statement = parse(request)?;
        let target = Target::describe(context, statement.table().as_str()).await?;
        statement
            .check(&target.schema)
            .map_err(|error| Failure::usage(error.message))?;
        Ok(Self {
            args,
            context,
            target,
            statement,
            journal: Journal::of_user(args.options.dry_run).map_err(not_begun)?,
            left: None,
        })
    }

    /// A dry run of a new plan, which leaves nothing behind.
    async fn try_out(&self) -> Result<(), Failure> {
        NewFile::refuse_existing("--file", self.args.file.as_deref())?;
        let file = tempfile::tempfile().map_err(|error| unusable_copy(&error))?;
        let plan = self.plan(file).await?;
        self.rehearse(&plan).await
    }

    /// Makes a plan, which takes the place of an `unfinished` one.
    async fn begin(
        &self,
        folder: &Folder,
        request: Value,
        unfinished: Option<Record>,
    ) -> Result<(), Failure> {
        let results = self.results(&[])?;
        let mut plan = self.plan(folder.new_lines()?).await?;
        for other in folder.other_unfinished(&self.target.id) {
            let warning = match other {
                Ok(id) => format!(
                    "another statement on this table is unfinished: {} goes on with it",
                    NextCommand::new(Verb::Bulk, self.context)
                        .with("--continue")
                        .with(&id)
                ),
                Err(failure) => format!(
                    "another statement on this table may be unfinished: {}",
                    failure.message
                ),
            };
            plan.preview.warnings.push(warning);
        }
        let writer = self.confirm(&plan).await?;
        if let Some(record) = unfinished {
            let results =
                Results::prepare(&record.table, None, &Options::default(), &record.files)?;
            let text = end_early(folder, record, &self.journal, results, self.context)?.text;
            self.remark(&format!("abandoned the unfinished plan: {text}"));
        }
        let mut record = Record::new(folder.next_id()?, &self.target, request, self.journal.id()?);
        if let Some(left) = &self.left {
            record.uncertain_files.clone_from(&left.uncertain_files);
        }
        folder.save_new(&plan, &record)?;
        self.write(&writer, &plan, results, folder, record).await
    }

    async fn go_on(&self, folder: &Folder, record: Record) -> Result<(), Failure> {
        if let Err(problem) = record.check(&self.target.id, &self.journal.id()?) {
            let command = NextCommand::new(Verb::Bulk, self.context)
                .with("--abandon")
                .with(&record.id);
            return Err(Failure::new(format!(
                "the unfinished plan can't go on, because {problem}: {command} ends it"
            )));
        }
        let preview = Preview::new(Verb::Bulk, &self.target);
        let plan = Plan::open(folder.lines()?, &self.target.schema, preview)?;
        let hint = match self.args.statement {
            Some(_) => ": --again makes a new one",
            None => "",
        };
        self.remark(&format!(
            "continuing the plan from {}, without the lines that it has written{hint}",
            output::units::time(record.planned_millis)
        ));
        if self.args.options.dry_run {
            return self.rehearse(&plan).await;
        }
        let results = self.results(&record.files)?;
        let writer = self.confirm(&plan).await?;
        self.write(&writer, &plan, results, folder, record).await
    }

    fn results(&self, own: &[OwnFile]) -> Result<Results, Failure> {
        let file = self.args.file.as_deref();
        Results::prepare(&self.target.name, file, &self.args.options, own)
    }

    async fn plan(&self, file: std::fs::File) -> Result<Plan, Failure> {
        let plan = read::plan(self, file);
        let plan = plan.await.map_err(not_begun)?;
        if !plan.preview.warnings.is_empty() && !self.args.allow_unknown_names {
            return Err(not_begun(Failure::usage(format!(
                "{}; if you mean that, add --allow-unknown-names",
                plan.preview.warnings.join("; ")
            ))));
        }
        if let Some(problem) = plan.preview.irreversible.problem()
            && !self.args.allow_irreversible
        {
            return Err(not_begun(Failure::usage(format!(
                "{problem}: list such items with `scan --left-out-of INDEX`, and leave them out with WHERE, or add --allow-irreversible"
            ))));
        }
        Ok(plan)
    }

    /// Shows the plan, and asks.
    async fn confirm(&self, plan: &Plan) -> Result<Writer<'_>, Failure> {
        let options = &self.args.options;
        let mut writer = Writer::new(
            self.context,
            Verb::Bulk,
            &self.target,
            options,
            &self.journal,
        );
        writer.statement = Some(&self.statement);
        writer.prepare(plan).await.map_err(not_begun)?;
        options.ask(&plan.preview, "Write these changes?", self.context)?;
        Ok(writer)
    }

    /// The dry run of a plan.
    async fn rehearse(&self, plan: &Plan) -> Result<(), Failure> {
        let options = &self.args.options;
        NewFile::refuse_existing("--conflicts", options.conflicts.as_deref())?;
        let mut conflicts = NewFile::conflicts(&self.target.name, options)?;
        let writer = self.confirm(plan).await?;
        let mut tally = Tally::default();
        let held_back = &mut NewFile::default();
        writer
            .run(plan, interruption()?, &mut tally, &mut conflicts, held_back)
            .await?;
        let saved = Saved {
            conflicts: conflicts.finish()?,
            ..Saved::default()
        };
        self.report(plan, &tally, &saved)?;
        refusal(&tally, "the statement")
    }

    /// Writes the plan that `folder` has, and ends it unless the cluster refuses items.
    async fn write(
        &self,
        writer: &Writer<'_>,
        plan: &Plan,
        results: Results,
        folder: &Folder,
        mut record: Record,
    ) -> Result<(), Failure> {
        let mut tally = Tally::default();
        let interrupted = interruption()?;
        let id = record.id.clone();
        let go_on = self.command_to_go_on(&record.id);
        if self.context.json() {
            output::remark(&json!({ "plan": record.id, "continue": go_on.text() }).to_string());
        } else if plan.preview.counts.total() > 0 {
            output::remark(&format!("if this is interrupted, go on with {go_on}"));
        }
        let written = writer
            .run(
                plan,
                interrupted,
                &mut tally,
                &mut NewFile::default(),
                &mut NewFile::default(),
            )
            .await;
        let unfinished = |failure: Failure, tally: &Tally| {
            let done = tally.describe(Verb::Bulk, false);
            failure.with_advice(&format!(
                "so far: {done}; go on with {go_on}, or use --abandon {id} to get the file for undo"
            ))
        };
        written.map_err(|failure| unfinished(failure, &tally))?;
        let saved = results.fill(plan, folder, &mut record, &self.journal, Extent::All);
        let saved = saved.map_err(|failure| unfinished(failure, &tally))?;
        self.report(plan, &tally, &saved)?;
        refusal(&tally, &go_on.to_string())?;
        let mut ending = saved.ending(&self.target.name, self.context);
        let mut left = saved.conflicts.as_ref().map(|it| left_in(it, &tally));
        if let Some(left) = left.as_mut().filter(|_| tally.conflicts > 0) {
            let mut retry = self.command_for("--retry-conflicts", &id);
            if self.args.allow_irreversible {
                retry = retry.with("--allow-irreversible");
            }
            let advice = format!("; to run the statement for only the conflicts, run {retry}");
            left.push_str(&advice);
            ending.text.push_str(&advice);
        }
        folder.end(&mut record, &ending)?;
        verdict(&record, left)
    }

    fn command_to_go_on(&self, id: &str) -> NextCommand {
        let conflicts = self.args.options.conflicts.as_ref();
        self.command_for("--continue", id)
            .with_value("--file", self.args.file.as_ref().map(|it| it.display()))
            .with_value("--conflicts", conflicts.map(|it| it.display()))
    }

    /// The command that gives a plan to this flag.
    fn command_for(&self, flag: &str, id: &str) -> NextCommand {
        let options = &self.args.options;
        let command = NextCommand::new(Verb::Bulk, self.context)
            .with_value(flag, Some(id))
            .with_value("--rate", options.rate);
        if options.yes {
            command.with("--yes")
        } else {
            command
        }
    }

    fn report(&self, plan: &Plan, tally: &Tally, saved: &Saved) -> Result<(), Failure> {
        let table = &self.target.name;
        let is_dry = self.args.options.dry_run;
        if self.context.json() {
            let conflicts = saved.conflicts.as_deref();
            let mut document = tally.document(Verb::Bulk, table, is_dry, &plan.preview, conflicts);
            document["file"] = json!(saved.written);
            return output::print(&document.to_string());
        }
        for remark in tally.remarks() {
            output::remark(&remark);
        }
        output::print(&format!(
            "table {table}: {}",
            tally.describe(Verb::Bulk, is_dry)
        ))?;
        output::print(&saved.how_to_undo(table, self.context).unwrap_or_default())
    }

    fn remark(&self, text: &str) {
        if self.context.json() {
            output::remark(&json!({ "remark": text }).to_string());
        } else {
            output::remark(text);
        }
    }
}

fn parse(request: &Value) -> Result<BulkStatement, Failure> {
    let text = request["Statement"].as_str().unwrap_or_default();
    let body = request.to_string();
    let request = Json::parse(body.as_bytes()).map_err(|error| Failure::usage(error.message))?;
    BulkStatement::parse(&request).map_err(|error| {
        let failure = Failure::usage(error.message);
        let start = error_place(&request).map(|place| place.start);
        let advice = start.and_then(|start| advice::for_unquoted_name(text, start));
        match (advice.or_else(|| advice::for_quotes(text)), start) {
            (Some(advice), _) => failure.with_advice(&advice),
            (None, Some(start)) => failure.with_advice(&format!("see character {}", start + 1)),
            (None, None) => failure,
        }
    })
}

/// Fails if the cluster has refused items. The plan then stays unfinished.
fn refusal(tally: &Tally, next: &str) -> Result<(), Failure> {
    if tally.refused == 0 {
        return Ok(());
    }
    let items = count(tally.refused, "item");
    Err(Failure::new(format!(
        "the cluster refused {items}: remove the cause, then run {next}"
    )))
}
