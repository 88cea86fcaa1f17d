//! `SSESpecification` in `minidynamo local`, which describes it as DynamoDB does and encrypts nothing.
//!
//! Other roles only store that it was asked for, see [`on_encrypted_disks`].

use model::{Table, TableSettings};
use serde_json::{Value, json};

use super::replicas;
use super::settings::{merge, stored};
use crate::constraints::{Constraints, Member};
use crate::json::Json;
use crate::{Error, Region};

pub(super) const DESCRIPTION: &str = "SSEDescription";
/// The member of a request or a replica that names a key.
pub(super) const KEY: &str = "KMSMasterKeyId";
/// It is stored as the request has named the key, because the ARN depends on the reader's region.
pub(super) const KEY_ARN: &str = "KMSMasterKeyArn";
const MAX_KEY_BYTES: usize = 2048;

/// What a request says about encryption.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Encryption {
    is_enabled: bool,
    key: Option<String>,
    region: String,
}

impl Encryption {
    pub(super) fn parse(request: &Member<'_>, region: Region<'_>) -> Result<Option<Self>, Error> {
        let Some(wanted) = request.get("SSESpecification")? else {
            return Ok(None);
        };
        let mut constraints = Constraints::default();
        let key = key(&wanted, &mut constraints)?;
        constraints.check()?;
        let enabled = wanted.get("Enabled")?.map(|it| it.bool()).transpose()?;
        let kind = wanted.get("SSEType")?.map(|it| it.text()).transpose()?;
        Err(Error::invalid_value(match (enabled, kind, key) {
            (Some(false), Some(_), _) => "SSEType can not be specified if Enabled is false",
            (Some(false), _, Some(_)) => "KMSMasterKeyId can not be specified if Enabled is false",
            (_, Some("AES256"), _) => "SSEType AES256 is not supported",
            (_, None, Some(_)) => "SSEType KMS is required if KMSMasterKeyId is specified",
            _ => {
                return Ok(Some(Self {
                    is_enabled: enabled.unwrap_or(kind.is_some()),
                    key: key.map(str::to_owned),
                    region: region.name().to_owned(),
                }));
            }
        }))
    }

    /// Refuses to switch off what is off.
    pub(super) fn check_change(&self, settings: &TableSettings) -> Result<(), Error> {
        if !self.is_enabled && stored(settings)[DESCRIPTION].is_null() {
            return Err(Error::invalid_value(
                "Table is already encrypted by default",
            ));
        }
        Ok(())
    }

    pub(super) fn apply(&self, settings: &mut TableSettings) {
        let mut stored = stored(settings);
        let key = self.key.as_deref();
        let described = self.is_enabled.then(|| enabled(key));
        merge(&mut stored, &json!({ DESCRIPTION: described }));
        replicas::set_key(&mut stored, &self.region, key);
        settings.description = stored.to_string();
    }
}

/// Gives a new table without replicas the encryption that this `SSESpecification` asks for.
pub(crate) fn apply_to_new(wanted: &Json<'_>, settings: &mut TableSettings) -> Result<(), Error> {
    let request = Json::Object(vec![("SSESpecification".into(), wanted.clone())]);
    if let Some(encryption) = Encryption::parse(&Member::request(&request), Region::default())? {
        encryption.apply(settings);
    }
    Ok(())
}

pub(super) fn key<'a>(
    object: &Member<'a>,
    constraints: &mut Constraints,
) -> Result<Option<&'a str>, Error> {
    constraints.text(object, KEY, 1..=MAX_KEY_BYTES, str::len)
}

/// A patch for the stored [`DESCRIPTION`].
///
/// The default key gets no ARN. Terraform would ask KMS whether that is the default, and without an
/// answer it would plan a change.
pub(super) fn enabled(key: Option<&str>) -> Value {
    json!({"Status": "ENABLED", "SSEType": "KMS", KEY_ARN: key})
}

/// The patch for all other roles, which don't claim to encrypt.
pub(super) fn disabled() -> Value {
    json!({"Status": "DISABLED", "SSEType": null, KEY_ARN: null})
}

/// The table as a cluster describes it whose operator declares the disks encrypted. It names no key,
/// because KMS has no part in that. The result is never stored, so the claim ends with the setting.
pub fn on_encrypted_disks(table: &Table) -> Table {
    let (mut table, mut stored) = (table.clone(), stored(&table.settings));
    if let Some(asked) = stored.get_mut(DESCRIPTION) {
        merge(asked, &json!({"Status": "ENABLED"}));
        table.settings.description = stored.to_string();
    }
    table
}

/// Gives a table's description the ARN of its key in this region.
pub(super) fn describe(description: &mut Value, stored: &Value, region: Region<'_>) {
    if stored[DESCRIPTION]["SSEType"] != "KMS" {
        return;
    }
    let replica = replicas::regions(stored).find(|it| it.0 == region.name());
    let key = replica.map_or(&stored[DESCRIPTION][KEY_ARN], |it| &it.1[KEY]);
    let start = format!("arn:aws:kms:{}:000000000000", region.name());
    let arn = key.as_str().map(|key| match key {
        _ if key.starts_with("arn:") => key.to_owned(),
        _ if key.starts_with("alias/") => format!("{start}:{key}"),
        _ => format!("{start}:key/{key}"),
    });
    merge(description, &json!({DESCRIPTION: {KEY_ARN: arn}}));
}
