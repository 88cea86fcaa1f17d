//! Secondary indexes in `CreateTable` and `UpdateTable`.
//!
//! The throughput of a global index has no effect. It is stored with the table's other such
//! settings, under [`STORED`] and the index's name.

use std::collections::BTreeSet;

use items::KeySchema;
use items::limits::MAX_KEY_NAME_BYTES;
use model::{Features, GlobalIndex, Index, Projected, TableName, TableSettings, limits};
use serde_json::{Value, json};

use super::keys::{Definitions, KeyElements};
use super::settings::{merge, note_change, stored, throughputs};
use crate::constraints::{Constraints, Member, outside};
use crate::{Error, Exception, table_name};

/// The member of the stored description that has the settings of global indexes.
pub(super) const STORED: &str = "GlobalSecondaryIndexes";
/// The maximum number of attributes that one index lists.
const MAX_LISTED: usize = 20;

/// An index as a request describes it.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct NewIndex {
    name: String,
    keys: KeyElements,
    projection: NewProjection,
    throughputs: Value,
}

/// The member `Projection` of an index.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct NewProjection {
    kind: Option<&'static str>,
    listed: Option<Vec<String>>,
}

/// An element of `GlobalSecondaryIndexUpdates`.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum IndexUpdate {
    Create(NewIndex),
    /// The name, and new throughputs.
    Update(String, Value),
    Delete(String),
}

/// The elements of a list of indexes that is absent, or not empty.
pub(super) fn listed<T>(indexes: Option<Vec<T>>, member: &str) -> Result<Vec<T>, Error> {
    match indexes {
        Some(none) if none.is_empty() => {
            Err(Error::invalid_value(&format!("List of {member} is empty")))
        }
        indexes => Ok(indexes.unwrap_or_default()),
    }
}

pub(super) fn name(index: &Member<'_>, constraints: &mut Constraints) -> Result<String, Error> {
    constraints.required(index, &["IndexName"])?;
    let Some(member) = index.get("IndexName")? else {
        return Ok(String::new());
    };
    let name = member.text()?;
    if let Err(rule) = table_name::plain(name) {
        constraints.broken(&member, name, rule);
    }
    Ok(name.to_owned())
}

pub(super) fn already_exists() -> Error {
    Error::validation("Attempting to create an index which already exists")
}

pub(super) fn not_found(name: &str, table: &TableName) -> Error {
    let message = format!("Requested resource not found: Index {name} for table {table}");
    Error::new(Exception::ResourceNotFound, message)
}

/// Whether the table can get no further global index. Vector indexes have their own limit.
fn is_full(features: &Features) -> bool {
    let keyed = features
        .global
        .iter()
        .filter(|it| it.index.vector.is_none());
    keyed.count() >= limits::MAX_GLOBAL_INDEXES
}

impl NewProjection {
    pub(super) fn parse(index: &Member<'_>, constraints: &mut Constraints) -> Result<Self, Error> {
        let mut new = Self::default();
        constraints.required(index, &["Projection"])?;
        let Some(projection) = index.get("Projection")? else {
            return Ok(new);
        };
        let types = ["ALL", "INCLUDE", "KEYS_ONLY"];
        new.kind = constraints.choice(&projection, "ProjectionType", &types)?;
        if let Some(list) = projection.get("NonKeyAttributes")? {
            let mut names = Vec::new();
            for element in list.elements()? {
                let name = element.text()?;
                if let Some(rule) = outside("length", name.len(), &(1..=MAX_KEY_NAME_BYTES)) {
                    constraints.broken(&element, name, &rule);
                }
                names.push(name.to_owned());
            }
            if let Some(rule) = outside("length", names.len(), &(1..=MAX_LISTED)) {
                constraints.broken(&list, &format!("[{}]", names.join(", ")), &rule);
            }
            new.listed = Some(names);
        }
        Ok(new)
    }

