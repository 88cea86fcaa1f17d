//! DynamoDB's protocol: where a router listens for it, and who may use it.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use model::limits::{MAX_SHARDS, REPLICAS};
use router::{AccessKeys, DynamoDb, Sources};
use serde::{Deserialize, Serialize};

use super::address;
use super::defaults::DYNAMODB_LISTEN;
use super::findings::Findings;
use crate::failure::Failure;
use crate::{duration, folder, number};

/// Half of the time for which a stream keeps its records.
const MAX_SHARD_AGE_SECONDS: u64 = 12 * 3600;
/// As at AWS. Consumers that are written for it miss records if shards never close.
const SHARD_AGE: Duration = Duration::from_hours(4);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, clap::Args)]
#[group(id = "dynamodb_settings")]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// Address to listen on for DynamoDB's protocol, or `off` [default: 127.0.0.1:8000 if free, for
    /// `server` port 8000 of --address]
    #[arg(
        id = "dynamodb_listen",
        long = "dynamodb-listen",
        value_name = "ADDR",
        env = "MINIDYNAMO_DYNAMODB_LISTEN",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub listen: Option<Listen>,
    /// File with the access keys, which DynamoDB's protocol, gRPC and the console then demand
    /// [default: keys.toml of --certs; without that, any key is accepted]
    #[arg(
        long,
        value_name = "FILE",
        env = "MINIDYNAMO_ACCESS_KEYS",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access_keys: Option<PathBuf>,
    /// Let other machines connect without TLS, and under any host name. gRPC then needs no access
    /// key. With --certs: also accept plaintext, while a running cluster turns security on
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        default_missing_value = "true",
        env = "MINIDYNAMO_INSECURE_LISTEN",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub insecure_listen: Option<bool>,
    /// Shards of tables that DynamoDB's protocol creates [default: 4 for each data node, at most 64]
    #[arg(long, value_name = "N", env = "MINIDYNAMO_DEFAULT_SHARDS", hide_env = true,
        value_parser = number::any::<u32>)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_shards: Option<u32>,
    /// Replicas of tables that DynamoDB's protocol creates: 3 or 5 [default: 3]
    #[arg(long, value_name = "N", env = "MINIDYNAMO_DEFAULT_REPLICAS", hide_env = true,
        value_parser = number::any::<u32>)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_replicas: Option<u32>,
    /// A read of a global index waits up to a second for the writes that this router has
    /// acknowledged [default: false, for `dev` true]
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        default_missing_value = "true",
        env = "MINIDYNAMO_FRESH_INDEX_READS",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fresh_index_reads: Option<bool>,
    /// Accept global tables with eventual consistency, and run them as strong ones: a region that is
    /// cut off takes no writes
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        default_missing_value = "true",
        env = "MINIDYNAMO_EVENTUAL_AS_STRONG",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub eventual_as_strong: Option<bool>,
    /// Declare that you have encrypted all disks, so that tables may report encryption
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    #[arg(env = "MINIDYNAMO_ENCRYPTED_DISKS", hide_env = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encrypted_disks: Option<bool>,
    /// Close the shards of new streams at this age: 1s to 12h. 0 is never [default: 4h, as at AWS]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    #[arg(env = "MINIDYNAMO_STREAM_SHARD_AGE", hide_env = true)]
    #[serde(serialize_with = "duration::text::serialize")]
    #[serde(deserialize_with = "duration::text::deserialize_any")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stream_shard_age: Option<Duration>,
}

/// Checks `--stream-shard-age`, or returns its default.
pub(crate) fn stream_shard_age(given: Option<Duration>) -> Result<Duration, Failure> {
    let age = given.unwrap_or(SHARD_AGE);
    if age.subsec_nanos() != 0 || age.as_secs() > MAX_SHARD_AGE_SECONDS {
        return Err(Failure::usage(
            "--stream-shard-age must be whole seconds from 1s to 12h, or 0 for never",
        ));
    }
    Ok(age)
}

/// An address, or `off`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Listen {
    /// Does not listen.
    Off,
    /// Listens on this address.
    At(SocketAddr),
}

impl FromStr for Listen {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "off" => Ok(Self::Off),
            text => address::parse(text).map(Self::At),
        }
    }
}

impl fmt::Display for Listen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Off => f.write_str("off"),
            Self::At(address) => address.fmt(f),
        }
    }
}

impl TryFrom<String> for Listen {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Listen> for String {
    fn from(listen: Listen) -> Self {
        listen.to_string()
    }
}

impl Settings {
    /// The options for a router that listens for gRPC on `grpc`. `None`: it does not speak
    /// DynamoDB's protocol.
    pub fn options(&self, grpc: SocketAddr, findings: &mut Findings) -> Option<DynamoDb> {
        let path = self.access_keys.as_deref();
        let access_keys = path.and_then(|it| folder::load_keys(it, AccessKeys::load, findings));
        if (self.default_shards).is_some_and(|shards| !(1..=MAX_SHARDS).contains(&shards)) {
            findings.refuse(format!("--default-shards must be from 1 to {MAX_SHARDS}"));
        }
        if (self.default_replicas).is_some_and(|replicas| !REPLICAS.contains(&replicas)) {
            findings.refuse("--default-replicas must be 3 or 5");
        }
        let (listen, optional) = match self.listen {
            Some(Listen::Off) => return None,
            Some(Listen::At(address)) => (address, false),
            None => (DYNAMODB_LISTEN, true),
        };
        if listen == grpc && !optional && listen.port() != 0 {
            findings.refuse(format!(
                "gRPC and DynamoDB's protocol can't share {listen}: choose another --listen, which is \
                 for gRPC"
            ));
        }
        Some(DynamoDb {
            optional,
            access_keys: access_keys.map(Arc::new),
            default_shards: self.default_shards,
            default_replicas: self.default_replicas,
            eventual_as_strong: self.eventual_as_strong.unwrap_or(false),
            encrypted_disks: self.encrypted_disks.unwrap_or(false),
            sources: Sources {
                any_host: self.insecure_listen.unwrap_or(false),
                pages: Vec::new(),
            },
            ..DynamoDb::new(listen)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_age_has_whole_seconds_up_to_12_hours() {
        assert_eq!(stream_shard_age(None).ok(), Some(Duration::from_hours(4)));
        for (text, seconds) in [
            ("0", Some(0)),
            ("1s", Some(1)),
            ("12h", Some(43_200)),
            ("43201s", None),
            ("1500ms", None),
        ] {
            let file: Settings = toml::from_str(&format!("stream_shard_age = '{text}'")).unwrap();
            let age = stream_shard_age(file.stream_shard_age);
            assert_eq!(age.ok(), seconds.map(Duration::from_secs), "{text}");
        }
    }

    #[test]
    fn the_two_protocols_need_two_ports() {
        let settings = Settings {
            listen: Some(Listen::At(DYNAMODB_LISTEN)),
            ..Settings::default()
        };
        let mut findings = Findings::default();
        settings.options(DYNAMODB_LISTEN, &mut findings);
        assert_eq!(findings.check().unwrap_err().exit, 2);
    }

    #[test]
    fn an_address_or_off_is_accepted() {
        for text in ["off", "127.0.0.1:0"] {
            assert_eq!(text.parse::<Listen>().unwrap().to_string(), text);
        }
        assert!("on".parse::<Listen>().is_err());
    }
}
