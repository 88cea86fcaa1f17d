//! Determines whether the table of a participant is deleted. If it is, the transaction can ignore
//! that part.
//!
//! A missing record proves nothing. The coordination store may have been restored from a backup
//! that is older than the table. The data nodes then keep the replicas until the table is listed
//! again. If the transaction had ignored its part there meanwhile, those writes would be lost.
//!
//! | found after a barrier | conclusion |
//! |---|---|
//! | a record in state `deleting` | deleted, once its archive has the last writes |
//! | another record | exists |
//! | no record, but a note of the deletion | deleted |
//! | no record, and the table [may return](crate::core::directory::lost) | unclear |
//! | no record, and no node has a replica | deleted, if too few nodes are silent to hold a majority of a shard |
//! | anything else | unclear |

use coordination::registry::{self, is_removed, read_members, read_table};
use model::{CollectTree as _, Table, TableId, TableState};
use tokio::time::{Instant, timeout_at};

use super::Transactions;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::directory::read;
use crate::core::session::Session;

/// How many nodes may be silent if there are at least three: one node alone never has a majority of
/// a shard with three replicas.
const SILENT: usize = 1;

/// What is known about a table.
pub(crate) enum Standing {
    /// It has a record that does not prove a deletion.
    Listed,
    /// It is deleted for good.
    Deleted,
    /// Neither its existence nor its deletion is proven.
    Unclear,
}

impl Transactions {
    /// Determines a table's standing. `Unclear` if the coordination store does not answer in time.
    pub(crate) async fn standing(&self, table: TableId, deadline: Instant) -> Standing {
        let Ok(session) = self.sessions.connected() else {
            return Standing::Unclear;
        };
        match timeout_at(deadline, self.ask_for_standing(&session, table)).await {
            Ok(Ok(standing)) => standing,
            Ok(Err(_)) | Err(_) => Standing::Unclear,
        }
    }

    async fn ask_for_standing(
        &self,
        session: &Session,
        table: TableId,
    ) -> Result<Standing, registry::Error> {
        let store = &*session.store;
        read::sync(store).await?;
        if let Some(record) = read_table(store, table).await? {
            return Ok(of_record(&record.value));
        }
        if is_removed(store, table).await? || self.nobody_has(session, table).await? {
            return Ok(Standing::Deleted);
        }
        Ok(Standing::Unclear)
    }

    /// Whether no data node has a replica of the table. Tolerates [`SILENT`] nodes.
    async fn nobody_has(&self, session: &Session, table: TableId) -> Result<bool, registry::Error> {
        // After a loss, ZooKeeper may not know the nodes that have it.
        // It can return even if its name was freed.
        let is_lost = self.directory.lost.borrow().tables.contains_key(&table);
        if is_lost || self.directory.may_return(table) {
            return Ok(false);
        }
        let members = read_members(&*session.store).await?;
        if !members.unreadable.is_empty() {
            return Ok(false);
        }
        let nodes = members.entries.into_keys().collect_tree();
        let answers = self
            .data_nodes
            .ask(Purpose::Decision, &nodes, Question::replicas(Some(table)))
            .await;
        let silent = answers.values().filter(|answer| answer.is_err()).count();
        let bearable = if answers.len() > 2 { SILENT } else { 0 };
        let nothing = answers.values().flatten().all(|answer| {
            let replicas = answer.replicas.iter().map(|replica| replica.table);
            let kept_out = answer.quarantined_replicas.iter();
            let mut all = replicas.chain(kept_out.map(|replica| replica.table));
            all.all(|other| other != table.0)
        });
        Ok(nothing && silent <= bearable)
    }
}

/// The standing of a table with this record.
fn of_record(table: &Table) -> Standing {
    match table.state {
        TableState::Deleting if table.stores_last_writes() => Standing::Unclear,
        TableState::Deleting => Standing::Deleted,
        TableState::Creating | TableState::Available => Standing::Listed,
    }
}
