//! Backups on demand, point-in-time restore, and the restores of both.
//!
//! A table's features name its archives, so its shards log their changes with timestamps. Routers
//! move these changes and copies of the items to the backup store. The crate `backup` has the
//! files, and `docs/internals/decisions/0055-backups.md` the reasons.
//!
//! | part | does | runs on |
//! |---|---|---|
//! | [`on_demand`] | begins and deletes backups | the router that gets the call |
//! | [`continuous`] | turns point-in-time restore on and off | the same |
//! | [`describe`], [`search`] | describe and list what the store holds | the same |
//! | [`survey`] | finds what the restore of a whole cluster chooses from | the same |
//! | [`absent`] | names the tables that only the store has | the same |
//! | [`overdue`] | names the expired backups of deleted tables | the same |
//! | [`look`] | lets the calls of `status` share those two searches | the same |
//! | [`comparison`] | compares the survivors of lost shards with the store | the same |
//! | [`restore`] | chooses a copy and a time, and creates the table | the same |
//! | [`deletion`] | keeps `DeleteTable` from losing what a backup should hold | the same, then the table's router |
//! | [`round`] | moves the shards' new changes to the store | any router |
//! | [`fork`] | notices the files of a copy of the cluster, and leaves their folder | any router |
//! | [`archiver`] | runs the rounds and the [copies](copy) of one archive | the [table's router](crate::core::division::roster) |
//! | [`load`] | fills a restored table | the table's router |
//! | [`clean_up`] | removes old files and expired backups | the table's router |
//! | [`retention`] | runs the clock by which those expire | every router |
//! | [`schedule`] | gives every table its backups | one router |
//! | [`cataloguer`] | keeps the list of tables and triggers in the store | one router |
//! | [`mark`], [`marked_store`] | recognise the cluster's backup store, and refuse any other | both |
//! | [`store_check`], [`write_check`] | report a router that can't use that store | every router |
//! | [`active_key`] | follows and changes the key that encrypts new files | every router |
//! | [`locked`] | counts the backups that need a locked file | every router |
//! | [`key_usage`] | lists the keys that the archives need | the router that gets the call |
//! | [`ends`] | lists the archives that may have deleted data, and until when | the same |
//! | [`removal`] | deletes an archive or a catalogue by its path | the same |
//! | [`record`], [`close`] | change a table's archives, and close its shards | both |
//! | [`changes`] | reads and settles the shards' change logs | any router |
//! | [`reader`], [`loader`] | read all items of a table, and fill one that does not serve yet | the router of the table or the job |
//! | [`state`] | holds the permits and caches that backups and jobs share | every router |

pub(crate) mod absent;
pub(crate) mod active_key;
pub(crate) mod archiver;
pub(crate) mod cataloguer;
mod changes;
pub(crate) mod clean_up;
mod close;
pub(crate) mod comparison;
pub(crate) mod continuous;
mod copy;
pub(crate) mod deletion;
pub(crate) mod describe;
pub(crate) mod ends;
mod fork;
pub(crate) mod key_usage;
pub(crate) mod load;
pub(crate) mod loader;
pub(crate) mod locked;
mod look;
pub(crate) mod mark;
mod marked_store;
pub(crate) mod on_demand;
pub(crate) mod overdue;
pub(crate) mod reader;
mod record;
pub(crate) mod removal;
pub(crate) mod restore;
pub(crate) mod retention;
mod round;
pub(crate) mod schedule;
pub(crate) mod search;
mod state;
pub(crate) mod store_check;
pub(crate) mod survey;
mod write_check;

use std::sync::Arc;

use backup::{Folder, Offer, Repository, Timeline};
use model::{ArchiveId, ClusterId, TableId, TableName};

use self::marked_store::MarkedStore;
pub(crate) use self::state::{BackupAdmin, Backups};
use crate::core::admin::Admin;
use crate::core::background::{self, encryption};
use crate::core::directory::unavailable;

