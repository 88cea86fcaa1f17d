//! What the user must know about a plan before its first write.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use dynamodb::replace::paths;
use items::EncodedItem;
use model::features::expires_at;

use super::change::Change;
use super::target::Target;
use super::{Direction, Verb, shown};
use crate::commands::changes::line::Counts;
use crate::moment;
use crate::output::units::count;

const EXAMPLES_OF_EACH_KIND: u64 = 2;
/// Items may use data as the names of attributes, so only this many are counted.
const MAX_COUNTED_ATTRIBUTES: usize = 1000;
const MAX_SHOWN_ATTRIBUTES: usize = 20;

#[derive(Debug)]
pub(in crate::commands) struct Preview {
    verb: Verb,
    table: String,
    /// The attribute of the table's TTL, if that is on.
    expiry: Option<String>,
    /// The lines of the plan.
    pub(in crate::commands) counts: Counts,
    /// For each attribute, the lines that change it. These need not be in the plan.
    pub(super) attributes: BTreeMap<String, u64>,
    /// The lines that are not in the plan, because they change none of the chosen attributes.
    pub(in crate::commands) unaffected: u64,
    /// The number of written items that TTL will delete at once.
    pub(super) expired: u64,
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
            attributes: BTreeMap::new(),
            unaffected: 0,
            expired: 0,
            warnings: Vec::new(),
            sample: None,
            has_whole_updates: false,
            examples: BTreeSet::new(),
        }
    }

    pub(in crate::commands) fn count_attributes(&mut self, change: &Change) {
        for name in changed_attributes(change) {
            if let Some(lines) = self.attributes.get_mut(name) {
                *lines += 1;
            } else if self.attributes.len() < MAX_COUNTED_ATTRIBUTES {
                self.attributes.insert(name.to_owned(), 1);
            }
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
        self.has_whole_updates |= change.is_update() && change.paths.is_none();
        if let Some(attribute) = &self.expiry
            && let Some(wanted) = change.wanted(direction)
            && change
                .paths
                .as_ref()
                .is_none_or(|all| all.iter().any(|it| it.attribute == *attribute))
        {
            let now = moment::now() / 1000;
            self.expired +=
                u64::from(expires_at(wanted, attribute, now).is_some_and(|it| it <= now));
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

    /// Such as "price 200, stock 180", the most frequent first.
    pub(super) fn changed_attributes(&self) -> String {
        let mut all = Vec::from_iter(&self.attributes);
        all.sort_by_key(|(_, lines)| Reverse(**lines));
        let first = all.iter().take(MAX_SHOWN_ATTRIBUTES);
        let mut parts: Vec<_> = first
            .map(|(name, lines)| format!("{} {lines}", shown(name)))
            .collect();
        if all.len() > MAX_SHOWN_ATTRIBUTES {
            parts.push("and more".to_owned());
        }
        parts.join(", ")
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
        if !self.attributes.is_empty() {
            lines.push(format!(
                "lines for each attribute: {}",
                self.changed_attributes()
            ));
        }
        if self.has_whole_updates && self.attributes.len() > 1 {
            lines.push(format!(
                "hint: this will {verb} all of these attributes: to keep the good writes, name the bad ones with --attribute"
            ));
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
        if self.expired > 0 {
            let image = match self.verb.direction() {
                Direction::Backward => "old image",
                Direction::Forward => "new image",
            };
            let images = count(self.expired, image);
            lines.push(format!(
                "warning: TTL will delete {images} at once: to prevent that, turn TTL off first"
            ));
        }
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
            .take(MAX_SHOWN_ATTRIBUTES)
            .map(paths::text)
            .collect(),
        None => changed_attributes(change)
            .into_iter()
            .take(MAX_SHOWN_ATTRIBUTES)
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
