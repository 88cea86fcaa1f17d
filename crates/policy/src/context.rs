//! The facts of a request, by condition key.

use std::borrow::Cow;

use crate::key::{self, Key};
use crate::scope::Scope;

/// Condition keys with their values. Keys ignore case.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Context(Vec<(Cow<'static, str>, Values)>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Values {
    One(String),
    Many(Vec<String>),
}

impl Context {
    /// Gives a key one value, in place of those it had.
    pub fn set(&mut self, key: &str, value: impl Into<String>) {
        self.put(key, Values::One(value.into()));
    }

    /// Gives a key a set of values. A key with an empty set counts as absent.
    pub fn set_all(&mut self, key: &str, mut values: Vec<String>) {
        // A value that stands several times is one value, also for an operator without a prefix.
        values.dedup();
        self.put(key, Values::Many(values));
    }

    /// The values of a key.
    pub fn get(&self, key: &str) -> Option<&[String]> {
        match &self.0.iter().find(|it| key::same(&it.0, key))?.1 {
            Values::One(value) => Some(std::slice::from_ref(value)),
            Values::Many(values) => Some(values),
        }
    }

    fn put(&mut self, key: &str, values: Values) {
        if let Some(entry) = self.0.iter_mut().find(|it| key::same(&it.0, key)) {
            entry.1 = values;
            return;
        }
        let listed = key::listed().find(|it| *it == key);
        let name = listed.map_or_else(|| Cow::Owned(key.to_owned()), Cow::Borrowed);
        self.0.push((name, values));
    }
}

/// The keys whose values are not known yet.
#[derive(Clone, Copy)]
pub(crate) enum Open {
    None,
    Absent,
    OfDynamodb,
}

/// What a statement is matched with. The first context that has a key counts.
#[derive(Clone, Copy)]
pub(crate) struct Facts<'a> {
    pub(crate) contexts: &'a [&'a Context],
    pub(crate) open: Open,
    pub(crate) scope: Option<&'a Scope>,
}

impl<'a> Facts<'a> {
    pub(crate) const NONE: Facts<'static> = Facts {
        contexts: &[],
        open: Open::None,
        scope: None,
    };

    /// Empty if the key is absent.
    pub(crate) fn values(self, key: &Key) -> &'a [String] {
        let found = self.contexts.iter().find_map(|it| it.get(&key.name));
        found.unwrap_or_default()
    }

    pub(crate) fn is_open(self, key: &Key) -> bool {
        match self.open {
            Open::None => false,
            Open::Absent => self.contexts.iter().all(|it| it.get(&key.name).is_none()),
            Open::OfDynamodb => key.is_of_dynamodb,
        }
    }
}
