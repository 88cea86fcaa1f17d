//! The graph of which locks were taken under which others.
//!
//! Its nodes are *classes*, as in Linux's lockdep: all locks of one type that one line creates. So
//! the graph stays small, and a path on one shard meets the opposite path on another.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::panic::Location;

pub(super) type Place = &'static Location<'static>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Class {
    pub(super) created: Place,
    pub(super) value_type: &'static str,
}

/// A lock, and where a thread took it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Taken {
    pub(super) class: Class,
    /// Tells the locks of one class apart.
    pub(super) instance: usize,
    pub(super) at: Place,
}

/// A thread waited for `inner` while it held `outer`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Nesting {
    pub(super) outer: Taken,
    pub(super) inner: Taken,
}

impl fmt::Display for Nesting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { outer, inner } = self;
        writeln!(f, "  {} holds {}", outer.at, outer.class.value_type)?;
        writeln!(f, "    while {} takes {}", inner.at, inner.class.value_type)
    }
}

/// The first nesting of each pair of classes, by the outer one and the inner one.
pub(super) struct Order(BTreeMap<Class, BTreeMap<Class, Nesting>>);

impl Order {
    pub(super) const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Records a nesting of two classes. Fails with the cycle that it would close.
    pub(super) fn add(&mut self, nesting: Nesting) -> Result<(), Vec<Nesting>> {
        let outer = nesting.outer.class;
        let inner = nesting.inner.class;
        if let Some(mut cycle) = self.path(inner, outer, &mut BTreeSet::new()) {
            cycle.push(nesting);
            return Err(cycle);
        }
        let under_outer = self.0.entry(outer).or_default();
        under_outer.entry(inner).or_insert(nesting);
        Ok(())
    }

    fn path(&self, from: Class, to: Class, seen: &mut BTreeSet<Class>) -> Option<Vec<Nesting>> {
        if from == to {
            return Some(Vec::new());
        }
        if !seen.insert(from) {
            return None;
        }
        self.0.get(&from)?.iter().find_map(|(next, nesting)| {
            let mut path = self.path(*next, to, seen)?;
            path.insert(0, *nesting);
            Some(path)
        })
    }
}
