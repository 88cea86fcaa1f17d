//! Joins the file of access keys with the files that it names.
//!
//! A mistake in one file must not keep a right that another file takes away. So each file stands
//! alone: if it can't be loaded, its last good version counts. Without one, the keys, roles and
//! issuers that need it are left out, because it may hold a Deny.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use policy::{Kind, Policies, Policy, Scope};

use super::file::{self, File, Included, IssuerEntry, KeyEntry, RoleEntry};
use super::{AccessKey, AccessKeys, Issuer, IssuerKeys, Role, Tenancy, fields};
use crate::sts::KeySet;

/// The path that stands for the file of access keys itself. No other file can have it.
pub(super) const OWN_PATH: &str = "";

/// What a file is read as.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Purpose {
    Entries,
    Policy,
    Trust,
    PublicKeys,
}

impl Purpose {
    /// A valid file without content.
    pub(super) fn empty_text(self) -> &'static str {
        match self {
            Self::Entries => "",
            Self::Policy | Self::Trust => r#"{"Statement": []}"#,
            Self::PublicKeys => r#"{"keys": []}"#,
        }
    }
}

/// The text of each file in use, by its path.
pub(super) type Texts = BTreeMap<(String, Purpose), String>;
type Open<'a> = &'a mut dyn FnMut(&str, Purpose) -> Result<String, String>;

/// Without a good version of the file of access keys, the result has only the mistake.
pub(super) fn load(open: Open<'_>, old: Option<&AccessKeys>) -> AccessKeys {
    let mut loader = Loader {
        open,
        old: old.map(|it| &it.texts),
        parsed: BTreeMap::new(),
        refused: BTreeSet::new(),
        keys: AccessKeys::default(),
    };
    let own = loader.file(OWN_PATH, Purpose::Entries, &|text, is_new| {
        file::parse(text, is_new).and_then(|file: File| file.check().map(|()| file))
    });
    if let Some(file) = own {
        loader.add(file);
    }
    // Without an old version, a mistake refuses the whole file.
    if let Some(first) = loader.refused.first().filter(|_| old.is_some()) {
        let others = match loader.refused.len() - 1 {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let refusal = format!("it refuses {first}{others}, whose policies it can't load");
        loader.keys.mistakes.push(refusal);
    }
    loader.keys
}

struct Loader<'a> {
    open: Open<'a>,
    old: Option<&'a Texts>,
    /// Many keys can share a policy.
    parsed: BTreeMap<(String, Purpose), Option<Arc<Policy>>>,
    refused: BTreeSet<String>,
    keys: AccessKeys,
}

