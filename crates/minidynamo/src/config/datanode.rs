//! `minidynamo datanode`

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Common, address, log, timing, zookeeper};
use crate::duration;
use crate::size::Size;

#[derive(Debug, clap::Args)]
#[command(after_help = super::AFTER_HELP)]
pub struct Args {
    /// Section `[datanode]` of the file.
    #[command(flatten)]
    pub settings: Settings,
    /// Section `[raft]` of the file.
    #[command(flatten)]
    pub raft: timing::Raft,
    /// Section `[zookeeper]` of the file.
    #[command(flatten)]
    pub zookeeper: zookeeper::Settings,
    /// Section `[log]` of the file.
    #[command(flatten)]
    pub log: log::Settings,
    /// Accept a data directory that was copied here while its node was stopped, if the node has not
    /// run since. NEVER use this with a backup or a snapshot: the node would lack writes that it
    /// has confirmed, and the cluster could lose them
    #[arg(long)]
    pub moved_data_dir: bool,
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
    /// Data directory of this node. Created if missing
    #[arg(long, value_name = "DIR", env = "MINIDYNAMO_DATA_DIR", hide_env = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_dir: Option<PathBuf>,
    /// Address to listen on for gRPC. Port 0 selects a free port [default: 127.0.0.1:7500]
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
    /// Address of the admin HTTP server: /health/live, /health/ready, /metrics [default:
    /// 127.0.0.1:7580]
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
    /// Failure zone of this node, for example its rack
    #[arg(long, value_name = "LABEL", env = "MINIDYNAMO_ZONE", hide_env = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Minimum free disk space, for example 20GiB. Below it, puts are refused and deletes still
    /// work [default: a twentieth of the disk, at most 10GiB]
    #[arg(
        long,
        value_name = "SIZE",
        env = "MINIDYNAMO_MIN_FREE_SPACE",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_free_space: Option<Size>,
    /// Disk space for the changes that streams and global indexes need. Beyond it, the oldest are
    /// removed early [default: a quarter of the disk]
    #[arg(
        long,
        value_name = "SIZE",
        env = "MINIDYNAMO_CHANGE_LOG_SPACE",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change_log_space: Option<Size>,
    /// Session timeout: ZooKeeper considers this process dead after this silence [default: 6s]
    #[arg(long, value_name = "DURATION", env = "MINIDYNAMO_SESSION_TIMEOUT", hide_env = true,
        value_parser = duration::parse_positive)]
    #[serde(with = "duration::text", skip_serializing_if = "Option::is_none")]
    pub session_timeout: Option<Duration>,
}

impl Settings {
    /// The default settings.
    pub fn defaults() -> Self {
        Self {
            zookeeper: None,
            data_dir: None,
            listen: Some(super::defaults::DATANODE_LISTEN),
            advertise: None,
            admin_listen: Some(super::defaults::DATANODE_ADMIN_LISTEN),
            zone: None,
            min_free_space: None,
            change_log_space: None,
            session_timeout: Some(super::defaults::SESSION_TIMEOUT),
        }
    }
}
