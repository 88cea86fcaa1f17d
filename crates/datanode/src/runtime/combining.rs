//! Flat combining: the submitting thread runs the work if no other thread is running it. Otherwise
//! a dedicated thread does.
//!
//! Waking a thread takes longer than most of the work for one request, both in latency and in CPU
//! time. So a thread that submits work to an idle stage runs it itself (*flat combining*, Hendler
//! and others, 2010). It runs only one turn. If more work was queued by then, it wakes the stage's
//! dedicated thread, which continues until the queue is empty. Two threads never run the same stage
//! at once, and items are always handed to the work in the order of their submission.
//!
//! A submitting thread must not hold a lock that the work needs. In two cases only the dedicated
//! thread runs the work: if the environment runs its stages one by one
//! ([`Threads::are_real`](environment::Threads::are_real)), and if the work itself asks for it.

use std::sync::Arc;
use std::time::Duration;

use environment::{Stage, Step, Wait};
use locks::{Condvar, Mutex, MutexGuard};

use super::alarm::Alarm;
use crate::failure::Failed;

/// Work that one thread at a time runs, in turns.
pub(super) trait Work<T>: Send + 'static {
    /// The maximum number of items in one turn, so that the results of a turn are not delayed too
    /// much.
    fn most_items(&self) -> usize;

    /// What the dedicated thread is busy with, for the watchdog.
    fn kind(&self) -> pulse::Work {
        pulse::Work::Stage
    }

    /// Handles the items, and everything that is due by now.
    fn turn(&mut self, items: Vec<T>) -> Turned;

    /// Whether earlier turns have left a part of their items. The dedicated thread then continues.
    fn has_rest(&self) -> bool {
        false
    }

    /// The time until there is something to do even without new items.
    fn due_in(&self) -> Option<Duration>;

    /// Whether the dedicated thread should handle these items.
    fn is_for_thread(&mut self, items: &[T]) -> bool;
}

/// The result of a turn.
pub(super) enum Turned {
    Idle,
    Worked,
    /// Something was done. The same thread must also call this function, after it has released the
    /// work for other threads.
    Then(Box<dyn FnOnce()>),
}

/// See the [module](self). `T` is the type of the items that are submitted.
pub(super) struct Combining<T> {
    state: Mutex<State<T>>,
    changed: Condvar,
}

struct State<T> {
    queued: Vec<T>,
    place: Place<T>,
    /// New items are dropped, but queued ones are still handled.
    ending: bool,
    thread: Thread,
    /// Whether submitting threads may run the work.
    at_once: bool,
    alarm: Option<Alarm>,
}

/// The state of the dedicated thread.
#[derive(PartialEq, Eq)]
enum Thread {
    /// It waits for something to do, or runs the work.
    Own,
    /// It was woken and will run the work. Other threads must not start.
    Called,
    /// It waits for another thread to release the work.
    Awaiting,
}

/// Where the work is.
enum Place<T> {
    /// Not started yet.
    Empty,
    /// No thread runs it.
    Free(Box<dyn Work<T>>),
    /// A thread runs it.
    Taken,
    /// It has ended.
    Gone,
}

impl<T> Default for Combining<T> {
    fn default() -> Self {
        Self {
            state: Mutex::new(State {
                queued: Vec::new(),
                place: Place::Empty,
                ending: false,
                thread: Thread::Own,
                at_once: false,
                alarm: None,
            }),
            changed: Condvar::new(),
        }
    }
}

impl<T: 'static> State<T> {
    fn queue(&mut self, item: T) {
        if !self.ending {
            self.queued.push(item);
        }
    }

    /// Whether items are queued, and no thread handles them or is about to.
    fn waits_for_somebody(&self) -> bool {
        let free = matches!(self.place, Place::Free(_));
        free && self.thread != Thread::Called && !self.queued.is_empty()
    }

    fn is_for_thread(&mut self) -> bool {
        match &mut self.place {
            Place::Free(work) => !self.at_once || work.is_for_thread(&self.queued),
            _ => false,
        }
    }

    /// Takes the work and the items of one turn, to run them.
    fn take(&mut self) -> Option<(Box<dyn Work<T>>, Vec<T>)> {
        match std::mem::replace(&mut self.place, Place::Taken) {
            Place::Free(work) => {
                let most = work.most_items();
                let items = if self.queued.len() <= most {
                    std::mem::take(&mut self.queued)
                } else {
                    self.queued.drain(..most).collect()
                };
                Some((work, items))
            }
            other => {
                self.place = other;
                None
            }
        }
    }
}

