//! The options of all client commands.

mod security;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::duration;
use crate::failure::Failure;

const DEFAULT_ROUTER: &str = "http://127.0.0.1:7400";

#[derive(Debug, Args)]
#[command(next_help_heading = "Options for commands that talk to a cluster")]
pub struct ClientArgs {
    /// Router address. With several, separated by commas, the next one is used if one fails
    /// [default: this machine's server, or http://127.0.0.1:7400]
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
    /// Use the CA and the first operator key in this folder [default: /etc/minidynamo, for this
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

    /// Creates a client for some of the routers.
    pub fn connect_with(
        &self,
        routers: &[String],
        connections: usize,
        streams: bool,
    ) -> Result<client::Client, Failure> {
        let options = client::Options {
            connections,
            streams,
            ..self.options()
        };
        let (routers, security) = self.secured(routers)?;
        Ok(client::Client::with_security(routers, &options, &security)?)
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
