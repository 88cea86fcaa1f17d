//! The format of the file of access keys, and the rules between its fields.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::num::NonZeroU32;
use std::sync::Arc;

use policy::{Kind, Policies, Policy, Scope};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use toml::de::DeTable;

use super::{AccessKey, AccessKeys, Issuer, IssuerKeys, Right, Role, fields, order};
use crate::sts::KeySet;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    key: Vec<KeyEntry>,
    #[serde(default)]
    role: Vec<RoleEntry>,
    #[serde(default)]
    issuer: Vec<IssuerEntry>,
    #[serde(default, deserialize_with = "fields::token_secrets")]
    token_secret: Vec<String>,
    #[serde(default, deserialize_with = "fields::account")]
    account: Option<String>,
    #[serde(default, deserialize_with = "fields::region")]
    region: Option<String>,
    #[serde(default, deserialize_with = "fields::include")]
    include: Option<String>,
}

/// Further roles and issuers. They have no secrets, so a tool such as Helm can write their file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Included {
    #[serde(default)]
    role: Vec<RoleEntry>,
    #[serde(default)]
    issuer: Vec<IssuerEntry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyEntry {
    #[serde(deserialize_with = "fields::id")]
    id: String,
    #[serde(deserialize_with = "fields::secret")]
    secret: String,
    rights: Option<Right>,
    tables: Option<Vec<String>>,
    read_units: Option<NonZeroU32>,
    write_units: Option<NonZeroU32>,
    #[serde(default, deserialize_with = "fields::policies")]
    policies: Vec<String>,
    #[serde(default, deserialize_with = "fields::tags")]
    tags: BTreeMap<String, String>,
    #[serde(default, deserialize_with = "fields::expires")]
    expires: Option<u64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RoleEntry {
    #[serde(deserialize_with = "fields::role_name")]
    name: String,
    rights: Option<Right>,
    tables: Option<Vec<String>>,
    read_units: Option<NonZeroU32>,
    write_units: Option<NonZeroU32>,
    #[serde(default, deserialize_with = "fields::policies")]
    policies: Vec<String>,
    #[serde(default, deserialize_with = "fields::tags")]
    tags: BTreeMap<String, String>,
    #[serde(deserialize_with = "fields::trust")]
    trust: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct IssuerEntry {
    #[serde(deserialize_with = "fields::issuer_url")]
    url: String,
    #[serde(default, deserialize_with = "fields::issuer_keys")]
    keys: Option<String>,
    #[serde(deserialize_with = "fields::audiences")]
    audiences: Vec<String>,
}

/// What a named file counts as if the caller has not opened it.
#[derive(Clone, Copy)]
pub(super) enum Missing {
    IsEmpty,
    IsError,
}

pub(super) fn read(
    text: &str,
    files: &BTreeMap<String, String>,
    missing: Missing,
) -> Result<AccessKeys, String> {
    let mut file: File = parse(text)?;
    let mut loader = Loader {
        files,
        missing,
        scope: Scope {
            account: file.account,
            region: file.region,
        },
        named: BTreeSet::new(),
        parsed: BTreeMap::new(),
    };
    if let Some(path) = &file.include {
        let text = loader.text(path)?.unwrap_or_default();
        let included: Included = parse(text).map_err(|why| format!("{path}, {why}"))?;
        file.role.extend(included.role);
        file.issuer.extend(included.issuer);
    }
    if !file.role.is_empty() && file.token_secret.is_empty() {
        let why =
            "roles need a `token_secret`: put one with a long random text into the first line";
        return Err(why.to_owned());
    }
    let (mut keys, mut positions) = (Vec::new(), HashMap::new());
    for entry in file.key {
        let key = loader.key(entry)?;
        if positions.insert(key.id.clone(), keys.len()).is_some() {
            return Err(twice("keys have the id", &key.id));
        }
        keys.push(key);
    }
    let mut roles = BTreeMap::new();
    for entry in file.role {
        if let Some(other) = roles.insert(entry.name.clone(), loader.role(entry)?) {
            return Err(twice("roles have the name", &other.name));
        }
    }
    let mut issuers = Vec::<Issuer>::new();
    for entry in file.issuer {
        if issuers.iter().any(|other| other.url == entry.url) {
            return Err(twice("issuers have the url", &entry.url));
        }
        issuers.push(loader.issuer(entry)?);
    }
    let mut warnings = Vec::new();
    for policy in loader.parsed.values() {
        warnings.extend_from_slice(policy.warnings());
        warnings.extend(policy.warnings_in(&loader.scope));
    }
    Ok(AccessKeys {
        keys,
        positions,
        roles,
        issuers,
        token_secrets: file.token_secret,
        warnings,
        scope: loader.scope,
        named_files: loader.named,
    })
}

fn twice(what: &str, name: &str) -> String {
    format!("two {what} `{name}`: remove or rename one of them")
}

fn parse<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let at = |offset: usize, why: &str| {
        let line = text.get(..offset).unwrap_or_default().matches('\n').count() + 1;
        format!("line {line}: {why}")
    };
    // The error's own text quotes the line, which may contain a secret.
    let located =
        |error: toml::de::Error| at(error.span().map_or(0, |it| it.start), error.message());
    let file = toml::from_str(text).map_err(located)?;
    let table = DeTable::parse(text).map_err(located)?;
    order::check(table.get_ref()).map_err(|(offset, why)| at(offset, &why))?;
    Ok(file)
}

/// Joins the entries with the files that they name.
struct Loader<'a> {
    files: &'a BTreeMap<String, String>,
    missing: Missing,
    scope: Scope,
    named: BTreeSet<String>,
    /// By path, and by whether it is a trust policy. Many keys can share a policy.
    parsed: BTreeMap<(String, bool), Arc<Policy>>,
}

