//! Plans for statements about one item. Their `WHERE` clause has the item's key, and the rest of it
//! is a condition.

use items::{Attributes, EncodedItem, KeyAttribute, KeySchema, Kind, Op, Path, Program};
use model::{Image, Key};

use super::columns::Columns;
use super::condition::{self, Condition};
use super::statement::{Form, Statement};
use crate::body::ItemJson;
use crate::cost::Wanted;
use crate::write::{Change, WriteItem};
use crate::{Error, key};

/// A `SELECT` of one item, in a batch or a transaction.
#[derive(Debug)]
pub struct Lookup<'s> {
    /// The item's key.
    pub key: Key,
    filter: Program,
    columns: &'s Columns,
}

impl Lookup<'_> {
    /// What the statement returns if the table has this item. `form` arranges the selected values.
    pub(super) fn result(
        &self,
        item: Option<&EncodedItem>,
        form: fn(&Columns, EncodedItem) -> ItemJson,
    ) -> Result<Option<ItemJson>, Error> {
        Ok(match item {
            Some(item) if holds(&self.filter, item)? => Some(form(self.columns, item.clone())),
            _ => None,
        })
    }
}

impl Statement {
    /// The read of a `SELECT`. `None` if it does not name one item of the table.
    pub(super) fn lookup(&self, schema: &KeySchema) -> Result<Option<Lookup<'_>>, Error> {
        let (Form::Select(columns, _), None) = (&self.form, &self.index) else {
            return Ok(None);
        };
        let Some((key, rest)) = self.split_key(schema) else {
            return Ok(None);
        };
        check_kinds(&key, schema)?;
        Ok(Some(Lookup {
            key: key::named(&key, schema)?,
            filter: condition::program(rest)?,
            columns,
        }))
    }

    /// The write of a statement outside a transaction.
    pub(super) fn write(&self, schema: &KeySchema, wanted: Wanted) -> Result<WriteItem, Error> {
        let mut write = self.action(schema)?;
        if write.change != Change::Put {
            check_kinds(&write.item, schema)?;
        }
        write.wanted = wanted;
        Ok(write)
    }

    /// The write of a statement, with a key that may have wrong types.
    pub(super) fn action(&self, schema: &KeySchema) -> Result<WriteItem, Error> {
        let exists = Op::Exists(Path::attribute(&schema.partition.name));
        let mut write = WriteItem {
            table: self.table.clone(),
            change: Change::Keep,
            item: EncodedItem::default(),
            condition: Program::default(),
            image: Image::None,
            return_failed: false,
            is_legacy_update: false,
            wanted: Wanted::default(),
        };
        if let Form::Insert(item) = &self.form {
            (write.change, write.item) = (Change::Put, item.clone());
            write.condition = Program(vec![exists, Op::Not]);
            return Ok(write);
        }
        let (key, rest) = self.split_key(schema).ok_or_else(|| {
            Error::validation(
                "Where clause does not contain a mandatory equality on all key attributes",
            )
            .with_cause(model::ErrorCause::StatementWithoutKey)
        })?;
        (write.item, write.condition) = (key, condition::program(rest)?);
        write.return_failed = self.return_failed;
        let ops = &mut write.condition.0;
        match &self.form {
            // A `DELETE` of a missing item succeeds, whatever its condition.
            Form::Delete(image) => {
                (write.change, write.image) = (Change::Delete, *image);
                if !ops.is_empty() {
                    ops.extend([exists, Op::Not, Op::Or]);
                }
            }
            // An `UPDATE` never creates an item.
            Form::Update(program, image) => {
                (write.change, write.image) = (Change::Update(program.clone()), *image);
                let and = (!ops.is_empty()).then_some(Op::And);
                ops.extend([exists].into_iter().chain(and));
            }
            _ if ops.is_empty() => {
                return Err(Error::validation(
                    "EXISTS() must contain a single item select with additional condition",
                ));
            }
            // `EXISTS` is a `ConditionCheck`: a missing item counts as one without attributes.
            _ => {}
        }
        Ok(write)
    }

    /// The key, and the other conditions. `None` unless each key attribute has an `=`.
    fn split_key(&self, schema: &KeySchema) -> Option<(EncodedItem, Vec<&Condition>)> {
        let mut rest: Vec<_> = self.condition.conjuncts().iter().collect();
        let mut key = Attributes::new();
        for KeyAttribute { name, .. } in schema.attributes() {
            let mut parts = rest.iter().copied().enumerate();
            let (position, value) =
                parts.find_map(|(at, part)| match part.comparison(name)? {
                    (Op::Equal, values) => Some((at, *values.first()?)),
                    _ => None,
                })?;
            key.insert(name.clone(), value.clone());
            rest.remove(position);
        }
        Some((EncodedItem::encode(&key), rest))
    }
}

pub(super) fn holds(filter: &Program, item: &EncodedItem) -> Result<bool, Error> {
    filter.holds(item, &mut 0).map_err(Error::update_failed)
}

fn check_kinds(key: &EncodedItem, schema: &KeySchema) -> Result<(), Error> {
    for attribute in schema.attributes() {
        if let Some(value) = key.get(&attribute.name) {
            check_kind(attribute, value.kind())?;
        }
    }
    Ok(())
}

/// Refuses to compare a key attribute with a value of another type.
pub(super) fn check_kind(attribute: &KeyAttribute, kind: Kind) -> Result<(), Error> {
    if kind == attribute.kind {
        return Ok(());
    }
    Err(Error::validation(format!(
        "Key attribute's data type should match its data type in table's schema: Key {}",
        attribute.name
    )))
}
