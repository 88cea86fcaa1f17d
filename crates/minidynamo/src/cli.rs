//! The command-line arguments.

pub mod groups;
pub mod usage;

use std::ffi::OsString;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::client_args::{ClientArgs, OutputFormat};
use crate::{bench, commands, config};

const SERVERS: [&str; 5] = ["dev", "local", "server", "router", "datanode"];

/// Shown below the list of commands.
const EXAMPLES: &str = "\
Examples:
  minidynamo dev                            a whole cluster in one process, for trying it out
  minidynamo local -inMemory                in place of DynamoDB Local
  minidynamo create-table people
  minidynamo put people ada 'Ada Lovelace'
  minidynamo get people ada --consistent
  minidynamo transact-put people ada 'Countess' people charles 'Mathematician'
  minidynamo status

Exit codes: 0 done, 1 other error, 2 usage or invalid request, 3 key not found,
4 a condition failed or the name exists, 5 unavailable or busy: nothing was done, try again,
6 outcome unknown: look first, 7 no such table.";

/// A database for programs written for DynamoDB: replicated, transactional, one binary.
#[derive(Debug, Parser)]
#[command(
    name = "minidynamo",
    version,
    about,
    after_help = EXAMPLES,
    propagate_version = false,
    arg_required_else_help = true,
    max_term_width = 100
)]
pub struct Cli {
    /// Options for connecting to the cluster and for the output.
    #[command(flatten)]
    pub client: ClientArgs,
    #[command(subcommand)]
    pub command: Command,
    /// What is wrong with a server's flags and variables.
    #[arg(skip)]
    pub findings: config::findings::Findings,
}

impl Cli {
    /// Parses a command line. Its first element is the program's name.
    pub fn read<A: Into<OsString> + Clone>(
        arguments: impl IntoIterator<Item = A>,
    ) -> Result<Self, clap::Error> {
        let mut arguments: Vec<OsString> = arguments.into_iter().map(Into::into).collect();
        if config::local::is_command_of_java(&arguments) {
            arguments.insert(1, "local".into());
        }
        if arguments.get(1).is_some_and(|command| command == "local") {
            let flags = arguments.split_off(2).into_iter();
            arguments.extend(flags.map(config::local::with_two_dashes));
        }
        let mut definition = groups::in_help(Self::definition());
        let matches = definition.try_get_matches_from_mut(arguments);
        let matches = matches.map_err(usage::with_fitting_suggestions)?;
        let mut cli = Self::from_arg_matches(&matches)?;
        if cli.command.is_server()
            && let Some((name, given)) = matches.subcommand()
            && let Some(server) = definition.find_subcommand(name)
        {
            let is_check = matches!(given.try_get_one::<bool>("check_config"), Ok(Some(true)));
            cli.findings.is_list = is_check && cli.client.output != OutputFormat::Json;
            cli.findings.note(config::compatibility::level());
            config::units::check_flags(server, given, &mut cli.findings);
            config::doubts::check(&definition, &mut cli.findings);
        }
        Ok(cli)
    }

    /// Every command accepts the client options, so that they can also precede the command. The
    /// servers' help hides them.
    pub(crate) fn definition() -> clap::Command {
        let command = without_empty_variables(Self::command());
        let options = command.get_arguments().filter(|arg| arg.is_global_set());
        // Servers have their own `--certs`.
        let options = options.filter(|arg| arg.get_id() != "certs");
        let hidden: Vec<_> = options.map(|arg| arg.clone().hide(true)).collect();
        let hide = |command: clap::Command, server: &str| {
            command.mut_subcommand(server, |server| server.args(hidden.clone()))
        };
        SERVERS.into_iter().fold(command, hide)
    }
}

