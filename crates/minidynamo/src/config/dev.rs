//! `minidynamo dev`

use std::net::SocketAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::{Common, address, backup, dynamodb, log, security, timing, zookeeper};
use crate::number;
use crate::size::Size;

#[derive(Debug, clap::Args)]
#[command(after_help = super::AFTER_HELP)]
pub struct Args {
    /// Section `[dev]` of the file.
    #[command(flatten)]
    pub settings: Settings,
    /// Section `[dynamodb]` of the file.
    #[command(flatten)]
    pub dynamodb: dynamodb::Settings,
    /// Section `[backup]` of the file.
    #[command(flatten)]
    pub backup: backup::Settings,
    /// Section `[raft]` of the file.
    #[command(flatten)]
    pub raft: timing::Raft,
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

/// Settings of a cluster in one process.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, clap::Args)]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// Port for DynamoDB's protocol. The other ports then take free ones, so that several clusters
    /// run side by side [default: 8000]
    #[arg(long, value_name = "PORT", env = "MINIDYNAMO_PORT", hide_env = true,
        value_parser = number::within::<u16>(0..=u16::MAX.into()))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// Number of data nodes: 1, or 3 and more. With 1, tables can have 1 replica [default: 3]
    #[arg(long, value_name = "N", env = "MINIDYNAMO_NODES", hide_env = true,
        value_parser = number::within::<u32>(1..=99))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes: Option<u32>,
    /// Number of routers. All but the first use free ports [default: 1]
    #[arg(long, value_name = "N", env = "MINIDYNAMO_ROUTERS", hide_env = true,
        value_parser = number::within::<u32>(1..=99))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub routers: Option<u32>,
    /// Memory for cached items and blocks of each data node [default: by its share of the machine]
    #[arg(
        long,
        value_name = "SIZE",
        env = "MINIDYNAMO_CACHE_MEMORY",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cache_memory: Option<Size>,
    /// Number of workers of each data node, each with an applier [default: by its share of the machine]
    #[arg(long, value_name = "N", env = "MINIDYNAMO_WORKERS", hide_env = true,
        value_parser = number::any::<u32>)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workers: Option<u32>,
    /// Directory for all data. Created if missing [default: a temporary one, removed at the end]
    #[arg(long, value_name = "DIR", env = "MINIDYNAMO_DATA_DIR", hide_env = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_dir: Option<PathBuf>,
    /// File or folder to import at the start, unless the database has tables. May be repeated
    #[arg(long, value_name = "PATH", env = "MINIDYNAMO_SEED", hide_env = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seed: Option<Vec<PathBuf>>,
    /// ZooKeeper connect string [default: an embedded store instead]
    #[arg(
        long,
        value_name = "HOSTS",
        env = "MINIDYNAMO_ZOOKEEPER",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zookeeper: Option<String>,
    /// Address of the first router for gRPC, which the command line uses. Port 0 selects a free port [default: 127.0.0.1:7400]
    #[arg(long, value_name = "ADDR", env = "MINIDYNAMO_LISTEN", hide_env = true,
        value_parser = address::parse)]
    #[serde(
        deserialize_with = "address::deserialize",
        skip_serializing_if = "Option::is_none"
    )]
    pub listen: Option<SocketAddr>,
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
}

impl Settings {
    /// The default settings.
    pub fn defaults() -> Self {
        Self {
            port: None,
            nodes: Some(3),
            routers: Some(1),
            cache_memory: None,
            workers: None,
            data_dir: None,
            seed: None,
            zookeeper: None,
            listen: Some(super::defaults::ROUTER_LISTEN),
            admin_listen: Some(super::defaults::ROUTER_ADMIN_LISTEN),
        }
    }
}
