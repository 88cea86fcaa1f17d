//! The locks that the current thread holds.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::OpenOptions;
use std::io::Write;
use std::panic::Location;

use super::order::{Class, Nesting, Order, Place, Taken};

/// Names a file that gets each report too. With it, the runner notices a cycle in a server whose
/// death the test would survive.
const REPORT_VARIABLE: &str = "TEST_LOCK_REPORT";

static ORDER: parking_lot::Mutex<Order> = parking_lot::Mutex::new(Order::new());

thread_local! {
    static THREAD: RefCell<Thread> = RefCell::default();
}

#[derive(Default)]
struct Thread {
    held: Vec<Taken>,
    /// The pairs of classes that [`ORDER`] has already, by their addresses, which compare quickly.
    recorded: BTreeSet<[[usize; 2]; 2]>,
}

impl Thread {
    fn check(&mut self, inner: Taken) {
        for &outer in &self.held {
            let nesting = Nesting { outer, inner };
            // Also two reads deadlock, if a writer comes between them.
            if outer.is_same_lock(&inner) {
                fail(&[nesting]);
            }
            let pair = [outer.class.addresses(), inner.class.addresses()];
            let is_known = outer.class != inner.class && !self.recorded.insert(pair);
            if !is_known && let Err(cycle) = ORDER.lock().add(nesting) {
                fail(&cycle);
            }
        }
    }
}

/// Does nothing in the last destructors of a thread.
fn with_thread(change: impl FnOnce(&mut Thread)) {
    let _ = THREAD.try_with(|thread| change(&mut thread.borrow_mut()));
}

/// Aborts, because servers survive a panic.
fn fail(cycle: &[Nesting]) -> ! {
    let steps: String = cycle.iter().map(Nesting::to_string).collect();
    let report = format!("these locks can deadlock:\n{steps}");
    let _ = std::io::stderr().write_all(report.as_bytes());
    if let Some(path) = std::env::var_os(REPORT_VARIABLE)
        && let Ok(mut file) = OpenOptions::new().append(true).open(path)
    {
        let _ = file.write_all(report.as_bytes());
    }
    std::process::abort()
}

impl Class {
    fn addresses(self) -> [usize; 2] {
        let created = std::ptr::from_ref(self.created).addr();
        [created, self.lock_type.as_ptr().addr()]
    }
}

impl Taken {
    #[track_caller]
    pub(super) fn here<T: ?Sized>(created: Place, instance: usize) -> Self {
        let lock_type = std::any::type_name::<T>();
        Self {
            class: Class { created, lock_type },
            instance,
            at: Location::caller(),
        }
    }

    fn is_same_lock(&self, other: &Self) -> bool {
        self.instance == other.instance && std::ptr::eq(self.class.created, other.class.created)
    }

    /// Call this before the thread waits for the lock.
    pub(super) fn wait(self) -> Held {
        self.check_and_add();
        Held(self)
    }

    /// For a lock that the thread got by a try, which can't deadlock.
    pub(super) fn got(self) -> Held {
        with_thread(|thread| thread.held.push(self));
        Held(self)
    }

    fn check_and_add(self) {
        with_thread(|thread| {
            thread.check(self);
            thread.held.push(self);
        });
    }

    fn remove(&self) {
        with_thread(|thread| {
            if let Some(index) = thread.held.iter().rposition(|it| it.is_same_lock(self)) {
                thread.held.remove(index);
            }
        });
    }
}

/// The thread holds a lock until this is dropped.
pub(super) struct Held(Taken);

impl Held {
    /// The thread runs `work` without the lock, and then waits for it under all its other locks.
    pub(super) fn released<T>(&self, work: impl FnOnce() -> T) -> T {
        self.0.remove();
        let result = work();
        self.0.check_and_add();
        result
    }

    /// The thread waits for the lock again, under all its other locks.
    pub(super) fn wait_again(&self) {
        self.released(|| ());
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.0.remove();
    }
}
