//! `minidynamo local`, with the flags of DynamoDB Local.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use router::WebPage;

use super::{backup, log, security};
use crate::commands::import::InterruptedSeed;
use crate::{duration, number};

const AFTER_HELP: &str = "\
Flags work with one dash too, as in DynamoDB Local, and -jar needs no `local` before it.
The first start copies the tables from a file of DynamoDB Local, and never changes that file.
All keys and regions see the same tables. Resource policies are stored, but not enforced.
MINIDYNAMO_COMPATIBLE_WITH=0.7.0 keeps the data readable for that release, so you can go back.

Examples:
  minidynamo local -inMemory
  minidynamo local -port 8001 -dbPath data";

/// The flags of DynamoDB Local, without their dash.
const FLAGS: [&str; 9] = [
    "jar",
    "port",
    "inMemory",
    "dbPath",
    "sharedDb",
    "cors",
    "delayTransientStatuses",
    "optimizeDbBeforeStartup",
    "disableTelemetry",
];

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
#[allow(clippy::struct_excessive_bools)]
pub struct Args {
    /// Port for DynamoDB's protocol. 0 selects a free one
    #[arg(long, value_name = "PORT", default_value_t = 8000, allow_negative_numbers = true,
        value_parser = number::within::<u16>(0..=u16::MAX.into()))]
    pub port: u16,
    /// Keep the data in memory, and leave nothing behind
    #[arg(long = "inMemory", alias = "in-memory")]
    pub in_memory: bool,
    /// Directory for the data. Created if missing [default: ./minidynamo-local-PORT]
    #[arg(long = "dbPath", alias = "db-path", value_name = "DIR")]
    pub db_path: Option<PathBuf>,
    /// Copy the file of DynamoDB Local with this name, if there are several
    #[arg(long, value_name = "NAME", conflicts_with = "in_memory")]
    pub db_file: Option<PathBuf>,
    /// Among several files of DynamoDB Local in -dbPath, copy the shared one
    #[arg(long = "sharedDb", alias = "shared-db")]
    pub shared_db: bool,
    /// Let a file of DynamoDB Local or --seed lose items, as `import --accept-loss
    /// --skip-invalid-items` does
    #[arg(long)]
    pub skip_invalid_items: bool,
    /// What becomes of the tables of an interrupted --seed: delete or keep [default: don't start]
    #[arg(long, value_name = "WHAT", hide_possible_values = true)]
    pub interrupted_seed: Option<InterruptedSeed>,
    /// File or directory to import at the start, unless the database has tables. May be repeated
    #[arg(long, value_name = "PATH")]
    pub seed: Vec<PathBuf>,
    /// Value of a parameter or variable in a template of --seed. May be repeated
    #[arg(long, value_name = "NAME=VALUE", requires = "seed")]
    pub parameter: Vec<String>,
    /// Web pages that are let in besides those of this machine: origins with commas, or `*`
    #[arg(long, value_name = "ORIGINS", value_delimiter = ',')]
    pub cors: Vec<WebPage>,
    /// Listen on all addresses and under any host name, for containers. Any client that reaches
    /// the port can delete every table
    #[arg(long, env = "MINIDYNAMO_LOCAL_INSECURE_LISTEN", hide_env = true)]
    pub insecure_listen: bool,
    /// The file is ignored. When ready, prints the words that set-ups for DynamoDB Local wait for
    #[arg(long, value_name = "FILE")]
    pub jar: Option<PathBuf>,
    /// Log requests for items that take this long, for example 100ms
    #[arg(long, value_name = "DURATION", value_parser = duration::parse_positive)]
    pub slow_requests: Option<Duration>,
    /// Close the shards of new streams at this age: 1s to 12h. 0 is never [default: 4h, as at AWS]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    #[arg(env = "MINIDYNAMO_STREAM_SHARD_AGE", hide_env = true)]
    pub stream_shard_age: Option<Duration>,
    /// Remove deleted and overwritten data from the files within this time [default: 30d]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse_positive)]
    #[arg(env = "MINIDYNAMO_ERASE_WITHIN", hide_env = true)]
    pub erase_within: Option<Duration>,
    /// The flags for tests.
    #[command(flatten)]
    pub tests: super::controls::Flags,
    /// TLS and the audit log.
    #[command(flatten)]
    pub security: security::Settings,
    /// The places for backups and exports.
    #[command(flatten)]
    pub backup: backup::Settings,
    /// The functions that triggers may call.
    #[command(flatten)]
    pub triggers: super::triggers::Settings,
    /// Flags that are only accepted.
    #[command(flatten)]
    pub ignored: Ignored,
    /// The log.
    #[command(flatten)]
    pub log: log::Settings,
}

/// Flags of DynamoDB Local that change nothing here.
#[derive(Debug, clap::Args)]
pub struct Ignored {
    /// No effect: tables are active at once
    #[arg(long = "delayTransientStatuses")]
    delay_transient_statuses: bool,
    /// No effect: the store compacts itself
    #[arg(long = "optimizeDbBeforeStartup")]
    optimize_db_before_startup: bool,
    /// No effect: there is no telemetry
    #[arg(long = "disableTelemetry")]
    disable_telemetry: bool,
    /// No effect: options of Java, such as -Djava.library.path=lib or -Xmx1g
    #[arg(short = 'D', short_alias = 'X', value_name = "OPTION")]
    java: Vec<String>,
}

/// Gives a long flag with one dash its second one. The parser would take it for a row of letters.
pub(crate) fn with_two_dashes(argument: OsString) -> OsString {
    match argument.as_encoded_bytes() {
        [b'-', first, _, ..]
            if first.is_ascii_alphabetic() && !is_for_java(&argument.to_string_lossy()) =>
        {
            [OsString::from("-"), argument].into_iter().collect()
        }
        _ => argument,
    }
}

/// Whether a command line is that of `java -jar`. Its first element is the program's name.
pub(crate) fn is_command_of_java(arguments: &[OsString]) -> bool {
    let mut words = arguments.iter().skip(1).map(|it| it.to_string_lossy());
    words
        .find(|it| !is_for_java(it))
        .is_some_and(|it| it == "-jar")
}

/// Whether an argument is an option of Java, and no misspelt flag such as `-DbPath`.
pub(crate) fn is_for_java(argument: &str) -> bool {
    (argument.starts_with("-D") || argument.starts_with("-X")) && !is_its_flag(argument)
}

/// Whether an argument is a flag of DynamoDB Local, in any spelling.
pub(crate) fn is_its_flag(argument: &str) -> bool {
    let name = argument.split('=').next().unwrap_or_default();
    let is_it = |flag: &&str| flag.eq_ignore_ascii_case(&name.replace('-', ""));
    name.starts_with('-') && FLAGS.iter().any(is_it)
}