/// An empty environment variable counts as not set. Compose files and units often have such
/// variables.
fn without_empty_variables(command: clap::Command) -> clap::Command {
    let unset_if_empty = |arg: clap::Arg| {
        let value = arg.get_env().and_then(std::env::var_os);
        if value.is_some_and(|value| value.is_empty()) {
            arg.env(None::<&'static str>)
        } else {
            arg
        }
    };
    command
        .mut_args(unset_if_empty)
        .mut_subcommands(without_empty_variables)
}

/// Whether an invalid command line asks for JSON output.
pub(crate) fn wants_json(arguments: &[OsString]) -> bool {
    let follows = |pair: &[OsString]| matches!(pair, [a, b] if a == "--output" && b == "json");
    arguments.windows(2).any(follows) || arguments.iter().any(|word| word == "--output=json")
}

// Each command also needs a place in `groups::GROUPS`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a whole cluster in this process
    Dev(Box<config::dev::Args>),
    /// Run a small database for tests, in place of DynamoDB Local
    #[command(args_override_self = true)]
    Local(config::local::Args),
    /// Run one machine of a cluster: a data node and a router
    Server(Box<config::server::Args>),
    /// Run a request router
    Router(config::router::Args),
    /// Run a data node
    Datanode(config::datanode::Args),
    /// Create or renew the certificates of a cluster
    #[command(subcommand)]
    Certs(commands::certs::Command),
    /// Create, list, check and revoke access keys
    Key(commands::key::Args),
    /// Create a table and wait until it is available
    CreateTable(commands::create_table::Args),
    /// Change a table's stream, TTL, protection, indexes or tags
    UpdateTable(commands::update_table::Args),
    /// Delete a table with all its data
    DeleteTable(commands::delete_table::Args),
    /// List all tables
    ListTables,
    /// Show a table's keys, indexes, settings and shards
    DescribeTable(commands::describe_table::Args),
    /// Write an item
    Put(commands::put::Args),
    /// Print an item's value
    Get(commands::get::Args),
    /// Delete an item. Succeeds also if there is none
    Delete(commands::delete::Args),
    /// List the items of a table
    Scan(commands::scan::Args),
    /// Find the items that are nearest to a vector or to an item
    Search(commands::search::Args),
    /// Write several items atomically
    TransactPut(commands::transact_put::Args),
    /// Write, delete and check several items atomically
    TransactWrite(commands::transact_write::Args),
    /// Read several items at a single point in time
    TransactGet(commands::transact_get::Args),
    /// Run PartiQL statements, or ask for them at a prompt
    Sql(commands::sql::Args),
    /// Copy tables into a directory, or print the items of one
    Export(commands::export::Args),
    /// Write the items of files and directories to tables
    Import(commands::import::Args),
    /// Copy tables from another server, and follow their changes
    Sync(Box<commands::sync::Args>),
    /// Send the changes of tables to functions
    Trigger(commands::trigger::Args),
    /// Create, list, check and delete backups
    Backup(commands::backup::Args),
    /// Bring tables back from a backup, or to an earlier time
    Restore(commands::restore::Args),
    /// Print the items that have changed between two times
    Changes(commands::changes::Args),
    /// Undo changes of items in place, and keep later writes
    Undo(commands::undo::Args),
    /// Write changes of items from a file or incremental exports
    Apply(commands::apply::Args),
    /// Update or delete all items that match a condition
    Bulk(commands::bulk::Args),
    /// Copy all tables from data directories of format 1
    Migrate(commands::migrate::Args),
    /// Show routers, data nodes, and shards that can't serve
    Status(commands::status::Args),
    /// Show the busiest tables, shards and keys
    Top(commands::top::Args),
    /// List all data nodes, including those that are down
    ListNodes(commands::Columns),
    /// Say whether the cluster keeps serving without some machines
    OkToStop(commands::ok_to_stop::Args),
    /// Stop a server on this machine, even if shards need it
    StopNow(commands::stop_now::Args),
    /// Remove deleted data from the data nodes' files now
    EraseDeleted(commands::erase_deleted::Args),
    /// Move all replicas of a data node to other nodes
    DrainNode(commands::drain_node::Args),
    /// Remove a data node that will never return
    ForgetNode(commands::forget_node::Args),
    /// Free the name of a lost table that will not return
    FreeName(commands::free_name::Args),
    /// Move one replica to another data node
    MoveReplica(commands::move_replica::Args),
    /// Split one shard, or widen a table to N shards
    SplitShard(commands::split_shard::Args),
    /// Rebuild a shard from its last replica; this can lose writes
    RecoverShard(commands::recover_shard::Args),
    /// Show an unfinished transaction on each shard, or decide it
    Transaction(commands::transaction::Args),
    /// Write an archive for a bug report, without secrets or items
    Report(commands::report::Args),
    /// Measure throughput and latency under load
    Bench(bench::Args),
    /// Print the script that completes commands in bash, zsh, fish
    Completions {
        /// The script is for this one
        #[arg(hide_possible_values = true)]
        shell: clap_complete::Shell,
    },
    /// Write the man pages into a directory
    ManPages {
        /// Created if missing
        #[arg(value_name = "DIR")]
        folder: std::path::PathBuf,
    },
}

