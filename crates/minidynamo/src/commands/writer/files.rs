//! `undo` and `apply`, which take their lines from files.

use std::path::PathBuf;

use client::Reason;
use items::EncodedItem;

use super::change::Change;
use super::check::Checker;
use super::choice::{Choice, ChoiceFlags};
use super::fold::Folds;
use super::input::{self, Stop};
use super::journal::Journal;
use super::new_file::NewFile;
use super::next::NextCommand;
use super::plan::{NewPlan, Plan, unusable_copy};
use super::preview::Preview;
use super::tally::Tally;
use super::target::Target;
use super::unchosen::Unchosen;
use super::write::Writer;
use super::{Options, Verb, not_begun};
use crate::commands::Context;
use crate::commands::changes::interruption;
use crate::failure::Failure;
use crate::output;
use crate::output::units::count;

const WITHOUT_JOURNAL: &str =
    "a second run would also put back the items that clients have deleted since";

#[derive(Debug, Default, clap::Args)]
pub(in crate::commands) struct FileOptions {
    #[command(flatten)]
    pub(super) choice: ChoiceFlags,
    /// Accept a list that is empty, or has fewer lines than it says, as after a filter
    #[arg(long)]
    pub(super) partial: bool,
    /// Also write the items that have changed again. They lose their later writes, or only those to the chosen attributes
    #[arg(long)]
    pub(super) overwrite: bool,
    /// Accept the changes of another table with this name
    #[arg(long, value_name = "NAME")]
    pub(super) from_table: Option<String>,
    /// Also write the lines that an earlier run has finished, if their items are as before that run
    #[arg(long)]
    pub(super) ignore_journal: bool,
    #[command(flatten)]
    pub(super) common: Options,
}

/// Shows the plan on standard error, and prints the result.
pub(in crate::commands) async fn run(
    verb: Verb,
    table: &str,
    inputs: &[PathBuf],
    options: &FileOptions,
    context: &Context,
) -> Result<(), Failure> {
    let is_dry = options.common.dry_run;
    let target = Target::describe(context, table).await?;
    NewFile::refuse_existing("--conflicts", options.common.conflicts.as_deref())?;
    let mut conflicts = NewFile::conflicts(table, &options.common)?;
    let mut held_back = conflicts.beside(table, "held-back");
    let read_item = async |change: &Change| target.read_item(context, change).await;
    let plan = read_plan(verb, inputs, &target, options, read_item).await;
    let mut plan = plan.map_err(not_begun)?;
    let journal = open_journal(options, &mut plan.preview).map_err(not_begun)?;
    let mut writer = Writer::new(context, verb, &target, &options.common, &journal);
    writer.overwrites = options.overwrite;
    writer.ignores_journal = options.ignore_journal;
    writer.prepare(&plan).await.map_err(not_begun)?;
    options.common.ask(
        &plan.preview,
        &question(verb, options, &plan.preview),
        context,
    )?;

    let mut tally = Tally::default();
    let written = writer
        .run(
            &plan,
            interruption()?,
            &mut tally,
            &mut conflicts,
            &mut held_back,
        )
        .await;
    written.map_err(|failure| {
        let again = if is_dry || (journal.is_kept() && !options.ignore_journal) {
            "it is safe to run the command again"
        } else {
            WITHOUT_JOURNAL
        };
        failure.with_advice(&format!(
            "so far: {}; {again}",
            tally.describe(verb, is_dry)
        ))
    })?;
    let file = conflicts.finish()?;
    let held_back = held_back.finish()?;
    if context.json() {
        let mut document = tally.document(verb, table, is_dry, &plan.preview, file.as_deref());
        document["held_back"] = tally.held_back.into();
        document["held_back_file"] = held_back.as_deref().into();
        output::print(&document.to_string())?;
    } else {
        for remark in tally.remarks() {
            output::remark(&remark);
        }
        output::print(&format!("table {table}: {}", tally.describe(verb, is_dry)))?;
        for warning in &plan.preview.warnings {
            output::remark(&format!("warning: {warning}"));
        }
    }
    let command_for = |file: &str| {
        let mut command = NextCommand::of_file(verb, table, file, context);
        if options.ignore_journal {
            command = command.with("--ignore-journal");
        }
        let command = command.with_value("--from-table", options.from_table.as_ref());
        command.with_value("--rate", options.common.rate)
    };
    let next = file.as_deref().map(|file| (file, command_for(file)));
    let left = verdict(verb, &tally, next, options, &plan.preview).err();
    let held_back = held_back.filter(|_| !is_dry);
    let held_back = held_back.map(|file| holding_back(&tally, &file, command_for(&file), options));
    Failure::join(left.into_iter().chain(held_back).collect())
}

/// The failure of a run that has held back the lines in `file`, which `command` takes.
fn holding_back(
    tally: &Tally,
    file: &str,
    mut command: NextCommand,
    options: &FileOptions,
) -> Failure {
    if options.overwrite {
        command = command.with("--overwrite");
    }
    conflict(format!(
        "held back {} that an earlier run has finished: either clients have changed their items back, or that run wrote to a copy of the cluster; see {file}; to write them anyway, run {}",
        count(tally.held_back, "line"),
        command.with("--ignore-journal")
    ))
}

