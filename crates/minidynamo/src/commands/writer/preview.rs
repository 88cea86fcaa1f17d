//! What the user must know about a plan before its first write.

use std::collections::{BTreeMap, BTreeSet};

use dynamodb::replace::paths;
use items::EncodedItem;

use super::change::Change;
use super::expiry::Expiry;
use super::irreversible::Irreversible;
use super::line_counts::{LineCounts, MAX_SHOWN_NAMES};
use super::target::Target;
use super::{Direction, Verb, shown};
use crate::commands::changes::line::Counts;
use crate::moment;
use crate::output::units::count;

const EXAMPLES_OF_EACH_KIND: u64 = 2;

#[derive(Debug)]
pub(in crate::commands) struct Preview {
    verb: Verb,
    table: String,
    pub(super) expiry: Expiry,
    /// The lines of the plan.
    pub(in crate::commands) counts: Counts,
    /// For each attribute, the lines that change it. These need not be in the plan.
    pub(super) attributes: LineCounts,
    /// The lines that are not in the plan, because they change none of the chosen attributes.
    pub(in crate::commands) unaffected: u64,
    /// The lines that write an expiry that has passed.
    pub(super) expired: u64,
    /// The deleted items that `undo` won't bring back, because TTL may delete them at once.
    expired_deletes: u64,
    /// Only `bulk` has such lines.
    pub(in crate::commands) irreversible: Irreversible,
    pub(in crate::commands) warnings: Vec<String>,
    /// A line of the plan, with paths if any has them.
    pub(super) sample: Option<Change>,
    has_whole_updates: bool,
    examples: BTreeSet<String>,
}

impl Preview {
    pub(in crate::commands) fn new(verb: Verb, target: &Target) -> Self {
        Self {
            verb,
            table: target.name.clone(),
            expiry: target.expiry.clone(),
            counts: Counts::default(),
            attributes: LineCounts::default(),
            unaffected: 0,
            expired: 0,
            expired_deletes: 0,
            irreversible: Irreversible::new(target.indexes.clone()),
            warnings: Vec::new(),
            sample: None,
            has_whole_updates: false,
            examples: BTreeSet::new(),
        }
    }

    pub(in crate::commands) fn count_attributes(&mut self, change: &Change) {
        for name in changed_attributes(change) {
            self.attributes.add(name);
        }
    }

    /// Counts a line of the plan.
    pub(super) fn add(&mut self, change: &Change) {
        let direction = self.verb.direction();
        if self.counts.add(change.kind()) <= EXAMPLES_OF_EACH_KIND {
            self.examples.insert(example(change, direction));
        }
        let is_better = |sample: &Change| sample.paths.is_none() && change.paths.is_some();
        if self.sample.as_ref().is_none_or(is_better) {
            self.sample = Some(change.clone());
        }
        if self.verb == Verb::Bulk {
            self.irreversible.add(change);
        }
        self.has_whole_updates |= change.is_update() && change.paths.is_none();
        let now = moment::now();
        self.expired += u64::from(self.expiry.is_reached_by(change, direction, now));
        if let (Verb::Undo, Some(old), None) = (self.verb, &change.old, &change.new) {
            self.expired_deletes += u64::from(self.expiry.may_delete(old, now));
        }
    }

    /// Whether a line of the plan is written by its paths.
    pub(super) fn has_paths(&self) -> bool {
        self.sample.as_ref().is_some_and(|it| it.paths.is_some())
    }

    /// Whether `--attribute` would write less than the plan does.
    pub(super) fn may_choose_attributes(&self) -> bool {
        self.has_whole_updates
    }

    pub(super) fn summary(&self) -> String {
        let verb = self.verb.present();
        let mut lines = vec![format!(
            "to {verb} in table {}: {}",
            self.table, self.counts
        )];
        lines.extend(self.examples.iter().map(|it| format!("  {it}")));
        let others = self.counts.total() - self.examples.len() as u64;
        if others > 0 {
            lines.push(format!("  and {others} more"));
        }
        if let Some(attributes) = self.attributes.text() {
            lines.push(format!("lines for each attribute: {attributes}"));
        }
        if self.unaffected > 0 {
            lines.push(match self.verb {
                Verb::Bulk => format!(
                    "left out: {} with these values",
                    count(self.unaffected, "item")
                ),
                _ => format!(
                    "left out: {} without an update of the chosen attributes",
                    count(self.unaffected, "line")
                ),
            });
        }
        if self.expired_deletes > 0 {
            let items = count(self.expired_deletes, "deleted item");
            lines.push(format!("this leaves {items} {}", self.expiry.advice()));
        }
        if self.expired > self.expired_deletes {
            let image = match self.verb.direction() {
                Direction::Backward => "old image",
                Direction::Forward => "new image",
            };
            let images = count(self.expired - self.expired_deletes, image);
            lines.push(format!(
                "warning: TTL will delete {images} at once: to prevent that, turn TTL off first"
            ));
        }
        lines.extend(
            self.irreversible
                .problem()
                .map(|it| format!("warning: {it}")),
        );
        lines.extend(self.warnings.iter().map(|it| format!("warning: {it}")));
        lines.join("\n")
    }
}

fn example(change: &Change, direction: Direction) -> String {
    let key = change.shown_key();
    let (put, update) = match direction {
        Direction::Backward => ("put back", "revert"),
        Direction::Forward => ("put", "update"),
    };
    if change.wanted(direction).is_none() {
        return format!("delete {key}");
    }
    if !change.is_update() {
        return format!("{put} {key}");
    }
    let names: Vec<_> = match &change.paths {
        Some(chosen) => chosen
            .iter()
            .take(MAX_SHOWN_NAMES)
            .map(paths::text)
            .collect(),
        None => changed_attributes(change)
            .into_iter()
            .take(MAX_SHOWN_NAMES)
            .map(str::to_owned)
            .collect(),
    };
    format!("{update} {key}: {}", shown(&names.join(", ")))
}

/// The names of the attributes that an update changes.
fn changed_attributes(change: &Change) -> BTreeSet<&str> {
    let (Some(old), Some(new)) = (&change.old, &change.new) else {
        return BTreeSet::new();
    };
    let [old, new] = [old, new].map(|it: &EncodedItem| BTreeMap::from_iter(it));
    let names = old.keys().chain(new.keys()).copied();
    names
        .filter(|name| old.get(name) != new.get(name))
        .collect()
}
