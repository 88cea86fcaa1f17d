//! Follows the records of all triggers by a watch, and runs a task for each one of this router.
//!
//! Unlike other background work, a task is asked to stop, and is not aborted. Its successor starts
//! only when its calls have ended. That holds for an update too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use coordination::tree::Node;
use coordination::{Change, Coordination, registry};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use model::CollectTree as _;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::debug;
use watchdog::tasks::surviving;

use super::record::{Known, State, Trigger, read_usable};
use super::{Triggers, runner};
use crate::core::admin::Admin;
use crate::core::background::shards::AT_ONCE;
use crate::core::background::{share, trigger_health};
use crate::core::backoff::DEFAULT_BACKOFF;
use crate::core::database::Database;
use crate::core::session::Session;

struct Task {
    modified_millis: u64,
    stop: CancellationToken,
    handle: AbortHandle,
}

/// Runs until the session has expired. Dropping it ends all tasks.
pub(crate) async fn run(database: &Arc<Database>, shared: &Arc<Triggers>, session: &Arc<Session>) {
    let (admin, store) = (database.own_admin(), &*session.store);
    let mut watch = share::watch(store, &Node::Triggers).await;
    let mut roster = admin.share.roster_changes();
    let (mut tasks, mut running) = (JoinSet::new(), BTreeMap::<String, Task>::new());
    let mut permits = shared.steering.permit.subscribe();
    let mut change = Some(Change::Everything);
    loop {
        let mut may_move = true;
        if let Some(change) = change.take() {
            let mut backoff = DEFAULT_BACKOFF;
            may_move = loop {
                match refresh(admin, shared, store, &change).await {
                    Ok(has_new_settings) => break has_new_settings,
                    Err(error) => debug!(%error, "can't read the triggers now"),
                }
                sleep(backoff.take()).await;
            };
        }
        may_move |= permits.has_changed().unwrap_or(false);
        let permit = permits.borrow_and_update().clone();
        if may_move && !permit.is_cancelled() {
            let own = own_triggers(admin, shared, session);
            running.retain(|_, task| !task.handle.is_finished());
            for (uuid, task) in &running {
                if own
                    .get(uuid)
                    .is_none_or(|it| it.modified_millis != task.modified_millis)
                {
                    task.stop.cancel();
                }
            }
            for (uuid, trigger) in own {
                running.entry(uuid).or_insert_with(|| {
                    let (modified_millis, stop) = (trigger.modified_millis, permit.child_token());
                    let run = runner::run(
                        Arc::clone(database),
                        Arc::clone(shared),
                        Arc::clone(session),
                        trigger,
                        stop.clone(),
                    );
                    #[expect(clippy::disallowed_methods, reason = "`surviving` reports a panic")]
                    let handle = tasks.spawn(surviving("triggers", shared.tasks.track_future(run)));
                    Task {
                        modified_millis,
                        stop,
                        handle,
                    }
                });
            }
        }
        trigger_health::note_unowned(admin);
        // Wakes the calls that wait for a change to take effect.
        shared.known.send_modify(|_| {});
        tokio::select! {
            biased;
            Some(_) = tasks.join_next() => {}
            Ok(()) = roster.changed() => {}
            Ok(()) = permits.changed() => {}
            changed = watch.changed() => match changed {
                Ok(changed) => change = Some(changed),
                Err(_) => return,
            },
        }
    }
}

fn own_triggers(admin: &Admin, shared: &Triggers, session: &Session) -> BTreeMap<String, Trigger> {
    let all = shared.known.borrow();
    let enabled = all
        .values()
        .map(|it| &it.trigger)
        .filter(|it| it.settings.enabled);
    enabled
        .filter(|it| {
            share::router_of_trigger(admin, &it.uuid, &it.settings) == Some(session.router)
        })
        .map(|it| (it.uuid.clone(), it.clone()))
        .collect_tree()
}

/// Updates the router's copy. Returns whether a trigger was created, updated or deleted.
async fn refresh(
    admin: &Admin,
    shared: &Triggers,
    store: &dyn Coordination,
    change: &Change,
) -> Result<bool, registry::Error> {
    let (known, mut uuids) = (&shared.known, BTreeSet::new());
    if let Change::Paths(paths) = change {
        for path in paths {
            if let Ok(Node::Trigger(uuid) | Node::TriggerState(uuid)) = Node::parse(path) {
                uuids.insert(uuid);
            }
        }
    } else {
        uuids.extend(
            store
                .children(&Node::Triggers.path())
                .await?
                .unwrap_or_default(),
        );
        uuids.extend(known.borrow().keys().cloned());
    }
    let read = |uuid: String| async move {
        let trigger = read_usable::<Trigger>(store, Node::Trigger(uuid.clone())).await?;
        let state = read_usable::<State>(store, Node::TriggerState(uuid.clone())).await?;
        Ok::<_, registry::Error>((uuid, trigger, state.unwrap_or_default()))
    };
    let found: Vec<_> = stream::iter(uuids)
        .map(read)
        .buffered(AT_ONCE)
        .try_collect()
        .await?;
    let mut has_new_settings = *change == Change::Everything;
    known.send_if_modified(|all| {
        for (uuid, trigger, state) in found {
            let old = all.remove(&uuid);
            has_new_settings |= old.as_ref().map(|it| &it.trigger) != trigger.as_ref();
            let mut reports = admin.reports.triggers.lock();
            let unowned_millis = reports.remove(&uuid).and_then(|it| it.unowned_millis);
            if let Some(trigger) = trigger {
                let known = Known { trigger, state };
                reports.insert(uuid.clone(), known.report(unowned_millis));
                all.insert(uuid, known);
            }
        }
        // `run` tells the readers, once outdated tasks have been asked to stop.
        false
    });
    Ok(has_new_settings)
}