/// Why an operation on backups has failed.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum Error {
    #[error("{}", .0.message)]
    Database(#[from] api::Error),
    #[error(transparent)]
    Archive(#[from] backup::Error),
    #[error("this router has no backup store: start all routers with --backup-store")]
    NoStore,
    #[error("there is no table {0}")]
    TableNotFound(TableName),
    #[error("table {0} is being created or deleted")]
    TableInUse(TableName),
    /// The backup is running, or is being restored.
    #[error("{0}")]
    BackupInUse(String),
    #[error("table {0} has too many running backups: wait for one of them")]
    TooManyBackups(TableName),
    #[error("point-in-time restore is off for table {0}")]
    TurnedOff(TableName),
    /// The archives don't have the requested time.
    #[error("{0}")]
    InvalidTime(String),
    /// The same, because the time is before or after a history. The text has that history's times.
    #[error("{0}")]
    OutsideHistory(String),
    /// The archive lacks changes, and can't be continued.
    #[error("{0}")]
    Broken(String),
    /// Another attempt may succeed.
    #[error("{0}")]
    Delayed(String),
    /// This router has no key to write with, and has noticed that before the operation had any effect.
    #[error("{0}")]
    NoWritingKey(String),
}

impl Error {
    fn is_about_the_time(&self) -> bool {
        matches!(self, Self::InvalidTime(_) | Self::OutsideHistory(_))
    }
}

impl From<background::Error> for Error {
    fn from(error: background::Error) -> Self {
        match error {
            background::Error::Database(error) => Self::Database(error),
            background::Error::Delayed(reason) => Self::Delayed(reason),
        }
    }
}

/// It keeps the keys of this moment, so long work must take a new one when they change.
pub(crate) fn repository(admin: &BackupAdmin) -> Result<Repository, Error> {
    let options = &admin.options;
    let store = options.backup_store.clone().ok_or(Error::NoStore)?;
    let store = Arc::new(MarkedStore::new(admin.clone(), store));
    let timing = &options.timing.backups;
    let repository = Repository::new(store, options.environment.offload, timing.store_timeout);
    let encryption = encryption::current(admin, own_cluster(admin).ok());
    Ok(repository
        .with_page(timing.page_names)
        .with_encryption(encryption))
}

/// The cluster's id in the backup store. It differs from its own after a [`fork`].
pub(crate) fn own_cluster(admin: &Admin) -> Result<ClusterId, Error> {
    let id = fork::ids(admin).pop();
    Ok(id.ok_or_else(|| unavailable("this router has not read ZooKeeper yet"))?)
}

/// The folder of one of this cluster's archives.
fn own_folder(admin: &BackupAdmin, table: TableId, number: u64) -> Result<Folder, Error> {
    let cluster = own_cluster(admin)?;
    let id = ArchiveId {
        number,
        table,
        cluster,
    };
    Ok(repository(admin)?.folder(id).into_own())
}

/// Reads a timeline for a client's call, with the copy for a restore to `millis`.
async fn timeline(
    admin: &BackupAdmin,
    folder: &Folder,
    millis: Option<u64>,
) -> Result<Timeline, backup::Error> {
    let read = Box::pin(Timeline::read_for(folder, millis));
    admin.backups.call_lists.in_turn(read).await
}

/// The times of that timeline, from `start_millis` on, that need no locked file.
async fn offer(
    admin: &BackupAdmin,
    folder: &Folder,
    timeline: &Timeline,
    start_millis: u64,
) -> Result<Offer, backup::Error> {
    let read = Box::pin(folder.offer(timeline, start_millis));
    admin.backups.call_lists.in_turn(read).await
}

/// The start of a recovery period of so many days, in milliseconds since the Unix epoch.
fn period_start(admin: &Admin, days: u32) -> u64 {
    admin
        .now_millis()
        .saturating_sub(period_millis(admin, days))
}

fn period_millis(admin: &Admin, days: u32) -> u64 {
    admin
        .options
        .timing
        .backups
        .day
        .saturating_mul(days)
        .as_millis() as u64
}
