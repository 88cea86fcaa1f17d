//! `minidynamo datanode`

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use ::datanode::Tuning;
use serde::{Deserialize, Serialize};

use super::machine::Machine;
use super::{Common, address, log, security, timing, zookeeper};
use crate::failure::Failure;
use crate::size::Size;
use crate::{duration, number};

/// Room for a few of the largest log entries.
const LEAST_BACKLOG_MEMORY: Size = Size(16 << 20);

#[derive(Debug, clap::Args)]
#[command(after_help = super::AFTER_HELP)]
pub struct Args {
    /// Section `[datanode]` of the file.
    #[command(flatten)]
    pub settings: Settings,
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
    /// With --certs: also use and accept plaintext, while a running cluster turns TLS on. In the
    /// file it is under `[dynamodb]`
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true",
        env = "MINIDYNAMO_INSECURE_LISTEN", hide_env = true)]
    pub insecure_listen: Option<bool>,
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
    /// Memory for cached items and blocks [default: 40MiB, and an eighth of the machine's memory
    /// above 1GiB]
    #[arg(
        long,
        value_name = "SIZE",
        env = "MINIDYNAMO_CACHE_MEMORY",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cache_memory: Option<Size>,
    /// Number of workers, each with an applier [default: one for four cores, at most 8]
    #[arg(long, value_name = "N", env = "MINIDYNAMO_WORKERS", hide_env = true,
        value_parser = number::any::<u32>)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workers: Option<u32>,
    /// Memory for writes that wait for the disk. Beyond it, writes are refused [default: 128MiB]
    #[arg(
        long,
        value_name = "SIZE",
        env = "MINIDYNAMO_BACKLOG_MEMORY",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backlog_memory: Option<Size>,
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
            cache_memory: None,
            workers: None,
            backlog_memory: Some(Size(Tuning::default().max_backlog_bytes as u64)),
            session_timeout: Some(super::defaults::SESSION_TIMEOUT),
        }
    }

    /// The timing of `raft` with the limits of these settings.
    pub fn tuning(&self, raft: &timing::Raft) -> Result<Tuning, Failure> {
        let mut tuning = raft.tuning()?;
        tuning.workers = Machine::this().workers(self.workers)?;
        if let Some(Size(bytes)) = self.change_log_space {
            tuning.change_log_bytes = bytes;
        }
        if let Some(size) = self.backlog_memory {
            if size.0 < LEAST_BACKLOG_MEMORY.0 {
                return Err(Failure::usage(format!(
                    "--backlog-memory {size} has no room for the largest writes: give at least \
                     {LEAST_BACKLOG_MEMORY}"
                )));
            }
            tuning.max_backlog_bytes = usize::try_from(size.0).unwrap_or(usize::MAX);
        }
        Ok(tuning)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limits_of_the_settings_reach_the_node() {
        let raft = timing::Raft::defaults();
        let mut settings = Settings {
            change_log_space: Some(Size(1 << 30)),
            backlog_memory: Some(Size(32 << 20)),
            ..Settings::defaults()
        };
        let tuning = settings.tuning(&raft).unwrap();
        assert_eq!(tuning.change_log_bytes, 1 << 30);
        assert_eq!(tuning.max_backlog_bytes, 32 << 20);
        settings.backlog_memory = Some(Size(1 << 20));
        assert_eq!(settings.tuning(&raft).unwrap_err().exit, 2);
    }
}
