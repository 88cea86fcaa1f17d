//! The files with which a plan ends. The journal says which line belongs into which.

use std::path::Path;

use serde_json::json;

use super::saved::Ending;
use crate::commands::Context;
use crate::commands::writer::change::Change;
use crate::commands::writer::journal::{Journal, LineId};
use crate::commands::writer::new_file::NewFile;
use crate::commands::writer::next::NextCommand;
use crate::commands::writer::plan::Plan;
use crate::commands::writer::{Direction, Options, Verb};
use crate::failure::Failure;
use crate::output::units::count;

pub(super) struct Results {
    written: NewFile,
    pub(super) conflicts: NewFile,
    written_lines: u64,
}

/// The paths of the files that have lines.
pub(super) struct Saved {
    pub(super) written: Option<String>,
    pub(super) conflicts: Option<String>,
    written_lines: u64,
}

/// Which lines the runs of a plan have tried.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Extent {
    /// So a line that was not written is a conflict.
    All,
    /// Those that the journal has.
    Begun,
    /// The journal has lost them.
    Unknown,
}

#[derive(PartialEq, Eq)]
enum Fate {
    Written,
    Uncertain,
    NotWritten,
}

impl Results {
    /// Fails if one of the files could not be created.
    pub(super) fn prepare(
        table: &str,
        file: Option<&Path>,
        options: &Options,
    ) -> Result<Self, Failure> {
        if file.is_some() && file == options.conflicts.as_deref() {
            return Err(Failure::usage(
                "--file and --conflicts must name different files",
            ));
        }
        let written = if options.dry_run {
            NewFile::default()
        } else {
            NewFile::prepare(table, "bulk", "--file", file)?
        };
        Ok(Self {
            written,
            conflicts: NewFile::conflicts(table, options)?,
            written_lines: 0,
        })
    }

    /// Sorts the plan's lines into the files.
    pub(super) fn fill(
        mut self,
        plan: &Plan,
        table_id: &str,
        journal: &Journal,
        extent: Extent,
    ) -> Result<Saved, Failure> {
        let fate = |change: &Change| {
            let progress = journal.get(LineId::of(table_id, change))?;
            Ok::<_, Failure>(if progress.is_finished(Direction::Forward) {
                Fate::Written
            } else if progress.begun.is_some() || extent == Extent::Unknown {
                Fate::Uncertain
            } else {
                Fate::NotWritten
            })
        };
        journal.unchanging(|| {
            // Each line names their number, so that `undo` notices a file that was cut off.
            for line in plan.lines()? {
                self.written_lines += u64::from(fate(&line?.change)? == Fate::Written);
            }
            for line in plan.lines()? {
                let mut change = line?.change;
                match fate(&change)? {
                    Fate::Written => {
                        change.metadata["LineCount"] =
                            json!({ "N": self.written_lines.to_string() });
                        self.written.add(&change.line())?;
                    }
                    Fate::Uncertain => {
                        change.mark_uncertain();
                        self.conflicts.add(&change.line())?;
                    }
                    Fate::NotWritten if extent == Extent::All => {
                        self.conflicts.add(&change.line())?;
                    }
                    Fate::NotWritten => {}
                }
            }
            Ok(())
        })?;
        self.finish()
    }

    pub(super) fn finish(self) -> Result<Saved, Failure> {
        Ok(Saved {
            written: self.written.finish()?,
            conflicts: self.conflicts.finish()?,
            written_lines: self.written_lines,
        })
    }
}

impl Saved {
    /// `None` if nothing was written.
    pub(super) fn how_to_undo(&self, table: &str, context: &Context) -> Option<String> {
        let command = NextCommand::of_file(Verb::Undo, table, self.written.as_ref()?, context);
        let lines = count(self.written_lines, "change");
        Some(format!("to take the {lines} back, run {command}"))
    }

    pub(super) fn ending(&self, table: &str, context: &Context) -> Ending {
        let mut text = self
            .how_to_undo(table, context)
            .unwrap_or_else(|| "no line is known as written".to_owned());
        if let Some(file) = &self.conflicts {
            text = format!("{text}; see also {file}");
        }
        Ending {
            text,
            file: self.written.clone(),
            conflicts_file: self.conflicts.clone(),
        }
    }
}
