//! An operator who changes records in ZooKeeper directly.

use std::sync::Arc;
use std::time::Duration;

use coordination::records::Record as _;
use coordination::tree::Node;
use coordination::{ANY_VERSION, Connect, CreateMode, Error, MultiOp};
use model::Table;

use crate::host::Exit;

/// The pause between two attempts.
pub(super) const PAUSE: Duration = Duration::from_millis(200);
/// No write is applied later than this: `coordination::simulated` delays writes by at most three
/// seconds.
pub(super) const LATE: Duration = Duration::from_secs(5);

/// Removes a table's records and restores them after a while. This imitates an operator who
/// restores an old backup and then finds a newer one.
pub(super) async fn hide(
    coordination: Arc<dyn Connect>,
    table: Table,
    hidden: Duration,
    exit: Exit,
) {
    let paths = [Node::Table(table.id).path(), Node::Name(table.name).path()];
    let Some(contents) = until_it_works(|| read(&*coordination, &paths)).await else {
        return exit.with("the table is gone");
    };
    until_it_works(|| delete(&*coordination, &paths)).await;
    tokio::time::sleep(hidden).await;
    // A deletion whose answer was lost may be applied late, so the table must stay listed for a
    // while.
    let mut stayed = Duration::ZERO;
    while stayed <= LATE {
        let created = until_it_works(|| create(&*coordination, &paths, &contents)).await;
        stayed = if created {
            Duration::ZERO
        } else {
            stayed + PAUSE
        };
        tokio::time::sleep(PAUSE).await;
    }
    exit.with("the table is listed again");
}

/// Writes an earlier record of a table, as an operator does who restores an old backup.
pub(super) async fn restore(coordination: Arc<dyn Connect>, table: Table, exit: Exit) {
    overwrite(&*coordination, &table).await;
    tokio::time::sleep(LATE).await;
    exit.with("the old record is restored");
}

/// Writes a table's record, whatever it has been.
pub(super) async fn overwrite(coordination: &dyn Connect, table: &Table) {
    let (path, record) = (Node::Table(table.id).path(), table.encode());
    until_it_works(|| async {
        let store = coordination.connect().await?;
        store.set(&path, record.clone(), ANY_VERSION).await?;
        store.close().await;
        Ok::<_, Error>(())
    })
    .await;
}

/// Removes a table's records. An attempt whose answer was lost may remove them once more a little
/// later.
pub(super) async fn hide_for_good(coordination: &Arc<dyn Connect>, table: Table) {
    let paths = [Node::Table(table.id).path(), Node::Name(table.name).path()];
    until_it_works(|| delete(&**coordination, &paths)).await;
}

pub(super) async fn until_it_works<T, E, F>(attempt: impl Fn() -> F) -> T
where
    F: Future<Output = Result<T, E>>,
{
    loop {
        match attempt().await {
            Ok(done) => return done,
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
}

async fn read(
    coordination: &dyn Connect,
    paths: &[String; 2],
) -> Result<Option<[bytes::Bytes; 2]>, Error> {
    let store = coordination.connect().await?;
    let found = (store.get(&paths[0]).await?, store.get(&paths[1]).await?);
    store.close().await;
    Ok(match found {
        (Some(table), Some(name)) => Some([table.data, name.data]),
        _ => None,
    })
}

async fn delete(coordination: &dyn Connect, paths: &[String; 2]) -> Result<(), Error> {
    let store = coordination.connect().await?;
    store.sync(&paths[0]).await?;
    if store.get(&paths[0]).await?.is_some() {
        let away = paths.iter().map(|path| MultiOp::delete(path, ANY_VERSION));
        store.multi(away.collect()).await?;
    }
    store.close().await;
    Ok(())
}

/// Returns false if the record already exists.
async fn create(
    coordination: &dyn Connect,
    paths: &[String; 2],
    contents: &[bytes::Bytes; 2],
) -> Result<bool, Error> {
    let store = coordination.connect().await?;
    store.sync(&paths[0]).await?;
    let missing = store.get(&paths[0]).await?.is_none();
    if missing {
        let back = paths.iter().zip(contents);
        let back =
            back.map(|(path, data)| MultiOp::create(path, data.clone(), CreateMode::Persistent));
        store.multi(back.collect()).await?;
    }
    store.close().await;
    Ok(missing)
}
