//! `minidynamo router`

use std::net::SocketAddr;
use std::time::Duration;

use ::router::{DEFAULT_REQUEST_MEMORY, Timing};
use serde::{Deserialize, Serialize};

use super::{Common, address, backup, dynamodb, log, security, zookeeper};
use crate::duration;
use crate::size::Size;

#[derive(Debug, clap::Args)]
#[command(after_help = super::AFTER_HELP)]
pub struct Args {
    /// Section `[router]` of the file.
    #[command(flatten)]
    pub settings: Settings,
    /// Section `[dynamodb]` of the file.
    #[command(flatten)]
    pub dynamodb: dynamodb::Settings,
    /// Section `[backup]` of the file.
    #[command(flatten)]
    pub backup: backup::Settings,
    /// Section `[security]` of the file.
    #[command(flatten)]
    pub security: security::Settings,
    /// Section `[zookeeper]` of the file.
    #[command(flatten)]
    pub zookeeper: zookeeper::Settings,
    /// Section `[log]` of the file.
    #[command(flatten)]
    pub log: log::Settings,
    /// The options of every role.
    #[command(flatten)]
    pub common: Common,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, clap::Args)]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// ZooKeeper connect string, like zk1:2181,zk2:2181/minidynamo
    #[arg(
        long,
        value_name = "HOSTS",
        env = "MINIDYNAMO_ZOOKEEPER",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zookeeper: Option<String>,
    /// Address to listen on for gRPC. Port 0 selects a free port [default: 127.0.0.1:7400]
    #[arg(long, value_name = "ADDR", env = "MINIDYNAMO_LISTEN", hide_env = true,
        value_parser = address::parse)]
    #[serde(
        deserialize_with = "address::deserialize",
        skip_serializing_if = "Option::is_none"
    )]
    pub listen: Option<SocketAddr>,
    /// HOST:PORT at which other processes reach this one [default: the address it listens on]
    #[arg(
        long,
        value_name = "ADDR",
        env = "MINIDYNAMO_ADVERTISE",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advertise: Option<String>,
    /// Address of the admin HTTP server: the console, /health/live, /health/ready, /metrics
    /// [default: 127.0.0.1:7480]
    #[arg(
        long,
        value_name = "ADDR",
        env = "MINIDYNAMO_ADMIN_LISTEN",
        hide_env = true,
        value_parser = address::parse
    )]
    #[serde(
        deserialize_with = "address::deserialize",
        skip_serializing_if = "Option::is_none"
    )]
    pub admin_listen: Option<SocketAddr>,
    /// Session timeout: ZooKeeper considers this process dead after this silence [default: 6s]
    #[arg(long, value_name = "DURATION", env = "MINIDYNAMO_SESSION_TIMEOUT", hide_env = true,
        value_parser = duration::parse_positive)]
    #[serde(with = "duration::text", skip_serializing_if = "Option::is_none")]
    pub session_timeout: Option<Duration>,
    /// Memory limit for requests and responses. Requests beyond it are refused [default: 256MiB]
    #[arg(
        long,
        value_name = "SIZE",
        env = "MINIDYNAMO_REQUEST_MEMORY",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_memory: Option<Size>,
    /// Replace the replicas of a data node that was away for this long [default: 10m]
    #[arg(long, value_name = "DURATION", env = "MINIDYNAMO_REPLACE_AFTER", hide_env = true,
        value_parser = duration::parse_positive)]
    #[serde(with = "duration::text", skip_serializing_if = "Option::is_none")]
    pub replace_after: Option<Duration>,
}

impl Settings {
    /// The default settings.
    pub fn defaults() -> Self {
        Self {
            zookeeper: None,
            listen: Some(super::defaults::ROUTER_LISTEN),
            advertise: None,
            admin_listen: Some(super::defaults::ROUTER_ADMIN_LISTEN),
            session_timeout: Some(super::defaults::SESSION_TIMEOUT),
            request_memory: Some(Size(DEFAULT_REQUEST_MEMORY as u64)),
            replace_after: Some(Timing::default().replace_after),
        }
    }
}
