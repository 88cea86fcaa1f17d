//! The quarantined replicas of a node, for the controller, which lists their tables again.
//!
//! A replica's record describes its table: the name, the number of shards, and this shard's hashes
//! and nodes. So the nodes together can describe a table that the coordination store does not know.
//! The replica's state is read only on request, which is rare.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use api::internal::QuarantinedReplica;
use locks::RwLock;
use model::{CollectTree as _, ShardId, TableId};
use storage::keys::Derived;
use storage::meta::{ReplicaRecord, SettingsRecord, ShardMeta};
use storage::snapshot::load_meta;
use storage::state::StateView;

use crate::scope::Scope;
use crate::wire;

/// See the [module](self). The reconciler updates it after each comparison.
#[derive(Default)]
pub(crate) struct Quarantine {
    replicas: RwLock<BTreeMap<ShardId, KeptOut>>,
    is_complete: AtomicBool,
}

/// A quarantined replica.
#[derive(Clone)]
pub(crate) struct KeptOut {
    pub(crate) record: ReplicaRecord,
    /// Its table's settings, if they have changed since its creation.
    pub(crate) settings: Option<SettingsRecord>,
    /// Why it can't run, or empty.
    pub(crate) fault: String,
    /// The part of its log that is not applied yet contains a seal.
    pub(crate) seal_in_log: bool,
}

impl Quarantine {
    /// Replaces the replicas of these tables.
    pub(crate) fn set(&self, scope: &Scope, new: BTreeMap<ShardId, KeptOut>) {
        let mut replicas = self.replicas.write();
        replicas.retain(|shard, _| !scope.contains(shard.table));
        replicas.extend(new);
        if *scope == Scope::All {
            self.is_complete.store(true, Ordering::Release);
        }
    }

    /// Whether all replicas were compared once. Until then, some are neither here nor running.
    pub(crate) fn is_complete(&self) -> bool {
        self.is_complete.load(Ordering::Acquire)
    }

    pub(crate) fn has(&self, shard: ShardId) -> bool {
        self.replicas.read().contains_key(&shard)
    }

    pub(crate) fn count(&self) -> u32 {
        self.replicas.read().len() as u32
    }

    /// The quarantined replicas of one table, or of all tables.
    pub(crate) fn of(&self, table: Option<TableId>) -> BTreeMap<ShardId, KeptOut> {
        let replicas = self.replicas.read();
        let wanted = replicas
            .iter()
            .filter(|(shard, _)| table.is_none_or(|table| shard.table == table));
        wanted
            .map(|(&shard, out)| (shard, out.clone()))
            .collect_tree()
    }
}

impl KeptOut {
    /// Describes the replica. Reads from the store.
    pub(crate) fn describe(self, shard: ShardId, view: &dyn StateView) -> QuarantinedReplica {
        let Self {
            record,
            settings,
            mut fault,
            seal_in_log,
        } = self;
        let (mut schema, mut backups, mut sections, mut retired) = (None, None, None, None);
        let meta = match load_meta(view, shard) {
            Ok(Some((generation, meta))) => {
                for (record, value) in [
                    (Derived::Schema, &mut schema),
                    (Derived::Backups, &mut backups),
                    (Derived::Sections, &mut sections),
                ] {
                    match view.get(&record.encode(shard, generation)) {
                        Ok(found) => *value = found,
                        Err(error) => fault = error.to_string(),
                    }
                }
                match shard::Lineage::load(view, shard, generation) {
                    Ok(lineage) => retired = lineage.retired,
                    Err(error) => fault = error.to_string(),
                }
                meta
            }
            Ok(None) => {
                if fault.is_empty() {
                    "its state is missing".clone_into(&mut fault);
                }
                ShardMeta::default()
            }
            Err(error) => {
                fault = error.to_string();
                ShardMeta::default()
            }
        };
        let membership = shard::membership(shard, &meta).ok();
        let members = membership.filter(|membership| !membership.voters.is_empty());
        let (settings_version, settings) =
            settings.map_or((0, record.table_settings), |it| (it.version, it.settings));
        QuarantinedReplica {
            table: shard.table.0,
            shard: shard.number,
            table_name: record.table_name.to_string(),
            table_shards: record.table_shards,
            first_hash: record.hashes.0,
            last_hash: record.hashes.1,
            voters: record.voters.iter().map(|node| node.0).collect(),
            configuration: members.map(wire::encode_configuration),
            created_millis: record.created_millis,
            items: meta.items,
            bytes: meta.bytes,
            sealed: meta.sealed || seal_in_log,
            fault,
            schema: schema.unwrap_or_default(),
            backups: backups.unwrap_or_default(),
            table_settings: model::codec::encode_to(&settings, Vec::new()).into(),
            settings_version,
            sections: sections.unwrap_or_default(),
            retired_at: retired.map(|it| it.cut.at),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::NodeId;
    use storage::meta::ReplicaState;
    use storage::state::{MemoryStore, StateStore};

    use super::*;
    use shard::StateMachine;

    fn shard(table: u64) -> ShardId {
        ShardId {
            table: TableId(table),
            number: 1,
        }
    }

    fn kept_out() -> KeptOut {
        KeptOut {
            record: ReplicaRecord {
                state: ReplicaState::Hosted,
                voters: vec![NodeId(1), NodeId(2)],
                table_name: "people".parse().unwrap(),
                table_settings: model::TableSettings::default(),
                table_shards: 2,
                hashes: (3, 4),
                created_millis: 5,
                reserved: true,
                condemned: None,
                replica: 0,
                version: 0,
            },
            settings: None,
            fault: String::new(),
            seal_in_log: false,
        }
    }

    #[test]
    fn a_replica_says_what_its_table_was_and_whether_it_could_take_part() {
        let store: Arc<dyn StateStore> = Arc::new(MemoryStore::new());
        StateMachine::create(store.clone(), shard(7), vec![NodeId(1)]).unwrap();
        let described = kept_out().describe(shard(7), &*store.view());
        assert_eq!((described.table, described.shard), (7, 1));
        assert_eq!(
            (&*described.table_name, described.table_shards),
            ("people", 2)
        );
        assert_eq!((described.first_hash, described.last_hash), (3, 4));
        assert_eq!(described.fault, "");
        let group = described.configuration.unwrap();
        let nodes: Vec<_> = group.voters.iter().map(|voter| voter.node).collect();
        assert_eq!((described.voters, nodes), (vec![1, 2], vec![1]));
        assert!(!described.sealed);
        let sealed = KeptOut {
            seal_in_log: true,
            ..kept_out()
        };
        assert!(sealed.describe(shard(7), &*store.view()).sealed);
        let stateless = kept_out().describe(shard(8), &*store.view());
        assert_eq!(stateless.fault, "its state is missing");
    }

    #[test]
    fn one_table_or_all_can_be_asked_for() {
        let quarantine = Quarantine::default();
        quarantine.set(
            &Scope::All,
            [7, 8].map(|table| (shard(table), kept_out())).into(),
        );
        assert_eq!((quarantine.count(), quarantine.of(None).len()), (2, 2));
        let of_one = quarantine.of(Some(TableId(7)));
        assert_eq!(of_one.into_keys().collect::<Vec<_>>(), [shard(7)]);
    }
}
