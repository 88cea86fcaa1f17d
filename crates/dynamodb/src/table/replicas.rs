//! The replicas of global tables. A cluster adds [more rules](super::global) than `local` has.
//!
//! All regions share one table, so a replica is only an entry in its stored description. The region
//! that made the table global has an entry too. Each region sees the entries of the others.

use model::{Features, TableName, TableSettings};
use serde_json::{Map, Value, json};

use super::arn_in;
use super::encryption::{self, DESCRIPTION, KEY, KEY_ARN};
use super::settings::{merge, stored};
use crate::constraints::{Constraints, Member};
use crate::error::{MAX_QUOTED_BYTES, shortened};
use crate::stream::StreamSpecification;
use crate::{Error, Region};

pub(super) const UPDATES: &str = "ReplicaUpdates";
const CONSISTENCY: &str = "MultiRegionConsistency";
const WITNESS_UPDATES: &str = "GlobalTableWitnessUpdates";
/// The members of a request that this module reads.
pub(super) const MEMBERS: [&str; 3] = [UPDATES, CONSISTENCY, WITNESS_UPDATES];
/// The member of the stored description with [`REGIONS`], [`CONSISTENCY`] and [`WITNESS`].
pub(super) const STORED: &str = "GlobalTable";
/// The members of each `ReplicaDescription` that requests have set, by region.
const REGIONS: &str = "Regions";
const WITNESS: &str = "Witness";
const INDEXES: &str = "GlobalSecondaryIndexes";
/// It bounds the table's record.
const MAX_REGIONS: usize = 50;
/// The replicas and the witness of a table with strong consistency.
const STRONG_REGIONS: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Verb {
    Create,
    Update,
    Delete,
}

/// One change of a replica or a witness.
#[derive(Debug, Clone, PartialEq)]
struct Action {
    verb: Verb,
    region: String,
    /// Members of the replica's description.
    settings: Value,
}

/// What a request changes in a global table.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct ReplicaChanges {
    replicas: Vec<Action>,
    witnesses: Vec<Action>,
    consistency: Option<&'static str>,
    /// The request's region.
    pub(super) own: String,
}

impl ReplicaChanges {
    pub(super) fn parse(request: &Member<'_>, region: Region<'_>) -> Result<Option<Self>, Error> {
        let mut constraints = Constraints::default();
        let changes = Self {
            replicas: actions(request, UPDATES, MAX_REGIONS, &mut constraints)?,
            witnesses: actions(request, WITNESS_UPDATES, 1, &mut constraints)?,
            consistency: constraints.choice(request, CONSISTENCY, &["EVENTUAL", "STRONG"])?,
            own: region.name().to_owned(),
        };
        constraints.check()?;
        changes.check()?;
        Ok((!changes.replicas.is_empty()).then_some(changes))
    }

    pub(super) fn creates(&self) -> bool {
        creates(&self.replicas)
    }

    pub(super) fn deletes(&self) -> bool {
        let mut actions = self.replicas.iter().chain(&self.witnesses);
        actions.any(|it| it.verb == Verb::Delete)
    }

    /// Those that get a replica or the witness.
    pub(super) fn new_regions(&self) -> impl Iterator<Item = &str> {
        let actions = self.replicas.iter().chain(&self.witnesses);
        let new = actions.filter(|it| it.verb == Verb::Create);
        new.map(|it| it.region.as_str())
    }

    /// Whether the request or the table's stored description says so.
    pub(super) fn is_strong(&self, stored: &Value) -> bool {
        self.consistency == Some("STRONG") || is_strong(stored)
    }

