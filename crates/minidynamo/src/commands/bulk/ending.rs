//! How a plan ends: with its last line, or early.

use serde_json::json;

use super::Args;
use super::results::{Extent, Results, Saved};
use super::saved::{Ending, Folder, Record};
use crate::commands::Context;
use crate::commands::writer::Verb;
use crate::commands::writer::files::conflict;
use crate::commands::writer::journal::Journal;
use crate::commands::writer::plan::Plan;
use crate::commands::writer::preview::Preview;
use crate::failure::Failure;
use crate::output;
use crate::output::units::count;

/// `--abandon` needs no cluster, so it also works after the table is gone.
pub(super) fn abandon(id: &str, args: &Args, context: &Context) -> Result<(), Failure> {
    let (folder, mut record) = Folder::find(id)?;
    if let Some(ending) = &record.ending {
        return verdict(&record, repeat_ending(id, ending));
    }
    let file = args.file.as_deref();
    let results = Results::prepare(&record.table, file, &args.options, &record.files)?;
    let saved = save_early(&folder, &mut record, &Journal::of_user(false)?, results)?;
    let left = end(&folder, &mut record, &saved, "unwritten", args, context)?;
    if context.json() {
        output::print(
            &json!({ "plan": id, "file": saved.written, "conflicts_file": saved.conflicts })
                .to_string(),
        )?;
    } else {
        let text = saved.ending(&record.table, context).text;
        output::print(&format!("plan {id} is abandoned: {text}"))?;
    }
    verdict(&record, left)
}

/// Saves the files of a plan that will not go on.
pub(super) fn save_early(
    folder: &Folder,
    record: &mut Record,
    journal: &Journal,
    results: Results,
) -> Result<Saved, Failure> {
    let target = record.target();
    let plan = Plan::open(
        folder.lines()?,
        &target.schema,
        Preview::new(Verb::Bulk, &target),
    )?;
    let extent = match record.check(&target.id, &journal.id()?) {
        Ok(()) if record.lists_unwritten => Extent::All,
        Ok(()) => Extent::Begun,
        Err(_) => Extent::Unknown,
    };
    results.fill(&plan, folder, record, journal, extent)
}

/// Ends a plan whose files are saved. Returns what it has left, where `cause` describes its conflicts.
pub(super) fn end(
    folder: &Folder,
    record: &mut Record,
    saved: &Saved,
    cause: &str,
    args: &Args,
    context: &Context,
) -> Result<Option<String>, Failure> {
    let advice = if saved.conflict_lines > 0 {
        let retry = args.command_for("--retry-conflicts", &record.id, context);
        format!("; to run the statement for only the conflicts, run {retry}")
    } else {
        String::new()
    };
    let mut ending = saved.ending(&record.table, context);
    ending.text.push_str(&advice);
    folder.end(record, &ending)?;
    let left = format!("left {} {cause}", count(saved.conflict_lines, "item"));
    Ok(saved.conflicts.as_ref().map(|file| match saved.uncertain_lines {
        0 => format!("{left}: see {file}{advice}"),
        uncertain => format!(
            "{left}, and {uncertain} that may or may not be written: see {file}, where those are marked Uncertain{advice}"
        ),
    }))
}

/// A run that was killed at its very end may not have shown its result. Returns what it has left.
pub(super) fn repeat_ending(id: &str, ending: &Ending) -> Option<String> {
    output::remark(&format!("plan {id} has ended: {}", ending.text));
    let file = ending.conflicts_file.as_ref()?;
    Some(format!("it has left the lines in {file}"))
}

/// Fails if the plan has `left` something, or one that it retries has left uncertain lines.
pub(super) fn verdict(
    record: &Record,
    left: impl IntoIterator<Item = String>,
) -> Result<(), Failure> {
    let earlier = record.uncertain_files.iter();
    let earlier =
        earlier.map(|it| format!("the uncertain lines in {it} remain: check their items"));
    let parts: Vec<_> = earlier.chain(left).collect();
    if parts.is_empty() {
        return Ok(());
    }
    Err(conflict(parts.join("; ")))
}
