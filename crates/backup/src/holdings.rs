//! Finds the tables that the backup store has, and a cluster lacks.
//!
//! | the table is in | and is absent if |
//! |---|---|
//! | the cluster's catalogue | ZooKeeper has lost it |
//! | the catalogue under a former id | the cluster's own catalogue never had it. After a loss of ZooKeeper's last changes, a cluster takes its newer backups for those of a copy, and leaves their folder |
//! | another cluster's catalogue | always |
//!
//! A table is no longer absent once a restored table has its name. An empty table that a client has
//! created does not count.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{ClusterId, TableId, TableName};

use crate::Error;
use crate::catalogue::Catalogue;

/// A message names so many tables or clusters.
pub const MOST_NAMES: usize = 10;

/// What the store has of each cluster.
#[derive(Debug, Clone, Default)]
pub struct Holdings(pub BTreeMap<ClusterId, Holding>);

/// What it has under one id.
#[derive(Debug, Clone, Default)]
pub struct Holding {
    /// `None` if there is none, or it can't be read.
    pub catalogue: Option<Arc<Catalogue>>,
    /// Why it can't be read.
    pub unreadable: Option<Error>,
    /// The tables with a folder.
    pub folders: BTreeSet<TableId>,
}

/// The tables of the cluster that asks.
#[derive(Debug, Clone, Default)]
pub struct Present {
    /// All of them.
    pub ids: BTreeSet<TableId>,
    /// The names of those that a restore has filled, or is filling.
    pub restored: BTreeSet<TableName>,
}

/// Absent tables under another id than the cluster's current one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Elsewhere {
    /// The id.
    pub cluster: ClusterId,
    /// The cluster has had this id, and nothing shows that a copy of it goes on there.
    pub is_own: bool,
    /// Their names. Without a catalogue, these are their ids.
    pub tables: Vec<String>,
}

impl Holdings {
    /// The tables with backups that the cluster's catalogue lists, and ZooKeeper has lost. `ids` are the
    /// cluster's ids, oldest first. `has_lost_data`: ZooKeeper does not know that catalogue.
    pub fn lost(&self, ids: &[ClusterId], present: &Present, has_lost_data: bool) -> Vec<String> {
        let has_folder = |table| {
            let mut holdings = ids.iter().filter_map(|it| self.0.get(it));
            holdings.any(|it| it.folders.contains(table))
        };
        let listed = self.catalogue(ids).into_iter();
        let lost = listed
            .flat_map(|it| &it.contents.tables)
            .filter(|(id, it)| {
                (it.is_lost || has_lost_data)
                    && has_folder(id)
                    && present.lacks(**id, &it.value.name)
            });
        sorted(lost.map(|(_, it)| it.value.name.to_string()))
    }

    /// The absent tables that the catalogue of the cluster with these ids does not know.
    pub fn elsewhere(&self, ids: &[ClusterId], present: &Present) -> Vec<Elsewhere> {
        let own = self.catalogue(ids);
        let is_known = |id: &TableId| {
            let contents = own.map(|it| &it.contents);
            contents.is_some_and(|it| it.tables.contains_key(id) || it.deleted.contains(id))
        };
        let mut found = Vec::new();
        for (&cluster, holding) in self.0.iter().filter(|it| Some(it.0) != ids.last()) {
            let unknown = holding.folders.iter().filter(|it| !is_known(it));
            let tables = sorted(unknown.filter_map(|id| holding.name_if_absent(*id, present)));
            let goes_on = match (&holding.catalogue, own) {
                (Some(theirs), Some(own)) => theirs.written_millis > own.first_millis,
                _ => false,
            };
            if !tables.is_empty() {
                found.push(Elsewhere {
                    cluster,
                    is_own: ids.contains(&cluster) && !goes_on && !mutant!(FormerIdForgotten),
                    tables,
                });
            }
        }
        found
    }

    fn catalogue(&self, ids: &[ClusterId]) -> Option<&Catalogue> {
        self.0.get(ids.last()?)?.catalogue.as_deref()
    }
}

impl Holding {
    fn name_if_absent(&self, id: TableId, present: &Present) -> Option<String> {
        let contents = self.catalogue.as_ref().map(|it| &it.contents);
        match contents.and_then(|it| it.tables.get(&id)) {
            Some(listed) => {
                let name = &listed.value.name;
                present.lacks(id, name).then(|| name.to_string())
            }
            None if contents.is_some_and(|it| it.deleted.contains(&id)) => None,
            None => (!present.ids.contains(&id)).then(|| id.to_string()),
        }
    }
}

