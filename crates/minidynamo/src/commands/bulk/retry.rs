//! `--retry-conflicts`: a new plan of the same statement, for the items that a plan has left.
//!
//! Each plan has at most one such successor, whose folder is named after it. So the command can be
//! repeated, and changes no item twice. It takes only lines that were certainly not written.

use futures::{StreamExt as _, stream};
use items::EncodedItem;
use model::Key;
use serde_json::json;

use super::ending::repeat_ending;
use super::own_file::Kind;
use super::results::{Extent, Fate};
use super::saved::{Folder, Record};
use super::{Args, Run};
use crate::commands::Context;
use crate::commands::writer::change::Change;
use crate::commands::writer::next::NextCommand;
use crate::commands::writer::plan::Plan;
use crate::commands::writer::preview::Preview;
use crate::commands::writer::target::MAX_READS;
use crate::commands::writer::{Verb, not_begun};
use crate::failure::Failure;

/// What an ended plan has left.
pub(super) struct Left {
    /// Its file of conflicts.
    lines: Plan,
    /// The files in which it and its predecessors have left uncertain lines.
    pub(super) uncertain_files: Vec<String>,
}

pub(super) async fn retry(id: &str, args: &Args, context: &Context) -> Result<(), Failure> {
    // While this lock is held, the whole statement can't begin anew.
    let (_locked, earlier) = Folder::find(id)?;
    if earlier.ending.is_none() {
        let command = NextCommand::new(Verb::Bulk, context).with_value("--continue", Some(id));
        return Err(Failure::usage(format!(
            "plan {id} is unfinished: run {command} first"
        )));
    }
    let folder = Folder::of(&json!([id, earlier.planned_millis]), args.options.dry_run)?;
    let record = folder.as_ref().map(Folder::record).transpose()?.flatten();
    if let Some(record) = &record
        && let Some(ending) = &record.ending
    {
        return repeat_ending(record, ending);
    }
    let mut run = Run::new(&earlier.request, args, context).await?;
    if let Some((folder, record)) = folder.as_ref().zip(record) {
        return run.go_on(folder, record).await;
    }
    run.left = Some(Left::by(&earlier, &run).map_err(not_begun)?);
    match folder {
        Some(folder) if !args.options.dry_run => run.begin(&folder, earlier.request, None).await,
        _ => run.try_out().await,
    }
}

impl Left {
    fn by(plan: &Record, run: &Run<'_>) -> Result<Self, Failure> {
        let refused = |problem: &str| {
            let id = &plan.id;
            Failure::usage(format!("can't retry plan {id}, because {problem}"))
        };
        plan.check(&run.target.id, &run.journal.id()?)
            .map_err(refused)?;
        let has_conflicts = |_: &_| plan.ending.iter().any(|it| it.conflicts_file.is_some());
        let own = Kind::Conflicts.latest(&plan.files).filter(has_conflicts);
        let own = own.ok_or_else(|| refused("it has recorded no conflicts"))?;
        let path = own.path().display().to_string();
        let file = own.open().ok_or_else(|| {
            refused(&format!(
                "its file {path} is gone or changed: put it back as it was"
            ))
        })?;
        let preview = Preview::new(Verb::Bulk, &run.target);
        let lines = Plan::open(file, &run.target.schema, preview)?;
        let mut uncertain_files = plan.uncertain_files.clone();
        for line in lines.lines()? {
            if matches!(fate(&line?.change, run)?, Fate::Doubted | Fate::Uncertain) {
                uncertain_files.push(path);
                break;
            }
        }
        Ok(Self {
            lines,
            uncertain_files,
        })
    }

    /// Passes the present item of each conflict to `take`.
    pub(super) async fn read(
        &self,
        run: &Run<'_>,
        mut take: impl FnMut(Key, EncodedItem) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let reads = stream::iter(self.lines.lines()?).map(|line| async move {
            let change = line?.change;
            if fate(&change, run)? != Fate::NotWritten {
                return Ok(None);
            }
            let item = run.target.read_item(run.context, &change).await?;
            Ok::<_, Failure>(Some(change.key).zip(item))
        });
        let mut items = reads.buffered(MAX_READS);
        while let Some(found) = items.next().await {
            if let Some((key, item)) = found? {
                take(key, item)?;
            }
        }
        Ok(())
    }
}

/// The journal also knows the lines that `apply` has written since.
fn fate(line: &Change, run: &Run<'_>) -> Result<Fate, Failure> {
    if line.is_uncertain() {
        return Ok(Fate::Uncertain);
    }
    Fate::of(line, &run.target.id, &run.journal, Extent::All)
}
