//! Keeps the [record of the active key](crate::core::backup_keys::key_record) in ZooKeeper.
//!
//! Every router follows the record, activates a key that all routers have, and writes the record
//! again if ZooKeeper loses it. All writes are conditional.

use std::convert::Infallible;

use backup::{Encryption, KeyId, Writing};
use coordination::records::{decode_body, encode_body};
use coordination::tree::Node;
use coordination::{Coordination, CreateMode};
use tokio::time::sleep;
use tracing::{debug, info};

use super::{BackupAdmin, Error, own_cluster, repository};
use crate::core::admin::Admin;
use crate::core::background::encryption;
use crate::core::background::share;
use crate::core::backoff::DEFAULT_BACKOFF;
use crate::core::backup_keys::Knowledge;
use crate::core::backup_keys::key_record::{Cause, KeyRecord};
use crate::core::directory::{read, unavailable};

/// What ZooKeeper has.
struct Stored {
    record: Knowledge,
    /// Of the znode, if it exists.
    version: Option<i32>,
}

/// Reads the record, until that succeeds. A router does this before it serves.
pub(crate) async fn learn(admin: &Admin, zookeeper: &dyn Coordination) {
    let mut backoff = DEFAULT_BACKOFF;
    while let Err(error) = load(admin, zookeeper).await {
        debug!(%error, "can't read the active backup key now");
        sleep(backoff.take()).await;
    }
}

/// Runs until it is dropped. It reads ZooKeeper only after a change.
pub(crate) async fn run(admin: &Admin, zookeeper: &dyn Coordination) -> Infallible {
    loop {
        let Err(error) = follow(admin, zookeeper).await;
        debug!(%error, "can't follow the active backup key");
        sleep(admin.options.timing.backups.check_every).await;
    }
}

async fn follow(admin: &Admin, zookeeper: &dyn Coordination) -> Result<Infallible, Error> {
    let share = &admin.share;
    let mut znode = share::watch(zookeeper, &Node::BackupKey).await;
    let mut roster = share.roster_changes();
    let mut keys = admin.options.backup_keys.changes();
    load(admin, zookeeper).await?;
    loop {
        share.abilities_changed.notify_one();
        let holders = share::key_holders(&share.roster());
        if let Ok(known) = admin.backup_key.get()
            && let Ok(Some(_)) = KeyRecord::next(known.as_ref(), &holders, Cause::Files, 0)
        {
            activate(admin, Cause::Files).await?;
        }
        tokio::select! {
            biased;
            change = znode.changed() => {
                change.map_err(unavailable)?;
                load(admin, zookeeper).await?;
            }
            Ok(()) = roster.changed() => {}
            Ok(()) = keys.changed() => {}
        }
    }
}

/// Brings this router's knowledge up to date.
pub(super) async fn refresh(admin: &Admin) -> Result<(), Error> {
    load(admin, &*admin.sessions.connected()?.store)
        .await
        .map(drop)
}

/// Fails unless the cluster still writes in this way. A cluster without keys asks nothing.
pub(super) async fn confirm(admin: &Admin, used: &Encryption) -> Result<(), Error> {
    if let Writing::Refused(why) = &used.writing {
        return Err(Error::Delayed(why.clone()));
    }
    if encryption::describe(admin).state != "none" {
        refresh(admin).await?;
    }
    if admin.backup_key.record().map(|it| it.generation) != used.generation {
        return Err(Error::Delayed("the backup key has just changed".to_owned()));
    }
    Ok(())
}

/// Call it before a new archive begins. The first one waits for its key, so that a new cluster has
/// no plain files at all.
pub(super) async fn prepare_archive(admin: &BackupAdmin) -> Result<(), Error> {
    refresh(admin).await?;
    if encryption::describe(admin).state == "waiting"
        && let Err(why) = activate(admin, Cause::Files).await
        && repository(admin)?
            .tables_of(own_cluster(admin)?)
            .await?
            .is_empty()
    {
        return Err(Error::Delayed(format!(
            "the first backup waits for its key: {why}"
        )));
    }
    match &repository(admin)?.encryption().writing {
        Writing::Refused(why) => Err(Error::NoWritingKey(why.clone())),
        Writing::Plain | Writing::With(_) => Ok(()),
    }
}

