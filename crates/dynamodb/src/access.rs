//! Access keys and roles: which clients may do what with which tables.
//!
//! One file lists the keys, the roles and the issuers of web tokens. It names further files, such
//! as policies. The caller reads them all into [`KeyFiles`], so this module does no I/O.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::num::NonZeroU32;

use model::CollectTree as _;
use policy::{Policies, Scope};
use serde::Deserialize;
use subtle::ConstantTimeEq as _;

use crate::{Error, Exception};

mod fields;
mod file;
#[cfg(test)]
mod file_tests;
mod load;
mod order;
mod principal;
#[cfg(test)]
mod tests;

pub(crate) use fields::is_safe_url;
use load::{OWN_PATH, Texts};
pub use principal::{Principal, Requester};

/// The text of the file of access keys, and of the files that it names.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct KeyFiles {
    /// The file of access keys.
    pub text: String,
    /// The text for each of the [named files](AccessKeys::named_files).
    pub files: BTreeMap<String, String>,
    /// Why files could not be read. The file of access keys has the empty path.
    pub unread: BTreeMap<String, String>,
}

/// The access keys, roles and issuers in a file.
#[derive(Clone, Default)]
pub struct AccessKeys {
    keys: Vec<AccessKey>,
    positions: HashMap<String, usize>,
    roles: BTreeMap<String, Role>,
    issuers: Vec<Issuer>,
    token_secrets: Vec<String>,
    scope: Scope,
    texts: Texts,
    mistakes: Vec<String>,
    warnings: Vec<String>,
}

/// An access key's id, secret, rights, policies and limits.
#[derive(Clone, Default, PartialEq)]
pub struct AccessKey {
    id: String,
    secret: String,
    rights: Option<Right>,
    /// Names of tables, in which `*` stands for any text. `None` allows every table.
    tables: Option<Vec<String>>,
    read_units: Option<NonZeroU32>,
    write_units: Option<NonZeroU32>,
    policy_files: Vec<String>,
    policies: Option<Policies>,
    tags: BTreeMap<String, String>,
    expires: Option<u64>,
    tenancy: Option<Tenancy>,
}

/// How a role tells its tenants apart, and the limits of each one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tenancy {
    /// The name of a session tag. Each of its values is a *tenant*.
    pub tag: String,
    /// The capacity units that each tenant may read in a second. `None`: any number.
    pub read_units: Option<NonZeroU32>,
    /// The same for writes.
    pub write_units: Option<NonZeroU32>,
}

/// Rights that a caller can get for a time, with a temporary key.
#[derive(Debug, Clone, PartialEq)]
pub struct Role {
    /// Its name in ARNs.
    pub name: String,
    /// Its rights, policies, tags and limits, with the id `role/NAME`. This key never signs.
    pub key: AccessKey,
    /// Who may assume it.
    pub trust: Policies,
    /// The text of the trust policy.
    pub trust_text: String,
    /// Whether any change of that text ends all its temporary keys, or only the untrusted ones.
    pub revoke_on_trust_change: bool,
}

/// An issuer of OpenID Connect tokens, such as a Kubernetes cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Issuer {
    /// The claim `iss` of its tokens.
    pub url: String,
    /// Its public keys.
    pub keys: IssuerKeys,
    /// A token must be for one of these.
    pub audiences: Vec<String>,
    /// Whether a token's claim `azp` replaces its `aud`, as at AWS.
    pub use_azp: bool,
}

/// Where the public keys of an issuer are, as a JSON Web Key Set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IssuerKeys {
    /// The issuer's discovery document has their address.
    Discovery,
    /// At this address.
    Url(String),
    /// In this text of a file.
    Text(String),
}

/// What an operation needs. Each right includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Right {
    /// Read items and descriptions of tables.
    Read,
    /// Write items.
    Write,
    /// Create, change and delete tables, and their tags.
    Admin,
    /// Manage the cluster: its status, nodes and replicas, exports and imports, and the backups of
    /// other clusters. It holds for all tables.
    Operator,
}

impl Right {
    /// All rights, the least first.
    pub const ALL: [Self; 4] = [Self::Read, Self::Write, Self::Admin, Self::Operator];

    /// Its name in the file of access keys.
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Admin => "admin",
            Self::Operator => "operator",
        }
    }
}

/// The file of access keys has mistakes. The text says where, and never contains a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.join("; "))]
pub struct InvalidAccessKeys(Vec<String>);

