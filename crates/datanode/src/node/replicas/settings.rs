//! Stores the [settings](crate::settings) of the tables that have replicas on this node.

use std::sync::Arc;

use model::TableId;
use storage::keys::{self, Key};
use storage::meta::SettingsRecord;
use storage::state::Batch;

use super::Replicas;
use crate::scope::Scope;
use crate::settings::{Records, is_news};
use crate::tables::TableMap;

impl Replicas {
    pub(super) fn settings_of(&self, table: TableId) -> Option<&SettingsRecord> {
        self.settings.as_ref()?.get(&table)
    }

    /// Reads the stored settings, once. Other nodes have what a damaged record has lost.
    pub(super) async fn read_settings(&mut self) -> Result<(), String> {
        if self.settings.is_some() {
            return Ok(());
        }
        let read = self.blocking(|store| {
            let mut records = Records::new();
            for entry in store.view().scan(&keys::settings()) {
                let (key, value) = entry?;
                let found = (Key::decode(&key), SettingsRecord::decode(&value));
                if let (Ok(Key::Settings(table)), Ok(record)) = found {
                    records.insert(table, record);
                } else {
                    tracing::warn!(?key, "can't read the recorded settings of a table");
                }
            }
            Ok(records)
        });
        self.settings = Some(Arc::new(read.await?));
        Ok(())
    }

    /// Stores newer settings, and removes those of tables that have left this node.
    pub(super) async fn record_settings(
        &mut self,
        tables: &TableMap,
        scope: &Scope,
    ) -> Result<(), String> {
        let mut news = Records::new();
        for (shard, held) in scope.select(&self.held) {
            if let Some(table) = tables.get(&shard.table)
                && is_news(
                    table,
                    self.settings_of(table.id),
                    &held.record.table_settings,
                )
            {
                news.entry(table.id).or_insert_with(|| SettingsRecord {
                    version: table.settings_version,
                    settings: table.settings.clone(),
                });
            }
        }
        let mut records = self.settings.clone().unwrap_or_default();
        let has_left = |id: &TableId| scope.contains(*id) && self.of_table(*id).is_empty();
        let left: Vec<_> = records.keys().copied().filter(has_left).collect();
        let mut batch = Batch::new();
        for table in left {
            batch.delete(Key::Settings(table).encode());
            Arc::make_mut(&mut records).remove(&table);
        }
        for (table, record) in news {
            batch.put(Key::Settings(table).encode(), record.encode());
            Arc::make_mut(&mut records).insert(table, record);
        }
        self.hands.settings.set(records.clone(), tables);
        if !batch.is_empty() {
            let save = self.blocking(move |store| {
                store.write(batch)?;
                Ok(store.persist()?)
            });
            save.await?;
            self.settings = Some(records);
        }
        Ok(())
    }
}