/// Whether this router has no key to write with, although the cluster needs one.
pub(super) fn is_missing(admin: &Admin) -> bool {
    let writing = encryption::current(admin, None).writing;
    matches!(writing, Writing::Refused(_))
}

/// Fails if one of the cluster's files has this key, although ZooKeeper knows of none.
pub(super) fn check_not_lost(used: &Encryption, of_file: Option<KeyId>) -> Result<(), Error> {
    match of_file.filter(|_| used.generation.is_none()) {
        Some(key) => Err(Error::Delayed(format!(
            "the cluster's backups have key {key}, but no key is active: give all routers the same file with --backup-keys"
        ))),
        None => Ok(()),
    }
}

/// Activates the routers' last key, also in place of a lost key or a damaged record.
pub(crate) async fn turn_on(admin: &Admin) -> Result<(), Error> {
    activate(admin, Cause::Operator).await
}

/// New files are plain, and restores accept all plain files, until [`turn_on`].
pub(crate) async fn turn_off(admin: &Admin) -> Result<(), Error> {
    change(admin, |last| {
        let last = last.unwrap_or_default();
        let is_off = last.as_ref().is_some_and(|it| it.is_off);
        Ok((!is_off).then(|| KeyRecord::turned_off(last.as_ref(), admin.now_millis())))
    })
    .await
}

async fn activate(admin: &Admin, cause: Cause) -> Result<(), Error> {
    let zookeeper = &*admin.sessions.connected()?.store;
    read::sync(zookeeper).await.map_err(unavailable)?;
    let holders = share::key_holders(&share::read(zookeeper).await.map_err(unavailable)?);
    change(admin, |last| {
        let last = match cause {
            Cause::Files => last?,
            Cause::Operator => last.unwrap_or_default(),
        };
        KeyRecord::next(last.as_ref(), &holders, cause, admin.now_millis())
    })
    .await
}

/// Writes the record that `decide` derives from the present one.
async fn change(
    admin: &Admin,
    decide: impl Fn(Knowledge) -> Result<Option<KeyRecord>, String>,
) -> Result<(), Error> {
    let zookeeper = &*admin.sessions.connected()?.store;
    loop {
        let stored = load(admin, zookeeper).await?;
        let Some(next) = decide(stored.record).map_err(Error::Delayed)? else {
            return Ok(());
        };
        if write(zookeeper, &next, stored.version).await? {
            let key = next
                .active()
                .map_or_else(|| "none".to_owned(), String::from);
            info!(key, "the active backup key has changed");
            admin.backup_key.learn(Ok(Some(next)));
            return Ok(());
        }
    }
}

/// Reads the record. If ZooKeeper has lost it, writes it again.
async fn load(admin: &Admin, zookeeper: &dyn Coordination) -> Result<Stored, Error> {
    loop {
        let known = admin.backup_key.record();
        read::sync(zookeeper).await.map_err(unavailable)?;
        let znode = zookeeper
            .get(&Node::BackupKey.path())
            .await
            .map_err(unavailable)?;
        let version = znode.as_ref().map(|it| it.stat.version);
        let record = znode
            .map(|it| decode_body(&Node::BackupKey, &it.data))
            .transpose();
        let record =
            record.map_err(|error| format!("{error}: run `minidynamo backup key on`, or `off`"));
        let readable = record.as_ref().ok().and_then(Option::as_ref);
        let Some(restored) = known.and_then(|it| it.restored_over(readable)) else {
            admin.backup_key.learn(record.clone());
            return Ok(Stored { record, version });
        };
        write(zookeeper, &restored, version).await?;
    }
}

/// Returns false if another router has come first.
async fn write(
    zookeeper: &dyn Coordination,
    record: &KeyRecord,
    version: Option<i32>,
) -> Result<bool, Error> {
    let path = Node::BackupKey.path();
    let data = encode_body(record);
    let written = match version {
        Some(version) => zookeeper.set(&path, data, version).await.map(drop),
        None => zookeeper
            .create(&path, data, CreateMode::Persistent)
            .await
            .map(drop),
    };
    match written {
        Ok(()) => Ok(true),
        Err(coordination::Error::NodeExists { .. } | coordination::Error::BadVersion { .. }) => {
            Ok(false)
        }
        Err(error) if error.outcome_unknown() => Err(api::Error::outcome_unknown(error).into()),
        Err(error) => Err(unavailable(error).into()),
    }
}
