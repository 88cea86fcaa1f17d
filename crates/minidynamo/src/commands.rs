//! The client commands, one file per command.

pub mod apply;
mod attributes;
pub mod backup;
pub mod bulk;
mod call;
pub mod certs;
pub mod changes;
pub mod condition;
mod confirm;
pub mod create_table;
pub mod delete;
pub mod delete_table;
pub mod describe_table;
mod described;
pub mod drain_node;
pub mod erase_deleted;
pub mod export;
pub mod forget_node;
pub mod free_name;
pub mod get;
pub mod import;
mod json_list;
pub mod key;
mod left_out;
pub mod list_nodes;
pub mod list_tables;
pub(crate) mod manuals;
pub mod migrate;
pub mod move_replica;
mod node;
pub mod ok_to_stop;
mod pages;
pub mod put;
pub mod recover_shard;
pub mod report;
pub mod restore;
pub mod scan;
pub mod search;
pub mod split_shard;
pub mod sql;
pub mod status;
pub mod stop_now;
pub mod sync;
mod throttle;
pub mod top;
pub mod transact_get;
pub mod transact_put;
pub mod transact_write;
pub mod transaction;
pub mod trigger;
pub mod undo;
pub mod update_table;
mod writer;

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::pin::{Pin, pin};
use std::time::Duration;

use bytes::Bytes;

use self::throttle::Throttle;
use crate::client_args::{ClientArgs, OutputFormat};
use crate::failure::Failure;

/// What every client command needs.
#[derive(Debug)]
pub struct Context {
    pub client: client::Client,
    pub format: OutputFormat,
    /// Timeout for a read or write of items, including all attempts.
    pub data_timeout: Duration,
    /// Timeout for other requests.
    pub admin_timeout: Duration,
    /// The flags with which another command reaches the same cluster.
    connection_flags: Vec<String>,
    /// For the requests of a command that reads or writes many items.
    throttle: Throttle,
}

impl Context {
    /// Runs a command. It uses a single thread, because that starts faster and is enough for one
    /// request.
    pub fn run<F: Future<Output = Result<(), Failure>>>(
        args: &ClientArgs,
        command: impl FnOnce(Self) -> F,
    ) -> Result<(), Failure> {
        Self::block_on(args, pin!(command(Self::of(args)?)))
    }

    fn of(args: &ClientArgs) -> Result<Self, Failure> {
        let options = args.options();
        Ok(Self {
            client: args.connect()?,
            format: args.output,
            data_timeout: options.data_timeout,
            admin_timeout: options.admin_timeout,
            connection_flags: args.connection_flags(),
            throttle: Throttle::new(options.admin_timeout, args.output),
        })
    }

    /// Not generic, because tokio generates the loop of a runtime for each type of future.
    fn block_on(
        args: &ClientArgs,
        command: Pin<&mut dyn Future<Output = Result<(), Failure>>>,
    ) -> Result<(), Failure> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| Failure::new(format!("can't start: {error}")))?;
        let result = runtime.block_on(command);
        result.map_err(|failure| args.explain(failure))
    }

    pub fn json(&self) -> bool {
        self.format == OutputFormat::Json
    }
}

/// How many columns of a table are printed.
#[derive(Debug, Default, clap::Args)]
pub struct Columns {
    /// Show all columns, even if lines are wider than the terminal
    #[arg(long)]
    pub wide: bool,
}

/// The name of a table, which must be UTF-8. Keys and values need not be.
pub(crate) fn table_of(argument: OsString) -> Result<String, Failure> {
    argument.into_string().map_err(|argument| {
        let shown = argument.to_string_lossy();
        Failure::usage(format!(
            "INVALID_REQUEST: table: `{shown}` is not a table's name: 3 to 255 of A-Z a-z 0-9 _ . -"
        ))
    })
}

/// The bytes of an argument as the shell passed them. They need not be UTF-8.
pub(crate) fn bytes_of(argument: OsString) -> Bytes {
    Bytes::from(argument.into_vec())
}
