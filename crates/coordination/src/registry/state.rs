//! Changes of a table's settings and placement, and of its state:
//! `creating → available → deleting`, or `creating → deleting`.

use model::{Fate, Table, TableState};

use super::Error;
use super::attempts::Attempts;
use super::reading::{Versioned, read_table};
use crate::records::Record as _;
use crate::tree::Node;
use crate::{ANY_VERSION, Coordination};

/// Changes the state of a table that the caller has read, and returns the table with its new
/// version.
///
/// Fails with [`Error::Changed`] if another process has since removed the table or moved it to a
/// different state. Succeeds if another process has moved it to the same state.
pub async fn set_table_state(
    store: &dyn Coordination,
    table: &Versioned<Table>,
    state: TableState,
) -> Result<Versioned<Table>, Error> {
    if !is_forward(table.value.state, state) {
        return Err(Error::Backwards {
            from: table.value.state,
            to: state,
        });
    }
    let value = Table {
        state,
        ..table.value.clone()
    };
    replace(store, table, value).await
}

/// Gives a table that the caller has read the settings and features of `next`, and returns the
/// table with its new version. Fails with [`Error::Changed`] if another process has changed the
/// table since.
pub async fn set_table_settings(
    store: &dyn Coordination,
    table: &Versioned<Table>,
    next: Table,
) -> Result<Versioned<Table>, Error> {
    let value = Table {
        settings: next.settings,
        settings_version: next.settings_version,
        features: next.features,
        configured: next.configured,
        ..table.value.clone()
    };
    replace(store, table, value).await
}

/// Changes where the replicas of a table are, see [`Table::place`]. Fails with [`Error::Changed`]
/// if another process has changed the table since the caller has read it.
pub async fn set_table_placement(
    store: &dyn Coordination,
    table: &Versioned<Table>,
    next: Table,
) -> Result<Versioned<Table>, Error> {
    // A recovered shard may come from a replica that has missed the latest features. Children have
    // those of their parent.
    let has_new = (next.shards.iter()).any(|shard| {
        !matches!(
            table.value.fate(shard.number),
            Fate::Listed | Fate::Unlisted
        )
    });
    let value = Table {
        configured: if has_new { 0 } else { table.value.configured },
        shards: next.shards,
        former: next.former,
        ..table.value.clone()
    };
    replace(store, table, value).await
}

/// Writes a new record of a table, unless it has changed since the caller has read it.
async fn replace(
    store: &dyn Coordination,
    table: &Versioned<Table>,
    value: Table,
) -> Result<Versioned<Table>, Error> {
    let path = Node::Table(value.id).path();
    // Two callers may choose the same id for their backups. Only the one that wrote it may use it.
    let before = &table.value.features.backups;
    let begins_backup = value
        .features
        .backups
        .on_demand()
        .any(|it| before.archive(it.id).is_none());
    let mut attempts = Attempts::new();
    loop {
        let version = if mutant!(VersionUnchecked) {
            ANY_VERSION
        } else {
            table.version
        };
        let set = store.set(&path, value.encode(), version).await;
        let error = match set {
            Ok(version) => return Ok(Versioned { value, version }),
            Err(error) => error,
        };
        attempts.look(store, error).await?;
        let current = read_table(store, value.id).await;
        match current.map_err(|error| attempts.honest_read(error))? {
            Some(current) if current.value == value && (attempts.unsettled || !begins_backup) => {
                return Ok(current);
            }
            Some(current) if current.version == table.version => {}
            _ => return Err(Error::Changed { table: value.id }),
        }
    }
}

fn is_forward(from: TableState, to: TableState) -> bool {
    matches!(
        (from, to),
        (
            TableState::Creating,
            TableState::Available | TableState::Deleting
        ) | (TableState::Available, TableState::Deleting)
    )
}
