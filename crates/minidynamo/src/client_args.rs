//! The options of all client commands.

mod grpc_port;
mod security;

use std::io::{self, IsTerminal as _};
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::config::defaults::{DYNAMODB_LISTEN, ROUTER_LISTEN};
use crate::failure::{Failure, ROUTERS};
use crate::{duration, output};

const DEFAULT_ROUTER: &str = "http://127.0.0.1:7400";

#[derive(Debug, Args)]
#[command(next_help_heading = "Options for commands that talk to a cluster")]
pub struct ClientArgs {
    /// A router's address for gRPC or for DynamoDB's protocol. With several, separated by commas,
    /// the next one is used if one fails [default: this machine's server, or http://127.0.0.1:7400,
    /// or on a terminal `minidynamo local` at port 8000]
    #[allow(rustdoc::bare_urls, reason = "it is the text of --help")]
    #[arg(
        long,
        global = true,
        value_name = "ADDR",
        env = "MINIDYNAMO_ROUTER",
        hide_env_values = true,
        value_delimiter = ','
    )]
    pub router: Vec<String>,
    /// CA certificates (PEM) for https:// routers. The access key is in the variable
    /// MINIDYNAMO_KEY, as ID:SECRET [default: the CAs of this machine]
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        env = "MINIDYNAMO_CA_FILE",
        hide_env_values = true
    )]
    pub ca_file: Option<PathBuf>,
    /// Use the CA and the first operator key in this directory [default: /etc/minidynamo, for this
    /// machine's server]
    #[arg(
        long,
        global = true,
        value_name = "DIR",
        env = "MINIDYNAMO_CERTS",
        hide_env_values = true
    )]
    pub certs: Option<PathBuf>,
    /// Output format, also for errors: text or json
    #[arg(
        long,
        global = true,
        value_name = "FORMAT",
        default_value = "text",
        hide_possible_values = true
    )]
    pub output: OutputFormat,
    /// Timeout, like 500ms or 10s [default: 5s for data, 60s for administration]
    #[arg(long, global = true, value_name = "DURATION", value_parser = duration::parse_positive)]
    pub timeout: Option<Duration>,
}

impl ClientArgs {
    /// Creates a client with these options.
    pub fn connect(&self) -> Result<client::Client, Failure> {
        self.connect_with(&self.routers(), 1, true)
    }

    /// The given routers, or the default one.
    pub(crate) fn routers(&self) -> Vec<String> {
        if self.router.is_empty() {
            vec![DEFAULT_ROUTER.to_owned()]
        } else {
            self.router.clone()
        }
    }

    /// The flags that choose the cluster, without those that the environment has anyway.
    pub(crate) fn connection_flags(&self) -> Vec<String> {
        let text = |path: &Option<PathBuf>| path.as_ref().map(|it| it.display().to_string());
        let routers = (!self.router.is_empty()).then(|| self.router.join(","));
        let mut flags = Vec::new();
        for (flag, variable, value) in [
            ("--router", "MINIDYNAMO_ROUTER", routers),
            ("--ca-file", "MINIDYNAMO_CA_FILE", text(&self.ca_file)),
            ("--certs", "MINIDYNAMO_CERTS", text(&self.certs)),
        ] {
            if let Some(value) = value.filter(|it| std::env::var(variable).as_ref() != Ok(it)) {
                flags.extend([flag.to_owned(), value]);
            }
        }
        flags
    }

    /// Creates a client for some of the routers.
    pub fn connect_with(
        &self,
        routers: &[String],
        connections: usize,
        streams: bool,
    ) -> Result<client::Client, Failure> {
        let mut options = client::Options {
            connections,
            streams,
            ..self.options()
        };
        let (mut routers, security) = self.secured(routers)?;
        let only_local = self.falls_back_to_local();
        if only_local {
            output::remark(&format!("using `minidynamo local` at {DYNAMODB_LISTEN}"));
            routers = vec![format!("http://{DYNAMODB_LISTEN}")];
        }
        if only_local || !self.router.is_empty() {
            options.environment.network = Arc::new(grpc_port::ToGrpcPort {
                inner: Arc::clone(&options.environment.network),
                has_several_routers: routers.len() > 1,
                only_local,
            });
        }
        Ok(client::Client::with_security(routers, &options, &security)?)
    }

    /// Only a person who sees the remark gets `local` in place of the default router. A script whose
    /// cluster is down must fail, and not go on with another one.
    fn falls_back_to_local(&self) -> bool {
        let is_unused = |address| {
            let connected = TcpStream::connect_timeout(&address, Duration::from_secs(1));
            connected.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
        };
        io::stderr().is_terminal()
            && !self.names_a_cluster()
            && is_unused(ROUTER_LISTEN)
            && grpc_port::is_local(DYNAMODB_LISTEN)
    }

    /// Adds the option that may help: `--timeout` after throttling, or the address of `local` if
    /// the default router was not reached.
    pub(crate) fn explain(&self, failure: Failure) -> Failure {
        // A failure without a message is printed already.
        if failure.is(client::Reason::Overloaded) && !failure.message.is_empty() {
            return failure.with_advice("--timeout sets how long the command waits");
        }
        let unreached = failure.details.get(ROUTERS);
        if self.router.is_empty() && unreached.is_some_and(|it| it == DEFAULT_ROUTER) {
            return failure.with_advice(&format!(
                "for `minidynamo local`, give its address, like --router {DYNAMODB_LISTEN}"
            ));
        }
        failure
    }

    /// The client's default options with `--timeout`.
    pub(crate) fn options(&self) -> client::Options {
        let defaults = client::Options::default();
        client::Options {
            data_timeout: self.timeout.unwrap_or(defaults.data_timeout),
            admin_timeout: self.timeout.unwrap_or(defaults.admin_timeout),
            ..defaults
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// For people
    Text,
    /// For scripts
    Json,
}

#[cfg(test)]
mod tests {
    use client::Reason;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn a_command_that_throttling_has_ended_names_the_timeout() {
        let args = Cli::read(["minidynamo", "export", "people"])
            .unwrap()
            .client;
        let message = |failure| args.explain(failure).message;
        let throttled = Failure::of(Reason::Overloaded, "why");
        assert!(message(throttled.clone()).starts_with("why; --timeout "));
        assert_eq!(message(throttled.reported()), "");
        assert_eq!(message(Failure::of(Reason::NoQuorum, "why")), "why");
    }
}
