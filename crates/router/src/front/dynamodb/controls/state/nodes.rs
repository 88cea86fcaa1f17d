//! Answers the hooks of the data nodes: delays their indexes and expiry, and knows their last writes.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use futures::future::BoxFuture;
use locks::{Mutex, watch};
use model::{NodeId, ShardId};
use rpc::hooks::{LastWrites, TestHooks};
use tokio::time::timeout;

use super::super::Effect;
use super::ControlSettings;

/// Under `--rough`, changes wait so many milliseconds for their index. A change that comes during
/// such a wait also waits for its end, so the lag is 0.3 to 1 s.
const ROUGH_WAIT_MILLIS: Range<u64> = 300..450;
/// Under `--rough`, an expired item stays at least this long.
const ROUGH_EXPIRY: Duration = Duration::from_secs(3);

pub(super) struct Nodes {
    has_index_lag: bool,
    has_late_expiry: bool,
    has_manual_expiry: bool,
    index_controls: watch::Sender<IndexControls>,
    last_writes: Mutex<BTreeMap<NodeId, LastWrites>>,
}

/// What the test controls have set for the delivery of changes to indexes.
#[derive(Default)]
struct IndexControls {
    /// No change reaches an index.
    is_held: bool,
    /// `--rough` lets no index lag.
    is_paused: bool,
    /// The number of [`Hurry`].
    hurry: usize,
}

/// While it exists, indexes don't lag on purpose.
pub(super) struct Hurry<'a>(&'a Nodes);

impl Drop for Hurry<'_> {
    fn drop(&mut self) {
        self.0.index_controls.send_modify(|it| it.hurry -= 1);
    }
}

impl Nodes {
    pub(super) fn new(settings: &ControlSettings) -> Self {
        Self {
            has_index_lag: settings.has(Effect::IndexLag),
            has_late_expiry: settings.has(Effect::LateExpiry),
            has_manual_expiry: settings.manual_expiry,
            index_controls: watch::Sender::default(),
            last_writes: Mutex::default(),
        }
    }

    pub(super) fn has_index_lag(&self) -> bool {
        self.has_index_lag
    }

    /// Whether indexes are behind on purpose.
    pub(super) fn indexes_lag(&self) -> bool {
        self.holds_indexes() || (self.has_index_lag && !self.is_paused())
    }

    pub(super) fn is_paused(&self) -> bool {
        self.index_controls.borrow().is_paused
    }

    pub(super) fn set_paused(&self, is_paused: bool) {
        self.index_controls
            .send_modify(|it| it.is_paused = is_paused);
    }

    pub(super) fn holds_indexes(&self) -> bool {
        self.index_controls.borrow().is_held
    }

    pub(super) fn hold_indexes(&self, is_held: bool) {
        self.index_controls.send_modify(|it| it.is_held = is_held);
    }

    pub(super) fn hurry(&self) -> Hurry<'_> {
        self.index_controls.send_modify(|it| it.hurry += 1);
        Hurry(self)
    }

    /// It rises with each change of an item, and with each committed transaction.
    pub(super) fn last_write(&self, shard: ShardId) -> Option<u64> {
        let nodes = self.last_writes.lock();
        nodes.values().filter_map(|last| last(shard)).max()
    }
}

impl TestHooks for Nodes {
    fn add_node(&self, node: NodeId, last_writes: LastWrites) {
        self.last_writes.lock().insert(node, last_writes);
    }

    fn before_index_writes(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut controls = self.index_controls.subscribe();
            if self.has_index_lag {
                let lag = Duration::from_millis(rand::random_range(ROUGH_WAIT_MILLIS));
                drop(timeout(lag, controls.wait_for(|it| it.hurry > 0 || it.is_paused)).await);
            }
            // Can't fail: the sender is still there.
            drop(controls.wait_for(|it| !it.is_held).await);
        })
    }

    fn expiry_delay(&self) -> Option<Duration> {
        (!self.has_manual_expiry).then(|| ROUGH_EXPIRY * u32::from(self.has_late_expiry))
    }
}

impl fmt::Debug for Nodes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Nodes").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use tokio::time::Instant;

    use super::*;

    fn nodes(rough: Option<u64>, manual_expiry: bool) -> Nodes {
        Nodes::new(&ControlSettings {
            rough,
            manual_expiry,
            ..ControlSettings::default()
        })
    }

    #[tokio::test(start_paused = true)]
    async fn a_rough_index_lags_unless_a_control_waits_for_it() {
        let nodes = nodes(Some(1), false);
        let begun = Instant::now();
        nodes.before_index_writes().await;
        assert!((300..500).contains(&begun.elapsed().as_millis()));

        let mut waiting = nodes.before_index_writes();
        assert_eq!((&mut waiting).now_or_never(), None);
        let _hurry = nodes.hurry();
        assert_eq!(waiting.now_or_never(), Some(()));
    }

    #[test]
    fn manual_expiry_wins_over_rough() {
        let delay = |rough, manual| nodes(rough, manual).expiry_delay();
        assert_eq!(delay(None, false), Some(Duration::ZERO));
        assert_eq!(delay(Some(1), false), Some(ROUGH_EXPIRY));
        assert_eq!(delay(Some(1), true), None);
    }
}