    fn check(&self) -> Result<(), Error> {
        let mut seen = Vec::new();
        for Action { verb, region, .. } in self.replicas.iter().chain(&self.witnesses) {
            if Region::new(region).name() != region {
                let region = shortened(region, MAX_QUOTED_BYTES);
                let text = format!("'{region}' is not the name of a region");
                return Err(Error::invalid_value(&text));
            }
            // Terraform updates the key of its own region in this way.
            if *region == self.own && *verb != Verb::Update {
                return Err(Error::validation(
                    "Cannot add, delete, or update the local region through ReplicaUpdates. Use \
                     CreateTable, DeleteTable, or UpdateTable as required.",
                ));
            }
            if seen.contains(&region) {
                let text = format!("the request has several actions for the region {region}");
                return Err(Error::invalid_value(&text));
            }
            seen.push(region);
        }
        if creates(&self.witnesses) && self.consistency != Some("STRONG") {
            return Err(Error::validation(
                "MultiRegionConsistency must be set as STRONG when GlobalTableWitnessUpdates \
                 parameter is present",
            ));
        }
        if self.consistency.is_some() && !creates(&self.replicas) {
            return Err(Error::invalid_value(
                "MultiRegionConsistency needs a Create action in ReplicaUpdates",
            ));
        }
        if !self.witnesses.is_empty() && self.replicas.is_empty() {
            return Err(Error::invalid_value(
                "GlobalTableWitnessUpdates needs ReplicaUpdates",
            ));
        }
        Ok(())
    }

    /// The caller must then give changed features their next version.
    pub(super) fn apply(
        &self,
        name: &TableName,
        settings: &mut TableSettings,
        features: &mut Features,
        now_millis: u64,
    ) -> Result<(), Error> {
        let mut stored = stored(settings);
        let is_new = stored[STORED][REGIONS].is_null();
        // A request without a region, such as that of `import`, names all regions itself.
        let has_region = self.own != Region::default().name();
        if is_new && creates(&self.replicas) {
            let own = has_region.then(|| json!({KEY: stored[DESCRIPTION][KEY_ARN]}));
            let group = json!({REGIONS: {self.own.as_str(): own}, CONSISTENCY: self.consistency});
            merge(&mut stored, &json!({ STORED: group }));
        }
        let is_strong = stored[STORED][CONSISTENCY] == "STRONG";
        if self
            .consistency
            .is_some_and(|it| (it == "STRONG") != is_strong)
        {
            return Err(Error::invalid_value(
                "MultiRegionConsistency of a global table can not be changed",
            ));
        }
        for action in &self.replicas {
            action.apply_to_replica(name, features, &mut stored)?;
        }
        for action in &self.witnesses {
            action.apply_to_witness(&mut stored)?;
        }
        let count = regions(&stored).count() + usize::from(witness(&stored).is_some());
        let fewest = STRONG_REGIONS - usize::from(!has_region);
        if is_strong && creates(&self.replicas) && !(fewest..=STRONG_REGIONS).contains(&count) {
            return Err(Error::validation(
                "Unsupported table replica count for global tables with MultiRegionConsistency \
                 set to STRONG",
            ));
        }
        if count > MAX_REGIONS {
            let text = format!("a global table has at most {MAX_REGIONS} regions");
            return Err(Error::invalid_value(&text));
        }
        if regions(&stored).all(|it| *it.0 == self.own) {
            let key = stored[STORED][REGIONS][&self.own][KEY].clone();
            if key.is_string() && !stored[DESCRIPTION][KEY_ARN].is_null() {
                stored[DESCRIPTION][KEY_ARN] = key;
            }
            merge(&mut stored, &json!({ STORED: null }));
        } else if !is_strong && !has_stream(features) {
            StreamSpecification::BOTH_IMAGES.apply(name, features, now_millis)?;
        }
        settings.description = stored.to_string();
        Ok(())
    }
}

