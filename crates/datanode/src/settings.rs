//! The newest settings that this node has seen of its tables: protection, tags and so on.
//!
//! ZooKeeper may lose them, or return to older ones. The routers then get them back from the nodes.
//! A replica's record has the settings of its creation, so only later ones need a record.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::internal::KeptSettings;
use locks::Mutex;
use model::{CollectTree as _, Table, TableId, TableSettings, codec};
use storage::meta::SettingsRecord;

/// The settings of each table that has a record.
pub(crate) type Records = BTreeMap<TableId, SettingsRecord>;

/// What the node reports. The reconciler updates it after each comparison.
#[derive(Default)]
pub(crate) struct Settings(Mutex<Reported>);

#[derive(Default)]
struct Reported {
    records: Arc<Records>,
    /// The tables that ZooKeeper lists with older settings.
    outdated: BTreeSet<TableId>,
}

impl Settings {
    pub(crate) fn set(&self, records: Arc<Records>, listed: &crate::tables::TableMap) {
        let outdated = records.iter().filter_map(|(id, record)| {
            (listed.get(id)?.settings_version < record.version).then_some(*id)
        });
        let outdated = outdated.collect_tree();
        *self.0.lock() = Reported { records, outdated };
    }

    /// The record of one table, or those that are newer than ZooKeeper's.
    pub(crate) fn describe(&self, table: Option<TableId>) -> Vec<KeptSettings> {
        let Reported { records, outdated } = &*self.0.lock();
        let describe = |id: &TableId| {
            let record = records.get(id)?;
            Some(KeptSettings {
                table: id.0,
                version: record.version,
                settings: codec::encode_to(&record.settings, Vec::new()).into(),
            })
        };
        match table {
            Some(id) => describe(&id).into_iter().collect(),
            None => outdated.iter().filter_map(describe).collect(),
        }
    }
}

/// Whether a listed table's settings must be recorded. `created` are those in a replica's record.
///
/// Within one version ZooKeeper is right, because routers of older levels change settings without
/// raising it.
pub(crate) fn is_news(
    table: &Table,
    record: Option<&SettingsRecord>,
    created: &TableSettings,
) -> bool {
    let (version, settings) = record.map_or((0, created), |it| (it.version, &it.settings));
    if table.settings_version == version {
        table.settings != *settings
    } else {
        table.settings_version > version || mutant!(OlderSettingsRecorded)
    }
}

#[cfg(test)]
mod tests {
    use model::NodeId;

    use super::*;

    fn settings(protected: bool) -> TableSettings {
        TableSettings {
            protected,
            ..TableSettings::default()
        }
    }

    #[test]
    fn only_changed_settings_that_are_not_older_are_recorded() {
        for (listed, recorded, expected) in [
            ((0, false), None, false),
            ((0, true), None, true),
            ((5, false), None, true),
            ((5, true), Some((5, true)), false),
            ((5, false), Some((5, true)), true),
            ((6, true), Some((5, true)), true),
            ((4, false), Some((5, true)), false),
        ] {
            let mut table = Table::new(TableId(1), "table".parse().unwrap(), vec![vec![NodeId(1)]]);
            (table.settings_version, table.settings) = (listed.0, settings(listed.1));
            let record = recorded.map(|(version, protected)| SettingsRecord {
                version,
                settings: settings(protected),
            });
            let found = is_news(&table, record.as_ref(), &settings(false));
            assert_eq!(found, expected, "{listed:?}, {recorded:?}");
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("OlderSettingsRecorded"),
            only_changed_settings_that_are_not_older_are_recorded
        ));
    }
}
