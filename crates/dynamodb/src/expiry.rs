//! `UpdateTimeToLive` and `DescribeTimeToLive`.

use items::limits::MAX_KEY_NAME_BYTES;
use model::{Features, TableName};
use serde_json::json;

use crate::Error;
use crate::constraints::{Constraints, Member};
use crate::json::Json;

/// Switches the expiry of a table's items on or off.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateTimeToLive {
    /// The table's name.
    pub name: TableName,
    attribute: String,
    enabled: bool,
}

impl UpdateTimeToLive {
    /// Checks everything that does not depend on the table.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let (mut constraints, request) = (Constraints::default(), Member::request(request));
        constraints.required(&request, &["TimeToLiveSpecification"])?;
        let (mut attribute, mut enabled) = (None, None);
        if let Some(wanted) = request.get("TimeToLiveSpecification")? {
            constraints.required(&wanted, &["AttributeName", "Enabled"])?;
            let lengths = 1..=MAX_KEY_NAME_BYTES;
            attribute = constraints.text(&wanted, "AttributeName", lengths, str::len)?;
            enabled = wanted.get("Enabled")?.map(|it| it.bool()).transpose()?;
        }
        Ok(Self {
            name: constraints.table_name(&request)?,
            attribute: attribute.unwrap_or_default().to_owned(),
            enabled: enabled.unwrap_or_default(),
        })
    }

    /// Changes the table's features.
    pub fn apply(&self, features: &mut Features, now_millis: u64) -> Result<(), Error> {
        match (&features.expiry, self.enabled) {
            (Some(active), _) if *active != self.attribute => Err(Error::validation(format!(
                "TimeToLive is active on a different AttributeName: current AttributeName is {active}"
            ))),
            (Some(_), true) => Err(Error::validation("TimeToLive is already enabled")),
            (None, false) => Err(Error::validation("TimeToLive is already disabled")),
            _ => {
                features.expiry = self.enabled.then(|| self.attribute.clone());
                features.version = features.next_version(now_millis);
                Ok(())
            }
        }
    }

    /// The response.
    pub fn response(&self) -> String {
        let wanted = json!({"AttributeName": self.attribute, "Enabled": self.enabled});
        json!({ "TimeToLiveSpecification": wanted }).to_string()
    }
}

/// The response to `DescribeTimeToLive`.
pub fn describe(features: &Features) -> String {
    json!({ "TimeToLiveDescription": description(features) }).to_string()
}

pub(crate) fn description(features: &Features) -> serde_json::Value {
    match &features.expiry {
        Some(name) => json!({"AttributeName": name, "TimeToLiveStatus": "ENABLED"}),
        None => json!({"TimeToLiveStatus": "DISABLED"}),
    }
}
