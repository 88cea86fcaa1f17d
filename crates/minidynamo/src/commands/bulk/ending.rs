//! A plan that ends early, or has ended already.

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
use crate::failure::Failure;
use crate::output;

/// `--abandon` needs no cluster, so it also works after the table is gone.
pub(super) fn abandon(id: &str, args: &Args, context: &Context) -> Result<(), Failure> {
    let (folder, record) = Folder::find(id)?;
    if let Some(ending) = &record.ending {
        return repeat_ending(id, ending);
    }
    let results = Results::prepare(&record.table, args.file.as_deref(), &args.options)?;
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
    record: Record,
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
        .fill(&plan, &target.id, journal, extent)?
        .ending(&target.name, context);
    folder.end(record, &ending)?;
    Ok(ending)
}

/// A run that was killed at its very end may not have shown its result.
pub(super) fn repeat_ending(id: &str, ending: &Ending) -> Result<(), Failure> {
    output::remark(&format!("plan {id} has ended: {}", ending.text));
    match &ending.conflicts_file {
        Some(file) => Err(conflict(format!("it has left the lines in {file}"))),
        None => Ok(()),
    }
}
