//! Checks a plan that has ended, and writes nothing.
//!
//! Its record never replaces a look at the items, because it may have ended on a copy of the cluster.
//! The plan's lines are gone, so the check is a dry run of its file for `undo`.

use super::Run;
use super::ending::{repeat_ending, verdict};
use super::own_file::Kind;
use super::saved::{Ending, Record};
use crate::commands::changes::interruption;
use crate::commands::writer::new_file::NewFile;
use crate::commands::writer::next::NextCommand;
use crate::commands::writer::plan::Plan;
use crate::commands::writer::preview::Preview;
use crate::commands::writer::tally::Tally;
use crate::commands::writer::write::Writer;
use crate::commands::writer::{Options, Verb};
use crate::failure::Failure;
use crate::output::units::count;

/// Fails unless the plan has written all its lines, and their items still show that.
pub(super) async fn check(run: &Run<'_>, record: &Record, ending: &Ending) -> Result<(), Failure> {
    let mut problems = Vec::from_iter(repeat_ending(&record.id, ending));
    if let Some(lines @ 1..) = ending.dropped_lines {
        let items = count(lines, "item");
        problems.push(format!("it was abandoned with {items} unwritten"));
    }
    problems.extend(look(run, record, ending).await?);
    verdict(record, problems)
}

/// Returns what is wrong or unknown about the items that the plan has written.
async fn look(run: &Run<'_>, record: &Record, ending: &Ending) -> Result<Option<String>, Failure> {
    let unchecked = |cause: &str| {
        Ok(Some(format!(
            "can't check the plan's items, because {cause}: check them yourself"
        )))
    };
    if ending.dropped_lines.is_none() {
        return unchecked("an earlier release has ended it");
    }
    if let Err(cause) = record.check(&run.target.id, &run.journal.id()?) {
        return unchecked(cause);
    }
    let Some(own) = ending
        .file
        .as_ref()
        .and(Kind::Written.latest(&record.files))
    else {
        return Ok(None);
    };
    let path = own.path().display().to_string();
    let Some(file) = own.open() else {
        return unchecked(&format!("its file {path} is gone or changed"));
    };
    let preview = Preview::new(Verb::Bulk, &run.target);
    let tally = dry_run(run, &Plan::open(file, &run.target.schema, preview)?).await?;
    for remark in tally.remarks() {
        run.remark(&remark);
    }
    if tally.refused > 0 {
        return unchecked("the cluster has refused to read some");
    }
    let lines = tally.uncertain + tally.written + tally.conflicts;
    let apply = NextCommand::of_file(Verb::Apply, &run.target.name, &path, run.context)
        .with("--ignore-journal");
    Ok((lines > 0).then(|| {
        format!(
            "found {} taken back, or written only to a copy of this cluster: to write such changes again, run {apply}",
            count(lines, "change")
        )
    }))
}

async fn dry_run(run: &Run<'_>, plan: &Plan) -> Result<Tally, Failure> {
    let options = Options {
        dry_run: true,
        ..Options::default()
    };
    let mut writer = Writer::new(run.context, Verb::Bulk, &run.target, &options, &run.journal);
    writer.statement = Some(&run.statement);
    let mut tally = Tally::default();
    let conflicts = &mut NewFile::default();
    let held_back = &mut NewFile::default();
    writer
        .run(plan, interruption()?, &mut tally, conflicts, held_back)
        .await?;
    Ok(tally)
}