/// Checks the whole input, and copies the lines to write. Only several exports need `read_item`.
pub(super) async fn read_plan(
    verb: Verb,
    inputs: &[PathBuf],
    target: &Target,
    options: &FileOptions,
    read_item: impl AsyncFn(&Change) -> Result<Option<EncodedItem>, Failure>,
) -> Result<Plan, Failure> {
    let mut choice = Choice::new(&options.choice, &target.schema)?;
    let checker = Checker {
        target,
        direction: verb.direction(),
        from_table: options.from_table.as_deref(),
        overwrites: options.overwrite,
    };
    // It has no name, so nothing else changes it, and it disappears with the process.
    let copy = tempfile::tempfile().map_err(|error| unusable_copy(&error))?;
    let mut plan = NewPlan::new(copy, Preview::new(verb, target));
    let mut unchosen = Unchosen::default();
    let mut take = |choice: &mut Choice, mut change: Change| {
        // An export also lists the items that were written without a change.
        if change.old == change.new && !change.is_blind() {
            return Ok(());
        }
        plan.preview.count_attributes(&change);
        if !choice.choose(&mut change).map_err(Stop::Line)? {
            plan.preview.unaffected += 1;
            return Ok(());
        }
        if verb == Verb::Undo && !change.is_chosen() {
            unchosen.add(&change);
        }
        plan.add(&change)
            .map_err(|error| Stop::Other(unusable_copy(&error)))
    };
    let gaps = if inputs.len() > 1 {
        let folds = Folds::new(target, verb.direction(), choice.comparison());
        let folds = folds.map_err(|error| unusable_copy(&error))?;
        let gaps = input::read(inputs, &checker, &mut |change| {
            choice.see(&change);
            folds.add(&change)
        })?;
        let mut take = |change: Change| {
            // The fold knows whether the key has had no item in between.
            if change.is_chosen() {
                return take(&mut Choice::WholeItems, change);
            }
            take(&mut choice, change)
        };
        folds.each_line(read_item, &mut take).await?;
        gaps
    } else {
        input::read(inputs, &checker, &mut |change| take(&mut choice, change))?
    };
    let cut = gaps.first().filter(|_| !options.partial).map(|gap| {
        Failure::usage(format!(
            "{gap}: save the list again if it was cut off, or add --partial if you mean that"
        ))
    });
    Failure::join(cut.into_iter().chain(unchosen.refusal()).collect())?;
    plan.preview.warnings = gaps;
    if plan.preview.counts.total() + plan.preview.unaffected > 0 {
        choice.refuse_unused(plan.preview.attributes.text())?;
    }
    plan.finish(&target.schema)
        .map_err(|error| unusable_copy(&error))
}

/// Without a journal, the command warns and goes on. But one that it can't read may have these lines.
fn open_journal(options: &FileOptions, preview: &mut Preview) -> Result<Journal, Failure> {
    let may_exist = Journal::may_exist();
    let failure = match Journal::of_user(options.common.dry_run) {
        Ok(journal) => return Ok(journal),
        Err(failure) => failure,
    };
    if may_exist && !options.ignore_journal {
        return Err(failure.with_advice(
            "it may have lines that an earlier run has finished: remove the cause, or add --ignore-journal",
        ));
    }
    preview
        .warnings
        .push(format!("{}: {WITHOUT_JOURNAL}", failure.message));
    Journal::temporary()
}

fn question(verb: Verb, options: &FileOptions, preview: &Preview) -> String {
    let start = if verb == Verb::Undo { "Undo" } else { "Apply" };
    match (
        options.overwrite,
        preview.has_paths() && !preview.may_choose_attributes(),
    ) {
        (false, _) => format!("{start} these changes?"),
        (true, true) => {
            format!("{start} these changes, and discard later writes to these attributes?")
        }
        (true, false) => {
            format!("{start} these changes, and discard all later writes to these items?")
        }
    }
}

/// Fails if items remain. `next` is the file with their lines, and the command that takes it.
fn verdict(
    verb: Verb,
    tally: &Tally,
    next: Option<(&str, NextCommand)>,
    options: &FileOptions,
    preview: &Preview,
) -> Result<(), Failure> {
    if tally.refused > 0 {
        let then = match next {
            Some((_, command)) if options.overwrite => {
                format!("run {}", command.with("--overwrite"))
            }
            Some((_, command)) => format!("run {command}"),
            None => format!("{} them", verb.name()),
        };
        let items = count(tally.refused, "item");
        return Err(Failure::new(format!(
            "the cluster refused {items}: remove the cause, then {then}"
        )));
    }
    let Some((file, command)) = next.filter(|_| !options.common.dry_run) else {
        return Ok(());
    };
    let mut parts = Vec::new();
    if tally.expired > 0 {
        let items = count(tally.expired, "item");
        let mut again = command.clone();
        if options.overwrite {
            again = again.with("--overwrite");
        }
        let advice = preview.expiry.advice();
        parts.push(format!("left {items} {advice}, then run {again}"));
        if tally.conflicts == 0 {
            return Err(conflict(parts.concat()));
        }
    }
    let items = count(tally.conflicts, "item");
    parts.push(format!("left {items} with later writes: see {file}"));
    if preview.may_choose_attributes() {
        let by_attribute = command.clone().with("--attribute").with("NAME");
        parts.push(format!(
            "to keep the writes to other attributes, run {by_attribute}"
        ));
    }
    if !options.overwrite || !preview.has_paths() {
        let overwrite = command.with("--overwrite");
        parts.push(format!("to discard those writes, run {overwrite}"));
    } else {
        parts.push(
            "these items are gone, or lack the map of a chosen member, so even --overwrite leaves them: their lines have both images"
                .to_owned(),
        );
    }
    Err(conflict(parts.join("; ")))
}

/// The failure of a run that has left conflicts.
pub(in crate::commands) fn conflict(message: String) -> Failure {
    Failure::of(Reason::ConditionFailed, message)
}
