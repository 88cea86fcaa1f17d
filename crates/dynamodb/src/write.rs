//! Writes of one item: PutItem, UpdateItem, DeleteItem, and the parts of batches and transactions.

use items::{EncodedItem, KeySchema, Op, Path, Program, UpdateError};
use model::{Action, Condition, Image, Returns, TableName, Update, Write, Written, limits};
use serde::Serialize;

use crate::body::{ItemJson, to_json};
use crate::capacity::{ConsumedCapacity, Units};
use crate::cost::{Collection, Cost, Wanted};
use crate::expression::Substitutions;
use crate::json::Json;
use crate::{Error, attribute, echo, key, legacy, member, table_name};

/// A write of one item. Nothing in it has been compared with the table yet.
#[derive(Debug, Clone)]
pub struct WriteItem {
    /// The table.
    pub table: TableName,
    pub(crate) change: Change,
    /// The whole item for a put, otherwise its key.
    pub(crate) item: EncodedItem,
    pub(crate) condition: Program,
    pub(crate) image: Image,
    /// Whether the error for a failed condition contains the item.
    pub(crate) return_failed: bool,
    /// Whether the update comes from `AttributeUpdates`.
    pub(crate) is_legacy_update: bool,
    /// What the response says about the cost.
    pub wanted: Wanted,
}

/// What a write does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Change {
    Put,
    Update(Program),
    Delete,
    /// Only checks a condition.
    Keep,
}

impl WriteItem {
    /// `PutItem`
    pub fn put(request: &Json<'_>) -> Result<Self, Error> {
        Self::operation(request, Change::Put)
            .map_err(|error| echo::choices(request, error.counted()))
    }

    /// `UpdateItem`
    pub fn update(request: &Json<'_>) -> Result<Self, Error> {
        // Without any updates, the operation creates an item that has only its key.
        Self::operation(request, Change::Update(Program::default())).map_err(Error::counted)
    }

    /// `DeleteItem`
    pub fn delete(request: &Json<'_>) -> Result<Self, Error> {
        Self::operation(request, Change::Delete)
            .map_err(|error| echo::choices(request, error.counted()))
    }

    fn operation(request: &Json<'_>, change: Change) -> Result<Self, Error> {
        let table = table_name::parse(request).map_err(|error| echo::table_name(request, error))?;
        let image = parse_image(request, &change)?;
        let wanted = Wanted::parse(request)?;
        legacy::refuse_mixed(request)?;

        let mut write = Self::new(table, request, change)?;
        write.image = image;
        write.wanted = wanted;
        let mut substitutions = Substitutions::parse(request)?;
        write.parse_expressions(request, &mut substitutions)?;
        substitutions.finish()?;
        if let Some(condition) = legacy::condition(request)? {
            write.condition = condition;
        }
        if let Change::Update(update) = &mut write.change
            && let Some(updates) = legacy::update(request)?
        {
            *update = updates;
            write.is_legacy_update = true;
        }
        Ok(write)
    }

    /// Rewords a shard's refusal that would blame an expression which the request does not have.
    pub fn explain(&self, error: Error) -> Error {
        if self.is_legacy_update && error == Error::update_failed(UpdateError::WrongType) {
            return Error::validation("Type mismatch for attribute to update");
        }
        error
    }

    /// An action of a transaction.
    pub(crate) fn action(request: &Json<'_>, change: Change) -> Result<Self, Error> {
        let mut write = Self::new(table_name::parse(request)?, request, change)?;
        let mut substitutions = Substitutions::parse_naming_keys(request)?;
        write.parse_expressions(request, &mut substitutions)?;
        substitutions.finish_in_transaction()?;
        Ok(write)
    }

    fn parse_expressions(
        &mut self,
        request: &Json<'_>,
        substitutions: &mut Substitutions<'_>,
    ) -> Result<(), Error> {
        let choices = ["ALL_OLD", "NONE"];
        let failed = member::choice(request, "ReturnValuesOnConditionCheckFailure", &choices)?;
        self.return_failed = failed == Some("ALL_OLD");

        if let Change::Update(update) = &mut self.change
            && let Some(text) = member::text(request, "UpdateExpression")?
        {
            *update = substitutions.update(text)?;
        }
        if let Some(text) = member::text(request, "ConditionExpression")? {
            self.condition = substitutions.condition("ConditionExpression", text)?;
        }
        Ok(())
    }

    /// A write without expressions, as in a batch.
    pub(crate) fn new(table: TableName, request: &Json<'_>, change: Change) -> Result<Self, Error> {
        let is_put = change == Change::Put;
        let item = member::required(request, if is_put { "Item" } else { "Key" })?;
        let item = attribute::parse_item(item)?;
        if is_put && item.size() > limits::MAX_ITEM_BYTES {
            return Err(attribute::too_large());
        }
        Ok(Self {
            table,
            change,
            item,
            condition: Program::default(),
            image: Image::None,
            return_failed: false,
            is_legacy_update: false,
            wanted: Wanted::default(),
        })
    }

    /// The item or key, and the names and constants in the expressions.
    pub(crate) fn bytes(&self) -> usize {
        let update = match &self.change {
            Change::Update(update) => update.bytes(),
            _ => 0,
        };
        self.item.size() + self.condition.bytes() + update
    }

