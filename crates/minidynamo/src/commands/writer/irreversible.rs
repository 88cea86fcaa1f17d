//! The lines of `bulk` that `undo` could not take back, because an index refuses their old images.

use model::Index;

use super::Direction;
use super::change::Change;
use super::journal::{Journal, LineId};
use super::plan::Plan;
use super::target::Target;
use crate::commands::left_out;
use crate::failure::Failure;
use crate::output::units::count;

#[derive(Debug)]
pub(in crate::commands) struct Irreversible {
    indexes: Vec<Index>,
    lines: u64,
    /// The key of the first of these lines, and the index that refuses it.
    example: Option<String>,
}

impl Irreversible {
    pub(super) fn new(indexes: Vec<Index>) -> Self {
        Self {
            indexes,
            lines: 0,
            example: None,
        }
    }

    /// Counts only the lines that a plan may still write when it goes on.
    pub(in crate::commands) fn left_in(
        plan: &Plan,
        target: &Target,
        journal: &Journal,
    ) -> Result<Self, Failure> {
        let mut left = Self::new(target.indexes.clone());
        if plan.preview.irreversible.lines == 0 {
            return Ok(left);
        }
        for line in plan.lines()? {
            let change = line?.change;
            let progress = journal.get(LineId::of(&target.id, &change))?;
            if !progress.is_finished(Direction::Forward) {
                left.add(&change);
            }
        }
        Ok(left)
    }

    pub(super) fn add(&mut self, change: &Change) {
        let Some(old) = &change.old else {
            return;
        };
        let refuses = |index: &&Index| left_out::refuses(index, change.new.as_ref(), old);
        if let Some(index) = self.indexes.iter().find(refuses) {
            self.lines += 1;
            self.example
                .get_or_insert_with(|| format!("{} in index {}", change.shown_key(), index.name));
        }
    }

    /// `None` if there is no such line.
    pub(in crate::commands) fn problem(&self) -> Option<String> {
        let example = self.example.as_ref()?;
        Some(format!(
            "undo could not bring back {} whose old value does not fit an index, such as {example}",
            count(self.lines, "item")
        ))
    }
}
