//! The records of a trigger in ZooKeeper. They are created and removed together.
//!
//! | record | written by | read by |
//! |---|---|---|
//! | [`Trigger`] | the router that gets a client's call | all routers |
//! | [`State`] | the owner | all routers |
//! | [`Positions`](super::positions::Positions) | the owner, together with the state | the next owner |
//!
//! Data nodes also read a trigger's UUID, table, stream and positions, so that TTL can wait for it.

use std::time::Duration;

use ::triggers::{LastResult, Settings};
use coordination::Coordination;
use coordination::records::decode_body;
use coordination::registry::{Error, Versioned};
use coordination::tree::Node;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use model::{RouterId, TableId, TableName};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::core::background::shards::AT_ONCE;
use crate::core::reporter::triggers::{TriggerHealth, TriggerReport};

/// What a client has asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Trigger {
    pub(crate) uuid: String,
    pub(crate) settings: Settings,
    pub(crate) table: TableName,
    pub(super) table_id: TableId,
    pub(super) stream: u64,
    /// Rises with each update, whatever the clocks say.
    pub(super) modified_millis: u64,
}

/// Who runs a trigger, and how that goes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct State {
    pub(super) owner: Option<Owner>,
    /// The time of the oldest record that may wait. So the lag grows without a write.
    pub(super) behind_millis: Option<u64>,
    pub(super) last_result: LastResult,
    pub(super) last_error: Option<String>,
    pub(super) is_failing: bool,
    pub(super) dropped_batches: u64,
    pub(super) gaps: u64,
}

/// The router that may have calls under way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Owner {
    pub(super) router: RouterId,
    /// The longest that one of its calls takes.
    pub(super) timeout_millis: u64,
    /// Identifies the settings that it uses.
    pub(super) modified_millis: u64,
}

/// This router's copy of a trigger's records.
pub(super) struct Known {
    pub(super) trigger: Trigger,
    pub(super) state: State,
}

impl Known {
    pub(super) fn report(&self, unowned_millis: Option<u64>) -> TriggerReport {
        let Self { trigger, state } = self;
        let health = TriggerHealth {
            uuid: trigger.uuid.clone(),
            table: trigger.table.to_string(),
            function: trigger.settings.function.clone(),
            enabled: trigger.settings.enabled,
            router: None,
            lag: Duration::ZERO,
            last_result: state.last_result,
            last_error: state.last_error.clone(),
            is_failing: state.is_failing && trigger.settings.enabled,
            dropped_batches: state.dropped_batches,
            gaps: state.gaps,
        };
        TriggerReport {
            health,
            owner: state.owner.map(|it| it.router),
            behind_millis: state.behind_millis,
            unowned_millis,
        }
    }
}

pub(super) async fn read<T: DeserializeOwned>(
    store: &dyn Coordination,
    node: Node,
) -> Result<Option<Versioned<T>>, Error> {
    let Some(znode) = store.get(&node.path()).await? else {
        return Ok(None);
    };
    Ok(Some(Versioned {
        value: decode_body(&node, &znode.data)?,
        version: znode.stat.version,
    }))
}

/// Takes a damaged record for a missing one, so that it does not stop other triggers.
pub(super) async fn read_usable<T: DeserializeOwned>(
    store: &dyn Coordination,
    node: Node,
) -> Result<Option<T>, Error> {
    match read(store, node).await {
        Err(Error::Record(error)) => {
            warn!(%error, "a record of a trigger is left out");
            Ok(None)
        }
        found => Ok(found?.map(|it| it.value)),
    }
}

pub(super) async fn read_all(store: &dyn Coordination) -> Result<Vec<Trigger>, Error> {
    let uuids = store.children(&Node::Triggers.path()).await?;
    let reads =
        stream::iter(uuids.unwrap_or_default()).map(|uuid| read_usable(store, Node::Trigger(uuid)));
    let found: Vec<Option<Trigger>> = reads.buffered(AT_ONCE).try_collect().await?;
    Ok(found.into_iter().flatten().collect())
}
