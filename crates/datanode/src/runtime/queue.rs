//! Receives from the queues of the stages.

use std::sync::mpsc::{Receiver, RecvTimeoutError, TryRecvError};

use environment::Wait;

/// The result of receiving from a queue.
pub(super) enum Next<T> {
    One(T),
    /// The queue is empty.
    Nothing,
    /// The queue is closed and empty.
    Closed,
}

/// Receives one item, and waits a while for it if `wait` says so.
pub(super) fn next<T>(queue: &Receiver<T>, wait: Wait) -> Next<T> {
    let next = match wait {
        Wait::ForWork => queue
            .recv_timeout(pulse::IDLE_BEAT)
            .map_err(|error| match error {
                RecvTimeoutError::Timeout => TryRecvError::Empty,
                RecvTimeoutError::Disconnected => TryRecvError::Disconnected,
            }),
        Wait::Never => queue.try_recv(),
    };
    match next {
        Ok(one) => Next::One(one),
        Err(TryRecvError::Empty) => Next::Nothing,
        Err(TryRecvError::Disconnected) => Next::Closed,
    }
}

/// The items that were taken from a queue.
pub(super) struct Gathered<T> {
    pub(super) work: Vec<T>,
    /// The end marker of the queue came after these items. It comes only once, so don't wait for it
    /// again.
    pub(super) ended: bool,
}

/// Takes queued items after the first one until their total weight is large enough. `weigh` returns
/// an item's weight.
pub(super) fn gather<T>(
    queue: &Receiver<Option<T>>,
    first: Option<T>,
    enough: usize,
    weigh: impl Fn(&T) -> usize,
) -> Gathered<T> {
    let (mut work, mut weight) = (Vec::new(), 0);
    let mut next = Ok(first);
    loop {
        match next {
            Ok(Some(one)) => {
                weight += weigh(&one);
                work.push(one);
            }
            Ok(None) => return Gathered { work, ended: true },
            Err(_) => return Gathered { work, ended: false },
        }
        if weight >= enough {
            return Gathered { work, ended: false };
        }
        next = queue.try_recv();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_queue_is_not_lost_behind_work() {
        let (sender, queue) = std::sync::mpsc::channel();
        for work in [Some(1), Some(2), None] {
            sender.send(work).unwrap();
        }
        let gathered = gather(&queue, queue.recv().unwrap(), 10, |_| 1);
        assert_eq!(gathered.work, [1, 2]);
        assert!(gathered.ended);
    }

    #[test]
    fn work_is_taken_up_to_the_bound_and_the_end_with_the_next_round() {
        let (sender, queue) = std::sync::mpsc::channel();
        for work in [Some(1), Some(2), None] {
            sender.send(work).unwrap();
        }
        let gathered = gather(&queue, queue.recv().unwrap(), 2, |_| 1);
        assert_eq!(gathered.work, [1, 2]);
        assert!(!gathered.ended);
        let gathered = gather(&queue, queue.recv().unwrap(), 2, |_| 1);
        assert!(gathered.work.is_empty() && gathered.ended);
    }
}
