//! Tokio's `watch`, checked. A borrow holds the channel's lock, and a send waits for it.

use std::panic::Location;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::watch;
pub use tokio::sync::watch::error;

use super::Guard;
use super::order::{Place, Taken};

pub type Ref<'a, T> = Guard<watch::Ref<'a, T>>;

#[track_caller]
pub fn channel<T>(value: T) -> (Sender<T>, Receiver<T>) {
    let sender = Sender::new(value);
    let receiver = sender.subscribe();
    (sender, receiver)
}

/// Names the lock that the ends of a channel share.
#[derive(Debug, Clone, Copy)]
struct Lock {
    created: Place,
    number: usize,
}

impl Lock {
    #[track_caller]
    fn taken<T>(self) -> Taken {
        Taken::here::<Sender<T>>(self.created, self.number)
    }
}

#[derive(Debug)]
pub struct Sender<T> {
    lock: Lock,
    inner: watch::Sender<T>,
}

impl<T> Sender<T> {
    #[track_caller]
    pub fn new(value: T) -> Self {
        static CHANNELS: AtomicUsize = AtomicUsize::new(0);
        let lock = Lock {
            created: Location::caller(),
            number: CHANNELS.fetch_add(1, Ordering::Relaxed),
        };
        let inner = watch::Sender::new(value);
        Self { lock, inner }
    }

    pub fn subscribe(&self) -> Receiver<T> {
        Receiver {
            lock: self.lock,
            inner: self.inner.subscribe(),
        }
    }

    #[track_caller]
    pub fn borrow(&self) -> Ref<'_, T> {
        let held = self.lock.taken::<T>().wait();
        let inner = self.inner.borrow();
        Guard { inner, held }
    }

    #[track_caller]
    pub fn send(&self, value: T) -> Result<(), error::SendError<T>> {
        // Tokio drops the old value after it has released the lock.
        drop(self.lock.taken::<T>().wait());
        self.inner.send(value)
    }

    #[track_caller]
    pub fn send_replace(&self, value: T) -> T {
        let _held = self.lock.taken::<T>().wait();
        self.inner.send_replace(value)
    }

    #[track_caller]
    pub fn send_modify(&self, modify: impl FnOnce(&mut T)) {
        let _held = self.lock.taken::<T>().wait();
        self.inner.send_modify(modify);
    }

    #[track_caller]
    pub fn send_if_modified(&self, modify: impl FnOnce(&mut T) -> bool) -> bool {
        let _held = self.lock.taken::<T>().wait();
        self.inner.send_if_modified(modify)
    }

    pub fn same_channel(&self, other: &Self) -> bool {
        self.inner.same_channel(&other.inner)
    }

    pub fn is_closed(&self) -> bool {
        self.inner.is_closed()
    }

    pub async fn closed(&self) {
        self.inner.closed().await;
    }
}

impl<T: Default> Default for Sender<T> {
    #[track_caller]
    fn default() -> Self {
        Self::new(T::default())
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Self {
            lock: self.lock,
            inner: self.inner.clone(),
        }
    }
}

#[derive(Debug)]
pub struct Receiver<T> {
    lock: Lock,
    inner: watch::Receiver<T>,
}

impl<T> Receiver<T> {
    #[track_caller]
    pub fn borrow(&self) -> Ref<'_, T> {
        let held = self.lock.taken::<T>().wait();
        let inner = self.inner.borrow();
        Guard { inner, held }
    }

    #[track_caller]
    pub fn borrow_and_update(&mut self) -> Ref<'_, T> {
        let held = self.lock.taken::<T>().wait();
        let inner = self.inner.borrow_and_update();
        Guard { inner, held }
    }

    #[track_caller]
    pub fn wait_for(
        &mut self,
        mut condition: impl FnMut(&T) -> bool,
    ) -> impl Future<Output = Result<Ref<'_, T>, error::RecvError>> {
        let taken = self.lock.taken::<T>();
        let checked = move |value: &T| {
            let _held = taken.wait();
            condition(value)
        };
        async move {
            let inner = self.inner.wait_for(checked).await?;
            let held = taken.got();
            Ok(Guard { inner, held })
        }
    }

    pub async fn changed(&mut self) -> Result<(), error::RecvError> {
        self.inner.changed().await
    }

    pub fn has_changed(&self) -> Result<bool, error::RecvError> {
        self.inner.has_changed()
    }

    pub fn mark_changed(&mut self) {
        self.inner.mark_changed();
    }

    pub fn mark_unchanged(&mut self) {
        self.inner.mark_unchanged();
    }

    pub fn same_channel(&self, other: &Self) -> bool {
        self.inner.same_channel(&other.inner)
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Self {
            lock: self.lock,
            inner: self.inner.clone(),
        }
    }
}
