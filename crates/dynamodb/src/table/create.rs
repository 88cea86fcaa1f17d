//! `CreateTable`

use model::{Features, TableName, TableSettings, limits};

use super::encryption::Encryption;
use super::indexes::{self, NewIndex};
use super::keys::{Definitions, KeyElements};
use super::refuse_unsupported;
use super::replicas::{self, ReplicaChanges};
use super::settings::Changes;
use super::vector_indexes::{self, NewVectorIndex};
use crate::constraints::{Constraints, Member};
use crate::json::Json;
use crate::stream::StreamSpecification;
use crate::{Error, Region, resource_policy, tags};

/// A table to create.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateTable {
    /// The table's name.
    pub name: TableName,
    /// Its keys, tags and other settings.
    pub settings: TableSettings,
    /// Its indexes and its stream.
    pub features: Features,
    /// The number of shards, if the tag [`tags::SHARDS`] sets it.
    pub shards: Option<u32>,
}

impl CreateTable {
    /// Refuses what this server does not do, such as a resource policy. Settings of capacity, costs
    /// and encryption have no effect, but are accepted and described.
    pub fn parse(request: &Json<'_>, now_millis: u64) -> Result<Self, Error> {
        Self::parse_with(request, now_millis, None)
    }

    /// With its region, `local` also takes replicas, encryption and a resource policy.
    pub(crate) fn parse_with(
        request: &Json<'_>,
        now_millis: u64,
        local: Option<Region<'_>>,
    ) -> Result<Self, Error> {
        let parse = |request: &Json<'_>| Self::parse_strictly(request, now_millis, local);
        parse(request).or_else(|error| {
            // The console dynamodb-admin sends the throughput as text, which DynamoDB refuses.
            let numeric = throughput_as_numbers(request).filter(|numeric| numeric != request);
            let created = numeric.and_then(|request| parse(&request).ok());
            created.ok_or(error)
        })
    }

    fn parse_strictly(
        request: &Json<'_>,
        now_millis: u64,
        local_region: Option<Region<'_>>,
    ) -> Result<Self, Error> {
        if request.get("TableName").is_none() {
            return Err(Error::validation(
                "The parameter 'TableName' is required but was not present in the request",
            ));
        }
        let mut constraints = Constraints::default();
        let member = Member::request(request);
        constraints.required(&member, &["AttributeDefinitions"])?;
        let definitions = Definitions::parse(&member, &mut constraints)?;
        let keys = KeyElements::parse_of_table(&member, &mut constraints)?;
        let local = NewIndex::parse_all(&member, "LocalSecondaryIndexes", &mut constraints)?;
        let global = NewIndex::parse_all(&member, "GlobalSecondaryIndexes", &mut constraints)?;
        let vectors = NewVectorIndex::parse_all(&member, "VectorIndexes", &mut constraints)?;
        let stream = StreamSpecification::parse(&member, &mut constraints)?;
        let changes = Changes::parse(&member, &mut constraints)?;
        let new_tags = tags::read(&member, &mut constraints)?;
        let name = constraints.table_name(&member)?;

        let mut accepted = Vec::new();
        if local_region.is_some() {
            accepted.extend(replicas::MEMBERS);
            accepted.push(resource_policy::OF_TABLE);
        }
        refuse_unsupported(request, &accepted)?;
        let mut settings = TableSettings::default();
        changes.apply_to_new(&mut settings)?;
        settings.schema = keys.of_table(&definitions)?;
        let mut features = Features::default();
        for index in indexes::listed(local, "LocalSecondaryIndexes")? {
            index.add_local(&definitions, &settings.schema, &mut features)?;
        }
        for index in indexes::listed(global, "GlobalSecondaryIndexes")? {
            index.add_global(&definitions, &mut settings, &mut features)?;
        }
        for index in indexes::listed(vectors, "VectorIndexes")? {
            index.add(&definitions, &settings, &mut features)?;
        }
        vector_indexes::check_attributes(&definitions, &settings.schema, &features)?;
        definitions.check_all_used(&settings.schema, &features)?;
        if let Some(stream) = stream {
            stream.apply_to_new(&name, &mut features, now_millis)?;
        }
        if let Some(region) = local_region {
            if let Some(encryption) = Encryption::parse(&member, region)? {
                encryption.apply(&mut settings);
            }
            if let Some(replicas) = ReplicaChanges::parse(&member, region)? {
                replicas.apply(&name, &mut settings, &mut features, now_millis)?;
            }
            resource_policy::apply_to_new(request, &mut settings, now_millis)?;
        }
        if features != Features::default() {
            features.version = features.next_version(now_millis);
        }
        tags::add(&mut settings.tags, new_tags)?;
        let shards = shards(&settings)?;
        Ok(Self {
            name,
            settings,
            features,
            shards,
        })
    }
}

/// The request with numbers instead of texts in `ProvisionedThroughput`.
fn throughput_as_numbers<'a>(request: &Json<'a>) -> Option<Json<'a>> {
    let mut request = request.clone();
    let Json::Object(members) = &mut request else {
        return None;
    };
    let mut members = members.iter_mut();
    let (_, throughput) = members.find(|(name, _)| name == "ProvisionedThroughput")?;
    if let Json::Object(units) = throughput {
        for (_, unit) in units {
            if let Json::String(text) = unit {
                *unit = Json::Integer(text.parse().ok()?);
            }
        }
    }
    Some(request)
}

fn shards(settings: &TableSettings) -> Result<Option<u32>, Error> {
    let Some(text) = settings.tags.get(tags::SHARDS) else {
        return Ok(None);
    };
    match text.parse() {
        Ok(shards) if (1..=limits::MAX_SHARDS).contains(&shards) => Ok(Some(shards)),
        _ => Err(Error::invalid_value(&format!(
            "the tag {} must be a number from 1 to {}",
            tags::SHARDS,
            limits::MAX_SHARDS,
        ))),
    }
}
