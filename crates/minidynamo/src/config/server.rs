//! `minidynamo server`

use std::net::{IpAddr, SocketAddr};

use super::defaults::{DATANODE_LISTEN, DYNAMODB_LISTEN, ROUTER_LISTEN};
use super::flags::settings;
use super::{
    Common, address, backup, datanode, dynamodb, log, router, security, timing, zookeeper,
};
use crate::failure::Failure;
use crate::number;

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
    /// Section `[triggers]` of the file.
    #[command(flatten)]
    pub triggers: super::triggers::Settings,
    /// Section `[raft]` of the file.
    #[command(flatten)]
    pub raft: timing::Raft,
    /// Section `[zookeeper]` of the file.
    #[command(flatten)]
    pub zookeeper: zookeeper::Settings,
    /// Section `[log]` of the file.
    #[command(flatten)]
    pub log: log::Settings,
    /// The options for this start alone.
    #[command(flatten)]
    pub once: datanode::Once,
    /// The options of every role.
    #[command(flatten)]
    pub common: Common,
}

settings! {
    pub struct Settings {
        /// This machine's IP address or name, without a port [default: 127.0.0.1]
        #[arg(value_name = "HOST", env = "MINIDYNAMO_ADDRESS")]
        address: String,
        zookeeper,
        data_dir,
        data_mount,
        #[arg(value_name = "HOST", help = "Name or IP address at which other machines reach this \
            one [default: the IP of --address]")]
        advertise,
        /// Port for gRPC, which the command line uses [default: 7400]
        #[arg(value_name = "PORT", env = "MINIDYNAMO_GRPC_PORT")]
        #[arg(value_parser = number::within::<u16>(0..=u16::MAX.into()))]
        grpc_port: u16,
        /// Port of the data node, for the other servers [default: 7500]
        #[arg(value_name = "PORT", env = "MINIDYNAMO_DATANODE_PORT")]
        #[arg(value_parser = number::within::<u16>(0..=u16::MAX.into()))]
        datanode_port: u16,
        /// and the console [default: 127.0.0.1:7480]
        admin_listen,
        zone,
        min_free_space,
        change_log_space,
        catch_up_space,
        cache_memory,
        workers,
        backlog_memory,
        check_files_every,
        erase_within,
        request_memory,
        replace_after,
        split_size,
        split_load,
        split_load_after,
        slow_requests,
        session_timeout,
        exit_when_stuck,
        stop_wait,
    }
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
            check_files_every: Some(datanode::CHECK_FILES_EVERY),
            erase_within: Some(datanode::default_erase_within()),
            request_memory: router.request_memory,
            replace_after: router.replace_after,
            split_size: router.split_size,
            split_load_after: router.split_load_after,
            slow_requests: router.slow_requests,
            session_timeout: router.session_timeout,
            exit_when_stuck: router.exit_when_stuck,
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
            data_mount: self.data_mount,
            listen: Some(node),
            advertise: advertised(node)?,
            admin_listen: self.admin_listen,
            zone: self.zone,
            min_free_space: self.min_free_space,
            change_log_space: self.change_log_space,
            catch_up_space: self.catch_up_space,
            cache_memory: self.cache_memory,
            workers: self.workers,
            backlog_memory: self.backlog_memory,
            check_files_every: self.check_files_every,
            erase_within: self.erase_within,
            session_timeout: self.session_timeout,
            exit_when_stuck: self.exit_when_stuck,
            stop_wait: self.stop_wait,
        };
        let router = router::Settings {
            zookeeper: self.zookeeper,
            listen: Some(grpc),
            advertise: advertised(grpc)?,
            admin_listen: self.admin_listen,
            session_timeout: self.session_timeout,
            exit_when_stuck: self.exit_when_stuck,
            request_memory: self.request_memory,
            replace_after: self.replace_after,
            split_size: self.split_size,
            split_load: self.split_load,
            split_load_after: self.split_load_after,
            slow_requests: self.slow_requests,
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