    /// Checks the index's name and the projection against the table's other indexes.
    pub(super) fn checked(&self, name: &str, features: &Features) -> Result<Projected, Error> {
        let count = |index: &Index| match &index.projected {
            Projected::All => 0,
            Projected::Only(names) => names.len(),
        };
        let listed = self.listed.clone().unwrap_or_default();
        let total = features.indexes().map(count).sum::<usize>() + listed.len();
        let is_twice = |(at, name)| listed[..at].contains(name);
        let problem = match (self.kind, listed.is_empty()) {
            _ if features.indexes().any(|index| index.name == name) => {
                format!("Duplicate index name: {name}")
            }
            (None, _) => "Unknown ProjectionType: null".to_owned(),
            (Some("INCLUDE"), true) => {
                "ProjectionType is INCLUDE, but NonKeyAttributes is not specified".to_owned()
            }
            (Some(other), false) if other != "INCLUDE" => {
                format!("ProjectionType is {other}, but NonKeyAttributes is specified")
            }
            _ if listed.iter().enumerate().any(is_twice) => {
                "Duplicate attribute names in NonKeyAttributes".to_owned()
            }
            _ if total > limits::MAX_PROJECTED_NAMES => format!(
                "Number of projected attributes in all indexes exceeds limit of {}, number of \
                 projected attributes:{total}",
                limits::MAX_PROJECTED_NAMES
            ),
            (Some("ALL"), _) => return Ok(Projected::All),
            _ => return Ok(Projected::Only(listed)),
        };
        Err(Error::invalid_value(&problem))
    }
}

impl NewIndex {
    pub(super) fn parse_all(
        request: &Member<'_>,
        list: &str,
        constraints: &mut Constraints,
    ) -> Result<Option<Vec<Self>>, Error> {
        let Some(list) = request.get(list)? else {
            return Ok(None);
        };
        let indexes = list
            .elements()?
            .map(|index| Self::parse(&index, constraints));
        indexes.collect::<Result<_, _>>().map(Some)
    }

    fn parse(index: &Member<'_>, constraints: &mut Constraints) -> Result<Self, Error> {
        Ok(Self {
            name: name(index, constraints)?,
            keys: KeyElements::parse(index, constraints)?,
            throughputs: throughputs(index, constraints)?.into(),
            projection: NewProjection::parse(index, constraints)?,
        })
    }

    pub(super) fn add_local(
        self,
        definitions: &Definitions,
        table: &KeySchema,
        features: &mut Features,
    ) -> Result<(), Error> {
        let (name, keys) = (&self.name, self.keys.of_table(definitions)?);
        let problem = if table.sort.is_none() {
            "Table KeySchema does not have a range key, which is required when specifying a \
             LocalSecondaryIndex"
                .to_owned()
        } else if keys.sort.is_none() {
            format!("Index KeySchema does not have a range key for index: {name}")
        } else if keys.partition != table.partition {
            format!(
                "Index KeySchema does not have the same leading hash key as table KeySchema for \
                 index: {name}. index hash key: {}, table hash key: {}",
                keys.partition.name, table.partition.name
            )
        } else if features.local.len() == limits::MAX_LOCAL_INDEXES {
            format!(
                "Number of LocalSecondaryIndexes exceeds per-table limit of {}",
                limits::MAX_LOCAL_INDEXES
            )
        } else {
            features.local.push(Index {
                projected: self.projection.checked(&self.name, features)?,
                name: self.name,
                partition: vec![keys.partition],
                sort: keys.sort.into_iter().collect(),
                vector: None,
            });
            return Ok(());
        };
        Err(Error::invalid_value(&problem))
    }

    pub(super) fn add_global(
        &self,
        definitions: &Definitions,
        settings: &mut TableSettings,
        features: &mut Features,
    ) -> Result<(), Error> {
        let (partition, sort) = self.keys.of_global_index(definitions)?;
        let index = Index {
            name: self.name.clone(),
            partition,
            sort,
            vector: None,
            projected: self.projection.checked(&self.name, features)?,
        };
        if is_full(features) {
            return Err(Error::invalid_value(&format!(
                "GlobalSecondaryIndex count exceeds the per-table limit of {}",
                limits::MAX_GLOBAL_INDEXES
            )));
        }
        let is_provisioned = !stored(settings)["ProvisionedThroughput"].is_null();
        if is_provisioned && self.throughputs["ProvisionedThroughput"].is_null() {
            return Err(Error::invalid_value(&format!(
                "ProvisionedThroughput must be specified for index: {}",
                self.name
            )));
        }
        store(settings, &self.name, &self.throughputs)?;
        features.global.push(GlobalIndex {
            index,
            serving: None,
            building: None,
            is_damaged: false,
        });
        Ok(())
    }
}

