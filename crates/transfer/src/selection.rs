//! Decides into which table an item goes. A wanted table replaces the name in the input, or selects
//! one of several.

use std::collections::BTreeSet;

use crate::error::quoted;

/// Bounds the memory for names.
const MAX_NAMES: usize = 10_000;

pub(crate) struct Selection {
    wanted: Option<String>,
    /// The tables of the input, as far as they are known.
    names: BTreeSet<String>,
    has_renamed: bool,
}

impl Selection {
    pub(crate) fn new(wanted: Option<String>) -> Self {
        Self {
            wanted,
            names: BTreeSet::new(),
            has_renamed: false,
        }
    }

    /// Notes tables that the input has.
    pub(crate) fn announce(&mut self, names: impl IntoIterator<Item = String>) {
        let room = MAX_NAMES.saturating_sub(self.names.len());
        self.names.extend(names.into_iter().take(room));
    }

    /// Whether it is still open if the wanted table replaces this name.
    pub(crate) fn may_rename(&self, name: &str) -> bool {
        let is_unknown = |wanted: &String| wanted != name && !self.names.contains(wanted);
        !self.has_renamed && self.wanted.as_ref().is_some_and(is_unknown)
    }

    /// The same as `table` for a name that the input only refers to. It decides nothing.
    pub(crate) fn mentioned(&self, name: &str) -> Option<String> {
        let wanted = self.wanted.as_deref().unwrap_or(name);
        (wanted == name || self.has_renamed && self.names.contains(name)).then(|| wanted.to_owned())
    }

    /// The table for what has this name in the input. `None` if it is not selected.
    pub(crate) fn table(&mut self, name: Option<&str>) -> Result<Option<String>, String> {
        let (wanted, name) = match (self.wanted.clone(), name) {
            (None, None) => {
                return Err("the input names no table: give one as the first argument".to_owned());
            }
            (None, Some(name)) => return Ok(Some(name.to_owned())),
            (Some(wanted), None) => return Ok(Some(wanted)),
            (Some(wanted), Some(name)) => (wanted, name),
        };
        if !self.names.contains(name) {
            self.announce([name.to_owned()]);
        }
        if self.names.contains(&wanted) && !self.has_renamed {
            return Ok((name == wanted).then_some(wanted));
        }
        if self.names.len() == 1 {
            self.has_renamed = true;
            return Ok(Some(wanted));
        }
        let names: Vec<_> = self.names.iter().take(10).map(|it| quoted(it)).collect();
        let advice = if self.has_renamed {
            "import them one by one"
        } else {
            "name one of them, or none to import all"
        };
        let names = names.join(", ");
        Err(format!("the input has several tables ({names}): {advice}"))
    }
}
