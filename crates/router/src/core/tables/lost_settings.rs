//! Gives a table back the settings that a restored ZooKeeper has lost.
//!
//! Data nodes keep the newest version that they have seen. The controller records it within
//! seconds. A deletion or a change of the settings can't wait for that, so it asks the nodes itself.

use std::time::Duration;

use api::internal::DescribeResponse;
use coordination::{Coordination, registry};
use model::{Table, codec};
use tracing::warn;

use crate::core::admin::Admin;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::directory::{TableEntry, nodes_of};

/// How long a request waits for nodes that don't answer. The others have the same settings.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(300);

/// Asks the table's nodes, and records newer settings. Returns whether the caller must read the
/// table again.
pub(crate) async fn check(
    admin: &Admin,
    store: &dyn Coordination,
    table: &TableEntry,
) -> Result<bool, registry::Error> {
    if table.value.is_index() {
        return Ok(false);
    }
    let nodes = nodes_of(&table.value);
    let question = Question::totals(Some(table.value.id)).within(ANSWER_TIMEOUT);
    let answers = admin
        .data_nodes
        .ask(Purpose::Decision, &nodes, question)
        .await;
    let answers: Vec<_> = answers.into_values().flatten().collect();
    restore(store, table, &answers).await
}

/// Records the newest settings in these answers, if they are newer than the table's. Returns
/// whether they are.
pub(crate) async fn restore(
    store: &dyn Coordination,
    table: &TableEntry,
    answers: &[DescribeResponse],
) -> Result<bool, registry::Error> {
    let Some(next) = with_newer(&table.value, answers) else {
        return Ok(false);
    };
    match registry::set_table_settings(store, table, next).await {
        Ok(_) => warn!(table = %table.value.name, "ZooKeeper had lost the table's settings"),
        Err(registry::Error::Changed { .. }) => {}
        Err(error) => return Err(error),
    }
    Ok(true)
}

fn with_newer(table: &Table, answers: &[DescribeResponse]) -> Option<Table> {
    let (settings_version, settings) = answers
        .iter()
        .flat_map(|answer| &answer.settings)
        .filter(|kept| kept.table == table.id.0 && kept.version > table.settings_version)
        .filter_map(|kept| Some((kept.version, codec::decode(&kept.settings).ok()?)))
        .max_by_key(|(version, _)| *version)?;
    Some(Table {
        settings,
        settings_version,
        ..table.clone()
    })
}
