//! One task for each piece of background work that is wanted now.

use std::collections::BTreeMap;

use futures::FutureExt as _;
use tokio::task::{AbortHandle, JoinSet};
use watchdog::tasks::surviving;

/// Tasks by their keys. A key contains all that its task depends on, so that a change of it
/// replaces the task. Dropping this ends all tasks.
///
/// A task that panics is reported, and ends after a pause.
#[derive(Debug)]
pub struct Duties<K> {
    name: &'static str,
    tasks: JoinSet<()>,
    running: BTreeMap<K, AbortHandle>,
}

impl<K: Ord> Duties<K> {
    /// `name` says what the tasks are for.
    pub fn new(name: &'static str) -> Self {
        Self {
            name,
            tasks: JoinSet::new(),
            running: BTreeMap::new(),
        }
    }

    /// Aborts the tasks that are not `wanted`. Calls `start` for each wanted key without a running
    /// task, with the value beside the key. So a task that has ended begins again.
    #[expect(clippy::disallowed_methods, reason = "`surviving` reports a panic")]
    pub fn set<V, F: Future + Send + 'static>(
        &mut self,
        wanted: impl IntoIterator<Item = (K, V)>,
        mut start: impl FnMut(&K, V) -> F,
    ) {
        while self.tasks.try_join_next().is_some() {}
        let wanted: BTreeMap<K, V> = wanted.into_iter().collect();
        self.running.retain(|key, task| {
            let stays = wanted.contains_key(key) && !task.is_finished();
            if !stays {
                task.abort();
            }
            stays
        });
        for (key, value) in wanted {
            self.running.entry(key).or_insert_with_key(|key| {
                let work = surviving(self.name, start(key, value).map(drop));
                self.tasks.spawn(work.map(drop))
            });
        }
    }

    /// Waits until a task ends. Without tasks it waits for ever. It is safe to cancel.
    pub async fn ended(&mut self) {
        if self.tasks.join_next().await.is_none() {
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    /// Returns a sender for each task that was started. Dropping it ends the task.
    fn want(duties: &mut Duties<char>, keys: &str) -> BTreeMap<char, oneshot::Sender<()>> {
        let mut started = BTreeMap::new();
        duties.set(keys.chars().map(|key| (key, ())), |&key, ()| {
            let (end, task) = oneshot::channel();
            started.insert(key, end);
            task
        });
        started
    }

    #[tokio::test]
    async fn exactly_the_wanted_tasks_run() {
        let mut duties = Duties::new("a test");
        let mut first = want(&mut duties, "abc");
        first.remove(&'c');
        duties.ended().await;

        let second = want(&mut duties, "bcd");
        assert_eq!(second.keys().collect::<String>(), "cd");
        first.remove(&'a').unwrap().closed().await;
        assert!(!first[&'b'].is_closed());

        drop(duties);
        first.remove(&'b').unwrap().closed().await;
    }
}
