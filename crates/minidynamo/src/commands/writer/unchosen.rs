//! The lines for which the user has not said what to undo.
//!
//! A line has all writes of its period, the good ones too. If all lines differ in the same single
//! path, that path is the mistake. Otherwise only the user knows. Inserts count as one path, and so
//! do deletes.

use dynamodb::replace::paths;
use items::Path;

use super::change::Change;
use super::line_counts::{LineCounts, MAX_COUNTED_NAMES};
use super::shown;
use crate::commands::changes::line::Kind;
use crate::failure::Failure;
use crate::output::units::count;

#[derive(Default)]
pub(super) struct Unchosen {
    inserts: u64,
    deletes: u64,
    /// For the message only, because long paths are cut short in it.
    updates: LineCounts,
    first_path: Option<Path>,
    has_second_path: bool,
}

impl Unchosen {
    pub(super) fn add(&mut self, change: &Change) {
        match change.kind() {
            Kind::Insert => self.inserts += 1,
            Kind::Delete => self.deletes += 1,
            Kind::Update => self.add_update(change),
        }
    }

    fn add_update(&mut self, change: &Change) {
        let (Some(old), Some(new)) = (&change.old, &change.new) else {
            return;
        };
        let mut last: Option<Path> = None;
        let mut counted = 0;
        paths::for_each_difference(old, new, |path| {
            let is_in_last = |last: &Path| paths::contains(last, path);
            if counted == MAX_COUNTED_NAMES || last.as_ref().is_some_and(is_in_last) {
                return;
            }
            counted += 1;
            last = Some(path.clone());
            self.updates.add(&shown(&paths::text(path)));
            let first = self.first_path.get_or_insert_with(|| path.clone());
            self.has_second_path |= first != path;
        });
    }

    /// The error, if the lines differ in more than one path.
    pub(super) fn refusal(&self) -> Option<Failure> {
        let mut kinds = Vec::from_iter(self.updates.text());
        kinds.extend((self.inserts > 0).then(|| count(self.inserts, "insert")));
        kinds.extend((self.deletes > 0).then(|| count(self.deletes, "delete")));
        if kinds.len() < 2 && !self.has_second_path {
            return None;
        }
        let cure = if self.first_path.is_some() {
            "name each bad path with --attribute, or take all back with --all-attributes or --whole-items"
        } else {
            "filter the list, or take all back with --whole-items"
        };
        Some(Failure::usage(format!(
            "the lines have several kinds of change, and some may be good ({}): {cure}",
            kinds.join(", ")
        )))
    }
}
