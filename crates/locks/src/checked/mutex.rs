//! `parking_lot`'s mutex and condition variable, checked.

use std::fmt;
use std::panic::Location;
use std::time::{Duration, Instant};

use parking_lot::WaitTimeoutResult;

use super::Guard;
use super::order::{Place, Taken};

pub type MutexGuard<'a, T> = Guard<parking_lot::MutexGuard<'a, T>>;
pub type MappedMutexGuard<'a, T> = Guard<parking_lot::MappedMutexGuard<'a, T>>;

pub struct Mutex<T: ?Sized> {
    created: Place,
    inner: parking_lot::Mutex<T>,
}

impl<T> Mutex<T> {
    #[track_caller]
    pub const fn new(value: T) -> Self {
        Self {
            created: Location::caller(),
            inner: parking_lot::Mutex::new(value),
        }
    }

    pub fn into_inner(self) -> T {
        self.inner.into_inner()
    }
}

impl<T: Default> Default for Mutex<T> {
    #[track_caller]
    fn default() -> Self {
        Self::new(T::default())
    }
}

impl<T> From<T> for Mutex<T> {
    #[track_caller]
    fn from(value: T) -> Self {
        Self::new(value)
    }
}

impl<T: ?Sized + fmt::Debug> fmt::Debug for Mutex<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

impl<T: ?Sized> Mutex<T> {
    #[track_caller]
    fn taken(&self) -> Taken {
        Taken::here::<Self>(self.created, std::ptr::from_ref(self).addr())
    }

    pub fn get_mut(&mut self) -> &mut T {
        self.inner.get_mut()
    }

    #[track_caller]
    pub fn lock(&self) -> MutexGuard<'_, T> {
        let held = self.taken().wait();
        let inner = self.inner.lock();
        Guard { inner, held }
    }

    #[track_caller]
    pub fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        let inner = self.inner.try_lock()?;
        let held = self.taken().got();
        Some(Guard { inner, held })
    }

    #[track_caller]
    pub fn try_lock_for(&self, timeout: Duration) -> Option<MutexGuard<'_, T>> {
        let inner = self.inner.try_lock_for(timeout)?;
        let held = self.taken().got();
        Some(Guard { inner, held })
    }
}

impl<'a, T: ?Sized> MutexGuard<'a, T> {
    pub fn unlocked<U>(guard: &mut Self, work: impl FnOnce() -> U) -> U {
        parking_lot::MutexGuard::unlocked(&mut guard.inner, || guard.held.released(work))
    }

    pub fn map<U>(guard: Self, part: impl FnOnce(&mut T) -> &mut U) -> MappedMutexGuard<'a, U> {
        Guard {
            inner: parking_lot::MutexGuard::map(guard.inner, part),
            held: guard.held,
        }
    }
}

#[derive(Debug, Default)]
pub struct Condvar(parking_lot::Condvar);

impl Condvar {
    pub const fn new() -> Self {
        Self(parking_lot::Condvar::new())
    }

    pub fn notify_one(&self) -> bool {
        self.0.notify_one()
    }

    pub fn notify_all(&self) -> usize {
        self.0.notify_all()
    }

    pub fn wait<T>(&self, guard: &mut MutexGuard<'_, T>) {
        guard.held.wait_again();
        self.0.wait(&mut guard.inner);
    }

    pub fn wait_for<T>(
        &self,
        guard: &mut MutexGuard<'_, T>,
        timeout: Duration,
    ) -> WaitTimeoutResult {
        guard.held.wait_again();
        self.0.wait_for(&mut guard.inner, timeout)
    }

    pub fn wait_until<T>(
        &self,
        guard: &mut MutexGuard<'_, T>,
        deadline: Instant,
    ) -> WaitTimeoutResult {
        guard.held.wait_again();
        self.0.wait_until(&mut guard.inner, deadline)
    }

    pub fn wait_while<T>(
        &self,
        guard: &mut MutexGuard<'_, T>,
        condition: impl FnMut(&mut T) -> bool,
    ) {
        guard.held.wait_again();
        self.0.wait_while(&mut guard.inner, condition);
    }

    pub fn wait_while_for<T>(
        &self,
        guard: &mut MutexGuard<'_, T>,
        condition: impl FnMut(&mut T) -> bool,
        timeout: Duration,
    ) -> WaitTimeoutResult {
        guard.held.wait_again();
        self.0.wait_while_for(&mut guard.inner, condition, timeout)
    }

    pub fn wait_while_until<T>(
        &self,
        guard: &mut MutexGuard<'_, T>,
        condition: impl FnMut(&mut T) -> bool,
        deadline: Instant,
    ) -> WaitTimeoutResult {
        guard.held.wait_again();
        self.0
            .wait_while_until(&mut guard.inner, condition, deadline)
    }
}
