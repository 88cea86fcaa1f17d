//! Wrappers that record which locks each thread holds.

mod held;
pub(crate) mod mutex;
mod order;
pub(crate) mod rw_lock;
#[cfg(feature = "watch")]
pub mod watch;

use std::fmt;
use std::ops::{Deref, DerefMut};

use held::Held;

/// A library's guard, and the record that this thread holds its lock.
pub struct Guard<G> {
    inner: G,
    held: Held,
}

impl<G: Deref> Deref for Guard<G> {
    type Target = G::Target;

    fn deref(&self) -> &Self::Target {
        &self.inner
    }
}

impl<G: DerefMut> DerefMut for Guard<G> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.inner
    }
}

impl<G: fmt::Debug> fmt::Debug for Guard<G> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}
