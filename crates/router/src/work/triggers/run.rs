//! What the tasks of one running trigger share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use locks::{Mutex, watch};
use model::{Stream, TableState};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::Triggers;
use super::budget::{Account, Reads};
use super::claim::Lease;
use super::positions::Positions;
use super::record::{State, Trigger};
use crate::core::admin::Admin;
use crate::core::background::shards::soon;
use crate::core::database::Database;
use crate::core::database::call::Call;
use crate::core::database::gate::OpenTable;
use crate::core::session::Session;

/// An error is cut off after this many characters.
const MAX_ERROR_CHARS: usize = 500;

pub(super) struct Run {
    pub(super) database: Arc<Database>,
    pub(super) shared: Arc<Triggers>,
    pub(super) session: Arc<Session>,
    pub(super) trigger: Trigger,
    /// Once it is cancelled, no read and no call begins.
    pub(super) stop: CancellationToken,
    pub(super) lease: Lease,
    pub(super) reads: Reads,
    pub(super) memory: Account,
    /// Whether a read waits for memory.
    pub(super) is_full: watch::Sender<bool>,
    pub(super) progress: Mutex<Progress>,
    /// Notified when there may be something to save.
    pub(super) changed: Notify,
}

#[derive(Default)]
pub(super) struct Progress {
    pub(super) state: State,
    pub(super) positions: Positions,
    /// The shards that are being read.
    pub(super) shards: BTreeMap<u32, ShardHealth>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct ShardHealth {
    pub(super) behind_millis: Option<u64>,
    pub(super) is_failing: bool,
}

impl Run {
    pub(super) fn admin(&self) -> &Admin {
        self.database.own_admin()
    }

    /// `None` if the table or the stream is gone. A new table with the same name does not count.
    pub(super) fn source(&self) -> Option<(OpenTable, Stream)> {
        let (call, right) = (Call::trusted(soon()), ::dynamodb::access::Right::Read);
        let open = self
            .database
            .open_known(call, self.trigger.table.as_str(), right)
            .ok()??;
        let table = &open.value;
        let stream = *table
            .features
            .streams
            .iter()
            .find(|it| it.id == self.trigger.stream)?;
        (table.id == self.trigger.table_id && table.state != TableState::Deleting)
            .then_some((open, stream))
    }

    /// Says why there is no source, and what to do.
    fn lack_of_source(&self) -> Option<&'static str> {
        if self.source().is_some() {
            return None;
        }
        let directory = &self.database.directory;
        let table = self.trigger.table_id;
        let is_unlisted = directory.snapshot().by_id(table).is_none();
        Some(if is_unlisted && directory.may_return(table) {
            "it waits for its table, whose record in ZooKeeper is lost or damaged: see status"
        } else {
            "its table or stream was deleted, with all unread records: delete the trigger"
        })
    }

    pub(super) fn change(&self, edit: impl FnOnce(&mut Progress)) {
        edit(&mut self.progress.lock());
        self.changed.notify_one();
    }

    pub(super) fn note_shard(&self, shard: u32, position: u64, health: ShardHealth) {
        self.change(|progress| {
            progress.positions.after.insert(shard, position);
            progress.shards.insert(shard, health);
        });
    }

    /// These shards count as behind until their tasks say otherwise, so a stalled one shows.
    pub(super) fn note_hints(&self, shards: &BTreeSet<u32>) {
        let now_millis = self.admin().now_millis();
        self.change(|progress| {
            for shard in shards {
                if let Some(health) = progress.shards.get_mut(shard) {
                    health.behind_millis.get_or_insert(now_millis);
                }
            }
        });
    }

    /// The age of the oldest record that may wait, whether or not that was saved.
    pub(super) fn lag(&self) -> Duration {
        let now_millis = self.admin().now_millis();
        let progress = self.progress.lock();
        let since = progress
            .shards
            .values()
            .filter_map(|it| it.behind_millis)
            .min();
        Duration::from_millis(since.map_or(0, |it| now_millis.saturating_sub(it)))
    }

    /// The text may come from a function.
    pub(super) fn note_error(&self, text: &str) {
        let plain = text
            .chars()
            .map(|it| if it.is_control() { ' ' } else { it });
        let text = plain.take(MAX_ERROR_CHARS).collect();
        self.change(|it| it.state.last_error = Some(text));
    }

    pub(super) fn note_gap(&self, reason: &str) {
        warn!(trigger = %self.trigger.uuid, table = %self.trigger.table, reason, "a trigger has a gap");
        self.note_error(reason);
        self.change(|it| it.state.gaps += 1);
    }

    /// What to save.
    pub(super) fn records(&self) -> (State, Positions) {
        let lack = self.lack_of_source();
        let progress = self.progress.lock();
        let (mut state, mut shards) = (progress.state.clone(), progress.shards.values());
        state.behind_millis = shards.clone().filter_map(|it| it.behind_millis).min();
        state.is_failing = shards.any(|it| it.is_failing);
        let end = if progress.positions.after.is_empty() {
            Some("its stream is disabled, and has no more records: delete the trigger")
        } else {
            lack
        };
        if let Some(end) = end {
            (state.is_failing, state.last_error) = (true, Some(end.to_owned()));
        }
        (state, progress.positions.clone())
    }
}
