//! The level of the cluster, which marks the end of an upgrade.
//!
//! A router has no directory whose format could tell it that the way back is closed. `/level` does
//! that. It rises when all processes have announced a level, and before any record needs the level.
//!
//! It must not rise with the first process. The others still withhold the level then. One of them
//! that crashes could not start again, while an operator restarts a second one.
//!
//! Only a start is refused. A process that runs, or has just passed the check, goes on: it can read
//! all records of its version, and the level that it announces holds back further ones.

use model::Level;

use super::Error;
use super::attempts::Attempts;
use super::reading::{read, read_members, read_routers};
use crate::records::{LevelRecord, Record as _};
use crate::tree::Node;
use crate::{Coordination, CreateMode, MultiOp, path};

/// Fails if a process that will announce `own` must not start.
pub async fn check_start_level(store: &dyn Coordination, own: Level) -> Result<(), Error> {
    store.sync(path::ROOT).await?;
    let level = match read_level(store).await? {
        // Only a damaged znode gives this level without a version.
        (Level::CURRENT, None) if own < Level::CURRENT => highest_possible(store).await?,
        (level, _) => level,
    };
    if level <= own || mutant!(StartsBelowClusterLevel) {
        Ok(())
    } else if level <= Level::CURRENT {
        Err(Error::UpgradeFinished(level))
    } else {
        Err(Error::LaterRelease(level))
    }
}

/// Raises the cluster's level to `own` if all routers and members have it, including members that
/// are down. A process calls it after it has announced `own`, so the last one sees all others.
///
/// A failure is only logged, because the writer of a new record calls [`raise_level`] itself.
pub async fn finish_upgrade(store: &dyn Coordination, own: Level) {
    let finished = async {
        if read_level(store).await?.0 < own && all_have(store, own).await? {
            raise_level(store, own).await?;
        }
        Ok::<_, Error>(())
    };
    if let Err(error) = finished.await {
        tracing::info!(%error, "can't record the level of the cluster yet");
    }
}

/// Makes sure that the cluster has at least this level.
pub async fn raise_level(store: &dyn Coordination, level: Level) -> Result<(), Error> {
    let mut attempts = Attempts::new();
    loop {
        let found = read_level(store).await;
        let (path, data) = (Node::Level.path(), LevelRecord { level }.encode());
        let write = match found.map_err(|error| attempts.honest_read(error))? {
            (found, _) if found >= level => return Ok(()),
            (_, Some(version)) => MultiOp::set(path, data, version),
            (_, None) => MultiOp::create(path, data, CreateMode::Persistent),
        };
        match store.multi(vec![write]).await {
            Ok(_) => return Ok(()),
            Err(error) => attempts.look(store, error).await?,
        }
    }
}

/// Also returns the version of a readable znode.
async fn read_level(store: &dyn Coordination) -> Result<(Level, Option<i32>), Error> {
    match read::<LevelRecord>(store, &Node::Level).await {
        Ok(Some(found)) => Ok((found.value.level, Some(found.version))),
        // Up to this level, clusters have no such znode.
        Ok(None) => Ok((Level::ALWAYS_ANNOUNCED, None)),
        // Damage must neither open the way back, nor keep all processes from starting.
        Err(Error::Record(_)) => Ok((Level::CURRENT, None)),
        Err(error) => Err(error),
    }
}

/// The highest level that a damaged `/level` can have had. The znode exists from
/// [`Level::FORMAT_5`] on, and rises no further than the members' levels, which never fall.
///
/// So the damage does not force a cluster to give up the way back that it still has.
async fn highest_possible(store: &dyn Coordination) -> Result<Level, Error> {
    let members = read_members(store).await?;
    let highest = members.entries.values().map(|it| it.value.level).max();
    Ok(match highest {
        Some(level) if members.unreadable.is_empty() => {
            level.clamp(Level::FORMAT_5, Level::CURRENT)
        }
        _ => Level::CURRENT,
    })
}

