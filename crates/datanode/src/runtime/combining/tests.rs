use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::ThreadId;

use environment::{Running, SystemThreads, Threads};

use super::*;
use crate::failure::Failure;

/// What the work does with an item.
enum Order {
    Note(u32),
    /// Signals that the work has started, and waits for a signal to continue.
    Hold(Sender<()>, Receiver<()>),
    ForThread(u32),
    /// Submits another item to the same work, after the work was released.
    Then(u32),
    Panic,
}

/// Work that records its items, and the thread that handled each.
struct Notebook {
    done: Sender<(u32, ThreadId)>,
    at_it: AtomicBool,
    itself: Arc<Combining<Order>>,
}

/// Recorded when the work runs because something was due.
const DUE: u32 = u32::MAX;

impl Work<Order> for Notebook {
    fn most_items(&self) -> usize {
        3
    }

    fn turn(&mut self, orders: Vec<Order>) -> Turned {
        assert!(!self.at_it.swap(true, Ordering::SeqCst), "two at once");
        assert!(orders.len() <= self.most_items());
        let mut turned = Turned::Worked;
        if orders.is_empty() {
            self.note(DUE);
        }
        for order in orders {
            match order {
                Order::Note(number) | Order::ForThread(number) => self.note(number),
                Order::Hold(begun, go_on) => {
                    begun.send(()).unwrap();
                    go_on.recv().unwrap();
                }
                Order::Then(number) => {
                    let itself = self.itself.clone();
                    turned = Turned::Then(Box::new(move || itself.bring(Order::Note(number))));
                }
                Order::Panic => panic!("for the test"),
            }
        }
        self.at_it.store(false, Ordering::SeqCst);
        turned
    }

    fn due_in(&self) -> Option<Duration> {
        None
    }

    fn is_for_thread(&mut self, orders: &[Order]) -> bool {
        orders
            .iter()
            .any(|order| matches!(order, Order::ForThread(_)))
    }
}

impl Notebook {
    fn note(&self, number: u32) {
        self.done
            .send((number, std::thread::current().id()))
            .unwrap();
    }
}

struct Harness {
    work: Arc<Combining<Order>>,
    done: Receiver<(u32, ThreadId)>,
    failed: Failed,
    running: Box<dyn Running>,
}

fn harness(at_once: bool) -> Harness {
    let (done, noted) = channel();
    let failed = Failed::default();
    let work = Arc::new(Combining::default());
    let notebook = Notebook {
        done,
        at_it: AtomicBool::new(false),
        itself: work.clone(),
    };
    let attendant = work.start("notebook".into(), notebook, at_once, failed.clone());
    Harness {
        work,
        done: noted,
        failed,
        running: SystemThreads.start(Box::new(attendant)).unwrap(),
    }
}

impl Harness {
    fn next(&self) -> (u32, bool) {
        let (number, thread) = self.done.recv_timeout(Duration::from_secs(30)).unwrap();
        (number, thread == std::thread::current().id())
    }

    /// Ends the work, and returns the items that were recorded since.
    fn end(self) -> Vec<u32> {
        self.work.end();
        self.running.join();
        let rest = self.done.try_iter().map(|(number, _)| number);
        rest.filter(|&number| number != DUE).collect()
    }
}

#[test]
fn whoever_brings_work_that_nobody_is_at_does_it() {
    let harness = harness(true);
    harness.work.bring(Order::Note(1));
    assert_eq!(harness.next(), (1, true));
    harness.work.bring(Order::Then(2));
    assert_eq!(harness.next(), (2, true), "others could be at it by then");
    assert!(harness.end().is_empty());
}

#[test]
fn what_is_left_is_done_with_what_is_brought() {
    let harness = harness(true);
    harness.work.leave(Order::Note(1));
    assert!(harness.done.try_recv().is_err());
    harness.work.bring(Order::Note(2));
    assert_eq!([harness.next(), harness.next()], [(1, true), (2, true)]);
    harness.work.leave(Order::Note(3));
    harness.work.hand_over();
    assert_eq!(harness.next(), (3, false));
    assert!(harness.end().is_empty());
}

