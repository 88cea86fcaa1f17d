//! The needs of reads and writes of items.
//!
//! They come from the parsed request, so an older parameter such as `Expected` gives the same facts as
//! its expression.

use std::collections::BTreeMap;

use items::{EncodedItem, Op, Projection};
use model::{Action, Condition, Image, Key, Select, TableName, Write};

use super::facts::{Facts, Keys, attributes};
use super::{Need, Resource, Subject};
use crate::OperationName;
use crate::access::Right;
use crate::batch::{BatchGetItem, BatchWriteItem};
use crate::capacity::Detail;
use crate::page::ReadPage;
use crate::partiql::{Statement, Verb};
use crate::read::GetItem;
use crate::write::{Change, WriteItem};

pub(super) const ALL: &str = "ALL_ATTRIBUTES";
pub(super) const PROJECTED: &str = "ALL_PROJECTED_ATTRIBUTES";
const SPECIFIC: &str = "SPECIFIC_ATTRIBUTES";

impl Need {
    fn of_items(action: &'static str, table: TableName, facts: Facts) -> Self {
        let right = match facts.returns {
            Some(_) => Right::Write,
            None => Right::Read,
        };
        Self::new(action, Some(table), right).about(Subject::Items(facts))
    }

    pub(super) fn in_index(self, index: Option<&str>) -> Self {
        self.on(index.map_or(Resource::Table, |name| Resource::Index(name.to_owned())))
    }

    /// Adds what the whole request says.
    pub(super) fn within(mut self, enclosing: Option<OperationName>, capacity: Detail) -> Self {
        if let Subject::Items(facts) = &mut self.subject {
            (facts.enclosing, facts.capacity) = (enclosing, capacity);
        }
        self
    }
}

fn read(keys: Keys, projection: Option<&Projection>) -> Facts {
    let mut facts = Facts {
        keys,
        select: Some(projection.map_or(ALL, |_| SPECIFIC)),
        ..Facts::default()
    };
    let paths = projection.into_iter().flat_map(|it| &it.0);
    facts.add_names(paths.map(|path| &path.attribute));
    facts
}

pub(super) fn get(get: &GetItem) -> Need {
    let facts = read(Keys::Items(vec![get.key.clone()]), get.projection.as_ref());
    Need::of_items("dynamodb:GetItem", get.table.clone(), facts)
}

pub(super) fn write(write: &WriteItem) -> Need {
    let mut facts = Facts {
        keys: Keys::Items(vec![write.item.clone()]),
        returns: Some((write.image, write.return_failed)),
        ..Facts::default()
    };
    facts.add_tested(attributes(&write.condition));
    let action = match &write.change {
        Change::Put => "dynamodb:PutItem",
        Change::Delete => "dynamodb:DeleteItem",
        Change::Keep => "dynamodb:ConditionCheckItem",
        Change::Update(program) => {
            facts.add_names(attributes(program));
            "dynamodb:UpdateItem"
        }
    };
    Need::of_items(action, write.table.clone(), facts)
}

pub(super) fn page(page: &ReadPage) -> Need {
    let mut facts = Facts::default();
    let select = match &page.scan.select {
        Select::Parts(parts) => {
            facts.add_names(parts.0.iter().map(|path| &path.attribute));
            SPECIFIC
        }
        Select::Count => "COUNT",
        Select::All if page.index().is_some() && !page.wants_all => PROJECTED,
        Select::All | Select::Keys => ALL,
    };
    facts.select = Some(select);
    facts.add_tested(page.scan.filter.iter().flat_map(attributes));
    let action = page
        .condition
        .as_ref()
        .map_or("dynamodb:Scan", |condition| {
            facts.add_names(condition.0.iter().map(|test| &test.attribute));
            let equal = condition.0.iter().filter(|test| test.op == Op::Equal);
            let equal = equal.filter_map(|it| {
                let value = it.values.first()?.as_value().to_value();
                Some((it.attribute.clone(), value))
            });
            facts.keys = Keys::Equal(equal.collect());
            "dynamodb:Query"
        });
    Need::of_items(action, page.table.clone(), facts).in_index(page.index())
}

pub(super) fn batch_get(batch: &BatchGetItem<'_>) -> Vec<Need> {
    let needs = batch.parts().map(|(table, projection, keys)| {
        let facts = read(Keys::Items(keys), projection);
        Need::of_items("dynamodb:BatchGetItem", table.clone(), facts)
    });
    needs.collect()
}

pub(super) fn batch_write(batch: &BatchWriteItem<'_>) -> Vec<Need> {
    let mut tables = BTreeMap::<_, Vec<_>>::new();
    for write in batch.parts() {
        let items = tables.entry(&write.table).or_default();
        items.push(write.item.clone());
    }
    let needs = tables.into_iter();
    needs.map(|(table, items)| writes(table, items)).collect()
}

