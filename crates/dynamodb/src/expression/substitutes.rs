//! One of a request's two maps: its `#names` or its `:values`.

use std::cell::Cell;

use crate::Error;

/// What each key stands for, and whether an expression has referred to it.
#[derive(Debug)]
pub(super) struct Substitutes<'a, T> {
    /// Sorted by key, each key once.
    entries: Vec<Substitute<'a, T>>,
}

#[derive(Debug)]
pub(super) struct Substitute<'a, T> {
    /// With its sign.
    pub(super) key: &'a str,
    pub(super) meaning: T,
    is_used: Cell<bool>,
}

impl<'a, T> Substitute<'a, T> {
    pub(super) fn new(key: &'a str, meaning: T) -> Self {
        Self {
            key,
            meaning,
            is_used: Cell::new(false),
        }
    }
}

impl<'a, T> Substitutes<'a, T> {
    /// If a key occurs more than once, the last one counts.
    pub(super) fn new(mut entries: Vec<Substitute<'a, T>>) -> Self {
        // The sort is stable, and the first of equal neighbours stays.
        entries.reverse();
        entries.sort_by_key(|it| it.key);
        entries.dedup_by_key(|it| it.key);
        Self { entries }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Substitute<'a, T>> {
        self.entries.iter()
    }

    /// What the key stands for. It counts as used from then on.
    pub(super) fn resolve(&self, key: &str) -> Option<&T> {
        let place = self.entries.binary_search_by_key(&key, |it| it.key).ok()?;
        let entry = &self.entries[place];
        entry.is_used.set(true);
        Some(&entry.meaning)
    }

    /// `member` is the map's name in the request.
    pub(super) fn refuse_unused(&self, member: &str) -> Result<(), Error> {
        let unused = self.iter().filter(|it| !it.is_used.get());
        let unused: Vec<_> = unused.map(|it| it.key).collect();
        if unused.is_empty() {
            return Ok(());
        }
        let keys = unused.join(", ");
        Err(Error::validation(format!(
            "Value provided in {member} unused in expressions: keys: {{{keys}}}"
        )))
    }
}
