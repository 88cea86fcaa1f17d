//! The settings that `CreateTable` and `UpdateTable` have in common.
//!
//! Those without an effect here are stored as `DescribeTable` returns them: as members of its
//! `TableDescription`. A table without `ProvisionedThroughput` is billed on demand.

use model::TableSettings;
use serde_json::{Map, Value, json};

use crate::Error;
use crate::constraints::{Constraints, Member};

/// The members of `ProvisionedThroughput` that a request sets.
const UNITS: [&str; 2] = ["ReadCapacityUnits", "WriteCapacityUnits"];
const DAY_MILLIS: u64 = 86_400_000;
/// The member of `BillingModeSummary` with the time of the last switch to billing on demand.
pub(super) const ON_DEMAND_SINCE: &str = "LastUpdateToPayPerRequestDateTime";

/// New values of settings.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Changes {
    billing_mode: Option<&'static str>,
    pub(super) protected: Option<bool>,
    /// A patch for the stored members of the description, see [`merge`].
    description: Value,
}

impl Changes {
    pub(super) fn parse(
        request: &Member<'_>,
        constraints: &mut Constraints,
    ) -> Result<Self, Error> {
        let billing_modes = ["PROVISIONED", "PAY_PER_REQUEST"];
        let billing_mode = constraints.choice(request, "BillingMode", &billing_modes)?;
        let protected = request.get("DeletionProtectionEnabled")?;
        let protected = protected.map(|protected| protected.bool()).transpose()?;

        let mut description = throughputs(request, constraints)?;
        let classes = ["STANDARD", "STANDARD_INFREQUENT_ACCESS"];
        if let Some(class) = constraints.choice(request, "TableClass", &classes)? {
            let summary = json!({ "TableClass": class });
            description.insert("TableClassSummary".to_owned(), summary);
        }
        if let Some(encryption) = request.get("SSESpecification")? {
            let encryption = encryption_description(&encryption, constraints)?;
            description.insert("SSEDescription".to_owned(), encryption);
        }
        Ok(Self {
            billing_mode,
            protected,
            description: Value::Object(description),
        })
    }

    /// A new table has provisioned throughput unless the request says otherwise.
    pub(super) fn apply_to_new(mut self, settings: &mut TableSettings) -> Result<(), Error> {
        self.billing_mode.get_or_insert("PROVISIONED");
        self.apply(settings)
    }

    /// Changes an existing table, whose description then says when that happened.
    pub(super) fn apply_at(
        &self,
        settings: &mut TableSettings,
        now_millis: u64,
    ) -> Result<(), Error> {
        let before = stored(settings);
        self.apply(settings)?;
        let mut after = stored(settings);
        let was_on_demand = before["ProvisionedThroughput"].is_null();
        let summary = match (was_on_demand, after["ProvisionedThroughput"].is_null()) {
            (true, false) => Some(json!({"BillingMode": "PROVISIONED"})),
            (false, true) => Some(json!({
                "BillingMode": "PAY_PER_REQUEST",
                ON_DEMAND_SINCE: now_millis as f64 / 1000.0,
            })),
            _ => None,
        };
        if let Some(summary) = summary {
            merge(&mut after, &json!({ "BillingModeSummary": summary }));
        }
        note_change(&before, &mut after, now_millis);
        settings.description = after.to_string();
        Ok(())
    }

    fn apply(&self, settings: &mut TableSettings) -> Result<(), Error> {
        let mut description = stored(settings);
        let old = &description["ProvisionedThroughput"];
        let new = &self.description["ProvisionedThroughput"];
        let on_demand = match self.billing_mode {
            Some(mode) => mode == "PAY_PER_REQUEST",
            None => old.is_null(),
        };
        let other_mode = if on_demand {
            if !new.is_null() {
                return Err(Error::invalid_value(
                    "Neither ReadCapacityUnits nor WriteCapacityUnits can be specified when \
                     BillingMode is PAY_PER_REQUEST",
                ));
            }
            "ProvisionedThroughput"
        } else {
            if new.is_null() && old.is_null() {
                return Err(Error::invalid_value(
                    "ReadCapacityUnits and WriteCapacityUnits must both be specified when \
                     BillingMode is PROVISIONED",
                ));
            }
            if UNITS.into_iter().all(|unit| new[unit] == old[unit]) {
                return Err(Error::validation(
                    "The provisioned throughput for the table will not change. The requested \
                     value equals the current value.",
                ));
            }
            if !self.description["OnDemandThroughput"].is_null() {
                return Err(Error::invalid_value(
                    "OnDemandThroughput can only be specified when BillingMode is PAY_PER_REQUEST",
                ));
            }
            "OnDemandThroughput"
        };
        merge(&mut description, &json!({ other_mode: null }));
        merge(&mut description, &self.description);
        settings.description = description.to_string();
        if let Some(protected) = self.protected {
            settings.protected = protected;
        }
        Ok(())
    }
}