impl InvalidAccessKeys {
    /// Each mistake, with its cure.
    pub fn mistakes(&self) -> &[String] {
        &self.0
    }
}

impl KeyFiles {
    /// Collects the files that `text` names, or else its last good version in `old`. `open` gets each
    /// path as the file spells it.
    pub fn read(
        text: Result<String, String>,
        old: Option<&AccessKeys>,
        mut open: impl FnMut(&str) -> Result<String, String>,
    ) -> Self {
        let mut all = Self::default();
        match text {
            Ok(text) => all.text = text,
            Err(why) => drop(all.unread.insert(OWN_PATH.to_owned(), why)),
        }
        let mut collect = |path: &str, _| {
            if path != OWN_PATH && !all.files.contains_key(path) {
                match open(path) {
                    Ok(text) => all.files.insert(path.to_owned(), text),
                    Err(why) => all.unread.insert(path.to_owned(), why),
                };
            }
            all.get(path)
        };
        load::load(&mut collect, old);
        all
    }

    fn get(&self, path: &str) -> Result<String, String> {
        match (self.unread.get(path), self.files.get(path)) {
            (Some(why), _) => Err(why.clone()),
            _ if path == OWN_PATH => Ok(self.text.clone()),
            (_, text) => {
                (text.cloned()).ok_or_else(|| format!("the file {path} is missing: create it"))
            }
        }
    }

    /// Tells these files apart from those of other routers.
    pub fn checksum(&self) -> u32 {
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(self.text.as_bytes());
        // The text has their names.
        for text in self.files.values() {
            hasher.update(&(text.len() as u64).to_le_bytes());
            hasher.update(text.as_bytes());
        }
        hasher.finalize()
    }
}

impl fmt::Debug for KeyFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyFiles")
            .field("files", &self.files.keys())
            .finish_non_exhaustive()
    }
}

impl AccessKeys {
    /// Parses a file with one `[[key]]` for each access key, without the files that it names. Their
    /// policies are empty, so a server must use [`load`](Self::load).
    pub fn parse(text: &str) -> Result<Self, InvalidAccessKeys> {
        let mut open = |path: &str, purpose: load::Purpose| match path {
            OWN_PATH => Ok(text.to_owned()),
            _ => Ok(purpose.empty_text().to_owned()),
        };
        load::load(&mut open, None).flawless()
    }

    /// Parses a file of access keys together with the files that it names.
    pub fn load(files: &KeyFiles) -> Result<Self, InvalidAccessKeys> {
        load::load(&mut |path, _| files.get(path), None).flawless()
    }

    /// The next version. A file that can't be loaded keeps its last good text. The keys and roles whose
    /// files have none are left out.
    #[must_use]
    pub fn updated(&self, files: &KeyFiles) -> Self {
        load::load(&mut |path, _| files.get(path), Some(self))
    }

    /// Takes keys out, which also ends their temporary keys. The [next version](Self::updated) has
    /// them again.
    pub fn remove(&mut self, is_removed: impl Fn(&AccessKey) -> bool) -> Vec<AccessKey> {
        let removed = self.keys.extract_if(.., |it| is_removed(it)).collect();
        self.positions = self.keys.iter().map(|it| it.id.clone()).zip(0..).collect();
        removed
    }

    /// Why it is not what its files say. Only [`updated`](Self::updated) leaves any.
    pub fn mistakes(&self) -> &[String] {
        &self.mistakes
    }

    fn flawless(self) -> Result<Self, InvalidAccessKeys> {
        if self.mistakes.is_empty() {
            return Ok(self);
        }
        Err(InvalidAccessKeys(self.mistakes))
    }

    /// The paths of policies, of issuers' keys and of an included file, as the file spells them.
    pub fn named_files(&self) -> BTreeSet<&str> {
        let paths = self.texts.keys().map(|it| it.0.as_str());
        paths.filter(|it| *it != OWN_PATH).collect_tree()
    }

    /// The role with this name.
    pub fn role(&self, name: &str) -> Option<&Role> {
        self.roles.get(name)
    }

    /// All roles, in the order of their names.
    pub fn roles(&self) -> impl Iterator<Item = &Role> {
        self.roles.values()
    }

    /// All issuers, in the order of the file.
    pub fn issuers(&self) -> &[Issuer] {
        &self.issuers
    }

    /// The first one seals temporary keys, and each one opens them. They must not appear in logs or
    /// errors.
    pub fn token_secrets(&self) -> &[String] {
        &self.token_secrets
    }

