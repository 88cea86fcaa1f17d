//! Vector indexes in requests about tables, and in descriptions.
//!
//! A table's features list them among the global indexes. For clients they are a kind of their own,
//! with their own members and limits.

use std::collections::BTreeSet;

use items::limits::MAX_KEY_NAME_BYTES;
use items::{KeyAttribute, KeySchema};
use model::limits::{MAX_DIMENSIONS, MAX_VECTOR_FILTERS};
use model::{Distance, Features, GlobalIndex, Index, TableName, TableSettings, Vector};
use serde_json::{Value, json};

use super::indexes::{self, NewProjection};
use super::keys::{self, Definitions, Pairs};
use super::settings::stored;
use crate::constraints::{Constraints, Member};
use crate::{Error, Exception};

const MAX_VECTOR_INDEXES: usize = 5;
const HASH: &str = "HASH";
const FILTER: &str = "INLINE_FILTER";
const DISTANCES: [Distance; 3] = [Distance::Cosine, Distance::DotProduct, Distance::Euclidean];

/// A vector index as a request describes it.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct NewVectorIndex {
    name: String,
    attribute: String,
    dimensions: i64,
    distance: Distance,
    schema: Pairs,
    projection: NewProjection,
}

/// An action in `VectorIndexUpdates`.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum VectorIndexUpdate {
    Create(NewVectorIndex),
    Delete(String),
}

fn distance_name(distance: Distance) -> &'static str {
    match distance {
        Distance::Cosine => "COSINE",
        Distance::DotProduct => "DOT_PRODUCT",
        Distance::Euclidean => "EUCLIDEAN",
    }
}

fn vectors(features: &Features) -> impl Iterator<Item = &Vector> {
    features.indexes().filter_map(|it| it.vector.as_ref())
}

impl NewVectorIndex {
    pub(super) fn parse_all(
        request: &Member<'_>,
        list: &str,
        constraints: &mut Constraints,
    ) -> Result<Option<Vec<Self>>, Error> {
        let Some(list) = request.get(list)? else {
            return Ok(None);
        };
        let indexes = list.elements()?.map(|it| Self::parse(&it, constraints));
        indexes.collect::<Result<_, _>>().map(Some)
    }

    /// A member that breaks a constraint gets any value, because the request then fails.
    fn parse(index: &Member<'_>, constraints: &mut Constraints) -> Result<Self, Error> {
        let name = indexes::name(index, constraints)?;
        constraints.required(
            index,
            &["VectorAttribute", "Dimensions", "DistanceFunction"],
        )?;
        let attribute = match index.get("VectorAttribute")? {
            Some(member) => {
                constraints.required(&member, &["AttributeName"])?;
                let characters = |name: &str| name.chars().count();
                constraints.text(&member, "AttributeName", 1..=MAX_KEY_NAME_BYTES, characters)?
            }
            None => None,
        };
        let dimensions = constraints.number(index, "Dimensions", i64::MIN..=i64::MAX)?;
        let chosen =
            constraints.choice(index, "DistanceFunction", &DISTANCES.map(distance_name))?;
        let distance = DISTANCES
            .into_iter()
            .find(|it| Some(distance_name(*it)) == chosen);
        let members = ["SearchSchema", "SearchSchemaElementType"];
        let schema = keys::pairs(index, constraints, members, &[HASH, FILTER])?;
        if let Some(list) = index.get("SearchSchema")?.filter(|_| schema.is_empty()) {
            let rule = "Member must have length greater than or equal to 1";
            constraints.broken(&list, "[]", rule);
        }
        Ok(Self {
            name,
            attribute: attribute.unwrap_or_default().to_owned(),
            dimensions: dimensions.unwrap_or_default(),
            distance: distance.unwrap_or(Distance::Cosine),
            schema,
            projection: NewProjection::parse(index, constraints)?,
        })
    }

    /// The attributes with this role in the search schema.
    fn elements(
        &self,
        role: &str,
        most: usize,
        definitions: &Definitions,
    ) -> Result<Vec<KeyAttribute>, Error> {
        let elements = self.schema.iter().filter(|(_, it)| *it == role);
        let count = elements.clone().count();
        if count > most {
            return Err(Error::invalid_value(&format!(
                "Value '{count}' at 'SearchSchema' failed to satisfy constraint: Member must have \
                 {role} count less than or equal to {most}"
            )));
        }
        let defined: Option<_> = elements.map(|(name, _)| definitions.get(name)).collect();
        let problem = "One element in SearchSchema is not defined in attribute definitions";
        defined.ok_or_else(|| Error::invalid_value(problem))
    }