impl Present {
    fn lacks(&self, id: TableId, name: &TableName) -> bool {
        !self.ids.contains(&id) && !self.restored.contains(name)
    }
}

/// The first names of a list, and the number of the others.
pub fn some_of(names: &[String]) -> String {
    let (shown, others) = names.split_at(names.len().min(MOST_NAMES));
    match others.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

fn sorted(names: impl Iterator<Item = String>) -> Vec<String> {
    let mut names: Vec<_> = names.collect();
    names.sort_unstable();
    names.dedup();
    names
}

#[cfg(test)]
mod tests {
    use model::Table;

    use super::*;
    use crate::Definition;
    use crate::catalogue::{Contents, Listed};

    const FORMER: ClusterId = ClusterId(1);
    const OWN: ClusterId = ClusterId(2);

    fn name(id: u64) -> TableName {
        format!("table{id}").parse().unwrap()
    }

    /// Each of the tables 1 to 4 has a folder.
    fn holding(millis: u64, tables: &[u64], lost: &[u64], deleted: &[u64]) -> Holding {
        let listed = |id: &u64| {
            let value = Definition::of(&Table::new(TableId(*id), name(*id), Vec::new()));
            let is_lost = lost.contains(id);
            (TableId(*id), Listed { value, is_lost })
        };
        let catalogue = Catalogue {
            id: String::new(),
            number: 1,
            written_millis: millis,
            first_millis: millis,
            former_ids: Vec::new(),
            nodes: 3,
            contents: Contents {
                tables: tables.iter().chain(lost).map(listed).collect(),
                deleted: deleted.iter().copied().map(TableId).collect(),
                ..Contents::default()
            },
        };
        Holding {
            catalogue: Some(Arc::new(catalogue)),
            unreadable: None,
            folders: (1..=4).map(TableId).collect(),
        }
    }

    fn present(ids: &[u64], restored: &[u64]) -> Present {
        Present {
            ids: ids.iter().copied().map(TableId).collect(),
            restored: restored.iter().copied().map(name).collect(),
        }
    }

    #[test]
    fn a_lost_table_is_named_until_it_is_restored_and_a_deleted_one_never() {
        // Table 2 was deleted a moment ago, unless ZooKeeper has lost data. Table 9 has no backup.
        let holdings = Holdings([(OWN, holding(10, &[1, 2], &[3, 9], &[4]))].into());
        let lost = |present, has_lost_data| holdings.lost(&[OWN], &present, has_lost_data);
        assert_eq!(lost(present(&[1], &[]), false), ["table3"]);
        assert_eq!(lost(present(&[1], &[]), true), ["table2", "table3"]);
        assert_eq!(lost(present(&[1], &[3]), true), ["table2"]);
        assert_eq!(holdings.elsewhere(&[OWN], &present(&[], &[])), []);
    }

    #[test]
    fn tables_under_a_former_id_are_the_clusters_own_unless_a_copy_goes_on_there() {
        let elsewhere = |former: Holding, ids: &[ClusterId], restored: &[u64]| {
            let own = holding(10, &[1], &[], &[2]);
            let holdings = Holdings([(FORMER, former), (OWN, own)].into());
            let found = holdings.elsewhere(ids, &present(&[1], restored));
            let described = found.iter().map(|it| (it.is_own, it.tables.join(" ")));
            described.collect::<Vec<_>>()
        };
        let former = |millis| holding(millis, &[1, 2, 3], &[], &[4]);
        let table3 = |is_own| [(is_own, "table3".to_owned())];
        assert_eq!(elsewhere(former(5), &[FORMER, OWN], &[]), table3(true));
        assert_eq!(elsewhere(former(15), &[FORMER, OWN], &[]), table3(false));
        assert_eq!(elsewhere(former(5), &[OWN], &[]), table3(false));
        assert_eq!(elsewhere(former(5), &[FORMER, OWN], &[3]), []);

        let without_catalogue = Holding {
            catalogue: None,
            ..former(5)
        };
        let ids = format!("{} {}", TableId(3), TableId(4));
        assert_eq!(elsewhere(without_catalogue, &[OWN], &[]), [(false, ids)]);
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn a_forgotten_former_id_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("FormerIdForgotten"),
            tables_under_a_former_id_are_the_clusters_own_unless_a_copy_goes_on_there
        ));
    }
}
