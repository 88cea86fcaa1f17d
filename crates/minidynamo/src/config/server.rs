//! `minidynamo server`

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::defaults::{DATANODE_LISTEN, DYNAMODB_LISTEN, ROUTER_LISTEN};
use super::{
    Common, address, backup, datanode, dynamodb, log, router, security, timing, zookeeper,
};
use crate::failure::Failure;
use crate::size::Size;
use crate::{duration, number};

#[derive(Debug, clap::Args)]
#[command(after_help = super::AFTER_HELP)]
pub struct Args {
    /// Section `[server]` of the file.
    #[command(flatten)]
    pub settings: Settings,
    /// Section `[security]` of the file.
    #[command(flatten)]
    pub security: security::Settings,
    /// Section `[dynamodb]` of the file.
    #[command(flatten)]
    pub dynamodb: dynamodb::Settings,
    /// Section `[backup]` of the file.
    #[command(flatten)]
    pub backup: backup::Settings,
    /// Section `[raft]` of the file.
    #[command(flatten)]
    pub raft: timing::Raft,
    /// Section `[zookeeper]` of the file.
    #[command(flatten)]
    pub zookeeper: zookeeper::Settings,
    /// Section `[log]` of the file.
    #[command(flatten)]
    pub log: log::Settings,
    /// Accept a data directory that was copied here while its server was stopped. NEVER use this
    /// with a backup or a snapshot: the cluster could lose confirmed writes
    #[arg(long)]
    pub moved_data_dir: bool,
    /// The options of every role.
    #[command(flatten)]
    pub common: Common,
}

/// Settings of a data node and a router in one process.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, clap::Args)]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// This machine's IP address or name, without a port [default: 127.0.0.1]
    #[arg(long, value_name = "HOST", env = "MINIDYNAMO_ADDRESS", hide_env = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// ZooKeeper connect string, like zk1:2281,zk2:2281/minidynamo
    #[arg(
        long,
        value_name = "HOSTS",
        env = "MINIDYNAMO_ZOOKEEPER",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zookeeper: Option<String>,
    /// Data directory. Created if missing
    #[arg(long, value_name = "DIR", env = "MINIDYNAMO_DATA_DIR", hide_env = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_dir: Option<PathBuf>,
    /// Name or IP address at which other machines reach this one [default: the IP of --address]
    #[arg(
        long,
        value_name = "HOST",
        env = "MINIDYNAMO_ADVERTISE",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advertise: Option<String>,
    /// Port for gRPC, which the command line uses [default: 7400]
    #[arg(long, value_name = "PORT", env = "MINIDYNAMO_GRPC_PORT", hide_env = true,
        value_parser = number::within::<u16>(0..=u16::MAX.into()))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grpc_port: Option<u16>,
    /// Port of the data node, for the other servers [default: 7500]
    #[arg(long, value_name = "PORT", env = "MINIDYNAMO_DATANODE_PORT", hide_env = true,
        value_parser = number::within::<u16>(0..=u16::MAX.into()))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub datanode_port: Option<u16>,
    /// Address of the admin HTTP server: the console, /health/live, /health/ready, /metrics
    /// [default: 127.0.0.1:7480]
    #[arg(long, value_name = "ADDR", env = "MINIDYNAMO_ADMIN_LISTEN", hide_env = true,
        value_parser = address::parse)]
    #[serde(
        deserialize_with = "address::deserialize",
        skip_serializing_if = "Option::is_none"
    )]
    pub admin_listen: Option<SocketAddr>,
    /// Failure zone of this machine, for example its rack
    #[arg(long, value_name = "LABEL", env = "MINIDYNAMO_ZONE", hide_env = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Free disk space below which puts are refused [default: a twentieth of the disk, at most 10GiB]
    #[arg(
        long,
        value_name = "SIZE",
        env = "MINIDYNAMO_MIN_FREE_SPACE",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_free_space: Option<Size>,
    /// Disk space for the changes that streams and global indexes need [default: a quarter of the disk]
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
    /// Memory for writes that wait for the disk [default: 128MiB]
    #[arg(
        long,
        value_name = "SIZE",
        env = "MINIDYNAMO_BACKLOG_MEMORY",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backlog_memory: Option<Size>,
    /// Memory for requests and responses [default: 256MiB]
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
    /// ZooKeeper considers this process dead after this silence [default: 6s]
    #[arg(long, value_name = "DURATION", env = "MINIDYNAMO_SESSION_TIMEOUT", hide_env = true,
        value_parser = duration::parse_positive)]
    #[serde(with = "duration::text", skip_serializing_if = "Option::is_none")]
    pub session_timeout: Option<Duration>,
}

impl Settings {
    /// The default settings.
    pub fn defaults() -> Self {
        let router = router::Settings::defaults();
        Self {
            address: Some(ROUTER_LISTEN.ip().to_string()),
            grpc_port: Some(ROUTER_LISTEN.port()),
            datanode_port: Some(DATANODE_LISTEN.port()),
            admin_listen: router.admin_listen,
            backlog_memory: datanode::Settings::defaults().backlog_memory,
            request_memory: router.request_memory,
            replace_after: router.replace_after,
            session_timeout: router.session_timeout,
            ..Self::default()
        }
    }