/// Changes the stored throughputs of an index. `null` removes them.
fn store(settings: &mut TableSettings, name: &str, throughputs: &Value) -> Result<(), Error> {
    let mut description = stored(settings);
    let is_on_demand = description["ProvisionedThroughput"].is_null();
    if is_on_demand && !throughputs["ProvisionedThroughput"].is_null() {
        return Err(Error::invalid_value(&format!(
            "ProvisionedThroughput should not be specified for index: {name} when BillingMode is \
             PAY_PER_REQUEST"
        )));
    }
    merge(&mut description, &json!({STORED: {name: throughputs}}));
    settings.description = description.to_string();
    Ok(())
}

impl IndexUpdate {
    pub(super) fn parse_all(
        request: &Member<'_>,
        constraints: &mut Constraints,
    ) -> Result<Vec<Self>, Error> {
        let mut updates = Vec::new();
        let Some(list) = request.get("GlobalSecondaryIndexUpdates")? else {
            return Ok(updates);
        };
        for element in list.elements()? {
            let before = updates.len();
            if let Some(index) = element.get("Create")? {
                updates.push(Self::Create(NewIndex::parse(&index, constraints)?));
            }
            if let Some(index) = element.get("Update")? {
                let name = name(&index, constraints)?;
                updates.push(Self::Update(name, throughputs(&index, constraints)?.into()));
            }
            if let Some(index) = element.get("Delete")? {
                updates.push(Self::Delete(name(&index, constraints)?));
            }
            if updates.len() > before + 1 {
                return Err(Error::invalid_value(
                    "Only one global secondary index action is allowed per \
                     GlobalSecondaryIndexUpdate object",
                ));
            }
        }
        Ok(updates)
    }

    fn name(&self) -> &String {
        let (Self::Create(NewIndex { name, .. }) | Self::Update(name, _) | Self::Delete(name)) =
            self;
        name
    }

    pub(super) fn refuse_duplicates(updates: &[Self]) -> Result<(), Error> {
        let mut seen = BTreeSet::new();
        match updates
            .iter()
            .map(Self::name)
            .find(|name| !seen.insert(*name))
        {
            None => Ok(()),
            Some(name) => Err(Error::invalid_value(&format!(
                "Only one global secondary index update per index is allowed simultaneously. \
                 Index: {name}"
            ))),
        }
    }

    /// Whether it creates or deletes an index.
    pub(super) fn changes_features(&self) -> bool {
        !matches!(self, Self::Update(..))
    }

    pub(super) fn apply(
        &self,
        table: &TableName,
        definitions: &Definitions,
        settings: &mut TableSettings,
        features: &mut Features,
        now_millis: u64,
    ) -> Result<(), Error> {
        let name = self.name();
        let position = features.global.iter().position(|it| it.index.name == *name);
        let is_vector = position.is_some_and(|at| features.global[at].index.vector.is_some());
        match (self, position) {
            (Self::Create(_), _) if features.indexes().any(|it| it.name == *name) => {
                Err(already_exists())
            }
            (Self::Create(_), _) if is_full(features) => {
                let message = "Subscriber limit exceeded: Number of global secondary indexes \
                               exceeds per-table limit of 20";
                Err(Error::new(Exception::LimitExceeded, message))
            }
            (Self::Create(index), _) => index.add_global(definitions, settings, features),
            (Self::Update(_, throughputs), Some(_)) if !is_vector => {
                let mut changed = throughputs.clone();
                note_change(&stored(settings)[STORED][name], &mut changed, now_millis);
                store(settings, name, &changed)
            }
            (Self::Delete(_), Some(position)) if !is_vector => {
                features.global.remove(position);
                super::insights::set(settings, name, None);
                store(settings, name, &Value::Null)
            }
            (Self::Delete(_), None) if features.local.iter().any(|it| it.name == *name) => {
                Err(Error::validation(format!(
                    "Cannot delete an index that is not a GlobalSecondaryIndex: {name}"
                )))
            }
            _ => Err(not_found(name, table)),
        }
    }
}
