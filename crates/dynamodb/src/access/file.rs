//! The format of the file of access keys, and the rules between its fields.

use std::collections::{BTreeMap, HashSet};
use std::num::NonZeroU32;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use toml::de::DeTable;

use super::{Right, fields, order};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct File {
    pub(super) key: Vec<KeyEntry>,
    #[serde(default)]
    pub(super) role: Vec<RoleEntry>,
    #[serde(default)]
    pub(super) issuer: Vec<IssuerEntry>,
    #[serde(default, deserialize_with = "fields::token_secrets")]
    pub(super) token_secret: Vec<String>,
    #[serde(default, deserialize_with = "fields::account")]
    pub(super) account: Option<String>,
    #[serde(default, deserialize_with = "fields::region")]
    pub(super) region: Option<String>,
    #[serde(default, deserialize_with = "fields::include")]
    pub(super) include: Option<String>,
}

/// Further roles and issuers. They have no secrets, so a tool such as Helm can write their file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Included {
    #[serde(default)]
    pub(super) role: Vec<RoleEntry>,
    #[serde(default)]
    pub(super) issuer: Vec<IssuerEntry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct KeyEntry {
    #[serde(deserialize_with = "fields::id")]
    pub(super) id: String,
    #[serde(deserialize_with = "fields::secret")]
    pub(super) secret: String,
    pub(super) rights: Option<Right>,
    pub(super) tables: Option<Vec<String>>,
    pub(super) read_units: Option<NonZeroU32>,
    pub(super) write_units: Option<NonZeroU32>,
    #[serde(default, deserialize_with = "fields::policies")]
    pub(super) policies: Option<Vec<String>>,
    #[serde(default, deserialize_with = "fields::tags")]
    pub(super) tags: BTreeMap<String, String>,
    #[serde(default, deserialize_with = "fields::expires")]
    pub(super) expires: Option<u64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RoleEntry {
    #[serde(deserialize_with = "fields::role_name")]
    pub(super) name: String,
    pub(super) rights: Option<Right>,
    pub(super) tables: Option<Vec<String>>,
    pub(super) read_units: Option<NonZeroU32>,
    pub(super) write_units: Option<NonZeroU32>,
    #[serde(default, deserialize_with = "fields::policies")]
    pub(super) policies: Option<Vec<String>>,
    #[serde(default, deserialize_with = "fields::tags")]
    pub(super) tags: BTreeMap<String, String>,
    #[serde(default, deserialize_with = "fields::tenant_tag")]
    pub(super) tenant_tag: Option<String>,
    pub(super) tenant_read_units: Option<NonZeroU32>,
    pub(super) tenant_write_units: Option<NonZeroU32>,
    pub(super) revoke_on_trust_change: Option<bool>,
    #[serde(deserialize_with = "fields::trust")]
    pub(super) trust: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct IssuerEntry {
    #[serde(deserialize_with = "fields::issuer_url")]
    pub(super) url: String,
    #[serde(default, deserialize_with = "fields::issuer_keys")]
    pub(super) keys: Option<String>,
    #[serde(default)]
    pub(super) use_azp: bool,
    #[serde(deserialize_with = "fields::audiences")]
    pub(super) audiences: Vec<String>,
}

impl File {
    pub(super) fn check(&self) -> Result<(), String> {
        for key in &self.key {
            let who = format!("the key `{}`", key.id);
            if key.rights == Some(Right::Operator) && key.tables.is_some() {
                return Err(format!(
                    "{who} has the right `operator`, which holds for all tables: leave out its \
                     tables, or choose `admin`"
                ));
            }
            check_rights(
                &who,
                key.rights,
                key.policies.is_some(),
                key.tables.is_some(),
            )?;
        }
        check_unique("keys have the id", self.key.iter().map(|it| &it.id))?;
        self.check_roles(&self.role, &self.issuer)
    }

    /// Checks its own roles and issuers, or those of the file that it includes.
    pub(super) fn check_roles(
        &self,
        roles: &[RoleEntry],
        issuers: &[IssuerEntry],
    ) -> Result<(), String> {
        if !roles.is_empty() && self.token_secret.is_empty() {
            let why =
                "roles need a `token_secret`: put one with a long random text into the first line";
            return Err(why.to_owned());
        }
        for role in roles {
            let who = format!("the role `{}`", role.name);
            if role.rights == Some(Right::Operator) {
                return Err(format!(
                    "{who} has the right `operator`, which only keys can have: choose `admin`"
                ));
            }
            check_rights(
                &who,
                role.rights,
                role.policies.is_some(),
                role.tables.is_some(),
            )?;
            let limits_tenants =
                role.tenant_read_units.is_some() || role.tenant_write_units.is_some();
            if limits_tenants && role.tenant_tag.is_none() {
                return Err(format!(
                    "{who} limits each tenant, but can't tell them apart: name their session tag \
                     in `tenant_tag`"
                ));
            }
        }
        check_unique("roles have the name", roles.iter().map(|it| &it.name))?;
        check_unique("issuers have the url", issuers.iter().map(|it| &it.url))
    }

    /// Adds the roles and issuers of another file. Of two with one name, it keeps its own, and fails.
    pub(super) fn include(&mut self, mut other: Included) -> Result<(), String> {
        let roles = self.role.iter().chain(&other.role).map(|it| &it.name);
        let issuers = self.issuer.iter().chain(&other.issuer).map(|it| &it.url);
        let checked = check_unique("roles have the name", roles)
            .and(check_unique("issuers have the url", issuers));
        (other.role).retain(|new| self.role.iter().all(|it| it.name != new.name));
        (other.issuer).retain(|new| self.issuer.iter().all(|it| it.url != new.url));
        self.role.extend(other.role);
        self.issuer.extend(other.issuer);
        checked
    }
}

fn check_rights(
    who: &str,
    rights: Option<Right>,
    has_policies: bool,
    has_tables: bool,
) -> Result<(), String> {
    match rights {
        None if !has_policies => Err(format!(
            "{who} allows nothing: give it `rights` or `policies`"
        )),
        None if has_tables => Err(format!(
            "{who} has `tables`, which limit only `rights`: add `rights`, or name the tables in its \
             policies"
        )),
        _ => Ok(()),
    }
}

fn check_unique<'a>(what: &str, mut names: impl Iterator<Item = &'a String>) -> Result<(), String> {
    let mut seen = HashSet::new();
    let twice = |name| Err(format!("two {what} `{name}`: remove or rename one of them"));
    names.find(|it| !seen.insert(*it)).map_or(Ok(()), twice)
}

/// Only a new text can be cut off, so only its order of fields matters.
pub(super) fn parse<T: DeserializeOwned>(text: &str, is_new: bool) -> Result<T, String> {
    let at = |offset: usize, why: &str| {
        let line = text.get(..offset).unwrap_or_default().matches('\n').count() + 1;
        format!("line {line}: {why}")
    };
    // The error's own text quotes the line, which may contain a secret.
    let located =
        |error: toml::de::Error| at(error.span().map_or(0, |it| it.start), error.message());
    let file = toml::from_str(text).map_err(located)?;
    if is_new {
        let table = DeTable::parse(text).map_err(located)?;
        order::check(table.get_ref()).map_err(|(offset, why)| at(offset, &why))?;
    }
    Ok(file)
}

/// The `old` text without the keys, roles and issuers that a `new` one with a mistake no longer lists.
/// `None` if that is no TOML, or has no entry. If it ends within an entry, those that may follow stay.
pub(super) fn without_unlisted(old: &str, new: &str) -> Option<String> {
    let (mut old, new): (toml::Table, toml::Table) = (old.parse().ok()?, new.parse().ok()?);
    let kinds = order::LAST_FIELDS.map(|(kind, last)| {
        let listed = new.get(kind).and_then(toml::Value::as_array);
        let listed = listed.map_or(&[][..], Vec::as_slice);
        let is_cut = listed.last().map(|it| it.get(last).is_none());
        (kind, listed, is_cut)
    });
    let is_any_cut = kinds.iter().filter_map(|it| it.2).max()?;
    for ((kind, listed, is_cut), name) in kinds.into_iter().zip(["id", "name", "url"]) {
        // A key with a new secret is another key.
        let identity = |it: &toml::Value| {
            [name, "secret"].map(|field| Some(it.get(field)?.as_str()?.to_owned()))
        };
        let listed: HashSet<_> = listed.iter().map(identity).collect();
        if let Some(entries) = old.get_mut(kind).and_then(toml::Value::as_array_mut) {
            let is_listed = |it: &toml::Value| listed.contains(&identity(it));
            let last = entries.iter().rposition(is_listed);
            let rest = entries.split_off(last.map_or(0, |it| it + 1));
            entries.retain(is_listed);
            if is_cut.unwrap_or(is_any_cut) {
                entries.extend(rest);
            }
        }
    }
    toml::to_string(&old).ok()
}