impl<T: 'static> Combining<T> {
    /// Submits an item, and runs the work or wakes the dedicated thread. The item is dropped if the
    /// work has ended.
    pub(super) fn bring(&self, item: T) {
        let mut state = self.state.lock();
        state.queue(item);
        self.attend_in(state);
    }

    /// Queues an item without running the work; the next turn handles it, for example after
    /// [`attend`](Self::attend). The item is dropped if the work has ended.
    pub(super) fn leave(&self, item: T) {
        self.state.lock().queue(item);
    }

    /// Handles the queued items if no other thread does, or wakes the dedicated thread.
    pub(super) fn attend(&self) {
        self.attend_in(self.state.lock());
    }

    /// Makes the dedicated thread handle the queued items.
    pub(super) fn hand_over(&self) {
        let mut state = self.state.lock();
        if state.waits_for_somebody() {
            self.call(&mut state);
        }
    }

    fn attend_in(&self, mut state: MutexGuard<'_, State<T>>) {
        if !state.waits_for_somebody() {
            return;
        }
        if state.is_for_thread() {
            return self.call(&mut state);
        }
        let taken = state.take();
        drop(state);
        if let Some((work, items)) = taken {
            self.run(work, items);
        }
    }

    /// Wakes the dedicated thread to run the work.
    fn call(&self, state: &mut State<T>) {
        state.thread = Thread::Called;
        self.changed.notify_one();
    }

    /// Runs one turn. Returns false if there was nothing to do.
    fn run(&self, work: Box<dyn Work<T>>, items: Vec<T>) -> bool {
        let mut taken = Taken {
            of: self,
            work: Some(work),
        };
        let turned = taken.work.as_mut().map(|work| work.turn(items));
        drop(taken);
        match turned {
            None | Some(Turned::Idle) => return false,
            Some(Turned::Worked) => {}
            Some(Turned::Then(then)) => then(),
        }
        true
    }

    /// Accepts no more items. The dedicated thread ends after all queued items were handled.
    pub(super) fn end(&self) {
        let mut state = self.state.lock();
        state.ending = true;
        self.changed.notify_one();
    }

    /// Starts the work, including items that were submitted before. `at_once`: submitting threads
    /// may run it. `failed` is notified if a turn panics.
    pub(super) fn start(
        self: &Arc<Self>,
        name: String,
        work: impl Work<T>,
        at_once: bool,
        failed: Failed,
    ) -> Attendant<T> {
        let kind = work.kind();
        let mut state = self.state.lock();
        state.place = Place::Free(Box::new(work));
        state.at_once = at_once;
        state.alarm = Some(Alarm::new(name.clone(), failed));
        Attendant {
            name,
            kind,
            at: self.clone(),
        }
    }

    /// Waits until there is something to do.
    fn next(&self, wait: Wait) -> Next<T> {
        let mut state = self.state.lock();
        loop {
            // No step counts while another thread keeps the work, so a stuck turn shows here.
            pulse::beat();
            match &state.place {
                Place::Empty | Place::Gone => return Next::Ended,
                Place::Taken => {
                    state.thread = Thread::Awaiting;
                    self.changed.wait(&mut state);
                    if state.thread == Thread::Awaiting {
                        state.thread = Thread::Own;
                    }
                }
                Place::Free(work) => {
                    let has_work = !state.queued.is_empty() || work.has_rest();
                    if wait == Wait::Never || state.ending || has_work {
                        break;
                    }
                    let left = work.due_in().unwrap_or(Duration::MAX);
                    if left.is_zero() {
                        break;
                    }
                    self.changed
                        .wait_for(&mut state, left.min(pulse::IDLE_BEAT));
                    // The thread that woke this one often submits more items next, but this thread
                    // may have taken its core. So yield first. On a free core, this returns at
                    // once. On a busy one, each turn gets more items, and there are fewer turns.
                    MutexGuard::unlocked(&mut state, std::thread::yield_now);
                }
            }
        }
        state.thread = Thread::Own;
        match state.take() {
            Some((work, items)) => Next::Turn {
                work,
                items,
                last: state.ending && state.queued.is_empty(),
            },
            None => Next::Ended,
        }
    }

    fn has_rest(&self) -> bool {
        matches!(&self.state.lock().place, Place::Free(work) if work.has_rest())
    }

    /// Drops the work. If a thread is running it, that thread drops it.
    fn close(&self) {
        let mut state = self.state.lock();
        state.ending = true;
        let place = std::mem::replace(&mut state.place, Place::Gone);
        let queued = std::mem::take(&mut state.queued);
        drop(state);
        // Drop them without the lock, because dropping either may answer callers.
        drop((place, queued));
    }
}

enum Next<T> {
    Turn {
        work: Box<dyn Work<T>>,
        items: Vec<T>,
        /// Whether no more items will come.
        last: bool,
    },
    Ended,
}

/// The right to run the work. Dropping it releases the work.
struct Taken<'a, T: 'static> {
    of: &'a Combining<T>,
    work: Option<Box<dyn Work<T>>>,
}

impl<T: 'static> Drop for Taken<'_, T> {
    fn drop(&mut self) {
        let Some(work) = self.work.take() else { return };
        let mut state = self.of.state.lock();
        if std::thread::panicking() {
            // A panic may have left the work in an inconsistent state, so it must not continue.
            state.place = Place::Gone;
            state.ending = true;
            // Dropping the alarm reports the panic.
            state.alarm = None;
            self.of.changed.notify_one();
        }
        if matches!(state.place, Place::Gone) {
            drop(state);
            drop(work);
            return;
        }
        let more = !state.queued.is_empty() || state.ending || work.has_rest();
        state.place = Place::Free(work);
        if more {
            self.of.call(&mut state);
        } else if state.thread == Thread::Awaiting {
            self.of.changed.notify_one();
        }
    }
}

/// The stage that the dedicated thread runs.
pub(super) struct Attendant<T: 'static> {
    name: String,
    kind: pulse::Work,
    at: Arc<Combining<T>>,
}

impl<T: Send + 'static> Stage for Attendant<T> {
    fn name(&self) -> &str {
        &self.name
    }

    fn work(&self) -> pulse::Work {
        self.kind
    }

    fn step(&mut self, wait: Wait) -> Step {
        match self.at.next(wait) {
            Next::Ended => Step::Ended,
            Next::Turn { work, items, last } => {
                let worked = self.at.run(work, items);
                match last && !self.at.has_rest() {
                    true => Step::Ended,
                    false if worked => Step::Worked,
                    false => Step::Idle,
                }
            }
        }
    }
}

impl<T: 'static> Drop for Attendant<T> {
    fn drop(&mut self) {
        self.at.close();
    }
}

#[cfg(test)]
mod tests;