/// The comparison tells the caller about the whole item, so it is a read.
pub(super) fn insert(put: &WriteItem) -> Vec<Need> {
    let facts = read(Keys::Items(vec![put.item.clone()]), None);
    vec![
        writes(&put.table, vec![put.item.clone()]),
        Need::of_items("dynamodb:BatchGetItem", put.table.clone(), facts),
    ]
}

fn writes(table: &TableName, items: Vec<EncodedItem>) -> Need {
    let facts = Facts {
        keys: Keys::Items(items),
        returns: Some((Image::None, false)),
        ..Facts::default()
    };
    Need::of_items("dynamodb:BatchWriteItem", table.clone(), facts)
}

/// A statement of this operation. Only `ExecuteStatement` reads more than one item.
pub(super) fn statement(statement: &Statement, operation: OperationName) -> Need {
    let (tested, failed) = (statement.tested(), statement.returns_failed());
    let is_selection = statement.is_read() && operation == OperationName::ExecuteStatement;
    let keys = if is_selection {
        let lists = tested.iter().filter_map(|&name| {
            let values = statement.listed_values(name)?;
            Some((name.clone(), values.into_iter().cloned().collect()))
        });
        Keys::Listed(lists.collect())
    } else {
        let equal = |name: &&String| Some(((*name).clone(), statement.key_value(name)?.clone()));
        Keys::Equal(tested.iter().filter_map(equal).collect())
    };
    let mut facts = Facts {
        keys,
        is_selection,
        ..Facts::default()
    };
    facts.add_tested(tested);
    let (action, image) = match statement.verb() {
        Verb::Select(columns, order) => {
            facts.select = Some(match (columns.is_empty(), statement.names_index()) {
                (false, _) => SPECIFIC,
                (true, false) => ALL,
                (true, true) => PROJECTED,
            });
            facts.add_names(columns.into_iter().chain(order));
            ("dynamodb:PartiQLSelect", None)
        }
        Verb::Exists => {
            facts.select = Some(if failed { ALL } else { SPECIFIC });
            ("dynamodb:PartiQLSelect", Some(Image::None))
        }
        Verb::Insert(item) => {
            facts.keys = Keys::Items(vec![item.clone()]);
            ("dynamodb:PartiQLInsert", Some(Image::None))
        }
        Verb::Update(program, image) => {
            facts.add_names(attributes(program));
            ("dynamodb:PartiQLUpdate", Some(image))
        }
        Verb::Delete(image) => ("dynamodb:PartiQLDelete", Some(image)),
    };
    facts.returns = image.map(|image| (image, failed));
    Need::of_items(action, statement.table.clone(), facts).in_index(statement.index.as_deref())
}

/// A plain value is an item with the attributes `key` and `value`.
fn plain(keys: Keys) -> Facts {
    Facts {
        keys,
        names: vec!["key".to_owned(), "value".to_owned()],
        ..Facts::default()
    }
}

pub(super) fn plain_get(table: TableName, key: &Key, in_transaction: bool) -> Need {
    let facts = Facts {
        select: Some(SPECIFIC),
        enclosing: in_transaction.then_some(OperationName::TransactGetItems),
        ..plain(Keys::Plain(key.partition.clone()))
    };
    Need::of_items("dynamodb:GetItem", table, facts)
}

pub(super) fn plain_write(table: TableName, write: &Write, in_transaction: bool) -> Need {
    let returns = write.returns.unwrap_or_default();
    let mut facts = Facts {
        returns: Some((returns.image, returns.failed)),
        enclosing: in_transaction.then_some(OperationName::TransactWriteItems),
        ..plain(Keys::Plain(write.key.partition.clone()))
    };
    if let Condition::Holds(program) = &write.condition {
        facts.add_tested(attributes(program));
    }
    let action = match &write.action {
        Action::Put(item) => {
            let item = EncodedItem::from_bytes(item.clone());
            let names = item.iter().map(|(name, _)| name.to_owned());
            facts.names.extend(names);
            "dynamodb:PutItem"
        }
        Action::Update(update) => {
            facts.add_names(attributes(&update.program));
            "dynamodb:UpdateItem"
        }
        Action::Delete => "dynamodb:DeleteItem",
        Action::Keep => "dynamodb:ConditionCheckItem",
    };
    Need::of_items(action, table, facts)
}

pub(super) fn plain_scan(table: TableName, keys_only: bool) -> Need {
    let mut facts = Facts {
        select: Some(SPECIFIC),
        ..plain(Keys::Scan)
    };
    if keys_only {
        facts.names.truncate(1);
    }
    Need::of_items("dynamodb:Scan", table, facts)
}