impl Loader<'_> {
    fn add(&mut self, mut file: File) {
        self.keys.scope = Scope {
            account: file.account.take(),
            region: file.region.take(),
        };
        if let Some(path) = file.include.take() {
            let included = self.file(&path, Purpose::Entries, &|text, is_new| {
                let it: Included =
                    file::parse(text, is_new).map_err(|why| format!("{path}, {why}"))?;
                file.check_roles(&it.role, &it.issuer).map(|()| it)
            });
            let twice = included.and_then(|it| file.include(it).err());
            self.keys.mistakes.extend(twice);
        }
        self.keys.token_secrets = file.token_secret;
        for entry in file.key {
            if let Some(key) = self.key(entry) {
                let position = self.keys.keys.len();
                self.keys.positions.insert(key.id.clone(), position);
                self.keys.keys.push(key);
            }
        }
        for entry in file.role {
            if let Some(role) = self.role(entry) {
                self.keys.roles.insert(role.name.clone(), role);
            }
        }
        for entry in file.issuer {
            let issuer = self.issuer(entry);
            self.keys.issuers.extend(issuer);
        }
        for policy in self.parsed.values().flatten() {
            self.keys.warnings.extend(policy.warnings(&self.keys.scope));
        }
    }

    fn key(&mut self, entry: KeyEntry) -> Option<AccessKey> {
        let who = format!("the key `{}`", entry.id);
        let key = AccessKey {
            id: entry.id,
            secret: entry.secret,
            rights: entry.rights,
            tables: entry.tables,
            read_units: entry.read_units,
            write_units: entry.write_units,
            policy_files: entry.policies.unwrap_or_default(),
            policies: None,
            tags: entry.tags,
            expires: entry.expires,
            tenancy: None,
        };
        self.with_policies(&who, key)
    }

    fn role(&mut self, entry: RoleEntry) -> Option<Role> {
        let who = format!("the role `{}`", entry.name);
        let tenancy = entry.tenant_tag.map(|tag| Tenancy {
            tag,
            read_units: entry.tenant_read_units,
            write_units: entry.tenant_write_units,
        });
        let key = AccessKey {
            id: format!("role/{}", entry.name),
            rights: entry.rights,
            tables: entry.tables,
            read_units: entry.read_units,
            write_units: entry.write_units,
            policy_files: entry.policies.unwrap_or_default(),
            tags: entry.tags,
            tenancy,
            ..AccessKey::default()
        };
        let key = self.with_policies(&who, key);
        let trust = self.policies(&who, std::slice::from_ref(&entry.trust), Purpose::Trust);
        Some(Role {
            name: entry.name,
            key: key?,
            trust: trust?,
            revoke_on_trust_change: entry.revoke_on_trust_change.unwrap_or(true),
            trust_text: self.keys.texts.get(&(entry.trust, Purpose::Trust))?.clone(),
        })
    }

    fn issuer(&mut self, entry: IssuerEntry) -> Option<Issuer> {
        let keys = match entry.keys {
            None => IssuerKeys::Discovery,
            Some(url) if fields::is_url(&url) => IssuerKeys::Url(url),
            Some(path) => self.file(&path, Purpose::PublicKeys, &|text, _| {
                if KeySet::is_whole(text) {
                    return Ok(IssuerKeys::Text(text.to_owned()));
                }
                Err(format!(
                    "{path} is no JSON Web Key Set, or a key lacks a part: save the issuer's \
                     document with the list \"keys\" there"
                ))
            })?,
        };
        Some(Issuer {
            url: entry.url,
            use_azp: entry.use_azp,
            keys,
            audiences: entry.audiences,
        })
    }

    fn with_policies(&mut self, who: &str, mut key: AccessKey) -> Option<AccessKey> {
        if key.rights.is_none() || !key.policy_files.is_empty() {
            let policies = self.policies(who, &key.policy_files, Purpose::Policy)?;
            let warning = policies.scans_past_a_deny(key.rights.is_some());
            let warnings = &mut self.keys.warnings;
            warnings.extend(warning.filter(|it| !warnings.contains(it)));
            key.policies = Some(policies);
        }
        Some(key)
    }

    fn policies(&mut self, who: &str, paths: &[String], purpose: Purpose) -> Option<Policies> {
        let all = paths.iter().filter_map(|it| self.policy(who, it, purpose));
        let all: Vec<_> = all.collect();
        let is_whole = all.len() == paths.len() || mutant!(KeyWorksWithoutItsPolicy);
        match Policies::new(all, &self.keys.scope) {
            Ok(policies) if is_whole => return Some(policies),
            Ok(_) => {}
            Err(error) => self.keys.mistakes.push(format!("{who}: {error}")),
        }
        self.refused.insert(who.to_owned());
        None
    }

    fn policy(&mut self, who: &str, path: &str, purpose: Purpose) -> Option<Arc<Policy>> {
        let name = (path.to_owned(), purpose);
        if let Some(known) = self.parsed.get(&name) {
            return known.clone();
        }
        let kind = match purpose {
            Purpose::Trust => Kind::Trust,
            _ => Kind::Identity,
        };
        let scope = self.keys.scope.clone();
        let policy = self.file(path, purpose, &|text, _| {
            let policy = Arc::new(Policy::parse(path, text, kind).map_err(|it| it.to_string())?);
            let alone = Policies::new(vec![Arc::clone(&policy)], &scope);
            alone.map_err(|it| format!("{who}: {it}"))?;
            policy.check_leaks(&scope).map_err(|it| it.to_string())?;
            Ok(policy)
        });
        self.parsed.insert(name, policy.clone());
        policy
    }

    /// The file, or else its last good version. `parse` also learns whether the text is new.
    fn file<T>(
        &mut self,
        path: &str,
        purpose: Purpose,
        parse: &dyn Fn(&str, bool) -> Result<T, String>,
    ) -> Option<T> {
        let (name, new) = ((path.to_owned(), purpose), (self.open)(path, purpose));
        let (value, text) = match new.clone().and_then(|it| Ok((parse(&it, true)?, it))) {
            Ok(loaded) => loaded,
            Err(mistake) => {
                self.keys.mistakes.push(mistake);
                let old = self.old?.get(&name)?;
                let removes = purpose == Purpose::Entries && !mutant!(MistakeKeepsRevokedKey);
                let new = new.ok().filter(|_| removes);
                let fewer = new.and_then(|new| file::without_unlisted(old, &new));
                let text = fewer.unwrap_or_else(|| old.clone());
                (parse(&text, false).ok()?, text)
            }
        };
        self.keys.texts.insert(name, text);
        Some(value)
    }
}