#[test]
fn the_thread_does_what_is_for_it_and_all_if_nobody_else_may() {
    let first = harness(true);
    first.work.bring(Order::ForThread(1));
    assert_eq!(first.next(), (1, false));
    assert!(first.end().is_empty());
    let second = harness(false);
    second.work.bring(Order::Note(1));
    assert_eq!(second.next(), (1, false));
    assert!(second.end().is_empty());
}

#[test]
fn what_comes_while_somebody_is_at_it_is_the_threads() {
    let harness = harness(true);
    let (begun, is_at_it) = channel();
    let (go_on, wait) = channel();
    let work = harness.work.clone();
    let holder = std::thread::spawn(move || work.bring(Order::Hold(begun, wait)));
    is_at_it.recv().unwrap();
    for number in 0..5 {
        harness.work.bring(Order::Note(number));
    }
    assert!(harness.done.try_recv().is_err());
    go_on.send(()).unwrap();
    let own = holder.thread().id();
    holder.join().unwrap();
    for expected in 0..5 {
        let (number, thread) = harness.done.recv_timeout(Duration::from_secs(30)).unwrap();
        assert_eq!(number, expected);
        assert!(thread != own && thread != std::thread::current().id());
    }
    assert!(harness.end().is_empty());
}

#[test]
fn what_many_bring_is_done_once_each_in_the_order_of_each() {
    const EACH: u32 = 20_000;
    let harness = harness(true);
    std::thread::scope(|scope| {
        for bringer in 0..4 {
            let work = &harness.work;
            scope.spawn(move || {
                for number in 0..EACH {
                    let number = bringer * EACH + number;
                    work.bring(match number % 7 {
                        0 => Order::ForThread(number),
                        _ => Order::Note(number),
                    });
                }
            });
        }
    });
    // Items that were submitted before the end are handled before it.
    let noted = harness.end();
    for bringer in 0..4 {
        let of_it = bringer * EACH..(bringer + 1) * EACH;
        let noted = noted
            .iter()
            .copied()
            .filter(|number| of_it.contains(number));
        assert!(noted.eq(of_it.clone()));
    }
}

#[test]
fn what_is_brought_after_the_end_is_dropped() {
    let harness = harness(true);
    let work = harness.work.clone();
    assert!(harness.end().is_empty());
    let (sender, dropped) = channel();
    let (_go_on, wait) = channel();
    work.bring(Order::Hold(sender, wait));
    assert!(dropped.recv().is_err());
}

#[test]
fn a_panic_ends_it_whoever_was_at_it() {
    let harness = harness(true);
    let work = harness.work.clone();
    let bringer = std::thread::spawn(move || work.bring(Order::Panic));
    assert!(bringer.join().is_err());
    harness.running.join();
    let failure = Failure::broken("the thread `notebook` has panicked");
    assert_eq!(harness.failed.get(), Some(failure));
    harness.work.bring(Order::Note(1));
    assert!(harness.done.try_iter().all(|(number, _)| number == DUE));
}

/// Work that handles one item in each turn, and keeps the others.
struct OneByOne {
    rest: Vec<u32>,
    done: Sender<u32>,
}

impl Work<Vec<u32>> for OneByOne {
    fn most_items(&self) -> usize {
        usize::MAX
    }

    fn turn(&mut self, items: Vec<Vec<u32>>) -> Turned {
        self.rest.extend(items.into_iter().flatten());
        if self.has_rest() {
            self.done.send(self.rest.remove(0)).unwrap();
        }
        Turned::Worked
    }

    fn has_rest(&self) -> bool {
        !self.rest.is_empty()
    }

    fn due_in(&self) -> Option<Duration> {
        None
    }

    fn is_for_thread(&mut self, _: &[Vec<u32>]) -> bool {
        false
    }
}

#[test]
fn the_thread_finishes_what_a_turn_has_left_also_at_the_end() {
    let (combining, (done, handled)) = (Arc::new(Combining::default()), channel());
    let rest = Vec::new();
    let work = OneByOne { rest, done };
    let stage = combining.start("test".to_owned(), work, true, Failed::default());
    let running = SystemThreads.start(Box::new(stage)).unwrap();
    combining.bring(vec![1, 2, 3]);
    assert_eq!(handled.iter().take(3).collect::<Vec<_>>(), [1, 2, 3]);
    combining.leave(vec![4, 5, 6]);
    combining.end();
    running.join();
    assert_eq!(handled.try_iter().collect::<Vec<_>>(), [4, 5, 6]);
}