async fn all_have(store: &dyn Coordination, level: Level) -> Result<bool, Error> {
    let (members, routers) = (read_members(store).await?, read_routers(store).await?);
    Ok(members.unreadable.is_empty()
        && routers.unreadable.is_empty()
        && members.entries.values().all(|it| it.value.level >= level)
        && routers.entries.values().all(|it| it.value.level >= level))
}

#[cfg(test)]
mod tests {
    use model::{NodeId, RouterId};

    use super::*;
    use crate::ANY_VERSION;
    use crate::embedded::Embedded;
    use crate::registry::initialise;

    const OLD: Level = Level::REGIONS;
    const NEW: Level = Level::CURRENT;

    async fn announce(store: &dyn Coordination, process: &Node, level: Level) {
        let record =
            serde_json::json!({"format": 1, "id": NodeId(1), "address": "h:1", "level": level});
        let (path, data) = (process.path(), record.to_string());
        let _ = store.delete(&path, ANY_VERSION).await;
        let created = store.create(&path, data.into(), CreateMode::Persistent);
        created.await.unwrap();
        finish_upgrade(store, level).await;
    }

    #[tokio::test]
    async fn a_process_may_withhold_the_level_until_all_have_announced_it() {
        let (node, router) = (Node::Member(NodeId(1)), Node::Router(RouterId(1)));
        for (first, last) in [(&node, &router), (&router, &node)] {
            let store = &*Embedded::in_memory().unwrap().session();
            initialise(store).await.unwrap();
            for (process, level) in [(first, OLD), (last, OLD), (first, NEW), (last, OLD)] {
                announce(store, process, level).await;
                assert_eq!(store.get("/level").await, Ok(None));
                assert_eq!(check_start_level(store, OLD).await, Ok(()));
            }
            announce(store, last, NEW).await;
            assert_eq!(
                check_start_level(store, OLD).await,
                Err(Error::UpgradeFinished(NEW))
            );
            assert_eq!(check_start_level(store, NEW).await, Ok(()));
        }
    }

    #[tokio::test]
    async fn the_level_never_falls_and_its_damage_only_closes_the_way_back() {
        let store = &*Embedded::in_memory().unwrap().session();
        initialise(store).await.unwrap();
        let later = Level(NEW.0 + 1);
        for level in [NEW, later, NEW] {
            raise_level(store, level).await.unwrap();
        }
        assert_eq!(
            check_start_level(store, NEW).await,
            Err(Error::LaterRelease(later))
        );
        store.set("/level", "{".into(), ANY_VERSION).await.unwrap();
        assert_eq!(
            check_start_level(store, OLD).await,
            Err(Error::UpgradeFinished(NEW))
        );
        assert_eq!(check_start_level(store, NEW).await, Ok(()));
    }

    #[tokio::test]
    async fn a_held_cluster_closes_only_the_older_way_back_even_if_its_level_is_damaged() {
        for (older, held, release, is_damaged) in [
            (OLD, Level::FORMAT_5, "0.5.0", false),
            (OLD, Level::FORMAT_5, "0.5.0", true),
            (Level::FORMAT_5, Level::FORMAT_6, "0.6.0", false),
            (Level::FORMAT_5, Level::FORMAT_6, "0.6.0", true),
        ] {
            let store = &*Embedded::in_memory().unwrap().session();
            let node = Node::Member(NodeId(1));
            initialise(store).await.unwrap();
            announce(store, &node, held).await;
            if is_damaged {
                store.set("/level", "{".into(), ANY_VERSION).await.unwrap();
            }
            assert_eq!(check_start_level(store, held).await, Ok(()));
            let refusal = check_start_level(store, older).await.unwrap_err();
            let advice = format!("or set it to {release}");
            assert!(refusal.to_string().ends_with(&advice), "{refusal}");
            announce(store, &node, NEW).await;
            assert_eq!(
                check_start_level(store, held).await,
                Err(Error::UpgradeFinished(NEW))
            );
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("StartsBelowClusterLevel"),
            a_process_may_withhold_the_level_until_all_have_announced_it
        ));
    }
}
