//! The implementation of the `minidynamo` command.
//!
//! | part | contents |
//! |---|---|
//! | [`cli`] | the command-line arguments |
//! | [`commands`] | the client commands, one file per command |
//! | [`output`] | the output of commands: text for people, JSON for scripts |
//! | [`config`] | the configuration of the roles, from flags, environment, file and defaults |
//! | [`roles`] | the processes of a cluster: `dev`, `local`, `server`, `router`, `datanode` |
//! | [`mod@bench`] | the load generator |
//! | [`client_args`], [`failure`], [`mod@duration`], [`number`], [`size`] | shared by the other parts |
//!
//! Standard output is only for results: a command's output, or the line that says that a role is
//! ready. Everything else goes to standard error.

#![cfg_attr(not(test), deny(clippy::disallowed_methods))]

#[macro_use]
mod mutant;

pub mod bench;
pub mod cli;
pub mod client_args;
pub mod commands;
pub mod config;
mod console;
pub mod duration;
pub mod failure;
mod folder;
mod functions;
mod issuers;
mod moment;
pub mod number;
pub mod output;
mod parent;
pub mod roles;
pub mod size;
mod state_directory;

use std::ffi::OsString;
use std::process::ExitCode;

use cli::{Cli, Command};
use client_args::OutputFormat;
use commands::Context;
use failure::Failure;

/// Runs a command line and returns the exit code of the process. The first argument is the
/// program's name. `--version` names the `build`: its commit, and whether a profile guided it.
pub fn run(arguments: impl IntoIterator<Item = OsString>, build: Option<&str>) -> ExitCode {
    tls::install_provider();
    let arguments: Vec<_> = arguments.into_iter().collect();
    let (json, result) = match Cli::read(&arguments) {
        Ok(cli) => (
            cli.client.output == OutputFormat::Json,
            dispatch(cli, build),
        ),
        Err(error) if error.kind() == clap::error::ErrorKind::DisplayVersion => {
            let build = build.map_or_default(|it| format!(" ({it})"));
            let version = env!("CARGO_PKG_VERSION");
            (
                false,
                output::print(&format!("minidynamo {version}{build}")),
            )
        }
        Err(error) => (
            cli::wants_json(&arguments),
            cli::usage::report_for(&error, &arguments),
        ),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            failure.report(json);
            ExitCode::from(failure.exit)
        }
    }
}

