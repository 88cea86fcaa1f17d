//! How long to wait for each data node's description of its replicas.
//!
//! A description grows with the number of replicas, and a node that is always late would never get a
//! repair or a split. So a node's timeout is twice its slowest recent answer, if that is more than
//! the usual one.
//!
//! A slow node and a silent one look alike when the time is over. So one late call for each node goes
//! on without its caller, only to be timed. No caller waits longer for a node that never answers.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::BoxFuture;
use locks::Mutex;
use model::NodeId;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

/// No timeout is longer than this many usual ones.
const LONGEST: u32 = 16;
/// A slow answer counts for this long, which spans several of the controller's pauses. Quick answers
/// don't end it, because they may belong to smaller questions.
const REMEMBERED_FOR: Duration = Duration::from_mins(2);

#[derive(Debug)]
pub(super) struct Timeouts {
    usual: Duration,
    nodes: Mutex<BTreeMap<NodeId, History>>,
}

#[derive(Debug, Default)]
struct History {
    slowest: Option<Sample>,
    /// How long the latest call took, or has waited in vain.
    latest: Duration,
    /// At most one call whose caller has given up.
    late_call: JoinSet<Option<Sample>>,
}

#[derive(Debug, Clone, Copy)]
struct Sample {
    took: Duration,
    ended: Instant,
}

impl Sample {
    fn since(begun: Instant) -> Self {
        Self {
            took: begun.elapsed(),
            ended: Instant::now(),
        }
    }
}

impl History {
    fn slowest(&self) -> Duration {
        let recent = self
            .slowest
            .filter(|it| it.ended.elapsed() < REMEMBERED_FOR);
        recent.map_or(Duration::ZERO, |it| it.took)
    }

    fn add(&mut self, sample: Sample) {
        self.latest = sample.took;
        let slowest = self.slowest();
        // An answer that is nearly as slow renews the slowest one.
        if 2 * sample.took >= slowest {
            let took = sample.took.max(slowest);
            self.slowest = Some(Sample { took, ..sample });
        }
    }

    fn timeout(&self, usual: Duration) -> Duration {
        (2 * self.slowest()).clamp(usual, LONGEST * usual)
    }
}

impl Timeouts {
    pub(super) fn new(usual: Duration) -> Self {
        Self {
            usual,
            nodes: Mutex::new(BTreeMap::new()),
        }
    }

    pub(super) fn of(&self, node: NodeId) -> Duration {
        self.with(node, |history| history.timeout(self.usual))
    }

    /// Whether the latest call got no answer within the usual timeout.
    pub(super) fn is_late(&self, node: NodeId) -> bool {
        self.with(node, |history| history.latest >= self.usual)
    }

    pub(super) fn note_answer(&self, node: NodeId, begun: Instant) {
        self.with(node, |history| history.add(Sample::since(begun)));
    }

    /// Takes over a call whose time is over. It yields whether the node has answered.
    pub(super) fn note_miss(&self, node: NodeId, begun: Instant, call: BoxFuture<'static, bool>) {
        let waited = begun.elapsed();
        let end = begun + LONGEST * self.usual;
        self.with(node, |history| {
            history.latest = history.latest.max(waited);
            // A slow node may have become a silent one.
            if waited >= history.timeout(self.usual) {
                history.slowest = None;
            }
            if history.late_call.is_empty() {
                #[expect(clippy::disallowed_methods, reason = "a panic loses one sample")]
                history.late_call.spawn(async move {
                    let has_answered = timeout_at(end, call).await.ok()?;
                    has_answered.then(|| Sample::since(begun))
                });
            }
        });
    }

    fn with<T>(&self, node: NodeId, action: impl FnOnce(&mut History) -> T) -> T {
        let mut nodes = self.nodes.lock();
        let history = nodes.entry(node).or_default();
        if let Some(Ok(Some(sample))) = history.late_call.try_join_next() {
            history.add(sample);
        }
        action(history)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use tokio::time::{sleep, timeout};

    use super::*;

    const USUAL: Duration = Duration::from_secs(2);
    const NEVER: Duration = Duration::from_hours(1);
    const NODE: NodeId = NodeId(1);

    /// Returns whether an answer that takes so long is in time. Then ten seconds pass.
    async fn ask(timeouts: &Timeouts, takes: Duration) -> bool {
        let begun = Instant::now();
        let mut call = sleep(takes).map(|()| true).boxed();
        let is_in_time = timeout(timeouts.of(NODE), &mut call).await.is_ok();
        if is_in_time {
            timeouts.note_answer(NODE, begun);
        } else {
            timeouts.note_miss(NODE, begun, call);
        }
        sleep(Duration::from_secs(10)).await;
        is_in_time
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_node_misses_one_timeout_and_lengthens_only_its_own() {
        let timeouts = Timeouts::new(USUAL);
        assert!(!ask(&timeouts, 5 * USUAL).await);
        for _ in 0..20 {
            assert!(ask(&timeouts, 4 * USUAL).await);
            assert!(timeouts.is_late(NODE));
            assert!(ask(&timeouts, USUAL / 100).await);
            assert!(!timeouts.is_late(NODE));
        }
        assert_eq!(timeouts.of(NodeId(2)), USUAL);
        sleep(REMEMBERED_FOR).await;
        assert_eq!(timeouts.of(NODE), USUAL);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_falls_silent_gets_a_long_timeout_only_once() {
        let timeouts = Timeouts::new(USUAL);
        ask(&timeouts, 5 * USUAL).await;
        ask(&timeouts, 9 * USUAL).await;
        assert_eq!(timeouts.of(NODE), LONGEST * USUAL);
        for _ in 0..20 {
            ask(&timeouts, NEVER).await;
            assert_eq!(timeouts.of(NODE), USUAL);
            assert!(timeouts.is_late(NODE));
        }
    }
}
