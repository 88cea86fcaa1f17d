//! Lists what has caused a router's recent load, by the names that users know.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use items::{KeySchema, Kind, Number};
use meter::load::{Load, slot_at, window_seconds};
use meter::sketch;
use model::index::Index;
use model::{Table, TableId};

use super::Activity;
use crate::core::access::tenants::Tenant;
use crate::core::directory::Snapshot;

/// The lists have no order, and are not limited to a caller's rights.
#[derive(Default)]
pub(crate) struct Report {
    /// The time in which the requests ended.
    pub(crate) seconds: f64,
    pub(crate) tables: Vec<Row>,
    pub(crate) shards: Vec<Row>,
    pub(crate) access_keys: Vec<Row>,
    pub(crate) partition_keys: Vec<Row>,
    pub(crate) tenants: Vec<Row>,
}

/// What does not apply is empty.
#[derive(Default)]
pub(crate) struct Row {
    pub(crate) table: String,
    pub(crate) index: String,
    /// Of the shard, the access key, the partition key or the tenant.
    pub(crate) name: String,
    pub(crate) key_type: String,
    /// Of a tenant.
    pub(crate) role: String,
    pub(crate) load: Load,
}

impl Row {
    fn new(table: &str, index: Option<&Index>, name: String, load: Load) -> Self {
        Self {
            table: table.to_owned(),
            index: index.map_or_default(|index| index.name.clone()),
            name,
            key_type: String::new(),
            role: String::new(),
            load,
        }
    }
}

impl Activity {
    pub(crate) fn report(&self) -> Report {
        let age = self.started.elapsed();
        let slot = slot_at(age);
        let mut report = Report {
            seconds: window_seconds(age),
            ..Report::default()
        };
        self.add_counts(&mut report, slot);
        self.add_sketches(&mut report, slot);
        report
    }

    fn add_counts(&self, report: &mut Report, slot: u64) {
        let counts = self.counts.lock();
        let row = |table: &str, key: &str, load: Load| {
            (load.work > 0).then(|| Row::new(table, None, key.to_owned(), load))
        };
        for (name, table) in &counts.tables {
            report.tables.extend(row(name, "", table.recent.sum(slot)));
        }
        for (id, key) in &counts.access_keys {
            report.access_keys.extend(row("", id, key.recent.sum(slot)));
        }
    }

    /// Sketches know tables by id, so a new table never shows the keys of an old one of its name.
    fn add_sketches(&self, report: &mut Report, slot: u64) {
        let snapshot = self.directory.snapshot();
        let owners = Owners::new(&snapshot);
        let sketches = self.sketches.lock().clone();
        for ((id, number), _, load) in sketch::merge(sketches.until(slot).map(|it| &it.shards)) {
            report.shards.extend(owners.shard(id, number, load));
        }
        let keys = sketches.until(slot).map(|it| &it.partition_keys);
        for ((id, _), key, load) in sketch::merge(keys) {
            report.partition_keys.extend(owners.key(id, key, load));
        }
        for (_, name, load) in sketch::merge(sketches.until(slot).map(|it| &it.tenants)) {
            let tenant = Tenant::from_bytes(name);
            report.tenants.push(Row {
                name: tenant.value().to_owned(),
                role: tenant.role().to_owned(),
                load,
                ..Row::default()
            });
        }
    }
}

/// The table and the index that users know, for each table with shards. Hidden tables have no rows.
pub(super) struct Owners<'a>(BTreeMap<TableId, (&'a Table, Option<&'a Index>)>);

impl<'a> Owners<'a> {
    pub(super) fn new(snapshot: &'a Snapshot) -> Self {
        let mut owners = BTreeMap::new();
        let tables = snapshot.tables().map(|entry| &entry.value);
        for table in tables.filter(|table| !table.is_hidden()) {
            owners.insert(table.id, (table, None));
            let indexes = table.features.index_tables();
            owners.extend(indexes.map(|(id, index)| (id, (table, Some(index)))));
        }
        Self(owners)
    }

    pub(super) fn shard(&self, id: TableId, number: u64, load: Load) -> Option<Row> {
        let &(table, index) = self.0.get(&id)?;
        let name = number.to_string();
        Some(Row::new(table.name.as_str(), index, name, load))
    }

    pub(super) fn key(&self, id: TableId, key: &[u8], load: Load) -> Option<Row> {
        let &(table, index) = self.0.get(&id)?;
        let (key_type, name) = written(&table.settings.schema, index, key);
        let row = Row::new(table.name.as_str(), index, name, load);
        Some(Row { key_type, ..row })
    }
}

/// The type of a partition key, and its value as a user writes it.
fn written(schema: &KeySchema, index: Option<&Index>, key: &[u8]) -> (String, String) {
    let (types, values): (Vec<_>, Vec<_>) = if let Some(index) = index {
        let values = index.partition_values(key).unwrap_or_default();
        let parts = index.partition.iter().zip(&values);
        parts.map(|(part, value)| text(part.kind, value)).unzip()
    } else {
        let is_plain = *schema == KeySchema::plain();
        let kind = if is_plain {
            Kind::S
        } else {
            schema.partition.kind
        };
        [text(kind, key)].into_iter().unzip()
    };
    (types.join(", "), values.join(", "))
}

fn text(kind: Kind, value: &[u8]) -> (&'static str, String) {
    let decoded = match kind {
        Kind::S => str::from_utf8(value).ok().map(|it| ("S", it.to_owned())),
        Kind::N => Number::from_bytes(value).map(|it| ("N", it.to_string())),
        _ => None,
    };
    decoded.unwrap_or_else(|| ("B", BASE64_STANDARD.encode(value)))
}

#[cfg(test)]
mod tests {
    use std::ops::Bound::Unbounded;

    use bytes::Bytes;
    use items::KeyAttribute;
    use model::index::{Projected, entries};

    use super::*;

    #[test]
    fn partition_keys_are_shown_as_users_write_them() {
        let attribute = |kind| KeyAttribute {
            name: "p".to_owned(),
            kind,
        };
        let of = |kind| KeySchema {
            partition: attribute(kind),
            sort: None,
        };
        let index = Index {
            name: "by-both".to_owned(),
            partition: vec![attribute(Kind::S), attribute(Kind::N)],
            sort: Vec::new(),
            projected: Projected::All,
            vector: None,
        };
        let number = Bytes::copy_from_slice("-12.5".parse::<Number>().unwrap().as_bytes());
        let both = entries(&["eu".into(), number.clone()], &[], &(Unbounded, Unbounded)).key;
        for (schema, index, key, expected) in [
            (of(Kind::S), None, &b"ada"[..], ("S", "ada")),
            (of(Kind::N), None, &number[..], ("N", "-12.5")),
            (of(Kind::B), None, &b"ada"[..], ("B", "YWRh")),
            (KeySchema::plain(), None, &b"ada"[..], ("S", "ada")),
            (KeySchema::plain(), None, &b"\xff"[..], ("B", "/w==")),
            (of(Kind::B), Some(&index), &both[..], ("S, N", "eu, -12.5")),
        ] {
            let (key_type, value) = written(&schema, index, key);
            assert_eq!((&*key_type, &*value), expected);
        }
    }
}
