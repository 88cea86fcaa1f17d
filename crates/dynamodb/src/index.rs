//! What secondary indexes mean for requests on items.

use std::collections::BTreeMap;

use items::{EncodedItem, Kind, Op, UpdateError, VectorFault};
use model::index::InvalidPart;
use model::{Action, Features, Index, IndexSource, Table, TableId, Write};

use crate::transaction::all_or_canceled;
use crate::{Error, Exception};

/// The index that a `Query` or `Scan` reads.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Found<'a> {
    pub(crate) index: &'a Index,
    /// The table that has the entries.
    pub(crate) table: TableId,
    pub(crate) source: IndexSource,
}

pub(crate) fn find<'a>(table: &'a Table, name: &str) -> Result<Found<'a>, Error> {
    let features = &table.features;
    if let Some((number, index)) = (0..).zip(&features.local).find(|(_, it)| it.name == name) {
        let whole_items = false;
        return Ok(Found {
            index,
            table: table.id,
            source: IndexSource::Local {
                number,
                whole_items,
            },
        });
    }
    let global = features.global.iter().find(|it| it.index.name == name);
    let global = global.ok_or_else(|| {
        Error::validation(format!(
            "The table does not have the specified index: {name}"
        ))
    })?;
    Ok(Found {
        index: &global.index,
        table: global.serving.ok_or_else(|| not_ready(name))?,
        source: IndexSource::Items,
    })
}

fn not_ready(name: &str) -> Error {
    Error::validation(format!(
        "Cannot read from backfilling global secondary index: {name}"
    ))
}

/// The table that had the entries of an index is gone, and this router does not know its successor
/// yet.
pub fn being_replaced() -> Error {
    Error::new(
        Exception::InternalServer,
        "The index is being deleted or rebuilt: try again",
    )
}

/// Refuses a write that gives an index a key attribute or a vector which does not fit it. It sees
/// only constants. The shard checks what an update computes.
pub fn check(write: &Write, features: &Features) -> Result<(), Error> {
    let Some(item) = constants(write, features) else {
        return Ok(());
    };
    let fault = |index: &Index| vector_error(index, index.vector_faults(&item).next()?.1);
    match features.indexes().find_map(fault) {
        Some(error) => Err(error),
        None => check_parts(write, &item, features, |_| true),
    }
}

/// The same for a transaction. An empty value is an error, and other problems are reasons for
/// cancelling it.
pub fn check_transaction<'a>(
    writes: impl Iterator<Item = (&'a Write, &'a Features)>,
) -> Result<(), Error> {
    let mut results = Vec::new();
    for (write, features) in writes {
        if let Some(item) = constants(write, features) {
            check_parts(write, &item, features, |it| it == InvalidPart::Empty)?;
        }
        results.push(check(write, features));
    }
    all_or_canceled(results).map(drop)
}

/// The error for a write that a shard has refused. The table's features give it the names.
pub fn objection(error: UpdateError, features: &Features) -> Error {
    let named = features
        .vector_fault(error)
        .and_then(|(index, fault)| vector_error(index, fault));
    named.unwrap_or_else(|| Error::update_failed(error))
}

/// `None` if the fault can't be one of this index.
fn vector_error(index: &Index, fault: VectorFault) -> Option<Error> {
    const FLOAT: &str = "32-bit floating point number";
    let vector = index.vector.as_ref()?;
    let name = &vector.attribute;
    let problem = match fault {
        VectorFault::NoList => format!("Invalid type for parameter {name}, Expected: {FLOAT} list"),
        VectorFault::Size(size) => format!(
            "Invalid size for parameter {name}, Expected: {}, Actual: {size}",
            vector.dimensions
        ),
        VectorFault::Element(at, kind) => format!(
            "Invalid type for parameter {name}[{at}], Expected: {FLOAT}, Actual: {}.",
            kind.name()
        ),
        VectorFault::Range(at, number) => format!(
            "Invalid value for parameter {name}[{at}], Value: {number} is outside valid range \
             [-3.4028235E38, 3.4028235E38]."
        ),
        VectorFault::Column(at, kind) => {
            let column = index.columns().nth(at.into())?;
            format!(
                "Attribute '{}' type mismatch. Expected: {}, Actual: {}.",
                column.name,
                column.kind.name(),
                kind.name()
            )
        }
    };
    Some(Error::validation(format!(
        "One or more parameter values were invalid. {problem} IndexName: {}",
        index.name
    )))
}

/// The attributes that a write sets to constants. `None` if there is nothing to check.
fn constants(write: &Write, features: &Features) -> Option<EncodedItem> {
    features.indexes().next()?;
    match &write.action {
        Action::Put(item) => Some(EncodedItem::from_bytes(item.clone())),
        Action::Update(update) => {
            let constants = update.program.0.windows(2).filter_map(|ops| match ops {
                [Op::Value(value), Op::Set(path)] if path.steps.is_empty() => {
                    Some((path.attribute.as_str(), value.as_value()))
                }
                _ => None,
            });
            let sorted: BTreeMap<_, _> = constants.collect();
            Some(EncodedItem::of_values(sorted.into_iter()))
        }
        Action::Delete | Action::Keep => None,
    }
}

fn check_parts(
    write: &Write,
    item: &EncodedItem,
    features: &Features,
    counts: fn(InvalidPart) -> bool,
) -> Result<(), Error> {
    let is_update = matches!(write.action, Action::Update(_));
    // If a global and a local index share the key, DynamoDB names the global one.
    let global = features.global.iter().map(|global| &global.index);
    for index in global.chain(&features.local) {
        let mut invalid = index.invalid_parts(item).into_iter();
        let Some((key, problem)) = invalid.find(|(_, problem)| counts(*problem)) else {
            continue;
        };
        // The attributes of a partition key count together, and so do those of a sort key.
        let is_partition = index.partition.iter().any(|it| it.name == key.name);
        let parts = if is_partition {
            &index.partition
        } else {
            &index.sort
        };
        let lengths = parts
            .iter()
            .filter_map(|it| Some(item.get(&it.name)?.key_bytes()?.len()));
        let size: usize = lengths.sum();
        let (name, index) = (&key.name, &index.name);
        let kind = if key.kind == Kind::B {
            "binary"
        } else {
            "string"
        };
        return Err(match problem {
            InvalidPart::Kind(found) => Error::invalid_value(&format!(
                "Type mismatch for Index Key {name} Expected: {} Actual: {} IndexName: {index}",
                key.kind.name(),
                found.name()
            )),
            InvalidPart::Empty if is_update => Error::validation(format!(
                "One or more parameter values are not valid. The update expression attempted to \
                 update a secondary index key to a value that is not supported. The AttributeValue \
                 for a key attribute cannot contain an empty {kind} value."
            )),
            InvalidPart::Empty => Error::validation(format!(
                "One or more parameter values are not valid. A value specified for a secondary \
                 index key is not supported. The AttributeValue for a key attribute cannot contain \
                 an empty {kind} value. IndexName: {index}, IndexKey: {name}"
            )),
            InvalidPart::TooLong(most) => Error::invalid_value(&format!(
                "Size limit exceeded for Index Key {name} Actual Size: {size} bytes Max Size: \
                 {most} bytes IndexName: {index}"
            )),
        });
    }
    Ok(())
}
