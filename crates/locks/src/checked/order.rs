//! The graph of which locks were taken under which others.
//!
//! Its nodes are *classes*, as in Linux's lockdep: all locks of one type that one line creates. So
//! the graph stays small, and a path on one shard meets the opposite path on another.
//!
//! Fields of one type share a class if their struct derives `Default`. Their distance is the same in
//! each such struct, so it shows which of them a thread has taken first.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::panic::Location;

pub(super) type Place = &'static Location<'static>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Class {
    pub(super) created: Place,
    pub(super) lock_type: &'static str,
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
        writeln!(f, "  {} holds {}", outer.at, outer.class.lock_type)?;
        writeln!(f, "    while {} takes {}", inner.at, inner.class.lock_type)
    }
}

pub(super) struct Order {
    /// The first nesting of each pair of classes, by the outer one and the inner one.
    between: BTreeMap<Class, BTreeMap<Class, Nesting>>,
    /// The first nesting within each class, by the distance from the outer lock to the inner one.
    within: BTreeMap<(Class, usize), Nesting>,
}

impl Order {
    pub(super) const fn new() -> Self {
        Self {
            between: BTreeMap::new(),
            within: BTreeMap::new(),
        }
    }

    /// Records a nesting of two locks. Fails with the cycle that it would close.
    pub(super) fn add(&mut self, nesting: Nesting) -> Result<(), Vec<Nesting>> {
        let outer = nesting.outer.class;
        let inner = nesting.inner.class;
        if outer == inner {
            let distance = nesting.inner.instance.wrapping_sub(nesting.outer.instance);
            if let Some(opposite) = self.within.get(&(outer, distance.wrapping_neg())) {
                return Err(vec![*opposite, nesting]);
            }
            self.within.entry((outer, distance)).or_insert(nesting);
            return Ok(());
        }
        if let Some(mut cycle) = self.path(inner, outer, &mut BTreeSet::new()) {
            cycle.push(nesting);
            return Err(cycle);
        }
        let under_outer = self.between.entry(outer).or_default();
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
        self.between.get(&from)?.iter().find_map(|(next, nesting)| {
            let mut path = self.path(*next, to, seen)?;
            path.insert(0, *nesting);
            Some(path)
        })
    }
}