    /// The account and the region in ARNs.
    pub fn scope(&self) -> &Scope {
        &self.scope
    }

    /// What the policies say that their authors may not mean.
    pub fn warnings(&self) -> Vec<String> {
        self.warnings.clone()
    }

    /// The access key with this id.
    pub fn get(&self, id: &str) -> Option<&AccessKey> {
        self.keys.get(*self.positions.get(id)?)
    }

    /// All keys, in the order of the file.
    pub fn iter(&self) -> impl Iterator<Item = &AccessKey> {
        self.keys.iter()
    }
}

impl fmt::Debug for AccessKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessKeys")
            .field("keys", &self.keys)
            .field("roles", &self.roles.keys())
            .finish_non_exhaustive()
    }
}

impl AccessKey {
    /// A key without a secret, which may do only what these policies allow.
    pub fn with_policies(id: &str, policies: Policies) -> Self {
        Self {
            id: id.to_owned(),
            policies: Some(policies),
            ..Self::default()
        }
    }

    /// Its name.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// The highest right that it has. `None`: only its policies allow anything.
    pub fn rights(&self) -> Option<Right> {
        self.rights
    }

    /// `None` if it names no policy.
    pub fn policies(&self) -> Option<&Policies> {
        self.policies.as_ref()
    }

    /// The paths of its policies, as the file spells them.
    pub fn policy_files(&self) -> &[String] {
        &self.policy_files
    }

    /// The values of `aws:PrincipalTag`.
    pub fn tags(&self) -> &BTreeMap<String, String> {
        &self.tags
    }

    /// When it stops working, in seconds since the Unix epoch. `None`: never.
    pub fn expires(&self) -> Option<u64> {
        self.expires
    }

    /// Whether it has stopped working at this time.
    pub fn has_expired(&self, now_seconds: u64) -> bool {
        self.expires.is_some_and(|end| end <= now_seconds)
    }

    /// The patterns of its tables. `None`: all tables.
    pub fn tables(&self) -> Option<&[String]> {
        self.tables.as_deref()
    }

    /// The capacity units that it may read, and write, in a second. `None`: any number.
    pub fn limits(&self) -> [Option<NonZeroU32>; 2] {
        [self.read_units, self.write_units]
    }

    /// Only the key of a role with `tenant_tag` has one.
    pub fn tenancy(&self) -> Option<&Tenancy> {
        self.tenancy.as_ref()
    }

    /// Whether the key has this right, for this table if the operation is about one. Policies do
    /// not count here.
    pub fn allows(&self, right: Right, table: Option<&str>) -> bool {
        let patterns = self.tables.as_ref();
        self.rights.is_some_and(|rights| rights >= right)
            && table.is_none_or(|table| {
                patterns.is_none_or(|patterns| patterns.iter().any(|p| matches(p, table)))
            })
    }

    /// The error for an operation, such as `PutItem`, that the key does not allow.
    pub fn denied(&self, operation: &str, table: Option<&str>) -> Error {
        let (id, table) = (&self.id, table.unwrap_or("*"));
        let message = format!(
            "User: {id} is not authorized to perform: dynamodb:{operation} on resource: {table}"
        );
        Error::new(Exception::AccessDenied, message)
    }

    /// Identifies it among the revoked keys: 32 hexadecimal digits from its id and its secret.
    pub fn fingerprint(&self) -> String {
        let text = format!("{}:{}", self.id, self.secret);
        let hash = ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
        let half = hash.as_ref().first_chunk().copied().unwrap_or_default();
        format!("{:032x}", u128::from_be_bytes(half))
    }

    /// It must not appear in logs or errors.
    pub fn secret(&self) -> &str {
        &self.secret
    }
}

impl fmt::Debug for AccessKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessKey")
            .field("id", &self.id)
            .finish_non_exhaustive()
    }
}

/// Compares two secrets. The time does not show where they differ.
pub fn is_same_secret(one: &str, other: &str) -> bool {
    one.as_bytes().ct_eq(other.as_bytes()).into()
}

/// Whether a pattern fits a name. Takes linear time: the first occurrence of each part between two
/// `*` is as good as any later one.
pub fn matches(pattern: &str, name: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else {
        return pattern == name;
    };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let between = name
        .strip_prefix(first)
        .and_then(|name| name.strip_suffix(last));
    between.is_some_and(|mut name| {
        let mut parts = middle.split('*');
        parts.all(|part| {
            name.split_once(part)
                .map(|(_, after)| name = after)
                .is_some()
        })
    })
}