/// Adds to the members of a table or an index that its provisioned throughput has changed now, if
/// it has.
pub(super) fn note_change(before: &Value, after: &mut Value, now_millis: u64) {
    let old = &before["ProvisionedThroughput"];
    let new = &after["ProvisionedThroughput"];
    let units = UNITS.map(|unit| old[unit].as_i64().zip(new[unit].as_i64()));
    let seconds = now_millis as f64 / 1000.0;
    if units.iter().flatten().any(|(from, to)| to > from) {
        let patch = json!({"ProvisionedThroughput": {"LastIncreaseDateTime": seconds}});
        merge(after, &patch);
    }
    if units.iter().flatten().any(|(from, to)| to < from) {
        let count = decreases_today(old, now_millis) + 1;
        let noted = json!({"LastDecreaseDateTime": seconds, "NumberOfDecreasesToday": count});
        merge(after, &json!({ "ProvisionedThroughput": noted }));
    }
}

/// The stored number of decreases holds only on the day of the last one, in UTC.
pub(super) fn decreases_today(throughput: &Value, now_millis: u64) -> u64 {
    let last = throughput["LastDecreaseDateTime"].as_f64();
    let day = last.map(|seconds| (seconds * 1000.0) as u64 / DAY_MILLIS);
    let count = throughput["NumberOfDecreasesToday"].as_u64();
    count
        .filter(|_| day == Some(now_millis / DAY_MILLIS))
        .unwrap_or(0)
}

/// The throughputs of a table or an index, as members of its description.
pub(super) fn throughputs(
    request: &Member<'_>,
    constraints: &mut Constraints,
) -> Result<Map<String, Value>, Error> {
    let mut description = Map::new();
    if let Some(throughput) = request.get("ProvisionedThroughput")? {
        constraints.required(&throughput, &UNITS)?;
        let units = numbers(&throughput, constraints, UNITS, 1)?;
        description.insert("ProvisionedThroughput".to_owned(), units);
    }
    if let Some(throughput) = request.get("OnDemandThroughput")? {
        // -1 stands for no maximum.
        let units = ["MaxReadRequestUnits", "MaxWriteRequestUnits"];
        let units = numbers(&throughput, constraints, units, -1)?;
        description.insert("OnDemandThroughput".to_owned(), units);
    }
    if let Some(throughput) = request.get("WarmThroughput")? {
        let units = ["ReadUnitsPerSecond", "WriteUnitsPerSecond"];
        let units = numbers(&throughput, constraints, units, 1)?;
        description.insert("WarmThroughput".to_owned(), units);
    }
    Ok(description)
}

fn numbers(
    throughput: &Member<'_>,
    constraints: &mut Constraints,
    units: [&str; 2],
    min: i64,
) -> Result<Value, Error> {
    let mut numbers = Map::new();
    for unit in units {
        if let Some(number) = constraints.number(throughput, unit, min..=i64::MAX)? {
            numbers.insert(unit.to_owned(), number.into());
        }
    }
    Ok(Value::Object(numbers))
}

/// Nothing is encrypted here, so the description of a table that should be encrypted says
/// `DISABLED`. Other tables have no such description (`null`), as in DynamoDB. `local` then
/// replaces it.
fn encryption_description(
    encryption: &Member<'_>,
    constraints: &mut Constraints,
) -> Result<Value, Error> {
    constraints.choice(encryption, "SSEType", &["AES256", "KMS"])?;
    Ok(match encryption.get("Enabled")? {
        Some(enabled) if enabled.bool()? => super::encryption::disabled(),
        _ => Value::Null,
    })
}

/// The stored members of the table's description.
pub(crate) fn stored(settings: &TableSettings) -> Value {
    // Tables that were not created through DynamoDB's protocol have none.
    serde_json::from_str(&settings.description).unwrap_or_else(|_| json!({}))
}

/// Applies a JSON merge patch (RFC 7396): objects are merged, `null` removes a member.
pub(crate) fn merge(target: &mut Value, patch: &Value) {
    let Value::Object(patch) = patch else {
        target.clone_from(patch);
        return;
    };
    if !target.is_object() {
        *target = json!({});
    }
    if let Value::Object(members) = target {
        for (name, value) in patch {
            if value.is_null() {
                members.remove(name);
            } else {
                merge(members.entry(name).or_insert(Value::Null), value);
            }
        }
    }
}
