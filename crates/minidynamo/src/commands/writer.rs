//! The writer of `undo`, `apply` and `bulk`.
//!
//! Each of them changes many items that clients are using. Its unit is a *line*: a key with an old
//! and a new image. The writer takes the item from one image to the other, whole or only at some
//! paths. An item that has neither is a *conflict*, and stays.
//!
//! 1. The command checks or computes all lines, and copies them to a private file, the [`plan`].
//! 2. It shows the [`preview`], and asks.
//! 3. It [writes](mod@write) each line of the plan with a conditional [`call`], and many calls share a
//!    batch. So it writes exactly what it has shown, and holds only the items of its running calls.
//!
//! Values can't show that a client has deleted a restored item again. So the [`journal`] notes each
//! line before its write and after it, and a later run writes no finished line. That run still
//! [reads](reread) the items of those lines, and names each one that is [as before](held_back).

mod call;
pub(super) mod change;
mod check;
mod choice;
pub(super) mod expiry;
pub(super) mod files;
mod fold;
mod held_back;
mod input;
pub(super) mod irreversible;
pub(super) mod journal;
mod line_counts;
mod listed;
pub(super) mod new_file;
pub(super) mod next;
pub(super) mod plan;
pub(super) mod preview;
pub(super) mod progress;
mod request;
mod reread;
mod room;
pub(super) mod tally;
pub(super) mod target;
#[cfg(test)]
mod tests;
mod unchosen;
pub(super) mod write;

use std::path::PathBuf;

use super::Context;
use super::confirm::{self, Loss, Question};
use crate::failure::Failure;
use crate::{number, output};

/// The command that uses the writer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verb {
    Undo,
    Apply,
    Bulk,
}

/// Which image of a line its item gets. The journal stores these numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    /// The old one.
    Backward = 1,
    /// The new one.
    Forward = 2,
}

/// The flags that all three commands have.
#[derive(Debug, Default, clap::Args)]
pub(super) struct Options {
    /// Only say what would happen to the table as it is now
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Don't ask. Required without a terminal
    #[arg(long, short)]
    pub(super) yes: bool,
    /// A new file for the lines that were not written [default: TABLE-conflicts.jsonl, with a number if that exists]
    #[arg(long, value_name = "FILE")]
    pub(super) conflicts: Option<PathBuf>,
    /// Write at most this many items a second [default: no limit]
    #[arg(long, value_name = "N", value_parser = number::within::<u32>(1..=1_000_000))]
    pub(super) rate: Option<u32>,
}

impl Verb {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Undo => "undo",
            Self::Apply => "apply",
            Self::Bulk => "bulk",
        }
    }

    /// What it does to a line, in messages.
    fn present(self) -> &'static str {
        match self {
            Self::Bulk => "write",
            other => other.name(),
        }
    }

    fn past(self) -> &'static str {
        match self {
            Self::Undo => "undone",
            Self::Apply => "applied",
            Self::Bulk => "written",
        }
    }

    pub(super) fn direction(self) -> Direction {
        match self {
            Self::Undo => Direction::Backward,
            Self::Apply | Self::Bulk => Direction::Forward,
        }
    }
}

impl Options {
    /// Shows the preview, and fails unless the command may write.
    pub(super) fn ask(
        &self,
        preview: &preview::Preview,
        question: &str,
        context: &Context,
    ) -> Result<(), Failure> {
        let must_ask = !self.yes && !self.dry_run && preview.counts.total() > 0;
        let summary = preview.summary();
        if !context.json() || (must_ask && confirm::has_person()) {
            output::remark(&summary);
        }
        if !must_ask {
            return Ok(());
        }
        let question = Question {
            loss: Loss::Unnamed,
            text: question,
            preview: &summary,
            otherwise: "nothing was written",
        };
        question.confirm(self.yes)
    }
}

/// Adds to a failure that it came before the first write.
pub(super) fn not_begun(failure: Failure) -> Failure {
    failure.with_advice("nothing was written")
}

/// The beginning of a text from the input, on one line.
pub(super) fn shown(text: &str) -> String {
    const MAX_CHARACTERS: usize = 200;
    let mut shown = String::new();
    let mut characters = text.chars();
    for character in characters.by_ref().take(MAX_CHARACTERS) {
        if character.is_control() {
            shown.extend(character.escape_default());
        } else {
            shown.push(character);
        }
    }
    shown.extend(characters.next().map(|_| '…'));
    shown
}
