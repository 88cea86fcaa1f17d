//! `UpdateTable`

use model::{Table, TableName};

use super::encryption::Encryption;
use super::indexes::IndexUpdate;
use super::keys::Definitions;
use super::refuse_unsupported;
use super::replicas::{self, ReplicaChanges};
use super::settings::Changes;
use super::vector_indexes::{self, VectorIndexUpdate};
use crate::constraints::{Constraints, Member};
use crate::json::Json;
use crate::stream::StreamSpecification;
use crate::{Error, Exception, Region};

/// The members with which a request can change something here.
const CHANGES: [&str; 9] = [
    "BillingMode",
    "DeletionProtectionEnabled",
    "OnDemandThroughput",
    "ProvisionedThroughput",
    "ReplicaUpdates",
    "SSESpecification",
    "StreamSpecification",
    "TableClass",
    "WarmThroughput",
];

/// New settings for a table.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdateTable {
    /// The table's name.
    pub name: TableName,
    changes: Changes,
    definitions: Definitions,
    indexes: Vec<IndexUpdate>,
    vectors: Vec<VectorIndexUpdate>,
    stream: Option<StreamSpecification>,
    is_local: bool,
    encryption: Option<Encryption>,
    replicas: Option<ReplicaChanges>,
}

impl UpdateTable {
    /// Checks everything that does not depend on the table's present settings.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        Self::parse_with(request, None)
    }

    /// With its region, `local` also describes replicas and encryption as DynamoDB does.
    pub(crate) fn parse_with(request: &Json<'_>, local: Option<Region<'_>>) -> Result<Self, Error> {
        let mut constraints = Constraints::default();
        let member = Member::request(request);
        let changes = Changes::parse(&member, &mut constraints)?;
        let definitions = Definitions::parse(&member, &mut constraints)?;
        let indexes = IndexUpdate::parse_all(&member, &mut constraints)?;
        let vectors = VectorIndexUpdate::parse_all(&member, &mut constraints)?;
        let stream = StreamSpecification::parse(&member, &mut constraints)?;
        let name = constraints.table_name(&member)?;

        refuse_unsupported(request, local.is_some())?;
        let (encryption, replicas) = match local {
            Some(region) => (
                Encryption::parse(&member, region)?,
                ReplicaChanges::parse(&member, region)?,
            ),
            None => (None, None),
        };
        IndexUpdate::refuse_duplicates(&indexes)?;
        let online = indexes.iter().filter(|it| it.changes_features()).count() + vectors.len();
        if online > 0 && stream.is_some() {
            return Err(Error::validation(
                "You cannot create or delete index while changing stream status",
            ));
        }
        if online > 1 {
            let message = "Subscriber limit exceeded: Only 1 online index can be created or \
                           deleted simultaneously per table";
            return Err(Error::new(Exception::LimitExceeded, message));
        }
        let count = CHANGES
            .iter()
            .filter(|member| request.get(member).is_some())
            .count()
            + indexes.len()
            + vectors.len();
        if count == 0 {
            return Err(Error::validation(
                "At least one of ProvisionedThroughput, BillingMode, UpdateStreamEnabled, \
                 GlobalSecondaryIndexUpdates or SSESpecification or ReplicaUpdates is required",
            ));
        }
        for (member, what) in [
            ("TableClass", "TableClass"),
            ("SSESpecification", "Server-Side Encryption"),
        ] {
            if count > 1 && request.get(member).is_some() {
                return Err(Error::invalid_value(&format!(
                    "{what} modification must be the only operation in the request"
                )));
            }
        }
        Ok(Self {
            name,
            changes,
            definitions,
            indexes,
            vectors,
            stream,
            is_local: local.is_some(),
            encryption,
            replicas,
        })
    }

    /// Changes the table's settings and features.
    pub fn apply(&self, table: &mut Table, now_millis: u64) -> Result<(), Error> {
        let (before, features) = (table.features.clone(), &mut table.features);
        if let Some(encryption) = &self.encryption {
            encryption.check_change(&table.settings)?;
        }
        self.changes.apply_at(&mut table.settings, now_millis)?;
        if let Some(encryption) = &self.encryption {
            encryption.apply(&mut table.settings);
        }
        for index in &self.indexes {
            index.apply(
                &table.name,
                &self.definitions,
                &mut table.settings,
                features,
                now_millis,
            )?;
        }
        for index in &self.vectors {
            index.apply(&table.name, &self.definitions, &table.settings, features)?;
        }
        vector_indexes::check_billing(&table.settings, features)?;
        vector_indexes::check_attributes(&self.definitions, &table.settings.schema, features)?;
        self.definitions
            .check_kinds(&table.settings.schema, features)?;
        if let Some(stream) = &self.stream {
            stream.apply(&table.name, features, now_millis)?;
            if self.is_local {
                replicas::check_stream(&table.settings, features)?;
            }
        }
        if let Some(replicas) = &self.replicas {
            replicas.apply(&table.name, &mut table.settings, features, now_millis)?;
        }
        if *features != before {
            features.version = features.next_version(now_millis);
        }
        Ok(())
    }
}
