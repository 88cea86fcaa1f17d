//! The command `bench/compare`. See the library for a description.

#![allow(clippy::print_stdout)] // Printing is the purpose of a command.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use bench::{
    Failure, Options, Places, ceiling, compare, features, interrupted, plot, report, write,
};
use clap::{Parser, Subcommand};

/// Compares Mini-DynamoDB with Dynoxide and etcd, and with nginx and Redis as limits, all on this
/// machine and under the same load. The last lines are the ratios.
///
/// Writes only the two result files and a temporary data directory.
#[derive(Debug, Parser)]
#[command(name = "compare", version)]
struct Arguments {
    #[command(subcommand)]
    role: Option<Role>,
    /// Take under five minutes: fewer ratios, fewer items and shorter runs
    #[arg(long)]
    quick: bool,
    /// Compare DynamoDB's protocol. This is the default
    #[arg(long, conflicts_with = "grpc")]
    dynamodb: bool,
    /// Compare gRPC instead, with etcd and two bare hops. Without --quick, also measure memory
    #[arg(long)]
    grpc: bool,
    /// Output file of the JSON result [default: bench/results/dynamodb.json; with --grpc full.json
    /// or quick.json]
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Output file of the chart [default: the JSON file's name with the ending svg]
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
    /// Number of runs of each system at each point [default: 5, quick 3]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: Option<u32>,
    /// Duration of a measurement in seconds, after a warm-up of a quarter of it [default: 2, quick
    /// 0.8; with --grpc 6 and 1.2]
    #[arg(long, value_name = "S", value_parser = positive_seconds)]
    seconds: Option<Duration>,
    /// Number of gRPC connections to each system; a multiple of three is spread evenly over
    /// etcd's members
    #[arg(long, value_name = "N", default_value_t = 6, value_parser = connections)]
    connections: usize,
    /// Number of different keys [default: 100000; quick, without --grpc, 20000]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1000..=10_000_000))]
    keys: Option<u64>,
    /// Number of items for data beyond the caches [default: 10000000, quick 300000]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1000..=1_000_000_000))]
    many_items: Option<u64>,
    /// Measure only ratios whose names contain this text, like `nginx`; may be repeated; writes
    /// files only if their names are given. `indexes` measures indexes and streams
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
    /// Parent directory for the servers' temporary data; use a disk, so that syncs have realistic
    /// costs
    #[arg(long, value_name = "DIR", default_value_os_t = std::env::temp_dir())]
    directory: PathBuf,
    /// The program `minidynamo` [default: in the directory of this program]
    #[arg(long, value_name = "FILE")]
    minidynamo: Option<PathBuf>,
    /// The program `etcd`
    #[arg(long, value_name = "FILE", default_value = "etcd")]
    etcd: PathBuf,
    /// The program `dynoxide`
    #[arg(long, value_name = "FILE", default_value = "dynoxide")]
    dynoxide: PathBuf,
    /// The program `nginx`
    #[arg(long, value_name = "FILE", default_value = "nginx")]
    nginx: PathBuf,
    /// The program `redis-server` or `valkey-server`
    #[arg(long, value_name = "FILE", default_value = "redis-server")]
    redis: PathBuf,
}

/// The processes of the ceiling. `compare` starts them itself.
#[derive(Debug, Subcommand)]
enum Role {
    #[command(hide = true)]
    CeilingNode,
    #[command(hide = true)]
    CeilingProxy {
        /// Address of the node, as HOST:PORT
        node: String,
    },
}

fn connections(text: &str) -> Result<usize, String> {
    let count = text.parse().ok().filter(|count| (1..=1000).contains(count));
    count.ok_or_else(|| format!("`{text}` is not a number from 1 to 1000"))
}

fn positive_seconds(text: &str) -> Result<Duration, String> {
    let seconds = text
        .parse()
        .ok()
        .filter(|seconds| (0.1..=3600.0).contains(seconds));
    seconds
        .map(Duration::from_secs_f64)
        .ok_or_else(|| format!("`{text}` is not a number of seconds from 0.1 to 3600"))
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    match start(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("error: {failure}");
            ExitCode::FAILURE
        }
    }
}

fn start(arguments: &Arguments) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::new(format!("can't start: {error}")))?;
    match &arguments.role {
        Some(Role::CeilingNode) => runtime.block_on(ceiling::run_node()),
        Some(Role::CeilingProxy { node }) => runtime.block_on(ceiling::run_proxy(node)),
        None => runtime.block_on(run(arguments)),
    }
}