impl Command {
    /// Whether it runs a process of a cluster.
    pub(crate) fn is_server(&self) -> bool {
        matches!(
            self,
            Self::Dev(_) | Self::Local(_) | Self::Server(_) | Self::Router(_) | Self::Datanode(_)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_definition_of_the_arguments_is_sound() {
        Cli::definition().debug_assert();
    }

    #[test]
    fn only_commands_that_talk_to_a_cluster_list_the_options_for_it() {
        for command in Cli::definition().get_subcommands() {
            let name = command.get_name();
            let help = Cli::read(["minidynamo", name, "--help"]).unwrap_err();
            let is_server = SERVERS.contains(&name);
            assert_eq!(help.to_string().contains("--timeout"), !is_server, "{name}");
            let same = Cli::read(["minidynamo", "help", name]).unwrap_err();
            assert!(same.to_string().contains("Usage:"), "{name}");
        }
        let cli = Cli::read(["minidynamo", "--output", "json", "dev"]).unwrap();
        assert_eq!(cli.client.output, OutputFormat::Json);
    }

    #[test]
    fn options_of_clients_may_stand_before_and_behind_the_command() {
        for line in [
            "minidynamo --output json --router a:1,b:2 list-tables",
            "minidynamo list-tables --router a:1,b:2 --output json",
        ] {
            let cli = Cli::read(line.split(' ')).unwrap();
            assert_eq!(cli.client.router, ["a:1", "b:2"]);
            assert_eq!(cli.client.output, OutputFormat::Json);
        }
    }

    #[test]
    fn help_has_a_line_for_every_command_and_ends_with_examples() {
        let help = Cli::command().render_help().to_string();
        for command in Cli::command().get_subcommands() {
            let name = command.get_name();
            assert!(help.contains(name), "{name}");
            let about = command.get_about().unwrap().to_string();
            assert!(about.len() <= 60 && !about.ends_with('.'), "{about}");
        }
        assert!(help.contains("Examples:"));
        assert!(!help.contains("shell"), "it does not exist yet");
    }

    #[test]
    fn the_help_of_a_write_or_a_transaction_ends_with_examples() {
        for command in ["put", "delete", "transact-put", "transact-get"] {
            let mut cli = Cli::command();
            let found = cli.find_subcommand_mut(command).unwrap();
            let help = found.render_long_help().to_string();
            let (_, examples) = help.split_once("Examples:\n").unwrap();
            assert!(
                examples.contains(&format!("  minidynamo {command} ")),
                "{help}"
            );
        }
    }

    #[test]
    fn the_command_of_java_means_local_on_loopback() {
        for line in [
            "minidynamo -jar DynamoDBLocal.jar -sharedDb -port 8001",
            "java -Xmx1g -Djava.library.path=./DynamoDBLocal_lib -jar DynamoDBLocal.jar -port 8001",
        ] {
            let Command::Local(args) = Cli::read(line.split(' ')).unwrap().command else {
                panic!("{line}");
            };
            assert!(args.port == 8001 && args.jar.is_some() && !args.insecure_listen);
        }
        assert!(Cli::read("minidynamo dev -jar DynamoDBLocal.jar".split(' ')).is_err());
    }

    #[test]
    fn at_most_one_condition_can_be_given() {
        for (arguments, sound) in [
            ("put t k v --if-absent", true),
            ("put t k v --if-present", true),
            ("put t k v --if-version 7", true),
            ("delete t k --if-version 7", true),
            ("put t k v --if-absent --if-present", false),
            ("put t k v --if-absent --if-version 7", false),
            ("put t k v --if-present --if-version 7", false),
            ("put t k v --if-version seven", false),
            ("put t k v --if-version -1", false),
            ("delete t k --if-absent", false),
        ] {
            let line = format!("minidynamo {arguments}");
            let parsed = Cli::read(line.split(' '));
            assert_eq!(parsed.is_ok(), sound, "{arguments}");
        }
    }
}
