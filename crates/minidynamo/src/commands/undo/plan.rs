//! The first pass: a checked copy of the input, and what the user must know about it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Seek as _, Write as _};
use std::path::Path;

use indicatif::ProgressBar;
use items::EncodedItem;
use model::features::expires_at;
use transfer::changes::Changes;

use super::check::{Change, Checker, shown};
use super::target::Target;
use crate::commands::changes::line::{Counts, Kind};
use crate::failure::Failure;
use crate::moment;
use crate::output::units::count;

const EXAMPLES_OF_EACH_KIND: u64 = 2;

#[derive(Debug)]
pub(super) struct Plan {
    /// It has no name, so nothing else changes it, and it disappears with the process.
    copy: File,
    pub(super) counts: Counts,
    /// The number of old images that TTL will delete at once.
    pub(super) expired: u64,
    examples: BTreeSet<String>,
}

impl Plan {
    pub(super) fn read(
        path: &Path,
        target: &Target,
        from_table: Option<&str>,
    ) -> Result<Self, Failure> {
        let input = Changes::find(path).map_err(|error| Failure::usage(error.message))?;
        let mut checker = Checker::new(target, from_table, input.export.as_ref());
        let mut plan = Self {
            copy: tempfile::tempfile().map_err(|error| unusable_copy(&error))?,
            counts: Counts::default(),
            expired: 0,
            examples: BTreeSet::new(),
        };
        let bar = ProgressBar::new_spinner().with_message("checking the input");
        let mut of_copy = None;
        let read = input.read(&mut |_, _, text| {
            bar.inc(1);
            let added = plan.add(&checker.check(text)?, target);
            added.map_err(|error| of_copy.insert(unusable_copy(&error)).message.clone())
        });
        read.map_err(|error| of_copy.unwrap_or_else(|| Failure::usage(error.message)))?;
        Ok(plan)
    }

    fn add(&mut self, change: &Change, target: &Target) -> io::Result<()> {
        // An export also lists the items that were written without a change.
        if change.old == change.new {
            return Ok(());
        }
        let kind = Kind::of(change.old.as_ref(), change.new.as_ref());
        if self.counts.add(kind) <= EXAMPLES_OF_EACH_KIND {
            self.examples.insert(example(change));
        }
        if let Some(attribute) = &target.expiry
            && let Some(old) = &change.old
        {
            let now = moment::now() / 1000;
            self.expired += u64::from(expires_at(old, attribute, now).is_some_and(|it| it <= now));
        }
        self.copy.write_all(&change.line())
    }

    /// The checked lines, without their ends.
    pub(super) fn lines(&self) -> Result<impl Iterator<Item = Result<String, Failure>>, Failure> {
        let mut copy = BufReader::new(&self.copy);
        copy.rewind().map_err(|error| unusable_copy(&error))?;
        Ok(copy
            .lines()
            .map(|line| line.map_err(|error| unusable_copy(&error))))
    }

    pub(super) fn summary(&self, table: &str) -> String {
        let mut lines = vec![format!("to undo in table {table}: {}", self.counts)];
        lines.extend(self.examples.iter().map(|it| format!("  {it}")));
        let others = self.counts.total() - self.examples.len() as u64;
        if others > 0 {
            lines.push(format!("  and {others} more"));
        }
        if self.expired > 0 {
            let images = count(self.expired, "old image");
            lines.push(format!(
                "warning: TTL will delete {images} at once: to prevent that, turn TTL off first"
            ));
        }
        lines.join("\n")
    }
}

fn example(change: &Change) -> String {
    let key = change.shown_key();
    match (&change.old, &change.new) {
        (None, _) => format!("delete {key}"),
        (Some(_), None) => format!("put back {key}"),
        (Some(old), Some(new)) => format!("revert {key}: {}", shown(&differences(old, new))),
    }
}

/// The names of the attributes that differ.
fn differences(old: &EncodedItem, new: &EncodedItem) -> String {
    let names = old.iter().chain(new.iter()).map(|(name, _)| name);
    let names: BTreeSet<_> = names
        .filter(|name| old.get(name) != new.get(name))
        .take(20)
        .collect();
    Vec::from_iter(names).join(", ")
}

fn unusable_copy(error: &io::Error) -> Failure {
    Failure::new(format!(
        "can't keep a copy of the input in {}: {error}; set TMPDIR to a directory with room for it",
        std::env::temp_dir().display()
    ))
}