async fn run(arguments: &Arguments) -> Result<(), Failure> {
    let options = options(arguments)?;
    if arguments.only != ["indexes"] {
        return compare_systems(arguments, &options).await;
    }
    tokio::select! {
        rows = features::run(&options) => print!("\n{}", rows?),
        interrupted = interrupted() => return Err(interrupted),
    }
    Ok(())
}

async fn compare_systems(arguments: &Arguments, options: &Options) -> Result<(), Failure> {
    let comparison = tokio::select! {
        comparison = compare::run(options) => comparison?,
        // Dropping the other future stops every server.
        interrupted = interrupted() => return Err(interrupted),
    };
    let document = comparison.document();
    print!("\n{}", report::text(&document));
    let json_path = json_path(arguments);
    if let Some(path) = &json_path {
        let json = serde_json::to_string_pretty(&document)
            .map_err(|error| Failure::new(format!("can't write JSON: {error}")))?;
        write(path, &(json + "\n"))?;
        eprintln!("wrote {}", path.display());
    }
    let beside = json_path.map(|path| path.with_extension("svg"));
    if let Some(path) = arguments.svg.clone().or(beside) {
        let chart = if arguments.grpc {
            plot::GRPC
        } else {
            plot::DYNAMODB
        };
        write(&path, &plot::svg(&comparison, &chart))?;
        eprintln!("wrote {}", path.display());
    }
    Ok(())
}

fn options(arguments: &Arguments) -> Result<Options, Failure> {
    let own = std::env::current_exe()
        .map_err(|error| Failure::new(format!("can't find this program: {error}")))?;
    let beside = own.with_file_name("minidynamo");
    let minidynamo = arguments.minidynamo.clone().unwrap_or(beside);
    if !minidynamo.exists() {
        return Err(Failure::new(format!(
            "{} is missing: `cargo build --profile dist -p minidynamo` makes it",
            minidynamo.display()
        )));
    }
    let (rounds, seconds, keys, many_items) = match (arguments.grpc, arguments.quick) {
        (false, false) => (5, 2.0, 100_000, 10_000_000),
        (false, true) => (3, 0.8, 20_000, 300_000),
        (true, false) => (5, 6.0, 100_000, 0),
        (true, true) => (3, 1.2, 100_000, 0),
    };
    let duration = arguments
        .seconds
        .unwrap_or(Duration::from_secs_f64(seconds));
    Ok(Options {
        quick: arguments.quick,
        grpc: arguments.grpc,
        rounds: arguments.rounds.unwrap_or(rounds),
        warmup: duration / 4,
        duration,
        connections: arguments.connections,
        keys: arguments.keys.unwrap_or(keys),
        many_items: arguments.many_items.unwrap_or(many_items),
        only: arguments.only.clone(),
        directory: arguments.directory.clone(),
        places: Places {
            minidynamo,
            etcd: arguments.etcd.clone(),
            emulator: arguments.dynoxide.clone(),
            nginx: arguments.nginx.clone(),
            redis: arguments.redis.clone(),
            own,
        },
    })
}

/// The output file of the JSON result. A partial comparison must not replace a complete one, so it
/// has no default.
fn json_path(arguments: &Arguments) -> Option<PathBuf> {
    let name = match (arguments.grpc, arguments.quick) {
        (false, _) => "dynamodb.json",
        (_, true) => "quick.json",
        _ => "full.json",
    };
    let whole = arguments.only.is_empty();
    let default = whole.then(|| Path::new("bench/results").join(name));
    arguments.json.clone().or(default)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    fn parse(line: &str) -> Arguments {
        Arguments::try_parse_from(line.split(' ')).unwrap()
    }

    #[test]
    fn the_definition_of_the_arguments_is_sound() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn results_go_where_they_are_wanted() {
        let path = |line| json_path(&parse(line));
        assert_eq!(
            path("compare --grpc").unwrap(),
            Path::new("bench/results/full.json")
        );
        assert_eq!(
            path("compare --grpc --quick").unwrap(),
            Path::new("bench/results/quick.json")
        );
        assert_eq!(
            path("compare --quick --json a/b.json").unwrap(),
            Path::new("a/b.json")
        );
        assert_eq!(
            path("compare --dynamodb --quick").unwrap(),
            Path::new("bench/results/dynamodb.json")
        );
        assert_eq!(path("compare --only Put"), None);
    }

    #[test]
    fn what_makes_no_sense_is_refused() {
        for line in [
            "compare --seconds 0",
            "compare --seconds x",
            "compare --connections 0",
            "compare --keys 1",
            "compare --grpc --dynamodb",
        ] {
            assert!(
                Arguments::try_parse_from(line.split(' ')).is_err(),
                "{line}"
            );
        }
        assert_eq!(
            parse("compare --seconds 1.5").seconds,
            Some(Duration::from_millis(1500))
        );
    }
}