impl Action {
    fn apply_to_replica(
        &self,
        name: &TableName,
        features: &Features,
        stored: &mut Value,
    ) -> Result<(), Error> {
        let exists = regions(stored).any(|it| *it.0 == self.region);
        if self.verb == Verb::Create && exists {
            return Err(Error::validation(format!(
                "Failed to create a the new replica of table with name: \u{2018}{name}\u{2019} \
                 because one or more replicas already existed as tables."
            )));
        }
        if self.verb != Verb::Create && !exists {
            return Err(self.not_a_part());
        }
        let indexes = self.settings[INDEXES].as_object();
        for index in indexes.into_iter().flat_map(Map::keys) {
            if features.global.iter().all(|it| it.index.name != *index) {
                let index = shortened(index, MAX_QUOTED_BYTES);
                let text = format!("the table has no global index {index}");
                return Err(Error::invalid_value(&text));
            }
        }
        let replica = (self.verb != Verb::Delete).then_some(&self.settings);
        merge(
            stored,
            &json!({STORED: {REGIONS: {self.region.as_str(): replica}}}),
        );
        // A global table gets its first keys in this way.
        if let Some(key) = self.settings[KEY].as_str()
            && self.verb == Verb::Update
            && stored[DESCRIPTION]["Status"] != "ENABLED"
        {
            merge(
                stored,
                &json!({DESCRIPTION: encryption::enabled(Some(key))}),
            );
        }
        Ok(())
    }

    fn apply_to_witness(&self, stored: &mut Value) -> Result<(), Error> {
        let is_new = self.verb == Verb::Create;
        if !is_new && stored[STORED][WITNESS] != self.region {
            return Err(self.not_a_part());
        }
        let witness = is_new.then_some(&self.region);
        merge(stored, &json!({STORED: {WITNESS: witness}}));
        Ok(())
    }

    fn not_a_part(&self) -> Error {
        Error::validation(format!(
            "Update global table operation failed because one or more replicas were not part of \
             the global table. Please retry the request without these replicas: [{}].",
            self.region
        ))
    }
}

fn creates(actions: &[Action]) -> bool {
    actions.iter().any(|it| it.verb == Verb::Create)
}

fn has_stream(features: &Features) -> bool {
    let last = features.streams.last();
    last.is_some_and(|it| it.disabled.is_none())
}

/// The actions in a list of at most `most` updates.
fn actions(
    request: &Member<'_>,
    name: &str,
    most: usize,
    constraints: &mut Constraints,
) -> Result<Vec<Action>, Error> {
    let Some(list) = request.get(name)? else {
        return Ok(Vec::new());
    };
    let count = list.elements()?.count();
    if let Some(rule) = crate::constraints::outside("length", count, &(1..=most)) {
        constraints.broken(&list, if count == 0 { "[]" } else { "[...]" }, &rule);
        return Ok(Vec::new());
    }
    let mut actions = Vec::new();
    for update in list.elements()? {
        if update.get("Disassociate")?.is_some() {
            return Err(super::unsupported(
                "Disassociate: all regions share one table, so restore a backup to get a copy",
            ));
        }
        let before = actions.len();
        for (member, verb) in [
            ("Create", Verb::Create),
            ("Update", Verb::Update),
            ("Delete", Verb::Delete),
        ] {
            let action = update.get(member)?;
            let Some(action) = action.filter(|_| verb != Verb::Update || name == UPDATES) else {
                continue;
            };
            constraints.required(&action, &["RegionName"])?;
            let region = action.get("RegionName")?.map(|it| it.text()).transpose()?;
            actions.push(Action {
                verb,
                region: region.unwrap_or_default().to_owned(),
                settings: replica_settings(&action, constraints)?,
            });
        }
        if actions.len() == before {
            let text = format!("each element of {name} needs an action");
            return Err(Error::invalid_value(&text));
        }
    }
    Ok(actions)
}

fn replica_settings(action: &Member<'_>, constraints: &mut Constraints) -> Result<Value, Error> {
    let mut settings = overrides(action, constraints)?;
    if let Some(key) = encryption::key(action, constraints)? {
        settings[KEY] = key.into();
    }
    let classes = ["STANDARD", "STANDARD_INFREQUENT_ACCESS"];
    if let Some(class) = constraints.choice(action, "TableClassOverride", &classes)? {
        settings["ReplicaTableClassSummary"] = json!({ "TableClass": class });
    }
    if let Some(indexes) = action.get(INDEXES)? {
        for index in indexes.elements()? {
            constraints.required(&index, &["IndexName"])?;
            if let Some(name) = index.get("IndexName")? {
                settings[INDEXES][name.text()?] = overrides(&index, constraints)?;
            }
        }
    }
    Ok(settings)
}