    /// The write, for a table with this schema.
    pub fn write(&self, schema: &KeySchema) -> Result<Write, Error> {
        let key = match self.change {
            Change::Put => key::of_item(&self.item, schema)?,
            _ => key::named(&self.item, schema)?,
        };
        let item = self.item.as_bytes().clone();
        let action = match &self.change {
            Change::Put => Action::Put(item),
            Change::Update(program) => {
                check_update(program, schema)?;
                let program = program.clone();
                Action::Update(Update { key: item, program })
            }
            Change::Delete => Action::Delete,
            Change::Keep => Action::Keep,
        };
        let returns = Returns {
            image: self.image,
            failed: self.return_failed,
        };
        let needs_more = returns != Returns::default() || self.wanted.capacity();
        Ok(Write {
            key,
            action,
            condition: condition(&self.condition, schema),
            returns: needs_more.then_some(returns),
        })
    }

    /// The response. `written` is there if [`Write::returns`] is.
    pub fn response(&self, written: Option<&Written>, cost: Option<&Cost>) -> Vec<u8> {
        #[derive(Serialize)]
        #[serde(rename_all = "PascalCase")]
        struct Response<'a> {
            #[serde(skip_serializing_if = "Option::is_none")]
            attributes: Option<ItemJson>,
            #[serde(skip_serializing_if = "Option::is_none")]
            consumed_capacity: Option<ConsumedCapacity<'a>>,
            #[serde(skip_serializing_if = "Option::is_none")]
            item_collection_metrics: Option<Collection>,
        }

        let image = written.and_then(|written| written.image.clone());
        if image.is_none() && self.wanted == Wanted::default() {
            return b"{}".to_vec();
        }
        let image = image.map(EncodedItem::from_bytes);
        let bytes = written.map_or(0, |written| written.bytes as usize);
        let cost = cost.unwrap_or(Cost::UNKNOWN);
        let capacity = self
            .wanted
            .report(&[(&self.table, bytes, cost)], Units::plain);
        to_json(&Response {
            attributes: image.filter(|image| !image.is_empty()).map(ItemJson),
            consumed_capacity: capacity.and_then(|mut tables| tables.pop()),
            item_collection_metrics: cost.collection(),
        })
    }
}

/// The state of the item that a write asks for, if this was the item before it.
pub fn image_from(write: &Write, old: Option<&EncodedItem>) -> Option<EncodedItem> {
    let (image, update) = match (write.returns?.image, &write.action) {
        (Image::None, _) => return None,
        (image, Action::Update(update)) => (image, update),
        _ => return old.cloned(),
    };
    let item = match image {
        Image::New | Image::UpdatedNew => update.apply(old, &mut 0).ok()??,
        _ => old?.clone(),
    };
    let item = match image {
        Image::UpdatedOld | Image::UpdatedNew => update.program.targets().apply(&item),
        _ => item,
    };
    (!item.is_empty()).then_some(item)
}

fn parse_image(request: &Json<'_>, change: &Change) -> Result<Image, Error> {
    let image = match member::choice(request, "ReturnValues", &member::RETURN_VALUES)? {
        Some("ALL_OLD") => Image::Old,
        Some("ALL_NEW") => Image::New,
        Some("UPDATED_OLD") => Image::UpdatedOld,
        Some("UPDATED_NEW") => Image::UpdatedNew,
        _ => Image::None,
    };
    if !matches!(change, Change::Update(_)) && !matches!(image, Image::None | Image::Old) {
        return Err(Error::validation(
            "ReturnValues can only be ALL_OLD or NONE",
        ));
    }
    Ok(image)
}

/// A condition that only asks whether the item exists needs no evaluation: every item has its key
/// attributes.
fn condition(program: &Program, schema: &KeySchema) -> Condition {
    let is_key = |path: &Path| path.steps.is_empty() && is_key_attribute(schema, &path.attribute);
    match program.0.as_slice() {
        [] => Condition::Always,
        [Op::Exists(path)] if is_key(path) => Condition::Exists,
        [Op::Exists(path), Op::Not] if is_key(path) => Condition::NotExists,
        _ => Condition::Holds(program.clone()),
    }
}

pub(crate) fn is_key_attribute(schema: &KeySchema, name: &str) -> bool {
    schema.attributes().any(|attribute| attribute.name == name)
}

fn check_update(program: &Program, schema: &KeySchema) -> Result<(), Error> {
    let targets = program.targets().0;
    let mut targets = targets.iter().map(|path| &path.attribute);
    if let Some(name) = targets.find(|name| is_key_attribute(schema, name)) {
        return Err(Error::invalid_value(&format!(
            "Cannot update attribute {name}. This attribute is part of the key"
        )));
    }
    // DynamoDB also limits what all `SET` clauses assign together, before it looks at the item.
    let (mut assigned, mut operands) = (0, 0);
    for op in &program.0 {
        match op {
            Op::Value(value) => operands += value.as_value().size(),
            Op::Set(path) => assigned += path.attribute.len() + std::mem::take(&mut operands),
            Op::AddTo(_) | Op::DeleteFrom(_) => operands = 0,
            _ => {}
        }
    }
    if assigned > limits::MAX_ITEM_BYTES {
        return Err(Error::update_failed(UpdateError::TooLarge));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
