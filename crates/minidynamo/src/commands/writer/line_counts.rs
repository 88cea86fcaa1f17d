//! How many lines change each attribute or path.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::Serialize;

use super::shown;

/// Items may use data as the names of attributes, so only this many are counted.
pub(super) const MAX_COUNTED_NAMES: usize = 1000;
pub(super) const MAX_SHOWN_NAMES: usize = 20;

#[derive(Debug, Default, Serialize)]
pub(super) struct LineCounts(BTreeMap<String, u64>);

impl LineCounts {
    pub(super) fn add(&mut self, name: &str) {
        if let Some(lines) = self.0.get_mut(name) {
            *lines += 1;
        } else if self.0.len() < MAX_COUNTED_NAMES {
            self.0.insert(name.to_owned(), 1);
        }
    }

    /// Such as "price 200, stock 180", the most frequent first. `None` if there is no name.
    pub(super) fn text(&self) -> Option<String> {
        let mut all = Vec::from_iter(&self.0);
        all.sort_by_key(|(_, lines)| Reverse(**lines));
        let first = all.iter().take(MAX_SHOWN_NAMES);
        let mut parts: Vec<_> = first
            .map(|(name, lines)| format!("{} {lines}", shown(name)))
            .collect();
        if all.len() > MAX_SHOWN_NAMES {
            parts.push("and more".to_owned());
        }
        (!parts.is_empty()).then(|| parts.join(", "))
    }
}