    /// The caller must [`check_attributes`] afterwards.
    pub(super) fn add(
        &self,
        definitions: &Definitions,
        settings: &TableSettings,
        features: &mut Features,
    ) -> Result<(), Error> {
        if is_provisioned(settings) {
            return Err(Error::invalid_value(
                "Vector indexes are only supported for PAY_PER_REQUEST tables",
            ));
        }
        if vectors(features).count() >= MAX_VECTOR_INDEXES {
            return Err(Error::invalid_value(&format!(
                "VectorIndex count exceeds the per-table limit of {MAX_VECTOR_INDEXES}"
            )));
        }
        let Ok(dimensions @ 1..=MAX_DIMENSIONS) = u16::try_from(self.dimensions) else {
            return Err(Error::invalid_value(&format!(
                "Number of dimensions must be between 1 and {MAX_DIMENSIONS} inclusive."
            )));
        };
        let mut seen = BTreeSet::new();
        if !self.schema.iter().all(|(name, _)| seen.insert(name)) {
            return Err(Error::invalid_value(
                "SearchSchema contains a duplicate AttributeName",
            ));
        }
        let index = Index {
            name: self.name.clone(),
            projected: self.projection.checked(&self.name, features)?,
            partition: self.elements(HASH, 1, definitions)?,
            sort: Vec::new(),
            vector: Some(Vector {
                attribute: self.attribute.clone(),
                dimensions,
                distance: self.distance,
                filters: self.elements(FILTER, MAX_VECTOR_FILTERS, definitions)?,
            }),
        };
        features.global.push(GlobalIndex {
            index,
            serving: None,
            building: None,
            is_damaged: false,
        });
        Ok(())
    }
}

impl VectorIndexUpdate {
    pub(super) fn parse_all(
        request: &Member<'_>,
        constraints: &mut Constraints,
    ) -> Result<Vec<Self>, Error> {
        let mut updates = Vec::new();
        let Some(list) = request.get("VectorIndexUpdates")? else {
            return Ok(updates);
        };
        for element in list.elements()? {
            updates.push(match (element.get("Create")?, element.get("Delete")?) {
                (Some(index), None) => Self::Create(NewVectorIndex::parse(&index, constraints)?),
                (None, Some(index)) => Self::Delete(indexes::name(&index, constraints)?),
                _ => {
                    let problem = "A VectorIndexUpdate must have exactly one of Create and Delete";
                    return Err(Error::invalid_value(problem));
                }
            });
        }
        Ok(updates)
    }

    pub(super) fn apply(
        &self,
        table: &TableName,
        definitions: &Definitions,
        settings: &TableSettings,
        features: &mut Features,
    ) -> Result<(), Error> {
        match self {
            Self::Create(new) if features.indexes().any(|it| it.name == new.name) => {
                Err(indexes::already_exists())
            }
            Self::Create(_) if vectors(features).count() >= MAX_VECTOR_INDEXES => {
                let message = format!(
                    "Subscriber limit exceeded: Number of vector indexes exceeds per-table limit \
                     of {MAX_VECTOR_INDEXES}"
                );
                Err(Error::new(Exception::LimitExceeded, message))
            }
            Self::Create(new) => {
                // LangGraph does not repeat the definition of the table's own key.
                let definitions = definitions.with_existing(&settings.schema, features);
                new.add(&definitions, settings, features)
            }
            Self::Delete(name) => {
                let is_it = |it: &GlobalIndex| it.index.name == *name && it.index.vector.is_some();
                let position = features.global.iter().position(is_it);
                let position = position.ok_or_else(|| indexes::not_found(name, table))?;
                features.global.remove(position);
                Ok(())
            }
        }
    }
}

fn is_provisioned(settings: &TableSettings) -> bool {
    !stored(settings)["ProvisionedThroughput"].is_null()
}

/// Refuses provisioned throughput for a table that has vector indexes.
pub(super) fn check_billing(settings: &TableSettings, features: &Features) -> Result<(), Error> {
    if vectors(features).next().is_some() && is_provisioned(settings) {
        return Err(Error::invalid_value(
            "Tables with vector indexes must be in PAY_PER_REQUEST mode",
        ));
    }
    Ok(())
}

/// Refuses a table in which no value could fit all uses of a vector's attribute.
pub(super) fn check_attributes(
    definitions: &Definitions,
    schema: &KeySchema,
    features: &Features,
) -> Result<(), Error> {
    let definitions = definitions.with_existing(schema, features);
    for vector in vectors(features) {
        let name = &vector.attribute;
        let differs = |it: &Vector| it.attribute == *name && it.dimensions != vector.dimensions;
        let problem = if vectors(features).any(differs) {
            "All VectorIndexes on the same vector attribute must use the same dimensions."
        } else if definitions.get(name).is_some() {
            "An attribute cannot be defined in AttributeDefinitions when used as a VectorAttribute."
        } else {
            continue;
        };
        return Err(Error::invalid_value(&format!(
            "Conflicting attribute definition for '{name}'. {problem}"
        )));
    }
    Ok(())
}

/// The members of a description that only vector indexes have.
pub(super) fn description(index: &Index, vector: &Vector) -> Value {
    let mut described = json!({
        "Dimensions": vector.dimensions,
        "DistanceFunction": distance_name(vector.distance),
        "VectorAttribute": {"AttributeName": vector.attribute},
    });
    let roles = index.partition.iter().map(|key| (key, HASH));
    let schema: Vec<_> = roles
        .chain(vector.filters.iter().map(|key| (key, FILTER)))
        .map(|(key, role)| json!({"AttributeName": key.name, "SearchSchemaElementType": role}))
        .collect();
    if !schema.is_empty() {
        described["SearchSchema"] = schema.into();
    }
    described
}

/// The members of a vector index's description that create it.
pub fn vector_index_definition(described: &Value) -> Value {
    let members = [
        "Dimensions",
        "DistanceFunction",
        "IndexName",
        "Projection",
        "SearchSchema",
        "VectorAttribute",
    ];
    let member = |name: &'static str| Some((name, described.get(name)?.clone()));
    members.into_iter().filter_map(member).collect()
}
