//! Access keys: which clients may do what with which tables.

use std::collections::HashMap;
use std::fmt;
use std::num::NonZeroU32;

use serde::{Deserialize, Deserializer, de};
use subtle::ConstantTimeEq as _;

use crate::{Error, Exception};

#[cfg(test)]
mod tests;

/// The access keys in a file.
#[derive(Debug)]
pub struct AccessKeys {
    keys: Vec<AccessKey>,
    positions: HashMap<String, usize>,
}

/// An access key's id, secret, rights and limits.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccessKey {
    #[serde(deserialize_with = "id")]
    id: String,
    #[serde(deserialize_with = "secret")]
    secret: String,
    rights: Right,
    /// Names of tables, in which `*` stands for any text. `None` allows every table.
    tables: Option<Vec<String>>,
    read_units: Option<NonZeroU32>,
    write_units: Option<NonZeroU32>,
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

/// The file of access keys has a mistake. The text says where, and never contains a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidAccessKeys(String);

impl AccessKeys {
    /// Parses a file with one `[[key]]` for each access key.
    pub fn parse(text: &str) -> Result<Self, InvalidAccessKeys> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct File {
            key: Vec<AccessKey>,
        }
        let file: File = toml::from_str(text).map_err(|error| {
            // The error's own text quotes the line, which may contain a secret.
            let before = error.span().and_then(|span| text.get(..span.start));
            let line = before.unwrap_or_default().matches('\n').count() + 1;
            InvalidAccessKeys(format!("line {line}: {}", error.message()))
        })?;
        let mut positions = HashMap::new();
        for (position, key) in file.key.iter().enumerate() {
            if key.rights == Right::Operator && key.tables.is_some() {
                return Err(InvalidAccessKeys(format!(
                    "the key `{}` has the right `operator`, which holds for all tables: leave out \
                     its tables, or choose `admin`",
                    key.id
                )));
            }
            if positions.insert(key.id.clone(), position).is_some() {
                let id = &key.id;
                return Err(InvalidAccessKeys(format!(
                    "two keys have the id `{id}`: remove or rename one of them"
                )));
            }
        }
        let keys = file.key;
        Ok(Self { keys, positions })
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

impl AccessKey {
    /// Its name.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// The highest right that it has.
    pub fn rights(&self) -> Right {
        self.rights
    }

    /// The patterns of its tables. `None`: all tables.
    pub fn tables(&self) -> Option<&[String]> {
        self.tables.as_deref()
    }

    /// The capacity units that it may read, and write, in a second. `None`: any number.
    pub fn limits(&self) -> [Option<NonZeroU32>; 2] {
        [self.read_units, self.write_units]
    }

    /// Whether the key has this right, for this table if the operation is about one.
    pub fn allows(&self, right: Right, table: Option<&str>) -> bool {
        let patterns = self.tables.as_ref();
        self.rights >= right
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

fn id<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let id = String::deserialize(deserializer)?;
    // Signatures separate the id from what follows by `/`, `,` or a blank.
    if id.is_empty()
        || !id
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b))
    {
        return Err(de::Error::custom(
            "`id` must consist of letters, digits, `-`, `_` and `.`",
        ));
    }
    Ok(id)
}

/// Serde's own error for a wrong type would show the secret.
fn secret<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    match toml::Value::deserialize(deserializer)? {
        toml::Value::String(secret) if !secret.is_empty() => Ok(secret),
        _ => Err(de::Error::custom(
            "`secret` must be a text in quotes that is not empty",
        )),
    }
}
