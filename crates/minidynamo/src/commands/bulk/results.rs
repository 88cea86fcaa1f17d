//! The files with which a plan ends. The journal says which line belongs into which.

use std::io::{self, BufReader, BufWriter, Read, Seek as _, Write as _};
use std::path::Path;

use super::own_file::{Draft, Kind, OwnFile};
use super::saved::{Ending, Folder, Record};
use crate::commands::Context;
use crate::commands::changes::line::with_count;
use crate::commands::writer::change::Change;
use crate::commands::writer::journal::{Journal, LineId};
use crate::commands::writer::next::NextCommand;
use crate::commands::writer::plan::Plan;
use crate::commands::writer::progress::Progress;
use crate::commands::writer::{Direction, Options, Verb};
use crate::failure::Failure;
use crate::output::units::count;

pub(super) struct Results {
    written: Draft,
    conflicts: Draft,
}

/// The paths of the files that have lines, and the numbers of lines.
#[derive(Default)]
pub(super) struct Saved {
    pub(super) written: Option<String>,
    pub(super) conflicts: Option<String>,
    pub(super) written_lines: u64,
    /// Those in the file of conflicts that were certainly not written.
    pub(super) conflict_lines: u64,
    pub(super) uncertain_lines: u64,
    /// Those in neither file.
    pub(super) dropped_lines: u64,
}

/// Which lines of a plan its files account for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Extent {
    /// So a line that was not written is a conflict.
    All,
    /// Those that the journal has.
    Begun,
    /// The journal has lost them.
    Unknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Written,
    /// It was written, but its old value is back, or `undo` has run on it. That may have been on a
    /// copy of the cluster. So it belongs into both files.
    Doubted,
    Uncertain,
    NotWritten,
}

impl Fate {
    pub(super) fn of(
        change: &Change,
        table_id: &str,
        journal: &Journal,
        extent: Extent,
    ) -> Result<Self, Failure> {
        let progress = journal.get(LineId::of(table_id, change))?;
        Ok(Self::after(&progress, extent))
    }

    /// Reads the byte of a fate.
    fn read(file: &mut impl Read) -> io::Result<Self> {
        let mut byte = [0];
        file.read_exact(&mut byte)?;
        let all = [
            Self::Written,
            Self::Doubted,
            Self::Uncertain,
            Self::NotWritten,
        ];
        let found = all.into_iter().find(|it| [*it as u8] == byte);
        found.ok_or_else(|| io::ErrorKind::InvalidData.into())
    }

    fn after(progress: &Progress, extent: Extent) -> Self {
        if progress.has_finished_part(Direction::Backward) {
            return Self::Doubted;
        }
        let is_written = progress.has_finished_part(Direction::Forward);
        match (is_written, progress.begun.is_some()) {
            (true, true) => Self::Doubted,
            (true, false) => Self::Written,
            (false, true) => Self::Uncertain,
            (false, false) if extent == Extent::Unknown => Self::Uncertain,
            (false, false) => Self::NotWritten,
        }
    }

    fn is_for_undo(self) -> bool {
        matches!(self, Self::Written | Self::Doubted)
    }

    pub(super) fn is_uncertain(self) -> bool {
        matches!(self, Self::Doubted | Self::Uncertain)
    }

    /// Whether its line belongs into the file of conflicts.
    fn is_left(self, extent: Extent) -> bool {
        self.is_uncertain() || (self == Self::NotWritten && extent == Extent::All)
    }
}

impl Results {
    /// Fails if one of the files could not be created. `own` has those of the plan's earlier runs.
    pub(super) fn prepare(
        table: &str,
        file: Option<&Path>,
        options: &Options,
        own: &[OwnFile],
    ) -> Result<Self, Failure> {
        let conflicts = options.conflicts.as_deref();
        if file.is_some() && file == conflicts {
            return Err(Failure::usage(
                "--file and --conflicts must name different files",
            ));
        }
        Ok(Self {
            written: Draft::prepare(Kind::Written, table, file, own)?,
            conflicts: Draft::prepare(Kind::Conflicts, table, conflicts, own)?,
        })
    }

    /// Sorts the plan's lines into the files.
    pub(super) fn fill(
        mut self,
        plan: &Plan,
        folder: &Folder,
        record: &mut Record,
        journal: &Journal,
        extent: Extent,
    ) -> Result<Saved, Failure> {
        let table_id = record.target().id;
        let failed = |error: io::Error| folder.failed(&error);
        // A byte for each line, on the disk, so that a plan of any length needs the same memory.
        let mut fates = BufWriter::new(folder.scratch_file().map_err(failed)?);
        let mut written_lines = 0;
        let mut left_lines = 0;
        let mut uncertain_lines = 0;
        let mut dropped_lines = 0;
        // Each line names their number, so that `undo` notices a file that was cut off.
        journal.unchanging(|| {
            for line in plan.lines()? {
                let fate = Fate::of(&line?.change, &table_id, journal, extent)?;
                fates.write_all(&[fate as u8]).map_err(failed)?;
                written_lines += u64::from(fate.is_for_undo());
                left_lines += u64::from(fate.is_left(extent));
                uncertain_lines += u64::from(fate.is_uncertain());
                dropped_lines += u64::from(!fate.is_for_undo() && !fate.is_left(extent));
            }
            Ok(())
        })?;
        fates.rewind().map_err(failed)?;
        let mut fates = BufReader::new(fates.get_ref());
        for text in plan.texts()? {
            let mut text = text?;
            let fate = Fate::read(&mut fates).map_err(failed)?;
            if fate.is_for_undo() {
                self.written.add(&with_count(&text, written_lines)?)?;
            }
            if fate.is_uncertain() {
                let mut change = plan.change_in(&text)?;
                change.mark_uncertain();
                text = change.line();
            }
            if fate.is_left(extent) {
                self.conflicts.add(&with_count(&text, left_lines)?)?;
            }
        }
        // Without the journal, only the earlier files say what was written.
        let outdated = match extent {
            Extent::All | Extent::Begun => record.files.clone(),
            Extent::Unknown => Vec::new(),
        };
        let mut note = |file| {
            record.files.push(file);
            folder.save(record)
        };
        Ok(Saved {
            written: self.written.publish(&outdated, &mut note)?,
            conflicts: self.conflicts.publish(&outdated, &mut note)?,
            written_lines,
            conflict_lines: left_lines - uncertain_lines,
            uncertain_lines,
            dropped_lines,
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
            dropped_lines: Some(self.dropped_lines),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_that_undo_has_taken_is_in_both_files_and_is_never_retried() {
        let [back, forth] = [Direction::Backward, Direction::Forward].map(|it| it as u8);
        let mut progress = Progress::default();
        for (marks, fate) in [
            (vec![], Fate::NotWritten),
            (vec![forth, forth], Fate::Written),
            (vec![forth, back], Fate::Doubted),
            (vec![back, back], Fate::Doubted),
        ] {
            progress.marks = marks;
            for extent in [Extent::All, Extent::Begun] {
                assert_eq!(Fate::after(&progress, extent), fate, "{progress:?}");
            }
        }
        assert!(Fate::Doubted.is_for_undo() && Fate::Doubted.is_left(Extent::Begun));
    }
}
