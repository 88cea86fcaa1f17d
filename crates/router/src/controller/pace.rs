//! When the controller looks at the cluster: soon after each change of the directory, and then with
//! growing pauses. In a large cluster, looks at all replicas take at most a tenth of its time.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::directory::{Directory, Snapshot};

/// The controller rests this many times as long as a look at all replicas took.
const REST_FACTOR: u32 = 10;
/// A look that takes longer than this for each shard has waited for a silent node. Waiting is no
/// work, and must not delay that node's repair.
const WORK_PER_SHARD: Duration = Duration::from_micros(50);

pub(super) struct Pace {
    changes: watch::Receiver<u64>,
    /// The first pause after a change.
    first: Duration,
    /// The longest pause, unless the first one is longer.
    last: Duration,
    pause: Duration,
    look_at: Instant,
    /// When the latest look began.
    begun: Instant,
    /// No change brings a look before this time.
    rested_at: Instant,
}

impl Pace {
    pub(super) fn new(directory: &Directory, first: Duration, last: Duration) -> Self {
        Self {
            changes: directory.changes(),
            first,
            last,
            pause: first,
            look_at: Instant::now() + first,
            begun: Instant::now(),
            rested_at: Instant::now(),
        }
    }

    /// Waits until it is time to look.
    pub(super) async fn wait(&mut self) {
        loop {
            tokio::select! {
                news = self.changes.changed() => {
                    if news.is_err() {
                        return std::future::pending().await;
                    }
                    self.pause = self.first;
                    self.look_at = self.look_at.min(Instant::now() + self.pause);
                }
                () = sleep_until(self.look_at.max(self.rested_at)) => break,
            }
        }
        self.begun = Instant::now();
    }

    /// Called when the reports of all replicas have been fetched and examined.
    pub(super) fn looked_at(&mut self, snapshot: &Snapshot) {
        let shards: usize = snapshot.tables().map(|it| it.value.shards.len()).sum();
        let work = self.begun.elapsed().min(WORK_PER_SHARD * shards as u32);
        self.rested_at = Instant::now() + work * REST_FACTOR;
    }

    /// Waits only for the rest that the last look has earned.
    pub(super) async fn hurry(&mut self) {
        self.look_at = Instant::now();
        self.wait().await;
    }

    /// Called after a look. If something is in progress, the next pause is short.
    pub(super) fn rest(&mut self, is_busy: bool) {
        self.pause = if is_busy {
            self.first
        } else {
            (self.pause * 2).min(self.last).max(self.first)
        };
        self.look_at = Instant::now() + self.pause;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::repair::sample;

    #[tokio::test(start_paused = true)]
    async fn only_work_lengthens_the_rest_and_no_change_shortens_it() {
        let second = Duration::from_secs(1);
        for (shards, look_millis, rest) in [(4000, 20, 1), (4000, 200, 2), (12, 2000, 1)] {
            let (directory, snapshot) = (Directory::new(), sample::records(1, shards));
            let mut pace = Pace::new(&directory, second, 30 * second);
            pace.wait().await;
            tokio::time::sleep(Duration::from_millis(look_millis)).await;
            pace.looked_at(&snapshot);
            pace.rest(true);
            directory.publish(snapshot);
            let begun = Instant::now();
            pace.wait().await;
            assert_eq!(begun.elapsed().as_secs(), rest, "{shards} shards");
        }
    }
}
