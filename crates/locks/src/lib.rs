//! The locks that block a thread. Test builds check the order in which threads take them.
//!
//! In a product build, these are the types of `parking_lot`, and tokio's `watch`, whose value is
//! behind a read-write lock. With the feature `checked`, they are wrappers with the same methods.
//! Add a method there when you first need it.
//!
//! If one thread takes A and then B, and another takes B and then A, they can deadlock. The check
//! finds this even if the two never meet: a process only has to run both paths once.

#[cfg(feature = "checked")]
mod checked;

#[cfg(feature = "checked")]
pub use checked::{
    mutex::{Condvar, MappedMutexGuard, Mutex, MutexGuard},
    rw_lock::{RwLock, RwLockReadGuard, RwLockWriteGuard},
};
#[cfg(not(feature = "checked"))]
pub use parking_lot::{
    Condvar, MappedMutexGuard, Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard,
};

#[cfg(all(feature = "watch", feature = "checked"))]
pub use checked::watch;
#[cfg(all(feature = "watch", not(feature = "checked")))]
pub use tokio::sync::watch;

pub use parking_lot::WaitTimeoutResult;
