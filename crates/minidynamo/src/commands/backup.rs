//! `backup create`, `list`, `delete`, `enable`, `disable`, `key`, `verify`, `cat`, `try-store`,
//! `adopt-store` and `advance-clock`
//!
//! The first five send DynamoDB's calls for backups to a router. The cluster does the work,
//! and the commands only wait for it.

mod adopt_store;
mod advance_clock;
mod cat;
pub(crate) mod catalog;
mod continuous;
mod create;
mod delays;
mod delete;
mod delete_path;
mod deleted_tables;
pub(crate) mod key;
mod list;
mod try_store;
mod verify;
pub(super) mod wait;

use api::v1::TableState;

use super::{Context, pages};
use crate::failure::Failure;
use crate::output;

const EXAMPLES: &str = "\
Examples:
  minidynamo backup create people orders --name before-migration
  minidynamo backup enable --all --days 7
  minidynamo backup list --table people
  minidynamo backup verify --backup-store file:///mnt/backups

The routers need --backup-store. `minidynamo restore` brings tables back.";

#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Back up tables, all at the same moment
    Create(create::Args),
    /// List the backups, and the times that can be restored
    List(list::Args),
    /// Delete a backup
    Delete(delete::Args),
    /// Turn point-in-time recovery on, and wait until it works
    Enable(continuous::EnableArgs),
    /// Turn point-in-time recovery off. The history stays
    Disable(continuous::DisableArgs),
    /// Create and list the keys that encrypt backups
    Key(key::Args),
    /// Check the files of backups. Needs no cluster
    Verify(verify::Args),
    /// Print the items or changes in one file of a backup. Needs no cluster
    Cat(cat::Args),
    /// Write, read, list and delete one file in a backup store. Needs no cluster
    TryStore(try_store::Args),
    /// Accept the routers' new --backup-store, and refuse the old one
    AdoptStore,
    /// Confirm the date after a pause, so that old backups expire on time
    AdvanceClock(advance_clock::Args),
}

/// Runs one of the commands.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    match &args.command {
        Command::Create(args) => create::run(args, context).await,
        Command::List(args) => list::run(args, context).await,
        Command::Delete(args) => delete::run(args, context).await,
        Command::Enable(args) => continuous::enable(args, context).await,
        Command::Disable(args) => continuous::disable(args, context).await,
        Command::Key(args) => key::run(args, context).await,
        Command::Cat(args) => cat::run(args, context).await,
        Command::Verify(args) => verify::run(args, context).await,
        Command::TryStore(args) => try_store::run(args, context).await,
        Command::AdoptStore => adopt_store::run(context).await,
        Command::AdvanceClock(args) => advance_clock::run(args, context).await,
    }
}

/// Some tables, or all.
#[derive(Debug, clap::Args)]
struct Tables {
    /// Names of the tables
    #[arg(value_name = "TABLE", required_unless_present = "all")]
    names: Vec<String>,
    /// Take all tables
    #[arg(long, conflicts_with = "names")]
    all: bool,
}

/// What [`Tables`] stands for.
struct Found {
    /// At least one name, and none twice.
    names: Vec<String>,
    /// The tables that `--all` can't reach.
    lost: Vec<String>,
}

impl Found {
    /// The last step of a command. The other tables need their backups all the more, so they go first.
    fn check_none_is_lost(&self) -> Result<(), Failure> {
        if self.lost.is_empty() {
            return Ok(());
        }
        Err(Failure::new(format!(
            "--all has left out the tables that ZooKeeper has lost or damaged ({}): mend what \
             `minidynamo status` names, and run this again",
            self.lost.join(", ")
        )))
    }
}

impl Tables {
    async fn find(&self, context: &Context) -> Result<Found, Failure> {
        if !self.all {
            return Ok(Found {
                names: distinct(&self.names),
                lost: Vec::new(),
            });
        }
        let mut names = Vec::new();
        // Only the cluster's own list has the states, but it also has the tables of indexes.
        let listed = pages::table_names(&context.client).await?;
        let list = context.client.list_tables().await?;
        let tables = list.tables.into_iter();
        for table in tables.filter(|it| listed.contains(&it.name)) {
            match table.state() {
                TableState::Available => names.push(table.name),
                TableState::Deleting => {}
                _ => output::remark(&format!(
                    "warning: left out table {}, which is being created",
                    table.name
                )),
            }
        }
        let found = Found {
            names,
            lost: list.held_names,
        };
        if found.names.is_empty() {
            found.check_none_is_lost()?;
            return Err(Failure::new("there are no tables"));
        }
        Ok(found)
    }
}

/// The names in their order, each once.
pub(super) fn distinct(names: &[String]) -> Vec<String> {
    let mut seen = std::collections::BTreeSet::new();
    let names = names.iter().filter(|name| seen.insert(*name));
    names.cloned().collect()
}
