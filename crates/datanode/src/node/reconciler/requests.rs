//! Executes [requests](crate::tasks) to create and destroy replicas, if the coordination store
//! agrees with them.

use coordination::tree::Node;
use coordination::{Coordination, registry};
use model::{Shard, ShardId, TableId, TableState};
use raft::ReplicaId;

use super::{End, Reconciler};
use crate::tasks::Task;

impl Reconciler {
    /// Executes a request. The caller may be gone when it is answered.
    pub(super) async fn execute(
        &mut self,
        store: &dyn Coordination,
        task: Task,
    ) -> Result<(), End> {
        match task {
            Task::Destroy(table, answer) => {
                let _ = answer.send(self.destroy_table(store, table).await?);
            }
            Task::Expect(shard, version, answer) => {
                let _ = answer.send(self.expect(store, shard, version).await?);
            }
            Task::Create(snapshot, answer) => {
                let created = self.replicas.lock().await.create_from(snapshot).await;
                let _ = answer.send(created.map_err(End::Lost)?);
            }
        }
        Ok(())
    }

    /// Prepares for a new replica of a shard if the coordination store wants one here.
    async fn expect(
        &mut self,
        store: &dyn Coordination,
        shard: ShardId,
        version: u64,
    ) -> Result<Option<ReplicaId>, End> {
        store.sync(&Node::Table(shard.table).path()).await?;
        let Some(record) = registry::read_table(store, shard.table).await? else {
            return Ok(None);
        };
        let table = record.value;
        let is_wanted = |placed: &Shard| {
            (placed.holders().contains(&self.member.id) || mutant!(TargetAfterChange))
                && placed.version == version
        };
        let here = table.shard(shard.number).is_some_and(is_wanted);
        if !here || table.state != TableState::Available {
            return Ok(None);
        }
        let expected = self
            .replicas
            .lock()
            .await
            .expect(shard, version, &table)
            .await;
        // An older copy, without this node, would have the replica destroyed.
        self.known.wanted.tables.insert(shard.table, table.into());
        expected.map_err(End::Lost)
    }

    /// Destroys a table's replicas if the coordination store says that its deletion was decided.
    /// Returns true if this node then holds nothing more that could ever serve.
    async fn destroy_table(
        &mut self,
        store: &dyn Coordination,
        table: TableId,
    ) -> Result<bool, End> {
        store.sync(&Node::Table(table).path()).await?;
        match registry::read_table(store, table).await? {
            Some(record) if record.value.state == TableState::Deleting => {
                // Store the record that was just read, because the known one may be older. A
                // replica that was created later because of the old one might never get a
                // tombstone.
                self.known.wanted.unreadable.remove(&table);
                self.known.wanted.tables.insert(table, record.value.into());
            }
            Some(_) => return Ok(false),
            None => {
                let ours = registry::tombstones_of(store, self.member.id).await?;
                if !ours.contains(&table) {
                    return Ok(false);
                }
                self.known.wanted.tables.remove(&table);
            }
        }
        let mut replicas = self.replicas.lock().await;
        let rest = replicas.of_table(table);
        replicas.destroy(&rest).await.map_err(End::Lost)?;
        Ok(true)
    }
}