#[expect(clippy::too_many_lines, reason = "one short arm for each command")]
fn dispatch(cli: Cli, build: Option<&str>) -> Result<(), Failure> {
    parent::watch()?;
    if cli.command.is_server() {
        roles::descriptors::raise_limit();
    }
    match cli.command {
        Command::Dev(args) => cli.findings.run(|it| roles::dev::run(&args, it)),
        Command::Local(args) => cli.findings.run(|it| roles::local::run(&args, it)),
        Command::Server(args) => cli.findings.run(|it| roles::server::run(&args, it)),
        Command::Certs(command) => commands::certs::run(&command),
        Command::Key(args) => commands::key::run(&args, &cli.client),
        Command::Completions { shell } => commands::manuals::completions(shell),
        Command::ManPages { folder } => commands::manuals::man_pages(&folder),
        Command::Router(args) => cli.findings.run(|it| roles::router::run(&args, it)),
        Command::Datanode(args) => cli.findings.run(|it| roles::datanode::run(&args, it)),
        Command::Bench(args) => bench::run(&args, &cli.client),
        Command::CreateTable(args) => Context::run(&cli.client, async |context| {
            commands::create_table::run(&args, &context).await
        }),
        Command::UpdateTable(args) => Context::run(&cli.client, async |context| {
            commands::update_table::run(&args, &context).await
        }),
        Command::DeleteTable(args) => Context::run(&cli.client, async |context| {
            commands::delete_table::run(&args, &context).await
        }),
        Command::ListTables => Context::run(&cli.client, async |context| {
            commands::list_tables::run(&context).await
        }),
        Command::DescribeTable(args) => Context::run(&cli.client, async |context| {
            commands::describe_table::run(&args, &context).await
        }),
        Command::Put(args) => Context::run(&cli.client, async |context| {
            commands::put::run(args, &context).await
        }),
        Command::Get(args) => Context::run(&cli.client, async |context| {
            commands::get::run(args, &context).await
        }),
        Command::Delete(args) => Context::run(&cli.client, async |context| {
            commands::delete::run(args, &context).await
        }),
        Command::Search(args) => Context::run(&cli.client, async |context| {
            commands::search::run(&args, &context).await
        }),
        Command::Scan(args) => Context::run(&cli.client, async |context| {
            commands::scan::run(args, &context).await
        }),
        Command::TransactPut(args) => Context::run(&cli.client, async |context| {
            commands::transact_put::run(args, &context).await
        }),
        Command::TransactWrite(args) => Context::run(&cli.client, async |context| {
            commands::transact_write::run(args, &context).await
        }),
        Command::Sql(args) => Context::run(&cli.client, async |context| {
            commands::sql::run(&args, &context).await
        }),
        Command::Export(args) => Context::run(&cli.client, async |context| {
            commands::export::run(args, &context).await
        }),
        Command::Import(args) => Context::run(&cli.client, async |context| {
            commands::import::run(args, &context).await
        }),
        Command::Sync(args) => commands::sync::run(&args, &cli.client),
        Command::Trigger(args) => commands::trigger::run(&args, &cli.client),
        Command::Backup(args) => Context::run(&cli.client, async |context| {
            commands::backup::run(&args, &context).await
        }),
        Command::Restore(args) => Context::run(&cli.client, async |context| {
            commands::restore::run(&args, &context).await
        }),
        Command::Changes(args) => Context::run(&cli.client, async |context| {
            Box::pin(commands::changes::run(&args, &context)).await
        }),
        Command::Undo(args) => Context::run(&cli.client, async |context| {
            commands::undo::run(&args, &context).await
        }),
        Command::Apply(args) => Context::run(&cli.client, async |context| {
            commands::apply::run(&args, &context).await
        }),
        Command::Bulk(args) => Context::run(&cli.client, async |context| {
            commands::bulk::run(&args, &context).await
        }),
        Command::Migrate(args) => Context::run(&cli.client, async |context| {
            commands::migrate::run(&args, &context).await
        }),
        Command::TransactGet(args) => Context::run(&cli.client, async |context| {
            commands::transact_get::run(args, &context).await
        }),
        Command::Status(args) => Context::run(&cli.client, async |context| {
            commands::status::run(&args, &context).await
        }),
        Command::Top(args) => Context::run(&cli.client, async |context| {
            commands::top::run(&args, &context).await
        }),
        Command::ListNodes(columns) => Context::run(&cli.client, async |context| {
            commands::list_nodes::run(&columns, &context).await
        }),
        Command::OkToStop(args) => Context::run(&cli.client, async |context| {
            commands::ok_to_stop::run(&args, &context).await
        }),
        Command::StopNow(args) => commands::stop_now::run(&args),
        Command::Report(args) => commands::report::run(&args, &cli.client, build),
        Command::EraseDeleted(args) => Context::run(&cli.client, async |context| {
            commands::erase_deleted::run(&args, &context).await
        }),
        Command::DrainNode(args) => Context::run(&cli.client, async |context| {
            commands::drain_node::run(&args, &context).await
        }),
        Command::ForgetNode(args) => Context::run(&cli.client, async |context| {
            commands::forget_node::run(&args, &context).await
        }),
        Command::FreeName(args) => Context::run(&cli.client, async |context| {
            commands::free_name::run(&args, &context).await
        }),
        Command::MoveReplica(args) => Context::run(&cli.client, async |context| {
            commands::move_replica::run(&args, &context).await
        }),
        Command::SplitShard(args) => Context::run(&cli.client, async |context| {
            commands::split_shard::run(&args, &context).await
        }),
        Command::Transaction(args) => Context::run(&cli.client, async |context| {
            commands::transaction::run(&args, &context).await
        }),
        Command::RecoverShard(args) => Context::run(&cli.client, async |context| {
            commands::recover_shard::run(&args, &context).await
        }),
    }
}