/// The read capacity of a replica or one of its indexes, as an object.
fn overrides(of: &Member<'_>, constraints: &mut Constraints) -> Result<Value, Error> {
    let mut overrides = json!({});
    for (member, unit, min) in [
        ("ProvisionedThroughputOverride", "ReadCapacityUnits", 1),
        ("OnDemandThroughputOverride", "MaxReadRequestUnits", -1),
    ] {
        if let Some(throughput) = of.get(member)?
            && let Some(units) = constraints.number(&throughput, unit, min..=i64::MAX)?
        {
            overrides[member] = json!({ unit: units });
        }
    }
    Ok(overrides)
}

/// The regions of a global table with their settings, from its stored description.
pub(crate) fn regions(stored: &Value) -> impl Iterator<Item = (&String, &Value)> {
    stored[STORED][REGIONS].as_object().into_iter().flatten()
}

/// The region of its witness.
pub(super) fn witness(stored: &Value) -> Option<&str> {
    stored[STORED][WITNESS].as_str()
}

/// Gives one region its own key, or all regions the default one.
pub(super) fn set_key(stored: &mut Value, region: &str, key: Option<&str>) {
    let changed = regions(stored).filter(|it| key.is_none() || it.0 == region);
    let patch: Map<_, _> = changed
        .map(|it| (it.0.clone(), json!({ KEY: key })))
        .collect();
    if !patch.is_empty() {
        merge(stored, &json!({STORED: {REGIONS: patch}}));
    }
}

/// Replicas with eventual consistency get their writes from the stream.
pub(super) fn check_stream(settings: &TableSettings, features: &Features) -> Result<(), Error> {
    let group = &stored(settings)[STORED];
    if !group[REGIONS].is_null() && group[CONSISTENCY] != "STRONG" && !has_stream(features) {
        return Err(Error::validation(
            "Disabling Stream is not allowed for a Global Table replica.",
        ));
    }
    Ok(())
}

/// Replaces the stored member in a table's description by what this region sees.
pub(super) fn describe(
    description: &mut Value,
    stored: &Value,
    (name, features): (&TableName, &Features),
    own: Region<'_>,
) {
    let group = &stored[STORED];
    merge(description, &json!({ STORED: null }));
    if group[REGIONS].is_null() {
        return;
    }
    let others = regions(stored).filter(|it| it.0 != own.name());
    let replicas = others.map(|(region, settings)| {
        let indexes = features.global.iter().map(|it| &it.index);
        let indexes = indexes.filter(|it| it.vector.is_none()).map(|index| {
            let mut described = settings[INDEXES][&index.name].clone();
            merge(&mut described, &json!({ "IndexName": index.name }));
            described
        });
        let indexes = Some(indexes.collect::<Vec<_>>()).filter(|it| !it.is_empty());
        let mut replica = settings.clone();
        let state = json!({
            INDEXES: indexes,
            "RegionName": region,
            "ReplicaArn": arn_in(name, Region::new(region)),
            "ReplicaStatus": "ACTIVE",
        });
        merge(&mut replica, &state);
        replica
    });
    let witness = witness(stored);
    let members = json!({
        "GlobalTableVersion": "2019.11.21",
        "GlobalTableWitnesses": witness.map(|it| json!([{"RegionName": it, "WitnessStatus": "ACTIVE"}])),
        CONSISTENCY: group[CONSISTENCY],
        "Replicas": replicas.collect::<Vec<_>>(),
    });
    merge(description, &members);
}

/// Whether a table has strong consistency between its regions.
pub(super) fn is_strong(stored: &Value) -> bool {
    stored[STORED][CONSISTENCY] == "STRONG"
}