impl<'a> Loader<'a> {
    fn key(&mut self, entry: KeyEntry) -> Result<AccessKey, String> {
        let who = format!("the key `{}`", entry.id);
        if entry.rights == Some(Right::Operator) && entry.tables.is_some() {
            return Err(format!(
                "{who} has the right `operator`, which holds for all tables: leave out its tables, \
                 or choose `admin`"
            ));
        }
        let key = AccessKey {
            id: entry.id,
            secret: entry.secret,
            rights: entry.rights,
            tables: entry.tables,
            read_units: entry.read_units,
            write_units: entry.write_units,
            policy_files: entry.policies,
            policies: None,
            tags: entry.tags,
            expires: entry.expires,
        };
        self.with_policies(&who, key)
    }

    fn role(&mut self, entry: RoleEntry) -> Result<Role, String> {
        let who = format!("the role `{}`", entry.name);
        if entry.rights == Some(Right::Operator) {
            return Err(format!(
                "{who} has the right `operator`, which only keys can have: choose `admin`"
            ));
        }
        let key = AccessKey {
            id: format!("role/{}", entry.name),
            rights: entry.rights,
            tables: entry.tables,
            read_units: entry.read_units,
            write_units: entry.write_units,
            policy_files: entry.policies,
            tags: entry.tags,
            ..AccessKey::default()
        };
        let trust = std::slice::from_ref(&entry.trust);
        Ok(Role {
            name: entry.name,
            key: self.with_policies(&who, key)?,
            trust: self.policies(&who, trust, true)?,
            trust_text: self.text(&entry.trust)?.unwrap_or_default().to_owned(),
        })
    }

    fn issuer(&mut self, entry: IssuerEntry) -> Result<Issuer, String> {
        let keys = match entry.keys {
            None => IssuerKeys::Discovery,
            Some(url) if fields::is_url(&url) => IssuerKeys::Url(url),
            Some(path) => match self.text(&path)? {
                Some(text) if !KeySet::is_whole(text) => {
                    return Err(format!(
                        "{path} is no JSON Web Key Set, or a key lacks a part: save the issuer's \
                         document with the list \"keys\" there"
                    ));
                }
                text => IssuerKeys::Text(text.unwrap_or_default().to_owned()),
            },
        };
        Ok(Issuer {
            url: entry.url,
            keys,
            audiences: entry.audiences,
        })
    }

    fn with_policies(&mut self, who: &str, mut key: AccessKey) -> Result<AccessKey, String> {
        let has_policies = !key.policy_files.is_empty();
        if key.rights.is_none() && !has_policies {
            return Err(format!(
                "{who} allows nothing: give it `rights` or `policies`"
            ));
        }
        if key.rights.is_none() && key.tables.is_some() {
            return Err(format!(
                "{who} has `tables`, which limit only `rights`: add `rights`, or name the tables in \
                 its policies"
            ));
        }
        if has_policies {
            key.policies = Some(self.policies(who, &key.policy_files, false)?);
        }
        Ok(key)
    }

    fn policies(
        &mut self,
        who: &str,
        paths: &[String],
        is_trust: bool,
    ) -> Result<Policies, String> {
        let mut all = Vec::new();
        for path in paths {
            let Some(text) = self.text(path)? else {
                continue;
            };
            let name = (path.clone(), is_trust);
            if let Some(policy) = self.parsed.get(&name) {
                all.push(Arc::clone(policy));
                continue;
            }
            let kind = if is_trust {
                Kind::Trust
            } else {
                Kind::Identity
            };
            let policy = Arc::new(Policy::parse(path, text, kind).map_err(|it| it.to_string())?);
            self.parsed.insert(name, Arc::clone(&policy));
            all.push(policy);
        }
        Policies::new(all, &self.scope).map_err(|error| format!("{who}: {error}"))
    }

    /// `None` if the caller has not opened the file, and need not.
    fn text(&mut self, path: &str) -> Result<Option<&'a str>, String> {
        self.named.insert(path.to_owned());
        match (self.files.get(path), self.missing) {
            (None, Missing::IsError) => Err(format!("the file {path} is missing: create it")),
            (text, _) => Ok(text.map(String::as_str)),
        }
    }
}
