//! The steps of a run: it makes or opens a plan, asks, writes the plan, and reports.

use dynamodb::partiql::BulkStatement;
use serde_json::{Value, json};

use super::ending::{end, save_early, verdict};
use super::own_file::OwnFile;
use super::results::{Extent, Results, Saved};
use super::retry::Left;
use super::saved::{Folder, Record};
use super::{Args, ended, parse, read};
use crate::commands::Context;
use crate::commands::changes::interruption;
use crate::commands::writer::irreversible::Irreversible;
use crate::commands::writer::journal::Journal;
use crate::commands::writer::new_file::NewFile;
use crate::commands::writer::next::NextCommand;
use crate::commands::writer::plan::{Plan, unusable_copy};
use crate::commands::writer::preview::Preview;
use crate::commands::writer::tally::Tally;
use crate::commands::writer::target::Target;
use crate::commands::writer::write::Writer;
use crate::commands::writer::{Options, Verb, not_begun};
use crate::failure::Failure;
use crate::output;
use crate::output::units::count;

/// What the steps of a run share.
pub(super) struct Run<'a> {
    args: &'a Args,
    pub(super) context: &'a Context,
    pub(super) target: Target,
    pub(super) statement: BulkStatement,
    pub(super) journal: Journal,
    /// If it is set, a new plan takes only these items.
    pub(super) left: Option<Left>,
}

impl<'a> Run<'a> {
    pub(super) async fn new(
        request: &Value,
        args: &'a Args,
        context: &'a Context,
    ) -> Result<Self, Failure> {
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
    pub(super) async fn try_out(&self) -> Result<(), Failure> {
        NewFile::refuse_existing("--file", self.args.file.as_deref())?;
        let file = tempfile::tempfile().map_err(|error| unusable_copy(&error))?;
        let plan = self.plan(file).await?;
        self.rehearse(&plan).await
    }

    /// Makes a plan, which takes the place of an `unfinished` one.
    pub(super) async fn begin(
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
        if let Some(mut record) = unfinished {
            let results =
                Results::prepare(&record.table, None, &Options::default(), &record.files)?;
            let saved = save_early(folder, &mut record, &self.journal, results)?;
            let ending = saved.ending(&record.table, self.context);
            folder.end(&mut record, &ending)?;
            self.remark(&format!("abandoned the unfinished plan: {}", ending.text));
        }
        let mut record = Record::new(folder.next_id()?, &self.target, request, self.journal.id()?);
        if let Some(left) = &self.left {
            record.uncertain_files.clone_from(&left.uncertain_files);
            record.lists_unwritten = true;
        }
        folder.save_new(&plan, &record)?;
        self.write(&writer, &plan, results, folder, record).await
    }

    pub(super) async fn go_on(&self, folder: &Folder, record: Record) -> Result<(), Failure> {
        if let Some(ending) = &record.ending {
            return ended::check(self, &record, ending).await;
        }
        let abandon = self.command_to_abandon(&record.id);
        if let Err(problem) = record.check(&self.target.id, &self.journal.id()?) {
            return Err(Failure::new(format!(
                "the unfinished plan can't go on, because {problem}: {abandon} ends it"
            )));
        }
        let preview = Preview::new(Verb::Bulk, &self.target);
        let mut plan = Plan::open(folder.lines()?, &self.target.schema, preview)?;
        plan.preview.irreversible = Irreversible::left_in(&plan, &self.target, &self.journal)?;
        self.refuse_irreversible(&plan, &format!("end the plan with {abandon}"))?;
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
        self.refuse_irreversible(&plan, "leave them out with WHERE")?;
        Ok(plan)
    }

    /// Each run checks this, because an index may be newer than the plan.
    fn refuse_irreversible(&self, plan: &Plan, cure: &str) -> Result<(), Failure> {
        match plan.preview.irreversible.problem() {
            Some(problem) if !self.args.allow_irreversible => {
                Err(not_begun(Failure::usage(format!(
                    "{problem}: list such items with `scan --left-out-of INDEX`, and {cure}, or add --allow-irreversible"
                ))))
            }
            _ => Ok(()),
        }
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
        record.lists_unwritten = true;
        let saved = results.fill(plan, folder, &mut record, &self.journal, Extent::All);
        let saved = saved.map_err(|failure| unfinished(failure, &tally))?;
        self.report(plan, &tally, &saved)?;
        let abandon = self.command_to_abandon(&id);
        let next = format!("{go_on}, or leave such items with {abandon}");
        refusal(&tally, &next)?;
        let cause = "that clients have changed meanwhile";
        let left = end(folder, &mut record, &saved, cause, self.args, self.context)?;
        verdict(&record, left)
    }

    fn command_to_go_on(&self, id: &str) -> NextCommand {
        let conflicts = self.args.options.conflicts.as_ref();
        self.args
            .command_for("--continue", id, self.context)
            .with_value("--file", self.args.file.as_ref().map(|it| it.display()))
            .with_value("--conflicts", conflicts.map(|it| it.display()))
    }

    fn command_to_abandon(&self, id: &str) -> NextCommand {
        NextCommand::new(Verb::Bulk, self.context).with_value("--abandon", Some(id))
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

    pub(super) fn remark(&self, text: &str) {
        output::remark_in(self.context.format, text);
    }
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
