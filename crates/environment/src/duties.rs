//! One task for each piece of background work that is wanted now.

use std::collections::BTreeMap;

use tokio::task::{AbortHandle, JoinSet};

/// Tasks by their keys. A key contains all that its task depends on, so that a change of it
/// replaces the task. Dropping this ends all tasks.
#[derive(Debug)]
pub struct Duties<K> {
    tasks: JoinSet<()>,
    running: BTreeMap<K, AbortHandle>,
}

impl<K> Default for Duties<K> {
    fn default() -> Self {
        Self {
            tasks: JoinSet::new(),
            running: BTreeMap::new(),
        }
    }
}

impl<K: Ord> Duties<K> {
    /// Aborts the tasks that are not `wanted`. Calls `start` for each wanted key without a running
    /// task, with the value beside the key. So a task that has ended begins again.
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
                let work = start(key, value);
                self.tasks.spawn(futures::FutureExt::map(work, drop))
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
        let mut duties = Duties::default();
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
