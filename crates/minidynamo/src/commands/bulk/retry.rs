//! `--retry-conflicts`: a new plan of the same statement, for the items that a plan has left.
//!
//! Each plan has at most one such successor, whose folder is named after it. So the command can be
//! repeated, and changes no item twice. It takes only lines that were certainly not written.

use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use items::EncodedItem;
use model::Key;
use serde_json::json;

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
            "plan {id} is unfinished: run {command} first, or end it with --abandon {id}"
        )));
    }
    let folder = Folder::of(&json!([id, earlier.planned_millis]), args.options.dry_run)?;
    let record = folder.as_ref().map(Folder::record).transpose()?.flatten();
    let mut run = Run::new(&earlier.request, args, context).await?;
    let left = Left::by(&earlier, &run).await.map_err(not_begun)?;
    if let Some((folder, mut record)) = folder.as_ref().zip(record) {
        // That plan may have been made on a copy of the cluster.
        for file in left.uncertain_files {
            if !record.uncertain_files.contains(&file) {
                record.uncertain_files.push(file);
            }
        }
        return run.go_on(folder, record).await;
    }
    run.left = Some(left);
    match folder {
        Some(folder) if !args.options.dry_run => run.begin(&folder, earlier.request, None).await,
        _ => run.try_out().await,
    }
}

impl Left {
    async fn by(plan: &Record, run: &Run<'_>) -> Result<Self, Failure> {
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
        if has_uncertain(&lines, run).await? {
            uncertain_files.push(path);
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
        let mut items = present_items(&self.lines, Fate::NotWritten, run)?;
        while let Some((line, item)) = items.try_next().await? {
            take(line.key, item)?;
        }
        Ok(())
    }
}

/// Also names each item that lacks what `apply` has written, because its line has no mark.
///
/// That `apply` may have run on a copy of the cluster. The item of a conflict need not have its old
/// values then, so only the new ones show that the line is written.
async fn has_uncertain(lines: &Plan, run: &Run<'_>) -> Result<bool, Failure> {
    let mut is_any = false;
    for line in lines.lines()? {
        is_any |= fate(&line?.change, run)?.is_uncertain();
    }
    let mut applied = present_items(lines, Fate::Written, run)?;
    while let Some((line, item)) = applied.try_next().await? {
        if !line.has_new_values(&item) {
            run.remark(&format!("uncertain {}", line.shown_key()));
            is_any = true;
        }
    }
    Ok(is_any)
}

/// The lines with this fate, each with its item. It skips a line whose item is gone.
fn present_items(
    lines: &Plan,
    wanted: Fate,
    run: &Run<'_>,
) -> Result<impl Stream<Item = Result<(Change, EncodedItem), Failure>> + Unpin, Failure> {
    let reads = stream::iter(lines.lines()?).map(move |line| async move {
        let change = line?.change;
        if fate(&change, run)? != wanted {
            return Ok(None);
        }
        let item = run.target.read_item(run.context, &change).await?;
        Ok::<_, Failure>(item.map(|it| (change, it)))
    });
    let found = reads.buffered(MAX_READS);
    Ok(found.try_filter_map(|it| std::future::ready(Ok(it))))
}

/// The journal also knows the lines that `apply` has written since.
fn fate(line: &Change, run: &Run<'_>) -> Result<Fate, Failure> {
    if line.is_uncertain() {
        return Ok(Fate::Uncertain);
    }
    Fate::of(line, &run.target.id, &run.journal, Extent::All)
}