    /// The settings of its two parts. Gives DynamoDB's protocol its address, unless it has one.
    pub(crate) fn parts(
        self,
        dynamodb: &mut dynamodb::Settings,
    ) -> Result<(datanode::Settings, router::Settings), Failure> {
        let ip = self
            .address
            .as_deref()
            .map_or(Ok(ROUTER_LISTEN.ip()), ip_of)?;
        if ip.is_unspecified() && self.advertise.is_none() {
            return Err(Failure::usage(format!(
                "listening on all addresses ({ip}) needs --advertise HOST, so that others know which one to use"
            )));
        }
        let at = |port: Option<u16>, default: SocketAddr| {
            SocketAddr::new(ip, port.unwrap_or(default.port()))
        };
        dynamodb
            .listen
            .get_or_insert(dynamodb::Listen::At(at(None, DYNAMODB_LISTEN)));
        let (node, grpc) = (
            at(self.datanode_port, DATANODE_LISTEN),
            at(self.grpc_port, ROUTER_LISTEN),
        );
        let protocol = dynamodb.listen == Some(dynamodb::Listen::At(grpc))
            || dynamodb.listen == Some(dynamodb::Listen::At(node));
        if grpc.port() != 0 && node.port() != 0 && (protocol || node == grpc) {
            return Err(Failure::usage(
                "--grpc-port, --datanode-port and --dynamodb-listen need three different ports",
            ));
        }
        let advertised = |listen: SocketAddr| {
            let host = self.advertise.as_deref();
            host.map(|host| with_port("--advertise", host, listen.port()))
                .transpose()
        };
        let datanode = datanode::Settings {
            zookeeper: self.zookeeper.clone(),
            data_dir: self.data_dir,
            listen: Some(node),
            advertise: advertised(node)?,
            admin_listen: self.admin_listen,
            zone: self.zone,
            min_free_space: self.min_free_space,
            change_log_space: self.change_log_space,
            cache_memory: self.cache_memory,
            workers: self.workers,
            backlog_memory: self.backlog_memory,
            session_timeout: self.session_timeout,
        };
        let router = router::Settings {
            zookeeper: self.zookeeper,
            listen: Some(grpc),
            advertise: advertised(grpc)?,
            admin_listen: self.admin_listen,
            session_timeout: self.session_timeout,
            request_memory: self.request_memory,
            replace_after: self.replace_after,
        };
        Ok((datanode, router))
    }
}

fn ip_of(host: &str) -> Result<IpAddr, Failure> {
    let found = address::parse(&with_port("--address", host, 0)?);
    let unknown = |_| Failure::usage(format!("--address: the name {host:?} has no IP address"));
    Ok(found.map_err(unknown)?.ip())
}

fn with_port(flag: &str, host: &str, port: u16) -> Result<String, Failure> {
    match host.trim_matches(['[', ']']).parse() {
        Ok(ip) => Ok(SocketAddr::new(ip, port).to_string()),
        Err(_) if host.is_empty() || host.contains([':', '/']) => Err(Failure::usage(format!(
            "{flag} {host:?} must be a name or an IP address without a port: see --grpc-port, \
             --datanode-port and --dynamodb-listen"
        ))),
        Err(_) => Ok(format!("{host}:{port}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The addresses of the data node, of gRPC and of DynamoDB's protocol, and the advertised one.
    fn addresses(address: &str, advertise: Option<&str>) -> Result<String, String> {
        let settings = Settings {
            address: Some(address.to_owned()),
            advertise: advertise.map(str::to_owned),
            ..Settings::defaults()
        };
        let mut dynamodb = dynamodb::Settings::default();
        let (node, router) = settings.parts(&mut dynamodb).map_err(|it| it.message)?;
        let (grpc, http) = (router.listen.unwrap(), dynamodb.listen.unwrap());
        let advertised = node.advertise.unwrap_or_default();
        Ok(format!(
            "{} {grpc} {http} {advertised}",
            node.listen.unwrap()
        ))
    }

    #[test]
    fn one_address_gives_all_ports() {
        for (address, advertise, expected) in [
            (
                "10.0.0.1",
                None,
                "10.0.0.1:7500 10.0.0.1:7400 10.0.0.1:8000 ",
            ),
            ("::", Some("db1"), "[::]:7500 [::]:7400 [::]:8000 db1:7500"),
        ] {
            assert_eq!(addresses(address, advertise).unwrap(), expected);
        }
        for (address, advertise, advice) in [
            ("0.0.0.0", None, "needs --advertise HOST"),
            ("10.0.0.1:7400", None, "without a port"),
            ("0.0.0.0", Some("db1:7400"), "without a port"),
        ] {
            assert!(addresses(address, advertise).unwrap_err().contains(advice));
        }
    }
}
