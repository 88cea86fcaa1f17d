//! `UpdateTable`

use model::{Table, TableName};

use super::encryption::Encryption;
use super::indexes::IndexUpdate;
use super::keys::Definitions;
use super::replicas::{self, ReplicaChanges};
use super::settings::Changes;
use super::vector_indexes::{self, VectorIndexUpdate};
use super::{Zones, global, refuse_unsupported};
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
    /// The request's region.
    region: String,
    is_local: bool,
    encryption: Option<Encryption>,
    replicas: Option<ReplicaChanges>,
}

impl UpdateTable {
    /// Checks everything that does not depend on the table's present settings.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        Self::parse_with(request, Region::default(), false)
    }

    /// `local` takes replicas in any region, and describes encryption as DynamoDB does.
    pub(crate) fn parse_with(
        request: &Json<'_>,
        region: Region<'_>,
        is_local: bool,
    ) -> Result<Self, Error> {
        let mut constraints = Constraints::default();
        let member = Member::request(request);
        let changes = Changes::parse(&member, &mut constraints)?;
        let definitions = Definitions::parse(&member, &mut constraints)?;
        let indexes = IndexUpdate::parse_all(&member, &mut constraints)?;
        let vectors = VectorIndexUpdate::parse_all(&member, &mut constraints)?;
        let stream = StreamSpecification::parse(&member, &mut constraints)?;
        let name = constraints.table_name(&member)?;

        // `import` tells `local` from a cluster by the answer to an empty list.
        let has_updates =
            matches!(request.get(replicas::UPDATES), Some(Json::Array(it)) if !it.is_empty());
        let takes_replicas = is_local || has_updates;
        refuse_unsupported(
            request,
            if takes_replicas {
                &replicas::MEMBERS
            } else {
                &[]
            },
        )?;
        let encryption = if is_local {
            Encryption::parse(&member, region)?
        } else {
            None
        };
        let replicas = ReplicaChanges::parse(&member, region)?;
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
            region: region.name().to_owned(),
            is_local,
            encryption,
            replicas,
        })
    }

    fn replicas_on_cluster(&self) -> Option<&ReplicaChanges> {
        self.replicas.as_ref().filter(|_| !self.is_local)
    }

    /// The actions that a policy must allow besides `UpdateTable`.
    pub(crate) fn further_actions(&self) -> impl Iterator<Item = &'static str> {
        let has = |verb: fn(&ReplicaChanges) -> bool| self.replicas_on_cluster().is_some_and(verb);
        let create = has(ReplicaChanges::creates).then_some("dynamodb:CreateTableReplica");
        let delete = has(ReplicaChanges::deletes).then_some("dynamodb:DeleteTableReplica");
        create.into_iter().chain(delete)
    }

    /// Refuses replicas that the cluster can't give this table. It precedes [`Self::apply`].
    pub fn check_zones(&self, table: &Table, zones: &Zones<'_>) -> Result<(), Error> {
        let replicas = self.replicas_on_cluster();
        replicas.map_or(Ok(()), |it| zones.check(it, table))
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
            if self.is_local || global::has_regions(table) {
                replicas::check_stream(&table.settings, &table.features)?;
            }
        }
        if let Some(is_on) = self.changes.protected {
            global::wish_protection(table, &self.region, is_on)?;
        }
        if let Some(replicas) = self.replicas_on_cluster() {
            global::change_replicas(replicas, table, now_millis)?;
        } else if let Some(replicas) = &self.replicas {
            let (settings, features) = (&mut table.settings, &mut table.features);
            replicas.apply(&table.name, settings, features, now_millis)?;
        }
        if table.features != before {
            table.features.version = table.features.next_version(now_millis);
        }
        Ok(())
    }
}
