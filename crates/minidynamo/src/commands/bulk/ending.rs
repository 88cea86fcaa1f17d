//! How a plan ends: with its last line, or early. It may also have ended already.

use serde_json::json;

use super::Args;
use super::results::{Extent, Results};
use super::saved::{Ending, Folder, Record};
use crate::commands::Context;
use crate::commands::writer::Verb;
use crate::commands::writer::files::conflict;
use crate::commands::writer::journal::Journal;
use crate::commands::writer::plan::Plan;
use crate::commands::writer::preview::Preview;
use crate::commands::writer::tally::Tally;
use crate::failure::Failure;
use crate::output;
use crate::output::units::count;

/// `--abandon` needs no cluster, so it also works after the table is gone.
pub(super) fn abandon(id: &str, args: &Args, context: &Context) -> Result<(), Failure> {
    let (folder, record) = Folder::find(id)?;
    if let Some(ending) = &record.ending {
        return repeat_ending(&record, ending);
    }
    let file = args.file.as_deref();
    let results = Results::prepare(&record.table, file, &args.options, &record.files)?;
    let ending = end_early(&folder, record, &Journal::of_user(false)?, results, context)?;
    if context.json() {
        output::print(
            &json!({ "plan": id, "file": ending.file, "conflicts_file": ending.conflicts_file })
                .to_string(),
        )?;
    } else {
        output::print(&format!("plan {id} is abandoned: {}", ending.text))?;
    }
    match ending.conflicts_file {
        Some(file) => Err(conflict(format!(
            "the lines in {file} may or may not be written"
        ))),
        None => Ok(()),
    }
}

/// Ends an unfinished plan, and saves the lines that it has written or may have.
pub(super) fn end_early(
    folder: &Folder,
    mut record: Record,
    journal: &Journal,
    results: Results,
    context: &Context,
) -> Result<Ending, Failure> {
    let target = record.target();
    let plan = Plan::open(
        folder.lines()?,
        &target.schema,
        Preview::new(Verb::Bulk, &target),
    )?;
    let extent = match record.check(&target.id, &journal.id()?) {
        Ok(()) => Extent::Begun,
        Err(_) => Extent::Unknown,
    };
    let ending = results
        .fill(&plan, folder, &mut record, journal, extent)?
        .ending(&target.name, context);
    folder.end(&mut record, &ending)?;
    Ok(ending)
}

/// A run that was killed at its very end may not have shown its result.
pub(super) fn repeat_ending(record: &Record, ending: &Ending) -> Result<(), Failure> {
    output::remark(&format!("plan {} has ended: {}", record.id, ending.text));
    let left = ending.conflicts_file.as_ref();
    verdict(
        record,
        left.map(|it| format!("it has left the lines in {it}")),
    )
}

/// What a plan has left in this file of conflicts.
pub(super) fn left_in(file: &str, tally: &Tally) -> String {
    let items = count(tally.conflicts, "item");
    let left = format!("left {items} that clients have changed meanwhile");
    match tally.uncertain {
        0 => format!("{left}: see {file}"),
        uncertain => format!(
            "{left}, and {uncertain} that may or may not be written: see {file}, where those are marked Uncertain"
        ),
    }
}

/// Fails if the plan has `left` lines, or one that it retries has left uncertain ones.
pub(super) fn verdict(record: &Record, left: Option<String>) -> Result<(), Failure> {
    let earlier = record.uncertain_files.iter();
    let earlier =
        earlier.map(|it| format!("the uncertain lines in {it} remain: check their items"));
    let parts: Vec<_> = earlier.chain(left).collect();
    if parts.is_empty() {
        return Ok(());
    }
    Err(conflict(parts.join("; ")))
}
