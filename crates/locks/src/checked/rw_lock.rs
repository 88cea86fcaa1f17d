//! `parking_lot`'s read-write lock, checked. A read counts like a write, because a waiting writer
//! makes readers wait for each other.

use std::fmt;
use std::panic::Location;

use super::Guard;
use super::order::{Place, Taken};

pub type RwLockReadGuard<'a, T> = Guard<parking_lot::RwLockReadGuard<'a, T>>;
pub type RwLockWriteGuard<'a, T> = Guard<parking_lot::RwLockWriteGuard<'a, T>>;

pub struct RwLock<T: ?Sized> {
    created: Place,
    inner: parking_lot::RwLock<T>,
}

impl<T> RwLock<T> {
    #[track_caller]
    pub const fn new(value: T) -> Self {
        Self {
            created: Location::caller(),
            inner: parking_lot::RwLock::new(value),
        }
    }

    pub fn into_inner(self) -> T {
        self.inner.into_inner()
    }
}

impl<T: Default> Default for RwLock<T> {
    #[track_caller]
    fn default() -> Self {
        Self::new(T::default())
    }
}

impl<T> From<T> for RwLock<T> {
    #[track_caller]
    fn from(value: T) -> Self {
        Self::new(value)
    }
}

impl<T: ?Sized + fmt::Debug> fmt::Debug for RwLock<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

impl<T: ?Sized> RwLock<T> {
    #[track_caller]
    fn taken(&self) -> Taken {
        Taken::here::<Self>(self.created, std::ptr::from_ref(self).addr())
    }

    pub fn get_mut(&mut self) -> &mut T {
        self.inner.get_mut()
    }

    #[track_caller]
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        let held = self.taken().wait();
        let inner = self.inner.read();
        Guard { inner, held }
    }

    #[track_caller]
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        let held = self.taken().wait();
        let inner = self.inner.write();
        Guard { inner, held }
    }
}
